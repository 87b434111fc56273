//! The addresses to stay connected to: configured, taken from tickets, or discovered on the local network.
//!
//! Each is dialled until it answers, with exponential backoff and full jitter. It is redialled when the connection is
//! lost. If more addresses are configured than are dialled at a time, they take turns.

#[cfg(not(target_family = "wasm"))]
mod found;

use std::time::Duration;

use libp2p::swarm::{ConnectionId, DialError};
use libp2p::{Multiaddr, PeerId};
use rejoin_core::resilience::Backoff;
use tracing::warn;

use crate::host::Instant;
use crate::keys::draw;
use crate::network::Kept;
use crate::network::address::{Transport, is_relayed, peer_of};

/// Pauses between dials.
const PAUSES: Backoff = Backoff::new(Duration::from_millis(250), LONGEST_PAUSE);
const LONGEST_PAUSE: Duration = Duration::from_secs(5);
/// A shorter connection counts as a failed dial, because a full peer disconnects at once.
const STEADY: Duration = Duration::from_secs(10);
/// The pause after an address led to this node itself. In another network, it may belong to a peer.
const SELF_PAUSE: Duration = Duration::from_secs(60);
/// A silent QUIC address costs about 11 kB a dial, and a TCP address under 1 kB. If a host has both, QUIC gets an extra pause
/// after this many failures. It grows with each further one.
const QUIC_TRIES: u32 = 12;
const LONGEST_QUIC_PAUSE: Duration = Duration::from_secs(600);
/// Maximum numbers of configured addresses: those that are dialled, and those that wait for a turn.
const DIALLED: usize = 256;
const WAITING: usize = 4096;
/// The failed dials after which an address gives its turn away. Their pauses limit the rate of dials.
const TURN: u32 = 4;

struct Target {
    address: Multiaddr,
    /// Whether the address was only discovered, and not also configured.
    found: bool,
    /// Whether the local network announces it now.
    is_announced: bool,
    /// Since when a discovered address has waited for its turn.
    spare_since: Option<Instant>,
    /// The peer at this address, known from the address or from an earlier connection.
    peer: Option<PeerId>,
    dialling: Option<ConnectionId>,
    /// When the dialled connection was established.
    up: Option<Instant>,
    failures: u32,
    /// Why the last dial failed.
    error: Option<String>,
    next: Instant,
}

#[derive(Default)]
pub(super) struct Dialer {
    targets: Vec<Target>,
    /// The configured addresses that are not among the targets. The last one has the next turn.
    waiting: Vec<Multiaddr>,
    /// When spare targets get their next turns.
    next_round: Option<Instant>,
}

impl Dialer {
    /// Adds a configured address, to be dialled at once or at the next turn.
    pub(super) fn keep(&mut self, address: Multiaddr) {
        let has_room = self.targets.iter().filter(|target| !target.found).count() < DIALLED;
        match self.targets.iter_mut().find(|target| target.address == address) {
            Some(target) if has_room || !target.found => (target.found, target.spare_since) = (false, None),
            None if has_room => self.targets.push(Target::new(address, Duration::ZERO, false)),
            _ => {
                self.waiting.retain(|other| *other != address);
                if self.waiting.len() == WAITING {
                    let oldest = self.waiting.remove(0);
                    warn!(address = %oldest, "too many addresses: this one is no longer dialled");
                }
                self.waiting.push(address);
            }
        }
    }

    /// Removes a configured address, unless it was also discovered. A waiting one gets its place.
    pub(super) fn release(&mut self, address: &Multiaddr) {
        self.waiting.retain(|other| other != address);
        self.targets.retain_mut(|target| {
            target.found |= target.address == *address;
            !target.found || target.is_announced
        });
        if let Some(next) = self.waiting.pop() {
            self.keep(next);
        }
    }

