//! The runner, which executes the steps and the compensations of sagas.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::{self, Display};
use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use rejoin_core::Value;
use rejoin_core::crdt::JobId;
use rejoin_core::value::{decode_element, from_ref, from_value, to_value};
use rejoin_net::replica::News;
use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::sync::broadcast::error::RecvError;

use super::Sagas;
use super::record::{Mark, Record, SagaState, Stage};
use crate::workflow::until_closed;
use crate::{Claimed, Error, Result};

/// Default number of attempts. After them, a failing step starts the rollback, and a failing compensation makes the
/// saga stuck.
const TRIES: u32 = 8;
/// The most characters kept of an error. It may quote a whole response, and must fit into the record.
const ERROR_CHARS: usize = 4096;

/// The error of a step or a compensation. Any standard error converts to a [temporary](Trouble::for_now) one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Trouble {
    why: String,
    is_for_good: bool,
}

impl Trouble {
    /// Creates a temporary error. The step is retried a limited number of times.
    pub fn for_now(why: impl Display) -> Self {
        Self { why: why.to_string().chars().take(ERROR_CHARS).collect(), is_for_good: false }
    }

    /// Creates a permanent error for a step that had no effect. The step is neither retried nor compensated.
    pub fn for_good(why: impl Display) -> Self {
        Self { is_for_good: true, ..Self::for_now(why) }
    }
}

impl<E: std::error::Error> From<E> for Trouble {
    fn from(error: E) -> Self {
        Self::for_now(error)
    }
}

/// The arguments of a step or of its compensation.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Call<T> {
    /// The id of the saga.
    pub id: String,
    /// The input of the saga.
    pub input: T,
    /// An *idempotency key* for the called service, or for [`Batch::once`](crate::Batch::once).
    ///
    /// It is unique to this step, and the same for every attempt and device. A compensation gets a new key if it runs
    /// again because the step is now known to have completed.
    pub key: String,
    /// The key of the step. A compensation can use it to ask the service whether the step had an effect.
    pub step_key: String,
    outputs: BTreeMap<String, Value>,
}

impl<T> Call<T> {
    /// Returns the output of a step, or `None` if the step has not completed or its output is not an `O`.
    ///
    /// If a step's outcome is unknown, its compensation can look it up by [the step's key](Call::step_key).
    pub fn output<O: DeserializeOwned>(&self, step: &str) -> Option<O> {
        from_value(self.outputs.get(step)?.clone()).ok()
    }
}

type Doing = Pin<Box<dyn Future<Output = Result<Value, Trouble>> + Send>>;
type Act<T> = Box<dyn Fn(Arc<Call<T>>) -> Doing + Send + Sync>;

/// A step and its compensation.
struct SagaStep<T> {
    name: String,
    act: Act<T>,
    undo: Act<T>,
}

/// Runs sagas on this device. All runners of one path must define the same steps.
pub struct Runner<T> {
    sagas: Arc<Sagas<T>>,
    steps: Vec<SagaStep<T>>,
    lease: Duration,
    tries: u32,
    pauses: [Duration; 2],
}

impl<T> fmt::Debug for Runner<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let steps: Vec<&str> = self.steps.iter().map(|step| step.name.as_str()).collect();
        f.debug_struct("Runner").field("path", &self.sagas.path).field("steps", &steps).finish()
    }
}

/// The next action, as stored in the record.
enum Next {
    Act(usize),
    Undo(usize),
    Nothing,
}

