//! Tests of a device whose store was copied. A snapshot can repair a wrong delta, so equal roots alone prove little here.

use super::*;
use crate::clock::{Causality, Frontier, Timestamp, Token};
use crate::limits::FORKS_BYTES;
use crate::row::merge::Loss;

const LOG: u64 = 1 << 20;

/// Lets B sync with a copy of A that has written one more row.
fn meet_copy(pair: &mut Pair, store: MemoryStore) {
    let original = core::mem::replace(&mut pair.engines[0], engine(1, 3, LOG, store));
    write(&mut pair.engines[0], 7, "copy");
    pair.meet(2, |_, _| {});
    pair.engines[0] = original;
}

#[test]
fn renamed_deltas_keep_their_kills_and_their_past() {
    let mut pair = apart(LOG);
    let (old, published) = (pair.engines[0].replica(), pair.engines[0].token());
    write(&mut pair.engines[1], 9, "b");
    pair.meet(1, |_, _| {});
    let store = pair.engines[0].store_mut().clone();
    meet_copy(&mut pair, store);
    // These replace a published entry, an entry of B, and an unpublished entry.
    for (row, value) in [(1, "new"), (9, "new"), (20, "draft"), (20, "new")] {
        write(&mut pair.engines[0], row, value);
        pair.save();
    }
    pair.meet(3, |_, _| {});
    pair.check_same();
    let new = pair.engines[0].replica().filter(|new| Some(*new) != old).unwrap();
    let first = Token::from(Frontier::from_dots([Dot::new(new, 1)]));
    for engine in &mut pair.engines {
        assert_eq!([1, 9, 20].map(|row| values(engine, row).concat()), [b"new"; 3]);
        assert_eq!(engine.compare(&published, &first), Ok(Some(Causality::Before)));
        assert_eq!(engine.stats().bulk_started, 0, "the deltas are enough");
    }
    assert_eq!(pair.engines[0].token(), pair.engines[1].token());
}

#[test]
fn a_signed_head_of_another_history_marks_the_id_as_forked() {
    let mut pair = apart(LOG);
    let (old, store) = (pair.engines[0].replica().unwrap(), pair.engines[0].store_mut().clone());
    meet_copy(&mut pair, store);
    write(&mut pair.engines[0], 7, "original");
    pair.save();
    let YouWere { head, tags } = YouWere::of(&old, pair.engines[0].space.heads.get(&old).unwrap());
    pair.engines[1].space.check_head(&head, &tags).unwrap();
    pair.save();
    assert!(pair.has_forked(1) && pair.engines[1].stats().forks == 1);
    let [_, b] = pair.engines;
    assert!(engine(2, 4, LOG, b.into_store()).is_forked(&old), "also after a restart");
}

#[test]
fn the_entries_that_forks_have_lost_are_bounded_across_restarts() {
    let mut pair = apart(0);
    let (key, replica) = (Object::new(Kind(200), "t").unwrap().row(&[]).unwrap(), pair.engines[0].replica());
    let payload = Payload::new(alloc::vec![0; 250_000]).unwrap();
    let entry = |seq| Entry::new(&key, Dot::new(replica.unwrap(), seq), Timestamp(1), payload.clone());
    let keep = |engine: &mut Engine<MemoryStore>, seqs: core::ops::Range<u64>| {
        let (space, mut kept) = (&mut engine.space, 0);
        seqs.for_each(|seq| space.forks.keep(&mut space.overlay, &key, &entry(seq), Loss::Named).unwrap());
        engine.visit_forks(&mut |_, _| kept += 1).unwrap();
        kept
    };
    let room = FORKS_BYTES / 2 / payload.len();
    assert_eq!(keep(&mut pair.engines[0], 1..40), room);
    pair.save();
    let mut reopened = engine(1, 3, 0, pair.engines[0].store_mut().clone());
    assert_eq!(keep(&mut reopened, 40..42), room);
    assert_eq!(reopened.forget_fork(&entry(1)), Ok(true));
    assert_eq!(keep(&mut reopened, 40..42), room, "the freed room is used again");
}
