//! Hole punching: two nodes that have met through a relay dial each other at the same moment, so both routers let the
//! packets in (libp2p's DCUtR).
//!
//! This wraps libp2p's behaviour, for three reasons:
//!
//! * libp2p offers the peer only the listening port. A router may map it to another one, so the observed port is offered too.
//! * The peer chooses what this node dials. So it gets a few dials, and only to public IP addresses.
//! * libp2p's behaviour keeps a record of every attempt for ever. Here each connection has its own, which ends with it.

use std::collections::{BTreeMap, HashMap, VecDeque};
use std::task::{Context, Poll, Waker};

use libp2p::core::Endpoint;
use libp2p::core::transport::PortUse;
use libp2p::multiaddr::Protocol;
use libp2p::swarm::{
    ConnectionDenied, ConnectionId, FromSwarm, ListenAddresses, NetworkBehaviour, NewExternalAddrCandidate,
    THandler, THandlerInEvent, THandlerOutEvent, ToSwarm,
};
use libp2p::{Multiaddr, PeerId, dcutr};
use thiserror::Error;
use tracing::debug;

use crate::network::address::{ip_of, is_public, is_relayed};

/// Addresses that one dial may have.
const ADDRESSES: usize = 8;
/// Dials for one relayed connection.
const DIALS: u8 = 3;

#[derive(Debug, Error)]
#[error(
    "the peer asks for a dial to more than {ADDRESSES} addresses, or to one that is not a public IP address"
)]
struct NotPublic;

/// A direct connection that this node has dialled, without punching.
struct Dialled {
    address: Multiaddr,
    /// Where the peer sees this node.
    observed: Option<Multiaddr>,
}

/// The punching for one relayed connection.
struct Attempt {
    dcutr: dcutr::Behaviour,
    dials: u8,
}

pub(super) struct Punch {
    local: PeerId,
    listening: ListenAddresses,
    dialled: BTreeMap<ConnectionId, Dialled>,
    attempts: HashMap<ConnectionId, Attempt>,
    /// The running dials, each with its relayed connection.
    dials: HashMap<ConnectionId, ConnectionId>,
    actions: VecDeque<ToSwarm<dcutr::Event, THandlerInEvent<dcutr::Behaviour>>>,
}

impl Punch {
    pub(super) fn new(local: PeerId) -> Self {
        let (listening, dialled, attempts, dials, actions) = Default::default();
        Self { local, listening, dialled, attempts, dials, actions }
    }

    /// Records where a peer sees this node. Only peers that this node has dialled count: returns the address of such a one.
    pub(super) fn observe(&mut self, connection: ConnectionId, observed: &Multiaddr) -> Option<Multiaddr> {
        let dialled = self.dialled.get_mut(&connection)?;
        dialled.observed = Some(observed.clone());
        Some(dialled.address.clone())
    }

    /// Returns whether a new connection was punched. Call it once for each.
    pub(super) fn take(&mut self, connection: ConnectionId) -> bool {
        self.dials.remove(&connection).is_some()
    }

    /// The addresses to offer a peer, the most recently observed first. Most routers keep a port, so each observed IP address
    /// is also offered with the listening ports.
    fn candidates(&self) -> Vec<Multiaddr> {
        let mut all = Vec::new();
        for observed in self.dialled.values().rev().filter_map(|dialled| dialled.observed.as_ref()) {
            let Some(ip) = ip_of(observed) else { continue };
            let own = self.listening.iter().filter(|own| {
                ip_of(own).is_some_and(|own| !own.is_loopback() && own.is_ipv4() == ip.is_ipv4())
            });
            let outside = own.filter_map(|own| own.replace(0, |_| Some(ip.into())));
            for address in std::iter::once(observed.clone()).chain(outside) {
                if can_be_punched(&address) && !all.contains(&address) {
                    all.push(address);
                }
            }
        }
        all.truncate(ADDRESSES);
        all
    }

    /// Lets libp2p make the handler of a new connection.
    fn begin<T>(
        &mut self,
        connection: ConnectionId,
        at: &Multiaddr,
        make: impl FnOnce(&mut dcutr::Behaviour) -> T,
    ) -> T {
        let mut dcutr = dcutr::Behaviour::new(self.local);
        if !is_relayed(at) {
            return make(&mut dcutr);
        }
        for addr in &self.candidates() {
            dcutr.on_swarm_event(FromSwarm::NewExternalAddrCandidate(NewExternalAddrCandidate { addr }));
        }
        make(&mut self.attempts.entry(connection).or_insert(Attempt { dcutr, dials: 0 }).dcutr)
    }

