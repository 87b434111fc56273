//! Leaving a space, joining it again, and deleting it.

use std::assert_matches;
use std::ops::ControlFlow;

use rejoin::core::SpaceId;
use rejoin::core::store::{Commit, Store, Table};
use rejoin::net::store::{OpenOptions, RedbStore};
use rejoin::{Error, Grant, Multiaddr, Node, Ticket};

use crate::{PATIENCE, equal, folder, node};

#[tokio::test(flavor = "multi_thread")]
async fn leave_keeps_local_data_and_forget_deletes_it() {
    let (home, away) = (folder(), folder());
    let (ada, bo) = (node(&home).await, node(&away).await);
    let board = ada.create("board").await.expect("created");
    let ticket = board.ticket(Grant::Write).await.expect("a ticket");
    let copy = bo.join(&ticket).await.expect("joined");
    board.counter("likes").add(2).confirmed(1, PATIENCE).await.expect("bo has it");

    let left = bo.leave(&copy).await.expect("left");
    assert!(
        left.is_left().expect("read") && copy.counter("likes").get().is_err(),
        "the old handle is closed"
    );
    left.counter("likes").add(1).await.expect("on disk");
    board.counter("likes").add(10).await.expect("on disk");
    let refused = bo.sync(&left, &ada.addresses()[0]).await.expect_err("left");
    assert_eq!(refused.to_string(), "this device has left `board`: join it again with a ticket to sync it");
    bo.close().await.expect("closed");
    let bo = node(&away).await;
    let left = bo.space_named("board").expect("it is still here");
    assert_eq!((left.is_left().expect("read"), left.counter("likes").get().expect("read")), (true, 3));
    let asked = ada.sync(&board, &bo.addresses()[0]).await;
    assert!(asked.is_err(), "nor does it answer others: {asked:?}");

    let only_here = bo.forget(&left, false).await.expect_err("one change is nowhere else");
    assert_matches!(&only_here, Error::OnlyHere { changes: 1, .. });
    assert_eq!(left.counter("likes").get().expect("untouched"), 3);
    let again = bo.join(&ticket).await.expect("joined");
    bo.sync(&again, &ada.addresses()[0]).await.expect("in sync");
    equal(&board, &again).await;
    assert_eq!(again.counter("likes").get().expect("read"), 13);

    bo.forget(&again, false).await.expect("all of it is elsewhere");
    assert_matches!(bo.space_named("board"), Err(Error::NoSuchSpace(_)));
    bo.close().await.expect("closed");
    let bo = node(&away).await;
    assert!(bo.spaces().is_empty() && bo.unusable().is_empty(), "the file is gone");
    let rejoined = bo.join(&ticket).await.expect("joined");
    bo.sync(&rejoined, &ada.addresses()[0]).await.expect("in sync");
    assert_eq!(rejoined.counter("likes").get().expect("read"), 13);
    ada.close().await.expect("closed");
    bo.close().await.expect("closed");
}

/// Regression: a damaged space that had been left was recreated, and then synced again.
#[tokio::test(flavor = "multi_thread")]
async fn a_damaged_space_that_was_left_stays_left() {
    let home = folder();
    let ada = node(&home).await;
    let board = ada.create("board").await.expect("created");
    board.counter("likes").add(2).await.expect("on disk");
    ada.leave(&board).await.expect("left");
    ada.close().await.expect("closed");
    let file = home.path().join(format!("node/spaces/{}.redb", board.id()));
    let (store, writer) = RedbStore::open(&file, &OpenOptions::default()).expect("a store");
    let mut row = Vec::new();
    let mut take = |key: &[u8], _: &[u8]| {
        row = key.to_vec();
        ControlFlow::Break(())
    };
    store.scan(Table::Rows, &[], &mut take).expect("read");
    writer.commit(&Commit::new(0, vec![(Table::Rows, row, None)])).expect("written");
    store.leave_open();
    drop(writer);

    let ada = node(&home).await;
    assert!(ada.spaces().is_empty() && ada.quarantined().is_empty(), "it is left alone");
    let unusable = ada.unusable();
    assert!(unusable[0].0 == board.id() && matches!(&*unusable[0].1, Error::Damaged(_)), "{unusable:?}");
    ada.close().await.expect("closed");
}

/// An address that fails without a socket, because no transport supports it.
fn dead(number: u8) -> Multiaddr {
    format!("/memory/{number}").parse().expect("an address")
}

/// Regression: a node went on dialling the devices of a space that it had left, until it was restarted.
#[tokio::test(flavor = "multi_thread")]
async fn a_node_dials_only_the_addresses_that_it_still_needs() {
    let home = folder();
    let node = Node::builder(home.path()).mdns(false).listen([]).peer(dead(0)).open().await.expect("opens");
    let join = async |id: u8, addresses: [u8; 3]| {
        let ticket = Ticket::new(SpaceId([id; 32]), "board", addresses.map(dead));
        node.join(&ticket).await.expect("joined")
    };
    let dials = async |wanted: &[u8]| {
        let network = node.network().expect("online");
        // The network answers this after the earlier requests.
        network.pause(false).await.expect("it runs");
        let mut kept: Vec<_> = network.kept().borrow().iter().map(|kept| kept.address.clone()).collect();
        kept.sort();
        assert_eq!(kept, wanted.iter().copied().map(dead).collect::<Vec<_>>());
    };
    let (first, second) = (join(1, [0, 1, 2]).await, join(2, [2, 3, 4]).await);
    dials(&[0, 1, 2, 3, 4]).await;
    node.leave(&first).await.expect("left");
    dials(&[0, 2, 3, 4]).await;
    node.set_known_peers(&second, vec![dead(2), dead(5)]).await.expect("saved");
    dials(&[0, 2, 5]).await;
    node.forget(&second, false).await.expect("it has no changes");
    dials(&[0]).await;
    node.close().await.expect("closed");
}

/// Regression: after a hub had moved, a device with its new ticket passed on only the old addresses.
#[tokio::test(flavor = "multi_thread")]
async fn a_ticket_passes_on_the_newest_addresses() {
    let node = Node::memory_builder().offline(true).open().await.expect("opens");
    let ticket =
        |addresses: &[u8]| Ticket::new(SpaceId([1; 32]), "board", addresses.iter().copied().map(dead));
    node.join(&ticket(&[1, 2, 3, 4])).await.expect("joined");
    let board = node.join(&ticket(&[5, 2])).await.expect("joined");
    let passed_on = board.ticket(Grant::Write).await.expect("a ticket");
    assert_eq!(passed_on.addresses(), [5, 2, 1, 3].map(dead));
}

/// Regression: the copy stayed, with all the data of the forgotten space.
#[tokio::test]
async fn forget_deletes_the_copy_that_a_crashed_purge_has_left() -> rejoin::Result<()> {
    let home = folder();
    let node = crate::reopening::offline(&home).await?;
    let (board, spaces) = (node.create("board").await?, home.path().join("node/spaces"));
    std::fs::write(spaces.join(format!("{}.redb.new", board.id())), "rows").expect("written");
    node.forget(&board, true).await?;
    assert_eq!(spaces.read_dir().expect("a folder").count(), 0);
    Ok(())
}

#[tokio::test]
async fn leaving_needs_a_disk_and_resigning_a_closed_space() -> rejoin::Result<()> {
    let (node, board) = crate::alone().await?;
    assert_matches!(node.leave(&board).await, Err(Error::InMemory));
    assert_matches!(node.resign(&board, &dead(0)).await, Err(Error::NotClosed(_)));
    board.counter("likes").add(1).await
}
