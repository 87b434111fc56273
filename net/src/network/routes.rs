//! What reaches which replica: streams by the space that their first frame greets, gossip, and news of peers.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use litemap::LiteMap;
use rejoin_core::SpaceId;
use rejoin_core::engine::greets;
use rejoin_core::resilience::Bulkhead;
use tokio::sync::{Notify, mpsc, watch};
use tracing::debug;

use super::hint::Hint;
#[cfg(not(target_family = "wasm"))]
use super::sleepers::Waker;
use super::stream::Stream;
use crate::{Multiaddr, PeerId};

/// Streams of all peers, and of one, that have not greeted yet. Further ones are closed.
const UNGREETED: usize = 1024;
const UNGREETED_PER_PEER: usize = 8;
/// Arrivals that wait for a replica. Beyond that, gossip is lost and streams wait.
const ARRIVALS: usize = 64;
/// A replica asks every peer that it knows of whether it holds the space. Beyond this many pairs of a space and a peer, a
/// replica learns of a peer that dialled in only when that peer asks for its space.
const PROBED_PAIRS: usize = 1024;

/// A connected peer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Connected {
    pub(crate) address: Multiaddr,
    /// This side dialled to stay connected, so it opens the streams.
    pub(crate) dialled: bool,
    /// This side dialled, for any reason.
    pub(crate) we_dialled: bool,
    /// It is a part of this device, such as another tab, and does not count as another copy of the data.
    pub(crate) inner: bool,
    /// Its spaces sleep, and so do those of this node. Their streams keep no space awake.
    pub(crate) sleeps: bool,
}

pub(crate) type Peers = LiteMap<PeerId, Connected>;
pub(crate) type PeersWatch = watch::Receiver<Peers>;

/// The carrier's name for a gossiped message.
pub(crate) type MessageId = Vec<u8>;

/// A message that came by gossip.
pub(crate) struct Heard {
    pub(crate) message: MessageId,
    pub(crate) from: PeerId,
    pub(crate) data: Vec<u8>,
}

/// What peers send to a replica without being asked.
pub(crate) enum Arrival {
    /// A peer opened a stream and greeted this space.
    Stream {
        peer: PeerId,
        stream: Stream,
        first: Vec<u8>,
    },
    Gossip(Heard),
}

struct Route {
    /// Tells it from an earlier replica of the same space.
    number: u64,
    arrivals: mpsc::Sender<Arrival>,
    peers: watch::Sender<Peers>,
    is_subscribed: bool,
}

#[derive(Default)]
struct Table {
    spaces: LiteMap<SpaceId, Route>,
    peers: Peers,
    hosted: u64,
}

impl Table {
    /// Whether every replica is told of this peer.
    fn is_probed(&self, peer: &Connected, has_sleepers: bool) -> bool {
        let is_small = !has_sleepers && self.spaces.len().saturating_mul(self.peers.len()) <= PROBED_PAIRS;
        peer.we_dialled || peer.inner || peer.sleeps || is_small
    }
}

pub(crate) struct Routes {
    table: Mutex<Table>,
    waiting: Mutex<Bulkhead<PeerId>>,
    /// The subscriptions have changed.
    pub(crate) changed: Notify,
    pub(crate) slow: super::SlowLines,
    /// Set if the node's spaces sleep.
    #[cfg(not(target_family = "wasm"))]
    pub(super) waker: std::sync::OnceLock<Waker>,
    /// The hints of this node, once it hosts a space.
    #[cfg(not(target_family = "wasm"))]
    pub(super) hints: std::sync::OnceLock<super::hint::Hints>,
}

impl Default for Routes {
    fn default() -> Self {
        let waiting = Mutex::new(Bulkhead::new(UNGREETED, UNGREETED_PER_PEER));
        Self {
            table: Mutex::default(),
            waiting,
            changed: Notify::new(),
            slow: super::SlowLines::default(),
            #[cfg(not(target_family = "wasm"))]
            waker: Default::default(),
            #[cfg(not(target_family = "wasm"))]
            hints: Default::default(),
        }
    }
}

/// Streams and gossip about a space arrive here until this is dropped.
pub(crate) struct Hosted {
    arrivals: mpsc::Receiver<Arrival>,
    /// The connected peers that may hold the space.
    pub(crate) peers: PeersWatch,
    routes: Arc<Routes>,
    space: SpaceId,
    number: u64,
}

impl Hosted {
    /// The next arrival. Waits for ever once another replica hosts the space.
    pub(crate) async fn next(&mut self) -> Arrival {
        match self.arrivals.recv().await {
            Some(arrival) => arrival,
            None => std::future::pending().await,
        }
    }

