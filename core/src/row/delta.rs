//! Deltas: the unit of causality, transport and visibility of writes.
//!
//! The canonical bytes are postcard. They are hashed into the chain and stored in the log. Every wire form converts back to
//! exactly these bytes:
//!
//! | field | bytes |
//! |---|---|
//! | replica | 16 |
//! | first_seq, len | varints, both at least 1 |
//! | timestamp | 8, little endian |
//! | deps | 0 and up to 16 sorted dots, or 1 and the 16-byte digest of the author's vector |
//! | puts | count, then (offset, row key, payload), by rising offset |
//! | kills | count, then (replica, runs), by rising replica |
//!
//! Every transaction uses at least one dot, even a removal. Otherwise two replicas could have equal vectors and different data
//! (Yjs issue 374 is that mistake).

use alloc::collections::BTreeSet;
use alloc::vec::Vec;
use core::ops::RangeInclusive;

use serde::{Deserialize, Serialize};
use thiserror::Error;

use crate::clock::Timestamp;
use crate::codec::{BoundedVec, fingerprint, number};
use crate::error::CodecError;
use crate::gather::{gather, push_with};
use crate::id::{Chain, Dot, ReplicaId, SpaceId, VectorDigest, domain, hash};
use crate::limits::{DELTA_BYTES, DELTA_DOTS, DELTA_KILL_RUNS, DELTA_PUTS, DEPS, SEQS};
use crate::row::stored::{take_array, take_sized};
use crate::row::{DotRuns, Entry, Payload, RowKey, content_hashes};

/// An upper bound for the bytes of a delta other than its puts and kills.
pub(crate) const DELTA_FIELDS: usize = 1024;

/// One put of a delta: the entry with dot `first_seq + offset`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Put {
    /// Which of the delta's dots, from 0.
    pub offset: u32,
    /// The row.
    pub key: RowKey,
    /// The new content of the row.
    pub payload: Payload,
}

/// What a delta depends on.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Deps {
    /// The author's frontier, sorted.
    Dots(BoundedVec<Dot, DEPS>),
    /// The digest of the author's whole vector, when its frontier is wider than 16 dots.
    Digest(VectorDigest),
}

impl Deps {
    /// The named dots; none for a digest.
    pub fn dots(&self) -> &[Dot] {
        match self {
            Self::Dots(dots) => dots,
            Self::Digest(_) => &[],
        }
    }

    fn write(&self, bytes: &mut Vec<u8>) {
        bytes.push(matches!(self, Self::Digest(_)).into());
        match self {
            Self::Dots(dots) => number::push(bytes, dots.len() as u64),
            Self::Digest(digest) => bytes.extend_from_slice(&digest.0),
        }
        self.dots().iter().for_each(|dot| write_dot(dot, bytes));
    }

    fn take(rest: &mut &[u8]) -> Result<Self, CodecError> {
        match number::take(rest)? {
            0 => {
                let count = number::take_length(rest)?.min(DEPS + 1);
                let mut dots = Vec::with_capacity(count);
                for _ in 0..count {
                    dots.push(take_dot(rest)?);
                }
                BoundedVec::new(dots).map(Self::Dots).ok_or(CodecError::Malformed)
            }
            1 => Ok(Self::Digest(VectorDigest(take_array(rest)?))),
            _ => Err(CodecError::Malformed),
        }
    }
}

/// One transaction of one replica.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Delta {
    /// The author.
    pub replica: ReplicaId,
    /// Its first dot.
    pub first_seq: u64,
    /// How many dots it uses.
    pub len: u64,
    #[serde(with = "postcard::fixint::le")]
    timestamp: u64,
    /// Its causal dependencies.
    pub deps: Deps,
    /// New live entries.
    pub puts: BoundedVec<Put, DELTA_PUTS>,
    /// The dots that it kills.
    pub kills: DotRuns,
}

