//! Hubs and devices on loopback. Each hub has its own data directory and its own threads, so that it can be killed.

use std::collections::BTreeSet;
use std::path::Path;
use std::time::{Duration, Instant};

use rejoin::core::SpaceId;
use rejoin::{Multiaddr, Node, Space, Ticket};
use rejoin_fleet::{Fleet, Options, Timing};
use rejoin_testkit::setting;
use tempfile::TempDir;
use tokio::runtime::Runtime;
use tokio::task::JoinHandle;
use tracing_subscriber::filter::Targets;
use tracing_subscriber::prelude::*;

pub(crate) const PATIENCE: Duration = Duration::from_secs(180);

pub(crate) fn quick() -> Timing {
    Timing { look: Duration::from_millis(400), linger: Duration::from_secs(1), ..Timing::default() }
}

pub(crate) fn runtime() -> Runtime {
    tokio::runtime::Builder::new_multi_thread().worker_threads(2).enable_all().build().expect("threads")
}

#[track_caller]
pub(crate) fn wait_for(what: &str, mut is_so: impl FnMut() -> bool) {
    let deadline = Instant::now() + PATIENCE;
    while !is_so() {
        assert!(Instant::now() < deadline, "waited in vain for {what}");
        std::thread::sleep(Duration::from_millis(100));
    }
}

pub(crate) struct Hub {
    running: Option<(Node, Runtime)>,
    folder: TempDir,
    pub(crate) address: Multiaddr,
    timing: Timing,
}

impl Hub {
    pub(crate) fn new(timing: Timing) -> Self {
        // Such as `rejoin_fleet=debug`. Only the first hub of a process can set it.
        let log = tracing_subscriber::fmt::layer().with_filter(setting("REJOIN_LOG", Targets::new()));
        let _ = tracing_subscriber::registry().with(log).try_init();
        let (folder, address) =
            (tempfile::tempdir().expect("a folder"), "/ip4/127.0.0.1/tcp/0".parse().expect("an address"));
        let mut hub = Self { running: None, folder, address, timing };
        hub.start();
        hub
    }

    pub(crate) fn start(&mut self) {
        let builder = Node::builder(self.data()).mdns(false).hub(true).listen([self.address.clone()]);
        let (builder, runtime) = (builder.awake(100).sleep_after(5 * self.timing.look), runtime());
        let node = runtime.block_on(builder.open()).expect("the hub opens");
        self.address = node.addresses().remove(0);
        runtime.spawn(rejoin_fleet::run(node.clone(), self.timing));
        self.running = Some((node, runtime));
    }

    /// Stops all its tasks where they are, without closing the node.
    pub(crate) fn kill(&mut self) {
        if let Some((node, runtime)) = self.running.take() {
            drop(runtime);
            drop(node);
        }
    }

    pub(crate) fn is_running(&self) -> bool {
        self.running.is_some()
    }

    pub(crate) fn data(&self) -> &Path {
        self.folder.path()
    }

    pub(crate) fn node(&self) -> &Node {
        &self.running.as_ref().expect("the hub runs").0
    }

    pub(crate) fn fleet(&self) -> Fleet {
        Fleet::of(self.node()).expect("it is a hub")
    }

    pub(crate) fn wait<T>(&self, work: impl Future<Output = T>) -> T {
        self.running.as_ref().expect("the hub runs").1.block_on(work)
    }

    pub(crate) fn has(&self, space: &SpaceId) -> bool {
        self.node().listed(space).is_some()
    }

    /// Its spaces, without the directory.
    pub(crate) fn spaces(&self) -> BTreeSet<SpaceId> {
        let directory = self.fleet().directory().id();
        self.node().space_ids().into_iter().filter(|space| *space != directory).collect()
    }

    /// Creates a space with the row `first`.
    pub(crate) fn create(&self, name: &str) -> SpaceId {
        let space = self.wait(self.node().create(name)).expect("a space");
        self.wait(put(&space, "first"));
        space.id()
    }

    pub(crate) fn rows(&self, space: &SpaceId) -> BTreeSet<String> {
        self.node().space_by_id(space).map(|space| rows(&space)).unwrap_or_default()
    }

    /// A ticket that names only this hub.
    pub(crate) fn ticket(&self, space: SpaceId) -> Ticket {
        Ticket::new(space, &format!("{space:?}"), [self.address.clone()])
    }
}

