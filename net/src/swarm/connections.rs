//! The connections in use, and which of them are dead. One peer can have several, for example when both sides dial at once.

use std::collections::BTreeMap;
use std::time::Duration;

use libp2p::core::ConnectedPoint;
use libp2p::multiaddr::Protocol;
use libp2p::swarm::ConnectionId;
use libp2p::{Multiaddr, PeerId};
use rejoin_core::resilience::PhiDetector;

use super::awake::Awake;
use super::muxer::{Signs, Source};
use crate::host::Instant;
use crate::network::Connected;
use crate::network::address::is_relayed;

/// A connection is dead after this much silence at the latest, or after three heartbeats if that is longer.
const LONGEST_SILENCE: Duration = Duration::from_secs(9);
/// If more connections than this are late at once while others answer, overload is likelier than so many dead links.
/// Closing them would add the work of reconnecting, which can keep the overload going. So they get [`CROWD_SILENCE`].
const CROWD: usize = 32;
const CROWD_SILENCE: Duration = Duration::from_secs(60);
/// The longest time between two checks.
const CHECK_EVERY: Duration = Duration::from_millis(500);

struct Connection {
    id: ConnectionId,
    connected: Connected,
    /// Learns from the answers to pings.
    detector: PhiDetector,
    /// When other bytes last arrived.
    active_at: Duration,
}

impl Connection {
    fn is_relayed(&self) -> bool {
        is_relayed(&self.connected.address)
    }

    fn silence(&self, now: Duration) -> Duration {
        now.saturating_sub(self.detector.last_heard().max(self.active_at))
    }

    /// Other bytes count as an answer, but the detector does not learn from their timing.
    fn is_dead(&self, now: Duration, longest: Duration) -> bool {
        let mut detector = self.detector.clone();
        let last = detector.last_heard().max(self.active_at);
        if detector.is_suspect(now) && last > detector.last_heard() {
            detector.heard(last);
        }
        detector.is_suspect(now) || now.saturating_sub(last) >= longest
    }
}

pub(super) struct Connections {
    /// Direct ones first, then oldest first.
    by_peer: BTreeMap<PeerId, Vec<Connection>>,
    count: usize,
    heartbeat: Duration,
    signs: Signs,
    clock: Awake,
    checked_at: Instant,
}

impl Connections {
    pub(super) fn new(heartbeat: Duration, signs: Signs) -> Self {
        let clock = Awake::new(CHECK_EVERY.min(heartbeat / 2));
        Self { by_peer: BTreeMap::new(), count: 0, heartbeat, signs, clock, checked_at: Instant::now() }
    }

    /// A direct connection takes over from a relayed one, and with it the duty to open streams.
    pub(super) fn add(&mut self, peer: PeerId, id: ConnectionId, mut connected: Connected) {
        let detector = PhiDetector::new(self.heartbeat, self.clock.now());
        let all = self.by_peer.entry(peer).or_default();
        let relayed = all.iter().position(Connection::is_relayed).filter(|_| !is_relayed(&connected.address));
        if let Some(at) = relayed {
            connected.dialled |= all[at].connected.dialled;
            connected.we_dialled |= all[at].connected.we_dialled;
        }
        all.insert(
            relayed.unwrap_or(all.len()),
            Connection { id, connected, detector, active_at: Duration::ZERO },
        );
        self.count += 1;
    }

    /// Returns whether the connection was in use.
    pub(super) fn remove(&mut self, peer: &PeerId, id: ConnectionId) -> bool {
        let Some(all) = self.by_peer.get_mut(peer) else { return false };
        let removed = all.extract_if(.., |connection| connection.id == id).count();
        if all.is_empty() {
            self.by_peer.remove(peer);
        }
        self.count -= removed;
        removed > 0
    }

    /// Returns the relayed connections of a peer, if `id` is a direct one.
    pub(super) fn replaced_by(&self, peer: &PeerId, id: ConnectionId) -> Vec<ConnectionId> {
        let all = || self.by_peer.get(peer).into_iter().flatten();
        let is_direct = all().any(|connection| connection.id == id && !connection.is_relayed());
        all()
            .filter(|connection| is_direct && connection.is_relayed())
            .map(|connection| connection.id)
            .collect()
    }

    /// The peer has answered a ping.
    pub(super) fn answered(&mut self, peer: &PeerId, id: ConnectionId) {
        let now = self.clock.now();
        self.answered_at(peer, id, now);
    }

