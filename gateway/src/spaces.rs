//! The routes about spaces themselves, and which space a name in a URL means.
//!
//! The id of an open space is enough to join it. So only an admin ever gets an id.

use std::time::Duration;

use hyper::StatusCode;
use rejoin::core::SpaceId;
use rejoin::core::id::parse_hex;
use rejoin::{Error, Node, Space, Ticket};
use rejoin_fleet::Fleet;
use serde::Deserialize;
use serde_json::json;

use crate::call::{Call, long_read, token_of_read};
use crate::grant::Grant;
use crate::problem::{Kind, Problem};
use crate::reply::{self, Reply};

/// How long the holders of a new space may take to fetch it, before its creation is answered.
const HAND_OVER: Duration = Duration::from_secs(10);

/// Finds the space that a token means by a name. It tells a token nothing about spaces that it may not use.
pub(crate) fn find(
    node: &Node,
    fleet: Option<&Fleet>,
    grant: &Grant,
    name: &str,
) -> Result<SpaceId, Problem> {
    let refused = |words| Problem::new(Kind::NotAllowed, words);
    let id = match &grant.spaces {
        Some(spaces) => *spaces
            .get(name)
            .ok_or_else(|| refused("this token may not use this space: `GET /v1/spaces` lists its spaces"))?,
        None => parse_hex(name)
            .map_or_else(|| node.space_named(name).map(|space| space.id()), |id| Ok(SpaceId(id)))?,
    };
    if fleet.is_some_and(|fleet| fleet.directory().id() == id) {
        return Err(refused("this space holds the secrets of the fleet, so no token may use it"));
    }
    Ok(id)
}

pub(crate) async fn list(node: &Node, call: Call) -> Result<Reply, Problem> {
    let (limit, after) = (call.parameters.limit()?, call.parameters.text("page").unwrap_or_default());
    let mut names: Vec<String> = match &call.client.grant.spaces {
        Some(spaces) => spaces.keys().cloned().collect(),
        None => {
            let hidden = Fleet::of(node).map(|fleet| fleet.directory().id());
            let listed = long_read(|| node.list_spaces()).await;
            listed.into_iter().filter(|space| Some(space.id) != hidden).map(|space| space.name).collect()
        }
    };
    names.retain(|name| name.as_str() > after);
    let next = names.get(limit).map(|_| &names[limit - 1]);
    let spaces: Vec<_> = names.iter().take(limit).map(|name| json!({ "name": name })).collect();
    Ok(reply::json(&json!({ "spaces": spaces, "next": next })))
}

/// Creates a space, or joins one.
pub(crate) async fn add(node: &Node, mut call: Call) -> Result<Reply, Problem> {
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
            let ticket = first_ticket(node, &space).await.map_err(Problem::of_hub)?;
            (space, Some(ticket.to_string()))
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

/// In a fleet, this waits for the holders, so that the client can use the space on any hub.
async fn first_ticket(node: &Node, space: &Space) -> rejoin_fleet::Result<Ticket> {
    if let Some(fleet) = Fleet::of(node) {
        // If that fails, the hub keeps the space and tries again by itself.
        let _ = tokio::time::timeout(HAND_OVER, fleet.hand_over(space)).await;
    }
    rejoin_fleet::ticket(node, space, None, None).await
}

pub(crate) async fn status(space: &Space) -> Result<Reply, Problem> {
    let status = space.status()?;
    let connected = || status.peers.iter().filter(|peer| peer.online);
    let said = json!({
        "root": status.root.to_string(), "rows": status.rows, "unsynced": status.unsynced, "closed": space.is_closed(),
        "joining": space.is_joining()?, "connected": connected().count(),
        "in_sync": connected().filter(|peer| peer.in_sync).count(),
    });
    Ok(reply::with_token(reply::json(&said), &token_of_read(space).await?))
}
