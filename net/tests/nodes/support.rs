//! Nodes on the loopback interface, as the tests of the network need them.

use std::sync::Arc;
use std::time::Duration;

use rejoin_core::crdt::{LwwMapView, PnCounterView};
use rejoin_core::engine::{Config, Push, WriteError};
use rejoin_core::members::Members;
use rejoin_core::store::MemoryStore;
use rejoin_core::{Dot, SpaceId, VersionVector};
use rejoin_net::Multiaddr;
use rejoin_net::keys::{self, Keys};
use rejoin_net::network::{Network, Settings};
use rejoin_net::replica::{
    Allowance, AskDisk, Committer, Keep, Membership, Options, Replica, Status, Storage,
};
use tokio::time::{Instant, sleep};

/// Long enough for two busy cores; a test that needs all of it fails.
pub(crate) const PATIENCE: Duration = Duration::from_secs(60);

/// A random space for each test thread. Tests reuse ports, so a node may connect to a node of another test.
pub(crate) fn space() -> SpaceId {
    thread_local!(static SPACE: SpaceId = SpaceId(keys::random().expect("random bytes")));
    SPACE.with(|space| *space)
}

pub(crate) struct Node {
    pub(crate) network: Network,
    pub(crate) replica: Replica,
}

/// How a node is set up; [`Setup::new`] listens on a port of its own and keeps everything in memory.
pub(crate) struct Setup {
    pub(crate) settings: Settings,
    pub(crate) config: Config,
    pub(crate) storage: Storage,
    pub(crate) committer: Committer,
    /// Fixed keys, and the members if the space is closed.
    pub(crate) keys: Option<Keys>,
    pub(crate) members: Option<Members>,
    /// Its invitation, and the function that stores membership records.
    pub(crate) invitation: Option<[u8; 32]>,
    pub(crate) keep: Keep,
    pub(crate) disk: Option<AskDisk>,
    pub(crate) allowance: Allowance,
    pub(crate) is_joining: bool,
}

impl Setup {
    pub(crate) fn new() -> Self {
        let mut settings = Settings::quiet();
        settings.listen = vec!["/ip4/127.0.0.1/tcp/0".parse().expect("an address")];
        let mut config = Config::new(space());
        config.push = Push::Streams;
        Self {
            settings,
            config,
            storage: Storage::Memory(Box::new(MemoryStore::new())),
            committer: Committer::Memory,
            keys: None,
            members: None,
            invitation: None,
            keep: Arc::new(|_| Ok(())),
            disk: None,
            allowance: Allowance::default(),
            is_joining: false,
        }
    }

    /// Makes the node a member of a closed space.
    pub(crate) fn member(mut self, keys: &Keys, members: &Members) -> Self {
        self.config = Config { push: Push::Streams, ..Config::new(members.space()) };
        (self.keys, self.members) = (Some(keys.clone()), Some(members.clone()));
        self
    }

    pub(crate) fn peer(mut self, address: Multiaddr) -> Self {
        self.settings.peers.push(address);
        self
    }

    pub(crate) async fn start(mut self) -> Node {
        let keys = self.keys.take().unwrap_or_else(|| Keys::random().expect("random bytes"));
        let network = Network::join(keys.transport(), self.settings.clone()).await.expect("a free port");
        self.on(&keys, network)
    }

    /// Opens the node on an existing network.
    pub(crate) fn on(self, keys: &Keys, network: Network) -> Node {
        let membership = self.members.map(|members| Membership {
            members,
            identity: keys.device(),
            invitation: self.invitation,
            name: String::new(),
            keep: self.keep,
        });
        let open = if self.is_joining { Replica::join } else { Replica::open };
        let replica = open(Options {
            config: self.config,
            peer: keys.peer(),
            identity: Box::new(keys.device()),
            storage: self.storage,
            committer: self.committer,
            network: Some(network.clone()),
            elsewhere: Some(VersionVector::new()),
            membership,
            disk: self.disk,
            allowance: self.allowance,
            dormant: false,
            seed: keys::random().expect("random bytes"),
        });
        Node { network, replica: replica.expect("a sound store") }
    }
}

impl Node {
    pub(crate) fn address(&self) -> Multiaddr {
        self.network.listening().borrow().first().expect("it listens").clone()
    }

    pub(crate) fn status(&self) -> Status {
        self.replica.status().expect("the store can be read")
    }

    /// Adds to the counter `n`.
    pub(crate) fn add(&self, by: i64) -> Dot {
        let counter = PnCounterView::at("n").expect("a path");
        let written = self.replica.write(|tx| -> Result<(), WriteError> { counter.add(tx, by) });
        written.expect("written").1.expect("it changed")
    }

    /// Puts `text` under `key` into the map `m`.
    pub(crate) fn put(&self, key: &str, text: &str) -> Dot {
        let map = LwwMapView::at("m").expect("a path");
        let written = self.replica.write(|tx| -> Result<(), WriteError> { map.put(tx, key, text) });
        written.expect("written").1.expect("it changed")
    }

    pub(crate) fn counter(&self) -> i64 {
        let counter = PnCounterView::at("n").expect("a path");
        self.replica.read(|reader| counter.value(reader)).expect("read")
    }

    pub(crate) async fn until(&self, what: &str, done: impl Fn(&Status) -> bool) {
        let deadline = Instant::now() + PATIENCE;
        while !done(&self.status()) {
            assert!(Instant::now() < deadline, "{what}: {:?}", self.status());
            sleep(Duration::from_millis(20)).await;
        }
    }

    pub(crate) async fn close(self) {
        self.replica.close().await;
        self.network.leave_all().await;
    }
}

/// Waits until all nodes have the same visible and durable state.
pub(crate) async fn equal(nodes: &[&Node]) -> Duration {
    let begun = Instant::now();
    loop {
        let roots: Vec<_> = nodes.iter().map(|node| node.status().root).collect();
        // The root does not include a write until it is durable.
        let shown: Vec<_> = nodes.iter().map(|node| node.counter()).collect();
        if roots.windows(2).all(|pair| pair[0] == pair[1]) && shown.windows(2).all(|pair| pair[0] == pair[1])
        {
            return begun.elapsed();
        }
        let late = begun.elapsed() > PATIENCE;
        assert!(!late, "{:?}", nodes.iter().map(|node| node.status()).collect::<Vec<_>>());
        sleep(Duration::from_millis(20)).await;
    }
}

pub(crate) fn online(status: &Status) -> usize {
    status.peers.iter().filter(|peer| peer.online).count()
}

pub(crate) fn in_sync(status: &Status) -> usize {
    status.peers.iter().filter(|peer| peer.in_sync).count()
}

pub(crate) async fn eventually(what: &str, mut is_so: impl FnMut() -> bool) {
    let deadline = Instant::now() + PATIENCE;
    while !is_so() {
        assert!(Instant::now() < deadline, "not in time: {what}");
        sleep(Duration::from_millis(20)).await;
    }
}
