//! A node's network: its connected peers, and the streams and gossip of each hosted space.
//!
//! Replicas hold a [`Network`], which is cheap to clone. Their calls never wait for the *carrier*, which moves the
//! bytes. If its queue is full, gossip is dropped and other requests are repeated later.
//!
//! There are two carriers: libp2p ([`crate::swarm`]), and a host that moves whole messages ([`bridge`]), such as the
//! tabs of a browser or a test. A [`gateway`] connects the two.

pub mod address;
pub(crate) mod advice;
pub mod bridge;
#[cfg(not(target_family = "wasm"))]
pub mod calls;
mod capacity;
pub mod gateway;
mod greeting;
mod hint;
#[cfg(not(target_family = "wasm"))]
mod interfaces;
mod pipe;
#[cfg(not(target_family = "wasm"))]
mod roll_call;
mod routes;
mod settings;
#[cfg(not(target_family = "wasm"))]
mod sleepers;
mod slow;
mod stream;

use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use rejoin_core::SpaceId;
use rejoin_core::engine::Verdict;
use thiserror::Error;
use tokio::sync::mpsc::error::TrySendError;
use tokio::sync::{mpsc, oneshot, watch};

use crate::host::{ask, spawn_if_possible, timeout};
use crate::wire::Patience;
use crate::{Multiaddr, PeerId};
pub use capacity::{Capacity, FullNode};
pub use hint::{Hint, Hints};
pub(crate) use routes::{Arrival, Connected, Heard, Hosted, MessageId, PeersWatch, Routes};
pub(crate) use settings::Faults;
pub use settings::Settings;
#[cfg(not(target_family = "wasm"))]
pub use sleepers::{Digest, Sleepers};
pub(crate) use slow::SlowLines;
pub(crate) use stream::Stream;

/// Capacity of the carrier's command queue.
pub(crate) const COMMANDS: usize = 1024;

/// Maximum wait for a wildcard listener to report its first address.
const PLUGGED: Duration = Duration::from_secs(10);

/// Why no stream could be opened. A dead connection gives any of these, depending on which task notices first.
pub(crate) const NOT_CONNECTED: &str = "the peer is not connected";
pub(crate) const CONNECTION_CLOSED: &str = "the connection was closed";
pub(crate) const NOT_ACCEPTED: &str = "the peer did not accept a stream";

/// Maximum wait for the carrier to drop a dead connection. A peer that has reconnected never shows as gone.
const DROPPED: Duration = Duration::from_secs(1);

/// A network operation failed.
#[derive(Debug, Error)]
pub enum NetworkError {
    /// The node cannot listen on an address.
    #[error("cannot listen on {address}: {error}; {}", advice::for_listening(.address, .error))]
    Listen {
        /// The address.
        address: Multiaddr,
        /// The cause.
        error: String,
    },
    /// The transports cannot be set up.
    #[error("cannot set up the network: {0}")]
    Setup(String),
    /// A peer cannot be reached.
    #[error("cannot reach {address}: {error}{}", advice::for_dialling(.error))]
    Dial {
        /// Its address.
        address: Multiaddr,
        /// The cause.
        error: String,
    },
    /// The node is closed.
    #[error("the node is closed")]
    Closed,
}

/// An address that the node tries to stay connected to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Kept {
    /// The address.
    pub address: Multiaddr,
    /// Whether the peer at this address is connected.
    pub connected: bool,
    /// The number of failed dials since the last connection.
    pub failures: u32,
    /// The error of the last failed dial.
    pub error: Option<String>,
}

/// A request to the carrier.
pub(crate) enum Command {
    Listen { address: Multiaddr, answer: Answer<()> },
    Dial { address: Multiaddr, answer: Answer<PeerId> },
    Keep { address: Multiaddr },
    Release { address: Multiaddr },
    Know { peer: PeerId },
    Linger,
    Publish { space: SpaceId, frame: Vec<u8> },
    Judge { message: MessageId, from: PeerId, verdict: Verdict },
    Pause { paused: bool, answer: Answer<()> },
    Close { answer: oneshot::Sender<()> },
}

pub(crate) type Answer<T> = oneshot::Sender<Result<T, NetworkError>>;

/// Opens a sync stream to a connected peer.
pub(crate) type Opener = Arc<dyn Fn(PeerId) -> BoxFuture<'static, Result<Stream, String>> + Send + Sync>;

