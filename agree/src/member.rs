//! This hub's view of its group: who belongs to it, and who leads.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use futures::StreamExt as _;
use futures::stream::FuturesUnordered;
use openraft::async_runtime::WatchReceiver as _;
use openraft::{Instant as _, ServerState};
use rejoin::PeerId;
use rejoin::claims::wire::{Id, Status};

use crate::links::{AGREE, Links};
use crate::lock;
use crate::messages::{Arriving, Greeting, Message};
use crate::store::Machine;
use crate::types::{Hub, Members, Seat, Types};

/// A follower has lost its leader after this long without a message: three heartbeats.
const SILENCE: Duration = Duration::from_millis(800);
/// A leader has lost its majority after this long without its answer.
const UNANSWERED: Duration = Duration::from_millis(1200);

pub(crate) type Raft = openraft::Raft<Types, Machine>;

pub(crate) struct Member {
    pub(crate) raft: Raft,
    pub(crate) machine: Machine,
    pub(crate) links: Links,
    pub(crate) seat: Seat,
    /// The hubs that this one was started with. They matter only until it votes.
    pub(crate) named: BTreeMap<PeerId, Hub>,
    /// Hubs that are not in this one's log, but in that of a hub that it knows. A leader may be among them.
    pub(crate) vouched: Mutex<BTreeSet<PeerId>>,
    /// When a message of the leader was last accepted.
    pub(crate) contact: Mutex<Option<Instant>>,
    pub(crate) arriving: Mutex<Arriving>,
    /// Held while the hubs are changed.
    pub(crate) changing: tokio::sync::Mutex<()>,
}

impl Member {
    pub(crate) fn local(&self) -> PeerId {
        self.links.network.local()
    }

    /// The newest members in the log.
    pub(crate) fn members(&self) -> Arc<Members> {
        self.raft.server_metrics().borrow_watched().membership_config.clone()
    }

    pub(crate) fn is_member(&self, peer: &PeerId) -> bool {
        self.members().nodes().any(|(_, hub)| hub.peer() == Some(*peer))
    }

    pub(crate) fn is_voter(&self) -> bool {
        self.members().voter_ids().any(|seat| seat == self.seat)
    }

    /// Whether a peer may take part in Raft.
    pub(crate) fn trusts(&self, peer: &PeerId) -> bool {
        self.is_member(peer)
            || lock(&self.vouched).contains(peer)
            || self.named.contains_key(peer) && !self.is_voter()
    }

    /// The leader, if it was in contact lately. Raft itself keeps a leader that is cut off.
    pub(crate) fn leader(&self) -> Option<Seat> {
        let metrics = self.raft.metrics();
        let now = metrics.borrow_watched();
        let is_alive = match now.state {
            // The only voter needs no answers, and gets none.
            ServerState::Leader if now.membership_config.voter_ids().eq([self.seat]) => true,
            ServerState::Leader => now.last_quorum_acked.is_some_and(|at| at.elapsed() < UNANSWERED),
            ServerState::Shutdown => false,
            _ => lock(&self.contact).is_some_and(|at| at.elapsed() < SILENCE),
        };
        now.current_leader.filter(|_| is_alive)
    }

    /// Waits until the leader is no longer this one.
    pub(crate) async fn leader_gone(&self, leader: Seat) {
        let mut changes = self.raft.server_metrics();
        while self.leader() == Some(leader) {
            if let Ok(Err(_)) = tokio::time::timeout(SILENCE / 8, changes.changed()).await {
                return;
            }
        }
    }

    /// Waits until Raft has stopped.
    pub(crate) async fn stopped(&self) {
        // An error means that Raft's task has ended.
        let _ = self.raft.metrics().wait_until(|now| now.running_state.is_err()).await;
    }

    pub(crate) fn greeting(&self) -> Greeting {
        Greeting {
            seat: self.seat,
            has_leader: self.leader().is_some(),
            members: self.members().nodes().filter_map(|(_, hub)| hub.peer().map(Id)).collect(),
            named: self.named.keys().copied().map(Id).collect(),
        }
    }

    /// Greets hubs, until all have answered or `is_enough` holds for the greetings so far.
    pub(crate) async fn greet(
        &self,
        hubs: Vec<Hub>,
        within: Duration,
        is_enough: impl Fn(&[(Hub, Greeting)]) -> bool,
    ) -> Vec<(Hub, Greeting)> {
        let mut asked = FuturesUnordered::new();
        for hub in hubs {
            asked.push(async move {
                let greeting = match hub.peer() == Some(self.local()) {
                    true => self.greeting(),
                    false => self.links.ask(&hub, AGREE, &Message::Hello, within).await.ok()?,
                };
                Some((hub, greeting))
            });
        }
        let mut greetings = Vec::new();
        while !is_enough(&greetings)
            && let Some(answer) = asked.next().await
        {
            greetings.extend(answer);
        }
        greetings
    }

    pub(crate) fn status(&self) -> Status {
        let (leader, now) = (self.leader(), self.raft.metrics().borrow_watched().clone());
        let length = now.last_log_index.map_or(0, |last| last + 1);
        let members = now.membership_config.membership();
        let hubs = members.nodes().filter_map(|(seat, hub)| {
            let stored = now.replication.as_ref().and_then(|all| *all.get(seat)?);
            let stored = stored.filter(|_| *seat == self.seat || self.links.is_answering(*seat));
            let behind = stored.map(|stored| length.saturating_sub(stored.index + 1));
            Some((
                Id(hub.peer()?),
                hub.address.clone(),
                members.voter_ids().any(|voter| voter == *seat),
                behind,
            ))
        });
        let mut hubs: Vec<_> = hubs.collect();
        hubs.sort();
        let ((claims, token), (is_open, devices)) =
            self.machine.read(|claims| (claims.counts(), claims.access()));
        let leader = leader.and_then(|seat| members.get_node(&seat)?.peer()).map(Id);
        let entries = length.saturating_sub(now.purged.map_or(0, |purged| purged.index + 1));
        Status { hub: Id(self.local()), leader, hubs, claims, token, entries, is_open, devices }
    }
}

/// Whether `counts` holds for more than half of the voters.
pub(crate) fn is_majority(
    voters: &BTreeSet<Seat>,
    greetings: &[(Hub, Greeting)],
    counts: impl Fn(&Greeting) -> bool,
) -> bool {
    let agrees =
        |seat: &&Seat| greetings.iter().any(|(_, greeting)| greeting.seat == **seat && counts(greeting));
    2 * voters.iter().filter(agrees).count() > voters.len()
}
