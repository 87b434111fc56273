//! Gossip that waits: for the check of its signature, for its dependencies, or for a commit.

use alloc::boxed::Box;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;

use crate::boundary::{GossipId, SessionId};
use crate::id::{Dot, ReplicaId};
use crate::state::Received;

/// Most deltas that are remembered as published by other devices.
pub(crate) const PASSED: usize = 4096;

/// Received gossip that is not durable yet.
#[derive(Default)]
pub(crate) struct Early {
    /// Deltas whose signatures are not verified yet, in the order of arrival.
    pub(crate) backlog: Vec<Unjudged>,
    /// Verified deltas whose dependencies are missing, and their size.
    pub(crate) runs: BTreeMap<(ReplicaId, u64), Vec<Received>>,
    pub(crate) bytes: usize,
    /// The last dots of deltas that gossip has brought. This device need not publish them.
    pub(crate) passed: BTreeSet<Dot>,
    /// The last dots of chains that were not relayed. Each is announced when it is durable.
    pub(crate) unrelayed: BTreeSet<Dot>,
}

impl Early {
    /// Drops everything except the backlog, whose messages are owed a verdict.
    pub(crate) fn clear(&mut self) {
        *self = Self { backlog: core::mem::take(&mut self.backlog), ..Self::default() };
    }

    pub(crate) fn note_passed(&mut self, dot: Dot) {
        if self.passed.len() < PASSED {
            self.passed.insert(dot);
        }
    }

    /// Whether gossip has not brought the delta with this last dot, and no announcement will cover it.
    pub(crate) fn is_news(&self, last: Dot) -> bool {
        self.unrelayed.range(last..).next().is_none_or(|head| head.replica != last.replica)
            && !self.passed.contains(&last)
    }
}

/// A gossiped delta that waits for its verdict.
pub(crate) struct Unjudged {
    pub(crate) id: GossipId,
    /// The session of the peer that published it, if the host knows that.
    pub(crate) holder: Option<SessionId>,
    pub(crate) received: Box<Received>,
}

impl Unjudged {
    /// Whether `next` continues this delta's hash chain. Then a signature on `next` also covers this delta.
    pub(crate) fn precedes(&self, next: &Self) -> bool {
        let (this, next) = (&self.received, &next.received);
        // An author could also sign a link with a lower seq. That signature would not fit the head that the chain ends in.
        let is_adjacent = this.delta.last_seq() == next.delta.first_seq - 1;
        this.delta.replica == next.delta.replica && is_adjacent && this.chain == next.previous
    }
}
