//! Receipts: which devices can confirm a write, majorities, and reads that query peers first.

use std::assert_matches;
use std::time::Duration;

use rejoin::core::clock::Frontier;
use rejoin::testing::network;
use rejoin::{Commit, Error, Grant, Node, PeerId, Quorum, Space};

use crate::{PATIENCE, folder, node};

const SOON: Duration = Duration::from_millis(300);

#[tokio::test(flavor = "multi_thread")]
async fn a_node_in_memory_confirms_nothing() {
    let home = folder();
    let ada = node(&home).await;
    let board = ada.create("board").await.expect("created");
    let bo = Node::memory().await.expect("opens");
    let copy = bo.join(&board.ticket(Grant::Write).await.expect("a ticket")).await.expect("joined");
    board.counter("likes").add(1).await.expect("kept");
    bo.sync(&copy, &ada.addresses()[0]).await.expect("in sync");

    let none =
        board.counter("likes").add(1).confirmed(1, SOON).await.expect_err("it has it, and keeps nothing");
    assert_matches!(none, Error::NotConfirmed { got: 0, wanted: 1, .. }, "{none}");
    assert_eq!(board.status().expect("read").unsynced, 2, "both are only on this disk");
    copy.counter("likes").add(1).confirmed(1, PATIENCE).await.expect("ada keeps it");
    for node in [ada, bo] {
        node.close().await.expect("closed");
    }
}

