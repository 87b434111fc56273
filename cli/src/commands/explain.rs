//! Explains why an object has its value, which peers are missing it, and how to fix that.

use rejoin::core::row::Kind;
use rejoin::{Author, Difference, Ended, Explained, Node, PeerId, Space, Standing, Token, Why, Wrote};
use rejoin_forms::words::map_key;
use serde_json::{Value, json};

use super::authors::{member_at, with_member};
use super::resolve::{self, awake, target, value};
use crate::answer::Answer;
use crate::arguments::{Explain, peer_id};
use crate::failure::Failure;

/// Minimum length of an abbreviated peer id.
const NAMED_BY: usize = 4;

/// Explains the objects at a path, or one key.
pub(super) fn explain(node: &Node, asked: &Explain, answer: &mut Answer<'_>) -> Result<(), Failure> {
    let Explain { target: at, key, peer, limit } = asked;
    let (key, limit) = (key.as_deref(), (*limit).max(1));
    let (space, path) = target(node, at)?;
    let peer = peer.as_ref().map(|word| named(node, word)).transpose()?;
    let mut found =
        space.explain(path, key.map(|word| map_key(&space, path, word)).transpose()?.as_ref(), limit)?;
    // If the argument found nothing as a map key, parse it as a value: a set element or a list index may be a number.
    if let Some(key) = key.filter(|_| found.is_empty()) {
        found = space.explain(path, Some(&value(key).unwrap_or_else(|_| key.into())), limit)?;
    }
    if found.is_empty() {
        let what = key.map_or_else(|| at.clone(), |key| format!("{at} {key}"));
        return Err(Failure::other(format!(
            "nothing is known of {what}: it was never written here, or its removal is older than the log of recent changes"
        )));
    }
    answer.say(found.iter().map(|object| explained(&space, object, peer.as_ref())).collect());
    Ok(())
}

fn explained(space: &Space, object: &Explained, peer: Option<&PeerId>) -> Value {
    let Explained { kind, path, rule, rows, more, since, .. } = object;
    // Of a fenced value, only the row of the highest token shows.
    let fence = (*kind == Kind::FENCED).then(|| space.fenced::<rejoin::Value>(path).get().ok().flatten());
    let token = |why: &Why| why.key.as_ref()?.as_i64()?.try_into().ok();
    let shows =
        |why: &Why| fence.as_ref().is_none_or(|shown| shown.as_ref().map(|shown| shown.0) == token(why));
    let row = |why: &Why| {
        let mut said = row(space, *kind, (why, shows(why)), peer);
        // No single write need show the merged record.
        if *kind == Kind::TABLE {
            said["record"] = json!(space.table::<rejoin::Value>(path).get(&why.key).ok().flatten());
        }
        said
    };
    json!({
        "space": space.name(), "path": path, "kind": kind.to_string(), "rule": rule,
        "rows": rows.iter().map(row).collect::<Vec<_>>(),
        "more": more, "since": since.map(|since| since.millis()),
    })
}

fn row(space: &Space, kind: Kind, (why, shows): (&Why, bool), peer: Option<&PeerId>) -> Value {
    let Why { key, part, live, gone } = why;
    // In these kinds, only the winner is visible. In the others, every live entry counts.
    let one_shows = [Kind::LWW_MAP, Kind::LWW_REGISTER, Kind::FLAG, Kind::LIST, Kind::QUEUE, Kind::FENCED]
        .contains(&kind);
    let live = live.iter().map(|wrote| {
        let mut said = write(wrote);
        said["shows"] = (shows && (wrote.value == live[0].value || !one_shows)).into();
        said["elsewhere"] = space.is_elsewhere(&wrote.dot).into();
        said["peers"] = standings(space, wrote, peer);
        said
    });
    let gone = gone.iter().map(|Ended { what, by, replaced }| {
        let mut said = write(what);
        said["replaced"] = (*replaced).into();
        said["ended_by"] = by.as_ref().map_or(Value::Null, |(by, _)| author(by));
        said["ended_at"] = by.as_ref().map(|(_, at)| at.millis()).into();
        said
    });
    json!({ "key": key, "part": part, "live": live.collect::<Vec<_>>(), "gone": gone.collect::<Vec<_>>() })
}

fn write(wrote: &Wrote) -> Value {
    let Wrote { value, author: by, time, dot, until } = wrote;
    // The format that `--after` accepts.
    let change = Token::of_write(*dot).to_string();
    json!({ "value": value, "by": author(by), "time": time.millis(), "change": change, "until": until })
}

fn author(by: &Author) -> Value {
    let Author { replica, device, is_here, name } = by;
    let device = device.map(|device| device.to_string());
    json!({ "replica": replica.to_string(), "device": device, "name": name, "here": is_here })
}

/// The delivery status of a change for all peers, or for `only`, even if that peer has not connected.
fn standings(space: &Space, wrote: &Wrote, only: Option<&PeerId>) -> Value {
    let mut all = space.standings(wrote.dot);
    all.retain(|(peer, _)| only.is_none_or(|only| only == peer));
    if let Some(peer) = only.filter(|_| all.is_empty()) {
        if member_at(space, peer).is_some_and(|(_, is_removed)| is_removed) {
            return json!([stands(space, peer, &Standing::Apart { why: None })]);
        }
        let fix = "run `rejoin serve` on both devices";
        let why = "it has not connected since this node started";
        return json!([{ "peer": peer.to_string(), "state": "unknown", "since": null, "why": why, "do": fix }]);
    }
    all.iter().map(|(peer, standing)| stands(space, peer, standing)).collect()
}

