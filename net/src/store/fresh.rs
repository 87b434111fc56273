//! Creates a store atomically: it is filled under a temporary name, and renamed when it is complete.

use std::fmt;
use std::path::{Path, PathBuf};

use rejoin_core::store::StoreError;

use super::error::{OpenError, io_error};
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
        disk.skip_syncs();
        let mut begun = Self { store: None, fresh, path: path.to_owned() };
        let place = path.display().to_string();
        begun.store = Some(RedbStore::on(Shared::open(disk, options, &place, false)?, &place)?);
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
