//! Tests of undo and redo: alone, with concurrent writers, and with a store that fails, moves or is cloned.

mod concurrent;
mod laws;
mod steps;
mod types;

use super::*;
use crate::crdt::{LwwMapView, OrSetView, PnCounterView};
use crate::limits::{DELTA_PUTS, UNDO_BYTES};
use crate::replica::Transaction;

type Tx<'a> = Transaction<'a, MemoryStore>;

fn act<T>(engine: &mut Engine<MemoryStore>, write: impl FnOnce(&mut Tx<'_>) -> Result<T, WriteError>) -> T {
    engine.write(NOW, write).unwrap().0
}

fn undo(engine: &mut Engine<MemoryStore>) -> Option<[u64; 3]> {
    engine.undo(NOW).unwrap().0.map(|undone| [undone.rows, undone.left, undone.fixed])
}

fn redo(engine: &mut Engine<MemoryStore>) -> Option<[u64; 3]> {
    engine.redo(NOW).unwrap().0.map(|undone| [undone.rows, undone.left, undone.fixed])
}

/// Two engines that have not synced. The first keeps an undo history.
fn alone() -> Pair {
    let mut pair = Pair::new([1, 2].map(|device| engine(device, device, 1 << 20, MemoryStore::new())));
    pair.engines[0].keep_undo(100).unwrap();
    pair
}

/// Two synced engines. The first keeps an undo history.
fn met() -> Pair {
    let mut pair = alone();
    write(&mut pair.engines[0], 0, "old");
    write(&mut pair.engines[1], 1, "old too");
    pair.save();
    pair.meet(1, |_, _| {});
    pair
}

fn reopen(pair: &mut Pair, seed: u8) {
    pair.save();
    let store = pair.engines[0].store_mut().clone();
    pair.engines[0] = engine(1, seed, 1 << 20, store);
}

fn counter() -> PnCounterView {
    PnCounterView::at("n").unwrap()
}

fn count(engine: &Engine<MemoryStore>) -> i64 {
    counter().value(&engine.reader()).unwrap()
}

#[test]
fn undo_history_is_kept_only_on_request() {
    let mut pair = alone();
    assert_eq!(pair.engines[1].undo_limit(), 0);
    write(&mut pair.engines[1], 1, "a");
    assert_eq!((undo(&mut pair.engines[1]), redo(&mut pair.engines[1])), (None, None));
    pair.save();
    let kept = |pair: &mut Pair| {
        let mut count = 0;
        let store = pair.engines[0].store_mut();
        store
            .scan(store::Table::Undo, &[], &mut |_, _| {
                count += 1;
                core::ops::ControlFlow::Continue(())
            })
            .unwrap();
        (count, store.get(store::Table::Meta, b"undo").unwrap().is_some())
    };
    write(&mut pair.engines[0], 1, "a");
    pair.save();
    assert_eq!(kept(&mut pair), (1, true));
    pair.engines[0].keep_undo(0).unwrap();
    pair.save();
    assert_eq!((kept(&mut pair), undo(&mut pair.engines[0])), ((0, false), None));
}

#[test]
fn a_new_transaction_clears_the_redo_steps() {
    let mut pair = alone();
    for value in ["a", "b", "c"] {
        write(&mut pair.engines[0], 1, value);
    }
    assert_eq!(undo(&mut pair.engines[0]), Some([1, 0, 0]));
    assert_eq!(undo(&mut pair.engines[0]), Some([1, 0, 0]));
    assert_eq!(
        (values(&pair.engines[0], 1), pair.engines[0].undo_depth()),
        (alloc::vec![b"a".to_vec()], (1, 2))
    );
    write(&mut pair.engines[0], 2, "new");
    assert_eq!((redo(&mut pair.engines[0]), pair.engines[0].undo_depth()), (None, (2, 0)));
    assert_eq!(undo(&mut pair.engines[0]), Some([1, 0, 0]));
    // An undo wrote the current entry, which stands in for the entry of the first transaction.
    assert_eq!(undo(&mut pair.engines[0]), Some([1, 0, 0]));
    assert!(values(&pair.engines[0], 1).is_empty() && undo(&mut pair.engines[0]).is_none());
}

#[test]
fn old_steps_are_dropped_and_an_oversized_step_clears_the_history() {
    let mut pair = alone();
    pair.engines[0].keep_undo(2).unwrap();
    for (row, value) in [(1, "a"), (2, "b"), (3, "c")] {
        write(&mut pair.engines[0], row, value);
    }
    reopen(&mut pair, 9);
    assert_eq!(pair.engines[0].undo_depth(), (2, 0));
    (0..2).for_each(|_| assert_eq!(undo(&mut pair.engines[0]), Some([1, 0, 0])));
    assert_eq!((undo(&mut pair.engines[0]), values(&pair.engines[0], 1)), (None, alloc::vec![b"a".to_vec()]));
    // The byte limit: each of these writes replaces a quarter of it.
    pair.engines[0].keep_undo(100).unwrap();
    let large = "x".repeat(UNDO_BYTES / 4);
    (0..9).for_each(|_| write(&mut pair.engines[0], 1, &large));
    assert_eq!(pair.engines[0].undo_depth(), (3, 0));
    (0..2).for_each(|_| assert_eq!(undo(&mut pair.engines[0]), Some([1, 0, 0])));
    assert_eq!(pair.engines[0].undo_depth(), (1, 2));
    (0..4).for_each(|row| write(&mut pair.engines[0], row, &large));
    let object = Object::new(Kind(200), "t").unwrap();
    act(&mut pair.engines[0], |tx| (0..4).try_for_each(|row| tx.remove(object.row(&[row]).unwrap())));
    assert_eq!((pair.engines[0].undo_depth(), undo(&mut pair.engines[0])), ((0, 0), None));
    write(&mut pair.engines[0], 1, "small");
    assert_eq!(pair.engines[0].undo_depth(), (1, 0));
}

/// Regression: the undo of a large clear always failed as too large, and blocked all earlier undo steps.
#[test]
fn a_clear_too_large_to_undo_is_not_recorded() {
    let mut pair = alone();
    let set = OrSetView::at("s").unwrap();
    let most = i64::try_from(DELTA_PUTS).unwrap();
    let fill = |engine: &mut Engine<MemoryStore>, numbers: core::ops::Range<i64>| {
        act(engine, |tx| numbers.clone().try_for_each(|n| set.insert(tx, n)));
    };
    let clear = |engine: &mut Engine<MemoryStore>| act(engine, |tx| set.clear(tx));
    fill(&mut pair.engines[0], 0..most);
    clear(&mut pair.engines[0]);
    let rows = DELTA_PUTS as u64;
    assert_eq!(undo(&mut pair.engines[0]), Some([rows, 0, 0]));
    fill(&mut pair.engines[0], most..most + 1);
    clear(&mut pair.engines[0]);
    assert_eq!((pair.engines[0].undo_depth(), undo(&mut pair.engines[0])), ((0, 0), None));
    write(&mut pair.engines[0], 1, "a");
    assert_eq!(undo(&mut pair.engines[0]), Some([1, 0, 0]));
}

/// A redo must also fit into one transaction. If it does not, only that redo is unavailable.
#[test]
fn a_large_transaction_is_undone_and_redone() {
    let mut pair = alone();
    let object = Object::new(Kind(200), "t").unwrap();
    write(&mut pair.engines[0], 9, "first");
    let large = "x".repeat(UNDO_BYTES / 5);
    act(&mut pair.engines[0], |tx| {
        (0..4)
            .try_for_each(|row| tx.put(object.row(&[row]).unwrap(), Payload::new(large.as_bytes()).unwrap()))
    });
    pair.engines[0].keep_undo(1).unwrap();
    assert_eq!(pair.engines[0].undo_depth(), (1, 0));
    assert_eq!((undo(&mut pair.engines[0]), pair.engines[0].undo_depth()), (Some([4, 0, 0]), (0, 1)));
    assert_eq!(redo(&mut pair.engines[0]), Some([4, 0, 0]));
    assert_eq!(values(&pair.engines[0], 3), [large.as_bytes()]);
}

/// Undoing a large value stores it for the redo. At the byte limit, redo steps are dropped before undo steps.
#[test]
fn redo_steps_are_dropped_before_undo_steps() {
    let mut pair = alone();
    let large = "x".repeat(UNDO_BYTES / 4);
    (0..6).for_each(|row| write(&mut pair.engines[0], row, &large));
    (0..5).for_each(|_| assert_eq!(undo(&mut pair.engines[0]), Some([1, 0, 0])));
    assert_eq!(pair.engines[0].undo_depth(), (1, 3));
    assert_eq!((undo(&mut pair.engines[0]), values(&pair.engines[0], 0).len()), (Some([1, 0, 0]), 0));
    reopen(&mut pair, 9);
    (0..3).for_each(|_| assert_eq!(redo(&mut pair.engines[0]), Some([1, 0, 0])));
    assert_eq!((redo(&mut pair.engines[0]), values(&pair.engines[0], 2).len()), (None, 1));
}

#[test]
fn undo_leaves_later_writes_of_others_alone() {
    let mut pair = met();
    write(&mut pair.engines[0], 1, "mine");
    write(&mut pair.engines[0], 2, "mine");
    pair.meet(2, |_, _| {});
    write(&mut pair.engines[1], 1, "theirs");
    pair.meet(3, |_, _| {});
    assert_eq!(undo(&mut pair.engines[0]), Some([1, 0, 0]));
    assert_eq!(undo(&mut pair.engines[0]), Some([0, 1, 0]), "the step is used up without a change");
    assert_eq!(values(&pair.engines[0], 1), [b"theirs"]);
    assert_eq!((redo(&mut pair.engines[0]), redo(&mut pair.engines[0])), (Some([0, 0, 0]), Some([1, 0, 0])));
    // A concurrent entry also counts as another replica's write.
    write(&mut pair.engines[0], 3, "mine");
    write(&mut pair.engines[1], 3, "theirs");
    pair.meet(4, |_, _| {});
    assert_eq!((undo(&mut pair.engines[0]), values(&pair.engines[0], 3).len()), (Some([0, 1, 0]), 2));
    // An equal value from another replica is still a different write.
    write(&mut pair.engines[0], 4, "same");
    pair.meet(5, |_, _| {});
    write(&mut pair.engines[1], 4, "same");
    pair.meet(6, |_, _| {});
    write(&mut pair.engines[0], 4, "later");
    assert_eq!((undo(&mut pair.engines[0]), undo(&mut pair.engines[0])), (Some([1, 0, 0]), Some([0, 1, 0])));
    assert_eq!(values(&pair.engines[0], 4), [b"same"]);
    // A removed row is restored only if it was not written again.
    let rows = Object::new(Kind(200), "t").unwrap();
    act(&mut pair.engines[0], |tx| (1..5).try_for_each(|row| tx.remove(rows.row(&[row]).unwrap())));
    pair.meet(7, |_, _| {});
    write(&mut pair.engines[1], 3, "again");
    pair.meet(8, |_, _| {});
    assert_eq!(undo(&mut pair.engines[0]), Some([3, 1, 0]));
    pair.meet(9, |_, _| {});
    pair.check_same();
    assert_eq!(
        (values(&pair.engines[1], 1), values(&pair.engines[1], 3).len()),
        (alloc::vec![b"theirs".to_vec()], 1)
    );
}

#[test]
fn an_undo_merges_like_any_concurrent_write() {
    let mut pair = met();
    let (map, set) = (LwwMapView::at("m").unwrap(), OrSetView::at("s").unwrap());
    act(&mut pair.engines[0], |tx| map.put(tx, 1, "old"));
    act(&mut pair.engines[0], |tx| map.put(tx, 1, "new").and_then(|()| set.insert(tx, 1)));
    pair.meet(2, |_, _| {});
    assert_eq!(undo(&mut pair.engines[0]), Some([2, 0, 0]));
    act(&mut pair.engines[1], |tx| set.insert(tx, 1));
    act(&mut pair.engines[1], |tx| map.put(tx, 1, "theirs"));
    pair.meet(3, |_, _| {});
    pair.check_same();
    let rows = pair.engines[0].reader();
    assert!(set.contains(&rows, 1).unwrap(), "an addition that had not seen the undo stays");
    assert_eq!(map.conflicts(&rows, 1).unwrap().len(), 1);
}

/// A commit with two transactions and their undos fails. The history and the rows return to their earlier state.
#[test]
fn a_failed_commit_rolls_back_the_undo_history() {
    let mut pair = alone();
    write(&mut pair.engines[0], 1, "saved");
    write(&mut pair.engines[0], 1, "saved too");
    pair.save();
    write(&mut pair.engines[0], 1, "lost");
    undo(&mut pair.engines[0]);
    undo(&mut pair.engines[0]);
    write(&mut pair.engines[0], 2, "lost");
    undo(&mut pair.engines[0]);
    pair.engines[0].keep_undo(50).unwrap();
    assert_eq!(pair.engines[0].undo_depth(), (1, 1));
    let Some(Output::Persist(commit)) = pair.engines[0].poll_output() else { panic!("a commit") };
    let result = Err(StoreError::Full("test".into()));
    pair.engines[0].handle(NOW, Input::Persisted { commit: commit.id, result });
    pair.save();
    assert_eq!((pair.engines[0].undo_depth(), pair.engines[0].undo_limit()), ((2, 0), 50));
    assert_eq!(undo(&mut pair.engines[0]), Some([1, 0, 0]));
    assert_eq!(values(&pair.engines[0], 1), [b"saved"]);
    reopen(&mut pair, 9);
    assert_eq!((pair.engines[0].undo_depth(), pair.engines[0].undo_limit()), ((1, 1), 50));
}

/// Two copies of a store have unpublished writes. Both continue under new ids, and each undoes only its own writes.
#[test]
fn renamed_transactions_are_undone_under_the_new_id() {
    let mut pair = alone();
    write(&mut pair.engines[0], 1, "both");
    act(&mut pair.engines[0], |tx| counter().add(tx, 10));
    pair.save();
    let store = pair.engines[0].store_mut().clone();
    pair.engines[0] = engine(1, 5, 1 << 20, store.clone());
    pair.engines[1] = engine(1, 6, 1 << 20, store);
    for (number, n) in [(0, 1), (1, 2)] {
        write(&mut pair.engines[number], 2, "each");
        act(&mut pair.engines[number], |tx| counter().add(tx, n));
        act(&mut pair.engines[number], |tx| counter().add(tx, 10 * n));
        undo(&mut pair.engines[number]);
    }
    pair.save();
    (1..4).for_each(|session| pair.meet(session, |_, _| {}));
    assert_eq!(pair.engines.each_ref().map(|engine| engine.stats().renames), [1, 1]);
    pair.check_same();
    assert_eq!(count(&pair.engines[0]), 13);
    assert_eq!(pair.engines.each_ref().map(Engine::undo_depth), [(2, 1); 2], "the shared steps are dropped");
    assert_eq!(redo(&mut pair.engines[0]), Some([1, 0, 0]));
    assert_eq!(count(&pair.engines[0]), 23);
    (0..2).for_each(|_| assert_eq!(undo(&mut pair.engines[0]), Some([1, 0, 0])));
    assert_eq!((undo(&mut pair.engines[1]), count(&pair.engines[1])), (Some([1, 0, 0]), 11));
    // Row 2 holds what each of them wrote.
    assert_eq!(undo(&mut pair.engines[0]), Some([0, 1, 0]));
    (4..6).for_each(|session| pair.meet(session, |_, _| {}));
    pair.check_same();
    assert_eq!((count(&pair.engines[0]), values(&pair.engines[0], 2).len()), (10, 2));
}

#[test]
fn a_renamed_row_can_still_be_undone() {
    let mut pair = alone();
    write(&mut pair.engines[0], 1, "both");
    pair.save();
    let store = pair.engines[0].store_mut().clone();
    pair.engines[0] = engine(1, 5, 1 << 20, store.clone());
    pair.engines[1] = engine(1, 6, 1 << 20, store);
    write(&mut pair.engines[0], 1, "mine");
    write(&mut pair.engines[0], 1, "mine too");
    write(&mut pair.engines[1], 2, "yours");
    pair.save();
    (1..4).for_each(|session| pair.meet(session, |_, _| {}));
    assert_eq!(pair.engines[0].stats().renames, 1);
    reopen(&mut pair, 9);
    (0..2).for_each(|_| assert_eq!(undo(&mut pair.engines[0]), Some([1, 0, 0])));
    assert_eq!(
        (values(&pair.engines[0], 1), undo(&mut pair.engines[0])),
        (alloc::vec![b"both".to_vec()], None)
    );
}

/// A store with a different lineage is a copy. It must not undo the transactions of its original.
#[test]
fn a_copied_store_undoes_only_its_own_writes() {
    let mut pair = alone();
    act(&mut pair.engines[0], |tx| counter().add(tx, 10));
    pair.save();
    let store = pair.engines[0].store_mut().clone();
    let config = Config { lineage: [9; 16], push: Push::Streams, ..Config::new(SpaceId([7; 32])) };
    pair.engines[1] = Engine::open(config, Box::new(Ed25519::from_seed([1; 32])), store, [8; 32]).unwrap();
    assert_eq!((undo(&mut pair.engines[1]), pair.engines[1].undo_limit()), (None, 100));
    act(&mut pair.engines[1], |tx| counter().add(tx, 1));
    assert_eq!(undo(&mut pair.engines[0]), Some([1, 0, 0]));
    pair.save();
    pair.meet(1, |_, _| {});
    pair.check_same();
    assert_eq!((count(&pair.engines[1]), undo(&mut pair.engines[1])), (1, Some([1, 0, 0])));
    assert_eq!(count(&pair.engines[1]), 0);
}

/// Regression: an undo subtracted an amount that another replica had already cleared, and the counter fell below zero.
#[test]
fn a_cleared_amount_is_not_subtracted_again() {
    let mut pair = met();
    act(&mut pair.engines[0], |tx| counter().add(tx, 5));
    pair.save();
    pair.meet(2, |_, _| {});
    act(&mut pair.engines[1], |tx| counter().clear(tx));
    pair.save();
    pair.meet(3, |_, _| {});
    assert_eq!((undo(&mut pair.engines[0]), count(&pair.engines[0])), (Some([0, 1, 0]), 0));
}

/// Regression: the original's undo steps returned when the commit that dropped them failed, and a counter was undone twice.
#[test]
fn a_failed_first_commit_of_a_copy_restores_no_undo_steps() {
    let mut pair = alone();
    act(&mut pair.engines[0], |tx| counter().add(tx, 10));
    pair.save();
    let store = pair.engines[0].store_mut().clone();
    let config = Config { lineage: [9; 16], push: Push::Streams, ..Config::new(SpaceId([7; 32])) };
    let mut copy = Engine::open(config, Box::new(Ed25519::from_seed([1; 32])), store, [8; 32]).unwrap();
    act(&mut copy, |tx| counter().add(tx, 1));
    let Some(Output::Persist(commit)) = copy.poll_output() else { panic!("a commit") };
    let result = Err(StoreError::Full("test".into()));
    copy.handle(NOW, Input::Persisted { commit: commit.id, result });
    assert_eq!((undo(&mut copy), count(&copy)), (None, 10));
}

/// Writes and undos made while the commit of a bulk sync is in flight apply on top of it.
#[test]
fn an_undo_during_a_bulk_commit_can_be_redone() {
    let (mut pair, commit) = merging::merging();
    pair.engines[1].keep_undo(9).unwrap();
    write(&mut pair.engines[1], 8, "b, during");
    write(&mut pair.engines[1], 9, "b, too");
    assert_eq!(undo(&mut pair.engines[1]), Some([1, 0, 0]));
    pair.drain(1);
    pair.persist(1, &commit);
    pair.held = None;
    pair.drain(1);
    pair.carry(1, |_, _| {});
    pair.check_same();
    assert_eq!(pair.engines[1].stats().bulk_committed, 1);
    let store = pair.engines[1].store_mut().clone();
    pair.engines[1] = engine(2, 9, 0, store);
    assert_eq!(pair.engines[1].undo_depth(), (1, 1));
    assert_eq!(
        (redo(&mut pair.engines[1]), values(&pair.engines[1], 9)),
        (Some([1, 0, 0]), alloc::vec![b"b, too".to_vec()])
    );
    (0..2).for_each(|_| assert_eq!(undo(&mut pair.engines[1]), Some([1, 0, 0])));
    assert_eq!(values(&pair.engines[1], 8), [b"b, before"]);
}

#[test]
fn a_damaged_undo_record_is_skipped() {
    let mut pair = alone();
    (0..3).for_each(|row| write(&mut pair.engines[0], row, "a"));
    pair.save();
    let mut store = pair.engines[0].store_mut().clone();
    let key = 2_u64.to_be_bytes().to_vec();
    let mut bytes = store.get(store::Table::Undo, &key).unwrap().unwrap();
    bytes[20] ^= 1;
    store.apply(&Commit::new(0, alloc::vec![(store::Table::Undo, key, Some(bytes))])).unwrap();
    pair.engines[0] = engine(1, 9, 1 << 20, store);
    assert_eq!(undo(&mut pair.engines[0]), Some([0, 0, 0]));
    assert_eq!(undo(&mut pair.engines[0]), Some([1, 0, 0]));
    assert!(values(&pair.engines[0], 1).is_empty() && !values(&pair.engines[0], 2).is_empty());
}
