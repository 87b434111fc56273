//! The state of the persisted commits. Peers learn nothing else.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;

use crate::clock::{Frontier, Timestamp, VersionVector};
use crate::gather::gather;
use crate::id::{Chain, ReplicaId, Root, VectorDigest};
use crate::state::heads::{Head, Heads, read_heads};
use crate::state::live_tree::{LiveTree, TreeChanges};
use crate::state::log;
use crate::state::meta::{LogBounds, Own};
use crate::store::{Store, StoreError};
use crate::tree::{self, ReplicaNode};

pub(crate) struct Durable {
    pub(crate) heads: Heads,
    pub(crate) frontier: Frontier,
    pub(crate) log: LogBounds,
    /// The number of the newest commit. It names this state until the store is closed.
    pub(crate) generation: u64,
    pub(crate) tree: LiveTree,
    /// The hashed replicas at the top of the tree, and the replicas that have changed since.
    top: BTreeMap<[u8; 32], [u8; 32]>,
    outdated: BTreeSet<ReplicaId>,
    /// Both are computed on demand.
    digest: Option<VectorDigest>,
    root: Option<Root>,
}

/// What a commit changes in [`Durable`].
pub(crate) struct Update {
    pub(crate) generation: u64,
    /// `None` for a replica whose deltas were all renamed.
    pub(crate) heads: Vec<(ReplicaId, Option<Head>)>,
    pub(crate) frontier: Frontier,
    pub(crate) log: LogBounds,
    pub(crate) tree: TreeChanges,
}

impl Durable {
    pub(crate) fn new(heads: Heads, frontier: Frontier, log: LogBounds, tree: LiveTree) -> Self {
        let outdated = gather(heads.iter().map(|(replica, _)| *replica));
        let (generation, top, digest, root) = Default::default();
        Self { heads, frontier, log, generation, tree, top, outdated, digest, root }
    }

    /// The update of a commit without listed changes.
    pub(crate) fn unchanged(&self, generation: u64) -> Update {
        let (frontier, log) = (self.frontier.clone(), self.log);
        Update { generation, heads: Vec::new(), frontier, log, tree: TreeChanges::default() }
    }

    pub(crate) fn apply(&mut self, update: Update) {
        (self.generation, self.frontier, self.log) = (update.generation, update.frontier, update.log);
        (self.digest, self.root) = (None, None);
        self.outdated.extend(update.tree.replicas());
        self.tree.persisted(update.tree);
        for (replica, head) in update.heads {
            // The shape of a replica's tree depends on its seq.
            self.outdated.insert(replica);
            self.heads.set(replica, head);
        }
    }

    /// Reads the state again after a merge has changed the tables. Returns the previous heads.
    pub(crate) fn reload<S: Store>(&mut self, store: &S, own: &Own) -> Result<Heads, StoreError> {
        let before = core::mem::replace(&mut self.heads, read_heads(store)?);
        (self.frontier, self.log) = (Frontier::from_dots(own.frontier.iter().copied()), own.log);
        self.outdated.extend(self.tree.reload(store)?);
        self.outdated.extend(self.heads.changed_since(&before));
        Ok(before)
    }

    /// Whether so much of the tree is outdated that the next commit should bring it up to date.
    pub(crate) fn needs_hashing(&self) -> bool {
        self.tree.is_full(self.top.len())
    }

    /// The digest of the vector.
    pub(crate) fn digest(&mut self) -> VectorDigest {
        *self.digest.get_or_insert_with(|| self.heads.digest())
    }

    /// Brings the tree up to date, and returns its root.
    pub(crate) fn root<S: Store>(&mut self, store: &S) -> Result<Root, StoreError> {
        if let Some(root) = self.root {
            return Ok(root);
        }
        while let Some(replica) = self.outdated.first().copied() {
            let head = self.heads.get(&replica);
            let (seq, chain) = head.map_or((0, Chain([0; 32])), |head| (head.seq, head.chain));
            let live = self.tree.live_root(store, &replica, seq)?;
            let (place, hash) = ReplicaNode { replica, seq, chain, live }.hashed();
            if head.is_some() {
                self.top.insert(place, hash)
            } else {
                self.top.remove(&place)
            };
            self.outdated.remove(&replica);
        }
        let nodes: Vec<_> = self.top.iter().map(|(place, hash)| (*place, *hash)).collect();
        Ok(*self.root.insert(tree::top(&nodes)))
    }

    /// Whether the cached hashes, as far as they are up to date, agree with recomputed replica nodes.
    pub(crate) fn agrees_with(&self, nodes: Vec<ReplicaNode>) -> bool {
        let agrees = |node: &ReplicaNode| {
            let (place, hash) = node.hashed();
            self.outdated.contains(&node.replica) || self.top.get(&place) == Some(&hash)
        };
        nodes.iter().all(agrees)
            && self.digest.is_none_or(|digest| digest == self.heads.digest())
            && self.root.is_none_or(|root| root == tree::root(nodes))
    }

    /// The arrival number and the time of the oldest logged delta that `known` lacks, among the selected replicas.
    ///
    /// It reads the log from its end, so the cost follows what is missing.
    pub(crate) fn oldest_missing<S: Store>(
        &self,
        store: &S,
        known: &VersionVector,
        is_selected: &dyn Fn(&Head) -> bool,
    ) -> Result<Option<(u64, Timestamp)>, StoreError> {
        let lacked = |replica: &ReplicaId| {
            let head = self.heads.get(replica).filter(|head| is_selected(head));
            head.map_or(0, |head| head.seq.saturating_sub(known.seq(replica)))
        };
        let mut missing = self.heads.iter().map(|(replica, _)| lacked(replica)).fold(0, u64::saturating_add);
        let mut oldest = None;
        if missing > 0 {
            log::scan_back(store, self.log.next, &mut |logged| {
                let reached = known.seq(&logged.last.replica).max(logged.first.seq - 1);
                if logged.last.seq > reached && lacked(&logged.last.replica) > 0 {
                    oldest = Some((logged.arrival, logged.timestamp));
                    missing = missing.saturating_sub(logged.last.seq - reached);
                }
                Ok(missing > 0)
            })?;
        }
        Ok(oldest)
    }
}
