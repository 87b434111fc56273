//! Links that are slow or silently dead, and dials that cross.
//!
//! These tests mostly wait. Tests start in the order of their names, so others use the processor during that time.

use std::time::Duration;

use crate::hostile::random;
use crate::support::{Setup, equal, in_sync, online};
use rejoin_net::Multiaddr;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;
use tokio::time::{Instant, sleep};

/// Size of the forwarder's buffer.
const PIECE: usize = 4096;

/// A TCP proxy. It can discard all bytes while it keeps the connections open.
struct Forwarder {
    address: Multiaddr,
    swallows: watch::Sender<bool>,
}

fn port(address: &Multiaddr) -> u16 {
    address.to_string().rsplit('/').find_map(|part| part.parse().ok()).expect("a port")
}

impl Forwarder {
    async fn to(target: &Multiaddr) -> Self {
        Self::slow(target, Duration::ZERO).await
    }

    /// Starts a proxy that sleeps after each [`PIECE`].
    async fn slow(target: &Multiaddr, rest: Duration) -> Self {
        let target = port(target);
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
        let port = listener.local_addr().expect("bound").port();
        let (swallows, swallowing) = watch::channel(false);
        tokio::spawn(async move {
            while let Ok((near, _)) = listener.accept().await {
                let far = TcpStream::connect(("127.0.0.1", target)).await.expect("the node listens");
                let ((a, b), (c, d)) = (near.into_split(), far.into_split());
                tokio::spawn(forward(a, d, swallowing.clone(), rest));
                tokio::spawn(forward(c, b, swallowing.clone(), rest));
            }
        });
        let address = format!("/ip4/127.0.0.1/tcp/{port}").parse().expect("an address");
        Self { address, swallows }
    }
}

/// A connection that has lost bytes cannot recover, so it stays dead.
async fn forward(
    mut from: tokio::net::tcp::OwnedReadHalf,
    mut to: tokio::net::tcp::OwnedWriteHalf,
    swallowing: watch::Receiver<bool>,
    rest: Duration,
) {
    let (mut bytes, mut dead) = (vec![0; PIECE], false);
    loop {
        if !rest.is_zero() {
            sleep(rest).await;
        }
        let read = from.read(&mut bytes).await;
        dead |= *swallowing.borrow();
        match read {
            Ok(count) if count > 0 && !dead => {
                if to.write_all(&bytes[..count]).await.is_err() {
                    return;
                }
            }
            Ok(count) if count > 0 => {}
            // A dead connection does not forward the close either.
            _ if dead => return std::future::pending().await,
            _ => return,
        }
    }
}

/// A dial gave up after 5 s, so links with round trips of 0.7 s never connected.
#[tokio::test(flavor = "multi_thread")]
async fn a_dial_may_take_longer_than_five_seconds() {
    let (ada, bo) = (Setup::new().start().await, Setup::new().start().await);
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
    let address = format!("/ip4/127.0.0.1/tcp/{}", listener.local_addr().expect("bound").port());
    let target = port(&ada.address());
    tokio::spawn(async move {
        let (mut near, _) = listener.accept().await?;
        sleep(Duration::from_millis(5500)).await;
        tokio::io::copy_bidirectional(&mut near, &mut TcpStream::connect(("127.0.0.1", target)).await?).await
    });
    assert_eq!(
        bo.network.dial(address.parse().expect("an address")).await.expect("in time"),
        ada.network.local()
    );
}

/// Two nodes dialled each other at once, each from its listening port. TCP made one connection of that, both ends began the
/// handshake, and both dials failed with "input error". To its dialler, such a connection looks like an echo.
#[tokio::test(flavor = "multi_thread")]
async fn a_dial_that_crosses_the_dial_of_its_peer_succeeds() {
    cross_dials("").await;
}

/// The same over WebSocket: each end got a request where it expected a response.
#[tokio::test(flavor = "multi_thread")]
async fn crossing_websocket_dials_succeed() {
    cross_dials("/ws").await;
}

