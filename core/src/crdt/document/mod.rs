//! The document: Automerge's JSON and text, inside a space.
//!
//! Problem: people edit text and nested data concurrently, character by character, and want a history. Rows that are replaced whole do not
//! suit that. Automerge does, but it brings its own store, sync and clock, which a space already has.
//!
//! Idea: use only Automerge's *changes*, as payloads. Each row is keyed by the hash of its change, so rows never conflict. The engine
//! syncs, stores and verifies documents like any other rows, and never loads one. A reader loads the document once ([`Loaded`]), and then
//! applies only new rows.
//!
//! | element | payload |
//! |---|---|
//! | 0, hash of a change | the change, in Automerge's format |
//! | 1, hash of a change | the change and all its ancestors, as a saved Automerge document |
//! | either, number of the part, count of parts | a part, if it is too large for one row |
//!
//! **Compaction.** One change in 32 is a *boundary*. In a document of n changes it is one in n/8 if that is rarer, down to one in 1024. A
//! boundary has five or more leading zero bits in its hash, so all replicas agree on it. The idea is from Sedimentree (Ink and Switch,
//! Beelay, 2024).
//!
//! The author of a boundary saves the whole document in the same transaction, and removes the rows of the changes in it. A change has one
//! author, so no other replica writes that row. Concurrent changes survive, because a removal kills only what its writer saw. Stored
//! changes that are not part of the document also stay. Up to about ten thousand changes, each change is saved again about ten times.
//! Beyond that the work grows with the document, so larger edits are more efficient.
//!
//! **Actors.** Automerge numbers the changes of an *actor*, and a document cannot hold two changes with the same number. Here an actor is
//! the replica id plus the time of its first edit since the document was loaded. So neither a copied store nor a failed commit can reuse a
//! number. An actor costs 24 bytes in each row that holds one of its changes. A number can still be reused if a machine is restored with
//! the document in memory. The change with the larger hash then wins on every replica.
//!
//! **Containers.** In Automerge, two devices that each create a text `body` create two texts, and one is hidden. Here the first use of a
//! path creates it with a deterministic change (`containers.rs`), so both devices write into one text.
//!
//! Concurrent cases are those of Automerge:
//! * *Edits of one text*: both apply, and consecutive characters of one writer stay together.
//! * *Two values at one key*: one is visible, and [`automerge::ReadDoc::get_all`] returns the others.
//! * *Edit and removal of its container*: the removal wins.
//! * *Edit and [`DocumentView::clear`]*: the rows that the clear saw are removed, and an edit that depends on them is hidden. The edit is
//!   kept ([`Loaded::strays`]), and becomes visible if those rows return.
//!
//! Sources: Kleppmann, Beresford, A conflict-free replicated JSON datatype (arXiv 1608.03960); Litt, Lim, Kleppmann, van
//! Hardenberg, Peritext (CSCW 2022), for marks.

mod compact;
mod containers;
mod content;
mod edit;
mod loaded;
mod origins;
mod pieces;
mod revert;
#[cfg(test)]
mod tests;
mod typing;
mod update;
mod version;

use alloc::string::{String, ToString};

use automerge::AutomergeError;

use super::{Standalone, view::view};
use crate::row::{DataError, ReadRows};

pub use automerge;
pub use content::{check_place, find_text, plain, scalar, text, value};
pub use loaded::Loaded;
pub use typing::{find_text_at, length_at, splices_since};
pub use version::{Edit, Splice, Version, at, history, splices, version};

view!(
    /// An Automerge document. See the [module page](self).
    DocumentView,
    DOCUMENT
);

/// A standalone [`DocumentView`]. It loads the document for each call.
pub type Document = Standalone<DocumentView>;

impl From<AutomergeError> for DataError {
    fn from(error: AutomergeError) -> Self {
        Self::Document(error.to_string().into())
    }
}

/// An error about a document or a request on it.
fn wrong(what: impl Into<String>) -> DataError {
    DataError::Document(what.into().into())
}

impl DocumentView {
    /// Loads the document from the rows.
    pub fn load<R: ReadRows>(&self, rows: &R) -> Result<Loaded, R::Error> {
        let mut loaded = Loaded::new(self.clone());
        loaded.refresh(rows)?;
        Ok(loaded)
    }
}

impl Document {
    /// Loads the document from the rows.
    pub fn load(&self) -> Loaded {
        self.view().load(self.rows()).expect("a whole document can be read")
    }

    /// Edits the document as one change; see [`Loaded::edit`].
    pub fn edit<T>(
        &mut self,
        act: impl FnOnce(&mut automerge::transaction::Transaction<'_>) -> Result<T, DataError>,
    ) -> Result<T, DataError> {
        self.write(|view, rows| view.load(rows)?.edit(rows, act))
    }

    /// Changes a text; see [`Loaded::splice`].
    pub fn splice(&mut self, path: &str, at: usize, delete: usize, insert: &str) -> Result<(), DataError> {
        self.write(|view, rows| view.load(rows)?.splice(rows, path, at, delete, insert))
    }

    /// The text at a path, if there is one.
    pub fn text(&self, path: &str) -> Option<String> {
        text(self.load().doc(), path).ok().flatten()
    }
}