/// Why a delta is invalid. Nothing was changed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
pub enum DeltaError {
    /// More puts, kills or bytes than [`crate::limits`] allows.
    #[error("the transaction is too large: at most {DELTA_PUTS} rows and {DELTA_BYTES} bytes; split it")]
    TooLarge,
    /// The delta is inconsistent. For example, it has no dots, has offsets out of order, or depends on its own future.
    #[error("the delta contradicts itself")]
    Contradiction,
    /// The bytes are not a canonical delta.
    #[error(transparent)]
    Codec(#[from] CodecError),
}

impl Delta {
    /// Puts a delta together and checks it.
    pub fn new(
        first: Dot,
        len: u64,
        timestamp: Timestamp,
        deps: Deps,
        puts: Vec<Put>,
        kills: DotRuns,
    ) -> Result<Self, DeltaError> {
        let puts = BoundedVec::new(puts).ok_or(DeltaError::TooLarge)?;
        let Dot { replica, seq: first_seq } = first;
        let delta = Self { replica, first_seq, len, timestamp: timestamp.0, deps, puts, kills };
        delta.check()?;
        Ok(delta)
    }

    /// Reads canonical bytes.
    pub fn decode(bytes: &[u8]) -> Result<Self, DeltaError> {
        if bytes.len() > DELTA_BYTES {
            return Err(DeltaError::TooLarge);
        }
        let DeltaBytes { start, deps, puts: count, mut rest } = DeltaBytes::parse(bytes)?;
        let mut puts = Vec::with_capacity(count.min(rest.len()));
        for _ in 0..count {
            let (offset, key, payload) = take_put(&mut rest)?;
            let put =
                push_with(&mut puts, || Put { offset, key: RowKey::blank(), payload: Payload::default() });
            put.key
                .assign(key)
                .ok()
                .and_then(|()| put.payload.assign(&[payload]))
                .ok_or(CodecError::Malformed)?;
        }
        Self::new(start.first, start.len, start.timestamp, deps, puts, DotRuns::read(rest)?)
    }

    /// Its canonical bytes.
    pub fn encode(&self) -> Vec<u8> {
        let start = DeltaStart {
            first: Dot::new(self.replica, self.first_seq),
            len: self.len,
            timestamp: self.timestamp(),
        };
        let room = self.puts.iter().map(|put| put.key.as_bytes().len() + put.payload.len()).sum();
        let mut bytes = start.begin(&self.deps, self.puts.len(), room);
        self.puts.iter().for_each(|put| write_put(put.offset, &put.key, &put.payload, &mut bytes));
        self.kills.write(&mut bytes);
        bytes
    }

    /// Its last dot, which identifies it.
    pub const fn last(&self) -> Dot {
        Dot::new(self.replica, self.last_seq())
    }

    /// The seq of its last dot.
    pub const fn last_seq(&self) -> u64 {
        self.first_seq + (self.len - 1)
    }

    /// The author's hybrid time; all its entries carry it.
    pub const fn timestamp(&self) -> Timestamp {
        Timestamp(self.timestamp)
    }

    /// Its puts as entries.
    pub fn entries(&self) -> impl Iterator<Item = (&RowKey, Entry)> {
        let time = self.timestamp();
        let puts =
            self.puts.iter().map(|put| (put, Dot::new(self.replica, self.first_seq + u64::from(put.offset))));
        let hashes = content_hashes(puts.clone().map(|(put, dot)| (&put.key, dot, time, &*put.payload)));
        puts.zip(hashes)
            .map(move |((put, dot), hash)| (&put.key, Entry::hashed(dot, time, put.payload.clone(), hash)))
    }

    /// The dot and the row of each put.
    pub(crate) fn put_rows(&self) -> impl Iterator<Item = (Dot, &RowKey)> {
        self.puts.iter().map(|put| (Dot::new(self.replica, self.first_seq + u64::from(put.offset)), &put.key))
    }

    /// The dots that it kills, as ranges.
    pub(crate) fn killed_ranges(&self) -> impl Iterator<Item = RangeInclusive<Dot>> + '_ {
        let runs = self.kills.iter().flat_map(|(replica, runs)| runs.iter().map(move |run| (*replica, run)));
        runs.map(|(replica, (first, last))| Dot::new(replica, first)..=Dot::new(replica, last))
    }

    /// The head of the author's chain after this delta. `bytes` are its canonical bytes.
    pub fn chain(&self, space: &SpaceId, previous: &Chain, bytes: &[u8]) -> Chain {
        chain_after(space, &self.replica, previous, bytes)
    }