/// A handle to a node's network.
#[derive(Clone)]
pub struct Network {
    pub(crate) local: PeerId,
    pub(crate) commands: mpsc::Sender<Command>,
    pub(crate) opener: Opener,
    pub(crate) routes: Arc<Routes>,
    pub(crate) faults: Faults,
    pub(crate) watches: Watches,
    #[cfg(not(target_family = "wasm"))]
    pub(crate) calls: calls::Calls,
    #[cfg(not(target_family = "wasm"))]
    pub(crate) announced: Arc<[Multiaddr]>,
}

/// The state that the carrier publishes.
#[derive(Clone)]
pub(crate) struct Watches {
    pub(crate) peers: PeersWatch,
    pub(crate) listening: watch::Receiver<Vec<Multiaddr>>,
    pub(crate) kept: watch::Receiver<Vec<Kept>>,
    pub(crate) capacity: watch::Receiver<Capacity>,
    #[cfg(not(target_family = "wasm"))]
    pub(crate) relays: watch::Receiver<Vec<PeerId>>,
    #[cfg(not(target_family = "wasm"))]
    pub(crate) refusals: watch::Receiver<std::collections::BTreeMap<Multiaddr, &'static str>>,
}

impl std::fmt::Debug for Network {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Network({})", self.local)
    }
}

impl Network {
    /// Returns the id of this node.
    pub fn local(&self) -> PeerId {
        self.local
    }

    /// Watches the addresses that this node listens on, without its id. Only a [relayed](address::is_relayed) one ends in the id.
    pub fn listening(&self) -> watch::Receiver<Vec<Multiaddr>> {
        self.watches.listening.clone()
    }

    /// Listens on one more address. Takes up to ten seconds if no interface has an address.
    pub async fn listen(&self, address: Multiaddr) -> Result<(), NetworkError> {
        let is_any = address::ip_of(&address).is_some_and(|ip| ip.is_unspecified());
        let listening = self.ask(|answer| Command::Listen { address, answer });
        match is_any {
            // Without an interface address there is no event. The listener gets addresses when they appear.
            true => timeout(PLUGGED, listening).await.unwrap_or(Ok(Ok(())))?,
            false => listening.await?,
        }
    }

    /// Connects to a peer, unless it is connected.
    pub async fn dial(&self, address: Multiaddr) -> Result<PeerId, NetworkError> {
        self.ask(|answer| Command::Dial { address, answer }).await?
    }

    /// Stays connected to a peer: dials until it answers, and redials when the connection is lost.
    pub fn keep(&self, address: Multiaddr) {
        self.request(Command::Keep { address });
    }

    /// Stops dialling an address that was [kept](Self::keep). A connection stays until it is idle.
    pub fn release(&self, address: Multiaddr) {
        self.request(Command::Release { address });
    }

    /// Sends a command that is not repeated, so a full queue must not drop it. A node with many spaces fills the queue at its start.
    fn request(&self, command: Command) {
        if let Err(TrySendError::Full(command)) = self.commands.try_send(command) {
            let commands = self.commands.clone();
            spawn_if_possible(async move { drop(commands.send(command).await) });
        }
    }

    /// Records that a peer shares a space with this node, so that it is preferred over strangers.
    pub(crate) fn know(&self, peer: PeerId) {
        let _ = self.commands.try_send(Command::Know { peer });
    }

    /// Keeps the network up briefly, so that the last gossip of a closing replica is sent.
    pub(crate) fn linger(&self) {
        let _ = self.commands.try_send(Command::Linger);
    }

    /// Watches the addresses that the node stays connected to, and their state.
    pub fn kept(&self) -> watch::Receiver<Vec<Kept>> {
        self.watches.kept.clone()
    }

    /// Watches how many devices are connected or waiting, and which other nodes are full.
    pub fn capacity(&self) -> watch::Receiver<Capacity> {
        self.watches.capacity.clone()
    }

    /// Returns the last 64 relays that have given this node a reservation, or have carried one of its connections.
    #[cfg(not(target_family = "wasm"))]
    pub fn relays(&self) -> Vec<PeerId> {
        self.watches.relays.borrow().clone()
    }

    /// Returns the named relays that have answered but give this node no reservation, each with the cause and what to do.
    #[cfg(not(target_family = "wasm"))]
    pub fn refusing_relays(&self) -> Vec<(Multiaddr, &'static str)> {
        self.watches.refusals.borrow().clone().into_iter().collect()
    }

