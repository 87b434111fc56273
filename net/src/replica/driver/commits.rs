//! The commit in flight: starts it, and reports its outcome to the engine and to the callers that wait.

use std::sync::Arc;

use rejoin_core::VersionVector;
use rejoin_core::engine::{Event, Input};
use rejoin_core::store::{Commit, Merge, Merged};
use tracing::warn;

use super::merging::Merging;
use super::on_copy;
use crate::host::{BoxFuture, yield_now};
use crate::replica::journal;
use crate::replica::state::waiting::closed;
use crate::replica::state::{News, Shared, State};
use crate::replica::storage::{Committer, Outcome};
use crate::replica::traces::Traces;

/// Rounds of the loop for which a commit in memory lets other work go first.
const PATIENCE: usize = 64;
/// After this many commits in a row that no change followed, only one in this many waits for other work.
const LONE_COMMITS: u32 = 8;
/// Merging a row takes roughly as long as copying this many.
const COPIES_PER_MERGED_ROW: u64 = 64;

enum InFlight {
    /// Waits for the disk, or for the host that keeps the journal.
    Later(BoxFuture<'static, Outcome>),
    Merging(Box<Merging>),
    /// Finished at once. Its report is delayed while other work is ready, so that a burst of messages shares the next commit.
    Memory {
        outcome: Outcome,
        patience: usize,
    },
}

pub(super) struct Commits {
    shared: Arc<Shared>,
    pub(super) committer: Committer,
    in_flight: Option<InFlight>,
    traces: Traces,
    /// The number of commits in a row after which no change was waiting.
    lone: u32,
    /// In a page: the next commit already holds a large frame.
    pub(super) is_next_full: bool,
}

impl Commits {
    pub(super) fn new(shared: Arc<Shared>, committer: Committer) -> Self {
        Self { shared, committer, in_flight: None, traces: Traces::default(), lone: 0, is_next_full: false }
    }

    pub(super) const fn is_busy(&self) -> bool {
        self.in_flight.is_some()
    }

    pub(super) fn begin(&mut self, commit: Commit) {
        assert!(self.in_flight.is_none(), "the engine has one commit in flight at most");
        // A commit that is retried without its merge keeps its traces.
        if self.traces.is_empty() {
            self.traces = Traces::begin(&commit, &self.shared.space, || {
                let mut state = self.shared.state();
                (
                    state.engine.as_ref().and_then(|engine| engine.replica()),
                    std::mem::take(&mut state.writers),
                )
            });
        }
        (self.in_flight, self.is_next_full) = (Some(self.start(commit)), false);
    }

    /// Only a disk gets a thread. In memory, the hops between threads would cost more than the commit.
    fn start(&self, commit: Commit) -> InFlight {
        let is_long_merge = commit.merge.is_some() && commit.changes.is_empty();
        let needs_copy = commit.merge.as_deref().is_some_and(|merge| {
            cfg!(target_family = "wasm") || (is_long_merge && self.outweighs_copy(merge))
        });
        let merging = |merge| {
            InFlight::Merging(Box::new(Merging::new(self.shared.clone(), self.committer.clone(), merge)))
        };
        match self.committer.clone() {
            committer @ (Committer::Memory | Committer::Journal(_)) if needs_copy => {
                merging(Box::pin(on_copy::commit(self.shared.clone(), committer, commit)))
            }
            Committer::Memory => {
                InFlight::Memory { outcome: (commit, Ok(Merged::default())), patience: self.patience() }
            }
            Committer::Journal(journal) => {
                if commit.merge.is_none() {
                    journal.compact(&mut || self.shared.state().image());
                }
                let listed = match &mut self.shared.state().engine {
                    Some(engine) => {
                        engine.store_mut().in_memory().and_then(|store| store.changes_of(&commit))
                    }
                    None => Err(closed()),
                };
                let (changes, merged) = match listed {
                    Ok(listed) => listed,
                    Err(error) => return InFlight::Memory { outcome: (commit, Err(error)), patience: 0 },
                };
                let kept = journal.append(journal::record(&changes));
                let commit = Commit { id: commit.id, changes, merge: None };
                InFlight::Later(Box::pin(async move { (commit, kept.await.map(|()| merged)) }))
            }
            #[cfg(not(target_family = "wasm"))]
            committer if is_long_merge => {
                merging(Box::pin(async move { (committer.commit_on_thread(commit).await, None) }))
            }
            #[cfg(not(target_family = "wasm"))]
            committer => InFlight::Later(Box::pin(committer.commit_on_thread(commit))),
        }
    }

