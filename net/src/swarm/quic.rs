//! Ends QUIC connections. When a program ends, the kernel closes its TCP connections, but QUIC only falls silent.
//!
//! So a closing node says goodbye. And if a peer connects a second time, its older connections are probed.

use std::collections::{BTreeSet, HashMap};
use std::time::Duration;

use futures::StreamExt;
use libp2p::swarm::{ConnectionId, SwarmEvent};
use libp2p::{Multiaddr, PeerId, Swarm};
use tokio::sync::oneshot;
use tokio::sync::oneshot::error::TryRecvError;

use super::behaviour::Behaviour;
use super::streams::{Open, Purpose};
use crate::host::{Instant, sleep, timeout};
use crate::network::Stream;
use crate::network::address::{Transport, is_relayed};

/// Once another connection of the peer has answered, a probe gets this time plus two round trips.
const SLACK: Duration = Duration::from_secs(1);
/// The limit for closing all connections. That needs no answer from a peer.
const CLOSING: Duration = Duration::from_secs(1);
/// The time for sending the last packets. libp2p does not report that they have left.
const SENDING: Duration = Duration::from_millis(10);

/// A request for a stream. Even a refusal shows that the connection lives.
struct Probe {
    answer: oneshot::Receiver<Result<Stream, String>>,
    sent: Instant,
    /// Set when another connection of the peer has answered.
    deadline: Option<Instant>,
}

/// The direct QUIC connections in use.
#[derive(Default)]
pub(super) struct Quic {
    connections: BTreeSet<ConnectionId>,
    probes: HashMap<(PeerId, ConnectionId), Probe>,
}

impl Quic {
    pub(super) fn add(&mut self, id: ConnectionId, address: &Multiaddr) {
        if Transport::of(address) == Transport::Quic && !is_relayed(address) {
            self.connections.insert(id);
        }
    }

    pub(super) fn remove(&mut self, peer: PeerId, id: ConnectionId) {
        self.connections.remove(&id);
        self.probes.remove(&(peer, id));
    }

    /// Probes those of a peer's connections that use QUIC.
    pub(super) fn probe(&mut self, swarm: &mut Swarm<Behaviour>, peer: PeerId, ids: Vec<ConnectionId>) {
        for id in ids {
            if self.connections.contains(&id) && self.unanswered(peer, id).is_none() {
                let (answer, answered) = oneshot::channel();
                swarm.behaviour_mut().streams.open(peer, id, Open { purpose: Purpose::Call, answer });
                self.probes
                    .insert((peer, id), Probe { answer: answered, sent: Instant::now(), deadline: None });
            }
        }
    }

    /// One of a peer's connections has answered a ping.
    pub(super) fn on_answer(
        &mut self,
        peer: PeerId,
        live: ConnectionId,
        all: Vec<ConnectionId>,
        round_trip: Duration,
    ) {
        self.probes.remove(&(peer, live));
        for id in all {
            if let Some(probe) = self.unanswered(peer, id) {
                probe.deadline.get_or_insert(Instant::now() + SLACK + 2 * round_trip);
            }
        }
    }

    /// Whether a connection has left its probe unanswered for longer than `time`.
    pub(super) fn is_silent(&mut self, peer: PeerId, id: ConnectionId, time: Duration) -> bool {
        self.unanswered(peer, id).is_some_and(|probe| probe.sent.elapsed() > time)
    }

    /// Returns the connections whose probes have just failed.
    pub(super) fn take_dead(&mut self) -> Vec<(PeerId, ConnectionId)> {
        self.probes.retain(|_, probe| probe.is_waiting());
        let late = self.probes.extract_if(|_, probe| probe.deadline.is_some_and(|at| at <= Instant::now()));
        late.map(|(connection, _)| connection).collect()
    }

    fn unanswered(&mut self, peer: PeerId, id: ConnectionId) -> Option<&mut Probe> {
        let probe = self.probes.get_mut(&(peer, id))?;
        probe.is_waiting().then_some(probe)
    }

    /// Closes all connections, and refuses new ones.
    pub(super) async fn close(&mut self, swarm: &mut Swarm<Behaviour>) {
        if self.connections.is_empty() {
            return;
        }
        swarm.behaviour_mut().sources.is_paused = true;
        self.connections.retain(|id| swarm.close_connection(*id));
        let closed = async {
            while !self.connections.is_empty() {
                if let SwarmEvent::ConnectionClosed { connection_id, .. } = swarm.select_next_some().await {
                    self.connections.remove(&connection_id);
                }
            }
        };
        let _ = timeout(CLOSING, closed).await;
        sleep(SENDING).await;
    }
}

impl Probe {
    fn is_waiting(&mut self) -> bool {
        matches!(self.answer.try_recv(), Err(TryRecvError::Empty))
    }
}
