//! Random bytes from the host's seed, as BLAKE3(seed, counter). The simulator can repeat them.

use crate::id::{cut, domain, hash};

pub(crate) struct Entropy {
    seed: [u8; 32],
    drawn: u64,
}

impl Entropy {
    pub(crate) const fn new(seed: [u8; 32]) -> Self {
        Self { seed, drawn: 0 }
    }

    pub(crate) fn draw<const N: usize>(&mut self) -> [u8; N] {
        self.drawn += 1;
        cut(&hash(domain::ENTROPY, &[&self.seed, &self.drawn.to_le_bytes()]))
    }

    /// A number below `bound`, uniform enough for jitter.
    pub(crate) fn below(&mut self, bound: u64) -> u64 {
        u64::from_le_bytes(self.draw()) % bound.max(1)
    }
}
