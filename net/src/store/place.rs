//! File helpers for stores, and the lock of a data directory.

use std::fs::{File, OpenOptions, TryLockError};
use std::io::{self, Read, Seek, Write};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Weak};

use super::error::LockError;

/// The lock file of a data directory.
const LOCK: &str = "lock";
/// Upper bound for the digits of a process id.
const PID_BYTES: u64 = 20;

/// Returns the temporary path for a new store at `path`, or `None` if `path` has no file name.
pub(super) fn beside(path: &Path) -> Option<PathBuf> {
    let mut name = path.file_name()?.to_owned();
    name.push(".new");
    Some(path.with_file_name(name))
}

/// Opens a file. If this creates it, only its owner may read it.
pub fn owners_file(path: &Path, options: &mut OpenOptions) -> io::Result<File> {
    #[cfg(unix)]
    std::os::unix::fs::OpenOptionsExt::mode(options, 0o600);
    options.open(path)
}

/// Atomically renames a complete, synced file over `path`, and makes the rename durable.
pub fn put_in_place(fresh: &Path, path: &Path) -> io::Result<()> {
    std::fs::rename(fresh, path)?;
    let folder = path.parent().filter(|folder| !folder.as_os_str().is_empty());
    sync_folder(folder.unwrap_or_else(|| Path::new(".")))
}

/// Makes the names in a folder durable. Only on Unix: Windows refuses to open a folder as a file.
pub fn sync_folder(folder: &Path) -> io::Result<()> {
    if cfg!(unix) { File::open(folder)?.sync_all() } else { Ok(()) }
}

/// An exclusive lock on a data directory.
///
/// It is released when it is dropped or the process dies. The empty lock file stays.
#[derive(Debug)]
pub struct DirLock {
    file: File,
    path: PathBuf,
    held: Arc<()>,
}

impl DirLock {
    /// Takes the lock without waiting.
    pub fn take(directory: &Path) -> Result<Self, LockError> {
        let path = directory.join(LOCK);
        let fail = |error: io::Error| LockError::Io { path: path.clone(), why: error.to_string() };
        let mut options = File::options();
        options.read(true).write(true).create(true).truncate(false);
        let mut file = owners_file(&path, &mut options).map_err(fail)?;
        match file.try_lock() {
            Ok(()) => {}
            Err(TryLockError::WouldBlock) => return Err(LockError::Locked { pid: pid(&mut file), path }),
            Err(TryLockError::Error(error)) => return Err(fail(error)),
        }
        // The process id is only for error messages, and writing it can fail on a full disk.
        let _ = file.set_len(0).and_then(|()| write!(file, "{}", std::process::id()));
        Ok(Self { file, path, held: Arc::default() })
    }

    /// A reference that stays alive until the lock is released, without holding the lock.
    pub fn watch(&self) -> Weak<()> {
        Arc::downgrade(&self.held)
    }

    /// The lock file.
    pub fn path(&self) -> &Path {
        &self.path
    }
}

impl Drop for DirLock {
    fn drop(&mut self) {
        // Clear the process id, so that it does not mislead users. The lock does not depend on it.
        let _ = self.file.set_len(0);
        // A child process that is just starting shares the file, and would keep it locked.
        let _ = self.file.unlock();
    }
}

fn pid(file: &mut File) -> Option<u32> {
    let mut text = String::new();
    file.rewind().ok()?;
    file.take(PID_BYTES).read_to_string(&mut text).ok()?;
    text.parse().ok()
}
