//! Tests of writes and failures while the commit that ends a bulk sync is in flight.

use alloc::vec::Vec;
use core::assert_matches;

use super::{NOW, Pair, apart, engine, write};
use crate::boundary::{Event, Input, Now, Output, SessionId};
use crate::row::{Kind, Object, ReadRows};
use crate::sort;
use crate::store::{Commit, MemoryStore, Store, StoreError, Table};
use crate::sync::frame;
use crate::sync::message::{Message, YouWere};

/// B has received all data of A. Returns the pair and B's final commit, which is not persisted yet.
pub(super) fn merging() -> (Pair, Commit) {
    merging_in(apart(0))
}

pub(super) fn merging_in(mut pair: Pair) -> (Pair, Commit) {
    write(&mut pair.engines[1], 8, "b, before");
    pair.save();
    pair.held = Some(Vec::new());
    pair.connect(1);
    loop {
        pair.carry(1, |_, _| {});
        let commit = pair.held.as_mut().unwrap().pop().expect("a bulk ends in a commit");
        if commit.merge.is_some() {
            return (pair, commit);
        }
        pair.persist(1, &commit);
        pair.drain(1);
    }
}

/// The payloads of a row at B.
fn row(pair: &Pair, row: u8) -> Vec<Vec<u8>> {
    let key = Object::new(Kind(200), "t").unwrap().row(&[row]).unwrap();
    let entries = pair.engines[1].reader().entries(&key).unwrap();
    entries.iter().map(|entry| entry.payload.to_vec()).collect()
}

#[test]
fn writes_during_a_merge_are_visible_and_survive_it() {
    let (mut pair, commit) = merging();
    assert!(row(&pair, 0).is_empty(), "not yet");
    // Two writes of one delta replace a local row. A third goes to a row that the merge also writes, and must not kill the merged entry.
    write(&mut pair.engines[1], 8, "b, replaced");
    write(&mut pair.engines[1], 8, "b, during");
    write(&mut pair.engines[1], 0, "b, during");
    pair.drain(1);
    assert_eq!(row(&pair, 0), [b"b, during"]);
    pair.persist(1, &commit);
    pair.held = None;
    pair.drain(1);
    assert_eq!(row(&pair, 8), [b"b, during"]);
    let mut both = row(&pair, 0);
    sort::ascending(&mut both);
    assert_eq!(both, [b"a".to_vec(), b"b, during".to_vec()], "the writes are concurrent");
    assert_eq!(row(&pair, 4), [b"a"]);
    let changed = |event: &Event| matches!(event, Event::Changed { rows, more: false } if rows.len() >= 5);
    assert!(pair.events[1].iter().any(changed), "the changed rows are reported");
    pair.carry(1, |_, _| {});
    pair.check_same();
}

/// Fails the commit, and returns its retry without the merge.
pub(super) fn fail(pair: &mut Pair, commit: &Commit) -> Commit {
    let result = Err(StoreError::Full("planted".into()));
    pair.engines[1].handle(NOW, Input::Persisted { commit: commit.id, result });
    pair.drain(1);
    let again = pair.held.as_mut().unwrap().pop().expect("the commit is retried");
    assert!(again.id == commit.id && again.merge.is_none());
    again
}

/// Regression: a disk with room for a row but not for the bulk sync lost every row written during the sync, on each attempt.
#[test]
fn a_failed_merge_loses_no_writes_and_is_retried_later() {
    let (mut pair, commit) = merging();
    write(&mut pair.engines[1], 8, "b, during");
    let again = fail(&mut pair, &commit);
    assert_eq!(row(&pair, 8), [b"b, during"]);
    assert!(row(&pair, 0).is_empty());
    pair.persist(1, &again);
    pair.held = None;
    pair.drain(1);
    pair.engines.iter().for_each(|engine| engine.check().unwrap());
    assert!(!pair.events[1].iter().any(|event| matches!(event, Event::Lost { .. })));
    pair.carry(1, |_, _| {});
    assert!(row(&pair, 0).is_empty(), "the retry waits");
    // The retry uses the same stream, and needs no new changes.
    let later = Now { mono_ms: NOW.mono_ms + 3_000, ..NOW };
    assert!(pair.engines[1].poll_timeout().is_some_and(|at| at <= later.mono_ms));
    pair.engines[1].handle(later, Input::Tick);
    pair.drain(1);
    while let Some((to, frame)) = pair.wire.pop_front() {
        pair.engines[to].handle(later, Input::Received { session: SessionId(1), frame });
        pair.drain(to);
    }
    assert_eq!(row(&pair, 0), [b"a"]);
    assert_eq!(row(&pair, 8), [b"b, during"]);
    pair.check_same();
}

