//! The peers of a space: which are connected, and when each was last proven to be in sync.

use std::time::Duration;

use litemap::LiteMap;
use rejoin_core::id::Root;

use crate::clock::wall_ms;
use crate::network::Connected;
use crate::replica::costs::{Delay, DelayReason};
use crate::{Multiaddr, PeerId};

/// Why a peer has [parted](crate::replica::PeerStatus::parted) that has not answered the greeting for a space.
pub const LACKS_SPACE: &str = "the peer closed the stream: does it hold this space?";

/// A comparison that found equal roots.
struct Proof {
    root: Root,
    /// Milliseconds since 1970.
    at: u64,
}

/// Maximum number of disconnected peers to remember. Peer ids are free to create, so the number needs a bound.
const REMEMBERED: usize = 256;

/// The peers seen since the space was opened, up to a limit.
#[derive(Default)]
pub(crate) struct Peers {
    pub(crate) connected: LiteMap<PeerId, Connected>,
    proofs: LiteMap<PeerId, Proof>,
    pub(crate) addresses: LiteMap<PeerId, Multiaddr>,
    /// When each last connected or disconnected, in milliseconds since 1970.
    changed: LiteMap<PeerId, u64>,
    /// Why the last stream with each ended, until one works.
    parted: LiteMap<PeerId, String>,
    /// The rate-limited peers.
    pub(crate) delays: LiteMap<PeerId, Delay>,
}

impl Peers {
    /// Updates the connected peers, and returns the evicted ones. Peers without a proof go first, then those with the
    /// oldest proof.
    pub(crate) fn update(&mut self, connected: LiteMap<PeerId, Connected>) -> Vec<PeerId> {
        for (peer, now) in connected.iter().filter(|(_, now)| !now.inner) {
            self.addresses.insert(*peer, now.address.clone());
        }
        let (before, now) = (&self.connected, wall_ms());
        let changed = before.iter().chain(connected.iter()).filter(|(peer, other)| {
            !other.inner && before.contains_key(peer) != connected.contains_key(peer)
        });
        for (peer, _) in changed {
            self.changed.insert(*peer, now);
        }
        self.connected = connected;
        let gone = self.addresses.keys().filter(|peer| !self.connected.contains_key(peer));
        let mut gone: Vec<PeerId> = gone.copied().collect();
        gone.sort_by_key(|peer| self.proofs.get(peer).map(|proof| proof.at));
        gone.truncate(gone.len().saturating_sub(REMEMBERED));
        for peer in &gone {
            self.addresses.remove(peer);
            self.proofs.remove(peer);
            self.changed.remove(peer);
            self.parted.remove(peer);
            self.delays.remove(peer);
        }
        gone
    }

    /// Returns the peers that disconnected since a time, in milliseconds since 1970.
    pub(crate) fn missed(&self, since: u64) -> impl Iterator<Item = &PeerId> {
        let is_missed = move |peer: &PeerId, at: u64| at >= since && !self.connected.contains_key(peer);
        // A peer that was never in sync does not hold the space, or is gone for good.
        let all = self.changed.iter().filter(|(peer, _)| self.proofs.contains_key(peer));
        all.filter(move |(peer, at)| is_missed(peer, **at)).map(|(peer, _)| peer)
    }

    pub(crate) fn on_in_sync(&mut self, peer: PeerId, root: Root) {
        self.parted.remove(&peer);
        self.proofs.insert(peer, Proof { root, at: wall_ms() });
    }

    /// Records that a peer is rate-limited, and returns whether that is new.
    pub(crate) fn delay(&mut self, peer: PeerId, why: DelayReason, wait: Option<Duration>) -> bool {
        let now = wall_ms();
        let before = self.delays.get(&peer).copied().filter(|before| before.why == why && before.lasts(now));
        let until = wait.map(|wait| now.saturating_add(u64::try_from(wait.as_millis()).unwrap_or(u64::MAX)));
        let delay = Delay { why, since: before.map_or(now, |before| before.since), until };
        self.delays.insert(peer, delay);
        delay.is_worth_saying() && !before.is_some_and(|before| before.is_worth_saying())
    }

    /// Whether the peer is connected, and has had `root` since its last stream began.
    pub(crate) fn is_in_sync(&self, peer: &PeerId, root: &Root) -> bool {
        let is_live = self.connected.contains_key(peer) && !self.parted.contains_key(peer);
        is_live && self.proofs.get(peer).is_some_and(|proof| proof.root == *root)
    }

    /// Whether any connected peer has been in sync.
    pub(crate) fn has_live_proof(&self) -> bool {
        self.connected.keys().any(|peer| self.proofs.contains_key(peer))
    }

    /// A stream has ended.
    pub(crate) fn on_parted(&mut self, peer: PeerId, why: &str) {
        if self.addresses.contains_key(&peer) {
            self.parted.insert(peer, why.to_owned());
        }
    }

    /// Why the last stream with a peer ended, if none has worked since.
    pub(crate) fn parted(&self, peer: &PeerId) -> Option<String> {
        self.parted.get(peer).cloned()
    }

    /// Returns all remembered peers.
    pub(crate) fn met(&self) -> impl Iterator<Item = &PeerId> {
        self.addresses.keys()
    }

    /// When a peer last connected or disconnected, in milliseconds since 1970.
    pub(crate) fn changed_at(&self, peer: &PeerId) -> Option<u64> {
        self.changed.get(peer).copied()
    }

    /// When a peer last had the same root, in milliseconds since 1970.
    pub(crate) fn proven_at(&self, peer: &PeerId) -> Option<u64> {
        self.proofs.get(peer).map(|proof| proof.at)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn peers_without_a_proof_are_evicted_first() {
        let connected = Connected {
            address: "/ip4/127.0.0.1/tcp/1".parse().expect("an address"),
            inner: false,
            sleeps: false,
            dialled: false,
            we_dialled: false,
        };
        let mut peers = Peers::default();
        let friend = PeerId::random();
        peers.update(LiteMap::from_iter([(friend, connected.clone())]));
        peers.on_in_sync(friend, Root([1; 32]));
        let strangers = 3 * REMEMBERED;
        let mut forgotten = 0;
        for _ in 0..strangers {
            forgotten += peers.update(LiteMap::from_iter([(PeerId::random(), connected.clone())])).len();
        }
        assert_eq!(peers.addresses.len(), REMEMBERED + 1);
        assert_eq!(forgotten, strangers - REMEMBERED);
        assert!(peers.addresses.contains_key(&friend) && peers.proofs.contains_key(&friend));
        assert_eq!(peers.changed.len(), REMEMBERED + 1, "nor is it kept when they came");
    }

    #[test]
    fn a_lasting_delay_is_reported_once_for_each_reason() {
        let (mut peers, peer) = (Peers::default(), PeerId::random());
        assert!(!peers.delay(peer, DelayReason::Work, Some(Duration::from_millis(1))), "too short");
        let reasons = [DelayReason::Disk, DelayReason::Disk, DelayReason::Quota];
        assert_eq!(reasons.map(|why| peers.delay(peer, why, None)), [true, false, true]);
    }
}
