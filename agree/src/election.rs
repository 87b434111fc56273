//! What a hub does while it has no leader: it greets the others, to found the group or to prepare an election.
//!
//! Raft may begin an election only after a majority has said that it has no leader either (pre-vote, section 9.6 of Ongaro's
//! thesis). Otherwise a hub that was cut off would come back with a higher term, and depose a working leader.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use tracing::{debug, info};

use crate::lock;
use crate::member::{Member, is_majority};
use crate::messages::Greeting;
use crate::types::Hub;

/// The pause between two rounds, and the wait for a greeting.
const PAUSE: Duration = Duration::from_millis(100);
const GREETING_TIME: Duration = Duration::from_millis(500);

pub(crate) async fn run(member: Arc<Member>) {
    let mut shown = None;
    loop {
        let leader = member.leader();
        if leader != std::mem::replace(&mut shown, leader) {
            info!(
                leader = member.status().leader.map(|id| id.0.to_string()),
                "the leader of the group has changed"
            );
        }
        let may_elect = match leader {
            Some(seat) => {
                if member.is_voter() && member.members().membership().get_node(&seat).is_some() {
                    lock(&member.vouched).clear();
                }
                false
            }
            None => round(&member).await,
        };
        member.raft.runtime_config().elect(may_elect);
        tokio::time::sleep(PAUSE).await;
    }
}

/// Greets the other hubs. Returns whether a majority has no leader.
async fn round(member: &Member) -> bool {
    let members = member.members();
    let mut hubs = if member.is_voter() { BTreeMap::new() } else { member.named.clone() };
    hubs.extend(members.nodes().filter_map(|(_, hub)| Some((hub.peer()?, hub.clone()))));
    let configs = members.membership().get_joint_config();
    let is_leaderless = |greetings: &[(Hub, Greeting)]| {
        !configs.is_empty()
            && configs.iter().all(|voters| is_majority(voters, greetings, |greeting| !greeting.has_leader))
    };
    let greetings = member.greet(hubs.into_values().collect(), GREETING_TIME, is_leaderless).await;
    let vouched = greetings.iter().flat_map(|(_, greeting)| &greeting.members);
    *lock(&member.vouched) = vouched.map(|id| id.0).collect();
    if members.nodes().next().is_none() {
        found(member, &greetings).await;
    }
    is_leaderless(&greetings)
}

/// The named hub with the lowest id writes the first entry, once all have answered, are new, and name the same hubs.
///
/// So a hub that lost its file, or was given a wrong list, cannot begin a second group.
async fn found(member: &Member, greetings: &[(Hub, Greeting)]) {
    let named = member.greeting().named;
    let is_ready = |(_, greeting): &(Hub, Greeting)| greeting.members.is_empty() && greeting.named == named;
    let is_first = named.first().is_some_and(|first| first.0 == member.local());
    if is_first && greetings.len() == named.len() && greetings.iter().all(is_ready) {
        let seats: BTreeMap<_, _> =
            greetings.iter().map(|(hub, greeting)| (greeting.seat, hub.clone())).collect();
        if let Err(error) = member.raft.initialize(seats).await {
            debug!(%error, "the group was not founded");
        }
    }
}
