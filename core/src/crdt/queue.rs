//! The work queue.
//!
//! Problem: some work must be done eventually, such as mail written offline or calls to a service that is down. Many devices could do it
//! and one should. Any device may crash midway, and no server assigns the work.
//!
//! Idea: a job is a row that is written once and removed on completion. So completing a job ends it on every replica, regardless of
//! concurrent changes. A second row holds the job's *state*: a claim and its lease, a retry time, or a dead-letter mark.
//!
//! | row | element | payload |
//! |---|---|---|
//! | job | priority (1 byte, the most urgent first), milliseconds since 1970 (8, big endian), name (24) | the value |
//! | state | the same, and 0 | stage, tries, last error (codec) |
//!
//! Rows sort in processing order. The name is a fresh dot of the author, or is derived from a [key](OnceKey). With a key the time is 0, so
//! concurrent pushes create one job. A job may have a time to live, which its state shares.
//!
//! Concurrent cases:
//! * *Completion and anything else*: completion wins. A concurrent state row is left over and ignored, until [`QueueView::sweep`] removes
//!   it.
//! * *Claim and claim*: both workers do the job, and the newer claim is shown. This happens in a partition, so effects that must apply once
//!   need a key ([`super::OnceView`]).
//! * *Claim, and retry or dead letter*: the claim wins, because a worker is active.
//! * *Retry and dead letter*: the retry wins.
//!
//! **This view does not decide whether a claim has lapsed**, because replicas share no clock. A claim states its lease, and the worker
//! renews it in time. A worker that sees a claim unchanged for a whole lease may claim the job.

use alloc::string::String;
use alloc::vec::Vec;
use core::fmt;
use core::ops::ControlFlow;
use core::str::FromStr;
use core::time::Duration;

use serde::{Deserialize, Serialize};

use super::view as rows_of;
use super::{OnceKey, Standalone, view::view};
use crate::clock::Timestamp;
use crate::codec;
use crate::error::CodecError;
use crate::id::{DeviceKey, Dot, ReplicaId, domain, hash, parse_hex, write_hex};
use crate::row::{DataError, Entry, Kind, Payload, ReadRows, RowKey, WriteRows, expiry};
use crate::value::Value;

view!(
    /// A work queue: each job is done at least once. See the [module page](crate::crdt).
    QueueView,
    QUEUE
);

/// A standalone [`QueueView`].
pub type Queue = Standalone<QueueView>;

/// Bytes of a job id.
const NAME: usize = 33;
/// The byte that a state row appends to the element of its job.
const STATE: u8 = 0;
/// Maximum number of characters kept of an error message.
const TROUBLE: usize = 256;

/// The permanent id of a job. Ids sort in processing order.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct JobId([u8; NAME]);

impl JobId {
    fn new(priority: i8, millis: u64, name: [u8; 24]) -> Self {
        let mut id = [0; NAME];
        // The most urgent is 0.
        id[0] = (!priority).cast_unsigned() ^ 0x80;
        id[1..9].copy_from_slice(&millis.to_be_bytes());
        id[9..].copy_from_slice(&name);
        Self(id)
    }

    /// The job that is pushed under a key with a priority.
    pub fn of_key(key: &OnceKey, priority: i8) -> Self {
        Self::new(priority, 0, key.cut())
    }

    /// Whether the id comes from a key. Other queues and other spaces may then have a job with the same id.
    pub fn is_keyed(&self) -> bool {
        self.0[1..9] == [0; 8]
    }

    /// The priority of the job. Higher priorities go first, and the default is 0.
    pub const fn priority(&self) -> i8 {
        !(self.0[0] ^ 0x80).cast_signed()
    }

    /// 33 bytes that compare as ids do.
    pub const fn as_bytes(&self) -> &[u8; NAME] {
        &self.0
    }

    /// Reads [`JobId::as_bytes`] back.
    pub fn from_bytes(bytes: &[u8]) -> Option<Self> {
        bytes.try_into().ok().map(Self)
    }

    /// The job that a row belongs to, and whether the row is its state.
    pub fn of(row: &RowKey) -> Option<(Self, bool)> {
        let (name, rest) = row.element().split_at_checked(NAME)?;
        Some((Self::from_bytes(name)?, rest == [STATE])).filter(|(_, is_state)| *is_state || rest.is_empty())
    }
}

