//! A document in memory, kept in step with its rows.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::sync::Arc;
use alloc::vec::Vec;
use std::panic::{AssertUnwindSafe, catch_unwind};

use automerge::{ActorId, Automerge, Change, ChangeHash, ReadDoc, TextEncoding};

use super::DocumentView;
use super::pieces::{Piece, Pieces};
use crate::id::ReplicaId;
use crate::row::{ReadRows, WriteRows};
use crate::sort;

/// About how many times deflate shrinks a saved document.
const DEFLATED: usize = 3;

/// A document in memory. Call [`Loaded::refresh`] before each read, to apply new rows.
#[derive(Debug)]
pub struct Loaded {
    pub(super) view: DocumentView,
    pub(super) doc: Arc<Automerge>,
    /// The pieces that the document was built from.
    pub(super) pieces: BTreeSet<Piece>,
    /// The editing replica and its actor.
    pub(super) editor: Option<(ReplicaId, ActorId)>,
    /// The actors of stored changes that did not become visible. Such a change may hide an edit with the same actor.
    pub(super) stray_actors: BTreeSet<ActorId>,
    /// Whether the saved form is known to load: no rows were applied since the last check.
    pub(super) proven: bool,
    /// The approximate size of all changes, without compression. Automerge's own statistics leave out the size of values.
    pub(super) bytes: usize,
    /// The number of edits so far.
    edits: u64,
    /// The state of the rows that the document is known to match; see [`ReadRows::state`].
    in_step: Option<u64>,
}

impl Loaded {
    /// A document with nothing loaded yet. Text positions count Unicode scalar values, as Rust's `chars` do.
    pub fn new(view: DocumentView) -> Self {
        Self::counting(view, TextEncoding::UnicodeCodePoint)
    }

    /// Like [`Loaded::new`], with other units for text positions. The units do not affect what is stored.
    pub fn counting(view: DocumentView, units: TextEncoding) -> Self {
        Self {
            view,
            doc: Arc::new(Automerge::new_with_encoding(units)),
            pieces: BTreeSet::new(),
            editor: None,
            stray_actors: BTreeSet::new(),
            proven: true,
            bytes: 0,
            edits: 0,
            in_step: None,
        }
    }

    /// The view of the document's rows.
    pub const fn view(&self) -> &DocumentView {
        &self.view
    }

    /// The Automerge document, for reading. An edit copies the document while a clone of this `Arc` exists.
    pub const fn doc(&self) -> &Arc<Automerge> {
        &self.doc
    }

    /// The document for editing. Copies it if it is shared.
    pub(super) fn doc_mut(&mut self) -> &mut Automerge {
        Arc::make_mut(&mut self.doc)
    }

    /// An approximate upper bound on memory use, in bytes. A document with a few changes takes about 20 kB. A large one takes less than
    /// this estimate, because Automerge compresses similar operations.
    pub fn memory(&self) -> usize {
        let stats = self.doc.stats();
        let each =
            |count: u64, bytes: usize| usize::try_from(count).unwrap_or(usize::MAX).saturating_mul(bytes);
        let parts = [self.bytes, each(stats.num_ops, 48), each(stats.num_changes, 200)];
        parts.into_iter().fold(16 * 1024, usize::saturating_add)
    }

    /// The number of stored changes that are not visible because their dependencies are missing. A concurrent clear causes this.
    pub fn strays(&self) -> usize {
        self.pieces.iter().filter(|piece| !self.shows(piece.hash())).count()
    }

    /// Whether a change, and therefore all of its ancestors, is in the document.
    pub(super) fn shows(&self, hash: &ChangeHash) -> bool {
        self.doc.get_change_meta_by_hash(hash).is_some()
    }

    /// Records that an edit was written and led to `state` (see [`ReadRows::state`]). `edits` is the value of [`Loaded::edits`] right after
    /// that edit. The call has no effect if other edits followed.
    pub const fn written(&mut self, edits: u64, state: u64) {
        if self.edits == edits {
            self.in_step = Some(state);
        }
    }

    /// The number of edits so far, including those that were never written.
    pub const fn edits(&self) -> u64 {
        self.edits
    }

    /// Marks the document as different from the rows, until the edit is written.
    pub(super) const fn edited(&mut self) {
        self.edits += 1;
        self.in_step = None;
    }

