//! Work queues.

use std::ops::ControlFlow;
use std::time::{Duration, UNIX_EPOCH};

use rejoin::core::crdt::{Job, QueueView};
use rejoin::{Claimed, JobId, Node, Stage, Terms, Value};
use rejoin_forms::feed::Authors;
use serde_json::json;

use super::confirm::settle;
use super::resolve::{target, value};
use crate::answer::Answer;
use crate::arguments::{Queue, Receipt};
use crate::failure::Failure;

pub(super) async fn queue(
    node: &Node,
    command: &Queue,
    receipt: Receipt,
    answer: &mut Answer<'_>,
) -> Result<(), Failure> {
    let at = command.target();
    let (space, path) = target(node, at)?;
    let queue = space.queue::<Value>(path);
    let gone = |id: &JobId| Failure::other(format!("{at} has no job {id}: it is done, or was removed"));
    let is_there = |is_there: bool, id: &JobId| if is_there { Ok(()) } else { Err(gone(id)) };
    let said = match command {
        Queue::Push { value: word, priority, delay, ttl, .. } => {
            let terms = Terms {
                priority: *priority,
                delay: Duration::from_secs(*delay),
                time_to_live: ttl.map(Duration::from_secs),
            };
            if ttl.is_some_and(|ttl| ttl <= *delay) {
                answer.note("this job will expire before it may run: --ttl and --delay both count from now");
            }
            let value = value(word)?;
            let id = settle(queue.push_with(value.clone(), terms), receipt, answer).await?;
            json!({ "id": id.to_string(), "value": value })
        }
        Queue::Ls { dead, .. } => {
            let (snapshot, mut authors) = (space.snapshot()?, Authors::of(&space));
            return answer.rows(|rows| {
                Ok(QueueView::at(path)?.visit(&snapshot.rows(), |it| {
                    match *dead && it.stage != Stage::Dead {
                        true => ControlFlow::Continue(()),
                        false => rows.push(&authors.named(Some(it.author), job(&it))),
                    }
                })?)
            });
        }
        Queue::Take { lease, .. } => {
            let taken = queue.take(Duration::from_secs(*lease)).await?;
            answer.wrote();
            let shown = |job: &Claimed<Value>| json!({ "id": job.id.to_string(), "value": job.value, "tries": job.tries });
            taken.iter().map(shown).collect()
        }
        Queue::Done { job: id, .. } => {
            is_there(settle(queue.remove(id), receipt, answer).await?, id)?;
            json!({ "id": id.to_string() })
        }
        Queue::Fail { job: id, why, for_good, .. } => {
            let Some(held) = queue.held(id)? else {
                let words = match queue.get(id)? {
                    Some(_) => format!("this device has not claimed the job {id}: `queue take` it first"),
                    None => gone(id).words,
                };
                return Err(Failure::other(words));
            };
            let commit = if *for_good { held.give_up(why) } else { held.failed(why) };
            is_there(settle(commit, receipt, answer).await?, id)?;
            json!({ "id": id.to_string() })
        }
        Queue::Retry { job: id, .. } => {
            is_there(settle(queue.revive(id), receipt, answer).await?, id)?;
            json!({ "id": id.to_string() })
        }
    };
    answer.say(said);
    Ok(())
}

/// Converts a job to JSON, with its stage as a word.
pub(super) fn job(job: &Job) -> serde_json::Value {
    let until = match job.stage {
        Stage::Open(until) if until > now() => Some(until),
        _ => None,
    };
    let stage = match job.stage {
        Stage::Dead => "dead",
        Stage::Claimed(_) => "claimed",
        Stage::Open(_) if until.is_some() => "waits",
        Stage::Open(_) => "open",
    };
    json!({
        "id": job.id.to_string(), "value": job.value, "stage": stage, "until": until, "tries": job.tries,
        "trouble": job.trouble, "worker": job.claim().and(job.since).map(|(_, worker)| worker.to_string()),
        "author": job.author.to_string(), "time": job.time.millis(),
    })
}

/// Milliseconds since 1970.
fn now() -> u64 {
    let since = UNIX_EPOCH.elapsed().unwrap_or_default();
    u64::try_from(since.as_millis()).unwrap_or(u64::MAX)
}
