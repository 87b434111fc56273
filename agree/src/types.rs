//! The types that Raft carries.

use std::fmt;

use openraft::type_config::alias;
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

impl fmt::Display for Batch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} requests", self.acts.len())
    }
}

openraft::declare_raft_types!(
    /// The choice of types for Raft.
    pub Types: D = Batch, R = Vec<Reply>, NodeId = Seat, Node = Hub
);

/// An entry of the log.
pub type Entry = alias::EntryOf<Types>;
/// The leader and the index of an entry.
pub type LogId = alias::LogIdOf<Types>;
/// The leader that a hub has chosen or accepted.
pub type Vote = alias::VoteOf<Types>;
pub(crate) type Members = alias::StoredMembershipOf<Types>;
pub(crate) type Meta = alias::SnapshotMetaOf<Types>;
/// Its data is the encoded table of claims.
pub type Snapshot = alias::SnapshotOf<Types, Vec<u8>>;

/// What a snapshot covers, as it is stored and sent. Raft's own type drops the name, so its bytes would not be canonical.
#[derive(Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct About {
    pub(crate) last: Option<LogId>,
    pub(crate) members: Members,
    pub(crate) name: String,
}

impl About {
    pub(crate) fn new(last: Option<LogId>, members: Members) -> Self {
        // Equal logs give equal bytes, so the index names the snapshot on every hub.
        Self { last, members, name: last.map_or(0, |last| last.index).to_string() }
    }

    pub(crate) fn of(meta: &Meta) -> Self {
        Self::new(meta.last_log_id, meta.last_membership.clone())
    }

    pub(crate) fn with(self, claims: Vec<u8>) -> Snapshot {
        Snapshot { meta: Meta { last_log_id: self.last, last_membership: self.members }, snapshot: claims }
    }
}
