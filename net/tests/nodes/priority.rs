//! Local writes go first while many rows arrive.

use std::ops::ControlFlow;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use futures::future::BoxFuture;
use rejoin_core::crdt::LwwMapView;
use rejoin_core::engine::WriteError;
use rejoin_core::store::{Commit, MemoryStore, Store, StoreError, Table};
use rejoin_net::replica::journal::{self, Journal};
use rejoin_net::replica::{Committer, Storage};
use rejoin_net::store::{OpenOptions, RedbStore, side_file};
use rejoin_testkit::setting;
use tokio::sync::{Notify, Semaphore};
use tokio::time::{Instant, timeout};

use crate::support::{Node, PATIENCE, Setup};

const ROWS: u64 = 300;

/// The bytes of the largest commit of a node that has written and has a slow disk, while it receives everything from `sender`.
async fn largest_commit(sender: &Node) -> usize {
    let (largest, mut setup) = (Arc::new(AtomicUsize::new(0)), Setup::new());
    let seen = Arc::clone(&largest);
    setup.committer = Committer::Scripted(Arc::new(move |commit: &Commit| {
        seen.fetch_max(
            commit.changes.iter().map(|(_, _, value)| value.map_or(0, <[u8]>::len)).sum(),
            Ordering::Relaxed,
        );
        std::thread::park_timeout(Duration::from_millis(100));
        Ok(())
    }));
    let node = setup.start().await;
    node.add(1);
    node.network.keep(sender.address());
    node.until("all rows arrive", |status| status.rows >= ROWS).await;
    largest.load(Ordering::Relaxed)
}

/// Awaited writes waited up to 1.1 s while 100,000 rows arrived, because they shared a commit with most of them.
#[tokio::test(flavor = "multi_thread")]
async fn commits_stay_small_on_a_device_that_writes() {
    let sender = Setup::new().start().await;
    for row in 0..ROWS {
        let dot = sender.put(&row.to_string(), &"x".repeat(8000));
        sender.replica.all_saved(Some(dot)).await.expect("in memory");
    }
    let largest = largest_commit(&sender).await;
    assert!((100_000..500_000).contains(&largest), "{largest} bytes");
}

/// A node whose log is too short for its rows, so that a new peer gets a bulk sync.
async fn without_log(rows: u64) -> Node {
    let mut setup = Setup::new();
    setup.config.log_bytes = 0;
    let (sender, map) = (setup.start().await, LwwMapView::at("theirs").expect("a path"));
    for first in (0..rows).step_by(1000) {
        let mut keys =
            (first..first + 1000).map(|row| format!("{:x}", row.wrapping_mul(0x9e37_79b9_7f4a_7c15)));
        let written: Result<_, WriteError> =
            sender.replica.write(|tx| keys.try_for_each(|key| map.put(tx, key, "a value")));
        sender.replica.all_saved(written.expect("written").1).await.expect("in memory");
    }
    sender
}

async fn add_and_save(node: &Node) {
    let saved = timeout(PATIENCE, node.replica.all_saved(Some(node.add(1)))).await;
    saved.expect("the write does not wait for the merge").expect("saved");
}

/// A journal that holds back the record of a merge, and takes each offer to compact.
struct Slow {
    records: Arc<Mutex<Vec<Vec<u8>>>>,
    images: Mutex<Vec<Vec<Vec<u8>>>>,
    merging: Notify,
    release: Arc<Semaphore>,
}

impl Journal for Slow {
    fn append(&self, record: Vec<u8>) -> BoxFuture<'static, Result<(), StoreError>> {
        let mut store = MemoryStore::new();
        journal::replay(&mut store, &record).expect("a sound record");
        let mut rows = 0;
        let counted = store.scan(Table::Rows, &[], &mut |_, _| {
            rows += 1;
            ControlFlow::Continue(())
        });
        let is_merge = counted.is_ok() && rows > 1;
        let (records, release) = (Arc::clone(&self.records), Arc::clone(&self.release));
        if is_merge {
            self.merging.notify_one();
        }
        Box::pin(async move {
            if is_merge {
                drop(release.acquire().await);
            }
            records.lock().expect("no panic").push(record);
            Ok(())
        })
    }

    fn compact(&self, image: &mut dyn FnMut() -> Result<Vec<Vec<u8>>, StoreError>) {
        let Ok(image) = image() else { return };
        self.records.lock().expect("no panic").clone_from(&image);
        self.images.lock().expect("no panic").push(image);
    }
}

