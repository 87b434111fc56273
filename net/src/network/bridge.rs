//! A network whose messages a host carries, such as the tabs of a browser or the nodes of a test.
//!
//! The host reports which peers are connected, and delivers whole messages between two peers in order. It may stop at
//! any time by reporting a peer as gone. The messages carry gossip and any number of streams. A node relays new gossip
//! to all its other peers.

use std::collections::{BTreeSet, VecDeque};
use std::sync::{Arc, Mutex, PoisonError};

use litemap::LiteMap;
use rejoin_core::engine::Verdict;
use rejoin_core::limits::GOSSIP_BYTES;
use rejoin_core::{SpaceId, codec};
use serde::{Deserialize, Serialize};
use tokio::sync::{mpsc, watch};
use tracing::debug;

use super::advice::NO_ADDRESSES;
use super::pipe::{Inlet, Pipe};
use super::{
    Arrival, COMMANDS, Capacity, Command, Connected, Faults, Heard, Network, NetworkError, Opener, Routes,
    Stream, Watches, message_id, topic,
};
use crate::host::spawn;
use crate::wire::Patience;
use crate::{Multiaddr, PeerId};

/// Maximum length of a message.
pub const MESSAGE_BYTES: usize = 256 * 1024;
/// Streams that one peer may hold open, in addition to two for each hosted space.
const STREAMS: usize = 64;
/// Number of gossip ids that are remembered to detect duplicates.
const REMEMBERED: usize = 4096;

/// Moves messages for a [`Bridge`].
pub trait Carry: Send + Sync + 'static {
    /// Sends a message to a connected peer. If that fails, the host must call [`Bridge::gone`].
    fn carry(&self, to: PeerId, message: Vec<u8>);

    /// Asks the host to stay connected to an address. A host that cannot dial ignores this.
    fn keep(&self, address: &Multiaddr) {
        debug!(%address, "this host cannot dial");
    }
}

/// Identifies a stream between two peers: its number, and whether the sender of the message opened it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
struct Name {
    number: u64,
    ours: bool,
}

impl Name {
    /// Returns the other side's name for this stream.
    const fn there(self) -> Self {
        Self { ours: !self.ours, ..self }
    }
}

/// A message between two peers. The format is not stable: both ends must run the same version.
#[derive(Serialize, Deserialize)]
enum Message {
    Data(Name, Vec<u8>),
    Close(Name),
    Gossip([u8; 16], Vec<u8>),
}

#[derive(Default)]
struct State {
    inlets: LiteMap<(PeerId, Name), Inlet>,
    opened: u64,
    heard: BTreeSet<Vec<u8>>,
    order: VecDeque<Vec<u8>>,
    /// Gossip that waits for the replica's verdict.
    unjudged: LiteMap<Vec<u8>, Message>,
}

impl State {
    /// Records a gossip id, and returns whether it is new.
    fn note(&mut self, id: &[u8]) -> bool {
        if !self.heard.insert(id.to_vec()) {
            return false;
        }
        self.order.push_back(id.to_vec());
        if self.order.len() > REMEMBERED
            && let Some(oldest) = self.order.pop_front()
        {
            self.heard.remove(&oldest);
            self.unjudged.remove(&oldest);
        }
        true
    }
}

struct Inner {
    carrier: Box<dyn Carry>,
    routes: Arc<Routes>,
    patience: Patience,
    peers: watch::Sender<LiteMap<PeerId, Connected>>,
    listening: watch::Sender<Vec<Multiaddr>>,
    state: Mutex<State>,
}

/// The host's end. Cheap to clone.
#[derive(Clone)]
pub struct Bridge(Arc<Inner>);

impl std::fmt::Debug for Bridge {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Bridge({} peers)", self.0.peers.borrow().len())
    }
}

impl Bridge {
    /// Creates a network without peers for the node `local`, and the host's end of it.
    pub fn join(local: PeerId, carrier: impl Carry) -> (Network, Self) {
        let (peers, peers_watch) = watch::channel(LiteMap::new());
        let (reached, listening) = watch::channel(Vec::new());
        // Only a host that dials knows these values.
        let (kept, capacity) = (watch::channel(Vec::new()).1, watch::channel(Capacity::default()).1);
        let (commands, orders) = mpsc::channel(COMMANDS);
        let (routes, patience) = (Arc::new(Routes::default()), Patience::default());
        let inner = Inner {
            carrier: Box::new(carrier),
            routes: routes.clone(),
            patience,
            peers,
            listening: reached,
            state: Mutex::default(),
        };
        let bridge = Self(Arc::new(inner));
        spawn(bridge.clone().run_commands(orders));
        let opener = bridge.opener();
        let watches = Watches {
            peers: peers_watch,
            listening,
            kept,
            capacity,
            #[cfg(not(target_family = "wasm"))]
            relays: watch::channel(Vec::new()).1,
            #[cfg(not(target_family = "wasm"))]
            refusals: watch::channel(Default::default()).1,
        };
        let network = Network {
            local,
            commands,
            opener,
            routes,
            faults: Faults::default(),
            watches,
            #[cfg(not(target_family = "wasm"))]
            calls: Default::default(),
            #[cfg(not(target_family = "wasm"))]
            announced: Arc::default(),
        };
        (network, bridge)
    }