    /// Passes an event to the attempt of a relayed connection, and collects what it wants done.
    fn advance(&mut self, relayed: ConnectionId, event: impl FnOnce(&mut dcutr::Behaviour)) {
        let Some(attempt) = self.attempts.get_mut(&relayed).filter(|attempt| attempt.dials < DIALS) else {
            return;
        };
        event(&mut attempt.dcutr);
        // It only empties a queue, and never needs a wake-up.
        while let Poll::Ready(action) = attempt.dcutr.poll(&mut Context::from_waker(Waker::noop())) {
            match &action {
                ToSwarm::Dial { opts } => {
                    attempt.dials += 1;
                    self.dials.insert(opts.connection_id(), relayed);
                }
                ToSwarm::GenerateEvent(event) => debug!(?event, "no hole was punched"),
                _ => {}
            }
            self.actions.push_back(action);
        }
    }
}

/// Whether an address is plain TCP or QUIC at a public IP address.
fn can_be_punched(address: &Multiaddr) -> bool {
    use Protocol::{Ip4, Ip6, P2p, QuicV1, Tcp, Udp};
    let parts: Vec<_> = address.iter().filter(|part| !matches!(part, P2p(_))).collect();
    is_public(address) && matches!(parts[..], [Ip4(_) | Ip6(_), Tcp(_)] | [Ip4(_) | Ip6(_), Udp(_), QuicV1])
}

impl NetworkBehaviour for Punch {
    type ConnectionHandler = THandler<dcutr::Behaviour>;
    type ToSwarm = dcutr::Event;

    fn handle_pending_outbound_connection(
        &mut self,
        connection: ConnectionId,
        _: Option<PeerId>,
        addresses: &[Multiaddr],
        _: Endpoint,
    ) -> Result<Vec<Multiaddr>, ConnectionDenied> {
        let is_allowed = || addresses.len() <= ADDRESSES && addresses.iter().all(can_be_punched);
        if self.dials.contains_key(&connection) && !is_allowed() {
            return Err(ConnectionDenied::new(NotPublic));
        }
        Ok(Vec::new())
    }

    fn handle_established_inbound_connection(
        &mut self,
        id: ConnectionId,
        peer: PeerId,
        local: &Multiaddr,
        remote: &Multiaddr,
    ) -> Result<THandler<Self>, ConnectionDenied> {
        self.begin(id, local, |dcutr| dcutr.handle_established_inbound_connection(id, peer, local, remote))
    }

    fn handle_established_outbound_connection(
        &mut self,
        id: ConnectionId,
        peer: PeerId,
        address: &Multiaddr,
        role: Endpoint,
        port: PortUse,
    ) -> Result<THandler<Self>, ConnectionDenied> {
        if !is_relayed(address) && !self.dials.contains_key(&id) {
            self.dialled.insert(id, Dialled { address: address.clone(), observed: None });
        }
        self.begin(id, address, |dcutr| {
            dcutr.handle_established_outbound_connection(id, peer, address, role, port)
        })
    }

    fn on_swarm_event(&mut self, event: FromSwarm<'_>) {
        self.listening.on_swarm_event(&event);
        match event {
            FromSwarm::ConnectionClosed(closed) => {
                self.dialled.remove(&closed.connection_id);
                self.attempts.remove(&closed.connection_id);
            }
            FromSwarm::DialFailure(failure) => {
                if let Some(relayed) = self.dials.remove(&failure.connection_id) {
                    self.advance(relayed, |dcutr| dcutr.on_swarm_event(event));
                }
            }
            _ => {}
        }
    }

    fn on_connection_handler_event(
        &mut self,
        peer: PeerId,
        relayed: ConnectionId,
        event: THandlerOutEvent<Self>,
    ) {
        self.advance(relayed, |dcutr| dcutr.on_connection_handler_event(peer, relayed, event));
    }

    fn poll(&mut self, _: &mut Context<'_>) -> Poll<ToSwarm<Self::ToSwarm, THandlerInEvent<Self>>> {
        self.actions.pop_front().map_or(Poll::Pending, Poll::Ready)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_peer_can_ask_only_for_dials_to_a_few_public_addresses() {
        let [relayed, punched, other] = [1, 2, 3].map(ConnectionId::new_unchecked);
        let mut punch = Punch::new(PeerId::random());
        punch.dials.insert(punched, relayed);
        let mut allows = |connection, addresses: &[&str]| {
            let addresses: Vec<_> = addresses.iter().map(|text| text.parse().expect("an address")).collect();
            punch.handle_pending_outbound_connection(connection, None, &addresses, Endpoint::Dialer).is_ok()
        };
        let public = "/ip4/198.51.100.2/tcp/7";
        assert!(allows(punched, &[public, "/ip6/2001:db8::1/udp/7/quic-v1"]));
        assert!(!allows(punched, &[public; ADDRESSES + 1]));
        for wrong in ["/ip4/192.168.1.1/tcp/7", "/dns4/example.org/tcp/7", "/ip4/198.51.100.2/tcp/7/ws"] {
            assert!(!allows(punched, &[public, wrong]) && allows(other, &[wrong]), "{wrong}");
        }
    }
}
