//! The sending side of a session: the log cursor, and the window of unacknowledged data frames.

use alloc::collections::VecDeque;

use crate::id::ReplicaId;
use crate::replica::Space;
use crate::store::{Store, StoreError};
use crate::sync::end::{End, MISBEHAVED};
use crate::sync::log::{Packed, pack_log};
use crate::sync::message::{Ack, Key};
use crate::sync::pack::Packer;
use crate::sync::session::peer::Peer;

/// Data frames that may always be in flight, whatever their size. The peer acknowledges at least every second frame.
const FRAMES_IN_FLIGHT: usize = 4;

#[derive(Default)]
pub(crate) struct Outbox {
    /// The next log position to send.
    cursor: u64,
    /// The end of the log at the last hello. Sending stops there unless commits are pushed.
    until: u64,
    /// The peer could not resolve a row that was named by a dot, so rows are sent with their keys.
    uses_keys: bool,
    /// Sent deltas that are not yet durable at the peer: the frame's number, a replica and its last seq.
    unconfirmed: VecDeque<(u64, ReplicaId, u64)>,
    /// The size of each unacknowledged data frame, on the wire and unpacked.
    in_flight: VecDeque<[usize; 2]>,
    sent: u64,
    peer_ack: Ack,
}

impl Outbox {
    pub(crate) const fn seek(&mut self, cursor: u64, log_end: u64) {
        (self.cursor, self.until) = (cursor, log_end);
    }

    /// The log position at which sending stops, if the cursor has not reached it.
    pub(crate) fn pending_until(&self, log_end: u64, push: bool) -> Option<u64> {
        Some(if push { log_end } else { self.until.min(log_end) }).filter(|until| self.cursor < *until)
    }

    /// Packs the next deltas that the peer lacks, and moves the cursor past them.
    pub(crate) fn next_frame<S: Store>(
        &mut self,
        space: &Space<S>,
        peer: &mut Peer,
        key: Option<Key>,
        until: u64,
        max_bytes: usize,
    ) -> Result<Option<Packed>, StoreError> {
        let (mut range, packer) = (self.cursor..until, Packer::new(key));
        let previous = |record: &_, seq| peer.forks.previous(record, seq);
        let packed =
            pack_log(space, &mut range, &mut peer.vector, packer, max_bytes, !self.uses_keys, previous)?;
        self.cursor = range.start;
        Ok(packed)
    }

    pub(crate) const fn use_keys(&mut self) {
        self.uses_keys = true;
    }

    pub(crate) fn has_room(&self, window_bytes: usize) -> bool {
        let sum = |of: usize| self.in_flight.iter().map(|sizes| sizes[of]).sum::<usize>();
        self.in_flight.len() < FRAMES_IN_FLIGHT || (sum(0) < window_bytes / 4 && sum(1) < window_bytes)
    }

    pub(crate) fn on_sent(&mut self, wire_bytes: usize, unpacked_bytes: usize) {
        self.in_flight.push_back([wire_bytes, unpacked_bytes]);
        self.sent += 1;
    }

    /// Records where the replicas of the last sent frame end.
    pub(crate) fn await_durable(&mut self, ends: impl IntoIterator<Item = (ReplicaId, u64)>) {
        self.unconfirmed.extend(ends.into_iter().map(|(replica, seq)| (self.sent, replica, seq)));
    }

    pub(super) fn clear_unconfirmed(&mut self) {
        self.unconfirmed.clear();
    }

    pub(crate) fn on_ack(&mut self, ack: Ack, peer: &mut Peer) -> Result<(), End> {
        let is_sound = ack.durable <= ack.received && ack.received <= self.sent;
        if !is_sound || ack.received < self.peer_ack.received || ack.durable < self.peer_ack.durable {
            return Err(MISBEHAVED);
        }
        for _ in self.peer_ack.received..ack.received {
            self.in_flight.pop_front();
        }
        self.peer_ack = ack;
        while let Some((frame, replica, seq)) = self.unconfirmed.front().copied()
            && frame <= ack.durable
        {
            peer.durable.observe(replica, seq);
            self.unconfirmed.pop_front();
        }
        Ok(())
    }
}
