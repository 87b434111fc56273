//! A transaction on a [`MemoryStore`]. It writes in place, and keeps the old values for a rollback.

use alloc::collections::BTreeSet;
use alloc::vec::Vec;

use crate::gather::gather;
use crate::store::{Change, Changes, MemoryStore, Store, StoreError, Table, Visit, WriteStore};

pub(super) struct Transaction<'a> {
    store: &'a mut MemoryStore,
    before: Vec<Change>,
}

impl<'a> Transaction<'a> {
    pub(super) const fn new(store: &'a mut MemoryStore) -> Self {
        Self { store, before: Vec::new() }
    }

    pub(super) fn change(
        &mut self,
        table: Table,
        key: &[u8],
        value: Option<&[u8]>,
    ) -> Result<(), StoreError> {
        self.before.push((table, key.to_vec(), self.store.get(table, key)?));
        self.store.change(table, key, value);
        Ok(())
    }

    /// The changes so far, each key once.
    pub(super) fn changes(&self) -> Result<Changes, StoreError> {
        let keys: BTreeSet<(Table, &[u8])> =
            gather(self.before.iter().map(|(table, key, _)| (*table, &**key)));
        let mut changes = Changes::default();
        for (table, key) in keys {
            changes.push(table, key, self.get(table, key)?.as_deref());
        }
        Ok(changes)
    }

    pub(super) fn roll_back(self) {
        for (table, key, value) in self.before.into_iter().rev() {
            self.store.change(table, &key, value.as_deref());
        }
    }
}

impl Store for Transaction<'_> {
    fn get(&self, table: Table, key: &[u8]) -> Result<Option<Vec<u8>>, StoreError> {
        self.store.get(table, key)
    }

    fn scan(&self, table: Table, first: &[u8], visit: Visit<'_>) -> Result<(), StoreError> {
        self.store.scan(table, first, visit)
    }

    fn scan_back(&self, table: Table, end: &[u8], visit: Visit<'_>) -> Result<(), StoreError> {
        self.store.scan_back(table, end, visit)
    }
}

impl WriteStore for Transaction<'_> {
    fn put(&mut self, table: Table, key: &[u8], value: &[u8]) -> Result<(), StoreError> {
        self.change(table, key, Some(value))
    }

    fn delete(&mut self, table: Table, key: &[u8]) -> Result<(), StoreError> {
        self.change(table, key, None)
    }
}
