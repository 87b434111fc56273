//! Where the node listens, and which of these addresses it reports.

use std::collections::HashMap;

use libp2p::core::transport::ListenerId;
use libp2p::multiaddr::Protocol;
use libp2p::{Multiaddr, Swarm};
use tokio::sync::watch;

use super::behaviour::Behaviour;
use super::dial::innermost;
#[cfg(not(target_family = "wasm"))]
use super::sockets::Sockets;
use crate::network::address::{is_public, is_relayed};
use crate::network::{Answer, NetworkError, Settings};

pub(super) struct Listeners {
    /// A relay tells its clients all its addresses.
    relays: bool,
    announce: Vec<Multiaddr>,
    /// Whether to report the private addresses of its relays too.
    shows_all: bool,
    /// Listeners that have no address yet. Their callers may have stopped waiting.
    starting: HashMap<ListenerId, (Multiaddr, Answer<()>)>,
    listening: watch::Sender<Vec<Multiaddr>>,
    #[cfg(not(target_family = "wasm"))]
    pub(super) sockets: Sockets,
}

impl Listeners {
    pub(super) fn new(
        swarm: &mut Swarm<Behaviour>,
        settings: &Settings,
    ) -> (Self, watch::Receiver<Vec<Multiaddr>>) {
        let announce = settings.announce.clone();
        announce.iter().for_each(|address| swarm.add_external_address(address.clone()));
        let (listening, shown) = watch::channel(announce.clone());
        (
            Self {
                relays: settings.relay,
                announce,
                shows_all: settings.through,
                starting: HashMap::new(),
                listening,
                #[cfg(not(target_family = "wasm"))]
                sockets: Sockets::default(),
            },
            shown,
        )
    }

    pub(super) fn listen(&mut self, swarm: &mut Swarm<Behaviour>, address: Multiaddr, answer: Answer<()>) {
        match swarm.listen_on(address.clone()) {
            Ok(id) => drop(self.starting.insert(id, (address, answer))),
            Err(error) => drop(answer.send(Err(NetworkError::Listen { address, error: innermost(&error) }))),
        }
    }

    /// libp2p tells a relay's clients the twenty newest addresses. The announced ones are added again to stay among them.
    pub(super) fn on_address(
        &mut self,
        swarm: &mut Swarm<Behaviour>,
        listener: ListenerId,
        address: Multiaddr,
    ) {
        if self.relays {
            let all = std::iter::once(&address).chain(&self.announce);
            all.for_each(|address| swarm.add_external_address(address.clone()));
        }
        #[cfg(not(target_family = "wasm"))]
        self.sockets.on_address(listener, self.starting.get(&listener).map(|(wanted, _)| wanted), &address);
        self.listening.send_modify(|all| all.push(address));
        if let Some((_, answer)) = self.starting.remove(&listener) {
            let _ = answer.send(Ok(()));
        }
    }

    /// Reports a relayed address. `circuit` is where this node has reached the relay.
    ///
    /// A relay lists all its addresses, and a rented server often knows only private ones. So a native node reports the address
    /// that worked for it, and the public ones. Each renewal of the reservation lists them again.
    pub(super) fn on_reserved(&mut self, swarm: &Swarm<Behaviour>, circuit: &Multiaddr, listed: Multiaddr) {
        let shows_all = cfg!(target_family = "wasm") || self.shows_all;
        let dialled = (!shows_all).then(|| circuit.clone().with(Protocol::P2p(*swarm.local_peer_id())));
        let listed = Some(listed).filter(|listed| shows_all || is_public(listed));
        self.listening.send_modify(|all| {
            for address in dialled.into_iter().chain(listed) {
                if !all.contains(&address) {
                    all.push(address);
                }
            }
        });
    }

    /// A reservation has ended.
    pub(super) fn on_unreserved(&mut self, swarm: &Swarm<Behaviour>, circuit: Multiaddr) {
        let dialled = circuit.with(Protocol::P2p(*swarm.local_peer_id()));
        self.listening.send_modify(|all| all.retain(|other| *other != dialled));
    }

    /// libp2p counts a relayed address as external. A relay would list it to its clients, which cannot use two relays in a row.
    pub(super) fn on_confirmed(&self, swarm: &mut Swarm<Behaviour>, address: &Multiaddr) {
        if self.relays && is_relayed(address) {
            swarm.remove_external_address(address);
        }
    }

    pub(super) fn on_expired(&mut self, swarm: &mut Swarm<Behaviour>, addresses: &[Multiaddr]) {
        for address in addresses.iter().filter(|address| self.relays && !self.announce.contains(address)) {
            swarm.remove_external_address(address);
        }
        self.listening.send_modify(|all| all.retain(|other| !addresses.contains(other)));
    }

    pub(super) fn on_closed(&mut self, listener: ListenerId, reason: Result<(), std::io::Error>) {
        #[cfg(not(target_family = "wasm"))]
        self.sockets.on_closed(listener);
        if let Some((address, answer)) = self.starting.remove(&listener) {
            let error = reason.err().map_or_else(|| "it was closed".into(), |error| error.to_string());
            let _ = answer.send(Err(NetworkError::Listen { address, error }));
        }
    }
}
