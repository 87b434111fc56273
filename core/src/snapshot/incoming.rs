//! A received snapshot, without its staged entries.

use alloc::collections::{BTreeSet, VecDeque};
use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

use crate::clock::Frontier;
use crate::id::{Chain, DeviceKey, Nonce, ReplicaId, Signature};
use crate::row::merge::Snapshot;
use crate::row::{Entry, RowKey};
use crate::state::{Head, Received, SignedHead, Tags};

/// A replica's head as a snapshot carries it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct BulkHead {
    pub(crate) replica: ReplicaId,
    pub(crate) seq: u64,
    pub(crate) chain: Chain,
    pub(crate) device: DeviceKey,
    pub(crate) nonce: Nonce,
    pub(crate) signature: Signature,
    pub(crate) tags: Tags,
}

impl BulkHead {
    pub(crate) fn of(replica: ReplicaId, head: &Head) -> Self {
        let Head { seq, chain, device, nonce, signature, .. } = *head;
        Self { replica, seq, chain, device, nonce, signature, tags: head.tags.clone() }
    }

    /// As a head of this store, whose log has none of its deltas.
    pub(crate) fn to_head(&self) -> Head {
        let Self { seq, chain, device, nonce, signature, .. } = *self;
        Head { seq, chain, device, nonce, signature, floor: seq, forked: false, tags: self.tags.clone() }
    }

    pub(crate) const fn signed(&self) -> SignedHead {
        let Self { replica, seq, chain, signature, .. } = *self;
        SignedHead { replica, seq, chain, signature }
    }
}

#[derive(Debug)]
pub(crate) struct Incoming {
    /// The peer's vector, and its live dots.
    pub(crate) theirs: Snapshot,
    /// The signed heads of the replicas of which it has news.
    pub(crate) heads: Vec<BulkHead>,
    pub(crate) frontier: Frontier,
    /// Whether the stage has every new entry that is live at the peer.
    pub(crate) complete: bool,
    /// The peer's entries for dots that have another entry here.
    pub(crate) contested: Vec<(RowKey, Entry)>,
    /// The replicas that either side believes to be forked.
    pub(crate) doubtful: BTreeSet<ReplicaId>,
    /// The deltas that the peer applied during the transfer.
    pub(crate) tail: VecDeque<Received>,
}
