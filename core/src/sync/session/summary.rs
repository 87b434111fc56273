//! How a hello summarises the version vector, so that its size depends on the differences and not on the number of replicas.
//!
//! A narrow vector travels whole. For a wide one, a hello lists the own entry and those at the end of the log, plus a sum of keyed
//! hashes of all others. The reply does the same, and also lists the replicas of the first hello. The first side removes the listed
//! entries from both sums. If the sums are then equal, it knows the peer's vector and sends its side of those entries in
//! [`Message::Rest`]. Otherwise both send their whole vectors.
//!
//! Unlike a hash, a sum can be forged by an attacker who knows the key in advance. The sum only saves bytes: the root proves equality.

use alloc::collections::BTreeSet;
use alloc::vec::Vec;
use core::ops::ControlFlow;

use crate::clock::VersionVector;
use crate::codec::BoundedVec;
use crate::gather::gather;
use crate::id::ReplicaId;
use crate::limits::{FRAME_REPLICAS, HELLO_LISTED, HELLO_REPLICAS};
use crate::replica::Space;
use crate::store::{Store, StoreError};
use crate::sync::message::{HelloVector, Key, Message, Rest, Sum, Vector, VectorEntry};
use crate::sync::session::names::Names;

/// Maximum number of recently changed replicas in a hello, and of log records read to find them.
const RECENT: usize = 8;
const SCANNED: usize = 64;
/// The maximum if no peer has been in sync since the store was opened, so that the choice is a guess.
const GUESSED: usize = 4;

/// The vector in this side's last hello.
#[derive(Default)]
pub(crate) struct Summary {
    /// The number of hellos sent.
    hellos: u32,
    /// The whole vector, listed or not.
    vector: VersionVector,
    listed: BTreeSet<ReplicaId>,
    /// The entries in the sum.
    unlisted: VersionVector,
    /// The hello had a sum, which the peer has not resolved yet.
    is_partial: bool,
}

/// How the replicas that a reply does not list compare.
pub(crate) enum Unlisted {
    /// Both sides have these entries.
    Same(VersionVector),
    /// None of them is known here.
    New,
    Unclear,
}

impl Summary {
    pub(crate) const fn vector(&self) -> &VersionVector {
        &self.vector
    }

    /// The vector for a new hello, and the index of the own entry. `asked` has the entries of the hello that it answers.
    pub(crate) fn build<S: Store>(
        &mut self,
        space: &Space<S>,
        names: &mut Names,
        key: Key,
        asked: &[VectorEntry],
    ) -> Result<(HelloVector, Option<u8>), StoreError> {
        let heads = &space.durable.heads;
        let own = space.replica().filter(|own| heads.get(own).is_some());
        self.is_partial = heads.len() > HELLO_REPLICAS;
        let ids: Vec<ReplicaId> = if self.is_partial {
            let mut ids = recent(space, own)?;
            let asked = resolve(space, names, key, asked).filter(|id| !ids.contains(id));
            let asked: Vec<ReplicaId> = asked.take(HELLO_LISTED - ids.len()).collect();
            ids.extend(asked);
            ids
        } else {
            heads.iter().map(|(id, _)| *id).collect()
        };
        let me = own.and_then(|own| u8::try_from(ids.iter().position(|id| *id == own)?).ok());
        let entries: Vec<VectorEntry> = ids.iter().filter_map(|id| entry(space, key, id)).collect();
        self.hellos += 1;
        self.vector = heads.vector();
        self.listed = gather(ids);
        let bounded = "the list was limited above";
        if !self.is_partial {
            return Ok((HelloVector::Whole(BoundedVec::new(entries).expect(bounded)), me));
        }
        let (unlisted, sum) = sum_without(space, key, |id| self.listed.contains(id));
        self.unlisted = unlisted;
        Ok((HelloVector::Newest(BoundedVec::new(entries).expect(bounded), sum), me))
    }

    /// Compares the sum in the peer's reply with the same replicas here.
    pub(crate) fn compare<S: Store>(
        &self,
        space: &Space<S>,
        names: &mut Names,
        key: Key,
        entries: &[VectorEntry],
        sum: Sum,
    ) -> Unlisted {
        let theirs: BTreeSet<ReplicaId> = gather(resolve(space, names, key, entries));
        // A replica that the hello listed and the reply omits is unknown to the peer.
        match sum_without(space, key, |id| theirs.contains(id) || self.listed.contains(id)) {
            (rest, ours) if ours == sum => Unlisted::Same(rest),
            // The reply covers every local replica, so the sum is over others.
            (rest, _) if rest.iter().next().is_none() => Unlisted::New,
            _ => Unlisted::Unclear,
        }
    }

