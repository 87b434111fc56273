//! Reading and writing objects.

use std::time::Duration;

use rejoin::core::crdt::{Keys, LwwMapView, OrSetView};
use rejoin::{Batch, Change, Commit, Node, Space, Value};
use rejoin_forms::Pair;
use rejoin_forms::feed::Authors;
use rejoin_forms::words::map_key;
use serde_json::json;

use super::confirm::settle;
use super::resolve::{self, target, value};
use crate::answer::Answer;
use crate::arguments::{Counter, Map, Receipt, Register, Set};
use crate::failure::Failure;

/// Warns of 0. In some caches that means "never expires", but here the value expires at once.
fn time_to_live(seconds: u64, answer: &mut Answer<'_>) -> Duration {
    if seconds == 0 {
        answer.note("with --ttl 0 the value expires at once: leave out --ttl to keep it");
    }
    Duration::from_secs(seconds)
}

pub(super) async fn counter(
    node: &Node,
    command: &Counter,
    receipt: Receipt,
    answer: &mut Answer<'_>,
) -> Result<(), Failure> {
    let (Counter::Add { target: at, .. } | Counter::Get { target: at }) = command;
    let (space, path) = target(node, at)?;
    let counter = space.counter(path);
    let mut said = json!({});
    match command {
        Counter::Add { n, once: Some(key), .. } => {
            let add = space.batch(|batch| {
                let is_first =
                    batch.once_with(key, json!({ "counter": path, "add": n }).to_string().as_bytes())?;
                if is_first {
                    batch.add(&counter, *n);
                }
                Ok(is_first)
            });
            said["done_before"] = (!settle(add, receipt, answer).await?).into();
        }
        Counter::Add { n, once: None, .. } => settle(counter.add(*n), receipt, answer).await?,
        Counter::Get { .. } => {}
    }
    said["value"] = counter.get()?.into();
    answer.say(said);
    Ok(())
}

pub(super) async fn set(
    node: &Node,
    command: &Set,
    receipt: Receipt,
    answer: &mut Answer<'_>,
) -> Result<(), Failure> {
    let (Set::Add { target: at, .. }
    | Set::Rm { target: at, .. }
    | Set::Has { target: at, .. }
    | Set::Ls { target: at }) = command;
    let (space, path) = target(node, at)?;
    let set = space.set::<Value>(path);
    let present =
        |element: &Value| Ok::<_, Failure>(json!({ "element": element, "present": set.contains(element)? }));
    let said = match command {
        Set::Add { element, ttl, force, .. } => {
            let element = value(element)?;
            let write = match ttl {
                Some(seconds) => set.insert_for(element.clone(), time_to_live(*seconds, answer)),
                None if *force => forced(&space, |batch| batch.insert(&set, element.clone())),
                None => set.insert(element.clone()),
            };
            settle(write, receipt, answer).await?;
            present(&element)?
        }
        Set::Rm { element, .. } => {
            let element = value(element)?;
            if !set.contains(&element)? {
                answer.note(format!("there was no element {} in {at}", json!(element)));
            }
            settle(set.remove(&element), receipt, answer).await?;
            present(&element)?
        }
        Set::Has { element, .. } => present(&value(element)?)?,
        Set::Ls { .. } => {
            return answer.rows(|rows| {
                Ok(OrSetView::at(path)?
                    .visit(&space.snapshot()?.rows(), &Keys::All, |element| rows.push(&element))?)
            });
        }
    };
    answer.say(said);
    Ok(())
}

