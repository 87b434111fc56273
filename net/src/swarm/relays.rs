//! Chooses the relays of a native node: those that the user has named, and public ones if the node is behind a router.
//!
//! Every `rejoin serve` offers to relay. One in the local network is of no use to devices in other networks.

use std::collections::{BTreeMap, HashMap};
use std::io;
use std::time::Duration;

use libp2p::core::transport::ListenerId;
use libp2p::relay::outbound::hop::{ProtocolViolation, ReserveError};
use libp2p::{Multiaddr, PeerId, identify, relay};
use tokio::sync::watch;
use tracing::warn;

use super::circuits::Circuits;
use super::dial::causes;
use super::dialer::Dialer;
use crate::host::Instant;
use crate::network::Settings;
use crate::network::address::{ip_of, is_public, peer_of, relay_of};

/// How many of the used relays are remembered.
const REMEMBERED: usize = 64;
/// A relay keeps a reservation for 24 hours, and libp2p renews it after 18. But it computes that time with this device's wall
/// clock, which may be days behind. So a reservation of this age is replaced.
const OVERDUE: Duration = Duration::from_secs(20 * 60 * 60);

pub(super) struct Relays {
    named: Vec<Multiaddr>,
    wants_public: bool,
    /// The relays that have given a reservation or carried a connection, newest first.
    used: watch::Sender<Vec<PeerId>>,
    /// When each reservation was last granted.
    granted: HashMap<ListenerId, Instant>,
    /// Why named relays give no reservation.
    refusals: watch::Sender<BTreeMap<Multiaddr, &'static str>>,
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
            granted: HashMap::new(),
            refusals: Default::default(),
        }
    }

    pub(super) fn used(&self) -> watch::Receiver<Vec<PeerId>> {
        self.used.subscribe()
    }

    pub(super) fn refusals(&self) -> watch::Receiver<BTreeMap<Multiaddr, &'static str>> {
        self.refusals.subscribe()
    }

    fn named(&self, relay: Option<PeerId>, dialer: &Dialer) -> Option<&Multiaddr> {
        self.named.iter().find(|address| dialer.peer_at(address) == relay)
    }

    /// Adds a peer to `circuits` if it is a useful relay.
    pub(super) fn consider(&self, it: Identified<'_>, dialer: &Dialer, circuits: &mut Circuits) {
        let offers = it.info.protocols.contains(&relay::HOP_PROTOCOL_NAME);
        match (self.named(Some(it.peer), dialer), it.dialled) {
            (Some(address), _) if offers => circuits.offer(it.peer, address, true),
            (Some(address), _) => self.refuse(address, "it does not relay: start it without --no-relay"),
            (None, Some(address)) if offers && self.wants_public && it.sees_router && is_public(&address) => {
                circuits.offer(it.peer, &address, false);
            }
            (None, _) => {}
        }
    }

    pub(super) fn on_granted(&mut self, listener: ListenerId, circuit: &Multiaddr, dialer: &Dialer) {
        self.note(circuit);
        self.granted.insert(listener, Instant::now());
        if let Some(address) = self.named(relay_in(circuit), dialer) {
            self.refusals.send_if_modified(|all| all.remove(address).is_some());
        }
    }

    pub(super) fn on_ended(
        &mut self,
        listener: ListenerId,
        circuit: &Multiaddr,
        reason: &io::Result<()>,
        dialer: &Dialer,
    ) {
        self.granted.remove(&listener);
        let why = reason.as_ref().err().and_then(refusal);
        if let Some((address, why)) = self.named(relay_in(circuit), dialer).zip(why) {
            self.refuse(address, why);
        }
    }

    /// Warns once for each reason, because the relay is asked every few seconds.
    fn refuse(&self, address: &Multiaddr, why: &'static str) {
        if self.refusals.send_if_modified(|all| all.insert(address.clone(), why) != Some(why)) {
            warn!(%address, "no reservation at this relay, because {why}");
        }
    }

    /// Returns the reservations to end. [`Circuits`] then requests new ones.
    pub(super) fn take_overdue(&mut self) -> impl Iterator<Item = ListenerId> {
        self.granted.extract_if(|_, at| at.elapsed() >= OVERDUE).map(|(listener, _)| listener)
    }

    /// Remembers the relay of an address, if it has one.
    pub(super) fn note(&self, address: &Multiaddr) {
        let Some(relay) = relay_in(address) else { return };
        self.used.send_modify(|used| {
            used.retain(|other| *other != relay);
            used.insert(0, relay);
            used.truncate(REMEMBERED);
        });
    }
}

