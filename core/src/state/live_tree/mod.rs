//! The stored hash trees over live dots. A root costs what has changed since the last one.
//!
//! Hashing is lazy. A commit only marks the blocks of 256 seqs whose dots it changes. A request for a root recomputes the
//! nodes above the marked blocks, and the next commit stores them and drops the marks. So opening a store reads one node
//! for each replica, and after a crash at most the marked blocks.
//!
//! | key in [`Table::Tree`] | value |
//! |---|---|
//! | 0, replica id (16), block: seq / 256 (8, big endian) | nothing: nodes above this block are out of date |
//! | 1, replica id (16), bits (1), seq >> bits (8, big endian) | live dots below (varint), hash (32) |
//!
//! A node is kept if its parent is an inner one (or it is the topmost) and anything is live below it.

mod audit;
mod forget;
mod range;
#[cfg(test)]
mod tests;

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;
use core::ops::ControlFlow;

use crate::codec::number;
use crate::gather::gather;
use crate::id::{ContentHash, Dot, ReplicaId};
use crate::store::format::{damaged, malformed, try_scan};
use crate::store::{Store, StoreError, Table};
use crate::tree::{self, Leaves, RADIX_BITS};

pub(crate) use audit::live_from_scratch;
pub(crate) use range::Range;

/// A block covers `2^BLOCK_BITS` seqs: the smallest range that may be too full for a leaf has children of this size.
const BLOCK_BITS: u32 = 8;
/// Marks take memory, so a commit updates the tree once it has this many. A small space may have only a few more marks than
/// live dots and replicas, because its update is cheap.
const MARKS: usize = 65_536;
const MARKS_BEYOND_DOTS: usize = 64;

/// No replica reaches this block. Its mark means that the replica's seq has decreased.
const LAST_BLOCK: u64 = u64::MAX >> BLOCK_BITS;

const MARK: u8 = 0;
const NODE: u8 = 1;

/// A stored node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct LiveNode {
    /// Live dots below.
    pub(crate) count: u64,
    pub(crate) hash: [u8; 32],
}

impl LiveNode {
    fn encode(&self) -> Vec<u8> {
        let mut value = Vec::with_capacity(40);
        number::push(&mut value, self.count);
        value.extend_from_slice(&self.hash);
        value
    }

    fn decode(mut value: &[u8]) -> Result<Self, StoreError> {
        let count = number::take(&mut value).map_err(damaged)?;
        Ok(Self { count, hash: value.try_into().map_err(|_| malformed())? })
    }
}

/// A node before its update, with the stale blocks of its range.
struct Kept<'a> {
    range: Range,
    node: Option<LiveNode>,
    blocks: &'a [u64],
}

type Block = (ReplicaId, u64);

fn block_of(dot: &Dot) -> Block {
    (dot.replica, dot.seq >> BLOCK_BITS)
}

fn mark_key((replica, block): &Block) -> Vec<u8> {
    [&[MARK][..], &Dot::new(*replica, *block).to_bytes()].concat()
}

/// The changes of the table `tree` in one commit.
#[derive(Clone, Debug, Default)]
pub(crate) struct TreeChanges {
    touched: BTreeSet<Block>,
    /// Whether each of these blocks gets a mark or loses it.
    marks: Vec<(Block, bool)>,
    nodes: Vec<(Range, Option<LiveNode>)>,
}

impl TreeChanges {
    /// Keys and values for the commit.
    pub(crate) fn rows(&self) -> impl Iterator<Item = (Vec<u8>, Option<Vec<u8>>)> + '_ {
        let marks = self.marks.iter().map(|(block, is_marked)| (mark_key(block), is_marked.then(Vec::new)));
        marks.chain(
            self.nodes.iter().map(|(range, node)| (range.key().into(), node.map(|node| node.encode()))),
        )
    }

    /// Replicas whose live dots change.
    pub(crate) fn replicas(&self) -> impl Iterator<Item = ReplicaId> + '_ {
        self.touched.iter().map(|(replica, _)| *replica)
    }
}

