//! The stored record of a saga, and the merge of concurrent records.

use std::cmp::Ordering;
use std::collections::BTreeMap;

use rejoin_core::Value;
use serde::{Deserialize, Serialize};

/// The progress of a saga. It is one row, written before and after each step.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(super) struct Record {
    pub(super) input: Value,
    /// The number of the current job. It increases whenever a finished saga is reopened.
    pub(super) round: u32,
    /// The progress of each step, by name.
    pub(super) steps: BTreeMap<String, Mark>,
    /// All steps are done.
    pub(super) is_complete: bool,
    /// The reason for the rollback, once it has started.
    pub(super) turned: Option<String>,
    /// The reason why the saga needs an operator.
    pub(super) stuck: Option<String>,
    /// An operator has ended the saga manually.
    pub(super) is_closed: bool,
}

/// The progress of a started step. Of two concurrent marks, the one with the later stage wins.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(super) struct Mark {
    pub(super) stage: Stage,
    /// The number of attempts of the step, and of its compensation.
    pub(super) tries: [u32; 2],
    pub(super) output: Option<Value>,
}

/// The stages of a step, in the order in which it passes them. A later stage has more information.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) enum Stage {
    /// The step has had no effect: it was not started, or it failed permanently.
    #[default]
    Open,
    /// It may have happened.
    Begun,
    /// The step was compensated without knowing its outcome. If another device reports it as done, it is compensated
    /// again.
    Waived,
    Done,
    /// The completed step was compensated. All devices use the same key, so it cannot take effect again.
    Undone,
}

impl Mark {
    /// Whether the step may have an effect that is not compensated.
    pub(super) const fn stands(&self) -> bool {
        matches!(self.stage, Stage::Begun | Stage::Done)
    }

    /// Merges two marks. The merge is commutative, associative and idempotent.
    fn join(self, other: Self) -> Self {
        match self.stage.cmp(&other.stage) {
            Ordering::Greater => self,
            Ordering::Less => other,
            Ordering::Equal => {
                let tries = [0, 1].map(|of| self.tries[of].max(other.tries[of]));
                Self { stage: self.stage, tries, output: self.output.max(other.output) }
            }
        }
    }
}

/// The state of a saga.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum SagaState {
    /// The steps are running.
    Running,
    /// All its steps are done.
    Done,
    /// A step failed for this reason, and the compensations are running.
    Undoing(String),
    /// A step failed for this reason, and all compensations have finished.
    Undone(String),
    /// The saga cannot continue for this reason, such as a failed compensation. An operator must call
    /// [`Sagas::resume`](super::Sagas::resume) or [`Sagas::close`](super::Sagas::close).
    Stuck(String),
    /// An operator has ended the saga manually.
    Closed,
}

impl Record {
    pub(super) fn new(input: Value) -> Self {
        let steps = BTreeMap::new();
        Self { input, round: 0, steps, is_complete: false, turned: None, stuck: None, is_closed: false }
    }

    /// Whether any step may have an effect that is not compensated.
    pub(super) fn has_effects(&self) -> bool {
        self.steps.values().any(Mark::stands)
    }

    /// Whether work remains, so that the saga needs a job.
    pub(super) fn goes_on(&self) -> bool {
        matches!(self.state(), SagaState::Running | SagaState::Undoing(_))
    }

    /// Whether the saga needs neither a runner nor an operator. Only such a record expires.
    pub(super) fn is_over(&self) -> bool {
        matches!(self.state(), SagaState::Done | SagaState::Undone(_) | SagaState::Closed)
    }

    pub(super) fn state(&self) -> SagaState {
        match (&self.stuck, &self.turned) {
            _ if self.is_closed => SagaState::Closed,
            // Another device may have finished the compensation that got stuck here.
            (_, Some(why)) if !self.has_effects() => SagaState::Undone(why.clone()),
            (Some(why), _) => SagaState::Stuck(why.clone()),
            (None, Some(why)) => SagaState::Undoing(why.clone()),
            (None, None) if self.is_complete => SagaState::Done,
            (None, None) => SagaState::Running,
        }
    }

    /// Merges concurrent records, given newest first. Also returns whether the result must be written:
    ///
    /// * Work remains, but one record had finished and removed the job. The result gets a new job.
    /// * No runner will write again, and only some of the records expire. Later, only the unfinished ones would be left.
    pub(super) fn joined(records: Vec<Self>) -> Option<(Self, bool)> {
        let rounds: Vec<(u32, bool)> =
            records.iter().map(|record| (record.round, record.goes_on())).collect();
        let is_mixed = records.iter().any(Self::is_over) && !records.iter().all(Self::is_over);
        let mut record = records.into_iter().reduce(Self::join)?;
        let is_dropped = record.goes_on() && rounds.contains(&(record.round, false));
        record.round += u32::from(is_dropped);
        let is_due = is_dropped || (is_mixed && !record.goes_on());
        Some((record, is_due))
    }

