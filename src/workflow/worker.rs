//! Workers of a queue, and the assignment of jobs to them.
//!
//! Many devices can run a job, but only one should. There is no server that could hold a lock.
//!
//! Each worker announces itself through presence ([`super::worker_presence`]). All devices assign a job to one present worker with
//! the same hash ([`worker_for`]), and a worker claims only its own jobs. When a worker leaves, its open jobs move to
//! the others. Its claimed jobs move after their leases expire ([`super::leases`]).
//!
//! Two workers that know of each other never take the same job. During a partition, and briefly around it, they may not
//! know of each other. So a worker pauses for two seconds when it starts and when another worker joins or leaves. In
//! that time, it receives the changes of the others.

use std::collections::BTreeSet;
use std::fmt::Display;
use std::future::{Future, ready};
use std::ops::ControlFlow;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::time::Duration;

use futures::StreamExt;
use futures::future::{Either, select};
use futures::stream::FuturesUnordered;
use rejoin_core::crdt::{Job, QueueView, Stage, worker_for};
use rejoin_core::engine::{Transaction, WriteError};
use rejoin_core::id::DeviceKey;
use rejoin_core::resilience::Backoff;
use rejoin_core::row::WriteRows;
use rejoin_net::host::{Instant, sleep, timeout};
use rejoin_net::replica::{News, Storage};
use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::sync::broadcast;
use tokio::sync::broadcast::error::{RecvError, TryRecvError};

use super::claimed::Claimed;
use super::leases::{Hold, Look};
use super::retry::RetryPolicy;
use super::worker_presence::{Seat, other_workers};
use super::{shared, until_closed};
use crate::handles::typed;
use crate::{Queue, Result};

/// The pause after a start or a change of workers. Presence and changes need about a second to arrive.
const REST: Duration = Duration::from_secs(2);
/// Minimum time between two pauses, in multiples of `REST`. It keeps a worker busy when others join and leave
/// constantly.
const BETWEEN_RESTS: u32 = 5;
/// Default lease of a claim.
const LEASE: Duration = Duration::from_secs(30);
/// Maximum number of leftover rows of removed jobs that one sweep deletes.
const SWEPT: usize = 1024;

type Claiming<T> = Pin<Box<dyn Future<Output = Result<Found<T>>> + Send>>;

/// Takes jobs from a queue. This device is a worker of the queue until the value is dropped.
pub struct Worker<T> {
    queue: Queue<T>,
    _seat: Seat,
    own: DeviceKey,
    news: broadcast::Receiver<News>,
    lease: Duration,
    policy: RetryPolicy,
    /// The workers that were present at the last check.
    workers: BTreeSet<DeviceKey>,
    rests_until: Option<Instant>,
    is_swept: bool,
    /// A claim that is being saved. It is kept here so that cancelling `next` does not lose it.
    claiming: Option<Claiming<T>>,
}

impl<T> std::fmt::Debug for Worker<T> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Worker")
            .field("lease", &self.lease)
            .field("others", &(self.workers.len().max(1) - 1))
            .finish()
    }
}

/// The result of a scan of the queue.
struct Found<T> {
    jobs: Vec<Claimed<T>>,
    /// When to scan again if nothing changes.
    again: Option<Duration>,
}

/// Which jobs to claim, and for how long.
struct Wanted<'a> {
    most: usize,
    lease: Duration,
    policy: RetryPolicy,
    workers: Option<(&'a DeviceKey, &'a BTreeSet<DeviceKey>)>,
}

