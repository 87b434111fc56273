//! When an engine computes its root. A sync used to hash each changed leaf twice: for the hello, and for the proof.

use super::*;
use crate::sync::message::Claim;

/// Two engines, each with 2,000 rows of its own if it `writes`. Their trees are not hashed yet.
fn offline(log_bytes: u64, writes: [bool; 2]) -> Pair {
    let mut pair = Pair::new([1, 2].map(|device| engine(device, device, log_bytes, MemoryStore::new())));
    for (side, part) in
        (0..2).filter(|side| writes[*side]).flat_map(|side| (0..8).map(move |part| (side, part)))
    {
        let object = Object::new(Kind(200), &alloc::format!("t{side}")).unwrap();
        let put = |tx: &mut Transaction<'_, MemoryStore>| {
            (0..250).try_for_each(|row| tx.put(object.row(&[part, row]).unwrap(), Payload::default()))
        };
        pair.engines[side].write(NOW, put).unwrap();
        pair.engines[side].config.chunk_bytes = 1000;
        pair.save();
    }
    pair
}

fn has_agreed(pair: &Pair) -> [bool; 2] {
    pair.events.each_ref().map(|events| events.iter().any(|event| matches!(event, Event::InSync { .. })))
}

/// Regression: a catch-up of more than three frames used up the eager proofs, and the agreement waited for the next hello.
#[test]
fn a_costly_root_is_claimed_once_and_both_sides_agree_without_a_timer() {
    for log_bytes in [0, 1 << 20] {
        for writes in [[true, true], [true, false], [false, true]] {
            let (mut pair, mut claims) = (offline(log_bytes, writes), [0; 2]);
            pair.meet(1, |to, message| match message {
                Message::Hello(hello) if hello.claim == Claim::BLANK => {}
                Message::Hello(_) | Message::Root(_) | Message::Settled(..) => claims[1 - to] += 1,
                _ => {}
            });
            // An offer of a snapshot needs the tree, so claims are cheap after it.
            let is_once = |side: usize| log_bytes == 0 || !writes[side] || claims[side] == 1;
            assert!(is_once(0) && is_once(1), "{claims:?} for {writes:?}");
            assert_eq!(has_agreed(&pair), [true; 2], "{writes:?}, log of {log_bytes}");
            pair.check_same();
        }
    }
}

#[test]
fn hellos_with_different_vectors_hash_no_tree() {
    let mut pair = offline(1 << 20, [true, true]);
    pair.connect(1);
    for _ in 0..2 {
        let (to, frame) = pair.wire.pop_front().unwrap();
        pair.engines[to].handle(NOW, Input::Received { session: SessionId(1), frame });
        pair.drain(to);
    }
    assert!(!pair.wire.is_empty() && pair.engines.iter().all(|engine| engine.space.durable.tree.is_costly()));
}

/// The copy of a store holds deltas that the original counts as unpublished.
#[test]
fn a_peer_that_is_equal_after_all_gets_the_withheld_claim() {
    let mut pair = offline(1 << 20, [true, false]);
    pair.engines[1] = engine(2, 2, 1 << 20, pair.engines[0].store_mut().clone());
    pair.meet(1, |_, _| {});
    assert_eq!(has_agreed(&pair), [true; 2]);
}

/// Regression: after a large import, each opening hashed all imported rows. A process that only read never stored the result.
#[test]
fn a_store_with_a_stale_tree_is_hashed_at_its_first_write() {
    let open = |store| Pair::new([engine(1, 1, 0, store), engine(2, 2, 0, MemoryStore::new())]);
    let reopen = |mut pair: Pair| {
        pair.save();
        let mut pair = open(pair.engines[0].store_mut().clone());
        pair.save();
        pair
    };
    let (mut pair, object) = (open(MemoryStore::new()), Object::new(Kind(200), "t").unwrap());
    for part in 0..80 {
        let put = |tx: &mut Transaction<'_, MemoryStore>| {
            (0..250).try_for_each(|row| tx.put(object.row(&[part, row]).unwrap(), Payload::default()))
        };
        pair.engines[0].write(NOW, put).unwrap();
    }

    let mut pair = reopen(pair);
    assert!(pair.engines[0].space.durable.needs_hashing(), "the opening has hashed the tree");

    write(&mut pair.engines[0], 0, "a");
    let pair = reopen(pair);
    assert!(!pair.engines[0].space.durable.tree.is_costly(), "the write has not stored the tree");
    pair.engines[0].check().unwrap();
}
