//! A pack: neighbouring entries of a table in one redb value, stored under the key of its last entry.
//!
//! Each entry omits what it shares with the entry before it: the start of its key, the start of its value, and one later
//! run of its value. A pack fits into its [`Room`], unless it has only one entry. docs/format.md describes the bytes.

use rejoin_core::store::StoreError;

/// The first byte of a pack whose entries have runs. Earlier packs start with 0, and are still read.
const HAS_RUNS: u8 = 1;
/// A run starts at most this far after the shared start. That passes a dot's hash, or a row's seq.
const RUN_GAP: usize = 32;

/// The maximum size of a pack and its key, in bytes.
#[derive(Clone, Copy, Debug)]
pub(super) struct Room(usize);

impl Room {
    /// The size of `count` pages of redb, without a header and two offsets. `count` should be a power of two.
    pub(super) const fn pages(count: usize) -> Self {
        Self(count * 4096 - 12)
    }

    /// Returns whether a pack is too large. Such a pack has only one entry.
    pub(super) const fn is_exceeded(self, last: &[u8], bytes: &[u8]) -> bool {
        last.len() + bytes.len() > self.0
    }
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
        self.read(bytes, None).ok_or_else(malformed)
    }

    /// Moves forward to the first entry from `key` on. The key must not be above `last`.
    pub(super) fn seek(&mut self, key: &[u8], bytes: &[u8]) -> Result<(), StoreError> {
        while self.at == 0 || self.key.as_slice() < key {
            self.read(bytes, None).ok_or_else(malformed)?;
        }
        Ok(())
    }

    /// Moves to the next entry, if its key is below `end`. Returns `None` if the bytes are malformed.
    #[inline]
    fn read(&mut self, bytes: &[u8], end: Option<&[u8]>) -> Option<bool> {
        let has_runs = bytes.first() == Some(&HAS_RUNS);
        let mut rest = bytes.get(self.at.max(has_runs.into())..)?;
        let [key_shared, key_rest, value_shared, value_rest] = take_four(&mut rest)?;
        let run = if has_runs { take_number(&mut rest)? } else { 0 };
        let gap = if run > 0 { take_number(&mut rest)? } else { 0 };
        let (key, rest) = rest.split_at_checked(key_rest)?;
        let (value, rest) = rest.split_at_checked(value_rest)?;
        let (before_run, after_run) = value.split_at_checked(gap)?;
        let run_end = value_shared.checked_add(gap)?.checked_add(run)?;
        // The shared part is as long as possible, so the next byte decides the order.
        let ascends = key.first() > self.key.get(key_shared..)?.first();
        if (self.at > 0 && !ascends) || run_end > self.value.len() {
            return None;
        }
        if end.is_some_and(|end| (&self.key[..key_shared], key) >= end.split_at(key_shared.min(end.len()))) {
            return Some(false);
        }
        self.key.truncate(key_shared);
        self.key.extend_from_slice(key);
        self.value[value_shared..][..gap].copy_from_slice(before_run);
        self.value.truncate(run_end);
        self.value.extend_from_slice(after_run);
        self.at = bytes.len() - rest.len();
        Some(true)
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
    room: Room,
    /// A pack of this many bytes takes no more entries.
    enough: usize,
}

impl Packer {
    pub(super) const fn new(room: Room) -> Self {
        Self { done: Vec::new(), bytes: Vec::new(), key: Vec::new(), value: Vec::new(), room, enough: room.0 }
    }

    /// Starts with the entries of an old pack that are below `end`, if their bytes can be copied. Returns the position after the copy.
    pub(super) fn push_start(&mut self, bytes: &[u8], end: &[u8]) -> Result<Unpacker, StoreError> {
        let mut entry = Unpacker::default();
        while entry.at < bytes.len() && entry.read(bytes, Some(end)).ok_or_else(malformed)? {}
        let start = &bytes[..entry.at];
        // The new pack may end with this entry. Its key may be longer than the old last key, and may not fit.
        if start.first() != Some(&HAS_RUNS) || self.room.is_exceeded(&entry.key, start) {
            return Ok(Unpacker::default());
        }
        self.bytes.reserve(self.room.0);
        self.bytes.extend_from_slice(start);
        self.key.clone_from(&entry.key);
        self.value.clone_from(&entry.value);
        Ok(entry)
    }

