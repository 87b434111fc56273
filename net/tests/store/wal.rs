//! The write-ahead log: reads see it, it saves fsyncs, and crashes, faults and damage lose nothing silently.

use std::assert_matches;
use std::fs;
use std::path::Path;
use std::thread;

use redb::{BackendError, StorageBackend};
use rejoin_core::store::{Commit, MemoryStore, Store, StoreError, Table};
use rejoin_net::store::{OpenError, OpenOptions, RedbStore, Remains, Writer, wal_file};
use rejoin_testkit::{sample_or, setting};

use crate::conformance::{open, scanned};
use crate::disk::{Event, Fault, Pages, TestDisk};
use crate::random::Random;
use crate::record::Record;
use crate::script::{commits, contents, models};

/// The number of small commits before the log takes the first one.
const BEFORE_LOG: usize = 8;

/// The disks of a store and of its log. Their events have the same numbers, so one power cut can hit both.
#[derive(Clone)]
struct Disks([TestDisk; 2]);

/// One of two disks, and the other one.
#[derive(Debug)]
struct Paired(TestDisk, TestDisk);

impl Paired {
    fn change(&self, change: impl FnOnce(&TestDisk) -> Result<(), BackendError>) -> Result<(), BackendError> {
        let done = change(&self.0);
        let count = self.0.state().events.len();
        self.1.state().events.resize(count, Event::Elsewhere);
        done
    }
}

impl StorageBackend for Paired {
    fn len(&self) -> Result<u64, BackendError> {
        self.0.len()
    }

    fn read(&self, offset: u64, out: &mut [u8]) -> Result<(), BackendError> {
        self.0.read(offset, out)
    }

    fn set_len(&self, len: u64) -> Result<(), BackendError> {
        self.change(|disk| disk.set_len(len))
    }

    fn sync_data(&self) -> Result<(), BackendError> {
        self.change(TestDisk::sync_data)
    }

    fn write(&self, offset: u64, data: &[u8]) -> Result<(), BackendError> {
        self.change(|disk| disk.write(offset, data))
    }
}

impl Disks {
    /// An empty store that is closed.
    fn new() -> Self {
        let disk = TestDisk::new(Vec::new());
        open(&disk).0.close().unwrap();
        Self::of([Pages::new(&disk.bytes()), Pages::default()])
    }

    fn of(pages: [Pages; 2]) -> Self {
        Self(pages.map(TestDisk::of))
    }

    fn pages(&self) -> [Pages; 2] {
        self.0.each_ref().map(|disk| disk.state().pages.clone())
    }

    /// What the disks hold if the process ends now.
    fn killed(&self) -> Self {
        Self::of(self.pages())
    }

    fn open(&self) -> Result<(RedbStore, Writer), OpenError> {
        let [store, wal] = self.0.clone();
        RedbStore::open_with_wal(
            Paired(store.clone(), wal.clone()),
            Paired(wal, store),
            &OpenOptions::default(),
        )
    }

    fn contents(&self) -> Result<MemoryStore, StoreError> {
        contents(&self.open()?.0)
    }

    fn syncs(&self) -> [usize; 2] {
        self.0
            .each_ref()
            .map(|disk| disk.state().events.iter().filter(|it| matches!(it, Event::Sync)).count())
    }

    /// Returns the operations of `work` on each disk. The disks may hold the commits in `range` before it.
    fn record(&self, range: (usize, usize), work: impl FnOnce()) -> [Record; 2] {
        let before = self.pages();
        work();
        [0, 1].map(|at| Record::new(before[at].clone(), self.0[at].state().events.clone(), range))
    }
}

/// Generated commits, of which only every `merges`th is a merge.
fn script(count: usize, seed: u64, merges: u64) -> Vec<Commit> {
    let mut script = commits(count, seed);
    let merge = script.iter().find_map(|commit| commit.merge.clone());
    for commit in &mut script {
        commit.merge = merge.clone().filter(|_| commit.id % merges == merges - 1);
    }
    script
}

/// Commits a script without merges, and returns what the store must hold.
fn fill(writer: &Writer, count: usize) -> MemoryStore {
    let script = script(count, 41, u64::MAX);
    script.iter().for_each(|commit| drop(writer.commit(commit).unwrap()));
    models(&script).pop().unwrap()
}

