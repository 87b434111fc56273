//! A sync over a connection that is dead, before the node has noticed that.

use std::net::Ipv4Addr;
use std::pin::pin;
use std::time::Duration;

use rejoin::{Node, Result, Ticket};
use tokio::io::copy_bidirectional;
use tokio::net::{TcpListener, TcpStream};
use tokio::time::timeout;

use crate::{folder, node};

/// Forwards one connection to a node. The connection is silent while this is not polled.
async fn forward(from: &TcpListener, to: &Node) {
    let port = to.addresses()[0].to_string().split('/').nth(4).expect("a port").parse().expect("a number");
    let mut near = from.accept().await.expect("a connection").0;
    let mut far = TcpStream::connect((Ipv4Addr::LOCALHOST, port)).await.expect("the node listens");
    copy_bidirectional(&mut near, &mut far).await.expect("both ends stay");
}

/// A peer had restarted. `sync` took the old connection, and failed with "the connection was closed".
#[tokio::test(flavor = "multi_thread")]
async fn a_sync_dials_again_if_its_connection_is_dead() -> Result<()> {
    let (home, away) = (folder(), folder());
    let (ada, bo) = (node(&home).await, node(&away).await);
    let board = ada.create("board").await?;
    let copy = bo.join(&Ticket::new(board.id(), "board", [])).await?;
    let router = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await.expect("a free port");
    let port = router.local_addr().expect("it is bound").port();
    let address = format!("/ip4/127.0.0.1/tcp/{port}").parse().expect("an address");
    let mut first = Box::pin(forward(&router, &ada));
    tokio::select! {
        synced = bo.sync(&copy, &address) => synced?,
        () = &mut first => panic!("the first connection has ended"),
    };

    board.counter("likes").add(1).await?;
    let mut syncing = pin!(bo.sync(&copy, &address));
    assert!(timeout(Duration::from_millis(200), &mut syncing).await.is_err(), "the connection is silent");
    drop(first);
    tokio::select! {
        synced = syncing => synced?,
        () = forward(&router, &ada) => panic!("the second connection has ended"),
    };
    assert_eq!(copy.counter("likes").get()?, 1);
    ada.close().await?;
    bo.close().await
}
