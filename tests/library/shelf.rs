//! Nodes whose host stores their spaces record by record, as a page does in the browser's database.

use std::assert_matches;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::{Duration, Instant};

use futures::future::BoxFuture;
use rejoin::core::SpaceId;
use rejoin::core::store::StoreError;
use rejoin::net::keys::Keys;
use rejoin::net::replica::journal::Journal;
use rejoin::{Error, Grant, Kept, Node, Shelf};
use tempfile::TempDir;
use tokio::time::sleep;

use crate::{PATIENCE, equal, folder};

#[derive(Default)]
struct Stored {
    spaces: BTreeMap<SpaceId, Kept>,
    /// The error that `append` returns, if any.
    fails: Option<StoreError>,
}

/// A host that stores everything in memory, after a short delay.
#[derive(Clone, Default)]
struct Host(Arc<Mutex<Stored>>);

impl Host {
    fn held(&self) -> MutexGuard<'_, Stored> {
        self.0.lock().expect("not poisoned")
    }

    fn fail(&self, error: Option<StoreError>) {
        self.held().fails = error;
    }

    /// Opens the node from the stored records, as after a crash.
    async fn open(&self) -> Node {
        let kept = self.held().spaces.clone();
        let builder = Node::memory_builder().keys(Keys::of([7; 32], [0; 16])).shelf(
            Arc::new(self.clone()),
            [1; 16],
            kept,
        );
        builder.open().await.expect("opens")
    }
}

struct Pages(Host, SpaceId);

impl Journal for Pages {
    fn append(&self, record: Vec<u8>) -> BoxFuture<'static, Result<(), StoreError>> {
        let (host, space) = (self.0.clone(), self.1);
        Box::pin(async move {
            sleep(Duration::from_millis(1)).await;
            let mut held = host.held();
            if let Some(error) = &held.fails {
                return Err(error.clone());
            }
            held.spaces.entry(space).or_default().records.push(record);
            Ok(())
        })
    }
}

impl Shelf for Host {
    fn journal(&self, space: &SpaceId) -> Arc<dyn Journal> {
        Arc::new(Pages(self.clone(), *space))
    }

    fn keep(&self, space: &SpaceId, name: &str, value: Option<&[u8]>) {
        let mut held = self.held();
        let facts = &mut held.spaces.entry(*space).or_default().facts;
        match value {
            Some(value) => drop(facts.insert(name.to_owned(), value.to_vec())),
            None => drop(facts.remove(name)),
        }
    }

    fn forget(&self, space: &SpaceId) {
        self.held().spaces.remove(space);
    }
}

