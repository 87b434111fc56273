//! Adds the names of members to answers about a closed space.

use rejoin::{Member, PeerId, Space};
use serde_json::Value;

/// The member behind a peer, and whether it was removed.
pub(super) fn member_at(space: &Space, peer: &PeerId) -> Option<(Member, bool)> {
    let device = space.device_at(peer)?;
    let find = |members: Vec<Member>| members.into_iter().find(|member| member.device == device);
    let current = find(space.members().get().ok()?).map(|member| (member, false));
    current.or_else(|| Some((find(space.former_members())?, true)))
}

/// A row about a peer, with `name`, `device` and `removed`.
pub(super) fn with_member(space: &Space, peer: &PeerId, mut row: Value) -> Value {
    if let Some((member, is_removed)) = member_at(space, peer) {
        row["name"] = member.name.into();
        row["device"] = member.device.to_string().into();
        row["removed"] = is_removed.into();
    }
    row
}