impl<T: Serialize + DeserializeOwned + Send + 'static> Queue<T> {
    /// Makes this device a worker of the queue. The other workers then leave a share of the jobs to it.
    ///
    /// The first jobs arrive after two seconds, so that the other workers can learn of this one.
    ///
    /// # Errors
    /// Fails if the device's [presence](crate::Presence) is full. It lists the device's queues, and has room for about
    /// a hundred.
    pub fn worker(&self) -> Result<Worker<T>> {
        let (space, object) = (&self.0.space, self.0.view()?.object());
        // Subscribe before reading, so that no change is missed.
        let news = space.replica().news();
        Ok(Worker {
            _seat: Seat::take(space, object)?,
            own: space.replica().device()?,
            news,
            lease: LEASE,
            policy: RetryPolicy::default(),
            workers: BTreeSet::new(),
            rests_until: None,
            is_swept: false,
            claiming: None,
            queue: self.clone(),
        })
    }

    /// Claims the next job for `lease`, at once and regardless of other workers. This is meant for scripts and manual
    /// work.
    ///
    /// Two devices that call this at the same time may get the same job. A [worker](Queue::worker) avoids that.
    pub async fn take(&self, lease: Duration) -> Result<Option<Claimed<T>>> {
        loop {
            let wanted = Wanted { most: 1, lease, policy: RetryPolicy::default(), workers: None };
            let Found { mut jobs, again } = self.claim(&wanted).await?;
            if !jobs.is_empty() || again != Some(Duration::ZERO) {
                return Ok(jobs.pop());
            }
        }
    }

    /// Claims at once. The future waits for the disk, unless there was no job.
    fn claim(&self, wanted: &Wanted<'_>) -> Claiming<T> {
        let commit = self.0.write(|view, tx| {
            let (jobs, mut again) = self.open_jobs(view, tx, wanted)?;
            let mut claimed = Vec::new();
            let is_some = !jobs.is_empty();
            for job in jobs {
                claimed.extend(self.claim_one(view, tx, job, wanted)?);
            }
            if is_some && claimed.is_empty() {
                again = Some(Duration::ZERO);
            }
            Ok(Found { jobs: claimed, again })
        });
        if commit.is_change() { commit.into_future() } else { Box::pin(ready(commit.detach())) }
    }

    /// Returns the available jobs, and the time until more may become available.
    fn open_jobs(
        &self,
        view: &QueueView,
        tx: &Transaction<'_, Storage>,
        wanted: &Wanted<'_>,
    ) -> Result<(Vec<Job>, Option<Duration>), WriteError> {
        let look = Look { author: tx.author(), wall_ms: tx.wall_ms(), now: Instant::now() };
        let leases = &shared(&self.0.space).leases;
        let (mut jobs, mut again): (Vec<Job>, Option<Duration>) = (Vec::new(), None);
        view.visit(tx, |job| {
            let waits = match &job.stage {
                Stage::Dead => return ControlFlow::Continue(()),
                Stage::Open(until) => leases.put_off(view.object(), &job, *until, look),
                Stage::Claimed(claim) => {
                    leases.left(view.object(), &job, Duration::from_millis(claim.lease_ms), look)
                }
            };
            let is_own = |(own, workers): (&DeviceKey, &BTreeSet<DeviceKey>)| {
                worker_for(&job.id, workers) == Some(own)
            };
            if !waits.is_zero() {
                again = Some(again.map_or(waits, |again| again.min(waits)));
            } else if wanted.workers.is_none_or(is_own) {
                jobs.push(job);
            }
            if jobs.len() < wanted.most { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
        })?;
        leases.forget_passed(view.object(), jobs.get(wanted.most - 1).map(|job| job.id), look);
        Ok((jobs, again))
    }

    /// Claims a job. Makes it a dead letter instead if it has no attempts left or is not a `T`.
    fn claim_one(
        &self,
        view: &QueueView,
        tx: &mut Transaction<'_, Storage>,
        job: Job,
        wanted: &Wanted<'_>,
    ) -> Result<Option<Claimed<T>>, WriteError> {
        let Wanted { lease, policy, .. } = *wanted;
        if job.tries >= policy.tries {
            let why = format!("begun {} times, and no worker reported an outcome", job.tries);
            view.bury(tx, &job.id, None, &job.trouble.unwrap_or(why))?;
            return Ok(None);
        }
        let value = match typed(job.value) {
            Ok(value) => value,
            Err(error) => {
                view.bury(tx, &job.id, None, &error.to_string())?;
                return Ok(None);
            }
        };
        let Some(claim) = view.claim(tx, &job.id, lease)? else { return Ok(None) };
        let (id, tries, queue) = (job.id, job.tries + 1, self.clone());
        let hold = Some(Hold::new(&self.0.space, view.object(), id));
        Ok(Some(Claimed { id, value, tries, queue, claim, policy, hold }))
    }
}

