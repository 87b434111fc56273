//! Sends hellos, claims, receipts and data frames.

use crate::replica::Space;
use crate::store::Store;
use crate::sync::context::Context;
use crate::sync::end::End;
use crate::sync::message::{Hello, Key, Message, PROTOCOL, Standing, Tag, VectorEntry};
use crate::sync::session::Session;

/// The hash of the known removals. Replicas that differ in it show different rows.
pub(super) fn removals_tag<S: Store>(space: &Space<S>, key: Key) -> Tag {
    space.permissions.writers.as_ref().map_or([0; 8], |writers| key.node(&writers.removals))
}

impl Session {
    /// Sends a hello that asks for a reply.
    pub(crate) fn send_hello<S: Store>(&mut self, cx: &mut Context<'_, S>) -> Result<(), End> {
        self.schedule.on_asked(cx.now);
        self.greet(cx, None)
    }

    /// Sends a hello. It is a reply if `asked` has the entries of the peer's hello.
    pub(super) fn greet<S: Store>(
        &mut self,
        cx: &mut Context<'_, S>,
        asked: Option<&[VectorEntry]>,
    ) -> Result<(), End> {
        let key = *self.key.get_or_insert_with(|| Key(cx.space.entropy.draw()));
        // No peer has unpublished deltas. Its reply shows whether it has news too, which would outdate this root.
        let is_ahead = asked.is_none() && cx.space.has_unpublished();
        let claim = if cx.space.durable.tree.is_costly() && (is_ahead || self.is_behind(cx, key)) {
            self.proof.withhold()
        } else {
            self.proof.claim(cx.space, key)?
        };
        let is_paused = cx.space.is_sending_paused();
        // An earlier report would cancel the accepted snapshot, or come with an outdated vector.
        let may_report = !is_paused && cx.own_download().is_none() && !cx.space.is_merging();
        let owes_report = may_report && core::mem::take(&mut self.receiver.owes_report);
        let dropped = self.schedule.take_dropped(is_paused) || owes_report;
        let (vector, me) = self.summary.build(cx.space, &mut self.names, key, asked.unwrap_or_default())?;
        cx.send(&Message::Hello(Hello {
            version: PROTOCOL,
            key,
            space: key.space(&cx.space.id),
            claim,
            control: removals_tag(cx.space, key),
            reply: asked.is_some(),
            state: Standing { dropped, forgets: !cx.config.keeps },
            me,
            vector,
        }));
        self.schedule.on_hello_sent(cx.space.durable.generation);
        Ok(())
    }

    /// Whether the peer has announced deltas that are not durable here.
    pub(super) fn is_behind<S: Store>(&mut self, cx: &Context<'_, S>, key: Key) -> bool {
        self.names.current(cx.space, key);
        let is_missing = |entry: &VectorEntry| !self.names.is_covered(entry, &cx.space.durable.heads);
        self.peer.ahead.iter().any(|entry| entry.seq() > 0 && is_missing(entry))
    }

    /// Another device reports that the peer has this side's durable root.
    pub(crate) fn postpone_hello<S: Store>(&mut self, cx: &mut Context<'_, S>) {
        if self.peer.is_known() {
            self.schedule.postpone(cx.space, cx.config, cx.now);
        }
    }

    pub(super) fn send_root<S: Store>(&mut self, cx: &mut Context<'_, S>) -> Result<(), End> {
        let claim = self.proof.claim(cx.space, self.key()?)?;
        let ack = self.inbox.take_ack(cx.space, cx.config, self.schedule.has_dropped());
        cx.send(&ack.map_or(Message::Root(claim), |ack| Message::Settled(ack, claim)));
        Ok(())
    }

    pub(crate) fn send_receipts<S: Store>(&mut self, cx: &mut Context<'_, S>) -> Result<(), End> {
        let key = self.key.filter(|_| !self.receipts.is_empty() && self.may_publish(cx));
        let Some(receipt) = key.and_then(|key| self.receipts.take(cx.space, key)) else { return Ok(()) };
        cx.send(&Message::Vector(receipt));
        if self.receipts.is_empty() { self.send_root(cx) } else { Ok(()) }
    }

    /// Whether the own id is disputed or being replaced. No data may be sent or merged then.
    pub(super) fn is_own_id_unsettled<S: Store>(&self, cx: &Context<'_, S>) -> bool {
        self.peer.disputes_own_id || cx.space.is_sending_paused()
    }

    pub(super) fn may_publish<S: Store>(&self, cx: &Context<'_, S>) -> bool {
        self.peer.has_vector && !self.is_own_id_unsettled(cx)
    }

    /// Whether the window and the budget allow another data frame. A full window counts as a stall.
    pub(super) fn may_send<S>(&mut self, cx: &Context<'_, S>) -> bool {
        let has_room = self.outbox.has_room(cx.config.window_bytes);
        if !has_room {
            self.tally.on_stalled();
        }
        has_room && *cx.send_budget != Some(0)
    }

    /// Sends a data frame. It counts against the window with its decompressed size, or `unpacked_bytes` if that is more.
    pub(super) fn send_data<S: Store>(
        &mut self,
        cx: &mut Context<'_, S>,
        message: &Message,
        unpacked_bytes: usize,
    ) {
        self.tally.on_data_sent(message);
        let [wire, plain] = cx.send(message);
        let bytes = plain.max(unpacked_bytes);
        self.outbox.on_sent(wire, bytes);
        *cx.send_budget = cx.send_budget.map(|left| left.saturating_sub(bytes));
    }

    /// Continues to send the log from `cursor`: up to its current end, or without end if commits are pushed.
    pub(super) fn follow_log<S: Store>(&mut self, cx: &Context<'_, S>, cursor: u64) {
        self.outbox.seek(cursor, cx.space.durable.log.next);
        self.sender.awaits_answer = false;
    }
}
