//! Sends the deltas that the peer lacks from the log, or offers a snapshot if the log does not have them.

use crate::store::Store;
use crate::sync::context::Context;
use crate::sync::end::End;
use crate::sync::log::exceeds;
use crate::sync::message::Message;
use crate::sync::session::Session;

impl Session {
    /// The peer's whole vector has arrived: chooses between the log and a snapshot.
    pub(super) fn begin_sending<S: Store>(&mut self, cx: &mut Context<'_, S>) -> Result<(), End> {
        self.peer.has_vector = true;
        if self.sender.upload.is_some() || self.is_own_id_unsettled(cx) {
            return Ok(());
        }
        let is_behind = cx.space.durable.heads.iter().any(|(id, head)| head.seq > self.peer.vector.seq(id));
        if self.peer.forks.need_snapshot() || (is_behind && !cx.space.log_covers(&self.peer.vector)) {
            return self.offer_snapshot(cx);
        }
        let cursor = cx.space.log_start(&self.peer.vector)?;
        self.follow_log(cx, cursor);
        Ok(())
    }

    /// Sends the log from the cursor while the peer has room.
    pub(crate) fn send_log<S: Store>(&mut self, cx: &mut Context<'_, S>) -> Result<(), End> {
        if !self.may_publish(cx) || self.sender.awaits_answer || self.sender.upload.is_some() {
            return Ok(());
        }
        // An own delta can be sealed in the same step in which others arrive.
        if cx.space.replica().is_some_and(|own| self.peer.vector.seq(&own) < cx.space.durable.heads.seq(&own))
        {
            self.outbox.push_all();
        }
        while let Some(until) = self.outbox.pending_until(cx.space.durable.log.next, cx.push)
            && self.may_send(cx)
        {
            let key = self.key()?;
            self.peer.catch_up(cx.space, &mut self.names, key);
            // The log may have been trimmed past a slow peer, or a merged snapshot may have added dots that it never held.
            if !cx.space.log_covers(&self.peer.vector) {
                return self.offer_snapshot(cx);
            }
            if let Some(range) = self.outbox.unpreviewed(until)
                && exceeds(cx.space, range, &self.peer.vector, cx.preview_above)?
            {
                self.send_preview(cx);
                continue;
            }
            let packed =
                self.outbox.next_frame(cx.space, &mut self.peer, self.key, until, cx.config.chunk_bytes)?;
            let Some(packed) = packed else { continue };
            if let Some(seq) = cx.space.replica().and_then(|own| packed.ends.get(&own)) {
                cx.space.mark_published(*seq);
            }
            self.send_data(cx, &Message::Deltas(packed.deltas), packed.bytes);
            self.outbox.await_durable(packed.ends);
        }
        Ok(())
    }
}
