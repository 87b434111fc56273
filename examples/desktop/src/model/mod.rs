//! The data of a board and every change that users can make, without any GUI code. examples/README.md defines the layout,
//! which this program shares with the web page.
//!
//! Other programs, including newer ones, write to the same space. Data that this program does not understand is still shown
//! and preserved.

mod list;
mod table;

use std::ops::ControlFlow;

use rejoin::core::crdt::{Keys, LwwRegisterView, OrSetView, PnCounterView};
use rejoin::core::engine::{Transaction, WriteError};
use rejoin::core::row::{Fields, Object, ReadRows};
use rejoin::net::replica::Storage;
use rejoin::{Batch, Commit, Node, Result, Space, Undone, Value};

use list::CardList;
use table::CardTable;

const TITLE: &str = "title";
const COLUMN: &str = "column";
const SOUND: &str = "a name is a path";
/// Cards that a conversion copies in one transaction.
const COPIES: usize = 200;

/// The column of a card.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Column {
    /// Not started.
    #[default]
    Todo,
    /// In progress.
    Doing,
    /// Finished.
    Done,
}

impl Column {
    /// All columns, from left to right.
    pub const ALL: [Self; 3] = [Self::Todo, Self::Doing, Self::Done];

    /// The title that the user sees.
    pub const fn title(self) -> &'static str {
        match self {
            Self::Todo => "To do",
            Self::Doing => "Doing",
            Self::Done => "Done",
        }
    }

    /// The value that is stored in the space.
    const fn key(self) -> &'static str {
        match self {
            Self::Todo => "todo",
            Self::Doing => "doing",
            Self::Done => "done",
        }
    }

    fn of(value: &Value) -> Self {
        Self::ALL.into_iter().find(|column| value.as_str() == Some(column.key())).unwrap_or_default()
    }
}

/// A card, as it is displayed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Card {
    /// The id, which never changes.
    pub id: String,
    /// The title.
    pub title: String,
    /// The column.
    pub column: Column,
}

impl Card {
    fn new(id: String, title: Option<&Value>, column: Option<&Value>) -> Self {
        let title = title.and_then(Value::as_str).unwrap_or("(a card of another program)").to_owned();
        Self { id, title, column: column.map(Column::of).unwrap_or_default() }
    }
}

/// How a board stores its cards.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Layout {
    /// A list and a map, which all versions read. A board of which nothing has arrived yet has this layout too.
    #[default]
    List,
    /// A table, which release 0.1.0 cannot read.
    Table,
}

/// The path of the note of a new or converted board.
pub const NOTE: &str = "note-text";
/// The path of the register that holds `"text"` on such a board. A text that was never written cannot show that.
const NOTE_LAYOUT: &str = "note-layout";

/// The content of a board, except its note.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Content {
    /// All cards in one shared order. Each column shows its cards in that order.
    pub cards: Vec<Card>,
    /// The tags, sorted.
    pub tags: Vec<String>,
    /// The number of likes.
    pub likes: i64,
    /// Where edits of cards are written.
    pub layout: Layout,
    /// Whether the note is in a document, and is not empty.
    pub has_old_note: bool,
}

impl Content {
    /// Whether to offer [`Model::convert`]. A board without cards may be a table that has not arrived yet.
    pub fn is_convertible(&self) -> bool {
        self.has_old_note || (self.layout == Layout::List && !self.cards.is_empty())
    }

    /// The cards of a column.
    pub fn of(&self, column: Column) -> impl Iterator<Item = &Card> + Clone {
        self.cards.iter().filter(move |card| card.column == column)
    }

