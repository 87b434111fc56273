//! The state of one session, in parts that each own their fields. The parts send nothing: [`super::steps`] does.

mod forks;
mod inbox;
mod names;
mod outbox;
mod peer;
mod proof;
mod receipts;
mod schedule;
mod summary;
mod traffic;
mod turn;

use crate::boundary::{Now, Role};
use crate::id::Dot;
use crate::state::Heads;
use crate::sync::end::{End, MISBEHAVED};
use crate::sync::message::Key;
use crate::sync::snapshot::{SnapshotReceiver, SnapshotSender};
pub(super) use receipts::receipt;
pub(super) use summary::Unlisted;

/// The sync protocol's state for one stream with one peer.
#[derive(Default)]
pub(crate) struct Session {
    pub(super) is_initiator: bool,
    /// Keys all hashes on this stream. The initiator's first hello sets it.
    pub(super) key: Option<Key>,
    pub(super) names: names::Names,
    pub(crate) peer: peer::Peer,
    pub(super) summary: summary::Summary,
    pub(crate) schedule: schedule::Schedule,
    pub(crate) proof: proof::Proof,
    pub(crate) outbox: outbox::Outbox,
    pub(crate) inbox: inbox::Inbox,
    pub(crate) turn: turn::Turn,
    pub(super) receipts: receipts::Receipts,
    pub(super) sender: SnapshotSender,
    pub(crate) receiver: SnapshotReceiver,
    pub(crate) tally: traffic::Tally,
}

impl Session {
    pub(crate) fn new(role: Role) -> Self {
        Self { is_initiator: role == Role::Initiator, ..Self::default() }
    }

    /// The stream's key. A peer must not send a message that needs it before the first hello.
    pub(super) fn key(&self) -> Result<Key, End> {
        self.key.ok_or(MISBEHAVED)
    }

    /// When the session needs a tick.
    pub(crate) fn due(&self) -> Option<u64> {
        self.schedule.hello_at().filter(|_| self.peer.has_greeted)
    }

    /// Whether everything in the peer's first hello is durable here. A hello lists the newest changes.
    pub(crate) fn has_caught_up(&self, heads: &Heads) -> bool {
        let entries = &self.peer.first_entries;
        !entries.is_empty() && entries.iter().all(|entry| self.names.is_covered(entry, heads))
    }

    /// The peer gossiped a verified delta that ends at `dot`, and waits for a receipt.
    pub(crate) fn owe_receipt(&mut self, dot: Dot, is_applied: bool) {
        self.receipts.owe(dot);
        // Without this, a device that pushes on streams would send the delta back.
        if is_applied {
            self.peer.confirm(dot);
        }
    }

    /// The frames in the failed commit are lost, and memory is back at its state before them.
    pub(crate) fn on_commit_failed(&mut self, now: Now) {
        self.drop_queue(now);
        self.outbox.push_all();
        self.inbox.on_commit_failed();
        self.schedule.on_commit_failed();
    }

    /// Retries what waited for a quota.
    pub(crate) fn on_new_quotas(&mut self, now: Now) {
        self.inbox.allow_retry();
        if self.receiver.clear_refusal() {
            self.schedule.hello_soon(now, 0);
        }
    }

    /// Drops the queued deltas and reports that. The peer then resends from what is durable here.
    pub(super) fn drop_queue(&mut self, now: Now) {
        self.inbox.clear();
        self.schedule.report_drop(now);
    }

    /// Stops assuming that the peer has what was sent. Only its later messages count.
    pub(super) fn reset_sending(&mut self) {
        (self.peer.vector, self.peer.has_vector) = Default::default();
        self.outbox.clear_unconfirmed();
        self.sender.cancel();
    }
}
