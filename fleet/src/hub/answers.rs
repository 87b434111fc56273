//! A hub's answers to devices and to other hubs.

use std::sync::Arc;
use std::time::Duration;

use rejoin::core::SpaceId;
use rejoin::core::codec::{self, BoundedVec};
use rejoin::core::id::Root;
use rejoin::{PeerId, Ticket, VersionVector};
use tokio::runtime::Handle;
use tokio::time::{Instant, timeout_at};

use super::shared::{Arrival, Shared, blocking};
use crate::directory::{HUBS, Hub, Record};
use crate::error::{Error, Result};
use crate::protocol::{Answer, Compared, Copy, Link, Request};

/// How long `keep` waits for changes that are on their way from another holder.
const ARRIVAL: Duration = Duration::from_secs(3);

pub(super) async fn answer(shared: Arc<Shared>, from: PeerId, request: &[u8]) -> Answer {
    let layout = shared.layout();
    let caller = layout.all().iter().find(|hub| hub.peer == from);
    let outcome = match (codec::decode(request), caller) {
        (Err(_), _) => Err(refused("it does not know this request: update it")),
        (Ok(Request::Where(place)), _) => Ok(public(layout.holders_at(&place).iter())),
        (Ok(Request::Hubs), _) => Ok(public(layout.hubs())),
        (Ok(_), None) => Err(refused("the caller is not in its directory")),
        (Ok(Request::Report), _) => Ok(Answer::Report(shared.state().report.clone())),
        (Ok(Request::Compare(roots)), _) => Ok(blocking(move || compare(&shared, &roots)).await),
        (Ok(Request::Hold(ticket)), Some(caller)) => hold(&shared, &ticket, caller).await,
        (Ok(Request::Keep(space, version)), _) => keep(&shared, space, &version).await,
    };
    outcome.unwrap_or_else(|error| Answer::Refused(error.to_string()))
}

fn refused(why: &str) -> Error {
    Error::Refused(why.into())
}

/// The HTTP address is for other hubs only.
fn public<'a>(hubs: impl Iterator<Item = &'a Hub>) -> Answer {
    let records = hubs.take(HUBS).map(|hub| Record::of(&Hub { http: None, ..hub.clone() }));
    Answer::Hubs(BoundedVec::new(records.collect()).unwrap_or_default())
}

fn compare(shared: &Shared, roots: &[(SpaceId, Root)]) -> Answer {
    // The epoch is read first, so that it changes again if a space is lost during this call.
    let (epoch, layout) = {
        let state = shared.state();
        (state.epoch, state.layout.digest())
    };
    let copy = |(space, root): &(SpaceId, Root)| match shared.root(space) {
        None => Copy::Missing,
        Some(own) if own == *root => Copy::Equal,
        Some(_) => Copy::Different,
    };
    let copies = BoundedVec::new(roots.iter().map(copy).collect()).unwrap_or_default();
    Answer::Compared(Compared { epoch, layout, copies })
}

/// A hub with another directory gets no copy that it would hand back, and does not cancel its own attempt.
fn check_holder(shared: &Shared, space: &SpaceId) -> Result<()> {
    let is_holder = shared.layout().holders(space).iter().any(|hub| hub.peer == shared.node.id());
    if is_holder { Ok(()) } else { Err(refused("it is no holder by its own directory")) }
}

async fn hold(shared: &Arc<Shared>, ticket: &str, caller: &Hub) -> Result<Answer> {
    let ticket: Ticket = ticket.parse().map_err(rejoin::Error::from)?;
    check_holder(shared, &ticket.space())?;
    let hub = Arc::clone(shared);
    let join = move || {
        let (node, arrival) = (&hub.node, Arrival::begin(&hub, ticket.space()));
        if node.listed(&ticket.space()).is_some_and(|space| space.is_left) {
            return Err(refused("it has left this space: `rejoin forget` or `rejoin join` it there"));
        }
        // Many spaces have the same name. Counting up to a free one would take ever longer.
        let unique = format!("{}-{:?}", ticket.name().chars().take(48).collect::<String>(), ticket.space());
        let space = match Handle::current().block_on(node.join_as(&ticket, ticket.name())) {
            Err(rejoin::Error::NameTaken(_) | rejoin::Error::Name(_)) => Handle::current()
                .block_on(node.join(&Ticket::new(ticket.space(), &unique, ticket.addresses().to_vec())))?,
            joined => joined?,
        };
        Ok((space, arrival))
    };
    let (space, arrival) = blocking(join).await?;
    if space.role().is_none() {
        // A device that has no membership records gets them only on a stream that it has opened.
        let (node, link) = (shared.node.clone(), Link::to(&shared.node, caller).await?);
        tokio::select! {
            synced = node.sync(&space, &link.address) => drop(synced?),
            role = space.let_in(crate::protocol::PATIENCE) => drop(role?),
        }
    }
    if let Some(arrival) = arrival {
        let (node, link) = (shared.node.clone(), Link::to(&shared.node, caller).await?);
        // It ends with the connection or the node at the latest. The caller reports a failure, and tries again.
        tokio::spawn(async move { drop((node.sync(&space, &link.address).await, arrival)) });
    }
    Ok(Answer::Done)
}

async fn keep(shared: &Shared, id: SpaceId, version: &VersionVector) -> Result<Answer> {
    check_holder(shared, &id)?;
    let space = shared.wake(id).await?;
    if space.is_left()? || space.role().is_none() || space.was_removed() {
        return Err(refused("it does not sync this space"));
    }
    let (mut news, until) = (space.news(), Instant::now() + ARRIVAL);
    loop {
        let is_promised = {
            // A drop closes the space before it takes this lock. So it sees the promise, or reading the version fails.
            let mut state = shared.state();
            state.rule.promise(&id, &space.version()?, version)
        };
        if is_promised {
            // The caller may drop its copy before the sync of `hold` has ended.
            shared.state().arriving.remove(&id);
            space.settled().await?;
            // This also stores that the space is joined. After a crash, an empty copy would otherwise wait for the caller.
            blocking(move || space.remember_others()).await?;
            return Ok(Answer::Done);
        }
        if timeout_at(until, news.recv()).await.is_err() {
            return Err(refused("its copy lacks changes"));
        }
    }
}
