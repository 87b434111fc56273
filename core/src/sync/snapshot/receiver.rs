//! Whether and when a session accepts a snapshot from its peer.

use crate::boundary::Now;
use crate::sync::message::Offer;

/// The most offers that are declined until the next snapshot is committed.
const DECLINES: u8 = 3;

#[derive(Default)]
pub(crate) struct SnapshotReceiver {
    /// The peer's offer. It waits until everything that it assumes here is durable.
    pub(in crate::sync) offer: Option<Offer>,
    /// The number of snapshots requested on this stream.
    pub(in crate::sync) round: u32,
    /// An offer has ended a download. Release 0.1.0 may still send that snapshot and count it as delivered, so a later hello
    /// reports a drop.
    pub(in crate::sync) owes_report: bool,
    /// Entries in a snapshot are not signed by their authors, so only a peer that may write may send one.
    is_read_only: bool,
    /// A snapshot would have removed many entries, and the app has not allowed that yet.
    is_held: bool,
    /// The peer's own seq in its last hello, and that seq when its snapshot exceeded a quota.
    peer_seq: u64,
    refused_at: Option<u64>,
    /// The end of a pause, and the number of committed snapshots at its start.
    pause: (u64, u64),
    /// The number of declined offers, and the number of committed snapshots at that time.
    declined: (u8, u64),
    /// The snapshot that is being merged came from this peer.
    is_merging: bool,
}

impl SnapshotReceiver {
    pub(crate) const fn trust(&mut self, may_write: bool) {
        self.is_read_only = !may_write;
    }

    pub(crate) const fn may_request(&self) -> bool {
        !self.is_read_only && !self.is_held
    }

    /// A snapshot that exceeded a quota is fetched again only after the peer has written more.
    pub(crate) fn may_accept(&self) -> bool {
        self.may_request() && self.refused_at != Some(self.peer_seq)
    }

    pub(crate) const fn on_hello(&mut self, peer_seq: u64) {
        self.peer_seq = peer_seq;
    }

    /// Whether to decline an outdated offer and ask for a new one.
    ///
    /// There is a limit, because offers can also look outdated after a fork. Accepting an offer does not reset the limit:
    /// a newer offer may cancel that download.
    pub(crate) const fn declines(&mut self, committed: u64) -> bool {
        let count = if self.declined.1 == committed { self.declined.0 } else { 0 };
        self.declined = (count.saturating_add(1), committed);
        count < DECLINES
    }

    pub(crate) const fn refuse(&mut self) {
        self.refused_at = Some(self.peer_seq);
    }

    /// Returns whether a snapshot was refused.
    pub(crate) const fn clear_refusal(&mut self) -> bool {
        self.refused_at.take().is_some()
    }

    pub(crate) const fn hold(&mut self) {
        self.is_held = true;
    }

    /// Returns whether a snapshot was held.
    pub(crate) fn release(&mut self) -> bool {
        core::mem::take(&mut self.is_held)
    }

    /// Lets other peers go first, after one waited in vain or the disk was full. The next committed snapshot ends the pause early.
    pub(crate) const fn pause(&mut self, until: u64, committed: u64) {
        self.pause = (until, committed);
    }

    pub(crate) fn paused_until(&self, now: Now, committed: u64) -> Option<u64> {
        let (until, at_start) = self.pause;
        (until > now.mono_ms && at_start == committed).then_some(until)
    }

    pub(crate) const fn begin_merge(&mut self) {
        self.is_merging = true;
    }

    /// Returns whether the merged snapshot came from this peer.
    pub(crate) fn end_merge(&mut self) -> bool {
        core::mem::take(&mut self.is_merging)
    }
}