    /// Checks the limits and invariants of every delta, local or remote.
    fn check(&self) -> Result<(), DeltaError> {
        if self.len > DELTA_DOTS || self.kills.run_count() > DELTA_KILL_RUNS {
            return Err(DeltaError::TooLarge);
        }
        let sound = self.first_seq >= 1
            && self.len >= 1
            && self.first_seq.checked_add(self.len).is_some_and(|end| end <= SEQS)
            && self.puts.windows(2).all(|pair| pair[0].offset < pair[1].offset)
            && self.puts.last().is_none_or(|put| u64::from(put.offset) < self.len)
            && self.puts_each_row_once()
            && self.deps.dots().windows(2).all(|pair| pair[0].replica < pair[1].replica)
            && self.deps.dots().iter().all(|dot| dot.seq >= 1 && self.is_past(dot.replica, dot.seq))
            && self.kills.iter().all(|(replica, runs)| {
                runs.first().is_some_and(|seq| seq >= 1)
                    && runs.last().is_some_and(|seq| self.is_past(*replica, seq))
            });
        if sound { Ok(()) } else { Err(DeltaError::Contradiction) }
    }

    /// A write that is overwritten within a transaction leaves no put. A row with thousands of entries would slow every replica.
    fn puts_each_row_once(&self) -> bool {
        if self.puts.windows(2).all(|pair| pair[0].key < pair[1].key) {
            return true;
        }
        // Numbers sort much faster than keys. Only equal fingerprints need a look at the keys.
        let mut prints: Vec<u64> = self.puts.iter().map(|put| fingerprint(put.key.as_bytes())).collect();
        // A fingerprint that is alone in its bucket needs no sorting.
        let bits = prints.len().ilog2().min(12) + 4;
        let (mut buckets, bucket) =
            (alloc::vec![0_u8; 1 << bits], |print: &u64| (print >> 32) as usize >> (32 - bits));
        prints.iter().map(bucket).for_each(|at| buckets[at] = buckets[at].saturating_add(1));
        prints.retain(|print| buckets[bucket(print)] > 1);
        prints.sort_unstable();
        if prints.windows(2).all(|pair| pair[0] < pair[1]) {
            return true;
        }
        let rows: BTreeSet<&RowKey> = gather(self.puts.iter().map(|put| &put.key));
        rows.len() == self.puts.len()
    }

    /// Whether this delta can depend on a dot: the dot is of another replica, or an earlier one of its author.
    fn is_past(&self, replica: ReplicaId, seq: u64) -> bool {
        replica != self.replica || seq < self.first_seq
    }
}

/// The first fields of a delta. Most readers of the log need no others.
#[derive(Clone, Copy, Debug)]
pub(crate) struct DeltaStart {
    pub(crate) first: Dot,
    pub(crate) len: u64,
    pub(crate) timestamp: Timestamp,
}

impl DeltaStart {
    pub(crate) fn take(rest: &mut &[u8]) -> Result<Self, CodecError> {
        let first = take_dot(rest)?;
        let (len, timestamp) = (number::take(rest)?, Timestamp(u64::from_le_bytes(take_array(rest)?)));
        Ok(Self { first, len, timestamp })
    }

    /// The dot of the put at an offset.
    pub(crate) fn dot(&self, offset: u32) -> Dot {
        Dot::new(self.first.replica, self.first.seq.wrapping_add(offset.into()))
    }

    /// Writes a delta up to its first put. The keys and payloads of the puts have `room` bytes.
    pub(crate) fn begin(&self, deps: &Deps, puts: usize, room: usize) -> Vec<u8> {
        let mut bytes = Vec::with_capacity(128 + 6 * puts + room);
        write_dot(&self.first, &mut bytes);
        number::push(&mut bytes, self.len);
        bytes.extend_from_slice(&self.timestamp.0.to_le_bytes());
        deps.write(&mut bytes);
        number::push(&mut bytes, puts as u64);
        bytes
    }
}

/// The canonical bytes of a delta, parsed up to its first put.
pub(crate) struct DeltaBytes<'a> {
    pub(crate) start: DeltaStart,
    pub(crate) deps: Deps,
    /// The number of puts.
    pub(crate) puts: usize,
    /// The puts, then the kills.
    pub(crate) rest: &'a [u8],
}

impl<'a> DeltaBytes<'a> {
    pub(crate) fn parse(mut rest: &'a [u8]) -> Result<Self, CodecError> {
        let (start, deps) = (DeltaStart::take(&mut rest)?, Deps::take(&mut rest)?);
        let puts = number::take_length(&mut rest)?;
        if puts <= DELTA_PUTS { Ok(Self { start, deps, puts, rest }) } else { Err(CodecError::Malformed) }
    }
}

