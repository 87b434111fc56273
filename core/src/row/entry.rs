//! Entries: one write of one row, identified by its dot and checked by its hash.

use alloc::sync::Arc;
use alloc::vec::Vec;
use core::cmp::Reverse;
use core::fmt;
use core::ops::Deref;

use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::clock::Timestamp;
use crate::codec::BoundedBytes;
use crate::error::CodecError;
use crate::id::{ContentHash, Dot, cut, domain, hash};
use crate::limits::PAYLOAD_BYTES;
use crate::row::stored::{self, StoredEntries, StoredEntry};
use crate::row::{Bytes, RowKey};

/// What a row holds: bytes that only its view understands. Cheap to clone.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub struct Payload(Bytes);

impl Payload {
    /// A payload of these bytes; `None` beyond [`PAYLOAD_BYTES`].
    pub fn new(bytes: impl Into<Arc<[u8]>>) -> Option<Self> {
        let bytes = bytes.into();
        (bytes.len() <= PAYLOAD_BYTES).then_some(Self(Bytes::Shared(bytes)))
    }

    /// Like [`Payload::new`], and does not allocate for a short payload.
    #[inline]
    pub fn from_slice(bytes: &[u8]) -> Option<Self> {
        (bytes.len() <= PAYLOAD_BYTES).then(|| Self(bytes.into()))
    }

    #[inline]
    pub(crate) fn join(parts: &[&[u8]]) -> Option<Self> {
        let mut payload = Self::default();
        payload.assign(parts).map(|()| payload)
    }

    /// Concatenates the parts in place: see [`Bytes::assign`]. `None` beyond [`PAYLOAD_BYTES`].
    #[inline]
    pub(crate) fn assign(&mut self, parts: &[&[u8]]) -> Option<()> {
        (parts.iter().map(|part| part.len()).sum::<usize>() <= PAYLOAD_BYTES).then(|| self.0.assign(parts))
    }

    /// Encodes up to four varints in place.
    #[inline]
    pub(crate) fn assign_numbers<const N: usize>(&mut self, numbers: [u64; N]) {
        self.0.assign_numbers(numbers);
    }
}

impl Deref for Payload {
    type Target = [u8];

    #[inline]
    fn deref(&self) -> &[u8] {
        &self.0
    }
}

impl fmt::Debug for Payload {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} bytes", self.0.len())
    }
}

impl Serialize for Payload {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_bytes(&self.0)
    }
}

impl<'de> Deserialize<'de> for Payload {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        BoundedBytes::<PAYLOAD_BYTES>::deserialize(deserializer).map(|bytes| Self((*bytes).into()))
    }
}

/// One live write of a row.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Entry {
    /// The id of the write.
    pub dot: Dot,
    /// The time by the writer's hybrid clock. It orders concurrent entries of a row.
    #[serde(with = "postcard::fixint::le")]
    timestamp: u64,
    /// The content.
    pub payload: Payload,
    /// The hash of the row key and all fields above. The hash tree is built from these.
    pub hash: ContentHash,
}

impl Entry {
    /// The entry that `dot` wrote into row `key`.
    pub fn new(key: &RowKey, dot: Dot, timestamp: Timestamp, payload: Payload) -> Self {
        let hash = content_hash(key, &dot, timestamp, &payload);
        Self::hashed(dot, timestamp, payload, hash)
    }

    /// An entry whose hash is zero until [`Entry::compute_hash`].
    #[inline]
    pub(crate) const fn unhashed(dot: Dot, timestamp: Timestamp, payload: Payload) -> Self {
        Self::hashed(dot, timestamp, payload, ContentHash([0; 16]))
    }

    /// An entry with its hash from [`content_hashes`].
    #[inline]
    pub(crate) const fn hashed(dot: Dot, timestamp: Timestamp, payload: Payload, hash: ContentHash) -> Self {
        Self { dot, timestamp: timestamp.0, payload, hash }
    }

    pub(crate) fn compute_hash(&mut self, key: &RowKey) {
        self.hash = content_hash(key, &self.dot, self.timestamp(), &self.payload);
    }

