//! What a text remembers between two local edits.

use super::codec::RowWriter;
use super::place::Place;
use super::rope::Pos;
use super::size::Unit;
use super::undo::UndoNotes;
use crate::clock::Timestamp;
use crate::row::{Payload, RowKey};

/// The note that edits are written into.
#[derive(Clone, Debug, Default)]
pub(super) struct OpenNote {
    pub(super) writer: RowWriter,
    /// Its row and payload, once written. The held row is updated when the note is closed.
    pub(super) written: Option<(RowKey, Payload)>,
    /// The time of its delta.
    pub(super) time: Timestamp,
    pub(super) is_changed: bool,
    /// How many letters it deletes.
    pub(super) deletes: u64,
    /// The closed notes: their count, their bytes, and how many ids they delete.
    pub(super) closed: (usize, usize, u64),
    pub(super) undo: Option<UndoNotes>,
}

/// The end of a span that the last key has lengthened. The next key there needs no lookup, and gets the next place.
#[derive(Clone, Debug)]
pub(super) struct Caret {
    pub(super) unit: Unit,
    pub(super) at: usize,
    pub(super) pos: Pos,
    pub(super) place: Place,
}

impl OpenNote {
    #[inline]
    pub(super) fn held(&self, row: &RowKey) -> Option<&[Payload]> {
        self.written.as_ref().filter(|(key, _)| key == row).map(|(_, payload)| core::slice::from_ref(payload))
    }
}
