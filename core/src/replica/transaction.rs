//! A running transaction: staged writes over a [`Reader`].

use alloc::vec::Vec;
use core::cmp::Ordering;
use core::ops::ControlFlow;

use crate::clock::Timestamp;
use crate::codec;
use crate::id::{Dot, ReplicaId};
use crate::limits::{DELTA_BYTES, DELTA_PUTS, KILLED_BYTES};
use crate::replica::errors::WriteError;
use crate::replica::pending::Staged;
use crate::replica::reader::Reader;
use crate::row::expiry::is_expired;
use crate::row::{
    DataError, Did, Entry, Kind, Object, Payload, ReadRows, RowKey, VisitRows, WriteRows, killed_bytes,
    scan_under,
};
use crate::state::indexes::IndexSpec;
use crate::state::recent::RecentRows;
use crate::store::{RowMap, Store};
use crate::value::{Span, Value};

/// A transaction being written. Its reads see its own writes. Other reads see them when it has ended.
pub struct Transaction<'a, S> {
    reader: Reader<'a, S>,
    /// The dot and the time that staged rows show to reads. The transaction's first dot.
    dot: Dot,
    time: Timestamp,
    staged: &'a mut RowMap<Staged>,
    /// The size of the staged keys and payloads.
    staged_bytes: usize,
    /// The number of staged rows that were dropped.
    dropped: usize,
    /// See [`WriteRows::note_unchanged`].
    has_skipped: bool,
    forces: bool,
    recent: RecentRows,
    /// The number of [fresh](WriteRows::fresh) dots that it has given out.
    pub(super) names: u64,
    /// See [`WriteRows::note_edit`], [`WriteRows::note_computed`] and [`WriteRows::note_letters`].
    pub(super) edits: Vec<Option<Did>>,
    pub(super) keeps_undo: bool,
    pub(super) bypasses_undo: bool,
    pub(super) is_revocable: bool,
}

impl<'a, S: Store> Transaction<'a, S> {
    #[inline]
    pub(super) fn new(
        reader: Reader<'a, S>,
        dot: Dot,
        time: Timestamp,
        staged: &'a mut RowMap<Staged>,
    ) -> Self {
        staged.clear();
        let (dropped, has_skipped, forces, recent, names, edits, keeps_undo, bypasses_undo, is_revocable) =
            Default::default();
        Self {
            reader,
            dot,
            time,
            staged,
            staged_bytes: 0,
            dropped,
            has_skipped,
            forces,
            recent,
            names,
            edits,
            keeps_undo,
            bypasses_undo,
            is_revocable,
        }
    }

    /// The rows that changed last before this transaction, and those that it has written.
    pub const fn recent_rows(&self) -> [&RecentRows; 2] {
        [self.reader.recent_rows(), &self.recent]
    }

    /// Keeps the keys of changed rows from now on, for [`ReadRows::visit_changed`].
    pub fn track_rows(&self) {
        self.reader.recent_rows().enable();
    }

    /// Whether an object has a live row that has not expired.
    pub fn has_rows(&self, object: &Object) -> Result<bool, WriteError> {
        let mut is_found = false;
        // Most writes follow a write of the same object. That row is still in memory, and a scan would read the store.
        if let Some(key) =
            self.reader.overlay.newest_row().filter(|key| key.as_bytes().starts_with(object.prefix()))
        {
            self.peek(key, &mut |live| is_found = !live.is_empty())?;
        }
        if !is_found {
            self.scan(object, &[], &mut |_, _| {
                is_found = true;
                ControlFlow::Break(())
            })?;
        }
        Ok(is_found)
    }

    /// Whether a bulk write should go on in a new transaction.
    ///
    /// The size of its input cannot tell: a small edit writes the whole record, and all records that it holds.
    pub const fn is_half_full(&self) -> bool {
        self.staged_bytes >= DELTA_BYTES / 2 || self.staged.len() >= DELTA_PUTS / 2
    }

    /// Sets whether [`Self::drop_unchanged`] keeps the puts that follow.
    pub const fn force(&mut self, forces: bool) {
        self.forces = forces;
    }

