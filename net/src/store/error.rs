//! The errors of a store, and the conversion of redb's errors and panics.

use std::any::Any;
use std::cell::Cell;
use std::io::{self, ErrorKind};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::PathBuf;

use rejoin_core::store::StoreError;
use thiserror::Error;

/// The error of a read whose bytes differ from those that were written.
#[derive(Debug, Error)]
#[error("the page at byte {0} has changed on the disk; the next opening verifies the whole file")]
pub(super) struct ChangedPage(pub(super) u64);

/// The reason why a store was not opened. The file is unchanged, except after [`OpenError::Unready`].
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum OpenError {
    /// The path is a directory, a device or a pipe.
    #[error("{place} is not a file: give the path of a store, or of one to create; nothing was changed")]
    NotAFile {
        /// The location of the store.
        place: String,
    },
    /// The file is not a store, or is too short to be recognised as one.
    #[error("{place} is not a rejoin store ({why}): check the path; nothing was changed")]
    NotAStore {
        /// The location of the store.
        place: String,
        /// The check that failed.
        why: String,
    },
    /// Written by a later version of rejoin.
    #[error(
        "{place} has format {found}, this version reads up to {known}: update rejoin; nothing was changed"
    )]
    Newer {
        /// The location of the store.
        place: String,
        /// The format version of the store.
        found: u32,
        /// The newest format version that this build reads.
        known: u32,
    },
    /// The file has an older or newer redb file format than this build uses.
    #[error(
        "{place} has file format {found} of redb, this version reads {known}: open it with the rejoin that wrote it; \
         nothing was changed"
    )]
    OtherFile {
        /// The location of the store.
        place: String,
        /// The redb file format of the store.
        found: u8,
        /// The redb file format that this build reads.
        known: u8,
    },
    /// Another process, or this one, has it open.
    #[error("{place} is in use: close it there first; nothing was changed")]
    InUse {
        /// The location of the store.
        place: String,
    },
    /// The file is corrupt.
    #[error("{place} is damaged ({why}): restore it from a peer or a backup; nothing was changed")]
    Damaged {
        /// The location of the store.
        place: String,
        /// A description of the damage.
        why: String,
    },
    /// The operating system could not open or read the file.
    #[error("{place} cannot be opened ({why}): check the path and its permissions; nothing was changed")]
    NoAccess {
        /// The location of the store.
        place: String,
        /// The error of the operating system.
        why: String,
    },
    /// The store is valid, but a write that is part of opening it failed.
    #[error("{place} could not be made ready: {error}; what was saved is safe, open it again to continue")]
    Unready {
        /// The location of the store.
        place: String,
        /// What failed.
        error: StoreError,
    },
}

/// The reason why a data directory could not be locked.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum LockError {
    /// Another node uses the directory. Nothing was changed.
    #[error("{} is in use by {}: stop it, or use another directory; nothing was changed", path.display(), holder(*pid))]
    Locked {
        /// The lock file.
        path: PathBuf,
        /// The process that holds the lock. `None` if it has not written its id yet.
        pid: Option<u32>,
    },
    /// The lock file cannot be created or locked. At most an empty lock file was left.
    #[error("{} cannot be locked ({why}): check that the directory exists and can be written", path.display())]
    Io {
        /// The lock file.
        path: PathBuf,
        /// The error of the operating system.
        why: String,
    },
}

fn holder(pid: Option<u32>) -> String {
    pid.map_or_else(|| "another process".to_owned(), |pid| format!("process {pid}"))
}

thread_local!(static GUARDED: Cell<bool> = const { Cell::new(false) });

/// Returns whether this thread is in a redb call whose panics are caught and returned as errors.
///
/// redb panics on some damaged pages. A program's panic hook can use this to avoid printing those panics.
pub fn panics_are_caught() -> bool {
    GUARDED.get()
}

/// Calls redb and converts a panic to an error. redb panics on some damaged pages, and after an earlier panic.
pub(super) fn guard<T, E: Into<redb::Error>>(work: impl FnOnce() -> Result<T, E>) -> Result<T, StoreError> {
    let outer = GUARDED.replace(true);
    // Unwinding is safe: a panic poisons redb's locks, so the next call fails instead of using broken state.
    let outcome = catch_unwind(AssertUnwindSafe(work));
    GUARDED.set(outer);
    match outcome {
        Ok(result) => result.map_err(failed),
        Err(panic) => Err(StoreError::Damaged(words(panic.as_ref()))),
    }
}

fn words(panic: &(dyn Any + Send)) -> String {
    let text = panic.downcast_ref::<String>().map(String::as_str);
    let text = text.or_else(|| panic.downcast_ref::<&str>().copied());
    format!("redb panicked: {}", text.unwrap_or("no message"))
}

/// Converts an error of redb.
pub(super) fn failed(error: impl Into<redb::Error>) -> StoreError {
    use redb::Error as E;
    match error.into() {
        E::Io(error) => io_error(&error),
        // "Primary" is redb's name for the newest commit.
        E::Corrupted(why) if why.starts_with("Primary is corrupted") => {
            StoreError::Damaged("a page does not match its checksum".into())
        }
        E::Corrupted(why) => StoreError::Damaged(why),
        E::PreviousIo => StoreError::Io("reading failed before; open the store again".into()),
        E::DatabaseClosed => closed(),
        // Unexpected tables and keys, and locks that a caught panic poisoned.
        error @ (E::TableTypeMismatch { .. }
        | E::UnorderedKey
        | E::TableIsMultimap(_)
        | E::TypeDefinitionChanged { .. }
        | E::TableDoesNotExist(_)
        | E::LockPoisoned(_)
        | E::TransactionPoisoned) => StoreError::Damaged(error.to_string()),
        error => StoreError::Io(error.to_string()),
    }
}

/// Classifies a file system error by what the caller can do about it.
pub(crate) fn io_error(error: &io::Error) -> StoreError {
    let words = error.to_string();
    match error.kind() {
        _ if error.get_ref().is_some_and(|cause| cause.is::<ChangedPage>()) => StoreError::Damaged(words),
        ErrorKind::StorageFull | ErrorKind::QuotaExceeded | ErrorKind::FileTooLarge => {
            StoreError::Full(words)
        }
        ErrorKind::PermissionDenied | ErrorKind::ReadOnlyFilesystem => StoreError::ReadOnly(words),
        _ => StoreError::Io(words),
    }
}

pub(super) fn closed() -> StoreError {
    StoreError::Io(crate::replica::CLOSED.into())
}
