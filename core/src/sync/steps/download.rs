//! Requests a snapshot, passes its frames to the download, and starts the merge.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use crate::boundary::Event;
use crate::id::ReplicaId;
use crate::limits::CHUNK_RUNS;
use crate::replica::RemovalPermit;
use crate::row::DotRuns;
use crate::state::Heads;
use crate::store::Store;
use crate::sync::context::Context;
use crate::sync::end::End;
use crate::sync::message::{
    Accept, BulkAsk, BulkChunk, BulkEnd, BulkHeads, Compared, Deltas, Message, Offer, Tag,
};
use crate::sync::session::Session;
use crate::sync::snapshot::{Begin, Comparison, Download};

/// Whether another snapshot blocks this peer's offer. A rejected peer gets a hello when that download ends.
fn must_queue<S: Store>(cx: &mut Context<'_, S>) -> bool {
    if let Some(download) = cx.download {
        download.on_offer_from(cx.id);
    }
    cx.is_busy()
}

/// Whether most of the changes that an offer would send have arrived from other peers by now.
fn is_outdated(offer: &Offer, names: &BTreeMap<Tag, ReplicaId>, heads: &Heads) -> bool {
    let (mut known, mut new) = (0_u64, 0_u64);
    for offered in offer.replicas.iter() {
        let seq = names.get(&offered.replica).map_or(0, |id| heads.seq(id)).min(offered.seq);
        known = known.saturating_add(seq.saturating_sub(offered.seen));
        new = new.saturating_add(offered.seq - seq);
    }
    known > new
}

impl Session {
    /// Whether other peers go first. If so, schedules a hello for the end of the pause.
    pub(super) fn is_paused<S: Store>(&mut self, cx: &Context<'_, S>) -> bool {
        let until = self.receiver.paused_until(cx.now, cx.space.stats.bulk_committed);
        until.inspect(|until| self.schedule.hello_by(*until)).is_some()
    }

    pub(crate) fn on_offer<S: Store>(&mut self, cx: &mut Context<'_, S>, offer: Offer) {
        // A new offer means that the peer has abandoned an incomplete snapshot.
        if cx.own_download().is_some_and(|download| !download.is_complete()) {
            self.discard_download(cx);
            self.receiver.owes_report = true;
        }
        if self.receiver.may_accept() && !self.is_paused(cx) {
            self.receiver.offer = Some(offer);
        }
    }

    /// Accepts the pending offer once everything that it assumes here is durable.
    pub(crate) fn accept_offer<S: Store>(&mut self, cx: &mut Context<'_, S>) -> Result<(), End> {
        // A disputed history would be merged with unpublished own deltas.
        if self.is_own_id_unsettled(cx) {
            return Ok(());
        }
        let Some((key, offer)) = self.key.zip(self.receiver.offer.take()) else { return Ok(()) };
        if must_queue(cx) {
            // The offer is kept only if the other snapshot just waits for the disk.
            self.receiver.offer = cx.download.as_ref().is_none_or(Download::is_complete).then_some(offer);
            return Ok(());
        }
        let names = self.names.current(cx.space, key);
        let is_outdated =
            !self.peer.forks.need_snapshot() && is_outdated(&offer, names, &cx.space.durable.heads);
        if is_outdated && self.receiver.declines(cx.space.stats.bulk_committed) {
            return self.send_hello(cx);
        }
        match Comparison::begin(cx.space, key, names, &offer)? {
            Begin::Later => self.receiver.offer = Some(offer),
            Begin::Unknown => self.schedule.report_drop(cx.now),
            // A drop is reported first, because a later report would cancel the accepted snapshot.
            Begin::Now(_) if self.schedule.has_dropped() => self.send_hello(cx)?,
            Begin::Now(comparison) => {
                let (round, staged) = self.begin_download(cx, false)?;
                cx.send(&Message::Accept(Accept { number: offer.number, round, staged }));
                if let Some((download, space)) = cx.download_in(round) {
                    let question = download.compare(space, key, comparison)?;
                    cx.send(&Message::Compare(question));
                }
            }
        }
        Ok(())
    }

    pub(crate) fn on_bulk_offer<S: Store>(&mut self, cx: &mut Context<'_, S>) -> Result<(), End> {
        let accepts = self.receiver.may_accept() && !self.is_paused(cx) && !must_queue(cx);
        if accepts { self.request_snapshot(cx, false) } else { Ok(()) }
    }

    pub(super) fn request_snapshot<S: Store>(
        &mut self,
        cx: &mut Context<'_, S>,
        deep: bool,
    ) -> Result<(), End> {
        if self.is_own_id_unsettled(cx) || !self.receiver.may_request() {
            return Ok(());
        }
        // A drop is reported first. The peer then discards this side's vector, and offers again once it has the new one.
        // It would cancel an earlier request, which would cause another such hello.
        if self.schedule.has_dropped() {
            return self.send_hello(cx);
        }
        let (round, staged) = self.begin_download(cx, deep)?;
        cx.send(&Message::BulkAsk(BulkAsk { round, staged, deep }));
        Ok(())
    }