fn rows(count: usize, bytes: usize) -> Commit {
    Commit::new(
        0,
        (0..count).map(|n| (Table::Rows, n.to_be_bytes().to_vec(), Some(vec![7; bytes]))).collect(),
    )
}

#[test]
fn reads_see_the_log_on_top_of_the_tables() {
    let ((mut store, writer), mut random) = (Disks::new().open().unwrap(), Random(40));
    let script = script(200, 40, 70);
    let (models, mut clones) = (models(&script), Vec::new());
    for (commit, pair) in script.iter().zip(models.windows(2)) {
        writer.commit(commit).unwrap();
        assert!(contents(&store).unwrap() == pair[0], "commit {} is not shown yet", commit.id);
        if commit.id % 9 == 0 {
            writer.set_host(b"acked", Some(&commit.id.to_le_bytes())).unwrap();
        }
        store.show().unwrap();
        clones.push(store.clone());
        for table in Table::ALL {
            let (model, length, limit) = (&pair[1], random.below(4), 1 + random.below(20));
            let key: Vec<u8> = random.bytes(length).into_iter().map(|byte| byte % 7).collect();
            assert_eq!(store.get(table, &key), model.get(table, &key));
            for back in [false, true] {
                assert!(
                    scanned(&store, table, &key, back, limit) == scanned(model, table, &key, back, limit)
                );
            }
            assert_eq!(store.count(table), Ok(scanned(model, table, &[], false, usize::MAX).len() as u64));
        }
    }
    assert!(clones.iter().zip(&models[1..]).all(|(clone, model)| contents(clone).unwrap() == *model));
}

#[test]
fn a_small_commit_of_a_busy_store_takes_one_fsync_until_the_log_is_full() {
    for (small, fitting) in [(rows(1, 10), 255), (rows(1, 100_000), 10), (rows(1000, 1), 4)] {
        let disks = Disks::new();
        let (_store, writer) = disks.open().unwrap();
        let syncs_of = |commit: &Commit| {
            let before = disks.syncs();
            writer.commit(commit).unwrap();
            [0, 1].map(|at| disks.syncs()[at] - before[at])
        };
        assert!((0..BEFORE_LOG).all(|_| syncs_of(&small)[1] == 0));
        for _ in 0..2 {
            assert!((0..fitting).all(|_| syncs_of(&small) == [0, 1]));
            assert_matches!(syncs_of(&small), [(2..), 0], "a checkpoint");
        }
        for large in [rows(1025, 1), rows(1, 300_000)] {
            assert_matches!(syncs_of(&large), [(2..), 0]);
        }
        assert!(disks.pages()[1].len() <= 1 << 20);
    }
}

/// Regression: the log was filled with zeros in large writes. Linux then counted about 350 kB as written for each small commit.
#[test]
fn a_log_of_small_commits_is_written_in_single_blocks() {
    let disks = Disks::new();
    let (_store, writer) = disks.open().unwrap();
    (0..BEFORE_LOG + 20).for_each(|_| drop(writer.commit(&rows(1, 10)).unwrap()));
    let events = disks.0[1].state().events.clone();
    let writes = events.iter().filter_map(|event| match event {
        Event::Write(_, bytes) => Some(bytes.len()),
        _ => None,
    });
    assert_eq!(writes.max(), Some(4096));
}

/// Tests power cuts of a script, and of the openings after them. Returns a description of each wrong image.
fn wrong_images(images: usize, seed: u64, log_lies: bool) -> Vec<String> {
    let (script, disks, mut random) = (script(60, seed, 19), Disks::new(), Random(seed));
    disks.0[1].state().syncs_lie = log_lies;
    let note = |event: Event| disks.0.iter().for_each(|disk| disk.note(event.clone()));
    let written = disks.record((0, 0), || {
        for part in script.chunks(30) {
            let (_store, writer) = disks.open().unwrap();
            for commit in part {
                let number = usize::try_from(commit.id).unwrap() + 1;
                note(Event::Started(number));
                writer.commit(commit).unwrap();
                note(Event::Acked(number));
                if number % 11 == 0 {
                    writer.set_host(b"name", Some(&number.to_le_bytes())).unwrap();
                }
            }
        }
    });
    let (models, mut wrong, mut reopened) = (models(&script), Vec::new(), None);
    for _ in 0..images {
        let records = reopened.as_ref().filter(|_| random.below(2) == 0).unwrap_or(&written);
        // Half of the cuts hit an operation on the log, although the store has many more.
        let on_log = |at: &usize| !matches!(records[1].events[*at], Event::Elsewhere);
        let cuts: Vec<usize> = (0..records[1].events.len()).filter(on_log).collect();
        let cut = match cuts.get(random.below(2 * cuts.len() + 1)) {
            Some(cut) => *cut,
            None => random.below(records[0].events.len() + 1),
        };
        let [(store, range), (wal, _)] = records.each_ref().map(|record| record.cut(cut, &mut random));
        let disks = Disks::of([store, wal]);
        reopened = Some(disks.record(range, || match disks.contents() {
            Ok(found) if models[range.0..=range.1].contains(&found) => {}
            found => {
                let held = found.map(|found| models.iter().position(|model| *model == found));
                wrong.push(format!("cut at {cut}: holds commit {held:?}, not one of {range:?}"));
            }
        }));
    }
    wrong
}

