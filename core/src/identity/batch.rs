//! Verifies many signatures with one multiscalar multiplication. Each key is decompressed once.
//!
//! This is the batch equation of ZIP-215, for signatures (R, s) by keys A with challenges k:
//!
//! ```text
//! 8 * sum(z * (R + k * A - s * B)) = 0
//! ```
//!
//! A forger must not be able to choose the 128-bit coefficients z. Core has no random source, so they come from a hash of
//! the whole batch, as in BIP 340. ed25519-zebra has the same equation, but it needs a randomly seeded hash map.

use alloc::vec::Vec;

use curve25519_dalek::constants::ED25519_BASEPOINT_POINT;
use curve25519_dalek::edwards::CompressedEdwardsY;
use curve25519_dalek::traits::{IsIdentity, VartimeMultiscalarMul};
use curve25519_dalek::{EdwardsPoint, Scalar};
use sha2::{Digest, Sha512};

use super::SignedHash;

/// The terms of one signature's equation.
pub(super) struct Terms {
    pub(super) r: EdwardsPoint,
    pub(super) s: Scalar,
    pub(super) k: Scalar,
}

impl Terms {
    /// Returns `None` if R is not a point, or if s is not reduced.
    pub(super) fn of(SignedHash { key, hash, signature }: &SignedHash) -> Option<Self> {
        let (r, s) = (*signature.0.first_chunk()?, *signature.0.last_chunk()?);
        let k = Sha512::new().chain_update(r).chain_update(key.0).chain_update(hash).finalize();
        Some(Self {
            r: CompressedEdwardsY(r).decompress()?,
            s: Scalar::from_canonical_bytes(s).into_option()?,
            k: Scalar::from_bytes_mod_order_wide(&k.into()),
        })
    }
}

/// Whether every signature is valid.
pub(super) fn all_valid(batch: &[SignedHash]) -> bool {
    weighted_sum(batch).is_some_and(|sum| sum.mul_by_cofactor().is_identity())
}

/// Returns `None` if a key or a signature is malformed.
fn weighted_sum(batch: &[SignedHash]) -> Option<EdwardsPoint> {
    let mut transcript = blake3::Hasher::new_derive_key("rejoin 2026 signature batch");
    for SignedHash { key, hash, signature } in batch {
        transcript.update(&key.0).update(hash).update(&signature.0);
    }
    let mut coefficients = transcript.finalize_xof();
    let (mut scalars, mut points) = (alloc::vec![Scalar::ZERO], alloc::vec![ED25519_BASEPOINT_POINT]);
    // Each key, with the index of its term.
    let mut keys: Vec<(_, usize)> = Vec::new();
    for signed @ SignedHash { key, .. } in batch {
        let Terms { r, s, k } = Terms::of(signed)?;
        let mut z = [0; 16];
        coefficients.fill(&mut z);
        let z = Scalar::from(u128::from_le_bytes(z));
        scalars[0] -= z * s;
        scalars.push(z);
        points.push(r);
        let weight = z * k;
        if let Some((_, term)) = keys.iter().find(|(other, _)| *other == key) {
            scalars[*term] += weight;
        } else {
            keys.push((key, points.len()));
            scalars.push(weight);
            points.push(CompressedEdwardsY(key.0).decompress()?);
        }
    }
    Some(EdwardsPoint::vartime_multiscalar_mul(scalars, points))
}

#[cfg(test)]
pub(super) mod tests {
    use rejoin_testkit::properties;

    use super::*;
    use crate::identity::{Ed25519, Identity};

    pub(in crate::identity) fn signed(device: u8, hash: u8) -> SignedHash {
        let (device, hash) = (Ed25519::from_seed([device; 32]), [hash; 32]);
        SignedHash { key: device.device(), hash, signature: device.sign(&hash) }
    }

    properties! {
        fn a_batch_accepts_what_single_checks_accept(items: Vec<(u8, u8, u16)>) -> bool {
            let damaged = |(device, hash, bit): &(u8, u8, u16)| {
                let (mut signed, bit) = (signed(device % 3, *hash), usize::from(*bit));
                let bytes = signed.key.0.iter_mut().chain(&mut signed.hash).chain(&mut signed.signature.0);
                // One in eight is damaged.
                bytes.skip(bit / 8 % 1024).take(1).for_each(|byte| *byte ^= 1 << (bit % 8));
                signed
            };
            let batch: Vec<SignedHash> = items.iter().take(6).map(damaged).collect();
            let device = Ed25519::from_seed([9; 32]);
            let single: Vec<bool> = batch.iter().map(|one| device.verify(&one.key, &one.hash, &one.signature)).collect();
            all_valid(&batch) != single.contains(&false) && device.verify_batch(&batch) == single
        }
    }

    /// With equal coefficients, the two errors would cancel out.
    #[test]
    fn opposite_errors_do_not_cancel_out() {
        let mut batch = [signed(1, 1), signed(1, 2)];
        for (signed, error) in batch.iter_mut().zip([Scalar::ONE, -Scalar::ONE]) {
            let response = &mut signed.signature.0[32..];
            let wrong = Scalar::from_bytes_mod_order(response.try_into().unwrap()) + error;
            response.copy_from_slice(wrong.as_bytes());
        }
        assert!(!all_valid(&batch));
    }
}
