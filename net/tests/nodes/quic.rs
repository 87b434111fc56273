//! QUIC has timers of its own, beside the heartbeat.

use std::net::SocketAddr;
use std::time::Duration;

use libp2p::multiaddr::Protocol;
use rejoin_testkit::sample_or;
use tokio::net::UdpSocket;
use tokio::sync::watch;
use tokio::time::timeout;

use crate::support::{Setup, equal};

/// Forwards datagrams between one client and a server, and drops them while the link is cut.
async fn forward(socket: UdpSocket, server: SocketAddr, is_cut: watch::Receiver<bool>) {
    let (mut datagram, mut client) = ([0; 2048], server);
    while let Ok((length, from)) = socket.recv_from(&mut datagram).await {
        if from != server {
            client = from;
        }
        if !*is_cut.borrow() {
            let _ = socket.send_to(&datagram[..length], if from == server { client } else { server }).await;
        }
    }
}

/// Regression: QUIC ended a connection after ten seconds of silence, however long the heartbeat was. Only the full run waits
/// that long; a unit test checks the setting.
#[tokio::test(flavor = "multi_thread")]
async fn a_connection_survives_idle_time_and_a_silence_within_the_heartbeat() {
    let slow = || {
        let mut setup = Setup::new();
        setup.settings.heartbeat = Duration::from_secs(60);
        setup.settings.listen = vec!["/ip4/127.0.0.1/udp/0/quic-v1".parse().expect("an address")];
        setup
    };
    let ada = slow().start().await;
    let Some(Protocol::Udp(port)) = ada.address().iter().nth(1) else { panic!("{}", ada.address()) };
    let socket = UdpSocket::bind("127.0.0.1:0").await.expect("a free port");
    let own = socket.local_addr().expect("it is bound").port();
    let (cut, is_cut) = watch::channel(false);
    tokio::spawn(forward(socket, ([127, 0, 0, 1], port).into(), is_cut));
    let address = ada.address().replace(1, |_| Some(Protocol::Udp(own))).expect("it has a port");
    let bo = slow().peer(address).start().await;
    ada.add(1);
    equal(&[&ada, &bo]).await;

    let mut kept = bo.network.kept();
    kept.wait_for(|kept| kept[0].connected).await.expect("it goes on");
    for (is_cut, seconds) in [(false, sample_or(0, 35)), (true, sample_or(1, 20))] {
        cut.send_replace(is_cut);
        let ended = timeout(Duration::from_secs(seconds), kept.wait_for(|kept| !kept[0].connected)).await;
        assert!(ended.is_err(), "the connection ended; the link was cut: {is_cut}");
    }
    cut.send_replace(false);
    bo.add(1);
    equal(&[&ada, &bo]).await;
    assert_eq!(ada.counter(), 2);
}
