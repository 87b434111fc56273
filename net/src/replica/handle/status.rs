//! The status of a space and of its peers, and syncs that a caller waits for.

use std::pin::pin;
use std::sync::atomic::Ordering;
use std::time::Duration;

use rejoin_core::SpaceId;
use rejoin_core::engine::{Engine, Stats};
use rejoin_core::id::Root;
use rejoin_core::store::{StoreError, Table};

use super::Replica;
use crate::features::Outdated;
use crate::host::{ask, timeout};
use crate::replica::costs::{Delay, DelayReason};
use crate::replica::driver::{Inbox, SyncReport};
use crate::replica::state::membership::REMOVED;
use crate::replica::state::sightings::{Seen, seen};
use crate::replica::state::{Shared, State, Volume};
use crate::replica::storage::Storage;
use crate::{Multiaddr, PeerId};

/// A peer of a space.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PeerStatus {
    /// The peer's id.
    pub peer: PeerId,
    /// Its current or last address.
    pub address: Option<Multiaddr>,
    /// Whether a connection is up.
    pub online: bool,
    /// When it last connected or disconnected, in milliseconds since 1970.
    pub since: Option<u64>,
    /// How many other devices recently reported a connection to it. They report only while it is missing here.
    pub seen_by: usize,
    /// The time of the last such report, in milliseconds since 1970.
    pub seen_at: Option<u64>,
    /// Whether it reports that it stores its data. Only then does it count for receipts.
    pub keeps: bool,
    /// Whether the peer is connected and has the same root as this device. In a large mesh, the publisher of the last change
    /// may have reported that.
    pub in_sync: bool,
    /// When both last had the same root, in milliseconds since 1970. Either may have changed since.
    pub proven_at: Option<u64>,
    /// The number of dots on this device that the peer is not known to hold durably.
    pub behind: u64,
    /// Its rate limit, if one is in effect.
    pub delay: Option<Delay>,
    /// Why the last stream with it ended, until another one works.
    pub parted: Option<String>,
}

impl PeerStatus {
    /// Whether its current or last connection leads through a relay.
    pub fn is_relayed(&self) -> bool {
        self.address.as_ref().is_some_and(crate::network::address::is_relayed)
    }
}

/// The status of a space on this device.
#[derive(Clone, Debug)]
pub struct Status {
    /// The space.
    pub space: SpaceId,
    /// The root hash of the durable state.
    pub root: Root,
    /// Live rows.
    pub rows: u64,
    /// Rows that an unfinished bulk sync has fetched. They stay invisible until it ends.
    pub staged: u64,
    /// Replicas that ever wrote.
    pub replicas: usize,
    /// Changes (dots) of this device, under whatever ids, that no other device is known to hold durably.
    pub unsynced: u64,
    /// When the oldest of them was made, in milliseconds since 1970, as far as the log reaches back.
    pub unsynced_since: Option<u64>,
    /// The engine's counters.
    pub stats: Stats,
    /// Messages received by gossip.
    pub gossip_in: u64,
    /// Bytes received for this space since it was opened, on streams and by gossip, without encryption overhead.
    pub bytes_in: u64,
    /// Bytes sent. A gossip message counts once, however many peers get it.
    pub bytes_out: u64,
    /// The peers seen since the space was opened, connected or not.
    pub peers: Vec<PeerStatus>,
}

/// The part of the [`Status`] that is cheap enough to show all the time.
#[derive(Clone, Debug)]
pub struct Summary {
    /// Replicas that ever wrote.
    pub replicas: usize,
    /// Changes (dots) of this device, under whatever ids, that no other device is known to hold durably.
    pub unsynced: u64,
    /// The peers met since the space was opened, connected or not, without removed members.
    pub peers: Vec<PeerStatus>,
}

impl State {
    /// How many rows the open streams with some peers have carried.
    fn rows_on(&self, with: impl Fn(&PeerId) -> bool) -> u64 {
        let Some(engine) = &self.engine else { return 0 };
        let open = self.sessions.iter().filter(|(_, of)| with(of));
        let traffic = open.filter_map(|(session, _)| engine.traffic(*session));
        traffic.map(|traffic| traffic.rows_in + traffic.rows_out).sum()
    }

    /// Returns the root of the durable state.
    pub(super) fn root(&mut self) -> Result<Root, StoreError> {
        self.engine()?;
        self.read_all_receipts();
        self.engine.as_mut().expect("it was there just now").root()
    }

    fn summary(&mut self, shared: &Shared) -> Result<Summary, StoreError> {
        let known = self.engine.as_ref().map(Engine::version_vector).unwrap_or_default();
        // Changes that are not durable yet are newer than any proof.
        let settled = self.engine.as_ref().is_some_and(|engine| known == engine.durable_version_vector());
        // A page asks after each write, and the root would be half of that write's cost.
        let root = (settled && self.peers.has_live_proof()).then(|| self.root()).transpose()?;
        let beyond = |engine: &Engine<Storage>| engine.own_beyond(&self.waiting.elsewhere());
        Ok(Summary {
            replicas: known.len(),
            unsynced: self.engine.as_ref().map_or(0, beyond),
            peers: self.peer_status(shared, root.as_ref()),
        })
    }

    pub(super) fn status(&mut self, shared: &Shared) -> Result<Status, StoreError> {
        let root = self.root()?;
        let Summary { replicas, unsynced, peers } = self.summary(shared)?;
        let (elsewhere, gossip_in) = (self.waiting.elsewhere(), self.gossip_in);
        let engine = self.engine.as_mut().expect("it was there just now");
        let unsynced_since = engine.own_beyond_since(&elsewhere)?;
        let stats = *engine.stats();
        let store = engine.store_mut();
        let (rows, staged) = (store.count(Table::Rows)?, store.count(Table::Stage)?);
        let space = shared.space;
        let Volume { read, written } = &*shared.volume;
        let [bytes_in, bytes_out] = [read, written].map(|bytes| bytes.load(Ordering::Relaxed));
        Ok(Status {
            space,
            root,
            rows,
            staged,
            replicas,
            unsynced,
            unsynced_since,
            stats,
            gossip_in,
            bytes_in,
            bytes_out,
            peers,
        })
    }

