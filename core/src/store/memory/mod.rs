//! A store in memory: for pages, for tests, and for nodes that keep nothing.
//!
//! It holds whatever bytes it is given. A well-formed row is one [record](records). A dot that agrees with its row is only
//! the number of that record. The log is a [queue](log). All other keys lie in plain sorted maps.

mod log;
mod records;
mod shelves;
#[cfg(test)]
mod tests;
mod transaction;

use alloc::boxed::Box;
use alloc::collections::BTreeMap;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::cmp::Ordering;
use core::fmt;
use core::ops::{Bound, ControlFlow};

use crate::id::{ContentHash, Dot};
use crate::row::stored::{StoredEntries, StoredEntry, write_entries};
use crate::row::{Bytes, DeltaBytes, Entry, RowKey, take_put};
use crate::store::changed_keys::KeyChange;
use crate::store::dot_map::DotMap;
use crate::store::format::{dot_value, write_dot};
use crate::store::key_index::{KeyIndex, Vacancy};
use crate::store::layer::{DEAD, Layer, Row};
use crate::store::log::StoredDelta;
use crate::store::{Changes, Commit, Merged, Store, StoreError, Table, Visit, scan_hashes};
use log::Log;
use records::{Record, Records};
use transaction::Transaction;

/// Rows refer to a logged delta if it has this many puts. For fewer, the reference costs more than the copies.
const SHARED_PUTS: usize = if cfg!(test) { 2 } else { 8 };

/// Sorted tables. A clone is an image of a disk.
#[derive(Clone, Default)]
pub struct MemoryStore {
    records: Records,
    /// The numbers of the records, by row key.
    rows: KeyIndex,
    /// The record that holds the entry of each dot.
    dots: DotMap,
    log: Log,
    /// The other tables, and the rows, dots and logged values of any other form.
    plain: [BTreeMap<Bytes, Box<[u8]>>; Table::ALL.len()],
}

impl MemoryStore {
    /// An empty store.
    pub fn new() -> Self {
        Self::default()
    }

    /// Applies all of a commit or, on an error, nothing. Only a merge over damaged tables can fail.
    pub fn apply(&mut self, commit: &Commit) -> Result<Merged, StoreError> {
        if commit.merge.is_none() {
            self.apply_changes(&commit.changes);
            return Ok(Merged::default());
        }
        let mut transaction = Transaction::new(self);
        commit.write(&mut transaction).inspect_err(|_| transaction.roll_back())
    }

    /// Returns the changes that a commit and its merge would make, each key once, and the merge's result. Changes nothing.
    pub fn changes_of(&mut self, commit: &Commit) -> Result<(Changes, Merged), StoreError> {
        if commit.merge.is_none() {
            return Ok((commit.changes.clone(), Merged::default()));
        }
        let mut transaction = Transaction::new(self);
        let merged = commit.write(&mut transaction);
        let changes = transaction.changes();
        transaction.roll_back();
        Ok((changes?, merged?))
    }

    /// Dots are removed before their rows and added after them. Otherwise they would be plain for a moment.
    fn apply_changes(&mut self, changes: &Changes) {
        if let Some(layer) = changes.layer() {
            return self.apply_layer(layer);
        }
        for step in 0..3 {
            for (table, key, value) in changes.iter() {
                if step == if table == Table::Dots { 2 * u8::from(value.is_some()) } else { 1 } {
                    self.change(table, key, value);
                }
            }
        }
    }

