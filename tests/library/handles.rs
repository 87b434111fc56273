//! The methods that most handles have: `watch`, `clear`, and reads in batches and snapshots.

use std::fmt::Debug;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use rejoin::{Commit, Result, Value, Watch};
use serde::{Deserialize, Serialize};
use tokio::time::timeout;

use crate::{PATIENCE, Task, alone, refused};

/// Returns what a watch shows before a write, and after it.
async fn around<T, C>(mut watch: Watch<T>, write: impl FnOnce() -> Commit<C>) -> Result<[T; 2]>
where
    T: Debug + Send + 'static,
    C: Send + 'static,
{
    let before = watch.next().await.expect("the node is open");
    write().await?;
    let after = timeout(PATIENCE, watch.next()).await.expect("the write wakes the watch");
    Ok([before, after.expect("the node is open")])
}

#[tokio::test]
async fn the_watch_of_each_type_shows_a_write() -> Result<()> {
    let (_node, board) = alone().await?;
    let flag = board.flag("flag");
    assert_eq!(around(flag.watch(), || flag.enable()).await?, [false, true]);
    assert_eq!(around(flag.watch(), || flag.disable()).await?, [true, false]);
    let stock = board.bounded_counter("stock");
    assert_eq!(around(stock.watch(), || stock.increment(3)).await?, [0, 3]);
    let report = board.fenced::<u8>("report");
    assert_eq!(around(report.watch(), || report.put(7, 1)).await?, [None, Some((7, 1))]);
    let title = board.register::<u8>("title");
    assert_eq!(around(title.watch(), || title.put(1)).await?, [None, Some(1)]);
    assert_eq!(around(title.watch(), || title.clear()).await?, [Some(1), None]);
    let drafts = board.multi_register::<u8>("drafts");
    assert_eq!(around(drafts.watch(), || drafts.put(1)).await?, [vec![], vec![1]]);
    let note = board.text("note");
    assert_eq!(around(note.watch(), || note.push("Hi")).await?, ["", "Hi"]);

    let history = board.log::<u8>("history");
    history.append(1).await?;
    let tails = around(history.watch(1), || history.append(2)).await?;
    assert_eq!(tails.map(|tail| Vec::from_iter(tail.iter().map(|line| line.value))), [[1], [2]]);
    let (tasks, ship) = (board.table::<Task>("tasks"), Task { title: "Ship".into(), done: false });
    assert_eq!(
        around(tasks.watch(), || tasks.insert("t1", ship.clone())).await?,
        [vec![], vec![("t1".into(), ship)]]
    );
    let open = tasks.query().equal("done", false).watch();
    assert_eq!(
        around(open, || tasks.update("t1", |task| task.done = true)).await?.map(|all| all.len()),
        [1, 0]
    );
    Ok(())
}

#[tokio::test]
async fn clearing_an_object_leaves_the_others() -> Result<()> {
    let (_node, board) = alone().await?;
    let sets = ["set", "set2"].map(|path| board.set::<u8>(path));
    let maps = ["map", "map2"].map(|path| board.map::<u8, u8>(path));
    let lists = ["list", "list2"].map(|path| board.list::<u8>(path));
    for (at, element) in [(0, 1), (0, 2), (1, 1)] {
        sets[at].insert(element).await?;
        maps[at].put(element, 9).await?;
        lists[at].push(element).await?;
    }
    sets[0].clear().await?;
    maps[0].clear().await?;
    lists[0].clear().await?;
    assert_eq!([sets[0].elements()?, sets[1].elements()?], [vec![], vec![1]]);
    assert_eq!([maps[0].is_empty()?, maps[1].is_empty()?], [true, false]);
    assert_eq!([lists[0].is_empty()?, lists[1].is_empty()?], [true, false]);
    Ok(())
}

#[tokio::test]
async fn a_batch_reads_its_own_writes_and_a_snapshot_reads_none_of_them() -> Result<()> {
    let (_node, board) = alone().await?;
    let (tasks, likes, flag) = (board.table::<Task>("tasks"), board.counter("likes"), board.flag("flag"));
    let [open, done] = [false, true].map(|done| Task { title: "Ship".into(), done });
    tasks.insert("t1", open.clone()).await?;
    likes.add(3).await?;
    let before = board.snapshot()?;
    let seen = board.batch(|batch| {
        batch.reset(&likes);
        batch.flag(&flag, true);
        batch.table(&tasks).replace("t1", done.clone());
        batch.table(&tasks).get("t1")
    });
    assert_eq!((seen.await?, likes.get()?, flag.get()?), (Some(done), 0, true));
    assert_eq!(before.record(&tasks, "t1")?, Some(open.clone()));
    assert_eq!(before.select(&tasks.query().equal("done", false))?, [("t1".into(), open)]);
    Ok(())
}

#[tokio::test]
async fn a_time_is_stored_in_milliseconds_within_8000_years_of_1970() -> Result<()> {
    #[derive(Debug, PartialEq, Serialize, Deserialize)]
    struct Due(#[serde(with = "rejoin::as_time")] SystemTime);

    let (_node, board) = alone().await?;
    let (due, stored) = (board.register::<Due>("due"), board.register::<Value>("due"));
    due.put(Due(UNIX_EPOCH - Duration::from_micros(1500))).await?;
    assert_eq!(stored.get()?, Some(Value::Time(-1)));
    assert_eq!(due.get()?, Some(Due(UNIX_EPOCH - Duration::from_millis(1))));
    refused(due.put(Due(UNIX_EPOCH + Duration::from_secs(1 << 38))).await, "8,000 years");
    Ok(())
}
