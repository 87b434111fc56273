//! One snapshot that is being received: its frames, its comparison and its timeouts.

use alloc::collections::{BTreeMap, BTreeSet};
use core::mem::size_of;

use crate::boundary::{Now, SessionId};
use crate::gather::gather;
use crate::id::ReplicaId;
use crate::limits::GATHERED_BYTES;
use crate::planted::Rule;
use crate::replica::Space;
use crate::row::merge::Snapshot;
use crate::row::{DotRuns, DotSet};
use crate::snapshot::{BulkHead, Incoming};
use crate::store::{Store, StoreError};
use crate::sync::end::{End, MISBEHAVED};
use crate::sync::message::{BulkChunk, BulkHeads, Compare, Compared, Deltas, Key};
use crate::sync::snapshot::chunks::Chunks;
use crate::sync::snapshot::compare::Comparison;
use crate::sync::snapshot::trailer::Trailer;
use crate::sync::table::BulkEntry;

/// A download is aborted after this time without a frame, so that another peer can send a snapshot.
const IDLE_MS: u64 = 30_000;
/// The same for a slow download, if another peer is waiting.
const SLOW_MS: u64 = 2 * IDLE_MS;
/// Each switch to a waiting peer doubles that, up to this many times. If all peers are slow, this device's line is the cause.
const DOUBLINGS: u8 = 4;

pub(crate) struct Download {
    pub(crate) session: SessionId,
    pub(in crate::sync) round: u32,
    /// The vectors are equal and the roots are not, so some replica must have two histories.
    pub(in crate::sync) deep: bool,
    timer: Timer,
    frames: u64,
    chunks: Chunks,
    trailer: Trailer,
    /// Replicas that the peer's hellos showed as forked during the download.
    suspected: BTreeSet<ReplicaId>,
    /// The comparison, until it is finished.
    comparison: Option<Comparison>,
    /// For each compared replica of the offer: its seq, and the seq up to which it is compared.
    compared: BTreeMap<ReplicaId, (u64, u64)>,
    /// The result of the comparison: dots that are live here and dead at the peer.
    dead: DotSet,
    /// All frames have arrived. The merge waits for the commit in flight.
    is_complete: bool,
    #[cfg(feature = "planted")]
    known_at_start: crate::clock::VersionVector,
}

struct Timer {
    idle_at: u64,
    /// When the download yields to a waiting peer. Each byte adds a millisecond, up to `slow_ms` ahead.
    slow_at: u64,
    slow_ms: u64,
    /// Another peer has offered a snapshot.
    has_rival: bool,
}

impl Timer {
    fn on_progress(&mut self, now: Now, bytes: usize) {
        self.idle_at = now.mono_ms + IDLE_MS;
        self.slow_at = (self.slow_at + bytes as u64).min(now.mono_ms + self.slow_ms);
    }
}

impl Download {
    /// `staged` has the dots that the request reports as already staged.
    pub(crate) fn new<S: Store>(
        space: &Space<S>,
        now: Now,
        session: SessionId,
        round: u32,
        staged: DotRuns,
        deep: bool,
    ) -> Self {
        let slow_ms = SLOW_MS << space.intake.timeouts.min(DOUBLINGS);
        Self {
            session,
            round,
            deep,
            timer: Timer {
                idle_at: now.mono_ms + IDLE_MS,
                slow_at: now.mono_ms + slow_ms,
                slow_ms,
                has_rival: false,
            },
            frames: 0,
            chunks: Chunks::new(staged),
            trailer: Trailer::default(),
            suspected: BTreeSet::new(),
            comparison: None,
            compared: BTreeMap::new(),
            dead: DotSet::default(),
            is_complete: false,
            #[cfg(feature = "planted")]
            known_at_start: space.heads.vector(),
        }
    }

    /// When an incomplete download is aborted. A slow one yields to a waiting peer, because its sender may only want to block others.
    pub(crate) fn deadline(&self) -> Option<u64> {
        let Timer { idle_at, slow_at, has_rival, .. } = self.timer;
        (!self.is_complete).then_some(if has_rival { idle_at.min(slow_at) } else { idle_at })
    }

    pub(crate) fn extend(&mut self, now: Now) {
        self.timer.on_progress(now, 0);
    }

    pub(crate) const fn is_complete(&self) -> bool {
        self.is_complete
    }

    pub(crate) fn on_offer_from(&mut self, session: SessionId) {
        self.timer.has_rival |= self.session != session;
    }

    /// If another peer is waiting: until when that peer goes first after an abort.
    pub(crate) fn yields_until(&self, now: Now) -> Option<u64> {
        self.timer.has_rival.then(|| now.mono_ms + IDLE_MS)
    }

    pub(crate) fn suspect(&mut self, mut replicas: BTreeSet<ReplicaId>) {
        self.suspected.append(&mut replicas);
    }

