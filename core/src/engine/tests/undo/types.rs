//! Tests of undo for counters, flags, lists, keys and documents, with concurrent writers.

use super::*;
use crate::crdt::{BoundedCounterView, FlagView, GCounterView, ListView, OnceKey, OnceView};

#[test]
fn undo_subtracts_only_amounts_that_were_not_reset() {
    let mut pair = met();
    let add = |engine: &mut _, n| act(engine, |tx| counter().add(tx, n));
    add(&mut pair.engines[0], 10);
    add(&mut pair.engines[0], 5);
    add(&mut pair.engines[1], 100);
    pair.meet(2, |_, _| {});
    assert_eq!((undo(&mut pair.engines[0]), count(&pair.engines[0])), (Some([1, 0, 0]), 110));
    assert_eq!((redo(&mut pair.engines[0]), count(&pair.engines[0])), (Some([1, 0, 0]), 115));
    // A reset subtracts the amounts that it has seen. Only later amounts can still be undone.
    undo(&mut pair.engines[0]);
    undo(&mut pair.engines[0]);
    assert_eq!(count(&pair.engines[0]), 100);
    (0..2).for_each(|_| assert_eq!(redo(&mut pair.engines[0]), Some([1, 0, 0])));
    act(&mut pair.engines[1], |tx| counter().reset(tx));
    pair.meet(3, |_, _| {});
    assert_eq!(count(&pair.engines[0]), 0, "the reset subtracted what it had seen");
    add(&mut pair.engines[0], 3);
    act(&mut pair.engines[1], |tx| counter().reset(tx));
    pair.meet(4, |_, _| {});
    assert_eq!(count(&pair.engines[0]), 3);
    assert_eq!((undo(&mut pair.engines[0]), count(&pair.engines[0])), (Some([1, 0, 0]), 0));
    assert_eq!(
        (undo(&mut pair.engines[0]), count(&pair.engines[0])),
        (Some([0, 1, 0]), 0),
        "the amount was already reset"
    );
}

#[test]
fn a_reset_is_undone_unless_another_reset_covers_it() {
    let mut pair = met();
    act(&mut pair.engines[1], |tx| counter().add(tx, 7));
    pair.meet(2, |_, _| {});
    act(&mut pair.engines[0], |tx| counter().reset(tx));
    act(&mut pair.engines[1], |tx| counter().add(tx, 1));
    pair.meet(3, |_, _| {});
    assert_eq!((undo(&mut pair.engines[0]), count(&pair.engines[0])), (Some([1, 0, 0]), 8));
    assert_eq!((redo(&mut pair.engines[0]), count(&pair.engines[0])), (Some([1, 0, 0]), 1));
    pair.meet(4, |_, _| {});
    act(&mut pair.engines[1], |tx| counter().reset(tx));
    pair.meet(5, |_, _| {});
    assert_eq!((undo(&mut pair.engines[0]), count(&pair.engines[0])), (Some([0, 1, 0]), 0));
}

#[test]
fn undoing_a_clear_adds_all_totals_to_the_writer() {
    let mut pair = met();
    act(&mut pair.engines[0], |tx| counter().add(tx, 4));
    act(&mut pair.engines[1], |tx| counter().add(tx, -9));
    pair.meet(2, |_, _| {});
    act(&mut pair.engines[0], |tx| counter().clear(tx));
    assert_eq!(count(&pair.engines[0]), 0);
    assert_eq!((undo(&mut pair.engines[0]), count(&pair.engines[0])), (Some([2, 0, 0]), -5));
    pair.meet(3, |_, _| {});
    act(&mut pair.engines[1], |tx| counter().add(tx, -1));
    pair.meet(4, |_, _| {});
    assert_eq!((count(&pair.engines[0]), count(&pair.engines[1])), (-6, -6));
    let grow = GCounterView::at("g").unwrap();
    act(&mut pair.engines[0], |tx| grow.add(tx, 5));
    assert_eq!(undo(&mut pair.engines[0]), Some([0, 0, 1]), "it cannot go down");
    act(&mut pair.engines[0], |tx| grow.clear(tx));
    assert_eq!(undo(&mut pair.engines[0]), Some([1, 0, 0]));
    assert_eq!(grow.value(&pair.engines[0].reader()).unwrap(), 5);
}

