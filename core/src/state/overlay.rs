//! The tables as memory has them: the store, and above it the changes that are not durable yet.
//!
//! Changes gather in the open layer while the previous commit is being written, and then leave as one commit: the group
//! commit. A persisted commit leaves the overlay. A failed commit drops the whole overlay, which no peer has seen.

use alloc::sync::Arc;
use alloc::vec::Vec;

use crate::clock::Timestamp;
use crate::gather::push_with;
use crate::id::{ContentHash, Dot, ReplicaId};
use crate::row::{Entry, Payload, RowKey, VisitRows, content_hashes};
use crate::state::indexes::IndexSet;
use crate::state::meta::meta_key;
use crate::state::recent::RecentRows;
use crate::state::scan::{Seen, both, directed, scan_under};
use crate::store::changed_keys::KeyChange;
use crate::store::format::{TryVisit, damaged, decode_dot, decode_row, malformed};
use crate::store::layer::{DEAD, Layer, Origin, Row, Slot};
use crate::store::{Changes, Commit, Store, StoreError, Table, Visit};

/// See the module page.
#[derive(Clone)]
pub(crate) struct Overlay<S> {
    store: S,
    /// The changes of the commit in flight.
    committing: Option<Arc<Layer>>,
    /// The changes of the next commit.
    open: Layer,
    pending: PendingDots,
    next_commit: u64,
    pub(crate) recent: RecentRows,
    /// The author of the transaction that is being applied.
    pub(crate) origin: Option<Origin>,
    pub(crate) indexes: IndexSet,
}

/// The dots of the pending local delta. Most are overwritten soon or never looked up, so they enter the layer at the seal.
#[derive(Clone, Default)]
struct PendingDots {
    first: Option<Dot>,
    /// The number of the row for each offset, or [`DEAD`].
    rows: Vec<u32>,
}

impl PendingDots {
    #[inline]
    fn offset(&self, dot: &Dot) -> Option<usize> {
        let first = self.first.as_ref().filter(|first| first.replica == dot.replica)?;
        usize::try_from(dot.seq.checked_sub(first.seq)?).ok().filter(|offset| *offset < self.rows.len())
    }

    /// Call this with ascending dots of one replica.
    #[inline]
    fn push(&mut self, dot: Dot, row: u32) {
        let offset = dot.seq - self.first.get_or_insert(dot).seq;
        self.rows.resize(usize::try_from(offset).expect("a delta has few dots"), DEAD);
        self.rows.push(row);
    }

    fn live(&self) -> impl Iterator<Item = (Dot, u32)> {
        let first = self.first.unwrap_or(Dot::new(ReplicaId::from_u128(0), 0));
        let rows = self.rows.iter().zip(0..).filter(|(row, _)| **row != DEAD);
        rows.map(move |(row, offset)| (Dot::new(first.replica, first.seq + offset), *row))
    }
}

/// The content hash and the row of a live dot.
pub(crate) type Location = (ContentHash, RowKey);

/// Decodes the location of a dot in a scan. Most scans need only the dot.
pub(crate) type Locate<'a> = &'a dyn Fn() -> Result<Location, StoreError>;

/// Commits.
impl<S: Store> Overlay<S> {
    pub(crate) fn open(store: S) -> Result<Self, StoreError> {
        let (committing, open, pending, recent, origin, indexes) = Default::default();
        let mut overlay = Self { store, committing, open, pending, next_commit: 1, recent, origin, indexes };
        overlay.read_indexes()?;
        Ok(overlay)
    }

    /// The durable tables.
    pub(crate) const fn store(&self) -> &S {
        &self.store
    }

    pub(crate) const fn store_mut(&mut self) -> &mut S {
        &mut self.store
    }

    pub(crate) fn into_store(self) -> S {
        self.store
    }

    /// The changes of the next commit.
    pub(crate) const fn changes(&self) -> &Layer {
        &self.open
    }

    pub(crate) const fn next_commit(&self) -> u64 {
        self.next_commit
    }

    /// Turns the open layer into a commit. Its changes stay visible here.
    pub(crate) fn take_commit(&mut self) -> Commit {
        let layer = core::mem::take(&mut self.open);
        self.begin_commit(layer)
    }

    /// A commit without changes. The open layer stays open.
    pub(crate) fn take_empty_commit(&mut self) -> Commit {
        self.begin_commit(Layer::default())
    }

