//! Documents: Automerge's JSON and text.

use std::ops::Range;
use std::sync::Arc;

use rejoin_core::Value;
use rejoin_core::crdt::DocumentView;
use rejoin_core::crdt::document::automerge::marks::{ExpandMark, Mark};
use rejoin_core::crdt::document::automerge::transaction::{Transactable, Transaction as Edits};
use rejoin_core::crdt::document::automerge::{
    Automerge, AutomergeError, Cursor, CursorPosition, ObjType, ReadDoc,
};
use rejoin_core::crdt::document::{self, Edit, Loaded, Version};
use rejoin_core::engine::{Transaction, WriteError};
use rejoin_core::row::DataError;
use rejoin_net::replica::Storage;
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::{At, value_of};
use crate::cache::{Loadable, lock};
use crate::kinds::check_first;
use crate::{Commit, Error, Result, Watch};

/// An Automerge document: collaborative text, nested maps and lists, with full history.
///
/// A path inside a document is a list of names and list indexes joined by `/`, such as `tasks/0/title`. A write creates
/// missing objects in the same way on every device. Two offline devices that start a text at one path therefore edit
/// the same text.
///
/// Recently used documents stay in memory, up to [`crate::Builder::document_memory`]. For the full Automerge API, use
/// [`Document::load`] to read and [`Document::edit`] to write. `autosurgeon` works with both to read and write Rust
/// types.
#[derive(Clone, Debug)]
pub struct Document(pub(crate) At<DocumentView>);

impl Loadable for DocumentView {
    type Loaded = Loaded;

    fn unloaded(&self) -> Loaded {
        Loaded::new(self.clone())
    }
}

impl From<AutomergeError> for Error {
    fn from(error: AutomergeError) -> Self {
        Self::Data(error.into())
    }
}

impl Document {
    /// Returns an immutable snapshot of the document. An edit must copy the document while a snapshot is held.
    pub fn load(&self) -> Result<Arc<Automerge>> {
        self.with(|loaded| loaded.doc().clone())
    }

    /// Deserializes the value at a path, or the whole document for an empty path. Fails if the value is not a `T`.
    pub fn get<T: DeserializeOwned>(&self, path: &str) -> Result<Option<T>> {
        self.0.decoder()?.optional(Some(&path.into()), document::value(&*self.load()?, path)?)
    }

    /// Returns the text at a path, if there is one.
    pub fn text(&self, path: &str) -> Result<Option<String>> {
        Ok(document::text(&*self.load()?, path)?)
    }

    /// Replaces `delete` characters at position `at` with `insert`. A character is a Unicode scalar value.
    ///
    /// Positions refer to the newest text, including all received edits. For a text widget, use
    /// [`Document::splice_at`].
    pub fn splice(&self, path: &str, at: usize, delete: usize, insert: &str) -> Commit<()> {
        self.write(|loaded, tx| loaded.splice(tx, path, at, delete, insert))
    }

    /// Changes the text at a path to `text`. The edit is the smallest one if at most 1,024 letters differ.
    ///
    /// **If two offline devices make the same insertion, it appears twice.** Write initial text with
    /// [`Document::seed_text`], and run a formatter on one device only.
    pub fn update_text(&self, path: &str, text: &str) -> Commit<()> {
        self.write(|loaded, tx| loaded.update_text(tx, path, text))
    }

    /// Creates a text with initial content, unless the path is in use. If offline devices seed the same text, it
    /// appears once.
    pub fn seed_text(&self, path: &str, text: &str) -> Commit<()> {
        self.write(|loaded, tx| loaded.seed_text(tx, path, text))
    }

    /// Replaces the value at a path. Putting text over an existing text edits it like [`Document::update_text`].
    pub fn put<T: Serialize + ?Sized>(&self, path: &str, data: &T) -> Commit<()> {
        self.write(|loaded, tx| loaded.put(tx, path, &value_of(data)?))
    }

    /// Inserts a value into a list at `index`. Fails if `index` is greater than the length.
    pub fn insert<T: Serialize + ?Sized>(&self, list: &str, index: usize, data: &T) -> Commit<()> {
        self.write(|loaded, tx| loaded.insert(tx, list, index, &value_of(data)?))
    }

    /// Appends a value to a list.
    pub fn push<T: Serialize + ?Sized>(&self, list: &str, data: &T) -> Commit<()> {
        self.write(|loaded, tx| loaded.push(tx, list, &value_of(data)?))
    }

    /// Removes the value at a path. Writes nothing if there is none.
    pub fn remove(&self, path: &str) -> Commit<()> {
        self.write(|loaded, tx| loaded.remove(tx, path))
    }

    /// Sets a mark, such as bold or a link, on a range of a text. A `Null` value removes the mark.
    ///
    /// `grows` selects whether text that is later inserted at the edges of the range gets the mark too.
    pub fn mark(
        &self,
        path: &str,
        range: Range<usize>,
        name: &str,
        value: &Value,
        grows: ExpandMark,
    ) -> Commit<()> {
        let scalar = document::scalar(value);
        self.write(|loaded, tx| {
            let Some(scalar) = scalar else {
                return Err(WriteError::Data(DataError::Document("a mark cannot be a list or a map".into())));
            };
            loaded.edit_at(tx, path, ObjType::Text, |tx, text| {
                let mark = Mark::new(name.to_owned(), scalar, range.start, range.end);
                tx.mark(text, mark, grows).map_err(|error| WriteError::Data(error.into()))
            })
        })
    }