    /// Returns where a card lands after moving `across` columns and `down` cards, or `None` at the edge. In another column
    /// it keeps its height, if that column has enough cards.
    pub fn step(&self, id: &str, across: isize, down: isize) -> Option<Place> {
        let card = self.cards.iter().find(|card| card.id == id)?;
        let from = Column::ALL.iter().position(|column| *column == card.column)?;
        let column = *Column::ALL.get(from.checked_add_signed(across)?)?;
        let height = self.of(card.column).position(|other| other.id == id)?.checked_add_signed(down)?;
        let there: Vec<&Card> = self.of(column).filter(|other| other.id != id).collect();
        if across == 0 && height > there.len() {
            return None;
        }
        Some(Place { column, before: there.get(height).map(|card| card.id.clone()) })
    }
}

/// The destination of a card.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Place {
    /// The column.
    pub column: Column,
    /// The card to insert before; `None` for the end of the column.
    pub before: Option<String>,
}

/// Reads and writes a board. The next read shows each write; await its commit to wait for the disk.
///
/// It uses views instead of the library's handles, so that a read sees one snapshot and a write can depend on what it
/// reads.
#[derive(Clone, Debug)]
pub struct Model {
    space: Space,
    layout: LwwRegisterView,
    list: CardList,
    table: CardTable,
    tags: OrSetView,
    likes: PnCounterView,
}

impl Model {
    /// The board in a space.
    pub fn new(space: &Space) -> Self {
        Self {
            space: space.clone(),
            layout: LwwRegisterView::at("layout").expect(SOUND),
            list: CardList::new(),
            table: CardTable::new(),
            tags: OrSetView::at("tags").expect(SOUND),
            likes: PnCounterView::at("likes").expect(SOUND),
        }
    }

    /// Creates a space with an empty board in the table layout.
    pub async fn create(node: &Node, name: &str) -> Result<Space> {
        let space = node.create(name).await?;
        Self::new(&space).convert().await?;
        Ok(space)
    }

    /// Changes the board to the table layout and its note to a text, on all devices. Older versions then miss changes.
    ///
    /// It clears this device's undo history: undoing it would hide the cards that other devices have added since.
    pub async fn convert(&self) -> Result<()> {
        let (limit, ..) = self.space.undo_depth()?;
        if limit == 0 {
            return self.move_all().await;
        }
        self.space.keep_undo(0).await?;
        let outcome = self.move_all().await;
        outcome.and(self.space.keep_undo(limit).await)
    }

    async fn move_all(&self) -> Result<()> {
        self.move_to_table().await?;
        if self.has_text_note()? {
            return Ok(());
        }
        if let Some(old) = self.space.document("note").text("text")? {
            self.space.text(NOTE).set(&old).detach()?;
        }
        self.space.register::<Value>(NOTE_LAYOUT).put("text".into()).await
    }

    /// Whether the note is the text at [`NOTE`]. Otherwise it is in a document.
    pub fn has_text_note(&self) -> Result<bool> {
        Ok(self.space.register::<Value>(NOTE_LAYOUT).get()? == Some("text".into()))
    }

    async fn move_to_table(&self) -> Result<()> {
        let Content { cards, layout: Layout::List, .. } = self.read()? else { return Ok(()) };
        let cards: Vec<(u32, Card)> = (0..).zip(cards).collect();
        for cards in cards.chunks(COPIES) {
            self.space.batch(|batch| self.table.copy(batch, cards)).detach()?;
        }
        // The layout changes last, so an interrupted conversion is offered again.
        let last = self.space.batch(|batch| {
            batch.check(self.layout.object())?;
            self.layout.put(batch.rows(), "table")?;
            self.list.add_notice(batch)
        });
        last.await
    }

