//! A file stays about as long as its data.

use std::sync::LazyLock;

use rejoin_core::store::{Commit, MemoryStore, StoreError, Table};
use rejoin_net::store::{OpenOptions, RedbStore, Writer};
use rejoin_testkit::{sample_or, setting};

use crate::conformance::open;
use crate::crash::survives;
use crate::disk::{Event, Fault, TestDisk};
use crate::random::Random;
use crate::record::Record;
use crate::script::contents;

const PAGE: usize = 4096;
/// A commit has this many rows, and each fills a page.
const ROWS: usize = 64;

#[test]
fn closing_gives_back_the_room_of_a_large_stage() {
    let disk = TestDisk::new(Vec::new());
    let (mut store, writer) = open(&disk);
    let staged = |value: Option<Vec<u8>>| (0..20_u8).map(move |n| (Table::Stage, vec![n], value.clone()));
    let rows = (0..200_u8).map(|n| (Table::Rows, vec![n], Some(vec![n; 9000])));
    for changes in [staged(Some(vec![7; 1_000_000])).collect(), rows.chain(staged(None)).collect()] {
        writer.commit(&Commit::new(0, changes)).unwrap();
    }
    store.show().unwrap();
    let before = contents(&store).unwrap();
    store.close().unwrap();
    assert!(disk.state().pages.len() < 6_000_000);
    let (store, _) = open(&disk);
    assert!(store.was_closed() && contents(&store).unwrap() == before);
}

/// A closed file of 10 MB without free pages.
fn full_file() -> Vec<u8> {
    let disk = TestDisk::new(Vec::new());
    let ((store, writer), mut random) = (open(&disk), Random(7));
    let rows = (0..2500_u16).map(|n| (Table::Rows, n.to_be_bytes().to_vec(), Some(random.bytes(4000))));
    writer.commit(&Commit::new(0, rows.collect())).unwrap();
    store.close().unwrap();
    let disk = TestDisk::new(disk.bytes());
    redb::Builder::new()
        .create_with_backend(disk.clone())
        .unwrap()
        .compact(redb::CompactionMode::Balanced)
        .unwrap();
    disk.bytes()
}

/// One `map put` after an import took a file from 168 MB to 336 MB, and it stayed there.
#[test]
fn a_few_writes_do_not_double_a_full_file() {
    let full = full_file();
    // The first change of an opening makes the file longer. A disk may refuse that.
    for fault in [Fault::None, Fault::Change(1)] {
        let disk = TestDisk::new(full.clone());
        disk.fail(fault);
        let (store, writer) = open(&disk);
        let rows = (0..100_u8).map(|n| (Table::Rows, vec![99, n], Some(vec![n; 4000])));
        writer.commit(&Commit::new(0, rows.collect())).unwrap();
        store.close().unwrap();
        let grown = disk.bytes().len().saturating_sub(full.len());
        assert_eq!(grown < 1_000_000, fault == Fault::None, "it grew by {grown} bytes");
        let (store, _) = open(&disk);
        assert!(store.was_closed() && store.count(Table::Rows) == Ok(2600));
    }
}

/// A new store that grows by one commit at a time. It has no cache, so each read reaches the disk.
struct Growing {
    disk: TestDisk,
    store: RedbStore,
    writer: Writer,
    model: MemoryStore,
    parts: u8,
}

impl Growing {
    /// The first rows decide which lengths redb gives the file.
    fn new(first_rows: usize) -> Self {
        let (disk, options) =
            (TestDisk::new(Vec::new()), OpenOptions { cache_bytes: 0, ..Default::default() });
        let (store, writer) = RedbStore::open_on(disk.clone(), &options).unwrap();
        let mut new = Self { disk, store, writer, model: MemoryStore::new(), parts: 0 };
        (0..8).for_each(|version| new.write(0, first_rows, version).unwrap());
        new
    }

    /// Stops before the commit that rounds up the length.
    fn until_due() -> Self {
        static DUE: LazyLock<usize> = LazyLock::new(|| {
            let mut probe = Growing::new(5);
            (0..100).position(|_| probe.grow().is_ok() && probe.is_rounded()).expect("it is rounded up")
        });
        let mut growing = Self::new(5);
        (0..*DUE).for_each(|_| growing.grow().unwrap());
        growing
    }