    /// Drops each put whose row already holds that value and no other. Returns whether any write was dropped or skipped.
    ///
    /// A put into a row with conflicting values stays, because it resolves the conflict.
    pub fn drop_unchanged(&mut self) -> Result<bool, WriteError> {
        let mut unchanged = Vec::new();
        for number in self.staged.numbers() {
            let (key, Staged { payload, is_forced, is_dropped }) =
                (self.staged.key(number), &self.staged[number]);
            let value = payload.as_ref().and_then(|payload| plain_value(key, payload));
            if value.is_some() && !is_forced && !is_dropped {
                self.reader.peek(key, &mut |live| {
                    let is_equal = |entry: &Entry| plain_value(key, &entry.payload) == value;
                    unchanged.extend((!live.is_empty() && live.iter().all(is_equal)).then_some(number));
                })?;
            }
        }
        unchanged.iter().for_each(|number| self.staged[*number].is_dropped = true);
        self.dropped += unchanged.len();
        Ok(self.has_skipped || !unchanged.is_empty())
    }

    #[inline]
    fn stage(&mut self, key: RowKey, payload: Option<Payload>) {
        self.recent.push(&key);
        let is_forced = self.forces && payload.is_some();
        self.staged_bytes += payload.as_deref().map_or(0, <[u8]>::len);
        match self.staged.find(&key) {
            Ok(number) => {
                let before = &mut self.staged[number];
                self.staged_bytes -= before.payload.as_deref().map_or(0, <[u8]>::len);
                self.dropped -= usize::from(before.is_dropped);
                *before = Staged { payload, is_forced: is_forced || before.is_forced, is_dropped: false };
            }
            Err(missing) => {
                self.staged_bytes += key.as_bytes().len();
                self.staged.insert(missing, || (key, Staged { payload, is_forced, is_dropped: false }));
            }
        }
    }

    #[inline]
    fn staged(&self, key: &RowKey) -> Option<&Staged> {
        self.staged.get(key).filter(|staged| !staged.is_dropped)
    }

    /// The staged rows of an object, from `key` on or below it.
    fn scan_staged(
        &self,
        object: &Object,
        key: &[u8],
        is_descending: bool,
    ) -> impl Iterator<Item = (&RowKey, Option<Entry>)> {
        let rows = self
            .staged
            .scan(key, is_descending)
            .take_while(|(key, _)| key.as_bytes().starts_with(object.prefix()));
        rows.filter(|(_, staged)| !staged.is_dropped).map(|(key, staged)| (key, self.shown(key, staged)))
    }

    fn shown(&self, key: &RowKey, staged: &Staged) -> Option<Entry> {
        let entry = Entry::new(key, self.dot, self.time, staged.payload.clone()?);
        (!is_expired(key, &entry, self.reader.wall_ms)).then_some(entry)
    }
}

impl<S: Store> ReadRows for Transaction<'_, S> {
    type Error = WriteError;

    fn entries(&self, key: &RowKey) -> Result<Vec<Entry>, WriteError> {
        match self.staged(key) {
            Some(staged) => Ok(self.shown(key, staged).into_iter().collect()),
            None => Ok(self.reader.entries(key)?),
        }
    }

    #[inline]
    fn peek(&self, key: &RowKey, visit: &mut dyn FnMut(&[Entry])) -> Result<(), WriteError> {
        match self.staged(key) {
            Some(staged) => visit(self.shown(key, staged).as_slice()),
            None => self.reader.peek(key, visit)?,
        }
        Ok(())
    }

    /// `None` after the first write: the state after the transaction has no number yet.
    fn state(&self) -> Option<u64> {
        self.reader.state().filter(|_| self.staged.len() == self.dropped)
    }

    fn state_below(&self) -> Option<u64> {
        self.reader.state()
    }

    #[inline]
    fn visit_changed(&self, state: u64, visit: &mut dyn FnMut(&RowKey)) -> bool {
        self.staged.keys().for_each(&mut *visit);
        self.reader.visit_changed(state, visit)
    }

    #[inline]
    fn has_only_put(&self, state: u64, key: &RowKey, payload: &Payload) -> bool {
        self.staged.len() == 0 && self.reader.has_only_put(state, key, payload)
    }

    fn scan(&self, object: &Object, from: &[u8], visit: VisitRows<'_>) -> Result<(), WriteError> {
        let first = object.row(from).map_err(DataError::from)?;
        let scan = |visit: VisitRows<'_>| Ok(self.reader.scan(object, from, visit)?);
        scan_under(scan, self.scan_staged(object, first.as_bytes(), false), Ordering::Greater, visit)
    }

    fn scan_back(&self, object: &Object, end: Option<&[u8]>, visit: VisitRows<'_>) -> Result<(), WriteError> {
        let above = object.bytes_below(end).map_err(DataError::from)?;
        let scan = |visit: VisitRows<'_>| Ok(self.reader.scan_back(object, end, visit)?);
        scan_under(scan, self.scan_staged(object, &above, true), Ordering::Less, visit)
    }
}

