//! Device keys, and signatures over the heads of hash chains.
//!
//! The deltas of a replica form a hash chain, so a signature on the newest delta covers all earlier ones.
//!
//! Replicas diverge if they disagree on a signature, and Ed25519 verifiers disagree on crafted ones. So every platform uses
//! the ZIP-215 rules (ed25519-zebra). Under these rules, a batch and a single check accept the same signatures.

#[cfg(not(target_family = "wasm"))]
mod batch;
#[cfg(not(target_family = "wasm"))]
mod comb;
#[cfg(any(test, target_family = "wasm"))]
mod untabled;

use alloc::vec::Vec;

#[cfg(not(target_family = "wasm"))]
use ed25519_zebra::SigningKey;
use ed25519_zebra::{VerificationKey, VerificationKeyBytes};
use serde::{Deserialize, Serialize};

use crate::codec;
use crate::error::CodecError;
use crate::id::{Chain, DeviceKey, ReplicaId, Signature, SpaceId, domain, hash};
#[cfg(target_family = "wasm")]
use untabled::SigningKey;

/// Signs for one device, and verifies the signatures of all devices. The simulator has a cheaper implementation.
pub trait Identity: Send {
    /// The public key of this device.
    fn device(&self) -> DeviceKey;

    /// Signs the hash of a message.
    fn sign(&self, message: &[u8; 32]) -> Signature;

    /// Whether `signature` is `key`'s on the hash of a message.
    fn verify(&self, key: &DeviceKey, message: &[u8; 32], signature: &Signature) -> bool;

    /// Returns what [`Self::verify`] returns for each signature, in the same order. An implementation may be faster than that.
    fn verify_batch(&self, batch: &[SignedHash]) -> Vec<bool> {
        verify_each(self, batch)
    }
}

/// A signature to verify.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SignedHash {
    /// The device that is said to have signed.
    pub key: DeviceKey,
    /// The hash of the message.
    pub hash: [u8; 32],
    /// The signature.
    pub signature: Signature,
}

fn verify_each(identity: &(impl Identity + ?Sized), batch: &[SignedHash]) -> Vec<bool> {
    batch.iter().map(|signed| identity.verify(&signed.key, &signed.hash, &signed.signature)).collect()
}

fn verify_alone(SignedHash { key, hash, signature }: &SignedHash) -> bool {
    VerificationKey::try_from(key.0).is_ok_and(|key| key.verify(&signature.0.into(), hash).is_ok())
}

/// A device key pair.
#[derive(Clone)]
pub struct Ed25519(SigningKey);

impl Ed25519 {
    /// The key pair with this secret seed: 32 bytes from the system's random source. Only the owner may read them.
    pub fn from_seed(seed: [u8; 32]) -> Self {
        Self(SigningKey::from(seed))
    }
}

impl core::fmt::Debug for Ed25519 {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        write!(f, "Ed25519({:?})", self.device())
    }
}

impl Identity for Ed25519 {
    fn device(&self) -> DeviceKey {
        DeviceKey(VerificationKeyBytes::from(&self.0).into())
    }

    fn sign(&self, message: &[u8; 32]) -> Signature {
        Signature(self.0.sign(message).into())
    }

    fn verify(&self, key: &DeviceKey, message: &[u8; 32], signature: &Signature) -> bool {
        let signed = SignedHash { key: *key, hash: *message, signature: *signature };
        #[cfg(not(target_family = "wasm"))]
        return comb::COMBS
            .verify(&signed)
            .unwrap_or_else(|| verify_alone(&signed).then(|| comb::COMBS.note_valid(key)).is_some());
        // Pages have neither tables nor batches, which keeps their download small.
        #[cfg(target_family = "wasm")]
        verify_alone(&signed)
    }

    #[cfg(not(target_family = "wasm"))]
    fn verify_batch(&self, batch: &[SignedHash]) -> Vec<bool> {
        // A failed batch does not show which signature is invalid.
        if batch.len() > 1 && batch::all_valid(batch) {
            alloc::vec![true; batch.len()]
        } else {
            verify_each(self, batch)
        }
    }
}

/// The hash that a device signs to state that its replica has the chain hash `chain` at `seq`.
pub(crate) fn signed_head(space: &SpaceId, replica: &ReplicaId, seq: u64, chain: &Chain) -> [u8; 32] {
    hash(domain::SIGNED_HEAD, &[&space.0, replica.as_bytes(), &seq.to_le_bytes(), &chain.0])
}

/// The first record of a space. Its hash is the space's id, so a device that knows the id can verify the record.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Genesis {
    version: u8,
    nonce: [u8; 32],
    owner: DeviceKey,
    policy: u8,
}

/// Any device that knows the id may read and write. Writes are still signed.
const OPEN: u8 = 0;
/// Only members may read and write: see [`crate::members`].
const CLOSED: u8 = 1;

impl Genesis {
    /// A new open space. `nonce` has to be fresh random bytes.
    pub fn open(owner: DeviceKey, nonce: [u8; 32]) -> Self {
        Self::named_so(Self { version: 1, nonce, owner, policy: OPEN })
    }

