//! The delta of a standalone value, and its encoding. A whole value is saved as the delta since the empty vector.
//!
//! The bytes are a body and a checksum: the first 8 bytes of hash("rejoin/1/value", body). Without the checksum, a flipped bit
//! would spread to all replicas by merging. The body is postcard:
//!
//! | field | |
//! |---|---|
//! | object | the object prefix of all row keys; empty if it is longer than 64 bytes or there are several objects |
//! | replicas | by rising id, each with the fields below |
//! | replica id | 16 bytes |
//! | since, seen | its seq in the receiver's vector, and in the sender's |
//! | live | sets of runs: its live dots up to `since` |
//! | own | 1 if all its row keys end with its id, as in counters; it is left out then |
//! | entries | its live entries beyond `since`: seqs skipped since the previous entry; timestamp, as zigzag difference to the previous one in the body; the rest of the row key; payload |
//!
//! Entry hashes are recomputed when decoding. A counter with many writers takes 32 bytes a row in this format, and 109 as plain
//! entries.

use alloc::vec::Vec;
use core::mem::size_of;

use serde::{Deserialize, Deserializer, Serialize, Serializer, de};

use crate::clock::{Timestamp, VersionVector};
use crate::codec::number::{apart, difference};
use crate::codec::{self, BoundedBytes};
use crate::id::{Dot, ReplicaId, cut, domain, hash};
use crate::limits::{CHUNK_RUNS, KEY_BYTES, SEQS};
use crate::row::{DotRuns, Entry, Payload, RowKey, Runs};

/// The part of a state that a replica with the vector `since` lacks: the entries that it has not seen, and which of its seen dots
/// are still live.
///
/// The decoded form may be a hundred times as large as the bytes. Check the length of untrusted input before decoding it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RowsDelta {
    pub(super) since: VersionVector,
    pub(super) vv: VersionVector,
    pub(super) live: DotRuns,
    /// By row key and dot.
    pub(super) entries: Vec<(RowKey, Entry)>,
}

impl RowsDelta {
    /// The newest timestamp among the entries that it carries.
    pub fn timestamp(&self) -> Timestamp {
        self.entries.iter().map(|(_, entry)| entry.timestamp()).max().unwrap_or_default()
    }
}

/// The longest shared prefix. A longer one is repeated in each entry, so that a few bytes cannot expand to many.
const OBJECT_BYTES: usize = 64;
const SUM_BYTES: usize = 8;
const ID_BYTES: usize = size_of::<ReplicaId>();

/// See the module page.
#[derive(Serialize, Deserialize)]
struct Body {
    object: BoundedBytes<OBJECT_BYTES>,
    replicas: Vec<Part>,
}

#[derive(Serialize, Deserialize)]
struct Part {
    replica: ReplicaId,
    since: u64,
    seen: u64,
    live: Vec<Runs>,
    own: bool,
    entries: Vec<Written>,
}

#[derive(Serialize, Deserialize)]
struct Written {
    gap: u64,
    later: u64,
    key: BoundedBytes<KEY_BYTES>,
    payload: Payload,
}

impl Serialize for RowsDelta {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut bytes = codec::encode(&Body::of(self));
        let sum = sum(&bytes);
        bytes.extend_from_slice(&sum);
        serializer.serialize_bytes(&bytes)
    }
}

impl<'de> Deserialize<'de> for RowsDelta {
    /// Refuses inconsistent input. For example, a dot in two rows would survive its kill in one of them.
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        // A state in memory may have any size, and so may its bytes.
        let bytes = BoundedBytes::<{ usize::MAX >> 1 }>::deserialize(deserializer)?;
        let whole = bytes.split_last_chunk().filter(|(body, end)| sum(body) == **end);
        let (body, _) = whole.ok_or_else(|| de::Error::custom("the bytes of the value are damaged"))?;
        let body: Body = codec::decode(body).map_err(de::Error::custom)?;
        body.read().ok_or_else(|| de::Error::custom("the value contradicts itself"))
    }
}

fn sum(body: &[u8]) -> [u8; SUM_BYTES] {
    cut(&hash(domain::VALUE, &[body]))
}

