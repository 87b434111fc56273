//! The rows of a [`MemoryStore`](super::MemoryStore), by number.
//!
//! A row that a logged delta wrote is read from the bytes of that delta, so its key and payload are in memory once. It
//! gets a copy when the delta leaves the log. Other rows have one allocation each:
//!
//! | bytes | meaning |
//! |---|---|
//! | varint, n | the key |
//! | varint | for each entry: the number of its replica |
//! | varint, 8, varint, n | its seq, timestamp and payload |
//! | 16 | its content hash, unless the record has it |

use alloc::boxed::Box;
use alloc::collections::BTreeMap;
use alloc::sync::Arc;
use alloc::vec::Vec;

use crate::codec::number;
use crate::gather::prefetch;
use crate::id::{ContentHash, Dot, ReplicaId};
use crate::row::stored::{StoredEntry, take_array, take_sized};
use crate::row::{DeltaStart, take_put};
use crate::store::memory::shelves::Shelves;

const CACHE_LINE: usize = 64;
const INTACT: &str = "a record is as this module wrote it";
/// The hash of a record whose entries carry their own hashes.
const INSIDE: ContentHash = ContentHash([0; 16]);

#[derive(Clone)]
pub(super) struct Record {
    /// The content hash of the only entry, or [`INSIDE`]. The hash tree reads it without touching the body.
    hash: ContentHash,
    body: Body,
}

/// The record of a removed row.
impl Default for Record {
    fn default() -> Self {
        Self { hash: INSIDE, body: Body::Own(Box::default()) }
    }
}

#[derive(Clone)]
enum Body {
    Own(Box<[u8]>),
    /// The put at a position in a shared delta.
    Shared {
        delta: u32,
        at: u32,
    },
}

/// A value of the log that rows are read from.
#[derive(Clone)]
struct SharedDelta {
    value: Arc<[u8]>,
    start: DeltaStart,
    /// The records that referred to it. Some were replaced or removed since.
    records: Vec<u32>,
}

/// See the module page.
#[derive(Clone, Default)]
pub(super) struct Records {
    shelves: Shelves<Record>,
    deltas: Vec<Option<SharedDelta>>,
    free_deltas: Vec<u32>,
    /// Replicas are few, and are never removed.
    replicas: Vec<ReplicaId>,
    replica_numbers: BTreeMap<ReplicaId, u32>,
    scratch: Vec<u8>,
}

fn next_number(count: usize) -> u32 {
    u32::try_from(count).expect("fewer than 2^32 rows fit in memory")
}

impl Records {
    #[inline]
    pub(super) fn get(&self, number: u32) -> &Record {
        self.shelves.get(number)
    }

    #[inline]
    pub(super) fn add(&mut self, record: Record) -> u32 {
        self.shelves.add(record)
    }

    pub(super) fn replace(&mut self, number: u32, record: Record) -> Record {
        core::mem::replace(self.shelves.get_mut(number).expect(INTACT), record)
    }

    pub(super) fn remove(&mut self, number: u32) -> Record {
        self.shelves.remove(number)
    }

    #[inline]
    pub(super) fn key<'a>(&'a self, record: &'a Record) -> &'a [u8] {
        let mut rest = match &record.body {
            Body::Own(bytes) => &**bytes,
            Body::Shared { delta, at } => {
                let mut put = &self.delta(*delta).value[*at as usize..];
                number::take(&mut put).expect(INTACT);
                put
            }
        };
        take_sized(&mut rest).expect(INTACT)
    }

    /// Loads these records and the start of their rows into the processor's cache.
    pub(super) fn prefetch(&self, numbers: &[u32]) {
        prefetch(numbers, |number| self.get(*number).hash.0[0].into());
        let rows = numbers.iter().map(|number| match &self.get(*number).body {
            Body::Own(bytes) => &**bytes,
            Body::Shared { delta, at } => &self.delta(*delta).value[*at as usize..],
        });
        prefetch(&rows.collect::<Vec<_>>(), |row| (row[0] ^ row[CACHE_LINE.min(row.len() - 1)]).into());
    }

