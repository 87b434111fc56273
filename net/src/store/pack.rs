//! A pack: neighbouring entries of a table in one redb value, stored under the key of its last entry.
//!
//! Each entry omits the start of its key and the start of its value that it shares with the entry before it. A pack
//! fills at most one page, unless it has only one entry. docs/format.md describes the bytes.

use rejoin_core::store::StoreError;

/// The room for a pack and its key: a page of redb, less its header and two offsets.
const ROOM: usize = 4096 - 12;

/// Returns whether a pack exceeds a page. Such a pack has only one entry.
pub(super) const fn is_large(last: &[u8], bytes: &[u8]) -> bool {
    last.len() + bytes.len() > ROOM
}

pub(super) fn malformed() -> StoreError {
    StoreError::Damaged("a pack of entries is malformed".into())
}

/// A position in a pack, and the entry there.
#[derive(Default)]
pub(super) struct Unpacker {
    /// The offset of the next entry.
    at: usize,
    pub(super) key: Vec<u8>,
    pub(super) value: Vec<u8>,
}

impl Unpacker {
    /// Moves before the first entry.
    pub(super) fn rewind(&mut self) {
        self.at = 0;
        self.key.clear();
        self.value.clear();
    }

    /// Moves to the next entry, or returns `false` after the last one. Keys must ascend and end with `last`.
    pub(super) fn advance(&mut self, last: &[u8], bytes: &[u8]) -> Result<bool, StoreError> {
        if self.at == bytes.len() {
            return if self.at > 0 && self.key == last { Ok(false) } else { Err(malformed()) };
        }
        self.read(bytes).map(|()| true).ok_or_else(malformed)
    }

    /// Moves forward to the first entry from `key` on. The key must not be above `last`.
    pub(super) fn seek(&mut self, key: &[u8], bytes: &[u8]) -> Result<(), StoreError> {
        while self.at == 0 || self.key.as_slice() < key {
            self.read(bytes).ok_or_else(malformed)?;
        }
        Ok(())
    }

    fn read(&mut self, bytes: &[u8]) -> Option<()> {
        let mut rest = bytes.get(self.at..)?;
        let (key_shared, key_rest) = (take_number(&mut rest)?, take_number(&mut rest)?);
        let (value_shared, value_rest) = (take_number(&mut rest)?, take_number(&mut rest)?);
        let (key, rest) = rest.split_at_checked(key_rest)?;
        let (value, rest) = rest.split_at_checked(value_rest)?;
        // The shared part is as long as possible, so the next byte decides the order.
        let ascends = key.first() > self.key.get(key_shared..)?.first();
        if (self.at > 0 && !ascends) || value_shared > self.value.len() {
            return None;
        }
        self.key.truncate(key_shared);
        self.key.extend_from_slice(key);
        self.value.truncate(value_shared);
        self.value.extend_from_slice(value);
        self.at = bytes.len() - rest.len();
        Some(())
    }
}

/// A finished pack.
pub(super) struct Pack {
    pub(super) last: Vec<u8>,
    pub(super) bytes: Vec<u8>,
}

/// Fills packs with entries, which must come in ascending order.
pub(super) struct Packer {
    done: Vec<Pack>,
    /// The open pack, and the key and value of its last entry.
    bytes: Vec<u8>,
    key: Vec<u8>,
    value: Vec<u8>,
    /// A pack of this many bytes takes no more entries.
    enough: usize,
}

impl Packer {
    pub(super) const fn new() -> Self {
        Self { done: Vec::new(), bytes: Vec::new(), key: Vec::new(), value: Vec::new(), enough: ROOM }
    }

    pub(super) fn push(&mut self, key: &[u8], value: &[u8]) {
        let (key_shared, value_shared) = (shared(&self.key, key), shared(&self.value, value));
        let (key_rest, value_rest) = (&key[key_shared..], &value[value_shared..]);
        let before = self.bytes.len();
        self.bytes.reserve(ROOM.saturating_sub(before));
        for number in [key_shared, key_rest.len(), value_shared, value_rest.len()] {
            put_number(&mut self.bytes, number);
        }
        let size = self.bytes.len() + key_rest.len() + value_rest.len() + key.len();
        if before > 0 && (size > ROOM || before >= self.enough) {
            self.bytes.truncate(before);
            self.close();
            return self.push(key, value);
        }
        self.bytes.extend_from_slice(key_rest);
        self.bytes.extend_from_slice(value_rest);
        self.key.truncate(key_shared);
        self.key.extend_from_slice(key_rest);
        if size >= ROOM {
            return self.close();
        }
        self.value.truncate(value_shared);
        self.value.extend_from_slice(value_rest);
    }

    fn close(&mut self) {
        if !self.bytes.is_empty() {
            let (last, bytes) = (std::mem::take(&mut self.key), std::mem::take(&mut self.bytes));
            self.done.push(Pack { last, bytes });
            self.value.clear();
        }
    }

