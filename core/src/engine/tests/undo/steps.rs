//! Property tests: old and new versions of an app write one record, and agree on it.

use rejoin_testkit::properties;

use super::concurrent::{Device, SAME_MILLISECOND, Script, play};
use super::laws::table;
use super::*;
use crate::crdt::{FieldStep, TableView};
use crate::row::{FieldEdit, Fields};
use crate::value::Value;

fn rename(old: &'static str, new: &'static str) -> FieldStep {
    let to = |name: &'static str| {
        move |fields: Fields| Ok(fields.into_values().map(|value| (name.into(), value)).collect())
    };
    FieldStep::new(&[old], &[new], to(new), to(old)).unwrap()
}

fn renamed() -> TableView {
    table().with_step(rename("old", "new"))
}

/// A value that no other transaction writes. An undo can take an equal value of another device for its own.
fn unique(tx: &Tx<'_>, who: usize) -> Value {
    Value::Int((tx.time().0 * 3 + who as u64).cast_signed())
}

/// One write of the old app on the first device, or of the new app on the others.
fn version_step(tx: &mut Tx<'_>, who: usize, what: u8, n: u8) -> Result<(), WriteError> {
    let (view, name) = if who == 0 { (table(), "old") } else { (renamed(), "new") };
    let (key, value) = (Value::Int(0), unique(tx, who));
    match what % 8 {
        // One app removes records, and the other replaces them; see the limits of steps in docs/types/table.md.
        0 if who == 0 => view.remove(tx, &key),
        1 if who > 0 => view.insert(tx, &key, [(name.into(), value)].into()),
        2 => view.upsert(tx, &key, alloc::vec![FieldEdit::of(name, None)]),
        3 => view.upsert(tx, &key, alloc::vec![FieldEdit::of("other", Some(value))]),
        // An app without a type reads the record, changes a field, and writes all fields back.
        4 | 5 => {
            let (mut fields, name) =
                (view.get(tx, &key)?.unwrap_or_default(), [name, "other"][usize::from(what % 2)]);
            _ = if n < 200 { fields.insert(name.into(), value) } else { fields.remove(name) };
            view.insert_named(tx, &key, fields, &[name.into()])
        }
        _ => view.upsert(tx, &key, alloc::vec![FieldEdit::of(name, Some(value))]),
    }
}

fn versions_agree(device: &Device) -> bool {
    let record = renamed().get(&device.reader(), &Value::Int(0)).unwrap();
    record.is_none_or(|record| record.get("old") == record.get("new"))
}

/// Three versions of an app. The second also moves `x` and `y` into `point`, and the third renames that to `at`.
fn three_versions() -> [TableView; 3] {
    let join = |fields| Ok([("point".into(), Value::Map(fields))].into());
    let split = |fields: Fields| Ok(fields["point"].as_map().unwrap().clone());
    let second = renamed().with_step(FieldStep::new(&["x", "y"], &["point"], join, split).unwrap());
    let third = second.with_step(rename("point", "at"));
    [table(), second, third]
}

/// One patch by any of the three versions.
fn patch_step(tx: &mut Tx<'_>, who: usize, what: u8, n: u8) -> Result<(), WriteError> {
    let number = unique(tx, who);
    let map = |name: &str| Value::Map([(name.into(), number.clone())].into());
    let part = ["x", "y"][usize::from(n % 2)];
    let (version, path, value) = match what % 8 {
        0 | 1 => (0, &[part][..], number),
        2 => (0, &["old", part][..], number),
        3 => (1, &["point"][..], map(part)),
        4 => (2, &["at"][..], map(part)),
        5 => (2, &["new"][..], map(part)),
        _ => (2, &["other"][..], number),
    };
    let edit = FieldEdit { path: path.iter().map(|name| (*name).into()).collect(), value: Some(value) };
    three_versions()[version].upsert(tx, &Value::Int(0), alloc::vec![edit])
}

fn three_versions_agree(device: &Device) -> bool {
    let [mut first, second, third] =
        three_versions().map(|view| view.get(&device.reader(), &Value::Int(0)).unwrap().unwrap_or_default());
    first.retain(|name, _| name == "x" || name == "y");
    let point = (!first.is_empty()).then_some(Value::Map(first));
    [second.get("point"), third.get("at")] == [point.as_ref(); 2] && versions_agree(device)
}

/// Plays the patches of one device, with a running and with a standing clock. A second device writes those after `their`.
fn assert_agreement(story: &str) {
    let patch = |name: &str| match name {
        "x" => (0, 0),
        "y" => (0, 1),
        "point=x" => (3, 0),
        "point=y" => (3, 1),
        "at=x" => (4, 0),
        "at=y" => (4, 1),
        "old.x" => (2, 0),
        "old.y" => (2, 1),
        "new=x" => (5, 0),
        "new=y" => (5, 1),
        "other" | "" => (6, 0),
        _ => panic!("no patch is called {name}"),
    };
    for clock in [0, SAME_MILLISECOND] {
        let turns = story.split(", ").map(|turn| {
            let (action, who, first, second) = match turn.split(' ').collect::<Vec<_>>()[..] {
                ["undo"] => (5, 1, "", ""),
                ["redo"] => (8, 1, "", ""),
                ["meet"] => (9, 2, "", ""),
                ["their", field] => (0, 0, field, ""),
                [first, "and", second] => (4, 1, first, second),
                _ => (0, 1, turn, ""),
            };
            (clock + action * 3 + who, patch(first), patch(second))
        });
        assert!(
            play(turns.collect(), patch_step, |device, _| _ = undo(device), three_versions_agree),
            "{story}"
        );
    }
}