    fn begin_commit(&mut self, layer: Layer) -> Commit {
        assert!(self.committing.is_none(), "one commit is in flight at a time");
        self.committing = Some(Arc::new(layer));
        self.next_commit += 1;
        self.commit_in_flight()
    }

    /// The commit in flight, without a merge.
    pub(crate) fn commit_in_flight(&self) -> Commit {
        let changes = self.committing.clone().map(Changes::of).unwrap_or_default();
        Commit { id: self.next_commit - 1, changes, merge: None }
    }

    /// Drops the commit in flight, which the store shows now. Returns the rows that it changed, sorted.
    pub(crate) fn persisted(&mut self) -> Vec<RowKey> {
        let Some(layer) = self.committing.take() else { return Vec::new() };
        let mut keys = Vec::with_capacity(layer.rows.len());
        layer.rows.numbers().for_each(|number| _ = push_with(&mut keys, || layer.rows.key(number).clone()));
        keys
    }

    /// Drops all changes that are not durable.
    pub(crate) fn clear(&mut self) -> Result<(), StoreError> {
        (self.committing, self.open, self.pending) = Default::default();
        self.recent.reset();
        self.read_indexes()
    }

    fn read_indexes(&mut self) -> Result<(), StoreError> {
        let list = self.store.get(Table::Meta, meta_key::INDEXES)?;
        let is_new = list.is_none() && self.store.get(Table::Meta, meta_key::FORMAT)?.is_none();
        self.indexes.load(list, is_new);
        Ok(())
    }
}

/// The tables other than rows and dots.
impl<S: Store> Overlay<S> {
    pub(crate) fn put(&mut self, table: Table, key: &[u8], value: &[u8]) {
        self.open.change(table, key, Some(value));
    }

    pub(crate) fn delete(&mut self, table: Table, key: &[u8]) {
        self.open.change(table, key, None);
    }

    pub(crate) fn change(&mut self, table: Table, key: &[u8], value: Option<&[u8]>) {
        self.open.change(table, key, value);
    }

    pub(crate) fn get(&self, table: Table, key: &[u8]) -> Result<Option<Vec<u8>>, StoreError> {
        let layers = [Some(&self.open), self.committing.as_deref()];
        match layers.into_iter().find_map(|layer| layer?.table(table)?.get(key)) {
            Some(value) => Ok(value.map(<[u8]>::to_vec)),
            None => self.store.get(table, key),
        }
    }

    /// The changes that are not durable, from `key` on; or those below it, descending.
    pub(crate) fn changed_keys<'a>(
        &'a self,
        table: Table,
        key: &[u8],
        is_descending: bool,
    ) -> impl Iterator<Item = KeyChange<'a>> + use<'a, S> {
        let [open, committing] = [Some(&self.open), self.committing.as_deref()].map(|layer| {
            let mut changes = layer.and_then(|layer| Some(layer.table(table)?.scan(key, is_descending)));
            core::iter::from_fn(move || changes.as_mut()?.next())
        });
        both(open, committing, is_descending)
    }

    /// Visits the keys from `first` on, while the visitor returns `true`.
    pub(crate) fn scan(&self, table: Table, first: &[u8], visit: TryVisit<'_>) -> Result<(), StoreError> {
        self.scan_directed(table, first, false, visit)
    }

    /// Like [`Overlay::scan`]. If `is_descending`, it visits the keys below `key` instead.
    pub(crate) fn scan_directed(
        &self,
        table: Table,
        key: &[u8],
        is_descending: bool,
        visit: TryVisit<'_>,
    ) -> Result<(), StoreError> {
        let compare = |key: &&[u8], stored: &[u8]| directed((*key).cmp(stored), is_descending);
        let memory = self.changed_keys(table, key, is_descending);
        scan_under(self.stored(table, key, is_descending), memory, compare, &mut |seen| match seen {
            Seen::Memory(key, Some(value)) => visit(key, value),
            Seen::Memory(_, None) => Ok(true),
            Seen::Stored(key, value) => visit(key, value),
        })
    }

    fn stored(
        &self,
        table: Table,
        key: &[u8],
        is_descending: bool,
    ) -> impl FnOnce(Visit<'_>) -> Result<(), StoreError> {
        move |visit| {
            if is_descending {
                self.store.scan_back(table, key, visit)
            } else {
                self.store.scan(table, key, visit)
            }
        }
    }
}

