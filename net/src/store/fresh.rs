//! Creates a store atomically: it is filled under a temporary name, and renamed when it is complete.

use std::fmt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use rejoin_core::store::StoreError;

use super::disk::Disk;
use super::error::{OpenError, io_error};
use super::wal::Wal;
use super::writer::Shared;
use super::{OpenOptions, RedbStore, Writer, open, place};

/// A new store under a temporary name. Dropping it deletes the file. Its commits are durable once it is in place.
pub struct FreshStore {
    /// `None` after the store is closed for the rename.
    store: Option<(RedbStore, Writer)>,
    pub(super) fresh: PathBuf,
    path: PathBuf,
}

impl FreshStore {
    /// Creates an empty store next to its final path.
    ///
    /// # Errors
    /// Fails if the file cannot be created, or if another store is being created for the same path.
    pub fn begin(path: &Path, options: &OpenOptions) -> Result<Self, OpenError> {
        let (fresh, disk) = open::fresh(path)?;
        let mut begun = Self { store: None, fresh, path: path.to_owned() };
        begun.store = Some(unsynced(disk, options, &path.display().to_string())?);
        Ok(begun)
    }

    /// Returns the store and its writer.
    pub fn store(&mut self) -> (&mut RedbStore, &Writer) {
        let (store, writer) = self.store.as_mut().expect("it is there until it is closed");
        (store, writer)
    }

    /// Closes the store, which keeps its temporary name.
    pub(crate) fn close(&mut self) -> Result<(), StoreError> {
        self.store.take().map_or(Ok(()), |(store, _)| store.close())
    }

    /// Closes the store and renames it to its final path, replacing any file there.
    ///
    /// # Errors
    /// If closing or renaming fails, the previous file is still in place.
    pub fn put_in_place(mut self) -> Result<(), StoreError> {
        self.close()?;
        place::put_in_place(&self.fresh, &self.path).map_err(|error| io_error(&error))
    }
}

/// Creates a store that is synced only when it closes.
fn unsynced(disk: Arc<Disk>, options: &OpenOptions, place: &str) -> Result<(RedbStore, Writer), OpenError> {
    disk.skip_syncs();
    RedbStore::on(Shared::open(disk, Wal::default(), options, place, false)?, place)
}

impl fmt::Debug for FreshStore {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("FreshStore").field(&self.fresh).finish()
    }
}

impl Drop for FreshStore {
    fn drop(&mut self) {
        // The file is gone after a rename. If removal fails, the next creation removes it. Unlock only afterwards,
        // because the next holder of the lock creates a file with this name.
        let _ = std::fs::remove_file(&self.fresh);
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Mutex;

    use redb::backends::InMemoryBackend;
    use redb::{BackendError, StorageBackend};

    use super::*;

    /// Notes for each change whether it is a sync.
    #[derive(Debug)]
    struct Recording(InMemoryBackend, Arc<Mutex<Vec<bool>>>);

    impl Recording {
        fn note(&self, is_sync: bool) -> &InMemoryBackend {
            self.1.lock().expect("no panic").push(is_sync);
            &self.0
        }
    }

    impl StorageBackend for Recording {
        fn len(&self) -> Result<u64, BackendError> {
            self.0.len()
        }

        fn read(&self, offset: u64, out: &mut [u8]) -> Result<(), BackendError> {
            self.0.read(offset, out)
        }

        fn set_len(&self, len: u64) -> Result<(), BackendError> {
            self.note(false).set_len(len)
        }

        fn sync_data(&self) -> Result<(), BackendError> {
            self.note(true).sync_data()
        }

        fn write(&self, offset: u64, data: &[u8]) -> Result<(), BackendError> {
            self.note(false).write(offset, data)
        }
    }

    #[test]
    fn a_new_file_is_synced_once_after_its_last_change() {
        let changes = Arc::default();
        let disk =
            open::claim_backend(Recording(InMemoryBackend::new(), Arc::clone(&changes)), "").expect("free");
        let (store, writer) = unsynced(disk, &OpenOptions::default(), "").expect("created");
        writer.set_host(b"name", Some(b"board")).expect("written");
        store.close().expect("closed");
        let changes = changes.lock().expect("no panic");
        assert_eq!(changes.iter().position(|is_sync| *is_sync), Some(changes.len() - 1));
    }
}
