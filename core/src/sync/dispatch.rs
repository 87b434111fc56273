//! The entry points of a session: `receive` routes a frame to its step, and `advance` runs the steps that are due.

use crate::boundary::Reason;
use crate::id::SpaceId;
use crate::store::Store;
use crate::sync::context::Context;
use crate::sync::end::{End, MISBEHAVED};
use crate::sync::frame;
use crate::sync::message::{Key, Message, PROTOCOL, YouWere};
use crate::sync::session::Session;

/// Whether a frame is a hello for `space`, or opens its [membership handshake](crate::members::gate). A host with several spaces
/// routes the first frame of a stream by this. Hellos of other versions match too, so that the peer learns why it is refused.
pub(crate) fn greets(frame: &[u8], space: &SpaceId) -> bool {
    let start = frame.split_first_chunk::<2>().filter(|(start, _)| start[0] == 0 || **start == [0xff, 0]);
    let parts = start.and_then(|(_, rest)| rest.split_first_chunk::<8>());
    parts.is_some_and(|(key, rest)| rest.starts_with(&Key(*key).space(space)))
}

impl Session {
    pub(crate) fn receive<S: Store>(&mut self, cx: &mut Context<'_, S>, frame: &[u8]) -> Result<(), End> {
        // A hello of another version may not decode, so its version is checked first.
        if frame.first_chunk().is_some_and(|[kind, version]| *kind == 0 && *version != PROTOCOL) {
            return Err(End::Peer(Reason::Incompatible));
        }
        let Ok(message) = frame::open(frame) else { return Err(End::Peer(Reason::Malformed)) };
        if !self.peer.has_greeted && !matches!(message, Message::Hello(_) | Message::Root(_)) {
            return Err(MISBEHAVED);
        }
        let is_preview = matches!(&message, Message::Deltas(frame) if frame.deltas.is_empty());
        if message.is_data() && !is_preview {
            self.inbox.count(1 + self.turn.run(cx.now));
        }
        self.tally.on_received(&message);
        match message {
            Message::Hello(hello) => self.on_hello(cx, &hello)?,
            Message::Root(claim) => self.on_root(cx, claim)?,
            Message::Vector(vector) => self.on_vector(cx, &vector)?,
            Message::Deltas(preview) if is_preview => self.on_preview(cx, &preview),
            Message::Deltas(deltas) => self.on_deltas(cx, &deltas)?,
            Message::Ack(ack) => self.outbox.on_ack(ack, &mut self.peer)?,
            Message::YouWere(you_were) => self.on_you_were(cx, &you_were)?,
            Message::BulkOffer => self.on_bulk_offer(cx)?,
            Message::BulkAsk(ask) => self.on_bulk_ask(cx, ask),
            Message::BulkChunk(chunk) => self.on_bulk_chunk(cx, chunk)?,
            Message::BulkHeads(heads) => Self::on_bulk_heads(cx, heads)?,
            Message::BulkTail(round, tail) => self.on_bulk_tail(cx, round, &tail)?,
            Message::BulkEnd(end) => self.on_bulk_end(cx, end)?,
            Message::BulkAbort(round) => self.sender.on_abort(round),
            Message::BulkVoid(round) => self.on_bulk_void(cx, round),
            Message::Offer(offer) => self.on_offer(cx, offer),
            Message::Accept(accept) => self.sender.on_accept(accept),
            Message::Compare(question) => {
                let answer = self.sender.on_compare(cx.space, self.key()?, &question)?;
                cx.send_all(answer);
            }
            Message::Compared(answer) => self.on_compared(cx, &answer)?,
            Message::Rest(rest) => self.on_rest(cx, &rest)?,
            Message::Keys => self.outbox.use_keys(),
            Message::Show(replica) => {
                let head = cx.space.durable.heads.get(&replica);
                cx.send_all(head.map(|head| Message::YouWere(YouWere::of(&replica, head))));
            }
            Message::Settled(ack, claim) => {
                self.outbox.on_ack(ack, &mut self.peer)?;
                self.on_root(cx, claim)?;
            }
        }
        self.inbox.settle_if_empty();
        Ok(())
    }

    /// Applies, sends, proves and acknowledges whatever has become possible.
    pub(crate) fn advance<S: Store>(&mut self, cx: &mut Context<'_, S>) -> Result<(), End> {
        self.retry_queue(cx)?;
        self.finish_download(cx)?;
        self.accept_offer(cx)?;
        if self.peer.has_greeted {
            self.send_snapshot(cx)?;
            self.send_log(cx)?;
            self.schedule.skip_if_unanswered(cx.config, cx.now);
            if self.schedule.is_due(cx.space, cx.now) {
                self.send_hello(cx)?;
            }
            self.prove(cx)?;
            self.send_receipts(cx)?;
            self.schedule.plan(cx.space, cx.config, cx.now, self.proof.agreed());
        }
        // This comes last, because a proof may already have carried the acknowledgement.
        let ack = self.inbox.take_ack(cx.space, cx.config, self.schedule.has_dropped());
        cx.send_all(ack.map(Message::Ack));
        Ok(())
    }
}