/// If the retry without the merge fails too, memory returns to the last durable state.
#[test]
fn writes_are_lost_if_the_retry_without_the_merge_fails() {
    let (mut pair, commit) = merging();
    write(&mut pair.engines[1], 8, "b, during");
    let again = fail(&mut pair, &commit);
    let result = Err(StoreError::Full("planted".into()));
    pair.engines[1].handle(NOW, Input::Persisted { commit: again.id, result });
    pair.held = None;
    pair.drain(1);
    assert_eq!(row(&pair, 8), [b"b, before"]);
    assert!(pair.events[1].iter().any(|event| matches!(event, Event::Lost { .. })));
    pair.engines.iter().for_each(|engine| engine.check().unwrap());
    pair.carry(1, |_, _| {});
    pair.meet(2, |_, _| {});
    assert_eq!(row(&pair, 0), [b"a"]);
    pair.check_same();
}

#[test]
fn a_crash_before_the_report_keeps_the_merge_and_not_what_came_after_it() {
    let (mut pair, commit) = merging();
    write(&mut pair.engines[1], 8, "b, never on the disk");
    let store = core::mem::take(pair.engines[1].store_mut());
    let mut store: MemoryStore = store;
    store.apply(&commit).unwrap();
    pair.engines[1] = engine(2, 9, 0, store);
    pair.held = None;
    pair.engines[1].check().unwrap();
    assert_eq!(row(&pair, 0), [b"a"]);
    assert_eq!(row(&pair, 8), [b"b, before"]);
}

#[test]
fn an_entry_that_is_missing_ends_the_merge_before_anything_is_written() {
    let (pair, commit) = merging();
    let [_, engine] = pair.engines;
    let mut store = engine.into_store();
    let mut staged = Vec::new();
    let read = store.scan(Table::Stage, &[], &mut |key, _| {
        staged.push(key.to_vec());
        core::ops::ControlFlow::Continue(())
    });
    read.unwrap();
    let last = staged.pop().expect("it was staged");
    store.apply(&Commit::new(0, alloc::vec![(Table::Stage, last, None)])).unwrap();
    let before = store.clone();
    assert_matches!(store.apply(&commit), Err(StoreError::Damaged(_)));
    assert_eq!(store, before);
}

/// Evidence of a fork of the local id arrives while the merge is in flight.
#[test]
fn unpublished_deltas_are_renamed_after_the_merge() {
    for fails in [false, true] {
        let (mut pair, commit) = merging();
        let own = pair.engines[1].replica().unwrap();
        let mut copy = engine(2, 9, 0, pair.engines[1].store_mut().clone());
        write(&mut copy, 7, "copy");
        while let Some(output) = copy.poll_output() {
            if let Output::Persist(commit) = output {
                let result = copy.store_mut().apply(&commit);
                copy.handle(NOW, Input::Persisted { commit: commit.id, result });
            }
        }
        write(&mut pair.engines[1], 8, "b, during");
        let evidence = Message::YouWere(YouWere::of(&own, copy.space.durable.heads.get(&own).unwrap()));
        let frame = frame::seal(&evidence);
        pair.engines[1].handle(NOW, Input::Received { session: SessionId(1), frame });
        pair.drain(1);
        assert_eq!(
            (pair.engines[1].replica(), pair.engines[1].stats().renames),
            (Some(own), 0),
            "the rename waits"
        );
        assert!(pair.engines[1].space.is_sending_paused(), "publishing is paused");
        let commit = if fails { fail(&mut pair, &commit) } else { commit };
        pair.persist(1, &commit);
        pair.held = None;
        pair.drain(1);
        assert!(pair.events[1].contains(&Event::NewIncarnation { old: own }));
        assert_ne!(pair.engines[1].replica(), Some(own));
        assert_eq!(pair.engines[1].stats().renames, 1);
        assert_eq!(row(&pair, 8), [b"b, during"]);
        assert!(!pair.engines[1].space.is_sending_paused());
        pair.carry(1, |_, _| {});
        pair.meet(2, |_, _| {});
        assert_eq!(row(&pair, 0), [b"a"]);
        pair.check_same();
    }
}
