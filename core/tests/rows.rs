//! Rows in memory. Standalone states survive encoding, and apply transactions once and in order. A store finds many rows.

use std::collections::BTreeMap;
use std::ops::ControlFlow;

use rejoin_core::codec::{decode, encode};
use rejoin_core::row::{Entry, Gap, Kind, Object, Payload, RowKey, Rows};
use rejoin_core::store::{Commit, MemoryStore, Store, Table};
use rejoin_core::{Dot, ReplicaId, Timestamp};

const A: ReplicaId = ReplicaId::from_u128(1);

fn key(element: u32) -> RowKey {
    Object::new(Kind::OR_SET, "s").unwrap().row(&element.to_be_bytes()).unwrap()
}

/// A chunk on the wire holds at most 65,536 runs. That limit must not apply to a stored state.
#[test]
fn a_state_with_more_runs_than_a_chunk_holds_survives_encoding() {
    let mut rows = Rows::new();
    for n in 0..70_000 {
        rows.write(A, Timestamp(1), key(n), Some(Payload::default()));
        rows.write(A, Timestamp(1), key(u32::MAX), Some(Payload::default()));
    }
    assert!(decode::<Rows>(&encode(&rows)) == Ok(rows));
}

#[test]
fn a_transaction_is_one_delta_and_is_applied_once_and_in_order() {
    let payload = |n: u8| Payload::new(&[n][..]);
    let mut a = Rows::new();
    let rows = [(key(1), payload(1)), (key(2), payload(2))];
    let first = a.commit(A, Timestamp(1), rows).unwrap();
    let second = a.commit(A, Timestamp(2), [(key(1), None), (key(2), payload(3))]).unwrap();
    let third = a.commit(A, Timestamp(3), [(key(2), None)]).unwrap();
    assert_eq!([first.len, second.len, third.len], [2, 1, 1], "a removal uses a dot too");

    let mut b = Rows::new();
    assert_eq!(b.apply(&second), Err(Gap));
    assert_eq!(b, Rows::new());
    for delta in [&first, &first, &second, &first, &third, &third] {
        b.apply(delta).unwrap();
        b.check();
    }
    assert_eq!(b, a);
    // With more replicas than a delta can list, it depends on the whole version vector.
    let mut crowd = a.clone();
    for n in 10..30_u8 {
        crowd.write(ReplicaId::from_u128(n.into()), Timestamp(4), key(n.into()), payload(1));
    }
    let before = crowd.clone();
    let wide = crowd.commit(A, Timestamp(5), [(key(10), None)]).unwrap();
    assert_eq!(b.apply(&wide), Err(Gap));
    b.merge(&before);
    b.apply(&wide).unwrap();
    assert_eq!(b, crowd);
}

/// The unit tests use tiny leaves and tables. This test has the real sizes, at which the index becomes a hash table and a tree in turn.
#[test]
fn a_store_in_memory_finds_and_lists_many_scattered_rows() {
    let objects = ["a", "a/long/path", "b"].map(|path| Object::new(Kind::LWW_MAP, path).unwrap());
    let row = |number: u64| {
        let element = format!("{:x}", number.wrapping_mul(0x2545_f491_4f6c_dd1d));
        let key = objects[usize::try_from(number % 3).unwrap()].row(element.as_bytes()).unwrap();
        let entry = Entry::new(&key, Dot::new(A, number), Timestamp(1), Payload::default());
        (key.as_bytes().to_vec(), encode(&[entry][..]))
    };
    let (mut store, mut model) = (MemoryStore::new(), BTreeMap::new());
    for numbers in [1..15_000, 15_000..15_100, 15_100..40_000] {
        let removed: Vec<_> = numbers.clone().step_by(7).map(|number| row(number).0).collect();
        let puts = numbers.clone().map(row).map(|(key, value)| (Table::Rows, key, Some(value)));
        store.apply(&Commit::new(0, puts.collect())).unwrap();
        let removals = removed.iter().map(|key| (Table::Rows, key.clone(), None));
        store.apply(&Commit::new(0, removals.collect())).unwrap();
        model.extend(numbers.map(row));
        removed.iter().for_each(|key| drop(model.remove(key)));

        for key in model.keys().chain(&removed) {
            assert_eq!(store.get(Table::Rows, key).unwrap().as_ref(), model.get(key));
        }
        let mut expected = model.keys();
        let scan = store.scan(Table::Rows, &[], &mut |key, _| {
            assert_eq!(Some(key), expected.next().map(Vec::as_slice));
            ControlFlow::Continue(())
        });
        assert_eq!((scan, expected.next()), (Ok(()), None));
    }
}
