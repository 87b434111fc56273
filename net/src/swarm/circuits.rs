//! Relay reservations (libp2p's circuit relay, version 2).
//!
//! A node that cannot be dialled, such as a page or a laptop behind a router, asks relays for a *reservation*. Its address
//! is then the relay's address followed by `/p2p-circuit`.

use std::collections::BTreeMap;
use std::time::Duration;

use libp2p::core::transport::ListenerId;
use libp2p::multiaddr::Protocol;
use libp2p::{Multiaddr, PeerId};

use super::connections::without_peer;
use crate::host::Instant;

/// Maximum number of reservations at relays that the user has not named.
const MOST: usize = 4;
/// The pause before a relay is asked again, after it has refused or ended a reservation.
const PAUSE: Duration = Duration::from_secs(5);

/// A connected peer that gives reservations.
struct Offer {
    /// The address to listen on.
    circuit: Multiaddr,
    is_named: bool,
    listener: Option<ListenerId>,
    next: Instant,
}

/// The relays that this node may use, and its reservations there.
#[derive(Default)]
pub(super) struct Circuits(BTreeMap<PeerId, Offer>);

impl Circuits {
    /// Adds a relay that answers at this address.
    pub(super) fn offer(&mut self, relay: PeerId, address: &Multiaddr, is_named: bool) {
        if self.0.get(&relay).is_none_or(|offer| offer.listener.is_none()) {
            let circuit = without_peer(address).with(Protocol::P2p(relay)).with(Protocol::P2pCircuit);
            self.0.insert(relay, Offer { circuit, is_named, listener: None, next: Instant::now() });
        }
    }

    /// Requests the reservations that are due. `listen` starts one.
    pub(super) fn ask(
        &mut self,
        is_connected: impl Fn(&PeerId) -> bool,
        mut listen: impl FnMut(Multiaddr) -> Option<ListenerId>,
    ) {
        self.0.retain(|relay, offer| offer.listener.is_some() || is_connected(relay));
        let mut held = self.0.values().filter(|offer| offer.listener.is_some() && !offer.is_named).count();
        let now = Instant::now();
        for offer in self.0.values_mut().filter(|offer| offer.listener.is_none() && offer.next <= now) {
            if offer.is_named || held < MOST {
                (offer.listener, offer.next) = (listen(offer.circuit.clone()), now + PAUSE);
                held += usize::from(!offer.is_named);
            }
        }
    }

    /// Returns the address that a reservation was requested with.
    pub(super) fn of(&self, listener: ListenerId) -> Option<&Multiaddr> {
        self.0.values().find(|offer| offer.listener == Some(listener)).map(|offer| &offer.circuit)
    }

    /// Records that a listener has closed, and returns its address if it was a reservation.
    pub(super) fn ended(&mut self, listener: ListenerId) -> Option<Multiaddr> {
        let offer = self.0.values_mut().find(|offer| offer.listener == Some(listener))?;
        offer.listener = None;
        Some(offer.circuit.clone())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the reservations that are requested now.
    fn ask(circuits: &mut Circuits, gone: Option<PeerId>) -> Vec<(ListenerId, Multiaddr)> {
        let mut asked = Vec::new();
        let listen = |circuit| {
            asked.push((ListenerId::next(), circuit));
            asked.last().map(|(listener, _)| *listener)
        };
        circuits.ask(|relay| Some(*relay) != gone, listen);
        asked
    }

    #[tokio::test(start_paused = true)]
    async fn one_reservation_at_each_relay_and_another_after_it_ends() {
        let address: Multiaddr = "/ip4/127.0.0.1/tcp/1/ws".parse().expect("an address");
        let (relay, mut circuits) = (PeerId::random(), Circuits::default());
        circuits.offer(relay, &address, false);
        let (listener, circuit) = ask(&mut circuits, None).remove(0);
        assert_eq!(circuit.to_string(), format!("{address}/p2p/{relay}/p2p-circuit"));
        circuits.offer(relay, &address, false);
        assert_eq!((circuits.ended(ListenerId::next()), ask(&mut circuits, None)), (None, Vec::new()));
        assert_eq!((circuits.ended(listener), ask(&mut circuits, None)), (Some(circuit), Vec::new()));
        tokio::time::advance(PAUSE).await;
        let (listener, _) = ask(&mut circuits, None).remove(0);
        circuits.ended(listener);
        tokio::time::advance(PAUSE).await;
        assert!(ask(&mut circuits, Some(relay)).is_empty() && circuits.0.is_empty());
    }

    #[tokio::test(start_paused = true)]
    async fn only_relays_that_the_user_has_not_named_are_limited() {
        let (address, mut circuits) = ("/memory/1".parse().expect("an address"), Circuits::default());
        for is_named in [true, false, true] {
            (0..=MOST).for_each(|_| circuits.offer(PeerId::random(), &address, is_named));
            assert_eq!(ask(&mut circuits, None).len(), MOST + usize::from(is_named));
            tokio::time::advance(PAUSE).await;
            assert_eq!(ask(&mut circuits, None), []);
        }
    }
}
