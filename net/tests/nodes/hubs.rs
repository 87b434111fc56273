//! A node with more devices than places, and two nodes with more spaces than a connection has streams.

use std::time::Duration;

use rejoin_net::keys::Keys;
use rejoin_net::network::{Network, Settings};
use rejoin_testkit::sample_or;

use crate::support::{Node, Setup, eventually, in_sync, online};

/// The 97th device at a hub never synced.
#[tokio::test(flavor = "multi_thread")]
async fn devices_take_turns_at_a_full_hub() {
    let mut setup = Setup::new();
    (setup.settings.inbound, setup.settings.turn) = (2, Some(Duration::from_secs(1)));
    let hub = setup.start().await;
    let mut devices = Vec::new();
    for number in 0..5 {
        let mut setup = Setup::new().peer(hub.address());
        // It cannot read the notice, and still gets its turn.
        setup.settings.is_released = number == 4;
        devices.push(setup.start().await);
        devices[number].add(1);
    }
    let was_told =
        |device: &Node| device.network.capacity().borrow().full_nodes.iter().any(|full| full.limit == 2);
    eventually("a device learns the limit", || devices.iter().any(was_told)).await;
    eventually("every device has all changes", || {
        assert!(hub.network.capacity().borrow().connected <= 2);
        devices.iter().all(|device| device.counter() == 5)
    })
    .await;
    assert!(hub.network.capacity().borrow().turned_away >= 3);
}

/// A network with many spaces, each with one change if `writes`.
async fn with_spaces(count: u16, settings: Settings, writes: bool) -> Vec<Node> {
    let keys = Keys::random().expect("random bytes");
    let network = Network::join(keys.transport(), settings).await.expect("a free port");
    let space = |number: u16| {
        let mut setup = Setup::new();
        setup.config.space.0[8..10].copy_from_slice(&number.to_le_bytes());
        let node = setup.on(&keys, network.clone());
        if writes {
            node.add(1);
        }
        node
    };
    (0..count).map(space).collect()
}

async fn pair(count: u16, listen: &str, is_released: bool) -> [Vec<Node>; 2] {
    let listen = vec![listen.parse().expect("an address")];
    let first = with_spaces(count, Settings { listen, is_released, ..Settings::quiet() }, true).await;
    let second =
        with_spaces(count, Settings { peers: vec![first[0].address()], ..Settings::quiet() }, false).await;
    [first, second]
}

/// 500 shared spaces broke the connection for ever, and presence never arrived with more than 100.
#[tokio::test(flavor = "multi_thread")]
async fn more_spaces_than_streams_sync_and_carry_presence() {
    for (listen, count) in
        [("/ip4/127.0.0.1/tcp/0", sample_or(620, 3000)), ("/ip4/127.0.0.1/udp/0/quic-v1", 280)]
    {
        let [ada, bo] = pair(count, listen, false).await;
        for space in &bo {
            space.until("in sync", |status| in_sync(status) == 1 && status.rows == 1).await;
            space.replica.set_presence(Some(b"here"), 60_000).expect("it is open");
        }
        for space in &ada {
            eventually("presence", || space.replica.present().expect("it is open").len() == 1).await;
        }
    }
}

/// Both sides wait to open streams. A space whose stream opened after that of the peer kept both while it was idle, and so
/// took the place of another space.
#[tokio::test(flavor = "multi_thread")]
async fn a_released_device_syncs_as_many_spaces_as_it_can_and_is_named() {
    let [_old, new] = pair(520, "/ip4/127.0.0.1/tcp/0", true).await;
    let names_it = |space: &Node| {
        space.status().peers.iter().flat_map(|peer| &peer.parted).any(|why| why.contains("update it"))
    };
    // In steps, so that a slow machine fails only if nothing moves.
    for count in [100, 200, 300, 400, 470] {
        eventually("most sync", || new.iter().filter(|space| space.counter() == 1).count() >= count).await;
    }
    eventually("one stream each", || new.iter().all(|space| space.replica.streams() <= 1)).await;
    eventually("the others name the cause", || new.iter().any(names_it)).await;
    assert_eq!(online(&new[0].status()), 1, "the connection holds");
}

/// A dead cable showed after 17 s, and the peer still counted as in sync.
#[tokio::test(flavor = "multi_thread")]
async fn a_peer_that_is_gone_is_not_in_sync() {
    let ada = Setup::new().start().await;
    let bo = Setup::new().peer(ada.address()).start().await;
    ada.until("first contact", |status| in_sync(status) == 1).await;
    bo.close().await;
    ada.until("it is gone", |status| online(status) == 0).await;
    assert!(ada.status().peers.iter().all(|peer| !peer.in_sync && peer.proven_at.is_some()));
}
