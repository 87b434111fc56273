//! Browser tabs beside the node that stores a space. They write under leased ids and never count as a confirming device.

use std::assert_matches;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use rejoin::net::keys::Keys;
use rejoin::net::network::bridge::{Bridge, Carry};
use rejoin::{Error, Grant, Kept, Node, PeerId, Space};
use tokio::sync::mpsc;

use crate::equal;

type Post = mpsc::Sender<(PeerId, PeerId, Vec<u8>)>;

struct Out {
    own: PeerId,
    post: Post,
}

impl Carry for Out {
    fn carry(&self, to: PeerId, message: Vec<u8>) {
        // At the end of a test, the runtime may drop the receiver before the links that still send.
        let sent = self.post.try_send((self.own, to, message));
        assert!(sent.is_ok() || self.post.is_closed(), "there is room for all of this test");
    }
}

/// The node that stores the space, and the bridges to its tabs.
struct House {
    store: Node,
    space: Space,
    bridge: Bridge,
    post: Post,
    bridges: Arc<Mutex<BTreeMap<PeerId, Bridge>>>,
}

struct Tab {
    node: Node,
    space: Space,
    bridge: Bridge,
}

fn network(keys: &Keys, post: &Post) -> (rejoin::net::network::Network, Bridge) {
    Bridge::join(keys.peer(), Out { own: keys.peer(), post: post.clone() })
}

impl House {
    async fn new() -> Self {
        let (post, mut messages) = mpsc::channel::<(PeerId, PeerId, Vec<u8>)>(100_000);
        let bridges: Arc<Mutex<BTreeMap<PeerId, Bridge>>> = Arc::default();
        let of = bridges.clone();
        tokio::spawn(async move {
            while let Some((from, to, message)) = messages.recv().await {
                let bridge = of.lock().expect("not poisoned").get(&to).cloned();
                // A message to a closed tab is dropped.
                let _ = bridge.map(|bridge| bridge.arrived(from, &message));
            }
        });
        let keys = Keys::of([1; 32], [1; 16]);
        let (network, bridge) = network(&keys, &post);
        let store = Node::memory_builder()
            .keys(keys)
            .carried(network)
            .counts_as_disk(true)
            .open()
            .await
            .expect("opens");
        let space = store.create("board").await.expect("created");
        let house = Self { store, space, bridge, post, bridges };
        house.enter(&house.store, &house.bridge);
        house
    }

    fn enter(&self, node: &Node, bridge: &Bridge) {
        self.bridges.lock().expect("not poisoned").insert(node.id(), bridge.clone());
    }

    /// Opens a tab on the stored state, with the lease of `slot`.
    async fn tab(&self, place: u8, slot: u8) -> Tab {
        self.space.settled().await.expect("kept");
        let keys = Keys::of([1; 32], [place; 16]);
        let (network, bridge) = network(&keys, &self.post);
        let builder = Node::memory_builder().keys(keys).carried(network).beside([place; 16], [slot; 16]);
        let node = builder.open().await.expect("opens");
        let facts = BTreeMap::from([("name".to_owned(), b"board".to_vec())]);
        let kept = Kept { records: self.space.image().expect("an image"), facts };
        let space = node.take_in(self.space.id(), kept).expect("taken in");
        assert_eq!(space.name(), "board");
        self.enter(&node, &bridge);
        Tab { node, space, bridge }
    }

    fn link(&self, tab: &Tab) {
        self.bridge.inside(tab.node.id());
        tab.bridge.here(self.store.id(), true);
    }

    async fn close(&self, tab: Tab) {
        tab.space.held(1).await.expect("held");
        tab.node.close().await.expect("closes");
        self.bridge.gone(tab.node.id());
    }
}

