//! Tables that span many packs behave like the in-memory store, and take little room.

use std::collections::BTreeMap;
use std::ops::ControlFlow;
use std::sync::Arc;

use rejoin_core::VersionVector;
use rejoin_core::store::{Change, Commit, MemoryStore, Merge, Merged, Store, StoreError, Table, WriteStore};
use rejoin_testkit::{sample_or, setting};

use crate::conformance::{open, scanned};
use crate::disk::{Event, TestDisk};
use crate::random::Random;
use crate::script::contents;

const KEYS: usize = 3000;

/// Keys sort as their numbers, except that some are prefixes of their neighbours. Key 0 is empty, and a few are long.
fn key(number: usize) -> Vec<u8> {
    let digits = format!("{number:04}").trim_end_matches('0').to_owned();
    (digits + &"~".repeat(if number % 499 == 1 { 3000 } else { 0 })).into_bytes()
}

/// Changes a run of neighbouring keys, or scattered keys. Some values are about as large as a page.
fn changes(table: Table, random: &mut Random) -> Vec<Change> {
    let (start, count) = (random.below(KEYS), [1, 5, 60, 700][random.below(4)]);
    let (step, removals) = ([1, 1, 37, KEYS - 1][random.below(4)], [0, 0, 3, 10][random.below(4)]);
    let change = |at| {
        let length = if random.below(40) == 0 { 3900 + random.below(400) } else { random.below(150) };
        let value = [vec![7; length / 2], random.bytes(length % 9), vec![8; length / 2]].concat();
        (table, key((start + at * step) % KEYS), (random.below(10) >= removals).then_some(value))
    };
    (0..count).map(change).collect()
}

/// Looks up a run of keys upwards and downwards, and scans from one of them.
fn answers(store: &impl Store, table: Table, random: &mut Random) -> Vec<u8> {
    let start = random.below(KEYS);
    let run = (start..start + 70).step_by(1 + random.below(9));
    let found = run.clone().chain(run.rev()).map(|number| store.get(table, &key(number)).unwrap());
    let scans = [false, true].map(|back| {
        (random.below(3) == 0).then(|| scanned(store, table, &key(start), back, 1 + random.below(200)))
    });
    rejoin_core::codec::encode(&(found.collect::<Vec<_>>(), scans))
}

/// Writes and reads in turn within one transaction, and stores a hash of the answers.
#[derive(Debug)]
struct Mixed(Table, u64);

impl Merge for Mixed {
    fn run(&self, mut transaction: &mut dyn WriteStore) -> Result<Merged, StoreError> {
        let (table, mut random, mut seen) = (self.0, Random(self.1), blake3::Hasher::new());
        for _ in 0..6 {
            Commit::new(0, changes(table, &mut random)).write(transaction)?;
            seen.update(&answers(&&mut transaction, table, &mut random));
        }
        // A visitor may read the table that it visits.
        let reader: &dyn WriteStore = transaction;
        reader.scan(table, &[], &mut |key, value| {
            assert_eq!(reader.get(table, key).unwrap().as_deref(), Some(value));
            reader.scan_back(table, key, &mut |_, _| panic!("it is the first key")).unwrap();
            ControlFlow::Break(())
        })?;
        transaction.put(Table::Log, b"seen", seen.finalize().as_bytes()).map(|()| Merged::default())
    }

    fn vector(&self) -> VersionVector {
        VersionVector::new()
    }
}

#[test]
fn a_table_of_many_packs_answers_like_the_store_in_memory() {
    compare_with_memory(Table::Rows, sample_or(80, 3000));
}

#[test]
fn the_larger_packs_of_the_stage_answer_like_the_store_in_memory() {
    compare_with_memory(Table::Stage, sample_or(20, 1000));
}

