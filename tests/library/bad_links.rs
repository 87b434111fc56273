//! Joining over a line that needs seconds for one row.

use std::net::Ipv4Addr;
use std::time::Duration;

use rejoin::{Result, Ticket};
use tokio::io::{AsyncReadExt, copy};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::sleep;

use crate::{folder, node};

/// Forwards one connection, with 20 kB/s towards the dialler.
async fn throttle(router: TcpListener, port: u16) -> std::io::Result<()> {
    let (mut from_near, mut to_near) = router.accept().await?.0.into_split();
    let (mut from_far, mut to_far) = TcpStream::connect((Ipv4Addr::LOCALHOST, port)).await?.into_split();
    tokio::spawn(async move { copy(&mut from_near, &mut to_far).await });
    while copy(&mut (&mut from_far).take(4000), &mut to_near).await? > 0 {
        sleep(Duration::from_millis(200)).await;
    }
    Ok(())
}

/// `joined` counted only whole frames, and gave up while the first one was arriving.
#[tokio::test(flavor = "multi_thread")]
async fn joining_waits_while_a_large_row_arrives() -> Result<()> {
    let (home, away) = (folder(), folder());
    let (ada, bo) = (node(&home).await, node(&away).await);
    let board = ada.create("board").await?;
    let picture: String = (0..250_000).map(|_| rand::random_range(' '..='~')).collect();
    board.map::<String, String>("files").put("cat".into(), picture.clone()).await?;

    let port = ada.addresses()[0].to_string().split('/').nth(4).expect("a port").parse().expect("a number");
    let router = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await.expect("a free port");
    let address = format!("/ip4/127.0.0.1/tcp/{}", router.local_addr().expect("it is bound").port());
    tokio::spawn(throttle(router, port));
    let copy = bo.join(&Ticket::new(board.id(), "board", [address.parse().expect("an address")])).await?;
    copy.joined(Duration::from_secs(7)).await?;
    assert!(copy.map::<String, String>("files").get("cat")? == Some(picture));
    ada.close().await?;
    bo.close().await
}
