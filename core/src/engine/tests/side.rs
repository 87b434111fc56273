//! Tests of writes that are saved beside a long merge. Awaited writes used to wait for the whole merge.

use super::closed::{member, member_on};
use super::merging::{fail, merging_in};
use super::*;

/// B is merging the rows of A, and has saved one write beside that merge.
fn saved_beside(mut pair: Pair) -> (Pair, Commit, SideRecord) {
    pair.engines[1].save_beside_merges(1);
    let (mut pair, merge) = merging_in(pair);
    let b = &mut pair.engines[1];
    assert!(merge.changes.is_empty() && b.side_record().is_none());
    write(b, 8, "b, saved");
    let (record, dot) = (b.side_record().unwrap(), Dot::new(b.replica().unwrap(), 2));
    assert!(!b.is_durable(&dot));
    b.side_record_saved(record.clone());
    assert!(b.is_durable(&dot) && b.side_record().is_none());
    write(b, 8, "b, not saved");
    (pair, merge, record)
}

/// The store of B as a crash leaves it.
fn after_crash(pair: &mut Pair, merge: Option<&Commit>, record: &SideRecord) -> MemoryStore {
    let mut store = pair.engines[1].store_mut().clone();
    merge.iter().for_each(|merge| drop(store.apply(merge).unwrap()));
    assert_eq!(SideRecord::is_wanted(&store, &record.key), Ok(true));
    let put = (store::Table::Meta, record.key.clone(), Some(record.value.clone()));
    store.apply(&Commit::new(0, alloc::vec![put])).unwrap();
    store
}

/// Lets both sync, and checks that the saved write is the only value of its row, and that its record is gone.
fn check_end(mut pair: Pair, record: &SideRecord) {
    assert_eq!(values(&pair.engines[1], 8), [b"b, saved"]);
    pair.held = None;
    pair.wire.clear();
    pair.engines
        .iter_mut()
        .for_each(|engine| engine.handle(NOW, Input::Disconnected { session: SessionId(1) }));
    pair.save();
    pair.meet(2, |_, _| {});
    pair.check_same();
    assert_eq!(values(&pair.engines[0], 8), [b"b, saved"]);
    let store = pair.engines[1].store_mut();
    assert_eq!(store.get(store::Table::Meta, &record.key), Ok(None));
    assert_eq!(SideRecord::is_wanted(store, &record.key), Ok(false));
}

#[test]
fn a_saved_write_survives_a_crash_before_and_after_the_merge() {
    for (is_closed, is_merged) in [(false, false), (false, true), (true, false), (true, true)] {
        let mut closed = Pair::new([member(1, 0, &[1, 2]), member(2, 0, &[1, 2])]);
        write(&mut closed.engines[0], 0, "a");
        let (mut pair, merge, record) = saved_beside(if is_closed { closed } else { apart(0) });
        let store = after_crash(&mut pair, is_merged.then_some(&merge), &record);
        let old = pair.engines[1].replica();
        pair.engines[1] = if is_closed { member_on(store, 2, 0, &[1, 2]) } else { engine(2, 9, 0, store) };
        assert_eq!(values(&pair.engines[1], 0).len(), usize::from(is_merged));
        assert_ne!(pair.engines[1].replica(), old, "the id may have been retired during the merge");
        check_end(pair, &record);
    }
}

#[test]
fn a_saved_write_survives_failing_commits() {
    for is_merged in [false, true] {
        let (mut pair, merge, record) = saved_beside(apart(0));
        let mut next = if is_merged {
            pair.persist(1, &merge);
            pair.drain(1);
            pair.held.as_mut().unwrap().pop().expect("the commit after the merge")
        } else {
            fail(&mut pair, &merge)
        };
        for round in 0..2 {
            let result = Err(StoreError::Full("planted".into()));
            pair.engines[1].handle(NOW, Input::Persisted { commit: next.id, result });
            assert_eq!(values(&pair.engines[1], 8), [b"b, saved"], "round {round}");
            write(&mut pair.engines[1], 9, "b, later");
            pair.drain(1);
            next = pair.held.as_mut().unwrap().pop().expect("another try");
        }
        let after = Some(Dot::new(pair.engines[1].replica().unwrap(), 2));
        assert!(
            pair.events[1].iter().any(|event| matches!(event, Event::Lost { after: at, .. } if *at == after))
        );
        pair.persist(1, &next);
        check_end(pair, &record);
    }
}

/// The merge's commit lists no changes, so it must not count as the one that saves them.
#[test]
fn a_write_before_the_commit_of_the_merge_settles_after_it() {
    let mut pair = apart(0);
    pair.engines[1].save_beside_merges(1);
    pair.held = Some(Vec::new());
    pair.connect(1);
    let first = loop {
        pair.carry(1, |_, _| {});
        let commit = pair.held.as_mut().unwrap().pop().unwrap();
        if SideRecord::are_ended_by(&commit) {
            break commit;
        }
        pair.persist(1, &commit);
        pair.drain(1);
    };
    write(&mut pair.engines[1], 8, "b");
    assert_eq!(pair.engines[1].settles_at(), Some(first.id + 2));
    pair.persist(1, &first);
    pair.held = None;
    pair.drain(1);
    assert_eq!(
        (pair.engines[1].space.durable.generation, pair.engines[1].settles_at()),
        (first.id + 2, None)
    );
}
