//! The store returns the bytes that were put, however it keeps them.

use alloc::boxed::Box;
use alloc::collections::BTreeMap;
use alloc::vec;
use alloc::vec::Vec;
use core::ops::ControlFlow;

use quickcheck::{Arbitrary, Gen};
use rejoin_testkit::properties;

use super::*;
use crate::clock::Timestamp;
use crate::engine::{Config, Engine, Input, Now, Output};
use crate::id::{ReplicaId, SpaceId};
use crate::identity::Ed25519;
use crate::row::{Kind, Object, Payload, RowKey, WriteRows};
use crate::store::Change;

type Model = [BTreeMap<Vec<u8>, Vec<u8>>; Table::ALL.len()];

fn row_key(row: u8) -> RowKey {
    Object::new(Kind::OR_SET, "s").unwrap().row(&[row]).unwrap()
}

fn entry(row: u8, replica: u8, seq: u64, say: u8) -> Entry {
    // The last replica has all its bits set: its dots end the table.
    let replica = if replica % 4 == 3 { u128::MAX } else { u128::from(replica % 4) << 64 };
    let dot = Dot::new(ReplicaId::from_u128(replica), seq);
    Entry::new(&row_key(row), dot, Timestamp(u64::from(say)), Payload::new(vec![say; 3]).unwrap())
}

/// An operation on a store.
#[derive(Clone, Debug)]
enum Act {
    Row { row: u8, entries: Vec<(u8, u64, u8)> },
    Dot { row: u8, replica: u8, seq: u64, say: u8 },
    Bytes { table: u8, key: Vec<u8>, value: Option<Vec<u8>> },
    RemoveRow(u8),
    RemoveDot(u8, u64),
}

/// Few seqs, and some far apart.
fn seq(g: &mut Gen) -> u64 {
    let near = u64::from(u8::arbitrary(g) % 6);
    *g.choose(&[near, near, near, near, near + 65_534, near + (1 << 40), u64::MAX - near]).unwrap()
}

impl Arbitrary for Act {
    fn arbitrary(g: &mut Gen) -> Self {
        let row = u8::arbitrary(g) % 6;
        match u8::arbitrary(g) % 8 {
            0..3 => {
                let count = u8::arbitrary(g) % 3;
                let one = |g: &mut Gen| (u8::arbitrary(g), seq(g), u8::arbitrary(g) % 3);
                Self::Row { row, entries: (0..count).map(|_| one(g)).collect() }
            }
            3 | 4 => Self::Dot { row, replica: u8::arbitrary(g), seq: seq(g), say: u8::arbitrary(g) % 3 },
            5 => {
                let key = match u8::arbitrary(g) % 3 {
                    0 => row_key(row).as_bytes().to_vec(),
                    1 => entry(0, u8::arbitrary(g), seq(g), 0).dot.to_bytes().to_vec(),
                    _ => Vec::arbitrary(g).into_iter().take(26).collect(),
                };
                Self::Bytes { table: u8::arbitrary(g), key, value: Option::arbitrary(g) }
            }
            6 => Self::RemoveRow(row),
            _ => Self::RemoveDot(u8::arbitrary(g), seq(g)),
        }
    }

    fn shrink(&self) -> Box<dyn Iterator<Item = Self>> {
        Box::new(core::iter::empty())
    }
}

fn change(act: &Act) -> Change {
    match act {
        Act::Row { row, entries } => {
            let entries: Vec<Entry> =
                entries.iter().map(|(replica, seq, say)| entry(*row, *replica, *seq, *say)).collect();
            (Table::Rows, row_key(*row).as_bytes().to_vec(), Some(Entry::encode_row(&entries)))
        }
        Act::Dot { row, replica, seq, say } => {
            let entry = entry(*row, *replica, *seq, *say);
            let value = dot_value(&entry.hash, row_key(*row).as_bytes());
            (Table::Dots, entry.dot.to_bytes().to_vec(), Some(value))
        }
        Act::Bytes { table, key, value } => {
            (Table::ALL[usize::from(*table) % Table::ALL.len()], key.clone(), value.clone())
        }
        Act::RemoveRow(row) => (Table::Rows, row_key(*row).as_bytes().to_vec(), None),
        Act::RemoveDot(replica, seq) => {
            (Table::Dots, entry(0, *replica, *seq, 0).dot.to_bytes().to_vec(), None)
        }
    }
}

