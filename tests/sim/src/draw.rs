//! Random draws. A `u64` seed and a stream number determine a sequence, the same on every platform.
//!
//! Each step of a schedule has its own stream, so removing a step does not change the draws of the others. That makes shrinking
//! possible.

use rand_core::Rng;
use rand_pcg::Pcg64Mcg;

/// The numbers of the streams that do not belong to a step.
pub mod stream {
    /// The enabled faults and the sizes of the schedule.
    pub const FAULTS: u64 = 1 << 32;
    /// The configuration of a machine. Add the machine's number.
    pub const MACHINE: u64 = 2 << 32;
    /// The phase after the faults.
    pub const SETTLE: u64 = 3 << 32;
    /// When the more expensive checks run.
    pub const LOOK: u64 = 4 << 32;
    /// The random seeds of the engines. Add the machine's number and life.
    pub const ENTROPY: u64 = 5 << 32;
    /// Whether there is a change feed. The next stream decides its retention and when it is read.
    pub const FEED: u64 = 7 << 32;
    /// Whether a machine holds large removals for approval. Add the machine's number.
    pub const HELD: u64 = 8 << 32;
    /// Whether the hosts save writes beside merges.
    pub const SIDE: u64 = 9 << 32;
    /// Whether a machine fits its log to its entries. Add the machine's number.
    pub const FITTED: u64 = 10 << 32;
    /// The shape of the tree, which all machines share.
    pub const TREE: u64 = 6 << 32;
}

/// A sequence of draws.
#[derive(Clone, Debug)]
pub struct Draw(Pcg64Mcg);

impl Draw {
    /// Returns the sequence for a seed and a stream number.
    pub fn new(seed: u64, stream: u64) -> Self {
        let high = mix(seed ^ mix(stream));
        let low = mix(high ^ seed.rotate_left(32));
        Self(Pcg64Mcg::new(u128::from(high) << 64 | u128::from(low)))
    }

    /// Draws any number.
    pub fn number(&mut self) -> u64 {
        self.0.next_u64()
    }

    /// Draws a number below `end`, which must not be 0.
    pub fn below(&mut self, end: u64) -> u64 {
        debug_assert!(end > 0);
        // The bias is below 2^-32 for everything drawn here.
        #[allow(clippy::cast_possible_truncation, reason = "the high half of a product is below `end`")]
        let drawn = ((u128::from(self.number()) * u128::from(end)) >> 64) as u64;
        drawn
    }

    /// Draws an index below `len`, which must not be 0.
    #[allow(clippy::cast_possible_truncation, reason = "below a usize")]
    pub fn index(&mut self, len: usize) -> usize {
        self.below(len as u64) as usize
    }

    /// Draws a number in `low..=high`.
    pub fn range(&mut self, low: u64, high: u64) -> u64 {
        low + self.below(high - low + 1)
    }

    /// Draws a number in `low..=high` with a uniform bit length, so every order of magnitude is equally likely.
    pub fn magnitude(&mut self, low: u64, high: u64) -> u64 {
        let bits = |n: u64| u64::from(n.bit_width());
        let bits = self.range(bits(low), bits(high));
        let top = if bits == 0 { 0 } else { 1_u64 << (bits - 1) };
        self.range(top, top.saturating_mul(2).saturating_sub(1).max(top)).clamp(low, high)
    }

    /// Returns true `per_mille` times in a thousand.
    pub fn chance(&mut self, per_mille: u32) -> bool {
        self.below(1000) < u64::from(per_mille)
    }

    /// Picks an item, or `None` from an empty slice.
    pub fn pick<'a, T>(&mut self, items: &'a [T]) -> Option<&'a T> {
        if items.is_empty() { None } else { Some(&items[self.index(items.len())]) }
    }

    /// Draws an index in proportion to its weight. Returns `None` if all weights are 0.
    pub fn weighted(&mut self, weights: &[u32]) -> Option<usize> {
        let total: u64 = weights.iter().map(|weight| u64::from(*weight)).sum();
        if total == 0 {
            return None;
        }
        let mut at = self.below(total);
        weights.iter().position(|weight| {
            let weight = u64::from(*weight);
            let here = at < weight;
            at = at.wrapping_sub(weight);
            here
        })
    }

    /// Draws 32 bytes.
    pub fn seed(&mut self) -> [u8; 32] {
        let mut seed = [0; 32];
        self.0.fill_bytes(&mut seed);
        seed
    }
}

/// The finaliser of splitmix64. It maps neighbouring numbers to unrelated ones.
pub const fn mix(n: u64) -> u64 {
    let n = n.wrapping_add(0x9e37_79b9_7f4a_7c15);
    let n = (n ^ (n >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    let n = (n ^ (n >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    n ^ (n >> 31)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn draws_stay_in_their_bounds() {
        let mut draw = Draw::new(7, 1);
        for _ in 0..2000 {
            assert!((3..=9).contains(&draw.range(3, 9)));
            assert!((64..=65_536).contains(&draw.magnitude(64, 65_536)));
            assert!(draw.magnitude(0, 0) == 0);
            assert_eq!(draw.weighted(&[0, 4, 0]), Some(1));
        }
        assert_eq!(draw.weighted(&[0, 0]), None);
        assert!(draw.chance(1000) && !draw.chance(0));
    }

    #[test]
    fn streams_of_one_seed_are_unrelated_and_repeatable() {
        assert_ne!(Draw::new(1, 1).number(), Draw::new(1, 2).number());
        assert_ne!(Draw::new(1, 1).number(), Draw::new(2, 1).number());
        assert_eq!(Draw::new(1, 1).number(), Draw::new(1, 1).number());
    }
}