    fn answered_at(&mut self, peer: &PeerId, id: ConnectionId, now: Duration) {
        let all = self.by_peer.get_mut(peer).into_iter().flatten();
        all.filter(|connection| connection.id == id).for_each(|connection| connection.detector.heard(now));
    }

    pub(super) fn next_check(&self) -> Instant {
        self.checked_at + CHECK_EVERY.min(self.heartbeat / 2)
    }

    /// Returns the dead connections.
    pub(super) fn check(&mut self) -> Vec<(PeerId, ConnectionId)> {
        self.checked_at = Instant::now();
        let now = self.clock.now();
        self.signs.take().into_iter().for_each(|source| self.note_active(source, now));
        self.dead_at(now)
    }

    /// Bytes of an unknown connection count only if the peer has just one.
    fn note_active(&mut self, (peer, id): Source, now: Duration) {
        let Some(all) = self.by_peer.get_mut(&peer) else { return };
        let is_only = all.len() == 1;
        if let Some(connection) = all.iter_mut().find(|it| id.map_or(is_only, |id| it.id == id)) {
            connection.active_at = now;
        }
    }

    fn dead_at(&self, now: Duration) -> Vec<(PeerId, ConnectionId)> {
        let longest = LONGEST_SILENCE.max(self.heartbeat.saturating_mul(3));
        let all = || {
            self.by_peer.iter().flat_map(|(peer, all)| all.iter().map(move |connection| (peer, connection)))
        };
        let late = all().filter(|(_, it)| it.silence(now) > self.heartbeat.saturating_mul(2)).count();
        let least = if late > CROWD && late < self.count { CROWD_SILENCE } else { Duration::ZERO };
        let dead = all().filter(|(_, it)| it.silence(now) >= least && it.is_dead(now, longest));
        dead.map(|(peer, it)| (*peer, it.id)).collect()
    }

    pub(super) const fn len(&self) -> usize {
        self.count
    }

    pub(super) fn has(&self, peer: &PeerId) -> bool {
        self.by_peer.contains_key(peer)
    }

    /// Direct ones first, then oldest first.
    pub(super) fn ids(&self, peer: &PeerId) -> Vec<ConnectionId> {
        self.by_peer.get(peer).into_iter().flatten().map(|connection| connection.id).collect()
    }

    /// The first connection of a peer, which carries the streams that this side opens.
    pub(super) fn of(&self, peer: &PeerId) -> Option<&Connected> {
        self.by_peer.get(peer)?.first().map(|connection| &connection.connected)
    }

    /// The connected peer that answered at this address.
    pub(super) fn dialled(&self, address: &Multiaddr) -> Option<PeerId> {
        let address = without_peer(address);
        let is_there = |connection: &Connection| {
            let connected = &connection.connected;
            connected.we_dialled && without_peer(&connected.address) == address
        };
        self.by_peer.iter().find(|(_, all)| all.iter().any(is_there)).map(|(peer, _)| *peer)
    }
}

/// Where the peer of a connection is. For an inbound circuit libp2p reports only the peer's id, so the relay is added.
pub(super) fn remote_address(endpoint: &ConnectedPoint) -> Multiaddr {
    match endpoint {
        ConnectedPoint::Listener { local_addr, send_back_addr } if is_relayed(local_addr) => {
            local_addr.iter().chain(send_back_addr).collect()
        }
        _ => endpoint.get_remote_address().clone(),
    }
}

