//! Opens a store. Nothing is written before the file is recognised.
//!
//! A file is a store if it has redb's header, redb can read it, it has all required tables, and its format is known.
//! These checks run on a [`BufferedBackend`], so a rejected file stays unchanged. A new store is created under a
//! temporary name and renamed when it is complete, because redb cannot open a file whose creation was interrupted.

use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use redb::backends::FileBackend;
use redb::{
    Database, DatabaseError, ReadTransaction, ReadableDatabase, ReadableTable as _, StorageBackend,
    TableHandle,
};
use rejoin_core::codec;
use rejoin_core::store::{StoreError, Table};
use tracing::warn;

use super::buffered_backend::BufferedBackend;
use super::disk::{Disk, HEADER_BYTES, IN_USE, MAGIC};
use super::error::{OpenError, failed, guard, io_error};
use super::handle::{Handle, Tables};
use super::layout::{COUNT, Definition, FILE_FORMAT, FORMAT_KEY, HOST, Layout, META, STORE};
use super::place::{beside, owners_file, put_in_place};
use super::recent::Recent;
use super::wal::{Records, Wal};
use super::{FORMAT, OpenOptions};

/// The offsets of the two commit slots. Each starts with its file format.
const SLOTS: [usize; 2] = [64, 192];
/// The file format of redb 3 to 5.
const REDB_FORMAT: u8 = 3;

/// Opens the file at a path, which must be a store.
pub(super) fn claim(path: &Path) -> Result<Arc<Disk>, OpenError> {
    let place = path.display().to_string();
    let no_access = |error: io::Error| OpenError::NoAccess { place: place.clone(), why: error.to_string() };
    let facts = fs::metadata(path).map_err(no_access)?;
    if !facts.is_file() {
        return Err(OpenError::NotAFile { place });
    }
    if facts.len() == 0 {
        return Err(OpenError::NotAStore { place, why: "it is empty".into() });
    }
    let file = File::options().read(true).write(true).open(path).map_err(no_access)?;
    claim_backend(FileBackend::new(file), &place)
}

/// Creates a store with `fill` under a temporary name, and renames it once it is complete and durable.
pub(super) fn create<T>(
    path: &Path,
    fill: impl FnOnce(Arc<Disk>) -> Result<T, OpenError>,
) -> Result<T, OpenError> {
    let place = path.display().to_string();
    let (fresh, disk) = fresh(path)?;
    let made = fill(disk).and_then(|made| {
        put_in_place(&fresh, path)
            .map_err(|error| OpenError::Unready { place: place.clone(), error: io_error(&error) })?;
        Ok(made)
    });
    if made.is_err() {
        // If this fails, the next creation removes the file.
        let _ = fs::remove_file(&fresh);
    }
    made
}

/// Creates and locks the temporary file for a new store at `path`. Only one can exist at a time.
pub(super) fn fresh(path: &Path) -> Result<(PathBuf, Arc<Disk>), OpenError> {
    let place = path.display().to_string();
    let no_access = |error: io::Error| OpenError::NoAccess { place: place.clone(), why: error.to_string() };
    let fresh = beside(path).ok_or_else(|| OpenError::NotAFile { place: place.clone() })?;
    // An existing file is left over from an interrupted creation, unless its creator is still running and holds its
    // lock.
    let left = File::options().read(true).write(true).open(&fresh).ok();
    let _left = left.map(|left| claim_backend(FileBackend::new(left), &place)).transpose()?;
    match fs::remove_file(&fresh) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(no_access(error)),
        _ => {}
    }
    let file =
        owners_file(&fresh, File::options().read(true).write(true).create_new(true)).map_err(no_access)?;
    let disk = claim_backend(FileBackend::new(file), &place);
    if disk.is_err() {
        let _ = fs::remove_file(&fresh);
    }
    Ok((fresh, disk?))
}

pub(super) fn claim_backend(backend: impl StorageBackend, place: &str) -> Result<Arc<Disk>, OpenError> {
    let claimed = Disk::claim(backend)
        .map_err(|error| OpenError::NoAccess { place: place.to_owned(), why: error.to_string() })?;
    claimed.ok_or_else(|| OpenError::InUse { place: place.to_owned() })
}

/// A store that was recognised with writes buffered. Dropping it leaves the file unchanged.
pub(super) struct Opening {
    handle: Handle,
    /// The number of committed transactions. `None` for an empty disk.
    count: Option<u64>,
    /// Whether the store lacks tables that a later format added.
    missing: bool,
    /// Whether the file was closed cleanly, or never used.
    closed: bool,
    is_lazy: bool,
}

impl Opening {
    pub(super) fn count(&self) -> u64 {
        self.count.unwrap_or_default()
    }