    /// Returns whether a peer is connected only through a relay, or `None` if it is not connected.
    pub fn is_relayed(&self, peer: &PeerId) -> Option<bool> {
        self.watches.peers.borrow().get(peer).map(|connected| address::is_relayed(&connected.address))
    }

    /// Whether a sync has failed with `why` because its connection gave no stream. If so, it waits until a dial no longer
    /// finds that connection.
    #[doc(hidden)]
    pub async fn has_lost(&self, peer: &PeerId, why: &str) -> bool {
        let is_lost =
            [NOT_CONNECTED, CONNECTION_CLOSED, NOT_ACCEPTED].iter().any(|words| why.starts_with(words));
        if is_lost {
            let mut peers = self.watches.peers.clone();
            let _ = timeout(DROPPED, peers.wait_for(|peers| !peers.contains_key(peer))).await;
        }
        is_lost
    }

    /// Whether a test wants the next gossiped message dropped.
    pub(crate) fn loses_gossip(&self) -> bool {
        cfg!(feature = "faults") && crate::keys::draw() % 1000 < u64::from(self.faults.gossip_loss)
    }

    /// Pauses or resumes the network. A paused node disconnects from all peers. It keeps listening, but rejects
    /// connections.
    pub async fn pause(&self, paused: bool) -> Result<(), NetworkError> {
        self.ask(|answer| Command::Pause { paused, answer }).await?
    }

    /// Leaves the network.
    pub async fn leave_all(&self) {
        // An error means that the carrier has already stopped.
        let _ = self.ask(|answer| Command::Close { answer }).await;
    }

    /// Whether a peer is a part of this device.
    pub(crate) fn is_inner(&self, peer: &PeerId) -> bool {
        self.watches.peers.borrow().get(peer).is_some_and(|connected| connected.inner)
    }

    pub(crate) fn peers(&self) -> PeersWatch {
        self.watches.peers.clone()
    }

    pub(crate) fn patience(&self) -> Patience {
        self.faults.patience
    }

    /// Hosts a space. Its streams and gossip arrive at the returned value until that is dropped.
    pub(crate) fn host(&self, space: SpaceId) -> Hosted {
        #[cfg(not(target_family = "wasm"))]
        self.routes.hints.get_or_init(|| Hints::at(&self.local));
        self.routes.host(space)
    }

    /// Publishes a frame by gossip. If it is dropped, sync delivers its contents later.
    pub(crate) fn publish(&self, space: SpaceId, frame: Vec<u8>) {
        let _ = self.commands.try_send(Command::Publish { space, frame });
    }

    pub(crate) fn judge(&self, message: MessageId, from: PeerId, verdict: Verdict) {
        let _ = self.commands.try_send(Command::Judge { message, from, verdict });
    }

    /// Opens a sync stream to a connected peer. The caller sends the greeting.
    pub(crate) async fn open_stream(&self, peer: PeerId, space: SpaceId) -> Result<Stream, String> {
        if !self.watches.peers.borrow().contains_key(&peer) {
            return Err(NOT_CONNECTED.into());
        }
        let mut stream = (self.opener)(peer).await?;
        if stream.has_mesh {
            let (hint, time) = (hint::frame(&peer, &space), self.patience().greeting);
            crate::wire::write_within(&mut stream, &hint, false, time)
                .await
                .map_err(|error| error.to_string())?;
        }
        Ok(stream)
    }

    async fn ask<T>(&self, command: impl FnOnce(oneshot::Sender<T>) -> Command) -> Result<T, NetworkError> {
        ask(&self.commands, command).await.ok_or(NetworkError::Closed)
    }
}

/// Returns the gossip topic of a space. The topic does not reveal the space's id.
pub(crate) fn topic(space: &SpaceId) -> [u8; 16] {
    let hash = blake3::derive_key("rejoin 2026 gossip topic", &space.0);
    std::array::from_fn(|at| hash[at])
}

/// Returns the id of a gossip message, so that no node relays it twice.
pub(crate) fn message_id(topic: &[u8], data: &[u8]) -> MessageId {
    let mut hasher = blake3::Hasher::new();
    hasher.update(topic).update(data);
    hasher.finalize().as_bytes()[..16].to_vec()
}
