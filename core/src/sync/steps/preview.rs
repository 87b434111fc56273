//! Previews a large part of the log before it is sent, because the peer may get the same changes elsewhere.
//!
//! A preview is a `Deltas` frame with an empty run after each head that the peer seems to lack. The receiver answers when it is the
//! sender's turn, with its own heads and an acknowledgement. To release 0.1.0 a preview is an ordinary frame, which it
//! acknowledges at once.

use alloc::vec::Vec;

use crate::codec::BoundedVec;
use crate::id::Dot;
use crate::limits::FRAME_REPLICAS;
use crate::store::Store;
use crate::sync::context::Context;
use crate::sync::end::End;
use crate::sync::message::{Deltas, Message, Name, Run};
use crate::sync::pack::short;
use crate::sync::session::{Session, receipt};

impl Session {
    /// Previews the whole log. An author with only one peer skips that, because a second source is unlikely.
    pub(super) fn send_preview<S: Store>(&mut self, cx: &mut Context<'_, S>) {
        let (mut names, mut runs, mut waits) = (Vec::new(), Vec::new(), cx.has_other_peers);
        let lacking = cx.space.durable.heads.iter().filter(|(id, head)| head.seq > self.peer.vector.seq(id));
        for ((id, head), name) in lacking.take(FRAME_REPLICAS).zip(0..) {
            waits |= cx.space.replica() != Some(*id);
            names.push(Name::Whole(*id));
            runs.push(Run {
                name,
                first_seq: head.seq.saturating_add(1),
                previous: short(&head.chain),
                signature: None,
            });
        }
        self.outbox.on_preview(cx.space.durable.log.next, waits);
        if waits {
            let (names, runs) =
                (BoundedVec::new(names).unwrap_or_default(), BoundedVec::new(runs).unwrap_or_default());
            self.send_data(cx, &Message::Deltas(Deltas { names, runs, ..Deltas::default() }), 0);
            // Only every second frame is sure to be acknowledged.
            self.send_data(cx, &Message::Deltas(Deltas::default()), 0);
        }
    }

    pub(crate) fn on_preview<S>(&mut self, cx: &Context<'_, S>, frame: &Deltas) {
        let heads = frame.runs.iter().filter_map(|run| match frame.names.get(run.name as usize)? {
            Name::Whole(replica) => Some(Dot::new(*replica, run.first_seq.checked_sub(1)?)),
            _ => None,
        });
        if !self.turn.on_preview(cx.now, heads.collect()) {
            self.inbox.count(1);
        }
    }

    /// Tells the peer what has arrived by now, and lets it send the rest.
    pub(crate) fn give_turn<S: Store>(&mut self, cx: &mut Context<'_, S>) -> Result<(), End> {
        if self.may_publish(cx) {
            cx.send(&Message::Vector(receipt(cx.space, self.key()?, self.turn.asked())));
        }
        self.inbox.count(self.turn.run(cx.now));
        self.inbox.settle_if_empty();
        Ok(())
    }
}