/// 66 hexadecimal digits.
impl fmt::Display for JobId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write_hex(f, &self.0)
    }
}

impl fmt::Debug for JobId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "JobId({self})")
    }
}

impl FromStr for JobId {
    type Err = CodecError;

    fn from_str(text: &str) -> Result<Self, CodecError> {
        parse_hex(text).map(Self).ok_or(CodecError::Malformed)
    }
}

/// The options of a job. The default is priority 0, no delay and no expiry.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Terms {
    /// Jobs with a higher priority go first.
    pub priority: i8,
    /// The time until the job may start, measured by the clocks of the writer and the worker.
    pub delay: Duration,
    /// The time after which the job expires and is removed.
    pub time_to_live: Option<Duration>,
}

/// The stage of a job.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Stage {
    /// The job was given up. It stays as a dead letter until it is revived or removed.
    Dead,
    /// Any worker may claim the job from this time on, in milliseconds since 1970. 0 means immediately.
    Open(u64),
    /// A worker has claimed the job.
    Claimed(Claim),
}

/// A worker's lease on a job.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Claim {
    /// The id of the claim.
    pub name: Dot,
    /// The duration of the lease after its last renewal, in milliseconds.
    pub lease_ms: u64,
}

/// A job with its current state.
#[derive(Clone, Debug, PartialEq)]
pub struct Job {
    /// The id of the job.
    pub id: JobId,
    /// The description of the work.
    pub value: Value,
    /// The replica that pushed the job.
    pub author: ReplicaId,
    /// When it was pushed, by the author's clock.
    pub time: Timestamp,
    /// When the job expires, if ever, in milliseconds since 1970.
    pub expires: Option<u64>,
    /// The current stage.
    pub stage: Stage,
    /// How often it was claimed.
    pub tries: u32,
    /// The last error message.
    pub trouble: Option<String>,
    /// The time and author of the last write of the stage. Renewing a claim updates it.
    pub since: Option<(Timestamp, ReplicaId)>,
}

/// The payload of a state row.
#[derive(Clone, Debug, Serialize, Deserialize)]
struct State {
    stage: Stage,
    tries: u32,
    trouble: Option<String>,
}

impl State {
    /// The precedence among concurrent states: a claim, then a retry, then a dead letter.
    const fn weight(&self) -> u8 {
        match self.stage {
            Stage::Dead => 0,
            Stage::Open(_) => 1,
            Stage::Claimed(_) => 2,
        }
    }
}

impl Job {
    /// Decodes a job row. `None` if its value does not decode.
    fn read(id: JobId, entries: &[Entry]) -> Option<Self> {
        let newest = rows_of::newest(entries)?;
        Some(Self {
            id,
            value: Value::decode(newest.payload.value()).ok()?,
            author: newest.dot.replica,
            time: newest.timestamp(),
            expires: expiry(Kind::QUEUE, &newest.payload),
            stage: Stage::Open(0),
            tries: 0,
            trouble: None,
            since: None,
        })
    }

    /// Applies the entries of the job's state row.
    fn with_state(mut self, entries: &[Entry]) -> Self {
        let readable = entries.iter().filter_map(|entry| {
            let state: State = codec::decode(entry.payload.value()).ok()?;
            Some((state, entry))
        });
        let states: Vec<(State, &Entry)> = readable.collect();
        let tries = states.iter().map(|(state, _)| state.tries).max();
        if let Some((state, entry)) =
            states.into_iter().max_by_key(|(state, entry)| (state.weight(), entry.rank()))
        {
            self.stage = state.stage;
            self.trouble = state.trouble.as_deref().map(short);
            self.since = Some((entry.timestamp(), entry.dot.replica));
        }
        self.tries = tries.unwrap_or(0);
        self
    }

    /// The current claim, if any.
    pub const fn claim(&self) -> Option<&Claim> {
        match &self.stage {
            Stage::Claimed(claim) => Some(claim),
            _ => None,
        }
    }
}

/// An item found by a scan of a queue.
enum Met {
    Job(Job),
    /// The leftover state of a removed job.
    Stray(RowKey),
}

