//! Twelve nodes on the loopback interface: gossip alone, sync alone, and sync that repairs what gossip lost.
//!
//! Each node dials only three others, so deltas travel over several hops.

use std::time::Duration;

use rejoin_core::VersionVector;
use rejoin_core::crdt::{LwwMapView, PnCounterView};
use rejoin_core::engine::{Config, Push, WriteError};
use rejoin_core::store::MemoryStore;
use rejoin_net::keys::{self, Keys};
use rejoin_net::network::{Network, Settings};
use rejoin_net::replica::{Allowance, Committer, Options, Replica, Status, Storage};
use tokio::time::{Instant, sleep};

use crate::support::space;

const NODES: usize = 12;
const WRITES: usize = 20;
const PATIENCE: Duration = Duration::from_secs(60);

struct Node {
    network: Network,
    replica: Replica,
}

struct Mesh {
    push: Push,
    anti_entropy_ms: u64,
    gossip_loss: u32,
}

impl Mesh {
    async fn start(&self) -> Vec<Node> {
        let mut nodes: Vec<Node> = Vec::new();
        for number in 0..NODES {
            let keys = Keys::random().expect("random bytes");
            let mut settings = Settings::quiet();
            settings.listen = vec!["/ip4/127.0.0.1/tcp/0".parse().expect("an address")];
            settings.gossip_loss = self.gossip_loss;
            // A ring with chords: at most three hops between any two nodes.
            for back in [1, 3, 5] {
                let listening =
                    nodes.get((number + NODES - back) % NODES).map(|node| node.network.listening());
                settings.peers.extend(listening.iter().flat_map(|listening| listening.borrow().clone()));
            }
            let network = Network::join(keys.transport(), settings).await.expect("a free port");
            let mut config = Config::new(space());
            config.push = self.push;
            config.anti_entropy_ms = self.anti_entropy_ms;
            let replica = Replica::open(Options {
                config,
                peer: keys.peer(),
                identity: Box::new(keys.device()),
                storage: Storage::Memory(Box::new(MemoryStore::new())),
                committer: Committer::Memory,
                network: Some(network.clone()),
                elsewhere: Some(VersionVector::new()),
                membership: None,
                disk: None,
                allowance: Allowance::default(),
                dormant: false,
                seed: keys::random().expect("random bytes"),
            });
            nodes.push(Node { network, replica: replica.expect("an empty store") });
        }
        for node in &nodes {
            until(node, |status| status.peers.iter().filter(|peer| peer.in_sync).count() >= 2).await;
        }
        nodes
    }
}

fn status(node: &Node) -> Status {
    node.replica.status().expect("a store in memory")
}

async fn until(node: &Node, done: impl Fn(&Status) -> bool) {
    let deadline = Instant::now() + PATIENCE;
    while !done(&status(node)) {
        assert!(Instant::now() < deadline, "not in time: {:?}", status(node));
        sleep(Duration::from_millis(20)).await;
    }
}

/// Writes once on each node.
fn write_round(nodes: &[Node], round: usize) {
    let (counter, map) = (PnCounterView::at("n").expect("a path"), LwwMapView::at("m").expect("a path"));
    for (number, node) in nodes.iter().enumerate() {
        let written = node.replica.write(|tx| -> Result<(), WriteError> {
            counter.add(tx, 1)?;
            map.put(tx, format!("{number}"), i64::try_from(round).expect("small"))
        });
        written.expect("written");
    }
}

/// Writes on each node in several rounds, with short pauses.
async fn write_everywhere(nodes: &[Node]) {
    for round in 0..WRITES {
        write_round(nodes, round);
        sleep(Duration::from_millis(20)).await;
    }
}

/// Waits until all show what so many rounds lead to.
async fn agree(nodes: &[Node], rounds: usize) {
    let counter = PnCounterView::at("n").expect("a path");
    let all = i64::try_from(NODES * rounds).expect("small");
    let deadline = Instant::now() + PATIENCE;
    loop {
        let values: Vec<i64> = nodes
            .iter()
            .map(|node| node.replica.read(|reader| counter.value(reader)).expect("read"))
            .collect();
        let roots: Vec<_> = nodes.iter().map(|node| status(node).root).collect();
        if values.iter().all(|value| *value == all) && roots.windows(2).all(|pair| pair[0] == pair[1]) {
            return;
        }
        if Instant::now() > deadline {
            nodes.iter().for_each(|node| println!("{:?}", status(node)));
            panic!("no agreement: {values:?}");
        }
        sleep(Duration::from_millis(50)).await;
    }
}

async fn close(nodes: Vec<Node>) {
    for node in nodes {
        node.replica.close().await;
        node.network.leave_all().await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn gossip_alone_brings_every_delta() {
    // No stream push, and the next hello is an hour away.
    let nodes = Mesh { push: Push::Gossip, anti_entropy_ms: 3_600_000, gossip_loss: 0 }.start().await;
    // No event shows that the lists of neighbours have arrived.
    sleep(Duration::from_secs(3)).await;
    for round in 0..WRITES {
        write_round(&nodes, round);
        // A message that finds a queue full is lost, and here nothing brings it again.
        agree(&nodes, round + 1).await;
    }
    for node in &nodes {
        let status = status(node);
        assert_eq!(status.stats.deltas_from_sync, 0, "a delta came by sync");
        assert!(status.stats.deltas_from_gossip > 0 && status.gossip_in > 0);
    }
    close(nodes).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn anti_entropy_alone_brings_every_delta() {
    let nodes = Mesh { push: Push::Off, anti_entropy_ms: 500, gossip_loss: 0 }.start().await;
    write_everywhere(&nodes).await;
    agree(&nodes, WRITES).await;
    for node in &nodes {
        let status = status(node);
        assert_eq!((status.stats.deltas_from_gossip, status.gossip_in), (0, 0), "gossip is off");
        assert!(status.stats.deltas_from_sync > 0);
    }
    close(nodes).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn sync_repairs_what_gossip_loses() {
    let nodes = Mesh { push: Push::Gossip, anti_entropy_ms: 1000, gossip_loss: 200 }.start().await;
    sleep(Duration::from_secs(3)).await;
    write_everywhere(&nodes).await;
    agree(&nodes, WRITES).await;
    let stats: Vec<_> = nodes.iter().map(|node| status(node).stats).collect();
    let by_gossip: u64 = stats.iter().map(|stats| stats.deltas_from_gossip).sum();
    let by_sync: u64 = stats.iter().map(|stats| stats.deltas_from_sync).sum();
    assert!(by_gossip > 0 && by_sync > 0, "by gossip {by_gossip}, repaired by sync {by_sync}");
    close(nodes).await;
}
