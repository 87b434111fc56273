//! The stored form of a row, read in place and written by hand.
//!
//! It is postcard's form of a list of entries, byte for byte (see [`Entry`] and docs/format.md). Rows are read and written more
//! often than anything else, and serde is ten times as slow as this code.

use alloc::vec::Vec;

use crate::codec::number;
use crate::error::CodecError;
use crate::id::{ContentHash, Dot, ReplicaId, cut};
use crate::limits::PAYLOAD_BYTES;
use crate::row::Entry;

/// One entry, borrowed from a stored row.
#[derive(Clone, Copy, Debug)]
pub(crate) struct StoredEntry<'a> {
    pub(crate) dot: Dot,
    pub(crate) timestamp: u64,
    pub(crate) payload: &'a [u8],
    pub(crate) hash: ContentHash,
}

impl<'a> StoredEntry<'a> {
    #[cfg_attr(not(target_family = "wasm"), inline)]
    pub(crate) fn take(rest: &mut &'a [u8]) -> Result<Self, CodecError> {
        let dot = Dot::new(ReplicaId::from_bytes(take_array(rest)?), number::take(rest)?);
        let (timestamp, payload) = (u64::from_le_bytes(take_array(rest)?), take_sized(rest)?);
        if payload.len() > PAYLOAD_BYTES {
            return Err(CodecError::Malformed);
        }
        Ok(Self { dot, timestamp, payload, hash: ContentHash(take_array(rest)?) })
    }

    pub(crate) fn write(&self, out: &mut Vec<u8>) {
        out.extend_from_slice(self.dot.replica.as_bytes());
        number::push(out, self.dot.seq);
        out.extend_from_slice(&self.timestamp.to_le_bytes());
        number::push_sized(out, self.payload);
        out.extend_from_slice(&self.hash.0);
    }
}

/// The entries of a stored row. The iterator ends after the first error. Trailing bytes are an error.
#[derive(Clone, Debug)]
pub(crate) struct StoredEntries<'a> {
    left: u64,
    rest: &'a [u8],
}

impl<'a> StoredEntries<'a> {
    pub(crate) fn of(bytes: &'a [u8]) -> Result<Self, CodecError> {
        let mut rest = bytes;
        let left = number::take(&mut rest)?;
        if left == 0 && !rest.is_empty() {
            return Err(CodecError::NotCanonical);
        }
        Ok(Self { left, rest })
    }

    /// The number of remaining entries, capped at what the remaining bytes can hold.
    pub(crate) fn room(&self) -> usize {
        usize::try_from(self.left).unwrap_or(usize::MAX).min(self.rest.len() / LEAST_BYTES)
    }

    fn take(&mut self) -> Result<StoredEntry<'a>, CodecError> {
        let entry = StoredEntry::take(&mut self.rest)?;
        self.left -= 1;
        if self.left == 0 && !self.rest.is_empty() {
            return Err(CodecError::NotCanonical);
        }
        Ok(entry)
    }
}

/// A replica id, a seq, a time, no payload, and a hash.
const LEAST_BYTES: usize = 16 + 1 + 8 + 1 + 16;

impl<'a> Iterator for StoredEntries<'a> {
    type Item = Result<StoredEntry<'a>, CodecError>;

    fn next(&mut self) -> Option<Self::Item> {
        if self.left == 0 {
            return None;
        }
        let entry = self.take();
        if entry.is_err() {
            self.left = 0;
        }
        Some(entry)
    }
}

/// Writes a row: its live entries, in dot order.
pub(crate) fn write_row(entries: &[Entry], out: &mut Vec<u8>) {
    write_entries(entries.iter().map(Entry::stored), out);
}

pub(crate) fn write_entries<'a>(entries: impl Iterator<Item = StoredEntry<'a>> + Clone, out: &mut Vec<u8>) {
    number::push(out, entries.clone().count() as u64);
    entries.for_each(|entry| entry.write(out));
}

/// The capacity to reserve for a row of these entries.
#[inline]
pub(crate) fn row_bytes(entries: &[Entry]) -> usize {
    entries.iter().map(|entry| entry.payload.len() + 56).sum::<usize>() + 2
}

#[inline]
pub(crate) fn take<'a>(rest: &mut &'a [u8], length: usize) -> Result<&'a [u8], CodecError> {
    let (taken, tail) = rest.split_at_checked(length).ok_or(CodecError::Malformed)?;
    *rest = tail;
    Ok(taken)
}

/// Takes a length, and that many bytes.
#[inline]
pub(crate) fn take_sized<'a>(rest: &mut &'a [u8]) -> Result<&'a [u8], CodecError> {
    let length = number::take_length(rest)?;
    take(rest, length)
}

#[inline]
pub(crate) fn take_array<const N: usize>(rest: &mut &[u8]) -> Result<[u8; N], CodecError> {
    take(rest, N).map(cut)
}

#[cfg(test)]
mod tests {
    use rejoin_testkit::properties;

    use super::*;
    use crate::clock::Timestamp;
    use crate::codec;
    use crate::row::{Kind, Object, Payload};

    fn row(entries: Vec<(u8, u64, u64, Vec<u8>)>) -> Vec<Entry> {
        let key = Object::new(Kind::OR_SET, "a").unwrap().row(b"x").unwrap();
        let entry = |(replica, seq, time, payload): (u8, u64, u64, Vec<u8>)| {
            let dot = Dot::new(ReplicaId::from_u128(u128::from(replica) << 100), seq);
            Entry::new(&key, dot, Timestamp(time), Payload::new(payload).unwrap())
        };
        entries.into_iter().map(entry).collect()
    }

    properties! {
        fn a_row_matches_its_postcard_encoding(entries: Vec<(u8, u64, u64, Vec<u8>)>) -> bool {
            let row = row(entries);
            let mut bytes = Vec::new();
            write_row(&row, &mut bytes);
            let read: Vec<_> = StoredEntries::of(&bytes).unwrap().map(Result::unwrap).collect();
            let same = read.iter().zip(&row).all(|(read, entry)| {
                read.dot == entry.dot
                    && read.timestamp == entry.timestamp().0
                    && *read.payload == *entry.payload
                    && read.hash == entry.hash
            });
            same && read.len() == row.len() && bytes == codec::encode(&row)
        }

        /// After any damage to the bytes, both decoders accept them or both refuse them.
        fn the_decoder_refuses_the_same_bytes_as_postcard(
            entries: Vec<(u8, u64, u64, Vec<u8>)>, at: usize, byte: u8, cut: bool
        ) -> bool {
            let mut bytes = codec::encode(&row(entries));
            let at = at % bytes.len();
            bytes[at] ^= byte;
            if cut {
                bytes.truncate(at);
            }
            let whole = StoredEntries::of(&bytes).and_then(|entries| {
                entries.map(|entry| entry.map(|entry| entry.dot)).collect::<Result<Vec<_>, _>>()
            });
            let postcard = codec::decode::<Vec<Entry>>(&bytes);
            postcard.ok().map(|row| row.iter().map(|entry| entry.dot).collect()) == whole.ok()
        }
    }
}
