//! What a restore takes from a backup, and when a backup is not replaced.

use std::assert_matches;
use std::time::Duration;

use rejoin::net::backup::Progress;
use rejoin::testing::network;
use rejoin::{Error, Restore, Result, Run, Value};
use serde_json::json;

use crate::merging::counts;
use crate::reopening::offline;
use crate::{alone, folder, until};

#[tokio::test(flavor = "multi_thread")]
async fn rows_come_only_from_the_same_space_and_the_named_path() -> Result<()> {
    let (home, (node, board)) = (folder(), alone().await?);
    let (backup, other) = (home.path().join("backup"), node.create("other").await?);
    let (tasks, tags, notes) = (board.map::<u8, u8>("tasks"), board.set::<u8>("tags"), board.text("notes"));
    for key in 1..=3 {
        tasks.put(key, key).await?;
    }
    tags.insert(1).await?;
    notes.set("saved").await?;
    other.map("tasks").put(9, 9).await?;
    other.text("foreign").set("other").await?;
    node.backup_all(&backup, false, |_| {}).await?;
    tasks.remove(&1).await?;
    tasks.put(2, 20).await?;
    tags.clear().await?;
    notes.set("").await?;

    let (root, missing) = (board.root()?, [1, 0, 0, 0]);
    let report = board.restore_rows(&backup, None, Run::Preview).await?;
    assert_eq!(counts(&report), [("notes", missing), ("tags", missing), ("tasks", [1, 0, 1, 1])]);
    assert_eq!(board.root()?, root);
    board.restore_rows(&backup, Some("tasks"), Run::Write).await?;
    assert_eq!((tasks.entries()?, tags.len()?, notes.len()?), (vec![(1, 1), (2, 20), (3, 3)], 0, 0));
    board.restore_rows(&backup, None, Run::Write).await?;
    let report = board.restore_rows(&backup, None, Run::Write).await?;
    assert_eq!(counts(&report), [("notes", [0, 0, 1, 0]), ("tags", [0, 0, 1, 0]), ("tasks", [0, 0, 2, 1])]);

    let outcome = node.create("later").await?.restore_rows(&backup, None, Run::Write).await;
    assert_matches!(outcome, Err(Error::NotInBackup { .. }));
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_row_that_exists_stays_even_if_the_backup_is_newer() -> Result<()> {
    let (home, net) = (folder(), network(2).await?);
    let (boards, backup) = (net.create("board").await?, home.path().join("backup"));
    for (board, value) in boards.iter().zip([1, 2]) {
        net.settle(&boards).await?;
        if value == 2 {
            net.cut_all();
        }
        board.register("mark").put(value).await?;
        board.table::<Value>("tasks").upsert("edited", json!({ "due": value })).await?;
        board.table::<Value>("tasks").upsert("same", json!({ "due": 0 })).await?;
    }
    boards[1].backup(&backup).await?;
    let root = boards[0].root()?;
    let report = boards[0].restore_rows(&backup, None, Run::Write).await?;
    assert_eq!(counts(&report), [("mark", [0, 0, 0, 1]), ("tasks", [0, 0, 1, 1])]);
    assert_eq!(boards[0].root()?, root);
    net.close().await
}

#[tokio::test(flavor = "multi_thread")]
async fn a_large_space_is_restored_by_a_part_of_its_id_and_only_once() -> Result<()> {
    let (home, (source, board)) = (folder(), alone().await?);
    let (backup, id) = (home.path().join("backup"), board.id().to_string());
    // More than a restore writes in one commit.
    for key in 0..36 {
        board.map("large").put(key, "a".repeat(250_000)).await?;
    }
    source.create("other").await?;
    source.backup_all(&backup, false, |_| {}).await?;
    let node = offline(&home).await?;
    let restore = async |only: &str| {
        node.restore(&backup, Restore { only: Some(only.into()), name: None }, |_| {}).await
    };
    assert_matches!(restore(&id[..7]).await, Err(Error::NotInBackup { .. }));
    let restored = restore(&id[..8]).await?.remove(0).0;
    assert_eq!((restored.root()?, node.space_ids().len()), (board.root()?, 1));
    assert_matches!(restore("board").await, Err(Error::SpaceHere { .. }));
    restored.verify().await?;
    node.close().await
}

#[tokio::test(flavor = "multi_thread")]
async fn a_backup_is_kept_if_all_its_rows_are_gone_or_over_half_and_ten() -> Result<()> {
    for (before, now, is_kept) in
        [(1, 0, true), (10, 1, false), (11, 1, true), (30, 15, false), (30, 14, true)]
    {
        let (home, (node, board)) = (folder(), alone().await?);
        let (backup, tags) = (home.path().join("backup"), board.set::<u8>("tags"));
        (0..before).try_for_each(|tag| tags.insert(tag).detach())?;
        board.saved().await?;
        board.backup(&backup).await?;
        (now..before).try_for_each(|tag| tags.remove(&tag).detach())?;
        board.saved().await?;
        let outcome = node.backup_all(&backup, false, |_| {}).await;
        assert_eq!(
            matches!(outcome, Err(Error::BackupShrinks { .. })),
            is_kept,
            "{before} to {now}: {outcome:?}"
        );
        node.backup_all(&backup, true, |_| {}).await?;
    }
    Ok(())
}

/// Regression: keys counted as data in the new backup, and hid the loss. In the old one, their counter rows raised a false alarm.
#[tokio::test(flavor = "multi_thread")]
async fn idempotency_keys_neither_hide_a_loss_nor_count_as_one() -> Result<()> {
    for is_cleared in [true, false] {
        let (home, (node, board)) = (folder(), alone().await?);
        let (backup, tags) = (home.path().join("backup"), board.set::<u8>("tags"));
        let written = board.batch(|batch| {
            for order in 0..60 {
                batch.once(&order.to_string())?;
                batch.add(&board.counter("orders"), 1);
                batch.insert(&tags, order % 20);
            }
            Ok(())
        });
        written.await?;
        board.backup(&backup).await?;
        if is_cleared {
            tags.clear().await?;
            let outcome = board.backup(&backup).await;
            assert_matches!(outcome, Err(Error::BackupShrinks { before: 21, now: 1, .. }));
        } else {
            assert_eq!(board.forget_once(std::time::SystemTime::now() + Duration::from_secs(60)).await?, 120);
            assert_eq!(board.backup(&backup).await?.contents.rows, 21);
        }
        node.close().await?;
    }
    Ok(())
}

/// The check came before the snapshots, so the good backup was replaced.
#[tokio::test(flavor = "multi_thread")]
async fn a_backup_is_kept_if_a_space_is_cleared_while_an_earlier_one_is_written() -> Result<()> {
    let (home, (node, board)) = (folder(), alone().await?);
    let (backup, spaces) = (home.path().join("backup"), [board, node.create("other").await?]);
    for space in &spaces {
        space.set::<u8>("tags").insert(1).await?;
    }
    node.backup_all(&backup, false, |_| {}).await?;
    let before = std::fs::read(&backup).expect("a file");
    let runtime = tokio::runtime::Handle::current();
    let clear_the_other = move |progress: Progress| {
        for space in spaces.iter().filter(|space| space.id() != progress.space) {
            runtime.block_on(space.set::<u8>("tags").clear().into_future()).expect("it is stored");
        }
    };
    let outcome = node.backup_all(&backup, false, clear_the_other).await;
    assert_matches!(outcome, Err(Error::BackupShrinks { before: 1, now: 0, .. }));
    assert_eq!(std::fs::read(&backup).expect("a file"), before);
    assert_eq!(std::fs::read_dir(home.path()).expect("a folder").count(), 1, "no draft is left");
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_row_that_has_expired_since_the_backup_is_not_restored() -> Result<()> {
    let (home, (node, board)) = (folder(), alone().await?);
    let (backup, codes) = (home.path().join("backup"), board.map::<u8, u8>("codes"));
    codes.put(1, 1).await?;
    codes.put_for(2, 2, Duration::from_millis(1)).await?;
    node.backup_all(&backup, false, |_| {}).await?;
    until("it expires", || codes.get(&2).is_ok_and(|code| code.is_none())).await;
    codes.clear().await?;
    assert_eq!(counts(&board.restore_rows(&backup, None, Run::Write).await?), [("codes", [1, 0, 0, 0])]);
    node.close().await
}
