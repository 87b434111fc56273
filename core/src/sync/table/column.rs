//! Columns: values of one field are stored together, so that they are short and compress well.
//!
//! | column | bytes |
//! |---|---|
//! | numbers | one varint each (LEB128, without padding); earlier columns give their number |
//! | times | a column of milliseconds, as zigzag differences to the previous time, and one of counters: a difference within the same millisecond, otherwise the value |
//! | texts | for each but the first, the length of the prefix that it shares with the previous text; the length of the rest; the bytes of the rest |
//!
//! A column is read in place. A first pass checks it and finds its end. Only texts grow when they are read, so the reader
//! charges them to a budget before it builds them.

use alloc::vec::Vec;
use core::marker::PhantomData;
use core::ops::Deref;

use serde::de::{self, Visitor};
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::codec::common_prefix;
use crate::codec::number::{apart, difference, push, take};
use crate::limits::FRAME_BYTES;

/// Items that are written as columns.
pub(crate) trait Columnar: Sized {
    /// Encodes the items.
    fn write(items: &[Self]) -> Vec<u8>;

    /// Decodes items. Accepts only the bytes that [`Self::write`] makes of them.
    fn read(columns: Columns<'_>) -> Option<Vec<Self>>;
}

/// A list that a message holds as columns: a byte string on the wire.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Table<T>(pub(crate) Vec<T>);

impl<T> Default for Table<T> {
    fn default() -> Self {
        Self(Vec::new())
    }
}

impl<T> Deref for Table<T> {
    type Target = [T];

    fn deref(&self) -> &[T] {
        &self.0
    }
}

impl<T: Columnar> Serialize for Table<T> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_bytes(&T::write(&self.0))
    }
}

impl<'de, T: Columnar> Deserialize<'de> for Table<T> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct Bytes<T>(PhantomData<T>);
        impl<T: Columnar> Visitor<'_> for Bytes<T> {
            type Value = Vec<T>;

            fn expecting(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
                f.write_str("columns")
            }

            fn visit_bytes<E: de::Error>(self, bytes: &[u8]) -> Result<Vec<T>, E> {
                T::read(Columns(bytes)).ok_or_else(|| E::custom("columns that do not fit together"))
            }
        }
        deserializer.deserialize_bytes(Bytes::<T>(PhantomData)).map(Self)
    }
}

/// Columns that are not read yet.
pub(crate) struct Columns<'a>(pub(crate) &'a [u8]);

impl<'a> Columns<'a> {
    /// A single number.
    pub(crate) fn number(&mut self) -> Option<u64> {
        take(&mut self.0).ok()
    }

    /// A count of at most `most`.
    pub(crate) fn count(&mut self, most: usize) -> Option<usize> {
        usize::try_from(self.number()?).ok().filter(|count| *count <= most)
    }

    /// The next `count` numbers.
    pub(crate) fn numbers(&mut self, count: usize) -> Option<Numbers<'a>> {
        let (start, mut rest, mut left) = (self.0, self.0, count);
        while left > 0 {
            // Most numbers have one byte, so eight are checked at once.
            if let Some((eight, behind)) = rest.split_first_chunk().filter(|_| left >= 8)
                && u64::from_le_bytes(*eight) & 0x8080_8080_8080_8080 == 0
            {
                (rest, left) = (behind, left - 8);
            } else {
                take(&mut rest).ok()?;
                left -= 1;
            }
        }
        self.0 = rest;
        Some(Numbers(&start[..start.len() - rest.len()]))
    }

    /// The next `count` bytes.
    pub(crate) fn bytes(&mut self, count: usize) -> Option<&'a [u8]> {
        let (bytes, rest) = self.0.split_at_checked(count)?;
        self.0 = rest;
        Some(bytes)
    }

    /// The next `count` times.
    pub(crate) fn times(&mut self, count: usize) -> Option<TimesRead<'a>> {
        Some(TimesRead { millis: self.numbers(count)?, counters: self.numbers(count)?, last: 0 })
    }

    /// The next `count` texts, each of at most `most` bytes.
    pub(crate) fn texts(&mut self, count: usize, most: usize) -> Option<TextsRead<'a>> {
        let shared = self.numbers(count.saturating_sub(1))?;
        let own = self.numbers(count)?;
        let bytes = self.bytes(own.total(FRAME_BYTES)?)?;
        Some(TextsRead { shared, own, bytes, last: Vec::new(), most, is_first: true })
    }

    pub(crate) const fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

