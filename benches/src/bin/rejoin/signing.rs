//! The cost of the cryptography of one write.

use rejoin_benches::closed::secret;
use rejoin_benches::measure::{Measures, cpu};
use rejoin_core::identity::{Ed25519, Identity as _};
use rejoin_core::row::{Entry, Kind, Object, Payload};
use rejoin_core::{Dot, ReplicaId, Timestamp};

/// Measures a signature and the hash of a write, in microseconds.
pub(crate) fn signing() -> Measures {
    const TIMES: usize = 2000;
    let identity = Ed25519::from_seed(secret(1));
    let device = identity.device();
    let messages: Vec<[u8; 32]> = (0..TIMES).map(|at| *blake3::hash(&at.to_le_bytes()).as_bytes()).collect();
    let each = |seconds: f64| seconds * 1e6 / TIMES as f64;
    let (signatures, signing) =
        cpu(|| messages.iter().map(|message| identity.sign(message)).collect::<Vec<_>>());
    let (sound, checking) = cpu(|| {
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
        .with("check us", each(checking))
        .with("hash us", each(hashing))
}
