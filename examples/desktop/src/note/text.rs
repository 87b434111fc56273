//! The note in a text. Each key is written at once, and the editor keeps the positions of the displayed text valid.

use rejoin::{Commit, Result, Space, TextEditor, Undone};

use super::{length, replace_in};
use crate::model::NOTE;

pub(super) struct TextNote {
    editor: TextEditor,
    text: String,
    /// The commit of the last edit, or of the first that failed.
    commit: Option<Commit<()>>,
}

impl TextNote {
    pub(super) fn new(space: &Space) -> Result<Self> {
        let editor = space.text(NOTE).editor()?;
        Ok(Self { text: editor.get()?, editor, commit: None })
    }

    pub(super) fn text(&self) -> &str {
        &self.text
    }

    pub(super) const fn has_commit(&self) -> bool {
        self.commit.is_some()
    }

    pub(super) fn splice(&mut self, at: usize, delete: usize, insert: &str) {
        let commit = self.editor.replace(at..at + delete, insert);
        if commit.is_made() {
            replace_in(&mut self.text, at, delete, insert);
        }
        if self.commit.as_ref().is_none_or(Commit::is_made) {
            self.commit = Some(commit);
        }
    }

    pub(super) fn refresh(&mut self, places: &mut [usize]) -> Result<Option<Commit<()>>> {
        let end = length(&self.text);
        let anchors = places.iter().map(|place| self.editor.cursor_after(end.min(*place)));
        let anchors = anchors.collect::<Result<Vec<_>>>()?;
        self.catch_up()?;
        for (place, anchor) in places.iter_mut().zip(&anchors) {
            *place = self.editor.position(anchor)?;
        }
        Ok(self.commit.take())
    }

    pub(super) fn cursor(&self, place: usize) -> Result<String> {
        Ok(self.editor.cursor(place.min(length(&self.text)))?.to_string())
    }

    pub(super) fn place(&self, cursor: &str) -> Option<usize> {
        self.editor.position(&cursor.parse().ok()?).ok()
    }

    /// Runs an undo or a redo, and returns the position after its edits.
    pub(super) fn turn(&mut self, step: impl FnOnce() -> Commit<Option<Undone>>) -> Result<Option<usize>> {
        self.catch_up()?;
        step().detach()?;
        self.catch_up()
    }

    /// Returns the position after the last edit that the displayed text lacked.
    fn catch_up(&mut self) -> Result<Option<usize>> {
        let edits = self.editor.catch_up()?.edits;
        edits.iter().for_each(|edit| replace_in(&mut self.text, edit.at, edit.delete, &edit.insert));
        Ok(edits.last().map(|edit| edit.at + length(&edit.insert)))
    }
}
