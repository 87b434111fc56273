//! Failing disks and full disks.

use std::assert_matches;

use rejoin_core::store::{Commit, MemoryStore, StoreError};
use rejoin_net::store::{OpenOptions, RedbStore, Writer};

use crate::conformance::open;
use crate::disk::{Fault, TestDisk};
use crate::script::{commits, contents, models, runs};

/// A store on a failing disk, and the state that the host expects.
struct Run {
    disk: TestDisk,
    store: RedbStore,
    writer: Writer,
    /// Everything that was reported as durable.
    durable: MemoryStore,
    /// What reads of the store must return.
    shown: MemoryStore,
    refused: Vec<(Commit, StoreError)>,
}

impl Run {
    fn new(image: &[u8], fault: Fault) -> Self {
        let disk = TestDisk::new(image.to_vec());
        // Without a cache every page is read from the disk each time, and written as soon as it is full.
        let options = OpenOptions { cache_bytes: 0, ..OpenOptions::default() };
        let (store, writer) = RedbStore::open_on(disk.clone(), &options).unwrap();
        disk.fail(fault);
        let (durable, shown) = Default::default();
        Self { disk, store, writer, durable, shown, refused: Vec::new() }
    }

    fn commit(&mut self, commit: &Commit) {
        let reads_fail = matches!(self.disk.state().fault, Fault::Read(_));
        match self.writer.commit(commit) {
            Ok(_) => {
                self.durable.apply(commit).unwrap();
                match self.store.show() {
                    Ok(()) => self.shown = self.durable.clone(),
                    Err(error) => assert!(reads_fail, "commit {} cannot be shown: {error}", commit.id),
                }
            }
            Err(error) => self.refused.push((commit.clone(), error)),
        }
        match contents(&self.store) {
            Ok(contents) => assert!(contents == self.shown, "wrong contents after commit {}", commit.id),
            Err(error) => assert!(reads_fail, "reads must go on: {error}"),
        }
    }

    /// Closes the store, reopens it without faults and returns its contents.
    fn reopened(self) -> MemoryStore {
        self.disk.fail(Fault::None);
        drop((self.store, self.writer));
        contents(&open(&self.disk).0).unwrap()
    }
}

/// Returns an empty store, the script, and its counts: reads, changes, and used blocks before and after.
fn prepared(script: Vec<Commit>) -> (Vec<u8>, Vec<Commit>, [usize; 4]) {
    let disk = TestDisk::new(Vec::new());
    open(&disk).0.close().unwrap();
    let image = disk.bytes();
    let mut run = Run::new(&image, Fault::None);
    let before = run.disk.state().used.len();
    script.iter().for_each(|commit| run.commit(commit));
    assert!(run.refused.is_empty());
    let state = run.disk.state();
    let amounts = [state.reads, state.changes, before, state.used.len()];
    drop(state);
    (image, script, amounts)
}

#[test]
fn one_failed_write_loses_nothing_and_the_store_recovers() {
    let (image, script, [_, changes, ..]) = prepared(commits(9, 11));
    let mut refused = 0;
    for n in 1..=changes {
        let mut run = Run::new(&image, Fault::Change(n));
        script.iter().for_each(|commit| run.commit(commit));
        assert!(run.refused.len() <= 1, "change {n} failed and {} commits with it", run.refused.len());
        refused += run.refused.len();
        let durable = run.durable.clone();
        assert!(run.reopened() == durable, "change {n}");
    }
    println!(
        "each of {changes} changes failed once: {refused} commits refused, the others were there after all"
    );
    assert!(refused > 0 && refused < changes);
}

#[test]
fn one_failed_read_loses_nothing_and_the_store_recovers() {
    let (image, script, [reads, ..]) = prepared(commits(9, 12));
    let mut refused = 0;
    for n in 1..=reads {
        let mut run = Run::new(&image, Fault::Read(n));
        script.iter().for_each(|commit| run.commit(commit));
        assert!(run.refused.len() <= 1, "reading {n} failed and {} commits with it", run.refused.len());
        refused += run.refused.len();
        let durable = run.durable.clone();
        assert!(run.reopened() == durable, "reading {n}");
    }
    println!("each of {reads} readings failed once: {refused} commits refused");
}

/// redb's cursor keeps new packs in memory, so their errors come late.
#[test]
fn a_run_of_packs_is_stored_whole_or_refused() {
    let (image, script, [reads, changes, ..]) = prepared(runs());
    let mut refused = 0;
    for fault in (1..=reads).map(Fault::Read).chain((1..=changes).map(Fault::Change)) {
        let mut run = Run::new(&image, fault);
        script.iter().for_each(|commit| run.commit(commit));
        refused += run.refused.len();
        let durable = run.durable.clone();
        assert!(run.reopened() == durable, "{fault:?}");
    }
    assert!(refused > 0);
}

#[test]
fn a_disk_that_rejects_writes_can_still_be_read() {
    let (image, script, [_, changes, ..]) = prepared(commits(9, 13));
    let (mut healed, mut there) = (0, 0);
    for n in 1..=changes {
        let mut run = Run::new(&image, Fault::ChangesFrom(n));
        script.iter().for_each(|commit| run.commit(commit));
        let (first, _) = run.refused.first().cloned().expect("the last changes are those of the last commit");
        // The disk recovers, and the next commit succeeds. The exception is a first failed commit that did reach the disk, which
        // the store could not detect during the failure.
        run.disk.fail(Fault::None);
        let before = run.refused.len();
        run.commit(&script[0]);
        let mut expected = run.durable.clone();
        if run.refused.len() > before {
            // The host was told that this commit failed, so the open store must never show it.
            assert!(run.store.show().is_err() || contents(&run.store).unwrap() == run.shown, "change {n}");
            expected.apply(&first).unwrap();
            there += 1;
        } else {
            healed += 1;
        }
        assert!(run.reopened() == expected, "change {n}");
    }
    println!("no changes from each of {changes} on: {healed} healed, {there} had to be opened again");
    assert!(there > 0 && healed > 10 * there);
}

