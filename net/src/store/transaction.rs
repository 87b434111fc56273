//! The engine's tables within one transaction of redb.

use std::cell::{OnceCell, RefCell};
use std::ops::Bound;

use redb::{ReadableTable, WriteTransaction};
use rejoin_core::store::{Store, StoreError, Table, Visit, WriteStore};

use super::buffered_backend::BufferedBackend;
use super::error::failed;
use super::layout::{Bytes, Layout, STORE, count_key, entry_count};
use super::pack::{Pack, Packer, Room, Unpacker};
use super::pending::{Change, Pending};
use super::table::{TableReader, pack_of};

/// A run of this many packs is inserted with a cursor, which rebuilds the pages above them only once.
const CURSOR_PACKS: usize = 4;

type WriteTable<'a> = redb::Table<'a, Bytes, Bytes>;

/// Implements the store traits on a redb write transaction. Writes are complete only after [`Self::finish`].
pub(super) struct Transaction<'a> {
    transaction: &'a WriteTransaction,
    layout: Layout,
    backend: &'a BufferedBackend,
    /// Indexed by table number. Opening a table costs a page, so it waits for the first use.
    tables: [OnceCell<RefCell<Open<'a>>>; Table::ALL.len()],
}

struct Open<'a> {
    reader: TableReader<WriteTable<'a>>,
    pending: Pending,
    /// The change in the number of packed entries.
    added: i64,
}

impl<'a> Transaction<'a> {
    pub(super) fn on(
        transaction: &'a WriteTransaction,
        layout: Layout,
        backend: &'a BufferedBackend,
    ) -> Self {
        Self { transaction, layout, backend, tables: Default::default() }
    }

    /// Writes the pending changes, and the new numbers of entries.
    pub(super) fn finish(self) -> Result<(), StoreError> {
        for (table, open) in Table::ALL.into_iter().zip(self.tables) {
            let Some(mut open) = open.into_inner().map(RefCell::into_inner) else { continue };
            open.flush()?;
            if open.added != 0 {
                let mut store = self.transaction.open_table(STORE).map_err(failed)?;
                let count = entry_count(&store, table)?.saturating_add_signed(open.added);
                store.insert(count_key(table).as_slice(), count.to_be_bytes().as_slice()).map_err(failed)?;
            }
        }
        Ok(())
    }

    fn open(&self, table: Table) -> Result<&RefCell<Open<'a>>, StoreError> {
        let cell = &self.tables[table as usize];
        if let Some(open) = cell.get() {
            return Ok(open);
        }
        let opened = self.transaction.open_table(self.layout.definition(table)).map_err(failed)?;
        let reader = TableReader::new(opened, self.layout.packs(table));
        Ok(cell.get_or_init(|| RefCell::new(Open { reader, pending: Pending::default(), added: 0 })))
    }

    /// Returns a table without pending changes. A visitor may scan the same table again: nothing is pending then.
    fn flushed(&self, table: Table) -> Result<&RefCell<Open<'a>>, StoreError> {
        let open = self.open(table)?;
        if !open.borrow().pending.is_empty() {
            open.borrow_mut().flush()?;
        }
        Ok(open)
    }

    fn set(&self, table: Table, key: &[u8], value: Option<&[u8]>) -> Result<(), StoreError> {
        // After a failure, a large merge would fill memory with buffered writes.
        self.backend.failure().map_or(Ok(()), Err)?;
        let mut open = self.open(table)?.borrow_mut();
        if open.reader.room().is_none() {
            return set(open.reader.table_mut(), key, value);
        }
        open.pending.set(key, value);
        if open.pending.is_full() { open.flush() } else { Ok(()) }
    }
}

impl Open<'_> {
    fn flush(&mut self) -> Result<(), StoreError> {
        let Some(room) = self.reader.room() else { return Ok(()) };
        let (table, sorted) = (self.reader.table_mut(), self.pending.sorted());
        let mut changes = sorted.as_slice();
        while !changes.is_empty() {
            self.added += rewrite_pack(table, room, &mut changes)?;
        }
        self.pending.clear();
        Ok(())
    }
}

/// Sets or removes a key of redb.
pub(super) fn set(table: &mut WriteTable<'_>, key: &[u8], value: Option<&[u8]>) -> Result<(), StoreError> {
    match value {
        Some(value) => table.insert(key, value).map(drop).map_err(failed),
        None => table.remove(key).map(drop).map_err(failed),
    }
}

