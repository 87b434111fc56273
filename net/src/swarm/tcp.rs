//! TCP with a short send queue.
//!
//! All streams of a connection share the kernel's queue, which grows to megabytes. A small write or a vote would wait there for
//! seconds behind a large sync. With a short queue, the data waits in Yamux, where streams take turns.

use libp2p::Transport;
use libp2p::core::ConnectedPoint;
use libp2p::core::transport::map::Map;
use libp2p::tcp::tokio::TcpStream;
use libp2p::tcp::{self, Config};

/// The limit of unsent bytes. Bytes in flight do not count, so it does not limit the speed of a long line.
#[cfg(any(target_os = "linux", target_os = "android"))]
const UNSENT_BYTES: u32 = 16 * 1024;

pub(super) type Tcp = Map<tcp::tokio::Transport, fn(TcpStream, ConnectedPoint) -> TcpStream>;

pub(super) fn tcp() -> Tcp {
    tcp::tokio::Transport::new(Config::default().nodelay(true)).map(|stream, _| {
        // A connection also works without this option.
        #[cfg(any(target_os = "linux", target_os = "android"))]
        let _ = socket2::SockRef::from(&stream.0).set_tcp_notsent_lowat(UNSENT_BYTES);
        stream
    })
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use libp2p::core::Endpoint;
    use libp2p::core::transport::{DialOpts, PortUse};

    use super::*;

    /// Regression: a hub lost the lead of its group while it sent a large space to the other hubs.
    #[tokio::test]
    async fn the_kernel_takes_little_data_that_it_cannot_send() {
        let deaf = std::net::TcpListener::bind("127.0.0.1:0").expect("a free port");
        socket2::SockRef::from(&deaf).set_recv_buffer_size(4096).expect("it is open");
        let address = format!("/ip4/127.0.0.1/tcp/{}", deaf.local_addr().expect("it is bound").port());
        let options = DialOpts { role: Endpoint::Dialer, port_use: PortUse::New };
        let dial = tcp().dial(address.parse().expect("an address"), options).expect("it is TCP");
        let TcpStream(stream) = dial.await.expect("it listens");
        socket2::SockRef::from(&stream).set_send_buffer_size(1 << 20).expect("it is open");
        let taken: usize = std::iter::from_fn(|| stream.try_write(&[0; 4096]).ok()).sum();
        assert!((1..100_000).contains(&taken), "{taken}");
    }
}
