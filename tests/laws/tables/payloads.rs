//! The bytes of a record: their form, their limits, and damaged ones.

use rejoin_core::Value;
use rejoin_core::limits::{PAYLOAD_BYTES, RECORD_WRITES, VALUE_DEPTH};
use rejoin_core::row::{FieldEdit, StampedRecord};
use rejoin_testkit::properties;

use super::{Devices, fields, table};

fn at(path: &[&str], value: Option<Value>) -> FieldEdit {
    FieldEdit { path: path.iter().map(ToString::to_string).collect(), value }
}

fn payload(devices: &Devices) -> Vec<u8> {
    devices.rows[0].iter().next().unwrap().1[0].payload.to_vec()
}

/// A record that two devices wrote, with a nested and a removed field.
fn sample() -> Devices {
    let (mut devices, key) = (Devices::new(0, 2), Value::from("k"));
    let record = fields([("a", 1.into()), ("b", "x".into()), ("c", true.into())]);
    devices.write(1, 2, |rows| table("t").insert(rows, &key, record)).unwrap();
    devices.merge_all();
    devices
        .write(0, 3, |rows| {
            table("t").patch(rows, &key, vec![at(&["b"], None), at(&["d", "e"], Some(true.into()))])
        })
        .unwrap();
    devices
}

/// The example of docs/format.md. Stored records depend on these bytes.
#[test]
fn a_record_has_the_documented_bytes() {
    let wanted = "01 02 00 0000020000000000 02020202 00 808008 01010101 \
                  00 00 09 02 0161 0302 0163 02 01 01 0162 ff 01 02 0164 0165 02";
    let hex: String = payload(&sample()).iter().map(|byte| format!("{byte:02x}")).collect();
    assert_eq!(hex, wanted.replace(' ', ""));
}

/// Ranks were ticks of the clock, so the write of the next tick could be older than this insert.
#[test]
fn an_insert_that_orders_its_fields_has_ranked_stamps() {
    let (mut devices, key) = (sample(), Value::from("k"));
    let record = fields([("a", 2.into()), ("c", true.into())]);
    devices.write(0, 4, |rows| table("t").insert_named(rows, &key, record, &["d".into()])).unwrap();
    let bytes = payload(&devices);
    let hex: String = bytes.iter().map(|byte| format!("{byte:02x}")).collect();
    let wanted = "02 03 00 0000040000000000 01010101 00 00 00 01010101 01 00 00 01010101 03 \
                  00 00 09 01 0163 02 02 01 0161 0304 01 01 0162 ff 02 01 0164 ff";
    assert_eq!(hex, wanted.replace(' ', ""));
    assert_eq!(StampedRecord::decode(&bytes).unwrap().encode().unwrap()[..], bytes);
}

#[test]
fn a_record_over_a_limit_is_refused_and_can_still_be_changed() {
    let (mut devices, key) = (sample(), Value::from("k"));
    let mut patch = |edits| {
        devices.write(0, 9, |rows| table("t").patch(rows, &key, edits)).map_err(|error| error.to_string())
    };
    let tags =
        |count| (0..count).map(|tag: usize| at(&["tags", &tag.to_string()], Some(true.into()))).collect();
    assert!(patch(tags(RECORD_WRITES - 2)).unwrap_err().contains("at most 1024 separately changed fields"));
    assert_eq!(patch(tags(RECORD_WRITES - 3)), Ok(true));
    assert_eq!(
        patch(vec![at(&["tags"], None), at(&["more"], Some(1.into()))]),
        Ok(true),
        "a write above clears them"
    );
    assert!(
        patch(vec![at(&["a"], Some(vec![0_u8; PAYLOAD_BYTES].into()))])
            .unwrap_err()
            .contains("at most 262144 bytes")
    );
    assert!(
        patch(vec![at(&["n"; VALUE_DEPTH], Some(Value::List(Vec::new())))])
            .unwrap_err()
            .contains("nest at most")
    );
    assert_eq!(patch(vec![at(&["n"; VALUE_DEPTH], Some(1.into()))]), Ok(true));
    assert!(Value::Map(table("t").get(&devices.rows[0], &key).unwrap().unwrap()).encode().is_ok());
}

#[test]
fn a_replaced_value_leaves_the_payload() {
    let (mut devices, key) = (Devices::new(0, 1), Value::from("k"));
    devices.write(0, 1, |rows| table("t").insert(rows, &key, fields([("note", "a secret".into())]))).unwrap();
    assert_eq!(
        payload(&devices).len(),
        17 + Value::Map(fields([("note", "a secret".into())])).encode().unwrap().len()
    );
    devices.write(0, 2, |rows| table("t").patch(rows, &key, vec![at(&["note"], None)])).unwrap();
    assert!(!payload(&devices).windows(6).any(|bytes| bytes == b"secret"));
}

properties! {
    fn a_damaged_payload_is_refused_or_reads_as_a_record(changes: Vec<(usize, u8)>) -> bool {
        let sound = payload(&sample());
        changes.into_iter().all(|(at, byte)| {
            let mut bytes = sound.clone();
            bytes[at % sound.len()] = byte % 12;
            [&bytes[..], &bytes[..at / 7 % sound.len()]].into_iter().filter_map(|bytes| StampedRecord::decode(bytes).ok()).all(|record| {
                let shown = record.fields();
                StampedRecord::decode(&record.encode().unwrap()).unwrap().into_fields() == shown
            })
        })
    }
}
