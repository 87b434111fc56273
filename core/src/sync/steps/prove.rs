//! Exchanges claims until both sides agree, and starts a repair if equal vectors have different roots.

use crate::boundary::Event;
use crate::store::Store;
use crate::sync::context::Context;
use crate::sync::end::End;
use crate::sync::message::{Claim, Key};
use crate::sync::session::Session;

impl Session {
    /// Claims the durable state once everything is sent and all announced data is durable.
    pub(crate) fn prove<S: Store>(&mut self, cx: &mut Context<'_, S>) -> Result<(), End> {
        let generation = cx.space.durable.generation;
        if self.proof.owes_claim(generation) {
            return self.send_root(cx);
        }
        let is_quiet = self.peer.has_vector
            && self.sender.upload.is_none()
            && cx.own_download().is_none()
            && self.inbox.is_empty()
            && cx.space.is_settled();
        // A long catch-up is quiet between its frames, and would use up the eager proofs.
        if !is_quiet || !self.proof.is_wanted(generation) || self.is_behind(cx, self.key()?) {
            return Ok(());
        }
        if self.proof.spend(generation) {
            self.send_root(cx)?;
        }
        if self.proof.is_equal(cx.space, self.key)? { self.agree(cx) } else { Ok(()) }
    }

    pub(crate) fn on_root<S: Store>(&mut self, cx: &mut Context<'_, S>, claim: Claim) -> Result<(), End> {
        let key = self.key()?;
        self.proof.on_claim(claim);
        self.schedule.on_answered();
        let is_first = !core::mem::replace(&mut self.peer.has_greeted, true);
        if !self.proof.is_equal(cx.space, self.key)? {
            // A first `Root` answers an equal hello. It differs only if this side has committed since.
            return if is_first { self.send_hello(cx) } else { self.repair(cx, key) };
        }
        cx.space.mark_durable_published();
        self.peer.disputes_own_id = false;
        if !core::mem::replace(&mut self.peer.has_vector, true) {
            self.follow_log(cx, cx.space.durable.log.next);
        }
        self.agree(cx)
    }

    /// Records that both sides hold the same data.
    pub(super) fn agree<S: Store>(&mut self, cx: &mut Context<'_, S>) -> Result<(), End> {
        self.peer.confirm_all(&cx.space.durable.heads.vector());
        cx.space.log.agreed = Some(cx.space.durable.log.next);
        if self.proof.agree(cx.space.durable.generation) {
            let root = cx.space.durable_root()?;
            cx.space.events.push(Event::InSync { session: cx.id, root });
        }
        if !cx.is_busy() {
            cx.space.intake.stage.remove_known(&mut cx.space.overlay, &cx.space.heads)?;
        }
        self.schedule.cancel();
        Ok(())
    }

    /// Requests all contents if equal vectors have different roots. Reports divergence if that does not help.
    pub(super) fn repair<S: Store>(&mut self, cx: &mut Context<'_, S>, key: Key) -> Result<(), End> {
        let mismatch = self.proof.mismatch(cx.space, key)?;
        let Some(mismatch) = mismatch.filter(|_| !self.is_own_id_unsettled(cx)) else { return Ok(()) };
        if mismatch.has_just_diverged() {
            self.proof.count_repair(mismatch);
            cx.space.events.push(Event::Diverged { session: cx.id });
        }
        if !mismatch.may_repair() || cx.is_busy() || self.is_paused(cx) {
            return Ok(());
        }
        // A drop is reported first. The peer may need more messages to learn this side's vector, and cancels requests until then.
        // Its reply leads here again.
        if self.schedule.has_dropped() {
            return self.send_hello(cx);
        }
        self.proof.count_repair(mismatch);
        self.request_snapshot(cx, true)
    }
}
