//! Writes a backup file atomically.

use std::ffi::OsString;
use std::fs::{self, File, TryLockError};
use std::io::{self, BufWriter, ErrorKind, Read, Seek, Write};
use std::path::{Path, PathBuf};

use rejoin_core::SpaceId;
use rejoin_core::image::{Fact, ImageSink, ImageWriter, looks_like_image};
use rejoin_core::row::{Entry, RowKey};
use rejoin_core::store::StoreError;

use super::read::visit_rows_of;
use super::{BackupError, Progress, Saved};
use crate::clock::wall_ms;
use crate::replica::Replica;
use crate::store::{io_error, owners_file, put_in_place};

const BUFFER: usize = 256 * 1024;
/// Number of leading bytes that identify a backup file.
const BEGIN: u64 = 16;

/// A space to be saved.
#[derive(Clone, Debug)]
pub struct Subject {
    /// The replica that holds it.
    pub replica: Replica,
    /// The metadata to save with it.
    pub facts: Vec<Fact>,
}

/// Saves spaces to one file, and returns a summary of each. Blocks on disk I/O.
///
/// The spaces are saved one after another, each from a snapshot of its durable state. Memory use is one block, plus a
/// small record for each replica that ever wrote.
///
/// # Errors
/// On an error, the previous file at the path is unchanged, and no partial file remains.
pub fn write(
    path: &Path,
    subjects: &[Subject],
    progress: &mut dyn FnMut(Progress),
) -> Result<Vec<Saved>, BackupError> {
    Draft::write(path, &mut subjects.iter().cloned().map(Ok), progress)?.put_in_place()
}

/// A complete backup under its temporary name. Dropping it removes it, and leaves the previous file unchanged.
#[derive(Debug)]
pub struct Draft {
    pending: Pending,
    saved: Vec<Saved>,
}

impl Draft {
    /// Like [`write()`], but does not rename the file. It takes each space only when its turn comes, so they need not be
    /// open together.
    ///
    /// # Errors
    /// Also the first error of `subjects`.
    pub fn write(
        path: &Path,
        subjects: &mut dyn Iterator<Item = Result<Subject, (SpaceId, StoreError)>>,
        progress: &mut dyn FnMut(Progress),
    ) -> Result<Self, BackupError> {
        let pending = Pending::begin(path)?;
        let file = pending.file.try_clone().map_err(|error| pending.failed(&error))?;
        let mut out = BufWriter::with_capacity(BUFFER, file);
        // Record errors of the sink, to distinguish a failure of the file from a failure of the space.
        let mut failed = None;
        let mut sink = |bytes: &[u8]| {
            out.write_all(bytes).map_err(|error| {
                let error = io_error(&error);
                failed = Some(error.clone());
                error
            })
        };
        let outcome = image(subjects, &mut sink, progress);
        if let Some(error) = failed {
            return Err(BackupError::NotWritten { path: path.to_owned(), error });
        }
        let saved = outcome.map_err(|(space, error)| BackupError::Space { space, error })?;
        out.flush().and_then(|()| pending.file.sync_all()).map_err(|error| pending.failed(&error))?;
        drop(out);
        Ok(Self { pending, saved })
    }

    /// Returns a summary of each space.
    pub fn saved(&self) -> &[Saved] {
        &self.saved
    }

    /// Reads the draft back, and visits each row with its space.
    ///
    /// # Errors
    /// The draft is unreadable or damaged.
    pub fn visit_rows(
        &mut self,
        visit: &mut dyn FnMut(SpaceId, RowKey, Vec<Entry>),
    ) -> Result<(), BackupError> {
        // On Windows, only the handle that holds the lock may read the file.
        self.pending.file.rewind().map_err(|error| self.pending.failed(&error))?;
        visit_rows_of(&self.pending.file, &self.pending.fresh, visit)
    }

    /// Replaces the previous file, and returns a summary of each space.
    ///
    /// # Errors
    /// The file could not be renamed.
    pub fn put_in_place(self) -> Result<Vec<Saved>, BackupError> {
        self.pending.settle()?;
        Ok(self.saved)
    }
}

