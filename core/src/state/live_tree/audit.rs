//! Verifies the stored trees by recomputing them from the index of dots.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use core::ops::ControlFlow;

use super::{BLOCK_BITS, LAST_BLOCK, Live, LiveNode, LiveTree, NODE, Range, leaf, scan_live};
use crate::id::ReplicaId;
use crate::store::{Store, StoreError, Table};
use crate::tree::{self, RADIX_BITS};

/// The live root of a replica known up to `seq`, from nothing but the index of dots.
pub(crate) fn live_from_scratch<S: Store>(
    store: &S,
    replica: &ReplicaId,
    seq: u64,
    leaf_dots: usize,
) -> Result<[u8; 32], StoreError> {
    let node = node_from_scratch(store, Range::top(*replica, seq), leaf_dots)?;
    Ok(node.map_or_else(|| tree::live_leaf(&[]), |node| node.hash))
}

fn node_from_scratch<S: Store>(
    store: &S,
    range: Range,
    leaf_dots: usize,
) -> Result<Option<LiveNode>, StoreError> {
    if let Live::All(dots) = scan_live(store, &range, u64::MAX, leaf_dots)? {
        return Ok(leaf(&dots));
    }
    let mut children = Vec::new();
    for (index, child) in range.children() {
        children.extend(node_from_scratch(store, child, leaf_dots)?.map(|node| (index, node)));
    }
    let count = children.iter().map(|(_, node)| node.count).sum();
    let hash = tree::live_inner(children.into_iter().map(|(index, node)| (index, node.hash)));
    Ok(Some(LiveNode { count, hash }))
}

impl LiveTree {
    /// How many nodes are kept.
    fn node_count<S: Store>(&self, store: &S) -> Result<u64, StoreError> {
        let mut count = self.unsaved.values().flatten().count() as u64;
        // Ranges sort as their keys do.
        let unsaved: Vec<_> = self.unsaved.keys().map(Range::key).collect();
        store.scan(Table::Tree, &[NODE], &mut |key, _| {
            count += u64::from(unsaved.binary_search_by(|other| other[..].cmp(key)).is_err());
            ControlFlow::Continue(())
        })?;
        Ok(count)
    }

    /// Whether every stored node is reachable from the top node of a replica. This also holds for stale nodes, except for former
    /// top nodes above one that has moved down.
    pub(crate) fn is_whole<S: Store>(
        &self,
        store: &S,
        tops: impl Iterator<Item = Range>,
    ) -> Result<bool, StoreError> {
        if self.stale.iter().any(|(_, block)| *block == LAST_BLOCK) {
            return Ok(true);
        }
        let mut met = 0;
        for top in tops {
            met += self.kept_under(store, top)?;
        }
        Ok(self.node_count(store)? == met)
    }

    /// The number of nodes under the top node, or under a former one if the replica has written since its root was computed.
    fn kept_under<S: Store>(&self, store: &S, top: Range) -> Result<u64, StoreError> {
        for bits in (0..=top.bits / RADIX_BITS).rev().map(|level| level * RADIX_BITS) {
            let below = self.kept_below(store, Range { bits, ..top })?;
            if below > 0 {
                return Ok(below);
            }
        }
        Ok(0)
    }

    fn kept_below<S: Store>(&self, store: &S, range: Range) -> Result<u64, StoreError> {
        let Some(node) = self.node(store, &range)? else { return Ok(0) };
        let mut count = 1;
        if !self.is_leaf(&node) {
            for (_, child) in range.children() {
                count += self.kept_below(store, child)?;
            }
        }
        Ok(count)
    }

    /// Recomputes the live root below `top`. The error describes the first stored node that differs.
    pub(crate) fn audit<S: Store>(&self, store: &S, top: Range) -> Result<[u8; 32], String> {
        let node = self.audit_node(store, top, false)?;
        Ok(node.map_or_else(|| tree::live_leaf(&[]), |node| node.hash))
    }

    /// `expected`: the parent is an inner node and up to date.
    fn audit_node<S: Store>(
        &self,
        store: &S,
        range: Range,
        expected: bool,
    ) -> Result<Option<LiveNode>, String> {
        let words = |error: StoreError| format!("{error}");
        let kept = self.node(store, &range).map_err(words)?;
        let (first, last) = (range.first() >> BLOCK_BITS, range.last() >> BLOCK_BITS);
        let fresh = self.stale.range((range.replica, first)..=(range.replica, last)).next().is_none();
        let node = match scan_live(store, &range, u64::MAX, self.leaf_dots).map_err(words)? {
            Live::All(dots) => leaf(&dots),
            Live::More => {
                let inner = fresh && kept.is_some();
                let mut children = Vec::new();
                for (index, child) in range.children() {
                    let node = self.audit_node(store, child, inner)?;
                    children.extend(node.map(|node| (index, node)));
                }
                let count = children.iter().map(|(_, node)| node.count).sum();
                let hash = tree::live_inner(children.into_iter().map(|(index, node)| (index, node.hash)));
                Some(LiveNode { count, hash })
            }
        };
        if fresh && kept != node && (kept.is_some() || expected) {
            return Err(format!("{range:?} is kept as {kept:?}, its dots make {node:?}"));
        }
        Ok(node)
    }
}