/// Takes the first of the sorted changes and all others for the same pack, and applies them. Returns the change in the
/// number of entries.
fn rewrite_pack(
    table: &mut WriteTable<'_>,
    room: Room,
    changes: &mut &[Change<'_>],
) -> Result<i64, StoreError> {
    let mut found = pack_of(&*table, changes[0].0)?;
    let is_append = found.is_none();
    let count = match &found {
        Some((last, _)) => changes.iter().take_while(|(key, _)| *key <= last.value()).count(),
        None => changes.len(),
    };
    let (taken, rest) = changes.split_at(count);
    *changes = rest;
    if is_append {
        found = table.last().map_err(failed)?;
    }
    let old = found.as_ref().map(|(last, bytes)| (last.value(), bytes.value()));
    // A large pack shares its page with no new entry, so it stays unless its own entry changes.
    let old = old.filter(|(last, bytes)| !room.is_exceeded(last, bytes) || taken[count - 1].0 == *last);
    let (packer, added) = merged(room, old, taken)?;
    let mut packs = if is_append { packer.finish() } else { packer.finish_evenly()? };
    // A cursor rewrites the page before it. Next to a large pack, that could cost more than it saves.
    let is_run =
        packs.len() >= CURSOR_PACKS && !packs.iter().any(|pack| room.is_exceeded(&pack.last, &pack.bytes));
    // A cursor cannot replace a pack, so a run removes the old one first.
    let is_stale = |last: &Vec<u8>| is_run || packs.iter().all(|pack| pack.last != *last);
    let stale = old.map(|(last, _)| last.to_vec()).filter(is_stale);
    packs.retain(|pack| is_run || old != Some((&pack.last, &pack.bytes)));
    drop(found);
    stale.map_or(Ok(()), |last| set(table, &last, None))?;
    if is_run {
        insert_run(table, &packs).map_err(failed)?;
    } else {
        packs.iter().try_for_each(|pack| set(table, &pack.last, Some(&pack.bytes)))?;
    }
    Ok(added)
}

/// Inserts ascending packs that have no key of the table between them.
fn insert_run(table: &mut WriteTable<'_>, packs: &[Pack]) -> Result<(), redb::Error> {
    let mut cursor = table.lower_bound_mut(Bound::Included(packs[0].last.as_slice()))?;
    packs.iter().try_for_each(|pack| cursor.insert_before(pack.last.as_slice(), pack.bytes.as_slice()))?;
    Ok(cursor.close()?)
}

/// Packs the entries of an old pack with changes applied. Also returns the change in the number of entries.
fn merged(
    room: Room,
    old: Option<(&[u8], &[u8])>,
    changes: &[Change<'_>],
) -> Result<(Packer, i64), StoreError> {
    let (mut packer, mut added) = (Packer::new(room), 0);
    let mut entry =
        old.map(|(_, bytes)| packer.push_start(bytes, changes[0].0)).transpose()?.unwrap_or_default();
    let advance = |entry: &mut Unpacker| old.map_or(Ok(false), |(last, bytes)| entry.advance(last, bytes));
    let mut has_entry = advance(&mut entry)?;
    for (key, value) in changes {
        while has_entry && entry.key.as_slice() <= *key {
            if entry.key == *key {
                added -= 1;
            } else {
                packer.push(&entry.key, &entry.value);
            }
            has_entry = advance(&mut entry)?;
        }
        if let Some(value) = value {
            packer.push(key, value);
            added += 1;
        }
    }
    if let Some((last, bytes)) = old.filter(|_| has_entry) {
        packer.push_rest(entry, last, bytes)?;
    }
    Ok((packer, added))
}

impl Store for Transaction<'_> {
    fn get(&self, table: Table, key: &[u8]) -> Result<Option<Vec<u8>>, StoreError> {
        let open = self.open(table)?.borrow();
        open.pending.get(key).map_or_else(|| open.reader.get(key), |value| Ok(value.map(<[u8]>::to_vec)))
    }

    fn scan(&self, table: Table, first: &[u8], visit: Visit<'_>) -> Result<(), StoreError> {
        self.flushed(table)?.borrow().reader.scan(first, visit)
    }

    fn scan_back(&self, table: Table, end: &[u8], visit: Visit<'_>) -> Result<(), StoreError> {
        self.flushed(table)?.borrow().reader.scan_back(end, visit)
    }
}

impl WriteStore for Transaction<'_> {
    fn put(&mut self, table: Table, key: &[u8], value: &[u8]) -> Result<(), StoreError> {
        self.set(table, key, Some(value))
    }

    fn delete(&mut self, table: Table, key: &[u8]) -> Result<(), StoreError> {
        self.set(table, key, None)
    }
}