    /// The arrivals that are waiting now.
    pub(crate) fn waiting(&mut self) -> Vec<Arrival> {
        (0..self.arrivals.len()).map_while(|_| self.arrivals.try_recv().ok()).collect()
    }

    /// Subscribes to the space's gossipsub topic. Closed spaces have none, because any stranger could read it.
    pub(crate) fn subscribe(&self) {
        if let Some(route) = lock(&self.routes.table).spaces.get_mut(&self.space)
            && !self.space.is_closed()
            && !std::mem::replace(&mut route.is_subscribed, true)
        {
            self.routes.changed.notify_one();
        }
    }
}

impl Drop for Hosted {
    fn drop(&mut self) {
        let spaces = &mut lock(&self.routes.table).spaces;
        // The space may have been opened again.
        if spaces.get(&self.space).is_some_and(|route| route.number == self.number)
            && spaces.remove(&self.space).is_some_and(|route| route.is_subscribed)
        {
            self.routes.changed.notify_one();
        }
    }
}

/// The right to wait for a greeting, until it is dropped.
pub(super) struct Place {
    routes: Arc<Routes>,
    peer: PeerId,
}

impl Drop for Place {
    fn drop(&mut self) {
        lock(&self.routes.waiting).leave(&self.peer);
    }
}

impl Routes {
    pub(super) fn host(self: &Arc<Self>, space: SpaceId) -> Hosted {
        let (sender, arrivals) = mpsc::channel(ARRIVALS);
        let mut table = lock(&self.table);
        table.hosted += 1;
        let probed = table.peers.iter().filter(|(_, peer)| table.is_probed(peer, self.has_sleepers()));
        let probed: Peers = probed.map(|(id, peer)| (*id, peer.clone())).collect();
        let ((shown, peers), number) = (watch::channel(probed), table.hosted);
        table.spaces.insert(space, Route { number, arrivals: sender, peers: shown, is_subscribed: false });
        Hosted { arrivals, peers, routes: Arc::clone(self), space, number }
    }

    /// Records that a peer is connected, or gone: in `all`, and for the replicas that it concerns.
    pub(crate) fn show(&self, all: &watch::Sender<Peers>, peer: PeerId, now: Option<Connected>) {
        let mut table = lock(&self.table);
        let sleeps = table.peers.get(&peer).is_some_and(|before| before.sleeps);
        let now = now.map(|now| Connected { sleeps, ..now });
        let update = |peers: &mut Peers| match &now {
            Some(now) => peers.insert(peer, now.clone()).as_ref() != Some(now),
            None => peers.remove(&peer).is_some(),
        };
        all.send_if_modified(update);
        update(&mut table.peers);
        let is_probed = now.as_ref().is_some_and(|now| table.is_probed(now, self.has_sleepers()));
        for route in table.spaces.values() {
            route.peers.send_if_modified(|peers| (is_probed || peers.contains_key(&peer)) && update(peers));
        }
    }

    /// The hosted spaces that can have gossip outside their streams, sorted.
    pub(crate) fn gossiping(&self) -> Vec<SpaceId> {
        lock(&self.table).spaces.keys().filter(|space| !space.is_closed()).copied().collect()
    }

    /// Those that have subscribed, sorted.
    #[cfg(feature = "libp2p")]
    pub(crate) fn subscribed(&self) -> Vec<SpaceId> {
        lock(&self.table)
            .spaces
            .iter()
            .filter(|(_, route)| route.is_subscribed)
            .map(|(space, _)| *space)
            .collect()
    }

    /// How many spaces are hosted.
    pub(crate) fn spaces(&self) -> usize {
        lock(&self.table).spaces.len()
    }

    pub(crate) fn of(&self, space: &SpaceId) -> Option<mpsc::Sender<Arrival>> {
        lock(&self.table).spaces.get(space).map(|route| route.arrivals.clone())
    }

    /// Tells a space's replica of a connected peer that it may not know of yet.
    pub(crate) fn introduce(&self, space: &SpaceId, peer: PeerId) {
        let table = lock(&self.table);
        if let (Some(route), Some(connected)) = (table.spaces.get(space), table.peers.get(&peer)) {
            route.peers.send_if_modified(|peers| peers.insert(peer, connected.clone()).is_none());
        }
    }

    pub(super) fn place(self: &Arc<Self>, peer: PeerId) -> Option<Place> {
        if !lock(&self.waiting).enter(peer) {
            debug!(%peer, "too many streams that do not greet");
            return None;
        }
        Some(Place { routes: Arc::clone(self), peer })
    }

    fn open_and_greeted(&self, greeting: &[u8]) -> Option<SpaceId> {
        lock(&self.table).spaces.keys().find(|space| greets(greeting, space)).copied()
    }
}

