//! The table layout of cards: one record for each card, whose fields merge.
//!
//! Cards of the list show too, because older versions keep writing there. examples/README.md gives the rules and their reasons.

use std::collections::BTreeMap;
use std::ops::ControlFlow;

use rejoin::core::crdt::{Keys, TableView};
use rejoin::core::row::{DataError, FieldEdit, Fields, ReadRows};
use rejoin::{Batch, Result, Value};

use super::list::CardList;
use super::{COLUMN, Card, Column, Place, SOUND, TITLE, fields};

/// A number that orders the cards of a column.
const RANK: &str = "rank";
/// The card as the list had it. The other fields override it, so a late copy never beats an edit.
const COPY: &str = "copy";

#[derive(Clone, Debug)]
pub(super) struct CardTable {
    records: TableView,
    list: CardList,
}

/// A card with its position.
pub(super) struct Ranked {
    pub(super) card: Card,
    rank: f64,
    /// The current value for [`COPY`], if the card is in the list.
    copy: Option<Fields>,
}

impl Ranked {
    fn new(id: String, record: &Fields, listed: Option<&Card>) -> Self {
        let stored = record.get(COPY).and_then(Value::as_map);
        let copy = listed.map(|card| copy_of(card, stored.and_then(|copy| copy.get(RANK)).cloned()));
        let said = |name| record.get(name).or_else(|| copy.as_ref().or(stored)?.get(name));
        let rank = said(RANK).and_then(Value::as_f64).filter(|rank| rank.is_finite()).unwrap_or_default();
        Self { card: Card::new(id, said(TITLE), said(COLUMN)), rank, copy }
    }
}

fn copy_of(card: &Card, rank: Option<Value>) -> Fields {
    let (title, column) = (card.title.as_str().into(), card.column.key().into());
    fields([(TITLE, title), (COLUMN, column), (RANK, rank.unwrap_or(0.into()))])
}

impl CardTable {
    pub(super) fn new() -> Self {
        Self { records: TableView::at("records").expect(SOUND), list: CardList::new() }
    }

    /// Returns the cards by rank. Equal ranks keep the order of the list, and then that of the keys.
    pub(super) fn read<R: ReadRows>(&self, rows: &R) -> Result<Vec<Ranked>, R::Error> {
        let mut records = BTreeMap::new();
        self.records.visit(rows, &Keys::All, |key, record| {
            let key = key.spellings().map_or(key, |[.., text]| text);
            records.extend(key.as_str().map(|id| (id.to_owned(), record.into_fields())));
            ControlFlow::Continue(())
        })?;
        let mut cards = Vec::new();
        for listed in self.list.read(rows)?.into_iter().filter(|listed| !listed.is_notice) {
            let record = records.remove(&listed.card.id).unwrap_or_default();
            cards.push(Ranked::new(listed.card.id.clone(), &record, Some(&listed.card)));
        }
        // A copy without an edit is removed together with its list item.
        records.retain(|_, record| !record.keys().eq([COPY]));
        cards.extend(records.into_iter().map(|(id, record)| Ranked::new(id, &record, None)));
        cards.sort_by(|one, other| one.rank.partial_cmp(&other.rank).expect("ranks are finite"));
        Ok(cards)
    }

    /// Copies cards of the list, each with its index there.
    pub(super) fn copy(&self, batch: &mut Batch<'_, '_>, cards: &[(u32, Card)]) -> Result<()> {
        cards.iter().try_for_each(|(index, card)| {
            self.upsert(batch, &card.id, fields([(COPY, copy_of(card, Some((index + 1).into())).into())]))
        })
    }

    pub(super) fn add(&self, batch: &mut Batch<'_, '_>, title: &str, column: Column) -> Result<String> {
        let mut there = self.read(batch.rows())?;
        there.retain(|other| other.card.column == column);
        let (id, rank) = (format!("{:032x}", fastrand::u128(..)), self.rank_at(batch, &there, there.len())?);
        let card = fields([(TITLE, title.into()), (COLUMN, column.key().into()), (RANK, rank.into())]);
        self.upsert(batch, &id, card)?;
        Ok(id)
    }

    pub(super) fn rename(&self, batch: &mut Batch<'_, '_>, id: &str, title: &str) -> Result<()> {
        let card =
            self.read(batch.rows())?.into_iter().find(|it| it.card.id == id).ok_or(DataError::NoItem)?;
        self.edit(batch, &card, fields([(TITLE, title.into())]))
    }

    pub(super) fn remove(&self, batch: &mut Batch<'_, '_>, id: &str) -> Result<()> {
        self.records.remove(batch.rows(), &id.into())?;
        self.list.remove(batch, id)
    }

    pub(super) fn place(&self, batch: &mut Batch<'_, '_>, id: &str, to: &Place) -> Result<()> {
        let mut there = self.read(batch.rows())?;
        there.retain(|other| other.card.column == to.column || other.card.id == id);
        let here = there.iter().position(|it| it.card.id == id).ok_or(DataError::NoItem)?;
        let moved = there.remove(here);
        let index =
            there.iter().position(|it| Some(&it.card.id) == to.before.as_ref()).unwrap_or(there.len());
        let stays = moved.card.column == to.column;
        if stays && index == here {
            return Ok(());
        }
        let mut changes = fields([(RANK, self.rank_at(batch, &there, index)?.into())]);
        changes.extend((!stays).then(|| (COLUMN.to_owned(), to.column.key().into())));
        self.edit(batch, &moved, changes)
    }

    /// Returns a rank before the card at `index` of a column. Numbers the column again if no rank is free there.
    fn rank_at(&self, batch: &mut Batch<'_, '_>, column: &[Ranked], index: usize) -> Result<f64> {
        let next = column.get(index).map(|next| next.rank);
        let low = column[..index].last().map_or(next.map_or(0.0, |next| next - 2.0), |last| last.rank);
        let high = next.unwrap_or(low + 2.0);
        // Random, so that two devices which choose the same place leave room between their cards.
        let share = 0.25 + fastrand::f64() / 2.0;
        let rank = low + (high - low) * share;
        if low < rank && rank < high {
            return Ok(rank);
        }
        for (card, rank) in column.iter().zip(1_u32..) {
            self.edit(batch, card, fields([(RANK, rank.into())]))?;
        }
        Ok(index as f64 + share)
    }

    /// Writes a fresh copy too, so that the card is complete if another device removes its list item.
    fn edit(&self, batch: &mut Batch<'_, '_>, card: &Ranked, mut changes: Fields) -> Result<()> {
        changes.extend(card.copy.clone().map(|copy| (COPY.to_owned(), copy.into())));
        self.upsert(batch, &card.card.id, changes)
    }

    fn upsert(&self, batch: &mut Batch<'_, '_>, id: &str, changes: Fields) -> Result<()> {
        batch.check(self.records.object())?;
        let edits = changes.into_iter().map(|(name, value)| FieldEdit::of(&name, Some(value)));
        Ok(self.records.upsert(batch.rows(), &id.into(), edits.collect())?)
    }
}
