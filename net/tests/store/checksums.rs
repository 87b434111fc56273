//! A large store opens without reading all its pages. Damage is still never read as data.

use std::assert_matches;
use std::collections::BTreeSet;
use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::time::Duration;

use rejoin_core::store::{Commit, Store, StoreError, Table};
use rejoin_net::store::{OpenError, OpenOptions, RedbStore, Writer, checksum_file};
use tempfile::TempDir;

use crate::random::Random;

/// Enough values for a file of more than 4 MiB.
const VALUES: u8 = 80;
/// The offset of the time of the last verification in a checksum file.
const VERIFIED_AT: usize = 1 + 8 + 16 + 320;

fn value(key: u8) -> Vec<u8> {
    Random(u64::from(key) + 1).bytes(60_000)
}

fn open(path: &Path) -> Result<(RedbStore, Writer), OpenError> {
    RedbStore::open(path, &OpenOptions::default())
}

/// Opens a store, adds values, and closes it.
fn add(path: &Path, keys: impl Iterator<Item = u8>) {
    let (store, writer) = open(path).unwrap();
    let changes = keys.map(|key| (Table::Stage, vec![key], Some(value(key))));
    writer.commit(&Commit::new(0, changes.collect())).unwrap();
    store.close().unwrap();
}

fn large_store() -> (TempDir, PathBuf) {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("store");
    add(&path, 0..VALUES);
    (folder, path)
}

/// Changes a file as a failing disk does: its time of modification stays.
fn decay(path: &Path, change: impl FnOnce(&mut Vec<u8>)) {
    let (modified, mut bytes) = (fs::metadata(path).unwrap().modified().unwrap(), fs::read(path).unwrap());
    change(&mut bytes);
    fs::write(path, bytes).unwrap();
    File::options().write(true).open(path).unwrap().set_modified(modified).unwrap();
}

/// Flips a bit in each copy of a value. Compaction may have left an unused one behind.
fn damage(path: &Path, key: u8) {
    let part = &value(key)[30_000..30_008];
    decay(path, |bytes| {
        let copies: Vec<_> = (0..bytes.len() - 8)
            .filter(|at| bytes[*at] == part[0] && bytes[*at..].starts_with(part))
            .collect();
        assert!(!copies.is_empty());
        copies.into_iter().for_each(|at| bytes[at] ^= 1);
    });
}

fn assert_refused(path: &Path, why: &str) {
    assert_matches!(open(path).err(), Some(OpenError::Damaged { .. }), "{why}");
}

#[test]
fn a_damaged_page_fails_its_read_and_the_next_opening() {
    // The pages of the first value keep their checksums through a second session, which writes the last value.
    for key in [0, VALUES] {
        let (_folder, path) = large_store();
        add(&path, [VALUES].into_iter());
        damage(&path, key);
        let (store, _) = open(&path).expect("the opening does not read that page");
        assert_eq!(store.get(Table::Stage, &[7]).unwrap(), Some(value(7)));
        let read = store.get(Table::Stage, &[key]).map(drop);
        assert_matches!(read, Err(StoreError::Damaged(_)));
        let _ = store.close();
        assert_matches!(open(&path).err(), Some(OpenError::Damaged { why, .. }) if why.contains("does not match its checksum"));
    }
}

#[test]
fn a_store_without_checksums_gets_them_when_it_is_verified() {
    let (_folder, path) = large_store();
    fs::remove_file(checksum_file(&path)).unwrap();
    open(&path).unwrap().0.close().unwrap();
    damage(&path, 3);
    let (store, _) = open(&path).expect("the opening does not read that page");
    assert_matches!(store.get(Table::Stage, &[3]), Err(StoreError::Damaged(_)));
}

#[test]
fn rewritten_pages_are_no_damage() {
    let (_folder, path) = large_store();
    for round in 0..4 {
        add(&path, (round..VALUES).step_by(3));
        let (store, _) = open(&path).unwrap();
        assert!((0..VALUES).all(|key| store.get(Table::Stage, &[key]).unwrap() == Some(value(key))));
        store.close().unwrap();
    }
}

#[test]
fn the_whole_file_is_verified_unless_its_checksums_are_valid() {
    type Spoil = fn(&Path);
    let cases: [(&str, Spoil); 5] = [
        ("missing", |path| fs::remove_file(checksum_file(path)).unwrap()),
        ("truncated", |path| decay(&checksum_file(path), |bytes| bytes.truncate(bytes.len() - 8))),
        ("damaged", |path| decay(&checksum_file(path), |bytes| bytes[VERIFIED_AT + 8] ^= 1)),
        ("eight days old", |path| decay(&checksum_file(path), |bytes| age(bytes, 8))),
        ("another program wrote to the store", |path| {
            let later = fs::metadata(path).unwrap().modified().unwrap() + Duration::from_secs(2);
            File::options().write(true).open(path).unwrap().set_modified(later).unwrap();
        }),
    ];
    for (why, spoil) in cases {
        let (_folder, path) = large_store();
        damage(&path, 3);
        spoil(&path);
        assert_refused(&path, why);
    }
    let (_folder, path) = large_store();
    damage(&path, 3);
    decay(&checksum_file(&path), |bytes| age(bytes, 6));
    assert!(open(&path).is_ok(), "six days old");
}

