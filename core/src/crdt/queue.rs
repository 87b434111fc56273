//! The work queue.
//!
//! Problem: work that somebody must do some time: mails written without a connection, calls to a service that is down. Many
//! devices could do it and one should, any of them may die in the middle, and no server says who has what.
//!
//! Idea: a job is a row that is written once and removed when it is done, so whoever has done it ends it for everybody,
//! whatever others have made of it meanwhile. What is being done about it lies in a second row beside it, its *state*: who
//! has claimed it and for how long, when it is to be tried again, or that it was given up.
//!
//! | row | element | payload |
//! |---|---|---|
//! | job | priority (1 byte, the most urgent first), milliseconds since 1970 (8, big endian), name (24) | the value |
//! | state | the same, and 0 | stage, tries, what went wrong (codec) |
//!
//! Rows lie in the order in which jobs are to be done. The name is a dot that its author gives once, or follows from a
//! [key](OnceKey): then the time is 0, and two pushes apart are one job. A job may have a time to live; its state has the same.
//!
//! Concurrent cases. *Done, and anything else*: done. A state that somebody wrote of it meanwhile is left over, means nothing,
//! and goes with the next [`QueueView::sweep`]. *Claim and claim*: both do it, and the newer claim shows: that is what happens
//! in a partition, and why effects that must count once need a key ([`super::OnceView`]). *Claim, and put off or given up*: claimed,
//! for somebody is at it. *Put off and given up*: put off.
//!
//! **Whether a claim has lapsed is no question for this view**: it has no clock that others share. A claim says how long it
//! lasts, and its writer writes it again before that; whoever has watched one for so long without a change may claim the job.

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
    QueueView, QUEUE
);

/// A [`QueueView`] that stands alone.
pub type Queue = Standalone<QueueView>;

/// Bytes of a job's name.
const NAME: usize = 33;
/// What a state adds to the element of its job.
const STATE: u8 = 0;
/// Letters of what went wrong that are kept, at most.
const TROUBLE: usize = 256;

/// Names a job for life. Ids compare as jobs are to be done.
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

    /// How urgent it is: of two jobs the one with the higher priority goes first. 0 unless it was said.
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

    /// The job that a row of a queue is about, and whether the row is its state.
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

/// How a job is to be done. The default is now, in its turn, and whenever it comes to it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Terms {
    /// Jobs with a higher one go first.
    pub priority: i8,
    /// Not before so long from now, by the clocks of writer and worker.
    pub delay: Duration,
    /// Not at all after so long from now: it goes by itself then.
    pub time_to_live: Option<Duration>,
}

/// Where a job stands.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Stage {
    /// It was given up: a dead letter, until somebody revives or removes it.
    Dead,
    /// Whoever comes may do it, from this time on: milliseconds since 1970, 0 for at once.
    Open(u64),
    /// Somebody is doing it.
    Claimed(Claim),
}

/// Who does a job, and for how long that is to be believed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Claim {
    /// Names it.
    pub name: Dot,
    /// Milliseconds that it lasts after it was written last.
    pub lease_ms: u64,
}

/// A job, and what has become of it so far.
#[derive(Clone, Debug, PartialEq)]
pub struct Job {
    /// Its name.
    pub id: JobId,
    /// What is to be done.
    pub value: Value,
    /// Who wants it done.
    pub author: ReplicaId,
    /// When it was pushed, by the author's clock.
    pub time: Timestamp,
    /// When it goes by itself, if it does, in milliseconds since 1970.
    pub expires: Option<u64>,
    /// Where it stands.
    pub stage: Stage,
    /// How often it was claimed.
    pub tries: u32,
    /// What went wrong last, in words.
    pub trouble: Option<String>,
    /// When the stage was written, and by whom: of a claim each time that it is renewed.
    pub since: Option<(Timestamp, ReplicaId)>,
}

/// What a row of a state says.
#[derive(Clone, Debug, Serialize, Deserialize)]
struct State {
    stage: Stage,
    tries: u32,
    trouble: Option<String>,
}

impl State {
    /// Which of several counts: somebody who is at it, then what is to be tried again.
    const fn weight(&self) -> u8 {
        match self.stage {
            Stage::Dead => 0,
            Stage::Open(_) => 1,
            Stage::Claimed(_) => 2,
        }
    }
}

impl Job {
    /// The job in a row; none if its value cannot be read.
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

    /// The same with what the row of its state says.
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

    /// The claim on it, if somebody has one.
    pub const fn claim(&self) -> Option<&Claim> {
        match &self.stage {
            Stage::Claimed(claim) => Some(claim),
            _ => None,
        }
    }
}