fn relay_in(address: &Multiaddr) -> Option<PeerId> {
    peer_of(&relay_of(address)?)
}

/// Why a reservation failed, and what to do. `None` if only the connection broke.
fn refusal(error: &io::Error) -> Option<&'static str> {
    match causes(error).find_map(|cause| cause.downcast_ref())? {
        ReserveError::Io(_) => None,
        ReserveError::Protocol(ProtocolViolation::InvalidReservationExpiration) => {
            Some("its clock is far behind the clock of this device: set the wrong one")
        }
        _ => Some("it refuses this device: check its limits, or name another relay"),
    }
}

/// Whether none of a node's own addresses has the IP address at which a peer sees it.
pub(super) fn is_behind_router<'a>(
    observed: &Multiaddr,
    mut own: impl Iterator<Item = &'a Multiaddr>,
) -> bool {
    !own.any(|address| relay_of(address).is_none() && ip_of(address) == ip_of(observed))
}

#[cfg(test)]
mod tests {
    use libp2p::multiaddr::Protocol;

    use super::*;

    /// Relays with one named relay, and the address of a reservation there.
    fn with_named() -> (Relays, Multiaddr) {
        let relay = Multiaddr::from(Protocol::Memory(1)).with(Protocol::P2p(PeerId::random()));
        let settings = Settings { relays: vec![relay.clone()], ..Settings::quiet() };
        (Relays::new(&settings), relay.with(Protocol::P2pCircuit))
    }

    /// Regression: a device started with a clock that was days behind. After a day, its relay silently dropped the reservation.
    #[tokio::test(start_paused = true)]
    async fn a_reservation_that_was_not_renewed_is_replaced_before_the_relay_drops_it() {
        let ((mut relays, circuit), dialer) = (with_named(), Dialer::default());
        let [late, renewed, ended] = [(); 3].map(|()| ListenerId::next());
        [late, renewed, ended].iter().for_each(|listener| relays.on_granted(*listener, &circuit, &dialer));
        tokio::time::advance(Duration::from_secs(18 * 3600)).await;
        assert_eq!(relays.take_overdue().count(), 0);
        relays.on_granted(renewed, &circuit, &dialer);
        relays.on_ended(ended, &circuit, &Ok(()), &dialer);
        tokio::time::advance(Duration::from_secs(5 * 3600)).await;
        assert_eq!(relays.take_overdue().collect::<Vec<_>>(), [late]);
    }

    /// Regression: a device whose clock was two days fast got no reservation, and nothing said so.
    #[tokio::test]
    async fn a_refusal_is_reported_until_a_reservation_is_granted() {
        let ((mut relays, circuit), dialer) = (with_named(), Dialer::default());
        let refusals = relays.refusals();
        let failed = |error| Err(io::Error::other(relay::client::transport::Error::Reservation(error)));
        let broken = ReserveError::Io(io::ErrorKind::BrokenPipe.into());
        relays.on_ended(ListenerId::next(), &circuit, &failed(broken), &dialer);
        assert!(refusals.borrow().is_empty());
        let expired = ProtocolViolation::InvalidReservationExpiration.into();
        relays.on_ended(ListenerId::next(), &circuit, &failed(expired), &dialer);
        assert!(refusals.borrow().values().any(|why| why.contains("clock")));
        relays.on_granted(ListenerId::next(), &circuit, &dialer);
        assert!(refusals.borrow().is_empty());
    }
}
