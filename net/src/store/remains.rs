//! Recovery: reads a damaged store without repairs, checksum verification or writes.
//!
//! redb verifies every checksum of a file that was not closed cleanly, and refuses the whole file at the first
//! mismatch. But a read-only database next to another process's writer repairs nothing and needs no allocator state. So
//! this module presents the file to redb as closed, and opens it in that mode. The data is untrusted: the caller must
//! verify it with its own hashes.

use std::fmt;
use std::fs::{self, File};
use std::io::{self, ErrorKind};
use std::ops::Bound;
use std::path::Path;
use std::sync::{Mutex, PoisonError};

use redb::{
    BackendError, ConcurrencyMode, ReadOnlyDatabase, ReadableDatabase, ReadableTableMetadata, StorageBackend,
};
use rejoin_core::store::{Store, StoreError, Table, Visit};

use super::disk::{IN_USE, MAGIC};
use super::error::{OpenError, guard};
use super::layout::{Bytes, Definition, HOST, Layout, SALT, STORE, entry_count};
use super::recent::Recent;
use super::table::TableReader;
use super::wal::{Records, wal_file};

type ReadTable = TableReader<redb::ReadOnlyTable<Bytes, Bytes>>;

/// A read-only view of a damaged store. Tables that can be opened stay readable even if others are damaged.
pub struct Remains {
    tables: Readable,
    recent: Recent,
    /// The number of dots in the tables, as the file states it.
    dots: Option<u64>,
    host: Result<ReadTable, StoreError>,
    _database: ReadOnlyDatabase,
}

/// Indexed by table number.
struct Readable([Result<ReadTable, StoreError>; Table::ALL.len()]);

impl Remains {
    /// Opens a damaged store. The file may be in use: a concurrent commit can only make a read fail.
    ///
    /// # Errors
    /// Fails if nothing in the file can be read.
    pub fn open(path: &Path) -> Result<Self, OpenError> {
        let place = path.display().to_string();
        let no_access =
            |error: io::Error| OpenError::NoAccess { place: place.clone(), why: error.to_string() };
        let damaged = |error: StoreError| OpenError::Damaged { place: place.clone(), why: error.to_string() };
        let file = File::open(path).map_err(no_access)?;
        let mut builder = redb::Builder::new();
        builder.set_cache_size(super::OpenOptions::default().cache_bytes);
        builder.set_concurrency_mode(ConcurrencyMode::SingleWriter);
        let backend = AsClosed(Mutex::new(file));
        let database = guard(|| builder.open_read_only_with_backend(backend).map_err(redb::Error::from));
        let database = database.map_err(damaged)?;
        let open = |table: Definition, room| {
            let opened =
                guard(|| -> Result<_, redb::Error> { Ok(database.begin_read()?.open_table(table)?) });
            opened.map(|opened| TableReader::new(opened, room))
        };
        // Try each table in both layouts, because the table that shows the layout may be the damaged one.
        let open_in = |layout: Layout, table| open(layout.definition(table), layout.packs(table));
        let either = |table| open_in(Layout::Packed, table).or_else(|_| open_in(Layout::Plain, table));
        let (tables, host) = (Readable(Table::ALL.map(either)), open(HOST, None));
        if host.is_err() && tables.0.iter().all(Result::is_err) {
            return Err(OpenError::Damaged { place, why: "its list of tables cannot be read".into() });
        }
        let store = open(STORE, None).ok();
        let recent = store.as_ref().and_then(|store| recent(path, store)).unwrap_or_default();
        let dots = match tables.table(Table::Dots) {
            Ok(plain) if plain.room().is_none() => guard(|| plain.table().len()).ok(),
            _ => store.and_then(|store| entry_count(store.table(), Table::Dots).ok()),
        };
        Ok(Self { tables, recent, dots, host, _database: database })
    }

    /// Returns the number of live entries that the store had, including the unreadable ones. `None` if that number is lost too.
    pub fn entries(&self) -> Option<u64> {
        self.recent.count(&self.tables, Table::Dots, self.dots?).ok()
    }

    /// Returns a value of the host table, if it is readable.
    pub fn host(&self, key: &[u8]) -> Option<Vec<u8>> {
        self.host.as_ref().ok()?.get(key).ok()?
    }
}

/// The sound records of the write-ahead log, if the store has one.
fn recent(path: &Path, store: &ReadTable) -> Option<Recent> {
    let salt = store.get(SALT).ok()??.try_into().ok()?;
    Some(Recent::default().with(&Records::of(&fs::read(wal_file(path)).ok()?, &salt).changes))
}

impl fmt::Debug for Remains {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Remains").finish_non_exhaustive()
    }
}

impl Store for Remains {
    fn get(&self, table: Table, key: &[u8]) -> Result<Option<Vec<u8>>, StoreError> {
        self.recent.get(&self.tables, table, key)
    }

    fn scan(&self, table: Table, first: &[u8], visit: Visit<'_>) -> Result<(), StoreError> {
        self.recent.scan(&self.tables, table, first, visit)
    }

    fn scan_back(&self, table: Table, end: &[u8], visit: Visit<'_>) -> Result<(), StoreError> {
        self.recent.scan_back(&self.tables, table, end, visit)
    }
}