/// A column of numbers that are known to be well formed.
#[derive(Clone)]
pub(crate) struct Numbers<'a>(&'a [u8]);

impl Numbers<'_> {
    /// Their sum, unless it is more than `most`.
    pub(crate) fn total(&self, most: usize) -> Option<usize> {
        let mut sum = 0_u64;
        for number in self.clone() {
            sum = sum.checked_add(number)?;
        }
        usize::try_from(sum).ok().filter(|sum| *sum <= most)
    }

    /// The next one, as an index or a count.
    pub(crate) fn small(&mut self) -> Option<u32> {
        u32::try_from(self.next()?).ok()
    }
}

impl Iterator for Numbers<'_> {
    type Item = u64;

    fn next(&mut self) -> Option<u64> {
        take(&mut self.0).ok()
    }
}

/// Timestamps being written.
#[derive(Default)]
pub(crate) struct Times {
    millis: Vec<u8>,
    counters: Vec<u8>,
    last: u64,
}

const COUNTER_BITS: u32 = 16;
const COUNTER: u64 = (1 << COUNTER_BITS) - 1;

impl Times {
    pub(crate) fn push(&mut self, time: u64) {
        let (before, now) = (self.last >> COUNTER_BITS, time >> COUNTER_BITS);
        push(&mut self.millis, difference(before, now));
        let from = if before == now { self.last & COUNTER } else { 0 };
        push(&mut self.counters, difference(from, time & COUNTER));
        self.last = time;
    }

    pub(crate) fn end(self, into: &mut Vec<u8>) {
        append(into, &[self.millis, self.counters]);
    }
}

/// Timestamps being read.
pub(crate) struct TimesRead<'a> {
    millis: Numbers<'a>,
    counters: Numbers<'a>,
    last: u64,
}

impl TimesRead<'_> {
    pub(crate) fn next(&mut self) -> Option<u64> {
        let before = self.last >> COUNTER_BITS;
        let now = apart(before, self.millis.next()?);
        let from = if before == now { self.last & COUNTER } else { 0 };
        let counter = apart(from, self.counters.next()?);
        if now >> (64 - COUNTER_BITS) != 0 || counter > COUNTER {
            return None;
        }
        self.last = now << COUNTER_BITS | counter;
        Some(self.last)
    }
}

/// Texts being written.
#[derive(Default)]
pub(crate) struct Texts<'a> {
    shared: Vec<u8>,
    own: Vec<u8>,
    /// The rest of each text. It is copied once, at the end.
    rests: Vec<&'a [u8]>,
    last: &'a [u8],
}

impl<'a> Texts<'a> {
    #[inline]
    pub(crate) fn push(&mut self, text: &'a [u8]) {
        let shared = common_prefix(self.last, text);
        if !self.own.is_empty() {
            push(&mut self.shared, shared as u64);
        }
        push(&mut self.own, (text.len() - shared) as u64);
        self.rests.push(&text[shared..]);
        self.last = text;
    }

    pub(crate) fn end(self, into: &mut Vec<u8>) {
        append(into, &[self.shared, self.own]);
        into.reserve(self.rests.iter().map(|rest| rest.len()).sum());
        self.rests.iter().for_each(|rest| into.extend_from_slice(rest));
    }
}

/// Appends finished columns.
pub(super) fn append(into: &mut Vec<u8>, columns: &[Vec<u8>]) {
    columns.iter().for_each(|column| into.extend_from_slice(column));
}

