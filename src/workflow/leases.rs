//! Decides when the lease of a claim has expired.
//!
//! Device clocks differ by seconds, and sometimes by years. A device with a fast clock must not take over a running
//! job.
//!
//! So a claim holds a duration, not a deadline. A worker measures on its monotonic clock how long it has seen the claim
//! without a renewal. After the full duration, the claim's author is gone or unreachable. This assumes only that all
//! clocks run at about the same rate.
//!
//! After a restart, a device computes the age of its own claims from its wall clock, which also stamped them. The wall
//! clock can be changed, and it advances during sleep. So it is not used for claims that this process holds ([`Hold`]).
//!
//! A failed job holds its retry time, by the clock of the worker that failed. If that clock is ahead, the pause is
//! measured like a lease.

use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use litemap::LiteMap;
use rejoin_core::ReplicaId;
use rejoin_core::clock::Timestamp;
use rejoin_core::crdt::{Job, JobId};
use rejoin_core::row::Object;
use rejoin_net::host::Instant;

use super::shared;
use crate::Space;

/// Maximum pause of a failed job whose pause cannot be computed from its timestamps.
const PAUSE: Duration = Duration::from_secs(3600);

/// The claims and retry pauses that this device tracks in a space, shared by all its workers.
#[derive(Default)]
pub(super) struct Leases(Mutex<LiteMap<Named, Seen>>);

/// A job of a queue.
type Named = (Object, JobId);

struct Seen {
    /// Identifies the write of the claim. `None` if this process wrote the claim and has not checked it since.
    written: Option<(Timestamp, ReplicaId)>,
    first: Instant,
    /// When a scan last met it.
    last: Instant,
    /// The age of the claim when it was first seen, or zero if unknown.
    before: Duration,
}

/// The replica that checks a claim, and its clocks.
#[derive(Clone, Copy)]
pub(super) struct Look {
    pub(super) author: ReplicaId,
    pub(super) wall_ms: u64,
    pub(super) now: Instant,
}

/// A guard for a claim that this process holds. Its age is measured on the monotonic clock.
#[derive(Debug)]
pub(super) struct Hold {
    space: Space,
    job: Named,
}

impl Hold {
    pub(super) fn new(space: &Space, queue: &Object, job: JobId) -> Self {
        let hold = Self { space: space.clone(), job: (queue.clone(), job) };
        hold.renew();
        hold
    }

    /// Records that the claim was just renewed.
    pub(super) fn renew(&self) {
        shared(&self.space).leases.note(self.job.clone(), Instant::now());
    }
}

impl Drop for Hold {
    fn drop(&mut self) {
        shared(&self.space).leases.all().remove(&self.job);
    }
}

impl Leases {
    fn all(&self) -> MutexGuard<'_, LiteMap<Named, Seen>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Records that this process has just written a claim.
    fn note(&self, job: Named, now: Instant) {
        self.all().insert(job, Seen { written: None, first: now, last: now, before: Duration::ZERO });
    }

    /// Returns the remaining wait of a job that is delayed until `until`, in milliseconds since 1970.
    pub(super) fn put_off(&self, queue: &Object, job: &Job, until: u64, look: Look) -> Duration {
        let by_wall = Duration::from_millis(until.saturating_sub(look.wall_ms));
        if by_wall.is_zero() || job.tries == 0 {
            // A job that was pushed with a delay is due by the wall clock.
            return by_wall;
        }
        // A timestamp can be ahead of its author's wall clock, if the author has seen a faster clock.
        let pause =
            job.since.and_then(|(time, _)| until.checked_sub(time.millis())).filter(|pause| *pause > 0);
        by_wall.min(self.left(queue, job, pause.map_or(PAUSE, Duration::from_millis), look))
    }

    /// Returns the remaining time of a job's lease or retry pause.
    pub(super) fn left(&self, queue: &Object, job: &Job, lease: Duration, look: Look) -> Duration {
        let (mut all, key) = (self.all(), (queue.clone(), job.id));
        let own = job.since.filter(|(_, by)| *by == look.author);
        let is_held = job.claim().is_some() && own.is_some();
        if let Some(seen) = all.get_mut(&key).filter(|seen| seen.written.is_none() && is_held) {
            seen.written = own;
        }
        if all.get(&key).is_none_or(|seen| seen.written != job.since) {
            let age = own.map_or(0, |(time, _)| look.wall_ms.saturating_sub(time.millis()));
            let before = Duration::from_millis(age);
            let seen = Seen { written: job.since, first: look.now, last: look.now, before };
            all.insert(key.clone(), seen);
        }
        let Some(seen) = all.get_mut(&key) else { return lease };
        seen.last = look.now;
        lease.saturating_sub(look.now.duration_since(seen.first).saturating_add(seen.before))
    }

    /// Forgets the jobs that a scan has passed without finding a claim or a pause. Most of them are finished.
    ///
    /// `end` is the job at which the scan stopped, or `None` if it read the whole queue.
    pub(super) fn forget_passed(&self, queue: &Object, end: Option<JobId>, look: Look) {
        let is_passed = |(of, job): &Named| of == queue && end.is_none_or(|end| *job <= end);
        self.all().retain(|job, seen| seen.last >= look.now || !is_passed(job));
    }
}

#[cfg(test)]
mod tests {
    use rejoin_core::crdt::{Queue, Stage, Terms};

    use super::*;

    const LEASE: Duration = Duration::from_secs(30);

    fn look(author: u128, wall_ms: u64, now: Instant) -> Look {
        Look { author: ReplicaId::from_u128(author), wall_ms, now }
    }

