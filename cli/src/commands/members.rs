//! Tickets, and the members of a closed space.

use std::time::Duration;

use rejoin::{Invitation, Member, Node, Role, Space, Ticket};
use serde_json::json;

use super::confirm::settle;
use super::resolve;
use crate::answer::Answer;
use crate::arguments::Receipt;
use crate::failure::Failure;

pub(super) async fn ticket(
    node: &Node,
    space: &str,
    (role, expires): (Option<Role>, Option<Duration>),
    answer: &mut Answer<'_>,
) -> Result<(), Failure> {
    let ticket = rejoin_fleet::ticket(node, &resolve::space(node, space)?, role, expires).await?;
    answer.say(json!({ "ticket": ticket.to_string() }));
    Ok(())
}

pub(super) fn list(node: &Node, space: &str, answer: &mut Answer<'_>) -> Result<(), Failure> {
    let space = closed(node, space)?;
    let (members, usage) = (space.members().get()?, tokio::task::block_in_place(|| space.usage())?);
    let name =
        |device| members.iter().find(|member| member.device == device).map(|member| member.name.clone());
    let describe = |member: &Member| {
        let by = member.by.map(|by| name(by).unwrap_or_else(|| by.to_string()));
        json!({
            "name": member.name, "role": member.role.to_string(), "device": member.device.to_string(), "by": by,
            "quota": member.quota, "used": usage.get(&member.device).unwrap_or(&0),
        })
    };
    answer.say(members.iter().map(describe).collect());
    Ok(())
}

pub(super) async fn quota(
    node: &Node,
    space: &str,
    member: &str,
    size: Option<u64>,
    answer: &mut Answer<'_>,
) -> Result<(), Failure> {
    let space = closed(node, space)?;
    let one = one_of(space.members().get()?, member)?;
    space.limit_member(&one.device, size).await?;
    answer.say(json!({ "name": one.name, "device": one.device.to_string(), "quota": size }));
    Ok(())
}

pub(super) async fn rename(
    node: &Node,
    space: &str,
    (member, name): (&str, &str),
    receipt: Receipt,
    answer: &mut Answer<'_>,
) -> Result<(), Failure> {
    let space = closed(node, space)?;
    let one = one_of(space.members().get()?, member)?;
    settle(space.rename_member(&one.device, name), receipt, answer).await?;
    answer.say(json!({ "name": name, "device": one.device.to_string() }));
    Ok(())
}

/// Lists the open invitations, after cancelling one if asked.
pub(super) async fn invitations(
    node: &Node,
    space: &str,
    cancel: Option<&str>,
    answer: &mut Answer<'_>,
) -> Result<(), Failure> {
    let space = closed(node, space)?;
    if let Some(word) = cancel {
        let id = word.parse::<Ticket>().ok().and_then(|ticket| ticket.invitation());
        let is_meant =
            |it: &Invitation| Some(it.id) == id || (word.len() >= 8 && it.id.to_string().starts_with(word));
        let unknown = || {
            Failure::usage(
                "that is not an open invitation: give its ticket, or eight characters of its id".into(),
            )
        };
        space
            .cancel_invitation(&space.invitations().into_iter().find(is_meant).ok_or_else(unknown)?.id)
            .await?;
    }
    let (members, mut open) = (space.members().get()?, space.invitations());
    open.sort_by_key(|it| it.until_ms);
    let describe = |it: &Invitation| {
        let by = members.iter().find(|member| member.device == it.by).map(|member| &member.name);
        json!({ "id": it.id.to_string(), "role": it.role.to_string(), "by": by, "expires": it.until_ms })
    };
    answer.say(open.iter().map(describe).collect());
    Ok(())
}

/// Finds one member by its name or by a prefix of its key.
pub(super) fn one_of(members: Vec<Member>, named: &str) -> Result<Member, Failure> {
    let is_meant =
        |of: &Member| of.name == named || (named.len() >= 8 && of.device.to_string().starts_with(named));
    let mut found: Vec<Member> = members.into_iter().filter(is_meant).collect();
    match (found.pop(), found.is_empty()) {
        (Some(one), true) => Ok(one),
        (none, _) => {
            let why = if none.is_none() { "no member" } else { "several members" };
            let words = format!(
                "`{named}` names {why}: give the first eight characters of the key that `members` prints"
            );
            Err(Failure::usage(words))
        }
    }
}

/// Finds a space, and fails if it is open: an open space has no members.
pub(super) fn closed(node: &Node, name: &str) -> Result<Space, Failure> {
    let space = resolve::space(node, name)?;
    if space.is_closed() { Ok(space) } else { Err(rejoin::Error::NotClosed(name.to_owned()).into()) }
}
