//! Many peers that come and go, between two nodes of one process.

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use rejoin_net::PeerId;
use rejoin_net::keys::Keys;
use rejoin_net::network::bridge::{Bridge, Carry};
use tokio::time::{Instant, sleep};

use crate::support::{Node, PATIENCE, Setup};

/// Leads to another node, which calls whoever is at this end as this end calls it.
#[derive(Clone, Default)]
struct Line(Arc<OnceLock<Bridge>>);

impl Carry for Line {
    fn carry(&self, to: PeerId, message: Vec<u8>) {
        let there = self.0.get().expect("both are there");
        // Whoever is gone hears nothing.
        let _ = there.arrived(to, &message);
    }
}

fn node(line: &Line) -> (Node, Bridge) {
    let keys = Keys::random().expect("random bytes");
    let (network, bridge) = Bridge::join(keys.peer(), line.clone());
    (Setup::new().on(&keys, network), bridge)
}

/// Found by reading: what a peer held was noted once more when its stream was closed, after the peer was forgotten.
#[tokio::test]
async fn peers_that_are_gone_are_forgotten_when_there_are_many() {
    let (to_bo, to_ada) = (Line::default(), Line::default());
    let ((ada, near), (bo, far)) = (node(&to_bo), node(&to_ada));
    to_bo.0.set(far.clone()).expect("once");
    to_ada.0.set(near.clone()).expect("once");
    let dot = ada.add(1);
    // To ada, bo is ever somebody else.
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
    // All at once: the loop has no turn in between.
    peers.iter().for_each(|peer| near.gone(*peer));
    while ada.replica.streams() > 0 {
        assert!(Instant::now() < deadline, "{} streams are left", ada.replica.streams());
        sleep(Duration::from_millis(20)).await;
    }
    assert_eq!(ada.replica.holders(dot).len(), 256, "there is room for so many");
    peers.iter().for_each(|peer| far.gone(*peer));
    for node in [ada, bo] {
        node.close().await;
    }
}
