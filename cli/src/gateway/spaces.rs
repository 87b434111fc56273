//! The routes about spaces themselves, and which space a name in a URL means.
//!
//! The id of an open space is enough to join it. So only an admin ever gets an id.

use hyper::StatusCode;
use rejoin::core::SpaceId;
use rejoin::{Error, Node, Space, Ticket};
use serde::Deserialize;
use serde_json::json;

use super::call::{Call, long_read, token_of_read};
use super::problem::{Kind, Problem};
use super::reply::{self, Reply};
use crate::access::Grant;
use crate::commands;

/// Finds the space that a token means by a name. It tells a token nothing about spaces that it may not use.
pub(super) fn find(node: &Node, grant: &Grant, name: &str) -> Result<Space, Problem> {
    let Some(spaces) = &grant.spaces else {
        let id = || serde_json::from_value::<SpaceId>(name.into()).ok();
        return Ok(id().map_or_else(|| node.space_named(name), |id| node.space_by_id(&id))?);
    };
    let refused = || {
        Problem::new(Kind::NotAllowed, "this token may not use this space: `GET /v1/spaces` lists its spaces")
    };
    Ok(node.space_by_id(spaces.get(name).ok_or_else(refused)?)?)
}

pub(super) async fn list(node: &Node, call: Call) -> Result<Reply, Problem> {
    let (limit, after) = (call.parameters.limit()?, call.parameters.text("page").unwrap_or_default());
    let mut names: Vec<String> = match &call.client.grant.spaces {
        Some(spaces) => spaces.keys().cloned().collect(),
        None => long_read(|| node.list_spaces().into_iter().map(|space| space.name).collect()).await,
    };
    names.retain(|name| name.as_str() > after);
    let next = names.get(limit).map(|_| &names[limit - 1]);
    let spaces: Vec<_> = names.iter().take(limit).map(|name| json!({ "name": name })).collect();
    Ok(reply::json(&json!({ "spaces": spaces, "next": next })))
}

/// Creates a space, or joins one.
pub(super) async fn add(node: &Node, mut call: Call) -> Result<Reply, Problem> {
    #[derive(Deserialize)]
    #[serde(untagged, deny_unknown_fields)]
    #[serde(expecting = "send `name` and optionally `closed`, or `ticket` and optionally `name`")]
    enum Asked {
        New {
            name: String,
            #[serde(default)]
            closed: bool,
        },
        Join {
            ticket: String,
            name: Option<String>,
        },
    }
    let (space, ticket) = match call.body().await?.object()? {
        Asked::New { name, closed } => {
            let space = if closed { node.create_closed(&name).await } else { node.create(&name).await }?;
            let ticket = commands::invite(node, &space, None, None)
                .await
                .map_err(|failure| Problem::of_hub(failure.words))?;
            (space, Some(ticket))
        }
        Asked::Join { ticket, name } => {
            let ticket: Ticket = ticket.parse().map_err(Error::from)?;
            match name {
                Some(name) => (node.join_as(&ticket, &name).await?, None),
                None => (node.join(&ticket).await?, None),
            }
        }
    };
    let mut reply =
        reply::json(&json!({ "name": space.name(), "id": space.id().to_string(), "ticket": ticket }));
    *reply.status_mut() = StatusCode::CREATED;
    Ok(reply)
}

pub(super) async fn status(space: &Space) -> Result<Reply, Problem> {
    let status = space.status()?;
    let connected = || status.peers.iter().filter(|peer| peer.online);
    let said = json!({
        "root": status.root.to_string(), "rows": status.rows, "unsynced": status.unsynced, "closed": space.is_closed(),
        "joining": space.is_joining()?, "connected": connected().count(),
        "in_sync": connected().filter(|peer| peer.in_sync).count(),
    });
    Ok(reply::with_token(reply::json(&said), &token_of_read(space).await?))
}
