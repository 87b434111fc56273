//! Texts that several people edit at once.

#[cfg(feature = "document")]
mod convert;
mod editor;
mod export;
mod spans;
mod writer;

use std::hash::{BuildHasher, RandomState};
use std::ops::Range;

use rejoin_core::Value;
use rejoin_core::crdt::TextView;
use rejoin_core::crdt::text::{Grow, LoadedText, Plan, TextAnchor, TextSpan, Unit};
use rejoin_core::engine::Transaction;
use rejoin_core::row::DataError;
use rejoin_net::replica::Storage;

pub use editor::TextEditor;
pub use export::{spans_to_html, spans_to_markdown, spans_to_plain};
pub use writer::TextWriter;

use super::At;
use crate::cache::{Loadable, Shared, lock};
use crate::kinds::check_first;
use crate::{Commit, Error, Result, Watch};

/// A larger insertion is written in several transactions.
const WHOLE_BYTES: usize = 256 * 1024;
/// Most transactions that one write adds to compact the text.
const COMPACTIONS: usize = 4096;

/// A text that merges letter by letter, with marks such as bold and links. Deleted letters leave the store.
///
/// ```
/// # #[tokio::main(flavor = "current_thread")] async fn main() -> rejoin::Result<()> {
/// # let board = rejoin::Node::memory().await?.create("board").await?;
/// let body = board.text("body");
/// body.set("Hello world").await?;
/// body.insert(5, ",").await?;
/// body.mark(0..5, "bold", &true.into()).await?;
/// assert_eq!(body.get()?, "Hello, world");
/// assert_eq!(body.spans()?[0].text, "Hello");
/// # Ok(())
/// # }
/// ```
///
/// Positions count characters unless [`Text::units`] says otherwise. They refer to the newest text, with all received edits. A
/// widget shows an older one, so it needs a [`Text::editor`]. A position beyond the end or inside of a character is an error.
#[derive(Clone, Debug)]
pub struct Text {
    pub(crate) at: At<TextView>,
    unit: Unit,
    /// An editor's copy, which changes only when it catches up. Other handles use the cache.
    own: Option<Shared<TextView>>,
}

impl Loadable for TextView {
    type Loaded = LoadedText;

    fn unloaded(&self) -> LoadedText {
        LoadedText::new(self.clone(), salt())
    }
}

/// A number that differs with each call.
fn salt() -> u64 {
    RandomState::new().hash_one(0)
}

/// Reads.
impl Text {
    pub(super) const fn new(at: At<TextView>) -> Self {
        Self { at, unit: Unit::Chars, own: None }
    }

    /// The same text, with all positions and lengths in another unit.
    #[must_use]
    pub fn units(&self, unit: Unit) -> Self {
        Self { unit, ..self.clone() }
    }

    /// Returns the whole text. A text that was never written is empty.
    pub fn get(&self) -> Result<String> {
        self.read(|text| Ok(text.to_string()))
    }

    /// Returns the length.
    pub fn len(&self) -> Result<usize> {
        self.read(|text| Ok(text.len(self.unit)))
    }

    /// Returns whether it has no letters.
    pub fn is_empty(&self) -> Result<bool> {
        self.read(|text| Ok(text.is_empty()))
    }

    /// Returns whether any device has written it, even if all its letters are deleted now.
    pub fn exists(&self) -> Result<bool> {
        self.read(|text| Ok(text.has_rows()))
    }

    /// Returns a part of the text.
    pub fn slice(&self, range: Range<usize>) -> Result<String> {
        self.read(|text| text.slice(self.unit, range))
    }

    /// Returns the text as runs of letters with equal marks.
    pub fn spans(&self) -> Result<Vec<TextSpan>> {
        self.read(|text| Ok(text.spans()))
    }

    /// Like [`Text::spans`] for a part of the text.
    pub fn spans_in(&self, range: Range<usize>) -> Result<Vec<TextSpan>> {
        self.read(|text| text.spans_in(self.unit, range))
    }