impl<S: Store> WriteRows for Transaction<'_, S> {
    fn author(&self) -> ReplicaId {
        self.dot.replica
    }

    fn time(&self) -> Timestamp {
        self.time
    }

    fn wall_ms(&self) -> u64 {
        self.reader.wall_ms
    }

    fn fresh(&mut self) -> Dot {
        self.names += 1;
        Dot::new(self.dot.replica, self.dot.seq + self.names - 1)
    }

    #[inline]
    fn put(&mut self, key: RowKey, payload: Payload) -> Result<(), WriteError> {
        self.stage(key, Some(payload));
        Ok(())
    }

    fn put_forced(&mut self, key: RowKey, payload: Payload) -> Result<(), WriteError> {
        let forces = core::mem::replace(&mut self.forces, true);
        self.stage(key, Some(payload));
        self.forces = forces;
        Ok(())
    }

    fn is_forced(&self) -> bool {
        self.forces
    }

    fn note_unchanged(&mut self) {
        self.has_skipped = true;
    }

    fn scan_referring(
        &self,
        table: &Object,
        field: &str,
        keys: &[Value],
        visit: VisitRows<'_>,
    ) -> Result<(), WriteError> {
        let (index, mut flow) = (IndexSpec::of_references(table, field), ControlFlow::Continue(()));
        for key in keys {
            let span = Span::equal(core::slice::from_ref(key));
            let has_index = self.reader.scan_index(&index, &span, false, &mut |row, entries| {
                if self.staged(row).is_none() {
                    flow = visit(row, entries);
                }
                flow
            })?;
            if !has_index {
                return self.scan(table, &[], visit);
            }
            if flow.is_break() {
                return Ok(());
            }
        }
        // The index does not list this transaction's writes yet.
        let _ = self
            .scan_staged(table, table.prefix(), false)
            .try_for_each(|(row, entry)| visit(row, entry.as_slice()));
        Ok(())
    }

    fn remove(&mut self, key: RowKey) -> Result<(), WriteError> {
        self.stage(key, None);
        Ok(())
    }

    fn restorable_bytes(&self) -> Result<usize, WriteError> {
        if !self.is_revocable {
            return Ok(usize::MAX);
        }
        let mut bytes = 0;
        for key in self.staged.keys() {
            self.reader.peek(key, &mut |live| {
                live.iter().for_each(|entry| bytes += killed_bytes(key, &entry.payload))
            })?;
        }
        Ok(KILLED_BYTES.saturating_sub(bytes))
    }

    fn note_edit(&mut self, typing: Option<RowKey>) {
        self.edits.push(typing.map(|typing| Did::new(&typing, &[], None)));
    }

    fn keeps_undo(&self) -> bool {
        self.keeps_undo
    }

    fn bypasses_undo(&self) -> bool {
        self.bypasses_undo
    }

    fn note_computed(
        &mut self,
        row: &RowKey,
        compute: &dyn Fn(&[Entry]) -> Option<Payload>,
    ) -> Result<(), WriteError> {
        if self.keeps_undo
            && let Some(record) = compute(&self.reader.entries(row)?)
        {
            self.edits.push(Some(Did::note(row.clone(), record)));
        }
        Ok(())
    }

    fn note_letters(&mut self, key: RowKey, letters: Payload) {
        self.edits.push(Some(Did::note(key, letters)));
    }
}

/// The value and expiry in a payload. `None` for kinds where repeating a payload has a meaning, such as renewing a claim.
fn plain_value<'a>(key: &RowKey, mut payload: &'a [u8]) -> Option<&'a [u8]> {
    match key.kind() {
        Kind::LWW_MAP
        | Kind::LWW_REGISTER
        | Kind::MV_REGISTER
        | Kind::OR_SET
        | Kind::FLAG
        | Kind::TABLE
        | Kind::FENCED => Some(payload),
        // The value of an item follows its position.
        Kind::LIST if key.element().last() == Some(&1) => {
            let position = codec::number::take_length(&mut payload).ok()?;
            payload.get(position..)
        }
        _ => None,
    }
}
