//! The on-disk store: one [redb](https://docs.rs/redb) file that implements the core's store trait.
//!
//! The engine reads synchronously at any time, while commits wait for the disk. Reads must show exactly the commits
//! that were reported to the engine. redb keeps old pages while they are read, so [`RedbStore`] reads from one snapshot
//! while [`Writer`] commits on another thread. The host advances the snapshot with [`RedbStore::show`] just before it
//! reports a commit.
//!
//! docs/format.md describes the tables of a file. The tables with an entry for each row hold packs of neighbouring
//! entries, because redb spends time and space on each key. Files of release 0.1.0 have no packs, and opening converts them.
//!
//! A busy store keeps its newest small commits in a write-ahead log next to the file, until a later transaction or the closing stores them.
//!
//! A file that lacks a table is damaged or is not a store. The exception is a table that a later format added, such as
//! `tree` in format 2: opening an older store creates it.
//!
//! **A power cut** loses what was not committed, which may include the commit in flight. A reported commit is on disk. Transactions have two phases and two
//! fsyncs, so redb always knows which of its two headers is valid. The next opening repairs the file without loss: it
//! reads the whole file and verifies every page's checksum. A disk that ignores fsync can lose the newest commits, or
//! in the worst case the file.
//!
//! **Damage** that is detected becomes an error, never a panic or data. After a crash, opening verifies the whole
//! file. Each page is also compared with its checksum when it is read. Above [`OpenOptions::verify_bytes`], a page may have
//! none, for example in a copied file. It then relies on the engine's hash of each entry, which does not cover recent deltas
//! or the store's own record. Without checksums, 34 of 400 single-bit flips were read back undetected.
//!
//! redb's panics are caught, which needs `panic = "unwind"`. One known case aborts the process: damage in redb's list of freed
//! pages, if that page has no checksum. The next opening then verifies the whole file.
//!
//! **A full disk** makes a commit fail. Reads continue, and a later commit succeeds once there is room. See [`Writer`].

mod buffered_backend;
mod checksums;
mod disk;
mod error;
mod fresh;
mod handle;
mod holes;
mod layout;
mod length;
mod lineage;
mod open;
mod pack;
mod pending;
mod place;
mod readers;
mod recent;
mod redb4;
mod remains;
mod rewrite;
mod side;
mod table;
mod transaction;
mod upgrade;
mod wal;
mod writer;

use std::fmt;
use std::io;
use std::path::Path;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use redb::StorageBackend;
use rejoin_core::store::{Commit, Store, StoreError, Table, Visit};

pub use checksums::checksum_file;
pub use error::{LockError, OpenError, panics_are_caught};
pub use fresh::FreshStore;
pub use handle::HostChange;
pub use layout::FILE_FORMAT;
pub use lineage::lineage;
pub use place::{DirLock, owners_file, put_in_place, sync_folder};
pub use remains::Remains;
pub use rewrite::rewrite;
pub use side::side_file;
pub use wal::wal_file;
pub use writer::Writer;

pub(crate) use error::io_error;

use disk::Disk;
use side::SideFile;
use wal::Wal;
use writer::{Shared, Snapshot};

/// The newest store format that this build reads. The engine writes it into `meta`.
pub use rejoin_core::store::STORE_FORMAT as FORMAT;

/// Options for opening a store.
#[derive(Clone, Debug)]
pub struct OpenOptions {
    /// Size of the page cache in bytes, for reads and writes together. A larger cache saves disk reads. A commit larger
    /// than half of the cache is written in pieces.
    pub cache_bytes: usize,
    /// If the file has at most this many bytes, no page is used before it was compared with a checksum.
    ///
    /// Opening verifies all used pages, unless the last closing left a valid [checksum file](checksum_file).
    /// A larger file is not verified, and only the pages that have a checksum are compared.
    /// A larger value finds more damage early, and a smaller one opens large stores faster. After a crash, checksums
    /// are always verified. Measured on two cores with the file in memory: 0.3 ms without verification, 20 ms for 129
    /// MB and 275 ms for 516 MB; after a crash, 128 ms and 701 ms.
    pub verify_bytes: u64,
}

