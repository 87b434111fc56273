//! A store on disk with its writer, for a host that waits for each commit.

use std::fs::File;
use std::path::Path;

use ::redb::backends::FileBackend;
use rejoin_benches::host;
use rejoin_core::store::{Commit, Merged, Store, StoreError, Table, Visit};
use rejoin_net::store::{OpenOptions, RedbStore, Writer};

pub(crate) const WORKS: &str = "the disk works";

/// The size of a file, or of all files in a folder.
pub(crate) fn bytes(path: &Path) -> u64 {
    match std::fs::read_dir(path) {
        Ok(entries) => entries.map(|entry| bytes(&entry.expect(WORKS).path())).sum(),
        Err(_) => std::fs::metadata(path).expect(WORKS).len(),
    }
}

pub(crate) struct Disk {
    store: RedbStore,
    writer: Writer,
}

impl Disk {
    /// Opens or creates the store at a path.
    pub(crate) fn open(path: &Path) -> Self {
        let (store, writer) = RedbStore::open(path, &OpenOptions::default()).expect(WORKS);
        Self { store, writer }
    }

    /// Creates a store without a write-ahead log, so that each commit is in its file at once.
    pub(crate) fn without_log(path: &Path) -> Self {
        let file = File::options().read(true).write(true).create_new(true).open(path).expect(WORKS);
        let (store, writer) =
            RedbStore::open_on(FileBackend::new(file), &OpenOptions::default()).expect(WORKS);
        Self { store, writer }
    }

    pub(crate) fn close(self) {
        self.store.close().expect(WORKS);
    }
}

impl host::Disk for Disk {
    fn commit(&mut self, commit: &Commit) -> Result<Merged, StoreError> {
        let merged = self.writer.commit(commit)?;
        self.store.show()?;
        Ok(merged)
    }
}

impl Store for Disk {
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