fn write_dot(dot: &Dot, bytes: &mut Vec<u8>) {
    bytes.extend_from_slice(dot.replica.as_bytes());
    number::push(bytes, dot.seq);
}

#[inline]
fn take_dot(rest: &mut &[u8]) -> Result<Dot, CodecError> {
    Ok(Dot::new(ReplicaId::from_bytes(take_array(rest)?), number::take(rest)?))
}

#[inline]
pub(crate) fn write_put(offset: u32, key: &RowKey, payload: &[u8], bytes: &mut Vec<u8>) {
    number::push(bytes, offset.into());
    number::push_sized(bytes, key.as_bytes());
    number::push_sized(bytes, payload);
}

/// Takes the offset, the key and the payload of a put.
#[cfg_attr(not(target_family = "wasm"), inline(always))]
pub(crate) fn take_put<'a>(rest: &mut &'a [u8]) -> Result<(u32, &'a [u8], &'a [u8]), CodecError> {
    let offset = u32::try_from(number::take(rest)?).map_err(|_| CodecError::Malformed)?;
    Ok((offset, take_sized(rest)?, take_sized(rest)?))
}

/// The head of a replica's chain after the delta with these canonical bytes.
pub(crate) fn chain_after(space: &SpaceId, replica: &ReplicaId, previous: &Chain, bytes: &[u8]) -> Chain {
    Chain(hash(domain::CHAIN, &[&space.0, replica.as_bytes(), &previous.0, bytes]))
}

/// [`chain_after`] for many deltas, each given by its author, the previous head and its bytes. It is faster than hashing each one.
pub(crate) fn chains_after<'a>(
    space: &SpaceId,
    mut links: impl ExactSizeIterator<Item = (&'a ReplicaId, &'a Chain, &'a [u8])>,
) -> Vec<Chain> {
    #[cfg(all(target_arch = "x86_64", target_feature = "sse2"))]
    if let Some(hashes) = crate::lanes::hash_all(links.len(), &mut |input| {
        let (replica, previous, bytes) = links.next().expect("it is asked once for each delta");
        crate::id::write_domain(domain::CHAIN, input);
        input.extend_from_slice(&space.0);
        input.extend_from_slice(replica.as_bytes());
        input.extend_from_slice(&previous.0);
        input.extend_from_slice(bytes);
    }) {
        return hashes.into_iter().map(Chain).collect();
    }
    links.by_ref().map(|(replica, previous, bytes)| chain_after(space, replica, previous, bytes)).collect()
}