    pub(super) fn entries<'a>(&'a self, record: &'a Record) -> impl Iterator<Item = StoredEntry<'a>> + Clone {
        let (mut shared, mut rest) = (None, &[][..]);
        match &record.body {
            Body::Own(bytes) => {
                rest = bytes;
                take_sized(&mut rest).expect(INTACT);
            }
            Body::Shared { delta, at } => {
                let SharedDelta { value, start, .. } = self.delta(*delta);
                let (offset, _, payload) = take_put(&mut &value[*at as usize..]).expect(INTACT);
                let (dot, timestamp) = (start.dot(offset), start.timestamp.0);
                shared = Some(StoredEntry { dot, timestamp, payload, hash: record.hash });
            }
        }
        core::iter::from_fn(move || match rest {
            [] => shared.take(),
            _ => Some(self.take_entry(&mut rest, record.hash).expect(INTACT)),
        })
    }

    fn take_entry<'a>(&self, rest: &mut &'a [u8], hash: ContentHash) -> Option<StoredEntry<'a>> {
        let replica = self.replicas[number::take_length(rest).ok()?];
        let dot = Dot::new(replica, number::take(rest).ok()?);
        let (timestamp, payload) = (u64::from_le_bytes(take_array(rest).ok()?), take_sized(rest).ok()?);
        let hash = if hash == INSIDE { ContentHash(take_array(rest).ok()?) } else { hash };
        Some(StoredEntry { dot, timestamp, payload, hash })
    }

    /// The content hash of an entry that the record is known to hold.
    #[inline]
    pub(super) fn hash(&self, record: &Record, dot: &Dot) -> ContentHash {
        if record.hash == INSIDE { self.find_hash(record, dot).expect(INTACT) } else { record.hash }
    }

    pub(super) fn find_hash(&self, record: &Record, dot: &Dot) -> Option<ContentHash> {
        self.entries(record).find(|entry| entry.dot == *dot).map(|entry| entry.hash)
    }

    /// Makes a record with its own copy of a row, which has at least one entry.
    pub(super) fn pack(&mut self, key: &[u8], entries: &[StoredEntry<'_>]) -> Record {
        let hash = if let [only] = entries { only.hash } else { INSIDE };
        let bytes = &mut self.scratch;
        bytes.clear();
        number::push_sized(bytes, key);
        for entry in entries {
            let replica = *self.replica_numbers.entry(entry.dot.replica).or_insert_with(|| {
                self.replicas.push(entry.dot.replica);
                next_number(self.replicas.len() - 1)
            });
            number::push(bytes, replica.into());
            number::push(bytes, entry.dot.seq);
            bytes.extend_from_slice(&entry.timestamp.to_le_bytes());
            number::push_sized(bytes, entry.payload);
            if hash == INSIDE {
                bytes.extend_from_slice(&entry.hash.0);
            }
        }
        Record { hash, body: Body::Own(bytes.as_slice().into()) }
    }

    /// Registers a value of the log, so that records can refer to it.
    pub(super) fn share(&mut self, value: Arc<[u8]>, start: DeltaStart, puts: usize) -> u32 {
        let number = self.free_deltas.pop().unwrap_or_else(|| {
            self.deltas.push(None);
            next_number(self.deltas.len() - 1)
        });
        self.deltas[number as usize] = Some(SharedDelta { value, start, records: Vec::with_capacity(puts) });
        number
    }

    /// Makes a record for the put at a position in a shared delta. Pass its number to [`Records::note_use`].
    pub(super) fn refer(delta: u32, at: u32, hash: ContentHash) -> Option<Record> {
        (hash != INSIDE).then_some(Record { hash, body: Body::Shared { delta, at } })
    }

    #[inline]
    pub(super) fn note_use(&mut self, number: u32) {
        if let Body::Shared { delta, .. } = self.get(number).body {
            self.deltas[delta as usize].as_mut().expect(INTACT).records.push(number);
        }
    }

    /// Copies the rows that still refer to a delta, and drops it.
    pub(super) fn unshare(&mut self, number: u32) {
        let SharedDelta { value, start, records } = self.deltas[number as usize].take().expect(INTACT);
        self.free_deltas.push(number);
        for record in records {
            if let Some(&mut Record { hash, body: Body::Shared { delta, at } }) = self.shelves.get_mut(record)
                && delta == number
            {
                let (offset, key, payload) = take_put(&mut &value[at as usize..]).expect(INTACT);
                let entry =
                    StoredEntry { dot: start.dot(offset), timestamp: start.timestamp.0, payload, hash };
                let copy = self.pack(key, &[entry]);
                self.replace(record, copy);
            }
        }
    }

    #[inline]
    fn delta(&self, number: u32) -> &SharedDelta {
        self.deltas[number as usize].as_ref().expect(INTACT)
    }
}