    /// Replaces configured addresses with waiting ones: those that keep failing, and further ones of a connected peer.
    pub(super) fn take_turns(&mut self, is_connected: impl Fn(&PeerId) -> bool) {
        let mut connected = Vec::new();
        for at in 0..self.targets.len() {
            if self.waiting.is_empty() {
                return;
            }
            let target = &self.targets[at];
            let is_done = match target.peer.filter(&is_connected) {
                // An address without a peer id would be dialled again to find out who answers.
                Some(peer) if connected.contains(&peer) => peer_of(&target.address).is_some(),
                Some(peer) => {
                    connected.push(peer);
                    false
                }
                None => target.failures >= TURN,
            };
            if is_done && !target.found && target.dialling.is_none() {
                let is_needed = |address: &Multiaddr| peer_of(address).filter(&is_connected).is_none();
                let Some(next) = self.waiting.iter().rposition(is_needed) else { return };
                let next = Target::new(self.waiting.remove(next), Duration::ZERO, false);
                self.waiting.insert(0, std::mem::replace(&mut self.targets[at], next).address);
            }
        }
    }

    /// Returns the peer that has answered at a kept address, or that the address names.
    #[cfg(not(target_family = "wasm"))]
    pub(super) fn peer_at(&self, address: &Multiaddr) -> Option<PeerId> {
        let target = self.targets.iter().find(|target| target.address == *address);
        target.map_or_else(|| peer_of(address), |target| target.peer)
    }

    /// Returns the state of the configured addresses.
    pub(super) fn kept(&self, is_connected: impl Fn(&PeerId) -> bool) -> Vec<Kept> {
        let kept = self.targets.iter().filter(|target| !target.found).map(|target| {
            let connected = target.is_up(&is_connected);
            // Earlier failures do not matter once the peer is connected.
            let failures = if connected { 0 } else { target.failures };
            let error = target.error.clone().filter(|_| !connected);
            Kept { address: target.address.clone(), connected, failures, error }
        });
        kept.collect()
    }

    /// Resets the backoff, so that all disconnected targets are dialled at once.
    pub(super) fn hurry(&mut self) {
        for target in &mut self.targets {
            (target.failures, target.next) = (0, Instant::now());
        }
    }

    /// When the next dial or round of turns is due.
    pub(super) fn due(&self, is_connected: impl Fn(&PeerId) -> bool) -> Option<Instant> {
        let dials = self.targets.iter().filter(|target| target.wants_dial(&is_connected));
        dials.map(|target| target.next).chain(self.next_round).min()
    }

    /// The addresses to dial now, each to be followed by [`Self::on_dialling`] or [`Self::on_refused`].
    pub(super) fn take_due(&self, is_connected: impl Fn(&PeerId) -> bool) -> Vec<Multiaddr> {
        let now = Instant::now();
        let due = self.targets.iter().filter(|target| target.wants_dial(&is_connected) && target.next <= now);
        due.map(|target| target.address.clone()).collect()
    }

    pub(super) fn on_dialling(&mut self, address: &Multiaddr, connection: ConnectionId) {
        if let Some(target) = self.targets.iter_mut().find(|target| target.address == *address) {
            target.dialling = Some(connection);
        }
    }

    pub(super) fn on_connected(&mut self, connection: ConnectionId, peer: PeerId) {
        for target in self.targets.iter_mut().filter(|target| target.dialling == Some(connection)) {
            target.dialling = None;
            target.peer = Some(peer);
            target.up = Some(Instant::now());
            target.error = None;
        }
    }

    /// Records a failed dial. `words` is the error for users.
    pub(super) fn on_failure(&mut self, connection: ConnectionId, error: &DialError, words: &str) {
        let Some(at) = self.targets.iter().position(|target| target.dialling == Some(connection)) else {
            return;
        };
        let extra = self.extra_pause(&self.targets[at]);
        let target = &mut self.targets[at];
        target.failed();
        target.next += extra;
        target.error = Some(words.to_owned());
        if matches!(error, DialError::LocalPeerId { .. }) {
            target.next = Instant::now() + SELF_PAUSE;
        }
    }

    /// See [`QUIC_TRIES`].
    fn extra_pause(&self, target: &Target) -> Duration {
        let is_direct =
            |it: &Target, by| !it.found && Transport::of(&it.address) == by && !is_relayed(&it.address);
        let is_cheaper = |other: &Target| {
            other.address.iter().next() == target.address.iter().next()
                && is_direct(other, Transport::Tcp)
                && peer_of(&other.address) == peer_of(&target.address)
        };
        if cfg!(target_family = "wasm")
            || !is_direct(target, Transport::Quic)
            || !self.targets.iter().any(is_cheaper)
        {
            return Duration::ZERO;
        }
        LONGEST_PAUSE.saturating_mul(target.failures.saturating_sub(QUIC_TRIES)).min(LONGEST_QUIC_PAUSE)
    }

