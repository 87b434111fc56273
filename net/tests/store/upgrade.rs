//! Files of release 0.1.0 are converted to the packed layout, and survive an interruption at every step.

use std::assert_matches;
use std::sync::LazyLock;

use redb::{ReadableDatabase, ReadableTable as _, TableDefinition};
use rejoin_core::codec;
use rejoin_core::store::{Commit, MemoryStore, Store, Table};
use rejoin_net::store::{FILE_FORMAT, OpenError, OpenOptions, RedbStore, Remains, lineage};
use rejoin_testkit::sample_or;

use crate::conformance::{open, scanned};
use crate::crash::survives;
use crate::disk::{Fault, Pages, TestDisk};
use crate::random::Random;
use crate::record::Record;
use crate::script::{commits, contents};

const MARK: &[u8] = b"a value that is easy to find";

fn table(name: &str) -> TableDefinition<'_, &'static [u8], &'static [u8]> {
    TableDefinition::new(name)
}

/// A closed file as release 0.1.0 writes it, and its contents.
static RELEASED: LazyLock<(Vec<u8>, MemoryStore)> = LazyLock::new(|| {
    let (mut model, mut random) = (MemoryStore::new(), Random(61));
    let mut changes = vec![(Table::Meta, b"format".to_vec(), Some(codec::encode(&5_u32)))];
    for table in [Table::Rows, Table::Dots, Table::Stage] {
        changes.extend((0..200_u16).map(|n| (table, n.to_be_bytes().to_vec(), Some(random.bytes(60)))));
    }
    changes.push((Table::Rows, b"marked".to_vec(), Some(MARK.to_vec())));
    for commit in commits(20, 61).into_iter().chain([Commit::new(0, changes)]) {
        model.apply(&commit).unwrap();
    }
    let disk = TestDisk::new(Vec::new());
    let database = redb::Builder::new().create_with_backend(disk.clone()).unwrap();
    let transaction = database.begin_write().unwrap();
    let write = |name: &str, entries: Vec<(Vec<u8>, Vec<u8>)>| {
        let mut table = transaction.open_table(table(name)).unwrap();
        entries.iter().for_each(|(key, value)| drop(table.insert(&key[..], &value[..]).unwrap()));
    };
    for table in Table::ALL {
        write(&format!("{table:?}").to_lowercase(), scanned(&model, table, &[], false, usize::MAX));
    }
    write("host", vec![(b"name".to_vec(), b"board".to_vec())]);
    write("store", vec![(b"count".to_vec(), 21_u64.to_be_bytes().to_vec())]);
    transaction.commit().unwrap();
    drop(database);
    (disk.bytes(), model)
});

/// Returns the format that release 0.1.0 finds in a file. That release refuses a format above 5, and changes nothing.
fn format(bytes: Vec<u8>) -> u32 {
    let database = redb::Builder::new().create_with_backend(TestDisk::new(bytes)).unwrap();
    let meta = database.begin_read().unwrap().open_table(table("meta")).unwrap();
    codec::decode(meta.get(b"format".as_slice()).unwrap().unwrap().value()).unwrap()
}

/// Checks that a disk opens with the released contents, accepts commits, and is converted by the opening after that.
fn assert_usable(disk: &TestDisk, what: &str) {
    let ((mut store, writer), mut model) = (open(disk), RELEASED.1.clone());
    assert!(contents(&store).unwrap() == model, "{what}");
    for commit in commits(4, 62) {
        writer.commit(&commit).unwrap();
        model.apply(&commit).unwrap();
    }
    store.show().unwrap();
    assert!(contents(&store).unwrap() == model, "{what}");
    store.close().unwrap();
    let (store, writer) = open(disk);
    assert!(contents(&store).unwrap() == model, "{what}");
    assert_eq!(writer.host(b"name").unwrap().as_deref(), Some(&b"board"[..]), "{what}");
    for table in Table::ALL {
        let count = scanned(&model, table, &[], false, usize::MAX).len();
        assert_eq!(store.count(table).unwrap(), count as u64, "{what}: {table:?}");
    }
    store.close().unwrap();
    assert_eq!(format(disk.bytes()), FILE_FORMAT, "{what}");
}

#[test]
fn a_released_file_is_converted_in_place() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("store");
    std::fs::write(&path, &RELEASED.0).unwrap();
    let before = lineage(&path).unwrap();
    assert!(contents(&Remains::open(&path).unwrap()).unwrap() == RELEASED.1, "recovery reads the old layout");
    let (store, _) = RedbStore::open(&path, &OpenOptions::default()).unwrap();
    assert!(store.was_closed() && contents(&store).unwrap() == RELEASED.1);
    store.close().unwrap();
    assert!(contents(&Remains::open(&path).unwrap()).unwrap() == RELEASED.1, "recovery reads the new layout");
    assert_eq!(lineage(&path).unwrap(), before, "the store keeps its replica id");
    let bytes = std::fs::read(&path).unwrap();
    assert!(bytes.len() <= RELEASED.0.len(), "{} bytes became {}", RELEASED.0.len(), bytes.len());
    assert_eq!(format(bytes), FILE_FORMAT);
    assert_eq!(std::fs::read_dir(&directory).unwrap().count(), 1);
}