    #[inline]
    pub(crate) fn stored(&self) -> StoredEntry<'_> {
        StoredEntry { dot: self.dot, timestamp: self.timestamp, payload: &self.payload, hash: self.hash }
    }

    /// When it was written, by the writer's hybrid clock.
    pub const fn timestamp(&self) -> Timestamp {
        Timestamp(self.timestamp)
    }

    /// The order that decides among concurrent entries of one row: the largest wins.
    pub const fn rank(&self) -> (Timestamp, Dot) {
        (self.timestamp(), self.dot)
    }

    /// The entries of a row by [rank](Self::rank), the winner first.
    pub(crate) fn newest_first(entries: &[Self]) -> Vec<&Self> {
        let mut sorted: Vec<&Self> = entries.iter().collect();
        sorted.sort_unstable_by_key(|entry| Reverse(entry.rank()));
        sorted
    }

    /// Whether the entry matches its hash, as an entry of row `key`. False for damaged storage.
    pub fn is_intact(&self, key: &RowKey) -> bool {
        self.hash == content_hash(key, &self.dot, self.timestamp(), &self.payload)
    }

    /// The stored form of a row: its live entries, in dot order.
    pub(crate) fn encode_row(entries: &[Self]) -> Vec<u8> {
        let mut bytes = Vec::with_capacity(stored::row_bytes(entries));
        stored::write_row(entries, &mut bytes);
        bytes
    }

    /// Reads back a stored row and checks every entry against its hash.
    pub(crate) fn decode_row(key: &RowKey, bytes: &[u8]) -> Result<Vec<Self>, CodecError> {
        let read = StoredEntries::of(bytes)?;
        let mut entries = Vec::with_capacity(read.room());
        for entry in read {
            entries.push(Self::checked(key, entry?)?);
        }
        Ok(entries)
    }

    /// Copies a stored entry of a row, if it matches its hash.
    pub(crate) fn checked(key: &RowKey, stored: StoredEntry<'_>) -> Result<Self, CodecError> {
        let StoredEntry { dot, timestamp, payload, hash } = stored;
        let entry = Self { dot, timestamp, payload: Payload(payload.into()), hash };
        if entry.is_intact(key) { Ok(entry) } else { Err(CodecError::Malformed) }
    }

    /// Whether each entry matches its hash. It is faster than checking each one.
    pub(crate) fn are_intact(entries: &[(RowKey, Self)]) -> bool {
        Self::hashes(entries).iter().eq(entries.iter().map(|(_, entry)| &entry.hash))
    }

    /// Like [`Entry::compute_hash`] for each entry, and faster.
    pub(crate) fn compute_hashes(entries: &mut [(RowKey, Self)]) {
        Self::hashes(entries).into_iter().zip(entries).for_each(|(hash, (_, entry))| entry.hash = hash);
    }

    fn hashes(entries: &[(RowKey, Self)]) -> Vec<ContentHash> {
        content_hashes(
            entries.iter().map(|(key, entry)| (key, entry.dot, entry.timestamp(), &*entry.payload)),
        )
    }
}

fn content_hash(key: &RowKey, dot: &Dot, timestamp: Timestamp, payload: &[u8]) -> ContentHash {
    ContentHash(cut(&hash(domain::CONTENT, &[&fixed_part(key, dot, timestamp), key.as_bytes(), payload])))
}

/// The hashes of many entries, each given by its row, dot, time and payload. It is faster than hashing each one.
pub(crate) fn content_hashes<'a>(
    mut entries: impl ExactSizeIterator<Item = (&'a RowKey, Dot, Timestamp, &'a [u8])>,
) -> Vec<ContentHash> {
    #[cfg(all(target_arch = "x86_64", target_feature = "sse2"))]
    if let Some(hashes) = crate::lanes::hash_all(entries.len(), &mut |bytes| {
        let (key, dot, time, payload) = entries.next().expect("it is asked once for each entry");
        crate::id::write_domain(domain::CONTENT, bytes);
        bytes.extend_from_slice(&fixed_part(key, &dot, time));
        bytes.extend_from_slice(key.as_bytes());
        bytes.extend_from_slice(payload);
    }) {
        return hashes.into_iter().map(ContentHash).collect();
    }
    entries.by_ref().map(|(key, dot, time, payload)| content_hash(key, &dot, time, payload)).collect()
}

#[inline]
fn fixed_part(key: &RowKey, dot: &Dot, timestamp: Timestamp) -> [u8; 40] {
    let mut fixed = [0; 40];
    fixed[..24].copy_from_slice(&dot.to_bytes());
    fixed[24..32].copy_from_slice(&timestamp.0.to_le_bytes());
    fixed[32..].copy_from_slice(&(key.as_bytes().len() as u64).to_le_bytes());
    fixed
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::id::ReplicaId;
    use crate::row::{Kind, Object};

    #[test]
    fn a_stored_row_is_checked_against_its_hashes() {
        let key = Object::new(Kind::OR_SET, "a").unwrap().row(b"x").unwrap();
        let other = Object::new(Kind::OR_SET, "a").unwrap().row(b"y").unwrap();
        let payload = Payload::new(&b"hello"[..]).unwrap();
        let entry = Entry::new(&key, Dot::new(ReplicaId::from_u128(7), 3), Timestamp(9), payload);
        let bytes = Entry::encode_row(core::slice::from_ref(&entry));
        assert_eq!(Entry::decode_row(&key, &bytes).unwrap(), [entry]);
        assert!(Entry::decode_row(&other, &bytes).is_err(), "an entry belongs to one row");
        for bit in 0..bytes.len() * 8 {
            let mut damaged = bytes.clone();
            damaged[bit / 8] ^= 1 << (bit % 8);
            assert!(Entry::decode_row(&key, &damaged).is_err(), "bit {bit} flipped unnoticed");
        }
    }

    #[test]
    fn many_entries_get_the_hashes_that_each_gets_alone() {
        let object = Object::new(Kind::LWW_MAP, "m").unwrap();
        let rows: Vec<_> =
            (0..100).map(|at| (object.row(&[at; 9]).unwrap(), alloc::vec![at; at.into()])).collect();
        let entries = rows.iter().map(|(key, payload)| {
            (key, Dot::new(ReplicaId::from_u128(7), payload.len() as u64), Timestamp(9), payload.as_slice())
        });
        let alone = entries.clone().map(|(key, dot, time, payload)| content_hash(key, &dot, time, payload));
        assert!(alone.eq(content_hashes(entries)));
    }
}
