//! Lists and logs.

use std::ops::{ControlFlow, Range};

use rejoin::core::crdt::{ItemId, LogEntry, LogView, Place};
use rejoin::{Node, Snapshot, Space, Value};
use rejoin_forms::feed::Authors;
use serde_json::json;

use super::confirm::settle;
use super::resolve::{target, value};
use crate::answer::{Answer, Rows};
use crate::arguments::{List, Log, Receipt};
use crate::failure::Failure;

pub(super) async fn list(
    node: &Node,
    command: &List,
    receipt: Receipt,
    answer: &mut Answer<'_>,
) -> Result<(), Failure> {
    let at = command.target();
    let (space, path) = target(node, at)?;
    let list = space.list::<Value>(path);
    let item = |word: &str| {
        let items = list.items()?;
        let found = match word.parse::<usize>() {
            Ok(index) => items.get(index),
            Err(_) => word.parse::<ItemId>().ok().and_then(|id| items.iter().find(|(other, _)| *other == id)),
        };
        let missing = || {
            let count = items.len();
            Failure::other(format!("{at} has no item {word}: it has {count}, and `list ls` shows them"))
        };
        found.cloned().ok_or_else(missing)
    };
    let shown = |id: ItemId, value: &Value| json!({ "id": id.to_string(), "value": value });
    let said = match command {
        List::Push { value: word, .. } => {
            let value = value(word)?;
            shown(settle(list.push(value.clone()), receipt, answer).await?, &value)
        }
        List::Insert { index, value: word, .. } => {
            let value = value(word)?;
            shown(settle(list.insert(*index, value.clone()), receipt, answer).await?, &value)
        }
        List::Set { item: word, value: new, .. } => {
            let ((id, _), value) = (item(word)?, value(new)?);
            settle(list.set(id, value.clone()), receipt, answer).await?;
            shown(id, &value)
        }
        List::Mv { item: word, index, .. } => {
            let (id, value) = item(word)?;
            settle(list.move_to(id, *index), receipt, answer).await?;
            shown(id, &value)
        }
        List::Rm { item: word, .. } => {
            let (id, value) = item(word)?;
            settle(list.remove(id), receipt, answer).await?;
            shown(id, &value)
        }
        List::Ls { .. } => {
            return answer.rows(|rows| {
                list.items()
                    .map(|items| _ = items.iter().try_for_each(|(id, value)| rows.push(&shown(*id, value))))
            });
        }
    };
    answer.say(said);
    Ok(())
}

pub(super) async fn log(
    node: &Node,
    command: &Log,
    receipt: Receipt,
    answer: &mut Answer<'_>,
) -> Result<(), Failure> {
    let (Log::Append { target: at, .. } | Log::Ls { target: at, .. } | Log::Trim { target: at, .. }) =
        command;
    let (space, path) = target(node, at)?;
    let log = space.log::<Value>(path);
    let said = match command {
        Log::Append { value: word, .. } => {
            let place = settle(log.append(value(word)?), receipt, answer).await?;
            json!({ "place": place.to_string() })
        }
        Log::Ls { from, last, .. } => {
            let wrong = |from| {
                Failure::usage(format!(
                    "`{from}` is not a position in a log: `log ls --json` shows them as `place`"
                ))
            };
            let from = from.as_ref().map(|from| from.parse().map_err(|_| wrong(from))).transpose()?;
            return answer.rows(|rows| entries(&space, path, from, *last, rows));
        }
        Log::Trim { keep, .. } => {
            let trim = log.trim(&start_of_last(&space.snapshot()?, path, *keep)?);
            let removed = match receipt {
                Some((quorum, within)) => trim.confirmed_by(quorum, within).await?,
                None => trim.await?,
            };
            json!({ "removed": removed })
        }
    };
    answer.say(said);
    Ok(())
}

fn goes_on(left: &mut Range<usize>) -> ControlFlow<()> {
    left.next().map_or(ControlFlow::Break(()), |_| ControlFlow::Continue(()))
}

/// The place of the first among the last `most` entries. It keeps none of their values.
fn start_of_last(snapshot: &Snapshot, path: &str, most: usize) -> rejoin::Result<Place> {
    let (mut left, mut start) = (0..most, Place::END);
    LogView::at(path)?.visit_back(&snapshot.rows(), None, |entry| {
        goes_on(&mut left).map_continue(|()| start = entry.place)
    })?;
    Ok(start)
}

/// Lists `most` entries: the first ones from a place on, or the last ones.
fn entries(
    space: &Space,
    path: &str,
    mut from: Option<Place>,
    most: Option<usize>,
    rows: &mut Rows<'_, '_>,
) -> rejoin::Result<()> {
    let (log, snapshot, mut authors) = (LogView::at(path)?, space.snapshot()?, Authors::of(space));
    if let (None, Some(most)) = (from, most) {
        from = Some(start_of_last(&snapshot, path, most)?);
    }
    let mut left = 0..most.unwrap_or(usize::MAX);
    Ok(log.visit(&snapshot.rows(), from.as_ref(), |entry| {
        goes_on(&mut left)?;
        rows.push(&authors.named(Some(entry.author), line(&entry)))
    })?)
}

pub(super) fn line(line: &LogEntry) -> serde_json::Value {
    json!({
        "place": line.place.to_string(), "author": line.author.to_string(), "time": line.time.millis(),
        "value": line.value,
    })
}