#[cfg(target_family = "wasm")]
impl Routes {
    const fn has_sleepers(&self) -> bool {
        false
    }

    pub(super) async fn greeted(&self, _: Option<Hint>, greeting: &[u8]) -> Option<SpaceId> {
        self.open_and_greeted(greeting)
    }
}

#[cfg(not(target_family = "wasm"))]
impl Routes {
    fn has_sleepers(&self) -> bool {
        self.waker.get().is_some()
    }

    /// Finds the space of a greeting, and wakes it.
    pub(super) async fn greeted(&self, hint: Option<Hint>, greeting: &[u8]) -> Option<SpaceId> {
        let Some(waker) = self.waker.get() else { return self.open_and_greeted(greeting) };
        let space = match hint {
            Some(hint) => waker.sleepers.find(&hint).filter(|space| greets(greeting, space))?,
            None => match self.open_and_greeted(greeting) {
                Some(space) => space,
                None => waker.search(greeting).await?,
            },
        };
        waker.wake(space).await;
        Some(space)
    }

    /// Tells every replica that a peer's spaces sleep, unless `most` peers are marked so.
    pub(super) fn mark_sleeper(&self, peer: PeerId, most: usize) {
        let Table { spaces, peers, .. } = &mut *lock(&self.table);
        let has_room = peers.values().filter(|peer| peer.sleeps).count() < most;
        let Some(connected) = peers.get_mut(&peer).filter(|peer| has_room && !peer.sleeps) else { return };
        connected.sleeps = true;
        for route in spaces.values() {
            route.peers.send_modify(|peers| drop(peers.insert(peer, connected.clone())));
        }
    }

    pub(super) fn is_sleeper(&self, peer: &PeerId) -> bool {
        lock(&self.table).peers.get(peer).is_some_and(|peer| peer.sleeps)
    }

    /// The hosted spaces whose replicas were not told of a peer, by their hints.
    pub(super) fn unaware_of(&self, peer: &PeerId) -> std::collections::HashMap<Hint, SpaceId> {
        let table = lock(&self.table);
        let unaware = table.spaces.iter().filter(|(_, route)| !route.peers.borrow().contains_key(peer));
        unaware.filter_map(|(space, _)| Some((self.hints.get()?.of(space), *space))).collect()
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn places_are_bounded_and_leave_nothing_behind() {
        let routes = Arc::new(Routes::default());
        let peers: Vec<PeerId> = std::iter::repeat_with(PeerId::random).take(200).collect();
        let places: Vec<Place> =
            peers.iter().flat_map(|peer| (0..20).filter_map(|_| routes.place(*peer))).collect();
        assert_eq!(places.len(), UNGREETED);
        assert!(peers.iter().all(|peer| places.iter().filter(|place| place.peer == *peer).count() <= 8));
        drop(places);
        assert_eq!(lock(&routes.waiting).taken(), 0);
    }

    #[test]
    fn dropping_an_old_replica_keeps_the_route_of_the_new_one() {
        let routes = Arc::new(Routes::default());
        let space = SpaceId([1; 32]);
        let old = routes.host(space);
        let first = routes.of(&space).expect("hosted");
        let new = routes.host(space);
        let second = routes.of(&space).expect("hosted");
        assert!(!first.same_channel(&second));
        drop(old);
        assert!(routes.of(&space).is_some_and(|replica| replica.same_channel(&second)));
        drop(new);
        assert!(routes.of(&space).is_none() && routes.gossiping().is_empty());
        assert!(second.is_closed(), "later arrivals are refused");
    }

    /// With a space for each device, every replica of a hub asked every device, again and again.
    #[test]
    fn on_a_busy_node_a_replica_knows_only_the_peers_that_concern_it() {
        let (routes, all) = (Arc::new(Routes::default()), watch::Sender::default());
        let hosted: Vec<Hosted> = (0..200).map(|number| routes.host(SpaceId([number; 32]))).collect();
        let peers: Vec<PeerId> = std::iter::repeat_with(PeerId::random).take(200).collect();
        for (number, peer) in peers.iter().enumerate() {
            let (address, we_dialled) = (Multiaddr::empty(), number == 100);
            routes.show(
                &all,
                *peer,
                Some(Connected { address, dialled: false, we_dialled, inner: false, sleeps: false }),
            );
        }
        routes.introduce(&SpaceId([0; 32]), peers[199]);
        let known = |space: usize| hosted[space].peers.borrow().len();
        assert_eq!((known(0), known(1)), (7, 6), "five came early, one was dialled, one has asked");
        peers.iter().for_each(|peer| routes.show(&all, *peer, None));
        assert_eq!((known(0), known(1), all.borrow().len()), (0, 0, 0));
    }
}