/// The head of a replica's chain before its first delta.
pub(crate) fn chain_start(space: &SpaceId, replica: &ReplicaId) -> Chain {
    Chain(hash(domain::CHAIN_START, &[&space.0, replica.as_bytes()]))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::codec;
    use crate::row::{Kind, Object, Runs};

    fn dot(replica: u128, seq: u64) -> Dot {
        Dot::new(ReplicaId::from_u128(replica), seq)
    }

    #[test]
    fn one_row_twice_is_refused() {
        let twice = || Put { offset: 1, ..put(0) };
        let deps = || Deps::Dots(BoundedVec::default());
        let new = |puts| Delta::new(dot(1, 1), 3, Timestamp(0), deps(), puts, DotRuns::default());
        assert_eq!(new(alloc::vec![put(0), twice()]), Err(DeltaError::Contradiction));
        let late = Put { offset: 2, ..put(0) };
        assert_eq!(new(alloc::vec![put(0), put(1), late]), Err(DeltaError::Contradiction));
        assert!(new(alloc::vec![put(0), put(1), put(2)]).is_ok());
    }

    #[test]
    fn a_repeated_row_is_found_among_many_unsorted_ones() {
        let map = Object::new(Kind::LWW_MAP, "m").unwrap();
        let new = |rows: Vec<u64>| {
            let puts = (0..)
                .zip(rows)
                .map(|(offset, row)| Put { key: map.row(&row.to_le_bytes()).unwrap(), ..put(offset) });
            Delta::new(
                dot(1, 1),
                1001,
                Timestamp(0),
                Deps::Dots(BoundedVec::default()),
                puts.collect(),
                DotRuns::default(),
            )
        };
        assert!(new((0..=1000).collect()).is_ok());
        for again in (0..1000).step_by(37) {
            assert_eq!(new((0..1000).chain([again]).collect()), Err(DeltaError::Contradiction));
        }
    }

    fn put(offset: u32) -> Put {
        let key = Object::new(Kind::OR_SET, "s").unwrap().row(&offset.to_be_bytes()).unwrap();
        Put { offset, key, payload: Payload::default() }
    }

    fn delta(
        first: u64,
        len: u64,
        offsets: &[u32],
        deps: &[Dot],
        kills: &[Dot],
    ) -> Result<Delta, DeltaError> {
        let deps = Deps::Dots(BoundedVec::new(deps.to_vec()).unwrap());
        let puts = offsets.iter().map(|offset| put(*offset)).collect();
        Delta::new(dot(1, first), len, Timestamp(5), deps, puts, kills.iter().copied().collect())
    }

    #[test]
    fn a_delta_round_trips_and_every_bit_counts_in_its_chain() {
        let delta = delta(4, 2, &[0, 1], &[dot(1, 3), dot(2, 8)], &[dot(1, 2), dot(2, 1)]).unwrap();
        let bytes = delta.encode();
        assert_eq!(Delta::decode(&bytes).unwrap(), delta);
        assert_eq!(bytes, codec::encode(&delta), "the format is postcard's");
        let space = SpaceId([7; 32]);
        let start = chain_start(&space, &delta.replica);
        let head = delta.chain(&space, &start, &bytes);
        for bit in 0..bytes.len() * 8 {
            let mut flipped = bytes.clone();
            flipped[bit / 8] ^= 1 << (bit % 8);
            let by_postcard = codec::decode::<Delta>(&flipped).ok().filter(|delta| delta.check().is_ok());
            assert_eq!(Delta::decode(&flipped).ok(), by_postcard, "bit {bit}");
            if let Ok(other) = Delta::decode(&flipped) {
                assert_eq!(other.encode(), flipped, "bit {bit}: one meaning, one encoding");
                assert_ne!(other.chain(&space, &start, &flipped), head);
            }
        }
    }

    #[test]
    fn dependencies_have_postcards_form_and_bound() {
        let widest = Deps::Dots(BoundedVec::new([dot(2, 300); DEPS].into()).unwrap());
        for deps in [widest, Deps::Digest(VectorDigest([9; 16]))] {
            let mut bytes = Vec::new();
            deps.write(&mut bytes);
            assert_eq!(bytes, codec::encode(&deps));
            assert_eq!(Deps::take(&mut &bytes[..]), Ok(deps));
        }
        let wider = codec::encode(&(0_u8, &[dot(2, 300); DEPS + 1][..]));
        assert_eq!(Deps::take(&mut &wider[..]), Err(CodecError::Malformed));
    }

    #[test]
    fn invalid_deltas_are_refused() {
        use DeltaError::{Contradiction, TooLarge};
        assert_eq!(delta(1, 0, &[], &[], &[]), Err(Contradiction), "uses no dot");
        assert_eq!(delta(0, 1, &[], &[], &[]), Err(Contradiction), "seq 0");
        assert_eq!(delta(u64::MAX, 1, &[], &[], &[]), Err(Contradiction), "past the last seq");
        assert_eq!(delta(1, 1, &[1], &[], &[]), Err(Contradiction), "offset beyond its dots");
        assert_eq!(delta(1, 2, &[1, 0], &[], &[]), Err(Contradiction), "offsets out of order");
        assert_eq!(delta(5, 1, &[], &[dot(1, 5)], &[]), Err(Contradiction), "depends on itself");
        assert_eq!(delta(5, 1, &[], &[dot(2, 1), dot(2, 2)], &[]), Err(Contradiction), "deps not a frontier");
        assert_eq!(delta(5, 1, &[], &[], &[dot(1, 5)]), Err(Contradiction), "kills itself");
        assert_eq!(delta(1, DELTA_DOTS + 1, &[], &[], &[]), Err(TooLarge));
        let mut kills = DotRuns::default();
        kills.insert_runs(ReplicaId::from_u128(2), &Runs::from_range(0, 3));
        let deps = Deps::Dots(BoundedVec::default());
        let zero = Delta::new(dot(1, 1), 1, Timestamp(0), deps, Vec::new(), kills);
        assert_eq!(zero, Err(Contradiction), "kills seq 0");
    }
}
