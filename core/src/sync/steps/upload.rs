//! Offers a snapshot and sends its frames as the window allows.

use crate::replica::Space;
use crate::store::Store;
use crate::store::log::LogRecord;
use crate::sync::context::Context;
use crate::sync::end::End;
use crate::sync::log::pack_log;
use crate::sync::message::{BulkAsk, BulkEnd, Message};
use crate::sync::pack::{Packer, short};
use crate::sync::session::Session;
use crate::sync::snapshot::Upload;

impl Session {
    pub(super) fn offer_snapshot<S: Store>(&mut self, cx: &mut Context<'_, S>) -> Result<(), End> {
        let (key, peer, announced) = (self.key()?, &self.peer, self.summary.vector());
        let upload = |space: &Space<S>| {
            Upload::new(space, &peer.vector, announced, peer.forks.contested(&space.durable.heads))
        };
        let offer = self.sender.offer(cx.space, key, upload)?;
        cx.send(&offer);
        Ok(())
    }

    pub(crate) fn on_bulk_ask<S: Store>(&mut self, cx: &mut Context<'_, S>, ask: BulkAsk) {
        // A request that crosses an offer is dropped by the peer. Its snapshot would count as delivered here.
        if self.may_publish(cx) && !self.sender.has_open_offer() {
            let contested = self.peer.forks.contested(&cx.space.durable.heads);
            self.sender
                .on_ask(ask, Upload::new(cx.space, &self.peer.vector, self.summary.vector(), contested));
        } else {
            cx.send(&Message::BulkVoid(ask.round));
        }
    }

    /// Sends chunks while the peer has room. The trailer follows when the chunks and the comparison are done.
    pub(crate) fn send_snapshot<S: Store>(&mut self, cx: &mut Context<'_, S>) -> Result<(), End> {
        let is_allowed = !self.is_own_id_unsettled(cx);
        while is_allowed && self.sender.upload.is_some() && self.may_send(cx) {
            let Some(upload) = &mut self.sender.upload else { break };
            let Some(chunk) = upload.next_chunk(cx.space, cx.config.chunk_bytes)? else {
                let finished = self.sender.upload.take_if(|upload| upload.is_compared);
                return finished.map_or(Ok(()), |upload| self.send_trailer(cx, upload));
            };
            if cx.space.replica() == Some(chunk.replica) {
                cx.space.mark_published(chunk.upto);
            }
            self.send_data(cx, &Message::BulkChunk(chunk), 0);
        }
        Ok(())
    }

    /// Sends the signed heads of V, the log tail since V, and the end. Cancels the snapshot if the tail cannot be sent.
    fn send_trailer<S: Store>(&mut self, cx: &mut Context<'_, S>, mut upload: Upload) -> Result<(), End> {
        let (round, mut frames, mut peer) = (upload.round, upload.frames, self.peer.vector.clone());
        if !upload.prepare_tail(cx.space, &mut peer)? {
            cx.send(&Message::BulkVoid(round));
            return Ok(());
        }
        // The heads and the tail together publish everything that is durable.
        cx.space.mark_durable_published();
        for heads in upload.head_frames() {
            self.send_data(cx, &Message::BulkHeads(heads), 0);
            frames += 1;
        }
        let (mut range, end) = (upload.log_next..u64::MAX, cx.space.durable.log.next);
        while range.start < end {
            let (packer, max_bytes) = (Packer::new(None), cx.config.chunk_bytes);
            let previous = |record: &LogRecord, _| short(&record.previous);
            if let Some(packed) =
                pack_log(cx.space, &mut range, &mut peer, packer, max_bytes, false, previous)?
            {
                self.send_data(cx, &Message::BulkTail(round, packed.deltas), 0);
                frames += 1;
            }
        }
        self.send_data(cx, &Message::BulkEnd(BulkEnd { round, frames }), 0);
        self.peer.vector = peer;
        self.follow_log(cx, end);
        Ok(())
    }
}
