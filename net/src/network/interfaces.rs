//! Ranks the addresses of this machine by how likely another device is to reach them.
//!
//! The system lists them in no useful order. The bridges of containers and virtual machines often come before the real network.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, UdpSocket};

use super::Network;
use super::address::{ip_of, is_relayed};
use crate::Multiaddr;

/// For each IP version: any own address, and one that only a default route leads to. The latter are reserved for documentation.
const ROUTES: [(IpAddr, IpAddr); 2] = [
    (IpAddr::V4(Ipv4Addr::UNSPECIFIED), IpAddr::V4(Ipv4Addr::new(192, 0, 2, 1))),
    (IpAddr::V6(Ipv6Addr::UNSPECIFIED), IpAddr::V6(Ipv6Addr::new(0x2001, 0xdb8, 0, 0, 0, 0, 0, 1))),
];

/// The best comes first.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Rank {
    AnnouncedOrRelayed,
    /// With its position in [`ROUTES`].
    DefaultRoute(usize),
    Other,
    /// A machine usually has the first address in the networks that it has created itself.
    OwnNetwork,
    LinkLocal,
    Loopback,
}

impl Network {
    /// Returns the addresses of this node, first those that other devices are most likely to reach.
    pub fn ranked_addresses(&self) -> Vec<Multiaddr> {
        let (mut all, routed) = (self.watches.listening.borrow().clone(), ROUTES.map(source));
        all.sort_by_cached_key(|address| rank(address, &self.announced, routed));
        all
    }
}

/// Asks the routing table for the source address. Connecting a UDP socket sends nothing.
fn source((any, far): (IpAddr, IpAddr)) -> Option<IpAddr> {
    let socket = UdpSocket::bind((any, 0)).ok()?;
    socket.connect((far, 9)).ok()?;
    Some(socket.local_addr().ok()?.ip())
}

fn rank(address: &Multiaddr, announced: &[Multiaddr], routed: [Option<IpAddr>; 2]) -> Rank {
    let Some(ip) = ip_of(address).filter(|_| !is_relayed(address) && !announced.contains(address)) else {
        return Rank::AnnouncedOrRelayed;
    };
    match (ip, routed.iter().position(|source| *source == Some(ip))) {
        _ if ip.is_loopback() => Rank::Loopback,
        (IpAddr::V4(ip), _) if ip.is_link_local() => Rank::LinkLocal,
        (IpAddr::V6(ip), _) if ip.is_unicast_link_local() => Rank::LinkLocal,
        (_, Some(route)) => Rank::DefaultRoute(route),
        (IpAddr::V4(ip), None) if ip.is_private() && ip.octets()[3] == 1 => Rank::OwnNetwork,
        (_, None) => Rank::Other,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn announced_addresses_come_first_and_those_of_default_routes_next() {
        let best =
            ["10.8.0.1", "192.168.1.1", "2001:db8::7", "100.64.0.7", "172.17.0.1", "fe80::7", "127.0.0.1"]
                .map(|ip| Multiaddr::from(ip.parse::<IpAddr>().expect("an address")));
        let ranks = best.iter().map(|address| rank(address, &best[..1], [ip_of(&best[1]), ip_of(&best[2])]));
        assert!(ranks.is_sorted_by(|a, b| a < b));
    }
}