    fn peer_status(&self, shared: &Shared, root: Option<&Root>) -> Vec<PeerStatus> {
        let now = shared.clock.now();
        let heard = self.engine.as_ref().map(|engine| engine.sightings(now)).unwrap_or_default();
        let known = self.engine.as_ref().map(|engine| engine.version_vector()).unwrap_or_default();
        let peers = &self.peers;
        peers
            .addresses
            .iter()
            .map(|(peer, address)| {
                let online = peers.connected.contains_key(peer);
                let seen = if online { Seen::default() } else { seen(&shared.space, peer, &heard, now) };
                let is_removed = self.is_removed(peer);
                let since = peers.changed_at(peer);
                let quota = Delay { why: DelayReason::Quota, since: since.unwrap_or(0), until: None };
                let in_sync = root.is_some_and(|root| peers.is_in_sync(peer, root));
                let quota = (online && self.exceeds_quota(peer)).then_some(quota);
                PeerStatus {
                    peer: *peer,
                    address: Some(address.clone()),
                    online,
                    since,
                    seen_by: seen.by,
                    seen_at: seen.at,
                    keeps: self.waiting.keeps(peer),
                    in_sync: in_sync && quota.is_none() && !is_removed,
                    proven_at: peers.proven_at(peer),
                    behind: if is_removed { 0 } else { self.waiting.held(peer).missing(&known) },
                    delay: peers
                        .delays
                        .get(peer)
                        .filter(|_| online)
                        .and_then(|delay| delay.to_tell(shared.disk.as_ref()))
                        .or(quota),
                    parted: if is_removed { Some(REMOVED.into()) } else { peers.parted(peer) },
                }
            })
            .collect()
    }
}

impl Replica {
    /// The features of the space that this device lacks, or a peer that it has met since the space was opened.
    pub fn outdated(&self) -> Vec<Outdated> {
        self.shared.state().outdated()
    }

    /// Syncs with a connected peer on a new stream, until both have the same root.
    ///
    /// A call during a running sync waits for the next one. It fails if no data is transferred and no commit runs for
    /// `patience`.
    pub async fn sync_with(&self, peer: PeerId, patience: Duration) -> Result<SyncReport, String> {
        let mut asked = pin!(ask(&self.inbox, |report| Inbox::Sync { peer, report }));
        let mut before = self.shared.state().rows_on(|of| *of == peer);
        loop {
            if let Ok(outcome) = timeout(patience, &mut asked).await {
                return outcome.unwrap_or_else(|| Err(crate::replica::CLOSED.into()));
            }
            let state = self.shared.state();
            let rows = state.rows_on(|of| *of == peer);
            let has_moved = rows != before || self.shared.slow.has_moved(&peer, patience);
            if !has_moved && !state.engine.as_ref().is_some_and(|engine| engine.is_saving()) {
                let seconds = patience.as_secs();
                return Err(format!(
                    "the sync made no progress for {seconds} s; the data received so far is kept: try again"
                ));
            }
            before = rows;
        }
    }

    /// Returns the root of the durable state, and computes it if needed.
    pub fn root(&self) -> Result<Root, StoreError> {
        self.shared.state().root()
    }

    /// Returns how many rows the open streams have sent and received: the progress of a sync.
    pub fn carried(&self) -> u64 {
        self.shared.state().rows_on(|_| true)
    }

    /// Whether a slow line to one of its peers has moved data within this time. [`Self::carried`] counts only whole frames.
    pub fn has_slow_progress(&self, within: Duration) -> bool {
        self.shared.state().sessions.values().any(|peer| self.shared.slow.has_moved(peer, within))
    }

    /// Whether it was opened with [`Self::join`], and no peer's data has arrived yet.
    pub fn is_joining(&self) -> bool {
        self.shared.state().is_joining()
    }

    /// Whether a connected peer waits for its first data too. Only a replica that is joining knows that.
    pub fn has_joining_peer(&self) -> bool {
        let state = self.shared.state();
        state.sessions.keys().any(|session| state.joining.is_peer_waiting(*session))
    }

    /// Whether a commit is on its way to the disk. That of a large sync can take minutes.
    pub fn is_saving(&self) -> bool {
        self.shared.state().engine.as_ref().is_some_and(Engine::is_saving)
    }

    /// How many rows have arrived from peers that have not been in sync since they connected.
    pub fn received(&self) -> u64 {
        let state = self.shared.state();
        let is_new = |peer| state.peers.proven_at(peer) < state.peers.changed_at(peer);
        let sessions = state.sessions.iter().filter(|(_, peer)| is_new(peer));
        sessions.filter_map(|(session, _)| Some(state.engine.as_ref()?.traffic(*session)?.rows_in)).sum()
    }

    /// Returns the cheap part of the status.
    pub fn summary(&self) -> Result<Summary, StoreError> {
        let mut state = self.shared.state();
        state.engine()?;
        state.read_all_receipts();
        let mut summary = state.summary(&self.shared)?;
        summary.peers.retain(|peer| !state.is_removed(&peer.peer));
        Ok(summary)
    }

    /// Returns the status of the space, including its root.
    pub fn status(&self) -> Result<Status, StoreError> {
        self.shared.state().status(&self.shared)
    }
}
