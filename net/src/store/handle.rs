//! One open redb database on its buffered backend.

use std::ops::ControlFlow;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, OnceLock, PoisonError, RwLock, Weak};

use redb::{
    Database, ReadOnlyTable, ReadableDatabase, ReadableTable as _, ReadableTableMetadata, WriteTransaction,
};
use rejoin_core::codec;
use rejoin_core::store::{Commit, Merged, Store, StoreError, Table, Visit};

use super::buffered_backend::{BufferedBackend, GIVEN_UP};
use super::error::{closed, failed, guard};
use super::layout::{
    Bytes, COUNT, FILE_FORMAT, FORMAT_KEY, HOST, Layout, META, SALT, STORE, count_key, entry_count,
};
use super::lock;
use super::recent::Recent;
use super::table::TableReader;
use super::transaction::{Transaction, set};
use super::wal::Salt;

/// A change of the host table: a key, and its new value or `None` to remove it.
pub type HostChange = (Vec<u8>, Option<Vec<u8>>);

type Reader = TableReader<ReadOnlyTable<Bytes, Bytes>>;

/// What a transaction does for the write-ahead log.
pub(super) struct Checkpoint {
    /// The changes that it stores before its own.
    pub(super) recent: Arc<Recent>,
    /// The salt of the records after it, if there may be any.
    pub(super) salt: Option<Salt>,
}

/// The tables of one snapshot.
pub(super) struct Tables {
    /// Indexed by table number.
    readers: Vec<Reader>,
    /// Every transaction changes this table. It has one page, which redb keeps in memory.
    store: ReadOnlyTable<Bytes, Bytes>,
    /// The same snapshot in the database that has replaced this one. While it lives, that database reuses no page of it.
    pin: OnceLock<Arc<Self>>,
    /// Whether this snapshot's pages may have been overwritten. Other snapshots of its handle can still be intact.
    is_given_up: AtomicBool,
}

impl Tables {
    fn read<T>(
        &self,
        table: Table,
        read: impl FnOnce(&Reader) -> Result<T, StoreError>,
    ) -> Result<T, StoreError> {
        let in_use = || if self.is_given_up() { Err(StoreError::Io(GIVEN_UP.into())) } else { Ok(()) };
        in_use()?;
        let result = read(&self.readers[table as usize]);
        // A page may have been overwritten during the read.
        in_use().and(result)
    }

    /// Like [`Self::read`] for a scan. The visitor sees no entry that was read after the snapshot was given up.
    fn checked_scan(
        &self,
        table: Table,
        visit: Visit<'_>,
        scan: impl FnOnce(&Reader, Visit<'_>) -> Result<(), StoreError>,
    ) -> Result<(), StoreError> {
        let mut checked = |key: &[u8], value: &[u8]| {
            if self.is_given_up() { ControlFlow::Break(()) } else { visit(key, value) }
        };
        self.read(table, |reader| scan(reader, &mut checked))
    }

    pub(super) fn count(&self, table: Table) -> Result<u64, StoreError> {
        self.read(table, |reader| match reader.room() {
            Some(_) => entry_count(&self.store, table),
            None => guard(|| reader.table().len()),
        })
    }

    /// The size of all pages of the engine's tables. It reads each of them.
    pub(super) fn used_bytes(&self) -> Result<u64, StoreError> {
        let stats = self.readers.iter().map(|reader| guard(|| reader.table().stats()));
        stats
            .map(|stats| stats.map(|of| of.stored_bytes() + of.metadata_bytes() + of.fragmented_bytes()))
            .sum()
    }

    /// Returns the number of transactions before this snapshot, unless it is damaged.
    pub(super) fn transactions(&self) -> Option<u64> {
        let bytes = guard(|| self.store.get(COUNT).map(|found| found?.value().try_into().ok()));
        bytes.ok()?.map(u64::from_be_bytes)
    }

    pub(super) fn salt(&self) -> Result<Option<Salt>, StoreError> {
        let found = guard(|| self.store.get(SALT).map(|found| found.map(|it| it.value().try_into())))?;
        found
            .transpose()
            .map_err(|_| StoreError::Damaged("the salt of its write-ahead log is malformed".into()))
    }

    pub(super) fn give_up(&self) {
        self.is_given_up.store(true, Ordering::Release);
    }

    pub(super) fn is_given_up(&self) -> bool {
        self.is_given_up.load(Ordering::Acquire)
    }
}

impl Store for Tables {
    fn get(&self, table: Table, key: &[u8]) -> Result<Option<Vec<u8>>, StoreError> {
        self.read(table, |reader| reader.get(key))
    }