/// Describes a peer's delivery status, its cause and its fix.
fn stands(space: &Space, peer: &PeerId, standing: &Standing) -> Value {
    let name = space.name();
    let (state, why, fix) = match standing {
        Standing::Holds => ("holds", None, None),
        _ if member_at(space, peer).is_some_and(|(_, is_removed)| is_removed) => {
            ("removed", Some("it was removed from the space".into()), None)
        }
        Standing::Shows => ("shows", Some("it stores its data in memory only".to_owned()), None),
        Standing::Unsaved => {
            let fix = "wait, and run `rejoin doctor` if it lasts";
            (
                "unsaved",
                Some("the change is not on this device's disk yet, and is sent only after that".into()),
                Some(fix.into()),
            )
        }
        Standing::OnTheWay => ("on-the-way", Some("the two are syncing now".into()), None),
        Standing::Apart { why } => {
            let why = why.clone().unwrap_or_else(|| "it is connected, and does not sync this space".into());
            let role = if space.is_closed() { " --role write" } else { "" };
            let fix = format!(
                "join the space there with a ticket from `rejoin ticket {name}{role}`, and run the same version on both"
            );
            ("apart", Some(why), Some(fix))
        }
        Standing::Away { .. } => {
            let fix = format!("bring it online or run `rejoin sync {name} ADDRESS`");
            ("away", Some("it is offline".into()), Some(fix))
        }
    };
    let since = if let Standing::Away { since } = standing { *since } else { None };
    let described =
        json!({ "peer": peer.to_string(), "state": state, "since": since, "why": why, "do": fix });
    with_member(space, peer, described)
}

/// Lists what a peer and this device are missing from each other, for each space in which the peer has connected.
pub(super) fn diff(node: &Node, peer: &str, limit: usize, answer: &mut Answer<'_>) -> Result<(), Failure> {
    let id = named(node, peer)?;
    let mut told = Vec::new();
    for space in awake(node) {
        if let Some(difference) = space.difference(&id, limit)? {
            told.push(differs(&space, &id, difference, limit)?);
        }
    }
    if told.is_empty() {
        return Err(Failure::other(format!(
            "{id} has not connected since this node started: run `rejoin serve` on both devices"
        )));
    }
    answer.say(told.into());
    Ok(())
}

fn differs(space: &Space, peer: &PeerId, difference: Difference, limit: usize) -> Result<Value, Failure> {
    let Difference { standing, as_of, proven_at, lacks, mut objects, newest, ahead, .. } = difference;
    let rows: u64 = objects.iter().map(|(.., rows)| rows).sum();
    objects.sort_by_key(|(.., rows)| std::cmp::Reverse(*rows));
    let more = objects.len().saturating_sub(limit);
    let objects = objects.into_iter().take(limit);
    let objects =
        objects.map(|(kind, path, rows)| json!({ "path": path, "kind": kind.to_string(), "rows": rows }));
    let newest = newest.iter().map(|(row, entry)| {
        let (key, wrote) = space.written(row, entry)?;
        let mut said = write(&wrote);
        (said["path"], said["kind"], said["key"]) =
            (row.path().into(), row.kind().to_string().into(), json!(key));
        Ok::<_, Failure>(said)
    });
    let newest = newest.collect::<Result<Vec<_>, _>>()?;
    let ahead = ahead.iter().map(|(replica, changes)| {
        Ok::<_, Failure>(json!({ "by": author(&space.author_of(replica)?), "changes": changes }))
    });
    let mut said = stands(space, peer, &standing);
    said["space"] = space.name().into();
    said["as_of"] = as_of.into();
    said["proven_at"] = proven_at.into();
    said["lacks"] = lacks.into();
    said["rows"] = rows.into();
    said["objects"] = objects.collect();
    said["more_objects"] = more.into();
    said["newest"] = newest.into();
    said["ahead"] = ahead.collect::<Result<Vec<_>, _>>()?.into();
    Ok(said)
}

/// Prints a recording of the recent changes, for a replay.
pub(super) fn record(node: &Node, space: &str, answer: &mut Answer<'_>) -> Result<(), Failure> {
    let recording = resolve::space(node, space)?.recording()?;
    answer.say(serde_json::to_value(recording).map_err(|error| Failure::other(error.to_string()))?);
    Ok(())
}

/// Resolves a peer from its member name or key, its id, a prefix or suffix of its id, or the short form that `peers`
/// prints.
fn named(node: &Node, word: &str) -> Result<PeerId, Failure> {
    if let Ok(peer) = peer_id(word) {
        return Ok(peer);
    }
    let mut met = Vec::new();
    for space in awake(node) {
        met.extend(space.status()?.peers.into_iter().map(|peer| peer.peer));
    }
    met.sort_unstable();
    met.dedup();
    let (begin, end) = word.split_once("..").unwrap_or(("", word));
    let is_meant = |peer: &&PeerId| {
        let (id, spaces) = (peer.to_string(), awake(node));
        let starts = |id: &str| word.len() >= NAMED_BY && id.starts_with(word);
        let mut members = spaces.iter().filter_map(|space| member_at(space, peer));
        members.any(|(member, _)| member.name == word || starts(&member.device.to_string()))
            || starts(&id)
            || (word.len() >= NAMED_BY && id.starts_with(begin) && id.ends_with(end))
    };
    match met.iter().filter(is_meant).collect::<Vec<_>>()[..] {
        [peer] => Ok(*peer),
        [] if met.is_empty() => Err(Failure::other(
            "no peer has connected since this node started: run `rejoin serve` on both devices, then retry"
                .into(),
        )),
        [] => Err(Failure::usage(format!("`{word}` names no known peer: `rejoin peers` lists them"))),
        _ => Err(Failure::usage(format!("`{word}` names several peers: give more of the id"))),
    }
}
