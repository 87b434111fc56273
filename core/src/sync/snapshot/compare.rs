//! Finds the entries that died at the sender by comparing two hash trees from the top, so the cost depends on the differences.
//!
//! Chunks carry what the receiver has not seen. Among the dots that it has seen, only deaths are new. Both sides hash the live dots
//! of each range of seqs, up to the last seq that the receiver has seen. The receiver asks about parts that differ. The sender
//! answers with the hashes of smaller parts, or with the live dots of a leaf. One exchange descends two levels.
//!
//! The sender fixes its vector before the comparison, and sends its tail after the last answer. So the comparison finds every death
//! under the vector, and the tail has every later one.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;
use core::ops::ControlFlow;

use crate::codec::BoundedVec;
use crate::gather::gather;
use crate::id::{Dot, ReplicaId};
use crate::limits::{COMPARE_PARTS, COMPARED_PARTS};
use crate::replica::Space;
use crate::row::{DotSet, Runs};
use crate::state::live_tree::{Live, LiveNode, Range, scan_live};
use crate::store::format::decode_dot_hash;
use crate::store::{Store, StoreError, Table};
use crate::sync::end::{End, MISBEHAVED};
use crate::sync::message::{Compare, Compared, Key, Leaf, LiveSet, Message, Offer, Part, Place, Tag};
use crate::tree::RADIX_BITS;

/// The receiver's side of a comparison.
#[derive(Default)]
pub(crate) struct Comparison {
    /// The replicas that are compared, by their index in the offer.
    pub(super) offered: BTreeMap<u32, Known>,
    /// Differing parts that are still to be asked about. The deepest go first, which keeps the queue short.
    queue: Vec<(u32, Range)>,
    /// The parts of the open question, and the parts answered so far.
    asked: BTreeSet<Asked>,
    answered: BTreeSet<Asked>,
    /// Dots that are live here and dead at the peer.
    pub(super) dead: DotSet,
}

/// A replica of the offer, and a range of its seqs: bits and index.
type Asked = (u32, u32, u64);

/// Whether a comparison can begin.
pub(crate) enum Begin {
    Now(Comparison),
    /// The offer assumes dots that are not durable here yet.
    Later,
    /// The offer assumes dots that are unknown here.
    Unknown,
}

/// A replica of the offer, with its seq at the sender and the seq up to which it is compared.
#[derive(Clone, Copy)]
pub(super) struct Known {
    pub(super) replica: ReplicaId,
    pub(super) seq: u64,
    pub(super) seen: u64,
}

impl Comparison {
    /// Compares the top hashes of an offer with the durable state.
    pub(crate) fn begin<S: Store>(
        space: &mut Space<S>,
        key: Key,
        tags: &BTreeMap<Tag, ReplicaId>,
        offer: &Offer,
    ) -> Result<Begin, StoreError> {
        space.durable_root()?;
        let mut comparison = Self::default();
        for (at, offered) in (0..).zip(offer.replicas.iter()).filter(|(_, offered)| offered.seen > 0) {
            let known = tags.get(&offered.replica).filter(|id| space.heads.seq(id) >= offered.seen);
            let Some(replica) = known.copied() else { return Ok(Begin::Unknown) };
            if space.durable.heads.seq(&replica) < offered.seen {
                return Ok(Begin::Later);
            }
            let (seq, seen) = (offered.seq, offered.seen);
            comparison.offered.insert(at, Known { replica, seq, seen });
            let top = Range::top(replica, seen);
            if let Some(node) = bounded(space, top, seen)?
                && key.node(&node.hash) != offered.live
            {
                comparison.queue.push((at, top));
            }
        }
        Ok(Begin::Now(comparison))
    }

    /// The next question. It has no parts when the comparison is finished.
    pub(super) fn next_question<S: Store>(
        &mut self,
        space: &mut Space<S>,
        key: Key,
        round: u32,
    ) -> Result<Compare, StoreError> {
        space.durable_root()?;
        let mut parts = Vec::new();
        while parts.len() < COMPARE_PARTS
            && let Some((at, range)) = self.queue.pop()
        {
            let Some(of) = self.offered.get(&at) else { continue };
            if let Some(node) = bounded(space, range, of.seen)? {
                parts.push(part(space, key, at, range, of.seen, &node)?);
            }
        }
        space.stats.compared_parts += parts.len() as u64;
        let asked = parts.iter().map(|part| (part.place.at, part.place.bits.into(), part.place.index));
        (self.asked, self.answered) = (gather(asked), BTreeSet::new());
        Ok(Compare { round, parts: BoundedVec::new(parts).expect("limited above") })
    }

