//! A job that this device has claimed.

use std::fmt::Display;

use rejoin_core::crdt::{Claim, JobId};
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::leases::Hold;
use super::retry::RetryPolicy;
use super::shared;
use crate::handles::typed;
use crate::{Batch, Commit, Queue, Result};

/// A job that this device has claimed.
///
/// Report its outcome with `done` or `failed`. If the process dies or drops this value, the job runs again after its
/// lease expires.
#[must_use = "report its outcome with `done` or `failed`"]
#[derive(Debug)]
pub struct Claimed<T> {
    /// The id of the job.
    pub id: JobId,
    /// The payload of the job.
    pub value: T,
    /// The number of attempts, including this one.
    pub tries: u32,
    pub(super) queue: Queue<T>,
    pub(super) claim: Claim,
    pub(super) policy: RetryPolicy,
    /// Tracks the claim while this process works on the job. `None` for a claim from `Queue::held`.
    pub(super) hold: Option<Hold>,
}

impl<T: Serialize + DeserializeOwned + 'static> Claimed<T> {
    /// Marks the job as done and removes it on all devices. Returns `false` if the job was already removed.
    ///
    /// To write more in the same transaction, use [`Batch::done`](crate::Batch::done).
    pub fn done(self) -> Commit<bool> {
        self.queue.remove(&self.id)
    }

    /// Reports a failed attempt. Some device retries the job after a pause that grows with each attempt.
    ///
    /// After the last attempt that the [worker](super::Worker::tries) allows, the job becomes a dead letter. Returns
    /// `false` if another worker has taken the job over.
    pub fn failed(self, why: impl Display) -> Commit<bool> {
        self.fail(&why.to_string())
    }

    pub(super) fn fail(&self, why: &str) -> Commit<bool> {
        let Self { id, tries, claim, policy, .. } = self;
        self.queue.0.write(|view, tx| {
            if *tries >= policy.tries {
                return view.bury(tx, id, Some(claim), why);
            }
            view.nack(tx, id, Some(claim), policy.backoff.pause(*tries, draw(id, *tries)), why)
        })
    }

    /// Makes the job a dead letter now, with no retry. Returns `false` if another worker has taken it over.
    pub fn give_up(self, why: impl Display) -> Commit<bool> {
        self.queue.0.write(|view, tx| view.bury(tx, &self.id, Some(&self.claim), &why.to_string()))
    }

    /// Restarts the lease, so that no other worker takes the job over. Returns `false` if one already has.
    ///
    /// [`Worker::run`](super::Worker::run) renews leases automatically.
    pub fn renew(&self) -> Commit<bool> {
        let renewed = self.queue.0.write(|view, tx| view.renew(tx, &self.id, &self.claim));
        if renewed.value() == Some(&true) {
            self.hold.iter().for_each(Hold::renew);
        }
        renewed
    }

    /// Returns a key for [`Batch::once`](crate::Batch::once) that is the same on every device that runs this job.
    ///
    /// Writes under this key take effect once, even if two disconnected devices both run the job:
    ///
    /// ```
    /// # #[tokio::main(flavor = "current_thread")] async fn main() -> rejoin::Result<()> {
    /// # let space = rejoin::Node::memory().await?.create("office").await?;
    /// # let (mails, sent) = (space.queue::<String>("mails"), space.counter("sent"));
    /// # mails.push("Dear Bo, ...".into()).await?;
    /// # let mut worker = mails.worker()?;
    /// # let job = worker.next().await?.expect("a mail");
    /// space.batch(|batch| {
    ///     if batch.once(&job.key())? {
    ///         batch.add(&sent, 1);
    ///     }
    ///     batch.done(&job);                       // atomic, even in a power cut
    ///     Ok(())
    /// }).await?;
    /// # assert_eq!((sent.get()?, mails.len()?), (1, 0));
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// You can also pass it to an external service as an *idempotency key*. No other job has it, in any queue or space.
    pub fn key(&self) -> String {
        if !self.id.is_keyed() {
            return format!("job/{}", self.id);
        }
        let queue = self.queue.0.view().map(|view| view.object().prefix()).unwrap_or_default();
        format!("job/{}", blake3::hash(&[&self.queue.0.space.id().0, queue, self.id.as_bytes()].concat()))
    }
}

impl<T: Serialize + DeserializeOwned + 'static> Queue<T> {
    /// Returns a job that this device claimed earlier, possibly in another process, so that you can report its outcome.
    ///
    /// Returns `None` if the job is unclaimed or another device has claimed it.
    ///
    /// [`Claimed::failed`] then uses the [attempts](super::Worker::tries) and pauses of the worker that last looked for a
    /// job of this queue in this process. Without such a worker, it uses the defaults.
    pub fn held(&self, id: &JobId) -> Result<Option<Claimed<T>>> {
        let (own, job) = (self.0.space.author()?, self.0.read(|view, rows| view.get(rows, id))?);
        let Some(job) = job.filter(|job| own.is_some() && job.since.map(|(_, by)| by) == own) else {
            return Ok(None);
        };
        let Some(claim) = job.claim().copied() else { return Ok(None) };
        let value = typed(job.value)?;
        let policy = shared(&self.0.space).policies.of(self.0.view()?.object());
        let (queue, hold) = (self.clone(), None);
        Ok(Some(Claimed { id: job.id, value, tries: job.tries, queue, claim, policy, hold }))
    }
}

impl Batch<'_, '_> {
    /// Marks a job as done, atomically with the writes that store its result; see [`Claimed::key`].
    pub fn done<T: Serialize + DeserializeOwned + 'static>(&mut self, job: &Claimed<T>) {
        self.act(job.queue.0.in_batch(self.space), |view, tx| view.ack(tx, &job.id).map(drop));
    }
}

/// Derives the jitter that spreads the retries of jobs that failed at the same time.
fn draw(id: &JobId, tries: u32) -> u64 {
    let hash = blake3::hash(&[&id.as_bytes()[..], &tries.to_be_bytes()].concat());
    hash.as_bytes().iter().take(8).fold(0, |sum, byte| sum << 8 | u64::from(*byte))
}