#[test]
fn a_full_disk_refuses_commits_until_there_is_room() {
    let (image, script, [_, _, before, after]) = prepared(commits(20, 14));
    let mut refused = 0;
    for blocks in before..after {
        let mut run = Run::new(&image, Fault::Full(blocks));
        script.iter().for_each(|commit| run.commit(commit));
        assert!(!run.refused.is_empty(), "{blocks} blocks do not hold it all");
        for (commit, error) in &run.refused {
            assert_matches!(error, StoreError::Full(_), "commit {}: {error}", commit.id);
        }
        refused += run.refused.len();
        run.refused.clear();
        run.disk.fail(Fault::None);
        script.iter().for_each(|commit| run.commit(commit));
        assert!(run.refused.is_empty(), "there is room again");
        let durable = run.durable.clone();
        assert!(run.reopened() == durable, "{blocks} blocks");
    }
    println!("full at each of {} sizes: {refused} commits refused", after - before);
}

#[test]
fn a_commit_whose_last_sync_failed_is_stored_and_waits_to_be_shown() {
    let (image, script, _) = prepared(commits(2, 15));
    let mut there = 0;
    for n in 1.. {
        let mut run = Run::new(&image, Fault::Change(n));
        let result = run.writer.commit(&script[0]);
        if run.disk.state().changes < n {
            break;
        }
        if result.is_err() {
            continue;
        }
        there += 1;
        assert!(contents(&run.store).unwrap() == MemoryStore::new(), "it is not shown yet");
        assert!(
            run.writer.set_host(b"name", Some(b"x")).is_err(),
            "pages that are read must not be overwritten"
        );
        run.store.show().unwrap();
        run.durable.apply(&script[0]).unwrap();
        assert!(contents(&run.store).unwrap() == run.durable);
        run.disk.fail(Fault::Change(1));
        assert!(run.writer.commit(&script[1]).is_err(), "this commit did not reach the disk");
        run.writer.set_host(b"name", Some(b"x")).unwrap();
        assert!(run.reopened() == models(&script)[1]);
    }
    assert!(there > 0);
}

/// Regression: a durable commit could not be shown while a write of host metadata was failing, and its space shut down.
#[test]
fn a_durable_commit_is_shown_while_a_metadata_write_fails() {
    let (image, script, _) = prepared(commits(2, 16));
    for n in 1..=10 {
        let mut run = Run::new(&image, Fault::None);
        run.writer.commit(&script[0]).unwrap();
        run.disk.fail(Fault::Change(n));
        let writer = run.writer.clone();
        let failing = std::thread::spawn(move || writer.set_host(b"name", Some(b"x")));
        while !failing.is_finished() {
            run.store.show().unwrap();
        }
        assert!(contents(&run.store).unwrap() == models(&script)[1], "change {n}");
    }
}

/// Regression: clones from before a failed commit kept reading pages that later commits had reused.
#[test]
fn a_clone_returns_its_snapshot_or_an_error() {
    let (image, script, _) = prepared(commits(24, 17));
    let mut given_up = 0;
    for n in 1..=12 {
        let mut run = Run::new(&image, Fault::None);
        let (early, late) = script.split_at(8);
        early.iter().for_each(|commit| run.commit(commit));
        let (clone, shown) = (run.store.clone(), run.shown.clone());
        run.disk.fail(Fault::Change(n));
        late.iter().for_each(|commit| run.commit(commit));
        match contents(&clone) {
            Ok(contents) => assert!(contents == shown, "change {n}: it shows what was written since"),
            Err(error) => {
                assert!(clone.is_given_up() && matches!(error, StoreError::Io(_)), "change {n}: {error}");
                given_up += 1;
            }
        }
        assert!(!run.store.is_given_up());
    }
    assert!(given_up > 0);
}

/// Regression: opening and closing took eight fsyncs, so `status` needed many seconds on a slow disk.
#[test]
fn a_store_that_is_only_read_stays_unchanged() {
    let (image, script, _) = prepared(commits(3, 14));
    let mut run = Run::new(&image, Fault::None);
    script.iter().for_each(|commit| run.commit(commit));
    run.store.close().unwrap();
    for end in [drop, |store: RedbStore| store.close().unwrap()] {
        run.disk.fail(Fault::ChangesFrom(1));
        let (store, _) = open(&run.disk);
        assert!(store.was_closed() && contents(&store).unwrap() == run.durable);
        end(store);
        assert_eq!(run.disk.state().changes, 0);
    }
}

#[test]
fn a_file_is_marked_as_open_by_a_commit_by_suspected_damage_and_if_it_is_not_verified() {
    let (image, script, _) = prepared(commits(1, 14));
    let is_marked = |disk: &TestDisk| !open(&TestDisk::new(disk.bytes())).0.was_closed();
    let (mut written, suspect) = (Run::new(&image, Fault::None), Run::new(&image, Fault::None));
    assert!(!is_marked(&written.disk));
    written.commit(&script[0]);
    suspect.store.leave_open();
    let (large, options) = (TestDisk::new(image), OpenOptions { verify_bytes: 0, ..OpenOptions::default() });
    let _open = RedbStore::open_on(large.clone(), &options).unwrap();
    assert_eq!([&written.disk, &suspect.disk, &large].map(is_marked), [true; 3]);
}
