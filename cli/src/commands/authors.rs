//! Adds the names of members to answers about a closed space.

use std::collections::BTreeMap;

use rejoin::core::ReplicaId;
use rejoin::{Author, Member, PeerId, Space};
use serde_json::{Value, json};

/// Caches each author, because an answer may have millions of rows.
pub(crate) struct Authors<'a> {
    space: &'a Space,
    known: BTreeMap<ReplicaId, Option<Author>>,
}

impl<'a> Authors<'a> {
    pub(crate) const fn of(space: &'a Space) -> Self {
        Self { space, known: BTreeMap::new() }
    }

    /// A row with the `name` and `device` of its author.
    pub(super) fn named(&mut self, replica: Option<ReplicaId>, mut row: Value) -> Value {
        if let Some(replica) = replica.filter(|_| self.space.is_closed())
            && let Some(author) =
                self.known.entry(replica).or_insert_with(|| self.space.author_of(&replica).ok())
        {
            row["name"] = json!(author.name);
            row["device"] = json!(author.device.map(|device| device.to_string()));
        }
        row
    }
}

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
