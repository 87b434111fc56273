//! Tests of signatures on deltas that pass from log to log.

use alloc::collections::BTreeMap;

use super::wire::{KEY, packed, records};
use super::*;
use crate::id::Signature;
use crate::sync::deltas::{Linker, Tails};

/// Five deltas of A as B receives them, with signatures only at the indices in `signed`.
fn received(pair: &Pair, signed: &[usize]) -> VecDeque<Received> {
    let mut records = records(&pair.engines[0], 0);
    assert_eq!(records.len(), 5);
    for (at, record) in records.iter_mut().enumerate() {
        record.signature = record.signature.filter(|_| signed.contains(&at));
    }
    let frame = packed(pair, &records, true);
    let (names, mut tails) = (BTreeMap::new(), Tails::default());
    let mut linker = Linker::new(&pair.engines[1].space, &mut tails);
    linker.names = Some((KEY, &names));
    linker.unpack(&frame).ok().unwrap().into()
}

/// Regression: if the last delta of a frame was unsigned, the frame carried no signature at all.
#[test]
fn signed_deltas_do_not_wait_for_later_unsigned_ones() {
    for (signed, applied) in [(&[2][..], 3), (&[0, 3], 4), (&[1, 4], 5), (&[], 0)] {
        let mut pair = apart(1 << 20);
        let mut queue = received(&pair, signed);
        let done = pair.engines[1].space.apply_received(NOW, &mut queue, true, None);
        assert_eq!((done, queue.len() as u64), (Ok(Applied::Done(applied)), 5 - applied), "{signed:?}");
    }
}

/// Regression: an unverified signature was stored in the log, and the peer that forwarded it was treated as misbehaving.
#[test]
fn an_unverified_signature_is_not_stored() {
    let mut pair = apart(1 << 20);
    let mut queue = received(&pair, &[4]);
    queue[1].signature = Some(Signature([7; 64]));
    let done = pair.engines[1].space.apply_received(NOW, &mut queue, true, None);
    assert_eq!(done, Ok(Applied::Done(5)));
    pair.save();
    let kept = records(&pair.engines[1], 0).into_iter().map(|record| record.signature.is_some());
    assert_eq!(kept.collect::<Vec<_>>(), [false, false, false, false, true]);
}

/// Regression: a relay split a log that exceeded the session buffer into different frames than it had received. No frame ended at a
/// signature, so the relay was disconnected.
#[test]
fn a_large_log_passes_through_a_relay() {
    let open = |device| {
        // Two deltas a frame.
        let config = Config {
            log_bytes: 1 << 24,
            chunk_bytes: 450_000,
            push: Push::Streams,
            ..Config::new(SpaceId([7; 32]))
        };
        let identity = Box::new(Ed25519::from_seed([device; 32]));
        Engine::open(config, identity, MemoryStore::new(), [device; 32]).unwrap()
    };
    let mut pair = Pair::new([open(1), open(3)]);
    let large = "x".repeat(200_000);
    write(&mut pair.engines[0], 0, &large);
    pair.save();
    pair.meet(1, |_, _| {});
    let [author, last] = pair.engines;
    let mut pair = Pair::new([author, open(2)]);
    for row in 1..24 {
        write(&mut pair.engines[0], row, &large);
        pair.save();
    }
    pair.meet(2, |_, _| {});
    assert_eq!(pair.closed, []);
    let [_, relay] = pair.engines;
    let signed = records(&relay, 0).into_iter().filter(|record| record.signature.is_some()).count();
    assert_eq!(signed, 12);
    let mut pair = Pair::new([relay, last]);
    pair.meet(3, |_, _| {});
    assert_eq!(pair.closed, []);
    pair.check_same();
}