    /// This side's entries for those in the peer's reply, if the peer still needs them.
    pub(crate) fn take_rest<S: Store>(
        &mut self,
        space: &Space<S>,
        names: &mut Names,
        key: Key,
        theirs: &[VectorEntry],
    ) -> Option<BoundedVec<VectorEntry, HELLO_LISTED>> {
        self.take_partial().then(|| {
            let ours = resolve(space, names, key, theirs).filter_map(|id| entry(space, key, &id));
            BoundedVec::new(ours.collect()).expect("no more than the hello had")
        })
    }

    pub(crate) const fn is_answered_by(&self, rest: &Rest) -> bool {
        rest.about == self.hellos
    }

    /// Marks the sum as resolved. Returns whether it was not before.
    pub(crate) fn take_partial(&mut self) -> bool {
        core::mem::take(&mut self.is_partial)
    }

    /// The same, but returns the entries in the sum.
    pub(crate) fn take_unlisted(&mut self) -> Option<VersionVector> {
        self.take_partial().then(|| core::mem::take(&mut self.unlisted))
    }

    /// The messages that carry the whole vector. There are none if it fits in a hello.
    pub(crate) fn whole_vector<S: Store>(&mut self, space: &mut Space<S>, key: Key) -> Vec<Message> {
        if space.durable.heads.len() <= HELLO_REPLICAS {
            return Vec::new();
        }
        self.is_partial = false;
        space.stats.vectors_whole += 1;
        let entries: Vec<_> =
            space.durable.heads.iter().filter_map(|(id, _)| entry(space, key, id)).collect();
        let count = entries.len().div_ceil(FRAME_REPLICAS);
        let message = |(chunk, number): (&[VectorEntry], usize)| {
            let entries = BoundedVec::new(chunk.to_vec()).expect("chunked");
            Message::Vector(Vector { entries, last: number == count })
        };
        entries.chunks(FRAME_REPLICAS).zip(1..).map(message).collect()
    }
}

/// The own replica, and those that changed since a peer was last in sync with this side.
fn recent<S: Store>(space: &Space<S>, own: Option<ReplicaId>) -> Result<Vec<ReplicaId>, StoreError> {
    let mut ids: Vec<ReplicaId> = own.into_iter().collect();
    let since = space.log.agreed;
    let (most, mut left) = if since.is_some() { (RECENT, SCANNED) } else { (GUESSED, GUESSED * 2) };
    space.read_log_back(&mut |record| {
        if left == 0 || ids.len() >= most || since.is_some_and(|since| record.arrival < since) {
            return ControlFlow::Break(());
        }
        left -= 1;
        if !ids.contains(&record.delta.replica) {
            ids.push(record.delta.replica);
        }
        ControlFlow::Continue(())
    })?;
    Ok(ids)
}

/// The known replicas among `entries`.
fn resolve<S: Store>(
    space: &Space<S>,
    names: &mut Names,
    key: Key,
    entries: &[VectorEntry],
) -> impl Iterator<Item = ReplicaId> {
    let ids = names.current(space, key);
    entries.iter().filter_map(|entry| ids.get(&entry.replica).copied())
}

/// The durable vector without some replicas, and its sum.
fn sum_without<S: Store>(
    space: &Space<S>,
    key: Key,
    skip: impl Fn(&ReplicaId) -> bool,
) -> (VersionVector, Sum) {
    let mut sum = 0_u64;
    let heads = space.durable.heads.iter().filter(|(id, _)| !skip(id)).map(|(id, head)| {
        sum = sum.wrapping_add(key.share(id, head));
        (*id, head.seq)
    });
    (VersionVector::of_sorted(heads), Sum(sum))
}

pub(super) fn entry<S: Store>(space: &Space<S>, key: Key, replica: &ReplicaId) -> Option<VectorEntry> {
    let head = space.durable.heads.get(replica)?;
    Some(VectorEntry::new(key.replica(replica), head.seq, head.forked, &head.chain))
}
