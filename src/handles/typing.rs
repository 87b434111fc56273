//! Text editing for widgets, which may show an older version than the document has.

use futures::Stream;
use rejoin_core::crdt::document::{self, Splice, Version};

use crate::{Commit, Document, Result, Watch};

/// The edits that lead from one version of a text to a later one.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct TextEdits {
    /// The version that they apply to.
    pub since: Version,
    /// The edits, in order. The positions of each edit refer to the text after the previous edit.
    pub splices: Vec<Splice>,
    /// The version that they lead to.
    pub version: Version,
}

impl Document {
    /// Like [`Document::splice`], but positions refer to the text at version `shown`.
    ///
    /// Returns the version that the widget shows next: `shown` with this edit and no other. Pass it to the next call, and to
    /// [`Document::edits_since`]. An empty widget begins with `Version::default()`.
    pub fn splice_at(
        &self,
        path: &str,
        shown: &Version,
        at: usize,
        delete: usize,
        insert: &str,
    ) -> Commit<Version> {
        self.write(|loaded, tx| {
            loaded.splice_at(tx, path, shown, &Splice { at, delete, insert: insert.into() })
        })
    }

    /// Returns the edits of a text since a version. A missing text counts as empty.
    ///
    /// # Errors
    /// Fails if the version has not arrived on this device, or if the document was cleared since.
    pub fn edits_since(&self, path: &str, since: &Version) -> Result<TextEdits> {
        self.with(|loaded| {
            let splices = document::splices_since(loaded.doc(), path, since)?;
            Ok(TextEdits { since: since.clone(), splices, version: document::version(loaded.doc()) })
        })?
    }

    /// Follows the edits of a text for a widget that shows version `shown`. Fails as [`Document::edits_since`] does.
    ///
    /// ```
    /// # #[tokio::main(flavor = "current_thread")] async fn main() -> rejoin::Result<()> {
    /// # let note = rejoin::Node::memory().await?.create("board").await?.document("note");
    /// let (mut shown, mut body) = (String::new(), note.watch_text("body", &rejoin::Version::default())?);
    /// shown.push_str("Hello"); // the user types
    /// body.splice(0, 0, "Hello").detach()?;
    /// note.splice("body", 5, 0, "!").await?; // another widget or device types
    /// if let Some(edits) = body.next().await {
    ///     edits?.splices.iter().for_each(|splice| splice.apply(&mut shown));
    /// }
    /// assert_eq!(shown, "Hello!");
    /// # Ok(())
    /// # }
    /// ```
    pub fn watch_text(&self, path: &str, shown: &Version) -> Result<TextWatch> {
        let length = self.with(|loaded| document::length_at(loaded.doc(), path, shown))??;
        let changed = self.0.watch(|_| Ok(()));
        Ok(TextWatch { document: self.clone(), path: path.into(), shown: shown.clone(), length, changed })
    }
}

/// Keeps one widget in step with a text: see [`Document::watch_text`].
pub struct TextWatch {
    document: Document,
    path: String,
    shown: Version,
    /// Characters that the widget shows. A cleared document has no history to compute this from.
    length: usize,
    changed: Watch<()>,
}

impl TextWatch {
    /// The version that the widget shows.
    pub const fn version(&self) -> &Version {
        &self.shown
    }

    /// Writes an edit that the user made in the widget. [`TextWatch::next`] does not report it back.
    ///
    /// If the edit is refused, remove it from the widget too.
    pub fn splice(&mut self, at: usize, delete: usize, insert: &str) -> Commit<Version> {
        let commit = self.document.splice_at(&self.path, &self.shown, at, delete, insert);
        if let Some(version) = commit.value() {
            self.shown = version.clone();
            self.length = self.length + insert.chars().count() - delete;
        }
        commit
    }

    /// Waits for edits that the widget lacks. Apply them before the next [`TextWatch::splice`].
    ///
    /// `None` when the node is closed. Cancelling the call loses no edit, so it can be a branch of `select!`.
    pub async fn next(&mut self) -> Option<Result<TextEdits>> {
        loop {
            self.changed.next().await?;
            match self.catch_up() {
                Ok(edits) if edits.splices.is_empty() => {}
                edits => return Some(edits),
            }
        }
    }

    /// Like [`TextWatch::next`] without waiting, for a widget that is drawn frame by frame. There may be no edits.
    pub fn catch_up(&mut self) -> Result<TextEdits> {
        let mut edits = match self.document.edits_since(&self.path, &self.shown) {
            Ok(edits) => edits,
            // The shown version is gone, after a `clear` or a failed commit: replace the whole text.
            Err(_) => {
                let mut whole = self.document.edits_since(&self.path, &Version::default())?;
                whole.splices.insert(0, Splice { at: 0, delete: self.length, insert: String::new() });
                whole
            }
        };
        edits.since = std::mem::replace(&mut self.shown, edits.version.clone());
        for splice in &edits.splices {
            self.length = (self.length + splice.insert.chars().count()).saturating_sub(splice.delete);
        }
        Ok(edits)
    }

    /// Converts the watch into a stream of edits, for a read-only widget.
    pub fn stream(self) -> impl Stream<Item = Result<TextEdits>> {
        futures::stream::unfold(self, |mut watch| async move { Some((watch.next().await?, watch)) })
    }
}
