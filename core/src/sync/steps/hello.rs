//! Handles the peer's hello and the messages that complete it, to find out what the peer lacks.

use crate::boundary::Reason;
use crate::planted::Rule;
use crate::store::Store;
use crate::sync::context::Context;
use crate::sync::end::{End, MISBEHAVED};
use crate::sync::message::{Hello, HelloVector, Key, Message, Rest, Vector, VectorEntry, YouWere};
use crate::sync::session::{Session, Unlisted};
use crate::sync::steps::send::removals_tag;

impl Session {
    pub(crate) fn on_hello<S: Store>(&mut self, cx: &mut Context<'_, S>, hello: &Hello) -> Result<(), End> {
        let key = *self.key.get_or_insert(hello.key);
        if hello.space != key.space(&cx.space.id) {
            return Err(End::Peer(Reason::Incompatible));
        }
        if hello.control != removals_tag(cx.space, key) && cx.space.planted.keeps(Rule::RemovalsFirst) {
            return Err(End::Peer(Reason::Removal));
        }
        // The key never changes. The first hello that an initiator receives is a reply, and a responder's is not.
        if hello.key != key || (!self.peer.has_greeted && hello.reply != self.is_initiator) {
            return Err(MISBEHAVED);
        }
        self.peer.has_greeted = true;
        self.peer.hellos += 1;
        self.peer.ahead.clear();
        self.peer.is_volatile = hello.state.forgets;
        if hello.reply {
            self.schedule.on_answered();
            if !self.schedule.has_dropped() {
                self.inbox.close_gap();
            }
        }
        if hello.state.dropped {
            self.reset_sending();
        }
        self.proof.on_claim(hello.claim);
        if !self.proof.is_equal(cx.space, self.key)? {
            return self.on_unequal_hello(cx, key, hello);
        }
        (self.peer.has_vector, self.peer.disputes_own_id) = (true, false);
        cx.space.mark_durable_published();
        self.follow_log(cx, cx.space.durable.log.next);
        self.agree(cx)?;
        match (hello.reply, cx.config.keeps) {
            (true, _) => Ok(()),
            (false, true) => self.send_root(cx),
            // `Root` cannot express that this side stores nothing durably.
            (false, false) => self.greet(cx, Some(&[])),
        }
    }

    fn on_unequal_hello<S: Store>(
        &mut self,
        cx: &mut Context<'_, S>,
        key: Key,
        hello: &Hello,
    ) -> Result<(), End> {
        self.proof.restart();
        // A running download predates this hello, so the forks that the previous hello showed still apply to it.
        if let Some(download) = cx.download.as_mut().filter(|download| download.session == cx.id) {
            download.suspect(self.peer.forks.suspected(&cx.space.durable.heads));
        }
        self.peer.forks.on_new_hello();
        self.peer.disputes_own_id = false;
        let entries: &[VectorEntry] = match &hello.vector {
            HelloVector::Whole(entries) => entries,
            HelloVector::Newest(entries, _) => entries,
        };
        let me = hello.me.map(|me| entries.get(usize::from(me)).ok_or(MISBEHAVED)).transpose()?;
        self.receiver.on_hello(me.map_or(0, VectorEntry::seq));
        if self.peer.hellos == 1 {
            self.peer.first_entries = entries.to_vec();
        }
        let replies = self.peer.learn(cx.space, &mut self.names, key, entries)?;
        if !hello.reply {
            self.greet(cx, Some(entries))?;
        }
        cx.send_all(replies);
        if let Some(me) = me {
            self.report_rollback(cx, key, me);
        }
        if self.resolve_sums(cx, key, hello, entries) {
            self.begin_sending(cx)?;
        }
        self.repair(cx, key)
    }

    /// Shows the peer its own signed head if its store was rolled back or forked.
    fn report_rollback<S: Store>(&mut self, cx: &mut Context<'_, S>, key: Key, me: &VectorEntry) {
        let Some(replica) = self.names.current(cx.space, key).get(&me.replica) else { return };
        let Some(head) = cx.space.durable.heads.get(replica) else { return };
        // A fork of any length is shown, because only the owner can stop writing under the id.
        if head.seq > me.seq() || (head.seq == me.seq() && me.chain != head.tag()) || head.forked {
            cx.send(&Message::YouWere(YouWere::of(replica, head)));
        }
    }

    /// Returns whether the peer's whole vector is now known. After a reply, sends what either side needs to complete the vectors.
    fn resolve_sums<S: Store>(
        &mut self,
        cx: &mut Context<'_, S>,
        key: Key,
        hello: &Hello,
        entries: &[VectorEntry],
    ) -> bool {
        if !hello.reply {
            return matches!(hello.vector, HelloVector::Whole(_));
        }
        let mut same = true;
        if let HelloVector::Newest(_, sum) = hello.vector {
            match self.summary.compare(cx.space, &mut self.names, key, entries, sum) {
                Unlisted::Same(vector) => self.peer.confirm_all(&vector),
                Unlisted::New => same = false,
                Unlisted::Unclear => {
                    let vector = self.summary.whole_vector(cx.space, key);
                    cx.send_all(vector);
                    return false;
                }
            }
        }
        if let Some(entries) = self.summary.take_rest(cx.space, &mut self.names, key, entries) {
            cx.send(&Message::Rest(Rest { about: self.peer.hellos, entries, same }));
        }
        true
    }

    pub(crate) fn on_rest<S: Store>(&mut self, cx: &mut Context<'_, S>, rest: &Rest) -> Result<(), End> {
        let key = self.key()?;
        // A newer hello is in flight, and will get its own answer.
        if !self.summary.is_answered_by(rest) {
            return Ok(());
        }
        let replies = self.peer.learn(cx.space, &mut self.names, key, &rest.entries)?;
        cx.send_all(replies);
        if let Some(unlisted) = self.summary.take_unlisted() {
            cx.space.stats.vectors_summed += 1;
            if rest.same {
                self.peer.confirm_all(&unlisted);
            }
        }
        self.begin_sending(cx)
    }

    pub(crate) fn on_vector<S: Store>(
        &mut self,
        cx: &mut Context<'_, S>,
        vector: &Vector,
    ) -> Result<(), End> {
        let key = self.key()?;
        // The peer could not resolve this side's sum either.
        if vector.last && self.summary.take_partial() {
            let ours = self.summary.whole_vector(cx.space, key);
            cx.send_all(ours);
        }
        let replies = self.peer.learn(cx.space, &mut self.names, key, &vector.entries)?;
        cx.send_all(replies);
        if vector.last { self.begin_sending(cx) } else { Ok(()) }
    }

    pub(crate) fn on_you_were<S: Store>(
        &mut self,
        cx: &mut Context<'_, S>,
        you: &YouWere,
    ) -> Result<(), End> {
        let YouWere { head, tags } = you;
        if cx.space.heads.get(&head.replica).is_none() && cx.space.replica() != Some(head.replica) {
            return Ok(());
        }
        if !cx.space.is_signed(head) || !tags.precede(head.seq) {
            return Err(MISBEHAVED);
        }
        // A signed head beyond the own one shows that this store was rolled back. The check uses memory and not only the durable
        // state, because a copy of the disk may contain a commit before it is reported.
        cx.space.check_head(head, tags)?;
        // The reply to the next hello ends the dispute. That hello is rate-limited, whatever the peer sends.
        if self.peer.disputes_own_id {
            self.schedule.report_drop(cx.now);
        }
        Ok(())
    }
}
