//! The undo stack: local transactions that can be reverted, also after a restart and after remote writes.
//!
//! An undo is a transaction like any other. Each local transaction leaves an [`Act`]: the entry that it wrote into each row,
//! and the entries before. An undo restores them in the rows that still hold exactly that entry, so later writes stay
//! (Berlage, A selective undo mechanism, ACM TOCHI 1(3), 1994). Counting the undos of each write would need every peer's
//! support (Yu, Elvinger, Ignat, OPODIS 2019). `crdt/undo.rs` says what each data type writes.
//!
//! Acts are numbered. Those below the position can be undone, and the others redone. An undo replaces its act with the act
//! of the undo itself, so a redo is an undo of that. A new transaction drops the acts from the position on.
//!
//! A restored entry is a new entry. Other acts that name the old entry name the new one afterwards, so they can be undone
//! too. If several entries were live at once, the new one stands for none of them.
//!
//! Edits of one text join the previous act until the user pauses. Consecutive changes of documents that cannot be undone
//! share one act. So neither pushes other acts out of the stack.
//!
//! | event | effect |
//! |---|---|
//! | crash | none: an act and the position are in the commit of their transaction |
//! | failed commit | the stack is read again from the store |
//! | snapshot merge | acts that are not durable are written again after it |
//! | rename | acts of renamed transactions get the new dots, and the others are dropped |
//! | retired id | all acts are dropped: a copy of the store could undo them too, and a counter would change twice |
//!
//! The stack is off by default. It holds at most [`UNDO_BYTES`], and drops the oldest acts first. An act that does not fit
//! empties the stack, because older acts must not be undone before it. An undo reads the whole stack.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::ops::ControlFlow;

use serde::{Deserialize, Serialize};

use crate::codec;
use crate::gather::gather;
use crate::id::{Dot, ReplicaId, cut, domain, hash};
use crate::limits::{DELTA_BYTES, DELTA_PUTS, UNDO_BYTES};
use crate::row::{Act, DELTA_FIELDS, Did, Kind, Name, RowKey, StampedRecord, Wrote};
use crate::state::Overlay;
use crate::state::meta::meta_key;
use crate::store::format::damaged;
use crate::store::{Change, Store, StoreError, Table};

/// A longer pause between two edits of a text starts a new act.
const TYPING_PAUSE_MS: u64 = 1000;
/// Most edits that join one act. Each of them stores the act again.
const TYPING_EDITS: usize = 512;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Direction {
    Undo,
    Redo,
}

/// See the module page. The acts themselves are in the table `undo`.
#[derive(Default)]
pub(crate) struct UndoStack {
    /// Most acts. 0 turns the stack off.
    pub(crate) limit: u32,
    position: u64,
    /// The stored size of each act, by number.
    sizes: BTreeMap<u64, usize>,
    bytes: usize,
    /// The act that the running transaction reverts.
    reverting: Option<Reverting>,
    /// Typing joins the newest act before this time of the monotonic clock.
    open_until: u64,
}

#[derive(Serialize, Deserialize)]
struct StoredStack {
    limit: u32,
    position: u64,
}

struct Reverting {
    direction: Direction,
    number: u64,
    act: Act,
    others: BTreeMap<u64, Act>,
}

impl UndoStack {
    pub(crate) fn read(store: &impl Store) -> Result<Self, StoreError> {
        let Some(stored) = store.get(Table::Meta, meta_key::UNDO)? else { return Ok(Self::default()) };
        let StoredStack { limit, position } = codec::decode(&stored).map_err(damaged)?;
        let mut stack = Self { limit, position, ..Self::default() };
        store.scan(Table::Undo, &[], &mut |key, value| {
            if let Ok(number) = key.try_into().map(u64::from_be_bytes) {
                stack.set_size(number, value.len());
            }
            ControlFlow::Continue(())
        })?;
        Ok(stack)
    }