/// See the module page. It describes the durable state.
#[derive(Debug)]
pub(crate) struct LiveTree {
    /// Most live dots in a leaf.
    leaf_dots: usize,
    /// The largest number of live dots that a computed root had.
    most_live: usize,
    /// Blocks whose nodes are out of date.
    stale: BTreeSet<Block>,
    /// Blocks that are stale without a mark in the store, or marked without being stale. The next commit corrects them.
    mismarked: BTreeSet<Block>,
    /// Computed nodes that are not stored yet. `None` removes a node.
    unsaved: BTreeMap<Range, Option<LiveNode>>,
}

impl LiveTree {
    /// Reads the marks.
    pub(crate) fn open<S: Store>(store: &S, leaf_dots: usize) -> Result<Self, StoreError> {
        let mut stale = BTreeSet::new();
        try_scan(|visit| store.scan(Table::Tree, &[MARK], visit), &mut |key, _| {
            let Some(mark) = key.strip_prefix(&[MARK]) else { return Ok(false) };
            // A mark has the form of a dot.
            let Dot { replica, seq: block } = Dot::from_bytes(mark).ok_or_else(malformed)?;
            stale.insert((replica, block));
            Ok(true)
        })?;
        Ok(Self { leaf_dots, most_live: 0, stale, mismarked: BTreeSet::new(), unsaved: BTreeMap::new() })
    }

    /// For a store without a tree: marks every block that has a dot as stale.
    pub(crate) fn over_all_dots<S: Store>(store: &S, leaf_dots: usize) -> Result<Self, StoreError> {
        let mut stale = BTreeSet::new();
        store.scan(Table::Dots, &[], &mut |key, _| {
            stale.extend(Dot::from_bytes(key).as_ref().map(block_of));
            ControlFlow::Continue(())
        })?;
        Ok(Self { leaf_dots, most_live: 0, mismarked: stale.clone(), stale, unsaved: BTreeMap::new() })
    }

    /// Most live dots in a leaf.
    pub(crate) const fn leaf_dots(&self) -> usize {
        self.leaf_dots
    }

    /// Reads the marks that a merge has stored. Returns their replicas.
    pub(crate) fn reload<S: Store>(&mut self, store: &S) -> Result<BTreeSet<ReplicaId>, StoreError> {
        let marked = Self::open(store, self.leaf_dots)?.stale;
        marked.iter().for_each(|block| self.on_touched(*block));
        Ok(gather(marked.into_iter().map(|(replica, _)| replica)))
    }

    /// Whether enough blocks are stale to update the tree. A root also costs a little for each replica.
    pub(crate) fn is_full(&self, replicas: usize) -> bool {
        self.stale.len() > MARKS.min(self.most_live + replicas + MARKS_BEYOND_DOTS)
    }

    /// Whether the next root needs more than four leaves. With the small leaves of a simulation, one is enough.
    pub(crate) fn is_costly(&self) -> bool {
        self.stale.len() > self.leaf_dots / 64
    }

    /// The marks and nodes for a commit that changes `dots`.
    pub(crate) fn changes(&self, dots: impl Iterator<Item = Dot>) -> TreeChanges {
        let (mut touched, mut last) = (BTreeSet::new(), None);
        dots.map(|dot| block_of(&dot)).for_each(|block| {
            if last != Some(block) {
                last = Some(block);
                touched.insert(block);
            }
        });
        let marks = self.mismarked.union(&touched).filter_map(|block| {
            let is_stale = self.stale.contains(block);
            let (is_marked, needs_mark) =
                (is_stale != self.mismarked.contains(block), is_stale || touched.contains(block));
            (is_marked != needs_mark).then_some((*block, needs_mark))
        });
        let nodes = self.unsaved.iter().map(|(range, node)| (*range, *node)).collect();
        TreeChanges { marks: marks.collect(), touched, nodes }
    }

    /// The commit is durable. A root may have been computed while it was in flight.
    pub(crate) fn persisted(&mut self, changes: TreeChanges) {
        for (range, node) in changes.nodes {
            if self.unsaved.get(&range) == Some(&node) {
                self.unsaved.remove(&range);
            }
        }
        changes.marks.into_iter().for_each(|(block, _)| self.toggle_mismarked(block));
        changes.touched.into_iter().for_each(|block| self.on_touched(block));
    }