impl QueueView {
    fn job_row(&self, id: &JobId) -> Result<RowKey, DataError> {
        Ok(self.0.row(&id.0)?)
    }

    fn state_row(&self, id: &JobId) -> Result<RowKey, DataError> {
        Ok(self.0.row(&[&id.0[..], &[STATE]].concat())?)
    }

    /// Adds a job.
    pub fn push<W: WriteRows>(
        &self,
        rows: &mut W,
        value: impl Into<Value>,
        terms: &Terms,
    ) -> Result<JobId, W::Error> {
        let id = JobId::new(terms.priority, rows.time().millis(), rows.fresh().to_bytes());
        self.put(rows, &id, &value.into(), terms)?;
        Ok(id)
    }

    /// Adds a job at most once for a key and priority, across all replicas. A push that has not seen the job's completion restores it, so
    /// also record the key with [`super::OnceView::begin`].
    pub fn push_once<W: WriteRows>(
        &self,
        rows: &mut W,
        key: &OnceKey,
        value: impl Into<Value>,
        terms: &Terms,
    ) -> Result<JobId, W::Error> {
        let id = JobId::of_key(key, terms.priority);
        if rows.entries(&self.job_row(&id)?)?.is_empty() {
            // Remove the leftover state of an earlier job with this key.
            rows.remove(self.state_row(&id)?)?;
            self.put(rows, &id, &value.into(), terms)?;
        }
        Ok(id)
    }

    /// Writes an exported job with its stage, tries and last error, unless it is there. Returns whether it wrote.
    pub fn import<W: WriteRows>(
        &self,
        rows: &mut W,
        id: &JobId,
        value: &Value,
        (stage, tries, trouble): (Stage, u32, Option<&str>),
    ) -> Result<bool, W::Error> {
        if self.get(rows, id)?.is_some() {
            return Ok(false);
        }
        self.put(rows, id, value, &Terms::default())?;
        match (&stage, tries) {
            (Stage::Open(0), 0) => rows.remove(self.state_row(id)?)?,
            _ => self.put_state(rows, id, None, &State { stage, tries, trouble: trouble.map(short) })?,
        }
        Ok(true)
    }

    fn put<W: WriteRows>(
        &self,
        rows: &mut W,
        id: &JobId,
        value: &Value,
        terms: &Terms,
    ) -> Result<(), W::Error> {
        let mut payload = rows_of::payload_of(value)?;
        if let Some(time_to_live) = terms.time_to_live {
            payload = rows_of::payload_for(rows, &payload, time_to_live)?;
        }
        let expires = expiry(Kind::QUEUE, &payload);
        rows.put(self.job_row(id)?, payload)?;
        if terms.delay.is_zero() {
            return Ok(());
        }
        let stage = Stage::Open(later(rows.wall_ms(), terms.delay));
        self.put_state(rows, id, expires, &State { stage, tries: 0, trouble: None })
    }

    fn put_state<W: WriteRows>(
        &self,
        rows: &mut W,
        id: &JobId,
        expires: Option<u64>,
        state: &State,
    ) -> Result<(), W::Error> {
        let payload = Payload::new(codec::encode(state)).expect("the error message is truncated");
        let payload = expires.and_then(|millis| payload.until(millis)).unwrap_or(payload);
        rows.put(self.state_row(id)?, payload)
    }

    /// A job, if it is there.
    pub fn get<R: ReadRows>(&self, rows: &R, id: &JobId) -> Result<Option<Job>, R::Error> {
        let Some(job) = Job::read(*id, &rows.entries(&self.job_row(id)?)?) else { return Ok(None) };
        Ok(Some(job.with_state(&rows.entries(&self.state_row(id)?)?)))
    }

    /// Visits the jobs in processing order, until the visitor breaks.
    pub fn visit<R: ReadRows>(
        &self,
        rows: &R,
        mut visitor: impl FnMut(Job) -> ControlFlow<()>,
    ) -> Result<(), R::Error> {
        self.walk(rows, |met| match met {
            Met::Job(job) => visitor(job),
            Met::Stray(_) => ControlFlow::Continue(()),
        })
    }

