//! Chooses the relays of a native node: those that the user has named, and public ones if the node is behind a router.
//!
//! Every `rejoin serve` offers to relay. One in the local network is of no use to devices in other networks.

use libp2p::{Multiaddr, PeerId, identify, relay};
use tokio::sync::watch;
use tracing::warn;

use super::circuits::Circuits;
use super::dialer::Dialer;
use crate::network::Settings;
use crate::network::address::{ip_of, is_public, peer_of, relay_of};

/// How many of the used relays are remembered.
const REMEMBERED: usize = 64;

pub(super) struct Relays {
    named: Vec<Multiaddr>,
    wants_public: bool,
    /// The relays that have given a reservation or carried a connection, newest first.
    used: watch::Sender<Vec<PeerId>>,
}

/// A peer that has listed its protocols.
pub(super) struct Identified<'a> {
    pub(super) peer: PeerId,
    pub(super) info: &'a identify::Info,
    /// Its address, if this node has dialled it there. Other devices cannot dial a punched or an inbound connection's address.
    pub(super) dialled: Option<Multiaddr>,
    /// Whether it sees this node at an IP address that this node does not have.
    pub(super) sees_router: bool,
}

impl Relays {
    pub(super) fn new(settings: &Settings) -> Self {
        Self {
            named: settings.relays.clone(),
            wants_public: settings.through_public,
            used: Default::default(),
        }
    }

    pub(super) fn used(&self) -> watch::Receiver<Vec<PeerId>> {
        self.used.subscribe()
    }

    /// Adds a peer to `circuits` if it is a useful relay.
    pub(super) fn consider(&self, it: Identified<'_>, dialer: &Dialer, circuits: &mut Circuits) {
        let offers = it.info.protocols.contains(&relay::HOP_PROTOCOL_NAME);
        let named = self.named.iter().find(|address| dialer.peer_at(address) == Some(it.peer));
        match (named, it.dialled) {
            (Some(address), _) if offers => circuits.offer(it.peer, address, true),
            (Some(address), _) => warn!(%address, "this node does not relay: start it without --no-relay"),
            (None, Some(address)) if offers && self.wants_public && it.sees_router && is_public(&address) => {
                circuits.offer(it.peer, &address, false);
            }
            (None, _) => {}
        }
    }

    /// Remembers the relay of an address, if it has one.
    pub(super) fn note(&self, address: &Multiaddr) {
        let Some(relay) = relay_of(address).as_ref().and_then(peer_of) else { return };
        self.used.send_modify(|used| {
            used.retain(|other| *other != relay);
            used.insert(0, relay);
            used.truncate(REMEMBERED);
        });
    }
}

/// Whether none of a node's own addresses has the IP address at which a peer sees it.
pub(super) fn is_behind_router<'a>(
    observed: &Multiaddr,
    mut own: impl Iterator<Item = &'a Multiaddr>,
) -> bool {
    !own.any(|address| relay_of(address).is_none() && ip_of(address) == ip_of(observed))
}