/// The address without the peer id at its end.
pub(super) fn without_peer(address: &Multiaddr) -> Multiaddr {
    let mut address = address.clone();
    if let Some(Protocol::P2p(_)) = address.iter().last() {
        address.pop();
    }
    address
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    fn connected(address: &str, dialled: bool) -> Connected {
        Connected {
            address: address.parse().expect("an address"),
            dialled,
            we_dialled: dialled,
            inner: false,
            sleeps: false,
        }
    }

    fn with_one(heartbeat: Duration) -> (Connections, PeerId, [ConnectionId; 2]) {
        let (peer, ids) = (PeerId::random(), [1, 2].map(ConnectionId::new_unchecked));
        let mut all = Connections::new(heartbeat, Signs::default());
        all.add(peer, ids[0], connected("/ip4/127.0.0.1/tcp/1", true));
        (all, peer, ids)
    }

    #[tokio::test(start_paused = true)]
    async fn each_connection_is_suspected_by_itself() {
        let (mut all, peer, [first, second]) = with_one(SECOND);
        all.add(peer, second, connected("/ip4/127.0.0.1/tcp/2/ws", true));
        (1..=20).for_each(|at| all.answered_at(&peer, second, SECOND * at));
        assert_eq!(all.dead_at(SECOND * 3), []);
        assert_eq!(all.dead_at(SECOND * 20), [(peer, first)]);
        all.remove(&peer, first);
        assert_eq!(all.dead_at(SECOND * 21), []);
        assert_eq!(all.dead_at(SECOND * 40), [(peer, second)]);
    }

    /// A dead cable showed after 17 s, and later on a link that had lost pings.
    #[tokio::test(start_paused = true)]
    async fn a_dead_link_shows_within_ten_seconds_whatever_its_history() {
        for gap in [3, 6] {
            let (mut all, peer, [id, _]) = with_one(SECOND * 3);
            (1..=10).for_each(|beat| all.answered_at(&peer, id, SECOND * gap * beat));
            let last = SECOND * gap * 10;
            assert_eq!(all.dead_at(last + SECOND * 8), []);
            assert_eq!(all.dead_at(last + SECOND * 10 - 2 * CHECK_EVERY), [(peer, id)]);
        }
        assert_eq!(with_one(SECOND * 60).0.dead_at(SECOND * 170), [], "a slow heartbeat is respected");
    }

    /// On a slow line the answers to pings came behind all other data, so a page cut its connection whenever it was busy.
    #[tokio::test(start_paused = true)]
    async fn other_bytes_count_as_an_answer() {
        let (mut all, peer, [first, second]) = with_one(SECOND);
        for at in 1..60 {
            all.note_active((peer, None), SECOND * at);
            assert_eq!(all.dead_at(SECOND * (at + 1)), [], "after {at} s");
        }
        assert_eq!(all.dead_at(SECOND * 90), [(peer, first)], "nothing comes any more");
        all.add(peer, second, connected("/ip4/127.0.0.1/tcp/2/ws", true));
        all.note_active((peer, None), SECOND * 90);
        assert_eq!(all.dead_at(SECOND * 90), [(peer, first), (peer, second)], "either may have brought them");
        all.note_active((peer, Some(second)), SECOND * 90);
        assert_eq!(all.dead_at(SECOND * 90), [(peer, first)]);
    }

    /// A hub closed the connections of a thousand busy devices, and their reconnections kept all of them busy.
    #[tokio::test(start_paused = true)]
    async fn a_crowd_that_falls_silent_gets_a_minute_unless_all_are_silent() {
        let dead = |silent: usize, is_one_heard: bool, seconds: u32| {
            let (mut all, heard, _) = with_one(SECOND * 3);
            for id in (0..silent).map(|number| ConnectionId::new_unchecked(10 + number)) {
                all.add(PeerId::random(), id, connected("/ip4/127.0.0.1/tcp/2", false));
            }
            all.note_active((heard, None), if is_one_heard { SECOND * seconds } else { Duration::ZERO });
            all.dead_at(SECOND * seconds).len()
        };
        assert_eq!(dead(CROWD, true, 10), CROWD);
        assert_eq!([59, 61].map(|seconds| dead(CROWD + 1, true, seconds)), [0, CROWD + 1]);
        assert_eq!(dead(1000, false, 10), 1001, "the cable of this device");
    }

    #[test]
    fn the_address_of_a_peer_is_that_of_its_oldest_connection() {
        let (mut all, peer, [tcp, quic]) = with_one(SECOND);
        all.add(peer, quic, connected("/ip4/127.0.0.1/udp/1/quic-v1", false));
        assert_eq!(all.of(&peer), Some(&connected("/ip4/127.0.0.1/tcp/1", true)));
        let named =
            "/ip4/127.0.0.1/tcp/1".parse::<Multiaddr>().expect("an address").with(Protocol::P2p(peer));
        assert_eq!(all.dialled(&named), Some(peer));
        all.remove(&peer, tcp);
        assert_eq!(all.of(&peer), Some(&connected("/ip4/127.0.0.1/udp/1/quic-v1", false)));
        assert_eq!(all.dialled(&named), None);
        all.remove(&peer, quic);
        assert!(!all.has(&peer) && all.len() == 0);
    }
}
