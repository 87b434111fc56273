//! Huffman codes and the bit stream of the [deflate encoder](super::deflate) (RFC 1951, sections 3.1.1 and 3.2.2).

use alloc::vec;
use alloc::vec::Vec;

/// The longest code that is made. Deflate allows 15 bits, but four codes of 14 bits fit in one write.
pub(super) const LONGEST_CODE: u8 = 14;

/// Appends bits to a vector, least significant first.
pub(super) struct Bits<'a> {
    bytes: &'a mut Vec<u8>,
    /// The bits of the incomplete last byte, and their number.
    pending: u64,
    count: u32,
}

impl<'a> Bits<'a> {
    pub(super) const fn new(bytes: &'a mut Vec<u8>) -> Self {
        Self { bytes, pending: 0, count: 0 }
    }

    /// Appends a value of at most 56 bits.
    #[inline]
    pub(super) fn push(&mut self, value: u64, length: u32) {
        let (pending, count) = (self.pending | value << self.count, self.count + length);
        let end = self.bytes.len() + count as usize / 8;
        self.bytes.extend_from_slice(&pending.to_le_bytes());
        self.bytes.truncate(end);
        (self.pending, self.count) = (pending >> (count & !7), count & 7);
    }

    /// Pads the last byte with zeros, and returns the vector.
    pub(super) fn align(&mut self) -> &mut Vec<u8> {
        self.push(0, (8 - self.count) % 8);
        self.bytes
    }
}

/// A canonical Huffman code, with a word for each symbol.
pub(super) struct Code(Vec<Word>);

#[derive(Clone, Copy, Default)]
#[repr(align(8))]
struct Word {
    /// In the order of the stream.
    bits: u16,
    /// Two to the power of `length`. On x86, a multiplication is faster than a shift by a variable count.
    scale: u16,
    length: u32,
}

impl Code {
    pub(super) fn new(lengths: &[u8]) -> Self {
        // The next code of each length, aligned to the left of 16 bits.
        let mut next = [0_u16; 17];
        for length in lengths.iter().filter(|length| **length > 0) {
            let longer = &mut next[usize::from(*length) + 1];
            *longer = longer.wrapping_add(1 << (16 - length));
        }
        (1..next.len()).for_each(|length| next[length] = next[length].wrapping_add(next[length - 1]));
        let mut codes = vec![Word::default(); lengths.len()];
        for (code, length) in codes.iter_mut().zip(lengths).filter(|(_, length)| **length > 0) {
            let next = &mut next[usize::from(*length)];
            *code = Word { bits: next.reverse_bits(), scale: 1 << length, length: (*length).into() };
            *next = next.wrapping_add(1 << (16 - length));
        }
        Self(codes)
    }

    pub(super) fn write(&self, symbol: usize, bits: &mut Bits<'_>) {
        bits.push(self.0[symbol].bits.into(), self.0[symbol].length);
    }

    /// Writes each byte as a symbol.
    pub(super) fn write_bytes(&self, bytes: &[u8], bits: &mut Bits<'_>) {
        let (codes, (fours, rest)) = (&self.0[..256], bytes.as_chunks::<4>());
        // Like `Bits::push`, with its state in registers.
        for fours in fours.chunks(256 / 8) {
            let (mut pending, mut count, mut buffer, mut end) = (bits.pending, bits.count, [0; 256 + 8], 0);
            for four in fours {
                let words = four.iter().rev().map(|byte| &codes[usize::from(*byte)]);
                let (value, length) = words.fold((0, 0), |(value, length), word| {
                    (value * u64::from(word.scale) + u64::from(word.bits), length + word.length)
                });
                (pending, count) = (pending | value << count, count + length);
                buffer[end % 256..][..8].copy_from_slice(&pending.to_le_bytes());
                (end, pending, count) = (end + count as usize / 8, pending >> (count & !7), count & 7);
            }
            bits.bytes.extend_from_slice(&buffer[..end]);
            (bits.pending, bits.count) = (pending, count);
        }
        rest.iter().for_each(|byte| self.write(usize::from(*byte), bits));
    }
}

/// Returns the code length of each symbol: 0 if it is unused, and at most `longest`.
///
/// The code has at least two symbols, because decoders reject an incomplete code.
pub(super) fn lengths(counts: &[u32], longest: u8) -> Vec<u8> {
    // The used symbols by rising count. An insertion adds less to a page's download than a sort does.
    let mut leaves: Vec<(u32, usize)> = Vec::with_capacity(counts.len());
    for (symbol, count) in counts.iter().enumerate().filter(|(_, count)| **count > 0) {
        leaves.insert(leaves.partition_point(|leaf| leaf.0 <= *count), (*count, symbol));
    }
    for unused in
        (0..counts.len()).filter(|symbol| counts[*symbol] == 0).take(2_usize.saturating_sub(leaves.len()))
    {
        leaves.insert(0, (0, unused));
    }
    let mut least = 1;
    loop {
        let depths = depths(leaves.iter().map(|leaf| leaf.0.max(least)).collect());
        if depths.iter().all(|depth| *depth <= longest) {
            let mut lengths = vec![0; counts.len()];
            leaves.iter().zip(depths).for_each(|(leaf, depth)| lengths[leaf.1] = depth);
            return lengths;
        }
        // The tree gets flatter if rare symbols count more.
        least *= 2;
    }
}

/// Builds a Huffman tree over rising weights. Returns the depth of each leaf, followed by those of the inner nodes.
fn depths(mut weights: Vec<u32>) -> Vec<u8> {
    let (leaves, nodes) = (weights.len(), 2 * weights.len() - 1);
    let mut parents = vec![0; nodes];
    // Inner nodes are made in rising order too. So the lightest node is the next leaf or the next inner node.
    let (mut leaf, mut inner) = (0, leaves);
    weights.resize(nodes, 0);
    for parent in leaves..nodes {
        for _ in 0..2 {
            let is_leaf = leaf < leaves && (inner == parent || weights[leaf] <= weights[inner]);
            let child = if is_leaf { &mut leaf } else { &mut inner };
            weights[parent] += weights[*child];
            parents[*child] = parent;
            *child += 1;
        }
    }
    let mut depths = vec![0; nodes];
    (0..nodes - 1).rev().for_each(|node| depths[node] = depths[parents[node]] + 1);
    depths
}

#[cfg(test)]
mod tests {
    use rejoin_testkit::properties;

    use super::*;

    properties! {
        fn a_code_is_complete_and_within_its_limit(exponents: [u8; 19]) -> bool {
            // Powers of two make the deepest trees.
            let counts = exponents.map(|exponent| (1_u32 << (exponent % 22)) / 4);
            [7, LONGEST_CODE].into_iter().all(|longest| {
                let lengths = lengths(&counts, longest);
                let space: u32 = lengths.iter().filter(|length| **length > 0).map(|length| 1 << (15 - length)).sum();
                let fits = |(count, length): (&u32, &u8)| *length <= longest && (*count == 0 || *length > 0);
                space == 1 << 15 && counts.iter().zip(&lengths).all(fits)
            })
        }
    }
}