    /// Reads the stack again after a failed commit, and keeps its limit.
    pub(crate) fn reload<S: Store>(&mut self, overlay: &mut Overlay<S>) -> Result<(), StoreError> {
        let limit = core::mem::replace(self, Self::read(overlay.store())?).limit;
        self.set_limit(overlay, limit);
        Ok(())
    }

    pub(crate) fn set_limit<S: Store>(&mut self, overlay: &mut Overlay<S>, limit: u32) {
        if core::mem::replace(&mut self.limit, limit) != limit {
            self.trim(overlay, Direction::Redo, u64::MAX);
        }
    }

    /// Makes the next edit of a text start a new act.
    pub(crate) const fn end_step(&mut self) {
        self.open_until = 0;
    }

    /// The number of acts that can be undone, and of those that can be redone.
    pub(crate) fn depth(&self) -> (usize, usize) {
        let undoable = self.sizes.range(..self.position).count();
        (undoable, self.sizes.len() - undoable)
    }

    /// Whether an undo can skip the running transaction and revert earlier acts.
    #[inline]
    pub(crate) fn is_bypassed(&self) -> bool {
        !self.sizes.is_empty() && (self.limit == 0 || self.reverting.is_some())
    }

    /// Returns the next act to revert. The next [recorded](Self::record) transaction replaces it.
    pub(crate) fn begin_revert<S: Store>(
        &mut self,
        overlay: &Overlay<S>,
        direction: Direction,
    ) -> Result<Option<Act>, StoreError> {
        let Some(number) = self.next(direction) else { return Ok(None) };
        self.end_step();
        let mut others = acts(overlay)?;
        // A damaged act counts as one that changed nothing.
        let act = others.remove(&number).unwrap_or_else(|| Act::empty(Dot::new(ReplicaId::from_u128(0), 0)));
        self.reverting = Some(Reverting { direction, number, act: act.clone(), others });
        Ok(Some(act))
    }

    /// Moves past the act even if reverting it wrote nothing. After a failure the act stays.
    pub(crate) fn end_revert<S: Store>(&mut self, overlay: &mut Overlay<S>, has_failed: bool) {
        if let Some(reverting) = self.reverting.take().filter(|_| !has_failed) {
            let act = Act::empty(reverting.act.dot);
            self.replace_reverted(overlay, reverting, &act);
        }
    }

    /// Adds the act of a transaction. `edits` are those of [`WriteRows::note_edit`](crate::row::WriteRows::note_edit).
    pub(crate) fn record<S: Store>(
        &mut self,
        overlay: &mut Overlay<S>,
        mut act: Act,
        edits: &[Option<Did>],
        mono_ms: u64,
    ) {
        let other_edits = edits.iter().filter(|edit| edit.is_none()).count() as u64;
        for note in edits.iter().flatten() {
            if note.is_typing() {
                // Rows that only create or compact a text are not the user's changes.
                act.kept = other_edits;
                act.rows.push(note.clone());
            } else if let Some(was) =
                act.rows.iter_mut().find(|did| did.key == note.key).and_then(|did| did.before.first_mut())
                && let Some(record) =
                    StampedRecord::of_payloads([&was.payload[..], &note.before[0].payload].into_iter())
                && let Ok(with_computed) = record.encode()
            {
                was.payload = with_computed;
            }
        }
        if let Some(reverting) = self.reverting.take() {
            return self.replace_reverted(overlay, reverting, &act);
        }
        // The transaction has changed only queues.
        if act.rows.is_empty() && act.kept == 0 {
            return;
        }
        self.remove_from(overlay, self.position);
        let mut number = self.position;
        if act.rows.iter().all(Did::is_typing)
            && let Some((newest, mut before)) = self.newest(overlay)
            && before.absorbs(&act, mono_ms < self.open_until)
        {
            before.rows.append(&mut act.rows);
            (number, act) = (newest, Act { dot: act.dot, rows: before.rows, kept: before.kept + act.kept });
        }
        self.open_until = mono_ms.saturating_add(TYPING_PAUSE_MS);
        self.place(overlay, Direction::Redo, number, &act);
    }

