//! Property tests: three devices write, undo, redo and sync in any order.

use alloc::string::String;

use rejoin_testkit::properties;

use super::laws::{hold_step, shown, step, table, table_step, text_step};
use super::*;
use crate::crdt::text::Unit;
use crate::crdt::{BoundedCounterView, ListView, TextView};
use crate::row::FieldEdit;
use crate::value::Value;

/// Each turn has a choice of device and action, and two numbers for each of up to two writes.
pub(super) type Script = Vec<(u8, (u8, u8), (u8, u8))>;
pub(super) type Device = Engine<MemoryStore>;

/// From this choice on, the clock stands still. So it does for a while after a write from a clock that is ahead.
pub(super) const SAME_MILLISECOND: u8 = 108;

/// Plays a script. `undo` stands in for each undo. Returns whether all devices were sound after each turn.
pub(super) fn play(
    script: Script,
    mut write: impl FnMut(&mut Tx<'_>, usize, u8, u8) -> Result<(), WriteError>,
    undo: impl Fn(&mut Device, usize),
    is_sound: impl Fn(&Device) -> bool,
) -> bool {
    let mut devices = [1, 2, 3].map(|device| engine(device, device, 1 << 20, MemoryStore::new()));
    devices.iter_mut().for_each(|device| device.keep_undo(100).unwrap());
    let mut now = NOW;
    for (session, (choice, first, second)) in (1..).zip(script) {
        let (who, action) = (usize::from(choice % 3), choice / 3 % 12);
        now.wall_ms += u64::from(choice < SAME_MILLISECOND);
        let device = &mut devices[who];
        match action {
            0..5 => {
                let mut writes = core::iter::once(first).chain((action == 4).then_some(second));
                match device.write(now, |tx| writes.try_for_each(|(what, n)| write(tx, who, what, n))) {
                    Ok(_) | Err(WriteError::Data(_)) => device.end_undo_step(),
                    Err(error) => panic!("{error}"),
                }
            }
            5..8 => undo(device, who),
            8 => drop(redo(device)),
            _ => devices = meet_without(devices, who, session),
        }
        devices = saved(devices);
        if !devices.iter().all(&is_sound) {
            return false;
        }
    }
    true
}

fn saved(devices: [Device; 3]) -> [Device; 3] {
    devices.map(|mut device| {
        while let Some(output) = device.poll_output() {
            if let Output::Persist(commit) = output {
                let result = device.store_mut().apply(&commit);
                device.handle(NOW, Input::Persisted { commit: commit.id, result });
            }
        }
        device
    })
}

fn meet_without(mut devices: [Device; 3], absent: usize, session: u64) -> [Device; 3] {
    devices.rotate_left(absent);
    let [first, others @ ..] = devices;
    let mut pair = Pair::new(others);
    pair.meet(session, |_, _| {});
    let [second, third] = pair.engines;
    let mut devices = [first, second, third];
    devices.rotate_right(absent);
    devices
}

/// A redo right after an undo shows the state before that undo.
fn redo_cancels_undo(script: Script, step: fn(&mut Tx<'_>, u8, u8) -> Result<(), WriteError>) -> bool {
    let there_and_back = |device: &mut Device, _| {
        let (before, redos) = (shown(device), device.undo_depth().1);
        undo(device);
        if device.undo_depth().1 > redos {
            redo(device);
            assert_eq!(shown(device), before);
            undo(device);
        }
    };
    play(script, |tx, _, what, n| step(tx, what, n), there_and_back, |_| true)
}

/// Writes or removes a value. Each new value is a `letter` that stands nowhere else.
fn letter_step(tx: &mut Tx<'_>, letter: char, what: u8, n: u8) -> Result<(), WriteError> {
    let (letter, n) = (String::from(letter), usize::from(n));
    let (key, value) = (Value::Int(0), Value::from(&letter[..]));
    let path = ["a", "b", "a/a", "a/b", "a/a/a", "a/a/b"][n % 6].split('/').map(String::from).collect();
    let (list, mut text) = (ListView::at("l").unwrap(), TextView::at("x").unwrap().load(tx)?);
    let (items, length) = (list.items(tx)?, text.len(Unit::Chars));
    let at = n % (length + 1);
    match (what % 14, items.get(n % items.len().max(1))) {
        (0..4, _) => table().upsert(tx, &key, alloc::vec![FieldEdit { path, value: Some(value) }]),
        (4, _) => table().upsert(tx, &key, alloc::vec![FieldEdit { path, value: None }]),
        (5, _) => table().insert(tx, &key, [("a".into(), value)].into()),
        (6, _) => table().remove(tx, &key),
        (7 | 8, _) => text.replace(tx, Unit::Chars, at..at, &letter),
        (9, _) => text.replace(tx, Unit::Chars, at..length.min(at + 2), ""),
        (10, Some(item)) => list.set(tx, item.id, value),
        (11, Some(item)) => list.move_to(tx, item.id, 0),
        (12, Some(item)) => list.remove(tx, item.id),
        _ => list.push(tx, value).map(drop),
    }
}

fn has_all_targets(device: &Device) -> bool {
    let get = |key: &Value| table().get(&device.reader(), key).unwrap();
    (0..3).filter_map(|key| get(&Value::Int(key))?.remove("next")).all(|next| get(&next).is_some())
}

properties! {
    sample = 25;
    fn a_redo_cancels_an_undo(script: Script) -> bool {
        redo_cancels_undo(script, step)
    }

    fn so_it_does_for_nested_fields(script: Script) -> bool {
        redo_cancels_undo(script, table_step)
    }

    fn so_it_does_for_held_records(script: Script) -> bool {
        redo_cancels_undo(script, hold_step)
    }

    fn so_it_does_for_rich_text(script: Script) -> bool {
        redo_cancels_undo(script, text_step)
    }

    fn an_undo_keeps_the_values_of_other_devices(script: Script) -> bool {
        let alphabets = ['\u{5000}'..'\u{6000}', '\u{6000}'..'\u{7000}', '\u{7000}'..'\u{8000}'];
        let mut unused = alphabets.clone();
        let checked_undo = |device: &mut Device, who: usize| {
            let before = shown(device);
            undo(device);
            let after = shown(device);
            let mut theirs = before.chars().filter(|letter| !letter.is_ascii() && !alphabets[who].contains(letter));
            assert!(theirs.all(|letter| after.contains(letter)), "{before} became {after}");
        };
        play(script, |tx, who, what, n| letter_step(tx, unused[who].next().unwrap(), what, n), checked_undo, |_| true)
    }

    fn a_bounded_counter_is_never_negative(script: Script) -> bool {
        let stock = BoundedCounterView::at("b").unwrap();
        let mut authors = [None; 3];
        let write = |tx: &mut Tx<'_>, who: usize, what, n| {
            authors[who] = Some(tx.author());
            match (what % 3, authors[(who + 1) % 3], u64::from(n % 3 + 1)) {
                (0, _, amount) => stock.increment(tx, amount),
                (1, Some(next), amount) => stock.transfer(tx, &next, amount),
                (_, _, amount) => stock.decrement(tx, amount),
            }
        };
        play(script, write, |device, _| _ = undo(device), |device| stock.value(&device.reader()).unwrap() >= 0)
    }

    fn no_reference_loses_its_target(script: Script) -> bool {
        play(script, |tx, _, what, n| hold_step(tx, what, n), |device, _| _ = undo(device), has_all_targets)
    }
}
