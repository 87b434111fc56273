//! What an address says about the way to a node.
//!
//! A *relayed* address is the address of a relay with its id, then `/p2p-circuit`, then the id of the node.

use std::net::IpAddr;

use multiaddr::Protocol;

use crate::{Multiaddr, PeerId};

/// How an address is dialled.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Transport {
    /// TCP, or a transport that this version does not know.
    Tcp,
    /// QUIC.
    Quic,
    /// WebSocket without TLS.
    WebSocket,
    /// WebSocket with TLS, written `/tls/ws` or `/wss`.
    SecureWebSocket,
    /// WebRTC.
    WebRtc,
}

impl Transport {
    /// Returns the transport of an address. For a relayed address, that is the transport to the relay.
    pub fn of(address: &Multiaddr) -> Self {
        let named = |part| match part {
            Protocol::Tls | Protocol::Wss(_) => Some(Self::SecureWebSocket),
            Protocol::Ws(_) => Some(Self::WebSocket),
            Protocol::WebRTCDirect => Some(Self::WebRtc),
            Protocol::Quic | Protocol::QuicV1 => Some(Self::Quic),
            _ => None,
        };
        address.iter().find_map(named).unwrap_or(Self::Tcp)
    }

    /// Whether it is WebSocket, with or without TLS.
    pub const fn is_websocket(self) -> bool {
        matches!(self, Self::WebSocket | Self::SecureWebSocket)
    }

    /// Whether a page in a browser can dial it.
    pub const fn is_for_pages(self) -> bool {
        self.is_websocket() || matches!(self, Self::WebRtc)
    }
}

/// Whether an address leads through a relay.
pub fn is_relayed(address: &Multiaddr) -> bool {
    address.iter().any(|part| part == Protocol::P2pCircuit)
}

/// Returns the peer at the end of an address. A relayed address also names the relay, earlier.
pub fn peer_of(address: &Multiaddr) -> Option<PeerId> {
    match address.iter().last() {
        Some(Protocol::P2p(peer)) => Some(peer),
        _ => None,
    }
}

/// Returns the address of the relay, if the address leads through one.
pub fn relay_of(address: &Multiaddr) -> Option<Multiaddr> {
    is_relayed(address).then(|| address.iter().take_while(|part| *part != Protocol::P2pCircuit).collect())
}

/// Returns the IP address that an address begins with.
pub fn ip_of(address: &Multiaddr) -> Option<IpAddr> {
    match address.iter().next()? {
        Protocol::Ip4(ip) => Some(ip.into()),
        Protocol::Ip6(ip) => Some(ip.to_canonical()),
        _ => None,
    }
}

/// Whether an address begins with a loopback IP address.
pub fn is_loopback(address: &Multiaddr) -> bool {
    ip_of(address).is_some_and(|ip| ip.is_loopback())
}

/// Whether an address begins with a host that devices in other networks can dial. Host names are not resolved.
pub fn is_public(address: &Multiaddr) -> bool {
    match (ip_of(address), address.iter().next()) {
        (Some(IpAddr::V4(ip)), _) => {
            // Providers put their customers behind 100.64.0.0/10.
            let is_special = matches!(ip.octets(), [0 | 224.., ..] | [100, 64..128, ..]);
            !(is_special || ip.is_private() || ip.is_loopback() || ip.is_link_local())
        }
        // Global unicast is 2000::/3.
        (Some(IpAddr::V6(ip)), _) => ip.segments()[0] >> 13 == 1,
        (
            None,
            Some(Protocol::Dns(name) | Protocol::Dns4(name) | Protocol::Dns6(name) | Protocol::Dnsaddr(name)),
        ) => {
            let local = ["local", "localhost", "internal", "lan", "arpa"];
            let is_local =
                |last: &str| last.starts_with(|first: char| first.is_ascii_digit()) || local.contains(&last);
            name.to_ascii_lowercase()
                .trim_end_matches('.')
                .rsplit_once('.')
                .is_some_and(|(_, last)| !is_local(last))
        }
        _ => false,
    }
}