    pub(super) fn was_closed(&self) -> bool {
        self.closed
    }

    pub(super) fn layout(&self) -> Layout {
        self.handle.layout
    }

    pub(super) fn tables(&self) -> Result<Arc<Tables>, StoreError> {
        self.handle.tables()
    }

    /// Returns the changes that a crash has left in the write-ahead log, or `None` if its file is missing.
    pub(super) fn recent(&self, wal: &Wal, place: &str) -> Result<Option<Recent>, OpenError> {
        if self.count.is_none() || self.layout() == Layout::Plain {
            return Ok(Some(Recent::default()));
        }
        let fail = |error| damaged(error, place);
        let Some(salt) = self.tables().and_then(|tables| tables.salt()).map_err(fail)? else {
            return Ok(Some(Recent::default()));
        };
        let in_wal = |why: String| format!("its write-ahead log: {why}");
        match wal.read(&salt).map_err(|error| fail(StoreError::Io(in_wal(error.to_string()))))? {
            Some(Records { changes, damaged_at: None }) => Ok(Some(Recent::since(Some(salt)).with(&changes))),
            Some(Records { damaged_at: Some(at), .. }) => {
                Err(fail(StoreError::Damaged(in_wal(format!("the record at byte {at} has changed")))))
            }
            None => {
                warn!(
                    place,
                    "the store was copied or moved without its .wal file, and may lack its newest writes"
                );
                Ok(None)
            }
        }
    }

    /// Leaves a closed file unchanged until its first transaction.
    pub(super) fn lazily(self) -> Self {
        Self { is_lazy: self.closed, ..self }
    }

    /// Finishes the opening. An empty disk becomes an empty store, and an older store gets its missing tables.
    pub(super) fn finish(self, place: &str) -> Result<Handle, OpenError> {
        let made = self.handle.accept(self.is_lazy).and_then(|()| match self.count {
            Some(count) if self.missing => self.handle.create_tables(count),
            Some(_) => Ok(()),
            None => self.handle.create_tables(0),
        });
        made.map_err(|error| OpenError::Unready { place: place.to_owned(), error })?;
        Ok(self.handle)
    }
}

/// Inspects a disk without writing to it.
pub(super) fn look(disk: &Arc<Disk>, options: &OpenOptions, place: &str) -> Result<Opening, OpenError> {
    let (is_clean, checksums) = (look_at_header(disk, place)?, disk.checksums());
    let is_small = disk.len().is_ok_and(|len| len <= options.verify_bytes);
    // If this fails, redb's own verification decides. A changed page may hold all its data still.
    if is_clean
        && checksums.is_some_and(|checksums| checksums.are_complete() || !is_small)
        && let decided @ (Ok(_) | Err(OpenError::Newer { .. })) = look_again(disk, options, place)
    {
        return decided;
    }
    checksums.inspect(|checksums| checksums.forget());
    // By itself, redb verifies after a crash only if there was a commit since the last closing.
    let verifies = !is_clean || is_small || checksums.is_some();
    let opening = open_database(disk, options, place, verifies)?;
    checksums.inspect(|checksums| checksums.complete());
    Ok(Opening { closed: is_clean, ..opening })
}

/// Like [`look`] for a file that was closed or is known to be intact, without verifying the whole file.
pub(super) fn look_again(disk: &Arc<Disk>, options: &OpenOptions, place: &str) -> Result<Opening, OpenError> {
    open_database(disk, options, place, false)
}

fn open_database(
    disk: &Arc<Disk>,
    options: &OpenOptions,
    place: &str,
    verifies: bool,
) -> Result<Opening, OpenError> {
    let no_access =
        |error: io::Error| OpenError::NoAccess { place: place.to_owned(), why: error.to_string() };
    let len = disk.len().map_err(no_access)?;
    let buffered = BufferedBackend::buffering(disk).map_err(no_access)?;
    let mut builder = Database::builder();
    builder.set_cache_size(options.cache_bytes);
    builder.set_check_integrity_on_open(verifies);
    let passed = buffered.clone();
    let opened = guard(|| -> Result<_, redb::Error> { Ok(builder.create_with_backend(passed)) });
    let opened = opened.map_err(|error| damaged(error, place))?;
    let mut handle = Handle::new(opened.map_err(|error| refusal(error, place))?, buffered);
    let (count, missing) = match len {
        0 => (None, false),
        _ => recognise(&mut handle, place).map(|(count, missing)| (Some(count), missing))?,
    };
    Ok(Opening { handle, count, missing, closed: true, is_lazy: false })
}

