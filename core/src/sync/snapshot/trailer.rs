//! Receives the frames that follow the chunks of a snapshot: the heads of the vector V, then the log tail since V.

use alloc::collections::{BTreeMap, VecDeque};
use alloc::vec::Vec;

use crate::clock::{Frontier, VersionVector};
use crate::gather::gather;
use crate::id::{Dot, ReplicaId};
use crate::limits::SESSION_BUFFER_BYTES;
use crate::planted::Rule;
use crate::replica::Space;
use crate::snapshot::BulkHead;
use crate::state::Received;
use crate::store::Store;
use crate::sync::deltas::{Linker, Tail, Tails};
use crate::sync::end::{End, MISBEHAVED};
use crate::sync::message::{BulkHeads, Deltas, Intro};

#[derive(Default)]
pub(super) struct Trailer {
    /// The heads, known dots and frontier received so far. They become `vector` when another kind of frame arrives.
    partial: Option<(Vec<BulkHead>, Vec<Dot>, Vec<Dot>)>,
    pub(super) vector: Option<(Vec<BulkHead>, VersionVector, Frontier)>,
    pub(super) tail: VecDeque<Received>,
    tail_bytes: usize,
    tails: Tails,
}

impl Trailer {
    pub(super) const fn has_begun(&self) -> bool {
        self.vector.is_some() || self.partial.is_some()
    }

    /// Adds a part of V. The chunks have covered all of V by now, so V has at most `replicas` entries.
    pub(super) fn add_heads<S: Store>(
        &mut self,
        space: &Space<S>,
        message: BulkHeads,
        replicas: usize,
    ) -> Result<(), End> {
        let identity = space.identity.as_ref();
        let is_valid = |head: &BulkHead| {
            let signed = head.to_head().is_vouched_for(&space.id, &head.replica, identity);
            let counts = space.permissions.is_granted(&head.device, &head.nonce);
            counts && signed && head.tags.precede(head.seq)
        };
        if self.vector.is_some() || !message.heads.iter().all(is_valid) {
            return Err(MISBEHAVED);
        }
        let (heads, known, frontier) = self.partial.get_or_insert_default();
        heads.extend(message.heads.into_vec());
        known.extend(message.known.iter());
        frontier.extend(message.frontier.iter());
        let is_too_wide = heads.len() + known.len() > replicas || frontier.len() > replicas;
        if is_too_wide && space.planted.keeps(Rule::H2VectorFirst) { Err(MISBEHAVED) } else { Ok(()) }
    }

    /// Completes V from the received parts and the `compared` replicas of the offer.
    pub(super) fn end_heads(&mut self, compared: &BTreeMap<ReplicaId, (u64, u64)>) -> Result<(), End> {
        let Some((heads, known, frontier)) = self.partial.take() else { return Ok(()) };
        let mut vv: VersionVector = heads.iter().map(|head| (head.replica, head.seq)).collect();
        let named = known.iter().map(|dot| (dot.replica, dot.seq));
        let offered = compared.iter().filter(|(id, (seq, seen))| seq == seen && vv.seq(id) == 0);
        let known: Vec<(ReplicaId, u64)> = named.chain(offered.map(|(id, (seq, _))| (*id, *seq))).collect();
        known.iter().for_each(|(replica, seq)| vv.observe(*replica, *seq));
        // Each replica must appear once. The frontier must lie under V, because later own deltas depend on it.
        if vv.iter().count() != heads.len() + known.len() || !frontier.iter().all(|dot| vv.contains(dot)) {
            return Err(MISBEHAVED);
        }
        let tail = |head: &BulkHead| {
            let BulkHead { seq, chain, device, nonce, .. } = *head;
            (head.replica, Tail { seq, chain, intro: Intro { device, nonce } })
        };
        self.tails = Tails::at(gather(heads.iter().map(tail)));
        self.vector = Some((heads, vv, Frontier::from_dots(frontier)));
        Ok(())
    }

    /// Links deltas to the chains at V, and returns their size. Returns `None` if an earlier frame is missing, the frame is invalid,
    /// or the tail exceeds the buffer.
    pub(super) fn add_tail<S: Store>(&mut self, space: &Space<S>, frame: &Deltas) -> Option<usize> {
        self.vector.as_ref()?;
        let received = Linker::new(space, &mut self.tails).unpack(frame).ok()?;
        let bytes = received.iter().map(|received| received.bytes.len()).sum();
        self.tail_bytes += bytes;
        self.tail.extend(received);
        (self.tail_bytes <= SESSION_BUFFER_BYTES).then_some(bytes)
    }
}
