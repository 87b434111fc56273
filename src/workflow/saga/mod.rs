//! Sagas: a sequence of external steps that either all complete or are compensated.
//!
//! Example: a seat, a room and a payment belong to three services, and no transaction spans them. The process that
//! books them can die between any two steps, and its device may never return.
//!
//! In a saga (Garcia-Molina and Salem, SIGMOD 1987), each step has a compensation. A row records the progress, and is
//! written before and after each step. A job in a [queue](crate::Queue) drives the saga, so any runner can continue
//! another device's work. Each step has an idempotency key that is the same for every attempt and device.
//!
//! Two disconnected devices may both continue a saga. Their records are merged when they sync. If one of them rolled
//! the saga back, the other's steps are compensated too (`record.rs`, `run.rs`).

mod record;
mod run;

use std::ops::ControlFlow;
use std::sync::Arc;
use std::time::Duration;

use rejoin_core::crdt::{JobId, Keys, OnceKey, Terms};
use rejoin_core::row::{DataError, RowKey};
use rejoin_core::value::{from_value, to_value};
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::{Batch, Commit, Error, Map, Queue, Result, Space, Watch};

pub use record::SagaState;
pub use run::{Call, Runner, Trouble};

use record::Record;

/// How long the record of a finished saga is kept.
const SHOWN: Duration = Duration::from_secs(7 * 24 * 3600);
/// Why a saga is stuck if it has work left and no job.
const OUTCOME_EXPIRED: &str = "another device has ended this saga, and its outcome has expired: check the services, then close or resume it";

/// Starts and inspects the sagas at a path. [`Sagas::runner`] runs their steps, on this or any other device.
///
/// ```
/// # #[tokio::main(flavor = "current_thread")] async fn main() -> rejoin::Result<()> {
/// use rejoin::{SagaState, Trouble};
/// # async fn book(what: &str, key: &str) -> std::io::Result<u32> { Ok(17) }
/// # async fn cancel(what: &str, number: Option<u32>) -> std::io::Result<()> { Ok(()) }
/// # let space = rejoin::Node::memory().await?.create("office").await?;
///
/// let trips = space.sagas::<String>("trips");                 // the input type: here a name
/// let runner = trips
///     .runner()
///     .step(
///         "seat",
///         |trip| async move { Ok(book("a seat", &trip.key).await?) },
///         |trip| async move { Ok(cancel("the seat", trip.output("seat")).await?) },
///     )
///     .step(
///         "room",
///         |trip| async move { Err::<(), _>(Trouble::for_good("the house is full")) },
///         |trip| async move { Ok(cancel("the room", trip.output("room")).await?) },
///     );
/// tokio::spawn(runner.run(4));
///
/// trips.start("trip-17", "Ada".into()).await?;                // the same id again starts nothing
/// let mut states = trips.watch("trip-17");
/// while let Some(Some(state)) = states.next().await {
///     if state == SagaState::Undone("room: the house is full".into()) {
///         break;                                              // the seat was cancelled
///     }
/// }
/// # Ok(())
/// # }
/// ```
#[derive(Debug)]
pub struct Sagas<T> {
    space: Space,
    path: String,
    records: Map<String, Record>,
    jobs: Queue<String>,
    of: std::marker::PhantomData<fn() -> T>,
}

impl<T> Clone for Sagas<T> {
    fn clone(&self) -> Self {
        let Self { space, path, records, jobs, of } = self;
        Self {
            space: space.clone(),
            path: path.clone(),
            records: records.clone(),
            jobs: jobs.clone(),
            of: *of,
        }
    }
}

impl Space {
    /// Returns a handle to the sagas at a path. Their states are a map at `path`, and their jobs a queue at
    /// `path/jobs`.
    pub fn sagas<T>(&self, path: &str) -> Sagas<T> {
        Sagas {
            space: self.clone(),
            path: path.to_owned(),
            records: self.map(path),
            jobs: self.queue(&format!("{path}/jobs")),
            of: std::marker::PhantomData,
        }
    }
}

