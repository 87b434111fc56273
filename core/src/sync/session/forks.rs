//! The replicas whose history may differ between this side and the peer.

use alloc::collections::{BTreeMap, BTreeSet};

use crate::gather::gather;
use crate::id::ReplicaId;
use crate::state::{Head, Heads};
use crate::store::log::LogRecord;
use crate::sync::message::{Previous, Tag, VectorEntry};
use crate::sync::pack::short;

#[derive(Default)]
pub(crate) struct Forks {
    /// The heads in the peer's last hello, with truncated chains.
    peer_heads: BTreeMap<ReplicaId, (u64, Tag)>,
    /// Replicas with another history according to that hello. Only their full contents resolve the difference.
    contested: BTreeSet<ReplicaId>,
    /// Replicas that the hello marks as forked.
    reported: BTreeSet<ReplicaId>,
    /// Replicas whose log did not continue the peer's head. The peer gets the rest of them by snapshot.
    mismatched: BTreeSet<ReplicaId>,
}

impl Forks {
    /// Discards what the previous hello reported.
    pub(crate) fn on_new_hello(&mut self) {
        (self.peer_heads, self.contested, self.reported) = Default::default();
    }

    pub(crate) fn clear_mismatches(&mut self) {
        self.mismatched.clear();
    }

    /// Compares the peer's entry with the local head. Returns whether the histories differ.
    pub(super) fn record(&mut self, replica: ReplicaId, entry: &VectorEntry, head: &Head) -> bool {
        self.peer_heads.insert(replica, (entry.seq(), entry.chain));
        if entry.forked() {
            self.reported.insert(replica);
        }
        let differs = head.passes(entry.seq(), &entry.chain) == Some(false);
        if entry.seq() == head.seq && !differs {
            self.mismatched.remove(&replica);
        }
        // A peer that knows of a fork accepts the rest of that replica only by snapshot.
        if differs || (entry.seq() < head.seq && (entry.forked() || self.mismatched.contains(&replica))) {
            self.contested.insert(replica);
        }
        differs
    }

    pub(crate) fn need_snapshot(&self) -> bool {
        !self.contested.is_empty()
    }

    /// Replicas with another history at the peer, by its last hello and the current `heads`.
    pub(crate) fn contested<'a>(&'a self, heads: &'a Heads) -> impl Iterator<Item = ReplicaId> + 'a {
        let differs = |(id, (seq, tag)): &(&ReplicaId, &(u64, Tag))| {
            heads.get(id).is_some_and(|head| head.passes(*seq, tag) == Some(false))
        };
        self.contested.iter().copied().chain(self.peer_heads.iter().filter(differs).map(|(id, _)| *id))
    }

    /// The contested replicas, and those that the peer reports as forked.
    pub(crate) fn suspected(&self, heads: &Heads) -> BTreeSet<ReplicaId> {
        gather(self.contested(heads).chain(self.reported.iter().copied()))
    }

    /// The chain before a record. It is truncated, unless the peer has another history and needs the whole chain as proof.
    pub(super) fn previous(&mut self, record: &LogRecord, peer_seq: u64) -> Previous {
        let short = short(&record.previous);
        let replica = record.delta.replica;
        let first = self.peer_heads.get(&replica).filter(|(seq, _)| *seq > 0 && *seq == peer_seq);
        if first.is_none_or(|(seq, tag)| record.delta.first_seq == seq + 1 && short == Previous::Short(*tag))
        {
            return short;
        }
        self.mismatched.insert(replica);
        Previous::Whole(record.previous)
    }
}
