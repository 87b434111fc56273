//! Receives the peer's log: applies deltas as far as signatures cover them, and drops those that do not fit.

use crate::state::{Applied, Tags};
use crate::store::Store;
use crate::sync::context::Context;
use crate::sync::deltas::Unlinked;
use crate::sync::end::{End, MISBEHAVED};
use crate::sync::message::{Deltas, Message};
use crate::sync::session::Session;

impl Session {
    pub(crate) fn on_deltas<S: Store>(&mut self, cx: &mut Context<'_, S>, frame: &Deltas) -> Result<(), End> {
        // The peer has another history of the own id, so its deltas could kill unpublished entries.
        if self.peer.disputes_own_id {
            self.drop_received(cx);
            return Ok(());
        }
        let key = self.key()?;
        let names = self.names.current(cx.space, key);
        match self.inbox.enqueue(cx.space, &mut self.peer, (key, names), frame) {
            Ok(()) if self.inbox.is_deferring => {}
            Ok(()) => self.apply_frame(cx)?,
            Err(Unlinked::Nonsense) => return Err(MISBEHAVED),
            Err(Unlinked::Gap) => self.drop_received(cx),
            Err(Unlinked::Row) => self.request_keys(cx),
            Err(Unlinked::Store(error)) => return Err(End::Store(error)),
            Err(Unlinked::Fork(other)) => {
                if let Some(other) = other {
                    if !cx.space.is_signed(&other) {
                        return Err(MISBEHAVED);
                    }
                    cx.space.check_forked_head(&other, &Tags::default())?;
                }
                self.reject_queue(cx);
            }
        }
        Ok(())
    }

    /// Applies the queue after a frame has been added to it.
    pub(crate) fn apply_frame<S: Store>(&mut self, cx: &mut Context<'_, S>) -> Result<(), End> {
        self.apply_queue(cx)?;
        self.inbox.settle_if_empty();
        if self.inbox.overflows() { Err(MISBEHAVED) } else { Ok(()) }
    }

    /// Deltas that wait for a signature may have arrived by another path.
    pub(crate) fn retry_queue<S: Store>(&mut self, cx: &mut Context<'_, S>) -> Result<(), End> {
        if self.inbox.begin_retry(cx.space) {
            self.apply_queue(cx)?;
            self.inbox.settle_if_empty();
        }
        Ok(())
    }

    fn apply_queue<S: Store>(&mut self, cx: &mut Context<'_, S>) -> Result<(), End> {
        match self.inbox.apply(cx.space, cx.now, &self.peer)? {
            Applied::Done(_) | Applied::Later => {}
            Applied::Invalid if !self.inbox.may_hide_fork() => return Err(MISBEHAVED),
            // The peer may have another history without knowing it. The next hello reveals that.
            Applied::Invalid | Applied::Missing => self.reject_queue(cx),
            Applied::Fork { proof, .. } => {
                if let Some(proof) = proof {
                    cx.space.check_forked_head(&proof.0, &proof.1)?;
                }
                self.reject_queue(cx);
            }
        }
        Ok(())
    }

    /// Drops deltas that do not fit. Rows that were named by dots may be the cause.
    fn reject_queue<S: Store>(&mut self, cx: &mut Context<'_, S>) {
        if self.inbox.has_named_rows() { self.request_keys(cx) } else { self.drop_received(cx) }
    }

    /// A row that was named by a dot is unknown or ambiguous. `Keys` is sent once per stream, and such frames still in flight are dropped.
    fn request_keys<S: Store>(&mut self, cx: &mut Context<'_, S>) {
        if self.inbox.require_keys() {
            cx.space.stats.keys_asked += 1;
            cx.send(&Message::Keys);
        }
        self.drop_received(cx);
    }

    /// Drops the queue. A download from this peer is aborted too, because its tail omits the deltas that were sent before.
    fn drop_received<S: Store>(&mut self, cx: &mut Context<'_, S>) {
        self.drop_queue(cx.now);
        if cx.own_download().is_some() {
            self.abort_download(cx);
        }
    }

    /// Own deltas were renamed, so earlier hellos and requests are obsolete. A hello follows once the rename is durable,
    /// and no data is sent before the peer has answered it.
    pub(crate) fn start_over<S: Store>(&mut self, cx: &mut Context<'_, S>) {
        cx.send_all(self.sender.upload.take().map(|upload| Message::BulkVoid(upload.round)));
        if cx.own_download().is_some() {
            self.abort_download(cx);
        }
        self.reset_sending();
        (self.receiver.offer, self.sender.awaits_answer, self.peer.disputes_own_id) = (None, false, false);
        self.peer.forks.clear_mismatches();
        self.drop_queue(cx.now);
        self.inbox.settle_if_empty();
        self.schedule.hello_soon(cx.now, cx.space.settles_at());
    }
}