    /// Replaces an act, or removes it.
    pub(crate) fn set<S: Store>(&mut self, overlay: &mut Overlay<S>, number: u64, act: Option<&Act>) {
        match act {
            Some(act) => self.put(overlay, number, act.encode()),
            None => self.remove(overlay, number),
        }
    }

    pub(crate) fn clear<S: Store>(&mut self, overlay: &mut Overlay<S>) {
        self.remove_from(overlay, 0);
    }

    fn next(&self, direction: Direction) -> Option<u64> {
        let next = match direction {
            Direction::Undo => self.sizes.range(..self.position).next_back(),
            Direction::Redo => self.sizes.range(self.position..).next(),
        };
        next.map(|(number, _)| *number)
    }

    fn newest<S: Store>(&self, overlay: &Overlay<S>) -> Option<(u64, Act)> {
        let number = self.next(Direction::Undo)?;
        Some((number, Act::decode(&overlay.get(Table::Undo, &number.to_be_bytes()).ok()??)?))
    }

    fn replace_reverted<S: Store>(&mut self, overlay: &mut Overlay<S>, reverting: Reverting, act: &Act) {
        let renamed = renamed(&reverting.act, act);
        for (number, mut other) in reverting.others {
            if rename(&mut other, &renamed) {
                self.put(overlay, number, other.encode());
            }
        }
        self.place(overlay, reverting.direction, reverting.number, act);
    }

    /// Stores an act if it fits, and moves the position past it.
    fn place<S: Store>(&mut self, overlay: &mut Overlay<S>, direction: Direction, number: u64, act: &Act) {
        self.position = if direction == Direction::Undo { number } else { number + 1 };
        // The first check avoids encoding the act of a large removal.
        let bytes = act.fits(act.least_bytes()).then(|| act.encode());
        match bytes.filter(|bytes| act.fits(bytes.len())) {
            Some(bytes) => self.put(overlay, number, bytes),
            None => self.remove_from(overlay, if direction == Direction::Undo { number } else { 0 }),
        }
        self.trim(overlay, direction, number);
    }

    /// Drops acts other than `kept` while there are too many, from the far end first. Then stores limit and position.
    fn trim<S: Store>(&mut self, overlay: &mut Overlay<S>, direction: Direction, kept: u64) {
        while self.sizes.len() > self.limit as usize || self.bytes > UNDO_BYTES {
            let mut others = self.sizes.keys().copied().filter(|number| *number != kept);
            let is_kept = |end: Option<(&u64, _)>| end.is_some_and(|(number, _)| *number == kept);
            let from_last = match direction {
                Direction::Undo => !is_kept(self.sizes.last_key_value()),
                Direction::Redo => is_kept(self.sizes.first_key_value()),
            };
            let Some(number) = (if from_last { others.next_back() } else { others.next() }) else { break };
            self.remove(overlay, number);
        }
        let stored = (self.limit > 0)
            .then(|| codec::encode(&StoredStack { limit: self.limit, position: self.position }));
        overlay.change(Table::Meta, meta_key::UNDO, stored.as_deref());
    }

    fn set_size(&mut self, number: u64, size: usize) {
        self.bytes += size;
        self.bytes -= self.sizes.insert(number, size).unwrap_or(0);
    }

    fn put<S: Store>(&mut self, overlay: &mut Overlay<S>, number: u64, bytes: Vec<u8>) {
        self.set_size(number, bytes.len());
        overlay.put(Table::Undo, &number.to_be_bytes(), &bytes);
    }

    fn remove<S: Store>(&mut self, overlay: &mut Overlay<S>, number: u64) {
        if let Some(size) = self.sizes.remove(&number) {
            self.bytes -= size;
            overlay.delete(Table::Undo, &number.to_be_bytes());
        }
    }

    fn remove_from<S: Store>(&mut self, overlay: &mut Overlay<S>, first: u64) {
        while let Some((number, _)) = self.sizes.range(first..).next() {
            self.remove(overlay, *number);
        }
    }
}

