//! The sending side of a session: the log cursor, and the window of unacknowledged data frames.

use alloc::collections::VecDeque;
use core::ops::Range;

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
    /// The end of the log at the last preview.
    previewed: u64,
    /// The log waits until the peer has acknowledged this many frames.
    awaited: u64,
    /// Log positions that another device sends to the peer. They are pushed only before a later delta.
    served: Range<u64>,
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
        let until = match push {
            _ if self.peer_ack.received < self.awaited => return None,
            _ if self.cursor < self.previewed => self.previewed,
            true if self.served.end < log_end => log_end,
            true => self.until.max(self.served.start),
            false => self.until,
        };
        Some(until.min(log_end)).filter(|until| self.cursor < *until)
    }

    /// The range from the cursor to `until`, unless a preview covers it.
    pub(crate) fn unpreviewed(&self, until: u64) -> Option<Range<u64>> {
        (self.previewed <= self.cursor).then_some(self.cursor..until)
    }

    /// The log up to `log_end` needs no further preview. If it `waits`, it is sent once the next frame is acknowledged.
    pub(crate) const fn on_preview(&mut self, log_end: u64, waits: bool) {
        (self.previewed, self.awaited) = (log_end, if waits { self.sent + 1 } else { 0 });
    }

    /// The peer gets these new log positions from another device.
    pub(crate) const fn on_served(&mut self, range: Range<u64>) {
        let start = if self.served.end == range.start { self.served.start } else { range.start };
        self.served = start..range.end;
    }

    /// Stops relying on other devices for the log so far.
    pub(crate) const fn push_all(&mut self) {
        self.served = 0..0;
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
