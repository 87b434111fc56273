//! Answers clients and other hubs. A follower forwards a client's request to the leader, which decides who may do what.

use std::sync::Arc;
use std::time::{Duration, Instant};

use openraft::async_runtime::WatchReceiver as _;
use openraft::raft::VoteRequest;
use rejoin::PeerId;
use rejoin::claims::wire::{Id, PROTOCOL, Reply, Request, Status};
use rejoin::core::codec;
use rejoin::net::network::calls::Serving;
use tokio::sync::{mpsc, oneshot};
use tokio::time::timeout;

use crate::links::{AGREE, FORWARD};
use crate::lock;
use crate::member::Member;
use crate::messages::{Appended, Message, Piece, Received};
use crate::proposer::Proposal;

/// The longest wait for the leader's answer, and for a change of the hubs. The loss of the leader ends the wait sooner.
const ANSWER_TIME: Duration = Duration::from_secs(10);
const CHANGE_TIME: Duration = Duration::from_secs(60);

#[derive(Clone)]
pub(crate) struct Requests {
    pub(crate) member: Arc<Member>,
    pub(crate) proposals: mpsc::Sender<Proposal>,
}

impl Requests {
    pub(crate) fn serve(self) -> [Serving; 3] {
        let network = self.member.links.network.clone();
        let (trusting, knowing) = (self.member.clone(), self.member.clone());
        let (for_hubs, for_followers) = (self.clone(), self.clone());
        [
            network.serve(
                AGREE,
                move |peer| trusting.trusts(peer),
                move |_, bytes| for_hubs.clone().of_hub(bytes),
            ),
            network.serve(
                FORWARD,
                move |peer| knowing.is_member(peer),
                move |_, bytes| for_followers.clone().of_follower(bytes),
            ),
            network.serve(PROTOCOL, |_| true, move |peer, bytes| self.clone().of_client(peer, bytes)),
        ]
    }

    async fn of_hub(self, bytes: Vec<u8>) -> Vec<u8> {
        tokio::select! {
            biased;
            answer = self.answer_hub(&bytes) => answer.unwrap_or_default(),
            // A message that is sent while Raft stops can stay in its channel, and is then never answered.
            () = self.member.stopped() => Vec::new(),
        }
    }

    async fn answer_hub(&self, bytes: &[u8]) -> Option<Vec<u8>> {
        let Member { raft, seat: own, contact, .. } = &*self.member;
        match codec::decode(bytes) {
            Ok(Message::Hello) => Some(codec::encode(&self.member.greeting())),
            Ok(Message::Vote(seat, vote, last)) if seat == *own => {
                Some(codec::encode(&raft.vote(VoteRequest::new(vote, last)).await.ok()?))
            }
            Ok(Message::Append(seat, request)) if seat == *own => {
                let last = request.last_log_id();
                let answer = Appended::of(raft.append_entries(request).await.ok()?, last);
                if !matches!(answer, Appended::HigherVote(_)) {
                    *lock(contact) = Some(Instant::now());
                }
                Some(codec::encode(&answer))
            }
            Ok(Message::Snapshot(seat, piece)) if seat == *own => {
                Some(codec::encode(&self.receive(piece).await?))
            }
            _ => None,
        }
    }

    /// Returns `None` if Raft has stopped.
    async fn receive(&self, piece: Piece) -> Option<Received> {
        let Member { raft, arriving, .. } = &*self.member;
        let (own, leaders) = (raft.server_metrics().borrow_watched().vote, piece.vote);
        // A deposed leader must not disturb the snapshot of its successor.
        let added = if own > leaders { Ok(None) } else { lock(arriving).add(piece) };
        Some(match added {
            Ok(Some(snapshot)) => Ok(raft.install_full_snapshot(leaders, snapshot).await.ok()?.vote),
            incomplete => incomplete.map(|_| own),
        })
    }

    async fn of_follower(self, bytes: Vec<u8>) -> Vec<u8> {
        codec::encode(&match codec::decode(&bytes) {
            Ok((Id(client), request)) if self.member.leader() == Some(self.member.seat) => {
                self.decide(client, request).await
            }
            Ok(_) => Reply::NoMajority,
            Err(_) => unknown(),
        })
    }

    async fn of_client(self, client: PeerId, bytes: Vec<u8>) -> Vec<u8> {
        let Ok(request) = codec::decode::<Request>(&bytes) else { return codec::encode(&unknown()) };
        let is_status = request == Request::Status;
        let reply = match self.member.leader() {
            Some(leader) if leader == self.member.seat => self.decide(client, request).await,
            Some(leader) => tokio::select! {
                reply = self.forward(leader, client, request) => reply.unwrap_or(Reply::NoMajority),
                () = self.member.leader_gone(leader) => Reply::NoMajority,
            },
            None => Reply::NoMajority,
        };
        codec::encode(&match reply {
            Reply::Status(status) => {
                let Status { hub, entries, .. } = self.member.status();
                Reply::Status(Status { hub, entries, ..status })
            }
            Reply::NoMajority if is_status && self.admits(client) => {
                Reply::Status(Status { leader: None, ..self.member.status() })
            }
            reply => reply,
        })
    }

    async fn forward(&self, leader: u64, client: PeerId, request: Request) -> Option<Reply> {
        let hub = self.member.members().membership().get_node(&leader)?.clone();
        let within = time_for(&request);
        self.member.links.ask(&hub, FORWARD, &(Id(client), request), within).await.ok()
    }

    /// All hubs count as one device.
    fn device(&self, client: PeerId) -> Option<Id> {
        (client != self.member.local() && !self.member.is_member(&client)).then_some(Id(client))
    }

    fn admits(&self, client: PeerId) -> bool {
        let device = self.device(client);
        self.member.machine.read(|claims| claims.admits(device))
    }

    /// Answers as the leader.
    async fn decide(&self, client: PeerId, request: Request) -> Reply {
        let (device, within) = (self.device(client), time_for(&request));
        let decided = async {
            match request {
                Request::Act(act) => {
                    act.check().map_err(Reply::Invalid)?;
                    let (answer, reply) = oneshot::channel();
                    self.proposals
                        .send(Proposal { device, act, answer })
                        .await
                        .map_err(|_| Reply::NoMajority)?;
                    reply.await.map_err(|_| Reply::NoMajority)
                }
                Request::Status if self.admits(client) => Ok(Reply::Status(self.member.status())),
                Request::Add(address) if device.is_none() => {
                    self.member.add(&address).await.map(|()| Reply::Done)
                }
                Request::Remove(Id(hub)) if device.is_none() => {
                    self.member.remove(hub).await.map(|()| Reply::Done)
                }
                _ => Err(Reply::NotAllowed),
            }
        };
        tokio::select! {
            biased;
            reply = timeout(within, decided) => reply.map_or(Reply::NoMajority, |(Ok(reply) | Err(reply))| reply),
            () = self.member.leader_gone(self.member.seat) => Reply::NoMajority,
        }
    }
}

const fn time_for(request: &Request) -> Duration {
    match request {
        Request::Add(_) | Request::Remove(_) => CHANGE_TIME,
        Request::Act(_) | Request::Status => ANSWER_TIME,
    }
}

fn unknown() -> Reply {
    Reply::Invalid("the hub does not understand this request: it may need an update".into())
}
