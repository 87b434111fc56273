//! A snapshot shows its own data or an error, also after the file was reopened.

use std::ops::ControlFlow;
use std::sync::atomic::{AtomicBool, Ordering};

use rejoin_core::store::{Commit, MemoryStore, Store, StoreError, Table};
use rejoin_net::store::{OpenOptions, RedbStore, Writer};
use rejoin_testkit::{sample_or, setting};

use crate::disk::{Fault, TestDisk};
use crate::random::Random;
use crate::script::contents;

const ROWS: u8 = 6;

/// A commit that replaces every row. Each row fills a page, so later commits soon reuse the pages.
fn version(number: u8) -> Commit {
    Commit::new(0, (0..ROWS).map(|key| (Table::Log, vec![key], Some(vec![number; 3000]))).collect())
}

/// A store and the version that it must show.
#[derive(Clone)]
struct Reader(RedbStore, u8);

impl Reader {
    /// Returns whether it can be read. Panics if it shows other data, or fails without being given up.
    fn is_readable(&self) -> bool {
        let Self(store, number) = self;
        let mut model = MemoryStore::new();
        model.apply(&version(*number)).unwrap();
        let answers = [
            contents(store).map(|found| found == model),
            store.get(Table::Log, &[0]).map(|found| found == Some(vec![*number; 3000])),
            store.count(Table::Log).map(|found| found == u64::from(ROWS)),
            store.count(Table::Rows).map(|found| found == 0),
            store.scan_back(Table::Log, &[9], &mut |_, value| is_of(*number, value)).map(|()| true),
        ];
        for answer in &answers {
            match answer {
                Ok(is_right) => assert!(is_right, "version {number} shows other data"),
                Err(error) => assert!(store.is_given_up() && matches!(error, StoreError::Io(_)), "{error}"),
            }
        }
        !store.is_given_up()
    }
}

fn is_of(number: u8, value: &[u8]) -> ControlFlow<()> {
    assert!(value == [number; 3000], "version {number} shows other data");
    ControlFlow::Continue(())
}

/// A store without a cache, so each read reaches the disk.
struct Host {
    disk: TestDisk,
    writer: Writer,
    shown: Reader,
    durable: u8,
}

impl Host {
    fn new() -> Self {
        let (disk, options) =
            (TestDisk::new(Vec::new()), OpenOptions { cache_bytes: 0, ..Default::default() });
        let (store, writer) = RedbStore::open_on(disk.clone(), &options).unwrap();
        let mut host = Self { disk, writer, shown: Reader(store, 0), durable: 0 };
        host.commit().unwrap();
        host.show();
        host
    }

    fn commit(&mut self) -> Result<(), StoreError> {
        self.writer.commit(&version(self.durable + 1)).map(|_| self.durable += 1)
    }

    fn show(&mut self) {
        self.shown.0.show().unwrap();
        self.shown.1 = self.durable;
    }

    fn set_host(&self) -> Result<(), StoreError> {
        self.writer.set_host(b"name", Some(&[0; 3000]))
    }

    fn fail_to_set_host(&self) {
        self.disk.fail(Fault::Change(1));
        assert!(self.set_host().is_err());
    }
}

/// Regression: a write of a host value failed during a long read. The next commits reused the reader's pages, and the
/// reader reported damage in an intact file.
#[test]
fn an_older_clone_is_given_up_before_its_pages_are_reused() {
    let mut host = Host::new();
    let old = host.shown.clone();
    host.commit().unwrap();
    host.show();
    host.fail_to_set_host();
    let scanned = old.0.scan(Table::Log, &[], &mut |key, value| {
        assert_eq!(key, [0], "a later row was read from a reused page");
        host.commit().unwrap();
        is_of(old.1, value)
    });
    assert!(scanned.is_err() && !old.is_readable() && host.shown.is_readable());
}

/// Regression: if only its last fsync failed, a write of a host value blocked all writes until the next `show`. The
/// space then reported a failed commit on a disk that worked again.
#[test]
fn a_failed_write_of_a_host_value_blocks_no_later_write() {
    let mut stored = 0;
    for n in 1..=24 {
        let mut host = Host::new();
        host.set_host().unwrap();
        host.disk.fail(Fault::Change(n));
        stored += usize::from(host.set_host().is_ok() && host.disk.state().changes >= n);
        host.disk.fail(Fault::None);
        host.set_host().unwrap();
        host.commit().unwrap();
        assert!(host.shown.is_readable(), "change {n}");
    }
    assert!(stored > 0);
}

/// Regression: two writes of host values came between a commit and its `show`, and the first failed. The second one
/// could reuse pages that the engine was reading.
#[test]
fn a_host_value_waits_for_the_snapshot_that_the_host_reads() {
    let mut host = Host::new();
    host.commit().unwrap();
    host.fail_to_set_host();
    let refusal = host.set_host().unwrap_err().to_string();
    assert!(refusal.contains("show it first") && host.shown.is_readable(), "{refusal}");
    host.show();
    host.set_host().unwrap();
}

/// Regression: a write could fail while `show` was running. That call then gave up the snapshot that it had just taken.
#[test]
fn a_snapshot_that_was_just_shown_is_readable() {
    let (Host { disk, writer, mut shown, .. }, is_done) = (Host::new(), AtomicBool::new(false));
    std::thread::scope(|scope| {
        let failing = scope.spawn(|| {
            for _ in (0..sample_or(300, 10_000)).take_while(|_| !is_done.load(Ordering::Relaxed)) {
                disk.fail(Fault::Change(1));
                assert!(writer.set_host(b"name", None).is_err());
            }
        });
        while !failing.is_finished() {
            shown.0.show().unwrap();
            is_done.fetch_or(shown.0.is_given_up(), Ordering::Relaxed);
        }
    });
    assert!(!is_done.into_inner() && shown.is_readable());
}

#[test]
fn no_order_of_writes_and_failures_shows_wrong_data() {
    let (mut random, mut given_up) = (Random(setting("REJOIN_SEED", 3)), 0);
    for _ in 0..sample_or(30, 1000) {
        let (mut host, mut clones) = (Host::new(), Vec::new());
        // A host that commits twice without a `show` may lose its snapshot.
        let mut may_be_lost = false;
        for _ in 0..30 {
            let is_behind = host.shown.1 != host.durable;
            let fault = if random.below(3) == 0 { Fault::Change(1 + random.below(24)) } else { Fault::None };
            host.disk.fail(fault);
            match random.below(7) {
                0 | 1 => {
                    may_be_lost |= is_behind;
                    assert!(host.commit().is_ok() || fault != Fault::None);
                }
                2 | 3 => assert!(host.set_host().is_ok() || fault != Fault::None || is_behind),
                4 | 5 => {
                    host.show();
                    may_be_lost = false;
                }
                _ => clones.push(host.shown.clone()),
            }
            assert!(host.shown.is_readable() || may_be_lost);
            given_up += clones.extract_if(.., |clone: &mut Reader| !clone.is_readable()).count();
        }
    }
    assert!(given_up > 0);
}
