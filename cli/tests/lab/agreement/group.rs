//! Three hubs as processes, with a forwarder on each link between them, and a device that reaches them directly.

use std::time::{Duration, Instant};

use rejoin::claims::Claims;
use rejoin::{Multiaddr, PeerId};
use tokio::task::block_in_place;
use tokio::time::sleep;

use crate::PATIENCE;
use crate::forwarder::Forwarder;
use crate::node::{Node, free_port};

pub(super) struct Group {
    hubs: [Node; 3],
    ids: [PeerId; 3],
    ports: [u16; 3],
    /// `links[to][from]`. Empty if the hubs dial each other directly.
    links: Vec<Vec<Forwarder>>,
    /// The argument of `--agree`.
    list: String,
    device: rejoin::Node,
}

impl Group {
    /// With forwarders, it also takes a snapshot every few seconds, so that returning hubs often need one.
    pub(super) async fn start(has_forwarders: bool) -> Self {
        let (mut hubs, ports) = (["a", "b", "c"].map(Node::new), [(); 3].map(|()| free_port()));
        let ids = hubs
            .each_ref()
            .map(|hub| hub.json(&["init"])["id"].as_str().expect("an id").parse().expect("an id"));
        let mut links = Vec::new();
        if has_forwarders {
            links.extend(ports.map(|port| Forwarder::by_source(port, &ports)));
            hubs.iter_mut().for_each(|hub| hub.set("REJOIN_SNAPSHOT_ENTRIES", 40));
        }
        let list = [0, 1, 2]
            .map(|hub| address(links.get(hub).map_or(ports[hub], |to| to[0].port()), ids[hub]).to_string());
        let device = rejoin::Node::memory().await.expect("a device");
        let mut group = Self { hubs, ids, ports, links, list: list.join(","), device };
        (0..3).for_each(|hub| group.serve(hub));
        block_in_place(|| {
            group.hubs[0].json(&["agree", "allow", &group.device.id().to_string(), "--within", "90"])
        });
        group
    }

    pub(super) fn serve(&mut self, hub: usize) {
        let listen = format!("/ip4/127.0.0.1/tcp/{}", self.ports[hub]);
        block_in_place(|| self.hubs[hub].serve(&["--listen", &listen, "--no-relay", "--agree", &self.list]));
    }

    pub(super) fn kill(&mut self, hub: usize) {
        self.hubs[hub].kill();
    }

    /// Both directions in which two hubs may have dialled.
    pub(super) fn link(&self, one: usize, other: usize) -> [&Forwarder; 2] {
        [&self.links[one][other], &self.links[other][one]]
    }

    /// A client that asks these hubs in turn.
    pub(super) fn client(&self, hubs: impl IntoIterator<Item = usize>) -> Claims {
        self.device.claims(hubs.into_iter().map(|hub| address(self.ports[hub % 3], self.ids[hub % 3])))
    }

    /// Waits until these hubs name the same leader, and returns it.
    pub(super) async fn leader(&self, hubs: &[usize]) -> usize {
        let begun = Instant::now();
        loop {
            let mut seen = Vec::new();
            for hub in hubs {
                seen.push(self.client([*hub]).group().await.map(|group| group.leader));
            }
            if let Some(leader) = (0..3).find(|hub| seen.iter().all(|seen| *seen == Ok(Some(self.ids[*hub]))))
            {
                return leader;
            }
            assert!(begun.elapsed() < PATIENCE, "the hubs {hubs:?} have no common leader: {seen:?}");
            sleep(Duration::from_millis(100)).await;
        }
    }
}

fn address(port: u16, id: PeerId) -> Multiaddr {
    format!("/ip4/127.0.0.1/tcp/{port}/p2p/{id}").parse().expect("an address")
}
