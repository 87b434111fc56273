//! Finds repeated bytes for the [deflate encoder](super::deflate): hash chains, with lazy matching.
//!
//! Keys and values often look random, and a search in such a column finds nothing. So the search only takes samples
//! after [`DENSE_BYTES`] without a match. The first match in a sample restores the full search.

use alloc::vec;
use alloc::vec::Vec;

use crate::codec::common_prefix;

/// The shortest match that is used. Among digits, shorter matches are frequent and cost more than the digits.
const SHORTEST: usize = 6;
/// The shortest match that a sample accepts. Shorter ones occur by chance in a long column of digits.
const SHORTEST_SAMPLED: usize = 8;
/// The longest match and the largest distance that deflate can encode.
const LONGEST: usize = 258;
const WINDOW: usize = 1 << 15;
/// How many earlier positions one search compares.
const CANDIDATES: usize = 16;
/// The same for the search at the byte after a match, which rarely finds a longer one.
const LAZY_CANDIDATES: usize = 4;
/// A match of this length is taken without a search for a better one at the next byte.
const GOOD: usize = 32;
/// After this many bytes without a match, the search only takes samples.
const DENSE_BYTES: usize = 512;
/// Between samples, one position in `STRIDE` is indexed. A sample searches at `STRIDE` adjacent positions, so it meets one.
const STRIDE: usize = 16;
/// The distance from one sample to the next. A repetition that is longer than a period and a sample is found.
const PERIOD: usize = 512;
/// A position is hashed by reading one word.
const WORD: usize = 8;

/// The `length` bytes at `at` repeat those that lie `distance` bytes earlier.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Match {
    pub(super) at: usize,
    pub(super) length: usize,
    pub(super) distance: usize,
}

impl Match {
    pub(super) const fn end(&self) -> usize {
        self.at + self.length
    }
}

/// Returns matches in rising order. They do not overlap.
pub(super) fn find(bytes: &[u8]) -> Vec<Match> {
    let (mut index, mut matches) = (Index::new(bytes), Vec::new());
    let end = bytes.len().saturating_sub(WORD);
    let (mut at, mut unmatched) = (0, 0);
    while at < end {
        let is_sampling = at - unmatched >= DENSE_BYTES;
        if is_sampling && at % PERIOD >= STRIDE {
            let sample = at.next_multiple_of(PERIOD);
            for at in (at.next_multiple_of(STRIDE)..sample.min(end)).step_by(STRIDE) {
                index.insert(at);
            }
            at = sample;
            continue;
        }
        let Some(mut found) =
            index.search(at, if is_sampling { SHORTEST_SAMPLED } else { SHORTEST }, CANDIDATES)
        else {
            at += 1;
            continue;
        };
        at += 1;
        while found.length < GOOD && at < end {
            let better = index.search(at, found.length + 1, LAZY_CANDIDATES);
            at += 1;
            let Some(better) = better else { break };
            found = better;
        }
        // A sample can hit the middle of a repetition.
        while found.at > unmatched.max(found.distance)
            && found.length < LONGEST
            && bytes[found.at - 1] == bytes[found.at - 1 - found.distance]
        {
            (found.at, found.length) = (found.at - 1, found.length + 1);
        }
        unmatched = found.end();
        // The start of a longest match is not indexed. Most of them are runs of one byte, which would fill the chains.
        let from = if found.length == LONGEST { at.max(unmatched - STRIDE) } else { at };
        for at in from..unmatched.min(end) {
            index.insert(at);
        }
        at = unmatched;
        matches.push(found);
    }
    matches
}

/// Earlier positions, by the hash of their first [`SHORTEST`] bytes.
///
/// Positions are stored modulo 2^16, and no value means "empty". Each candidate is compared, so a wrong one is harmless.
struct Index<'a> {
    bytes: &'a [u8],
    /// For each hash, the newest position.
    newest: Vec<u16>,
    /// For each position in the window, the previous one with the same hash.
    previous: Vec<u16>,
}

impl<'a> Index<'a> {
    /// The tables grow with the input, so that a small frame is cheap.
    fn new(bytes: &'a [u8]) -> Self {
        let size = bytes.len().next_power_of_two().min(WINDOW);
        Self { bytes, newest: vec![0; size], previous: vec![0; size] }
    }

    /// Adds a position. Returns the previous one with the same hash.
    #[expect(clippy::cast_possible_truncation, reason = "positions are stored modulo 2^16")]
    fn insert(&mut self, at: usize) -> u16 {
        let start = word(self.bytes, at) << (8 * (WORD - SHORTEST));
        let (hash, mask) =
            ((start.wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 49) as usize, self.newest.len() - 1);
        let previous = core::mem::replace(&mut self.newest[hash & mask], at as u16);
        self.previous[at & mask] = previous;
        previous
    }

    /// Adds a position, and returns its longest match of at least `shortest` bytes.
    fn search(&mut self, at: usize, shortest: usize, candidates: usize) -> Option<Match> {
        let (bytes, mut candidate) = (self.bytes, self.insert(at));
        let here = &bytes[at..bytes.len().min(at + LONGEST)];
        let (mut best, mut nearer) = (Match { at, length: shortest - 1, distance: 0 }, 0);
        for _ in 0..candidates {
            let distance = at.wrapping_sub(candidate.into()) & 0xffff;
            if distance <= nearer || distance > at.min(WINDOW) || best.length >= here.len() {
                break;
            }
            let there = &bytes[at - distance..];
            if there[best.length] == here[best.length] {
                let length = common_prefix(here, there);
                if length > best.length {
                    best = Match { at, length, distance };
                }
            }
            (candidate, nearer) = (self.previous[(at - distance) & (self.previous.len() - 1)], distance);
        }
        (best.distance > 0).then_some(best)
    }
}

fn word(bytes: &[u8], at: usize) -> u64 {
    u64::from_le_bytes(bytes[at..at + WORD].try_into().expect("the slice has the length of a word"))
}
