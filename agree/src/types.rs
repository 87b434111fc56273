//! The types that Raft carries.

use std::io::Cursor;

use rejoin::claims::wire::{Act, Id, Reply, hub_at};
use rejoin::{Multiaddr, PeerId};
use serde::{Deserialize, Serialize};

use crate::claims::Stamp;

/// The name of a hub in Raft. It is random for each file, so a hub that lost its file is a stranger, and cannot vote twice.
pub type Seat = u64;

/// A hub's address, which ends in its id.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Hub {
    /// `None` only in the default value, which Raft requires.
    id: Option<Id>,
    pub(crate) address: String,
}

impl Hub {
    pub(crate) fn at(address: &Multiaddr) -> Result<Self, String> {
        Ok(Self { id: Some(Id(hub_at(address)?)), address: address.to_string() })
    }

    pub(crate) fn peer(&self) -> Option<PeerId> {
        self.id.map(|id| id.0)
    }
}

/// One entry of the log: the time, and the requests that arrived together.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Batch {
    /// The term in which the stamp was read. If the entry is appended in a later one, the stamp is older than earlier entries.
    pub term: u64,
    /// The leader's clock, read after the requests had arrived.
    pub stamp: Stamp,
    /// Each request with its device.
    pub acts: Vec<(Option<Id>, Act)>,
}

openraft::declare_raft_types!(
    /// The choice of types for Raft.
    pub Types: D = Batch, R = Vec<Reply>, NodeId = Seat, Node = Hub, SnapshotData = Cursor<Vec<u8>>
);

pub(crate) type Raft = openraft::Raft<Types>;
pub(crate) type Members = openraft::StoredMembership<Seat, Hub>;
