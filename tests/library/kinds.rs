//! Two kinds of object at one path. A local write of the wrong kind fails, and kinds created concurrently both survive.

use std::assert_matches;

use rejoin::core::crdt::GCounterView;
use rejoin::core::row::Kind;
use rejoin::{Error, Grant};

use crate::{equal, folder, node};

#[tokio::test(flavor = "multi_thread")]
async fn a_wrong_kind_fails_locally_and_concurrent_kinds_both_survive() {
    let (home, away) = (folder(), folder());
    let (ada, bo) = (node(&home).await, node(&away).await);
    let board = ada.create("board").await.expect("created");
    let ticket = board.ticket(Grant::Write).await.expect("a ticket");

    board.counter("likes").add(2).await.expect("on disk");
    let slip = board.set::<String>("likes").insert("red".into()).await.expect_err("a slip");
    assert_matches!(&slip, Error::WrongKind { is: Kind::PN_COUNTER, asked: Kind::OR_SET, .. });
    assert_eq!(
        slip.to_string(),
        "`likes` is a counter on this device, and you asked for a set: use it as a counter, or choose another path"
    );
    let batch = board.batch(|batch| {
        batch.add(&board.counter("likes"), 5);
        batch.push(&board.list::<String>("likes"), "x".into());
        Ok(())
    });
    assert_matches!(batch.await, Err(Error::WrongKind { asked: Kind::LIST, .. }));
    assert_eq!(board.counter("likes").get().expect("read"), 2, "all of the batch or nothing");

    // Bo has not synced yet, so the path is free on his device.
    let away_from = bo.join_as(&rejoin::Ticket::new(board.id(), "board", []), "board").await.expect("joined");
    away_from.set::<String>("likes").insert("red".into()).await.expect("on disk");
    bo.join(&ticket).await.expect("here already");
    bo.sync(&away_from, &ada.addresses()[0]).await.expect("in sync");
    equal(&board, &away_from).await;
    for space in [&board, &away_from] {
        assert_eq!(space.counter("likes").get().expect("read"), 2);
        assert!(space.set::<String>("likes").contains("red").expect("read"));
    }
    for space in [&board, &away_from] {
        space.counter("likes").add(1).await.expect("never an error after a merge");
        space.set::<String>("likes").insert("blue".into()).await.expect("nor here");
        let third = space.register::<String>("likes").put("x".into()).await;
        assert_matches!(third, Err(Error::WrongKind { .. }));
    }
    ada.close().await.expect("closed");
    bo.close().await.expect("closed");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_merge_adds_what_each_kind_of_counter_has_gained() -> rejoin::Result<()> {
    let (node, board) = crate::alone().await?;
    let (other, visits) = (node.create("other").await?, GCounterView::at("visits")?);
    board.bounded_counter("stock").increment(100).await?;
    other.bounded_counter("stock").increment(9).await?;
    for (visited, taken, expected) in [(3, 0, (3, 109)), (0, 0, (3, 109)), (1, 4, (4, 105))] {
        other.batch(|batch| Ok(visits.add(batch.rows(), visited)?)).await?;
        other.bounded_counter("stock").decrement(taken).await?;
        board.merge_from(&other, rejoin::Run::Write).await?;
        assert_eq!(
            (board.read(|rows| visits.value(rows))?, board.bounded_counter("stock").value()?),
            expected
        );
    }
    assert_eq!(board.merge_from(&board, rejoin::Run::Write).await?, [], "a space is not added to itself");
    Ok(())
}