    /// Records a dial that could not start.
    pub(super) fn on_refused(&mut self, address: &Multiaddr, error: &DialError, words: &str) {
        for target in self.targets.iter_mut().filter(|target| target.address == *address) {
            target.failed();
            target.error = Some(words.to_owned());
            // libp2p never dials an address that this node listens on.
            if matches!(error, DialError::NoAddresses) {
                target.next = Instant::now() + SELF_PAUSE;
            }
        }
    }

    /// Records that the peer is full and has requested a pause.
    pub(super) fn on_full(&mut self, peer: &PeerId, words: &str, pause: Duration) {
        let next = Instant::now() + pause + Backoff::new(pause / 2, pause / 2).pause(0, draw());
        for target in self.targets.iter_mut().filter(|target| target.peer == Some(*peer)) {
            (target.failures, target.error, target.next) =
                (target.failures.max(1), Some(words.to_owned()), next);
        }
    }

    /// Records that the last connection to a peer has closed.
    pub(super) fn on_lost(&mut self, peer: &PeerId) {
        for target in self.targets.iter_mut().filter(|target| target.peer == Some(*peer)) {
            match target.up.take() {
                Some(up) if up.elapsed() < STEADY => target.failed(),
                _ => {
                    target.failures = 0;
                    target.next = Instant::now() + PAUSES.pause(0, draw());
                }
            }
        }
    }
}

impl Target {
    fn new(address: Multiaddr, wait: Duration, found: bool) -> Self {
        let (peer, next) = (peer_of(&address), Instant::now() + wait);
        Self {
            address,
            found,
            is_announced: found,
            spare_since: None,
            peer,
            dialling: None,
            up: None,
            failures: 0,
            error: None,
            next,
        }
    }

    fn wants_dial(&self, is_connected: impl Fn(&PeerId) -> bool) -> bool {
        self.dialling.is_none() && !self.is_spare() && !self.is_up(is_connected)
    }

    const fn is_spare(&self) -> bool {
        self.spare_since.is_some()
    }

    fn is_up(&self, is_connected: impl Fn(&PeerId) -> bool) -> bool {
        self.peer.as_ref().is_some_and(is_connected)
    }