    /// Reports that a peer has connected.
    ///
    /// Exactly one side passes `asks`, and starts to sync at once. Call the other side first, because messages from an
    /// unknown peer are rejected.
    pub fn here(&self, peer: PeerId, asks: bool) {
        self.connect(peer, asks, false);
    }

    /// Reports that a part of this device has connected, such as another tab of its browser.
    ///
    /// That peer starts the sync. It stores nothing, so it never counts for receipts.
    pub fn inside(&self, peer: PeerId) {
        self.connect(peer, false, true);
    }

    fn connect(&self, peer: PeerId, asks: bool, inner: bool) {
        let address = Multiaddr::empty().with(multiaddr::Protocol::P2p(peer));
        let connected = Connected { address, dialled: asks, we_dialled: asks, inner, sleeps: false };
        self.0.routes.show(&self.0.peers, peer, Some(connected));
    }

    /// Reports that a peer has disconnected. Messages in flight are lost.
    pub fn gone(&self, peer: PeerId) {
        self.0.state().inlets.retain(|(of, _), _| *of != peer);
        self.0.routes.show(&self.0.peers, peer, None);
    }

    /// Delivers a message from a peer. Fails if it is malformed; the host should then disconnect the peer.
    pub fn arrived(&self, peer: PeerId, message: &[u8]) -> Result<(), NetworkError> {
        let malformed = || NetworkError::Setup(format!("{peer} sent a malformed message"));
        if message.len() > MESSAGE_BYTES || !self.0.peers.borrow().contains_key(&peer) {
            return Err(malformed());
        }
        match codec::decode(message).map_err(|_| malformed())? {
            Message::Data(name, bytes) => self.data(peer, name.there(), bytes),
            // Dropping the inlet ends the stream for its reader.
            Message::Close(name) => drop(self.0.state().inlets.remove(&(peer, name.there()))),
            Message::Gossip(topic, data) => self.gossip(peer, topic, data),
        }
        Ok(())
    }

    /// Sets the addresses where other nodes can reach this one. Tickets include them.
    pub fn reached(&self, addresses: Vec<Multiaddr>) {
        self.0.listening.send_replace(addresses);
    }

    /// Sends gossip to the host's end of a peer.
    pub(super) fn pass(&self, peer: PeerId, space: &SpaceId, data: Vec<u8>) {
        self.send(peer, &Message::Gossip(topic(space), data));
    }

    fn data(&self, peer: PeerId, name: Name, bytes: Vec<u8>) {
        let mut state = self.0.state();
        if let Some(inlet) = state.inlets.get(&(peer, name)) {
            if !inlet.push(bytes) {
                debug!(%peer, "closing a stream that is not read");
                state.inlets.remove(&(peer, name));
            }
            return;
        }
        // Data for an unknown stream opens it if it is the peer's. If it is ours, it has already ended here.
        let open = state.inlets.keys().filter(|(of, _)| *of == peer).count();
        if name.ours || open >= STREAMS + 2 * self.0.routes.spaces() {
            return;
        }
        let (inlet, pipe) = self.pipe(peer, name);
        inlet.push(bytes);
        state.inlets.insert((peer, name), inlet);
        drop(state);
        self.0.routes.welcome(peer, Stream::new(pipe), self.0.patience);
    }

    fn gossip(&self, peer: PeerId, topic: [u8; 16], data: Vec<u8>) {
        if data.len() > GOSSIP_BYTES {
            return;
        }
        let message = message_id(&topic, &data);
        let spaces = self.0.routes.gossiping();
        let Some(space) = spaces.iter().find(|space| super::topic(space) == topic) else { return };
        let Some(replica) = self.0.routes.of(space) else { return };
        let mut state = self.0.state();
        if !state.note(&message) {
            return;
        }
        // Gossip is dropped if the queue is full. It then gets no verdict, so it must not be stored.
        let heard = Heard { message: message.clone(), from: peer, data: data.clone() };
        if replica.try_send(Arrival::Gossip(heard)).is_ok() {
            // The verdict cannot overtake this: it needs the lock.
            state.unjudged.insert(message, Message::Gossip(topic, data));
        }
    }

    /// Creates both ends of a stream's incoming pipe.
    fn pipe(&self, peer: PeerId, name: Name) -> (Inlet, Pipe) {
        let bridge = self.clone();
        Pipe::new(move |bytes| {
            // Send nothing on an ended stream: the other side would treat it as a new one.
            let key = (peer, name);
            let is_open = match &bytes {
                Some(_) => bridge.0.state().inlets.contains_key(&key),
                None => bridge.0.state().inlets.remove(&key).is_some(),
            };
            if is_open {
                bridge.send(peer, &bytes.map_or(Message::Close(name), |bytes| Message::Data(name, bytes)));
            }
            is_open
        })
    }

