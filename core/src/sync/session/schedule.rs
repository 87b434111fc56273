//! When a session sends its next hello.
//!
//! After a change, each session compares states within one period of anti-entropy. In a full mesh that makes a routine hello for
//! every pair of devices. So a third device can report that the peer has the same root, which postpones the hello. A report never
//! cancels the hello, because it may be false.

use crate::boundary::{Config, Now};
use crate::replica::Space;
use crate::store::Store;

/// Reports postpone a hello for 150 to 300 periods of anti-entropy.
const TRUSTED_PERIODS: u64 = 150;
/// A routine hello waits for the answer to the previous one, for up to this many periods.
const ANSWER_PERIODS: u64 = 16;
/// Minimum time between two hellos that report dropped data.
const DROP_PAUSE_MS: u64 = 500;

#[derive(Default)]
pub(crate) struct Schedule {
    hello_at: Option<u64>,
    /// The hello waits until this generation is durable. An older state would cause an offer of data that is already in memory.
    min_generation: u64,
    /// The time of the routine hello. If `hello_at` differs, a more urgent hello is due.
    routine_at: Option<u64>,
    /// The durable generation at which the peer was reported to have the same root.
    reported: Option<u64>,
    /// The latest time to which reports can postpone the hello.
    trusted_until: Option<u64>,
    /// When the last hello that still awaits its answer was sent.
    asked_at: Option<u64>,
    /// The next hello reports dropped data.
    dropped: bool,
    /// When such a hello was last due.
    drop_reported_at: Option<u64>,
}

impl Schedule {
    pub(super) const fn hello_at(&self) -> Option<u64> {
        self.hello_at
    }

    pub(crate) fn is_due<S: Store>(&self, space: &Space<S>, now: Now) -> bool {
        let is_durable = space.is_idle() && space.durable.generation >= self.min_generation;
        is_durable && self.hello_at.is_some_and(|at| at <= now.mono_ms)
    }

    /// Drops a routine hello that is due while the peer has not answered the last one. Each would add work to a peer that is behind.
    pub(crate) fn skip_if_unanswered(&mut self, config: &Config, now: Now) {
        let patience = config.anti_entropy_ms.saturating_mul(ANSWER_PERIODS);
        let is_waiting = self.asked_at.is_some_and(|at| now.mono_ms < at.saturating_add(patience));
        if is_waiting && self.is_routine() && !self.dropped {
            self.hello_at.take_if(|at| *at <= now.mono_ms);
        }
    }

    pub(crate) const fn on_asked(&mut self, now: Now) {
        self.asked_at = Some(now.mono_ms);
    }

    pub(crate) const fn on_answered(&mut self) {
        self.asked_at = None;
    }

    /// Schedules a hello for the moment when `generation` is durable.
    pub(crate) fn hello_soon(&mut self, now: Now, generation: u64) {
        (self.hello_at, self.routine_at) = (Some(now.mono_ms), None);
        self.min_generation = self.min_generation.max(generation);
    }

    /// Schedules a hello within a second, so that many causes share one hello.
    pub(crate) fn hello_later(&mut self, now: Now) {
        self.hello_by(now.mono_ms + 1_000);
    }

    pub(crate) fn hello_by(&mut self, deadline: u64) {
        self.hello_at = Some(self.hello_at.unwrap_or(u64::MAX).min(deadline));
    }

    /// Schedules a hello that reports dropped data.
    pub(crate) fn report_drop(&mut self, now: Now) {
        if core::mem::replace(&mut self.dropped, true) && self.hello_at.is_some() {
            return;
        }
        // Only the first report is immediate. Without the pause, one bad delta could keep both sides busy.
        let at = self.drop_reported_at.map_or(now.mono_ms, |last| now.mono_ms.max(last + DROP_PAUSE_MS));
        (self.drop_reported_at, self.hello_at) = (Some(at), Some(at));
    }

    /// Whether data was dropped and no hello has reported it yet.
    pub(crate) const fn has_dropped(&self) -> bool {
        self.dropped
    }

    /// Whether the hello that is sent now reports dropped data. During a rename a hello still describes the old state, so the next
    /// hello must retract it. That also holds for a stream that opened after the rename began.
    pub(crate) fn take_dropped(&mut self, is_renaming: bool) -> bool {
        core::mem::replace(&mut self.dropped, is_renaming) && !is_renaming
    }

    /// Plans a routine hello if this side has changed since the generation at which both `agreed`.
    pub(crate) fn plan<S: Store>(
        &mut self,
        space: &mut Space<S>,
        config: &Config,
        now: Now,
        agreed: Option<u64>,
    ) {
        let generation = space.durable.generation;
        if self.reported.take_if(|reported| *reported != generation).is_some() && self.is_routine() {
            self.hello_at = None;
        }
        if agreed != Some(generation) && self.hello_at.is_none() {
            let half = config.anti_entropy_ms / 2;
            self.hello_at = Some(now.mono_ms + half + space.entropy.below(half));
            self.routine_at = self.hello_at;
        }
    }

    /// Another device reports that the peer has this side's durable root.
    pub(crate) fn postpone<S: Store>(&mut self, space: &mut Space<S>, config: &Config, now: Now) {
        if !self.is_routine() || self.dropped {
            return;
        }
        let wait = config.anti_entropy_ms.saturating_mul(TRUSTED_PERIODS);
        let draw = || now.mono_ms.saturating_add(wait).saturating_add(space.entropy.below(wait));
        self.hello_at = Some(*self.trusted_until.get_or_insert_with(draw));
        (self.routine_at, self.reported) = (self.hello_at, Some(space.durable.generation));
    }

    /// Whether a report replaces the hello for this generation.
    pub(crate) fn relies_on_report(&self, generation: u64) -> bool {
        self.reported == Some(generation)
    }

    pub(crate) fn on_hello_sent(&mut self, generation: u64) {
        if generation >= self.min_generation {
            self.cancel();
        }
    }

    /// Cancels the hello, because both sides have compared their states or are about to.
    pub(crate) fn cancel(&mut self) {
        (self.hello_at, self.routine_at, self.reported, self.trusted_until) = Default::default();
    }

    pub(super) const fn on_commit_failed(&mut self) {
        self.min_generation = 0;
    }

    fn is_routine(&self) -> bool {
        self.hello_at.is_some() && self.hello_at == self.routine_at
    }
}
