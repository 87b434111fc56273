//! Fenced values: a deposed leader's write loses, whichever way it takes.

use rejoin::testing::network;
use rejoin::{Result, Run, Space};

use super::{alone, refused};

fn shown(space: &Space) -> Result<Option<(u64, String)>> {
    space.fenced("report").get()
}

async fn put(space: &Space, token: u64, text: &str) -> Result<bool> {
    space.fenced::<String>("report").put(token, text.into()).await
}

#[tokio::test(start_paused = true)]
async fn a_late_write_loses_on_every_device() -> Result<()> {
    let network = network(3).await?;
    let boards = network.create("board").await?;
    assert!(put(&boards[0], 7, "old").await?);
    network.settle(&boards).await?;
    network.isolate(0);
    assert!(put(&boards[1], 8, "new").await?);
    for late in ["late", "later", "latest"] {
        assert!(put(&boards[0], 7, late).await?, "it has not seen the higher token");
    }
    network.heal_all();
    network.settle(&boards).await?;
    for board in &boards {
        let write = board.fenced::<String>("report").put(7, "after it has seen".into());
        assert!(!write.is_change() && !write.await?);
        assert_eq!(shown(board)?, Some((8, "new".into())));
    }
    assert!(put(&boards[2], 9, "next").await?);
    assert_eq!(boards[2].status()?.rows, 1, "the rows of lower tokens are gone");
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn no_undo_merge_or_batch_lowers_the_token() -> Result<()> {
    let (node, board) = alone().await?;
    board.keep_undo(10).await?;
    for (token, text) in [(7, "old"), (8, "new"), (8, "newer")] {
        put(&board, token, text).await?;
    }
    for _ in 0..3 {
        board.undo().await?;
        assert_eq!(shown(&board)?, Some((8, "new".into())));
    }
    let other = node.create("other").await?;
    put(&other, 7, "with a later time").await?;
    board.merge_from(&other, Run::Write).await?;
    let report = board.fenced::<String>("report");
    assert!(!board.batch(|batch| Ok(batch.force().set_fenced(&report, 7, "forced".into()))).await?);
    assert_eq!(shown(&board)?, Some((8, "new".into())));
    refused(put(&board, u64::MAX, "too high").await, "2^63");
    Ok(())
}
