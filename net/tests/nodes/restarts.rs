//! Programs that end and start again, over QUIC. No kernel closes their connections, as it does with TCP.

use std::time::Duration;

use libp2p::identity::Keypair;
use rejoin_net::network::calls::Protocol;
use rejoin_net::network::{Network, Settings};
use rejoin_net::{Multiaddr, PeerId};
use tokio::time::{sleep, timeout};

use crate::support::PATIENCE;

const ECHO: Protocol = Protocol::new("/test/echo/1", 100);

/// Its heartbeat is too slow to find a dead connection within a test.
async fn node(keys: Keypair) -> Network {
    let listen =
        ["udp/0/quic-v1", "tcp/0"].map(|end| format!("/ip4/127.0.0.1/{end}").parse().expect("an address"));
    let settings = Settings { listen: listen.into(), heartbeat: PATIENCE * 10, ..Settings::quiet() };
    Network::join(keys, settings).await.expect("it listens")
}

/// Without the node's id, so that a dial does not take a connection at another address.
fn address(node: &Network, transport: &str) -> Multiaddr {
    let all = node.listening().borrow().clone();
    let text = all.iter().map(ToString::to_string).find(|it| it.contains(transport)).expect("it listens");
    text.split("/p2p/").next().expect("a first part").parse().expect("an address")
}

/// Runs a program that calls the hub. All its tasks end at once, as those of a process do.
async fn visit(hub: &Network, keys: &Keypair, closes: bool) {
    let _serving = hub.serve(ECHO, |_| true, |_, request| async move { request });
    let (address, keys) = (address(hub, "quic"), keys.clone());
    let program = async move {
        let device = node(keys).await;
        assert_eq!(device.call_at(&address, ECHO, b"hi", PATIENCE).await, Ok(b"hi".to_vec()));
        if closes {
            device.leave_all().await;
        }
    };
    let run = || {
        tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .build()
            .expect("a runtime")
            .block_on(program)
    };
    tokio::task::spawn_blocking(run).await.expect("the hub answers");
}

async fn hub_and_device() -> (Network, Keypair, PeerId) {
    let keys = Keypair::generate_ed25519();
    let peer = keys.public().to_peer_id();
    (node(Keypair::generate_ed25519()).await, keys, peer)
}

/// After a planned restart of one hub, the others sent claims to its old connection for 9 s.
#[tokio::test]
async fn a_closing_node_tells_its_peers() {
    let (hub, keys, peer) = hub_and_device().await;
    visit(&hub, &keys, true).await;
    let gone = async {
        while hub.is_connected(&peer) {
            sleep(Duration::from_millis(20)).await;
        }
    };
    timeout(PATIENCE, gone).await.expect("the hub knows");
}

/// Half of the calls of `rejoin sync` in a loop failed, because a peer may have only four connections.
#[tokio::test]
async fn dead_connections_do_not_lock_their_device_out() {
    let (hub, keys, _) = hub_and_device().await;
    for _ in 0..10 {
        visit(&hub, &keys, false).await;
    }
}

#[tokio::test]
async fn a_new_connection_replaces_a_dead_one() {
    let (hub, keys, peer) = hub_and_device().await;
    visit(&hub, &keys, false).await;
    let device = node(keys).await;
    let _serving = device.serve(ECHO, |_| true, |_, request| async move { request });
    device.dial(address(&hub, "tcp")).await.expect("it connects");
    // This call may still take the dead connection.
    hub.call(peer, ECHO, b"", PATIENCE).await.ok();
    assert_eq!(hub.call(peer, ECHO, b"back", PATIENCE).await, Ok(b"back".to_vec()));
}

#[tokio::test]
async fn a_new_connection_leaves_a_live_one_open() {
    let (hub, keys, _) = hub_and_device().await;
    let slowly = |_, request| async move {
        sleep(Duration::from_secs(3)).await;
        request
    };
    let (_serving, device) = (hub.serve(ECHO, |_| true, slowly), node(keys).await);
    for transport in ["quic", "tcp"] {
        device.dial(address(&hub, transport)).await.expect("it connects");
        // Lets the first ping finish. Its answer would cancel the probe.
        sleep(Duration::from_millis(300)).await;
    }
    assert_eq!(device.call(hub.local(), ECHO, b"long", PATIENCE).await, Ok(b"long".to_vec()));
}