    /// Does the same as [`Self::apply_changes`], without encoding and parsing.
    fn apply_layer(&mut self, layer: &Layer) {
        let has_plain_dots = !self.plain[Table::Dots as usize].is_empty();
        layer.dots.iter().filter(|(_, row)| *row == DEAD || has_plain_dots).for_each(|(dot, row)| {
            if row == DEAD {
                self.dots.remove(&dot);
            }
            if has_plain_dots {
                self.remove_plain(Table::Dots, &dot.to_bytes());
            }
        });
        for table in Table::ALL {
            layer.changes_of(table).for_each(|(key, value)| self.change(table, key, value));
        }
        let mut shared = alloc::vec![None; layer.rows.len()];
        for logged in layer.changes_of(Table::Log).take_while(|_| layer.rows.len() >= SHARED_PUTS) {
            self.share_delta(logged, layer, &mut shared);
        }
        let (mut numbers, is_sorted) = (alloc::vec![DEAD; layer.rows.len()], self.rows.is_sorted());
        let waits = |row| is_sorted && !layer.rows[row].has_existed;
        self.rows.prefetch(layer.rows.keys().map(RowKey::as_bytes));
        // In the order of writing. The records of consecutive dots then lie together, and the hash tree reads them so.
        for (shared, row) in shared.into_iter().zip(0..) {
            let key = layer.rows.key(row).as_bytes();
            let record = match (shared, &layer.rows[row].row) {
                (Some(record), _) => record,
                (None, Row::One(entry)) => self.records.pack(key, &[entry.stored()]),
                (None, Row::Many(all)) => {
                    self.records.pack(key, &all.iter().map(Entry::stored).collect::<Vec<_>>())
                }
                (None, Row::Empty) => {
                    self.remove_row(key);
                    continue;
                }
            };
            let added = self.records.add(record);
            // A replacement frees its spare record at once, for the next row.
            numbers[row as usize] = if waits(row) { added } else { self.index_record(key, added) };
        }
        // New rows enter a tree in the order of keys, so that each leaf enters the processor's cache once.
        for row in layer.rows.numbers().take_while(|_| is_sorted) {
            let number = &mut numbers[row as usize];
            if *number != DEAD && waits(row) {
                *number = self.index_record(layer.rows.key(row).as_bytes(), *number);
            }
        }
        layer.dots.iter().filter(|(_, row)| *row != DEAD).for_each(|(dot, row)| {
            self.dots.insert(dot, numbers[row as usize]);
            // A row that was replaced may have left this dot behind.
            self.remove_plain(Table::Dots, &dot.to_bytes());
        });
    }

    /// Makes records for the rows of a layer that hold exactly one put of a delta in the log.
    fn share_delta(
        &mut self,
        (key, value): KeyChange<'_>,
        layer: &Layer,
        records: &mut [Option<Record>],
    ) -> Option<()> {
        let DeltaBytes { start, puts, mut rest, .. } =
            DeltaBytes::parse(StoredDelta::decode(value?).ok()?.delta).ok()?;
        if puts < SHARED_PUTS {
            return None;
        }
        let logged = self.log.get_mut(key)?;
        let value = Arc::clone(&logged.value);
        let delta = self.records.share(Arc::clone(&value), start, puts);
        logged.shared = Some(delta);
        let mut live = Vec::with_capacity(puts);
        let last = start.first.seq.saturating_add(start.len.saturating_sub(1));
        layer.dots.blocks_within(start.first, last).for_each(|block| live.extend(block));
        let mut live = live.into_iter().peekable();
        for _ in 0..puts {
            // The delta is the end of the value.
            let at = u32::try_from(value.len() - rest.len()).ok()?;
            let (offset, key, payload) = take_put(&mut rest).ok()?;
            let dot = start.dot(offset);
            while let Some((_, row)) = live.next_if(|(seq, _)| *seq <= dot.seq) {
                if row != DEAD
                    && let Row::One(entry) = &layer.rows[row].row
                    && (entry.dot, entry.timestamp()) == (dot, start.timestamp)
                    && (layer.rows.key(row).as_bytes(), &*entry.payload) == (key, payload)
                {
                    records[row as usize] = Records::refer(delta, at, entry.hash);
                }
            }
        }
        Some(())
    }

