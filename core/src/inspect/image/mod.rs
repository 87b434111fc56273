//! Images: the compact backup format for one or more spaces.
//!
//! Problem: a backup must be small, and consistent while its node writes. Damage must be detected before the data is used. A
//! restored replica must sync correctly with replicas that kept writing.
//!
//! Idea: an image holds only what a store cannot recompute, in scan order. Content hashes, the index of dots, the tree and its
//! root follow from rows and heads. Loading recomputes and compares them. The log and the stage are left out. The floors of a
//! loaded store show that it has no log, so it sends and receives older changes by bulk sync. Rows come from one snapshot of
//! durable commits, with the engine's root for that snapshot. The writer checks the index of dots and that root against the rows,
//! so a damaged store cannot produce a valid image. A loaded store has a lineage that matches no file, so opening it gives up its
//! id before the first write (rule H6).
//!
//! An image begins with `rejoinim` and its version (1 byte: 1). Blocks follow: kind (1), length (4, little endian), bytes,
//! and 8 bytes of hash("rejoin/1/image", number of the block (8 LE), kind, bytes). Blocks come in this order, those from
//! `space` to `close` once for each space:
//!
//! | kind | bytes |
//! |---|---|
//! | 1 space | space id, format of a store that has these records, time in ms, root (32), rows (a forecast), clock (fix8), option of (replica id, nonce), facts of the host: count, then name and value (bytes) |
//! | 2 heads | count, then replica id and head (bytes, as in a store), by rising id over all such blocks |
//! | 3 frontier | count, then dots |
//! | 4 forks | count, then key and value (bytes, as in a store), by rising key |
//! | 5 entries | see `entries.rs`, by rising row key and dot |
//! | 6 close | rows, entries, sum of the content hashes modulo 2^128 (16, LE) |
//! | 7 end | spaces, BLAKE3 (32) of every byte before this block |
//!
//! Limits: [`BLOCK_BYTES`] for a block, [`BLOCK_ENTRIES`] and [`RAW_BYTES`] for the decompressed entries of one block.

mod column;
mod entries;
mod frame;
mod read;
#[cfg(test)]
mod tests;
mod write;

use alloc::string::String;
use alloc::vec::Vec;

use serde::{Deserialize, Serialize};
use thiserror::Error;

use crate::codec::{BoundedBytes, BoundedVec};
use crate::id::{ReplicaId, Root, SpaceId};
use crate::state::meta::Incarnation;

pub use frame::{ImageSink, ImageSource, looks_like_image};
pub use read::{ImageReader, Part, completed};
pub use write::ImageWriter;

/// The newest format of an image that is read here, and the one that is written.
pub const IMAGE_FORMAT: u8 = 1;
/// Maximum size of a block. It holds [`RAW_BYTES`] of incompressible data.
pub const BLOCK_BYTES: usize = 2 * 1024 * 1024;
/// Maximum number of entries in one block. An entry's place is stored in two bytes.
pub const BLOCK_ENTRIES: usize = 4096;
/// Maximum decompressed size of the columns of one block. A block is full at a quarter of this, and the largest entry takes
/// another quarter.
pub const RAW_BYTES: usize = 1024 * 1024;
/// Maximum number of heads, dots or forks in one block.
const LISTED: usize = 1024;
/// Maximum stored size of a head, or of an entry of the table of forks.
const RECORD_BYTES: usize = 512 * 1024;
/// Maximum number of facts of the host.
const FACTS: usize = 16;
/// Maximum size of a fact. The largest is the membership records of a closed space.
const FACT_BYTES: usize = BLOCK_BYTES - 64 * 1024;

/// The lineage of a store that was loaded from an image. It matches no file, so the store is always opened as a copy.
pub(super) const NOWHERE: [u8; 16] = [0xff; 16];

/// An image that cannot be read, and why.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum ImageError {
    /// The bytes are not an image.
    #[error("it is not a backup of rejoin")]
    NotAnImage,
    /// Written by a later version of rejoin.
    #[error("it has format {found}, this version reads up to {known}: update rejoin")]
    Newer {
        /// Its format.
        found: u8,
        /// The newest format that this version reads.
        known: u8,
    },
    /// The image is damaged or forged.
    #[error("it is damaged before byte {at}: {why}")]
    Damaged {
        /// How far it was read.
        at: u64,
        /// What is wrong.
        why: &'static str,
    },
    /// Reading failed.
    #[error("it cannot be read: {0}")]
    Source(String),
}

/// A name and a value that the host stores with a space, such as the space's name.
pub type Fact = (String, Vec<u8>);

/// The header of a space in an image.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct About {
    /// The space.
    pub space: SpaceId,
    /// When the image was made, in milliseconds since 1970 by the clock of the device that made it.
    pub made_ms: u64,
    /// The root of the space's data.
    pub root: Root,
    /// The host's estimate of the number of rows. [`Contents`] has the exact number.
    pub rows: u64,
    /// The replica id of the original store, if it had one. A store loaded from the image gives it up.
    pub replica: Option<ReplicaId>,
    /// The facts that the host stores with the space.
    pub facts: Vec<Fact>,
}

/// What an image holds of one space.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Contents {
    /// Live rows.
    pub rows: u64,
    /// Live entries: more than rows only after concurrent writes.
    pub entries: u64,
    /// Replicas that ever wrote.
    pub replicas: u64,
}

/// The block `space`.
#[derive(Clone, Debug, Serialize, Deserialize)]
struct Opening {
    space: SpaceId,
    format: u32,
    made_ms: u64,
    root: Root,
    rows: u64,
    #[serde(with = "postcard::fixint::le")]
    clock: u64,
    incarnation: Option<Incarnation>,
    facts: BoundedVec<(BoundedBytes<64>, BoundedBytes<FACT_BYTES>), FACTS>,
}

/// The blocks `heads` and `forks`.
type Records<K> = BoundedVec<(K, BoundedBytes<RECORD_BYTES>), LISTED>;
type ForkKey = BoundedBytes<64>;

/// The block `close`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
struct Closing {
    rows: u64,
    entries: u64,
    sum: [u8; 16],
}

impl Closing {
    /// Adds an entry; the order does not matter. The sum detects accidental damage. The hashes and the root detect the rest.
    fn add(&mut self, hash: &crate::id::ContentHash) {
        self.entries += 1;
        let sum = u128::from_le_bytes(self.sum).wrapping_add(u128::from_le_bytes(hash.0));
        self.sum = sum.to_le_bytes();
    }
}
