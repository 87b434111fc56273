//! The table `meta`: what a store records about itself.

use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

use crate::clock::Timestamp;
use crate::codec;
use crate::id::{Dot, Nonce, ReplicaId};
use crate::store::format::damaged;
use crate::store::{Store, StoreError, Table};

/// The keys of the table.
pub(crate) mod meta_key {
    pub(crate) const FORMAT: &[u8] = b"format";
    pub(crate) const SPACE: &[u8] = b"space";
    pub(crate) const OWN: &[u8] = b"own";
    pub(crate) const FEED: &[u8] = b"feed";
    pub(crate) const INDEXES: &[u8] = b"indexes";
    pub(crate) const UNDO: &[u8] = b"undo";
    pub(crate) const SIDE: &[u8] = b"side";
}

/// The id that a store writes under.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Incarnation {
    pub(crate) replica: ReplicaId,
    pub(crate) nonce: Nonce,
}

/// The store's own state. Each commit rewrites it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Own {
    /// Identifies where the store was when this was written.
    pub(crate) lineage: [u8; 16],
    /// `None` before the first write, and after the id was retired.
    pub(crate) incarnation: Option<Incarnation>,
    #[serde(with = "postcard::fixint::le")]
    pub(crate) clock: u64,
    /// The maximal dots.
    pub(crate) frontier: Vec<Dot>,
    pub(crate) log: LogBounds,
}

impl Own {
    pub(crate) const fn clock(&self) -> Timestamp {
        Timestamp(self.clock)
    }
}

pub(crate) fn read_own<S: Store>(store: &S) -> Result<Option<Own>, StoreError> {
    let own = store.get(Table::Meta, meta_key::OWN)?;
    own.map(|bytes| codec::decode(&bytes).map_err(damaged)).transpose()
}

/// The arrival numbers and the bytes that the log holds.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct LogBounds {
    /// The oldest number, or `next` if the log is empty.
    pub(crate) first: u64,
    /// The number of the next delta.
    pub(crate) next: u64,
    pub(crate) bytes: u64,
}