    /// Sets or removes a key.
    fn change(&mut self, table: Table, key: &[u8], value: Option<&[u8]>) {
        match (table, value) {
            (Table::Log, _) => self.change_logged(key, value),
            (Table::Rows, Some(value)) => self.put_row(key, value),
            (Table::Rows, None) => self.remove_row(key),
            (Table::Dots, _) => self.change_dot(key, value),
            (_, Some(value)) => self.put_plain(table, key, value),
            (_, None) => self.remove_plain(table, key),
        }
    }

    fn change_logged(&mut self, key: &[u8], value: Option<&[u8]>) {
        self.remove_plain(Table::Log, key);
        if let Some(delta) = self.log.remove(key).and_then(|logged| logged.shared) {
            self.records.unshare(delta);
        }
        if let Some(value) = value.filter(|value| self.log.insert(key, value).is_none()) {
            self.put_plain(Table::Log, key, value);
        }
    }

    #[inline]
    fn get_plain(&self, table: Table, key: &[u8]) -> Option<&[u8]> {
        Some(Some(&self.plain[table as usize]).filter(|plain| !plain.is_empty())?.get(&key.into())?)
    }

    fn put_plain(&mut self, table: Table, key: &[u8], value: &[u8]) {
        self.plain[table as usize].insert(key.into(), value.into());
    }

    #[inline]
    fn remove_plain(&mut self, table: Table, key: &[u8]) {
        if !self.plain[table as usize].is_empty() {
            self.plain[table as usize].remove(&key.into());
        }
    }

    #[inline]
    fn find_row(&self, key: &[u8]) -> Result<u32, Vacancy> {
        self.rows.find(key, &|number| self.key(number))
    }

    #[inline]
    fn key(&self, number: u32) -> &[u8] {
        self.records.key(self.records.get(number))
    }

    fn put_row(&mut self, key: &[u8], value: &[u8]) {
        let entries = StoredEntries::of(value).and_then(Iterator::collect::<Result<Vec<_>, _>>);
        let is_row =
            |all: &Vec<StoredEntry<'_>>| !all.is_empty() && all.windows(2).all(|two| two[0].dot < two[1].dot);
        if let Some(entries) = entries.ok().filter(is_row) {
            let record = self.records.pack(key, &entries);
            let added = self.records.add(record);
            self.index_record(key, added);
        } else {
            self.remove_row(key);
            self.put_plain(Table::Rows, key, value);
        }
    }

    /// Makes a new record the row of a key, and returns its number. A row that exists keeps its number, for its dots.
    fn index_record(&mut self, key: &[u8], added: u32) -> u32 {
        let number = match self.find_row(key) {
            Ok(number) => {
                let record = self.records.remove(added);
                let before = self.records.replace(number, record);
                self.detach_dots(number, &before, true);
                number
            }
            Err(missing) => {
                self.remove_plain(Table::Rows, key);
                let records = &self.records;
                self.rows.insert(missing, added, &|other| {
                    if other == added { key } else { records.key(records.get(other)) }
                });
                added
            }
        };
        self.records.note_use(number);
        if !self.plain[Table::Dots as usize].is_empty() {
            self.attach_dots(number);
        }
        number
    }

    fn remove_row(&mut self, key: &[u8]) {
        self.remove_plain(Table::Rows, key);
        if let Some(number) = self.rows.remove(key, &|number| self.records.key(self.records.get(number))) {
            let before = self.records.remove(number);
            self.detach_dots(number, &before, false);
        }
    }

    /// A record was replaced or removed. Its dots become plain, unless the new record agrees with them.
    fn detach_dots(&mut self, number: u32, before: &Record, is_replaced: bool) {
        for StoredEntry { dot, hash, .. } in self.records.entries(before) {
            let stays =
                || is_replaced && self.records.find_hash(self.records.get(number), &dot) == Some(hash);
            if self.dots.get(&dot) == Some(number) && !stays() {
                self.dots.remove(&dot);
                let value = dot_value(&hash, self.records.key(before));
                self.plain[Table::Dots as usize].insert(dot.to_bytes().as_slice().into(), value.into());
            }
        }
    }