fn compare_with_memory(table: Table, commits: u64) {
    let mut random = Random(setting("REJOIN_SEED", 51));
    let ((mut store, writer), mut model) = (open(&TestDisk::new(Vec::new())), MemoryStore::new());
    for id in 0..commits {
        let mut commit = Commit::new(id, changes(table, &mut random));
        commit.merge = (id % 4 == 3).then(|| Arc::new(Mixed(table, random.0)) as Arc<dyn Merge>);
        writer.commit(&commit).unwrap();
        model.apply(&commit).unwrap();
        store.show().unwrap();
        assert!(contents(&store).unwrap() == model, "commit {id}");
        let all = scanned(&model, table, &[0xff], true, usize::MAX);
        assert!(scanned(&store, table, &[0xff], true, usize::MAX) == all, "commit {id}");
        assert_eq!(store.count(table).unwrap(), all.len() as u64, "commit {id}");
        for seed in id * 5..id * 5 + 5 {
            assert!(
                answers(&store, table, &mut Random(seed)) == answers(&model, table, &mut Random(seed)),
                "commit {id}"
            );
        }
    }
}

/// Returns the bytes of file for each entry. An entry has a key of 24 bytes and a value of 20, like a small dot.
fn bytes_an_entry(numbers: impl Iterator<Item = u64>) -> usize {
    let disk = TestDisk::new(Vec::new());
    let ((mut store, writer), mut random) = (open(&disk), Random(52));
    let numbers: Vec<u64> = numbers.collect();
    for part in numbers.chunks(100) {
        let entry = |number: &u64| ([&[9; 16][..], &number.to_be_bytes()].concat(), random.bytes(20));
        let entries: BTreeMap<_, _> = part.iter().map(entry).collect();
        let changes = entries.into_iter().map(|(key, value)| (Table::Dots, key, Some(value)));
        writer.commit(&Commit::new(0, changes.collect())).unwrap();
        store.show().unwrap();
    }
    store.close().unwrap();
    let mut database = redb::Builder::new().create_with_backend(disk.clone()).unwrap();
    database.compact(redb::CompactionMode::Balanced).unwrap();
    drop(database);
    disk.bytes().len() / numbers.len()
}

/// Without packs, these entries take 52 bytes and more in ascending order, and 75 in random order.
#[test]
fn packs_fill_their_pages() {
    let ascending = bytes_an_entry(0..20_000);
    let scattered = bytes_an_entry((0..20_000).map(|number| number * 7919 % 20_000));
    assert!(ascending <= 30 && scattered <= 50, "{ascending} and {scattered} bytes an entry");
}

/// The hash of a dot comes before its row key, which shares most of its bytes with the key before it.
#[test]
fn a_long_path_is_stored_once_for_a_pack() {
    let disk = TestDisk::new(Vec::new());
    let ((store, writer), mut random) = (open(&disk), Random(3));
    let dot =
        |n: u16| (Table::Dots, n.to_be_bytes().to_vec(), Some([random.bytes(16), vec![b'p'; 500]].concat()));
    writer.commit(&Commit::new(0, (0..4000).map(dot).collect())).unwrap();
    store.close().unwrap();
    assert!(disk.bytes().len() < 4000 * 100, "{} bytes", disk.bytes().len());
}

#[test]
fn large_values_are_added_without_rewriting_their_neighbour() {
    const SIZE: usize = 100_000;
    let disk = TestDisk::new(Vec::new());
    let ((_store, writer), mut random) = (open(&disk), Random(4));
    for id in 0..2 {
        let changes = (0..4).map(|number| (Table::Rows, vec![id, number], Some(random.bytes(SIZE))));
        writer.commit(&Commit::new(id.into(), changes.collect())).unwrap();
    }
    let filled = |event: &Event| match event {
        Event::Write(_, bytes) => bytes.iter().filter(|byte| **byte != 0).count(),
        _ => 0,
    };
    let written: usize = disk.state().events.iter().map(filled).sum();
    assert_eq!((written + SIZE / 2) / SIZE, 8, "{written} bytes");
}
