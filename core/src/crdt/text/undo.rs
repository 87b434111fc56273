//! Undo of edits. An edit reports the letters that it inserted and deleted, with their places.
//!
//! An undo deletes what is at the inserted places, and writes the deleted letters at their old places again. So cursors and marks return
//! with them, and letters that two devices restore show once. Marks are ordinary rows for undo.

use alloc::vec::Vec;

use super::TextView;
use super::codec::{RowWriter, decode};
use super::paths::Paths;
use super::piece::{Facts, Written};
use crate::row::{DataError, Did, Object, Undone, WriteRows};

/// The letters of an edit in order, and whether each part was inserted.
#[derive(Clone, Debug, Default)]
pub(super) struct UndoNotes(Vec<(bool, RowWriter)>);

impl UndoNotes {
    pub(super) fn add(&mut self, is_inserted: bool, piece: &Written<'_>) {
        if self.0.last().is_none_or(|last| last.0 != is_inserted) {
            self.0.push((is_inserted, RowWriter::default()));
        }
        self.0.last_mut().expect("a part is open").1.letters(piece);
    }

    pub(super) fn report<W: WriteRows>(self, rows: &mut W, object: &Object) -> Result<(), DataError> {
        for (is_inserted, writer) in self.0 {
            let key = object.row(&[u8::from(is_inserted)])?;
            writer.finish().into_iter().for_each(|(letters, _)| rows.note_letters(key.clone(), letters));
        }
        Ok(())
    }
}

/// Reverts edits, from the last to the first. Each text counts as one row.
pub(crate) fn take_back<W: WriteRows>(
    rows: &mut W,
    mut edits: Vec<&Did>,
    undone: &mut Undone,
) -> Result<(), W::Error> {
    while let Some(last) = edits.last() {
        let view = TextView::at(last.key.path()).map_err(DataError::from)?;
        let own: Vec<&Did> = edits.extract_if(.., |did| did.key.object() == *view.object()).collect();
        let is_changed = view.load(rows)?.writing(rows, |text, _| {
            let mut is_changed = false;
            for did in own.iter().rev() {
                let (mut paths, mut facts) = (Paths::default(), Facts::default());
                did.before.iter().for_each(|was| _ = decode(&was.payload, &mut paths, &mut facts));
                let mut walker = paths.walker();
                for piece in facts.letters.iter().map(|piece| piece.resolved(&mut walker)) {
                    is_changed |= match did.key.element() {
                        [1] => text.delete_at(&piece.place, piece.count),
                        _ => text.insert_at(piece),
                    };
                }
            }
            Ok(is_changed)
        })?;
        if is_changed { undone.rows += 1 } else { undone.left += 1 }
    }
    Ok(())
}
