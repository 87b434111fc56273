//! Rows with a time to live: reading, watching and removal.

use std::time::{Duration, SystemTime};

use rejoin::{Grant, Node, Result};
use tokio::time::timeout;

use crate::{PATIENCE, alone, equal};

const SHORT: Duration = Duration::from_secs(2);
const LONG: Duration = Duration::from_secs(3600);

#[tokio::test(flavor = "multi_thread")]
async fn expired_rows_are_hidden_and_their_author_removes_them() {
    let listen = "/ip4/127.0.0.1/tcp/0".parse().expect("an address");
    let soon = Node::memory_builder().remove_expired_after(Duration::ZERO).counts_as_disk(true);
    let ada = soon.listen([listen]).open().await.expect("opens");
    let bo = Node::memory_builder().counts_as_disk(true).open().await.expect("opens");
    let board = ada.create("board").await.expect("created");
    let copy = bo.join(&board.ticket(Grant::Write).await.expect("a ticket")).await.expect("joined");
    let codes = board.map::<String, u32>("codes");
    let by_value = codes.index(&[""]).await.expect("built");
    let before = SystemTime::now();
    codes.put("stays".into(), 1).await.expect("kept");
    let (all, online) = (board.set::<String>("all"), board.set::<String>("online"));
    let batch = board.batch(|batch| {
        batch.put_for(&codes, "goes".into(), 2, SHORT);
        batch.put_for(&codes, "later".into(), 3, LONG);
        batch.insert_for(&online, "ada".into(), SHORT);
        batch.insert_for(&all, "bo".into(), LONG);
        batch.insert(&all, "ada".into());
        Ok(())
    });
    batch.confirmed(1, PATIENCE).await.expect("bo has it");
    board.register::<u8>("mark").put_for(9, SHORT).await.expect("kept");
    let snapshot = board.snapshot().expect("taken");
    let expires = codes.expires("goes").expect("read").expect("it does");
    // Row timestamps have millisecond resolution.
    let about = Duration::from_millis(1);
    assert!(expires + about >= before + SHORT && expires <= SystemTime::now() + SHORT, "{expires:?}");
    assert_eq!(codes.expires("stays").expect("read"), None);

    // Watches report the expiry on both devices.
    for space in [&board, &copy] {
        let mut watch = space.map::<String, u32>("codes").watch();
        let gone = async { while watch.next().await.expect("open").iter().any(|(key, _)| key == "goes") {} };
        timeout(PATIENCE, gone).await.expect("in time");
        let set = space.set::<String>("online");
        assert!(set.is_empty().expect("read") && !set.contains("ada").expect("read"));
        assert_eq!(space.map::<String, u32>("codes").get("goes").expect("read"), None);
    }
    assert_eq!(by_value.query().keys().expect("found"), ["stays", "later"]);
    assert_eq!(snapshot.get(&codes, "goes").expect("read"), Some(2), "a snapshot is of one moment");
    assert_eq!(snapshot.value(&board.register::<u8>("mark")).expect("read"), Some(9));
    drop(snapshot);

    // The author removes the rows, and the removal syncs like any other change.
    let rows = |space: &rejoin::Space| space.status().expect("read").rows;
    let swept = async {
        while rows(&copy) != 4 {
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    };
    timeout(PATIENCE, swept).await.expect("in time");
    equal(&board, &copy).await;
    assert_eq!(codes.entries().expect("read"), [("later".into(), 3), ("stays".into(), 1)]);
    let paths: Vec<String> = copy.objects().expect("read").into_iter().map(|object| object.path).collect();
    assert_eq!(paths, ["all", "codes"]);
    // A new put without a time to live clears the expiry.
    codes.put("later".into(), 4).await.expect("kept");
    assert_eq!(codes.expires("later").expect("read"), None);
    ada.close().await.expect("closed");
    bo.close().await.expect("closed");
}

#[tokio::test]
async fn a_watch_drops_an_expired_row_before_its_removal() -> Result<()> {
    let (node, board) = alone().await?;
    let codes = board.map::<u8, u8>("codes");
    codes.put_for(1, 1, SHORT / 2).await?;
    codes.put_for(2, 2, SHORT).await?;
    let mut watch = codes.watch();
    watch.next().await.expect("open");
    // The first expiry is cancelled, and must not hold up the second.
    codes.put(1, 1).await?;
    let gone = async { while watch.next().await.expect("open") != [(1, 1)] {} };
    timeout(PATIENCE, gone).await.expect("in time");
    assert_eq!(board.status()?.rows, 2);
    node.close().await
}