    fn write(&mut self, part: u8, rows: usize, version: u8) -> Result<(), StoreError> {
        let row =
            |n: usize| (Table::Log, [&[part][..], &n.to_be_bytes()].concat(), Some(vec![version; 4000]));
        let commit = Commit::new(0, (0..rows).map(row).collect());
        self.writer.commit(&commit)?;
        self.model.apply(&commit)?;
        self.store.show()
    }

    fn grow(&mut self) -> Result<(), StoreError> {
        self.parts += 1;
        self.write(self.parts, ROWS, 0)
    }

    /// Frees all pages, and uses them again.
    fn overwrite(&mut self) {
        (0..=self.parts).for_each(|part| self.write(part, ROWS, 9).unwrap());
    }

    fn is_rounded(&self) -> bool {
        let pages = self.disk.state().pages.len() / PAGE - 1;
        pages > 2000 && pages.is_power_of_two()
    }
}

/// Regression: an import left pages at the far end of a new file. Closing then compacted it, and read it ten times.
#[test]
fn a_new_file_that_only_grows_needs_no_compaction() {
    for first_rows in [1, 5, 30] {
        let mut growing = Growing::new(first_rows);
        (0..80).for_each(|_| growing.grow().unwrap());
        growing.disk.fail(Fault::None);
        growing.store.close().unwrap();
        let (rows, state) = (80 * ROWS, growing.disk.state());
        let (pages, reads) = (state.pages.len() / PAGE, state.reads);
        assert!(pages < rows + rows / 8 && reads < 2 * rows, "{rows} rows: {pages} pages, {reads} reads");
    }
}

#[test]
fn a_clone_stays_readable_when_the_length_is_rounded_up() {
    let mut growing = Growing::until_due();
    let (clone, shown) = (growing.store.clone(), growing.model.clone());
    growing.grow().unwrap();
    assert!(growing.is_rounded());
    growing.overwrite();
    assert!(contents(&clone).unwrap() == shown);
    // Its pages are pinned by the database that fails now.
    growing.disk.fail(Fault::Change(1));
    assert!(growing.grow().is_err());
    growing.overwrite();
    assert!(clone.is_given_up() && contents(&growing.store).unwrap() == growing.model);
}

#[test]
fn rounding_up_waits_for_the_clones_of_older_snapshots() {
    let mut growing = Growing::new(5);
    (0..8).for_each(|_| growing.grow().unwrap());
    let (clone, shown) = (growing.store.clone(), growing.model.clone());
    growing.overwrite();
    (0..40).for_each(|_| growing.grow().unwrap());
    assert!(!growing.is_rounded() && contents(&clone).unwrap() == shown);
    drop(clone);
    growing.grow().unwrap();
    assert!(growing.is_rounded());
}

/// Rounding up makes the first reads and the first 12 changes of its commit.
#[test]
fn a_failure_while_rounding_up_loses_nothing() {
    let changes = (1..=14).flat_map(|n| [Fault::Change(n), Fault::ChangesFrom(n)]);
    let faults = changes.chain([1, 2, 3, 4, 5, 50, 500].map(Fault::Read));
    for fault in faults.step_by(sample_or(5, 1)) {
        let mut growing = Growing::until_due();
        growing.disk.fail(fault);
        if let Err(error) = growing.grow() {
            assert!(error.to_string().contains("planted"), "{fault:?}: {error}");
        }
        assert!(contents(&growing.store).unwrap() == growing.model, "{fault:?}");
        growing.disk.fail(Fault::None);
        growing.grow().unwrap();
        growing.store.close().unwrap();
        let (store, _) = open(&growing.disk);
        assert!(store.was_closed() && contents(&store).unwrap() == growing.model, "{fault:?}");
    }
}

#[test]
fn a_power_cut_while_rounding_up_loses_nothing() {
    let (mut growing, mut random) = (Growing::until_due(), Random(setting("REJOIN_SEED", 5)));
    let (before, model) = (growing.disk.state().pages.clone(), growing.model.clone());
    growing.disk.state().events = vec![Event::Started(1)];
    growing.write(0, 1, 9).unwrap();
    growing.disk.note(Event::Acked(1));
    assert!(growing.is_rounded());
    let record = Record::new(before, std::mem::take(&mut growing.disk.state().events), (0, 0));
    let models = [model, growing.model];
    for cut in (0..=record.events.len()).flat_map(|cut| vec![cut; sample_or(1, 30)]) {
        let (image, range) = record.cut(cut, &mut random);
        assert_eq!(survives(image, range, &models).err(), None, "cut at {cut}");
    }
}
