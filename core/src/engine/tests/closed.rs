//! A closed space: only what those sign counts who may write, whoever brings it.

use super::*;
use crate::id::DeviceKey;
use crate::id::RecordId;
use crate::identity::Identity;

fn device(number: u8) -> DeviceKey {
    Ed25519::from_seed([number; 32]).device()
}

/// A device of a closed space, and whose writes count to it.
fn member(number: u8, log_bytes: u64, writers: &[u8]) -> Engine<MemoryStore> {
    let mut space = SpaceId([7; 32]);
    (space.0[0], space.0[1]) = (0xc1, 0x05);
    assert!(space.is_closed());
    let config = Config { log_bytes, push: Push::Streams, ..Config::new(space) };
    let identity = Box::new(Ed25519::from_seed([number; 32]));
    let mut engine = Engine::open(config, identity, MemoryStore::new(), [number; 32]).unwrap();
    let grant = |number: u8| RecordId([number; 32]);
    let grants = writers.iter().map(|number| ((grant(*number).tag(), device(*number)), None)).collect();
    let own = writers.contains(&number).then(|| grant(number));
    engine.admit(Writers { own, grants, removals: [0; 32], quotas: Vec::new() });
    engine
}

#[test]
fn nobody_writes_before_it_is_said_that_they_may() {
    let mut engine = member(1, 1 << 20, &[2]);
    let key = Object::new(Kind(200), "t").unwrap().row(&[1]).unwrap();
    let refused = engine.write(NOW, |tx| tx.put(key, Payload::default()));
    assert_eq!(refused, Err(WriteError::NotAllowed));
    assert!(engine.version_vector().is_empty());
}

#[test]
fn what_a_device_writes_that_may_not_is_taken_by_nobody() {
    for log_bytes in [0, 1 << 20] {
        let mut pair = Pair::new([member(1, log_bytes, &[1, 2]), member(2, log_bytes, &[2])]);
        write(&mut pair.engines[0], 1, "forced");
        pair.save();
        pair.meet(1, |_, _| {});
        assert_eq!(pair.closed, [(1, Reason::Misbehaved)], "log of {log_bytes}");
        assert!(pair.engines[1].version_vector().is_empty() && values(&pair.engines[1], 1).is_empty());
    }
}

/// Nothing in a bulk is signed by who wrote it, so a reader could put anything into it.
#[test]
fn a_reader_passes_on_what_is_signed_and_no_more() {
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
