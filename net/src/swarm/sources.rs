//! Limits the pending inbound connections of each source address, so that one address cannot lock out the others.
//!
//! A peer's identity is known only after the handshake, and a silent connection holds its slot for seconds. So each
//! address gets a few slots of a much larger total. `places.rs` limits the established connections.
//!
//! libp2p's `connection_limits` is not used, because it keeps an entry for each peer that has ever connected.

use std::collections::HashMap;
use std::net::{IpAddr, Ipv6Addr};
use std::task::{Context, Poll};

use libp2p::core::Endpoint;
use libp2p::core::transport::PortUse;
use libp2p::multiaddr::Protocol;
use libp2p::swarm::{
    ConnectionDenied, ConnectionId, FromSwarm, NetworkBehaviour, THandler, THandlerInEvent, THandlerOutEvent,
    ToSwarm, dummy,
};
use libp2p::{Multiaddr, PeerId};
use thiserror::Error;

/// Maximum pending connections of one address.
const EACH: usize = 32;
/// The same for all addresses together.
const ALL: usize = 512;

#[derive(Debug, Error)]
enum Refusal {
    #[error("too many connections are being set up at once")]
    TooMany,
    #[error("this node is paused")]
    Paused,
}

#[derive(Default)]
pub(super) struct Sources {
    /// The pending inbound connections, and their source addresses.
    pending: HashMap<ConnectionId, Option<IpAddr>>,
    /// A paused node refuses all connections, also those that it has begun to dial.
    pub(super) is_paused: bool,
}

impl Sources {
    fn admit(&self) -> Result<dummy::ConnectionHandler, ConnectionDenied> {
        if self.is_paused {
            Err(ConnectionDenied::new(Refusal::Paused))
        } else {
            Ok(dummy::ConnectionHandler)
        }
    }
}

/// Returns the source to count a connection against. A local proxy, which serves many clients, and a circuit without an
/// IP address have none.
fn source(address: &Multiaddr) -> Option<IpAddr> {
    let source = address.iter().find_map(|part| match part {
        Protocol::Ip4(address) => Some(IpAddr::V4(address)),
        Protocol::Ip6(address) => Some(IpAddr::V6(address).to_canonical()),
        _ => None,
    })?;
    let source = match source {
        // One host usually controls a whole /64 network.
        IpAddr::V6(address) if !address.is_loopback() => {
            IpAddr::V6(Ipv6Addr::from_bits(address.to_bits() & (u128::MAX << 64)))
        }
        source => source,
    };
    Some(source).filter(|source| !source.is_loopback())
}

impl NetworkBehaviour for Sources {
    type ConnectionHandler = dummy::ConnectionHandler;
    type ToSwarm = !;

    fn handle_pending_inbound_connection(
        &mut self,
        connection: ConnectionId,
        _: &Multiaddr,
        from: &Multiaddr,
    ) -> Result<(), ConnectionDenied> {
        self.admit()?;
        let source = source(from);
        let same = self.pending.values().filter(|other| source.is_some() && **other == source);
        if self.pending.len() >= ALL || same.count() >= EACH {
            return Err(ConnectionDenied::new(Refusal::TooMany));
        }
        self.pending.insert(connection, source);
        Ok(())
    }

    fn handle_established_inbound_connection(
        &mut self,
        connection: ConnectionId,
        _: PeerId,
        _: &Multiaddr,
        _: &Multiaddr,
    ) -> Result<THandler<Self>, ConnectionDenied> {
        self.pending.remove(&connection);
        self.admit()
    }

    fn handle_established_outbound_connection(
        &mut self,
        _: ConnectionId,
        _: PeerId,
        _: &Multiaddr,
        _: Endpoint,
        _: PortUse,
    ) -> Result<THandler<Self>, ConnectionDenied> {
        self.admit()
    }

    fn on_swarm_event(&mut self, event: FromSwarm<'_>) {
        if let FromSwarm::ListenFailure(failure) = event {
            self.pending.remove(&failure.connection_id);
        }
    }

    fn on_connection_handler_event(&mut self, _: PeerId, _: ConnectionId, event: THandlerOutEvent<Self>) {
        match event {}
    }

    fn poll(&mut self, _: &mut Context<'_>) -> Poll<ToSwarm<Self::ToSwarm, THandlerInEvent<Self>>> {
        Poll::Pending
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Regression: 32 silent connections from one address blocked all inbound connections.
    #[test]
    fn one_address_leaves_room_for_the_others() {
        let (mut sources, mut ids) = (Sources::default(), (0..).map(ConnectionId::new_unchecked));
        let mut begin = |from: &str| {
            let from = format!("{from}/tcp/1").parse().expect("an address");
            let id = ids.next().expect("without end");
            sources.handle_pending_inbound_connection(id, &Multiaddr::empty(), &from).map(|()| id)
        };
        let taken = (0..100).filter(|_| begin("/ip4/192.0.2.1").is_ok()).count();
        assert_eq!(taken, EACH);
        let taken = (0..100).filter(|n| begin(&format!("/ip6/2001:db8::{n}")).is_ok()).count();
        assert_eq!(taken, EACH, "all of them are one network");
        assert!((0..100).all(|_| begin("/ip4/127.0.0.1").is_ok()), "a proxy");
        let other = begin("/ip4/192.0.2.2").expect("there is room for another one");
        sources
            .handle_established_inbound_connection(
                other,
                PeerId::random(),
                &Multiaddr::empty(),
                &Multiaddr::empty(),
            )
            .expect("it is there");
        assert_eq!(sources.pending.len(), 2 * EACH + 100, "established connections are not counted");
    }

    #[test]
    fn the_total_is_limited_and_a_pause_refuses_all() {
        let (mut sources, at, id) = (Sources::default(), Multiaddr::empty(), ConnectionId::new_unchecked);
        let taken =
            (0..2 * ALL).filter(|n| sources.handle_pending_inbound_connection(id(*n), &at, &at).is_ok());
        assert_eq!(taken.count(), ALL);
        for is_paused in [true, false] {
            sources.is_paused = is_paused;
            let (peer, port) = (PeerId::random(), PortUse::New);
            let refused = [
                sources.handle_established_inbound_connection(id(0), peer, &at, &at).is_err(),
                sources.handle_pending_inbound_connection(id(0), &at, &at).is_err(),
                sources
                    .handle_established_outbound_connection(id(ALL), peer, &at, Endpoint::Dialer, port)
                    .is_err(),
            ];
            assert_eq!(refused, [is_paused; 3]);
        }
    }
}