/// The counter of a node that is opened on these records.
async fn counter_in(records: &[Vec<u8>]) -> i64 {
    let (mut store, mut setup) = (MemoryStore::new(), Setup::new());
    records.iter().for_each(|record| journal::replay(&mut store, record).expect("a sound record"));
    setup.storage = Storage::Memory(Box::new(store));
    setup.start().await.counter()
}

/// Awaited writes waited for the whole merge of a bulk sync: 1.6 s for 100,000 rows.
#[tokio::test(flavor = "multi_thread")]
async fn a_write_is_saved_while_a_merge_is_not() {
    let sender = without_log(3000).await;
    let release = Arc::new(Semaphore::new(0));
    let slow =
        Arc::new(Slow { records: Arc::default(), images: Mutex::default(), merging: Notify::new(), release });
    let mut setup = Setup::new().peer(sender.address());
    setup.committer = Committer::Journal(slow.clone());
    let node = setup.start().await;
    timeout(PATIENCE, slow.merging.notified()).await.expect("the merge begins");
    add_and_save(&node).await;
    add_and_save(&node).await;
    assert!(node.status().rows < 3000);
    let after_crash = slow.records.lock().expect("no panic").clone();
    assert_eq!(counter_in(&after_crash).await, 2);
    assert_eq!(counter_in(&node.replica.image().expect("an image")).await, 2, "a compacted journal");

    slow.images.lock().expect("no panic").clear();
    slow.release.add_permits(1);
    node.replica.ready_for_backup().await.expect("saved");
    let after_merge = slow.images.lock().expect("no panic")[0].clone();
    assert_eq!(counter_in(&after_merge).await, 2, "a crash between a compaction and the next record");
    assert_eq!(node.replica.moment().expect("readable").1, 3001);
    sender.until("the writes arrive", |status| status.rows == 3001).await;
    assert_eq!(sender.counter(), 2);
}

/// Prints the longest wait. Full size: `REJOIN_ROWS=100000 cargo test --release -p rejoin-net --test nodes priority -- --nocapture`
#[tokio::test(flavor = "multi_thread")]
async fn writes_go_on_during_a_bulk_sync_into_a_file() {
    let (rows, folder) = (setting("REJOIN_ROWS", 5000), tempfile::tempdir().expect("a folder"));
    let (sender, path) = (without_log(rows).await, folder.path().join("space.redb"));
    let (store, writer) = RedbStore::open(&path, &OpenOptions::default()).expect("opens");
    let mut setup = Setup::new().peer(sender.address());
    (setup.storage, setup.committer) = (Storage::Disk(store), Committer::Disk(writer));
    let (node, start) = (setup.start().await, Instant::now());
    let (mut writes, mut beside, mut longest) = (0, 0, Duration::ZERO);
    while node.replica.stats().bulk_committed == 0 {
        assert!(start.elapsed() < PATIENCE * 5, "the rows arrive");
        let begun = Instant::now();
        add_and_save(&node).await;
        longest = longest.max(begun.elapsed());
        (writes, beside) = (writes + 1, beside + u64::from(side_file(&path).exists()));
    }
    println!(
        "{rows} rows in {:.2?}; {writes} writes, {beside} beside the merge; longest {longest:.2?}",
        start.elapsed()
    );
    assert!(beside > 0);
    node.replica.settled().await.expect("saved");
    assert!(!side_file(&path).exists());
    assert_eq!((node.counter(), node.status().rows), (writes, rows + 1));
    node.replica.check().expect("sound");
}
