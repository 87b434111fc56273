//! Offers a snapshot, and reads its live entries in dot order, one chunk at a time.

use alloc::collections::BTreeSet;
use alloc::vec::Vec;
use core::ops::ControlFlow;

use crate::clock::{Frontier, VersionVector};
use crate::codec::BoundedVec;
use crate::gather::gather;
use crate::id::{ContentHash, Dot, ReplicaId};
use crate::limits::{CHUNK_ENTRIES, FRAME_BYTES, FRAME_REPLICAS, SESSION_BUFFER_BYTES};
use crate::planted::Rule;
use crate::replica::Space;
use crate::row::stored::StoredEntries;
use crate::row::{DotRuns, Entry, RowKey, Runs};
use crate::snapshot::BulkHead;
use crate::state::live_tree::Range;
use crate::store::format::{decode_dot_hash, malformed, push_unchecked, try_scan};
use crate::store::{Store, StoreError, Table};
use crate::sync::end::End;
use crate::sync::message::{Accept, BulkAsk, BulkChunk, BulkHeads, Compare, Key, Message, Offer, Offered};
use crate::sync::snapshot::compare;
use crate::sync::table::{BulkEntry, Table as Columns};
use crate::tree;

/// Maximum number of replicas in an `Offer`. A wider vector takes `BulkOffer` and `BulkAsk`.
const OFFERED: usize = if cfg!(test) { 24 } else { FRAME_REPLICAS };
/// Maximum number of heads in a frame, which keeps it within its size limit.
const HEADS: usize = if cfg!(test) { 3 } else { FRAME_REPLICAS / 2 };

/// The snapshots that one session sends.
#[derive(Default)]
pub(crate) struct SnapshotSender {
    /// An offer of either kind is unanswered, so the log is not sent.
    pub(in crate::sync) awaits_answer: bool,
    /// The snapshot of the last `Offer`, until it is accepted.
    offered: Option<Upload>,
    offers: u32,
    pub(in crate::sync) upload: Option<Upload>,
}

impl SnapshotSender {
    /// Returns the offer to send. It carries the hashes for a comparison, unless the vector is too wide.
    pub(crate) fn offer<S: Store>(
        &mut self,
        space: &mut Space<S>,
        key: Key,
        upload: impl FnOnce(&Space<S>) -> Upload,
    ) -> Result<Message, StoreError> {
        (self.awaits_answer, self.offered) = (true, None);
        if space.durable.heads.len() > OFFERED {
            return Ok(Message::BulkOffer);
        }
        space.durable_root()?;
        self.offers += 1;
        let upload = Upload { offer: Some(self.offers), is_compared: false, ..upload(space) };
        let mut replicas = Vec::with_capacity(upload.heads.len());
        for (head, at) in upload.heads.iter().zip(0..) {
            let seen = upload.compared_at(at).map_or(0, |(_, seen)| seen);
            let live =
                space.durable.tree.bounded(space.overlay.store(), Range::top(head.replica, seen), seen)?;
            let live = key.node(&live.map_or_else(|| tree::live_leaf(&[]), |node| node.hash));
            replicas.push(Offered { replica: key.replica(&head.replica), seq: head.seq, seen, live });
        }
        self.offered = Some(upload);
        Ok(Message::Offer(Offer {
            number: self.offers,
            replicas: BoundedVec::new(replicas).expect("counted"),
        }))
    }

    /// Whether an `Offer` waits for its acceptance.
    pub(crate) const fn has_open_offer(&self) -> bool {
        self.offered.is_some()
    }

    /// Ignores the acceptance of an older offer: the peer will accept the newer one when it arrives.
    pub(crate) fn on_accept(&mut self, Accept { number, round, staged }: Accept) {
        let Some(upload) = self.offered.take_if(|upload| upload.offer == Some(number)) else { return };
        (self.upload, self.awaits_answer) = (Some(Upload { round, staged, ..upload }), false);
    }

    pub(crate) fn on_ask(&mut self, BulkAsk { round, staged, deep }: BulkAsk, upload: Upload) {
        (self.upload, self.awaits_answer) = (Some(Upload { round, staged, deep, ..upload }), false);
    }

    pub(crate) fn on_abort(&mut self, round: u32) {
        self.upload.take_if(|upload| upload.round == round);
    }

    pub(crate) fn cancel(&mut self) {
        (self.upload, self.offered) = (None, None);
    }