    /// Returns a cursor that stays before the letter at a position, or at the end. It is valid on every device.
    pub fn cursor(&self, at: usize) -> Result<TextAnchor> {
        self.read(|text| text.cursor(self.unit, at))
    }

    /// Returns a cursor that stays after the letter that ends at a position, or at the start.
    pub fn cursor_after(&self, at: usize) -> Result<TextAnchor> {
        self.read(|text| text.cursor_after(self.unit, at))
    }

    /// Returns the position of a cursor. If its letter is deleted or has not arrived, this is where the letter would be.
    pub fn position(&self, cursor: &TextAnchor) -> Result<usize> {
        self.read(|text| Ok(text.position(self.unit, cursor)))
    }

    /// Watches the whole text. Yields it at once, and again whenever it may have changed.
    pub fn watch(&self) -> Watch<String> {
        self.at.watch(|at| Self::new(at.clone()).get())
    }

    fn read<T>(&self, look: impl FnOnce(&LoadedText) -> Result<T, DataError>) -> Result<T> {
        if let Some(own) = &self.own {
            return Ok(look(&lock(own))?);
        }
        let texts = &self.at.space.0.texts;
        self.at.space.replica().track_rows();
        self.at.read(|view, rows| {
            let shared = texts.of(view);
            let mut loaded = lock(&shared);
            loaded.refresh(rows)?;
            texts.weigh(view, loaded.memory());
            Ok(look(&loaded)?)
        })
    }
}

/// Writes.
impl Text {
    /// Inserts text at a position.
    pub fn insert(&self, at: usize, text: &str) -> Commit<()> {
        self.replace(at..at, text)
    }

    /// Appends text.
    pub fn push(&self, text: &str) -> Commit<()> {
        self.replace_found(&|writer| writer.len()..writer.len(), text)
    }

    /// Deletes a range.
    pub fn delete(&self, range: Range<usize>) -> Commit<()> {
        self.replace(range, "")
    }

    /// Replaces a range. More than 256 KiB of text are written in several transactions, as by [`Text::set`].
    pub fn replace(&self, range: Range<usize>, text: &str) -> Commit<()> {
        self.replace_found(&|_| range.clone(), text)
    }

    /// Deletes all letters that this device has seen. Letters that others type concurrently stay.
    pub fn clear(&self) -> Commit<()> {
        self.replace_found(&|writer| 0..writer.len(), "")
    }

    /// Changes the whole text by the smallest change, so concurrent edits of other parts stay.
    ///
    /// The same change on two devices counts once. So use this for a starter text, a formatter or an import. A change of more than
    /// 256 KiB is written in several transactions, its insertions first.
    pub fn set(&self, text: &str) -> Commit<()> {
        self.in_steps(&|writer| Ok(writer.loaded.plan_set(writer.rows, text)?))
    }

    /// Gives a range a mark, such as `bold` or `link`. [`Grow::of`] says whether text that is typed at its end gets the mark too.
    ///
    /// A letter has one value for each name. For comments that may overlap, use names like `comment:17`.
    pub fn mark(&self, range: Range<usize>, name: &str, value: &Value) -> Commit<()> {
        self.mark_growing(range, name, value, Grow::of(name))
    }

    /// Like [`Text::mark`], and chooses the edges at which the mark grows.
    pub fn mark_growing(&self, range: Range<usize>, name: &str, value: &Value, grow: Grow) -> Commit<()> {
        self.edit(|writer| writer.mark_growing(range, name, value, grow))
    }

    /// Removes a mark from a range.
    pub fn unmark(&self, range: Range<usize>, name: &str) -> Commit<()> {
        self.mark(range, name, &Value::Null)
    }

    /// Sets the format of the paragraph at a position, such as `{"type": "heading", "level": 1}`. `Null` removes it.
    ///
    /// The format is the mark `block` on the line break that ends the paragraph. The last paragraph gets one if it has none.
    pub fn set_block(&self, at: usize, value: &Value) -> Commit<()> {
        self.edit(|writer| writer.set_block(at, value))
    }

