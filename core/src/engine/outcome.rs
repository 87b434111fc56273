//! What follows when the host reports a commit as durable or as failed.

use crate::boundary::{Event, Output};
use crate::engine::machine::Engine;
use crate::id::Dot;
use crate::replica::{RemovalPermit, Space};
use crate::state::meta::read_own;
use crate::store::{Commit, Merged, Store, StoreError};

/// Milliseconds between failing commits that hold no local write.
const REST_MS: u64 = 1_000;
/// Most milliseconds until a snapshot is fetched again from a peer whose last one failed to merge. The pause doubles each time.
const MERGE_REST_MS: u64 = 300_000;

impl<S: Store> Engine<S> {
    pub(super) fn persisted(&mut self, commit: u64, result: Result<Merged, StoreError>) {
        match result {
            Ok(merged) => {
                (self.has_failed, self.rests_until) = (false, 0);
                let bulks = self.space.stats.bulk_committed;
                let persisted = self.space.persisted(commit, merged);
                if self.space.stats.bulk_committed > bulks {
                    self.merge_rest = 0;
                    self.sessions.values_mut().for_each(|session| _ = session.receiver.end_merge());
                }
                match persisted {
                    // If a merge has changed nothing, remaining differences wait for the next anti-entropy.
                    Ok(false) => {}
                    Ok(true) => {
                        self.sessions
                            .values_mut()
                            .for_each(|session| session.schedule.hello_soon(self.now, commit));
                    }
                    Err(error) => self.fail(error),
                }
                self.retry_early();
                if core::mem::take(&mut self.space.intake.has_dropped) {
                    self.sessions.values_mut().for_each(|session| session.schedule.report_drop(self.now));
                }
                return;
            }
            Err(error) => match self.space.failed(error) {
                Ok(Some(commit)) => return self.go_on_without_merge(commit),
                Ok(None) => {}
                Err(error) => return self.fail(error),
            },
        }
        if core::mem::replace(&mut self.has_failed, true) {
            self.rests_until = self.now.mono_ms + REST_MS;
        }
        self.early.clear();
        if let Some(download) = self.download.take() {
            self.space.stats.bulk_aborted += 1;
            self.with_session(download.session, &mut |session, cx| {
                session.abort_download(cx);
                Ok(())
            });
        }
        for session in self.sessions.values_mut() {
            session.on_commit_failed(self.now);
            session.receiver.end_merge();
        }
    }

    /// Retries a commit without its failed merge. The snapshot may be large and the disk full, so its sender pauses. Another
    /// peer's snapshot may be smaller, and can go first.
    fn go_on_without_merge(&mut self, commit: Commit) {
        self.merge_rest = (2 * self.merge_rest).clamp(2 * REST_MS, MERGE_REST_MS);
        for session in self.sessions.values_mut() {
            session.on_commit_failed(self.now);
            session.schedule.hello_soon(self.now, commit.id);
            session.proof.reset_repairs();
            let rest = if session.receiver.end_merge() { self.merge_rest } else { REST_MS };
            session.receiver.pause(self.now.mono_ms + rest, self.space.stats.bulk_committed);
        }
        self.out.push_back(Output::Persist(commit));
    }
}

impl<S: Store> Space<S> {
    /// The store shows the commit in flight. Returns whether a merge brought news. After an error, memory is inconsistent.
    fn persisted(&mut self, id: u64, merged: Merged) -> Result<bool, StoreError> {
        let landed = self.land(id);
        let mut has_news = merged.more || !merged.rows.is_empty();
        if let Some(merge) = &landed.merge {
            if self.intake.permit == RemovalPermit::Used {
                self.intake.permit = RemovalPermit::Needed;
            }
            has_news |= self.resume_after_merge()?;
            self.apply_removals()?;
            self.intake.timeouts = 0;
            self.stats.bulk_committed += 1;
            self.stats.tail_deltas += merge.tail_deltas;
            self.stats.concurrent_rows += merged.concurrent_rows;
        }
        self.report(landed, merged);
        self.check_waiting_heads()?;
        self.limit_unpublished();
        Ok(has_news)
    }

    /// The commit in flight has failed. If it carried a merge, it is returned for a retry without that merge: a peer can send
    /// the snapshot again, but local writes would be lost. Otherwise memory goes back to what is saved.
    fn failed(&mut self, error: StoreError) -> Result<Option<Commit>, StoreError> {
        let merge = self.commits.in_flight.as_mut().and_then(|in_flight| in_flight.merge.take());
        let retry = merge.map(|_| self.overlay.commit_in_flight());
        self.stats.commits_failed += 1;
        self.intake.planned = None;
        self.intake.concurrent.clear();
        if self.intake.permit == RemovalPermit::Used {
            self.intake.permit = RemovalPermit::Given;
        }
        if retry.is_none() {
            self.roll_back(error)?;
        }
        self.apply_removals()?;
        self.check_waiting_heads()?;
        Ok(retry)
    }

    /// No peer has seen what is lost here.
    fn roll_back(&mut self, error: StoreError) -> Result<(), StoreError> {
        let (last, device) =
            (self.replica().map(|own| Dot::new(own, self.heads.seq(&own))), self.identity.device());
        self.log
            .replaced
            .remove(&|dot| self.heads.is_of(&device, &dot.replica) && !self.durable.heads.contains(dot));
        let has_read_side_records = !self.intake.side.is_unread();
        self.commits.in_flight = None;
        self.permissions.applied = [0; 32];
        self.reset_to_durable()?;
        self.undo.reload(&mut self.overlay)?;
        if has_read_side_records {
            self.replay_side_records()?;
        }
        self.repeat_rename()?;
        // The failed commit may have dropped the acts of a retired id.
        let stored = read_own(self.overlay.store())?.and_then(|own| own.incarnation);
        if self.own.pending_rename.is_none() && stored != self.own.incarnation {
            self.undo.clear(&mut self.overlay);
        }
        if let Some(last) = last {
            let kept = Dot::new(last.replica, self.heads.seq(&last.replica));
            self.own.published.on_lost(kept.seq);
            if kept != last {
                self.events.push(Event::Lost { after: Some(kept).filter(|kept| kept.seq > 0), error });
            }
        }
        Ok(())
    }
}