    /// Returns the packs. All but the last are full, which suits the end of a table.
    pub(super) fn finish(mut self) -> Vec<Pack> {
        self.close();
        self.done
    }

    /// Returns the packs, with the last two equally full. Otherwise each insert into a full pack would split off a
    /// pack of one entry.
    pub(super) fn finish_evenly(self) -> Result<Vec<Pack>, StoreError> {
        let mut packs = self.finish();
        let Some(pair) = packs.last_chunk::<2>() else { return Ok(packs) };
        if pair.iter().any(|pack| is_large(&pack.last, &pack.bytes)) {
            return Ok(packs);
        }
        let mut even = Self { enough: (pair[0].bytes.len() + pair[1].bytes.len()) / 2, ..Self::new() };
        for pack in pair {
            let mut entry = Unpacker::default();
            while entry.advance(&pack.last, &pack.bytes)? {
                even.push(&entry.key, &entry.value);
                if !even.done.is_empty() {
                    even.enough = ROOM;
                }
            }
        }
        packs.truncate(packs.len() - 2);
        packs.extend(even.finish());
        Ok(packs)
    }
}

/// Returns the length of the common prefix.
fn shared(one: &[u8], other: &[u8]) -> usize {
    let words = one.as_chunks::<8>().0.iter().zip(other.as_chunks::<8>().0);
    let start = 8 * words.take_while(|(one, other)| one == other).count();
    start + one[start..].iter().zip(&other[start..]).take_while(|(one, other)| one == other).count()
}

fn put_number(bytes: &mut Vec<u8>, mut number: usize) {
    while number >= 0x80 {
        bytes.push(number.to_le_bytes()[0] | 0x80);
        number >>= 7;
    }
    bytes.push(number.to_le_bytes()[0]);
}

fn take_number(bytes: &mut &[u8]) -> Option<usize> {
    let mut number = 0;
    for shift in [0, 7, 14, 21, 28] {
        let byte = *bytes.split_off_first()?;
        number |= usize::from(byte & 0x7f) << shift;
        if byte < 0x80 {
            return Some(number);
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use rejoin_testkit::properties;

    use super::*;

    type Entries = Vec<(Vec<u8>, Vec<u8>)>;

    fn unpacked(last: &[u8], bytes: &[u8]) -> Result<Entries, StoreError> {
        let (mut entry, mut entries) = (Unpacker::default(), Vec::new());
        while entry.advance(last, bytes)? {
            entries.push((entry.key.clone(), entry.value.clone()));
        }
        Ok(entries)
    }

    #[test]
    fn the_bytes_are_as_documented() {
        let mut packer = Packer::new();
        packer.push(b"ab", b"one");
        packer.push(b"ac", b"only");
        let packs = packer.finish();
        assert_eq!(packs[0].last, b"ac");
        assert_eq!(packs[0].bytes, b"\0\x02\0\x03abone\x01\x01\x02\x02cly");
    }

    #[test]
    fn a_flipped_bit_gives_ascending_keys_or_an_error() {
        let mut packer = Packer::new();
        (0..40_u16).for_each(|n| packer.push(&(n * 50).to_be_bytes(), &vec![7; usize::from(n) * 4]));
        let Pack { last, bytes } = packer.finish().remove(0);
        for bit in 0..bytes.len() * 8 {
            let mut bytes = bytes.clone();
            bytes[bit / 8] ^= 1 << (bit % 8);
            if let Ok(entries) = unpacked(&last, &bytes) {
                assert!(entries.is_sorted_by(|one, other| one.0 < other.0), "bit {bit}");
            }
        }
        assert!((0..bytes.len()).all(|length| unpacked(&last, &bytes[..length]).is_err()));
    }

    properties! {
        fn packs_hold_their_entries_and_only_single_entries_exceed_a_page(
            given: Vec<(Vec<bool>, u8, u16)>, evenly: bool
        ) -> bool {
            let entry = |(key, byte, size): (Vec<bool>, u8, u16)| {
                let size = usize::from(size) % if byte < 30 { 6000 } else { 300 };
                (key.into_iter().map(u8::from).collect(), vec![byte % 3; size])
            };
            let entries: BTreeMap<Vec<u8>, Vec<u8>> = given.into_iter().map(entry).collect();
            let mut packer = Packer::new();
            entries.iter().for_each(|(key, value)| packer.push(key, value));
            let packs = if evenly { packer.finish_evenly().expect("sound") } else { packer.finish() };
            let found = packs.iter().flat_map(|pack| {
                let found = unpacked(&pack.last, &pack.bytes).expect("sound");
                assert!(found.len() == 1 || !is_large(&pack.last, &pack.bytes));
                found
            });
            found.eq(entries)
        }
    }
}
