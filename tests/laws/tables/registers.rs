//! With honest clocks and without removals, a record equals one register for each field.

use rejoin_core::Value;
use rejoin_core::crdt::LwwMapView;
use rejoin_core::row::{FieldEdit, Fields};
use rejoin_testkit::sample_or;

use super::{Devices, table};

const NAMES: [&str; 3] = ["a", "b", "c"];

/// Returns whether the table agreed with the registers, and whether a map of whole records did.
fn history(seed: u64) -> (bool, bool) {
    let (tasks, key) = (table("t"), Value::from("k"));
    let [registers, wholes] = ["registers", "wholes"].map(|path| LwwMapView::at(path).unwrap());
    let mut devices = Devices::new(seed, 3 + usize::try_from(seed % 3).unwrap());
    for millis in 1..=25_u32 {
        let (device, other, name) = (devices.any(), devices.any(), NAMES[devices.below(3)]);
        let (choice, value) = (devices.below(10), Value::from(millis));
        if choice < 4 {
            devices.merge(device, other);
            continue;
        }
        let written = devices.write(device, millis.into(), |rows| {
            let edit = FieldEdit::of(name, (choice != 4).then(|| value.clone()));
            if choice == 5 || !tasks.patch(rows, &key, vec![edit.clone()])? {
                tasks.insert(
                    rows,
                    &key,
                    edit.value.iter().map(|value| (name.into(), value.clone())).collect(),
                )?;
                NAMES.into_iter().try_for_each(|name| registers.put(rows, name, Value::Null))?;
            }
            registers.put(rows, name, edit.value)?;
            let whole = tasks.get(rows, &key)?;
            wholes.put(rows, "k", whole)
        });
        written.unwrap();
    }
    devices.merge_all();
    let rows = &devices.rows[0];
    let register =
        |name: &str| Some((name.to_owned(), registers.get(rows, name).unwrap().filter(|it| !it.is_null())?));
    let expected: Fields = NAMES.into_iter().filter_map(register).collect();
    let is_equal =
        devices.rows.iter().all(|rows| tasks.get(rows, &key).unwrap().unwrap_or_default() == expected);
    (is_equal, wholes.get(rows, "k").unwrap() == Some(Value::Map(expected)))
}

#[test]
fn a_record_equals_registers_where_a_map_loses_edits() {
    let (cases, mut lost) = (sample_or(1_000, 10_000), 0);
    for seed in 0..cases {
        let (table_agrees, map_agrees) = history(seed);
        assert!(table_agrees, "seed {seed}");
        lost += u64::from(!map_agrees);
    }
    assert!(lost * 5 > cases, "a map lost edits in only {lost} histories, so they prove little");
}