/// Checks the header, and returns whether the file was closed cleanly.
fn look_at_header(disk: &Disk, place: &str) -> Result<bool, OpenError> {
    let no_access =
        |error: io::Error| OpenError::NoAccess { place: place.to_owned(), why: error.to_string() };
    let not_a_store = |why: &str| OpenError::NotAStore { place: place.to_owned(), why: why.to_owned() };
    let len = disk.len().map_err(no_access)?;
    if len == 0 {
        return Ok(true);
    }
    if len < HEADER_BYTES as u64 {
        return Err(not_a_store("it is shorter than a store's header"));
    }
    let mut header = [0; HEADER_BYTES];
    disk.read(0, &mut header).map_err(no_access)?;
    if !header.starts_with(MAGIC) {
        return Err(not_a_store("it does not begin with a store's header"));
    }
    if let Some(found) = SLOTS.map(|slot| header[slot]).into_iter().find(|found| *found != REDB_FORMAT) {
        return Err(OpenError::OtherFile { place: place.to_owned(), found, known: REDB_FORMAT });
    }
    Ok(header[MAGIC.len()] & IN_USE == 0)
}

/// Checks the tables and the formats, and sets the layout. Returns the transaction count, and whether tables of a later
/// format are missing.
fn recognise(handle: &mut Handle, place: &str) -> Result<(u64, bool), OpenError> {
    let fail = |error| damaged(error, place);
    let engine = Layout::Packed.definition(Table::Meta);
    let (names, meta_format, engine_format, count) = handle
        .read(|database| {
            let read = database.begin_read()?;
            let names: Vec<String> = read.list_tables()?.map(|table| table.name().to_owned()).collect();
            let meta_format = value(&read, &names, META, FORMAT_KEY)?;
            let engine_format = value(&read, &names, engine, FORMAT_KEY)?;
            let count = value(&read, &names, STORE, COUNT)?;
            Ok((names, meta_format, engine_format, count))
        })
        .map_err(fail)?;
    let is_there = |name: &str| names.iter().any(|there| there == name);
    if !is_there(STORE.name()) {
        return Err(OpenError::NotAStore {
            place: place.to_owned(),
            why: "its tables are not those of rejoin".into(),
        });
    }
    let at_most = |format: Option<Vec<u8>>, known| {
        let found = format.map(|format| codec::decode::<u32>(&format)).transpose();
        match found.map_err(|error| fail(StoreError::Damaged(error.to_string())))? {
            Some(found) if found > known => Err(OpenError::Newer { place: place.to_owned(), found, known }),
            found => Ok(found),
        }
    };
    // A packed file has all tables, whatever the format of the engine's records.
    let (layout, found) = if is_there(engine.name()) {
        at_most(meta_format, FILE_FORMAT)?;
        at_most(engine_format, FORMAT)?;
        (Layout::Packed, Some(FORMAT))
    } else {
        (Layout::Plain, at_most(meta_format, FORMAT)?)
    };
    handle.layout = layout;
    let tables = Table::ALL.map(|table| (table.since(), layout.definition(table)));
    let tables = tables.into_iter().chain([(1, HOST), (1, META)]);
    let mut older = false;
    for (since, table) in tables.filter(|(_, table)| !is_there(table.name())) {
        if since == 1 || found.is_some_and(|found| found >= since) {
            return Err(fail(StoreError::Damaged(format!("the table {} is missing", table.name()))));
        }
        older = true;
    }
    if !older {
        handle.tables().map_err(fail)?;
    }
    let count = count.and_then(|bytes| bytes.try_into().ok()).map(u64::from_be_bytes);
    let count =
        count.ok_or_else(|| fail(StoreError::Damaged("its number of transactions is missing".into())))?;
    Ok((count, older))
}

/// Reads a value from a table that may not exist.
fn value(
    read: &ReadTransaction,
    names: &[String],
    table: Definition,
    key: &[u8],
) -> Result<Option<Vec<u8>>, redb::Error> {
    if !names.iter().any(|name| name == table.name()) {
        return Ok(None);
    }
    Ok(read.open_table(table)?.get(key)?.map(|value| value.value().to_vec()))
}

fn refusal(error: DatabaseError, place: &str) -> OpenError {
    let place = place.to_owned();
    match error {
        DatabaseError::DatabaseAlreadyOpen | DatabaseError::LockProtocolMismatch => {
            OpenError::InUse { place }
        }
        DatabaseError::UpgradeRequired(found) => OpenError::OtherFile { place, found, known: REDB_FORMAT },
        error => damaged(failed(error), &place),
    }
}

fn damaged(error: StoreError, place: &str) -> OpenError {
    let place = place.to_owned();
    match error {
        StoreError::Damaged(why) => OpenError::Damaged { place, why },
        StoreError::Full(why) | StoreError::ReadOnly(why) | StoreError::Io(why) => {
            OpenError::NoAccess { place, why }
        }
    }
}
