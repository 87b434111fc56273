//! Pushes that remember where a list ends.

use rejoin_testkit::properties;

use super::*;
use crate::crdt::{ListEnd, ListView, OnceKey};
use crate::value::Value;

/// Pushes, inserts, moves or removes, without a [`ListEnd`].
fn edit(list: &ListView, tx: &mut Transaction<'_, MemoryStore>, what: u8) -> Result<(), WriteError> {
    let items = list.items(tx)?;
    match (what % 8, items.first(), items.last()) {
        (0, _, Some(last)) => list.remove(tx, last.id),
        (1, _, Some(last)) => list.move_to(tx, last.id, 0),
        (2, Some(first), _) => list.move_to(tx, first.id, items.len() - 1),
        (3, _, Some(last)) => list.set(tx, last.id, "edited"),
        (4, ..) => list.insert(tx, 0, "first").map(drop),
        _ => list.push(tx, "last").map(drop),
    }
}

/// One device moved the item while another removed it. Pushed again under its key, it appeared at the place of that move.
#[test]
fn an_item_that_returns_under_its_key_comes_last() {
    let (mut pair, list, key) = (apart(1 << 20), ListView::at("list").unwrap(), OnceKey::new("key"));
    let push = |tx: &mut Transaction<'_, MemoryStore>| {
        list.push(tx, "other").and_then(|_| list.push_once(tx, &key, "keyed"))
    };
    let (id, _) = pair.engines[0].write(NOW, push).unwrap();
    pair.meet(1, |_, _| {});
    pair.engines[0].write(NOW, |tx| list.move_to(tx, id, 0)).unwrap();
    pair.engines[1].write(NOW, |tx| list.remove(tx, id)).unwrap();
    pair.meet(2, |_, _| {});
    pair.engines[0].write(NOW, push).unwrap();
    assert_eq!(list.items(&pair.engines[0].reader()).unwrap()[2].id, id);
}

properties! {
    /// Between two pushes, either device may edit the list. A transaction may edit before it pushes, and may fail.
    fn a_push_at_a_remembered_end_comes_last(steps: Vec<(u8, u8)>) -> bool {
        let (mut pair, list, mut end) = (apart(1 << 20), ListView::at("list").unwrap(), ListEnd::default());
        pair.engines[0].track_rows();
        let mut all_last = true;
        for (session, (how, what)) in (1..).zip(steps) {
            let (device, edits, pushes) = (how % 8 == 0, how % 8 < 5, how % 8 > 2);
            let _ = pair.engines[usize::from(device)].write(NOW, |tx| {
                if edits {
                    edit(&list, tx, what)?;
                }
                if pushes {
                    let key = (what >= 128).then(|| OnceKey::new("key").act((what / 64).into()));
                    list.find_end(tx, &mut end)?;
                    let before = list.len(tx)?;
                    let id = list.push_at(tx, &mut end, key.as_ref(), &Value::Null)?;
                    all_last &= list.items(tx)?.get(before).map_or(key.is_some(), |last| last.id == id);
                }
                if how >= 192 { Err(WriteError::TooLarge) } else { Ok(()) }
            });
            if device && what & 8 == 0 {
                pair.meet(session, |_, _| {});
            }
        }
        all_last
    }
}
