//! The errors of opening, reading and writing a space.

use thiserror::Error;

use crate::id::SpaceId;
use crate::limits::{DELTA_BYTES, DELTA_PUTS};
use crate::row::DataError;
use crate::store::StoreError;

/// A store that cannot be opened. Nothing in it was changed.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum OpenError {
    /// Written by a later version of rejoin.
    #[error("the store has format {found}, this version reads up to {known}: update rejoin to open it")]
    Newer {
        /// Its format.
        found: u32,
        /// The newest format that this version reads.
        known: u32,
    },
    /// The store holds another space.
    #[error("the store holds another space ({found}): check the path")]
    OtherSpace {
        /// The space that it holds.
        found: SpaceId,
    },
    /// The store cannot be read.
    #[error(transparent)]
    Store(#[from] StoreError),
}

/// A transaction that failed. Nothing was changed.
#[derive(Clone, Debug, PartialEq, Error)]
pub enum WriteError {
    /// The data cannot be written.
    #[error(transparent)]
    Data(#[from] DataError),
    /// The space is closed, and this device may not write there.
    #[error("this device may not write in this space: ask one of its admins for an invitation that lets it")]
    NotAllowed,
    /// It does not fit in one delta.
    #[error("the transaction is too large: at most {DELTA_PUTS} rows and {DELTA_BYTES} bytes; split it")]
    TooLarge,
    /// The store cannot be read.
    #[error(transparent)]
    Store(#[from] StoreError),
}

/// A read that failed.
#[derive(Clone, Debug, PartialEq, Error)]
pub enum ReadError {
    /// The path or the key is invalid.
    #[error(transparent)]
    Data(#[from] DataError),
    /// The store cannot be read.
    #[error(transparent)]
    Store(#[from] StoreError),
}

impl From<ReadError> for WriteError {
    fn from(error: ReadError) -> Self {
        match error {
            ReadError::Data(error) => Self::Data(error),
            ReadError::Store(error) => Self::Store(error),
        }
    }
}