    pub(super) fn push(&mut self, key: &[u8], value: &[u8]) {
        let (key_shared, value_shared) = (shared(&self.key, key), shared(&self.value, value));
        let (key_rest, value_rest) = (&key[key_shared..], &value[value_shared..]);
        let (gap, run) = shared_run(&self.value[value_shared..], value_rest);
        let before = self.bytes.len();
        if before == 0 {
            self.bytes.reserve(self.room.0);
            self.bytes.push(HAS_RUNS);
        }
        let numbers = [key_shared, key_rest.len(), value_shared, value_rest.len() - run, run];
        if numbers.iter().all(|number| *number < 0x80) {
            self.bytes.extend_from_slice(&numbers.map(|number| number.to_le_bytes()[0]));
        } else {
            numbers.into_iter().for_each(|number| put_number(&mut self.bytes, number));
        }
        if run > 0 {
            put_number(&mut self.bytes, gap);
        }
        let size = self.bytes.len() + key_rest.len() + value_rest.len() - run + key.len();
        if before > 0 && (size > self.room.0 || before >= self.enough) {
            self.bytes.truncate(before);
            self.close();
            return self.push(key, value);
        }
        self.bytes.extend_from_slice(key_rest);
        self.bytes.extend_from_slice(&value_rest[..gap]);
        self.bytes.extend_from_slice(&value_rest[gap + run..]);
        self.key.truncate(key_shared);
        self.key.extend_from_slice(key_rest);
        if size >= self.room.0 {
            return self.close();
        }
        self.value.truncate(value_shared);
        self.value.extend_from_slice(value_rest);
    }

    /// Adds an entry of an old pack and all that follow it, as the last entries. It copies their bytes if they fit.
    pub(super) fn push_rest(
        &mut self,
        mut entry: Unpacker,
        last: &[u8],
        bytes: &[u8],
    ) -> Result<(), StoreError> {
        self.push(&entry.key, &entry.value);
        let rest = &bytes[entry.at..];
        if bytes[0] == HAS_RUNS
            && !self.bytes.is_empty()
            && self.bytes.len() + rest.len() + last.len() <= self.room.0
        {
            self.bytes.extend_from_slice(rest);
            last.clone_into(&mut self.key);
            self.close();
            return Ok(());
        }
        while entry.advance(last, bytes)? {
            self.push(&entry.key, &entry.value);
        }
        Ok(())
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
        let (room, mut packs) = (self.room, self.finish());
        let Some(pair) = packs.last_chunk::<2>() else { return Ok(packs) };
        if pair.iter().any(|pack| room.is_exceeded(&pack.last, &pack.bytes)) {
            return Ok(packs);
        }
        let mut even = Self { enough: (pair[0].bytes.len() + pair[1].bytes.len()) / 2, ..Self::new(room) };
        for pack in pair {
            let mut entry = Unpacker::default();
            while entry.advance(&pack.last, &pack.bytes)? {
                even.push(&entry.key, &entry.value);
                if !even.done.is_empty() {
                    even.enough = room.0;
                }
            }
        }
        packs.truncate(packs.len() - 2);
        packs.extend(even.finish());
        Ok(packs)
    }
}

/// Returns the bits in which the eight bytes at an offset differ, if both slices have them.
fn difference(one: &[u8], other: &[u8], at: usize) -> Option<u64> {
    let word = |bytes: &[u8]| bytes.get(at..)?.first_chunk().copied().map(u64::from_le_bytes);
    Some(word(one)? ^ word(other)?)
}

/// Returns the length of the common prefix.
fn shared(one: &[u8], other: &[u8]) -> usize {
    let len = one.len().min(other.len());
    let (one, other, mut at) = (&one[..len], &other[..len], 0);
    // The last word may overlap the one before.
    while let Some(bits) = difference(one, other, at) {
        if bits != 0 || at + 8 == len {
            return at + bits.trailing_zeros() as usize / 8;
        }
        at = (at + 8).min(len - 8);
    }
    one.iter().zip(other).take_while(|(one, other)| one == other).count()
}

/// Returns the offset and the length of the first run of at least four bytes in which two values agree, or zeros.
fn shared_run(one: &[u8], other: &[u8]) -> (usize, usize) {
    let len = one.len().min(other.len()).min(RUN_GAP + 3);
    let (start, other_start, mut at) = (&one[..len], &other[..len], 0);
    // A word has five places at which four bytes can start. `fours` has a zero byte at each place where they agree.
    while let Some(bits) = difference(start, other_start, at) {
        let fours = bits | bits >> 8 | bits >> 16 | bits >> 24;
        let zeros = fours.wrapping_sub(0x01_0101_0101) & !fours & 0x80_8080_8080;
        if zeros != 0 {
            at += zeros.trailing_zeros() as usize / 8;
            break;
        }
        at += 5;
    }
    let gap = (at..len.saturating_sub(3)).find(|at| start[*at..at + 4] == other_start[*at..at + 4]);
    gap.map_or((0, 0), |gap| (gap, shared(&one[gap..], &other[gap..])))
}

fn put_number(bytes: &mut Vec<u8>, mut number: usize) {
    while number >= 0x80 {
        bytes.push(number.to_le_bytes()[0] | 0x80);
        number >>= 7;
    }
    bytes.push(number.to_le_bytes()[0]);
}

#[inline]
fn take_four(bytes: &mut &[u8]) -> Option<[usize; 4]> {
    match bytes.split_first_chunk()? {
        (&[a @ ..0x80, b @ ..0x80, c @ ..0x80, d @ ..0x80], rest) => {
            *bytes = rest;
            Some([a.into(), b.into(), c.into(), d.into()])
        }
        _ => Some([take_number(bytes)?, take_number(bytes)?, take_number(bytes)?, take_number(bytes)?]),
    }
}