/// Regression: the retry had nothing to write, and was confirmed at once although no other device had the change.
#[tokio::test(start_paused = true)]
async fn a_retry_is_not_confirmed_before_its_first_attempt() -> rejoin::Result<()> {
    let writes: [fn(&Space) -> Commit<()>; 4] = [
        |board| board.map::<u8, u8>("cards").remove(&1),
        |board| board.map::<u8, u8>("cards").clear(),
        |board| board.batch(|batch| batch.once("order-17").map(drop)),
        |board| board.text("note").set("plan"),
    ];
    for write in writes {
        let net = network(2).await?;
        let board = net.create("board").await?.remove(0);
        board.map::<u8, u8>("cards").put(1, 1).confirmed(1, PATIENCE).await?;
        net.cut(0, 1);
        for is_first in [true, false] {
            let commit = write(&board);
            assert_eq!((commit.is_change(), commit.token().is_some()), (is_first, is_first));
            let outcome = commit.confirmed(1, SOON).await;
            assert_matches!(outcome, Err(Error::NotConfirmed { got: 0, .. }));
        }
        net.heal(0, 1);
        write(&board).confirmed(1, PATIENCE).await?;
        net.close().await?;
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_majority_is_one_of_declared_voters() {
    let net = network(4).await.expect("opens");
    let boards = net.create("board").await.expect("created");
    let ids: Vec<_> = net.nodes().iter().map(Node::id).collect();
    let likes = boards[0].counter("likes");

    let no_voters = likes.add(1).confirmed_by(Quorum::Majority, PATIENCE).await.expect_err("of whom?");
    assert!(
        matches!(no_voters, Error::NoVoters) && no_voters.to_string().contains("set_voters"),
        "{no_voters}"
    );
    boards[1].set_voters(&[ids[0], ids[1], ids[2], ids[1]]).await.expect("kept");
    net.settle(&boards).await.expect("equal");
    assert_eq!(boards[3].voters().expect("read").len(), 3, "each once, and known everywhere");
    likes.add(1).confirmed_by(Quorum::Majority, PATIENCE).await.expect("three of three");

    // With one voter offline, two are a majority. With two offline there is no majority, even though a non-voter is online.
    net.isolate(2);
    likes.add(1).confirmed_by(Quorum::Majority, PATIENCE).await.expect("two of three");
    let late = likes.add(1).confirmed_by(Quorum::Peer(ids[2]), SOON).await.expect_err("it is away");
    assert!(
        late.to_string().contains(&format!("0 of 1 devices have it after 0 s, not yet {}", ids[2])),
        "{late}"
    );
    net.isolate(1);
    let alone = likes.add(1).confirmed_by(Quorum::Majority, SOON).await.expect_err("one of three");
    let Error::NotConfirmed { got: 1, wanted: 2, missing, .. } = &alone else { panic!("{alone}") };
    assert_eq!(missing.len(), 2);
    assert!(alone.to_string().ends_with("the change is kept and goes on syncing"), "{alone}");
    // The fourth device is not a voter, but it can wait for a named peer.
    net.heal(1, 3);
    boards[3].counter("likes").add(1).confirmed_by(Quorum::Peer(ids[1]), PATIENCE).await.expect("it has it");
    likes.add(1).confirmed_by(Quorum::Peer(ids[0]), SOON).await.expect("this very device");
    net.close().await.expect("closed");
}

/// Otherwise both halves of a partition could confirm their writes.
#[tokio::test(flavor = "multi_thread")]
async fn half_of_the_voters_are_no_majority() {
    let net = network(2).await.expect("opens");
    let boards = net.create("board").await.expect("created");
    let away = [PeerId::random(), PeerId::random()];
    let ids: Vec<_> = net.nodes().iter().map(Node::id).chain(away).collect();
    boards[0].set_voters(&ids).confirmed(1, PATIENCE).await.expect("on both");
    let half = boards[0].confirmed_by(&boards[0].token().expect("read"), Quorum::Majority, SOON).await;
    let Err(Error::NotConfirmed { got: 2, wanted: 3, missing, .. }) = half else { panic!("{half:?}") };
    assert!(missing.len() == 2 && away.iter().all(|peer| missing.contains(peer)), "{missing:?}");
    net.close().await.expect("closed");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_read_that_asks_others_shows_what_they_hold() {
    let net = network(3).await.expect("opens");
    let boards = net.create("board").await.expect("created");
    net.settle(&boards).await.expect("equal");
    net.isolate(2);
    boards[0].counter("likes").add(7).confirmed(1, PATIENCE).await.expect("on two of three");
    let far = boards[2].read_from(1, SOON).await.expect_err("no peer is reachable");
    assert!(matches!(far, Error::NotRead { got: 0, wanted: 1, .. }) && far.is_retryable(), "{far}");
    assert_eq!(boards[2].counter("likes").get().expect("read"), 0);

    // Either peer can answer: two copies written and two read must overlap among three devices.
    net.heal(1, 2);
    boards[2].read_from(1, PATIENCE).await.expect("one answers");
    assert_eq!(boards[2].counter("likes").get().expect("read"), 7);
    boards[2].read_from(2, SOON).await.expect_err("the other is away");
    net.close().await.expect("closed");
}

/// Regression: a voter counted itself as confirming another device's change that it had never received.
#[tokio::test(flavor = "multi_thread")]
async fn a_device_confirms_only_changes_that_it_has() {
    let net = network(2).await.expect("opens");
    let boards = net.create("board").await.expect("created");
    let own = net.nodes()[0].id();
    boards[0].set_voters(&[own]).await.expect("kept");
    net.settle(&boards).await.expect("equal");
    net.cut(0, 1);
    let written = boards[1].counter("likes").add(1);
    let token = written.token().expect("something was written");
    written.await.expect("kept");
    let early = boards[0].confirmed_by(&token, Quorum::Majority, SOON).await.expect_err("it is not here");
    let Error::NotConfirmed { got: 0, wanted: 1, missing, .. } = &early else { panic!("{early}") };
    assert_eq!(*missing, [own]);
    net.heal(0, 1);
    boards[0].confirmed_by(&token, Quorum::Majority, PATIENCE).await.expect("it has come");
    assert_eq!(boards[0].counter("likes").get().expect("read"), 1);
    net.close().await.expect("closed");
}

/// Regression: the time limit began again for each change of a token, so a wait could take a multiple of it.
#[tokio::test(flavor = "multi_thread")]
async fn the_time_limit_covers_all_changes_of_a_token() {
    let net = network(3).await.expect("opens");
    let boards = net.create("board").await.expect("created");
    net.settle(&boards).await.expect("equal");
    [(0, 1), (0, 2), (1, 2)].into_iter().for_each(|(one, other)| net.cut(one, other));
    let mut writes = [1, 2].map(|writer| {
        let token = boards[writer].counter("likes").add(1).token().expect("something was written");
        (token.dots().next().expect("it has a dot"), writer)
    });
    writes.sort();
    let token = Frontier::from_dots(writes.map(|(dot, _)| dot)).into();
    let heal = async {
        for (_, writer) in writes {
            tokio::time::sleep(2 * SOON).await;
            net.heal(0, writer);
        }
    };
    let wait = boards[0].confirmed_by(&token, Quorum::Peer(net.nodes()[0].id()), 3 * SOON);
    let (late, ()) = tokio::join!(biased; wait, heal);
    assert_matches!(late, Err(Error::NotConfirmed { after, .. }) if after == 3 * SOON);
    net.close().await.expect("closed");
}

/// Regression: a read never queried more than sixteen peers.
#[tokio::test(flavor = "multi_thread")]
async fn a_read_queries_as_many_peers_as_requested() {
    let net = network(18).await.expect("opens");
    let boards = net.create("board").await.expect("created");
    boards[0].read_from(17, 3 * PATIENCE).await.expect("all are there");
    net.close().await.expect("closed");
}

/// Regression: sixteen peers without the space were asked again and again, and the one that had it never got a turn.
#[tokio::test(flavor = "multi_thread")]
async fn a_read_reaches_a_holder_among_many_devices_of_other_spaces() -> rejoin::Result<()> {
    let net = network(18).await?;
    let board = net.nodes()[0].create("board").await?;
    let last = net.nodes()[1..].iter().max_by_key(|node| node.id()).expect("there are nodes");
    let copy = last.join(&board.ticket(Grant::Write).await?).await?;
    copy.counter("likes").add(7).await?;
    crate::until("all are connected", || board.summary().is_ok_and(|it| it.peers.len() == 17)).await;
    board.read_from(1, PATIENCE).await?;
    assert_eq!(board.counter("likes").get()?, 7);
    net.close().await
}
