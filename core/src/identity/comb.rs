//! Verifies the signatures of busy keys with precomputed tables.
//!
//! Most of a verification is spent on 253 doublings of a point. With a table for the key and one for the base point, 32 are left
//! (the comb method of Lim and Lee, 1994). The equation is that of ZIP-215, so the result never depends on the tables.

use alloc::boxed::Box;
use alloc::vec::Vec;
use core::sync::atomic::{AtomicU32, Ordering};

use curve25519_dalek::constants::ED25519_BASEPOINT_POINT;
use curve25519_dalek::edwards::CompressedEdwardsY;
use curve25519_dalek::traits::{Identity as _, IsIdentity};
use curve25519_dalek::{EdwardsPoint, Scalar};
use once_cell::race::OnceBox;

use super::SignedHash;
use super::batch::Terms;
use crate::id::DeviceKey;

/// A scalar is cut into this many rows of [`COLUMNS`] bits.
const ROWS: usize = 8;
const COLUMNS: usize = 256 / ROWS;
/// Most keys with a table. Each takes 40 KiB, and is never dropped.
const KEYS: usize = 8;
/// A key gets a table after this many valid signatures.
const BUSY: u8 = 64;

/// The tables of this process. All spaces share them.
pub(super) static COMBS: Combs = Combs::new();

/// See the module page.
pub(super) struct Combs {
    base: OnceBox<Comb>,
    keys: [OnceBox<(DeviceKey, Comb)>; KEYS],
    /// By the first byte of a key: its next three bytes, and the count of its valid signatures. Another key restarts the count.
    counts: [AtomicU32; 256],
}

impl Combs {
    const fn new() -> Self {
        Self {
            base: OnceBox::new(),
            keys: [const { OnceBox::new() }; KEYS],
            counts: [const { AtomicU32::new(0) }; 256],
        }
    }

    /// Whether a signature is valid. `None` if its key has no table.
    pub(super) fn verify(&self, signed: &SignedHash) -> Option<bool> {
        let (_, key) = self.keys.iter().map_while(OnceBox::get).find(|(key, _)| *key == signed.key)?;
        let base = self.base.get_or_init(|| Box::new(Comb::of(ED25519_BASEPOINT_POINT)));
        Some(Terms::of(signed).is_some_and(|Terms { r, s, k }| {
            let sum = (0..COLUMNS).rev().fold(EdwardsPoint::identity(), |sum, column| {
                sum + sum + base.point(&s, column) - key.point(&k, column)
            });
            (sum - r).mul_by_cofactor().is_identity()
        }))
    }

    /// Counts a valid signature of a key without a table.
    pub(super) fn note_valid(&self, key: &DeviceKey) {
        let [first, a, b, c, ..] = key.0;
        let counter = &self.counts[usize::from(first)];
        // A race loses a count, which does no harm.
        let [known @ .., count] = counter.load(Ordering::Relaxed).to_le_bytes();
        let count = if known == [a, b, c] { count.saturating_add(1) } else { 1 };
        counter.store(u32::from_le_bytes([a, b, c, count]), Ordering::Relaxed);
        if count == BUSY
            && let Some(free) = self.keys.iter().find(|slot| slot.get().is_none())
            && let Some(point) = CompressedEdwardsY(key.0).decompress()
        {
            free.get_or_init(|| Box::new((*key, Comb::of(point))));
        }
    }
}

/// Multiples of a point. Bit `row` of an index adds `2^(row * COLUMNS)` times the point.
struct Comb(Vec<EdwardsPoint>);

impl Comb {
    fn of(mut point: EdwardsPoint) -> Self {
        let mut sums = Vec::with_capacity(1 << ROWS);
        sums.push(EdwardsPoint::identity());
        for _ in 0..ROWS {
            (0..sums.len()).for_each(|index| sums.push(sums[index] + point));
            (0..COLUMNS).for_each(|_| point += point);
        }
        Self(sums)
    }

    /// The multiple for one column of a scalar's bits.
    fn point(&self, scalar: &Scalar, column: usize) -> &EdwardsPoint {
        let bit = |at: usize| usize::from(scalar.as_bytes()[at / 8] >> (at % 8) & 1);
        &self.0[(0..ROWS).map(|row| bit(row * COLUMNS + column) << row).sum::<usize>()]
    }
}

#[cfg(test)]
pub(super) mod tests {
    use rejoin_testkit::properties;

    use super::*;
    use crate::identity::batch::tests::signed;
    use crate::identity::verify_alone;

    /// Verifies a signature with a new table for its key.
    pub(in crate::identity) fn verify_with_table(signed: &SignedHash) -> Option<bool> {
        let combs = Combs::new();
        (0..BUSY).for_each(|_| combs.note_valid(&signed.key));
        combs.verify(signed)
    }

    properties! {
        fn a_table_accepts_what_the_library_accepts(device: u8, hash: u8, bit: u16) -> bool {
            let mut signed = signed(device, hash);
            let bytes = signed.key.0.iter_mut().chain(&mut signed.hash).chain(&mut signed.signature.0);
            // One in two is damaged.
            bytes.skip(usize::from(bit) / 8 % 256).take(1).for_each(|byte| *byte ^= 1 << (bit % 8));
            let is_point = CompressedEdwardsY(signed.key.0).decompress().is_some();
            verify_with_table(&signed) == is_point.then(|| verify_alone(&signed))
        }
    }

    #[test]
    fn only_the_first_busy_keys_get_a_table() {
        let combs = Combs::new();
        let rare: Vec<_> = (100..=255).map(|device| signed(device, 1)).collect();
        rare.iter().for_each(|rare| combs.note_valid(&rare.key));
        for device in 0..10 {
            let busy = signed(device, 1);
            (1..BUSY).for_each(|_| combs.note_valid(&busy.key));
            assert_eq!(combs.verify(&busy), None);
            combs.note_valid(&busy.key);
            assert_eq!(combs.verify(&busy), (usize::from(device) < KEYS).then_some(true));
        }
    }
}
