//! The far end of a [`Bridge`]: forwards a node's messages unchanged to the peers of another network, and back.
//!
//! A page has two modules: the library, and libp2p, which is equally large and is loaded later or never. The library's
//! node knows only its bridge. A gateway in the other module represents all peers that libp2p has found.
//!
//! Streams are joined end to end, so signatures and proofs hold between the two nodes. The gateway decodes only the
//! greeting, to learn the space.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::io;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use futures::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};
use litemap::LiteMap;
use rejoin_core::SpaceId;
use rejoin_core::engine::Verdict;
use tracing::debug;

use super::bridge::{Bridge, Carry};
use super::{Arrival, Connected, Heard, Kept, MessageId, Network, NetworkError, Stream, message_id, topic};
use crate::features::EDITION;
use crate::host::{JoinHandle, spawn};
use crate::wire;
use crate::{Multiaddr, PeerId};

/// Size of the copy buffer.
const PIECE: usize = 16 * 1024;
/// Maximum number of gossip messages that wait for the node's verdict. Older ones are not relayed.
const UNJUDGED: usize = 256;

/// The owner of the node's end of the bridge. These methods must not call the gateway synchronously.
pub trait Host: Send + Sync + 'static {
    /// A peer has connected: call [`Bridge::here`].
    fn met(&self, peer: PeerId, asks: bool);
    /// A peer has disconnected: call [`Bridge::gone`].
    fn gone(&self, peer: PeerId);
    /// A peer has sent a message: call [`Bridge::arrived`].
    fn carry(&self, from: PeerId, message: Vec<u8>);
    /// The node's addresses have changed: call [`Bridge::reached`].
    fn reached(&self, addresses: Vec<Multiaddr>);
    /// The state of the kept addresses has changed.
    fn kept(&self, addresses: &[Kept]);
}

#[derive(Default)]
struct Unjudged {
    by_id: BTreeMap<MessageId, (MessageId, PeerId)>,
    order: VecDeque<MessageId>,
}

struct Inner {
    /// The network towards the node. Each of its streams arrives under the id of the peer that it is for.
    near: Network,
    bridge: Bridge,
    /// The network towards the peers.
    far: Network,
    host: Arc<dyn Host>,
    met: Mutex<BTreeSet<PeerId>>,
    spaces: Mutex<BTreeMap<SpaceId, JoinHandle<()>>>,
    unjudged: Mutex<Unjudged>,
}

struct ToHost(Arc<dyn Host>);

impl Carry for ToHost {
    fn carry(&self, to: PeerId, message: Vec<u8>) {
        self.0.carry(to, message);
    }
}

/// Connects a node's bridge to another network. Cheap to clone.
#[derive(Clone)]
pub struct Gateway(Arc<Inner>);

impl std::fmt::Debug for Gateway {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Gateway({:?})", self.0.far)
    }
}

impl Gateway {
    /// Connects the node behind `host` to the peers of `far`. The node and `far` must have the same id.
    pub fn between(host: impl Host, far: Network) -> Self {
        let host: Arc<dyn Host> = Arc::new(host);
        let (near, bridge) = Bridge::join(far.local(), ToHost(host.clone()));
        let inner = Inner {
            near,
            bridge,
            far,
            host,
            met: Mutex::default(),
            spaces: Mutex::default(),
            unjudged: Mutex::default(),
        };
        let gateway = Self(Arc::new(inner));
        spawn(gateway.clone().follow_peers());
        spawn(gateway.clone().follow_addresses());
        gateway
    }

    /// Starts to forward the streams and gossip of a space.
    pub fn host(&self, space: SpaceId) {
        let mut spaces = lock(&self.0.spaces);
        spaces.entry(space).or_insert_with(|| spawn(self.clone().forward(space)));
    }

    /// Stops forwarding a space.
    pub fn leave(&self, space: &SpaceId) {
        if let Some(task) = lock(&self.0.spaces).remove(space) {
            task.abort();
        }
    }

    /// Stays connected to a peer from now on.
    pub fn keep(&self, address: Multiaddr) {
        self.0.far.keep(address);
    }

    /// Delivers a message from the node to a peer. Fails if it is malformed or the peer is not connected.
    pub fn arrived(&self, to: PeerId, message: &[u8]) -> Result<(), NetworkError> {
        self.0.bridge.arrived(to, message)
    }

    /// Leaves the network.
    pub async fn close(&self) {
        let spaces = std::mem::take(&mut *lock(&self.0.spaces));
        spaces.values().for_each(JoinHandle::abort);
        self.0.far.leave_all().await;
    }

    async fn follow_peers(self) {
        let mut peers = self.0.far.peers();
        loop {
            let now = peers.borrow_and_update().clone();
            self.see(&now);
            if peers.changed().await.is_err() {
                self.see(&LiteMap::new());
                return;
            }
        }
    }

