//! Tests that concurrent list operations never duplicate, lose or interleave items.

use alloc::collections::BTreeSet;
use alloc::vec;

use rejoin_testkit::properties;

use super::*;
use crate::id::ReplicaId;

fn list(replica: u8) -> List {
    List::new(ReplicaId::from_u128(replica.into()))
}

fn texts(list: &List) -> Vec<Value> {
    list.values()
}

fn values(texts: &[&str]) -> Vec<Value> {
    texts.iter().map(|text| Value::from(*text)).collect()
}

/// Two replicas with the same three items.
fn pair() -> (List, List, [ItemId; 3]) {
    let mut a = list(1);
    let ids = ["a", "b", "c"].map(|text| a.push(text).unwrap());
    let b = a.fork(ReplicaId::from_u128(2));
    (a, b, ids)
}

fn meet(a: &mut List, b: &mut List) {
    a.merge(b);
    b.merge(a);
    assert_eq!(a, b);
}

/// Two replicas keep inserting between each other's newest items. The positions nest until the list rebalances.
#[test]
fn rebalancing_makes_room_and_keeps_the_order() {
    let (mut a, mut b, _) = pair();
    let (mut order, mut moved) = (texts(&a), 0);
    for n in 0..600 {
        let lists = if n % 2 == 0 { [&mut a, &mut b] } else { [&mut b, &mut a] };
        let [writer, other] = lists;
        // Insert between the last two items, alternating their order.
        let at = 1 + n / 4 + usize::from(n % 4 > 1);
        writer.insert(at, i64::try_from(n).unwrap()).unwrap();
        order.insert(at, Value::from(i64::try_from(n).unwrap()));
        meet(other, writer);
        assert_eq!(texts(writer), order, "after {n}");
        let whole = writer.view().whole(writer.rows()).unwrap();
        assert!(whole.iter().all(|placed| placed.spot.as_bytes().len() <= 1024));
        moved = writer.rows().iter().count() - whole.len();
    }
    assert!(moved > 0, "the test must cause a rebalance");
    let (last, first) = (a.items()[301].id, a.items()[299].id);
    a.move_to(last, 300).unwrap();
    b.move_to(first, 301).unwrap();
    meet(&mut a, &mut b);
    assert_eq!(a.len(), 603);
}

/// Each new author makes the last position longer, until a push has to rebalance.
#[test]
fn pushes_of_many_authors_at_a_known_end_keep_their_order() {
    let (mut list, mut end) = (list(0), ListEnd::default());
    for author in 1..=200_u8 {
        list = list.fork(ReplicaId::from_u128(author.into()));
        list.write(|view, rows| view.push_at(rows, &mut end, None, &Value::Int(author.into()))).unwrap();
    }
    assert_eq!(texts(&list), (1..=200).map(Value::Int).collect::<Vec<_>>());
    assert!(list.rows().iter().count() > 200, "the test must cause a rebalance");
}

properties! {
    /// Unmoved items keep their relative order in every state of every replica, and each insertion lands at its index.
    fn items_keep_their_order(steps: Vec<(u8, u8, u8)>) -> bool {
        let mut lists = [list(1), list(2), list(3)];
        let mut after: BTreeSet<(ItemId, ItemId)> = BTreeSet::new();
        steps.into_iter().all(|(who, what, at)| {
            let (who, other) = (usize::from(who % 3), usize::from(at % 3));
            let place = usize::from(at) % (lists[who].len() + 1);
            match what % 4 {
                0 if who != other => {
                    let other = lists[other].clone();
                    lists[who].merge(&other);
                }
                1 if place < lists[who].len() => {
                    let id = lists[who].items()[place].id;
                    lists[who].remove(id).unwrap();
                }
                _ => {
                    let id = lists[who].insert(place, Value::Int(at.into())).unwrap();
                    if lists[who].items()[place].id != id {
                        return false;
                    }
                }
            }
            let ids: Vec<ItemId> = lists[who].items().iter().map(|item| item.id).collect();
            let pairs = (0..ids.len()).flat_map(|left| (left + 1..ids.len()).map(move |right| (left, right)));
            let pairs: Vec<_> = pairs.map(|(left, right)| (ids[left], ids[right])).collect();
            let sound = pairs.iter().all(|(left, right)| !after.contains(&(*right, *left)));
            after.extend(pairs);
            sound
        })
    }
}

/// Users see the number of pending changes, so one insertion must count as one.
#[test]
fn a_new_item_is_one_dot() {
    let (a, ..) = pair();
    assert_eq!(a.version_vector().seq(&a.replica()), 3);
}