/// Release 0.1.0 can still open such a file, and would miss the commits of a log.
#[test]
fn a_file_that_is_not_converted_gets_no_write_ahead_log() {
    let mut unclosed = RELEASED.0.clone();
    unclosed[9] |= 2;
    let (disk, wal) = (TestDisk::new(unclosed), TestDisk::new(Vec::new()));
    let (_store, writer) =
        RedbStore::open_with_wal(disk.clone(), wal.clone(), &OpenOptions::default()).unwrap();
    commits(30, 64).iter().for_each(|commit| drop(writer.commit(commit).unwrap()));
    assert_eq!((format(disk.bytes()), wal.bytes().len()), (5, 0));
}

#[test]
fn a_power_cut_at_any_step_of_the_conversion_loses_nothing() {
    let disk = TestDisk::new(RELEASED.0.clone());
    open(&disk).0.close().unwrap();
    let events = std::mem::take(&mut disk.state().events);
    let (steps, mut random) = (events.len(), Random(63));
    let record = Record::new(Pages::new(&RELEASED.0), events, (0, 0));
    for cut in (0..=steps).flat_map(|cut| std::iter::repeat_n(cut, sample_or(1, 50))) {
        let (image, range) = record.cut(cut, &mut random);
        let what = format!("cut at {cut} of {steps}");
        let survived = survives(image.clone(), range, std::slice::from_ref(&RELEASED.1));
        assert_eq!(survived.err(), None, "{what}");
        assert_usable(&TestDisk::of(image), &what);
    }
}

/// Opens the released file on a failing disk, then again without the fault. Returns whether the first opening succeeded.
fn opens_with(fault: Fault) -> bool {
    let disk = TestDisk::new(RELEASED.0.clone());
    disk.fail(fault);
    let opened = RedbStore::open_on(disk.clone(), &OpenOptions::default());
    disk.fail(Fault::None);
    let is_open = opened.is_ok();
    match opened {
        Ok((store, _writer)) => assert!(contents(&store).unwrap() == RELEASED.1, "{fault:?}"),
        Err(error) => {
            assert_matches!(
                error,
                OpenError::Unready { .. } | OpenError::NoAccess { .. },
                "{fault:?}: {error}"
            );
        }
    }
    assert_usable(&disk, &format!("{fault:?}"));
    is_open
}

#[test]
fn a_disk_error_at_any_step_of_the_conversion_loses_nothing() {
    let disk = TestDisk::new(RELEASED.0.clone());
    let opened = open(&disk);
    let changes = disk.state().changes;
    let reads = disk.state().reads;
    drop(opened);
    let writes = (1..=changes).flat_map(|n| [Fault::Change(n), Fault::ChangesFrom(n)]);
    for fault in writes.chain((1..=reads).map(Fault::Read)).step_by(sample_or(3, 1)) {
        opens_with(fault);
    }
}

#[test]
fn a_released_file_opens_on_a_full_disk() {
    let used = RELEASED.0.len() / 4096;
    for room in 0..40 {
        assert!(opens_with(Fault::Full(used + room)), "with room for {room} pages");
    }
}

#[test]
fn a_file_that_was_not_closed_keeps_its_layout() {
    let disk = TestDisk::new(RELEASED.0.clone());
    let database = redb::Builder::new().create_with_backend(disk.clone()).unwrap();
    let crashed = TestDisk::new(disk.bytes());
    drop(database);
    let (store, _) = open(&crashed);
    assert!(!store.was_closed() && store.get(Table::Rows, b"marked").unwrap().is_some());
    store.leave_open();
    assert_eq!(format(crashed.bytes()), 5);
    assert_usable(&crashed, "after a crash");
}

#[test]
fn a_damaged_file_is_not_converted_however_large_it_is() {
    let mut bytes = RELEASED.0.clone();
    let at = bytes.windows(MARK.len()).position(|window| window == MARK).unwrap();
    bytes[at] ^= 1;
    let disk = TestDisk::new(bytes.clone());
    let options = OpenOptions { verify_bytes: 0, ..OpenOptions::default() };
    assert_matches!(RedbStore::open_on(disk.clone(), &options).err(), Some(OpenError::Damaged { .. }));
    assert!(disk.bytes() == bytes);
}
