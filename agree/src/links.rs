//! Sends messages to other hubs, for Raft and for the other modules.

use std::collections::HashMap;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use openraft::errors::{RPCError, ReplicationClosed, StreamingError, Unreachable};
use openraft::network::{Backoff, RPCOption};
use openraft::raft::{AppendEntriesRequest, AppendResult, SnapshotResponse, VoteRequest, VoteResponse};
use openraft::{RaftNetworkFactory, RaftNetworkV2};
use rejoin::PeerId;
use rejoin::core::codec;
use rejoin::net::network::Network;
use rejoin::net::network::calls::{CallError, Protocol};
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::lock;
use crate::messages::{Appended, Message, Piece, Received};
use crate::types::{Hub, Seat, Snapshot, Types, Vote};

/// Carries a [`Message`]. A hub that cannot answer it sends no bytes.
pub(crate) const AGREE: Protocol = Protocol::new("/rejoin/agree/1", 1 << 20);
/// Carries a client's id and request to the leader. It has streams of its own, so that clients cannot hold up votes.
pub(crate) const FORWARD: Protocol = Protocol::new("/rejoin/forward/1", 16 * 1024);

/// The pause between two dials of one hub.
const DIAL_PAUSE: Duration = Duration::from_millis(500);
/// The time in which a follower must store entries and answer.
const APPEND_TIME: Duration = Duration::from_secs(1);
/// The pause before Raft sends to a hub again that it did not reach.
const RETRY: Duration = Duration::from_millis(100);

/// Cheap to clone.
#[derive(Clone)]
pub(crate) struct Links {
    pub(crate) network: Network,
    dialled: Arc<Mutex<HashMap<PeerId, Instant>>>,
    /// When each follower last answered entries or a heartbeat.
    answered: Arc<Mutex<HashMap<Seat, Instant>>>,
}

impl Links {
    pub(crate) fn new(network: Network) -> Self {
        Self { network, dialled: Arc::default(), answered: Arc::default() }
    }

    /// Whether a follower has answered lately. While the log is idle, a dead one lacks no entry.
    pub(crate) fn is_answering(&self, seat: Seat) -> bool {
        lock(&self.answered).get(&seat).is_some_and(|at| at.elapsed() < 2 * APPEND_TIME)
    }

    /// Fails at once if the hub is not connected, and dials it for a later call.
    pub(crate) async fn ask<T: Serialize + DeserializeOwned>(
        &self,
        hub: &Hub,
        protocol: Protocol,
        message: &(impl Serialize + Sync),
        within: Duration,
    ) -> Result<T, CallError> {
        let peer = hub.peer().ok_or_else(|| CallError::Unreachable("the hub has no id".into()))?;
        if peer != self.network.local() && !self.network.is_connected(&peer) {
            self.dial(peer, hub);
        }
        let answer = self.network.call(peer, protocol, &codec::encode(message), within).await?;
        codec::decode(&answer).map_err(|_| CallError::NoAnswer("it has lost its file, or has stopped".into()))
    }

    /// The node's own redialling would pause for seconds, and would go on after the hub is removed.
    fn dial(&self, peer: PeerId, hub: &Hub) {
        let mut dialled = lock(&self.dialled);
        dialled.retain(|_, at| at.elapsed() < DIAL_PAUSE);
        if let (false, Ok(address)) = (dialled.contains_key(&peer), hub.address.parse()) {
            dialled.insert(peer, Instant::now());
            let network = self.network.clone();
            tokio::spawn(async move { network.dial(address).await });
        }
    }
}

impl RaftNetworkFactory<Types> for Links {
    type Network = Link;

    async fn new_client(&mut self, seat: Seat, hub: &Hub) -> Link {
        Link { links: self.clone(), seat, hub: hub.clone() }
    }
}

/// Raft's way to one hub.
pub(crate) struct Link {
    links: Links,
    seat: Seat,
    hub: Hub,
}

impl Link {
    async fn send<T: Serialize + DeserializeOwned>(
        &self,
        message: Message,
        within: Duration,
    ) -> Result<T, Unreachable<Types>> {
        self.links.ask(&self.hub, AGREE, &message, within).await.map_err(|error| Unreachable::new(&error))
    }
}

impl RaftNetworkV2<Types> for Link {
    type SnapshotData = Vec<u8>;

    async fn vote(
        &mut self,
        request: VoteRequest<Types>,
        option: RPCOption,
    ) -> Result<VoteResponse<Types>, RPCError<Types>> {
        Ok(self.send(Message::Vote(self.seat, request.vote, request.last_log_id), option.hard_ttl()).await?)
    }

    /// Raft suggests to wait for one heartbeat. Then a follower with a slow disk would never count.
    async fn append_entries(
        &mut self,
        request: AppendEntriesRequest<Types>,
        _: RPCOption,
    ) -> Result<AppendResult<Types>, RPCError<Types>> {
        let (before, last) = (request.prev_log_id, request.last_log_id());
        let answer: Appended = self.send(Message::Append(self.seat, request), APPEND_TIME).await?;
        lock(&self.links.answered).insert(self.seat, Instant::now());
        Ok(answer.result(before, last).ok_or_else(|| Unreachable::from_string("its answer is impossible"))?)
    }

    async fn full_snapshot(
        &mut self,
        vote: Vote,
        snapshot: Snapshot,
        cancel: impl Future<Output = ReplicationClosed> + Send + 'static,
        option: RPCOption,
    ) -> Result<SnapshotResponse<Types>, StreamingError<Types>> {
        let send = async {
            let mut voted = vote;
            for piece in Piece::all(vote, &snapshot) {
                let answer: Received =
                    self.send(Message::Snapshot(self.seat, piece), option.hard_ttl()).await?;
                voted = answer.map_err(|_| Unreachable::from_string("it lacks a piece of the snapshot"))?;
                if voted > vote {
                    break;
                }
            }
            Ok(SnapshotResponse::new(voted))
        };
        tokio::select! {
            sent = send => sent,
            closed = cancel => Err(closed.into()),
        }
    }

    fn backoff(&self) -> Option<Backoff> {
        Some(Backoff::new(std::iter::repeat(RETRY)))
    }
}