/// Reads of rows and dots. Entries from the store are checked against their hashes.
impl<S: Store> Overlay<S> {
    /// The live entries of a row.
    pub(crate) fn row(&self, key: &RowKey) -> Result<Vec<Entry>, StoreError> {
        match self.changed_row(key) {
            Some(slot) => Ok(slot.hashed(key).to_vec()),
            None => self.stored_row(key),
        }
    }

    #[inline]
    pub(crate) fn changed_row(&self, key: &RowKey) -> Option<&Slot> {
        self.open.rows.get(key).or_else(|| self.committing.as_ref()?.rows.get(key))
    }

    /// The row that was added to the open layer most recently.
    pub(crate) fn newest_row(&self) -> Option<&RowKey> {
        self.open.rows.keys().next_back()
    }

    #[inline]
    pub(crate) fn stored_row(&self, key: &RowKey) -> Result<Vec<Entry>, StoreError> {
        let stored = self.store.get(Table::Rows, key.as_bytes())?;
        stored.map_or(Ok(Vec::new()), |bytes| Entry::decode_row(key, &bytes).map_err(damaged))
    }

    pub(crate) fn location(&self, dot: &Dot) -> Result<Option<Location>, StoreError> {
        let pending = self.pending.offset(dot).map(|offset| (&self.open, self.pending.rows[offset]));
        let mut layers = [Some(&self.open), self.committing.as_deref()].into_iter().flatten();
        if let Some((layer, row)) =
            pending.or_else(|| layers.find_map(|layer| Some((layer, layer.dots.get(dot)?))))
        {
            return Ok(layer.location(dot, row).map(|(hash, key)| (hash, key.clone())));
        }
        let name = dot.to_bytes();
        let stored = self.store.get(Table::Dots, &name)?;
        stored.map(|value| decode_dot(&name, &value).map(|(_, hash, key)| (hash, key))).transpose()
    }

    /// The live entry of a dot, with its row.
    pub(crate) fn entry(&self, dot: &Dot) -> Result<Option<(RowKey, Entry)>, StoreError> {
        let Some((_, key)) = self.location(dot)? else { return Ok(None) };
        let entry = self.row(&key)?.into_iter().find(|entry| entry.dot == *dot);
        Ok(entry.map(|entry| (key, entry)))
    }

    /// Visits the live rows that start with `prefix`: from `key` on, or those below it, descending.
    pub(crate) fn scan_rows(
        &self,
        prefix: &[u8],
        key: &[u8],
        is_descending: bool,
        visit: VisitRows<'_>,
    ) -> Result<(), StoreError> {
        let [open, committing] = [Some(&self.open), self.committing.as_deref()]
            .map(|layer| layer.into_iter().flat_map(|layer| layer.rows.scan(key, is_descending)));
        let compare = |key: &&RowKey, stored: &[u8]| directed(key.as_bytes().cmp(stored), is_descending);
        let memory = both(open, committing, is_descending);
        scan_under(self.stored(Table::Rows, key, is_descending), memory, compare, &mut |seen| match seen {
            Seen::Memory(key, slot) if key.as_bytes().starts_with(prefix) => Ok(match slot.is_unhashed {
                true => visit(key, &slot.hashed(key)).is_continue(),
                false => slot.row.is_empty() || visit(key, &slot.row).is_continue(),
            }),
            Seen::Stored(key, value) if key.starts_with(prefix) => {
                decode_row(key, value).map(|(key, entries)| visit(&key, &entries).is_continue())
            }
            _ => Ok(false),
        })
    }

