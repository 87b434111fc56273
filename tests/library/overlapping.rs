//! Calls that close, replace or add the file of a space, two at a time.

use std::assert_matches;

use rejoin::{Error, Node, Restore, Result, Space, Ticket};

use crate::folder;
use crate::reopening::offline;

#[derive(Clone, Copy, Debug, PartialEq)]
enum Call {
    Leave,
    Join,
    Purge,
    KeepCopy,
    Forget,
}

impl Call {
    async fn run(self, node: &Node, space: &Space) -> Result<()> {
        match self {
            Self::Leave => node.leave(space).await.map(drop),
            Self::Join => node.join(&Ticket::new(space.id(), "board", [])).await.map(drop),
            Self::Purge => node.purge(space).await.map(drop),
            Self::KeepCopy => node.drop_copy(space, |_| Err("needed")).await.map(drop),
            Self::Forget => node.forget(space, true).await,
        }
    }
}

const REOPENING: [Call; 4] = [Call::Leave, Call::Join, Call::Purge, Call::KeepCopy];

/// A space that was left, so that a join opens it again.
async fn left_board(node: &Node) -> Result<Space> {
    let board = node.create("board").await?;
    board.counter("likes").add(1).await?;
    node.leave(&board).await
}

/// Regression: both calls opened the file again. The second failed, and marked the space as unusable until the next start.
#[tokio::test]
async fn both_calls_succeed_and_the_space_stays_usable() -> Result<()> {
    let home = folder();
    let node = offline(&home).await?;
    let mut likes = left_board(&node).await?.counter("likes").get()?;
    for (first, second) in REOPENING.into_iter().flat_map(|first| REOPENING.map(|second| (first, second))) {
        let board = node.leave(&node.space_named("board")?).await?;
        let outcomes = tokio::join!(first.run(&node, &board), second.run(&node, &board));
        assert_matches!(outcomes, (Ok(()), Ok(())), "{first:?} and {second:?}: {outcomes:?}");
        node.space_named("board")?.counter("likes").add(1).await?;
        likes += 1;
    }
    node.close().await?;
    assert_eq!(offline(&home).await?.space_named("board")?.counter("likes").get()?, likes);
    Ok(())
}

#[tokio::test]
async fn both_joins_return_a_working_handle() -> Result<()> {
    let home = folder();
    let node = offline(&home).await?;
    let ticket = Ticket::new(left_board(&node).await?.id(), "board", []);
    let (first, second) = tokio::try_join!(node.join(&ticket), node.join(&ticket))?;
    first.counter("likes").add(1).await?;
    assert_eq!((second.counter("likes").get()?, second.is_left()?), (2, false));
    Ok(())
}

#[tokio::test]
async fn a_forgotten_space_does_not_come_back() -> Result<()> {
    for other in [Call::Leave, Call::Purge, Call::KeepCopy] {
        for (first, second) in [(other, Call::Forget), (Call::Forget, other)] {
            let home = folder();
            let node = offline(&home).await?;
            let board = left_board(&node).await?;
            let outcomes = tokio::join!(first.run(&node, &board), second.run(&node, &board));
            let is_clear = matches!(outcomes, (Ok(()), Ok(()) | Err(Error::NoSuchSpace(_))));
            assert!(is_clear && node.space_ids().is_empty(), "{first:?} and {second:?}: {outcomes:?}");
            node.close().await?;
            assert_eq!(offline(&home).await?.space_ids(), [], "{first:?} and {second:?}");
        }
    }
    Ok(())
}

/// Regression: `close` unlocked the directory while a purge was still replacing a file in it.
#[tokio::test]
async fn closing_waits_for_a_purge() -> Result<()> {
    let home = folder();
    let node = offline(&home).await?;
    let board = left_board(&node).await?;
    let purge = tokio::spawn({
        let (node, board) = (node.clone(), board.clone());
        async move { node.purge(&board).await.map(drop) }
    });
    while board.status().is_ok() {
        tokio::task::yield_now().await;
    }
    node.close().await?;
    let file = || std::fs::read(home.path().join(format!("node/spaces/{}.redb", board.id()))).expect("read");
    let closed = file();
    let _either = purge.await.expect("no panic");
    assert!(file() == closed, "the file has changed after the close");
    assert_eq!(offline(&home).await?.space_named("board")?.counter("likes").get()?, 1);
    Ok(())
}

#[tokio::test]
async fn the_handle_of_another_node_is_never_closed() -> Result<()> {
    let (home, away) = (folder(), folder());
    let (ada, bo) = (offline(&home).await?, offline(&away).await?);
    let board = ada.create("board").await?;
    for call in [Call::Leave, Call::Purge, Call::KeepCopy, Call::Forget] {
        assert_matches!(call.run(&bo, &board).await, Err(Error::NoSuchSpace(_)), "{call:?}");
    }
    assert!(!board.is_left()? && bo.space_ids().is_empty());
    Ok(())
}

/// Regression: two spaces got one name, or the files of earlier spaces stayed behind and blocked the next restore.
#[tokio::test]
async fn a_restore_changes_nothing_if_a_name_or_a_space_appears_while_it_reads() -> Result<()> {
    let home = folder();
    let (ada, file) = (offline(&home).await?, home.path().join("backup"));
    let last = [ada.create("board").await?, ada.create("notes").await?][1].id();
    ada.backup_all(&file, false, |_| {}).await?;
    for joins in [false, true] {
        let away = folder();
        let bo = offline(&away).await?;
        let (mut other, runtime) = (Some(bo.clone()), tokio::runtime::Handle::current());
        let interfere = move |_| {
            let Some(bo) = other.take() else { return };
            let ticket = Ticket::new(last, "joined", []);
            let added = async { if joins { bo.join(&ticket).await } else { bo.create("notes").await } };
            runtime.block_on(added).expect("added");
        };
        let error = bo.restore(&file, Restore::default(), interfere).await.expect_err("refused");
        assert_matches!((joins, &error), (true, Error::SpaceHere { .. }) | (false, Error::NameTaken(_)));
        bo.close().await?;
        assert_eq!(offline(&away).await?.space_ids().len(), 1, "{error}");
    }
    Ok(())
}

/// Regression: `rejoin verify` reported damage, with exit code 4, if the node was stopped during the check.
#[tokio::test]
async fn a_check_that_a_close_interrupts_reports_no_damage() -> Result<()> {
    let home = folder();
    let node = offline(&home).await?;
    let board = node.create("board").await?;
    // Enough rows for a report of progress.
    (0..4096).try_for_each(|tag| board.set::<u32>("tags").insert(tag).detach())?;
    board.saved().await?;
    let runtime = tokio::runtime::Handle::current();
    let outcome = board.verify_telling(move |_, _| runtime.block_on(node.close()).expect("closed")).await;
    assert!(outcome.as_ref().is_err_and(Error::is_node_closed), "{outcome:?}");
    Ok(())
}