    /// Reads the whole board.
    pub fn read(&self) -> Result<Content> {
        let has_letters = || {
            self.space.document("note").text("text").is_ok_and(|old| old.is_some_and(|old| !old.is_empty()))
        };
        let has_old_note = !self.has_text_note()? && has_letters();
        self.space.read(|rows| {
            let mut tags = Vec::new();
            self.tags.visit(rows, &Keys::All, |tag| {
                tags.extend(tag.as_str().map(str::to_owned));
                ControlFlow::Continue(())
            })?;
            let layout = self.layout(rows)?;
            let cards = match layout {
                Layout::List => self.list.read(rows)?.into_iter().map(|listed| listed.card).collect(),
                Layout::Table => self.table.read(rows)?.into_iter().map(|ranked| ranked.card).collect(),
            };
            Ok(Content { has_old_note, cards, tags, likes: self.likes.value(rows)?, layout })
        })
    }

    fn layout<R: ReadRows>(&self, rows: &R) -> Result<Layout, R::Error> {
        Ok(if self.layout.get(rows)?.is_some() { Layout::Table } else { Layout::List })
    }

    /// Reads the layout in the transaction that depends on it.
    fn write_cards<T>(&self, write: impl FnOnce(Layout, &mut Batch<'_, '_>) -> Result<T>) -> Commit<T> {
        self.space.batch(|batch| write(self.layout(batch.rows())?, batch))
    }

    fn write<T>(
        &self,
        object: &Object,
        write: impl FnOnce(&mut Transaction<'_, Storage>) -> Result<T, WriteError>,
    ) -> Commit<T> {
        self.space.batch(|batch| {
            batch.check(object)?;
            Ok(write(batch.rows())?)
        })
    }

    /// Adds a card at the end of a column, and gives its id.
    pub fn add(&self, title: &str, column: Column) -> Commit<String> {
        self.write_cards(|layout, batch| match layout {
            Layout::List => self.list.add(batch, title, column),
            Layout::Table => self.table.add(batch, title, column),
        })
    }

    /// Renames a card. Fails if the card was removed.
    pub fn rename(&self, id: &str, title: &str) -> Commit<()> {
        self.write_cards(|layout, batch| match layout {
            Layout::List => self.list.rename(batch, id, title),
            Layout::Table => self.table.rename(batch, id, title),
        })
    }

    /// Removes a card.
    pub fn remove(&self, id: &str) -> Commit<()> {
        self.write_cards(|layout, batch| match layout {
            Layout::List => self.list.remove(batch, id),
            Layout::Table => self.table.remove(batch, id),
        })
    }

    /// Moves a card within its column or into another one. Fails if the card was removed.
    pub fn place(&self, id: &str, to: &Place) -> Commit<()> {
        self.write_cards(|layout, batch| match layout {
            Layout::List => self.list.place(batch, id, to),
            Layout::Table => self.table.place(batch, id, to),
        })
    }

    /// Likes the board once more.
    pub fn like(&self) -> Commit<()> {
        self.write(self.likes.object(), |tx| self.likes.add(tx, 1))
    }

    /// Adds a tag.
    pub fn tag(&self, tag: &str) -> Commit<()> {
        self.write(self.tags.object(), |tx| self.tags.insert(tx, tag))
    }

    /// Removes a tag.
    pub fn untag(&self, tag: &str) -> Commit<()> {
        self.write(self.tags.object(), |tx| self.tags.remove(tx, tag))
    }

    /// Undoes this device's last change; `None` if there is none. A note in a document has its own undo.
    pub fn undo(&self) -> Commit<Option<Undone>> {
        turn(|| self.space.undo())
    }

    /// Redoes the last undone change.
    pub fn redo(&self) -> Commit<Option<Undone>> {
        turn(|| self.space.redo())
    }
}

fn fields<const N: usize>(fields: [(&str, Value); N]) -> Fields {
    fields.map(|(name, value)| (name.to_owned(), value)).into()
}

/// Skips the edits of a note in a document: they are in the undo history, but the space cannot undo them.
fn turn(step: impl Fn() -> Commit<Option<Undone>>) -> Commit<Option<Undone>> {
    loop {
        let commit = step();
        match commit.value() {
            Some(Some(undone)) if undone.rows == 0 && undone.left == 0 => {}
            _ => return commit,
        }
    }
}