impl Body {
    fn of(delta: &RowsDelta) -> Self {
        let object = shared_object(&delta.entries);
        let mut entries: Vec<&(RowKey, Entry)> = delta.entries.iter().collect();
        entries.sort_unstable_by_key(|(_, entry)| entry.dot);
        let (mut rest, mut time) = (&entries[..], 0);
        let known = delta.vv.iter().chain(delta.since.iter()).filter(|(_, seq)| *seq > 0);
        let mut ids: Vec<ReplicaId> = known.map(|(id, _)| id).collect();
        ids.sort_unstable();
        ids.dedup();
        let part = |replica: ReplicaId| {
            let (own, others) =
                rest.split_at(rest.partition_point(|(_, entry)| entry.dot.replica <= replica));
            rest = others;
            let since = delta.since.seq(&replica);
            Part {
                replica,
                since,
                seen: delta.vv.seq(&replica),
                live: delta.live.runs(&replica).map(|runs| in_chunks(runs, since)).unwrap_or_default(),
                own: !own.is_empty() && own.iter().all(|(key, _)| is_own(key, object.len(), &replica)),
                entries: Vec::new(),
            }
            .with(own, object.len(), &mut time)
        };
        let replicas = ids.into_iter().map(part).collect();
        Self { object: BoundedBytes::new(object.to_vec()).expect("the length was checked"), replicas }
    }

    fn read(self) -> Option<RowsDelta> {
        let (mut since, mut vv) = (VersionVector::new(), VersionVector::new());
        let (mut live, mut entries, mut time) = (DotRuns::default(), Vec::new(), 0);
        if !self.replicas.windows(2).all(|pair| pair[0].replica < pair[1].replica) {
            return None;
        }
        for part in self.replicas {
            // A replica that accepted this seq for its own id could never write again.
            if part.seen >= SEQS {
                return None;
            }
            since.observe(part.replica, part.since);
            vv.observe(part.replica, part.seen);
            let mut before = 0;
            for runs in &part.live {
                let (first, last) = runs.first().zip(runs.last())?;
                // Sets that do not ascend would be slow to join.
                if first <= before || last > part.since.min(part.seen) {
                    return None;
                }
                before = last;
                live.insert_runs(part.replica, runs);
            }
            part.read(&self.object, &mut time, |key, entry| {
                live.insert(entry.dot);
                entries.push((key, entry));
            })?;
        }
        entries.sort_unstable_by(|(key, entry), (other, than)| (key, entry.dot).cmp(&(other, than.dot)));
        Some(RowsDelta { since, vv, live, entries })
    }
}

impl Part {
    fn with(mut self, entries: &[&(RowKey, Entry)], object: usize, time: &mut u64) -> Self {
        // A peer may claim the largest possible seq.
        let mut next = self.since.saturating_add(1);
        let left_out = if self.own { ID_BYTES } else { 0 };
        self.entries.reserve_exact(entries.len());
        for (key, entry) in entries {
            let key = key.as_bytes();
            let now = entry.timestamp().0;
            self.entries.push(Written {
                gap: entry.dot.seq - next,
                later: difference(*time, now),
                key: BoundedBytes::new(key[object..key.len() - left_out].to_vec()).expect("part of a key"),
                payload: entry.payload.clone(),
            });
            (next, *time) = (entry.dot.seq + 1, now);
        }
        self
    }

    fn read(self, object: &[u8], time: &mut u64, mut each: impl FnMut(RowKey, Entry)) -> Option<()> {
        let mut next = self.since.saturating_add(1);
        let end: &[u8] = if self.own { self.replica.as_bytes() } else { &[] };
        for Written { gap, later, key, payload } in self.entries {
            let seq = next.checked_add(gap).filter(|seq| *seq <= self.seen)?;
            next = seq.checked_add(1)?;
            *time = apart(*time, later);
            let key = RowKey::from_bytes(&[object, &key, end].concat()).ok()?;
            let entry = Entry::new(&key, Dot::new(self.replica, seq), Timestamp(*time), payload);
            each(key, entry);
        }
        Some(())
    }
}

/// The object prefix that all keys share, or an empty one.
fn shared_object(entries: &[(RowKey, Entry)]) -> &[u8] {
    let first = entries.first().map(|(key, _)| key.object_bytes()).unwrap_or_default();
    let is_shared =
        first.len() <= OBJECT_BYTES && entries.iter().all(|(key, _)| key.as_bytes().starts_with(first));
    if is_shared { first } else { &[] }
}

fn is_own(key: &RowKey, object: usize, replica: &ReplicaId) -> bool {
    key.as_bytes()[object..].ends_with(replica.as_bytes())
}

