//! The messages between hubs, and Raft's side of sending them.

use std::collections::HashMap;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use openraft::error::{InstallSnapshotError, RPCError, RaftError, RemoteError, Unreachable};
use openraft::network::{Backoff, RPCOption};
use openraft::raft::{
    AppendEntriesRequest, AppendEntriesResponse, InstallSnapshotRequest, InstallSnapshotResponse,
    VoteRequest, VoteResponse,
};
use openraft::{LogId, RaftNetwork, RaftNetworkFactory, Vote};
use rejoin::PeerId;
use rejoin::claims::wire::Id;
use rejoin::core::codec;
use rejoin::net::network::Network;
use rejoin::net::network::calls::{CallError, Protocol};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use tokio::task::JoinHandle;

use crate::lock;
use crate::types::{Hub, Seat, Types};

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

/// Raft's messages name the seat that they are for.
#[derive(Serialize, Deserialize)]
pub(crate) enum Message {
    /// Asks for a [`Greeting`].
    Hello,
    Vote(Seat, VoteRequest<Seat>),
    Append(Seat, AppendEntriesRequest<Types>),
    Snapshot(Seat, InstallSnapshotRequest<Types>),
}

/// What a hub says of itself.
#[derive(Serialize, Deserialize)]
pub(crate) struct Greeting {
    pub(crate) seat: Seat,
    pub(crate) has_leader: bool,
    /// The hubs in its log. Empty if it was never in a group.
    pub(crate) members: Vec<Id>,
    /// The hubs that it was started with, in order.
    pub(crate) named: Vec<Id>,
}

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
        Link { links: self.clone(), seat, hub: hub.clone(), appending: None }
    }
}

/// Raft's way to one hub.
pub(crate) struct Link {
    links: Links,
    seat: Seat,
    hub: Hub,
    /// The last call with entries or a heartbeat, until Raft has taken its answer.
    appending: Option<(Appended, AppendCall)>,
}

type AppendCall = JoinHandle<Result<AppendEntriesResponse<Seat>, CallError>>;

/// What the answer to an append depends on: the leader, the entry before, and the last entry.
type Appended = (Vote<Seat>, Option<LogId<Seat>>, Option<LogId<Seat>>);

type Sent<T, E = openraft::error::Infallible> = Result<T, RPCError<Seat, Hub, RaftError<Seat, E>>>;

impl Link {
    async fn send<T: Serialize + DeserializeOwned>(
        &self,
        message: Message,
        option: RPCOption,
    ) -> Result<T, Unreachable> {
        self.links
            .ask(&self.hub, AGREE, &message, option.hard_ttl())
            .await
            .map_err(|error| Unreachable::new(&error))
    }
}

impl RaftNetwork<Types> for Link {
    async fn vote(&mut self, request: VoteRequest<Seat>, option: RPCOption) -> Sent<VoteResponse<Seat>> {
        Ok(self.send(Message::Vote(self.seat, request), option).await?)
    }

    /// Raft gives up after one heartbeat, and asks again. The call goes on, and the repetition takes its answer. Otherwise a
    /// follower with a slow disk would never count.
    async fn append_entries(
        &mut self,
        request: AppendEntriesRequest<Types>,
        _: RPCOption,
    ) -> Sent<AppendEntriesResponse<Seat>> {
        let about = (request.vote, request.prev_log_id, request.entries.last().map(|entry| entry.log_id));
        let (links, hub, message) =
            (self.links.clone(), self.hub.clone(), Message::Append(self.seat, request));
        let send =
            || (about, tokio::spawn(async move { links.ask(&hub, AGREE, &message, APPEND_TIME).await }));
        let answer = match self.appending.take().filter(|(earlier, _)| *earlier == about) {
            // The follower still needs this heartbeat.
            Some((_, late)) if late.is_finished() && about.2.is_none() => {
                self.appending = Some(send());
                late.await
            }
            earlier => {
                let answer = (&mut self.appending.insert(earlier.unwrap_or_else(send)).1).await;
                self.appending = None;
                answer
            }
        };
        let answer =
            answer.map_err(|error| Unreachable::new(&error))?.map_err(|error| Unreachable::new(&error))?;
        lock(&self.links.answered).insert(self.seat, Instant::now());
        Ok(answer)
    }

    async fn install_snapshot(
        &mut self,
        request: InstallSnapshotRequest<Types>,
        option: RPCOption,
    ) -> Sent<InstallSnapshotResponse<Seat>, InstallSnapshotError> {
        let answer: Result<_, InstallSnapshotError> =
            self.send(Message::Snapshot(self.seat, request), option).await?;
        answer.map_err(|error| RemoteError::new(self.seat, RaftError::APIError(error)).into())
    }

    fn backoff(&self) -> Backoff {
        Backoff::new(std::iter::repeat(RETRY))
    }
}
