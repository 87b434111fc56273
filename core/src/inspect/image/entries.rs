//! A block of entries, as columns.
//!
//! Entries are sorted by row key and dot, so a key shares a prefix with the previous one. Authors, seqs and timestamps are stored
//! in dot order instead, in which they rise in small steps. Each entry stores its place in that order.
//!
//! The block is: count, then these columns, each as in [`super::column`]. Numbers in a column are varints; *zigzag* n is
//! 2n, or -2n - 1 below zero.
//!
//! | column | for each | what |
//! |---|---|---|
//! | shared | entry | length of the prefix shared with the previous row key; the whole key for a further entry of a row |
//! | rest length, rest | entry | the other bytes of the key |
//! | payload length | entry | |
//! | payload begin | entry | its first 2 bytes at most, which in most views are the same for all entries |
//! | payload | entry | the remaining bytes |
//! | place, low and high | entry | its place among the dots, a byte each |
//! | authors | replica in order | index among the heads, how many of the entries it wrote |
//! | seqs | dot in order | difference to the previous seq of the same replica, or to 0 |
//! | times | dot in order | milliseconds, as zigzag difference to the previous ones of the same replica, or to 0 |
//! | counters | dot in order | the timestamp's low 16 bits; as zigzag difference to the previous ones if the milliseconds are equal |

use alloc::vec::Vec;

use super::column::{pack, unpack};
use super::{BLOCK_ENTRIES, RAW_BYTES};
use crate::clock::Timestamp;
use crate::codec::number::{self, apart, difference};
use crate::limits::KEY_BYTES;
use crate::row::{Entry, Payload};

/// The beginning of a payload that has a column of its own: a tag, and a length where there is one.
const BEGIN: usize = 2;
const COUNTER_BITS: u32 = 16;

/// One decoded entry of a block. The author is an index into the heads.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Told {
    pub(super) key: Vec<u8>,
    pub(super) author: usize,
    pub(super) seq: u64,
    pub(super) timestamp: Timestamp,
    pub(super) payload: Payload,
}

/// Author, seq, timestamp.
type Written = (usize, u64, Timestamp);

/// Gathers entries.
#[derive(Default)]
pub(super) struct Gathered {
    last: Vec<u8>,
    shared: Vec<u8>,
    rest_length: Vec<u8>,
    rest: Vec<u8>,
    payload_length: Vec<u8>,
    begin: Vec<u8>,
    payload: Vec<u8>,
    written: Vec<Written>,
}

impl Gathered {
    pub(super) fn is_empty(&self) -> bool {
        self.written.is_empty()
    }

    /// Whether the next entry belongs into another block.
    pub(super) fn is_full(&self) -> bool {
        let bytes = self.rest.len() + self.payload.len();
        self.written.len() == BLOCK_ENTRIES || bytes >= RAW_BYTES / 4
    }

    pub(super) fn add(&mut self, key: &[u8], author: usize, entry: &Entry) {
        let shared = self.last.iter().zip(key).take_while(|(a, b)| a == b).count();
        number::push(&mut self.shared, shared as u64);
        number::push(&mut self.rest_length, (key.len() - shared) as u64);
        self.rest.extend_from_slice(&key[shared..]);
        self.last.clear();
        self.last.extend_from_slice(key);
        number::push(&mut self.payload_length, entry.payload.len() as u64);
        let (begin, payload) = entry.payload.split_at(entry.payload.len().min(BEGIN));
        self.begin.extend_from_slice(begin);
        self.payload.extend_from_slice(payload);
        self.written.push((author, entry.dot.seq, entry.timestamp()));
    }

    /// The bytes of the block.
    pub(super) fn encode(self) -> Vec<u8> {
        let mut order: Vec<usize> = (0..self.written.len()).collect();
        order.sort_unstable_by_key(|entry| (self.written[*entry], *entry));
        let mut low = alloc::vec![0; order.len()];
        let mut high = low.clone();
        for (place, entry) in order.iter().enumerate() {
            [low[*entry], high[*entry], ..] = place.to_le_bytes();
        }
        let sorted: Vec<Written> = order.iter().map(|entry| self.written[*entry]).collect();
        let [authors, seqs, times, counters] = encode_written(&sorted);
        let mut out = Vec::new();
        number::push(&mut out, sorted.len() as u64);
        for column in [
            &self.shared,
            &self.rest_length,
            &self.rest,
            &self.payload_length,
            &self.begin,
            &self.payload,
            &low,
            &high,
            &authors,
            &seqs,
            &times,
            &counters,
        ] {
            pack(column, &mut out);
        }
        out
    }
}

