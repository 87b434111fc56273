//! Entries of a map in the order of what their values hold.

use rejoin::{Node, Value};
use serde_json::json;

use super::export::Pair;
use super::{Answer, target, value};
use crate::arguments::Query;
use crate::failure::Failure;

/// Entries that are read at a time.
const PAGE: usize = 128;

pub(super) async fn query(node: &Node, asked: &Query, answer: &mut Answer<'_>) -> Result<(), Failure> {
    let (space, path) = target(node, &asked.target)?;
    let fields: Vec<&str> = asked.by.iter().map(String::as_str).collect();
    let index = space.map::<Value, Value>(path).index(&fields).await?;
    if asked.drop {
        index.drop().await?;
        answer.say(json!([]));
        return Ok(());
    }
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