impl Default for OpenOptions {
    fn default() -> Self {
        Self { cache_bytes: 64 * 1024 * 1024, verify_bytes: 256 * 1024 * 1024 }
    }
}

/// A read snapshot of a store on disk.
///
/// A clone stays at the snapshot from which it was cloned. After a failed write, a clone may be
/// [invalidated](Self::is_given_up), and its reads fail. That can also happen to the store itself, if the host
/// commits twice without calling [`Self::show`] in between. The next `show` makes it readable again.
#[derive(Clone)]
pub struct RedbStore {
    snapshot: Snapshot,
    shared: Arc<Shared>,
}

impl RedbStore {
    /// Opens or creates the store at a path. The snapshot includes all durable commits.
    pub fn open(path: &Path, options: &OpenOptions) -> Result<(Self, Writer), OpenError> {
        let place = path.display().to_string();
        let wal = || {
            Wal::beside(path)
                .map_err(|error| OpenError::NoAccess { place: place.clone(), why: error.to_string() })
        };
        let on = |disk: Arc<Disk>, wal, may_upgrade| {
            disk.keep_checksums(path, options.verify_bytes);
            Self::on(Shared::open(disk, wal, options, &place, may_upgrade)?, &place)
        };
        let (mut store, writer) = match std::fs::metadata(path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                let made = open::create(path, |disk| on(disk, Wal::default(), false))?;
                made.0.shared.set_wal(wal()?);
                made
            }
            _ => on(open::claim(path)?, wal()?, upgrade::has_room(path))?,
        };
        store
            .take_side_file(&writer, SideFile::of(path))
            .map_err(|error| OpenError::Unready { place, error })?;
        Ok((store, writer))
    }

    /// Moves the records that a crash has left into the store.
    fn take_side_file(&mut self, writer: &Writer, mut side: SideFile) -> Result<(), StoreError> {
        if let Some(changes) = side.left_for(self)? {
            if !changes.is_empty() {
                writer.commit(&Commit { id: 0, changes, merge: None })?;
                self.show()?;
            }
            side.remove();
        }
        self.shared.set_side_file(side);
        Ok(())
    }

    /// Opens a store on any redb backend. An empty backend becomes an empty store.
    ///
    /// [`Self::open`] does the same with a file, and adds a write-ahead log. Tests use this to inject faults.
    pub fn open_on(backend: impl StorageBackend, options: &OpenOptions) -> Result<(Self, Writer), OpenError> {
        Self::on_backend(backend, Wal::default(), options)
    }

    /// Like [`Self::open_on`], with a write-ahead log on a second backend.
    pub fn open_with_wal(
        backend: impl StorageBackend,
        wal: impl StorageBackend,
        options: &OpenOptions,
    ) -> Result<(Self, Writer), OpenError> {
        Self::on_backend(backend, Wal::on(wal), options)
    }

    fn on_backend(
        backend: impl StorageBackend,
        wal: Wal,
        options: &OpenOptions,
    ) -> Result<(Self, Writer), OpenError> {
        let place = "the backend";
        Self::on(Shared::open(open::claim_backend(backend, place)?, wal, options, place, true)?, place)
    }

    fn on(shared: Arc<Shared>, place: &str) -> Result<(Self, Writer), OpenError> {
        let snapshot =
            shared.show().map_err(|error| OpenError::Unready { place: place.to_owned(), error })?;
        let writer = Writer { shared: Arc::clone(&shared) };
        Ok((Self { snapshot, shared }, writer))
    }

    /// Keeps a data directory locked until this file is closed.
    pub fn hold(&self, lock: Arc<DirLock>) {
        self.shared.disk.hold(Some(lock));
    }

    /// Advances the snapshot to the newest durable commit. The host calls it just before it reports that commit.
    ///
    /// On an error the snapshot stays where it was.
    pub fn show(&mut self) -> Result<(), StoreError> {
        self.snapshot = self.shared.show()?;
        Ok(())
    }

    /// Returns whether this clone is no longer readable, because its pages may have been overwritten after a failed
    /// write.
    pub fn is_given_up(&self) -> bool {
        self.snapshot.handle.is_given_up() || self.snapshot.tables.is_given_up()
    }

    /// Returns the number of keys in a table. It looks up only the keys in the write-ahead log.
    pub fn count(&self, table: Table) -> Result<u64, StoreError> {
        let Snapshot { recent, tables, .. } = &self.snapshot;
        recent.count(&**tables, table, tables.count(table)?)
    }

    /// Returns the size of the file in bytes.
    pub fn file_bytes(&self) -> Result<u64, StoreError> {
        self.shared.disk.len().map_err(|error| io_error(&error))
    }

    /// Returns whether the file had been closed cleanly before it was opened.
    ///
    /// If not, its last user crashed, or found damage and [left it open](Self::leave_open). Verify such a store before
    /// you use it.
    pub fn was_closed(&self) -> bool {
        self.shared.was_closed
    }

    /// Returns whether the store needed its [write-ahead log](wal_file) at the opening, and that file was missing.
    /// The store may lack its newest commits then.
    pub fn lacks_wal(&self) -> bool {
        self.shared.lacks_wal
    }

    /// Releases the file without marking it as closed, so that the next opening verifies it.
    pub fn leave_open(self) {
        let Self { snapshot: Snapshot { tables, handle, .. }, shared } = self;
        drop(tables);
        // A handle that has failed writes no more, and so does not mark the file as closed.
        let why = StoreError::Damaged("it was found damaged".into());
        handle.retire(why.clone());
        if let Some(ready) = shared.close() {
            ready.retire(why);
        }
        drop(handle);
        shared.disk.close();
    }

    /// Waits for a running commit, then closes the file. Reads through writers and clones fail from then on.
    ///
    /// Without this call, the file stays open until the store and all writers are dropped. After an error, the next
    /// opening repairs the file, and no commit is lost.
    ///
    /// A file that has grown much, and has many free pages, is compacted first.
    pub fn close(self) -> Result<(), StoreError> {
        let Self { snapshot: Snapshot { tables, handle, .. }, shared } = self;
        drop(tables);
        let emptied = shared.close_wal();
        let ready = shared.close();
        drop(handle);
        let closed = ready.map_or(Ok(()), |ready| {
            if shared.needs_compaction(&ready) {
                // A live clone prevents this. After a disk error, closing fails too.
                let _ = ready.compact();
            }
            ready.close()
        });
        let closed = closed.and_then(|()| shared.disk.sync_skipped().map_err(|error| io_error(&error)));
        shared.disk.close();
        emptied.and(closed)
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    // These locks are never held during an uncaught panic: redb's panics are caught at a lower level.
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl fmt::Debug for RedbStore {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("RedbStore").field("disk", &self.shared.disk).finish_non_exhaustive()
    }
}

impl Store for RedbStore {
    fn get(&self, table: Table, key: &[u8]) -> Result<Option<Vec<u8>>, StoreError> {
        self.snapshot.recent.get(&*self.snapshot.tables, table, key)
    }

    fn scan(&self, table: Table, first: &[u8], visit: Visit<'_>) -> Result<(), StoreError> {
        self.snapshot.recent.scan(&*self.snapshot.tables, table, first, visit)
    }

    fn scan_back(&self, table: Table, end: &[u8], visit: Visit<'_>) -> Result<(), StoreError> {
        self.snapshot.recent.scan_back(&*self.snapshot.tables, table, end, visit)
    }
}
