//! The text: letters that several people edit at once, with marks.
//!
//! Problem: a row for each letter is too large, and a row for many letters loses edits. If one device deletes a part of such a row and
//! another deletes all of it, the first device's row survives and the letters return.
//!
//! Idea: each letter has an *id*, which is its editing session and its number there, and a *place*, which orders it. A row states two
//! kinds of facts: these ids are these letters at these places, and these ids are deleted. **A letter is live if some row lists it and no
//! row deletes it.** So any writer may replace any rows with their sum, in which deleted letters are only gaps between numbers. The engine
//! treats these rows like all others.
//!
//! | element | payload |
//! |---|---|
//! | 0, session, number | a mark |
//! | 1, session, number | a *page*: the letters and gaps of a range of ids |
//! | 1, 16 bytes of its hash | a page that was adopted without deletions |
//! | 2, session, number | a *note*: the same for a few recent edits |
//!
//! | file | job |
//! |---|---|
//! | `place` | the order of letters, and new places that keep concurrent typing apart |
//! | `piece`, `paths`, `codec` | the facts in a row, their sum, and their bytes |
//! | `rope`, `leaf`, `size`, `letters`, `walk` | the letters in memory, in their order; letters that share a place show once |
//! | `marks` | anchors and marks |
//! | `keys` | consecutive keys as one edit |
//! | `loaded`, `write`, `set`, `compact`, `format`, `undo` | a [`LoadedText`]: it follows the rows, and writes them |
//! | `adopt` | the insertions of a removed member, without its deletions |
//!
//! Concurrent cases:
//! * *Insertions at one place*: both apply, and the consecutive letters of one device stay together.
//! * *Insertion into a range that is deleted*: the inserted letters stay.
//! * *The same [`LoadedText::set`]*: its letters get the same places, and show once.
//! * *Marks of one name on one letter*: a mark beats those that its writer had seen. Among concurrent marks, all replicas pick the same.
//!
//! Sources: Weidner, Kleppmann, The art of the Fugue (arXiv 2305.00583), for interleaving; Litt, Lim, Kleppmann, van Hardenberg, Peritext
//! (CSCW 2022), for marks; Myers, An O(ND) difference algorithm (Algorithmica 1, 1986).

mod adopt;
mod codec;
mod compact;
mod diff;
mod format;
mod keys;
mod leaf;
mod letters;
mod loaded;
mod marks;
mod paths;
mod piece;
mod place;
mod rope;
mod session;
mod set;
mod size;
mod typing;
mod undo;
mod walk;
mod write;

use alloc::string::{String, ToString};
use core::ops::Range;

use super::{Standalone, view::view};
use crate::row::{DataError, ReadRows};

pub(crate) use adopt::without_deletions;
#[cfg(feature = "document")]
pub(crate) use diff::{EDITS, hunks};
pub use format::{BLOCK, EMBED, OBJECT};
pub use letters::TextEdit;
pub use loaded::{LoadedText, TextChanges};
pub use marks::{Grow, TextAnchor, TextSpan};
pub use set::Plan;
pub use size::Unit;
pub(crate) use undo::take_back;

view!(
    /// A text. See the [module page](self).
    TextView,
    TEXT,
    kept
);

/// A standalone [`TextView`]. It loads the text for each call.
pub type Text = Standalone<TextView>;

fn wrong(what: impl Into<String>) -> DataError {
    DataError::Document(what.into().into())
}

impl TextView {
    /// Loads the text from the rows.
    pub fn load<R: ReadRows>(&self, rows: &R) -> Result<LoadedText, R::Error> {
        let mut loaded = LoadedText::new(self.clone(), 0);
        loaded.refresh(rows)?;
        Ok(loaded)
    }
}

impl Text {
    /// Loads the text from the rows.
    pub fn load(&self) -> LoadedText {
        self.view().load(self.rows()).expect("rows in memory can be read")
    }

    /// The whole text.
    pub fn get(&self) -> String {
        self.load().to_string()
    }

    /// Replaces a range of characters; see [`LoadedText::replace`].
    pub fn replace(&mut self, range: Range<usize>, text: &str) -> Result<(), DataError> {
        self.write(|view, rows| view.load(rows)?.replace(rows, Unit::Chars, range, text))
    }

    /// Changes the whole text; see [`LoadedText::set`].
    pub fn set(&mut self, text: &str) -> Result<(), DataError> {
        self.write(|view, rows| view.load(rows)?.set(rows, text))
    }
}