/// The restored fields took several ticks of the clock. They hid an old app's write in one of those ticks.
#[test]
fn an_undo_stays_before_the_next_tick() {
    assert_agreement("x, at=y, undo, y");
    assert_agreement("x, point=y, meet, their x, meet, undo");
}

/// The first undo restored their `x` under an own stamp. The second moved `at` past it.
#[test]
fn a_second_undo_stays_before_a_restored_write_of_another_device() {
    assert_agreement("x, at=y, their x, meet, point=x, undo, undo");
}

/// The step had removed `x`, which was never set. The undo left that removal behind the other fields.
#[test]
fn an_undo_moves_a_removal_with_the_other_fields() {
    assert_agreement("y, point=y, their x, y, undo, undo, meet");
}

/// The redo made a stale `at` the newest field.
#[test]
fn a_redo_keeps_the_order_of_the_fields() {
    assert_agreement("other and x, at=y, their point=y, meet, point=y, undo, undo, redo");
    assert_agreement("point=y, at=x and y, y and other, undo, undo, redo");
    assert_agreement("x, at=y and x, new=y, other and x, undo, undo, undo, redo");
}

/// The insert replaced a stale `new`. Its undo restored that value, and the next undo took it for current.
#[test]
fn the_undo_of_a_whole_record_restores_what_the_steps_showed() {
    let [write, they_unset, meet, insert, back] =
        [(1, 6), (0, 2), (29, 0), (1, 5), (16, 0)].map(|(choice, what)| (choice, (what, 0), (0, 0)));
    let script = alloc::vec![write, write, they_unset, meet, insert, back, back];
    assert!(play(script, version_step, |device, _| _ = undo(device), versions_agree));
}

/// The first undo restored both names under one own stamp. The second then put a stale `new` after their removal of `old`.
#[test]
fn a_stale_field_stays_before_one_that_an_earlier_undo_has_moved() {
    let [write, unset, they_unset, meet, back, again] =
        [(1, 6), (1, 2), (0, 2), (29, 0), (16, 0), (25, 0)].map(|(choice, what)| (choice, (what, 0), (0, 0)));
    let script = alloc::vec![write, unset, they_unset, meet, back, again, write, back, back];
    assert!(play(script, version_step, |device, _| _ = undo(device), versions_agree));
}

/// The undos had removed the record. It returned with their removal of `old`, and the redo restored only `new`.
#[test]
fn a_redo_leaves_a_record_that_has_returned_with_an_older_write() {
    let [other, write, they_unset, meet, back, again] =
        [(1, 3), (1, 6), (0, 2), (29, 0), (16, 0), (25, 0)].map(|(choice, what)| (choice, (what, 0), (0, 0)));
    let script = alloc::vec![other, they_unset, write, back, back, meet, again, again];
    assert!(play(script, version_step, |device, _| _ = undo(device), versions_agree));
    assert_agreement("their old.y, y, new=y, undo, undo, meet, redo, redo");
}

/// An earlier undo had restored their removal of `old` under an own stamp. The last one put a stale `new` after it.
#[test]
fn an_undo_stays_before_a_restored_field_that_it_skips() {
    let [write, unset, they_unset, they_write, meet, back, again] =
        [(1, 6), (1, 2), (0, 2), (0, 6), (29, 0), (16, 0), (25, 0)]
            .map(|(choice, what)| (choice, (what, 0), (0, 0)));
    for script in [
        alloc::vec![write, write, unset, they_unset, meet, back, again, write, back, back, back],
        alloc::vec![write, unset, they_write, back, meet, again, they_unset, meet, write, back, back],
    ] {
        assert!(play(script, version_step, |device, _| _ = undo(device), versions_agree));
    }
}

/// The undos had removed the record. It returned with this device's own `old`, which the first undo had retracted.
#[test]
fn a_redo_leaves_a_record_that_has_returned_with_an_own_older_write() {
    assert_agreement("other, old.y, meet, undo, new=y, undo, their x, undo, meet, redo, redo");
}

/// `new` is stale after the redo of `old.y`. It has the same time as that patch, and must not follow it.
#[test]
fn a_redo_moves_no_stale_field() {
    assert_agreement("x, new=y, undo, old.y, undo, redo");
    assert_agreement("at=x, new=x, other and old.y, undo, undo, redo, redo");
}

/// `new` was newer than `other`, so it followed the undo of `other`. That put it after the undo of `old.x`.
#[test]
fn a_stale_field_stays_before_a_nested_write() {
    assert_agreement(
        "old.x and new=y, other, new=y, undo, undo, redo, old.x, other and new=y, undo, undo, undo",
    );
}

/// An undo had given `old.y` and `y` one rank. The redo took `old` for a field of the same step, and put it before `new`.
#[test]
fn a_nested_write_keeps_its_place_whatever_shares_its_stamp() {
    assert_agreement("x and old.x, new=y and old.x, point=x and old.y, undo, undo, redo");
}

properties! {
    sample = 25;
    fn old_and_new_apps_show_the_same_value(script: Script) -> bool {
        play(script, version_step, |device, _| _ = undo(device), versions_agree)
    }

    fn so_do_three_versions_whose_steps_read_several_fields(script: Script) -> bool {
        play(script, patch_step, |_, _| {}, three_versions_agree)
    }

    fn so_they_do_after_an_undo(script: Script) -> bool {
        play(script, patch_step, |device, _| _ = undo(device), three_versions_agree)
    }
}