    /// A commit has changed the dots of a block, and has left it with a mark.
    fn on_touched(&mut self, block: Block) {
        self.stale.insert(block);
        self.mismarked.remove(&block);
    }

    /// Call this when a block gets or loses its mark, or is no longer stale.
    fn toggle_mismarked(&mut self, block: Block) {
        if !self.mismarked.insert(block) {
            self.mismarked.remove(&block);
        }
    }

    /// The live root of a replica known up to `seq`, brought up to date.
    pub(crate) fn live_root<S: Store>(
        &mut self,
        store: &S,
        replica: &ReplicaId,
        seq: u64,
    ) -> Result<[u8; 32], StoreError> {
        let blocks: Vec<u64> = self.stale_of(replica).map(|(_, block)| *block).collect();
        let top = Range::top(*replica, seq);
        if blocks.last() == Some(&LAST_BLOCK) {
            self.forget_above(store, &top)?;
        }
        let kept = Kept { range: top, node: self.node(store, &top)?, blocks: &blocks };
        let node = self.refresh(store, &[kept], false)?[0];
        for block in blocks {
            self.stale.remove(&(*replica, block));
            self.toggle_mismarked((*replica, block));
        }
        let live = node.map_or(0, |node| usize::try_from(node.count).unwrap_or(usize::MAX));
        self.most_live = self.most_live.max(live.min(MARKS));
        Ok(node.map_or_else(|| tree::live_leaf(&[]), |node| node.hash))
    }

    fn stale_of(&self, replica: &ReplicaId) -> impl Iterator<Item = &Block> {
        self.stale.range((*replica, 0)..=(*replica, u64::MAX))
    }

    /// A leaf is hashed as one list of dots.
    pub(crate) const fn is_leaf(&self, node: &LiveNode) -> bool {
        node.count <= self.leaf_dots as u64
    }

    /// An up-to-date node. `None` if no dot is live there, or if an ancestor is a leaf.
    pub(crate) fn node<S: Store>(&self, store: &S, range: &Range) -> Result<Option<LiveNode>, StoreError> {
        match self.unsaved.get(range) {
            Some(node) => Ok(*node),
            None => store.get(Table::Tree, &range.key())?.map(|value| LiveNode::decode(&value)).transpose(),
        }
    }

    /// The [node](Self::node) of each child. Their keys differ only in the last four bits, so one scan finds them.
    fn child_nodes<S: Store>(
        &self,
        store: &S,
        range: Range,
    ) -> Result<[Option<LiveNode>; 1 << RADIX_BITS], StoreError> {
        let mut nodes = [None; 1 << RADIX_BITS];
        let Some((_, first)) = range.children().next() else { return Ok(nodes) };
        let start @ [stem @ .., lowest] = first.key();
        try_scan(|visit| store.scan(Table::Tree, &start, visit), &mut |key, value| {
            let Some([last]) = key.strip_prefix(&stem) else { return Ok(false) };
            let Some(node) = nodes.get_mut(usize::from(last ^ lowest)) else { return Ok(false) };
            *node = Some(LiveNode::decode(value)?);
            Ok(true)
        })?;
        for (child, node) in self.unsaved.range(first..=range.child((1 << RADIX_BITS) - 1)) {
            nodes[usize::from(tree::nibble(child.index))] = *node;
        }
        Ok(nodes)
    }

    /// The node of a range without the dots above `upto`. The tree must be up to date. It costs only the path to `upto`.
    pub(crate) fn bounded<S: Store>(
        &self,
        store: &S,
        range: Range,
        upto: u64,
    ) -> Result<Option<LiveNode>, StoreError> {
        if range.first() > upto {
            return Ok(None);
        }
        if range.last() <= upto
            && let Some(node) = self.node(store, &range)?
        {
            return Ok(Some(node));
        }
        if let Live::All(dots) = scan_live(store, &range, upto, self.leaf_dots)? {
            return Ok(leaf(&dots));
        }
        let children = self.bounded_children(store, range, upto)?;
        let count = children.iter().map(|(_, node)| node.count).sum();
        let hash = tree::live_inner(children.iter().map(|(index, node)| (*index, node.hash)));
        Ok(Some(LiveNode { count, hash }))
    }

