//! Adds and removes hubs, on the leader. If the old and the new majorities may be disjoint, the change passes through joint consensus.

#![expect(clippy::result_large_err, reason = "the error is the reply to a rare request")]

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use openraft::ChangeMembers;
use rejoin::claims::wire::Reply;
use rejoin::core::codec;
use rejoin::net::network::calls::CallError;
use rejoin::{Multiaddr, PeerId};

use crate::links::AGREE;
use crate::member::{Member, is_majority};
use crate::messages::{Greeting, Message};
use crate::types::{Hub, Members, Seat};

/// The most hubs of a group. One more may be there to replace another.
pub(crate) const MOST_HUBS: usize = 7;
/// The wait for a hub's greeting.
const GREETING_TIME: Duration = Duration::from_millis(1500);
/// The time in which a new hub must receive the claims.
const CATCH_UP: Duration = Duration::from_secs(50);

/// The reply, if the change was not made.
type Changed = Result<(), Reply>;

impl Member {
    pub(crate) async fn add(&self, address: &str) -> Changed {
        let address: Multiaddr =
            address.parse().map_err(|_| Reply::Invalid("that is not an address".into()))?;
        let hub = Hub::at(&address).map_err(Reply::Invalid)?;
        let _turn = self.changing.lock().await;
        let (greeting, members) = (self.meet(&address, &hub).await?, self.members());
        let known = members.membership().get_node(&greeting.seat);
        if known.is_none() && !greeting.members.is_empty()
            || known.is_some_and(|known| known.peer() != hub.peer())
        {
            return Err(Reply::Invalid(
                "that hub is or was in a group: stop it, delete its agree.redb, and start it again".into(),
            ));
        }
        if members.nodes().filter(|(_, other)| other.peer() != hub.peer()).count() >= MOST_HUBS {
            return Err(Reply::Invalid(format!("a group has at most {MOST_HUBS} hubs: remove one first")));
        }
        let mut former = seats_of(&members, hub.peer());
        former.remove(&greeting.seat);
        if known != Some(&hub) {
            self.change(ChangeMembers::SetNodes(BTreeMap::from([(greeting.seat, hub)]))).await?;
        }
        self.catch_up(greeting.seat).await?;
        self.replace(former, Some(greeting.seat)).await
    }

    pub(crate) async fn remove(&self, peer: PeerId) -> Changed {
        let _turn = self.changing.lock().await;
        self.replace(seats_of(&self.members(), Some(peer)), None).await
    }

    /// Dials a new hub, and waits for the dial.
    async fn meet(&self, address: &Multiaddr, hub: &Hub) -> Result<Greeting, Reply> {
        if hub.peer() == Some(self.local()) {
            return Ok(self.greeting());
        }
        let hello = codec::encode(&Message::Hello);
        let why = match self.links.network.call_at(address, AGREE, &hello, 3 * GREETING_TIME).await {
            Ok(answer) => match codec::decode(&answer) {
                Ok(greeting) => return Ok(greeting),
                Err(_) => "its answer is malformed".into(),
            },
            Err(CallError::NotServed | CallError::Denied) => {
                "start it with `rejoin serve --agree` and the addresses of the present hubs".into()
            }
            Err(error) => error.to_string(),
        };
        Err(Reply::Invalid(format!("the hub was not added: {why}")))
    }

    /// A hub that voted before it has the log would hold up all claims.
    async fn catch_up(&self, seat: Seat) -> Changed {
        let wanted = *self.members().log_id();
        let waiting = self.raft.wait(Some(CATCH_UP));
        let stored = waiting.metrics(
            |now| now.replication.as_ref().is_none_or(|all| all.get(&seat).is_some_and(|has| *has >= wanted)),
            "new hub",
        );
        stored.await.map(drop).map_err(|_| {
            Reply::Invalid("the hub has not received all claims yet: add it again, or remove it".into())
        })
    }

    /// Takes seats out of the group, and lets one vote. It also finishes a change that a former leader left half done.
    async fn replace(&self, gone: BTreeSet<Seat>, new: Option<Seat>) -> Changed {
        let members = self.members();
        let configs = members.membership().get_joint_config();
        let mut voters: BTreeSet<Seat> = configs.last().into_iter().flatten().copied().chain(new).collect();
        voters.retain(|seat| !gone.contains(seat));
        if voters.is_empty() {
            return Err(Reply::Invalid("the last hub of a group cannot be removed".into()));
        }
        if *configs != [voters.clone()] {
            let hubs =
                voters.iter().filter_map(|seat| members.membership().get_node(seat).cloned()).collect();
            let is_enough = |greetings: &[(Hub, Greeting)]| is_majority(&voters, greetings, |_| true);
            if !is_enough(&self.greet(hubs, GREETING_TIME, is_enough).await) {
                let why = "nothing was changed, because too few of the remaining hubs answer: first remove those that are down";
                return Err(Reply::Invalid(why.into()));
            }
            self.change(ChangeMembers::ReplaceAllVoters(voters)).await?;
        }
        let is_learner = |seat: &Seat| members.voter_ids().all(|voter| voter != *seat);
        let learners: BTreeSet<Seat> = gone.into_iter().filter(is_learner).collect();
        if learners.is_empty() { Ok(()) } else { self.change(ChangeMembers::RemoveNodes(learners)).await }
    }

    async fn change(&self, change: ChangeMembers<Seat, Hub>) -> Changed {
        self.raft.change_membership(change, false).await.map(drop).map_err(|_| Reply::NoMajority)
    }
}

/// A hub has two seats while it replaces its former self.
fn seats_of(members: &Members, peer: Option<PeerId>) -> BTreeSet<Seat> {
    members.nodes().filter(|(_, hub)| hub.peer() == peer).map(|(seat, _)| *seat).collect()
}
