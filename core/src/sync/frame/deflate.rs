//! A deflate encoder (RFC 1951) for columns. Any inflater reads its output.
//!
//! A general encoder spends most of its time on a search for matches in keys and values that have none. It also clears
//! 300 kB of tables for each frame. This one works in three steps:
//!
//! 1. [`mod@matches`] finds repetitions, and only samples a column that has none.
//! 2. The input is cut into pieces. A long stretch without matches is a piece of its own, with literals only.
//! 3. A piece joins the block before it, unless separate codes are shorter. So a long column gets its own code.

use alloc::vec::Vec;

use super::huffman::{self, Bits, Code, LONGEST_CODE};
use super::matches::{self, Match};

/// The first alphabet has the 256 literals, the end of a block, and the match lengths. The second has the distances.
const END_OF_BLOCK: usize = 256;
const DISTANCES: usize = 288;
const SYMBOLS: usize = DISTANCES + 30;
/// This many literals in a row start a new piece.
const LONG_RUN: usize = 128;
/// A piece with matches ends after this many symbols.
const PIECE_SYMBOLS: usize = 512;
/// A piece without matches ends after this many bytes.
const PIECE_BYTES: usize = 8192;
/// The order in which a block header lists the lengths of its own code.
const HEADER_ORDER: [usize; 19] = [16, 17, 18, 0, 8, 7, 9, 6, 10, 5, 11, 4, 12, 3, 13, 2, 14, 1, 15];

/// Appends a raw deflate stream of `bytes`.
pub(super) fn deflate(bytes: &[u8], out: &mut Vec<u8>) {
    let (matches, mut bits) = (matches::find(bytes), Bits::new(out));
    let mut block = Block::piece(bytes, &matches, 0, 0);
    while block.bytes.1 < bytes.len() {
        let piece = Block::piece(bytes, &matches, block.bytes.1, block.matches.1);
        let joined = block.join(&piece);
        if joined.estimate <= block.estimate + piece.estimate {
            block = joined;
        } else {
            block.write(bytes, &matches, &mut bits);
            block = piece;
        }
    }
    block.write(bytes, &matches, &mut bits);
    bits.align();
}

/// A symbol, and the extra bits that follow its code.
#[derive(Clone, Copy)]
struct Symbol {
    index: usize,
    extra: usize,
    extra_bits: u32,
}

impl Symbol {
    /// The symbols for the length and the distance of a match.
    fn of(found: &Match) -> [Self; 2] {
        let length = match found.length {
            258 => Self { index: 285, extra: 0, extra_bits: 0 },
            length => Self::in_ranges(END_OF_BLOCK + 1, length - 3, 2),
        };
        [length, Self::in_ranges(DISTANCES, found.distance - 1, 1)]
    }

    /// Each power of two is divided into `2^precision` ranges, and each range has a symbol.
    fn in_ranges(first: usize, value: usize, precision: u32) -> Self {
        let extra_bits = (value | 1).ilog2().saturating_sub(precision);
        let index = first + ((extra_bits as usize) << precision) + (value >> extra_bits);
        Self { index, extra: value & ((1 << extra_bits) - 1), extra_bits }
    }

    fn write(self, code: &Code, first: usize, bits: &mut Bits<'_>) {
        code.write(self.index - first, bits);
        bits.push(self.extra as u64, self.extra_bits);
    }
}

/// A part of the input that shares one code.
struct Block {
    /// Its range in the input, and in the list of matches.
    bytes: (usize, usize),
    matches: (usize, usize),
    counts: [u32; SYMBOLS],
    /// The extra bits of its matches.
    extra_bits: u64,
    /// Its approximate size with a code of its own, in bits.
    estimate: u64,
}