    /// Returns the frames that answer a question of the comparison.
    pub(crate) fn on_compare<S: Store>(
        &mut self,
        space: &mut Space<S>,
        key: Key,
        question: &Compare,
    ) -> Result<Vec<Message>, End> {
        match self.upload.as_mut().filter(|upload| upload.round == question.round) {
            Some(upload) if question.parts.is_empty() => upload.is_compared = true,
            Some(upload) => return compare::answer(space, key, question, |at| upload.compared_at(at)),
            None => {}
        }
        Ok(Vec::new())
    }
}

/// One snapshot that is being sent.
#[derive(Default)]
pub(crate) struct Upload {
    pub(in crate::sync) round: u32,
    /// The vector V, its frontier, and the end of the log at V.
    heads: Vec<BulkHead>,
    frontier: Frontier,
    pub(in crate::sync) log_next: u64,
    /// What the peer had at the offer. Entries under it are not sent.
    peer: VersionVector,
    staged: DotRuns,
    deep: bool,
    /// The number of the offer. Without an offer there is no comparison.
    offer: Option<u32>,
    /// The peer has compared everything that it has seen.
    pub(in crate::sync) is_compared: bool,
    /// Replicas with two histories. Contents may differ under one dot, so all their entries are sent.
    contested: BTreeSet<ReplicaId>,
    /// Replicas that changed since the last hello. The peer may have another history of the same length, and needs the head to see that.
    unannounced: BTreeSet<ReplicaId>,
    /// The cursor: an index into `heads`, and the seq up to which that replica is covered.
    at: usize,
    covered: u64,
    /// The number of data frames sent.
    pub(in crate::sync) frames: u64,
}

impl Upload {
    /// Fixes V at the durable state. `announced` is the vector of this side's last hello.
    pub(crate) fn new<S: Store>(
        space: &Space<S>,
        peer: &VersionVector,
        announced: &VersionVector,
        contested: impl Iterator<Item = ReplicaId>,
    ) -> Self {
        let heads = &space.durable.heads;
        let forked = heads.iter().filter(|(_, head)| head.forked).map(|(replica, _)| *replica);
        let unannounced = heads.iter().filter(|(id, head)| head.seq != announced.seq(id));
        let mut upload = Self {
            contested: gather(forked.chain(contested)),
            unannounced: gather(unannounced.map(|(replica, _)| *replica)),
            peer: peer.clone(),
            is_compared: true,
            ..Self::default()
        };
        upload.fix_vector(space);
        upload
    }

    fn fix_vector<S: Store>(&mut self, space: &Space<S>) {
        self.heads = space.durable.heads.iter().map(|(replica, head)| BulkHead::of(*replica, head)).collect();
        self.frontier = space.durable.frontier.clone();
        self.log_next = space.durable.log.next;
    }

    /// A replica of the offer, and the seq up to which it is compared instead of sent.
    fn compared_at(&self, at: u32) -> Option<(ReplicaId, u64)> {
        let head = self.heads.get(at as usize)?;
        let sends_all = self.offer.is_none() || self.deep || self.contested.contains(&head.replica);
        Some((head.replica, if sends_all { 0 } else { self.peer.seq(&head.replica).min(head.seq) }))
    }

    /// The next range of the dot index, or `None` when all of V is covered.
    pub(crate) fn next_chunk<S: Store>(
        &mut self,
        space: &Space<S>,
        max_bytes: usize,
    ) -> Result<Option<BulkChunk>, StoreError> {
        let (replica, seq) = loop {
            let Some(head) = self.heads.get(self.at) else { return Ok(None) };
            let compared = u32::try_from(self.at).ok().and_then(|at| self.compared_at(at));
            self.covered = self.covered.max(compared.map_or(0, |(_, seen)| seen));
            if self.covered < head.seq {
                break (head.replica, head.seq);
            }
            (self.at, self.covered) = (self.at + 1, 0);
        };
        let sends_all = self.deep || self.contested.contains(&replica);
        let (mut chunk, mut upto) = (ChunkBuilder::default(), seq);
        let from = Dot::new(replica, self.covered + 1).to_bytes();
        try_scan(|visit| space.overlay.store().scan(Table::Dots, &from, visit), &mut |key, value| {
            let (dot, hash) = decode_dot_hash(key, value)?;
            if dot.replica != replica || dot.seq > seq {
                return Ok(false);
            }
            if chunk.is_full(max_bytes) {
                upto = dot.seq - 1;
                return Ok(false);
            }
            self.add(space, &mut chunk, dot, (hash, &value[hash.0.len()..]), sends_all).map(|()| true)
        })?;
        if !Entry::are_intact(&chunk.entries) {
            return Err(no_entry());
        }
        (self.at, self.covered) = if upto == seq { (self.at + 1, 0) } else { (self.at, upto) };
        self.frames += 1;
        let staged = BoundedVec::new(chunk.staged).expect("a chunk stops at the bound");
        let entries = chunk.entries.into_iter().map(|(key, entry)| BulkEntry {
            seq: entry.dot.seq,
            timestamp: entry.timestamp().0,
            key,
            payload: entry.payload,
        });
        let (round, live, entries) = (self.round, chunk.live, Columns(entries.collect()));
        Ok(Some(BulkChunk { round, replica, upto, live, staged, entries }))
    }