    /// Applies what changed in the rows since the last call, and returns whether anything did. Reads the keys of all rows, unless nothing
    /// was written since then.
    pub fn refresh<R: ReadRows>(&mut self, rows: &R) -> Result<bool, R::Error> {
        let state = rows.state();
        if state.is_some() && state == self.in_step {
            return Ok(false);
        }
        let changed = self.compare(rows)?;
        self.in_step = state;
        Ok(changed)
    }

    fn compare<R: ReadRows>(&mut self, rows: &R) -> Result<bool, R::Error> {
        let found = Pieces::read(self.view.object(), rows, &self.pieces)?;
        let live = found.live();
        let gone = self.pieces.iter().any(|piece| !live.contains(piece));
        if live == self.pieces {
            return Ok(false);
        }
        self.pieces = live;
        let whole = self.take_in(&found.fresh);
        if !whole || (gone && !self.is_covered()) {
            self.reload(rows)?;
        } else {
            self.note_strays(found.fresh);
        }
        Ok(true)
    }

    /// Discards the document in memory and reads all rows again.
    pub(super) fn reload<R: ReadRows>(&mut self, rows: &R) -> Result<(), R::Error> {
        let found = Pieces::read(self.view.object(), rows, &BTreeSet::new())?;
        self.forget();
        self.pieces = found.live();
        if !self.take_in(&found.fresh) {
            self.doc = Arc::new(settled(&found.fresh, self.doc.text_encoding()));
        }
        self.note_strays(found.fresh);
        Ok(())
    }

    fn note_strays(&mut self, mut pieces: Vec<(Piece, Vec<u8>)>) {
        pieces.retain(|(piece, _)| !self.shows(piece.hash()));
        let changes = changes_in(&pieces, self.doc.text_encoding());
        self.stray_actors.extend(changes.map(|change| change.actor_id().clone()));
    }

    /// Removes all rows of the document, including its history.
    pub fn clear<W: WriteRows>(&mut self, rows: &mut W) -> Result<(), W::Error> {
        self.view.clear(rows)?;
        self.forget();
        Ok(())
    }

    /// Discards the document and its actor, so that the sequence numbers of discarded changes are never reused.
    pub(super) fn forget(&mut self) {
        let empty = Self::counting(self.view.clone(), self.doc.text_encoding());
        *self = Self { edits: self.edits + 1, ..empty };
    }

    /// Applies new pieces. Returns `false` if they cannot be in one document. Skips pieces whose bytes do not match their key.
    fn take_in(&mut self, fresh: &[(Piece, Vec<u8>)]) -> bool {
        self.proven &= fresh.is_empty();
        // An empty document can adopt a saved one directly. Otherwise apply single changes first, so that a costly merge is rarely needed.
        let begun = !self.doc.is_empty() || self.saved(fresh);
        begun && self.changes(fresh) && self.saved(fresh)
    }

    fn changes(&mut self, fresh: &[(Piece, Vec<u8>)]) -> bool {
        let changes: Vec<Change> = fresh.iter().filter_map(change).collect();
        self.bytes += changes.iter().map(|change| change.raw_bytes().len()).sum::<usize>();
        changes.is_empty() || guarded(|| self.doc_mut().apply_changes(changes).is_ok()) == Some(true)
    }

    fn saved(&mut self, fresh: &[(Piece, Vec<u8>)]) -> bool {
        fresh.iter().all(|piece| {
            if self.shows(piece.0.hash()) {
                return true;
            }
            let Some(mut other) = saved(piece, self.doc.text_encoding()) else { return true };
            // A saved document repeats most of the changes that are counted already, so its size is not added.
            self.bytes = self.bytes.max(DEFLATED * piece.1.len());
            if self.doc.is_empty() {
                self.doc = Arc::new(other);
                return true;
            }
            guarded(|| self.doc_mut().merge(&mut other).is_ok()) == Some(true)
        })
    }

    /// Whether every change in the document is still in its rows.
    fn is_covered(&self) -> bool {
        let saved = self.pieces.iter().filter(|piece| matches!(piece, Piece::Saved(_)));
        let heads: Vec<ChangeHash> =
            saved.map(|piece| *piece.hash()).filter(|hash| self.shows(hash)).collect();
        let others = self.doc.get_changes_meta(&heads);
        others.iter().all(|change| self.pieces.contains(&Piece::Change(change.hash)))
    }
}

/// Runs Automerge on untrusted input, and catches its panics on some invalid data. After `None`, discard the data that `look` used.
pub(super) fn guarded<T>(look: impl FnOnce() -> T) -> Option<T> {
    catch_unwind(AssertUnwindSafe(look)).ok()
}

