//! Property tests: old and new versions of an app write one record, and agree on it.

use rejoin_testkit::properties;

use super::concurrent::{Device, Script, play};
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

/// One write of the old app on the first device, or of the new app on the others.
fn version_step(tx: &mut Tx<'_>, who: usize, what: u8, n: u8) -> Result<(), WriteError> {
    let (view, name) = if who == 0 { (table(), "old") } else { (renamed(), "new") };
    let (key, value) = (Value::Int(0), Value::Int(tx.time().0.cast_signed()));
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
fn patch_step(tx: &mut Tx<'_>, _: usize, what: u8, n: u8) -> Result<(), WriteError> {
    let number = Value::Int(tx.time().0.cast_signed());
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