    /// Adds a live dot, with its hash if the peer has staged it, or with its entry if the peer needs that.
    fn add<S: Store>(
        &self,
        space: &Space<S>,
        chunk: &mut ChunkBuilder,
        dot: Dot,
        (hash, row): (ContentHash, &[u8]),
        sends_all: bool,
    ) -> Result<(), StoreError> {
        chunk.live.insert(dot.seq);
        chunk.bytes += 2;
        if self.staged.contains(&dot) {
            chunk.staged.push(hash);
            chunk.bytes += 16;
        } else if sends_all || !self.peer.contains(&dot) {
            let stored = space.overlay.store().get(Table::Rows, row)?.unwrap_or_default();
            let mut entries = StoredEntries::of(&stored).map_err(|_| no_entry())?.map_while(Result::ok);
            let entry = entries.find(|entry| entry.dot == dot).ok_or_else(no_entry)?;
            chunk.bytes += row.len() + entry.payload.len() + 16;
            return push_unchecked(&mut chunk.entries, row, entry);
        }
        // A malformed row key shows damage, even if the entry is not sent.
        RowKey::from_bytes(row).map(drop).map_err(|_| malformed())
    }

    /// Adds V to `peer`. Returns whether the log still has the tail since V, and that tail fits in the peer's buffer.
    pub(crate) fn prepare_tail<S: Store>(
        &mut self,
        space: &Space<S>,
        peer: &mut VersionVector,
    ) -> Result<bool, StoreError> {
        if !space.planted.keeps(Rule::H2VectorFirst) {
            self.fix_vector(space);
        }
        self.heads.iter().for_each(|head| peer.observe(head.replica, head.seq));
        if !space.log_covers(peer) || space.durable.log.first > self.log_next {
            return Ok(false);
        }
        if space.durable.log.bytes <= SESSION_BUFFER_BYTES as u64 {
            return Ok(true);
        }
        let mut room = Some(SESSION_BUFFER_BYTES);
        space.read_log(self.log_next, &mut |record| {
            if record.delta.last_seq() > peer.seq(&record.delta.replica) {
                room = room.and_then(|room| room.checked_sub(record.size));
            }
            if room.is_some() { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
        })?;
        Ok(room.is_some())
    }

    /// V, in as many frames as it needs.
    pub(crate) fn head_frames(&self) -> Vec<BulkHeads> {
        let is_known = |head: &&BulkHead| {
            let is_new = self.contested.contains(&head.replica) || self.unannounced.contains(&head.replica);
            self.peer.seq(&head.replica) >= head.seq && !is_new && !self.deep
        };
        // An offer has already listed the known replicas.
        let named = self.heads.iter().filter(|head| self.offer.is_none() && is_known(head));
        let known: Vec<Dot> = named.map(|head| Dot::new(head.replica, head.seq)).collect();
        let heads: Vec<BulkHead> = self.heads.iter().filter(|head| !is_known(head)).cloned().collect();
        let frontier: Vec<Dot> = self.frontier.dots().collect();
        let longest = known.len().max(heads.len()).max(frontier.len());
        let frame = |at| BulkHeads {
            round: self.round,
            known: part_of(&known, at),
            heads: part_of(&heads, at),
            frontier: part_of(&frontier, at),
        };
        (0..longest.div_ceil(HEADS).max(1)).map(frame).collect()
    }
}

fn no_entry() -> StoreError {
    StoreError::Damaged("a live dot has no entry".into())
}

fn part_of<T: Clone>(items: &[T], at: usize) -> BoundedVec<T, FRAME_REPLICAS> {
    let part = items.chunks(HEADS).nth(at).unwrap_or_default();
    BoundedVec::new(part.to_vec()).expect("half of the bound")
}

#[derive(Default)]
struct ChunkBuilder {
    live: Runs,
    staged: Vec<ContentHash>,
    /// Their hashes are checked when the chunk is complete.
    entries: Vec<(RowKey, Entry)>,
    bytes: usize,
}

impl ChunkBuilder {
    fn is_full(&self, max_bytes: usize) -> bool {
        self.bytes >= max_bytes.clamp(1, FRAME_BYTES / 2)
            || self.entries.len() + self.staged.len() + self.live.len() >= CHUNK_ENTRIES
    }
}