fn encode_written(sorted: &[Written]) -> [Vec<u8>; 4] {
    let [mut authors, mut seqs, mut times, mut counters] = [const { Vec::new() }; 4];
    for of_one in sorted.chunk_by(|a, b| a.0 == b.0) {
        number::push(&mut authors, of_one[0].0 as u64);
        number::push(&mut authors, of_one.len() as u64);
        let (mut last_seq, mut last_ms, mut last_counter) = (0, 0, 0);
        for (_, seq, Timestamp(time)) in of_one {
            let (ms, counter) = (time >> COUNTER_BITS, time & 0xffff);
            number::push(&mut seqs, seq - last_seq);
            number::push(&mut times, difference(last_ms, ms));
            number::push(
                &mut counters,
                if ms == last_ms { difference(last_counter, counter) } else { counter },
            );
            (last_seq, last_ms, last_counter) = (*seq, ms, counter);
        }
    }
    [authors, seqs, times, counters]
}

/// Decodes a block; `None` if it is malformed. `authors` is the number of heads.
pub(super) fn decode(mut bytes: &[u8], authors: usize) -> Option<Vec<Told>> {
    let count = number::take_length(&mut bytes).ok().filter(|count| (1..=BLOCK_ENTRIES).contains(count))?;
    let mut room = RAW_BYTES;
    let mut column = || {
        let column = unpack(&mut bytes, room)?;
        room -= column.len();
        Some(column)
    };
    let (shared, rest_length, rest) = (column()?, column()?, column()?);
    let (payload_length, begin, payload) = (column()?, column()?, column()?);
    let (low, high) = (column()?, column()?);
    let sorted = decode_written([column()?, column()?, column()?, column()?], count, authors)?;
    if !bytes.is_empty() || low.len() != count || high.len() != count {
        return None;
    }
    let (mut shared, mut rest_length, mut rest) = (&*shared, &*rest_length, &*rest);
    let (mut payload_length, mut begin, mut payload) = (&*payload_length, &*begin, &*payload);
    let mut taken = alloc::vec![false; count];
    let mut told: Vec<Told> = Vec::with_capacity(count);
    for (low, high) in low.into_iter().zip(high) {
        let before = told.last().map(|told| &*told.key).unwrap_or_default();
        let mut key = before.get(..number::take_length(&mut shared).ok()?)?.to_vec();
        key.extend_from_slice(take(&mut rest, number::take_length(&mut rest_length).ok()?)?);
        let length = number::take_length(&mut payload_length).ok()?;
        let front = take(&mut begin, length.min(BEGIN))?;
        let whole = Payload::join(&[front, take(&mut payload, length - front.len())?])?;
        let place = usize::from(low) | usize::from(high) << 8;
        let (author, seq, timestamp) = *sorted.get(place)?;
        if key.len() > KEY_BYTES || core::mem::replace(taken.get_mut(place)?, true) {
            return None;
        }
        told.push(Told { key, author, seq, timestamp, payload: whole });
    }
    let is_used_up =
        [shared, rest_length, rest, payload_length, begin, payload].iter().all(|rest| rest.is_empty());
    is_used_up.then_some(told)
}

fn decode_written(columns: [Vec<u8>; 4], count: usize, authors: usize) -> Option<Vec<Written>> {
    let [mut runs, mut seqs, mut times, mut counters] = columns.each_ref().map(Vec::as_slice);
    let mut sorted = Vec::with_capacity(count);
    let mut next = 0;
    while !runs.is_empty() {
        let author = number::take_length(&mut runs).ok().filter(|author| (next..authors).contains(author))?;
        let length = number::take_length(&mut runs)
            .ok()
            .filter(|length| (1..=count - sorted.len()).contains(length))?;
        next = author + 1;
        let (mut seq, mut ms, mut counter) = (0_u64, 0, 0);
        for _ in 0..length {
            seq = seq.checked_add(number::take(&mut seqs).ok().filter(|more| *more > 0)?)?;
            let last_ms = ms;
            ms = apart(last_ms, number::take(&mut times).ok()?);
            let told = number::take(&mut counters).ok()?;
            counter = if ms == last_ms { apart(counter, told) } else { told };
            if ms >> (u64::BITS - COUNTER_BITS) != 0 || counter >> COUNTER_BITS != 0 {
                return None;
            }
            sorted.push((author, seq, Timestamp(ms << COUNTER_BITS | counter)));
        }
    }
    let is_used_up = seqs.is_empty() && times.is_empty() && counters.is_empty();
    (sorted.len() == count && is_used_up).then_some(sorted)
}

fn take<'a>(bytes: &mut &'a [u8], length: usize) -> Option<&'a [u8]> {
    let (taken, rest) = bytes.split_at_checked(length)?;
    *bytes = rest;
    Some(taken)
}
