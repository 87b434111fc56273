//! Decides when to open a stream to each peer. There is one stream per peer. The dialler opens it, and the other side
//! does so after a delay.
//!
//! A peer that does not hold the space closes the stream without a frame. Retries use backoff with jitter, and become
//! rare while the space is idle. A side that opens the space later opens a stream itself, unless it is a large hub.
//!
//! Between two nodes whose spaces sleep, a new stream would wake the space again. So it waits until this side has news.

use std::time::Duration;

use litemap::LiteMap;
use rejoin_core::resilience::Backoff;

use crate::PeerId;
use crate::host::Instant;
use crate::keys::draw;
use crate::network::Connected;

/// Pauses after streams that failed.
const PAUSES: Backoff = Backoff::new(Duration::from_millis(250), Duration::from_secs(30));
/// How long the listening side waits for the dialler to open the stream.
const COURTESY: Duration = Duration::from_millis(1500);
/// The pause before a stream to a node whose spaces sleep, if there is no news or if it does not seem to hold the space.
const REST: Duration = Duration::from_secs(600);
/// Failed streams after which such a node does not seem to hold the space.
const TRIES: u32 = 3;
/// After this many unanswered streams, which take about five minutes, each pause is longer by [`STRANGER_PAUSE`].
const UNANSWERED: u32 = 25;
const STRANGER_PAUSE: Duration = Duration::from_secs(270);

struct Contact {
    /// A stream is open, or being opened.
    busy: bool,
    failures: u32,
    /// The streams that the peer has not answered since the last reason to expect it. `None` once it has answered one.
    unanswered: Option<u32>,
    next: Instant,
    /// See [`Connected::sleeps`].
    sleeps: bool,
    /// The space has changed since it was last in sync with the peer.
    has_news: bool,
}

impl Contact {
    fn is_stranger(&self) -> bool {
        !self.sleeps && self.unanswered >= Some(UNANSWERED)
    }
}

/// The connected peers, and the state of the stream to each.
#[derive(Default)]
pub(super) struct Contacts(LiteMap<PeerId, Contact>);

impl Contacts {
    /// Updates the connected peers. A stream can arrive before its connection is reported, and then counts as open.
    pub(super) fn update(
        &mut self,
        connected: &LiteMap<PeerId, Connected>,
        has_stream: impl Fn(&PeerId) -> bool,
    ) {
        self.0.retain(|peer, _| connected.contains_key(peer));
        for (peer, connection) in connected {
            let sleeps = connection.sleeps;
            let contact = self.0.entry(*peer).or_insert_with(|| {
                let wait = if connection.dialled || sleeps { Duration::ZERO } else { COURTESY };
                Contact {
                    busy: has_stream(peer),
                    failures: 0,
                    unanswered: Some(0),
                    next: Instant::now() + wait,
                    sleeps,
                    has_news: true,
                }
            });
            contact.sleeps = sleeps;
        }
    }

    /// When the next stream is due.
    pub(super) fn due(&self) -> Option<Instant> {
        self.0.values().filter(|contact| !contact.busy).map(|contact| contact.next).min()
    }

    /// Returns the peers to open a stream to now, and marks them as busy.
    pub(super) fn take_due(&mut self) -> Vec<PeerId> {
        let now = Instant::now();
        let due = self.0.iter_mut().filter(|(_, contact)| !contact.busy && contact.next <= now);
        due.map(|(peer, contact)| {
            contact.busy = true;
            *peer
        })
        .collect()
    }

    /// Records that a stream with this peer is open or opening, in either direction.
    pub(super) fn on_open(&mut self, peer: &PeerId) {
        if let Some(contact) = self.0.get_mut(peer) {
            contact.busy = true;
        }
    }

    /// Records that the peer holds the space, so that an ended stream is reopened soon.
    pub(super) fn on_success(&mut self, peer: &PeerId) {
        if let Some(contact) = self.0.get_mut(peer) {
            (contact.failures, contact.has_news) = (0, false);
        }
    }

    /// Whether a node whose spaces sleep may lack changes. It would not ask for them before the next roll call.
    #[cfg(not(target_family = "wasm"))]
    pub(super) fn owes_news(&self) -> bool {
        self.0.values().any(|contact| contact.sleeps && contact.has_news && contact.failures < TRIES)
    }

    /// Records whether the peer has answered a stream that now ends. If it has, another peer may hold the space in its place.
    pub(super) fn note_answer(&mut self, peer: &PeerId, has_answered: bool) {
        if let Some(contact) = self.0.get_mut(peer) {
            contact.unanswered =
                contact.unanswered.filter(|_| !has_answered).map(|count| count.saturating_add(1));
        }
        if has_answered {
            self.expect();
        }
    }

