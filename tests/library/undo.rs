//! Undo and redo on disk, across restarts, and with writes of other devices.

use std::assert_matches;

use rejoin::{Error, Grant};

use super::{PATIENCE, equal, folder, node};

#[tokio::test(flavor = "multi_thread")]
async fn undo_and_redo_survive_a_restart() {
    let home = folder();
    let ada = node(&home).await;
    let board = ada.create("board").await.expect("created");
    assert_matches!(board.undo().await, Err(Error::UndoOff));
    board.keep_undo(100).await.expect("on");
    let (title, likes) = (board.register::<String>("title"), board.counter("likes"));
    title.put("Board".into()).await.expect("on disk");
    let written = board.batch(|batch| {
        batch.set(&title, "Boart".into());
        batch.add(&likes, 5);
        Ok(())
    });
    written.await.expect("on disk");
    ada.close().await.expect("closed");

    let ada = node(&home).await;
    let board = ada.space_named("board").expect("there");
    let (title, likes) = (board.register::<String>("title"), board.counter("likes"));
    let undone = board.undo().await.expect("on disk").expect("something");
    assert_eq!((undone.rows, undone.left, undone.fixed), (2, 0, 0));
    assert_eq!((title.get().expect("read").as_deref(), likes.get().expect("read")), (Some("Board"), 0));
    ada.close().await.expect("closed");

    let ada = node(&home).await;
    let board = ada.space_named("board").expect("there");
    assert_eq!(board.undo_depth().expect("read"), (100, 1, 1));
    board.redo().await.expect("on disk").expect("something");
    assert_eq!(board.counter("likes").get().expect("read"), 5);
    assert_eq!(board.redo().await.expect("nothing to write"), None);
    board.verify().await.expect("sound");
    board.keep_undo(0).await.expect("off");
    ada.close().await.expect("closed");
    let ada = node(&home).await;
    let board = ada.space_named("board").expect("there");
    assert_matches!(board.undo().await, Err(Error::UndoOff), "also after a restart");
}

#[tokio::test(flavor = "multi_thread")]
async fn undo_keeps_the_writes_of_another_node() {
    let (home, away) = (folder(), folder());
    let (ada, bo) = (node(&home).await, node(&away).await);
    let board = ada.create("board").await.expect("created");
    let other = bo.join(&board.ticket(Grant::Write).await.expect("a ticket")).await.expect("joined");
    board.keep_undo(9).await.expect("on");
    let tasks = board.map::<String, i64>("tasks");
    for n in [1, 2] {
        tasks.put(format!("t{n}"), n).confirmed(1, PATIENCE).await.expect("bo has it");
    }
    other.map("tasks").put("t2".to_owned(), 7).confirmed(1, PATIENCE).await.expect("ada has it");
    let undone = board.undo().await.expect("made").expect("something");
    assert_eq!((undone.rows, undone.left), (0, 1));
    board.undo().confirmed(1, PATIENCE).await.expect("bo has it").expect("something");
    equal(&board, &other).await;
    let all = other.map::<String, i64>("tasks").entries().expect("read");
    assert_eq!(all, [("t2".to_owned(), 7)]);
}

/// Undo does not revert a `put` in a document. The cached document stays consistent with its rows.
#[cfg(feature = "document")]
#[tokio::test(flavor = "multi_thread")]
async fn undo_does_not_revert_a_put_in_a_document() {
    let home = folder();
    let ada = node(&home).await;
    let board = ada.create("board").await.expect("created");
    board.keep_undo(9).await.expect("on");
    let plan = board.document("plan");
    plan.put("owner", "Ada").await.expect("on disk");
    let undone = board.undo().await.expect("made").expect("something");
    assert_eq!((undone.rows, undone.left), (0, 0));
    assert!(undone.fixed > 0);
    plan.put("reader", "Bo").await.expect("on disk");
    board.undo().await.expect("made").expect("something");
    for (path, name) in [("owner", "Ada"), ("reader", "Bo")] {
        assert_eq!(plan.get::<String>(path).expect("read").as_deref(), Some(name));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn undoing_a_reset_keeps_two_earlier_concurrent_resets() -> rejoin::Result<()> {
    let (home, away) = (folder(), folder());
    let (ada, bo) = (node(&home).await, node(&away).await);
    let board = ada.create("board").await?;
    let copy = bo.join(&board.ticket(Grant::Write).await?).await?;
    let likes = board.counter("likes");
    likes.add(5).confirmed(1, PATIENCE).await?;
    bo.pause().await?;
    likes.add(2).await?;
    likes.reset().await?;
    // This reset is the newer one, and has seen less.
    tokio::time::sleep(std::time::Duration::from_millis(2)).await;
    copy.counter("likes").reset().await?;
    bo.resume().await?;
    equal(&board, &copy).await;

    board.keep_undo(9).await?;
    likes.add(30).await?;
    likes.reset().await?;
    board.undo().await?;
    assert_eq!(likes.get()?, 30);
    Ok(())
}