    /// Inserts an object, such as `{"type": "image", "src": "cat.png"}`. It is the letter U+FFFC with the mark `embed`.
    pub fn embed(&self, at: usize, value: &Value) -> Commit<()> {
        self.edit(|writer| writer.embed(at, value))
    }

    /// Removes deleted letters from the rows now. Edits do this by themselves from time to time.
    pub fn compact(&self) -> Commit<()> {
        let newest = Self::new(self.at.clone());
        newest.compact_after(self.commit(Ok(((), None))), true)
    }

    /// Makes several edits as one transaction, of at most 1 MiB. If `edit` fails, nothing is written.
    pub fn edit<T>(&self, edit: impl FnOnce(&mut TextWriter<'_, '_>) -> Result<T>) -> Commit<T> {
        let replica = self.at.space.replica();
        replica.track_rows();
        self.commit(
            self.at.view().and_then(|view| replica.write_to_keep(|rows| self.edit_within(view, rows, edit))),
        )
    }

    pub(crate) fn edit_within<T>(
        &self,
        view: &TextView,
        rows: &mut Transaction<'_, Storage>,
        edit: impl FnOnce(&mut TextWriter<'_, '_>) -> Result<T>,
    ) -> Result<T> {
        let texts = &self.at.space.0.texts;
        let shared = self.own.clone().unwrap_or_else(|| texts.of(view));
        let mut loaded = lock(&shared);
        if self.own.is_none() {
            loaded.refresh(rows)?;
        }
        if !loaded.has_rows() {
            check_first(rows, view.object())?;
        }
        let edited = edit(&mut TextWriter { loaded: &mut loaded, rows, unit: self.unit });
        if self.own.is_none() {
            texts.weigh(view, loaded.memory());
        }
        edited
    }

    fn commit<T>(&self, outcome: Result<(T, Option<rejoin_net::replica::Written>), Error>) -> Commit<T> {
        Commit::new(self.at.space.replica(), outcome)
    }

    fn replace_found(&self, range: &dyn Fn(&TextWriter<'_, '_>) -> Range<usize>, text: &str) -> Commit<()> {
        self.in_steps(&|writer| match text.len() > WHOLE_BYTES {
            true => Ok(writer.loaded.plan_replace(writer.rows, writer.unit, range(writer), text)?),
            false => writer.replace(range(writer), text).map(|()| Plan::default()),
        })
    }

    /// Makes a plan, and writes it in as many transactions as it needs.
    fn in_steps(&self, make: &dyn Fn(&mut TextWriter<'_, '_>) -> Result<Plan>) -> Commit<()> {
        let (mut plan, mut is_due) = (None, false);
        let mut step = |plan: &mut Option<Plan>| {
            self.edit(|writer| {
                let plan = match plan {
                    Some(plan) => plan,
                    None => plan.insert(make(writer)?),
                };
                if !plan.is_done() {
                    writer.loaded.apply(writer.rows, plan)?;
                }
                is_due = writer.loaded.needs_compaction();
                Ok(())
            })
        };
        let mut last = step(&mut plan);
        while last.is_made() && plan.as_ref().is_some_and(|plan| !plan.is_done()) {
            last = later(last, step(&mut plan));
        }
        self.compact_after(last, is_due)
    }

    /// Compacts while there is more to do.
    fn compact_after(&self, mut last: Commit<()>, mut is_due: bool) -> Commit<()> {
        let (replica, Ok(view)) = (self.at.space.replica(), self.at.view()) else {
            return self.edit(|_| Ok(()));
        };
        for _ in 0..COMPACTIONS {
            if !is_due || !last.is_made() {
                break;
            }
            let step = self.commit(replica.write_unnoted(|rows| {
                is_due = self.edit_within(view, rows, |writer| Ok(writer.loaded.compact(writer.rows)?))?;
                Ok(())
            }));
            last = later(last, step);
        }
        last
    }
}

/// The commit to wait for, of two that were made in turn.
fn later(first: Commit<()>, second: Commit<()>) -> Commit<()> {
    if second.is_made() && !second.is_change() { first } else { second }
}
