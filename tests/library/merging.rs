//! What a merge of two spaces copies, and what it reports.

use std::time::Duration;

use rejoin::testing::network;
use rejoin::{Copied, Result, Run, Value};
use serde_json::json;

use crate::{alone, until};

/// Each path with its added, changed, equal and kept rows.
pub(crate) fn counts(report: &[Copied]) -> Vec<(&str, [u64; 4])> {
    report.iter().map(|it| (&*it.path, [it.added, it.changed, it.equal, it.kept])).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_merge_may_be_larger_than_a_transaction() -> Result<()> {
    let (node, board) = alone().await?;
    let (many, large) = (board.map::<u32, u32>("many"), board.map::<u32, String>("large"));
    for part in 0..5 {
        let written = board.batch(|batch| {
            (0..1000).for_each(|key| batch.put(&many, part * 1000 + key, key));
            batch.put(&large, part, "a".repeat(250_000));
            Ok(())
        });
        written.await?;
    }
    let copy = node.create("copy").await?;
    let report = copy.merge_from(&board, Run::Write).await?;
    assert_eq!(counts(&report), [("large", [5, 0, 0, 0]), ("many", [5000, 0, 0, 0])]);
    assert!(
        copy.map("many").entries()? == many.entries()? && copy.map("large").entries()? == large.entries()?
    );
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_merge_adds_a_gain_once_and_skips_settings_and_expired_rows() -> Result<()> {
    let (node, board) = alone().await?;
    let (second, third) = (node.create("second").await?, node.create("third").await?);
    let code = board.register::<u8>("code");
    code.put_for(1, Duration::from_millis(1)).await?;
    until("it expires", || code.get().is_ok_and(|code| code.is_none())).await;
    board.counter("likes").add(3).await?;
    assert_eq!(counts(&second.merge_from(&board, Run::Write).await?), [("likes", [0, 1, 0, 0])]);
    let root = second.root()?;
    assert_eq!(counts(&second.merge_from(&board, Run::Write).await?), [("likes", [0, 0, 1, 0])]);
    assert_eq!(second.root()?, root);
    // The second space has a setting now: the record of its merges.
    assert_eq!(counts(&third.merge_from(&second, Run::Write).await?), [("likes", [0, 1, 0, 0])]);
    Ok(())
}

/// The undo subtracted the amount and kept the record of the merge. So no later merge added that amount.
#[tokio::test(flavor = "multi_thread")]
async fn a_merge_after_an_undo_loses_no_amount() -> Result<()> {
    let (node, board) = alone().await?;
    let copy = node.create("copy").await?;
    board.counter("likes").add(3).await?;
    copy.keep_undo(9).await?;
    copy.merge_from(&board, Run::Write).await?;
    copy.undo().await?;
    copy.merge_from(&board, Run::Write).await?;
    assert_eq!(copy.counter("likes").get()?, 3);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_merge_keeps_concurrent_fields_and_finds_a_key_in_another_spelling() -> Result<()> {
    let net = network(2).await?;
    let (boards, copy) = (net.create("board").await?, net.nodes()[0].create("copy").await?);
    let [ada, bo, tasks] = [&boards[0], &boards[1], &copy].map(|space| space.table::<Value>("tasks"));
    copy.map("names").put("17".to_owned(), 1).await?;
    boards[0].map("names").put(17, 1).await?;
    tasks.upsert("t1", json!({ "due": 3 })).await?;
    net.cut_all();
    ada.upsert("t1", json!({ "title": "Ship" })).await?;
    bo.upsert("t1", json!({ "done": true })).await?;
    net.heal_all();
    net.settle(&boards).await?;
    let fields = || Ok::<_, rejoin::Error>(json!(tasks.get("t1")?));
    for (run, record) in [
        (Run::Preview, json!({ "due": 3 })),
        (Run::Write, json!({ "due": 3, "title": "Ship", "done": true })),
    ] {
        let report = copy.merge_from(&boards[0], run).await?;
        assert_eq!(counts(&report), [("names", [0, 0, 1, 0]), ("tasks", [0, 1, 0, 0])]);
        assert_eq!(fields()?, record);
    }
    net.close().await
}
