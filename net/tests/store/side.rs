//! The side file: what a crash leaves in it reaches the store, unless it is cut off or outdated.

use std::fs;
use std::path::Path;

use rejoin_core::store::{Commit, Store, Table};
use rejoin_net::store::{OpenOptions, RedbStore, Writer, side_file};

const KEYS: [&[u8]; 2] = [b"side-a0", b"side-a1"];

fn set_prefix(writer: &Writer, prefix: Option<&[u8]>) {
    writer
        .commit(&Commit::new(0, vec![(Table::Meta, b"side".to_vec(), prefix.map(<[u8]>::to_vec))]))
        .unwrap();
}

/// Opens the store, and saves two records beside it.
fn with_records(path: &Path) -> (RedbStore, Writer) {
    let (store, writer) = RedbStore::open(path, &OpenOptions::default()).unwrap();
    set_prefix(&writer, Some(b"side-a"));
    KEYS.iter().for_each(|key| writer.save_beside(key, b"deltas").unwrap());
    (store, writer)
}

/// Which of the records the store has when it is opened.
fn found(path: &Path) -> [bool; 2] {
    let (store, _) = RedbStore::open(path, &OpenOptions::default()).unwrap();
    assert!(!side_file(path).exists());
    KEYS.map(|key| store.get(Table::Meta, key).unwrap().is_some_and(|value| value == b"deltas"))
}

#[test]
fn whole_records_survive_a_crash() {
    type Damage = fn(&mut Vec<u8>);
    let damages: [(Damage, _); 5] = [
        (|_| {}, [true, true]),
        (|bytes| bytes.extend([0xff; 20]), [true, true]),
        (|bytes| bytes.truncate(bytes.len() - 1), [true, false]),
        (|bytes| *bytes.iter_mut().nth_back(10).unwrap() ^= 1, [true, false]),
        (|bytes| bytes.truncate(3), [false, false]),
    ];
    for (number, (damage, wanted)) in damages.into_iter().enumerate() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("store");
        with_records(&path).0.leave_open();
        let mut bytes = fs::read(side_file(&path)).unwrap();
        damage(&mut bytes);
        fs::write(side_file(&path), bytes).unwrap();
        assert_eq!(found(&path), wanted, "damage {number}");
    }
}

#[test]
fn records_end_with_the_commit_that_changes_their_prefix() {
    for prefix in [None, Some(&b"side-b"[..])] {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("store");
        let (store, writer) = with_records(&path);
        let bytes = fs::read(side_file(&path)).unwrap();
        writer.commit(&Commit::new(0, vec![(Table::Meta, b"other".to_vec(), None)])).unwrap();
        assert!(side_file(&path).exists());
        set_prefix(&writer, prefix);
        assert!(!side_file(&path).exists());
        store.close().unwrap();
        // A power cut can bring the removed file back.
        fs::write(side_file(&path), bytes).unwrap();
        assert_eq!(found(&path), [false, false]);
    }
}