    fn scan(&self, table: Table, first: &[u8], visit: Visit<'_>) -> Result<(), StoreError> {
        self.checked_scan(table, visit, |reader, visit| reader.scan(first, visit))
    }

    fn scan_back(&self, table: Table, end: &[u8], visit: Visit<'_>) -> Result<(), StoreError> {
        self.checked_scan(table, visit, |reader, visit| reader.scan_back(end, visit))
    }
}

/// An open database. Readers keep it open until it is closed explicitly.
pub(super) struct Handle {
    /// `None` once closed. Row reads do not take this lock, because open tables are independent of it.
    database: RwLock<Option<Database>>,
    backend: BufferedBackend,
    pub(super) layout: Layout,
    /// Locked while a snapshot is taken, so that each is listed before it can be read.
    snapshots: Mutex<Vec<Weak<Tables>>>,
}

impl Handle {
    /// The layout is that of a new file, until the caller has recognised another one.
    pub(super) const fn new(database: Database, backend: BufferedBackend) -> Self {
        let snapshots = Mutex::new(Vec::new());
        Self { database: RwLock::new(Some(database)), backend, layout: Layout::Packed, snapshots }
    }

    /// Allows writes to the file. With `is_lazy`, they begin with the first transaction.
    pub(super) fn accept(&self, is_lazy: bool) -> Result<(), StoreError> {
        self.backend.defer();
        if is_lazy { Ok(()) } else { self.backend.write_through() }
    }

    /// Calls `read` on the database, and converts panics to errors.
    pub(super) fn read<T>(
        &self,
        read: impl FnOnce(&Database) -> Result<T, redb::Error>,
    ) -> Result<T, StoreError> {
        let database = self.database.read().unwrap_or_else(PoisonError::into_inner);
        let database = database.as_ref().ok_or_else(closed)?;
        guard(|| read(database))
    }

    /// Returns the tables as of the newest durable transaction.
    pub(super) fn tables(&self) -> Result<Arc<Tables>, StoreError> {
        let mut snapshots = lock(&self.snapshots);
        let tables = self.read(|database| {
            let read = database.begin_read()?;
            let reader = |table: Table| {
                let opened = read.open_table(self.layout.definition(table));
                opened.map(|opened| TableReader::new(opened, self.layout.packs(table)))
            };
            let readers = Table::ALL.into_iter().map(reader).collect::<Result<_, _>>()?;
            let (pin, is_given_up) = Default::default();
            Ok(Arc::new(Tables { readers, store: read.open_table(STORE)?, pin, is_given_up }))
        })?;
        snapshots.retain(|snapshot| snapshot.strong_count() > 0);
        snapshots.push(Arc::downgrade(&tables));
        // redb treats a failed commit as successful. The backend records the failure before redb makes that commit
        // visible.
        self.backend.failure().map_or(Ok(tables), Err)
    }

    /// Creates the missing tables of a new or older store. This transaction does not increase the count.
    pub(super) fn create_tables(&self, count: u64) -> Result<(), StoreError> {
        self.transact(|transaction, _| {
            create_tables(transaction, self.layout)?;
            set_count(transaction, count)
        })
    }

    /// Writes one transaction, which is durable on success. After an error, only reopening the file shows whether it
    /// was stored. `merged` holds the result of its merge for that case.
    pub(super) fn write(
        &self,
        count: u64,
        checkpoint: Option<&Checkpoint>,
        commit: &Commit,
        host: &[HostChange],
        merged: &mut Merged,
    ) -> Result<(), StoreError> {
        self.transact(|transaction, backend| {
            let mut tables = Transaction::on(transaction, self.layout, backend);
            if let Some(Checkpoint { recent, salt }) = checkpoint {
                recent.write(&mut tables)?;
                set(
                    &mut transaction.open_table(STORE).map_err(failed)?,
                    SALT,
                    salt.as_ref().map(Salt::as_slice),
                )?;
            }
            *merged = commit.write(&mut tables)?;
            tables.finish()?;
            // Opening a table costs a page.
            if !host.is_empty() {
                let mut table = transaction.open_table(HOST).map_err(failed)?;
                host.iter().try_for_each(|(key, value)| set(&mut table, key, value.as_deref()))?;
            }
            set_count(transaction, count)
        })
    }