/// Moves the last verification into the past.
fn age(bytes: &mut [u8], days: u64) {
    let time: &mut [u8; 8] = bytes[VERIFIED_AT..].first_chunk_mut().unwrap();
    *time = (u64::from_le_bytes(*time) - days * 24 * 60 * 60).to_le_bytes();
    let (body, crc) = bytes.split_last_chunk_mut().unwrap();
    *crc = crc32fast::hash(body).to_le_bytes();
}

/// Regression: if the crashed process had only read, the next opening verified nothing, even in a small file.
#[test]
fn a_store_that_was_not_closed_is_verified() {
    let (_folder, path) = large_store();
    let saved = fs::read(checksum_file(&path)).unwrap();
    open(&path).unwrap().0.leave_open();
    // A crash leaves the checksums of the last closing behind.
    fs::write(checksum_file(&path), saved).unwrap();
    damage(&path, 3);
    assert_refused(&path, "after a crash");
}

#[test]
fn a_refused_store_gets_no_checksums() {
    let (_folder, path) = large_store();
    fs::remove_file(checksum_file(&path)).unwrap();
    damage(&path, 3);
    assert_refused(&path, "it is verified");
    assert!(!checksum_file(&path).exists(), "they would describe the damaged pages");
}

/// Opens a store that is too large to be verified.
fn open_unverified(path: &Path) -> Result<(RedbStore, Writer), OpenError> {
    RedbStore::open(path, &OpenOptions { verify_bytes: 1 << 20, ..OpenOptions::default() })
}

#[test]
fn a_store_that_is_too_large_to_verify_keeps_its_checksums() {
    let (_folder, path) = large_store();
    open_unverified(&path).unwrap().0.close().unwrap();
    damage(&path, 3);
    decay(&checksum_file(&path), |bytes| age(bytes, 8));
    let (store, _) = open_unverified(&path).expect("the opening does not read that page");
    assert_eq!(store.get(Table::Stage, &[7]).unwrap(), Some(value(7)));
    assert_matches!(store.get(Table::Stage, &[3]), Err(StoreError::Damaged(_)));
    let _ = store.close();
    assert_matches!(open_unverified(&path).err(), Some(OpenError::Damaged { .. }));
}

#[test]
fn a_store_that_was_never_verified_checks_the_pages_that_it_has_written() {
    let (_folder, path) = large_store();
    fs::remove_file(checksum_file(&path)).unwrap();
    damage(&path, 3);
    let (store, writer) = open_unverified(&path).expect("nothing is known about that page");
    writer.commit(&Commit::new(0, vec![(Table::Stage, vec![VALUES], Some(value(VALUES)))])).unwrap();
    store.close().unwrap();
    assert_refused(&path, "these checksums do not replace a verification");
    damage(&path, VALUES);
    let (store, _) = open_unverified(&path).expect("the opening does not read that page");
    assert_matches!(store.get(Table::Stage, &[VALUES]), Err(StoreError::Damaged(_)));
}

#[test]
fn a_large_store_is_verified_if_its_opening_reads_a_changed_page() {
    let (_folder, path) = large_store();
    // The number of transactions follows the keys of its table. Nothing else would show that it is wrong.
    let keys = b"countpacked_dotspacked_rowspacked_stage";
    decay(&path, |bytes| {
        let copies: Vec<_> = (0..bytes.len()).filter(|at| bytes[*at..].starts_with(keys)).collect();
        copies.into_iter().for_each(|at| bytes[at + keys.len()] ^= 1);
    });
    assert_matches!(open_unverified(&path).err(), Some(OpenError::Damaged { .. }));
}

/// Regression: a flipped bit in redb's list of freed pages made it panic twice at the next commit, which aborted the process.
#[test]
fn damage_in_the_pages_of_redb_is_an_error_in_a_store_of_any_size() {
    let (_folder, path) = large_store();
    add(&path, [0].into_iter());
    let (bytes, checksums) = (fs::read(&path).unwrap(), fs::read(checksum_file(&path)).unwrap());
    let modified = fs::metadata(&path).unwrap().modified().unwrap();
    // redb's own tables have small leaves. A leaf starts with 1, and its sixth byte is part of an offset.
    let is_small_leaf =
        |at: &usize| bytes[*at..].starts_with(&[1, 0]) && bytes[at + 4088..at + 4096] == [0; 8];
    let mut ends = BTreeSet::new();
    for page in (0..bytes.len()).step_by(4096).filter(is_small_leaf) {
        let mut bytes = bytes.clone();
        bytes[page + 5] ^= 0x10;
        fs::write(&path, bytes).unwrap();
        File::options().write(true).open(&path).unwrap().set_modified(modified).unwrap();
        fs::write(checksum_file(&path), &checksums).unwrap();
        let commit = Commit::new(0, vec![(Table::Stage, vec![1], None)]);
        ends.insert(match open_unverified(&path).map(|(_store, writer)| writer.commit(&commit)) {
            Err(OpenError::Damaged { .. }) => "refused",
            Ok(Err(StoreError::Damaged(why))) if !why.contains("panicked") => "failed",
            Ok(Ok(_)) => "unused page",
            other => panic!("page at {page}: {other:?}"),
        });
    }
    assert!(ends.contains("refused") && ends.contains("failed"), "{ends:?}");
}