    fn opener(&self) -> Opener {
        let bridge = self.clone();
        Arc::new(move |peer| {
            let mut state = bridge.0.state();
            state.opened += 1;
            let name = Name { number: state.opened, ours: true };
            let (inlet, pipe) = bridge.pipe(peer, name);
            state.inlets.insert((peer, name), inlet);
            drop(state);
            Box::pin(async move { Ok(Stream::new(pipe)) })
        })
    }

    fn send(&self, peer: PeerId, message: &Message) {
        if self.0.peers.borrow().contains_key(&peer) {
            self.0.carrier.carry(peer, codec::encode(message));
        }
    }

    /// Sends a message to all peers except one.
    fn spread(&self, message: &Message, but: Option<PeerId>) {
        let peers: Vec<PeerId> = self.0.peers.borrow().keys().copied().collect();
        peers.into_iter().filter(|peer| Some(*peer) != but).for_each(|peer| self.send(peer, message));
    }

    async fn run_commands(self, mut orders: mpsc::Receiver<Command>) {
        while let Some(order) = orders.recv().await {
            match order {
                // The caller may have stopped waiting.
                Command::Listen { address, answer } => {
                    let _ = answer.send(Err(NetworkError::Listen { address, error: NO_ADDRESSES.into() }));
                }
                Command::Dial { address, answer } => {
                    let _ = answer.send(Err(NetworkError::Dial { address, error: NO_ADDRESSES.into() }));
                }
                Command::Pause { paused, answer } => {
                    debug!(paused, "only the host can pause this network");
                    let error = "only the host can pause this network, by disconnecting its peers";
                    let _ = answer.send(Err(NetworkError::Setup(error.into())));
                }
                Command::Keep { address } => self.0.carrier.keep(&address),
                // Only the host can stop dialling.
                Command::Release { address: _address } => {}
                // The host has room for every peer, and already has all messages.
                Command::Know { peer: _peer } => {}
                Command::Linger => {}
                Command::Publish { space, frame } => {
                    let topic = topic(&space);
                    self.0.state().note(&message_id(&topic, &frame));
                    self.spread(&Message::Gossip(topic, frame), None);
                }
                Command::Judge { message, from, verdict } => {
                    let judged = self.0.state().unjudged.remove(&message);
                    if let (Some(message), Verdict::Relay) = (judged, verdict) {
                        self.spread(&message, Some(from));
                    }
                }
                Command::Close { answer } => {
                    self.0.state().inlets.clear();
                    let _ = answer.send(());
                    return;
                }
            }
        }
    }
}

impl Inner {
    fn state(&self) -> std::sync::MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::network::pipe::UNREAD_BYTES;

    struct Discard;

    impl Carry for Discard {
        fn carry(&self, _: PeerId, _: Vec<u8>) {}
    }

    /// Regression: gossip that a full queue dropped stayed in memory until thousands of later messages had arrived.
    #[tokio::test]
    async fn dropped_gossip_is_not_kept_in_memory() {
        let (peer, space) = (PeerId::random(), SpaceId([1; 32]));
        let (network, bridge) = Bridge::join(PeerId::random(), Discard);
        let mut hosted = network.host(space);
        bridge.here(peer, false);
        let send = |data: Vec<u8>| {
            let message = Message::Gossip(topic(&space), data);
            bridge.arrived(peer, &codec::encode(&message)).expect("it is a message");
        };
        send(vec![1; GOSSIP_BYTES + 1]);
        assert!(bridge.0.state().unjudged.is_empty(), "too long");
        (0..=255).for_each(|n| send(vec![n; GOSSIP_BYTES]));
        let kept = bridge.0.state().unjudged.len();
        assert!((1..256).contains(&kept), "{kept}");
        for _ in 0..kept {
            let Arrival::Gossip(heard) = hosted.next().await else { panic!("there is no stream") };
            network.judge(heard.message, peer, Verdict::Ignore);
        }
        while !bridge.0.state().unjudged.is_empty() {
            tokio::task::yield_now().await;
        }
    }

    #[tokio::test]
    async fn a_peer_cannot_fill_memory_with_long_messages_or_unread_bytes() {
        let (peer, (_network, bridge)) = (PeerId::random(), Bridge::join(PeerId::random(), Discard));
        let send = |ours, bytes| {
            bridge.arrived(peer, &codec::encode(&Message::Data(Name { number: 0, ours }, vec![0; bytes])))
        };
        let streams = || bridge.0.state().inlets.len();
        assert!(send(true, 1).is_err(), "it is not connected");
        bridge.here(peer, false);
        assert!(send(true, MESSAGE_BYTES).is_err());
        send(false, 1).expect("a stream that has ended here");
        assert_eq!(streams(), 0);
        send(true, 1).expect("a new stream");
        assert_eq!(streams(), 1);
        (0..UNREAD_BYTES / 1024).for_each(|_| send(true, 1024).expect("a message"));
        assert_eq!(streams(), 0, "no task has read these bytes");
    }

    #[test]
    fn only_recent_gossip_is_remembered() {
        let mut state = State::default();
        assert!((0..=REMEMBERED).all(|id| state.note(&id.to_le_bytes())));
        assert_eq!([1_usize, 0].map(|id| state.note(&id.to_le_bytes())), [false, true]);
    }
}