#[test]
fn undo_of_a_bounded_counter_needs_the_rights() {
    let mut pair = met();
    let bounded = BoundedCounterView::at("b").unwrap();
    act(&mut pair.engines[0], |tx| bounded.increment(tx, 5));
    act(&mut pair.engines[0], |tx| bounded.decrement(tx, 2));
    assert_eq!(undo(&mut pair.engines[0]), Some([1, 0, 0]));
    let other = pair.engines[1].replica().unwrap();
    act(&mut pair.engines[0], |tx| bounded.transfer(tx, &other, 1));
    assert_eq!(undo(&mut pair.engines[0]), Some([0, 0, 1]), "the rights are the receiver's");
    assert_eq!(undo(&mut pair.engines[0]), Some([0, 0, 1]), "4 of the 5 are left");
    assert_eq!(bounded.value(&pair.engines[0].reader()).unwrap(), 5);
    act(&mut pair.engines[0], |tx| bounded.increment(tx, 3));
    assert_eq!(
        (undo(&mut pair.engines[0]), bounded.value(&pair.engines[0].reader()).unwrap()),
        (Some([1, 0, 0]), 5)
    );
}

#[test]
fn keys_stay_used_and_documents_stay_as_they_are() {
    let mut pair = alone();
    let (once, key) = (OnceView::of_space().unwrap(), OnceKey::new("order-17"));
    let pay = |engine: &mut Engine<MemoryStore>| {
        act(engine, |tx| {
            let is_first = once.begin(tx, &key)?;
            counter().add_once(tx, &key.act(1), 5)?;
            Ok(is_first)
        })
    };
    assert!(pay(&mut pair.engines[0]));
    assert_eq!((undo(&mut pair.engines[0]), count(&pair.engines[0])), (Some([1, 0, 1]), 0));
    assert!(!pay(&mut pair.engines[0]), "the key stays used after the undo");
    assert_eq!(count(&pair.engines[0]), 0);
    assert_eq!((redo(&mut pair.engines[0]), count(&pair.engines[0])), (Some([1, 0, 0]), 5));
    let change = Object::new(Kind::DOCUMENT, "d").unwrap().row(&[7; 32]).unwrap();
    act(&mut pair.engines[0], |tx| tx.put(change.clone(), Payload::new(*b"a change").unwrap()));
    assert_eq!(undo(&mut pair.engines[0]), Some([0, 0, 1]));
    assert_eq!(pair.engines[0].reader().entries(&change).unwrap().len(), 1);
}

#[test]
fn undo_restores_the_enable_among_concurrent_entries() {
    let mut pair = met();
    let flag = FlagView::at("f").unwrap();
    act(&mut pair.engines[0], |tx| flag.enable(tx));
    act(&mut pair.engines[1], |tx| flag.enable(tx));
    act(&mut pair.engines[1], |tx| flag.disable(tx));
    pair.meet(2, |_, _| {});
    act(&mut pair.engines[0], |tx| flag.disable(tx));
    assert_eq!(undo(&mut pair.engines[0]), Some([1, 0, 0]));
    assert!(flag.is_enabled(&pair.engines[0].reader()).unwrap());
    // The restored entry stands in for two entries, so it is not the first transaction's alone.
    assert_eq!(undo(&mut pair.engines[0]), Some([0, 1, 0]));
}

#[test]
fn undo_removes_a_moved_item_and_keeps_an_edited_one() {
    let mut pair = met();
    let list = ListView::at("l").unwrap();
    let first = act(&mut pair.engines[0], |tx| list.push(tx, "a"));
    let second = act(&mut pair.engines[0], |tx| list.push(tx, "b"));
    pair.meet(2, |_, _| {});
    act(&mut pair.engines[1], |tx| list.move_to(tx, second, 0));
    act(&mut pair.engines[1], |tx| list.set(tx, first, "A"));
    pair.meet(3, |_, _| {});
    assert_eq!((undo(&mut pair.engines[0]), undo(&mut pair.engines[0])), (Some([1, 0, 0]), Some([0, 1, 0])));
    assert_eq!(list.items(&pair.engines[0].reader()).unwrap()[0].value, crate::Value::from("A"));
    assert_eq!(list.len(&pair.engines[0].reader()).unwrap(), 1);
}

#[test]
fn typing_is_one_step_until_a_pause_or_another_text() {
    let mut pair = alone();
    let document = Object::new(Kind::DOCUMENT, "d").unwrap();
    // Milliseconds, the text (none for a change that cannot be undone), and the number of steps afterwards.
    let typed =
        [(0, Some(1), 1), (900, Some(1), 1), (1800, Some(1), 1), (2900, Some(1), 2), (2901, Some(2), 3)];
    for (n, (ms, text, steps)) in (0..).zip(typed.into_iter().chain([(2902, None, 4), (60_000, None, 4)])) {
        let now = Now { mono_ms: NOW.mono_ms + ms, ..NOW };
        let written = pair.engines[0].write(now, |tx| {
            tx.note_edit(text.map(|text| document.row(&[&[text; 4][..], &[n; 32]].concat()).unwrap()));
            tx.put(document.row(&[n; 33]).unwrap(), Payload::new(*b"a change").unwrap())
        });
        written.unwrap();
        assert_eq!(pair.engines[0].undo_depth().0, steps, "after {ms} ms");
    }
}