fn boxed<T, A, O>(act: impl Fn(Arc<Call<T>>) -> A + Send + Sync + 'static) -> Act<T>
where
    A: Future<Output = Result<O, Trouble>> + Send + 'static,
    O: Serialize,
{
    Box::new(move |call| {
        let doing = act(call);
        Box::pin(async move { to_value(&doing.await?).map_err(Trouble::for_now) })
    })
}

impl<T: Serialize + DeserializeOwned + Send + Sync + 'static> Runner<T> {
    pub(super) fn new(sagas: Arc<Sagas<T>>) -> Self {
        let pauses = [Duration::from_secs(1), Duration::from_secs(600)];
        Self { sagas, steps: Vec::new(), lease: Duration::from_secs(30), tries: TRIES, pauses }
    }

    /// Adds the next step. `act` performs it, and `undo` compensates it. Its name must never change.
    ///
    /// Both may run several times, on any device, with the same [key](Call::key). `undo` may be called for a step that
    /// had no effect.
    #[must_use]
    pub fn step<A, O, U>(
        mut self,
        name: &str,
        act: impl Fn(Arc<Call<T>>) -> A + Send + Sync + 'static,
        undo: impl Fn(Arc<Call<T>>) -> U + Send + Sync + 'static,
    ) -> Self
    where
        A: Future<Output = Result<O, Trouble>> + Send + 'static,
        O: Serialize,
        U: Future<Output = Result<(), Trouble>> + Send + 'static,
    {
        self.steps.push(SagaStep { name: name.to_owned(), act: boxed(act), undo: boxed(undo) });
        self
    }

    /// Sets the maximum number of attempts of a step or a compensation. The default is 8.
    #[must_use]
    pub const fn tries(mut self, tries: u32) -> Self {
        self.tries = tries;
        self
    }

    /// Sets the pause before a retry, like [`Worker::pauses`](crate::Worker::pauses). The defaults are one second and
    /// ten minutes.
    #[must_use]
    pub const fn pauses(mut self, first: Duration, longest: Duration) -> Self {
        self.pauses = [first, longest];
        self
    }

    /// Sets the lease of a saga's job, like [`Worker::lease`](crate::Worker::lease).
    #[must_use]
    pub const fn lease(mut self, lease: Duration) -> Self {
        self.lease = lease;
        self
    }

    /// Runs sagas, `most` at a time, until the node is closed.
    ///
    /// # Errors
    /// [`Error::StepTwice`] if two steps have the same name.
    pub async fn run(self, most: usize) -> Result<()> {
        let mut names = BTreeSet::new();
        if let Some(step) = self.steps.iter().find(|step| !names.insert(&step.name)) {
            return Err(Error::StepTwice(step.name.clone()));
        }
        let worker = self.sagas.jobs.worker()?.lease(self.lease).tries(u32::MAX);
        let worker = worker.pauses(self.pauses[0], self.pauses[1]);
        let this = Arc::new(self);
        let working = worker.run(most, |job| {
            let this = this.clone();
            async move { this.advance(&job).await }
        });
        until_closed(tokio::select! {
            ended = working => ended,
            ended = this.tend() => ended,
        })
    }

    /// Advances a saga as far as possible. An error is the reason why it must wait for a retry.
    async fn advance(&self, job: &Claimed<String>) -> Result<(), String> {
        let id = &job.value;
        loop {
            let (next, record) = self.begin(id, &job.id).await.map_err(|error| error.to_string())?;
            let (index, is_undo) = match next {
                Next::Act(index) => (index, false),
                Next::Undo(index) => (index, true),
                Next::Nothing => return Ok(()),
            };
            let step = &self.steps[index];
            let call = self.call(id, &record, &step.name, is_undo).map_err(|error| error.to_string())?;
            let outcome = if is_undo { (step.undo)(call).await } else { (step.act)(call).await };
            let begun = record.steps.get(&step.name).map_or(Stage::Open, |mark| mark.stage);
            let end = |outcome| self.end(id, &step.name, is_undo.then_some(begun), outcome);
            let ended = match end(outcome).await {
                Err(Error::Data(cause)) => {
                    end(Err(Trouble::for_now(format!("its output cannot be stored: {cause}")))).await
                }
                ended => ended,
            };
            let waits = ended.map_err(|error| error.to_string())?;
            if let Some(why) = waits {
                return Err(why);
            }
        }
    }

    /// Chooses the next action, and records it on disk before it runs.
    async fn begin(&self, id: &str, job: &JobId) -> Result<(Next, Record)> {
        let sagas = &self.sagas;
        let begun = sagas.space.work(|batch| {
            let current = sagas.read(batch, id)?;
            // If a newer job has replaced this one, the worker of that job continues.
            let Some(mut record) = current.filter(|record| sagas.job(id, record.round) == *job) else {
                return Ok(None);
            };
            let next = self.next(&mut record);
            sagas.write(batch, id, record.clone())?;
            Ok(Some((next, record)))
        });
        Ok(begun.await?.unwrap_or_else(|| (Next::Nothing, Record::new(Value::Null))))
    }

    fn next(&self, record: &mut Record) -> Next {
        let (name, tries) = (|index: usize| &self.steps[index].name, self.tries);
        let died = || format!("begun {tries} times, and no worker reported an outcome");
        if record.goes_on()
            && let Err(cause) = from_ref::<T>(&record.input)
        {
            record.stuck = Some(format!(
                "a runner cannot read the input ({cause}): update the runners, then resume the saga"
            ));
        }
        if record.state() == SagaState::Running {
            let is_done =
                |index: &usize| record.steps.get(name(*index)).is_some_and(|mark| mark.stage == Stage::Done);
            let Some(index) = (0..self.steps.len()).find(|index| !is_done(index)) else {
                record.is_complete = true;
                return Next::Nothing;
            };
            let mark = record.steps.entry(name(index).clone()).or_default();
            if mark.tries[0] < tries {
                mark.stage = Stage::Begun;
                mark.tries[0] += 1;
                return Next::Act(index);
            }
            record.turned = Some(format!("{}: {}", name(index), died()));
        }
        if !matches!(record.state(), SagaState::Undoing(_)) {
            return Next::Nothing;
        }
        let stands = |index: &usize| record.steps.get(name(*index)).is_some_and(Mark::stands);
        let Some(index) = (0..self.steps.len()).rev().find(stands) else {
            let unknown = record.steps.iter().find(|(_, mark)| mark.stands()).map(|(name, _)| name.as_str());
            record.stuck = Some(format!("this app knows no step {}", unknown.unwrap_or_default()));
            return Next::Nothing;
        };
        let mark = record.steps.entry(name(index).clone()).or_default();
        if mark.tries[1] >= tries {
            record.stuck = Some(format!("{}: {}", name(index), died()));
            return Next::Nothing;
        }
        mark.tries[1] += 1;
        Next::Undo(index)
    }

    fn call(&self, id: &str, record: &Record, step: &str, is_undo: bool) -> Result<Arc<Call<T>>> {
        let done = record.steps.iter().filter(|(_, mark)| mark.stage == Stage::Done);
        // A step without output is stored as `Null`, which reads back as `None`.
        let outputs =
            done.map(|(name, mark)| (name.clone(), mark.output.clone().unwrap_or(Value::Null))).collect();
        // Two spaces can use the same saga id with one service, so the key includes the space.
        let space = &self.sagas.space.id().to_string()[..16];
        let step_key = format!("{space}/{}/{id}/{step}", self.sagas.path);
        let key = match record.steps.get(step) {
            _ if !is_undo => step_key.clone(),
            Some(mark) if mark.stage == Stage::Done => format!("{step_key}/undo"),
            // This blind compensation may find nothing. Its own key lets the service accept a later, real compensation.
            _ => format!("{step_key}/undo/blind"),
        };
        let input = from_value(record.input.clone())?;
        Ok(Arc::new(Call { id: id.to_owned(), input, key, step_key, outputs }))
    }

    /// Records the outcome of a step or a compensation. For a compensation, `undone` is the stage that the step had
    /// when the compensation started. Returns the reason to wait, if a retry is needed.
    async fn end(
        &self,
        id: &str,
        step: &str,
        undone: Option<Stage>,
        outcome: Result<Value, Trouble>,
    ) -> Result<Option<String>> {
        let sagas = &self.sagas;
        let ended = sagas.space.work(|batch| {
            let Some(mut record) = sagas.read(batch, id)? else { return Ok(None) };
            let had_ended = !record.goes_on();
            let mark = record.steps.entry(step.to_owned()).or_default();
            let is_last = mark.tries[usize::from(undone.is_some())] >= self.tries;
            match (outcome, undone) {
                (Ok(_), Some(Stage::Done)) => mark.stage = Stage::Undone,
                (Ok(_), Some(_)) => mark.stage = mark.stage.max(Stage::Waived),
                // Another device has already finished this step.
                (_, None) if mark.stage >= Stage::Done => return Ok(None),
                (Ok(output), None) => {
                    (mark.stage, mark.output, mark.tries[1]) = (Stage::Done, Some(output), 0);
                }
                (Err(_), Some(_)) if !mark.stands() => return Ok(None),
                (Err(trouble), _) if !trouble.is_for_good && !is_last => return Ok(Some(trouble.why)),
                (Err(trouble), Some(_)) => record.stuck = Some(format!("{step}: {}", trouble.why)),
                (Err(trouble), None) => {
                    if trouble.is_for_good {
                        mark.stage = Stage::Open;
                    }
                    record.turned.get_or_insert(format!("{step}: {}", trouble.why));
                }
            }
            // Another device finished the rollback without this step and removed the job, so start a new round.
            record.round += u32::from(had_ended && record.goes_on());
            sagas.write(batch, id, record)?;
            Ok(None)
        });
        ended.await
    }

    /// [Repairs](Sagas::repair) sagas: all of them at the start, and later each one that changes.
    async fn tend(&self) -> Result<()> {
        let sagas = &self.sagas;
        let mut news = sagas.space.news();
        let view = sagas.records.0.in_batch(&sagas.space)?;
        let mut changed: Option<Vec<String>> = None;
        loop {
            let ids = match changed.take() {
                Some(ids) => ids,
                None => sagas.ids()?,
            };
            for id in ids {
                let repair = sagas.space.work(|batch| sagas.repair(batch, &id));
                match if repair.is_change() { repair.await } else { repair.detach() } {
                    // Leave an unreadable record, such as one of a newer version, to the runners that can read it.
                    Ok(()) | Err(Error::Data(_)) => {}
                    Err(error) => return Err(error),
                }
            }
            changed = match news.recv().await {
                Ok(News::Closed) | Err(RecvError::Closed) => return Ok(()),
                Ok(News::Changed { more: true, .. }) | Err(RecvError::Lagged(_)) => None,
                Ok(News::Changed { rows, .. }) => {
                    let own = rows.iter().filter(|row| row.as_bytes().starts_with(view.object().prefix()));
                    let ids = own.filter_map(|row| decode_element(row.element()).ok());
                    Some(ids.filter_map(|id| id.as_str().map(str::to_owned)).collect())
                }
                Ok(_) => Some(Vec::new()),
            };
        }
    }
}
