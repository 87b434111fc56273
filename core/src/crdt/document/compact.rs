//! Compaction: replaces the changes of a document with one saved document.

use alloc::vec::Vec;

use automerge::{Change, ChangeHash, ReadDoc, SaveOptions};

use super::Loaded;
use super::loaded::guarded;
use super::pieces::{Piece, Pieces};
use crate::limits::DELTA_BYTES;
use crate::row::WriteRows;
use crate::sort;

/// In a small document, one change in `2^EVERY_BITS` is a boundary.
const EVERY_BITS: u32 = 5;
/// In a document of n changes, about one in `n / 2^SHARE_BITS` is a boundary. So each change is saved again a little over `2^SHARE_BITS`
/// times.
const SHARE_BITS: u32 = 3;
/// At least one change in `2^MOST_BITS` is a boundary, so that one transaction can remove the changes between two boundaries.
const MOST_BITS: u32 = 10;
/// Maximum number of rows that one compaction removes, close to the limit of a transaction. The next compaction removes the rest.
const REMOVED: usize = 3000;
/// A document whose saved form is larger than this is not compacted.
const MOST: usize = 3 * 240 * 1024;
/// Maximum size of the saved document plus the boundary change. They must fit into one transaction with the keys of the removed rows.
const MOST_TOGETHER: usize = DELTA_BYTES - REMOVED * 50;

/// Whether a change is a boundary, in a document of `changes` changes. This depends only on the change and its ancestors, so all replicas
/// agree.
pub(super) fn is_boundary(hash: &ChangeHash, changes: u64) -> bool {
    let bits = changes.max(1).ilog2().saturating_sub(SHARE_BITS).clamp(EVERY_BITS, MOST_BITS);
    let first = hash.0.first_chunk().map_or(0, |first| u32::from_be_bytes(*first));
    first.leading_zeros() >= bits
}

impl Loaded {
    /// Writes a change to the rows, and compacts the document if the change is a boundary.
    pub(super) fn keep<W: WriteRows>(&mut self, rows: &mut W, mut change: Change) -> Result<(), W::Error> {
        let hash = change.hash();
        let piece = Piece::Change(hash);
        self.bytes += change.raw_bytes().len();
        let bytes = change.bytes();
        piece.put(self.view.object(), rows, &bytes)?;
        self.pieces.insert(piece);
        if is_boundary(&hash, self.doc.stats().num_changes) {
            self.compact(rows, hash, bytes.len())
        } else {
            Ok(())
        }
    }

    /// Compacts the document now, for example on a hub or after an import. Edits also compact it from time to time.
    ///
    /// Returns whether the document is compacted. An empty or oversized document is not.
    pub fn save<W: WriteRows>(&mut self, rows: &mut W) -> Result<bool, W::Error> {
        self.refresh(rows)?;
        let head = match self.doc.get_heads()[..] {
            [] => return Ok(false),
            [head] => head,
            // A saved document is named by a single head, so add a change that depends on all heads.
            _ => self.merge_heads(rows)?,
        };
        let saved = Piece::Saved(head);
        if !self.pieces.contains(&saved) {
            self.compact(rows, head, 0)?;
        }
        Ok(self.pieces.contains(&saved))
    }

    /// Saves the document at `head` and removes the rows that it covers. Does nothing if the document has other heads.
    ///
    /// The head keeps its row, so a replica that has the earlier changes needs nothing else. `beside` is the number of bytes that the
    /// transaction already holds.
    fn compact<W: WriteRows>(
        &mut self,
        rows: &mut W,
        head: ChangeHash,
        beside: usize,
    ) -> Result<(), W::Error> {
        // Creating a container adds a second head. A document saved with two heads would be rejected when it is read.
        if self.doc.get_heads() != [head] {
            return Ok(());
        }
        let options = SaveOptions { retain_orphans: false, ..SaveOptions::default() };
        let Some(bytes) = guarded(|| self.doc.save_with_options(options)) else { return Ok(()) };
        let saved = Piece::Saved(head);
        // Replace rows only with bytes that load again. A forged change may have been applied that does not survive saving.
        if bytes.len() > MOST
            || bytes.len() + beside > MOST_TOGETHER
            || !(self.proven || saved.is_sound(&bytes))
        {
            return Ok(());
        }
        self.proven = true;
        let found = Pieces::read(self.view.object(), rows, &self.pieces)?;
        let mut shown: Vec<Piece> = found
            .rows
            .keys()
            .filter(|piece| *piece.hash() != head && self.shows(piece.hash()))
            .copied()
            .collect();
        // Remove saved documents first, because they are large.
        sort::by_key(&mut shown, |piece| matches!(piece, Piece::Change(_)));
        shown.truncate(REMOVED);
        for piece in &shown {
            found.rows[piece].iter().try_for_each(|key| rows.remove(key.clone()))?;
            self.pieces.remove(piece);
        }
        saved.put(self.view.object(), rows, &bytes)?;
        self.pieces.insert(saved);
        Ok(())
    }
}
