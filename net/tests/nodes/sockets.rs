//! Listening sockets that the system closes.

use std::fs;
use std::io;
use std::net::{Shutdown, TcpStream};
use std::path::Path;

use libp2p::multiaddr::Protocol;
use rustix::process::{PidfdFlags, PidfdGetfdFlags, getpid, pidfd_getfd, pidfd_open};
use tokio::time::timeout;

use crate::support::{PATIENCE, Setup, equal};

/// Shuts down the socket of this process that listens on a port. Its descriptor stays open, and accepts nothing.
fn shut_down(port: u16) -> io::Result<()> {
    const LISTENS: &str = "0A";
    let (table, port) = (fs::read_to_string("/proc/self/net/tcp")?, format!(":{port:04X}"));
    let mut rows = table.lines().map(|line| line.split_whitespace().collect::<Vec<_>>());
    let inode = rows.find(|row| row[1].ends_with(&port) && row[3] == LISTENS).expect("it listens")[9];
    let name = format!("socket:[{inode}]");
    let mut files = fs::read_dir("/proc/self/fd")?.flatten();
    let file = files.find(|file| fs::read_link(file.path()).is_ok_and(|link| link == Path::new(&name)));
    let number = file.expect("the socket is ours").file_name().to_string_lossy().parse().expect("a number");
    let copy = pidfd_getfd(pidfd_open(getpid(), PidfdFlags::empty())?, number, PidfdGetfdFlags::empty())?;
    TcpStream::from(copy).shutdown(Shutdown::Read)
}

async fn listens_again(address: &str) {
    let mut setup = Setup::new();
    setup.settings.listen = vec![address.parse().expect("an address")];
    let ada = setup.start().await;
    let mut listening = ada.network.listening();
    for _ in 0..2 {
        let Some(Protocol::Tcp(port)) = ada.address().iter().nth(1) else { panic!("{}", ada.address()) };
        if let Err(error) = shut_down(port) {
            return rejoin_testkit::skip(&format!("cannot reach the node's socket: {error}"));
        }
        for (count, what) in [(0, "the address is withdrawn"), (1, "the node listens again")] {
            let wait = listening.wait_for(|all| all.len() == count);
            timeout(PATIENCE, wait).await.expect(what).expect("the network runs");
        }
    }
    ada.add(1);
    let bo = Setup::new().peer(ada.address()).start().await;
    equal(&[&ada, &bo]).await;
    assert_eq!(bo.counter(), 1);
}

/// Regression: the node went on reporting its address, but accepted no connection until it was restarted.
#[tokio::test]
async fn a_node_listens_again_after_its_socket_was_shut_down() {
    tokio::join!(listens_again("/ip4/127.0.0.1/tcp/0"), listens_again("/ip4/127.0.0.1/tcp/0/ws"));
}
