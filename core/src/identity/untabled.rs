//! The signing key for pages: that of ed25519-zebra, without its table.
//!
//! ed25519-zebra multiplies the base point with a table of its multiples, which is 30 kB and does not compress. This module
//! multiplies it like any other point, and a write in a page is no slower. The rest is section 5.1.6 of RFC 8032, with the same
//! arithmetic and in constant time. Signatures are deterministic, so a test compares them with those of ed25519-zebra.

use curve25519_dalek::constants::ED25519_BASEPOINT_POINT;
use curve25519_dalek::scalar::{Scalar, clamp_integer};
use ed25519_zebra::{Signature, VerificationKeyBytes};
use sha2::{Digest, Sha512};

/// An expanded Ed25519 key pair.
#[derive(Clone)]
pub(super) struct SigningKey {
    secret: Scalar,
    /// The second half of the expanded secret, from which each signature's nonce is derived.
    prefix: [u8; 32],
    public: [u8; 32],
}

fn digest(parts: [&[u8]; 3]) -> [u8; 64] {
    let mut hasher = Sha512::new();
    parts.iter().for_each(|part| hasher.update(part));
    hasher.finalize().into()
}

fn times_base(scalar: &Scalar) -> [u8; 32] {
    (ED25519_BASEPOINT_POINT * scalar).compress().to_bytes()
}

impl From<[u8; 32]> for SigningKey {
    fn from(seed: [u8; 32]) -> Self {
        let expanded = digest([&seed, &[], &[]]);
        let (mut low, mut prefix) = ([0; 32], [0; 32]);
        low.copy_from_slice(&expanded[..32]);
        prefix.copy_from_slice(&expanded[32..]);
        let secret = Scalar::from_bytes_mod_order(clamp_integer(low));
        Self { secret, prefix, public: times_base(&secret) }
    }
}

impl From<&SigningKey> for VerificationKeyBytes {
    fn from(key: &SigningKey) -> Self {
        key.public.into()
    }
}

impl SigningKey {
    pub(super) fn sign(&self, message: &[u8]) -> Signature {
        let nonce = Scalar::from_bytes_mod_order_wide(&digest([&self.prefix, message, &[]]));
        let commitment = times_base(&nonce);
        let challenge = Scalar::from_bytes_mod_order_wide(&digest([&commitment, &self.public, message]));
        let mut signature = [0; 64];
        signature[..32].copy_from_slice(&commitment);
        signature[32..].copy_from_slice((nonce + challenge * self.secret).as_bytes());
        signature.into()
    }
}

#[cfg(test)]
mod tests {
    use alloc::vec::Vec;

    use rejoin_testkit::properties;

    use super::*;

    properties! {
        fn it_signs_as_ed25519_zebra_does(seed: u128, message: Vec<u8>) -> bool {
            let seed = crate::id::hash(b"a seed", &[&seed.to_le_bytes()]);
            let (small, large) = (SigningKey::from(seed), ed25519_zebra::SigningKey::from(seed));
            let same_key = VerificationKeyBytes::from(&small) == VerificationKeyBytes::from(&large);
            same_key && small.sign(&message) == large.sign(&message)
        }
    }
}
