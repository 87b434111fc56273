//! Reopening a data directory. Regression: a node that was dropped and reopened got a second, empty `board`.

use rejoin::net::store::DirLock;
use rejoin::{Error, Grant, Node, Quorum, Restore, Result, Salvage};
use tempfile::TempDir;

use crate::{PATIENCE, folder, node};

pub(crate) async fn offline(home: &TempDir) -> Result<Node> {
    Node::builder(home.path().join("node")).offline(true).open().await
}

async fn drop_and_reopen() -> Result<()> {
    let (home, peer) = (folder(), Node::memory().await?);
    for round in 0..8 {
        let node = node(&home).await;
        let board = node.space_or_create("board").await?;
        assert_eq!((node.space_ids().len(), board.counter("n").get()?), (1, round));
        if round == 6 {
            let copy = peer.join(&board.ticket(Grant::Write).await?).await?;
            peer.sync(&copy, &node.addresses()[0]).await?;
        }
        board.counter("n").add(1).detach()?;
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_dropped_node_reopens_with_its_board() -> Result<()> {
    drop_and_reopen().await
}

#[tokio::test]
async fn a_dropped_node_reopens_on_a_single_thread() -> Result<()> {
    drop_and_reopen().await
}

#[tokio::test]
async fn a_dropped_node_frees_its_port_for_the_next() -> Result<()> {
    let home = folder();
    let address = node(&home).await.addresses().remove(0);
    Node::builder(home.path().join("node")).mdns(false).listen([address]).open().await?.close().await
}

#[tokio::test(start_paused = true)]
async fn a_handle_keeps_the_directory_locked() -> Result<()> {
    let home = folder();
    let likes = offline(&home).await?.create("board").await?.counter("likes");
    assert!(DirLock::take(&home.path().join("node")).is_err());
    let error = offline(&home).await.err().expect("in use");
    assert!(matches!(error, Error::InUse { .. }) && error.is_in_use(), "{error}");
    likes.add(1).await?;
    drop(likes);
    assert_eq!(offline(&home).await?.space_named("board")?.counter("likes").get()?, 1);
    Ok(())
}

#[tokio::test]
async fn every_call_after_close_reports_that_the_node_is_closed() -> Result<()> {
    let home = folder();
    let (file, address) = (home.path().join("backup"), "/memory/1".parse().expect("an address"));
    for node in [node(&home).await, Node::memory().await?] {
        let (board, team) = (node.create("board").await?, node.create_closed("team").await?);
        let refused = team.ticket(Grant::Write).await.expect_err("members only");
        assert!(refused.needs_invitation() && !refused.is_node_closed());
        let ticket = board.ticket(Grant::Write).await?;
        let token = board.token()?;
        tokio::try_join!(node.close(), node.close())?;
        let errors = [
            node.space_named("board").err(),
            node.space_by_id(&board.id()).err(),
            node.space_or_create("board").await.err(),
            node.create("board").await.err(),
            node.create_closed("other").await.err(),
            node.join(&ticket).await.err(),
            node.rename(&board, "other").await.err(),
            node.leave(&board).await.err(),
            node.forget(&board, true).await.err(),
            node.purge(&board).await.err(),
            node.sync(&board, &address).await.err(),
            node.backup(&node.spaces(), &file, |_| {}).await.err(),
            node.restore(&file, Restore::default(), |_| {}).await.err(),
            node.salvage(&file, Salvage::default()).await.err(),
            node.pause().await.err(),
            node.wake().err(),
            node.protect(None).err(),
            board.ticket(Grant::Write).await.err(),
            board.backup(&file).await.err(),
            board.read_from(1, PATIENCE).await.err(),
            board.read_after(&token, PATIENCE).await.err(),
            board.confirmed(&token, 1, PATIENCE).await.err(),
            team.let_in(PATIENCE).await.err(),
            board.status().err(),
            board.saved().await.err(),
            board.verify().await.err(),
            board.counter("n").get().err(),
            board.counter("n").add(1).confirmed_by(Quorum::Majority, PATIENCE).await.err(),
            team.invite(rejoin::Role::Write, PATIENCE).await.err(),
        ];
        let says_so =
            |error: &Error| error.is_node_closed() && error.to_string().contains("the node is closed");
        let wrong = Vec::from_iter(
            errors.iter().enumerate().filter(|(_, error)| !error.as_ref().is_some_and(says_so)),
        );
        assert!(wrong.is_empty(), "{wrong:?}");
        assert_eq!(offline(&home).await?.space_ids().len(), 2, "old handles do not hold the lock");
    }
    Ok(())
}

/// Regression: readers reported the end once or twice and then waited for ever, so a `select!` over several could hang.
/// A feed that was not waiting at that moment returned an error instead.
#[tokio::test]
async fn every_wait_for_changes_ends_after_closing() -> Result<()> {
    let (node, board) = crate::alone().await?;
    let (mut watch, mut changes) = (board.counter("n").watch(), board.changes());
    let (mut live, mut feed) =
        (board.map::<u8, u8>("m").live()?, board.feed(rejoin::Scope::Space, None).await?);
    assert!(watch.next().await.is_some() && live.next().await.is_some() && feed.next().await?.is_some());
    node.close().await?;
    for _ in 0..4 {
        let ends = async {
            [watch.next().await.is_none(), changes.next().await.is_none(), live.next().await.is_none()]
        };
        assert_eq!(tokio::time::timeout(PATIENCE, ends).await, Ok([true; 3]));
    }
    assert!(feed.next().await?.is_none());
    Ok(())
}