    /// Returns the round, and the staged dots that the peer need not send.
    fn begin_download<S: Store>(
        &mut self,
        cx: &mut Context<'_, S>,
        deep: bool,
    ) -> Result<(u32, DotRuns), End> {
        // The runs must fit in the message, at 31 bytes each. Omitted dots are sent again.
        let staged = cx.space.intake.stage.usable(&cx.space.overlay, &cx.space.heads, CHUNK_RUNS)?;
        self.receiver.round += 1;
        cx.space.stats.bulk_started += 1;
        *cx.download =
            Some(Download::new(cx.space, cx.now, cx.id, self.receiver.round, staged.clone(), deep));
        Ok((self.receiver.round, staged))
    }

    pub(crate) fn on_compared<S: Store>(
        &self,
        cx: &mut Context<'_, S>,
        answer: &Compared,
    ) -> Result<(), End> {
        let (key, now) = (self.key()?, cx.now);
        let Some((download, space)) = cx.download_in(answer.round) else { return Ok(()) };
        let question = download.on_compared(space, now, key, answer)?;
        cx.send_all(question.map(Message::Compare));
        Ok(())
    }

    pub(crate) fn on_bulk_chunk<S: Store>(
        &mut self,
        cx: &mut Context<'_, S>,
        chunk: BulkChunk,
    ) -> Result<(), End> {
        let now = cx.now;
        if let Some((download, space)) = cx.download_in(chunk.round)
            && !download.on_chunk(space, now, chunk)?
        {
            self.abort_download(cx);
        }
        Ok(())
    }

    /// After an error the download stays in place, so that closing the stream notifies the other sessions.
    pub(crate) fn on_bulk_heads<S: Store>(cx: &mut Context<'_, S>, heads: BulkHeads) -> Result<(), End> {
        let now = cx.now;
        cx.download_in(heads.round).map_or(Ok(()), |(download, space)| download.on_heads(space, now, heads))
    }

    pub(crate) fn on_bulk_tail<S: Store>(
        &mut self,
        cx: &mut Context<'_, S>,
        round: u32,
        frame: &Deltas,
    ) -> Result<(), End> {
        let now = cx.now;
        let Some((download, space)) = cx.download_in(round) else { return Ok(()) };
        if !download.on_tail(space, now, frame)? {
            self.abort_download(cx);
        }
        Ok(())
    }

    pub(crate) fn on_bulk_end<S: Store>(&mut self, cx: &mut Context<'_, S>, end: BulkEnd) -> Result<(), End> {
        let Some((download, space)) = cx.download_in(end.round) else { return Ok(()) };
        if download.on_end(space, end.frames)? {
            return self.finish_download(cx);
        }
        self.abort_download(cx);
        Ok(())
    }

    /// Hands a complete download to the next commit, once no commit is in flight.
    pub(crate) fn finish_download<S: Store>(&mut self, cx: &mut Context<'_, S>) -> Result<(), End> {
        let is_ready = cx.space.is_idle() && cx.own_download().is_some_and(Download::is_complete);
        let Some(download) = cx.download.take_if(|_| is_ready) else { return Ok(()) };
        let suspected = self.peer.forks.suspected(&cx.space.durable.heads);
        let Some(incoming) = download.finish(cx.space, suspected) else { return Ok(()) };
        let tail = incoming.tail.iter().map(|received| (received.delta.replica, received.delta.last_seq()));
        let ends: Vec<_> = incoming.theirs.vv.iter().chain(tail).collect();
        let removed = cx.space.mass_removal(&incoming.theirs, cx.config.hold_removals)?;
        if let Some(removed) = removed.filter(|_| cx.space.intake.permit == RemovalPermit::Needed) {
            cx.space.events.push(Event::Held { session: cx.id, removed });
            self.receiver.hold();
        } else if !cx.space.snapshot_fits(cx.now, self.peer.device, &incoming)? {
            self.receiver.refuse();
        } else if !self.peer.disputes_own_id && cx.space.begin_merge(cx.now, incoming)? {
            if removed.is_some() {
                cx.space.intake.permit = RemovalPermit::Used;
            }
            self.receiver.begin_merge();
            ends.into_iter().for_each(|(replica, seq)| self.peer.vector.observe(replica, seq));
            self.proof.allow_one();
            return Ok(());
        }
        self.abort_download(cx);
        Ok(())
    }

    /// The peer cannot finish, because its log no longer reaches back to V. The stage shortens the next round.
    pub(crate) fn on_bulk_void<S: Store>(&mut self, cx: &mut Context<'_, S>, round: u32) {
        if let Some((download, _)) = cx.download_in(round) {
            if download.deep {
                self.proof.refund_repair();
            }
            self.discard_download(cx);
            self.schedule.report_drop(cx.now);
        }
    }

    /// Ends the download without a commit and keeps the stage. The next hello gives the peer this side's state.
    pub(crate) fn abort_download<S: Store>(&mut self, cx: &mut Context<'_, S>) {
        self.discard_download(cx);
        cx.send(&Message::BulkAbort(self.receiver.round));
        self.schedule.report_drop(cx.now);
    }

    fn discard_download<S: Store>(&mut self, cx: &mut Context<'_, S>) {
        if let Some(until) = cx.download.take().and_then(|download| download.yields_until(cx.now)) {
            self.receiver.pause(until, cx.space.stats.bulk_committed);
        }
        cx.space.stats.bulk_aborted += 1;
        *cx.hello_others = Some(0);
    }
}