async fn cross_dials(protocol: &str) {
    let at = |port: u16| format!("/ip4/127.0.0.1/tcp/{port}{protocol}").parse().expect("an address");
    let start = || {
        let mut setup = Setup::new();
        setup.settings.listen = vec![at(0)];
        setup.start()
    };
    let (ada, bo) = (start().await, start().await);
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
    let address = at(listener.local_addr().expect("bound").port());
    let (target, listening) = (port(&ada.address()), port(&bo.address()));
    tokio::spawn(async move {
        let (mut near, mut from) = listener.accept().await?;
        while from.port() == listening {
            let (mut reader, mut writer) = near.split();
            let _ = tokio::io::copy(&mut reader, &mut writer).await;
            (near, from) = listener.accept().await?;
        }
        tokio::io::copy_bidirectional(&mut near, &mut TcpStream::connect(("127.0.0.1", target)).await?).await
    });
    let reached = bo.network.dial(address).await;
    assert_eq!(reached.expect("a dial from its own port cannot cross"), ada.network.local());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_silently_dead_connection_is_detected_and_replaced() {
    let ada = Setup::new().start().await;
    let road = Forwarder::to(&ada.address()).await;
    let bo = Setup::new().peer(road.address.clone()).start().await;
    ada.add(1);
    bo.until("first contact", |status| in_sync(status) == 1).await;
    equal(&[&ada, &bo]).await;

    road.swallows.send_replace(true);
    let begun = Instant::now();
    for node in [&ada, &bo] {
        node.until("ping notices", |status| online(status) == 0).await;
    }
    let noticed = begun.elapsed();
    ada.add(10);
    bo.add(100);
    // Bo redials in this time, and the proxy accepts without answering.
    sleep(Duration::from_secs(1)).await;
    assert_eq!((ada.counter(), bo.counter()), (11, 101));

    road.swallows.send_replace(false);
    let rejoined = equal(&[&ada, &bo]).await;
    assert_eq!((ada.counter(), bo.counter()), (111, 111));
    println!("noticed after {noticed:?}, in sync {rejoined:?} after the road was mended");
    for node in [ada, bo] {
        node.close().await;
    }
}

/// Regression: only answers to pings counted as signs of life, and on a slow link they queued behind the data. A page
/// kept closing its own connection, and a row of 250 KB never arrived.
#[tokio::test(flavor = "multi_thread")]
async fn a_slow_line_that_is_busy_is_not_taken_for_dead() {
    let ada = Setup::new().start().await;
    let text: String = random(250_000).into_iter().map(|byte| char::from(b' ' + byte % 95)).collect();
    ada.replica.all_saved(Some(ada.put("picture", &text))).await.expect("in memory");
    // 27 KB/s, which takes seven seconds.
    let road = Forwarder::slow(&ada.address(), Duration::from_millis(150)).await;
    let mut setup = Setup::new().peer(road.address.clone());
    setup.settings.heartbeat = Duration::from_millis(750);
    let page = setup.start().await;
    equal(&[&ada, &page]).await;
    assert_eq!(page.status().rows, 1);
    for node in [ada, page] {
        node.close().await;
    }
}

/// A frame had 30 s, and was then sent again, for ever. Its sender also heard nothing, and took the connection for dead.
#[tokio::test(flavor = "multi_thread")]
async fn frames_outlast_all_timeouts_while_a_slow_line_moves() {
    let time = Duration::from_secs(4);
    let start = || {
        let mut setup = Setup::new();
        (setup.settings.patience, setup.settings.heartbeat) = (Some(time), Duration::from_millis(750));
        setup.start()
    };
    let (hub, phone) = (start().await, start().await);
    // Together they exceed the window of a stream, so the writer waits too.
    for key in ["picture", "sound"] {
        let text: String = random(250_000).into_iter().map(|byte| char::from(b' ' + byte % 95)).collect();
        phone.replica.all_saved(Some(phone.put(key, &text))).await.expect("in memory");
    }
    let road = Forwarder::slow(&hub.address(), Duration::from_millis(150)).await;
    let peer = phone.network.dial(road.address.clone()).await.expect("it connects");
    let report = phone.replica.sync_with(peer, time).await.expect("one stream is enough");
    assert_eq!((report.rows_out, hub.status().rows), (2, 2));
}
