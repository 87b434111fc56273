//! Streams between two nodes: receipts, concurrent streams, and dropped handles.

use std::assert_matches;
use std::pin::pin;
use std::sync::atomic::{AtomicBool, AtomicU32, AtomicUsize, Ordering};
use std::sync::{Arc, Condvar, Mutex};
use std::time::Duration;

use crate::support::{Node, PATIENCE, Setup, equal, in_sync, online};
use futures::{FutureExt as _, poll};
use rejoin_core::crdt::PnCounterView;
use rejoin_core::engine::WriteError;
use rejoin_core::feed::Retention;
use rejoin_core::store::{Commit, StoreError};
use rejoin_net::replica::{Committer, News, Storage};
use rejoin_net::store::{OpenOptions, RedbStore};
use tokio::time::{Instant, sleep, timeout};

/// A disk that blocks while the gate is closed.
#[derive(Default)]
struct Gate {
    closed: Mutex<bool>,
    moved: Condvar,
    /// The number of commits started.
    commits: AtomicUsize,
}

impl Gate {
    /// Starts a node with such a disk.
    async fn node() -> (Arc<Self>, Node) {
        let gate = Arc::new(Self::default());
        let disk = Arc::clone(&gate);
        let mut setup = Setup::new();
        setup.committer = Committer::Scripted(Arc::new(move |_: &Commit| {
            disk.commits.fetch_add(1, Ordering::Relaxed);
            let closed = disk.closed.lock().expect("not poisoned");
            // A failing test leaves the gate closed, and its runtime waits for this thread. So use a timeout.
            let moved = disk.moved.wait_timeout_while(closed, PATIENCE, |closed| *closed);
            drop(moved.expect("not poisoned"));
            Ok(())
        }));
        (gate, setup.start().await)
    }

    /// Waits for a commit after the first `before` of them.
    async fn commits_after(&self, before: usize) {
        let deadline = Instant::now() + PATIENCE;
        while self.commits.load(Ordering::Relaxed) == before {
            assert!(Instant::now() < deadline, "a commit is on its way");
            tokio::task::yield_now().await;
        }
    }