    /// Visits the live dots from `first` on, while the visitor returns `true`.
    pub(crate) fn scan_dots(
        &self,
        first: Dot,
        visit: &mut dyn FnMut(Dot, Locate<'_>) -> Result<bool, StoreError>,
    ) -> Result<(), StoreError> {
        let [open, committing] = [Some(&self.open), self.committing.as_deref()].map(|layer| {
            layer
                .into_iter()
                .flat_map(move |layer| layer.dots.from(first).map(move |(dot, row)| (dot, (layer, row))))
        });
        let compare = |dot: &Dot, stored: &[u8]| dot.to_bytes().as_slice().cmp(stored);
        let pending =
            self.pending.live().filter(|(dot, _)| *dot >= first).map(|(dot, row)| (dot, (&self.open, row)));
        let (memory, name) = (both(pending, both(open, committing, false), false), first.to_bytes());
        scan_under(self.stored(Table::Dots, &name, false), memory, compare, &mut |seen| match seen {
            Seen::Memory(_, (_, DEAD)) => Ok(true),
            Seen::Memory(dot, (layer, row)) => visit(dot, &|| {
                layer.location(&dot, row).map(|(hash, key)| (hash, key.clone())).ok_or_else(malformed)
            }),
            Seen::Stored(key, value) => {
                let dot = Dot::from_bytes(key).ok_or_else(malformed)?;
                visit(dot, &|| decode_dot(key, value).map(|(_, hash, key)| (hash, key)))
            }
        })
    }

    /// The first `most` live seqs of a replica within `first..=last`.
    pub(crate) fn live_within(
        &self,
        replica: &ReplicaId,
        first: u64,
        last: u64,
        most: usize,
    ) -> Result<Vec<u64>, StoreError> {
        let (mut seqs, end) = (Vec::new(), Dot::new(*replica, last));
        if first <= last && most > 0 {
            self.scan_dots(Dot::new(*replica, first), &mut |dot, _| {
                seqs.extend((dot <= end).then_some(dot.seq));
                Ok(dot <= end && seqs.len() < most)
            })?;
        }
        Ok(seqs)
    }
}

/// Writes of rows and dots. They keep the indexes up to date.
impl<S: Store> Overlay<S> {
    /// Copies a row into the open layer, unless it is there, and returns its number. Change the row or [unload](Self::unload) it.
    #[inline]
    pub(crate) fn load(&mut self, key: &RowKey) -> Result<u32, StoreError> {
        let position = match self.open.rows.find(key) {
            Ok(number) => return Ok(number),
            Err(position) => position,
        };
        let row = match self.committing.as_ref().and_then(|layer| layer.rows.get(key)) {
            Some(slot) => slot.row.clone(),
            None => match self.store.get(Table::Rows, key.as_bytes())? {
                Some(bytes) => Row::decode(key, &bytes).map_err(damaged)?,
                None => return Ok(self.open.add_row(position, key)),
            },
        };
        let number = self.open.add_row(position, key);
        self.open.set_row(number, row).has_existed = true;
        Ok(number)
    }

    /// Drops the rows that were loaded since the open layer had this many. They must be unchanged.
    pub(crate) fn unload(&mut self, rows: usize) {
        self.open.truncate(rows);
    }

    /// The entries of a loaded row. A pending entry has no hash.
    #[inline]
    pub(crate) fn live(&self, row: u32) -> &[Entry] {
        &self.open.rows[row].row
    }

    /// A faster [`Overlay::replace_row`] for a loaded row that holds only a pending entry, if no index lists it.
    ///
    /// Takes the payload, and returns the dot that it replaces. Otherwise it changes nothing.
    #[inline]
    pub(crate) fn amend(&mut self, number: u32, dot: Dot, payload: &mut Option<Payload>) -> Option<Dot> {
        let [before] = self.live(number) else { return None };
        let (replaced, offset) = (before.dot, self.pending.offset(&before.dot)?);
        let payload =
            payload.take_if(|new| !self.indexes.may_list(new) && !self.indexes.may_list(&before.payload))?;
        self.pending.rows[offset] = DEAD;
        self.pending.push(dot, number);
        self.recent.push(self.open.rows.key(number));
        self.open.amend(number, dot, payload);
        Some(replaced)
    }

    /// Replaces all entries of a loaded row with a pending local entry, which has no hash yet. Takes the payload, if there is one.
    #[inline]
    pub(crate) fn replace_row(
        &mut self,
        number: u32,
        dot: Dot,
        time: Timestamp,
        payload: &mut Option<Payload>,
    ) {
        for at in 0..self.live(number).len() {
            self.kill_dot(self.live(number)[at].dot);
        }
        let Some(payload) = payload else { return self.set_row(number, Row::Empty, false) };
        self.pending.push(dot, number);
        let is_listed = self.indexes.may_list(payload);
        self.set_entry(number, is_listed, true, || Entry::unhashed(dot, time, core::mem::take(payload)));
    }

    /// Computes the hashes of the live pending entries, and adds their dots to the layer. Returns them as puts.
    pub(crate) fn seal_pending(&mut self) -> Vec<(Dot, &RowKey, &Payload)> {
        let pending = core::mem::take(&mut self.pending);
        let mut live = Vec::with_capacity(pending.rows.len());
        pending.live().for_each(|put| live.push(put));
        let hashes = content_hashes(live.iter().map(|(dot, row)| {
            let entry = self.open.rows[*row].entry(dot);
            (self.open.rows.key(*row), *dot, entry.timestamp(), &*entry.payload)
        }));
        for ((dot, row), hash) in live.iter().zip(hashes) {
            self.open.rows[*row].set_hash(hash);
            self.open.put_dot(*dot, *row);
        }
        let rows = &self.open.rows;
        live.iter().map(|(dot, row)| (*dot, rows.key(*row), &rows[*row].entry(dot).payload)).collect()
    }