    fn walk<R: ReadRows>(
        &self,
        rows: &R,
        mut visit: impl FnMut(Met) -> ControlFlow<()>,
    ) -> Result<(), R::Error> {
        // Hold each job until the next row, which may be its state. The state of an undecodable job is not a leftover.
        let mut last: Option<(JobId, Option<Job>)> = None;
        let mut flow = ControlFlow::Continue(());
        rows.scan(&self.0, &[], &mut |key, entries| {
            flow = match (JobId::of(key), last.take()) {
                (Some((id, true)), Some((of, job))) if of == id => {
                    job.map_or(ControlFlow::Continue(()), |job| visit(Met::Job(job.with_state(entries))))
                }
                (Some((id, is_state)), before) => {
                    let flow = before.and_then(|(_, job)| job).map(|job| visit(Met::Job(job)));
                    let flow = flow.unwrap_or(ControlFlow::Continue(()));
                    if is_state && flow.is_continue() {
                        visit(Met::Stray(key.clone()))
                    } else {
                        last = Some((id, Job::read(id, entries)));
                        flow
                    }
                }
                // A row from a future version.
                (None, before) => {
                    last = before;
                    ControlFlow::Continue(())
                }
            };
            flow
        })?;
        if flow.is_continue()
            && let Some((_, Some(job))) = last
        {
            // This is the last job, so the visitor's result does not matter.
            let _ = visit(Met::Job(job));
        }
        Ok(())
    }

    /// The number of jobs in any stage. Reads all of them.
    pub fn len<R: ReadRows>(&self, rows: &R) -> Result<usize, R::Error> {
        let mut count = 0;
        self.visit(rows, |_| {
            count += 1;
            ControlFlow::Continue(())
        })?;
        Ok(count)
    }

    /// Whether the queue is empty.
    pub fn is_empty<R: ReadRows>(&self, rows: &R) -> Result<bool, R::Error> {
        let mut is_empty = true;
        self.visit(rows, |_| {
            is_empty = false;
            ControlFlow::Break(())
        })?;
        Ok(is_empty)
    }

    /// Claims a job for `lease`, replacing any existing claim. The caller must check that it may. `None` if the job is gone.
    pub fn claim<W: WriteRows>(
        &self,
        rows: &mut W,
        id: &JobId,
        lease: Duration,
    ) -> Result<Option<Claim>, W::Error> {
        let Some(job) = self.get(rows, id)? else { return Ok(None) };
        let claim = Claim { name: rows.fresh(), lease_ms: millis(lease) };
        let state =
            State { stage: Stage::Claimed(claim), tries: job.tries.saturating_add(1), trouble: job.trouble };
        self.put_state(rows, id, job.expires, &state)?;
        Ok(Some(claim))
    }

    /// Renews a claim for another lease. Returns `false` if another worker has the job, or the job is gone.
    pub fn renew<W: WriteRows>(&self, rows: &mut W, id: &JobId, claim: &Claim) -> Result<bool, W::Error> {
        let Some(job) = self.claimed(rows, id, Some(claim))? else { return Ok(false) };
        let state = State { stage: Stage::Claimed(*claim), tries: job.tries, trouble: job.trouble };
        self.put_state(rows, id, job.expires, &state)?;
        Ok(true)
    }

    /// Completes a job and removes it on all replicas. Returns `false` if it was already gone.
    pub fn ack<W: WriteRows>(&self, rows: &mut W, id: &JobId) -> Result<bool, W::Error> {
        let row = self.job_row(id)?;
        let is_there = !rows.entries(&row)?.is_empty();
        rows.remove(row)?;
        // Also remove a leftover state, in case another worker finished first.
        rows.remove(self.state_row(id)?)?;
        Ok(is_there)
    }

    /// Reports a failure. Any worker may retry after `delay`. Returns `false` if the job is gone, or if `claim` is given and is no longer
    /// the current claim.
    pub fn nack<W: WriteRows>(
        &self,
        rows: &mut W,
        id: &JobId,
        claim: Option<&Claim>,
        delay: Duration,
        trouble: &str,
    ) -> Result<bool, W::Error> {
        let until = if delay.is_zero() { 0 } else { later(rows.wall_ms(), delay) };
        self.end(rows, id, claim, Stage::Open(until), trouble)
    }