#[tokio::test]
async fn short_lived_tabs_reuse_the_ids_of_their_leases() {
    let house = House::new().await;
    house.space.counter("n").add(1).await.expect("kept");
    for time in 0..10_u8 {
        let (first, second) = (house.tab(10 + time, 1).await, house.tab(100 + time, 2).await);
        for tab in [&first, &second] {
            house.link(tab);
            assert_eq!(tab.space.status().expect("open").unsynced, 0, "all that it began with is kept");
            tab.space.counter("n").add(1).held(1).await.expect("held");
        }
        assert!(first.space.incidents().get().expect("open").is_empty());
        house.close(first).await;
        house.close(second).await;
    }
    assert_eq!(house.space.counter("n").get().expect("read"), 21);
    let status = house.space.status().expect("open");
    assert_eq!((status.replicas, status.peers.len()), (3, 0));
    assert_eq!(status.unsynced, 21, "whichever of them wrote it, no other device has it");
    assert!(house.space.incidents().get().expect("open").is_empty());
    // A tab that writes nothing takes no id.
    let idle = house.tab(9, 7).await;
    house.link(&idle);
    equal(&idle.space, &house.space).await;
    assert_eq!(idle.space.author().expect("open"), None);
    assert_eq!(idle.space.status().expect("open").replicas, 3);
}

#[tokio::test]
async fn a_tab_does_not_count_as_a_confirming_device() {
    let house = House::new().await;
    let (tab, second) = (house.tab(2, 1).await, house.tab(3, 2).await);
    house.link(&tab);
    house.link(&second);
    let counter = house.space.counter("n");
    counter.add(1).await.expect("kept");
    equal(&tab.space, &house.space).await;
    let none = counter.add(1).confirmed(1, Duration::from_millis(50)).await;
    assert_matches!(none, Err(Error::NotConfirmed { got: 0, .. }));
    let token = tab.space.counter("n").add(1).held(1).await.expect("held").expect("it has a name");
    equal(&second.space, &house.space).await;
    let none = house.space.confirmed(&token, 1, Duration::from_millis(50)).await;
    assert_matches!(none, Err(Error::NotConfirmed { got: 0, .. }));
    // Another device does count.
    let keys = Keys::of([7; 32], [7; 16]);
    let (network, bridge) = network(&keys, &house.post);
    let other =
        Node::memory_builder().keys(keys).carried(network).counts_as_disk(true).open().await.expect("opens");
    other.join(&house.space.ticket(Grant::Write).await.expect("a ticket")).await.expect("joined");
    house.enter(&other, &bridge);
    house.bridge.here(other.id(), false);
    bridge.here(house.store.id(), true);
    house.space.confirmed(&token, 1, crate::PATIENCE).await.expect("the other has it");
}

#[tokio::test]
async fn two_tabs_with_one_lease_lose_no_write_and_report_the_fork() {
    let house = House::new().await;
    let first = house.tab(2, 1).await;
    house.link(&first);
    first.space.map::<String, u8>("m").put("before".into(), 0).held(1).await.expect("held");
    // The lease is granted twice, and both tabs write before they sync.
    let second = house.tab(3, 1).await;
    first.bridge.gone(house.store.id());
    house.bridge.gone(first.node.id());
    for (tab, name) in [(&first, "first"), (&second, "second")] {
        for n in 0..3 {
            tab.space.map("m").put(format!("{name} {n}"), n).await.expect("in memory");
        }
        tab.space.counter("n").add(10).await.expect("in memory");
    }
    house.link(&first);
    first.space.held(1).await.expect("held");
    house.link(&second);
    second.space.held(1).await.expect("held");
    equal(&first.space, &house.space).await;
    equal(&second.space, &house.space).await;
    let there = house.space.map::<String, u8>("m").entries().expect("read");
    assert_eq!(there.len(), 7, "{there:?}");
    assert_eq!(house.space.counter("n").get().expect("read"), 20);
    let told = [&first, &second].map(|tab| tab.space.incidents().get().expect("open").len());
    assert!(told.iter().sum::<usize>() > 0, "one tab reports its new id");
}

/// Only the storing node can keep a tab's writes, so a feature that both lack must not part them.
#[tokio::test(flavor = "multi_thread")]
async fn a_tab_goes_on_storing_after_a_later_version_has_required_a_feature() {
    let house = House::new().await;
    house.space.map("rejoin/features").put("moves".to_owned(), true).await.expect("written");
    let tab = house.tab(2, 1).await;
    house.link(&tab);
    tab.space.counter("likes").add(1).await.expect("written");
    equal(&house.space, &tab.space).await;
    assert_eq!(house.space.counter("likes").get().expect("read"), 1);
}
