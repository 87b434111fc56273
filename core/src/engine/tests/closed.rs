//! Tests that a closed space accepts only changes signed by a writer, whichever peer sends them.

use super::*;
use crate::feed::Retention;
use crate::id::DeviceKey;
use crate::id::RecordId;
use crate::identity::Identity;

fn device(number: u8) -> DeviceKey {
    Ed25519::from_seed([number; 32]).device()
}

/// A device of a closed space that accepts the given writers.
pub(super) fn member(number: u8, log_bytes: u64, writers: &[u8]) -> Engine<MemoryStore> {
    member_on(MemoryStore::new(), number, log_bytes, writers)
}

pub(super) fn member_on(
    store: MemoryStore,
    number: u8,
    log_bytes: u64,
    writers: &[u8],
) -> Engine<MemoryStore> {
    let mut space = SpaceId([7; 32]);
    (space.0[0], space.0[1]) = (0xc1, 0x05);
    assert!(space.is_closed());
    let config = Config { log_bytes, push: Push::Streams, ..Config::new(space) };
    let identity = Box::new(Ed25519::from_seed([number; 32]));
    let seed = number + u8::from(store != MemoryStore::new()) * 100;
    let mut engine = Engine::open(config, identity, store, [seed; 32]).unwrap();
    let grant = |number: u8| RecordId([number; 32]);
    let grants = writers.iter().map(|number| ((grant(*number).tag(), device(*number)), None)).collect();
    let own = writers.contains(&number).then(|| grant(number));
    engine.admit(Writers { own, grants, removals: [0; 32], quotas: Vec::new() });
    engine
}

#[test]
fn a_device_without_write_access_cannot_write() {
    let mut engine = member(1, 1 << 20, &[2]);
    let key = Object::new(Kind(200), "t").unwrap().row(&[1]).unwrap();
    let refused = engine.write(NOW, |tx| tx.put(key, Payload::default()));
    assert_eq!(refused, Err(WriteError::NotAllowed));
    assert!(engine.version_vector().is_empty());
}

#[test]
fn peers_reject_writes_without_write_access() {
    for log_bytes in [0, 1 << 20] {
        let mut pair = Pair::new([member(1, log_bytes, &[1, 2]), member(2, log_bytes, &[2])]);
        write(&mut pair.engines[0], 1, "forced");
        pair.save();
        pair.meet(1, |_, _| {});
        assert_eq!(pair.closed, [(1, Reason::Misbehaved)], "log of {log_bytes}");
        assert!(pair.engines[1].version_vector().is_empty() && values(&pair.engines[1], 1).is_empty());
    }
}

/// The entries of a bulk sync are not signed by their authors, so a reader could forge them.
#[test]
fn a_reader_forwards_only_signed_deltas() {
    for (log_bytes, arrives) in [(0, false), (1 << 20, true)] {
        let mut pair = Pair::new([member(1, log_bytes, &[1]), member(2, log_bytes, &[1])]);
        write(&mut pair.engines[0], 1, "a");
        pair.save();
        pair.meet(1, |_, _| {});
        let [_, reader] = pair.engines;
        assert_eq!(values(&reader, 1), [b"a"]);
        let mut pair = Pair::new([reader, member(3, log_bytes, &[1])]);
        pair.connect(1);
        pair.engines[1].trust(SessionId(1), false);
        pair.carry(1, |_, _| {});
        assert!(pair.closed.is_empty());
        assert_eq!(values(&pair.engines[1], 1).len(), usize::from(arrives), "log of {log_bytes}");
    }
}

/// Regression: the removal waited for a commit after the one that turned the feed on. None came, so the device synced no more.
#[test]
fn a_removal_that_arrives_while_the_feed_is_saved_does_not_stop_the_sync() {
    let mut pair = Pair::new([1, 2].map(|number| member(number, 1 << 20, &[1, 2])));
    write(&mut pair.engines[0], 1, "a");
    pair.save();
    pair.engines[0].keep_feed(Some(Retention { bytes: u64::MAX, millis: u64::MAX }));
    let Some(Output::Persist(commit)) = pair.engines[0].poll_output() else {
        panic!("the feed needs a commit")
    };
    for engine in &mut pair.engines {
        let writers = engine.space.permissions.writers.clone().unwrap();
        engine.admit(Writers { removals: [1; 32], ..writers });
    }
    pair.persist(0, &commit);
    pair.meet(1, |_, _| {});
    assert_eq!(values(&pair.engines[1], 1), [b"a"]);
}

/// The log keeps no replaced value of a delta that replaces too much. Writes that waited for one commit shared that limit.
#[test]
fn writes_that_wait_for_one_commit_each_keep_what_they_replace() {
    let mut pair = Pair::new([member(1, 1 << 24, &[1]), member(2, 1 << 24, &[1])]);
    for value in ["x".repeat(100_000).as_str(), "y"] {
        (0..5).for_each(|row| write(&mut pair.engines[0], row, value));
        pair.save();
    }
    let ends = Some(alloc::collections::BTreeMap::from_iter(
        pair.engines[0].version_vector().iter().map(|(replica, _)| (replica, 5)),
    ));
    let grants = [((RecordId([1; 32]).tag(), device(1)), ends)].into();
    pair.engines[0].admit(Writers { own: None, grants, removals: [1; 32], quotas: Vec::new() });
    pair.save();
    for row in 0..5 {
        assert_eq!(values(&pair.engines[0], row).concat().len(), 100_000, "row {row}");
    }
}