impl<T: Serialize + DeserializeOwned + Send + Sync + 'static> Sagas<T> {
    /// Starts a saga, even if no runner is online. Returns `false` and does nothing if a saga with this id exists.
    ///
    /// **Never reuse an id for another saga.** The record of a saga expires a week after it ends. After that, `start`
    /// runs it again with the same [keys](Call::key), and a service that remembers them skips the work. Keys must
    /// depend on the id, because offline devices that start the same saga share nothing else.
    ///
    /// [`Space::undo`] skips sagas. Only their compensations revert their external effects.
    pub fn start(&self, id: &str, input: T) -> Commit<bool> {
        self.space.work(|batch| {
            let is_new = self.read(batch, id)?.is_none();
            if is_new {
                let input = to_value(&input).map_err(DataError::from)?;
                self.write(batch, id, Record::new(input))?;
            }
            Ok(is_new)
        })
    }

    /// Returns the state of a saga, if it exists.
    pub fn state(&self, id: &str) -> Result<Option<SagaState>> {
        Ok(self.record(id)?.map(|record| record.state()))
    }

    /// Returns the states of all sagas, ordered by id.
    ///
    /// Finished sagas stay for a week. Unreadable records, such as those of a newer version, are skipped.
    pub fn states(&self) -> Result<Vec<(String, SagaState)>> {
        let mut states = Vec::new();
        for id in self.ids()? {
            match self.state(&id) {
                Err(Error::Data(_)) => {}
                state => states.extend(state?.map(|state| (id, state))),
            }
        }
        Ok(states)
    }

    /// Returns the ids of all sagas, including unreadable ones.
    fn ids(&self) -> Result<Vec<String>> {
        let (view, mut ids) = (self.records.0.view()?, Vec::new());
        self.space.read(|rows| {
            view.visit(rows, &Keys::All, |id, _| {
                ids.extend(id.as_str().map(str::to_owned));
                ControlFlow::Continue(())
            })
        })?;
        Ok(ids)
    }

    /// Returns the input that a saga was started with.
    pub fn input(&self, id: &str) -> Result<Option<T>> {
        Ok(self.record(id)?.map(|record| from_value(record.input)).transpose()?)
    }

    /// Watches the state of a saga. Yields it at once, and again whenever it may have changed.
    pub fn watch(&self, id: &str) -> Watch<Option<SagaState>> {
        let (sagas, id) = (self.clone(), id.to_owned());
        let object = self.records.0.view().ok().map(|view| view.object().clone());
        let is_own = move |row: &RowKey| {
            object.as_ref().is_some_and(|object| row.as_bytes().starts_with(object.prefix()))
        };
        Watch::on_rows(self.space.replica(), is_own, move || sagas.state(&id))
    }

    /// Continues a stuck saga, and retries its failed compensation. Returns `false` if the saga is not stuck.
    pub fn resume(&self, id: &str) -> Commit<bool> {
        self.change_stuck(id, |record| {
            record.stuck = None;
            record.round += 1;
            record.steps.values_mut().for_each(|mark| mark.tries[1] = 0);
        })
    }

    /// Ends a stuck saga after its effects were repaired manually. Returns `false` if the saga is not stuck.
    pub fn close(&self, id: &str) -> Commit<bool> {
        self.change_stuck(id, |record| record.is_closed = true)
    }

    fn change_stuck(&self, id: &str, change: impl FnOnce(&mut Record)) -> Commit<bool> {
        self.space.work(|batch| {
            let stuck = self.read(batch, id)?.filter(|record| matches!(record.state(), SagaState::Stuck(_)));
            let Some(mut record) = stuck else { return Ok(false) };
            change(&mut record);
            self.write(batch, id, record)?;
            Ok(true)
        })
    }

    fn record(&self, id: &str) -> Result<Option<Record>> {
        let (view, mut all) = (self.records.0.view()?, Vec::new());
        self.space.read(|rows| {
            all.extend(view.get(rows, id)?);
            all.extend(view.conflicts(rows, id)?);
            Ok(())
        })?;
        let joined = Record::joined(all.into_iter().map(from_value).collect::<Result<_, _>>()?);
        Ok(joined.map(|(record, _)| record))
    }

    /// Reads the merged record of a saga inside a transaction.
    fn read(&self, batch: &mut Batch<'_, '_>, id: &str) -> Result<Option<Record>> {
        Ok(self.read_all(batch, id)?.map(|(record, _)| record))
    }

    /// Repairs a saga that two devices have continued concurrently. Devices that both do this write the same record,
    /// and then stop.
    fn repair(&self, batch: &mut Batch<'_, '_>, id: &str) -> Result<()> {
        let Some((mut record, is_due)) = self.read_all(batch, id)? else { return Ok(()) };
        if is_due {
            return self.write(batch, id, record);
        }
        let job = self.job(id, record.round);
        if record.goes_on() && self.jobs.0.view()?.get(batch.rows(), &job)?.is_none() {
            record.stuck = Some(OUTCOME_EXPIRED.into());
            return self.write(batch, id, record);
        }
        Ok(())
    }

    /// Like `read`, and also returns whether the record must be written; see [`Record::joined`].
    fn read_all(&self, batch: &mut Batch<'_, '_>, id: &str) -> Result<Option<(Record, bool)>> {
        let view = self.records.0.in_batch(&self.space)?;
        let all = view.get(batch.rows(), id)?.into_iter().chain(view.conflicts(batch.rows(), id)?);
        Ok(Record::joined(all.map(from_value).collect::<Result<_, _>>()?))
    }

    /// Writes the record of a saga. Adds its job while work remains, and removes the job otherwise.
    fn write(&self, batch: &mut Batch<'_, '_>, id: &str, record: Record) -> Result<()> {
        let queue = self.jobs.0.in_batch(&self.space)?;
        batch.check(queue.object())?;
        let (round, goes_on) = (record.round, record.goes_on());
        if record.is_over() {
            batch.put_for(&self.records, id.to_owned(), record, SHOWN);
        } else {
            batch.put(&self.records, id.to_owned(), record);
        }
        if goes_on {
            queue.push_once(batch.rows(), &self.key(id, round), id, &Terms::default())?;
        } else {
            queue.ack(batch.rows(), &self.job(id, round))?;
        }
        Ok(())
    }

    fn job(&self, id: &str, round: u32) -> JobId {
        JobId::of_key(&self.key(id, round), 0)
    }

    fn key(&self, id: &str, round: u32) -> OnceKey {
        OnceKey::new(&format!("{}/{id}/{round}", self.path))
    }

    /// Does the steps of these sagas, once it has been told what they are.
    pub fn runner(&self) -> Runner<T> {
        Runner::new(Arc::new(self.clone()))
    }
}