    fn failed(&mut self) {
        self.dialling = None;
        self.failures = self.failures.saturating_add(1);
        self.next = Instant::now() + PAUSES.pause(self.failures, draw());
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use libp2p::multiaddr::Protocol;

    use super::found::{EACH, FOUND};
    use super::*;

    fn address(port: usize) -> Multiaddr {
        format!("/ip4/127.0.0.1/tcp/{port}").parse().expect("an address")
    }

    fn connection(number: usize) -> ConnectionId {
        ConnectionId::new_unchecked(number)
    }

    /// Returns `each` addresses for each of `peers` peers.
    pub(super) fn announced(peers: usize, each: usize) -> Vec<Multiaddr> {
        let of = |first: usize| {
            let peer = PeerId::random();
            (first..first + each).map(move |port| address(port).with(Protocol::P2p(peer)))
        };
        (0..peers).flat_map(|peer| of(peer * each)).collect()
    }

    #[tokio::test]
    async fn configured_addresses_outlive_discovered_ones() {
        let mut dialer = Dialer::default();
        let all = announced(2 * FOUND, 2 * EACH);
        all.iter().for_each(|address| dialer.find(address.clone(), Duration::ZERO, |_| false));
        assert_eq!(dialer.take_due(|_| false).len(), FOUND * EACH);
        dialer.keep(all[0].clone());
        dialer.keep(address(60_000));
        assert_eq!(dialer.take_due(|_| false).len(), FOUND * EACH + 1, "the first was found before");
        all.iter().for_each(|address| dialer.lose(address));
        assert_eq!(dialer.take_due(|_| false), [all[0].clone(), address(60_000)]);
    }

    #[tokio::test]
    async fn a_released_address_stays_while_it_is_announced() {
        let (mut dialer, all) = (Dialer::default(), announced(3, 1));
        all.iter().for_each(|address| dialer.keep(address.clone()));
        all[1..].iter().for_each(|address| dialer.find(address.clone(), Duration::ZERO, |_| false));
        dialer.lose(&all[2]);
        all.iter().for_each(|address| dialer.release(address));
        assert_eq!((dialer.take_due(|_| false), dialer.kept(|_| false)), (vec![all[1].clone()], Vec::new()));
        dialer.lose(&all[1]);
        assert!(dialer.targets.is_empty());
    }

    /// Regression: the addresses of a new ticket were never dialled once a node had 256 others.
    #[tokio::test]
    async fn all_configured_addresses_get_a_turn_and_the_newest_is_first() {
        let (mut dialer, all) = (Dialer::default(), announced(DIALLED + 2, 1));
        all.iter().chain(&all).for_each(|address| dialer.keep(address.clone()));
        let mut replacement = |address: &Multiaddr| {
            for _ in 0..TURN {
                dialer.take_turns(|_| false);
                assert_eq!(dialer.targets[0].address, *address, "its turn is not over");
                dialer.on_refused(address, &DialError::Aborted, "refused");
            }
            dialer.take_turns(|_| false);
            assert_eq!((dialer.targets.len(), dialer.waiting.len()), (DIALLED, 2));
            dialer.targets[0].address.clone()
        };
        assert_eq!(replacement(&all[0]), all[DIALLED + 1]);
        assert_eq!(replacement(&all[DIALLED + 1]), all[DIALLED]);
        assert_eq!(replacement(&all[DIALLED]), all[0]);
        (0..=WAITING).for_each(|port| dialer.keep(address(port)));
        assert_eq!((dialer.waiting.len(), &dialer.waiting[0]), (WAITING, &address(1)));
    }

    #[tokio::test]
    async fn a_connected_peer_needs_only_one_of_its_addresses() {
        let (mut dialer, all) = (Dialer::default(), announced(DIALLED / 8 + 1, 8));
        all.iter().for_each(|address| dialer.keep(address.clone()));
        let is_connected = |peer: &PeerId| Some(*peer) != peer_of(&all[DIALLED]);
        dialer.take_turns(is_connected);
        assert_eq!(dialer.take_due(is_connected).len(), 8, "all addresses of the last peer");
        let peers: BTreeSet<_> = dialer.targets.iter().map(|target| target.peer).collect();
        assert_eq!(peers.len(), DIALLED / 8 + 1);
    }

    /// Regression: with more than 21 nodes of three addresses each on a network, some never found each other.
    #[tokio::test]
    async fn a_newly_discovered_peer_replaces_one_that_does_not_answer() {
        let (mut dialer, all) = (Dialer::default(), announced(FOUND + 2, EACH));
        let (first, late) = all.split_at(FOUND * EACH);
        first.iter().for_each(|address| dialer.find(address.clone(), Duration::ZERO, |_| false));
        assert_eq!(dialer.targets.len(), FOUND * EACH, "all of 64 nodes");
        let is_gone = |peer: &PeerId| peer_of(&first[0]) == Some(*peer);
        dialer.on_refused(&first[0], &DialError::Aborted, "refused");
        dialer.on_refused(&first[EACH], &DialError::Aborted, "refused");
        dialer.on_refused(&first[EACH], &DialError::Aborted, "refused");
        late.iter().for_each(|address| dialer.find(address.clone(), Duration::ZERO, |peer| !is_gone(peer)));
        let kept: Vec<_> =
            dialer.targets.iter().filter(|it| !it.is_spare()).map(|target| target.address.clone()).collect();
        assert_eq!(kept, [&first[EACH..], &late[..EACH]].concat(), "connected peers stay");
    }

    /// Regression: a relayed address was attributed to the relay. A node that was connected to the relay never dialled
    /// the peer behind it.
    #[tokio::test]
    async fn an_address_through_a_relay_is_that_of_the_peer_behind_it() {
        let (relay, peer, mut dialer) = (PeerId::random(), PeerId::random(), Dialer::default());
        let through = address(1).with(Protocol::P2p(relay)).with(Protocol::P2pCircuit);
        assert_eq!(peer_of(&through), None);
        let through = through.with(Protocol::P2p(peer));
        dialer.keep(through.clone());
        assert_eq!(dialer.take_due(|other| *other == relay), [through]);
        assert!(dialer.due(|other| *other == peer).is_none());
    }

    #[tokio::test]
    async fn a_failed_dial_is_retried_after_a_pause() {
        let mut dialer = Dialer::default();
        dialer.keep(address(1));
        dialer.on_dialling(&address(1), connection(1));
        assert!(dialer.due(|_| false).is_none());
        dialer.on_failure(connection(2), &DialError::Aborted, "refused");
        assert!(dialer.due(|_| false).is_none(), "that was another one");
        dialer.on_failure(connection(1), &DialError::Aborted, "refused");
        assert!(dialer.due(|_| false).is_some());
        let failed =
            Kept { address: address(1), connected: false, failures: 1, error: Some("refused".into()) };
        assert_eq!(dialer.kept(|_| false), [failed]);
        dialer.on_dialling(&address(1), connection(3));
        dialer.on_failure(connection(3), &DialError::LocalPeerId { address: address(1) }, "refused");
        let pause = dialer.due(|_| false).expect("it is tried again") - Instant::now();
        assert!(pause > LONGEST_PAUSE, "this node does not dial itself all the time");
    }

    /// Regression: a ticket from another network cost 80 MB a day, almost all of it for its silent QUIC address.
    #[tokio::test(start_paused = true)]
    async fn a_silent_quic_address_is_dialled_rarely_if_tcp_can_find_its_host() {
        let quic = |ip| format!("/ip4/{ip}/udp/2/quic-v1").parse().expect("an address");
        let (all, mut dialer) = ([quic("127.0.0.1"), address(1), quic("127.0.0.2")], Dialer::default());
        all.iter().for_each(|address| dialer.keep(address.clone()));
        let mut pause_after = |at: usize, failures| {
            for _ in 0..failures {
                dialer.on_dialling(&all[at], connection(1));
                dialer.on_failure(connection(1), &DialError::Aborted, "silent");
            }
            dialer.targets[at].next - Instant::now()
        };
        assert!(pause_after(0, QUIC_TRIES) <= LONGEST_PAUSE);
        assert!((LONGEST_QUIC_PAUSE..=LONGEST_QUIC_PAUSE + LONGEST_PAUSE).contains(&pause_after(0, 200)));
        assert!(pause_after(1, 200) <= LONGEST_PAUSE);
        assert!(pause_after(2, 200) <= LONGEST_PAUSE, "it is the only address of its host");
    }

    #[tokio::test]
    async fn a_peer_that_disconnects_at_once_is_dialled_with_backoff() {
        let (peer, mut dialer) = (PeerId::random(), Dialer::default());
        dialer.keep(address(1));
        for round in 0..10 {
            dialer.on_dialling(&address(1), connection(round));
            dialer.on_connected(connection(round), peer);
            assert!(dialer.due(|_| true).is_none(), "connected");
            let up = Kept { address: address(1), connected: true, failures: 0, error: None };
            assert_eq!(dialer.kept(|_| true), [up]);
            dialer.on_lost(&peer);
        }
        assert_eq!(dialer.targets[0].failures, 10);
    }

    #[tokio::test(start_paused = true)]
    async fn a_full_peer_gets_its_pause_and_a_steady_connection_resets_the_backoff() {
        let (peer, pause, mut dialer) = (PeerId::random(), Duration::from_secs(40), Dialer::default());
        let connect = |dialer: &mut Dialer| {
            dialer.on_dialling(&address(1), connection(1));
            dialer.on_connected(connection(1), peer);
        };
        dialer.keep(address(1));
        connect(&mut dialer);
        dialer.on_full(&peer, "full", pause);
        let full = Kept { address: address(1), connected: false, failures: 1, error: Some("full".into()) };
        assert_eq!((dialer.kept(|_| false), dialer.take_due(|_| false)), (vec![full], Vec::new()));
        assert!((pause..=pause * 3 / 2).contains(&(dialer.targets[0].next - Instant::now())));
        connect(&mut dialer);
        tokio::time::advance(STEADY).await;
        dialer.on_lost(&peer);
        assert_eq!(dialer.targets[0].failures, 0);
        assert!(dialer.targets[0].next <= Instant::now() + LONGEST_PAUSE);
    }
}
