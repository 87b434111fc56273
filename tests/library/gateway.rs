//! The two parts of a page: a node that only has a bridge, and libp2p behind a gateway.

use std::sync::{Arc, Mutex};

use rejoin::core::SpaceId;
use rejoin::net::keys::{Keys, random};
use rejoin::net::network::bridge::{Bridge, Carry};
use rejoin::net::network::gateway::{Gateway, Host};
use rejoin::net::network::{Kept, Network, Settings};
use rejoin::net::{Multiaddr, PeerId};
use rejoin::{Grant, Node, Space, Ticket};
use tokio::sync::{OnceCell, mpsc};
use tokio::time::timeout;

use crate::{PATIENCE, equal};

/// The messages that cross the bridge, in order.
enum Said {
    ToPeer(PeerId, Vec<u8>),
    Keep(Multiaddr),
    Met(PeerId, bool),
    Gone(PeerId),
    FromPeer(PeerId, Vec<u8>),
    Reached(Vec<Multiaddr>),
}

#[derive(Clone)]
struct Post {
    said: mpsc::Sender<Said>,
    kept: Arc<Mutex<Vec<Kept>>>,
}

impl Post {
    fn say(&self, said: Said) {
        // At the end of a test, the runtime may drop the receiver before the links that still send.
        let sent = self.said.try_send(said);
        assert!(sent.is_ok() || self.said.is_closed(), "there is room for all of this test");
    }
}

impl Carry for Post {
    fn carry(&self, to: PeerId, message: Vec<u8>) {
        self.say(Said::ToPeer(to, message));
    }

    fn keep(&self, address: &Multiaddr) {
        self.say(Said::Keep(address.clone()));
    }
}

impl Host for Post {
    fn met(&self, peer: PeerId, asks: bool) {
        self.say(Said::Met(peer, asks));
    }

    fn gone(&self, peer: PeerId) {
        self.say(Said::Gone(peer));
    }

    fn carry(&self, from: PeerId, message: Vec<u8>) {
        self.say(Said::FromPeer(from, message));
    }

    fn reached(&self, addresses: Vec<Multiaddr>) {
        self.say(Said::Reached(addresses));
    }

    fn kept(&self, addresses: &[Kept]) {
        *self.kept.lock().expect("not poisoned") = addresses.to_vec();
    }
}

pub(crate) struct Page {
    pub(crate) node: Node,
    gateway: Gateway,
    kept: Arc<Mutex<Vec<Kept>>>,
}

impl Page {
    pub(crate) async fn open() -> Self {
        let keys = Keys::of(random().expect("random bytes"), [0; 16]);
        let (post, mut said) = mpsc::channel(100_000);
        let kept: Arc<Mutex<Vec<Kept>>> = Arc::default();
        let post = Post { said: post, kept: kept.clone() };
        let (network, bridge) = Bridge::join(keys.peer(), post.clone());
        let node = Node::memory_builder().keys(keys.clone()).carried(network).open().await.expect("opens");
        let settings = Settings { through: true, ..Settings::quiet() };
        let far = Network::join(keys.transport(), settings).await.expect("it listens nowhere");
        let gateway = Gateway::between(post, far);
        let shared: Arc<OnceCell<Gateway>> = Arc::default();
        shared.set(gateway.clone()).expect("once");
        tokio::spawn(async move {
            while let Some(said) = said.recv().await {
                let gateway = shared.get().expect("it was set before anything was said");
                // A message for a peer that has disconnected is dropped.
                match said {
                    Said::ToPeer(peer, message) => drop(gateway.arrived(peer, &message)),
                    Said::FromPeer(peer, message) => drop(bridge.arrived(peer, &message)),
                    Said::Keep(address) => gateway.keep(address),
                    Said::Met(peer, asks) => bridge.here(peer, asks),
                    Said::Gone(peer) => bridge.gone(peer),
                    Said::Reached(addresses) => bridge.reached(addresses),
                }
            }
        });
        Self { node, gateway, kept }
    }

    /// Waits until the state of the kept addresses satisfies `shows`.
    async fn until(&self, what: &str, shows: impl Fn(&[Kept]) -> bool) {
        let looking = async {
            while !shows(&self.kept.lock().expect("not poisoned")) {
                tokio::task::yield_now().await;
            }
        };
        timeout(PATIENCE, looking).await.unwrap_or_else(|_| panic!("{what}: {:?}", self.kept));
    }

