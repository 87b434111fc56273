//! The receiving side of a session: deltas that wait to be applied, and the acknowledgements of data frames.

use alloc::collections::{BTreeMap, VecDeque};

use crate::boundary::{Config, Now};
use crate::id::ReplicaId;
use crate::limits::SESSION_BUFFER_BYTES;
use crate::replica::Space;
use crate::state::{Applied, Received};
use crate::store::{Store, StoreError};
use crate::sync::deltas::{Linker, Tails, Unlinked};
use crate::sync::message::{Ack, Deltas, Key, Tag};
use crate::sync::session::peer::Peer;

const FRAMES_PER_ACK: u64 = 2;
/// Minimum number of bytes that a queued delta counts for.
const DELTA_WEIGHT: usize = 128;

#[derive(Default)]
pub(crate) struct Inbox {
    queue: VecDeque<Received>,
    queue_bytes: usize,
    tails: Tails,
    /// A queued delta continues a history that is only assumed to equal the local one.
    overlaps: bool,
    /// The peer may have sent frames before it learned of a drop, so earlier deltas may be missing.
    has_gap: bool,
    /// The host applies the next frame's deltas with a call of its own.
    pub(crate) is_deferring: bool,
    /// This side has sent `Keys`.
    wants_keys: bool,
    /// The state at the last retry: arrivals, the commit being gathered, and the durable generation.
    retried_at: Option<(u64, u64, u64)>,
    /// Counts of data frames: received; applied to memory or dropped; covered by the commit in flight.
    received: u64,
    settled: u64,
    committing: u64,
    acked: Ack,
}

impl Inbox {
    pub(crate) const fn count(&mut self, frames: u64) {
        self.received += frames;
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.queue.is_empty()
    }

    pub(crate) const fn overflows(&self) -> bool {
        self.queue_bytes > SESSION_BUFFER_BYTES
    }

    /// Whether the queue has rows that were named by the dots that they replace.
    pub(crate) const fn has_named_rows(&self) -> bool {
        self.tails.named
    }

    /// Whether an undetected fork could explain an invalid signature in the queue.
    pub(crate) const fn may_hide_fork(&self) -> bool {
        self.overlaps || self.tails.named
    }

    /// Rejects rows named by dots from now on. Returns `true` the first time.
    pub(crate) const fn require_keys(&mut self) -> bool {
        !core::mem::replace(&mut self.wants_keys, true)
    }

    /// Rebuilds the deltas of a frame and queues them.
    pub(crate) fn enqueue<S: Store>(
        &mut self,
        space: &mut Space<S>,
        peer: &mut Peer,
        names: (Key, &BTreeMap<Tag, ReplicaId>),
        frame: &Deltas,
    ) -> Result<(), Unlinked> {
        let mut linker = Linker::new(space, &mut self.tails);
        (linker.names, linker.overlaps) = (Some(names), self.overlaps);
        linker.may_name = !self.wants_keys;
        let unpacked = linker.unpack(frame);
        self.overlaps = linker.overlaps;
        let unpacked = unpacked?;
        for received in &unpacked {
            peer.confirm(received.delta.last());
            space.stats.rows_named += received.replaces.len() as u64;
            self.queue_bytes += weight(received);
        }
        // An empty queue takes the vector, without a copy.
        if self.queue.is_empty() {
            self.queue = unpacked.into()
        } else {
            self.queue.extend(unpacked)
        }
        Ok(())
    }

    /// Applies as much of the queue as signatures cover.
    pub(crate) fn apply<S: Store>(
        &mut self,
        space: &mut Space<S>,
        now: Now,
        peer: &Peer,
    ) -> Result<Applied, StoreError> {
        let applied = space.apply_received(now, &mut self.queue, !self.has_gap, peer.device)?;
        if let Applied::Done(count) = applied {
            space.stats.deltas_from_sync += count;
            self.queue_bytes = self.queue.iter().map(weight).sum();
            self.tails.on_applied(&space.heads);
            if self.queue.is_empty() {
                (self.tails, self.overlaps) = Default::default();
            }
        }
        Ok(applied)
    }

    /// See [`Space::vouch_some`].
    pub(crate) fn vouch_some<S: Store>(&mut self, space: &Space<S>) -> bool {
        space.vouch_some(&mut self.queue)
    }

    /// A retry reads the whole queue, so it runs only after an arrival or a commit.
    pub(crate) fn begin_retry<S: Store>(&mut self, space: &Space<S>) -> bool {
        let state = (space.log.bounds.next, space.overlay.next_commit(), space.durable.generation);
        !self.queue.is_empty() && self.retried_at.replace(state) != Some(state)
    }

    pub(super) const fn allow_retry(&mut self) {
        self.retried_at = None;
    }

    pub(super) fn clear(&mut self) {
        self.queue.clear();
        (self.queue_bytes, self.tails, self.overlaps) = Default::default();
        self.has_gap = true;
    }

    /// The peer has answered the hello that reported the drop.
    pub(crate) const fn close_gap(&mut self) {
        self.has_gap = false;
    }

    pub(crate) fn settle_if_empty(&mut self) {
        if self.queue.is_empty() {
            self.settled = self.received;
        }
    }

    /// The new commit covers all settled frames.
    pub(crate) const fn on_commit_taken(&mut self) {
        self.committing = self.settled;
    }

    pub(super) const fn on_commit_failed(&mut self) {
        (self.settled, self.committing) = (self.received, self.acked.durable);
    }

    /// The acknowledgement that is due, which the caller must send.
    pub(crate) fn take_ack<S: Store>(
        &mut self,
        space: &Space<S>,
        config: &Config,
        has_dropped: bool,
    ) -> Option<Ack> {
        // Dropped frames must not count as durable before a hello has reported them.
        let durable = if has_dropped {
            self.acked.durable
        } else if space.is_settled() {
            self.settled
        } else if space.is_idle() {
            self.committing
        } else {
            self.acked.durable
        };
        // Backpressure: the peer waits while the disk is behind, or while its deltas wait for a merge.
        let has_room = space.overlay.changes().bytes() <= config.window_bytes
            && (self.queue.is_empty() || !space.is_merging());
        let opens_window = has_room && self.received - self.acked.received >= FRAMES_PER_ACK;
        (durable > self.acked.durable || opens_window).then(|| {
            self.acked = Ack { received: self.received, durable: durable.max(self.acked.durable) };
            self.acked
        })
    }
}

fn weight(received: &Received) -> usize {
    received.bytes.len().max(DELTA_WEIGHT)
}