impl Block {
    /// The piece that starts at byte `start`. `first` is the index of the next match.
    fn piece(bytes: &[u8], matches: &[Match], start: usize, first: usize) -> Self {
        let (mut counts, mut extra_bits) = ([0; SYMBOLS], 0);
        let (mut at, mut next, mut symbols) = (start, first, 0);
        while symbols < PIECE_SYMBOLS {
            let run = matches.get(next).map_or(bytes.len(), |found| found.at) - at;
            if run >= LONG_RUN && at > start {
                break;
            }
            let literals = &bytes[at..at + run.min(PIECE_BYTES)];
            literals.iter().for_each(|byte| counts[usize::from(*byte)] += 1);
            at += literals.len();
            let Some(found) = matches.get(next).filter(|_| run < LONG_RUN) else { break };
            for symbol in Symbol::of(found) {
                counts[symbol.index] += 1;
                extra_bits += u64::from(symbol.extra_bits);
            }
            (at, next, symbols) = (found.end(), next + 1, symbols + run + 1);
        }
        Self::new((start, at), (first, next), counts, extra_bits)
    }

    fn new(
        bytes: (usize, usize),
        matches: (usize, usize),
        mut counts: [u32; SYMBOLS],
        extra_bits: u64,
    ) -> Self {
        counts[END_OF_BLOCK] = 1;
        let estimate = estimate(&counts[..DISTANCES]) + estimate(&counts[DISTANCES..]) + extra_bits;
        let estimate = estimate.min(stored_bits(bytes.1 - bytes.0));
        Self { bytes, matches, counts, extra_bits, estimate }
    }

    fn join(&self, next: &Self) -> Self {
        let counts = core::array::from_fn(|symbol| self.counts[symbol] + next.counts[symbol]);
        let extra_bits = self.extra_bits + next.extra_bits;
        Self::new((self.bytes.0, next.bytes.1), (self.matches.0, next.matches.1), counts, extra_bits)
    }

    /// Writes the shortest of the three block types: stored, with the fixed code, or with a code of its own.
    fn write(&self, input: &[u8], matches: &[Match], bits: &mut Bits<'_>) {
        let (start, end) = self.bytes;
        let is_last = end == input.len();
        let mut own = huffman::lengths(&self.counts[..DISTANCES], LONGEST_CODE);
        own.extend(huffman::lengths(&self.counts[DISTANCES..], LONGEST_CODE));
        let header = Header::new(&own);
        let own_bits = header.bits() + coded_bits(&self.counts, &own);
        let fixed_bits = coded_bits(&self.counts, &FIXED);
        if stored_bits(end - start) <= own_bits.min(fixed_bits) + self.extra_bits {
            return write_stored(&input[start..end], is_last, bits);
        }
        bits.push(is_last.into(), 1);
        let lengths = if fixed_bits <= own_bits {
            bits.push(1, 2);
            &FIXED[..]
        } else {
            bits.push(2, 2);
            header.write(bits);
            &own
        };
        let (literals, distances) = (Code::new(&lengths[..DISTANCES]), Code::new(&lengths[DISTANCES..]));
        let mut at = start;
        for found in &matches[self.matches.0..self.matches.1] {
            literals.write_bytes(&input[at..found.at], bits);
            let [length, distance] = Symbol::of(found);
            length.write(&literals, 0, bits);
            distance.write(&distances, DISTANCES, bits);
            at = found.end();
        }
        literals.write_bytes(&input[at..end], bits);
        literals.write(END_OF_BLOCK, bits);
    }
}

/// The code lengths of a block with the fixed code.
const FIXED: [u8; SYMBOLS] = {
    let (mut lengths, mut symbol) = ([0; SYMBOLS], 0);
    while symbol < SYMBOLS {
        lengths[symbol] = match symbol {
            144..256 => 9,
            256..280 => 7,
            DISTANCES.. => 5,
            _ => 8,
        };
        symbol += 1;
    }
    lengths
};

fn coded_bits(counts: &[u32], lengths: &[u8]) -> u64 {
    counts.iter().zip(lengths).map(|(count, length)| u64::from(*count) * u64::from(*length)).sum()
}

