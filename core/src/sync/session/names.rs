//! Maps the keyed tags of a stream to replica ids. Each id is hashed once per session, not once per message.

use alloc::collections::BTreeMap;

use crate::gather::gather;
use crate::id::ReplicaId;
use crate::replica::Space;
use crate::state::Heads;
use crate::store::Store;
use crate::sync::message::{Key, Tag, VectorEntry};

#[derive(Default)]
pub(crate) struct Names {
    ids: BTreeMap<Tag, ReplicaId>,
    /// The state from which `ids` was built.
    version: (usize, u64, Option<ReplicaId>),
}

impl Names {
    pub(crate) fn current<S: Store>(&mut self, space: &Space<S>, key: Key) -> &BTreeMap<Tag, ReplicaId> {
        // A replica disappears only when a commit fails, or when all its deltas are renamed.
        let own = space.replica();
        let version = (space.heads.len(), space.stats.commits_failed + space.stats.renames, own);
        if self.version != version {
            // A restored store may have an own id without any deltas.
            let known = space.heads.iter().map(|(id, _)| *id).chain(own);
            self.ids = gather(known.map(|id| (key.replica(&id), id)));
            self.version = version;
        }
        &self.ids
    }

    /// Whether `heads` reach as far as `entry`.
    pub(crate) fn is_covered(&self, entry: &VectorEntry, heads: &Heads) -> bool {
        self.ids.get(&entry.replica).is_some_and(|replica| heads.seq(replica) >= entry.seq())
    }
}
