//! No device ever sees a survey without its site, or a site without its region, if the references hold their targets.

use std::ops::ControlFlow;

use rejoin_core::Value;
use rejoin_core::crdt::{Draft, Hold, Keys};
use rejoin_core::row::{DataError, FieldEdit, ReadRows, Rows, WriteRows};
use rejoin_testkit::sample_or;

use super::{Devices, fields, table};

/// Each table refers to the next by its field `in`.
const TABLES: [&str; 3] = ["surveys", "sites", "regions"];

#[derive(Clone, Copy, Debug, PartialEq)]
enum Fault {
    /// A write that leaves the reference as it is does not write the target.
    TouchesOnlyNewTargets,
    /// A removal does not look for records that refer to its record.
    RemovesUnchecked,
    /// A removal checks only the references that show, and not those that lost against a concurrent edit.
    ChecksOnlyWinners,
}

fn hold(level: usize) -> Hold {
    Hold { holder: TABLES[level].into(), field: "in".into(), target: TABLES[level + 1].into() }
}

/// The keys that the records of a table refer to.
fn references(rows: &impl ReadRows<Error = DataError>, level: usize) -> Vec<Value> {
    let mut keys = Vec::new();
    let visited = table(TABLES[level]).visit(rows, &Keys::All, |_, record| {
        keys.extend(record.into_fields().remove("in"));
        ControlFlow::Continue(())
    });
    visited.map(|()| keys).unwrap()
}

fn act(
    rows: &mut Draft<'_, Rows>,
    [choice, level, key, target]: [usize; 4],
    fault: Option<Fault>,
) -> Result<(), DataError> {
    let (view, [key, target]) =
        (table(TABLES[level]), [key, target].map(|key| Value::from(["one", "two"][key])));
    let is_held = level > 0 && references(rows, level - 1).contains(&key);
    match (choice, fault) {
        (0, _) => view.insert(rows, &key, fields([("in", target)])),
        (1 | 2, _) => view.patch(rows, &key, vec![FieldEdit::of("in", Some(target))]).map(drop),
        (3, Some(Fault::TouchesOnlyNewTargets)) => {
            let row = view.row(rows, &key)?;
            view.read(&rows.entries(&row)?).map_or(Ok(()), |record| rows.put(row, record.encode()?))
        }
        (3, _) => view.patch(rows, &key, vec![FieldEdit::of("note", Some(target))]).map(drop),
        (_, Some(Fault::ChecksOnlyWinners)) if is_held => Ok(()),
        (_, Some(Fault::RemovesUnchecked | Fault::ChecksOnlyWinners)) => rows.remove(view.row(rows, &key)?),
        _ => view.remove(rows, &key),
    }
}

fn dangles(rows: &Rows) -> bool {
    (0..2).any(|level| {
        references(rows, level).iter().any(|key| table(TABLES[level + 1]).get(rows, key).unwrap().is_none())
    })
}

/// Returns whether a device saw a reference without its target.
fn history(seed: u64, fault: Option<Fault>) -> bool {
    let mut devices = Devices::new(seed, 3);
    let begun = devices.write(0, 1, |rows| {
        (0..2).try_for_each(|level| hold(level).declare(rows))?;
        [[2, 0, 0], [2, 1, 0], [1, 0, 0], [1, 1, 1], [0, 0, 0]]
            .into_iter()
            .try_for_each(|[level, key, to]| act(rows, [0, level, key, to], None))
    });
    begun.unwrap();
    devices.merge_all();
    if seed % 2 == 1 {
        // Random steps seldom get here: one device edits the survey while another moves it, and the third receives both.
        for (device, drawn) in [[3, 0, 0, 0], [1, 0, 0, 1]].into_iter().enumerate() {
            devices.write(device, 2, |rows| act(rows, drawn, fault)).unwrap();
            devices.merge(2, device);
        }
    }
    (3..30).any(|millis| {
        let (device, other) = (devices.any(), devices.any());
        let level = [0, 0, 0, 1, 1, 2][devices.below(6)];
        let drawn = [devices.below(6), level, devices.below(2).min(level), devices.below(2)];
        if devices.below(10) < 4 {
            devices.merge(device, other);
        } else if let Err(refusal) = devices.write(device, millis, |rows| act(rows, drawn, fault)) {
            assert!(refusal.to_string().contains(" holds "), "{refusal}");
        }
        dangles(&devices.rows[device])
    })
}

#[test]
fn a_held_target_exists_on_every_device_at_all_times() {
    assert_eq!((0..sample_or(600, 20_000)).find(|seed| history(*seed, None)), None);
}

#[test]
fn each_part_of_the_rule_is_needed() {
    for fault in [Fault::TouchesOnlyNewTargets, Fault::RemovesUnchecked, Fault::ChecksOnlyWinners] {
        assert!((0..600).any(|seed| history(seed, Some(fault))), "{fault:?} was not caught");
    }
}