fn image(
    subjects: &mut dyn Iterator<Item = Result<Subject, (SpaceId, StoreError)>>,
    sink: &mut ImageSink<'_>,
    progress: &mut dyn FnMut(Progress),
) -> Result<Vec<Saved>, (SpaceId, StoreError)> {
    // Only the sink can fail here. The caller reports the sink's error, so the space id is a placeholder.
    let without_space = |error| (SpaceId([0; 32]), error);
    let mut writer = ImageWriter::begin(sink).map_err(without_space)?;
    let mut saved = Vec::new();
    for subject in subjects {
        let Subject { replica, facts } = &subject?;
        let space = replica.space();
        let (moment, of) = replica.moment().map_err(|error| (space, error))?;
        let mut tell = |done| progress(Progress { space, done, of });
        let written = writer.space(&moment, wall_ms(), of, facts, sink, &mut tell);
        let (about, contents) = written.map_err(|error| (space, error))?;
        saved.push(Saved { about, contents });
    }
    writer.end(sink).map_err(without_space)?;
    Ok(saved)
}

/// The temporary file of a backup. It is removed on drop, unless it was renamed.
#[derive(Debug)]
struct Pending {
    /// Locked, so that two backups to the same path do not mix their data.
    file: File,
    fresh: PathBuf,
    path: PathBuf,
    settled: bool,
}

impl Pending {
    fn begin(path: &Path) -> Result<Self, BackupError> {
        let fail =
            |error: &io::Error| BackupError::NotWritten { path: path.to_owned(), error: io_error(error) };
        match begins_like_a_backup(path) {
            Ok(true) => {}
            Ok(false) => return Err(BackupError::Taken { path: path.to_owned() }),
            Err(error) if error.kind() == ErrorKind::NotFound => {}
            Err(error) => return Err(fail(&error)),
        }
        let fresh = part_of(path).ok_or_else(|| BackupError::Taken { path: path.to_owned() })?;
        let mut options = File::options();
        let file = owners_file(&fresh, options.read(true).write(true).create(true).truncate(false));
        let file = file.map_err(|error| fail(&error))?;
        match file.try_lock() {
            Ok(()) => {}
            Err(TryLockError::WouldBlock) => return Err(BackupError::InUse { path: path.to_owned() }),
            // A file system without locks.
            Err(TryLockError::Error(error)) if error.kind() == ErrorKind::Unsupported => {}
            Err(TryLockError::Error(error)) => return Err(fail(&error)),
        }
        // Another backup may have finished and renamed the file between the open and the lock.
        if !is_at(&file, &fresh) {
            return Err(BackupError::InUse { path: path.to_owned() });
        }
        // Reuse the file only if an interrupted backup left it.
        let is_left = file.metadata().and_then(|facts| Ok(facts.len() == 0 || begins_like_a_backup(&fresh)?));
        if !is_left.map_err(|error| fail(&error))? {
            return Err(BackupError::Taken { path: fresh });
        }
        let pending = Self { file, fresh, path: path.to_owned(), settled: false };
        pending.file.set_len(0).map_err(|error| pending.failed(&error))?;
        Ok(pending)
    }

    fn failed(&self, error: &io::Error) -> BackupError {
        BackupError::NotWritten { path: self.path.clone(), error: io_error(error) }
    }

    fn settle(mut self) -> Result<(), BackupError> {
        put_in_place(&self.fresh, &self.path).map_err(|error| self.failed(&error))?;
        self.settled = true;
        Ok(())
    }
}

impl Drop for Pending {
    fn drop(&mut self) {
        if !self.settled {
            // If this fails, the next backup to this path reuses the file.
            let _ = fs::remove_file(&self.fresh);
        }
    }
}

/// Returns the temporary path of a backup. Its name is unlikely to collide with a user's file.
fn part_of(path: &Path) -> Option<PathBuf> {
    let mut name = OsString::from(".");
    name.push(path.file_name()?);
    name.push(".rejoin-part");
    Some(path.with_file_name(name))
}

fn begins_like_a_backup(path: &Path) -> io::Result<bool> {
    let mut begin = Vec::new();
    if !fs::metadata(path)?.is_file() {
        return Ok(false);
    }
    File::open(path)?.take(BEGIN).read_to_end(&mut begin)?;
    Ok(looks_like_image(&begin))
}

#[cfg(unix)]
fn is_at(file: &File, path: &Path) -> bool {
    use std::os::unix::fs::MetadataExt;
    let same = |a: fs::Metadata, b: fs::Metadata| (a.dev(), a.ino()) == (b.dev(), b.ino());
    file.metadata().ok().zip(fs::metadata(path).ok()).is_some_and(|(a, b)| same(a, b))
}

#[cfg(not(unix))]
fn is_at(_: &File, path: &Path) -> bool {
    path.exists()
}