    /// Packs the plain dots that agree with a new record.
    fn attach_dots(&mut self, number: u32) {
        let (plain, record) = (&mut self.plain[Table::Dots as usize], self.records.get(number));
        for StoredEntry { dot, hash, .. } in self.records.entries(record) {
            let name = Bytes::from(dot.to_bytes().as_slice());
            if plain.get(&name).is_some_and(|value| **value == *dot_value(&hash, self.records.key(record))) {
                plain.remove(&name);
                self.dots.insert(dot, number);
            }
        }
    }

    fn change_dot(&mut self, key: &[u8], value: Option<&[u8]>) {
        self.remove_plain(Table::Dots, key);
        if let Some(dot) = Dot::from_bytes(key) {
            let agreeing = value.and_then(<[u8]>::split_first_chunk).and_then(|(hash, row)| {
                let number = self.find_row(row).ok()?;
                (self.records.find_hash(self.records.get(number), &dot) == Some(ContentHash(*hash)))
                    .then_some(number)
            });
            if let Some(number) = agreeing {
                self.dots.insert(dot, number);
                return;
            }
            self.dots.remove(&dot);
        }
        if let Some(value) = value {
            self.put_plain(Table::Dots, key, value);
        }
    }

    /// Writes the value of a row or, given a dot, the value of that dot.
    fn write_value(&self, number: u32, dot: Option<&Dot>, out: &mut Vec<u8>) {
        let record = self.records.get(number);
        match dot {
            Some(dot) => write_dot(&self.records.hash(record, dot), self.records.key(record), out),
            None => write_entries(self.records.entries(record), out),
        }
    }

    /// Visits the packed and the plain keys of a table in one order: from `key` on, or below it.
    fn scan_table(&self, table: Table, key: &[u8], is_descending: bool, visit: Visit<'_>) -> ControlFlow<()> {
        let bounds = match is_descending {
            true => (Bound::Unbounded, Bound::Excluded(Bytes::from(key))),
            false => (Bound::Included(Bytes::from(key)), Bound::Unbounded),
        };
        let mut plain = self.plain[table as usize].range(bounds);
        let mut next_plain = || if is_descending { plain.next_back() } else { plain.next() };
        let (mut waiting, mut value) = (next_plain(), Vec::new());
        let earlier = if is_descending { Ordering::Greater } else { Ordering::Less };
        let mut show_value = |key: &[u8], value: &[u8]| {
            while let Some((plain, value)) = waiting.filter(|(plain, _)| plain[..].cmp(key) == earlier) {
                visit(plain, value)?;
                waiting = next_plain();
            }
            visit(key, value)
        };
        let mut show = |key: &[u8], number: u32, dot: Option<&Dot>| {
            value.clear();
            self.write_value(number, dot, &mut value);
            show_value(key, &value)
        };
        let mut show_dot = |(dot, number): (Dot, u32)| match dot.to_bytes() {
            name if (*name.as_slice() < *key) == is_descending => show(&name, number, Some(&dot)),
            _ => ControlFlow::Continue(()),
        };
        match table {
            Table::Dots if is_descending => {
                let before = |(dot, _): &(Dot, u32)| self.dots.at_or_below(previous(dot)?);
                core::iter::successors(self.dots.at_or_below(dot_at(key)), before)
                    .try_for_each(&mut show_dot)?;
            }
            Table::Dots => self.dots.from(dot_at(key)).try_for_each(&mut show_dot)?,
            Table::Rows => {
                let mut numbers = self.rows.scan(key, is_descending, &|number| self.key(number));
                numbers.try_for_each(|number| show(self.key(number), number, None))?;
            }
            Table::Log => {
                self.log.scan(key, is_descending).try_for_each(|(key, value)| show_value(&key, value))?
            }
            _ => {}
        }
        while let Some((key, value)) = waiting {
            visit(key, value)?;
            waiting = next_plain();
        }
        ControlFlow::Continue(())
    }

