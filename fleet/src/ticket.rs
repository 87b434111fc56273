//! Tickets that work whether a node is in a fleet or not.

use std::time::Duration;

use rejoin::{Grant, Node, Role, Space, Ticket};

use crate::error::Result;
use crate::fleet::Fleet;

/// Default validity of an invitation.
const DAY: Duration = Duration::from_secs(24 * 60 * 60);

/// Creates a ticket. On a hub of a fleet, it [names the holders](Fleet::name_holders).
///
/// By default, that of a closed space lets a device write, and is valid for a day. That of an open space has no role and no expiry.
pub async fn ticket(
    node: &Node,
    space: &Space,
    role: Option<Role>,
    expires: Option<Duration>,
) -> Result<Ticket> {
    let is_plain = !space.is_closed() && role.is_none() && expires.is_none();
    let ticket = match is_plain {
        true => space.ticket(Grant::Write).await?,
        false => space.invite(role.unwrap_or(Role::Write), expires.unwrap_or(DAY)).await?,
    };
    match Fleet::of(node) {
        Some(fleet) => fleet.name_holders(ticket),
        None => Ok(ticket),
    }
}