    pub(super) fn on_answer<S: Store>(
        &mut self,
        space: &Space<S>,
        key: Key,
        answer: &Compared,
    ) -> Result<(), End> {
        if self.asked.is_empty() {
            return Err(MISBEHAVED);
        }
        for part in answer.children.iter() {
            let of = *self.offered.get(&part.place.at).ok_or(MISBEHAVED)?;
            let range =
                self.accept_place(&part.place, of).filter(|range| range.bits > 0).ok_or(MISBEHAVED)?;
            let theirs = children(part).ok_or(MISBEHAVED)?;
            let tree = &space.durable.tree;
            for (index, node) in tree.bounded_children(space.overlay.store(), range, of.seen)? {
                let child = range.child(index);
                match theirs.get(&index) {
                    Some(tag) if *tag == key.node(&node.hash) => {}
                    Some(_) => self.queue.push((part.place.at, child)),
                    None => collect_dead(space, &mut self.dead, &child, of.seen, &Runs::default())?,
                }
            }
        }
        for Leaf { place, live } in answer.leaves.iter() {
            let of = *self.offered.get(&place.at).ok_or(MISBEHAVED)?;
            let range = self.accept_place(place, of).ok_or(MISBEHAVED)?;
            let live = live.seqs(range.first(), range.last()).ok_or(MISBEHAVED)?;
            collect_dead(space, &mut self.dead, &range, of.seen, &live)?;
        }
        if answer.last {
            self.asked.clear();
        }
        Ok(())
    }

    /// The range of an answered part, if it or its parent was asked about. Each is accepted once, because it costs a scan.
    fn accept_place(&mut self, place: &Place, of: Known) -> Option<Range> {
        let range = range(place, of.replica)?;
        let own = (place.at, range.bits, range.index);
        let above = (place.at, range.bits + RADIX_BITS, range.index >> RADIX_BITS);
        let is_asked = self.asked.contains(&own) || self.asked.contains(&above);
        (is_asked && self.answered.insert(own)).then_some(range)
    }
}

/// The sender's answer to a question. `compared` maps an index of the offer to its replica and the last compared seq.
pub(super) fn answer<S: Store>(
    space: &mut Space<S>,
    key: Key,
    question: &Compare,
    compared: impl Fn(u32) -> Option<(ReplicaId, u64)>,
) -> Result<Vec<Message>, End> {
    space.durable_root()?;
    let mut answer = Answer { key, children: Vec::new(), leaves: Vec::new() };
    for asked in question.parts.iter() {
        let (replica, seen) = compared(asked.place.at).ok_or(MISBEHAVED)?;
        let range = range(&asked.place, replica).ok_or(MISBEHAVED)?;
        let theirs = children(asked).ok_or(MISBEHAVED)?;
        answer.add_part(space, asked.place.at, range, seen, &theirs)?;
    }
    Ok(answer.into_frames(question.round))
}

struct Answer {
    key: Key,
    children: Vec<Part>,
    leaves: Vec<Leaf>,
}

impl Answer {
    /// Adds what differs in a part, given the receiver's hashes of its children.
    fn add_part<S: Store>(
        &mut self,
        space: &Space<S>,
        at: u32,
        range: Range,
        seen: u64,
        theirs: &BTreeMap<u8, Tag>,
    ) -> Result<(), StoreError> {
        let node = bounded(space, range, seen)?;
        let Some(node) = node.filter(|node| !space.durable.tree.is_leaf(node)) else {
            return self.add_leaf(space, at, range, seen);
        };
        if theirs.is_empty() {
            let part = part(space, self.key, at, range, seen, &node)?;
            self.children.push(part);
            return Ok(());
        }
        for (index, tag) in theirs {
            let child = range.child(*index);
            match bounded(space, child, seen)? {
                Some(node) if self.key.node(&node.hash) == *tag => {}
                Some(node) if !space.durable.tree.is_leaf(&node) => {
                    let part = part(space, self.key, at, child, seen, &node)?;
                    self.children.push(part);
                }
                _ => self.add_leaf(space, at, child, seen)?,
            }
        }
        Ok(())
    }