    fn set(&self, closed: bool) {
        *self.closed.lock().expect("not poisoned") = closed;
        self.moved.notify_all();
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_receipt_means_that_the_disk_of_the_other_has_it() {
    let (gate, slow) = Gate::node().await;
    let ada = Setup::new().peer(slow.address()).start().await;
    ada.add(1);
    equal(&[&ada, &slow]).await;

    gate.set(true);
    let dot = ada.add(1);
    let deadline = Instant::now() + PATIENCE;
    while slow.counter() != 2 {
        assert!(Instant::now() < deadline, "it shows in reads as soon as it has arrived");
        sleep(Duration::from_millis(10)).await;
    }
    let asked = Instant::now();
    assert_eq!(ada.replica.confirmed(dot, 1, Duration::from_secs(1)).await, Err(0));
    assert!(asked.elapsed() < PATIENCE, "in time");
    assert!(!ada.replica.elsewhere().contains(&dot));
    assert_eq!(ada.status().unsynced, 1);

    let waiting = tokio::spawn({
        let replica = ada.replica.clone();
        async move { replica.confirmed(dot, 1, PATIENCE).await }
    });
    gate.set(false);
    assert_eq!(waiting.await.expect("no panic"), Ok(()));
    assert_eq!(ada.replica.confirmed(dot, 2, Duration::from_millis(100)).await, Err(1));
    for node in [ada, slow] {
        node.close().await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_receipt_that_arrives_before_the_wait_counts() {
    // Prevent a later hello from repeating the receipt.
    let quiet = |mut setup: Setup| {
        setup.config.anti_entropy_ms = 3_600_000;
        setup
    };
    let bo = quiet(Setup::new()).start().await;
    let ada = quiet(Setup::new().peer(bo.address())).start().await;
    ada.add(1);
    equal(&[&ada, &bo]).await;
    let dot = ada.add(1);
    ada.until("the receipt arrives", |_| !ada.replica.holders(dot).is_empty()).await;
    assert_eq!(ada.replica.confirmed(dot, 1, PATIENCE).await, Ok(()));
    // A closed replica fails the wait.
    bo.close().await;
    ada.replica.close().await;
    let asked = timeout(PATIENCE, ada.replica.confirmed(dot, 2, Duration::from_secs(3600))).await;
    assert_eq!(asked.expect("at once"), Err(1));
}

#[tokio::test(flavor = "multi_thread")]
async fn two_that_dial_each_other_end_up_with_one_stream() {
    for _ in 0..3 {
        let (ada, bo) = (Setup::new().start().await, Setup::new().start().await);
        ada.network.keep(bo.address());
        bo.network.keep(ada.address());
        let mut sum = 0;
        let deadline = Instant::now() + PATIENCE;
        // Send frames, which reveal the live stream.
        while sum == 0 || (ada.replica.streams(), bo.replica.streams()) != (1, 1) {
            assert!(Instant::now() < deadline, "{} and {}", ada.replica.streams(), bo.replica.streams());
            ada.add(1);
            bo.add(1);
            sum += 2;
            sleep(Duration::from_millis(100)).await;
        }
        equal(&[&ada, &bo]).await;
        assert_eq!(ada.counter(), sum);
        // A requested sync opens its own stream, which replaces the old one.
        let report = ada.replica.sync_with(bo.network.local(), PATIENCE).await.expect("in sync");
        assert_eq!(report.root, bo.status().root);
        let deadline = Instant::now() + PATIENCE;
        while (ada.replica.streams(), bo.replica.streams()) != (1, 1) {
            assert!(Instant::now() < deadline, "{} and {}", ada.replica.streams(), bo.replica.streams());
            ada.add(1);
            sleep(Duration::from_millis(100)).await;
        }
        for node in [ada, bo] {
            node.close().await;
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn requested_syncs_do_not_use_up_the_connections() {
    let (ada, bo) = (Setup::new().start().await, Setup::new().start().await);
    bo.add(1);
    for _ in 0..10 {
        let peer = ada.network.dial(bo.address()).await.expect("there is room");
        ada.replica.sync_with(peer, PATIENCE).await.expect("in sync");
    }
    for node in [ada, bo] {
        node.close().await;
    }
}

/// Regression: each requested sync closed the streams of the others, which failed and blamed the peer.
#[tokio::test(flavor = "multi_thread")]
async fn concurrent_requested_syncs_all_succeed() {
    let (ada, bo) = (Setup::new().start().await, Setup::new().start().await);
    ada.network.dial(bo.address()).await.expect("it listens");
    bo.until("it hears of the connection", |status| online(status) == 1).await;
    for _ in 0..5 {
        ada.add(1);
        bo.add(1);
        let syncs = [(&ada, &bo), (&bo, &ada)].into_iter().cycle().take(12);
        let syncs = syncs.map(|(from, to)| from.replica.sync_with(to.network.local(), PATIENCE));
        for report in futures::future::join_all(syncs).await {
            report.expect("in sync");
        }
        assert_eq!(ada.counter(), bo.counter());
    }
    for node in [ada, bo] {
        node.close().await;
    }
}

/// Regression: an excess connection was closed without answering its dial, so the caller waited forever.
#[tokio::test(flavor = "multi_thread")]
async fn every_dial_to_a_known_peer_is_answered() {
    let mut setup = Setup::new();
    setup.settings.listen = vec![setup.settings.listen[0].clone(); 8];
    let bo = setup.start().await;
    let mut addresses = bo.network.listening();
    let addresses = addresses.wait_for(|all| all.len() == 8).await.expect("it listens").clone();
    let ada = Setup::new().peer(addresses[0].clone()).start().await;
    for node in [&ada, &bo] {
        node.until("first contact", |status| in_sync(status) == 1).await;
    }
    // Wait until both networks know that they share a space. Such peers have no connection limit.
    sleep(Duration::from_millis(200)).await;
    let dials = addresses.iter().map(|address| timeout(PATIENCE, ada.network.dial(address.clone())));
    for dialled in futures::future::join_all(dials).await {
        assert_eq!(dialled.expect("an answer").expect("it is there"), bo.network.local());
    }
    for node in [ada, bo] {
        node.close().await;
    }
}

/// A disk that can be set to fail every commit, or to panic on the next one.
#[derive(Clone, Default)]
struct Disk {
    fails: Arc<AtomicBool>,
    /// A commit waits while this is locked.
    dies: Arc<Mutex<bool>>,
    commits: Arc<AtomicU32>,
}

impl Disk {
    async fn node(&self) -> Node {
        let disk = self.clone();
        let mut setup = Setup::new();
        setup.committer = Committer::Scripted(Arc::new(move |_: &Commit| {
            disk.commits.fetch_add(1, Ordering::SeqCst);
            let dies = *disk.dies.lock().expect("not poisoned");
            assert!(!dies, "as the test wants it");
            match disk.fails.load(Ordering::SeqCst) {
                true => Err(full()),
                false => Ok(()),
            }
        }));
        setup.start().await
    }
}

fn full() -> StoreError {
    StoreError::Full("as the test wants it".into())
}

fn add_to_keep(node: &Node) -> rejoin_net::replica::Written {
    let counter = PnCounterView::at("n").expect("a path");
    let written = node.replica.write_to_keep(|tx| -> Result<(), WriteError> { counter.add(tx, 1) });
    written.expect("written").1.expect("it changed")
}

/// Runs on one thread, so that the loop determines the order.
#[tokio::test]
async fn a_writer_that_awaited_a_commit_joins_the_next_one() {
    let (gate, node) = Gate::node().await;
    let mut shared = 0;
    for _ in 0..20 {
        let before = gate.commits.load(Ordering::Relaxed);
        gate.set(true);
        let first = add_to_keep(&node);
        gate.commits_after(before).await;
        let concurrent = add_to_keep(&node);
        gate.set(false);
        let on = async {
            first.saved().await.expect("the disk works");
            add_to_keep(&node).saved().await
        };
        let (next, concurrent) = tokio::join!(on, concurrent.saved());
        next.and(concurrent).expect("the disk works");
        shared += u32::from(gate.commits.load(Ordering::Relaxed) - before == 2);
    }
    // On a busy machine, other work sometimes ends a delta in between.
    assert!(shared > 10, "{shared} of 20 times the two that came after the first shared a commit");
    node.close().await;
}

/// Takes steps on one thread. Between two of them, each other ready task runs once.
async fn take_turns(steps: usize, mut step: impl FnMut() -> bool) -> usize {
    for taken in 0..steps {
        if !step() {
            return taken;
        }
        tokio::spawn(async {}).await.expect("it does nothing");
    }
    steps
}

/// Runs on one thread, so that the loop determines the order.
#[tokio::test]
async fn a_lone_commit_in_memory_does_not_wait_and_a_burst_still_shares_commits() {
    let node = Setup::new().start().await;
    let test = tokio::spawn(async move {
        let mut prompt = 0;
        for _ in 0..40 {
            let mut saved = Box::pin(add_to_keep(&node).saved());
            prompt += u32::from(take_turns(1000, || saved.as_mut().now_or_never().is_none()).await <= 2);
            // The loop gives way to the caller that it has answered.
            take_turns(200, || true).await;
        }
        assert!(prompt >= 20, "{prompt} of 40 lone commits went before other tasks");
        let before = node.replica.stats().deltas_written;
        take_turns(1000, || add_to_keep(&node).dot.seq > 0).await;
        node.replica.settled().await.expect("memory works");
        let deltas = node.replica.stats().deltas_written - before;
        // The loop picks at random among ready work, which gives about 850. Without waiting, each write has its own commit.
        assert!(deltas < 940, "a burst of 1000 writes took {deltas} commits");
        node.close().await;
    });
    test.await.expect("it passes");
}

/// Regression: the caller waited for the following commit, which never came.
#[tokio::test]
async fn waiting_for_the_commit_in_flight_ends_with_it() {
    let (gate, node) = Gate::node().await;
    node.replica.settled().await.expect("the disk works");
    let before = gate.commits.load(Ordering::Relaxed);
    gate.set(true);
    let kept = Some(Retention { bytes: 1_000_000, millis: u64::MAX });
    let replica = node.replica.clone();
    let (mut first, mut second) = (pin!(replica.keep_feed(kept)), pin!(replica.keep_feed(kept)));
    assert!(poll!(&mut first).is_pending());
    gate.commits_after(before).await;
    assert!(poll!(&mut second).is_pending());
    gate.set(false);
    for asked in [first, second] {
        let kept = timeout(PATIENCE, asked).await.expect("an answer");
        kept.expect("it is open").expect("the disk works");
    }
    node.close().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_lost_change_is_not_taken_for_the_next_one() {
    let disk = Disk::default();
    let node = disk.node().await;
    // Otherwise an earlier commit may be the one that fails.
    add_to_keep(&node).saved().await.expect("the disk works");
    disk.fails.store(true, Ordering::SeqCst);
    let lost = add_to_keep(&node);
    let deadline = Instant::now() + PATIENCE;
    while node.replica.stats().commits_failed == 0 {
        assert!(Instant::now() < deadline, "the commit fails");
        sleep(Duration::from_millis(10)).await;
    }
    disk.fails.store(false, Ordering::SeqCst);
    let kept = add_to_keep(&node);
    assert_eq!(lost.dot, kept.dot, "no peer has seen the first change, so its dot is reused");
    kept.saved().await.expect("the disk has room again");
    assert_eq!(lost.saved().await.map_err(|lost| lost.0), Err(full()));
    assert_eq!(node.counter(), 2);
    node.close().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn callers_get_errors_when_the_loop_panics() {
    let disk = Disk::default();
    let node = disk.node().await;
    // The lock keeps the loop alive until both changes are made.
    let (kept, dot) = {
        let mut dies = disk.dies.lock().expect("not poisoned");
        *dies = true;
        (add_to_keep(&node), node.add(1))
    };
    let saved = node.replica.all_saved(Some(dot));
    timeout(PATIENCE, kept.saved()).await.expect("an answer").expect_err("it is not on disk");
    timeout(PATIENCE, saved).await.expect("an answer").expect_err("it is not on disk");
    assert!(node.replica.status().is_err());
    timeout(PATIENCE, node.close()).await.expect("closes all the same");
}

/// Regression: `News::Closed` was sent once, so a later subscriber waited forever.
#[tokio::test]
async fn a_subscriber_after_the_close_gets_closed() {
    let node = Setup::new().start().await;
    node.replica.close().await;
    let mut news = node.replica.news();
    let told = timeout(PATIENCE, news.recv()).await.expect("at once");
    assert_matches!(told, Ok(News::Closed));
    let read = timeout(PATIENCE, node.replica.read_from(1, Duration::from_secs(3600))).await;
    assert_eq!(read.expect("at once"), Err(0));
    node.network.leave_all().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_dropped_space_releases_its_file() {
    let folder = tempfile::tempdir().expect("a folder");
    let path = folder.path().join("space.redb");
    let mut setup = Setup::new();
    let (store, writer) = RedbStore::open(&path, &OpenOptions::default()).expect("opens");
    (setup.storage, setup.committer) = (Storage::Disk(store), Committer::Disk(writer));
    let ada = setup.start().await;
    let bo = Setup::new().peer(ada.address()).start().await;
    ada.add(1);
    equal(&[&ada, &bo]).await;
    // A peer is connected, and has a stream open.
    drop(ada);
    let deadline = Instant::now() + PATIENCE;
    while RedbStore::open(&path, &OpenOptions::default()).is_err() {
        assert!(Instant::now() < deadline, "it is still open");
        sleep(Duration::from_millis(50)).await;
    }
    bo.until("ada is gone", |status| online(status) == 0).await;
    bo.close().await;
}

#[tokio::test(flavor = "current_thread")]
async fn one_thread_and_no_second_hello_are_enough() {
    let mut setup = Setup::new();
    setup.config.anti_entropy_ms = u64::MAX;
    let ada = setup.start().await;
    let mut setup = Setup::new().peer(ada.address());
    setup.config.anti_entropy_ms = u64::MAX;
    let bo = setup.start().await;
    for _ in 0..10 {
        ada.add(1);
        let dot = bo.add(1);
        assert_eq!(bo.replica.confirmed(dot, 1, PATIENCE).await, Ok(()));
    }
    equal(&[&ada, &bo]).await;
    assert_eq!(ada.counter(), 20);
    for node in [ada, bo] {
        node.close().await;
    }
}

#[tokio::test]
#[should_panic(expected = "may not call its space again")]
async fn a_transaction_that_calls_its_own_space_panics() {
    let node = Setup::new().start().await;
    let _ = node.replica.write(|_| -> Result<i64, WriteError> { Ok(node.counter()) });
}
