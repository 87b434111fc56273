//! The model of a queue under concurrent pushes, claims and completions.

use alloc::collections::BTreeMap;
use alloc::string::ToString;
use alloc::vec::Vec;
use core::ops::ControlFlow;
use core::time::Duration;

use quickcheck::{Arbitrary, Gen};

use super::models::{key, tested};
use super::{Lawful, Record, Write};
use crate::crdt::{JobId, OnceKey, QueueView, Stage, Terms};
use crate::gather::gather;
use crate::row::{Rows, WriteRows};
use crate::value::Value;

/// An update of a [`QueueView`]. Jobs are pushed under keys, so that replicas collide on them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct QueueUpdate {
    /// The number of the job.
    pub job: u8,
    /// The action on the job.
    pub act: JobAct,
}

/// An action on a job.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum JobAct {
    /// Pushes the job, unless it exists.
    Push,
    /// Claims the job.
    Claim,
    /// Reports a failure, so that the job is retried.
    Nack,
    /// Makes the job a dead letter.
    Bury,
    /// Resets the state of the job.
    Revive,
    /// Completes the job.
    Ack,
}

impl Arbitrary for QueueUpdate {
    fn arbitrary(g: &mut Gen) -> Self {
        let act = match u8::arbitrary(g) % 10 {
            0..3 => JobAct::Push,
            3..6 => JobAct::Claim,
            6 => JobAct::Nack,
            7 => JobAct::Bury,
            8 => JobAct::Revive,
            _ => JobAct::Ack,
        };
        Self { job: key(g), act }
    }
}

/// The visible state of a job: its stage (0 dead, 1 open, 2 claimed) and its number of tries.
type Shown = (u8, u32);

/// For each existing job, the winner among the states that no later state, revival, push or completion had seen. A claim beats an open
/// state, which beats a dead letter. The newest breaks ties.
impl Lawful for QueueView {
    type Update = QueueUpdate;
    type Read = BTreeMap<Value, Shown>;

    fn update<W: WriteRows>(rows: &mut W, update: &QueueUpdate) -> Result<(), W::Error> {
        let (view, once): (Self, _) = (tested(), OnceKey::new(&update.job.to_string()));
        let id = JobId::of_key(&once, 0);
        let second = Duration::from_secs(1);
        match update.act {
            JobAct::Push => view.push_once(rows, &once, i64::from(update.job), &Terms::default()).map(drop),
            JobAct::Claim => view.claim(rows, &id, second).map(drop),
            JobAct::Nack => view.nack(rows, &id, None, second, "no").map(drop),
            JobAct::Bury => view.bury(rows, &id, None, "no").map(drop),
            JobAct::Revive => view.revive(rows, &id).map(drop),
            JobAct::Ack => view.ack(rows, &id).map(drop),
        }
    }

    fn read(rows: &Rows) -> Self::Read {
        let mut shown = BTreeMap::new();
        let view: Self = tested();
        let all = view.visit(rows, |job| {
            let stage = match job.stage {
                Stage::Dead => 0,
                Stage::Open(_) => 1,
                Stage::Claimed(_) => 2,
            };
            shown.insert(job.value, (stage, job.tries));
            ControlFlow::Continue(())
        });
        all.expect("the path is short");
        shown
    }

    fn expected(record: &Record<'_, QueueUpdate>) -> Self::Read {
        // The effect of each update, in causal order.
        let mut did = BTreeMap::new();
        for write in record.iter() {
            let before = shown(&record.before(write), &did, write.update.job);
            let tries = before.map_or(0, |(_, tries)| tries);
            let done = match (write.update.act, before.is_some()) {
                (JobAct::Push, false) => Did::Pushes,
                (JobAct::Claim, true) => Did::Shows(2, tries + 1),
                (JobAct::Nack, true) => Did::Shows(1, tries),
                (JobAct::Bury, true) => Did::Shows(0, tries),
                (JobAct::Revive, true) => Did::Clears,
                (JobAct::Ack, _) | (JobAct::Nack | JobAct::Bury, false) => Did::Ends,
                (JobAct::Push, true) | (JobAct::Claim | JobAct::Revive, false) => continue,
            };
            did.insert(write.id, done);
        }
        let jobs: Vec<u8> = record.iter().map(|write| write.update.job).collect();
        let shown = |job: u8| Some((Value::Int(job.into()), shown(record, &did, job)?));
        gather(jobs.into_iter().filter_map(shown))
    }

    fn about(update: &QueueUpdate) -> Value {
        Value::Int(update.job.into())
    }
}

/// The effect of an update when it was made. Updates without an effect are not listed.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Did {
    Pushes,
    Shows(u8, u32),
    Clears,
    Ends,
}

/// The visible state of a job after some updates; `None` if it does not exist.
fn shown(record: &Record<'_, QueueUpdate>, did: &BTreeMap<usize, Did>, job: u8) -> Option<Shown> {
    let about = record.iter().filter(|write| write.update.job == job);
    let all: Vec<(&Write<QueueUpdate>, Did)> =
        about.filter_map(|write| Some((write, *did.get(&write.id)?))).collect();
    let is_seen = |write: &Write<QueueUpdate>, by: fn(Did) -> bool| {
        all.iter().any(|(later, did)| later.seen.contains(&write.id) && by(*did))
    };
    all.iter().find(|(write, did)| *did == Did::Pushes && !is_seen(write, |did| did == Did::Ends))?;
    let states = all.iter().filter(|(write, _)| !is_seen(write, |_| true));
    let states: Vec<_> = states
        .filter_map(|(write, did)| match did {
            Did::Shows(stage, tries) => Some((*stage, write.rank(), *tries)),
            _ => None,
        })
        .collect();
    let stage = states.iter().max().map_or(1, |(stage, ..)| *stage);
    Some((stage, states.iter().map(|(.., tries)| *tries).max().unwrap_or(0)))
}