impl<T: Serialize + DeserializeOwned + Send + 'static> Worker<T> {
    /// Sets the lease: how long other workers wait after a claim or a renewal before they take over. The default is 30
    /// seconds.
    ///
    /// A longer job must be [renewed](Claimed::renew), which costs a write every third of the lease. A shorter lease
    /// recovers sooner from a crash.
    #[must_use]
    pub const fn lease(mut self, lease: Duration) -> Self {
        self.lease = lease;
        self
    }

    /// Sets the number of attempts before a job becomes a dead letter. The default is 20.
    #[must_use]
    pub const fn tries(mut self, tries: u32) -> Self {
        self.policy.tries = tries;
        self
    }

    /// Sets the pause before a retry. It starts at `first`, at most doubles with each attempt, and never exceeds
    /// `longest`.
    ///
    /// The defaults are one second and one hour.
    #[must_use]
    pub const fn pauses(mut self, first: Duration, longest: Duration) -> Self {
        self.policy.backoff = Backoff::new(first, longest);
        self
    }

    /// Waits for the next job of this device, and claims it. Returns `None` if the node closes during the wait.
    /// A later call fails with an error for which [`is_node_closed`](crate::Error::is_node_closed) is true.
    ///
    /// The claim is on disk before this returns, so a job that crashes the process is not retried forever. Cancelling
    /// the call loses no job.
    pub async fn next(&mut self) -> Result<Option<Claimed<T>>> {
        loop {
            if self.claiming.is_none() {
                self.claiming = self.look()?;
            }
            let again = match &mut self.claiming {
                None => self.rests_until.map(|until| until.saturating_duration_since(Instant::now())),
                Some(claiming) => {
                    let found = claiming.await;
                    self.claiming = None;
                    let Found { mut jobs, again } = found?;
                    if let Some(job) = jobs.pop() {
                        return Ok(Some(job));
                    }
                    again
                }
            };
            if !self.changed(again).await {
                return Ok(None);
            }
        }
    }

    /// Starts to claim a job, unless this worker is pausing.
    fn look(&mut self) -> Result<Option<Claiming<T>>> {
        let (at, now, workers) = (&self.queue.0, Instant::now(), self.present()?);
        if workers != self.workers {
            self.workers = workers;
            // A node without a network has no other workers to wait for.
            let is_rested = self.rests_until.is_none_or(|until| now > until + REST * BETWEEN_RESTS);
            if is_rested && at.space.0.network.is_some() {
                self.rests_until = Some(now + REST);
                self.is_swept = false;
            }
        }
        if self.rests_until.is_some_and(|until| now < until) {
            return Ok(None);
        }
        if !self.is_swept {
            // Leftover rows appear when disconnected workers sync again.
            at.write(|view, tx| view.sweep(tx, SWEPT)).detach()?;
            self.is_swept = true;
        }
        shared(&at.space).policies.set(at.view()?.object(), self.policy);
        let wanted = Wanted {
            most: 1,
            lease: self.lease,
            policy: self.policy,
            workers: Some((&self.own, &self.workers)),
        };
        Ok(Some(self.queue.claim(&wanted)))
    }

    /// Returns the present workers of this queue, including this device.
    fn present(&self) -> Result<BTreeSet<DeviceKey>> {
        let at = &self.queue.0;
        let others = other_workers(&at.space, at.view()?.object())?;
        Ok(others.into_iter().chain([self.own]).collect())
    }

    /// Waits until there may be something to do; `false` once the node is closed.
    async fn changed(&mut self, again: Option<Duration>) -> bool {
        let until = again.map(|again| Instant::now() + again);
        loop {
            let news = match until.map(|until| until.saturating_duration_since(Instant::now())) {
                Some(left) => timeout(left, self.news.recv()).await,
                None => Ok(self.news.recv().await),
            };
            match news {
                // The timeout has expired.
                Err(_) => break,
                Ok(Ok(News::Closed) | Err(RecvError::Closed)) => return false,
                Ok(Ok(news)) if !self.concerns(&news) => {}
                Ok(_) => break,
            }
        }
        // Drain the queued notifications: the next scan sees their changes.
        loop {
            match self.news.try_recv() {
                Ok(News::Closed) | Err(TryRecvError::Closed) => return false,
                Ok(_) | Err(TryRecvError::Lagged(_)) => {}
                Err(TryRecvError::Empty) => return true,
            }
        }
    }

    fn concerns(&self, news: &News) -> bool {
        let prefix = self.queue.0.view().map(|view| view.object().prefix()).unwrap_or_default();
        match news {
            News::Changed { rows, more } => {
                *more || rows.iter().any(|row| row.as_bytes().starts_with(prefix))
            }
            // Presence changes many times per second when users move cursors, so compare the workers.
            News::Presence => self.present().map_or(true, |workers| workers != self.workers),
            _ => false,
        }
    }

    /// Runs jobs, up to `most` at a time, until the node is closed or its disk fails.
    ///
    /// A job is done if `work` returns `Ok`, and is retried if it returns `Err`. Leases are renewed while `work` runs.
    ///
    /// ```
    /// # async fn send(mail: &str, key: &str) -> std::io::Result<()> { Ok(()) }
    /// # async fn serve(space: rejoin::Space) -> rejoin::Result<()> {
    /// let worker = space.queue::<String>("mails").worker()?;
    /// worker.run(8, |job| async move { send(&job.value, &job.key()).await }).await
    /// # }
    /// ```
    pub async fn run<W, E>(self, most: usize, work: impl Fn(Arc<Claimed<T>>) -> W) -> Result<()>
    where
        W: Future<Output = Result<(), E>>,
        E: Display,
    {
        until_closed(self.do_all(most, work).await)
    }

    async fn do_all<W, E>(mut self, most: usize, work: impl Fn(Arc<Claimed<T>>) -> W) -> Result<()>
    where
        W: Future<Output = Result<(), E>>,
        E: Display,
    {
        let mut running = FuturesUnordered::new();
        loop {
            let is_full = running.len() >= most.max(1);
            let next = async { if is_full { std::future::pending().await } else { self.next().await } };
            tokio::select! {
                Some(ended) = running.next() => ended?,
                job = next => match job? {
                    Some(job) => {
                        let job = Arc::new(job);
                        running.push(attend(job.clone(), work(job), self.lease));
                    }
                    None => return Ok(()),
                },
            }
        }
    }
}

/// Runs a job, renews its lease while it runs, and records the outcome.
async fn attend<T, E>(
    job: Arc<Claimed<T>>,
    work: impl Future<Output = Result<(), E>>,
    lease: Duration,
) -> Result<()>
where
    T: Serialize + DeserializeOwned + 'static,
    E: Display,
{
    let mut work = pin!(work);
    let outcome = loop {
        match select(work.as_mut(), pin!(sleep(lease / 3))).await {
            Either::Left((outcome, _)) => break outcome,
            // If another worker has taken over, both continue. The first to finish removes the job.
            Either::Right(_) => job.renew().detach().map(drop)?,
        }
    };
    match outcome {
        Ok(()) => job.queue.remove(&job.id).await.map(drop),
        Err(why) => job.fail(&why.to_string()).await.map(drop),
    }
}