    /// Adds an entry to a row, unless the row has that dot. Returns the number of the row in [`Overlay::changes`].
    #[inline]
    pub(crate) fn insert_entry(&mut self, key: &RowKey, entry: Entry) -> Result<Option<u32>, StoreError> {
        let (rows, dot) = (self.open.rows.len(), entry.dot);
        let number = self.load_hashed(key)?;
        let live = self.live(number);
        match live.binary_search_by_key(&dot, |held| held.dot) {
            Ok(_) => {
                self.unload(rows);
                return Ok(Some(number).filter(|number| (*number as usize) < rows));
            }
            Err(_) if live.is_empty() => {
                self.set_entry(number, self.indexes.may_list(&entry.payload), false, || entry)
            }
            Err(at) => self.set_row(number, Row::Many([&live[..at], &[entry], &live[at..]].concat()), false),
        }
        self.open.put_dot(dot, number);
        Ok(Some(number))
    }

    /// Kills a live dot. Returns the number of its row in [`Overlay::changes`], and its entry.
    pub(crate) fn remove_dot(&mut self, dot: &Dot) -> Result<Option<(u32, Entry)>, StoreError> {
        let Some((_, key)) = self.location(dot)? else { return Ok(None) };
        let number = self.load_hashed(&key)?;
        Ok(self.remove_from(number, dot))
    }

    /// Like [`Overlay::remove_dot`]. It saves the lookup of the dot if the row `likely` holds it.
    pub(crate) fn remove_dot_near(
        &mut self,
        dot: &Dot,
        likely: &RowKey,
    ) -> Result<Option<(u32, Entry)>, StoreError> {
        let rows = self.open.rows.len();
        let number = self.load_hashed(likely)?;
        if self.live(number).iter().any(|entry| entry.dot == *dot) {
            return Ok(self.remove_from(number, dot));
        }
        self.unload(rows);
        self.remove_dot(dot)
    }

    fn remove_from(&mut self, number: u32, dot: &Dot) -> Option<(u32, Entry)> {
        let live = self.live(number);
        let removed = live.iter().find(|entry| entry.dot == *dot).cloned();
        let rest: Vec<Entry> = live.iter().filter(|entry| entry.dot != *dot).cloned().collect();
        self.kill_dot(*dot);
        self.set_row(number, rest.into(), false);
        removed.map(|entry| (number, entry))
    }

    /// A pending dot is in no store, so it needs no deletion.
    #[inline]
    fn kill_dot(&mut self, dot: Dot) {
        match self.pending.offset(&dot) {
            Some(offset) => self.pending.rows[offset] = DEAD,
            None => self.open.kill_dot(dot),
        }
    }

    #[inline]
    fn load_hashed(&mut self, key: &RowKey) -> Result<u32, StoreError> {
        let number = self.load(key)?;
        self.open.rows[number].compute_hash(key);
        Ok(number)
    }

    /// Makes an entry the only one of its row. Most are new rows that no index lists.
    #[inline]
    fn set_entry(&mut self, number: u32, is_listed: bool, is_unhashed: bool, entry: impl FnOnce() -> Entry) {
        if !self.live(number).is_empty() || is_listed {
            return self.set_row(number, Row::One(entry()), is_unhashed);
        }
        self.recent.push(self.open.rows.key(number));
        let slot = self.open.fill_row(number, entry);
        (slot.origin, slot.is_unhashed) = (self.origin, is_unhashed);
    }

    fn set_row(&mut self, number: u32, row: Row, is_unhashed: bool) {
        let is_listed = |entries: &[Entry]| entries.iter().any(|entry| self.indexes.may_list(&entry.payload));
        if is_listed(self.live(number)) || is_listed(&row) {
            let (key, before) = (self.open.rows.key(number).clone(), self.live(number).to_vec());
            self.indexes.update(&mut self.open, &key, &before, &row);
        }
        self.recent.push(self.open.rows.key(number));
        let slot = self.open.set_row(number, row);
        (slot.origin, slot.is_unhashed) = (self.origin, is_unhashed);
    }
}