    /// Gives up on a job and keeps it as a dead letter. `claim` is checked as in [`QueueView::nack`].
    pub fn bury<W: WriteRows>(
        &self,
        rows: &mut W,
        id: &JobId,
        claim: Option<&Claim>,
        trouble: &str,
    ) -> Result<bool, W::Error> {
        self.end(rows, id, claim, Stage::Dead, trouble)
    }

    fn end<W: WriteRows>(
        &self,
        rows: &mut W,
        id: &JobId,
        claim: Option<&Claim>,
        stage: Stage,
        trouble: &str,
    ) -> Result<bool, W::Error> {
        if rows.entries(&self.job_row(id)?)?.is_empty() {
            return self.ack(rows, id);
        }
        let Some(job) = self.claimed(rows, id, claim)? else { return Ok(false) };
        let state = State { stage, tries: job.tries, trouble: Some(short(trouble)) };
        self.put_state(rows, id, job.expires, &state)?;
        Ok(true)
    }

    /// The job, unless `claim` is given and is not its current claim.
    fn claimed<R: ReadRows>(
        &self,
        rows: &R,
        id: &JobId,
        claim: Option<&Claim>,
    ) -> Result<Option<Job>, R::Error> {
        let is_its =
            |job: &Job| claim.is_none_or(|claim| job.claim().map(|shown| shown.name) == Some(claim.name));
        Ok(self.get(rows, id)?.filter(is_its))
    }

    /// Resets the state of a job: a dead letter is retried, and a claim is dropped. Returns `false` if the job is gone.
    pub fn revive<W: WriteRows>(&self, rows: &mut W, id: &JobId) -> Result<bool, W::Error> {
        let is_there = !rows.entries(&self.job_row(id)?)?.is_empty();
        if is_there {
            rows.remove(self.state_row(id)?)?;
        }
        Ok(is_there)
    }

    /// Removes up to `most` leftover state rows of removed jobs, and returns their number.
    pub fn sweep<W: WriteRows>(&self, rows: &mut W, most: usize) -> Result<usize, W::Error> {
        let mut strays = Vec::new();
        self.walk(rows, |met| {
            strays.extend(match met {
                Met::Stray(row) => Some(row),
                Met::Job(_) => None,
            });
            if strays.len() < most { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
        })?;
        strays.truncate(most);
        let count = strays.len();
        strays.into_iter().try_for_each(|row| rows.remove(row))?;
        Ok(count)
    }
}

fn millis(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}

fn later(now: u64, delay: Duration) -> u64 {
    now.saturating_add(millis(delay))
}

fn short(trouble: &str) -> String {
    trouble.chars().take(TROUBLE).collect()
}

/// Assigns a job to one of the workers, by highest random weight (Thaler and Ravishankar, IEEE/ACM Transactions on Networking 6(1), 1998).
///
/// Callers with the same workers get the same result. When a worker joins or leaves, only its own jobs move. Two workers that know each
/// other never both pick the same job, whichever other workers they know.
pub fn worker_for<'a>(id: &JobId, workers: impl IntoIterator<Item = &'a DeviceKey>) -> Option<&'a DeviceKey> {
    workers.into_iter().max_by_key(|worker| hash(domain::WORKER, &[&id.0, worker.as_bytes()]))
}

impl Queue {
    /// Adds a job; see [`QueueView::push`].
    pub fn push(&mut self, value: impl Into<Value>, terms: &Terms) -> Result<JobId, DataError> {
        self.write(|view, rows| view.push(rows, value, terms))
    }

    /// Claims a job; see [`QueueView::claim`].
    pub fn claim(&mut self, id: &JobId, lease: Duration) -> Result<Option<Claim>, DataError> {
        self.write(|view, rows| view.claim(rows, id, lease))
    }

    /// Completes a job; see [`QueueView::ack`].
    pub fn ack(&mut self, id: &JobId) -> Result<bool, DataError> {
        self.write(|view, rows| view.ack(rows, id))
    }

    /// The jobs in processing order.
    pub fn jobs(&self) -> Vec<Job> {
        let mut jobs = Vec::new();
        let all = self.view().visit(self.rows(), |job| {
            jobs.push(job);
            ControlFlow::Continue(())
        });
        all.expect("a whole queue can be read");
        jobs
    }
}

#[cfg(test)]
mod tests;