/// The runs up to a seq, in chunks. Decoding limits a [`Runs`] to the size of a frame, and a state may have more runs.
fn in_chunks(runs: &Runs, upto: u64) -> Vec<Runs> {
    let below: Vec<_> = runs.iter().take_while(|(first, _)| *first <= upto).collect();
    let chunk = |some: &[(u64, u64)]| {
        let mut chunk = Runs::default();
        some.iter().for_each(|(first, last)| chunk.insert_range(*first, (*last).min(upto)));
        chunk
    };
    below.chunks(CHUNK_RUNS).map(chunk).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::codec::{decode, encode};
    use crate::row::{Kind, Object, Rows};

    const A: ReplicaId = ReplicaId::from_u128(1);

    fn object() -> Object {
        Object::new(Kind::OR_SET, "s").unwrap()
    }

    fn written(gap: u64, element: &[u8]) -> Written {
        let key = BoundedBytes::new(element.to_vec()).unwrap();
        Written { gap, later: 2, key, payload: Payload::default() }
    }

    fn part(since: u64, seen: u64, live: &[(u64, u64)], entries: Vec<Written>) -> Part {
        let live = live.iter().map(|(first, last)| Runs::from_range(*first, *last)).collect();
        Part { replica: A, since, seen, live, own: false, entries }
    }

    fn sealed(replicas: Vec<Part>) -> Vec<u8> {
        let object = BoundedBytes::new(object().prefix().to_vec()).unwrap();
        let mut bytes = encode(&Body { object, replicas });
        let sum = sum(&bytes);
        bytes.extend_from_slice(&sum);
        encode(&BoundedBytes::<1000>::new(bytes).unwrap())
    }

    #[test]
    fn a_valid_body_decodes_as_a_delta() {
        let bytes = sealed(alloc::vec![part(1, 3, &[(1, 1)], alloc::vec![written(1, b"x")])]);
        let delta: RowsDelta = decode(&bytes).unwrap();
        let mut rows = Rows::new();
        rows.write(A, Timestamp(1), object().row(b"a").unwrap(), Some(Payload::default()));
        rows.merge_delta(&delta).unwrap();
        rows.check();
        let keys: Vec<_> = rows.iter().map(|(key, _)| key.element().to_vec()).collect();
        assert_eq!(keys, [b"a", b"x"]);
        assert!(decode::<Rows>(&bytes).is_err(), "a state is a delta since the empty vector");
        assert_eq!(decode::<Rows>(&encode(&rows)), Ok(rows));
    }

    #[test]
    fn an_inconsistent_body_is_refused_as_delta_and_as_state() {
        let twice = || part(0, 1, &[], alloc::vec![written(0, b"x")]);
        for (what, replicas) in [
            (
                "an entry that the vector does not cover",
                alloc::vec![part(0, 1, &[], alloc::vec![written(1, b"x")])],
            ),
            ("a dot past the last", alloc::vec![part(0, 9, &[], alloc::vec![written(u64::MAX, b"x")])]),
            ("a replica twice, and so a dot in two rows", alloc::vec![twice(), twice()]),
            ("a live dot without its entry", alloc::vec![part(0, 2, &[(1, 1)], Vec::new())]),
            ("a live dot that was not seen", alloc::vec![part(2, 1, &[(2, 2)], Vec::new())]),
            (
                "an id at the end of all keys that is not left out",
                alloc::vec![part(0, 1, &[], alloc::vec![written(0, A.as_bytes())])],
            ),
            ("more seen than can be written", alloc::vec![part(0, SEQS, &[], Vec::new())]),
            ("a dot before the first", alloc::vec![part(1, 1, &[(0, 0)], Vec::new())]),
        ] {
            let bytes = sealed(replicas);
            assert!(decode::<RowsDelta>(&bytes).is_err(), "{what}, as a delta");
            assert!(decode::<Rows>(&bytes).is_err(), "{what}, as a state");
        }
    }

    /// A vector comes from a peer, which may claim anything.
    #[test]
    fn a_peer_that_claims_the_largest_seq_gets_a_valid_delta() {
        let mut rows = Rows::new();
        rows.write(A, Timestamp(1), object().row(b"a").unwrap(), Some(Payload::default()));
        for claimed in [0, u64::MAX] {
            let since: VersionVector =
                decode(&encode(&[(ReplicaId::from_u128(2), claimed)].as_slice())).unwrap();
            let delta = rows.delta_since(&since);
            let mut other = Rows::new();
            let told = other.merge_delta(&decode(&encode(&delta)).unwrap());
            assert_eq!(told, Ok(()));
            assert_eq!(other, rows);
        }
    }

    #[test]
    fn no_bit_flips_unnoticed() {
        let mut rows = Rows::new();
        rows.write(A, Timestamp(1), object().row(b"a").unwrap(), Some(Payload::new(&b"hello"[..]).unwrap()));
        let bytes = encode(&rows);
        for bit in 0..bytes.len() * 8 {
            let mut damaged = bytes.clone();
            damaged[bit / 8] ^= 1 << (bit % 8);
            assert!(decode::<Rows>(&damaged).is_err(), "bit {bit} flipped unnoticed");
        }
    }
}