    /// Commits what `work` writes, unless it fails.
    pub(super) fn transact(
        &self,
        work: impl FnOnce(&WriteTransaction, &BufferedBackend) -> Result<(), StoreError>,
    ) -> Result<(), StoreError> {
        self.backend.write_through()?;
        let done = self.read(|database| {
            let mut transaction = database.begin_write()?;
            transaction.set_two_phase_commit(true);
            let worked = work(&transaction, &self.backend);
            if worked.is_ok() {
                transaction.commit()?;
            }
            Ok(worked)
        });
        self.backend.failure().map_or(done.flatten(), Err)
    }

    /// Returns the free pages of the file to the file system. No snapshot may be open.
    pub(super) fn compact(&self) -> Result<(), StoreError> {
        let mut database = self.database.write().unwrap_or_else(PoisonError::into_inner);
        let database = database.as_mut().ok_or_else(closed)?;
        let done = guard(|| database.compact(redb::CompactionMode::Balanced).map(drop));
        self.backend.failure().map_or(done, Err)
    }

    /// Makes this handle read-only, because another handle now writes to the file.
    pub(super) fn retire(&self, error: StoreError) {
        self.backend.fail(error);
    }

    /// Returns the error that has made this handle read-only, if there is one.
    pub(super) fn check(&self) -> Result<(), StoreError> {
        self.backend.failure().map_or(Ok(()), Err)
    }

    /// Returns the snapshots that are still read and match `filter`.
    pub(super) fn snapshots(&self, filter: impl Fn(&Tables) -> bool) -> Vec<Weak<Tables>> {
        let matches = |tables: &&Weak<Tables>| tables.upgrade().is_some_and(|tables| filter(&tables));
        lock(&self.snapshots).iter().filter(matches).cloned().collect()
    }

    /// Retires this handle, although it has not failed. Its snapshots stay readable, because each keeps `pin`.
    pub(super) fn hand_over(&self, pin: &Arc<Tables>) {
        let snapshots = lock(&self.snapshots);
        self.retire(StoreError::Io("the file was reopened".into()));
        for tables in snapshots.iter().filter_map(Weak::upgrade) {
            tables.pin.get_or_init(|| Arc::clone(pin));
        }
    }

    /// Blocks reads too, because the pages of this handle may be overwritten.
    pub(super) fn give_up(&self) {
        self.backend.give_up();
    }

    pub(super) fn is_given_up(&self) -> bool {
        self.backend.is_given_up()
    }

    /// Closes the database, even if readers remain. Fails if the file could not be marked as closed.
    pub(super) fn close(&self) -> Result<(), StoreError> {
        let database = self.database.write().unwrap_or_else(PoisonError::into_inner).take();
        let closed = match database {
            Some(database) => guard(|| database.close()),
            None => Ok(()),
        };
        self.backend.failure().map_or(closed, Err)
    }
}

impl Drop for Handle {
    fn drop(&mut self) {
        self.backend.give_up_if_buffering();
        let database = self.database.get_mut().unwrap_or_else(PoisonError::into_inner).take();
        // Closing writes, and can hit damage. The next opening repairs the file.
        let _ = guard(|| -> Result<(), redb::Error> {
            drop(database);
            Ok(())
        });
    }
}

/// Creates the tables of a layout that are missing. The packed tables must be new.
pub(super) fn create_tables(transaction: &WriteTransaction, layout: Layout) -> Result<(), StoreError> {
    let open = |table| transaction.open_table(table).map_err(failed);
    open(HOST)?;
    for table in Table::ALL {
        open(layout.definition(table))?;
        if layout.packs(table).is_some() {
            set(&mut open(STORE)?, &count_key(table), Some(&0_u64.to_be_bytes()))?;
        }
    }
    match layout {
        Layout::Plain => Ok(()),
        Layout::Packed => set(&mut open(META)?, FORMAT_KEY, Some(&codec::encode(&FILE_FORMAT))),
    }
}

fn set_count(transaction: &WriteTransaction, count: u64) -> Result<(), StoreError> {
    set(&mut transaction.open_table(STORE).map_err(failed)?, COUNT, Some(&count.to_be_bytes()))
}