    /// A new closed space, which belongs to `owner`. `nonce` has to be fresh random bytes. Takes about 65,000 hashes, because
    /// the id must show that the space is closed.
    pub fn closed(owner: DeviceKey, nonce: [u8; 32]) -> Self {
        Self::named_so(Self { version: 1, nonce, owner, policy: CLOSED })
    }

    /// Increments the nonce until the id shows the policy.
    fn named_so(mut self) -> Self {
        while !self.is_sound() {
            let [low, high, ..] = &mut self.nonce;
            (*low, *high) = match (low.wrapping_add(1), *high) {
                (0, high) => (0, high.wrapping_add(1)),
                next => next,
            };
            if *low == 0 && *high == 0 {
                self.nonce = hash(domain::GENESIS, &[&self.nonce]);
            }
        }
        self
    }

    /// Whether the version is known, and the id shows the policy.
    pub(crate) fn is_sound(&self) -> bool {
        self.version == 1 && self.policy <= CLOSED && self.space().is_closed() == (self.policy == CLOSED)
    }

    /// The device that created the space.
    pub const fn owner(&self) -> DeviceKey {
        self.owner
    }

    /// The id of the space.
    pub fn space(&self) -> SpaceId {
        SpaceId(hash(domain::GENESIS, &[&self.encode()]))
    }

    /// Its canonical bytes.
    pub fn encode(&self) -> Vec<u8> {
        codec::encode(self)
    }

    /// Reads canonical bytes.
    pub fn decode(bytes: &[u8]) -> Result<Self, CodecError> {
        codec::decode(bytes)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_id_of_a_space_is_the_hash_of_its_genesis() {
        let genesis = Genesis::open(DeviceKey([1; 32]), [2; 32]);
        assert_eq!(Genesis::decode(&genesis.encode()), Ok(genesis.clone()));
        assert_ne!(genesis.space(), Genesis::open(DeviceKey([1; 32]), [3; 32]).space());
        assert_ne!(genesis.space(), Genesis::open(DeviceKey([3; 32]), [2; 32]).space());
        let closed = Genesis::closed(DeviceKey([1; 32]), [2; 32]);
        assert!(closed.space().is_closed() && !genesis.space().is_closed());
    }

    #[test]
    fn a_signature_covers_every_bit_of_the_head() {
        let device = Ed25519::from_seed([3; 32]);
        let (space, replica) = (SpaceId([1; 32]), ReplicaId::from_u128(2));
        let head = signed_head(&space, &replica, 9, &Chain([4; 32]));
        let signature = device.sign(&head);
        assert!(device.verify(&device.device(), &head, &signature));
        for other in [
            signed_head(&SpaceId([0; 32]), &replica, 9, &Chain([4; 32])),
            signed_head(&space, &ReplicaId::from_u128(3), 9, &Chain([4; 32])),
            signed_head(&space, &replica, 8, &Chain([4; 32])),
            signed_head(&space, &replica, 9, &Chain([5; 32])),
        ] {
            assert!(!device.verify(&device.device(), &other, &signature));
        }
        for bit in 0..512 {
            let mut flipped = signature;
            flipped.0[bit / 8] ^= 1 << (bit % 8);
            assert!(!device.verify(&device.device(), &head, &flipped), "bit {bit}");
        }
        assert!(!device.verify(&DeviceKey([0xff; 32]), &head, &signature), "not a point");
    }

    /// With the neutral point as key and as commitment, and zero for the rest, the equation holds for every message. Verifiers of
    /// RFC 8032 disagree on it, and on its other encodings; ZIP-215 accepts them all. Only the owner of such a key is harmed.
    #[test]
    fn crafted_signatures_are_judged_as_zip_215_says() {
        let device = Ed25519::from_seed([3; 32]);
        let neutral = core::array::from_fn(|at| u8::from(at == 0));
        // The same point, its coordinate 1 written as 1 + p.
        let unreduced = core::array::from_fn(|at| match at {
            0 => 0xee,
            31 => 0x7f,
            _ => 0xff,
        });
        let signed = |commitment: [u8; 32], rest: [u8; 32]| {
            let mut signature = [0; 64];
            signature[..32].copy_from_slice(&commitment);
            signature[32..].copy_from_slice(&rest);
            Signature(signature)
        };
        let is_valid = |key, signature| {
            let honest = SignedHash { key: device.device(), hash: [8; 32], signature: device.sign(&[8; 32]) };
            let crafted = SignedHash { key, hash: [9; 32], signature };
            let alone = verify_alone(&crafted);
            assert_eq!(batch::all_valid(&[honest, crafted]), alone);
            assert_eq!(comb::tests::verify_with_table(&crafted), Some(alone));
            alone
        };
        // Zero encodes a point of order four. Only a verifier that multiplies by the cofactor always accepts it.
        for key in [neutral, unreduced, [0; 32]].map(DeviceKey) {
            for commitment in [neutral, unreduced, [0; 32]] {
                assert!(is_valid(key, signed(commitment, [0; 32])));
            }
            // The group order is congruent to zero. Accepting it would give every signature a second form.
            let mut order = [0; 32];
            order[..16].copy_from_slice(&0x14de_f9de_a2f7_9cd6_5812_631a_5cf5_d3ed_u128.to_le_bytes());
            order[31] = 0x10;
            assert!(!is_valid(key, signed(neutral, order)));
        }
    }
}
