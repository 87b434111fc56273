//! The file of a store. It is locked once, for all databases that are opened on it one after another.

use std::borrow::Cow;
use std::io;
use std::ops::Bound;
use std::path::Path;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, OnceLock, PoisonError, RwLock};

use redb::{BackendError, StorageBackend};

use super::checksums::Checksums;
use super::holes::Holes;
use super::place::DirLock;

/// The first bytes of every redb file.
pub(super) const MAGIC: &[u8; 9] = b"redb\x1a\x0a\xa9\x0d\x0a";
/// A flag in the byte after the magic. It is set while the file is open for writing.
pub(super) const IN_USE: u8 = 2;
/// The end of the header's second commit slot.
pub(super) const HEADER_BYTES: usize = 320;

/// The locked file. It is closed explicitly, or when its last backend is dropped.
#[derive(Debug)]
pub(super) struct Disk {
    /// `None` once closed, so that a remaining writer or reader keeps no descriptor.
    backend: RwLock<Option<Box<dyn StorageBackend>>>,
    skips_syncs: AtomicBool,
    written_end: AtomicU64,
    holes: Holes,
    directory: Mutex<Option<Arc<DirLock>>>,
    checksums: OnceLock<Checksums>,
}

/// A file operation of redb.
pub(super) enum Change<'a> {
    Write(u64, Cow<'a, [u8]>),
    SetLen(u64),
    Sync,
}

impl Disk {
    /// Locks the file. Returns `None` if it is in use.
    pub(super) fn claim(backend: impl StorageBackend) -> io::Result<Option<Arc<Self>>> {
        let free = match backend.try_lock_range(Bound::Unbounded, Bound::Unbounded) {
            Ok(free) => free,
            // The file system has no locks, so rely on the directory lock.
            Err(BackendError::Unsupported) => true,
            Err(error) => return Err(error.into()),
        };
        let (skips_syncs, written_end, holes, directory, checksums) = Default::default();
        let backend: RwLock<Option<Box<dyn StorageBackend>>> = RwLock::new(Some(Box::new(backend)));
        let disk = Self { backend, skips_syncs, written_end, holes, directory, checksums };
        Ok(free.then(|| Arc::new(disk)))
    }

    /// Keeps checksums of the pages, next to the file's final path. Call it before the first opening.
    pub(super) fn keep_checksums(&self, path: &Path, verify_bytes: u64) {
        let header = self.access(|backend| Ok(closed_header(backend))).ok().flatten();
        self.checksums.get_or_init(|| Checksums::load(path, verify_bytes, header.as_deref()));
    }

    pub(super) fn checksums(&self) -> Option<&Checksums> {
        self.checksums.get()
    }

    pub(super) fn len(&self) -> io::Result<u64> {
        self.access(|backend| backend.len())
    }

    /// The end of the farthest write since the file was locked.
    pub(super) fn written_end(&self) -> u64 {
        self.written_end.load(Ordering::Relaxed)
    }

    /// Reads without comparing checksums.
    pub(super) fn read(&self, offset: u64, out: &mut [u8]) -> io::Result<()> {
        self.access(|backend| backend.read(offset, out))
    }

    pub(super) fn apply(&self, change: &Change<'_>) -> io::Result<()> {
        self.access(|backend| self.apply_to(backend, change))
    }

    fn apply_to(&self, backend: &dyn StorageBackend, change: &Change<'_>) -> Result<(), BackendError> {
        let done = match change {
            Change::Write(offset, data) => {
                self.written_end.fetch_max(offset + data.len() as u64, Ordering::Relaxed);
                self.holes.write(backend, *offset, data)
            }
            Change::SetLen(len) => self.holes.set_len(backend, *len),
            Change::Sync if self.skips_syncs.load(Ordering::Acquire) => Ok(()),
            Change::Sync => backend.sync_data(),
        };
        match (self.checksums(), change) {
            // The contents of the file are uncertain now.
            (Some(checksums), _) if done.is_err() => checksums.forget(),
            (Some(checksums), Change::Write(offset, data)) => checksums.note(*offset, data),
            (Some(checksums), Change::SetLen(len)) => checksums.truncate(*len),
            _ => {}
        }
        done
    }

    /// Skips syncs until [`Self::sync_skipped`]. Only for a file that a crash may destroy.
    pub(super) fn skip_syncs(&self) {
        self.skips_syncs.store(true, Ordering::Release);
    }

    pub(super) fn sync_skipped(&self) -> io::Result<()> {
        if self.skips_syncs.swap(false, Ordering::AcqRel) { self.apply(&Change::Sync) } else { Ok(()) }
    }

    /// Makes the file longer, durably.
    pub(super) fn extend_to(&self, len: u64) -> io::Result<()> {
        [Change::SetLen(len), Change::Sync].iter().try_for_each(|change| self.apply(change))
    }

    /// Waits for running accesses, then closes and unlocks the file. Every later access fails.
    pub(super) fn close(&self) {
        let backend = self.backend.write().unwrap_or_else(PoisonError::into_inner).take();
        if let Some(backend) = backend {
            // A refused file was neither verified nor written. Its checksums may come from damaged pages.
            let is_accepted = |checksums: &&Checksums| checksums.are_complete() || self.written_end() > 0;
            if let Some(checksums) = self.checksums().filter(is_accepted) {
                checksums.save(closed_header(&*backend).as_deref());
            }
            // Ignore errors: nothing is buffered, and dropping the file releases the lock.
            let _ = backend.close();
            self.hold(None);
        }
    }

    pub(super) fn hold(&self, lock: Option<Arc<DirLock>>) {
        *self.directory.lock().unwrap_or_else(PoisonError::into_inner) = lock;
    }

    fn access<T>(
        &self,
        access: impl FnOnce(&dyn StorageBackend) -> Result<T, BackendError>,
    ) -> io::Result<T> {
        let backend = self.backend.read().unwrap_or_else(PoisonError::into_inner);
        Ok(access(backend.as_deref().ok_or_else(|| io::Error::other("the store is closed"))?)?)
    }
}

/// The header, if it marks the file as closed.
fn closed_header(backend: &dyn StorageBackend) -> Option<Vec<u8>> {
    let mut header = vec![0; HEADER_BYTES];
    backend.read(0, &mut header).ok()?;
    (header[MAGIC.len()] & IN_USE == 0).then_some(header)
}

impl Drop for Disk {
    fn drop(&mut self) {
        self.close();
    }
}
