//! Heads: what is known of each replica that ever wrote.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;
use core::ops::Deref;

use serde::{Deserialize, Serialize};

use crate::clock::VersionVector;
use crate::codec;
use crate::error::CodecError;
use crate::id::{
    Chain, DeviceKey, Dot, Nonce, ReplicaId, Signature, SpaceId, VectorDigest, cut, domain, hash,
};
use crate::identity::{Identity, signed_head};
use crate::limits::SEQS;
use crate::row::{Deps, chain_start};
use crate::state::tags::{ChainTag, Tags};
use crate::store::format::{malformed, try_scan};
use crate::store::{Store, StoreError, Table};

/// What is known of one replica. It takes about 350 bytes, and is never removed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Head {
    /// The number of its known dots.
    pub(crate) seq: u64,
    /// Its chain at `seq`.
    pub(crate) chain: Chain,
    /// The device that signs for it.
    pub(crate) device: DeviceKey,
    /// The replica id is derived from this, the device and the space.
    pub(crate) nonce: Nonce,
    /// The device's signature on `chain` at `seq`.
    pub(crate) signature: Signature,
    /// The log is complete for it above this seq.
    pub(crate) floor: u64,
    /// Two histories were seen under this id. It is retired, and its rows travel only in snapshots.
    pub(crate) forked: bool,
    /// The chains at the ends of the last deltas before `seq`.
    pub(crate) tags: Tags,
}

/// A head in a store of format 2.
#[derive(Serialize, Deserialize)]
struct HeadWithoutTags {
    seq: u64,
    chain: Chain,
    device: DeviceKey,
    nonce: Nonce,
    signature: Signature,
    floor: u64,
    forked: bool,
}

fn checksum(replica: &ReplicaId, head: &[u8]) -> [u8; 8] {
    cut(&hash(domain::STORED_HEAD, &[replica.as_bytes(), head]))
}

impl Head {
    /// The head of a replica that has written nothing yet.
    pub(crate) fn start(space: &SpaceId, replica: &ReplicaId, device: DeviceKey, nonce: Nonce) -> Self {
        Self {
            seq: 0,
            chain: chain_start(space, replica),
            device,
            nonce,
            signature: Signature([0; 64]),
            floor: 0,
            forked: false,
            tags: Tags::default(),
        }
    }

    /// The head and a checksum. The signature does not cover the tags, and a flipped bit there would look like a fork.
    pub(crate) fn encode(&self, replica: &ReplicaId) -> Vec<u8> {
        let mut bytes = codec::encode(self);
        bytes.extend(checksum(replica, &bytes));
        bytes
    }

    /// A head that was last written in format 2 has neither tags nor a checksum.
    pub(crate) fn decode(replica: &ReplicaId, bytes: &[u8]) -> Result<Self, CodecError> {
        let checked = bytes.split_last_chunk().filter(|(head, end)| checksum(replica, head) == **end);
        if let Some((head, _)) = checked {
            return codec::decode(head);
        }
        let HeadWithoutTags { seq, chain, device, nonce, signature, floor, forked } = codec::decode(bytes)?;
        Ok(Self { seq, chain, device, nonce, signature, floor, forked, tags: Tags::default() })
    }

    pub(crate) fn tag(&self) -> ChainTag {
        cut(&self.chain.0)
    }

    /// Moves on to the end of the next delta.
    pub(crate) fn advance(&mut self, seq: u64, chain: Chain, before: u64) {
        if before > 0 {
            self.tags.push(before, &self.chain);
        }
        (self.seq, self.chain) = (seq, chain);
    }

    /// Whether this history has a chain tag at a seq. `None` if the head and its tags cannot tell.
    pub(crate) fn passes(&self, seq: u64, tag: &ChainTag) -> Option<bool> {
        match seq.cmp(&self.seq) {
            core::cmp::Ordering::Less => self.tags.pass(seq, tag),
            core::cmp::Ordering::Equal => Some(self.tag() == *tag),
            core::cmp::Ordering::Greater => None,
        }
    }

    /// Whether the key and the nonce match `replica`, and the signature is valid.
    pub(crate) fn is_vouched_for(
        &self,
        space: &SpaceId,
        replica: &ReplicaId,
        identity: &dyn Identity,
    ) -> bool {
        self.seq < SEQS
            && ReplicaId::derive(&self.device, space, &self.nonce) == *replica
            && identity.verify(
                &self.device,
                &signed_head(space, replica, self.seq, &self.chain),
                &self.signature,
            )
    }
}

/// A head with its author's signature on it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct SignedHead {
    pub(crate) replica: ReplicaId,
    pub(crate) seq: u64,
    pub(crate) chain: Chain,
    pub(crate) signature: Signature,
}

impl SignedHead {
    pub(crate) fn of(replica: &ReplicaId, head: &Head) -> Self {
        let Head { seq, chain, signature, .. } = *head;
        Self { replica: *replica, seq, chain, signature }
    }

    pub(crate) fn tag(&self) -> ChainTag {
        cut(&self.chain.0)
    }
}

/// Every known replica.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Heads(pub(crate) BTreeMap<ReplicaId, Head>);

impl Heads {
    pub(crate) fn get(&self, replica: &ReplicaId) -> Option<&Head> {
        self.0.get(replica)
    }