#[test]
fn a_power_cut_anywhere_loses_nothing_that_was_reported() {
    let images = setting("REJOIN_CRASH_IMAGES", sample_or(600, 20_000));
    let wrong = wrong_images(images, setting("REJOIN_SEED", 42), false);
    println!("{images} images of a store and its log: {} wrong", wrong.len());
    assert_eq!(wrong.first(), None);
}

#[test]
fn the_test_detects_a_missing_sync_of_the_log() {
    assert!(!wrong_images(60, 42, true).is_empty());
}

#[test]
fn a_log_is_read_and_made_durable_although_the_disk_is_too_full_for_its_checkpoint() {
    let disks = Disks::new();
    let (_store, writer) = disks.open().unwrap();
    let mut model = fill(&writer, 20);
    let left = disks.killed();
    // Only the header can be written.
    left.0[0].state().used = [0].into();
    left.0[0].fail(Fault::Full(1));
    let (mut store, writer) = left.open().unwrap();
    assert!(contents(&store).unwrap() == model);
    assert_eq!(left.syncs()[1], 1, "the process may have ended before its last fsync");
    assert_matches!(writer.commit(&rows(1, 1)), Err(StoreError::Full(_)));
    left.0[0].fail(Fault::None);
    writer.commit(&rows(1, 1)).and_then(|_| model.apply(&rows(1, 1))).and_then(|_| store.show()).unwrap();
    assert!(contents(&store).unwrap() == model && left.killed().contents().unwrap() == model);
}

#[test]
fn a_commit_is_stored_exactly_if_it_is_reported_although_writes_fail() {
    let script = script(16, 43, 13);
    let (early, late) = script.split_at(BEFORE_LOG + 1);
    let mut refused = 0;
    let faults = |n| {
        let (once, always) = (Fault::Change(n), Fault::ChangesFrom(n));
        [[once, Fault::None], [Fault::None, once], [Fault::None, always], [Fault::Change(1), once]]
    };
    for faults in (1..=60).flat_map(faults) {
        let disks = Disks::new();
        let (mut store, writer) = disks.open().unwrap();
        early.iter().for_each(|commit| drop(writer.commit(commit).unwrap()));
        let mut model = models(early).pop().unwrap();
        disks.0.iter().zip(faults).for_each(|(disk, fault)| disk.fail(fault));
        for commit in late {
            if writer.commit(commit).is_ok() {
                model.apply(commit).unwrap();
            } else {
                assert_ne!(faults[0], Fault::None, "a store works without its log");
                assert!(
                    disks.killed().contents().unwrap() == model,
                    "{faults:?}: commit {} returns",
                    commit.id
                );
                refused += 1;
            }
            store.show().unwrap();
            assert!(contents(&store).unwrap() == model, "{faults:?}: after commit {}", commit.id);
        }
        assert!(disks.killed().contents().unwrap() == model, "{faults:?}");
    }
    assert!(refused > 0);
}

#[test]
fn no_record_follows_a_checkpoint_whose_outcome_is_unknown() {
    let (host, mut unknown) = ([(b"name".to_vec(), Some(b"x".to_vec()))], 0);
    for n in 1.. {
        let disks = Disks::new();
        let (_store, writer) = disks.open().unwrap();
        let mut model = fill(&writer, BEFORE_LOG + 1);
        disks.0[0].fail(Fault::ChangesFrom(n));
        if writer.commit_with(&rows(1, 1), &host).is_ok() {
            assert_eq!(disks.killed().open().unwrap().1.host(b"name"), Ok(host[0].1.clone()));
            break;
        }
        disks.0[0].fail(Fault::None);
        match writer.commit(&rows(2, 2)).and_then(|_| model.apply(&rows(2, 2))) {
            Ok(_) => assert!(disks.killed().contents().unwrap() == model, "change {n}"),
            Err(_) => unknown += 1,
        }
    }
    assert!(unknown > 0);
}