    /// Merges an older concurrent record into this one. Each step gets the later stage. If either record rolls back,
    /// the result does.
    fn join(mut self, older: Self) -> Self {
        if self.is_over() {
            // Its reason is out of date, and must not stop the work that the other record brings.
            self.stuck = None;
        }
        for (name, mark) in older.steps {
            let own = self.steps.entry(name).or_default();
            *own = std::mem::take(own).join(mark);
        }
        self.round = self.round.max(older.round);
        self.is_complete |= older.is_complete;
        self.is_closed |= older.is_closed;
        self.turned = self.turned.or(older.turned);
        self
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn record(steps: &[(&str, Stage)]) -> Record {
        let mut record = Record::new(Value::Null);
        for (name, stage) in steps {
            record.steps.insert((*name).into(), Mark { stage: *stage, ..Mark::default() });
        }
        record
    }

    #[test]
    fn a_rollback_wins_over_concurrent_progress() {
        let mut done = record(&[("seat", Stage::Done), ("room", Stage::Done)]);
        done.is_complete = true;
        let mut undone = record(&[("seat", Stage::Undone)]);
        undone.turned = Some("no room".into());
        assert_eq!([done.state(), undone.state()], [SagaState::Done, SagaState::Undone("no room".into())]);
        for joined in [done.clone().join(undone.clone()), undone.join(done)] {
            assert_eq!(joined.state(), SagaState::Undoing("no room".into()));
            assert_eq!(joined.steps["seat"].stage, Stage::Undone);
            assert_eq!(joined.steps["room"].stage, Stage::Done, "the room still needs its compensation");
        }
    }

    /// Regression: after a blind compensation, the same step that another device had completed was never compensated.
    #[test]
    fn a_step_done_elsewhere_is_compensated_again_after_a_blind_compensation() {
        let mut done = record(&[("seat", Stage::Done)]);
        done.is_complete = true;
        let mut waived = record(&[("seat", Stage::Waived)]);
        waived.turned = Some("no seat".into());
        assert!(!waived.goes_on());
        let (joined, is_dropped) = Record::joined(vec![done, waived]).expect("two");
        assert_eq!((joined.state(), joined.round), (SagaState::Undoing("no seat".into()), 1));
        assert!(is_dropped, "the saga has lost its job");
    }

    /// Regression: after a sync, devices rewrote one record endlessly and removed each other's jobs.
    #[test]
    fn unfinished_records_need_no_new_job() {
        let (one, other) = (record(&[("seat", Stage::Begun)]), record(&[("seat", Stage::Done)]));
        for records in [vec![one.clone()], vec![one.clone(), one.clone()], vec![one, other]] {
            let (joined, is_dropped) = Record::joined(records).expect("some");
            assert_eq!((joined.round, is_dropped), (0, false));
        }
    }

    #[test]
    fn a_compensation_that_another_device_has_finished_is_not_stuck() {
        let [mut stuck, mut undone] = [Stage::Done, Stage::Undone].map(|stage| record(&[("seat", stage)]));
        (stuck.turned, undone.turned) = (Some("no room".into()), Some("no room".into()));
        stuck.stuck = Some("no internet".into());
        for records in [vec![stuck.clone(), undone.clone()], vec![undone, stuck]] {
            let (joined, is_due) = Record::joined(records).expect("two");
            assert_eq!((joined.state(), is_due), (SagaState::Undone("no room".into()), true));
            assert!(!Record::joined(vec![joined.clone(), joined]).expect("two").1, "two devices wrote it");
        }
    }

    /// Regression: the merge was stuck for an outdated reason. Both records expired a week later, and the room stayed booked.
    #[test]
    fn a_rollback_that_was_stuck_once_compensates_a_later_step() {
        let done = Record { is_complete: true, ..record(&[("seat", Stage::Done), ("room", Stage::Done)]) };
        let mut undone = record(&[("seat", Stage::Undone)]);
        (undone.turned, undone.stuck) = (Some("no room".into()), Some("no internet".into()));
        for records in [vec![undone.clone(), done.clone()], vec![done, undone]] {
            let (joined, is_due) = Record::joined(records).expect("two");
            assert_eq!((joined.state(), is_due), (SagaState::Undoing("no room".into()), true));
        }
    }

    #[test]
    fn the_round_and_the_end_of_a_saga_survive_a_concurrent_record() {
        let begun = record(&[("seat", Stage::Begun)]);
        let ended = Record { round: 2, is_complete: true, is_closed: true, ..begun.clone() };
        for joined in [begun.clone().join(ended.clone()), ended.join(begun)] {
            assert_eq!((joined.round, joined.is_complete, joined.is_closed), (2, true, true));
        }
    }

    #[test]
    fn joining_marks_is_commutative_associative_and_idempotent() {
        let stages = [Stage::Open, Stage::Begun, Stage::Waived, Stage::Done, Stage::Undone];
        let of = |stage| {
            [(0, None), (1, None), (0, Some(Value::Null)), (1, Some(Value::from(7)))]
                .map(|(tries, output)| Mark { stage, tries: [tries, 1 - tries], output })
        };
        let marks: Vec<Mark> = stages.into_iter().flat_map(of).collect();
        let join = |a: &Mark, b: &Mark| a.clone().join(b.clone());
        for a in &marks {
            assert_eq!((&join(a, a), &join(a, &Mark::default())), (a, a));
            for b in &marks {
                assert_eq!(join(a, b), join(b, a));
                marks.iter().for_each(|c| assert_eq!(join(&join(a, b), c), join(a, &join(b, c))));
            }
        }
    }

    #[test]
    fn a_step_that_may_have_happened_counts_as_an_effect() {
        let mut begun = record(&[("seat", Stage::Begun)]);
        begun.turned = Some("gone".into());
        assert!(begun.has_effects() && begun.state() == SagaState::Undoing("gone".into()));
        let mut refused = record(&[("seat", Stage::Open)]);
        refused.turned = Some("full".into());
        assert_eq!(refused.state(), SagaState::Undone("full".into()));
    }
}
