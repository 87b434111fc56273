//! Checks the chunks of a snapshot and stages their entries.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use crate::clock::Timestamp;
use crate::id::{Dot, ReplicaId};
use crate::limits::{BULK_REPLICAS, CHUNK_RUNS, SESSION_BUFFER_BYTES};
use crate::planted::Rule;
use crate::replica::Space;
use crate::row::{DotRuns, DotSet, Entry, RowKey};
use crate::state::stage;
use crate::store::Store;
use crate::sync::end::{End, MISBEHAVED};
use crate::sync::message::BulkChunk;
use crate::sync::table::BulkEntry;

/// Maximum number of contested entries that one snapshot resolves, within [`SESSION_BUFFER_BYTES`]. The next one resolves more.
const CONTESTED: usize = 1024;

#[derive(Default)]
pub(super) struct Chunks {
    /// The dots that the request reported as staged.
    staged: DotRuns,
    /// For each replica, the seq up to which chunks or the comparison cover it.
    pub(super) covered: BTreeMap<ReplicaId, u64>,
    pub(super) live: DotSet,
    /// Entries whose dot has other contents here.
    pub(super) contested: Vec<(RowKey, Entry)>,
    contested_bytes: usize,
    /// Live dots without an entry. With an honest peer, these are staged entries whose contents differ.
    pub(super) missing: u64,
}

impl Chunks {
    pub(super) fn new(staged: DotRuns) -> Self {
        Self { staged, ..Self::default() }
    }

    /// Returns `false` if the download exceeds a limit.
    pub(super) fn stage<S: Store>(&mut self, space: &mut Space<S>, chunk: BulkChunk) -> Result<bool, End> {
        let BulkChunk { replica, upto, live, staged, entries, .. } = chunk;
        let covered = self.covered.get(&replica).copied().unwrap_or(0);
        let is_within = live.first().is_none_or(|first| first > covered) && live.last().unwrap_or(0) <= upto;
        if upto <= covered || !is_within {
            return Err(MISBEHAVED);
        }
        self.covered.insert(replica, upto);
        if self.covered.len() > BULK_REPLICAS {
            return Ok(false);
        }
        // Each live dot that is unknown here must be in this chunk, or be staged and confirmed by it.
        let unknown =
            |(first, last): (u64, u64)| last.saturating_sub(first.max(space.heads.seq(&replica) + 1) - 1);
        let wanted: u64 = live.iter().map(unknown).fold(0, u64::saturating_add);
        let mut supplied = 0;
        let reported = self.staged.runs(&replica);
        let held = live.iter().flat_map(|(first, last)| reported.map(|runs| runs.within(first, last)));
        let held = held.flatten().flat_map(|(first, last)| first..=last);
        // One extra dot is enough to detect a wrong count.
        let confirmed: Vec<u64> = held.take(staged.len() + 1).collect();
        if confirmed.len() != staged.len() {
            return Err(MISBEHAVED);
        }
        for (seq, hash) in confirmed.iter().zip(staged.iter()) {
            let dot = Dot::new(replica, *seq);
            if stage::entry(&space.overlay, &dot)?.is_some_and(|(_, entry)| entry.hash == *hash) {
                space.stats.stage_reused += 1;
                supplied += u64::from(!space.heads.contains(&dot));
            } else if space.planted.keeps(Rule::AInsertIfSame) {
                space.intake.stage.dispute(&mut space.overlay, dot);
            }
        }
        // An entry that is both confirmed and sent would count twice and hide a missing one.
        if entries
            .iter()
            .any(|entry| !live.contains(entry.seq) || confirmed.binary_search(&entry.seq).is_ok())
        {
            return Err(MISBEHAVED);
        }
        let unhashed = |BulkEntry { seq, timestamp, key, payload }| {
            (key, Entry::unhashed(Dot::new(replica, seq), Timestamp(timestamp), payload))
        };
        let mut received: Vec<_> = entries.0.into_iter().map(unhashed).collect();
        Entry::compute_hashes(&mut received);
        if !space.planted.keeps(Rule::H1OneCommit) {
            space.join_early(replica, (covered + 1, upto), &live, received.clone())?;
        }
        // Seqs ascend, so the known entries come first.
        let known = received.partition_point(|(_, entry)| space.heads.contains(&entry.dot));
        supplied += (received.len() - known) as u64;
        space.stage(&received[known..]);
        for (key, entry) in received.into_iter().take(known) {
            let has_room = self.contested.len() < CONTESTED && self.contested_bytes < SESSION_BUFFER_BYTES;
            if has_room && space.overlay.location(&entry.dot)?.is_some_and(|(hash, _)| hash != entry.hash) {
                self.contested_bytes += key.as_bytes().len() + entry.payload.len();
                self.contested.push((key, entry));
            }
        }
        if space.planted.keeps(Rule::AInsertIfSame) {
            self.missing = self.missing.saturating_add(wanted.abs_diff(supplied));
        }
        // A peer that omits more than this only fills memory with live dots.
        if self.missing > CHUNK_RUNS as u64 / 2 {
            return Ok(false);
        }
        self.live.insert_runs(replica, &live);
        Ok(true)
    }
}