    async fn follow_addresses(self) {
        let (mut listening, mut kept) = (self.0.far.listening(), self.0.far.kept());
        loop {
            tokio::select! {
                changed = listening.changed() => match changed {
                    Ok(()) => {
                        let now = listening.borrow_and_update().clone();
                        self.0.host.reached(now);
                    }
                    Err(_) => return,
                },
                changed = kept.changed() => match changed {
                    Ok(()) => {
                        let now = kept.borrow_and_update().clone();
                        self.0.host.kept(&now);
                    }
                    Err(_) => return,
                },
            }
        }
    }

    /// Reports the connected peers to both ends of the bridge.
    fn see(&self, now: &LiteMap<PeerId, Connected>) {
        let mut met = lock(&self.0.met);
        met.retain(|peer| {
            let stays = now.contains_key(peer);
            if !stays {
                self.0.bridge.gone(*peer);
                self.0.host.gone(*peer);
            }
            stays
        });
        for (peer, connected) in now {
            if met.insert(*peer) {
                // The node may open a stream at once, so update this end first.
                self.0.bridge.here(*peer, false);
                self.0.host.met(*peer, connected.dialled);
            }
        }
    }

    async fn forward(self, space: SpaceId) {
        let (mut near, mut far) = (self.0.near.host(space), self.0.far.host(space));
        // The node decides what it publishes. The gateway cannot tell whether it has a peer of release 0.1.0.
        far.subscribe();
        loop {
            tokio::select! {
                arrival = near.next() => match arrival {
                    Arrival::Stream { peer, stream, first } => {
                        drop(spawn(connect(self.0.far.clone(), (peer, space), stream, first)));
                    }
                    Arrival::Gossip(heard) => self.publish(space, heard),
                },
                arrival = far.next() => match arrival {
                    Arrival::Stream { peer, stream, first } => {
                        // A stream can arrive before the notification that its peer has connected.
                        let now = self.0.far.peers().borrow().clone();
                        self.see(&now);
                        drop(spawn(connect(self.0.near.clone(), (peer, space), stream, first)));
                    }
                    Arrival::Gossip(heard) => self.hear(space, heard),
                },
            }
        }
    }

    /// Handles gossip from the node: its own message, or a received one that it has accepted.
    fn publish(&self, space: SpaceId, heard: Heard) {
        self.0.near.judge(heard.message.clone(), heard.from, Verdict::Ignore);
        match lock(&self.0.unjudged).by_id.remove(&heard.message) {
            Some((message, from)) => self.0.far.judge(message, from, Verdict::Relay),
            None => self.0.far.publish(space, heard.data),
        }
    }

    fn hear(&self, space: SpaceId, heard: Heard) {
        let id = message_id(&topic(&space), &heard.data);
        let mut unjudged = lock(&self.0.unjudged);
        if unjudged.by_id.insert(id.clone(), (heard.message, heard.from)).is_none() {
            unjudged.order.push_back(id);
        }
        if unjudged.order.len() > UNJUDGED
            && let Some(oldest) = unjudged.order.pop_front()
        {
            unjudged.by_id.remove(&oldest);
        }
        drop(unjudged);
        self.0.bridge.pass(heard.from, &space, heard.data);
    }
}

/// Opens a stream to the same peer at the other side, and joins the two.
async fn connect(there: Network, (peer, space): (PeerId, SpaceId), mut stream: Stream, first: Vec<u8>) {
    let opened = async {
        let mut other = there.open_stream(peer, space).await.map_err(io::Error::other)?;
        // The node must know of an older peer before it answers that peer.
        let edition = stream.edition.min(other.edition);
        if edition < EDITION {
            let near = if stream.edition == edition { &mut other } else { &mut stream };
            let frame = [wire::OLDER[0], wire::OLDER[1], edition];
            wire::write_within(near, &frame, true, there.patience().greeting).await?;
        }
        wire::write_within(&mut other, &first, true, there.patience().greeting).await?;
        // Only the gateway knows the negotiated protocol. A first mesh frame tells the node.
        if stream.has_mesh || other.has_mesh {
            let near = if stream.has_mesh { &mut other } else { &mut stream };
            wire::write_within(near, &wire::FIRST_MESH_FRAME, true, there.patience().greeting).await?;
        }
        Ok::<_, io::Error>(other)
    };
    match opened.await {
        Ok(other) => {
            let ((from_one, to_one), (from_other, to_other)) = (stream.split(), other.split());
            // One direction may end before the other. An error in one ends both.
            let joined = futures::future::try_join(copy(from_one, to_other), copy(from_other, to_one)).await;
            if let Err(error) = joined {
                debug!(%peer, %error, "a forwarded stream failed");
            }
        }
        // Dropping the stream signals the failure to its opener.
        Err(error) => debug!(%peer, %error, "cannot open a stream on the other side"),
    }
}

async fn copy(mut from: impl AsyncRead + Unpin, mut to: impl AsyncWrite + Unpin) -> io::Result<()> {
    let mut piece = vec![0; PIECE];
    loop {
        let read = from.read(&mut piece).await?;
        if read == 0 {
            return to.close().await;
        }
        to.write_all(&piece[..read]).await?;
        to.flush().await?;
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
