//! Watching maps and sets row by row.

use std::assert_matches;
use std::cell::Cell;
use std::ops::Range;
use std::time::Duration;

use rejoin::RowChange::{Put, Removed, Unreadable};
use rejoin::testing::network;
use rejoin::{Change, Result, Scope, Space, Step, Value};
use serde::{Deserialize, Deserializer};
use tokio::time::timeout;

use crate::{PATIENCE, alone};

fn fill(space: &Space, keys: Range<u32>, value: u32) -> Result<()> {
    let map = space.map("m");
    let written = space.batch(|batch| {
        keys.for_each(|key| batch.put(&map, key, value));
        Ok(())
    });
    written.detach()
}

thread_local!(static READS: Cell<usize> = const { Cell::new(0) });

#[derive(serde::Serialize)]
struct Counted(u32);

impl<'de> Deserialize<'de> for Counted {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        READS.set(READS.get() + 1);
        u32::deserialize(from).map(Self)
    }
}

/// Regression: a watcher read the whole map again for each change.
#[tokio::test]
async fn one_remote_change_decodes_one_value() -> Result<()> {
    let net = network(2).await?;
    let spaces = net.create("board").await?;
    let mut live = spaces[1].map::<u32, Counted>("m").live()?;
    assert!(live.next().await.expect("open")?.is_empty());
    fill(&spaces[0], 0..500, 0)?;
    assert_eq!(timeout(PATIENCE, live.next()).await.expect("in time").expect("open")?.len(), 500);
    READS.set(0);
    fill(&spaces[0], 7..8, 1)?;
    let entries = timeout(PATIENCE, live.next()).await.expect("in time").expect("open")?;
    assert_eq!((entries.len(), entries[&7].0, READS.get()), (500, 1, 1));
    net.close().await?;
    assert!(live.next().await.is_none());
    Ok(())
}

#[tokio::test]
async fn a_slow_reader_misses_no_key_and_sees_whole_batches() -> Result<()> {
    let (_node, board) = alone().await?;
    let map = board.map::<u32, u32>("m");
    let (mut changes, watch) = (map.changes()?, map.watch());
    assert_eq!((changes.catch_up()?, watch.get()?), (vec![], vec![]));
    map.put(0, 0).await?;
    fill(&board, 0..3, 1)?;
    assert_eq!(changes.next().await.expect("open")?, [Put(0, 1), Put(1, 1), Put(2, 1)]);
    map.delete(&0).await?;
    // More writes than the replica's list of recent changes holds.
    (0..170).try_for_each(|value| fill(&board, 3..103, value))?;
    let late = changes.catch_up()?;
    assert_eq!((late.len(), &late[..2]), (101, &[Removed(0), Put(3, 169)][..]));
    board.map("m").put(1, "one".to_owned()).await?;
    assert_matches!(changes.catch_up()?[..], [Removed(1), Unreadable(_)]);
    assert_eq!(watch.get()?, map.entries()?);
    Ok(())
}

#[tokio::test]
async fn an_expired_element_is_reported_as_removed() -> Result<()> {
    let (_node, board) = alone().await?;
    let codes = board.set::<u32>("codes");
    let mut changes = codes.changes()?;
    codes.insert(1).await?;
    assert_eq!(changes.next().await.expect("open")?, [Put(1, ())]);
    codes.insert_for(1, Duration::from_millis(200)).await?;
    assert_eq!(timeout(PATIENCE, changes.next()).await.expect("in time").expect("open")?, [Removed(1)]);
    Ok(())
}

/// Regression: reports took the newest entry of a flag, although a concurrent enable wins.
#[tokio::test(flavor = "multi_thread")]
async fn reports_show_an_enable_that_beats_a_later_disable() -> Result<()> {
    let net = network(2).await?;
    let boards = net.create("board").await?;
    let (mut feed, mut changes) = (boards[0].feed(Scope::Space, None).await?, boards[0].changes());
    feed.ready()?;
    net.isolate(0);
    boards[0].flag("open").enable().await?;
    tokio::time::sleep(Duration::from_millis(2)).await;
    boards[1].flag("open").disable().await?;
    net.heal_all();
    net.settle(&boards).await?;
    boards[0].saved().await?;

    let on = Value::Bool(true);
    let Some(Step::Changes(page)) = feed.ready()? else { panic!("the feed has both writes") };
    assert_eq!(
        Vec::from_iter(page.changes.into_iter().filter_map(|it| Some(it.after?.value))),
        [on.clone(), on.clone()]
    );
    let change = changes.next().await;
    assert_matches!(&change, Some(Change::Row { value: Some(value), .. }) if *value == on);
    assert_eq!(boards[0].explain("open", None, 1)?[0].rows[0].live[0].value, on);
    net.close().await
}