/// What a walk through the rows of a queue meets.
enum Met {
    Job(Job),
    /// The state of a job that is gone.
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

    /// Adds a job under a key: one job, whoever adds it, as long as the priority is the same. A push that had not seen that the
    /// job was done brings it back, so record the key as done too: [`super::OnceView::begin`].
    pub fn push_once<W: WriteRows>(
        &self,
        rows: &mut W,
        key: &OnceKey,
        value: impl Into<Value>,
        terms: &Terms,
    ) -> Result<JobId, W::Error> {
        let id = JobId::of_key(key, terms.priority);
        if rows.entries(&self.job_row(&id)?)?.is_empty() {
            // Of an earlier job under this key.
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
        let payload = Payload::new(codec::encode(state)).expect("what went wrong is kept short");
        let payload = expires.and_then(|millis| payload.until(millis)).unwrap_or(payload);
        rows.put(self.state_row(id)?, payload)
    }

    /// A job, if it is there.
    pub fn get<R: ReadRows>(&self, rows: &R, id: &JobId) -> Result<Option<Job>, R::Error> {
        let Some(job) = Job::read(*id, &rows.entries(&self.job_row(id)?)?) else { return Ok(None) };
        Ok(Some(job.with_state(&rows.entries(&self.state_row(id)?)?)))
    }

    /// Visits the jobs in the order in which they are to be done, until the visitor breaks.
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
        // A job waits for the row behind it, which may be its state. One that cannot be read has a state all the same.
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
                // Of a version to come.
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
            // It was the last one either way.
            let _ = visit(Met::Job(job));
        }
        Ok(())
    }

    /// How many jobs there are, whatever has become of them. Reads all of them.
    pub fn len<R: ReadRows>(&self, rows: &R) -> Result<usize, R::Error> {
        let mut count = 0;
        self.visit(rows, |_| {
            count += 1;
            ControlFlow::Continue(())
        })?;
        Ok(count)
    }

    /// Whether there is none.
    pub fn is_empty<R: ReadRows>(&self, rows: &R) -> Result<bool, R::Error> {
        let mut is_empty = true;
        self.visit(rows, |_| {
            is_empty = false;
            ControlFlow::Break(())
        })?;
        Ok(is_empty)
    }

    /// Claims a job for so long, whoever has it: who may is for the caller to know. `None` when it is not there any more.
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

    /// Writes a claim again, so that it lasts as long once more. `false` when somebody else has the job, or it is gone.
    pub fn renew<W: WriteRows>(&self, rows: &mut W, id: &JobId, claim: &Claim) -> Result<bool, W::Error> {
        let Some(job) = self.claimed(rows, id, Some(claim))? else { return Ok(false) };
        let state = State { stage: Stage::Claimed(*claim), tries: job.tries, trouble: job.trouble };
        self.put_state(rows, id, job.expires, &state)?;
        Ok(true)
    }

    /// The job is done: it goes, for everybody. `false` when it is gone already.
    pub fn ack<W: WriteRows>(&self, rows: &mut W, id: &JobId) -> Result<bool, W::Error> {
        let row = self.job_row(id)?;
        let is_there = !rows.entries(&row)?.is_empty();
        rows.remove(row)?;
        // Also what is left over where somebody else was done before.
        rows.remove(self.state_row(id)?)?;
        Ok(is_there)
    }

    /// It did not work: anybody may try again after a while. With a claim only whoever still has it says so; `false` when
    /// somebody else has the job, or it is gone.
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

    /// It will not work: it is kept as a dead letter. As for the claim see [`QueueView::nack`].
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

    /// The job, unless its claim is another one.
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

    /// The job is as it was when it was pushed: a dead letter is tried again, a claim means nothing any more. `false` when it is
    /// gone.
    pub fn revive<W: WriteRows>(&self, rows: &mut W, id: &JobId) -> Result<bool, W::Error> {
        let is_there = !rows.entries(&self.job_row(id)?)?.is_empty();
        if is_there {
            rows.remove(self.state_row(id)?)?;
        }
        Ok(is_there)
    }

    /// Removes what is left over of jobs that are gone, at most so many rows. Says how many.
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

/// For which of some workers a job is: all who know the same workers say the same, and when one comes or goes only its own
/// jobs change hands (highest random weight; Thaler and Ravishankar, IEEE/ACM Transactions on Networking 6(1), 1998). Of two
/// workers that know of each other never both take a job for theirs, whomever else each knows.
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

    /// The job is done; see [`QueueView::ack`].
    pub fn ack(&mut self, id: &JobId) -> Result<bool, DataError> {
        self.write(|view, rows| view.ack(rows, id))
    }

    /// The jobs, in the order in which they are to be done.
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
