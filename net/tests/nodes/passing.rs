//! Many peers connect and disconnect, simulated by two nodes in one process.

use std::sync::{Arc, Mutex, OnceLock};
use std::time::Duration;

use rejoin_net::PeerId;
use rejoin_net::keys::Keys;
use rejoin_net::network::bridge::{Bridge, Carry};
use tokio::time::{Instant, sleep};

use crate::support::{Node, PATIENCE, Setup, eventually};

/// Carries messages to the other node. Both ends use the same peer id for a connection.
#[derive(Clone, Default)]
struct Line {
    there: Arc<OnceLock<Bridge>>,
    /// The messages of peers that are not connected there.
    rejected: Arc<Mutex<Vec<Sent>>>,
}

type Sent = (PeerId, Vec<u8>);

impl Carry for Line {
    fn carry(&self, to: PeerId, message: Vec<u8>) {
        if self.there.get().expect("both are there").arrived(to, &message).is_err() {
            self.rejected.lock().expect("no panic").push((to, message));
        }
    }
}

fn node(line: &Line) -> (Node, Bridge) {
    let keys = Keys::random().expect("random bytes");
    let (network, bridge) = Bridge::join(keys.peer(), line.clone());
    (Setup::new().on(&keys, network), bridge)
}

/// Regression: closing a stream recorded the peer's receipts again, after the peer had been evicted.
///
/// The clock is paused, so Bo never opens streams of its own on a slow machine. With the shared ids, each side would then close its stream.
#[tokio::test(start_paused = true)]
async fn disconnected_peers_beyond_the_limit_are_evicted() {
    let (to_bo, to_ada) = (Line::default(), Line::default());
    let ((ada, near), (bo, far)) = (node(&to_bo), node(&to_ada));
    to_bo.there.set(far.clone()).expect("once");
    to_ada.there.set(near.clone()).expect("once");
    let dot = ada.add(1);
    // Bo connects to Ada under many peer ids.
    let peers: Vec<PeerId> = (0..300).map(|_| PeerId::random()).collect();
    for peer in &peers {
        far.here(*peer, false);
        near.here(*peer, true);
    }
    let deadline = Instant::now() + PATIENCE;
    while ada.replica.holders(dot).len() < peers.len() {
        assert!(Instant::now() < deadline, "{} hold it", ada.replica.holders(dot).len());
        sleep(Duration::from_millis(20)).await;
    }
    // Disconnect all at once, so that the loop does not run in between.
    peers.iter().for_each(|peer| near.gone(*peer));
    let is_evicted = || ada.replica.streams() == 0 && ada.replica.holders(dot).len() == 256;
    eventually("256 peers are left", is_evicted).await;
    peers.iter().for_each(|peer| far.gone(*peer));
    for node in [ada, bo] {
        node.close().await;
    }
}

/// Regression: a stream was read after its peer had left and had been evicted. Its receipts then stayed for good.
#[tokio::test]
async fn a_stream_of_a_peer_that_is_not_remembered_leaves_no_receipts() {
    let (to_bo, to_ada) = (Line::default(), Line::default());
    let ((ada, near), (bo, far)) = (node(&to_bo), node(&to_ada));
    to_bo.there.set(far.clone()).expect("once");
    to_ada.there.set(near.clone()).expect("once");
    let (dot, staying, passing) = (ada.add(1), PeerId::random(), PeerId::random());
    far.here(staying, false);
    near.here(staying, true);
    eventually("Bo holds the change", || ada.replica.holders(dot) == [staying]).await;

    far.here(passing, true);
    eventually("Bo opens a stream", || !to_ada.rejected.lock().expect("no panic").is_empty()).await;
    // Ada's loop does not run in between, so it never sees the connection.
    near.here(passing, false);
    for (peer, message) in to_ada.rejected.lock().expect("no panic").drain(..) {
        near.arrived(peer, &message).expect("it is connected");
    }
    near.gone(passing);
    sleep(Duration::from_millis(500)).await;
    eventually("its receipts are dropped", || ada.replica.holders(dot) == [staying]).await;
    for node in [ada, bo] {
        node.close().await;
    }
}
