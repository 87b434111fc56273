//! The cost of the cryptography, which bounds the other workloads.

use std::hint::black_box;

use rejoin_benches::closed::secret;
use rejoin_benches::measure::{Measures, cpu};
use rejoin_core::identity::{Ed25519, Identity as _, SignedHash};
use rejoin_core::row::{Entry, Kind, Object, Payload};
use rejoin_core::{Dot, ReplicaId, Timestamp};

/// Measures signatures and hashes, in microseconds.
pub(crate) fn signing() -> Measures {
    const TIMES: usize = 2000;
    let identity = Ed25519::from_seed(secret(1));
    let device = identity.device();
    let messages: Vec<[u8; 32]> = (0..TIMES).map(|at| *blake3::hash(&at.to_le_bytes()).as_bytes()).collect();
    let each = |seconds: f64| seconds * 1e6 / TIMES as f64;
    let (signatures, signing) =
        cpu(|| messages.iter().map(|message| identity.sign(message)).collect::<Vec<_>>());
    // A key gets a table after some signatures.
    let (sound, busy) = cpu(|| {
        let signed = messages.iter().zip(&signatures);
        signed.filter(|(message, signature)| identity.verify(&device, message, signature)).count()
    });
    assert_eq!(sound, TIMES, "own signatures are sound");
    let map = Object::new(Kind::LWW_MAP, "m").expect("the path is sound");
    let row = |message: &[u8; 32]| {
        map.row(&message[..17]).ok().zip(Payload::from_slice(message)).expect("the row is short")
    };
    let (rows, dot): (Vec<_>, _) = (messages.iter().map(row).collect(), Dot::new(ReplicaId::from_u128(1), 1));
    let (_, hashing) = cpu(|| {
        rows.into_iter()
            .fold(0, |sum, (key, payload)| sum ^ Entry::new(&key, dot, Timestamp(1), payload).hash.0[0])
    });
    Measures::default()
        .with("sign us", each(signing))
        .with("check us", first_signature() * 1e6)
        .with("busy us", each(busy))
        .with("hash us", each(hashing))
        .with("leaf us", leaf() * 1e6)
        .with("batch us", batch() * 1e6)
}

/// The seconds to hash the bytes of a full leaf of the tree, at the speed that BLAKE3 reaches on a long input.
fn leaf() -> f64 {
    const TIMES: u32 = 100;
    const LEAVES: u32 = 32;
    /// Each of 256 dots has a seq and a content hash.
    const LEAF_BYTES: usize = 256 * (8 + 16);
    let bytes = vec![7; LEAVES as usize * LEAF_BYTES];
    let ((), seconds) = cpu(|| (0..TIMES).for_each(|_| _ = black_box(blake3::hash(black_box(&bytes)))));
    seconds / f64::from(TIMES * LEAVES)
}

fn signed(id: u64) -> SignedHash {
    let device = Ed25519::from_seed(secret(id));
    SignedHash { key: device.device(), hash: [7; 32], signature: device.sign(&[7; 32]) }
}

/// The seconds to verify the first signature of a device.
fn first_signature() -> f64 {
    const TIMES: u32 = 2000;
    let all: Vec<_> = (100..100 + u64::from(TIMES)).map(signed).collect();
    let identity = Ed25519::from_seed(secret(1));
    let (sound, seconds) = cpu(|| all.iter().all(|it| identity.verify(&it.key, &it.hash, &it.signature)));
    assert!(sound, "own signatures are sound");
    seconds / f64::from(TIMES)
}

/// The seconds to verify the signatures of 15 devices at once, as the merge of W3 does.
fn batch() -> f64 {
    const TIMES: u32 = 100;
    let (batch, identity): (Vec<_>, _) = ((2..=16).map(signed).collect(), Ed25519::from_seed(secret(1)));
    let (sound, seconds) = cpu(|| (0..TIMES).all(|_| identity.verify_batch(black_box(&batch)) == [true; 15]));
    assert!(sound, "own signatures are sound");
    seconds / f64::from(TIMES)
}