#[test]
fn consecutive_insertions_stay_together() {
    let (mut a, mut b, _) = pair();
    for (index, text) in ["1", "2", "3"].into_iter().enumerate() {
        a.insert(1 + index, text).unwrap();
        // Insert backwards.
        b.insert(1, ["z", "y", "x"][index]).unwrap();
    }
    meet(&mut a, &mut b);
    let (one, other) = (["1", "2", "3"], ["x", "y", "z"]);
    let orders = [[one, other], [other, one]]
        .map(|[first, second]| values(&[&["a"], &first[..], &second[..], &["b", "c"]].concat()));
    assert!(orders.contains(&texts(&a)), "{:?}", texts(&a));
}

/// Regression: items inserted backwards at the end of the list interleaved with items that another replica appended.
#[test]
fn backward_insertions_at_the_end_stay_together() {
    let mut a = list(1);
    a.push("a").unwrap();
    let mut b = a.fork(ReplicaId::from_u128(2));
    b.push("b").unwrap();
    a.merge(&b);
    ["3", "2", "1"].into_iter().for_each(|text| assert!(a.insert(2, text).is_ok()));
    ["x", "y", "z"].into_iter().for_each(|text| assert!(b.push(text).is_ok()));
    meet(&mut a, &mut b);
    let orders = [["a", "b", "1", "2", "3", "x", "y", "z"], ["a", "b", "x", "y", "z", "1", "2", "3"]];
    assert!(orders.map(|order| values(&order)).contains(&texts(&a)), "{:?}", texts(&a));
}

properties! {
    /// This holds for any earlier content, by any author.
    fn concurrent_insertions_never_interleave(base: Vec<(bool, u8)>, at: u8, forwards: (bool, bool)) -> bool {
        let mut lists = [list(1), list(2)];
        for (who, place) in base {
            let who = usize::from(who);
            let place = usize::from(place) % (lists[who].len() + 1);
            lists[who].insert(place, 0).unwrap();
            let [a, b] = &mut lists;
            meet(a, b);
        }
        let place = usize::from(at) % (lists[0].len() + 1);
        for (number, forwards) in [forwards.0, forwards.1].into_iter().enumerate() {
            for step in 0..4 {
                let place = place + if forwards { step } else { 0 };
                lists[number].insert(place, Value::Int(1 + i64::try_from(number).unwrap())).unwrap();
            }
        }
        let [a, b] = &mut lists;
        meet(a, b);
        let new: Vec<Value> = a.values().into_iter().filter(|value| *value != Value::Int(0)).collect();
        new.windows(2).filter(|pair| pair[0] != pair[1]).count() == 1
    }
}

#[test]
fn one_of_two_moves_wins_and_a_concurrent_edit_applies() {
    let (mut a, mut b, [first, second, _]) = pair();
    a.move_to(first, 2).unwrap();
    b.move_to(first, 1).unwrap();
    b.set(second, "B").unwrap();
    a.move_to(second, 0).unwrap();
    assert_eq!(texts(&a), values(&["b", "c", "a"]));
    assert_eq!(texts(&b), values(&["B", "a", "c"]));
    meet(&mut a, &mut b);
    let shown = texts(&a);
    assert!([values(&["B", "c", "a"]), values(&["B", "a", "c"])].contains(&shown), "{shown:?}");
    a.move_to(first, 0).unwrap();
    assert_eq!(texts(&a), values(&["a", "B", "c"]));
}

#[test]
fn an_edit_beats_a_concurrent_removal_and_a_move_does_not() {
    let (mut a, mut b, [first, second, third]) = pair();
    a.move_to(first, 2).unwrap();
    meet(&mut a, &mut b);
    a.remove(first).unwrap();
    b.set(first, "A").unwrap();
    a.remove(second).unwrap();
    b.move_to(second, 2).unwrap();
    meet(&mut a, &mut b);
    assert_eq!(texts(&a), values(&["c", "A"]));
    assert_eq!(a.view().get(a.rows(), second).unwrap(), None);
    // The next removal deletes the leftover move row.
    assert_eq!(a.rows().iter().count(), 3);
    a.remove(third).unwrap();
    assert_eq!(a.rows().iter().count(), 1);
    assert_eq!(texts(&a), values(&["A"]));
}