    fn listed(&self, table: Table) -> Vec<(Vec<u8>, Vec<u8>)> {
        let mut all = Vec::new();
        let _ = self.scan_table(table, &[], false, &mut |key, value| {
            all.push((key.to_vec(), value.to_vec()));
            ControlFlow::Continue(())
        });
        all
    }
}

/// The dot of the first 24 bytes of a key, padded with zeros.
fn dot_at(key: &[u8]) -> Dot {
    let bytes: [u8; 24] = core::array::from_fn(|at| *key.get(at).unwrap_or(&0));
    Dot::from_bytes(&bytes).expect("24 bytes are a dot")
}

/// The next lower dot in key order.
fn previous(dot: &Dot) -> Option<Dot> {
    let replica = u128::from_be_bytes(*dot.replica.as_bytes()).checked_sub(u128::from(dot.seq == 0))?;
    Some(Dot::new(crate::id::ReplicaId::from_u128(replica), dot.seq.wrapping_sub(1)))
}

/// Stores are equal if their tables hold the same bytes.
impl PartialEq for MemoryStore {
    fn eq(&self, other: &Self) -> bool {
        Table::ALL.into_iter().all(|table| self.listed(table) == other.listed(table))
    }
}

impl Eq for MemoryStore {}

impl fmt::Debug for MemoryStore {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_map().entries(Table::ALL.map(|table| (table, self.listed(table)))).finish()
    }
}

impl Store for MemoryStore {
    #[inline]
    fn get(&self, table: Table, key: &[u8]) -> Result<Option<Vec<u8>>, StoreError> {
        let packed = match table {
            Table::Rows => self.rows.get(key, &|number| self.key(number)).map(|number| (number, None)),
            Table::Dots => Dot::from_bytes(key).and_then(|dot| Some((self.dots.get(&dot)?, Some(dot)))),
            _ => None,
        };
        let Some((number, dot)) = packed else {
            let logged = (table == Table::Log).then(|| self.log.get(key)).flatten();
            return Ok(logged
                .map(|logged| &*logged.value)
                .or_else(|| self.get_plain(table, key))
                .map(<[u8]>::to_vec));
        };
        let mut value = Vec::with_capacity(128);
        self.write_value(number, dot.as_ref(), &mut value);
        Ok(Some(value))
    }

    fn scan(&self, table: Table, first: &[u8], visit: Visit<'_>) -> Result<(), StoreError> {
        let _ = self.scan_table(table, first, false, visit);
        Ok(())
    }

    fn scan_back(&self, table: Table, end: &[u8], visit: Visit<'_>) -> Result<(), StoreError> {
        let _ = self.scan_table(table, end, true, visit);
        Ok(())
    }

    fn content_hashes(
        &self,
        first: Dot,
        last: u64,
        most: usize,
    ) -> Result<Vec<(u64, ContentHash)>, StoreError> {
        if !self.plain[Table::Dots as usize].is_empty() {
            return scan_hashes(self, first, last, most);
        }
        let mut hashes = Vec::with_capacity(most.min(self.dots.len()));
        for block in self.dots.blocks_within(first, last) {
            hashes.extend(block.take(most - hashes.len()).map(|(seq, number)| {
                (seq, self.records.hash(self.records.get(number), &Dot::new(first.replica, seq)))
            }));
            if hashes.len() == most {
                break;
            }
        }
        Ok(hashes)
    }

    /// Each step needs the result of the step before it. So one step runs for all dots, and their cache misses overlap.
    fn prefetch(&self, dots: &[Dot]) {
        self.dots.prefetch(dots);
        let numbers: Vec<u32> = dots.iter().filter_map(|dot| self.dots.get(dot)).collect();
        self.records.prefetch(&numbers);
        self.rows.prefetch(numbers.iter().map(|number| self.key(*number)));
    }

    fn entries_in_memory(&self) -> Option<u64> {
        Some((self.dots.len() + self.plain[Table::Dots as usize].len()) as u64)
    }
}