    #[test]
    fn a_lease_runs_from_first_sight_and_ignores_the_wall_clock() {
        let mut queue = Queue::new(ReplicaId::from_u128(1));
        let id = queue.push("mail", &Terms::default()).expect("short");
        queue.claim(&id, LEASE).expect("short").expect("it is there");
        let (leases, object, start) = (Leases::default(), queue.view().object().clone(), Instant::now());
        let job = queue.jobs().remove(0);
        let left = |seconds, wall_ms| {
            let now = start + Duration::from_secs(seconds);
            leases.left(&object, &job, LEASE, look(2, wall_ms, now)).as_secs()
        };
        assert_eq!([left(0, 0), left(10, u64::MAX), left(29, 0), left(30, 0)], [30, 20, 1, 0]);

        // A renewal restarts the lease.
        queue.write(|view, rows| view.renew(rows, &id, job.claim().expect("claimed"))).expect("short");
        let job = queue.jobs().remove(0);
        let now = start + Duration::from_secs(40);
        assert_eq!(leases.left(&object, &job, LEASE, look(2, 0, now)), LEASE);
    }

    /// Regression: a worker whose clock was a day ahead blocked a failed job for a day.
    #[test]
    fn a_retry_pause_ignores_the_fast_clock_of_the_failed_worker() {
        let mut queue = Queue::new(ReplicaId::from_u128(1));
        let id = queue.push("mail", &Terms::default()).expect("short");
        queue.claim(&id, LEASE).expect("short");
        let day = Duration::from_secs(24 * 3600);
        queue.write(|view, rows| view.nack(rows, &id, None, day, "no")).expect("short");
        let (leases, object, start) = (Leases::default(), queue.view().object().clone(), Instant::now());
        let job = queue.jobs().remove(0);
        let Stage::Open(until) = job.stage else { panic!("it waits") };
        let left = |until, seconds, wall_ms| {
            leases
                .put_off(&object, &job, until, look(2, wall_ms, start + Duration::from_secs(seconds)))
                .as_secs()
        };
        let ahead = until - 10_000;
        assert_eq!([left(until, 0, ahead), left(until, 0, until)], [10, 0], "clocks that agree say when");
        let written = job.since.expect("written").0.millis();
        let soon = written + 10_000;
        assert_eq!([left(soon, 4, 0), left(soon, 10, 0)], [6, 0]);
    }

    /// Regression: setting the clock forward made a worker take over its own running job.
    #[test]
    fn a_claim_held_by_this_process_ignores_the_wall_clock() {
        let mut queue = Queue::new(ReplicaId::from_u128(1));
        let id = queue.push("mail", &Terms::default()).expect("short");
        queue.claim(&id, LEASE).expect("short");
        let (leases, object, start) = (Leases::default(), queue.view().object().clone(), Instant::now());
        let job = queue.jobs().remove(0);
        let left = |seconds| {
            let now = start + Duration::from_secs(seconds);
            leases.left(&object, &job, LEASE, look(1, u64::MAX, now)).as_secs()
        };
        leases.note((object.clone(), id), start);
        assert_eq!([left(10), left(29), left(30)], [20, 1, 0]);
    }

    /// Regression: a device tracked each claim of another worker for a day, and each new claim cost a pass over all of them.
    #[tokio::test(start_paused = true)]
    async fn the_claims_of_finished_jobs_are_forgotten() -> crate::Result<()> {
        let node = crate::Node::memory_builder().offline(true).open().await?;
        let office = node.create("office").await?;
        let (mails, prints) = (office.queue::<u32>("mails"), office.queue::<u32>("prints"));
        let take = async |queue: &crate::Queue<u32>| {
            tokio::time::sleep(Duration::from_millis(10)).await;
            // The dropped value leaves a claim that this process only observes.
            queue.take(LEASE).await.map(|job| job.map(|job| job.id))
        };
        prints.push(0).await?;
        assert!(take(&prints).await?.is_some() && take(&prints).await?.is_none());
        for number in 0..20 {
            mails.push(number).await?;
            let id = take(&mails).await?.expect("the new job");
            assert_eq!(take(&mails).await?, None);
            assert_eq!(shared(&office).leases.all().len(), 2, "one claim in each queue");
            mails.remove(&id).await?;
        }
        node.close().await
    }

    #[tokio::test(start_paused = true)]
    async fn a_scan_that_stops_before_a_claim_does_not_restart_its_lease() -> crate::Result<()> {
        let node = crate::Node::memory_builder().offline(true).open().await?;
        let mails = node.create("office").await?.queue::<u32>("mails");
        let take = async |lease| mails.take(lease).await.map(|job| job.map(|job| job.id));
        let (first, second) = (mails.push(1).await?, mails.push(2).await?);
        assert_eq!(
            [take(LEASE / 2).await?, take(LEASE).await?, take(LEASE).await?],
            [Some(first), Some(second), None]
        );
        tokio::time::sleep(LEASE * 2 / 3).await;
        assert_eq!(take(LEASE * 2).await?, Some(first));
        tokio::time::sleep(LEASE * 2 / 3).await;
        assert_eq!(take(LEASE).await?, Some(second));
        node.close().await
    }

    #[test]
    fn a_device_knows_how_old_its_own_claims_are_after_a_restart() {
        let mut queue = Queue::new(ReplicaId::from_u128(1));
        let id = queue.push("mail", &Terms::default()).expect("short");
        queue.claim(&id, LEASE).expect("short");
        let (job, now) = (queue.jobs().remove(0), Instant::now());
        let left = |age| Leases::default().left(queue.view().object(), &job, LEASE, look(1, age, now));
        assert_eq!([left(0), left(20_000), left(u64::MAX)].map(|left| left.as_secs()), [30, 10, 0]);
    }
}