    /// Waiting gathers a burst into one commit, but it only delays single changes. A page always waits, so that it can draw.
    const fn patience(&self) -> usize {
        let waits = self.lone < LONE_COMMITS || self.lone.is_multiple_of(LONE_COMMITS);
        if waits || cfg!(target_family = "wasm") { PATIENCE } else { 0 }
    }

    /// Whether a merge in place would block longer than copying the store.
    fn outweighs_copy(&self, merge: &dyn Merge) -> bool {
        let dots = |vector: VersionVector| vector.iter().map(|(_, seq)| seq).fold(0, u64::saturating_add);
        let before =
            self.shared.state().engine.as_ref().map_or(0, |engine| dots(engine.durable_version_vector()));
        dots(merge.vector()).saturating_sub(before) >= before / COPIES_PER_MERGED_ROW
    }

    /// Waits for the commit in flight, or for ever if there is none. Cancelling loses nothing.
    pub(super) async fn outcome(&mut self) -> Outcome {
        match &mut self.in_flight {
            Some(InFlight::Later(outcome)) => {
                let outcome = outcome.await;
                self.in_flight = None;
                outcome
            }
            Some(InFlight::Merging(merging)) => {
                let outcome = std::future::poll_fn(|context| merging.poll(context)).await;
                self.in_flight = None;
                outcome
            }
            Some(InFlight::Memory { patience, .. }) => {
                // The loop cancels this call whenever other work is ready.
                if let Some(less) = patience.checked_sub(1) {
                    *patience = less;
                    yield_now().await;
                }
                match self.in_flight.take() {
                    Some(InFlight::Memory { outcome, .. }) => outcome,
                    _ => unreachable!("only this call takes it"),
                }
            }
            None => std::future::pending().await,
        }
    }

    /// Returns whether a caller waited for the commit.
    pub(super) fn finish(&mut self, (commit, result): Outcome) -> bool {
        let mut state = self.shared.state();
        let State { engine, broken, waiting, .. } = &mut *state;
        let Some(engine) = engine else { return false };
        let result = match result.map(|merged| engine.store_mut().show(&commit, merged)) {
            Ok(Ok(merged)) => Ok(merged),
            Ok(Err(error)) => {
                // The commit is durable but unreadable. Going on would use its dots again.
                warn!(%error, "the store cannot be read any more");
                *broken = Some(error.clone());
                state.remember(Event::StoreFailed { error: error.clone() });
                drop(state);
                self.shared.tell(News::Event(Event::StoreFailed { error }));
                return false;
            }
            Err(error) => {
                engine.store_mut().recover();
                Err(error)
            }
        };
        let failed = result.as_ref().err().cloned();
        engine.handle(self.shared.clock.now(), Input::Persisted { commit: commit.id, result });
        // Callers are answered now, not with the engine's events. Those come later, and not at all if the id was retired.
        // A write in between could get the dots of a lost one.
        let answered = match &failed {
            None => {
                let is_settled = engine.settles_at().is_none();
                self.lone = if is_settled { self.lone.wrapping_add(1) } else { 0 };
                // A caller may wait for the next commit although this one held its change, and no next one may come.
                waiting.on_commit(if is_settled { u64::MAX } else { commit.id });
                waiting.on_saved(|dot| engine.is_durable(dot))
            }
            // The engine retries the commit without its merge, so nothing else is lost.
            Some(error) if engine.is_saving() => {
                warn!(%error, "a large sync was not saved; it is tried again later");
                return false;
            }
            Some(error) => {
                waiting.on_lost(|dot| engine.is_durable(dot), error);
                false
            }
        };
        drop(state);
        std::mem::take(&mut self.traces).end(failed.as_ref());
        answered
    }
}