fn seen(store: &MemoryStore, table: Table, key: &[u8], back: bool) -> Vec<(Vec<u8>, Vec<u8>)> {
    let mut all = Vec::new();
    let mut visit = |key: &[u8], value: &[u8]| {
        all.push((key.to_vec(), value.to_vec()));
        if all.len() < 7 { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
    };
    if back { store.scan_back(table, key, &mut visit) } else { store.scan(table, key, &mut visit) }.unwrap();
    all
}

/// Whether all reads around a key match the model.
fn alike(store: &MemoryStore, model: &Model, key: &[u8]) -> bool {
    let longer = [key, &[0]].concat();
    let keys = [key, &key[..key.len() / 2], &longer, &[], &[255; 30]];
    Table::ALL.into_iter().all(|table| {
        let map = &model[table as usize];
        keys.iter().all(|key| {
            let from = map.range(key.to_vec()..).take(7).map(|(key, value)| (key.clone(), value.clone()));
            let below =
                map.range(..key.to_vec()).rev().take(7).map(|(key, value)| (key.clone(), value.clone()));
            store.get(table, key).unwrap() == map.get(*key).cloned()
                && from.eq(seen(store, table, key, false))
                && below.eq(seen(store, table, key, true))
        })
    })
}

fn apply_to(model: &mut Model, (table, key, value): Change) {
    match value {
        Some(value) => model[table as usize].insert(key, value),
        None => model[table as usize].remove(&key),
    };
}

properties! {
    sample = 4;
    fn the_store_behaves_like_sorted_maps_of_bytes(commits: Vec<Vec<Act>>) -> bool {
        let (mut store, mut model) = (MemoryStore::new(), Model::default());
        commits.into_iter().all(|acts| {
            // Each key occurs once in a commit.
            let changes: BTreeMap<_, _> = acts.iter().map(change).map(|(t, k, v)| ((t, k), v)).collect();
            let changes: Vec<Change> = changes.into_iter().map(|((t, k), v)| (t, k, v)).collect();
            store.apply(&Commit::new(0, changes.clone())).unwrap();
            // A frame may name any dot: live, dead or unknown.
            let dots = changes.iter().filter_map(|(_, key, _)| Dot::from_bytes(key)).collect::<Vec<_>>();
            store.prefetch(&dots);
            changes.into_iter().all(|change| {
                let key = change.1.clone();
                apply_to(&mut model, change);
                key.len() < 1000
            }) && acts.iter().map(change).all(|(_, key, _)| alike(&store, &model, &key))
        })
    }

    fn the_log_takes_its_keys_in_any_order(steps: Vec<(u8, Option<u8>)>, is_high: bool) -> bool {
        let (mut store, mut model) = (MemoryStore::new(), Model::default());
        steps.into_iter().all(|(number, value)| {
            let key = (u64::from(number % 6) + if is_high { u64::MAX - 5 } else { 254 }).to_be_bytes().to_vec();
            let change = (Table::Log, key.clone(), value.map(|value| vec![value]));
            store.apply(&Commit::new(0, vec![change.clone()])).unwrap();
            apply_to(&mut model, change);
            alike(&store, &model, &key)
        })
    }

    fn a_rollback_restores_the_store(before: Vec<Act>, after: Vec<Act>) -> bool {
        let mut store = MemoryStore::new();
        before.iter().map(change).for_each(|(table, key, value)| {
            store.change(table, &key, value.as_deref());
        });
        let image = store.clone();
        let mut transaction = Transaction::new(&mut store);
        after.iter().map(change).for_each(|(table, key, value)| {
            transaction.change(table, &key, value.as_deref()).unwrap();
        });
        transaction.roll_back();
        store == image
    }
}

#[test]
fn rows_in_any_order_are_found_and_not_stored_as_plain_bytes() {
    for step in [1_u32, 7919, 9999] {
        let (mut store, mut model) = (MemoryStore::new(), Model::default());
        let numbers = (0..10_000_u32).map(|at| at * step % 10_000);
        let changes = |number: u32, gone: bool| {
            let key = Object::new(Kind::LWW_MAP, "m").unwrap().row(&number.to_be_bytes()).unwrap();
            let dot = Dot::new(ReplicaId::from_u128(1), u64::from(number * step % 10_000 + 1));
            let entry = Entry::new(&key, dot, Timestamp(5), Payload::new(vec![7]).unwrap());
            let value = |value| (!gone).then_some(value);
            let dot = (Table::Dots, dot.to_bytes().to_vec(), value(dot_value(&entry.hash, key.as_bytes())));
            [(Table::Rows, key.as_bytes().to_vec(), value(Entry::encode_row(&[entry]))), dot]
        };
        for number in numbers.clone() {
            store.apply(&Commit::new(0, changes(number, false).into())).unwrap();
            changes(number, false).into_iter().for_each(|change| apply_to(&mut model, change));
        }
        for number in numbers.take(5000) {
            store.apply(&Commit::new(0, changes(number, true).into())).unwrap();
            changes(number, true).into_iter().for_each(|change| apply_to(&mut model, change));
        }
        for table in [Table::Rows, Table::Dots] {
            assert!(store.listed(table).into_iter().eq(model[table as usize].clone()), "step {step}");
            assert!(store.plain[table as usize].is_empty(), "step {step}");
        }
    }
}

/// Records were made for all rows of a commit before any was indexed. So each overwritten row left a spare record behind.
#[test]
fn overwritten_rows_leave_one_spare_record_and_a_wrong_hint_changes_no_data() {
    let commit = |round: u8, has_existed| {
        let mut layer = Layer::default();
        for row in 0..50 {
            let (key, entry) = (row_key(row), entry(row, round, row.into(), 0));
            let number = layer.add_row(layer.rows.find(&key).unwrap_err(), &key);
            layer.put_dot(entry.dot, number);
            layer.fill_row(number, || entry).has_existed = has_existed;
        }
        Commit { id: 0, changes: Changes::of(Arc::new(layer)), merge: None }
    };
    let (mut store, mut misled) = (MemoryStore::new(), MemoryStore::new());
    for round in 0..2 {
        store.apply(&commit(round, round > 0)).unwrap();
        misled.apply(&commit(round, round == 0)).unwrap();
        assert_eq!(store, misled);
    }
    let record = store.records.get(0).clone();
    assert_eq!([store.records.add(record.clone()), store.records.add(record)], [50, 51]);
}

/// A commit of the engine takes a shortcut into the store, on which rows share their bytes with the log. Its result must be
/// that of the same commit as bytes, also after the deltas have left the log.
#[test]
fn a_typed_commit_has_the_effect_of_its_bytes() {
    let config = Config { log_bytes: 700, ..Config::new(SpaceId([7; 32])) };
    let identity = Box::new(Ed25519::from_seed([1; 32]));
    let mut engine = Engine::open(config, identity, MemoryStore::new(), [2; 32]).unwrap();
    let (mut by_bytes, now, mut most_shared) = (MemoryStore::new(), Now { mono_ms: 0, wall_ms: 1 }, 0);
    for round in 0..60_u8 {
        for step in 0..round % 7 {
            let (key, payload) =
                (row_key(round.wrapping_mul(step) % 41), Payload::new(vec![round; step as usize * 12]));
            let write = |tx: &mut crate::engine::Transaction<'_, _>| match (round + step) % 5 {
                0 => tx.remove(key),
                _ => tx.put(key, payload.unwrap()),
            };
            engine.write(now, write).unwrap();
        }
        while let Some(output) = engine.poll_output() {
            let Output::Persist(commit) = output else { continue };
            let bytes = commit
                .changes
                .iter()
                .map(|(table, key, value)| (table, key.to_vec(), value.map(<[u8]>::to_vec)));
            by_bytes.apply(&Commit::new(0, bytes.collect())).unwrap();
            let result = engine.store_mut().apply(&commit);
            assert_eq!(*engine.store_mut(), by_bytes, "round {round}");
            let log = &engine.store_mut().log;
            let shared = log.scan(&[], false).filter(|(key, _)| log.get(key).unwrap().shared.is_some());
            most_shared = most_shared.max(shared.count());
            engine.handle(now, Input::Persisted { commit: commit.id, result });
        }
    }
    let store = engine.into_store();
    assert!(most_shared > 1 && store.plain[Table::Log as usize].is_empty());
    assert!(store.plain[Table::Dots as usize].is_empty() && store.plain[Table::Rows as usize].is_empty());
}