#[test]
fn a_closing_whose_checkpoint_fails_is_an_error_and_loses_nothing() {
    let disks = Disks::new();
    let (store, writer) = disks.open().unwrap();
    let model = fill(&writer, 20);
    disks.0[0].fail(Fault::Change(1));
    assert_matches!(store.close(), Err(StoreError::Io(_)));
    let (store, _) = disks.open().unwrap();
    assert!(!store.was_closed() && contents(&store).unwrap() == model);
}

#[test]
fn a_flipped_bit_in_the_log_is_never_read() {
    let (disks, mut random) = (Disks::new(), Random(setting("REJOIN_SEED", 44)));
    let (_store, writer) = disks.open().unwrap();
    let model = fill(&writer, 20);
    let [file, log] = disks.0.each_ref().map(TestDisk::bytes);
    let blocks = log.iter().rposition(|byte| *byte != 0).unwrap() / 4096 + 1;
    let (flips, mut refused) = (setting("REJOIN_BIT_FLIPS", 400), 0);
    for flip in 0..flips {
        // Most bytes of a block are padding.
        let within = random.below([24, 200, 4096][flip % 3]);
        let mut log = log.clone();
        log[flip / 3 % blocks * 4096 + within] ^= 1 << random.below(8);
        let damaged = Disks::of([Pages::new(&file), Pages::new(&log)]);
        match damaged.open() {
            Ok((store, _)) => assert!(contents(&store).unwrap() == model, "flip {flip}"),
            Err(error) => {
                assert_matches!(error, OpenError::Damaged { why, .. } if why.contains("write-ahead log"));
                assert!(damaged.0.iter().map(TestDisk::bytes).eq([file.clone(), log]), "nothing is changed");
                refused += 1;
            }
        }
    }
    println!("{flips} flips: {refused} refused");
    assert!(refused > flips / 4);
}

#[test]
fn a_copy_of_a_running_store_is_not_damaged_although_its_log_was_copied_later() {
    let (disks, script) = (Disks::new(), script(20, 45, 20));
    let (_store, writer) = disks.open().unwrap();
    let copy =
        |commit: &Commit| writer.commit(commit).map(|_| disks.0.each_ref().map(TestDisk::bytes)).unwrap();
    let (copies, models) = (Vec::from_iter(script.iter().map(copy)), models(&script));
    let held = |file: &[u8], log: &[u8]| Disks::of([file, log].map(Pages::new)).contents().unwrap();
    let [file, log] = &copies[12];
    let [_, later] = &copy(&rows(1, 1));
    assert!(later[8..24] != log[8..24] && later.chunks(4096).any(|block| block[8..24] == log[8..24]));
    assert!(held(file, later) == models[BEFORE_LOG], "a checkpoint came between the two files");
    let end = log.chunks(4096).rposition(|block| block[8..24] == log[8..24]).unwrap();
    let mixed = [&log[..(end + 1) * 4096], &copies[16][1][(end + 1) * 4096..]].concat();
    assert!(held(file, &mixed) == models[13], "commits came between two parts of the log");
}

#[test]
fn a_snapshot_that_is_taken_during_a_checkpoint_holds_whole_commits() {
    let (mut store, writer) = Disks::new().open().unwrap();
    let number = |store: &RedbStore, table| store.get(table, b"n").unwrap();
    thread::scope(|scope| {
        let writing = scope.spawn(|| {
            for n in 0..600_u16 {
                let put = |table| (table, b"n".to_vec(), Some(n.to_be_bytes().to_vec()));
                // A commit with a host value is a checkpoint. Only such a commit changes the second table.
                let (tables, host) = match n % 2 {
                    0 => (&[Table::Meta][..], vec![]),
                    _ => (&[Table::Meta, Table::Log][..], vec![(b"name".to_vec(), None)]),
                };
                writer
                    .commit_with(&Commit::new(0, tables.iter().copied().map(put).collect()), &host)
                    .unwrap();
            }
        });
        while !writing.is_finished() {
            store.show().unwrap();
            assert!(number(&store, Table::Meta) >= number(&store, Table::Log));
        }
    });
}