/// Stored data survives without a clean close, including data from a bulk transfer. An image can replace all records.
#[tokio::test(flavor = "multi_thread")]
async fn a_node_reopens_from_the_records_of_its_host() {
    let (home, host): (TempDir, Host) = (folder(), Host::default());
    // Without a log, this node sends everything as a bulk transfer.
    let listen = "/ip4/127.0.0.1/tcp/0".parse().expect("an address");
    let other = Node::builder(home.path().join("node")).mdns(false).listen([listen]).log_bytes(0);
    let other = other.open().await.expect("opens");
    let space = other.create("board").await.expect("created");
    let map = space.map::<u32, String>("m");
    for part in 0..20 {
        let batch = space.batch(|batch| {
            (part * 100..part * 100 + 100).for_each(|n| batch.put(&map, n, format!("{n:0200}")));
            Ok(())
        });
        batch.await.expect("on disk");
    }
    let ticket = space.ticket(Grant::Write).await.expect("a ticket");
    let first = host.open().await;
    let copy = first.join_as(&ticket, "ours").await.expect("joined");
    copy.counter("n").add(1).await.expect("kept");
    equal(&space, &copy).await;
    assert!(copy.status().expect("read").stats.bulk_committed > 0);
    copy.counter("n").add(1).await.expect("kept");
    let (root, author) = (copy.root().expect("read"), copy.author().expect("read"));
    let image = copy.image().expect("in memory");
    // Drop the node without closing it.
    drop((first, copy));
    for with_image in [false, true] {
        if with_image {
            host.held().spaces.get_mut(&space.id()).expect("kept").records.clone_from(&image);
        }
        let node = host.open().await;
        let back = node.space_named("ours").expect("it is there");
        assert_eq!((back.root().expect("read"), back.author().expect("read")), (root, author));
        assert_eq!(back.map::<u32, String>("m").len().expect("read"), 2000);
        assert_eq!(back.counter("n").get().expect("read"), 2);
        back.verify().await.expect("sound");
    }
    let node = host.open().await;
    let back = node.space_named("ours").expect("it is there");
    back.counter("n").add(3).await.expect("kept");
    equal(&space, &back).await;
    assert_eq!(space.counter("n").get().expect("read"), 5);
    node.forget(&back, true).await.expect("forgotten");
    assert!(host.held().spaces.is_empty());
    node.close().await.expect("closes");
    other.close().await.expect("closes");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_full_host_reports_every_lost_write() {
    let host = Host::default();
    let node = host.open().await;
    let space = node.create("board").await.expect("created");
    let counter = space.counter("n");
    counter.add(1).await.expect("kept");
    host.fail(Some(StoreError::Full("the quota of this page".into())));
    let lost = counter.add(10).await;
    let full = StoreError::Full("the quota of this page".into());
    assert_matches!(&lost, Err(Error::Lost(lost)) if lost.0 == full);
    assert_eq!(counter.get().expect("reads go on"), 1);
    host.fail(None);
    counter.add(100).await.expect("there is room again");
    space.saved().await.expect("nothing waits");
    // As with fsync, `saved` reports the loss of a detached write, once.
    host.fail(Some(StoreError::Full("the quota of this page".into())));
    counter.add(10).detach().expect("it shows");
    let deadline = Instant::now() + PATIENCE;
    while counter.get().expect("read") != 101 {
        assert!(Instant::now() < deadline, "it is lost");
        sleep(Duration::from_millis(10)).await;
    }
    host.fail(None);
    assert_matches!(space.saved().await, Err(Error::Lost(_)));
    space.saved().await.expect("the loss was reported");
    drop((node, space, counter));
    assert_eq!(host.open().await.space_named("board").expect("kept").counter("n").get().expect("read"), 101);
    // A damaged record is detected, and the space becomes unusable.
    let id = *host.held().spaces.keys().next().expect("one");
    host.held().spaces.get_mut(&id).expect("kept").records[0][20] ^= 1;
    let node = host.open().await;
    let unusable = node.unusable();
    assert_matches!(&*unusable[0].1, Error::Store(StoreError::Damaged(_)), "{unusable:?}");
}

/// Regression: `close` succeeded although the last change was lost. A loss counted as reported while the app still held its
/// commit. Peers could confirm a lost change.
#[tokio::test(flavor = "multi_thread")]
async fn a_detached_change_is_not_lost_silently() {
    let host = Host::default();
    let node = host.open().await;
    let space = node.create("board").await.expect("created");
    let counter = space.counter("n");
    counter.add(1).await.expect("kept");
    let full = || Some(StoreError::Full("the quota of this page".into()));
    let lost = async || {
        host.fail(full());
        let commit = counter.add(10);
        let deadline = Instant::now() + PATIENCE;
        while counter.get().expect("read") != 1 {
            assert!(Instant::now() < deadline, "it is lost");
            sleep(Duration::from_millis(10)).await;
        }
        host.fail(None);
        commit
    };
    let held = lost().await;
    assert_matches!(space.saved().await, Err(Error::Lost(_)), "the loss was not reported yet");
    space.saved().await.expect("the loss was reported");
    drop(held);
    lost().await.await.expect_err("it is lost");
    space.saved().await.expect("awaiting the commit reported the loss");

    lost().await.detach().expect("it was made");
    let vouched = tokio::time::timeout(PATIENCE, space.held(1)).await.expect("an answer");
    assert_matches!(vouched, Err(Error::Lost(_)));

    host.fail(full());
    counter.add(10).detach().expect("it shows");
    let closed = node.close().await;
    assert_matches!(closed, Err(Error::Lost(_)));
}

#[tokio::test]
async fn the_host_keeps_a_new_name_even_for_a_damaged_space() -> rejoin::Result<()> {
    let host = Host::default();
    let node = host.open().await;
    let board = node.space_or_create("board").await?;
    node.rename(&board, "plans").await?;
    board.counter("n").add(1).await?;
    node.close().await?;
    assert_eq!(host.open().await.space_or_create("plans").await?.counter("n").get()?, 1);
    host.held().spaces.get_mut(&board.id()).expect("kept").records[0][20] ^= 1;
    let node = host.open().await;
    assert_matches!(node.space_or_create("plans").await, Err(Error::Unusable { .. }));
    node.space_or_create("board").await.map(drop)
}

/// Regression: the join began an empty space. Its records followed the damaged one, so the next opening lost them too.
#[tokio::test]
async fn an_unusable_space_is_joined_only_after_it_is_deleted() -> rejoin::Result<()> {
    let host = Host::default();
    let node = host.open().await;
    let board = node.create("board").await?;
    board.counter("n").add(1).await?;
    let (id, ticket) = (board.id(), board.ticket(Grant::Write).await?);
    assert!(!node.forget_unusable(&id)?);
    node.close().await?;
    host.held().spaces.get_mut(&id).expect("kept").records[0][20] ^= 1;
    let node = host.open().await;
    assert_matches!(node.join(&ticket).await, Err(Error::Unusable { .. }));
    assert!(node.forget_unusable(&id)? && node.unusable().is_empty());
    node.join(&ticket).await?.counter("n").add(2).await?;
    node.close().await?;
    assert_eq!(host.open().await.space_named("board")?.counter("n").get()?, 2);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn only_a_node_without_storage_shortens_its_default_log() -> rejoin::Result<()> {
    let (home, memory) = (folder(), || Node::memory_builder().offline(true));
    let nodes = [
        ("memory", memory().open().await?, true),
        ("a chosen size", memory().log_bytes(4 << 20).open().await?, false),
        ("a journal", Host::default().open().await, false),
        ("a file", Node::builder(home.path().join("node")).offline(true).open().await?, false),
    ];
    for (name, node, is_shortened) in nodes {
        let board = node.create("board").await?;
        for version in 0..10 {
            board.map("notes").put(1, version.to_string().repeat(100_000)).await?;
        }
        assert_eq!(board.explain("notes", None, 1)?[0].since.is_some(), is_shortened, "{name}");
        node.close().await?;
    }
    Ok(())
}
