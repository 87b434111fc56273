//! The work on one space: hands it to its holders, and drops the copy if the rule allows.

use std::sync::Arc;

use futures::future::{join_all, try_join_all};
use rejoin::{Node, Role, Space, Ticket};

use super::ledger::Job;
use super::shared::{Shared, blocking};
use crate::directory::{Hub, Layout};
use crate::error::{Error, Result};
use crate::placement::Place;
use crate::protocol::{Copy, Link, Request};
use crate::rule::{Wait, Wanted};

/// Returns whether the copy was dropped.
pub(super) async fn work(shared: Arc<Shared>, job: Job) -> Result<bool> {
    let (node, layout) = (&shared.node, shared.layout());
    // A part of the data would look like all of it on the next holder.
    if shared.state().arriving.contains(&job.space) {
        return Ok(false);
    }
    let mut holders: Vec<Hub> = job.holders.iter().filter_map(|hub| layout.hub(hub).cloned()).collect();
    let finder = Arc::clone(&shared);
    let Some(root) = blocking(move || finder.root(&job.space)).await else { return Ok(false) };
    // Another hub may have done the work since the last comparison. The space then stays asleep.
    let compare = async |hub: &Hub| {
        Ok::<_, Error>(Link::to(node, hub).await?.compare(&[(job.space, root)]).await?.copies[0])
    };
    let copies = try_join_all(holders.iter().map(compare)).await?;
    if !job.drops && copies.iter().all(|copy| *copy == Copy::Equal) {
        return Ok(false);
    }
    let space = shared.wake(job.space).await?;
    if space.is_joining()? && copies.iter().all(|copy| *copy == Copy::Missing) {
        // An empty copy on a holder would look like the data.
        return Err(Error::Refused("its data has not arrived from the device that made the ticket".into()));
    }
    if job.drops {
        hand_over(node, &layout, &space, &holders).await?;
        let outcome = drop_copy(&shared, &layout, &space, &holders).await;
        shared.state().rule.end(&job.space);
        return outcome.map(|()| true);
    }
    let peers = space.summary()?.peers;
    let has_stream = |hub: &Hub| {
        peers
            .iter()
            .any(|it| it.peer == hub.peer && it.online && it.proven_at.is_some() && it.parted.is_none())
    };
    holders.retain(|hub| !(job.is_changing && has_stream(hub)));
    hand_over(node, &layout, &space, &holders).await.map(|()| false)
}

/// Reaches equal roots with each of `holders`. One that fails does not stop the others.
pub(crate) async fn hand_over(node: &Node, layout: &Layout, space: &Space, holders: &[Hub]) -> Result<()> {
    if space.is_closed() && space.role() == Some(Role::Admin) {
        admit_hubs(space, layout.hubs(), Role::Admin).await?;
    }
    join_all(holders.iter().map(|hub| hand_to(node, space, hub))).await.into_iter().collect()
}

/// Grants a role to the hubs that lack it, and returns them. A hub that was removed from the space stays out.
pub(crate) async fn admit_hubs(
    space: &Space,
    hubs: impl Iterator<Item = &Hub> + Send,
    role: Role,
) -> Result<Vec<Hub>> {
    let (members, former) = (space.members().get()?, space.former_members());
    let is_settled = |hub: &&Hub| match members.iter().find(|it| it.device == hub.device) {
        Some(member) => member.role >= role,
        None => former.iter().any(|it| it.device == hub.device),
    };
    let new: Vec<Hub> = hubs.filter(|hub| !is_settled(hub)).cloned().collect();
    for hub in &new {
        space.admit(&hub.device, role, &hub.name).await?;
    }
    Ok(new)
}

async fn hand_to(node: &Node, space: &Space, hub: &Hub) -> Result<()> {
    let link = Link::to(node, hub).await?;
    let copy = link.compare(&[(space.id(), space.root()?)]).await?.copies[0];
    if space.is_closed()
        && space.role().is_some()
        && !space.members().get()?.iter().any(|it| it.device == hub.device)
    {
        let (hub, name) = (&hub.name, space.name());
        let why = format!(
            "the hub {hub} is no member: run `rejoin fleet admit {name} ADDRESS` on a device of an admin"
        );
        return Err(Error::Refused(why));
    }
    // Equal roots do not show that the membership records are equal.
    if copy == Copy::Equal && !space.is_closed() {
        return Ok(());
    }
    if copy == Copy::Missing || space.is_closed() {
        let ticket = Ticket::new(space.id(), space.name(), space.known_peers()?);
        link.tell(&Request::Hold(ticket.to_string())).await?;
    }
    node.sync(space, &link.address).await?;
    Ok(())
}

async fn drop_copy(shared: &Arc<Shared>, layout: &Layout, space: &Space, holders: &[Hub]) -> Result<()> {
    let (node, id) = (&shared.node, space.id());
    // Devices are turned away first, so that the holders can catch up with this copy.
    let fence = space.fence();
    fence.admit_only(holders.iter().map(|hub| hub.peer).collect()).await;
    hand_over(node, layout, space, holders).await?;
    fence.admit_only(Vec::new()).await;
    space.settled().await?;
    let mut attempt = {
        // Under one lock, so that the version covers every promise that does not cancel the attempt.
        let mut state = shared.state();
        state.rule.begin(id, space.version()?)
    };
    let keep = Request::Keep(id, attempt.version().clone());
    let ask = async |hub: &Hub| Link::to(node, hub).await?.tell(&keep).await.map(|()| hub.device);
    try_join_all(holders.iter().map(ask)).await?.into_iter().for_each(|holder| attempt.on_promise(holder));
    let hub = Arc::clone(shared);
    let may_drop = move |last: &_| -> Result<(), Wait> {
        let state = hub.state();
        let holders = state.layout.placement().holders(&Place::of(&id));
        let wanted = Wanted { own: hub.node.device(), holders: &holders, copies: state.layout.copies() };
        state.rule.may_drop(&attempt, wanted, last)
    };
    node.drop_copy(space, may_drop).await?.map_err(|wait| Error::Refused(wait.to_string()))
}