/// The intact acts, by number.
pub(crate) fn acts<S: Store>(overlay: &Overlay<S>) -> Result<BTreeMap<u64, Act>, StoreError> {
    let mut acts = BTreeMap::new();
    overlay.scan(Table::Undo, &[], &mut |key, value| {
        acts.extend(key.try_into().map(u64::from_be_bytes).ok().zip(Act::decode(value)));
        Ok(true)
    })?;
    Ok(acts)
}

/// The changes of the stack that are not durable yet.
pub(crate) fn unsaved<S: Store>(overlay: &Overlay<S>) -> Vec<Change> {
    let of = |table| {
        overlay
            .changed_keys(table, &[], false)
            .map(move |(key, value)| (table, key.to_vec(), value.map(<[u8]>::to_vec)))
    };
    of(Table::Undo).chain(of(Table::Meta).filter(|(_, key, _)| key == meta_key::UNDO)).collect()
}

impl Act {
    pub(crate) const fn empty(dot: Dot) -> Self {
        Self { dot, rows: Vec::new(), kept: 0 }
    }

    /// The act and a checksum. An undo of a damaged act would reach all peers.
    fn encode(&self) -> Vec<u8> {
        let mut bytes = codec::encode(self);
        bytes.extend(checksum(&bytes));
        bytes
    }

    fn decode(bytes: &[u8]) -> Option<Self> {
        let (act, _) = bytes.split_last_chunk().filter(|(act, end)| checksum(act) == **end)?;
        codec::decode(act).ok()
    }

    /// Whether it fits into the stack, and its undo into a transaction.
    fn fits(&self, stored: usize) -> bool {
        // An undo removes a new row, except in counters: there it writes the opposite change.
        let is_counted = |did: &Did| matches!(did.key.kind(), Kind::PN_COUNTER | Kind::BOUNDED_COUNTER);
        let puts = self.rows.iter().filter(|did| !did.before.is_empty() || is_counted(did)).count();
        puts <= DELTA_PUTS
            && stored + self.rows.len() * ROW_BYTES <= UNDO_BYTES.min(DELTA_BYTES) - DELTA_FIELDS
    }

    /// Whether `next` becomes a part of this act.
    fn absorbs(&self, next: &Self, is_open: bool) -> bool {
        let (Some(first), false) = (self.rows.first(), next.rows.is_empty()) else {
            return self.rows.is_empty() && next.rows.is_empty();
        };
        let is_same_text = |did: &Did| did.text().is_some() && did.text() == first.text();
        is_open && self.rows.len() < TYPING_EDITS && self.rows.iter().chain(&next.rows).all(is_same_text)
    }

    /// A lower bound for its stored size.
    fn least_bytes(&self) -> usize {
        self.rows.iter().flat_map(|did| &did.before).map(|was| was.payload.len()).sum()
    }
}

/// The size of a row in a transaction, without its key and payload.
const ROW_BYTES: usize = 70;

fn checksum(act: &[u8]) -> [u8; 8] {
    cut(&hash(domain::STORED_ACT, &[act]))
}

/// Maps each entry that an undo has restored to the new entry that replaces it.
fn renamed<'a>(undone: &'a Act, act: &'a Act) -> BTreeMap<(&'a RowKey, Name), Name> {
    let wrote = act.rows.iter().filter_map(|did| Some((&did.key, did.wrote.as_ref()?)));
    let wrote: BTreeMap<&RowKey, &Wrote> = gather(wrote.filter(|(_, wrote)| wrote.payload.is_none()));
    let alone = undone.rows.iter().filter(|did| did.before.len() == 1);
    gather(alone.filter_map(|did| Some(((&did.key, did.before[0].name), wrote.get(&did.key)?.name))))
}

/// Returns whether the act has changed.
fn rename(act: &mut Act, renamed: &BTreeMap<(&RowKey, Name), Name>) -> bool {
    let mut changed = false;
    for did in &mut act.rows {
        let Some(wrote) = &mut did.wrote else { continue };
        if let Some(name) = renamed.get(&(&did.key, wrote.name)) {
            wrote.name = *name;
            changed = true;
        }
    }
    changed
}
