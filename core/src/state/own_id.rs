//! The id that this store writes under, and its changes.

use alloc::vec::Vec;

use crate::id::{Dot, Nonce, ReplicaId};
use crate::row::Carry;
use crate::state::heads::{Head, SignedHead};
use crate::state::meta::Incarnation;
use crate::state::published::{Overwritten, Published};
use crate::state::tags::Tags;

pub(crate) struct OwnId {
    /// `None` before the first write, and after the id was retired.
    pub(crate) incarnation: Option<Incarnation>,
    /// Identifies where the store is. A copy has another lineage.
    pub(crate) lineage: [u8; 16],
    /// The nonce of the id that the host has reserved for the next write.
    pub(crate) lease: Option<Nonce>,
    pub(crate) published: Published,
    pub(crate) pending_rename: Option<PendingRename>,
    /// The renames since the store was opened.
    pub(crate) renames: Vec<Rename>,
    /// Heads that arrived during a merge. They are checked after it.
    pub(crate) unchecked: Vec<ForeignHead>,
    /// Adapts rows that name a replica, such as those of counters, to a new id.
    pub(crate) carry: &'static dyn Carry,
}

/// A signed head of the own id that this store did not write.
pub(crate) struct ForeignHead {
    pub(crate) head: SignedHead,
    pub(crate) tags: Tags,
    /// Deltas have shown that it belongs to another history.
    pub(crate) is_fork: bool,
}

/// The dots of `old` above `after` become the dots of `new`.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Rename {
    pub(crate) old: ReplicaId,
    pub(crate) after: u64,
    pub(crate) new: ReplicaId,
}

impl Rename {
    pub(crate) fn covers(&self, dot: &Dot) -> bool {
        dot.replica == self.old && dot.seq > self.after
    }

    pub(crate) fn dot(&self, dot: Dot) -> Dot {
        if self.covers(&dot) { Dot::new(self.new, dot.seq - self.after) } else { dot }
    }
}

/// A rename that is not durable yet. It is repeated if its commit fails.
#[derive(Clone, Debug)]
pub(crate) struct PendingRename {
    pub(crate) rename: Rename,
    /// The nonce of the new id.
    pub(crate) nonce: Nonce,
    /// The head that the old id keeps.
    pub(crate) published: Option<Head>,
    pub(crate) overwritten: Overwritten,
    /// The commit that makes it durable.
    pub(crate) commit: u64,
}

impl OwnId {
    pub(crate) fn new(
        incarnation: Option<Incarnation>,
        lineage: [u8; 16],
        carry: &'static dyn Carry,
    ) -> Self {
        let (lease, published, pending_rename, renames, unchecked) = Default::default();
        Self { incarnation, lineage, lease, published, pending_rename, renames, unchecked, carry }
    }

    /// The present name of an own dot.
    pub(crate) fn current(&self, dot: Dot) -> Dot {
        self.renames.iter().fold(dot, |dot, rename| rename.dot(dot))
    }

    /// Whether a dot has the own id and lies above the published head.
    pub(crate) fn is_unpublished(&self, replica: &ReplicaId, seq: u64) -> bool {
        self.incarnation.is_some_and(|own| own.replica == *replica) && seq > self.published.seq()
    }
}