    pub(crate) fn seq(&self, replica: &ReplicaId) -> u64 {
        self.0.get(replica).map_or(0, |head| head.seq)
    }

    pub(crate) fn contains(&self, dot: &Dot) -> bool {
        dot.seq != 0 && dot.seq <= self.seq(&dot.replica)
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = (&ReplicaId, &Head)> {
        self.0.iter()
    }

    pub(crate) fn set(&mut self, replica: ReplicaId, head: Option<Head>) {
        match head {
            Some(head) => self.0.insert(replica, head),
            None => self.0.remove(&replica),
        };
    }

    pub(crate) fn is_forked(&self, replica: &ReplicaId) -> bool {
        self.get(replica).is_some_and(|head| head.forked)
    }

    /// Whether a device writes under an id.
    pub(crate) fn is_of(&self, device: &DeviceKey, replica: &ReplicaId) -> bool {
        self.get(replica).is_some_and(|head| head.device == *device)
    }

    /// The replicas whose heads differ from earlier ones.
    pub(crate) fn changed_since<'a>(&'a self, before: &'a Self) -> impl Iterator<Item = ReplicaId> + 'a {
        self.iter().filter(|(replica, head)| before.get(replica) != Some(head)).map(|(replica, _)| *replica)
    }

    pub(crate) fn len(&self) -> usize {
        self.0.len()
    }

    pub(crate) fn vector(&self) -> VersionVector {
        VersionVector::of_sorted(self.0.iter().map(|(replica, head)| (*replica, head.seq)))
    }

    pub(crate) fn digest(&self) -> VectorDigest {
        crate::clock::digest_of(self.0.iter().map(|(replica, head)| (*replica, head.seq)))
    }

    /// Whether a delta's dependencies are known. In a `replay` of a log, the order of arrival proves that for a digest.
    pub(crate) fn meets(&self, deps: &Deps, replay: bool) -> bool {
        match deps {
            Deps::Dots(dots) => dots.iter().all(|dot| self.contains(dot)),
            Deps::Digest(digest) => replay || *digest == self.digest(),
        }
    }
}

pub(crate) fn read_heads<S: Store>(store: &S) -> Result<Heads, StoreError> {
    let mut heads = Heads::default();
    try_scan(|visit| store.scan(Table::Replicas, &[], visit), &mut |key, value| {
        let replica = ReplicaId::from_bytes(key.try_into().map_err(|_| malformed())?);
        heads.0.insert(replica, Head::decode(&replica, value).map_err(|_| malformed())?);
        Ok(true)
    })?;
    Ok(heads)
}

/// The heads as memory has them. It records which of them the next commit must write.
pub(crate) struct CurrentHeads {
    heads: Heads,
    changed: BTreeSet<ReplicaId>,
}

impl CurrentHeads {
    pub(crate) fn new(durable: &Heads) -> Self {
        Self { heads: durable.clone(), changed: BTreeSet::new() }
    }

    #[inline]
    pub(crate) fn change(&mut self, replica: ReplicaId) -> Option<&mut Head> {
        self.mark(replica);
        self.heads.0.get_mut(&replica)
    }

    /// Local writes mark the same replica again and again, which needs no search.
    #[inline]
    fn mark(&mut self, replica: ReplicaId) {
        if self.changed.last() != Some(&replica) {
            self.changed.insert(replica);
        }
    }

    /// Like [`CurrentHeads::change`], and starts the head of an unknown replica.
    pub(crate) fn change_or_start(&mut self, replica: ReplicaId, start: impl FnOnce() -> Head) -> &mut Head {
        self.mark(replica);
        self.heads.0.entry(replica).or_insert_with(start)
    }

    pub(crate) fn set(&mut self, replica: ReplicaId, head: Option<Head>) {
        self.changed.insert(replica);
        self.heads.set(replica, head);
    }

    pub(crate) fn has_changes(&self) -> bool {
        !self.changed.is_empty()
    }

    pub(crate) fn take_changes(&mut self) -> Vec<(ReplicaId, Option<Head>)> {
        core::mem::take(&mut self.changed)
            .into_iter()
            .map(|replica| (replica, self.get(&replica).cloned()))
            .collect()
    }
}

impl Deref for CurrentHeads {
    type Target = Heads;

    fn deref(&self) -> &Heads {
        &self.heads
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_flipped_bit_of_a_stored_head_is_detected() {
        let (space, replica) = (SpaceId([1; 32]), ReplicaId::from_u128(1));
        let mut head = Head::start(&space, &replica, DeviceKey([2; 32]), Nonce([3; 16]));
        head.advance(4, Chain([4; 32]), 0);
        head.advance(9, Chain([5; 32]), 4);
        let bytes = head.encode(&replica);
        assert_eq!(Head::decode(&replica, &bytes), Ok(head));
        assert!(Head::decode(&ReplicaId::from_u128(2), &bytes).is_err(), "the head of another replica");
        for bit in 0..bytes.len() * 8 {
            let mut bytes = bytes.clone();
            bytes[bit / 8] ^= 1 << (bit % 8);
            assert!(Head::decode(&replica, &bytes).is_err(), "bit {bit}");
        }
    }
}