impl Readable {
    fn table(&self, table: Table) -> Result<&ReadTable, StoreError> {
        self.0[table as usize].as_ref().map_err(Clone::clone)
    }
}

impl Store for Readable {
    fn get(&self, table: Table, key: &[u8]) -> Result<Option<Vec<u8>>, StoreError> {
        self.table(table)?.get(key)
    }

    fn scan(&self, table: Table, first: &[u8], visit: Visit<'_>) -> Result<(), StoreError> {
        self.table(table)?.scan(first, visit)
    }

    fn scan_back(&self, table: Table, end: &[u8], visit: Visit<'_>) -> Result<(), StoreError> {
        self.table(table)?.scan_back(end, visit)
    }
}

/// Makes redb reject the children of an inner page that claim over 64 MiB. It would allocate up to 4 GiB for each try to read one.
fn drop_huge_children(page: &mut [u8]) {
    const MOST_ORDER: u8 = 14;
    // An inner page has a 2 and the number of its keys. From byte 8 come a checksum of each child, and then the number of each.
    let Some(&[2, _, low, high]) = page.first_chunk() else { return };
    let children = usize::from(u16::from_le_bytes([low, high])) + 1;
    let numbers = page.get_mut(8 + 16 * children..).unwrap_or_default().as_chunks_mut::<8>().0;
    // The top five bits of a number are the order: the child has 2^order pages.
    for [.., top] in numbers.iter_mut().take(children) {
        if *top >> 3 > MOST_ORDER {
            *top = u8::MAX;
        }
    }
}

/// A read-only backend that hides the file's "in use" flag, and has zeros beyond the end of the file.
#[derive(Debug)]
struct AsClosed(Mutex<File>);

impl StorageBackend for AsClosed {
    fn len(&self) -> Result<u64, BackendError> {
        Ok(self.0.lock().unwrap_or_else(PoisonError::into_inner).metadata()?.len())
    }

    fn read(&self, offset: u64, out: &mut [u8]) -> Result<(), BackendError> {
        use std::io::{Read, Seek, SeekFrom};
        let mut file = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let left = usize::try_from(file.metadata()?.len().saturating_sub(offset)).unwrap_or(usize::MAX);
        let (inside, beyond) = out.split_at_mut(left.min(out.len()));
        if left > 0 {
            file.seek(SeekFrom::Start(offset))?;
            file.read_exact(inside)?;
        }
        // After an error, redb would refuse all later reads. Zeros spoil only this page.
        beyond.fill(0);
        drop_huge_children(inside);
        let flags = (MAGIC.len() as u64).checked_sub(offset).and_then(|at| usize::try_from(at).ok());
        if let Some(flags) = flags.and_then(|at| out.get_mut(at)) {
            *flags &= !IN_USE;
        }
        Ok(())
    }

    fn set_len(&self, _: u64) -> Result<(), BackendError> {
        Err(BackendError::Io(ErrorKind::ReadOnlyFilesystem.into()))
    }

    fn sync_data(&self) -> Result<(), BackendError> {
        Ok(())
    }

    fn write(&self, _: u64, _: &[u8]) -> Result<(), BackendError> {
        Err(BackendError::Io(ErrorKind::ReadOnlyFilesystem.into()))
    }

    // A quarantined file has no writer, so report every lock as free.
    fn try_lock_range(&self, _: Bound<u64>, _: Bound<u64>) -> Result<bool, BackendError> {
        Ok(true)
    }

    fn try_lock_shared_range(&self, _: Bound<u64>, _: Bound<u64>) -> Result<bool, BackendError> {
        Ok(true)
    }

    fn lock_range(&self, _: Bound<u64>, _: Bound<u64>) -> Result<(), BackendError> {
        Ok(())
    }

    fn lock_shared_range(&self, _: Bound<u64>, _: Bound<u64>) -> Result<(), BackendError> {
        Ok(())
    }

    fn unlock_range(&self, _: Bound<u64>, _: Bound<u64>) -> Result<(), BackendError> {
        Ok(())
    }

    fn query_lock_range(&self, _: Bound<u64>, _: Bound<u64>) -> Result<bool, BackendError> {
        Ok(false)
    }
}

#[cfg(test)]
mod tests {
    use redb::Database;

    use super::*;

    /// Regression: one flipped bit made each try allocate 256 MiB, and a salvage took minutes.
    #[test]
    fn a_huge_child_is_rejected_before_it_is_read() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("store");
        let database = Database::create(&path).unwrap();
        let write = database.begin_write().unwrap();
        let mut log = write.open_table(Layout::Packed.definition(Table::Log)).unwrap();
        (0..4).for_each(|key| drop(log.insert([key].as_slice(), [key; 3000].as_slice()).unwrap()));
        drop(log);
        write.commit().unwrap();
        drop(database);
        let mut bytes = fs::read(&path).unwrap();
        for page in bytes.chunks_mut(4096).filter(|page| page.starts_with(&[2, 0, 3, 0])) {
            page[8 + 16 * 4 + 7] ^= 0x80;
        }
        fs::write(&path, bytes).unwrap();
        let remains = Remains::open(&path).unwrap();
        let error = remains.get(Table::Log, &[0]).unwrap_err().to_string();
        assert!(error.contains("order"), "{error}");
        assert_eq!(remains.get(Table::Log, &[1]).unwrap(), Some(vec![1; 3000]));
    }
}