/// Decodes a change, if it matches the hash in its key.
fn change((piece, bytes): &(Piece, Vec<u8>)) -> Option<Change> {
    let Piece::Change(hash) = piece else { return None };
    let change = guarded(|| Change::try_from(&bytes[..]).ok()).flatten();
    change.filter(|change| change.hash() == *hash)
}

/// Loads a saved document, if its head matches the hash in its key.
fn saved((piece, bytes): &(Piece, Vec<u8>), units: TextEncoding) -> Option<Automerge> {
    let Piece::Saved(hash) = piece else { return None };
    let loaded = guarded(|| {
        let mut doc = Automerge::new_with_encoding(units);
        doc.load_incremental(bytes).ok()?;
        Some(doc)
    });
    loaded.flatten().filter(|doc| doc.get_heads() == [*hash])
}

/// The single changes among some pieces, and those in their saved documents.
fn changes_in(pieces: &[(Piece, Vec<u8>)], units: TextEncoding) -> impl Iterator<Item = Change> {
    let saved = pieces.iter().filter_map(move |piece| saved(piece, units));
    pieces.iter().filter_map(change).chain(saved.flat_map(|doc| doc.get_changes(&[])))
}

impl Piece {
    /// Whether `bytes` decode and match the hash of this piece.
    pub(super) fn is_sound(&self, bytes: &[u8]) -> bool {
        let named = (*self, bytes.to_vec());
        change(&named).is_some() || saved(&named, TextEncoding::UnicodeCodePoint).is_some()
    }
}

/// Builds a document from pieces that conflict or that Automerge rejects.
///
/// Of two changes with the same actor and sequence number, the larger hash wins. A rejected change does not affect unrelated ones. The
/// result depends only on the rows, not on their order of arrival.
fn settled(pieces: &[(Piece, Vec<u8>)], units: TextEncoding) -> Automerge {
    let mut chosen = BTreeMap::<(ActorId, u64), Change>::new();
    for change in changes_in(pieces, units) {
        let place = (change.actor_id().clone(), change.seq());
        if chosen.get(&place).is_none_or(|other| other.hash() < change.hash()) {
            chosen.insert(place, change);
        }
    }
    let mut doc = Automerge::new_with_encoding(units);
    add(&mut doc, &in_order(chosen.into_values().collect()));
    doc
}

/// Sorts changes so that dependencies come first. Changes with missing dependencies go last, and stay queued in the document.
fn in_order(mut changes: Vec<Change>) -> Vec<Change> {
    sort::by_key(&mut changes, |change| (change.start_op(), change.hash()));
    let (mut ordered, mut known) = (Vec::new(), BTreeSet::new());
    loop {
        let before = ordered.len();
        changes.retain(|change| {
            let is_ready = change.deps().iter().all(|dep| known.contains(dep));
            if is_ready {
                known.insert(change.hash());
                ordered.push(change.clone());
            }
            !is_ready
        });
        if ordered.len() == before {
            ordered.append(&mut changes);
            return ordered;
        }
    }
}

/// Applies ordered changes, except those that Automerge rejects and their dependents.
fn add(doc: &mut Automerge, changes: &[Change]) {
    let mut with = doc.clone();
    if guarded(|| with.apply_changes(changes.to_vec()).is_ok()) == Some(true) {
        *doc = with;
    } else if changes.len() > 1 {
        let (first, second) = changes.split_at(changes.len() / 2);
        add(doc, first);
        add(doc, second);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::crdt::Document;
    use crate::value::Value;

    /// Regression: the estimate counted only operations, so a cache of 64 MiB kept 4,000 documents with attachments of any size.
    #[test]
    fn the_memory_estimate_counts_large_values() {
        let mut picture = alloc::vec![0; 100_000];
        blake3::Hasher::new().finalize_xof().fill(&mut picture);
        let mut document = Document::new(ReplicaId::from_u128(1));
        let mut editor = document.load();
        document.write(|_, rows| editor.put(rows, "picture", &Value::Bytes(picture))).unwrap();
        let from_change = document.load().memory();
        // The last change keeps its row beside the saved document.
        document.splice("title", 0, 0, "a").unwrap();
        assert!(document.write(|view, rows| view.load(rows)?.save(rows)).unwrap());
        for memory in [editor.memory(), from_change, document.load().memory()] {
            assert!((100_000..400_000).contains(&memory), "{memory}");
        }
    }
}
