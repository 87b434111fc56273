//! Property test: without other writers, undo and redo revisit the earlier states, for transactions over all types.

use alloc::format;
use alloc::string::String;

use rejoin_testkit::properties;

use super::*;
use crate::crdt::text::{Grow, Unit};
use crate::crdt::{
    BoundedCounterView, FlagView, Hold, Keys, ListView, LogView, LwwRegisterView, MvRegisterView, OnceKey,
    Place, TableView, TextView,
};
use crate::row::FieldEdit;
use crate::value::Value;

/// The visible content of all views.
pub(super) fn shown(engine: &Engine<MemoryStore>) -> String {
    let rows = engine.reader();
    let mut keys = Vec::new();
    LwwMapView::at("m")
        .unwrap()
        .visit(&rows, &Keys::All, |key, value| {
            keys.push((key, value));
            core::ops::ControlFlow::Continue(())
        })
        .unwrap();
    let mut elements = Vec::new();
    OrSetView::at("s")
        .unwrap()
        .visit(&rows, &Keys::All, |element| {
            elements.push(element);
            core::ops::ControlFlow::Continue(())
        })
        .unwrap();
    let lines = LogView::at("log").unwrap().tail(&rows, 999).unwrap();
    let lines: Vec<_> = lines.into_iter().map(|line| (line.place, line.value)).collect();
    let bounded = BoundedCounterView::at("b").unwrap();
    format!(
        "{:?}",
        (
            (
                count(engine),
                bounded.value(&rows).unwrap(),
                bounded.rights(&rows).unwrap().into_values().sum::<i64>()
            ),
            (keys, elements, lines, ListView::at("l").unwrap().items(&rows).unwrap()),
            LwwRegisterView::at("r").unwrap().get(&rows).unwrap(),
            MvRegisterView::at("mv").unwrap().values(&rows).unwrap(),
            FlagView::at("f").unwrap().is_enabled(&rows).unwrap(),
            [0, 1, 2].map(|row| values(engine, row)),
            [0, 1, 2].map(|key| table().get(&rows, &Value::Int(key)).unwrap()),
            TextView::at("x").unwrap().load(&rows).unwrap().spans(),
        )
    )
}

pub(super) fn table() -> TableView {
    TableView::at("records").unwrap()
}

/// One write of a record, at any depth.
pub(super) fn table_step(tx: &mut Tx<'_>, what: u8, n: u8) -> Result<(), WriteError> {
    let (key, n) = (Value::Int((n % 2).into()), usize::from(n / 2));
    let path =
        ["a", "b", "a/a", "a/b", "a/a/a", "a/a/b", "b/a"][n % 7].split('/').map(String::from).collect();
    let nested = |value| Value::Map([("a".into(), value)].into());
    let value = [Value::Null, Value::Int(what.into()), nested(Value::Null), nested(nested(Value::Null))]
        [n % 4]
        .clone();
    match what % 8 {
        0 => table().remove(tx, &key),
        1 => table().insert(tx, &key, [("a".into(), value)].into()),
        2 => table().upsert(tx, &key, alloc::vec![FieldEdit { path, value: None }]),
        _ => table().upsert(tx, &key, alloc::vec![FieldEdit { path, value: Some(value) }]),
    }
}

/// One write of records that hold each other.
pub(super) fn hold_step(tx: &mut Tx<'_>, what: u8, n: u8) -> Result<(), WriteError> {
    Hold { holder: "records".into(), field: "next".into(), target: "records".into() }.declare(tx)?;
    let [key, next] = [n % 3, n / 3 % 3].map(|key| Value::Int(key.into()));
    let done = match what % 8 {
        0 => table().clear(tx),
        1 => table().remove(tx, &key),
        2 => table().upsert(tx, &key, alloc::vec![FieldEdit::of("next", None)]),
        _ => table().upsert(tx, &key, alloc::vec![FieldEdit::of("next", Some(next))]),
    };
    if matches!(done, Err(WriteError::Data(_))) { Ok(()) } else { done }
}

/// One write of letters, marks, blocks or embedded values.
pub(super) fn text_step(tx: &mut Tx<'_>, what: u8, n: u8) -> Result<(), WriteError> {
    let mut text = TextView::at("x").unwrap().load(tx)?;
    let (length, value) = (text.len(Unit::Chars), Value::Int(n.into()));
    let at = usize::from(n) % (length + 1);
    let range = at..length.min(at + usize::from(what % 7));
    match what % 9 {
        0 => text.set(tx, ["", "one", "one two", "two\none"][usize::from(n % 4)]),
        1 | 2 => text.mark(tx, Unit::Chars, range, "size", &value, Grow::After),
        3 => text.mark(tx, Unit::Chars, range, "size", &Value::Null, Grow::After),
        4 => text.set_block(tx, Unit::Chars, at, &value),
        5 => text.embed(tx, Unit::Chars, at, &value),
        6 => text.replace(tx, Unit::Chars, range, ""),
        _ => text.replace(tx, Unit::Chars, range, "aö\n😀b"),
    }
}