    /// Returns to short pauses for the peers that lack the space.
    pub(super) fn expect(&mut self) {
        for (_, contact) in self.0.iter_mut() {
            if contact.is_stranger() {
                contact.next = contact.next.min(Instant::now() + PAUSES.pause(contact.failures, draw()));
            }
            contact.unanswered = contact.unanswered.map(|_| 0);
        }
    }

    /// The data has changed, which ends a rest.
    pub(super) fn on_change(&mut self) {
        self.expect();
        for (_, contact) in self.0.iter_mut().filter(|(_, contact)| contact.sleeps) {
            contact.has_news = true;
            let pause =
                if contact.failures > 1 { PAUSES.pause(contact.failures, draw()) } else { Duration::ZERO };
            contact.next = contact.next.min(Instant::now() + pause);
        }
    }

    /// Makes this side open the next stream, at once.
    pub(super) fn take_turn(&mut self, peer: &PeerId) {
        if let Some(contact) = self.0.get_mut(peer) {
            contact.next = Instant::now();
        }
    }

    /// Retries the peers that rejected this device, because it has something new to show them.
    pub(super) fn ask_again(&mut self) {
        self.expect();
        for (_, contact) in self.0.iter_mut() {
            (contact.failures, contact.next, contact.has_news) = (0, Instant::now(), true);
        }
    }

    /// The last stream with this peer has ended, or could not be opened.
    pub(super) fn on_end(&mut self, peer: &PeerId) {
        if let Some(contact) = self.0.get_mut(peer) {
            contact.busy = false;
            contact.failures = contact.failures.saturating_add(1);
            let rests = contact.sleeps && (!contact.has_news || contact.failures >= TRIES);
            contact.next = Instant::now() + if rests { REST } else { PAUSES.pause(contact.failures, draw()) };
            if contact.is_stranger() {
                contact.next += STRANGER_PAUSE;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn connected(peers: &[(PeerId, bool)]) -> LiteMap<PeerId, Connected> {
        let address: crate::Multiaddr = "/ip4/127.0.0.1/tcp/1".parse().expect("an address");
        let all = peers.iter().map(|(peer, dialled)| {
            let (address, dialled) = (address.clone(), *dialled);
            (*peer, Connected { address, dialled, we_dialled: dialled, inner: false, sleeps: false })
        });
        all.collect()
    }

    #[tokio::test]
    async fn a_stream_that_came_before_its_connection_is_the_only_one() {
        let peer = PeerId::random();
        let mut contacts = Contacts::default();
        contacts.on_open(&peer);
        contacts.update(&connected(&[(peer, true)]), |_| true);
        assert!(contacts.take_due().is_empty() && contacts.due().is_none());
        contacts.on_end(&peer);
        assert!(contacts.due().is_some(), "it ended: there is one to open");
    }

    #[tokio::test(start_paused = true)]
    async fn only_a_peer_that_never_answered_gets_long_pauses_until_a_holder_goes() {
        let (holder, stranger, mut contacts) = (PeerId::random(), PeerId::random(), Contacts::default());
        contacts.update(&connected(&[(holder, true), (stranger, true)]), |_| false);
        contacts.note_answer(&holder, true);
        for peer in [holder, stranger].repeat(UNANSWERED as usize) {
            contacts.note_answer(&peer, false);
            contacts.on_end(&peer);
        }
        tokio::time::advance(Duration::from_secs(30)).await;
        assert_eq!(contacts.take_due(), [holder]);
        contacts.note_answer(&holder, true);
        tokio::time::advance(Duration::from_secs(30)).await;
        assert_eq!(contacts.take_due(), [stranger]);
    }

    #[tokio::test]
    async fn ask_again_skips_the_backoff() {
        let peer = PeerId::random();
        let mut contacts = Contacts::default();
        contacts.update(&connected(&[(peer, true)]), |_| false);
        for _ in 0..10 {
            contacts.take_due();
            contacts.on_end(&peer);
        }
        assert!(contacts.take_due().is_empty());
        contacts.ask_again();
        assert_eq!(contacts.take_due(), [peer]);
    }

    #[tokio::test]
    async fn the_dialler_opens_first_and_a_reconnect_resets_the_state() {
        let (ours, theirs) = (PeerId::random(), PeerId::random());
        let mut contacts = Contacts::default();
        contacts.update(&connected(&[(ours, true), (theirs, false)]), |_| false);
        assert_eq!(contacts.take_due(), [ours]);
        assert!(contacts.due().is_some(), "the other one in a while");
        contacts.update(&connected(&[(theirs, false)]), |_| false);
        // The peer was busy when it disconnected.
        contacts.update(&connected(&[(ours, true), (theirs, false)]), |_| false);
        assert_eq!(contacts.take_due(), [ours]);
    }
}