fn open_at(path: &Path) -> (RedbStore, Writer) {
    RedbStore::open(path, &OpenOptions::default()).unwrap()
}

/// Leaves a store and its log as a crash does.
fn crashed(path: &Path, commits: usize) -> MemoryStore {
    let (store, writer) = open_at(path);
    let model = fill(&writer, commits);
    store.leave_open();
    assert!(wal_file(path).exists());
    model
}

#[test]
fn a_store_needs_no_log_after_a_closing_or_after_the_opening_that_follows_a_crash() {
    let folder = tempfile::tempdir().unwrap();
    let ends: [fn(RedbStore); 3] = [drop, |store| store.close().unwrap(), RedbStore::leave_open];
    for (number, end) in ends.into_iter().enumerate() {
        let path = folder.path().join(number.to_string());
        let (store, writer) = open_at(&path);
        let model = fill(&writer, 20);
        assert!(wal_file(&path).exists());
        end(store);
        drop(writer);
        assert_eq!(wal_file(&path).exists(), number == 2);
        let (store, _) = open_at(&path);
        assert!(!wal_file(&path).exists());
        store.leave_open();
        assert!(contents(&open_at(&path).0).unwrap() == model, "end {number}");
    }
}

#[test]
fn a_store_without_its_log_holds_the_last_checkpoint_until_the_log_returns() {
    let folder = tempfile::tempdir().unwrap();
    let (path, aside) = (folder.path().join("store"), folder.path().join("aside"));
    let model = crashed(&path, 20);
    fs::rename(wal_file(&path), &aside).unwrap();
    assert!(contents(&open_at(&path).0).unwrap() == models(&script(BEFORE_LOG, 41, u64::MAX))[BEFORE_LOG]);
    fs::rename(&aside, wal_file(&path)).unwrap();
    assert!(contents(&open_at(&path).0).unwrap() == model);
}

#[test]
fn the_log_of_another_store_has_no_effect() {
    let folder = tempfile::tempdir().unwrap();
    let (path, other) = (folder.path().join("store"), folder.path().join("other"));
    let model = crashed(&path, BEFORE_LOG);
    crashed(&other, 20);
    fs::copy(wal_file(&other), wal_file(&path)).unwrap();
    assert!(contents(&open_at(&path).0).unwrap() == model);
}

#[test]
fn a_store_that_is_moved_while_it_is_open_leaves_the_log_at_its_old_path_alone() {
    let folder = tempfile::tempdir().unwrap();
    let (here, there) = (folder.path().join("here"), folder.path().join("there"));
    fs::create_dir(&here).unwrap();
    let (moved, writer) = open_at(&here.join("store"));
    let mut model = fill(&writer, 12);
    fs::rename(&here, &there).and_then(|()| fs::create_dir(&here)).unwrap();
    let new = crashed(&here.join("store"), 20);
    writer.commit(&rows(1, 1)).and_then(|_| model.apply(&rows(1, 1))).unwrap();
    moved.close().unwrap();
    assert!(contents(&open_at(&here.join("store")).0).unwrap() == new);
    assert!(contents(&open_at(&there.join("store")).0).unwrap() == model);
}

#[cfg(unix)]
#[test]
fn a_symbolic_link_and_its_target_have_one_log() {
    let folder = tempfile::tempdir().unwrap();
    let (path, link) = (folder.path().join("store"), folder.path().join("link"));
    drop(open_at(&path));
    std::os::unix::fs::symlink(&path, &link).unwrap();
    let model = crashed(&link, 20);
    assert!(contents(&open_at(&path).0).unwrap() == model);
}

#[test]
fn remains_include_the_sound_records_of_a_damaged_log() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("store");
    crashed(&path, 20);
    let mut log = fs::read(wal_file(&path)).unwrap();
    log[30] ^= 1;
    fs::write(wal_file(&path), log).unwrap();
    assert_matches!(RedbStore::open(&path, &OpenOptions::default()).err(), Some(OpenError::Damaged { .. }));
    let mut sound = script(20, 41, u64::MAX);
    sound.remove(BEFORE_LOG);
    assert!(contents(&Remains::open(&path).unwrap()).unwrap() == models(&sound)[19]);
}