pub(super) async fn map(
    node: &Node,
    command: &Map,
    receipt: Receipt,
    answer: &mut Answer<'_>,
) -> Result<(), Failure> {
    let at = command.target();
    let (space, path) = target(node, at)?;
    let map = space.map::<Value, Value>(path);
    let said = match command {
        Map::Put { key, value: word, ttl, force, .. } => {
            let (key, value) = (map_key(&space, path, key)?, value(word)?);
            let write = match ttl {
                Some(seconds) => map.put_for(key.clone(), value.clone(), time_to_live(*seconds, answer)),
                None if *force => forced(&space, |batch| batch.put(&map, key.clone(), value.clone())),
                None => map.put(key.clone(), value.clone()),
            };
            settle(write, receipt, answer).await?;
            json!({ "key": key, "value": value })
        }
        Map::Get { key: word, .. } => {
            let key = map_key(&space, path, word)?;
            let value = map.get(&key)?.ok_or_else(|| nothing(&format!("{at} {word}")))?;
            json!({ "key": key, "value": value })
        }
        Map::Conflicts { key, .. } => json!(map.conflicts(&map_key(&space, path, key)?)?),
        Map::Rm { key: word, .. } => {
            let key = map_key(&space, path, word)?;
            if map.get(&key)?.is_none() {
                answer.note(format!("there was nothing at {at} {word}"));
            }
            settle(map.remove(&key), receipt, answer).await?;
            json!({ "key": key })
        }
        Map::Ls { .. } => {
            let snapshot = space.snapshot()?;
            return answer.rows(|rows| {
                Ok(LwwMapView::at(path)?
                    .visit(&snapshot.rows(), &Keys::All, |key, value| rows.push(&Pair { key, value }))?)
            });
        }
    };
    answer.say(said);
    Ok(())
}

/// Records a write even if its value is already there.
fn forced(space: &Space, write: impl FnOnce(&mut Batch<'_, '_>)) -> Commit<()> {
    space.batch(|batch| {
        write(batch.force());
        Ok(())
    })
}

pub(super) async fn register(
    node: &Node,
    command: &Register,
    receipt: Receipt,
    answer: &mut Answer<'_>,
) -> Result<(), Failure> {
    let at = command.target();
    let (space, path) = target(node, at)?;
    let register = space.register::<Value>(path);
    let said = match command {
        Register::Put { value: word, ttl, force, .. } => {
            let value = value(word)?;
            let write = match ttl {
                Some(seconds) => register.put_for(value.clone(), time_to_live(*seconds, answer)),
                None if *force => forced(&space, |batch| batch.set(&register, value.clone())),
                None => register.put(value.clone()),
            };
            settle(write, receipt, answer).await?;
            value
        }
        Register::Get { .. } => register.get()?.ok_or_else(|| nothing(at))?,
        Register::Conflicts { .. } => {
            answer.say(json!(register.conflicts()?));
            return Ok(());
        }
    };
    answer.say(json!({ "value": said }));
    Ok(())
}

pub(super) fn nothing(at: &str) -> Failure {
    Failure::other(format!("there is nothing at {at}"))
}

/// Lists the lost writes. With `forget`, also removes them from the list.
pub(super) fn lost(node: &Node, space: &str, forget: bool, answer: &mut Answer<'_>) -> Result<(), Failure> {
    let space = resolve::space(node, space)?;
    let (mut told, mut authors) = (Vec::new(), Authors::of(&space));
    for lost in space.lost()? {
        told.push(authors.named(
            Some(lost.author),
            json!({
                "path": lost.path, "kind": lost.kind.to_string(), "key": lost.key, "value": lost.value,
                "author": lost.author.to_string(), "time": lost.time.millis(),
            }),
        ));
        if forget {
            space.forget_lost(&lost)?;
        }
    }
    answer.say(told.into());
    Ok(())
}

/// Prints changes until the client disconnects or the node is closed. Fails if only the space is closed.
pub(super) async fn watch(node: &Node, at: &str, answer: &mut Answer<'_>) -> Result<(), Failure> {
    let (space, wanted) = resolve::space_or_object(node, at)?;
    // All kinds have the same rules for a path.
    wanted.map(LwwMapView::at).transpose().map_err(rejoin::Error::from)?;
    let (mut changes, mut authors) = (space.changes(), Authors::of(&space));
    while let Some(change) = changes.next().await {
        match change {
            Change::Row { kind: of, path, key, value, author, time }
                if wanted.is_none_or(|wanted| wanted == path) =>
            {
                let time = time.map(|time| time.millis());
                let id = author.map(|author| author.to_string());
                let row = json!({
                    "path": path, "kind": of.to_string(), "key": key, "value": value, "author": id, "time": time,
                });
                answer.say(authors.named(author, row));
            }
            Change::Missed { reports } => answer.say(json!({ "missed": reports })),
            _ => {}
        }
        if !answer.is_heard() {
            return Ok(());
        }
    }
    if node.space_by_id(&space.id()).is_err_and(|error| error.is_node_closed()) {
        return Ok(());
    }
    let name = space.name();
    Err(Failure::other(format!(
        "the watch has ended, because `{name}` was purged, left, joined again or removed"
    )))
}