/// A removal reads only some items, so a long list loses its leftover moves over several removals.
#[test]
fn an_emptied_long_list_leaves_no_rows() {
    let mut a = list(1);
    let ids: Vec<ItemId> = (0..8 * SWEEP).map(|_| a.push("item").unwrap()).collect();
    let mut b = a.fork(ReplicaId::from_u128(2));
    let (gone, kept) = ids.split_at(4 * SWEEP);
    ids.iter().for_each(|id| b.move_to(*id, 0).unwrap());
    gone.iter().for_each(|id| a.remove(*id).unwrap());
    meet(&mut a, &mut b);
    let mut order: Vec<ItemId> = kept.iter().rev().copied().collect();
    while let Some(id) = order.pop() {
        a.remove(id).unwrap();
        assert!(a.items().iter().map(|item| &item.id).eq(&order));
        let is_first = order.len() == kept.len() - 1;
        assert!(!is_first || a.rows().iter().count() > 2 * order.len(), "one removal read all items");
    }
    assert_eq!(a.rows().iter().count(), 0);
}

/// An insertion can reuse the position of a removed item, which a concurrent edit then restores.
#[test]
fn between_two_items_at_one_spot_there_is_room() {
    let (mut a, mut b, [.., last]) = pair();
    b.set(last, "C").unwrap();
    a.remove(last).unwrap();
    a.push("d").unwrap();
    meet(&mut a, &mut b);
    let before = texts(&a);
    assert_eq!(before.len(), 4);
    a.insert(3, "between").unwrap();
    meet(&mut a, &mut b);
    assert_eq!(texts(&b), [&before[..3], &values(&["between"]), &before[3..]].concat());
}

#[test]
fn operations_on_a_missing_item_write_nothing() {
    let (mut a, _, [first, ..]) = pair();
    a.remove(first).unwrap();
    let seen = a.version_vector().clone();
    assert_eq!(a.insert(3, "x"), Err(DataError::OutOfList { index: 3, length: 2 }));
    assert_eq!(a.set(first, "x"), Err(DataError::NoItem));
    assert_eq!(a.move_to(first, 0), Err(DataError::NoItem));
    a.remove(first).unwrap();
    assert_eq!(a.version_vector(), &seen, "nothing was written");
    assert!(!a.is_empty());
}

#[test]
fn an_undetected_copy_creates_different_item_ids() {
    let (a, _, _) = pair();
    let inserted = ["x", "y"].map(|text| a.clone().push(text).unwrap());
    assert_ne!(inserted[0], inserted[1]);
}

#[test]
fn malformed_list_rows_are_ignored() {
    let (mut a, _, [first, second, _]) = pair();
    let row = |element: &[u8]| a.view().object().row(element).unwrap();
    let name = first.to_bytes();
    let strange = [
        (row(&[7]), vec![1]),
        (row(&[&name[..], &[9]].concat()), vec![]),
        (row(&[&name[..], &[MOVED]].concat()), vec![3, 3, 3]),
        (row(&[&[8; 24][..], &[VALUE]].concat()), vec![200, 1]),
        (row(&[&[8; 24][..], &[MOVED]].concat()), vec![3]),
    ];
    a.write(|_, rows| {
        strange.into_iter().try_for_each(|(key, bytes)| rows.put(key, Payload::new(bytes).unwrap()))
    })
    .unwrap();
    assert_eq!(texts(&a), values(&["a", "b", "c"]));
    // A newer version may read that value, so a removal must not take its move for a leftover.
    let before = a.rows().iter().count();
    a.remove(second).unwrap();
    assert_eq!(a.rows().iter().count(), before - 1);
}

/// The scan reads a leftover move just before the row of some other item.
#[test]
fn a_leftover_move_does_not_move_another_item() {
    let (mut a, _, ids) = pair();
    for (id, other) in [(ids[2], ids[0]), (ids[0], ids[2])] {
        let (spot, _) = a.view().locate(a.rows(), other).unwrap().unwrap();
        let mut just_before = id;
        just_before.0[NAME - 4..].fill(0);
        a.write(|view, rows| view.put_moved(rows, just_before, &Spot::from_bytes(&spot).unwrap())).unwrap();
    }
    assert_eq!(texts(&a), values(&["a", "b", "c"]));
}

#[test]
fn a_push_with_a_key_adds_one_item_across_replicas_and_retries() {
    let (mut a, mut b, _) = pair();
    let push = |list: &mut List| list.write(|view, rows| view.push_once(rows, &OnceKey::new("key"), "d"));
    assert_eq!(push(&mut a), push(&mut b));
    meet(&mut a, &mut b);
    a.push("e").unwrap();
    push(&mut a).unwrap();
    assert_eq!(texts(&a), values(&["a", "b", "c", "d", "e"]));
}