    pub(crate) async fn join(&self, ticket: &Ticket) -> Space {
        self.gateway.host(ticket.space());
        self.node.join(ticket).await.expect("joined")
    }

    fn hosts(&self, space: SpaceId) {
        self.gateway.host(space);
    }

    pub(crate) async fn close(self) {
        self.node.close().await.expect("closes");
        self.gateway.close().await;
    }
}

/// A node that pages can dial.
async fn hub(relay: bool) -> Node {
    let listen = "/ip4/127.0.0.1/tcp/0/ws".parse().expect("an address");
    Node::memory_builder().relay(relay).listen([listen]).open().await.expect("opens")
}

fn text(n: u32) -> Vec<u8> {
    (0..n % 3000).flat_map(u32::to_le_bytes).collect()
}

async fn fill(space: &Space, first: u32) {
    let map = space.map::<u32, Vec<u8>>("m");
    for part in 0..10 {
        let batch = space.batch(|batch| {
            let first = first + part * 50;
            (first..first + 50).for_each(|n| batch.put(&map, n, text(n)));
            Ok(())
        });
        batch.await.expect("kept");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_page_and_a_hub_converge_after_concurrent_writes() {
    let hub = hub(false).await;
    let there = hub.create("board").await.expect("created");
    let page = Page::open().await;
    // Each has megabytes that the other lacks.
    let here = page.join(&Ticket::new(there.id(), "board", [])).await;
    fill(&there, 0).await;
    fill(&here, 10_000).await;
    let ticket = there.ticket(Grant::Write).await.expect("a ticket");
    assert!(ticket.addresses().iter().any(|address| address.to_string().contains("/ws")), "{ticket:?}");
    page.gateway.keep("/ip4/127.0.0.1/tcp/9/ws".parse().expect("an address"));
    page.until("the dial fails", |kept| !kept.is_empty() && kept[0].failures > 0 && kept[0].error.is_some())
        .await;
    page.gateway.keep(hub.addresses()[0].clone());
    page.until("the hub is connected", |kept| kept.len() == 2 && kept[1].connected).await;
    equal(&there, &here).await;
    assert_eq!(here.map::<u32, Vec<u8>>("m").len().expect("read"), 1000);
    assert_eq!(there.map::<u32, Vec<u8>>("m").get(&10_499).expect("read"), Some(text(10_499)));
    // Presence reaches the hub. When the hub closes, the page sees it go offline.
    here.presence().set(&"here".to_owned()).expect("said");
    let mut watch = there.presence::<String>().watch();
    let heard =
        async { while watch.next().await.expect("open").first().is_none_or(|one| one.value != "here") {} };
    timeout(PATIENCE, heard).await.expect("the presence arrives");
    let mut peers = here.peers();
    hub.close().await.expect("closes");
    let alone = async { while peers.next().await.expect("open").iter().any(|peer| peer.online) {} };
    timeout(PATIENCE, alone).await.expect("the page sees the hub go offline");
    page.close().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn two_pages_sync_through_a_relay_that_lacks_their_space() {
    let hub = hub(true).await;
    let (one, other) = (Page::open().await, Page::open().await);
    let first = one.node.create("board").await.expect("created");
    one.hosts(first.id());
    first.counter("n").add(1).await.expect("kept");
    let address = format!("{}/p2p/{}", hub.addresses()[0], hub.id());
    one.gateway.keep(address.parse().expect("an address"));
    let reached = async {
        loop {
            let ticket = first.ticket(Grant::Write).await.expect("a ticket");
            if ticket.addresses().iter().any(|address| address.to_string().contains("/p2p-circuit")) {
                return ticket;
            }
            tokio::task::yield_now().await;
        }
    };
    let ticket = timeout(PATIENCE, reached).await.expect("the hub lets it be reached");
    // The ticket is enough to connect the two pages.
    let second = other.join(&ticket).await;
    equal(&first, &second).await;
    fill(&second, 0).await;
    equal(&first, &second).await;
    assert_eq!(first.map::<u32, Vec<u8>>("m").len().expect("read"), 500);
    assert!(hub.spaces().is_empty());
    one.close().await;
    other.close().await;
    hub.close().await.expect("closes");
}
