//! Backups: [images](rejoin_core::image) of spaces, in files.
//!
//! A backup is written under a temporary name, synced and renamed. Its path therefore holds either the complete backup
//! or the previous file. Each space is read from a snapshot of durable commits, so the node keeps running.
//!
//! A restore verifies the whole backup first, and again while it fills the new stores. These stores are also renamed
//! only when they are complete.

mod read;
mod write;

use std::path::PathBuf;

use rejoin_core::SpaceId;
use rejoin_core::image::{About, Contents, ImageError};
use rejoin_core::store::StoreError;
use thiserror::Error;

use crate::store::OpenError;

pub use read::{Begun, load, verify, visit_rows};
pub use write::{Draft, Subject, write};

/// The reason why a backup could not be written or read. Nothing was changed, unless the variant says otherwise.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum BackupError {
    /// The path holds something that is not a backup. A backup replaces only an older backup.
    #[error("{} already exists and is not a backup: choose another name; nothing was changed", path.display())]
    Taken {
        /// The file.
        path: PathBuf,
    },
    /// Another process is writing a backup to this path.
    #[error("another backup is being written to {}: wait for it; nothing was changed", path.display())]
    InUse {
        /// The file.
        path: PathBuf,
    },
    /// The file could not be written. The previous file is unchanged, and no partial file remains.
    #[error("the backup {} was not written: {error}; nothing of it is left", path.display())]
    NotWritten {
        /// The file.
        path: PathBuf,
        /// The cause.
        error: StoreError,
    },
    /// The space to back up is unreadable or inconsistent.
    #[error("{space} was not saved: {error}; nothing of the backup is left")]
    Space {
        /// The space.
        space: SpaceId,
        /// The cause.
        error: StoreError,
    },
    /// The file is not a valid backup.
    #[error("{} cannot be used: {error}; nothing was changed", path.display())]
    Image {
        /// The file.
        path: PathBuf,
        /// The cause.
        error: ImageError,
    },
    /// The loaded data does not match the root hash or the counts in the backup.
    #[error("{} cannot be used: its data of {space} does not match its root hash; nothing was changed", path.display())]
    OtherRoot {
        /// The file.
        path: PathBuf,
        /// The space.
        space: SpaceId,
    },
    /// A store could not be created. No partial file remains.
    #[error(transparent)]
    Store(#[from] OpenError),
    /// A store could not be filled. No partial file remains.
    #[error("{space} was not restored: {error}; nothing of it is left")]
    NotLoaded {
        /// The space.
        space: SpaceId,
        /// The cause.
        error: StoreError,
    },
}

/// One space of a backup.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Saved {
    /// The metadata of the space.
    pub about: About,
    /// A summary of its data.
    pub contents: Contents,
}

/// The progress of a backup or a restore.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Progress {
    /// The space.
    pub space: SpaceId,
    /// The number of rows written by a backup, or of bytes read by a restore.
    pub done: u64,
    /// The estimated total.
    pub of: u64,
}