pub(crate) async fn put(space: &Space, key: &str) {
    space.map::<String, u8>("rows").put(key.into(), 1).await.expect("a write");
}

pub(crate) fn rows(space: &Space) -> BTreeSet<String> {
    space.map::<String, u8>("rows").entries().unwrap_or_default().into_iter().map(|(key, _)| key).collect()
}

/// Hub number N is named `hN`, and has a zone of its own.
pub(crate) struct Hubs(pub(crate) Vec<Hub>);

impl std::ops::Index<usize> for Hubs {
    type Output = Hub;

    fn index(&self, number: usize) -> &Hub {
        &self.0[number]
    }
}

fn options(number: usize, weight: u8) -> Options {
    Options {
        name: Some(format!("h{number}")),
        zone: Some(format!("z{number}")),
        weight: Some(weight),
        ..Options::default()
    }
}

impl Hubs {
    pub(crate) fn new(copies: usize, weights: &[u8], timing: Timing) -> Self {
        let first = Hub::new(timing);
        first.wait(Fleet::begin(first.node(), copies, options(0, weights[0]))).expect("a fleet");
        let mut hubs = Self(vec![first]);
        weights[1..].iter().for_each(|weight| hubs.add(*weight));
        hubs.settle();
        hubs
    }

    pub(crate) fn add(&mut self, weight: u8) {
        let (ticket, hub) =
            (self[0].wait(self[0].fleet().invite()).expect("a ticket"), Hub::new(self[0].timing));
        hub.wait(Fleet::add(hub.node(), &ticket, options(self.0.len(), weight))).expect("it is added");
        self.0.push(hub);
        wait_for("the new hub to be listed", || {
            self[0].fleet().hub(Some(&format!("h{}", self.0.len() - 1))).is_ok()
        });
    }

    pub(crate) fn entry(&self, number: usize) -> rejoin_fleet::Hub {
        self[0].fleet().hub(Some(&format!("h{number}"))).expect("a hub")
    }

    pub(crate) fn status(&self) -> rejoin_fleet::Status {
        self[0].wait(self[0].fleet().status()).expect("a status")
    }

    pub(crate) fn holders(&self, space: &SpaceId) -> Vec<usize> {
        let holders = self[0].fleet().holders(space).expect("holders");
        holders.iter().map(|hub| hub.name[1..].parse().expect("a number")).collect()
    }

    /// Waits until the fleet says that it is balanced, and each running hub has exactly the spaces that it holds.
    ///
    /// With `REJOIN_FULL`, the time limit starts again while copies move: a debug build needs minutes for 1,000 spaces.
    #[track_caller]
    pub(crate) fn settle(&self) {
        let (mut seen, mut deadline) = (BTreeSet::new(), Instant::now() + PATIENCE);
        loop {
            let (is_balanced, misplaced) = (self.status().is_balanced(), self.misplaced());
            if is_balanced && misplaced == 0 {
                return;
            }
            if rejoin_testkit::sample_or(false, seen.insert(misplaced)) {
                deadline = Instant::now() + PATIENCE;
            }
            assert!(Instant::now() < deadline, "the fleet does not settle: {:#?}", self.status());
            std::thread::sleep(self[0].timing.look);
        }
    }

    /// The number of copies that running hubs lack, or should not have.
    fn misplaced(&self) -> usize {
        let layout = self[0].fleet().layout().expect("a directory");
        let have: Vec<_> =
            self.0.iter().filter(|hub| hub.is_running()).map(|hub| (hub.node().id(), hub.spaces())).collect();
        let wrong = |space| {
            let holders = layout.holders(space);
            let holds = |peer| holders.iter().any(|hub| hub.peer == peer);
            have.iter().filter(|(peer, spaces)| spaces.contains(space) != holds(*peer)).count()
        };
        have.iter().flat_map(|(_, spaces)| spaces).collect::<BTreeSet<_>>().into_iter().map(wrong).sum()
    }
}

/// A device in memory that follows its spaces.
pub(crate) struct Device {
    pub(crate) node: Node,
    follows: JoinHandle<()>,
}

impl Device {
    pub(crate) async fn new() -> Self {
        let node = Node::memory().await.expect("a device");
        Self { follows: tokio::spawn(rejoin_fleet::run(node.clone(), quick())), node }
    }

    pub(crate) async fn close(self) {
        self.follows.abort();
        self.node.close().await.expect("it closes");
    }
}
