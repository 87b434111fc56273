//! The local view of the note: a text that peers edit while the user types.
//!
//! A new or converted board keeps its note in a text, and an older board in a document. Positions count characters, as
//! `str::chars` does.

mod document;
mod text;

use std::time::Duration;

use rejoin::{Commit, Result, Space};

use crate::model::Model;
use document::DocumentNote;
use text::TextNote;

enum Storage {
    Document(Box<DocumentNote>),
    Text(Box<TextNote>),
}

/// The note with its pending input. All times must count from the same start.
pub struct Note {
    space: Space,
    storage: Storage,
}

impl Note {
    /// The note of a board; empty until the first [`Note::refresh`].
    pub fn new(space: &Space) -> Self {
        Self { space: space.clone(), storage: Storage::Document(Box::new(DocumentNote::new(space))) }
    }

    /// The displayed text.
    pub fn text(&self) -> &str {
        match &self.storage {
            Storage::Document(note) => note.text(),
            Storage::Text(note) => note.text(),
        }
    }

    /// Replaces characters in the displayed text.
    pub fn splice(&mut self, at: usize, delete: usize, insert: &str, now: Duration) {
        match &mut self.storage {
            Storage::Document(note) => note.splice(at, delete, insert, now),
            Storage::Text(note) => note.splice(at, delete, insert),
        }
    }

    /// Returns when [`Note::refresh`] must be called for the user's input.
    pub fn due(&self, caret: usize) -> Option<Duration> {
        match &self.storage {
            Storage::Document(note) => note.due(caret),
            Storage::Text(note) => note.has_commit().then_some(Duration::ZERO),
        }
    }

    /// Shows remote edits, and returns the commit of the user's input. Pending input is written if there are remote edits
    /// or `is_due` is set. Each of `places` follows the character before it.
    pub fn refresh(&mut self, is_due: bool, places: &mut [usize]) -> Result<Option<Commit<()>>> {
        let old = match &mut self.storage {
            Storage::Text(note) => return note.refresh(places),
            Storage::Document(note) => note,
        };
        if !Model::new(&self.space).has_text_note()? {
            return old.refresh(is_due, places);
        }
        let commit = if old.due(0).is_some() { old.refresh(true, places)? } else { None };
        let note = TextNote::new(&self.space)?;
        let length = length(note.text());
        places.iter_mut().for_each(|place| *place = length.min(*place));
        self.storage = Storage::Text(Box::new(note));
        Ok(commit)
    }

    /// Returns a cursor for other devices: the position before a character, or the end.
    pub fn cursor(&self, place: usize) -> Result<String> {
        match &self.storage {
            Storage::Document(note) => note.cursor(place),
            Storage::Text(note) => note.cursor(place),
        }
    }

    /// Resolves another device's cursor to a position; `None` if it is unknown here.
    pub fn place(&self, cursor: &str) -> Option<usize> {
        match &self.storage {
            Storage::Document(note) => note.place(cursor),
            Storage::Text(note) => note.place(cursor),
        }
    }

    /// Undoes the last local edit, and returns the new caret position. `None` if the note did not change.
    ///
    /// A text shares its undo history with the cards. A document has its own.
    pub fn undo(&mut self) -> Result<Option<usize>> {
        match &mut self.storage {
            Storage::Document(note) => note.undo(),
            Storage::Text(note) => note.turn(|| Model::new(&self.space).undo()),
        }
    }

    /// Redoes the last undone edit, and returns the new caret position.
    pub fn redo(&mut self) -> Result<Option<usize>> {
        match &mut self.storage {
            Storage::Document(note) => note.redo(),
            Storage::Text(note) => note.turn(|| Model::new(&self.space).redo()),
        }
    }
}

fn length(text: &str) -> usize {
    text.chars().count()
}

/// The byte offset of a character, or the end of the text.
fn byte(text: &str, at: usize) -> usize {
    text.char_indices().nth(at).map_or(text.len(), |(byte, _)| byte)
}

fn replace_in(text: &mut String, at: usize, delete: usize, insert: &str) {
    text.replace_range(byte(text, at)..byte(text, at + delete), insert);
}
