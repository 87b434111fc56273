//! Pausing and resuming the network of a node.

use std::assert_matches;

use rejoin::{Error, Grant, Node, Space};

use super::{equal, folder, node};

/// Waits until a peer is online if `wanted` is true, or until none is if it is false.
async fn until_online(space: &Space, wanted: bool) {
    let mut peers = space.peers();
    while peers.next().await.expect("open").iter().any(|peer| peer.online) != wanted {}
}

#[tokio::test(flavor = "multi_thread")]
async fn writes_during_a_pause_sync_after_resume() {
    let (home, away) = (folder(), folder());
    let (ada, bo) = (node(&home).await, node(&away).await);
    let board = ada.create("board").await.expect("created");
    let copy = bo.join(&board.ticket(Grant::Write).await.expect("a ticket")).await.expect("joined");
    board.counter("likes").add(1).confirmed(1, super::PATIENCE).await.expect("bo has it");
    equal(&board, &copy).await;

    ada.pause().await.expect("online before");
    assert!(ada.is_paused());
    until_online(&board, false).await;
    until_online(&copy, false).await;
    for space in [&board, &copy] {
        space.counter("likes").add(10).await.expect("on disk");
    }
    // Bo's dial is rejected, and Ada does not dial.
    let address = ada.addresses().remove(0);
    assert_matches!(bo.sync(&copy, &address).await, Err(Error::Network(_)));
    let address = bo.addresses().remove(0);
    let synced = ada.sync(&board, &address).await;
    assert_matches!(synced, Err(Error::Network(_)));
    let error = synced.expect_err("Ada is paused").to_string();
    assert!(error.ends_with("this node is paused: resume it to reach others"), "{error}");
    assert_eq!(board.status().expect("read").unsynced, 1);
    assert_eq!(board.counter("likes").get().expect("read"), 11);

    ada.resume().await.expect("paused before");
    assert!(!ada.is_paused());
    equal(&board, &copy).await;
    assert_eq!(copy.counter("likes").get().expect("read"), 21);
    ada.close().await.expect("closed");
    bo.close().await.expect("closed");
}

#[tokio::test]
async fn pausing_an_offline_node_fails() {
    let node = Node::memory_builder().offline(true).open().await.expect("opens");
    assert_matches!(node.pause().await, Err(Error::Offline));
    assert!(!node.is_paused());
}
