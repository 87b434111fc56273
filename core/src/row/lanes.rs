//! BLAKE3 of many short messages, eight at a time with AVX2. This module has the only `unsafe` block of rejoin.
//!
//! One compression is a chain of dependent steps, so the processor mostly waits. Here each step runs on eight messages.
//! The `blake3` crate does that only for whole blocks.
//! The algorithm and its constants are from the BLAKE3 specification (O'Connor, Aumasson, Neves and Wilcox-O'Hearn, 2020).

use alloc::vec::Vec;
use core::arch::x86_64::{
    __m256i, _mm256_add_epi32 as add, _mm256_extract_epi32, _mm256_or_si256, _mm256_setr_epi64x,
    _mm256_setzero_si256, _mm256_slli_epi32, _mm256_srli_epi32, _mm256_xor_si256 as xor,
};

use crate::id::{ContentHash, cut};

cpufeatures::new!(avx2, "avx2");

const LANES: usize = 8;
const BLOCK: usize = blake3::BLOCK_LEN;

const IV: [u32; 8] =
    [0x6a09_e667, 0xbb67_ae85, 0x3c6e_f372, 0xa54f_f53a, 0x510e_527f, 0x9b05_688c, 0x1f83_d9ab, 0x5be0_cd19];
const PERMUTATION: [usize; 16] = [2, 6, 3, 10, 7, 0, 4, 13, 1, 11, 12, 5, 9, 14, 15, 8];
/// The order in which each of the seven rounds takes the words of a block.
const ORDERS: [[usize; 16]; 7] = {
    let (mut orders, mut next) = ([[0; 16]; 7], 0);
    while next < 7 * 16 {
        let (round, at) = (next / 16, next % 16);
        orders[round][at] = if round == 0 { at } else { orders[round - 1][PERMUTATION[at]] };
        next += 1;
    }
    orders
};
const CHUNK_START: u32 = 1;
const CHUNK_END_AND_ROOT: u32 = 2 | 8;
/// The words of the state that hold the length of the block, and its flags.
const LENGTH: usize = 14;
const FLAGS: usize = 15;

/// Sixteen words, each for all lanes.
type Words = [[u32; LANES]; 16];

/// A message that is being hashed.
#[derive(Default)]
struct Lane {
    number: usize,
    /// The message, and a block of zeros.
    bytes: Vec<u8>,
    length: usize,
    done: usize,
}

/// Hashes `count` messages, and keeps 16 bytes of each hash. Each call of `write` appends the next message.
///
/// Returns `None`, and never calls `write`, if the processor lacks AVX2 or if there are only a few messages.
#[allow(unsafe_code, reason = "safe code cannot choose instructions at run time")]
#[inline]
pub(super) fn hash_all(count: usize, write: &mut dyn FnMut(&mut Vec<u8>)) -> Option<Vec<ContentHash>> {
    // SAFETY: `in_lanes` is a safe function that only requires AVX2, and `avx2::get` has just confirmed it.
    (count >= 4 * LANES && avx2::get()).then(|| unsafe { in_lanes(count, write) })
}

#[target_feature(enable = "avx2")]
fn in_lanes(count: usize, write: &mut dyn FnMut(&mut Vec<u8>)) -> Vec<ContentHash> {
    let alone = |message: &[u8]| ContentHash(cut(blake3::hash(message).as_bytes()));
    let (mut hashes, mut numbers) = (alloc::vec![ContentHash([0; 16]); count], 0..count);
    let mut lanes: [Lane; LANES] = Default::default();
    let (mut state, mut block) = (Words::default(), Words::default());
    'full: loop {
        for (at, lane) in lanes.iter_mut().enumerate() {
            while lane.is_idle() {
                let Some(number) = numbers.next() else { break 'full };
                lane.begin(number, write);
                // A longer message is a tree of chunks, and an empty one has no block.
                if !(1..=blake3::CHUNK_LEN).contains(&lane.length) {
                    (hashes[number], lane.done) = (alone(lane.message()), lane.length);
                }
            }
            lane.load(at, &mut state, &mut block);
        }
        compress(&mut state, &block);
        for (at, lane) in lanes.iter_mut().enumerate() {
            lane.done += BLOCK;
            if lane.is_idle() {
                let words = hashes[lane.number].0.as_chunks_mut().0.iter_mut();
                words.zip(&state).for_each(|(bytes, word)| *bytes = word[at].to_le_bytes());
            }
        }
    }
    // Too few messages are left to fill the lanes.
    for lane in lanes.iter().filter(|lane| !lane.is_idle()) {
        hashes[lane.number] = alone(lane.message());
    }
    hashes
}

impl Lane {
    const fn is_idle(&self) -> bool {
        self.done >= self.length
    }

    fn message(&self) -> &[u8] {
        &self.bytes[..self.length]
    }

    fn begin(&mut self, number: usize, write: &mut dyn FnMut(&mut Vec<u8>)) {
        self.bytes.clear();
        self.bytes.reserve(4 * BLOCK);
        write(&mut self.bytes);
        (self.number, self.length, self.done) = (number, self.bytes.len(), 0);
        self.bytes.extend_from_slice(&[0; BLOCK]);
    }

