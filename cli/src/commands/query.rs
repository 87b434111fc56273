//! Queries a map through an index on fields of its values.

use rejoin::{Error, Node, Value};
use rejoin_forms::Pair;
use serde_json::json;

use super::resolve::{target, value};
use crate::answer::Answer;
use crate::arguments::Query;
use crate::failure::Failure;

/// Entries that are read at a time.
const PAGE: usize = 128;

pub(super) async fn query(node: &Node, asked: &Query, answer: &mut Answer<'_>) -> Result<(), Failure> {
    let (space, path) = target(node, &asked.target)?;
    let fields: Vec<&str> = asked.by.iter().map(String::as_str).collect();
    let map = space.map::<Value, Value>(path);
    let is_new = !map.has_index(&fields)?;
    if asked.drop {
        if is_new {
            answer.note(format!("{} had no index on {}", asked.target, fields.join(",")));
        } else {
            map.index(&fields).await?.drop().await?;
        }
        answer.say(json!([]));
        return Ok(());
    }
    check_count(asked)?;
    // The check may read the whole map. So it runs only before an index is built, and when nothing is found.
    if is_new {
        map.check_fields(&fields).map_err(usage)?;
    }
    let index = map.index(&fields).await?;
    let mut query = index.query();
    for word in &asked.equal {
        query = query.equal(value(word)?);
    }
    if let Some(word) = &asked.from {
        query = query.from(value(word)?);
    }
    if let Some(word) = &asked.to {
        query = query.to(value(word)?);
    }
    if let Some(text) = &asked.starting {
        query = query.starting(text);
    }
    if asked.back {
        query = query.backwards();
    }
    let (snapshot, mut left) = (space.snapshot()?, asked.limit);
    query = query.limit(1);
    if !is_new && snapshot.query(&query)?.is_empty() {
        map.check_fields(&fields).map_err(usage)?;
    }
    answer.rows(|rows| {
        loop {
            query = query.limit(left.min(PAGE));
            let page = snapshot.query(&query)?;
            let Some((key, value)) = page.last() else { return Ok(()) };
            (query, left) = (query.after(key, value), left - page.len());
            if page.into_iter().try_for_each(|(key, value)| rows.push(&Pair { key, value })).is_break()
                || left == 0
            {
                return Ok(());
            }
        }
    })
}

fn check_count(asked: &Query) -> Result<(), Failure> {
    let has_range = asked.from.is_some() || asked.to.is_some() || asked.starting.is_some();
    let (conditions, fields) = (asked.equal.len() + usize::from(has_range), asked.by.len());
    if conditions <= fields {
        return Ok(());
    }
    Err(Failure::usage(format!(
        "there are conditions on {conditions} fields, and --by names {fields}: give one --by for each --equal, and one more for \
         --from, --to or --starting"
    )))
}

pub(super) fn usage(error: Error) -> Failure {
    match error {
        Error::Query(words) => Failure::usage(words),
        other => other.into(),
    }
}