/// Texts being read.
pub(crate) struct TextsRead<'a> {
    shared: Numbers<'a>,
    own: Numbers<'a>,
    bytes: &'a [u8],
    last: Vec<u8>,
    most: usize,
    is_first: bool,
}

impl TextsRead<'_> {
    /// The next text. Its length is subtracted from `budget` before it is built.
    pub(crate) fn next(&mut self, budget: &mut usize) -> Option<&[u8]> {
        let shared = if core::mem::take(&mut self.is_first) { 0 } else { self.shared.small()? as usize };
        let own = self.own.small()? as usize;
        let length = shared.checked_add(own).filter(|length| *length <= self.most)?;
        *budget = budget.checked_sub(length)?;
        let (bytes, rest) = self.bytes.split_at_checked(own)?;
        self.bytes = rest;
        // The shared prefix must be the longest one. Otherwise a text would have two encodings.
        let is_whole = self.last.get(shared).is_none_or(|byte| bytes.first() != Some(byte));
        if shared > self.last.len() || !is_whole {
            return None;
        }
        self.last.truncate(shared);
        self.last.extend_from_slice(bytes);
        Some(&self.last)
    }
}

#[cfg(test)]
mod tests {
    use rejoin_testkit::properties;

    use super::*;

    properties! {
        fn numbers_are_read_back(numbers: Vec<u64>) -> bool {
            let mut bytes = Vec::new();
            numbers.iter().for_each(|number| push(&mut bytes, *number));
            let mut columns = Columns(&bytes);
            let read = columns.numbers(numbers.len()).unwrap();
            columns.is_empty() && read.eq(numbers)
        }

        fn times_are_read_back(times: Vec<u64>) -> bool {
            let (mut written, mut bytes) = (Times::default(), Vec::new());
            times.iter().for_each(|time| written.push(*time));
            written.end(&mut bytes);
            let mut read = Columns(&bytes).times(times.len()).unwrap();
            times.into_iter().all(|time| read.next() == Some(time))
        }

        fn texts_are_read_back(texts: Vec<(u8, Vec<u8>)>) -> bool {
            // Some of the texts share a prefix.
            let texts: Vec<Vec<u8>> =
                texts.into_iter().map(|(same, rest)| [alloc::vec![7; usize::from(same % 4)], rest].concat()).collect();
            let (mut written, mut bytes) = (Texts::default(), Vec::new());
            texts.iter().for_each(|text| written.push(text));
            written.end(&mut bytes);
            let mut read = Columns(&bytes).texts(texts.len(), 1000).unwrap();
            let mut budget = texts.iter().map(Vec::len).sum();
            texts.iter().all(|text| read.next(&mut budget) == Some(text)) && budget == 0
        }
    }

    #[test]
    fn a_text_must_declare_its_whole_shared_prefix() {
        // Two texts `ab`, but the second declares only one shared byte.
        let bytes = [1, 2, 1, b'a', b'b', b'b'];
        let mut texts = Columns(&bytes).texts(2, 10).unwrap();
        assert!(texts.next(&mut 10).is_some());
        assert_eq!(texts.next(&mut 10), None);
    }

    #[test]
    fn lengths_beyond_the_input_or_the_limits_are_rejected() {
        assert!(Columns(&[0; 9]).numbers(10).is_none());
        assert!(Columns(&[0; 9]).numbers(usize::MAX).is_none());
        // A text of a thousand bytes, then texts that are the same.
        let mut bytes = alloc::vec![0xe8, 7, 0xe8, 7, 0xe8, 7, 0, 0];
        bytes.extend([b'x'; 1000]);
        let read = |most: usize, mut budget: usize| {
            let mut texts = Columns(&bytes).texts(3, most).unwrap();
            (0..3).take_while(|_| texts.next(&mut budget).is_some()).count()
        };
        assert_eq!((read(1000, 3000), read(1000, 2999), read(999, 3000)), (3, 2, 0));
    }
}