#[inline]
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

    const PAGE: Room = Room::pages(1);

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
        let mut packer = Packer::new(PAGE);
        packer.push(b"ab", b"one");
        packer.push(b"ac", b"only this");
        packer.push(b"ad", b"once this is");
        let packs = packer.finish();
        assert_eq!(packs[0].last, b"ad");
        let entries: [&[u8]; 3] =
            [b"\0\x02\0\x03\0abone", b"\x01\x01\x02\x07\0cly this", b"\x01\x01\x02\x05\x05\x02dce is"];
        assert_eq!(packs[0].bytes, [&[HAS_RUNS], &entries.concat()[..]].concat());
    }

    #[test]
    fn a_pack_without_runs_is_read_and_rewritten() {
        let (old, mut entry, mut packer) =
            (b"\0\x02\0\x03abone\x01\x01\x02\x02cly", Unpacker::default(), Packer::new(PAGE));
        let entries = vec![(b"ab".to_vec(), b"one".to_vec()), (b"ac".to_vec(), b"only".to_vec())];
        assert_eq!(unpacked(b"ac", old), Ok(entries.clone()));
        entry.seek(b"ab", old).expect("sound");
        packer.push_rest(entry, b"ac", old).expect("sound");
        assert_eq!(unpacked(b"ac", &packer.finish()[0].bytes), Ok(entries));
    }

    #[test]
    fn the_start_of_a_pack_is_copied_unless_its_last_key_does_not_fit() {
        let (long, mut packer) = ([b'b'; 1000], Packer::new(Room::pages(2)));
        packer.push(b"a", &[7; 2500]);
        packer.push(&long, b"");
        packer.push(b"c", b"");
        let old = packer.finish().remove(0);
        assert!(!PAGE.is_exceeded(&old.last, &old.bytes));
        let copied = |end: &[u8]| {
            let mut packer = Packer::new(PAGE);
            packer.push_start(&old.bytes, end).expect("sound");
            packer.finish().pop().map(|pack| unpacked(&pack.last, &pack.bytes).expect("sound").len())
        };
        assert_eq!([&b"a"[..], b"b", &long, b"c", b"d"].map(copied), [None, Some(1), Some(1), None, Some(3)]);
    }

    #[test]
    fn a_flipped_bit_gives_ascending_keys_or_an_error() {
        let mut packer = Packer::new(PAGE);
        let value = |n: u16| [&[7], &n.to_le_bytes()[..], &vec![7; usize::from(n) * 4]].concat();
        (0..40_u16).for_each(|n| packer.push(&(n * 50).to_be_bytes(), &value(n)));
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

    #[test]
    fn a_run_is_found_at_each_offset_within_reach() {
        for (gap, run, after) in (0..40).flat_map(|gap| [(gap, 3, 9), (gap, 4, 0), (gap, 4, 9), (gap, 20, 1)])
        {
            let value = |byte: u8| [vec![byte; gap], vec![7; run], vec![byte; after]].concat();
            let wanted = if gap < RUN_GAP && run >= 4 { (gap, run) } else { (0, 0) };
            assert_eq!(shared_run(&value(1), &value(0x81)), wanted);
        }
    }

    properties! {
        fn comparing_words_finds_what_comparing_bytes_finds(value: Vec<u8>, changes: Vec<(u8, u8)>, cut: u8) -> bool {
            let mut other = value.clone();
            for (at, bit) in changes.into_iter().take(usize::from(cut % 24)) {
                other.iter_mut().skip(usize::from(at % 48)).take(1).for_each(|byte| *byte ^= 1 << (bit % 8));
            }
            other.truncate(usize::from(cut / 4));
            let equal_from = |at: usize| value.iter().zip(&other).skip(at).take_while(|(a, b)| a == b).count();
            let run = (0..RUN_GAP).map(|gap| (gap, equal_from(gap))).find(|(_, run)| *run >= 4);
            shared(&value, &other) == equal_from(0) && shared_run(&value, &other) == run.unwrap_or_default()
        }

        fn packs_hold_their_entries_and_only_single_entries_exceed_a_page(
            given: Vec<(Vec<bool>, u8, u16)>, evenly: bool
        ) -> bool {
            let entry = |(key, byte, size): (Vec<bool>, u8, u16)| {
                let size = usize::from(size) % if byte < 30 { 6000 } else { 300 };
                let mut value = vec![byte % 3; size];
                value.iter_mut().skip(usize::from(byte) % 7).step_by(40).for_each(|it| *it = byte);
                (key.into_iter().map(u8::from).collect(), value)
            };
            let entries: BTreeMap<Vec<u8>, Vec<u8>> = given.into_iter().map(entry).collect();
            let mut packer = Packer::new(PAGE);
            entries.iter().for_each(|(key, value)| packer.push(key, value));
            let packs = if evenly { packer.finish_evenly().expect("sound") } else { packer.finish() };
            let found = packs.iter().flat_map(|pack| {
                let found = unpacked(&pack.last, &pack.bytes).expect("sound");
                assert!(found.len() == 1 || !PAGE.is_exceeded(&pack.last, &pack.bytes));
                found
            });
            found.eq(entries)
        }
    }
}
