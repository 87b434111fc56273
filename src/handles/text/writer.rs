//! Edits of a text within one transaction.

use std::ops::Range;

use rejoin_core::Value;
use rejoin_core::crdt::text::{Grow, LoadedText, Unit};
use rejoin_core::engine::Transaction;
use rejoin_net::replica::Storage;

use super::Text;
use crate::{Batch, Result};

/// Edits one text within a transaction; see [`Text::edit`]. Each position refers to the text after the earlier edits.
pub struct TextWriter<'a, 'tx> {
    pub(super) loaded: &'a mut LoadedText,
    pub(super) rows: &'a mut Transaction<'tx, Storage>,
    pub(super) unit: Unit,
}

impl TextWriter<'_, '_> {
    /// The length of the text.
    pub fn len(&self) -> usize {
        self.loaded.len(self.unit)
    }

    /// Whether the text has no letters.
    pub fn is_empty(&self) -> bool {
        self.loaded.is_empty()
    }

    /// The text as it is now, for reads.
    pub const fn loaded(&self) -> &LoadedText {
        self.loaded
    }

    /// See [`Text::replace`].
    pub fn replace(&mut self, range: Range<usize>, text: &str) -> Result<()> {
        Ok(self.loaded.replace(self.rows, self.unit, range, text)?)
    }

    /// Makes each replacement in turn. This is several times faster than [`TextWriter::replace`] for recorded typing.
    pub fn replace_all<'t>(
        &mut self,
        edits: impl IntoIterator<Item = (Range<usize>, &'t str)>,
    ) -> Result<()> {
        Ok(self.loaded.replace_all(self.rows, self.unit, edits)?)
    }

    /// See [`Text::set`].
    pub fn set(&mut self, text: &str) -> Result<()> {
        Ok(self.loaded.set(self.rows, text)?)
    }

    /// See [`Text::mark`].
    pub fn mark(&mut self, range: Range<usize>, name: &str, value: &Value) -> Result<()> {
        self.mark_growing(range, name, value, Grow::of(name))
    }

    /// See [`Text::mark_growing`].
    pub fn mark_growing(&mut self, range: Range<usize>, name: &str, value: &Value, grow: Grow) -> Result<()> {
        Ok(self.loaded.mark(self.rows, self.unit, range, name, value, grow)?)
    }

    /// See [`Text::unmark`].
    pub fn unmark(&mut self, range: Range<usize>, name: &str) -> Result<()> {
        self.mark(range, name, &Value::Null)
    }

    /// See [`Text::set_block`].
    pub fn set_block(&mut self, at: usize, value: &Value) -> Result<()> {
        Ok(self.loaded.set_block(self.rows, self.unit, at, value)?)
    }

    /// See [`Text::embed`].
    pub fn embed(&mut self, at: usize, value: &Value) -> Result<()> {
        Ok(self.loaded.embed(self.rows, self.unit, at, value)?)
    }
}

impl Batch<'_, '_> {
    /// Edits a text; see [`Text::edit`].
    pub fn text(&mut self, text: &Text, edit: impl FnOnce(&mut TextWriter<'_, '_>) -> Result<()>) {
        self.try_act(text.at.in_batch(self.space), |view, rows| text.edit_within(view, rows, edit));
    }
}
