//! Nodes that are all connected with each other: what a write costs, and who gets it.

use std::time::Duration;

use rejoin_core::engine::{Config, Push};
use rejoin_core::identity::{Genesis, Identity as _};
use rejoin_core::members::{Members, Role};
use rejoin_net::keys::Keys;
use rejoin_testkit::sample_or;
use tokio::time::sleep;

use crate::hostile::random;
use crate::support::{Node, PATIENCE, Setup, eventually, in_sync};

/// Long enough that receipts and reports come first on a busy machine.
const ANTI_ENTROPY: Duration = Duration::from_secs(8);

async fn mesh(setups: impl IntoIterator<Item = Setup>, anti_entropy: Duration) -> Vec<Node> {
    let mut nodes: Vec<Node> = Vec::new();
    for mut setup in setups {
        let anti_entropy_ms = anti_entropy.as_secs() * 1000;
        setup.config = Config { push: Push::Auto(8), anti_entropy_ms, ..setup.config };
        setup.settings.peers = nodes.iter().map(Node::address).collect();
        let node = setup.start().await;
        // One at a time: the handshakes of 40 nodes at once ran into their time limits on a busy machine.
        node.until("in sync with the earlier nodes", |status| in_sync(status) == nodes.len()).await;
        nodes.push(node);
    }
    all_in_sync(&nodes).await;
    // No event shows that the lists of neighbours have arrived.
    sleep(Duration::from_secs(2)).await;
    nodes
}

fn open(size: usize) -> impl Iterator<Item = Setup> {
    std::iter::repeat_with(Setup::new).take(size)
}

fn closed(size: usize) -> impl Iterator<Item = Setup> {
    let keys: Vec<Keys> = (0..size).map(|_| Keys::random().expect("random bytes")).collect();
    let owner = keys[0].device();
    let mut members =
        Members::begin(Genesis::closed(owner.device(), [7; 32]), "", &owner).expect("an owner may");
    for member in &keys[1..] {
        members.grant(member.device().device(), Role::Write, "", &owner).expect("the owner may");
    }
    keys.into_iter().map(move |keys| Setup::new().member(&keys, &members))
}

async fn all_in_sync(nodes: &[Node]) {
    for node in nodes {
        node.until("in sync with all", |status| in_sync(status) == nodes.len() - 1).await;
    }
}

/// The bytes for each receiver of one write, with all hellos that it causes.
async fn cost(setups: impl Iterator<Item = Setup>, text: &str) -> u64 {
    let nodes = mesh(setups, ANTI_ENTROPY).await;
    let sent = || nodes.iter().map(|node| node.status().bytes_out).sum::<u64>();
    let (before, others) = (sent(), nodes.len() - 1);
    let dot = nodes[1].put("k", text);
    nodes[1].replica.confirmed(dot, others, PATIENCE).await.expect("all confirm it");
    sleep(ANTI_ENTROPY).await;
    all_in_sync(&nodes).await;
    (sent() - before) / others as u64
}

/// A write cost each receiver eight times as much with 40 nodes as with 5. In a small mesh, all nodes forwarded it to each other.
#[tokio::test(flavor = "multi_thread")]
async fn the_cost_for_each_receiver_does_not_grow_with_the_mesh() {
    let size = sample_or(14, 40);
    // Too large for gossip: it is announced, and each node fetches it once.
    let large: String = random(30_000).into_iter().map(|byte| char::from(b' ' + byte % 95)).collect();
    // On a machine that stalls, reports come late and nodes compare after all. That only adds bytes, so the best run counts.
    for _ in 0..3 {
        let (small, wide, members, fetched, pushed) = tokio::join!(
            cost(open(5), "x"),
            cost(open(size), "x"),
            cost(closed(size), "x"),
            cost(open(10), &large),
            cost(open(4), &large)
        );
        println!(
            "bytes for each receiver: {small} of 5, {wide} of {size}, {members} of {size} members, {fetched} and {pushed} for 30 kB"
        );
        // Five nodes compare in pairs. A wide mesh costs less only if reports spare those comparisons.
        if wide.max(members) < small.min(700) && fetched.max(pushed) < 35_000 {
            return;
        }
    }
    panic!("a write cost too much in each of three runs");
}

#[tokio::test(flavor = "multi_thread")]
async fn released_devices_in_a_mesh_get_changes_and_presence_without_a_hello() {
    let setups = open(11).enumerate().map(|(number, mut setup)| {
        setup.settings.is_released = number < 2;
        setup
    });
    let nodes = mesh(setups, Duration::from_secs(3600)).await;
    for node in [&nodes[0], &nodes[5]] {
        node.add(1);
        node.replica.set_presence(Some(b"here"), 3000).expect("it is open");
    }
    eventually("both changes arrive", || nodes.iter().all(|node| node.counter() == 2)).await;
    for node in [&nodes[1], &nodes[6]] {
        eventually("both are present", || node.replica.present().expect("it is open").len() == 2).await;
    }
}

/// It has no time to wait for its turn.
#[tokio::test(flavor = "multi_thread")]
async fn a_closing_node_still_sends_its_last_large_write() {
    let nodes = mesh(open(3), Duration::from_secs(3600)).await;
    nodes[0].put("k", &"x".repeat(50_000));
    nodes[0].replica.close().await;
    eventually("the change arrives", || nodes[1..].iter().all(|node| node.status().rows == 1)).await;
}

/// A report that others are in sync is no receipt, so a node that did not write has to ask them.
#[tokio::test(flavor = "multi_thread")]
async fn a_node_that_did_not_write_gets_receipts_when_it_asks() {
    let nodes = mesh(open(10), Duration::from_secs(3600)).await;
    let dot = nodes[0].add(1);
    eventually("the change arrives", || nodes.iter().all(|node| node.status().rows == 1)).await;
    all_in_sync(&nodes).await;
    assert_eq!(nodes[3].replica.holders(dot), [nodes[0].network.local()]);
    nodes[3].replica.confirmed(dot, 9, PATIENCE).await.expect("all answer");
}
