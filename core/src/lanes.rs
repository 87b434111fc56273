//! BLAKE3 in eight lanes with AVX2: of many short messages, or of the chunks of long ones. This module has the only `unsafe` code of rejoin.
//!
//! One compression is a chain of dependent steps, so the processor mostly waits. Here each step runs on eight blocks.
//! The `blake3` crate does that only for whole chunks, and only for 2, 4, 8 or 16 of them.
//! The algorithm and its constants are from the BLAKE3 specification (O'Connor, Aumasson, Neves and Wilcox-O'Hearn, 2020).

use alloc::vec::Vec;
use core::arch::x86_64::{
    __m256i, _mm256_add_epi32 as add, _mm256_and_si256 as and, _mm256_blendv_epi8 as blend,
    _mm256_cmpeq_epi32 as equal, _mm256_extract_epi64 as extract, _mm256_or_si256, _mm256_permute2x128_si256,
    _mm256_set1_epi32, _mm256_setr_epi32, _mm256_setr_epi64x, _mm256_shuffle_epi8, _mm256_slli_epi32,
    _mm256_srli_epi32, _mm256_unpackhi_epi32, _mm256_unpackhi_epi64, _mm256_unpacklo_epi32,
    _mm256_unpacklo_epi64, _mm256_xor_si256 as xor,
};
use core::array::from_fn;
use core::hint::black_box;

use blake3::CHUNK_LEN;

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
/// The orders of 16 bytes that rotate each word right by 16 bits, and by 8 bits.
const ROTATIONS: [[u32; 4]; 2] = [
    [0x0100_0302, 0x0504_0706, 0x0908_0b0a, 0x0d0c_0f0e],
    [0x0003_0201, 0x0407_0605, 0x080b_0a09, 0x0c0f_0e0d],
];
const CHUNK_START: u32 = 1;
const CHUNK_END: u32 = 2;
const PARENT: u32 = 4;
const ROOT: u32 = 8;

/// Eight words, each for all lanes.
type Words = [__m256i; 8];

/// The input of one compression: a block for each lane.
struct Blocks<'a> {
    bytes: [&'a [u8; BLOCK]; LANES],
    /// The bytes after this many are zeros.
    lengths: __m256i,
    /// The number of the block's chunk in its message.
    chunks: __m256i,
    flags: __m256i,
}

/// A message that is being hashed.
#[derive(Default)]
struct Lane {
    number: usize,
    /// The message, and a block of zeros.
    bytes: Vec<u8>,
    length: usize,
    done: usize,
}

/// Hashes `count` messages, and keeps `N` bytes of each hash. Each call of `write` appends the next message.
///
/// Returns `None`, and never calls `write`, if the processor lacks AVX2 or if there are only a few messages.
#[allow(unsafe_code, reason = "safe code cannot choose instructions at run time")]
#[inline]
pub(crate) fn hash_all<const N: usize>(
    count: usize,
    write: &mut dyn FnMut(&mut Vec<u8>),
) -> Option<Vec<[u8; N]>> {
    // SAFETY: `in_lanes` is a safe function that only requires AVX2, and `avx2::get` has just confirmed it.
    (count >= 4 * LANES && avx2::get()).then(|| unsafe { in_lanes(count, write) })
}

