//! Prints the change feed from a cursor, for scripts that resume where they stopped.

use std::time::Duration;

use rejoin::{Changed, Cursor, Error, Node, Scope, Step};
use rejoin_forms::feed::{Authors, change};
use serde_json::{Value, json};
use tokio::task::block_in_place;

use super::resolve;
use crate::answer::Answer;
use crate::arguments::{Feed, When};
use crate::failure::Failure;

pub(super) async fn feed(node: &Node, asked: &Feed, answer: &mut Answer<'_>) -> Result<(), Failure> {
    let (name, prefix) = asked.target.split_once('/').unwrap_or((&asked.target, ""));
    let space = resolve::space(node, name)?;
    if asked.off {
        space.drop_feed().await?;
        answer.say(json!({ "changes": [], "cursor": null }));
        return Ok(());
    }
    if asked.keep.is_some() || asked.days.is_some() {
        // With only `--days`, the size is unlimited.
        let bytes = asked.keep.map_or(u64::MAX, |megabytes| megabytes.saturating_mul(1024 * 1024));
        let age = asked.days.map(|days| Duration::from_secs(u64::from(days) * 24 * 60 * 60));
        space.keep_feed(bytes, age).await?;
    }
    let scope = if prefix.is_empty() { Scope::Space } else { Scope::Under(prefix.to_owned()) };
    let feed = match asked.since {
        None => space.feed(scope, None).await?,
        Some(When::Mark(cursor)) => space.feed(scope, Some(cursor)).await?,
        Some(When::Time(time)) => {
            let (feed, is_complete) = space.feed_since(scope, time).await?;
            if !is_complete {
                answer
                    .note("this device's history may not reach back that far; --days keeps more from now on");
            }
            feed
        }
    };
    Ok(block_in_place(|| pages(feed, Authors::of(&space), answer))
        .or_else(|error| error.map_or(Ok(()), Err))?)
}

/// Ends early with `Err(None)` when the reader has gone.
fn pages(
    mut feed: rejoin::Feed,
    mut authors: Authors<'_>,
    answer: &mut Answer<'_>,
) -> Result<(), Option<Error>> {
    let mut page = |is_start: bool, changes: &[Changed], cursor: Cursor| {
        let changes: Vec<Value> = changes.iter().map(|it| change(it, &mut authors)).collect();
        answer.say(json!({ "anew": is_start, "changes": changes, "cursor": cursor.to_string() }));
        if answer.is_heard() { Ok(()) } else { Err(None) }
    };
    let mut is_empty = true;
    while let Some(step) = feed.ready()? {
        is_empty = false;
        match step {
            Step::Changes(next) => page(false, &next.changes, next.cursor)?,
            Step::Anew(start) => start.visit(&mut |rows| page(true, rows, start.cursor))?,
            _ => {}
        }
    }
    // The next call needs a cursor, also when nothing has changed.
    feed.cursor().filter(|_| is_empty).map_or(Ok(()), |cursor| page(false, &[], cursor))
}