    /// Returns the marks of a text, in no particular order.
    pub fn marks(&self, path: &str) -> Result<Vec<Mark>> {
        let doc = self.load()?;
        Ok(document::find_text(&doc, path)?.map(|text| doc.marks(text)).transpose()?.unwrap_or_default())
    }

    /// Returns a [`TextCursor`](crate::TextCursor) before the character at `at`, or at the end of the text.
    ///
    /// The cursor stays with that character when the text before it changes.
    pub fn cursor(&self, path: &str, at: usize) -> Result<Option<Cursor>> {
        let doc = self.load()?;
        let cursor = |text| {
            let is_end = at == doc.length(&text);
            let place = if is_end { CursorPosition::End } else { CursorPosition::Index(at) };
            doc.get_cursor(text, place, None)
        };
        Ok(document::find_text(&doc, path)?.map(cursor).transpose()?)
    }

    /// Returns the current position of a cursor.
    pub fn position(&self, path: &str, cursor: &Cursor) -> Result<Option<usize>> {
        let doc = self.load()?;
        Ok(document::find_text(&doc, path)?
            .map(|text| doc.get_cursor_position(text, cursor, None))
            .transpose()?)
    }

    /// Returns the current version. It identifies this state on every device that has the same changes.
    pub fn version(&self) -> Result<Version> {
        self.with(|loaded| document::version(loaded.doc()))
    }

    /// Returns the document as it was at a version, for reading.
    pub fn at(&self, version: &Version) -> Result<Automerge> {
        Ok(document::at(&*self.load()?, version)?)
    }

    /// Returns all changes, each after its dependencies.
    pub fn history(&self) -> Result<Vec<Edit>> {
        Ok(document::history(&*self.load()?))
    }

    /// Counts the stored changes that are invisible because a concurrent `clear` removed their dependencies.
    pub fn strays(&self) -> Result<usize> {
        self.with(|loaded| loaded.strays())
    }

    /// Edits the document as one change, with the full Automerge API. If `act` fails, nothing changes.
    ///
    /// [`Space::undo`](crate::Space::undo) does not revert this edit.
    pub fn edit<T>(&self, act: impl FnOnce(&mut Edits<'_>) -> Result<T>) -> Commit<T> {
        self.write_as(|loaded, tx| loaded.edit(tx, act))
    }

    /// Replaces the stored changes with one saved copy of the document, and returns whether the document is now
    /// compact.
    ///
    /// An empty or too large document is not compacted. Edits compact automatically from time to time, so this call is
    /// for devices that only store documents for others.
    pub fn compact(&self) -> Commit<bool> {
        self.write(|loaded, tx| loaded.save(tx))
    }

    /// Removes all content and history that this device has seen. Concurrent edits become invisible; see
    /// [`Document::strays`].
    pub fn clear(&self) -> Commit<()> {
        self.0.write(|view, tx| view.clear(tx))
    }

    /// Watches the document. Yields it at once, and again whenever it may have changed.
    pub fn watch(&self) -> Watch<Arc<Automerge>> {
        self.0.watch(|at| Self(at.clone()).load())
    }

    /// Refreshes the cached document from its rows, then calls `look` on it.
    pub(super) fn with<T>(&self, look: impl FnOnce(&Loaded) -> T) -> Result<T> {
        let documents = &self.0.space.0.documents;
        self.0.read(|view, rows| {
            let shared = documents.of(view);
            let mut loaded = lock(&shared);
            loaded.refresh(rows)?;
            documents.weigh(view, loaded.memory());
            Ok(look(&loaded))
        })
    }

    pub(super) fn write<T>(
        &self,
        write: impl FnOnce(&mut Loaded, &mut Transaction<'_, Storage>) -> Result<T, WriteError>,
    ) -> Commit<T> {
        self.write_as(|loaded, tx| write(loaded, tx).map_err(Error::from))
    }

    fn write_as<T>(
        &self,
        write: impl FnOnce(&mut Loaded, &mut Transaction<'_, Storage>) -> Result<T>,
    ) -> Commit<T> {
        let space = &self.0.space;
        let outcome = self.0.view().and_then(|view| {
            let (written, saved) = space.replica().write_to_keep(|tx| {
                check_first(tx, view.object())?;
                let shared = space.0.documents.of(view);
                let mut loaded = lock(&shared);
                let value = write(&mut loaded, tx)?;
                space.0.documents.weigh(view, loaded.memory());
                Ok::<_, Error>((value, shared.clone(), loaded.edits()))
            })?;
            let (value, shared, edits) = written;
            if let Some(saved) = &saved {
                // The cached document matches the rows, unless another write has happened since.
                lock(&shared).written(edits, saved.state);
            }
            Ok((value, saved))
        });
        Commit::new(space.replica(), outcome)
    }

    /// Edits the document inside an existing transaction.
    pub(crate) fn edit_within<T>(
        &self,
        view: &DocumentView,
        tx: &mut Transaction<'_, Storage>,
        act: impl FnOnce(&mut Loaded, &mut Transaction<'_, Storage>) -> Result<T, WriteError>,
    ) -> Result<T, WriteError> {
        let documents = &self.0.space.0.documents;
        let shared = documents.of(view);
        let mut loaded = lock(&shared);
        let value = act(&mut loaded, tx)?;
        documents.weigh(view, loaded.memory());
        Ok(value)
    }
}