#[target_feature(enable = "avx2")]
fn in_lanes<const N: usize>(count: usize, write: &mut dyn FnMut(&mut Vec<u8>)) -> Vec<[u8; N]> {
    let alone = |message: &[u8]| cut(blake3::hash(message).as_bytes());
    let (mut hashes, mut numbers) = (alloc::vec![[0; N]; count], 0..count);
    let mut lanes: [Lane; LANES] = Default::default();
    let mut state = [all(0); 8];
    'full: loop {
        for lane in &mut lanes {
            while lane.is_idle() {
                let Some(number) = numbers.next() else { break 'full };
                lane.begin(number, write);
                // A longer message is a tree of chunks, and an empty one has no block.
                if !(1..=CHUNK_LEN).contains(&lane.length) {
                    (hashes[number], lane.done) = (alone(lane.message()), lane.length);
                }
            }
        }
        let blocks = Blocks {
            bytes: lanes.each_ref().map(Lane::block),
            lengths: vector(lanes.each_ref().map(|lane| word((lane.length - lane.done).min(BLOCK)))),
            chunks: all(0),
            flags: vector(lanes.each_ref().map(Lane::flags)),
        };
        state = compress(state, blocks);
        for (lane, words) in lanes.iter_mut().zip(transpose(state)) {
            lane.done += BLOCK;
            hashes[lane.number] = cut(&store(words));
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

    #[inline]
    fn block(&self) -> &[u8; BLOCK] {
        self.bytes[self.done..].first_chunk().expect("zeros follow the message")
    }

    #[inline]
    fn flags(&self) -> u32 {
        u32::from(self.done == 0) * CHUNK_START
            + u32::from(self.length <= self.done + BLOCK) * (CHUNK_END | ROOT)
    }
}

#[inline]
fn word(number: usize) -> u32 {
    u32::try_from(number).expect("messages are short")
}

/// Hashes messages of any length together. Returns `None` without AVX2, or if their chunks are too few to fill the lanes.
#[allow(unsafe_code, reason = "safe code cannot choose instructions at run time")]
pub(crate) fn hash_trees(messages: &[Vec<u8>]) -> Option<Vec<[u8; 32]>> {
    let fills_lanes = messages.iter().map(Vec::len).sum::<usize>() > LANES / 2 * CHUNK_LEN;
    // SAFETY: `trees_in_lanes` is a safe function that only requires AVX2, and `avx2::get` has just confirmed it.
    (fills_lanes && avx2::get()).then(|| unsafe { trees_in_lanes(messages) })
}

/// A node in the tree of a message: a chunk, or a parent of two chaining values.
struct Node<'a> {
    bytes: &'a [u8],
    chunk: usize,
    /// The flags of its first block, and of its last.
    flags: [u32; 2],
}

/// Hashes all chunks, and then the parents of all messages, level by level.
#[target_feature(enable = "avx2")]
fn trees_in_lanes(messages: &[Vec<u8>]) -> Vec<[u8; 32]> {
    let mut widths: Vec<usize> = messages.iter().map(|all| all.len().div_ceil(CHUNK_LEN).max(1)).collect();
    let mut chunks = Vec::with_capacity(widths.iter().sum());
    for (message, width) in messages.iter().zip(&widths) {
        chunks.extend((0..*width).map(|chunk| Node {
            bytes: &message[chunk * CHUNK_LEN..message.len().min((chunk + 1) * CHUNK_LEN)],
            chunk,
            flags: [CHUNK_START, CHUNK_END | root_if(*width == 1)],
        }));
    }
    let mut level = hash_nodes(&chunks);
    while level.len() > messages.len() {
        let (mut parents, mut rest) = (Vec::with_capacity(level.len() / 2), level.as_slice());
        for width in &widths {
            let pairs = rest.split_off(..*width).unwrap_or_default().as_chunks::<2>().0;
            let flags = [PARENT, root_if(*width == 2)];
            parents.extend(pairs.iter().map(|pair| Node { bytes: pair.as_flattened(), chunk: 0, flags }));
        }
        let (mut parents, mut rest) = (hash_nodes(&parents).into_iter(), level.as_slice());
        let mut above = Vec::with_capacity(level.len());
        for width in &mut widths {
            above.extend(parents.by_ref().take(*width / 2));
            // A value without a partner moves up unchanged.
            above.extend(rest.split_off(..*width).unwrap_or_default().as_chunks::<2>().1);
            *width = width.div_ceil(2);
        }
        level = above;
    }
    level
}

const fn root_if(is_root: bool) -> u32 {
    if is_root { ROOT } else { 0 }
}

/// The chaining value of each node. Nodes of similar length share the lanes, because all wait for the longest.
#[target_feature(enable = "avx2")]
fn hash_nodes(nodes: &[Node<'_>]) -> Vec<[u8; 32]> {
    let is_long = |number: &usize| nodes[*number].bytes.len() > CHUNK_LEN / 2;
    let short = (0..nodes.len()).filter(|number| !is_long(number));
    let order: Vec<usize> = (0..nodes.len()).filter(is_long).chain(short).collect();
    let mut values = alloc::vec![[0; 32]; nodes.len()];
    for group in order.chunks(LANES) {
        // Spare lanes repeat the first node.
        let lanes: [&Node<'_>; LANES] = from_fn(|lane| &nodes[*group.get(lane).unwrap_or(&group[0])]);
        let lasts = lanes.map(|node| node.bytes.len().saturating_sub(1) / BLOCK);
        let (mut wholes, mut ends, mut end_lengths) = ([&[][..]; LANES], [[0; BLOCK]; LANES], [0; LANES]);
        for lane in 0..LANES {
            let (whole, end) = lanes[lane].bytes.split_at(lasts[lane] * BLOCK);
            ends[lane][..end.len()].copy_from_slice(end);
            (wholes[lane], end_lengths[lane]) = (whole.as_chunks().0, word(end.len()));
        }
        let (last_steps, chunks) = (vector(lasts.map(word)), vector(lanes.map(|node| word(node.chunk))));
        let (mut flags, last_flags) =
            (vector(lanes.map(|node| node.flags[0])), vector(lanes.map(|node| node.flags[1])));
        let mut state = [all(0); 8];
        for step in 0..=lasts.into_iter().max().unwrap_or(0) {
            // A lane that has passed its last block repeats it. That result is not used.
            let bytes = from_fn(|lane| wholes[lane].get(step).unwrap_or(&ends[lane]));
            let is_last = equal(last_steps, all(word(step)));
            let lengths = blend(all(word(BLOCK)), vector(end_lengths), is_last);
            flags = _mm256_or_si256(flags, and(last_flags, is_last));
            state = compress(state, Blocks { bytes, lengths, chunks, flags });
            flags = all(0);
            if lasts.contains(&step) {
                let done = group.iter().zip(transpose(state)).zip(lasts).filter(|(_, last)| *last == step);
                done.for_each(|((number, words), _)| values[*number] = store(words));
            }
        }
    }
    values
}

/// Hashes the next block of each lane. Takes and returns the chaining values.
#[inline]
#[target_feature(enable = "avx2")]
fn compress(state: Words, Blocks { bytes, lengths, chunks, flags }: Blocks<'_>) -> Words {
    let mut halves = [[all(0); 8]; 2];
    for (at, block) in bytes.into_iter().enumerate() {
        let block = block.as_chunks().0;
        (halves[0][at], halves[1][at]) = (load(&block[0]), load(&block[1]));
    }
    let message = [transpose(halves[0]), transpose(halves[1])];
    let (message, is_later) = (message.as_flattened(), equal(and(flags, all(CHUNK_START | PARENT)), all(0)));
    let mut words = [all(0); 16];
    for at in 0..8 {
        words[at] = blend(all(IV[at]), state[at], is_later);
    }
    for at in 0..4 {
        words[8 + at] = all(IV[at]);
    }
    (words[12], words[14], words[15]) = (chunks, lengths, flags);
    // Without `black_box`, the compiler emits twice as many shuffles.
    let [by_16, by_8] = black_box(ROTATIONS.map(|[a, b, c, d]| vector([a, b, c, d, a, b, c, d])));
    // The specification's function G. Each step runs on four columns or diagonals, so the processor can overlap them.
    // It is unrolled, so that each word of the message has a fixed address.
    macro_rules! mix {
        ($round:literal; $($pair:literal: $a:literal $b:literal $c:literal $d:literal),*) => {
            $(words[$a] = add(add(words[$a], message[const { ORDERS[$round][2 * $pair] }]), words[$b]);)*
            $(words[$d] = _mm256_shuffle_epi8(xor(words[$d], words[$a]), by_16);)*
            $(words[$c] = add(words[$c], words[$d]);)*
            $(words[$b] = rotate::<12, 20>(xor(words[$b], words[$c]));)*
            $(words[$a] = add(add(words[$a], message[const { ORDERS[$round][2 * $pair + 1] }]), words[$b]);)*
            $(words[$d] = _mm256_shuffle_epi8(xor(words[$d], words[$a]), by_8);)*
            $(words[$c] = add(words[$c], words[$d]);)*
            $(words[$b] = rotate::<7, 25>(xor(words[$b], words[$c]));)*
        };
        ($($round:literal)*) => {$(
            mix!($round; 0: 0 4 8 12, 1: 1 5 9 13, 2: 2 6 10 14, 3: 3 7 11 15);
            mix!($round; 4: 0 5 10 15, 5: 1 6 11 12, 6: 2 7 8 13, 7: 3 4 9 14);
        )*};
    }
    mix!(0 1 2 3 4 5 6);
    let mut state = state;
    for at in 0..8 {
        state[at] = xor(words[at], words[at + 8]);
    }
    state
}

#[inline]
#[target_feature(enable = "avx2")]
fn rotate<const RIGHT: i32, const LEFT: i32>(words: __m256i) -> __m256i {
    _mm256_or_si256(_mm256_srli_epi32::<RIGHT>(words), _mm256_slli_epi32::<LEFT>(words))
}

/// Word `j` of vector `i` becomes word `i` of vector `j`.
#[inline]
#[target_feature(enable = "avx2")]
fn transpose([a, b, c, d, e, f, g, h]: Words) -> Words {
    // Transposes the lower and the upper halves of four vectors.
    let halves = |a, b, c, d| {
        let (low, high) = (_mm256_unpacklo_epi32(a, b), _mm256_unpackhi_epi32(a, b));
        let (next_low, next_high) = (_mm256_unpacklo_epi32(c, d), _mm256_unpackhi_epi32(c, d));
        [
            _mm256_unpacklo_epi64(low, next_low),
            _mm256_unpackhi_epi64(low, next_low),
            _mm256_unpacklo_epi64(high, next_high),
            _mm256_unpackhi_epi64(high, next_high),
        ]
    };
    let (front, back, mut words) = (halves(a, b, c, d), halves(e, f, g, h), [a; 8]);
    for at in 0..4 {
        words[at] = _mm256_permute2x128_si256::<0x20>(front[at], back[at]);
        words[at + 4] = _mm256_permute2x128_si256::<0x31>(front[at], back[at]);
    }
    words
}

#[inline]
#[target_feature(enable = "avx2")]
fn load(bytes: &[u8; 32]) -> __m256i {
    let part = |at: usize| i64::from_le_bytes(cut(&bytes[8 * at..]));
    _mm256_setr_epi64x(part(0), part(1), part(2), part(3))
}

#[inline]
#[target_feature(enable = "avx2")]
fn store(words: __m256i) -> [u8; 32] {
    let parts = [extract::<0>(words), extract::<1>(words), extract::<2>(words), extract::<3>(words)];
    cut(parts.map(i64::to_le_bytes).as_flattened())
}

#[inline]
#[target_feature(enable = "avx2")]
fn vector(words: [u32; LANES]) -> __m256i {
    let [a, b, c, d, e, f, g, h] = words.map(u32::cast_signed);
    _mm256_setr_epi32(a, b, c, d, e, f, g, h)
}

#[inline]
#[target_feature(enable = "avx2")]
fn all(word: u32) -> __m256i {
    _mm256_set1_epi32(word.cast_signed())
}

#[inline]
fn cut<const N: usize>(bytes: &[u8]) -> [u8; N] {
    *bytes.first_chunk().expect("it is long enough")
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
        let hashes =
            hash_all::<32>(messages.len(), &mut |bytes| bytes.extend_from_slice(rest.next().unwrap()));
        let wanted = messages.iter().map(|message| cut(blake3::hash(message).as_bytes()));
        hashes == (messages.len() >= 4 * LANES && avx2::get()).then(|| wanted.collect())
    }

    #[test]
    fn every_length_has_the_hash_of_the_crate() {
        let lengths = (0..1100).step_by(if cfg!(miri) { 53 } else { 1 });
        assert!(agrees_with_the_crate(lengths.clone().chain(lengths.rev())));
    }

    fn trees_agree_with_the_crate(lengths: &[usize]) -> bool {
        let mut bytes = alloc::vec![0; lengths.iter().sum()];
        blake3::Hasher::new().finalize_xof().fill(&mut bytes);
        let mut rest = bytes.as_slice();
        let messages: Vec<_> =
            lengths.iter().map(|length| rest.split_off(..*length).unwrap().to_vec()).collect();
        let wanted = messages.iter().map(|message| blake3::hash(message).into());
        hash_trees(&messages) == (bytes.len() > 4 * CHUNK_LEN && avx2::get()).then(|| wanted.collect())
    }

    #[test]
    fn every_length_of_several_chunks_has_the_hash_of_the_crate() {
        for length in (0..=9 * CHUNK_LEN + 1).step_by(if cfg!(miri) { 1023 } else { 1 }) {
            assert!(trees_agree_with_the_crate(&[length]), "{length}");
            assert!(trees_agree_with_the_crate(&[5 * CHUNK_LEN, length]), "{length} beside another");
        }
    }

    properties! {
        fn mixed_lengths_have_the_hashes_of_the_crate(lengths: Vec<u16>) -> bool {
            agrees_with_the_crate(lengths.into_iter().map(|length| usize::from(length % 1200)))
        }

        fn mixed_trees_have_the_hashes_of_the_crate(lengths: Vec<(u16, u8)>) -> bool {
            let lengths = lengths.iter().take(20).map(|(length, shift)| usize::from(length >> (shift % 12)));
            trees_agree_with_the_crate(&lengths.collect::<Vec<_>>())
        }
    }
}