    /// Starts the comparison, and returns the first question.
    pub(crate) fn compare<S: Store>(
        &mut self,
        space: &mut Space<S>,
        key: Key,
        comparison: Comparison,
    ) -> Result<Compare, StoreError> {
        self.compared = gather(comparison.offered.values().map(|of| (of.replica, (of.seq, of.seen))));
        self.chunks.covered = gather(self.compared.iter().map(|(replica, (_, seen))| (*replica, *seen)));
        self.ask(space, key, comparison)
    }

    /// Returns the next question once the answer is complete.
    pub(crate) fn on_compared<S: Store>(
        &mut self,
        space: &mut Space<S>,
        now: Now,
        key: Key,
        answer: &Compared,
    ) -> Result<Option<Compare>, End> {
        let mut comparison = self.comparison.take().ok_or(MISBEHAVED)?;
        self.timer.on_progress(now, 128 * answer.children.len() + 32 * answer.leaves.len());
        space.durable_root()?;
        comparison.on_answer(space, key, answer)?;
        if answer.last {
            return Ok(Some(self.ask(space, key, comparison)?));
        }
        self.comparison = Some(comparison);
        Ok(None)
    }

    fn ask<S: Store>(
        &mut self,
        space: &mut Space<S>,
        key: Key,
        mut comparison: Comparison,
    ) -> Result<Compare, StoreError> {
        let question = comparison.next_question(space, key, self.round)?;
        if question.parts.is_empty() {
            self.dead = comparison.dead;
        } else {
            self.comparison = Some(comparison);
        }
        Ok(question)
    }

    /// Returns `false` if the download must be aborted.
    pub(crate) fn on_chunk<S: Store>(
        &mut self,
        space: &mut Space<S>,
        now: Now,
        chunk: BulkChunk,
    ) -> Result<bool, End> {
        self.frames += 1;
        // An empty chunk is no progress, because a peer could send them forever.
        if !chunk.live.is_empty() {
            let entry = |entry: &BulkEntry| entry.key.as_bytes().len() + entry.payload.len();
            let entries: usize = chunk.entries.0.iter().map(entry).sum();
            self.timer.on_progress(now, 2 * chunk.live.len() + 16 * chunk.staged.len() + entries);
        }
        if self.trailer.has_begun() {
            return Err(MISBEHAVED);
        }
        // If the peer sends faster than the disk writes, the stage is kept and a later round brings the rest.
        Ok(self.chunks.stage(space, chunk)? && space.overlay.changes().bytes() <= GATHERED_BYTES)
    }

    pub(crate) fn on_heads<S: Store>(
        &mut self,
        space: &Space<S>,
        now: Now,
        heads: BulkHeads,
    ) -> Result<(), End> {
        self.frames += 1;
        self.timer.on_progress(now, size_of::<BulkHead>() * heads.heads.len());
        self.trailer.add_heads(space, heads, self.chunks.covered.len())
    }

    /// Returns `false` if the download must be aborted.
    pub(crate) fn on_tail<S: Store>(
        &mut self,
        space: &Space<S>,
        now: Now,
        frame: &Deltas,
    ) -> Result<bool, End> {
        self.frames += 1;
        self.trailer.end_heads(&self.compared)?;
        let bytes = self.trailer.add_tail(space, frame);
        self.timer.on_progress(now, bytes.unwrap_or(0));
        Ok(bytes.is_some())
    }

    /// Returns `false` if the transport lost a frame. The dots in that frame would count as dead.
    pub(crate) fn on_end<S: Store>(&mut self, space: &Space<S>, frames: u64) -> Result<bool, End> {
        if self.frames != frames {
            return Ok(false);
        }
        self.trailer.end_heads(&self.compared)?;
        let is_expected = self.comparison.is_none() && !self.is_complete;
        let (_, vector, _) = self.trailer.vector.as_ref().filter(|_| is_expected).ok_or(MISBEHAVED)?;
        // The chunks must cover exactly V. An omitted dot would count as dead, and a live dot beyond V would be outside the vector.
        let is_covered = vector.iter().eq(self.chunks.covered.iter().map(|(replica, seq)| (*replica, *seq)));
        self.is_complete = true;
        if !is_covered && space.planted.keeps(Rule::H2VectorFirst) { Err(MISBEHAVED) } else { Ok(true) }
    }

    /// The input of the merge. `doubtful` has the replicas that the session now suspects of a fork.
    pub(crate) fn finish<S: Store>(
        self,
        space: &Space<S>,
        mut doubtful: BTreeSet<ReplicaId>,
    ) -> Option<Incoming> {
        let (heads, vv, frontier) = self.trailer.vector?;
        doubtful.extend(self.suspected);
        if self.deep {
            doubtful.extend(vv.iter().map(|(replica, _)| replica));
        }
        Some(Incoming {
            theirs: Snapshot {
                vv,
                live: self.chunks.live,
                compared: self.compared.iter().map(|(replica, (_, seen))| (*replica, *seen)).collect(),
                dead: self.dead,
                #[cfg(feature = "planted")]
                known_at_start: self.known_at_start,
            },
            heads,
            frontier,
            complete: self.chunks.missing == 0 || !space.planted.keeps(Rule::H1OneCommit),
            contested: self.chunks.contested,
            doubtful,
            tail: self.trailer.tail,
        })
    }
}