    /// Puts the next block into lane `at`.
    #[inline]
    fn load(&self, at: usize, state: &mut Words, block: &mut Words) {
        let (is_first, left) = (self.done == 0, self.length - self.done);
        if is_first {
            state.iter_mut().zip(IV).for_each(|(word, start)| word[at] = start);
        }
        let bytes = self.bytes[self.done..][..BLOCK].as_chunks().0;
        block.iter_mut().zip(bytes).for_each(|(word, bytes)| word[at] = u32::from_le_bytes(*bytes));
        state[LENGTH][at] = u32::try_from(left.min(BLOCK)).expect("a block is short");
        state[FLAGS][at] = u32::from(is_first) * CHUNK_START + u32::from(left <= BLOCK) * CHUNK_END_AND_ROOT;
    }
}

/// Replaces the chaining values in the first half of the state with the next ones.
#[target_feature(enable = "avx2")]
fn compress(state: &mut Words, block: &Words) {
    // The two words after the constants count chunks, and there is only one.
    state[8..LENGTH].copy_from_slice(&[IV[0], IV[1], IV[2], IV[3], 0, 0].map(|word| [word; LANES]));
    let (mut words, mut message) = ([_mm256_setzero_si256(); 16], [_mm256_setzero_si256(); 16]);
    for at in 0..16 {
        (words[at], message[at]) = (vector(&state[at]), vector(&block[at]));
    }
    for order in &ORDERS {
        macro_rules! mix {
            ($($pair:literal: $a:literal $b:literal $c:literal $d:literal),*) => {$(
                let pair = [message[order[2 * $pair] % 16], message[order[2 * $pair + 1] % 16]];
                [words[$a], words[$b], words[$c], words[$d]] = mix([words[$a], words[$b], words[$c], words[$d]], pair);
            )*};
        }
        mix!(0: 0 4 8 12, 1: 1 5 9 13, 2: 2 6 10 14, 3: 3 7 11 15);
        mix!(4: 0 5 10 15, 5: 1 6 11 12, 6: 2 7 8 13, 7: 3 4 9 14);
    }
    for at in 0..8 {
        state[at] = numbers(xor(words[at], words[at + 8]));
    }
}

/// The quarter round, which the specification calls G.
#[inline]
#[target_feature(enable = "avx2")]
fn mix([mut a, mut b, mut c, mut d]: [__m256i; 4], [first, second]: [__m256i; 2]) -> [__m256i; 4] {
    a = add(add(a, first), b);
    d = rotate::<16, 16>(xor(d, a));
    c = add(c, d);
    b = rotate::<12, 20>(xor(b, c));
    a = add(add(a, second), b);
    d = rotate::<8, 24>(xor(d, a));
    c = add(c, d);
    [a, rotate::<7, 25>(xor(b, c)), c, d]
}

#[inline]
#[target_feature(enable = "avx2")]
fn rotate<const RIGHT: i32, const LEFT: i32>(words: __m256i) -> __m256i {
    _mm256_or_si256(_mm256_srli_epi32::<RIGHT>(words), _mm256_slli_epi32::<LEFT>(words))
}

#[inline]
#[target_feature(enable = "avx2")]
fn vector(&[a, b, c, d, e, f, g, h]: &[u32; LANES]) -> __m256i {
    let pair = |low, high| i64::from(low) | i64::from(high) << 32;
    _mm256_setr_epi64x(pair(a, b), pair(c, d), pair(e, f), pair(g, h))
}

#[inline]
#[target_feature(enable = "avx2")]
fn numbers(words: __m256i) -> [u32; LANES] {
    macro_rules! lanes {
        ($($lane:literal)*) => { [$(_mm256_extract_epi32::<$lane>(words).cast_unsigned()),*] };
    }
    lanes!(0 1 2 3 4 5 6 7)
}

#[cfg(test)]
mod tests {
    use rejoin_testkit::properties;

    use super::*;

    fn agrees_with_the_crate(lengths: impl Iterator<Item = usize>) -> bool {
        let message = |(length, number): (usize, u64)| {
            let mut bytes = alloc::vec![0; length];
            blake3::Hasher::new().update(&number.to_le_bytes()).finalize_xof().fill(&mut bytes);
            bytes
        };
        let messages: Vec<_> = lengths.zip(0..).map(message).collect();
        let mut rest = messages.iter();
        let hashes = hash_all(messages.len(), &mut |bytes| bytes.extend_from_slice(rest.next().unwrap()));
        let wanted = messages.iter().map(|message| ContentHash(cut(blake3::hash(message).as_bytes())));
        hashes == (messages.len() >= 4 * LANES && avx2::get()).then(|| wanted.collect())
    }

    #[test]
    fn every_length_has_the_hash_of_the_crate() {
        let lengths = (0..1100).step_by(if cfg!(miri) { 53 } else { 1 });
        assert!(agrees_with_the_crate(lengths.clone().chain(lengths.rev())));
    }

    properties! {
        fn mixed_lengths_have_the_hashes_of_the_crate(lengths: Vec<u16>) -> bool {
            agrees_with_the_crate(lengths.into_iter().map(|length| usize::from(length % 1200)))
        }
    }
}
