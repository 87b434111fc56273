//! Tests of the changes in a commit, and of local changes that peers lack.

use super::*;
use crate::state::log::arrived;

#[test]
fn the_oldest_change_that_others_lack_is_found_in_the_log() {
    let log = 1 << 20;
    let mut pair = Pair::new([engine(1, 1, log, MemoryStore::new()), engine(2, 2, log, MemoryStore::new())]);
    let key = Object::new(Kind(200), "t").unwrap().row(&[9]).unwrap();
    let mut known = Vec::from([VersionVector::default()]);
    for second in 0..3 {
        let now = Now { wall_ms: NOW.wall_ms + second * 1000, ..NOW };
        pair.engines[0].write(now, |tx| tx.put(key.clone(), Payload::default())).unwrap();
        pair.save();
        known.push(pair.engines[0].version_vector());
    }
    // Writes of other replicas do not count as pending here.
    write(&mut pair.engines[1], 1, "b");
    pair.meet(1, |_, _| {});
    let since = known.iter().map(|known| pair.engines[0].own_beyond_since(known).unwrap());
    let at = |seconds: u64| Some(NOW.wall_ms + seconds * 1000);
    assert_eq!(since.collect::<Vec<_>>(), [at(0), at(1), at(2), None]);
}

#[test]
fn a_commit_lists_its_changes_by_their_dots() {
    let mut engine = engine(1, 1, 1 << 20, MemoryStore::new());
    // Both wait for one commit, so they are one delta.
    write(&mut engine, 1, "a");
    write(&mut engine, 2, "a");
    let Some(Output::Persist(commit)) = engine.poll_output() else { panic!("nothing to persist") };
    let last = engine.token().dots().next().unwrap();
    let all: Vec<_> =
        arrived(&commit).map(|change| (change.last, change.len, change.timestamp.millis())).collect();
    assert_eq!(all, [(last, 2, NOW.wall_ms)]);
}
