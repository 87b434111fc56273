//! An old app knows `name`, and a new one `first` and `last`. Both write, and both always read the last value.

use rejoin_core::Value;
use rejoin_core::crdt::{FieldStep, TableView};
use rejoin_core::row::{FieldEdit, Fields};
use rejoin_testkit::sample_or;

use super::{Devices, fields, table};

fn text<'a>(fields: &'a Fields, name: &str) -> &'a str {
    fields.get(name).and_then(Value::as_str).unwrap_or_default()
}

fn split(old: Fields) -> Result<Fields, String> {
    let (first, last) = text(&old, "name").split_once(' ').ok_or("one word")?;
    Ok(fields([("first", first.into()), ("last", last.into())]))
}

fn join(new: Fields) -> Result<Fields, String> {
    Ok(fields([("name", format!("{} {}", text(&new, "first"), text(&new, "last")).into())]))
}

type Convert = fn(Fields) -> Result<Fields, String>;

fn new_app(up: Convert, down: Convert) -> TableView {
    table("people").with_step(FieldStep::new(&["name"], &["first", "last"], up, down).unwrap())
}

fn set(name: &str, value: &str) -> Vec<FieldEdit> {
    vec![FieldEdit::of(name, Some(value.into()))]
}

/// Returns whether both apps read what was written.
fn history(seed: u64, new: &TableView) -> bool {
    let (mut devices, old, key) = (Devices::new(seed, 2), table("people"), Value::from("p"));
    let (mut truth, mut millis) = (["A", "B"].map(String::from), 10_000);
    devices.write(0, millis, |rows| old.insert(rows, &key, fields([("name", "A B".into())]))).unwrap();
    for _ in 0..8 {
        devices.merge_all();
        millis = millis + [0, 60, 1_000][devices.below(3)] - 50;
        let (device, choice, word) = (devices.any(), devices.below(5), devices.below(1_000).to_string());
        truth[choice % 2] = word;
        let [first, last] = truth.each_ref().map(|word| Value::from(word.as_str()));
        let written = devices.write(device, millis, |rows| match choice {
            0 | 1 => new.upsert(rows, &key, set(["first", "last"][choice], &truth[choice])),
            2 => new.insert(rows, &key, fields([("first", first), ("last", last)])),
            3 => old.upsert(rows, &key, set("name", &truth.join(" "))),
            _ => old.insert_known(rows, &key, set("name", &truth.join(" "))),
        });
        written.unwrap();
        let [as_old, as_new] = [&old, new].map(|app| app.get(&devices.rows[device], &key).unwrap().unwrap());
        if text(&as_old, "name") != truth.join(" ")
            || [text(&as_new, "first"), text(&as_new, "last")] != truth
        {
            return false;
        }
    }
    // Two new apps edit at once.
    devices.merge_all();
    devices.write(0, millis + 5_000, |rows| new.upsert(rows, &key, set("first", "X"))).unwrap();
    devices.write(1, millis + 6_000, |rows| new.upsert(rows, &key, set("last", "Y"))).unwrap();
    devices.merge_all();
    let merged = new.get(&devices.rows[0], &key).unwrap().unwrap();
    [text(&merged, "first"), text(&merged, "last")] == ["X", "Y"]
}

#[test]
fn old_and_new_apps_read_each_others_writes() {
    let new = new_app(split, join);
    assert_eq!((0..sample_or(500, 5_000)).find(|seed| !history(*seed, &new)), None);
}

#[test]
fn both_directions_are_needed() {
    let apps = [new_app(|_| Err("left out".into()), join), new_app(split, |_| Ok(Fields::new()))];
    assert!(apps.iter().all(|app| (0..20).any(|seed| !history(seed, app))));
}