const fn stored_bits(bytes: usize) -> u64 {
    8 * (bytes as u64 + 5)
}

fn write_stored(mut bytes: &[u8], is_last: bool, bits: &mut Bits<'_>) {
    while !bytes.is_empty() {
        let length = u16::try_from(bytes.len()).unwrap_or(u16::MAX);
        let (part, rest) = bytes.split_at(length.into());
        bits.push((is_last && rest.is_empty()).into(), 3);
        bits.align();
        bits.push(u64::from(length) | u64::from(!length) << 16, 32);
        bits.align().extend_from_slice(part);
        bytes = rest;
    }
}

/// Estimates the bits for one alphabet: the entropy of its symbols, and its share of the header.
fn estimate(counts: &[u32]) -> u64 {
    let (mut total, mut sum, mut header) = (0, 0, 50);
    for count in counts.iter().filter(|count| **count > 0) {
        total += count;
        sum += times_log(*count);
        header += 4;
    }
    header + (times_log(total.max(1)).saturating_sub(sum) >> 16)
}

/// Approximates `count * log2(count)`, in units of 2^-16. A parabola stands for the logarithm between powers of two.
fn times_log(count: u32) -> u64 {
    let (count, whole) = (u64::from(count), count.ilog2());
    let fraction = (count << 16 >> whole) & 0xffff;
    count * ((u64::from(whole) << 16) + fraction + ((fraction * (0x1_0000 - fraction) * 22_700) >> 32))
}

/// The header of a block with its own code: the code lengths, run-length encoded and then Huffman coded.
struct Header {
    /// How many lengths are listed of the first alphabet, of the second, and of the header's own code.
    listed: [usize; 3],
    symbols: Vec<Symbol>,
    lengths: Vec<u8>,
}

impl Header {
    fn new(lengths: &[u8]) -> Self {
        let used = |lengths: &[u8]| lengths.iter().rposition(|length| *length > 0).map_or(0, |last| last + 1);
        let (literals, distances) = lengths.split_at(DISTANCES);
        let (literals, distances) = (&literals[..used(literals)], &distances[..used(distances)]);
        let all = [literals, distances].concat();
        let (mut symbols, mut counts, mut at) = (Vec::with_capacity(all.len()), [0; 19], 0);
        while let Some(length) = all.get(at) {
            let run = all[at..].iter().take(138).take_while(|other| *other == length).count();
            let (index, taken, least, extra_bits) = match (length, run) {
                (0, 11..) => (18, run, 11, 7),
                (0, 3..) => (17, run, 3, 3),
                (_, 3..) if at > 0 && all[at - 1] == *length => (16, run.min(6), 3, 2),
                _ => (usize::from(*length), 1, 1, 0),
            };
            symbols.push(Symbol { index, extra: taken - least, extra_bits });
            counts[index] += 1;
            at += taken;
        }
        let lengths = huffman::lengths(&counts, 7);
        let own = used(&HEADER_ORDER.map(|symbol| lengths[symbol])).max(4);
        Self { listed: [literals.len(), distances.len(), own], symbols, lengths }
    }

    fn bits(&self) -> u64 {
        let bits = |symbol: &Symbol| u64::from(self.lengths[symbol.index]) + u64::from(symbol.extra_bits);
        14 + 3 * self.listed[2] as u64 + self.symbols.iter().map(bits).sum::<u64>()
    }

    fn write(&self, bits: &mut Bits<'_>) {
        let [literals, distances, own] = self.listed;
        bits.push(((literals - 257) | (distances - 1) << 5 | (own - 4) << 10) as u64, 14);
        HEADER_ORDER[..own].iter().for_each(|symbol| bits.push(self.lengths[*symbol].into(), 3));
        let code = Code::new(&self.lengths);
        self.symbols.iter().for_each(|symbol| symbol.write(&code, 0, bits));
    }
}