    fn add_leaf<S: Store>(
        &mut self,
        space: &Space<S>,
        at: u32,
        range: Range,
        seen: u64,
    ) -> Result<(), StoreError> {
        let most = crate::tree::LEAF_DOTS;
        let Live::All(dots) = scan_live(space.overlay.store(), &range, seen, most)? else {
            return Err(StoreError::Damaged("a leaf of the tree has too many dots".into()));
        };
        let seqs: Vec<u64> = dots.into_iter().map(|(seq, _)| seq).collect();
        let live = LiveSet::new(range.first(), &seqs);
        self.leaves.push(Leaf { place: place(at, &range), live });
        Ok(())
    }

    /// Splits the leaves over at least one frame. The first frame has all inner parts.
    fn into_frames(mut self, round: u32) -> Vec<Message> {
        let bounded = "chunked, and at most sixteen for each part of the question";
        let count = self.leaves.len().div_ceil(COMPARED_PARTS / 4).max(1);
        let mut chunks = self.leaves.chunks(COMPARED_PARTS / 4);
        let frame = |number| {
            let children = BoundedVec::new(core::mem::take(&mut self.children)).expect(bounded);
            let leaves = BoundedVec::new(chunks.next().unwrap_or_default().to_vec()).expect(bounded);
            Message::Compared(Compared { round, children, leaves, last: number == count })
        };
        (1..=count).map(frame).collect()
    }
}

fn bounded<S: Store>(space: &Space<S>, range: Range, seen: u64) -> Result<Option<LiveNode>, StoreError> {
    space.durable.tree.bounded(space.overlay.store(), range, seen)
}

/// The wire form of a node, with its children unless it is a leaf.
fn part<S: Store>(
    space: &Space<S>,
    key: Key,
    at: u32,
    range: Range,
    seen: u64,
    node: &LiveNode,
) -> Result<Part, StoreError> {
    let tree = &space.durable.tree;
    let children = match tree.is_leaf(node) {
        true => Vec::new(),
        false => tree.bounded_children(space.overlay.store(), range, seen)?,
    };
    let mask = children.iter().fold(0, |mask, (index, _)| mask | 1 << index);
    let tags = children.iter().map(|(_, node)| key.node(&node.hash)).collect();
    Ok(Part { place: place(at, &range), mask, tags: BoundedVec::new(tags).expect("sixteen at most") })
}

/// The hashes of a part's children by their index.
fn children(part: &Part) -> Option<BTreeMap<u8, Tag>> {
    let indices = (0..16_u8).filter(|index| part.mask >> index & 1 == 1);
    (part.mask.count_ones() as usize == part.tags.len())
        .then(|| gather(indices.zip(part.tags.iter().copied())))
}

fn place(at: u32, range: &Range) -> Place {
    Place { at, bits: range.bits.to_be_bytes()[3], index: range.index }
}

fn range(place: &Place, replica: ReplicaId) -> Option<Range> {
    Range::new(replica, u32::from(place.bits), place.index)
}

/// Adds to `dead` the local live dots of a range, up to `seen`, that are not `live` at the peer.
fn collect_dead<S: Store>(
    space: &Space<S>,
    dead: &mut DotSet,
    range: &Range,
    seen: u64,
    live: &Runs,
) -> Result<(), StoreError> {
    let last = Dot::new(range.replica, range.last().min(seen)).to_bytes();
    let mut failed = None;
    let first = Dot::new(range.replica, range.first()).to_bytes();
    space.overlay.store().scan(Table::Dots, &first, &mut |key, value| {
        if key > last.as_slice() {
            return ControlFlow::Break(());
        }
        match decode_dot_hash(key, value) {
            Ok((dot, _)) if !live.contains(dot.seq) => dead.insert(dot),
            Ok(_) => {}
            Err(error) => failed = Some(error),
        }
        if failed.is_some() { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
    })?;
    failed.map_or(Ok(()), Err)
}
