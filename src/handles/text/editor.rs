//! A text for one widget.

use std::ops::Deref;
use std::sync::{Arc, Mutex};

use rejoin_core::crdt::text::TextChanges;

use super::{Text, salt};
use crate::cache::lock;
use crate::{Result, Watch};

/// Keeps one widget in step with a text; see [`Text::editor`].
///
/// It has all methods of [`Text`], but reads and positions refer to what the widget shows. Changes of other devices, of other
/// widgets and of an undo enter only through [`TextEditor::catch_up`] and [`TextEditor::next`]. So does the reversal of an edit that
/// could not be written.
pub struct TextEditor {
    text: Text,
    changed: Watch<()>,
}

impl Text {
    /// Returns an editor that shows the present text. It holds a copy of the text in memory.
    ///
    /// ```
    /// # #[tokio::main(flavor = "current_thread")] async fn main() -> rejoin::Result<()> {
    /// # let body = rejoin::Node::memory().await?.create("board").await?.text("body");
    /// let mut editor = body.editor()?;
    /// editor.insert(0, "Hello").detach()?; // the user types
    /// body.push("!").await?; // another widget or device types
    /// if let Some(changes) = editor.next().await {
    ///     assert_eq!(changes?.edits, [rejoin::TextEdit { at: 5, delete: 0, insert: "!".into() }]);
    /// }
    /// # Ok(())
    /// # }
    /// ```
    pub fn editor(&self) -> Result<TextEditor> {
        let changed = self.at.watch(|_| Ok(()));
        let own = Self::new(self.at.clone()).read(|text| Ok(text.fork(salt())))?;
        Ok(TextEditor { text: Self { own: Some(Arc::new(Mutex::new(own))), ..self.clone() }, changed })
    }
}

impl TextEditor {
    /// Returns the changes that the widget lacks. Apply them before the next edit. There may be none.
    pub fn catch_up(&self) -> Result<TextChanges> {
        let own = self.text.own.as_ref().expect("an editor has its own copy");
        self.text.at.read(|_, rows| lock(own).catch_up(rows, self.text.unit))
    }

    /// Waits for changes that the widget lacks. `None` when the node is closed.
    ///
    /// Cancelling the call loses no change, so it can be a branch of `select!`.
    pub async fn next(&mut self) -> Option<Result<TextChanges>> {
        loop {
            self.changed.next().await?;
            match self.catch_up() {
                Ok(changes) if changes == TextChanges::default() => {}
                changes => return Some(changes),
            }
        }
    }
}

impl Deref for TextEditor {
    type Target = Text;

    fn deref(&self) -> &Text {
        &self.text
    }
}
