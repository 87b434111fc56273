//! The list layout of cards, which release 0.1.0 reads and writes: a list of cards, and a map of their columns.

use std::collections::HashMap;
use std::ops::ControlFlow;

use rejoin::core::crdt::{Item, ItemId, Keys, ListView, LwwMapView};
use rejoin::core::row::{DataError, Fields, ReadRows};
use rejoin::{Batch, Result, Value};

use super::{COLUMN, Card, Column, Place, SOUND, TITLE, fields};

/// The card that tells users of older versions why they see no changes.
const NOTICE: &str =
    "Update this app. This board has a newer layout, so this version misses new cards and changes.";
/// A field of that card, with its first title. A user who renames the card makes it an ordinary card.
const FIRST_TITLE: &str = "notice";

#[derive(Clone, Debug)]
pub(super) struct CardList {
    cards: ListView,
    column: LwwMapView,
}

/// An item of the list.
pub(super) struct Listed {
    pub(super) card: Card,
    pub(super) is_notice: bool,
}

impl CardList {
    pub(super) fn new() -> Self {
        Self { cards: ListView::at("cards").expect(SOUND), column: LwwMapView::at("column").expect(SOUND) }
    }

    pub(super) fn read<R: ReadRows>(&self, rows: &R) -> Result<Vec<Listed>, R::Error> {
        let mut columns = HashMap::new();
        self.column.visit(rows, &Keys::All, |card, column| {
            columns.insert(card, column);
            ControlFlow::Continue(())
        })?;
        let listed = |Item { id, value }| {
            let said = |name| value.as_map().and_then(|card| card.get(name));
            let column = columns.get(&id.to_string().into()).or_else(|| said(COLUMN));
            let is_notice = said(FIRST_TITLE).is_some_and(|first| Some(first) == said(TITLE));
            Listed { card: Card::new(id.to_string(), said(TITLE), column), is_notice }
        };
        Ok(self.cards.items(rows)?.into_iter().map(listed).collect())
    }

    /// The first column is stored in the card, so that a new card is one row and counts as one change.
    pub(super) fn add(&self, batch: &mut Batch<'_, '_>, title: &str, column: Column) -> Result<String> {
        batch.check(self.cards.object())?;
        let card = fields([(TITLE, title.into()), (COLUMN, column.key().into())]);
        Ok(self.cards.push(batch.rows(), card)?.to_string())
    }

    pub(super) fn add_notice(&self, batch: &mut Batch<'_, '_>) -> Result<()> {
        batch.check(self.cards.object())?;
        self.cards.insert(batch.rows(), 0, fields([(TITLE, NOTICE.into()), (FIRST_TITLE, NOTICE.into())]))?;
        Ok(())
    }

    pub(super) fn rename(&self, batch: &mut Batch<'_, '_>, id: &str, title: &str) -> Result<()> {
        // Keep the fields that other programs wrote.
        let card: Option<Value> = self.cards.get(batch.rows(), item(id)?)?;
        let mut card: Fields = card.and_then(|card| card.as_map().cloned()).unwrap_or_default();
        card.insert(TITLE.to_owned(), title.into());
        Ok(self.cards.set(batch.rows(), item(id)?, card)?)
    }

    /// Writes nothing for a card that is not in the list.
    pub(super) fn remove(&self, batch: &mut Batch<'_, '_>, id: &str) -> Result<()> {
        let Ok(item) = item(id) else { return Ok(()) };
        self.cards.remove(batch.rows(), item)?;
        Ok(self.column.remove(batch.rows(), id)?)
    }

    pub(super) fn place(&self, batch: &mut Batch<'_, '_>, id: &str, to: &Place) -> Result<()> {
        let mut others: Vec<Card> = self.read(batch.rows())?.into_iter().map(|listed| listed.card).collect();
        let here = others.iter().position(|card| card.id == id).ok_or(DataError::NoItem)?;
        let card = others.remove(here);
        let before = others.iter().position(|card| Some(&card.id) == to.before.as_ref());
        let last = others.iter().rposition(|card| card.column == to.column);
        // A card that moves into an empty column keeps its list position.
        let index = before.or(last.map(|last| last + 1)).unwrap_or(here);
        // Change the list position only if the card passes a card of the target column.
        let passed = &others[here.min(index)..here.max(index)];
        if passed.iter().any(|other| other.column == to.column) {
            self.cards.move_to(batch.rows(), item(id)?, index)?;
        }
        if card.column != to.column {
            self.column.put(batch.rows(), id, to.column.key())?;
        }
        Ok(())
    }
}

fn item(id: &str) -> Result<ItemId, DataError> {
    id.parse().map_err(|_| DataError::NoItem)
}