/// One write, chosen from the other types. A write that is impossible in the current state is skipped.
pub(super) fn step(tx: &mut Tx<'_>, what: u8, n: u8) -> Result<(), WriteError> {
    let (list, log) = (ListView::at("l").unwrap(), LogView::at("log").unwrap());
    let (map, set) = (LwwMapView::at("m").unwrap(), OrSetView::at("s").unwrap());
    let (bounded, small) = (BoundedCounterView::at("b").unwrap(), i64::from(n % 3));
    let items = list.items(tx)?;
    let item = items.get(usize::from(n) % items.len().max(1)).map(|item| item.id);
    match what % 22 {
        0 => counter().add(tx, i64::from(n) - 100),
        1 => counter().reset(tx),
        2 => counter().clear(tx),
        3 => counter().add_once(tx, &OnceKey::new(&format!("{}", n % 4)), 7).map(drop),
        4 => counter().forget_once(tx, crate::Timestamp(u64::MAX), 2).map(drop),
        5 => set.insert(tx, small),
        6 => set.remove(tx, small),
        7 => map.put(tx, small, i64::from(n)),
        8 => map.remove(tx, small),
        9 => map.clear(tx),
        10 => LwwRegisterView::at("r").unwrap().put(tx, i64::from(n)),
        11 => MvRegisterView::at("mv").unwrap().put(tx, i64::from(n)),
        12 => FlagView::at("f").unwrap().enable(tx),
        13 => FlagView::at("f").unwrap().disable(tx),
        14 => list.insert(tx, usize::from(n) % (items.len() + 1), i64::from(n)).map(drop),
        15 => item.map_or(Ok(()), |id| list.move_to(tx, id, usize::from(n) % items.len())),
        16 => item.map_or(Ok(()), |id| list.set(tx, id, i64::from(n))),
        17 => item.map_or(Ok(()), |id| list.remove(tx, id)),
        18 => log.append(tx, i64::from(n)).map(drop),
        19 => log.trim(tx, &Place::END, usize::from(n % 3)).map(drop),
        20 => match bounded.decrement(tx, u64::from(n % 5)) {
            Err(WriteError::Data(_)) => bounded.increment(tx, u64::from(n)),
            done => done,
        },
        _ => {
            let key = Object::new(Kind(200), "t").unwrap().row(&[n % 3]).unwrap();
            if n < 200 { tx.put(key, Payload::new([n]).unwrap()) } else { tx.remove(key) }
        }
    }
}

/// Transactions, each with its writes and the rest that follows it.
type Acts = Vec<(Vec<(u8, u8)>, u8)>;

properties! {
    sample = 25;
    fn undos_lead_back_and_redos_forth(acts: Acts, rests: Vec<u8>) -> bool {
        revisits(acts, rests, step)
    }

    fn so_do_those_of_nested_fields(acts: Acts, rests: Vec<u8>) -> bool {
        revisits(acts, rests, table_step)
    }

    fn so_do_those_of_held_records(acts: Acts, rests: Vec<u8>) -> bool {
        revisits(acts, rests, hold_step)
    }

    fn so_do_those_of_rich_text(acts: Acts, rests: Vec<u8>) -> bool {
        revisits(acts, rests, text_step)
    }
}

/// Undos go back through all earlier states, and redos go forward again. Some steps share a commit, some are saved, and the store may
/// be reopened in between.
fn revisits(acts: Acts, rests: Vec<u8>, step: fn(&mut Tx<'_>, u8, u8) -> Result<(), WriteError>) -> bool {
    let (mut pair, mut seed) = (alone(), 10);
    let mut rests = rests.into_iter().cycle();
    let mut rest = |pair: &mut Pair, rest: Option<u8>| match rest.unwrap_or(0) % 5 {
        0 => pair.save(),
        1 => {
            seed += 1;
            reopen(pair, seed);
        }
        _ => {}
    };
    let mut states = alloc::vec![shown(&pair.engines[0])];
    for (steps, after) in acts.into_iter().take(30) {
        let write = |tx: &mut Tx<'_>| steps.into_iter().take(5).try_for_each(|(what, n)| step(tx, what, n));
        if pair.engines[0].write(NOW, write).unwrap().1.is_some() {
            states.push(shown(&pair.engines[0]));
        }
        pair.engines[0].end_undo_step();
        rest(&mut pair, Some(after));
    }
    let mut sound = pair.engines[0].undo_depth() == (states.len() - 1, 0);
    for before in states.iter().rev().skip(1) {
        sound &= undo(&mut pair.engines[0]).is_some_and(|[_, left, kept]| left + kept == 0);
        sound &= shown(&pair.engines[0]) == *before;
        rest(&mut pair, rests.next());
    }
    for after in states.iter().skip(1) {
        sound &= redo(&mut pair.engines[0]).is_some_and(|[_, left, kept]| left + kept == 0);
        sound &= shown(&pair.engines[0]) == *after;
        rest(&mut pair, rests.next());
    }
    for before in states.iter().rev().skip(1) {
        undo(&mut pair.engines[0]);
        sound &= shown(&pair.engines[0]) == *before;
    }
    pair.save();
    pair.engines[0].check().unwrap();
    sound && undo(&mut pair.engines[0]).is_none()
}