/// A delta lists the records that referred to it. Their shelves may be freed before it leaves the log.
#[test]
fn a_delta_leaves_the_log_after_its_rows_were_removed() {
    let identity = Box::new(Ed25519::from_seed([1; 32]));
    let config = Config::new(SpaceId([7; 32]));
    let mut engine = Engine::open(config, identity, MemoryStore::new(), [2; 32]).unwrap();
    let now = Now { mono_ms: 0, wall_ms: 1 };
    for is_removal in [false, true] {
        for key in (0..20).map(row_key) {
            let write = |tx: &mut crate::engine::Transaction<'_, _>| match is_removal {
                true => tx.remove(key),
                false => tx.put(key, Payload::default()),
            };
            engine.write(now, write).unwrap();
        }
        while let Some(output) = engine.poll_output() {
            let Output::Persist(commit) = output else { continue };
            let result = engine.store_mut().apply(&commit);
            engine.handle(now, Input::Persisted { commit: commit.id, result });
        }
    }
    let mut store = engine.into_store();
    let (first, _) = store.listed(Table::Log).remove(0);
    assert!(store.log.get(&first).unwrap().shared.is_some());
    store.change(Table::Log, &first, None);
    assert_eq!((store.listed(Table::Log).len(), store.listed(Table::Rows).len()), (1, 0));
}