    /// The children of such a node that are not empty.
    pub(crate) fn bounded_children<S: Store>(
        &self,
        store: &S,
        range: Range,
        upto: u64,
    ) -> Result<Vec<(u8, LiveNode)>, StoreError> {
        let mut children = Vec::with_capacity(1 << RADIX_BITS);
        for (index, child) in range.children() {
            children.extend(self.bounded(store, child, upto)?.map(|node| (index, node)));
        }
        Ok(children)
    }

    /// Updates sibling nodes, and hashes their leaves together. If the parent was an `inner` node, a missing node has no live dots.
    fn refresh<S: Store>(
        &mut self,
        store: &S,
        siblings: &[Kept<'_>],
        inner: bool,
    ) -> Result<Vec<Option<LiveNode>>, StoreError> {
        let (mut nodes, mut leaves, mut unhashed) =
            (Vec::with_capacity(siblings.len()), Leaves::default(), Vec::new());
        for Kept { range, node, blocks } in siblings {
            let node = if blocks.is_empty() && (node.is_some() || inner) {
                *node
            } else if node.is_some_and(|node| !self.is_leaf(&node)) {
                self.refresh_inner(store, *range, blocks, true)?
            } else if let Live::All(dots) = scan_live(store, range, u64::MAX, self.leaf_dots)? {
                self.forget_former_tops(store, range)?;
                if !dots.is_empty() {
                    leaves.push(&dots);
                    unhashed.push((nodes.len(), dots.len() as u64));
                }
                None
            } else {
                self.refresh_inner(store, *range, blocks, false)?
            };
            nodes.push(node);
        }
        for ((at, count), hash) in unhashed.into_iter().zip(leaves.hashes()) {
            nodes[at] = Some(LiveNode { count, hash });
        }
        for (kept, node) in siblings.iter().zip(&nodes).filter(|(kept, node)| kept.node != **node) {
            self.unsaved.insert(kept.range, *node);
        }
        Ok(nodes)
    }

    fn refresh_inner<S: Store>(
        &mut self,
        store: &S,
        range: Range,
        blocks: &[u64],
        was_inner: bool,
    ) -> Result<Option<LiveNode>, StoreError> {
        let kept = range.children().zip(self.child_nodes(store, range)?);
        let kept: Vec<_> =
            kept.map(|((_, range), node)| Kept { range, node, blocks: range.within(blocks) }).collect();
        let nodes = (0..).zip(self.refresh(store, &kept, was_inner)?);
        let children: Vec<_> = nodes.filter_map(|(index, node)| Some((index, node?))).collect();
        let count = children.iter().map(|(_, node)| node.count).sum();
        let hash = tree::live_inner(children.iter().map(|(index, node)| (*index, node.hash)));
        let node = LiveNode { count, hash };
        if !self.is_leaf(&node) {
            return Ok(Some(node));
        }
        // Few are left: one leaf takes the place of what is below.
        range.children().try_for_each(|(_, child)| self.forget(store, child))?;
        match scan_live(store, &range, u64::MAX, self.leaf_dots)? {
            Live::All(dots) => Ok(leaf(&dots)),
            Live::More => Err(StoreError::Damaged("the tree counts fewer dots than there are".into())),
        }
    }
}

fn leaf(dots: &[(u64, ContentHash)]) -> Option<LiveNode> {
    (!dots.is_empty()).then(|| LiveNode { count: dots.len() as u64, hash: tree::live_leaf(dots) })
}

/// The live dots of a range.
pub(crate) enum Live {
    All(Vec<(u64, ContentHash)>),
    /// There are more than the limit.
    More,
}

/// Reads the live dots of a range that are not above `upto`, up to a number of them.
pub(crate) fn scan_live<S: Store>(
    store: &S,
    range: &Range,
    upto: u64,
    most: usize,
) -> Result<Live, StoreError> {
    let first = Dot::new(range.replica, range.first());
    let dots = store.content_hashes(first, range.last().min(upto), most.saturating_add(1))?;
    Ok(if dots.len() > most { Live::More } else { Live::All(dots) })
}
