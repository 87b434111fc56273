//! Opens a listening socket again after the system has closed it. A phone may do that to a suspended app.
//!
//! A TCP listener then reports an error every 100 ms. QUIC hides socket errors, so it is opened again only if it has ended.

use std::time::Duration;

use libp2p::Multiaddr;
use libp2p::core::transport::ListenerId;
use libp2p::multiaddr::Protocol;
use tracing::{info, warn};

use crate::host::Instant;
use crate::network::address::is_relayed;

/// The time between two tries to open a socket. It is also the longest gap within a series of errors.
const PAUSE: Duration = Duration::from_secs(1);
/// A series of this many errors shows that a TCP socket is broken. One aborted connection can cause a single error.
const ERRORS: u32 = 10;

struct Socket {
    listener: ListenerId,
    /// The address that the user gave, and that address with the port that the socket got.
    wanted: Multiaddr,
    bound: Multiaddr,
    /// The length of the last series of errors, and its end.
    errors: (u32, Instant),
    /// When to open the socket, if it is closed.
    due: Option<Instant>,
}

#[derive(Default)]
pub(super) struct Sockets(Vec<Socket>);

impl Sockets {
    /// A listener has an address. `wanted` is given for the first address of a listener that the user asked for.
    pub(super) fn on_address(
        &mut self,
        listener: ListenerId,
        wanted: Option<&Multiaddr>,
        address: &Multiaddr,
    ) {
        if let Some(wanted) = wanted.filter(|wanted| !is_relayed(wanted)) {
            let (wanted, bound) = (wanted.clone(), wanted.clone());
            self.0.push(Socket { listener, wanted, bound, errors: (0, Instant::now()), due: None });
        }
        if let Some(socket) = self.find(listener)
            && let Some(bound) = socket.wanted.replace(1, |_| address.iter().nth(1))
        {
            socket.bound = bound;
        }
    }

    /// Returns whether the listener is broken, and must be removed.
    pub(super) fn on_error(&mut self, listener: ListenerId) -> bool {
        // Any peer can cause errors of a QUIC listener, and its removal would end all its connections.
        let is_tcp = |socket: &&mut Socket| matches!(socket.bound.iter().nth(1), Some(Protocol::Tcp(_)));
        let Some(Socket { errors: (count, last), .. }) = self.find(listener).filter(is_tcp) else {
            return false;
        };
        // A sound socket also fails while the process has too many open files.
        let continues = last.elapsed() < PAUSE && tokio::net::TcpSocket::new_v4().is_ok();
        (*count, *last) = (if continues { *count + 1 } else { 1 }, Instant::now());
        *count >= ERRORS
    }

    pub(super) fn on_closed(&mut self, listener: ListenerId) {
        if let Some(socket) = self.find(listener) {
            warn!(address = %socket.bound, "a listening socket has failed: trying to open it again");
            socket.due = Some(Instant::now() + PAUSE);
        }
    }

    pub(super) fn due(&self) -> Option<Instant> {
        self.0.iter().filter_map(|socket| socket.due).min()
    }

    /// Opens the sockets that are due. The last port goes first, because peers know it.
    pub(super) fn reopen(&mut self, mut listen: impl FnMut(&Multiaddr) -> Option<ListenerId>) {
        let now = Instant::now();
        for socket in self.0.iter_mut().filter(|socket| socket.due.is_some_and(|due| due <= now)) {
            socket.due = Some(now + PAUSE);
            if let Some(listener) = [&socket.bound, &socket.wanted].into_iter().find_map(&mut listen) {
                info!(address = %socket.wanted, "listening again");
                (socket.listener, socket.due) = (listener, None);
            }
        }
    }

    fn find(&mut self, listener: ListenerId) -> Option<&mut Socket> {
        self.0.iter_mut().find(|socket| socket.listener == listener)
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::advance;

    use super::*;

    fn listening(wanted: &str, address: &str) -> (Sockets, ListenerId) {
        let (mut sockets, listener) = (Sockets::default(), ListenerId::next());
        let [wanted, address] = [wanted, address].map(|text| text.parse().expect("an address"));
        sockets.on_address(listener, Some(&wanted), &address);
        (sockets, listener)
    }

    /// Returns the addresses that are tried now. Each try has the given result.
    fn tries(sockets: &mut Sockets, result: Option<ListenerId>) -> Vec<String> {
        let mut tried = Vec::new();
        sockets.reopen(|address| {
            tried.push(address.to_string());
            result
        });
        tried
    }

    #[tokio::test(start_paused = true)]
    async fn a_closed_socket_is_tried_after_each_pause_with_its_last_port_first() {
        let (any, last) = ("/ip4/0.0.0.0/udp/0/quic-v1", "/ip4/0.0.0.0/udp/7/quic-v1");
        let (mut sockets, listener) = listening(any, "/ip4/127.0.0.1/udp/7/quic-v1");
        assert!((0..2 * ERRORS).all(|_| !sockets.on_error(listener)), "errors do not end a QUIC listener");
        sockets.on_closed(listener);
        for (result, tried) in [(None, &[last, any][..]), (Some(ListenerId::next()), &[last])] {
            assert!(tries(&mut sockets, None).is_empty());
            advance(PAUSE).await;
            assert_eq!(tries(&mut sockets, result), tried);
        }
        assert_eq!(sockets.due(), None);
    }

    #[tokio::test(start_paused = true)]
    async fn only_a_series_of_errors_ends_a_tcp_listener() {
        let (mut sockets, listener) = listening("/ip4/127.0.0.1/tcp/0", "/ip4/127.0.0.1/tcp/7");
        for _ in 0..2 {
            advance(PAUSE).await;
            assert!((1..ERRORS).all(|_| !sockets.on_error(listener)));
        }
        assert!(sockets.on_error(listener));
    }

    #[cfg(unix)]
    #[tokio::test(start_paused = true)]
    async fn errors_do_not_count_while_no_file_can_be_opened() {
        use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

        if rejoin_testkit::passed_in_child() {
            return;
        }
        let (mut sockets, listener) = listening("/ip4/127.0.0.1/tcp/0", "/ip4/127.0.0.1/tcp/7");
        let limit = Rlimit { current: Some(3), ..getrlimit(Resource::Nofile) };
        setrlimit(Resource::Nofile, limit).expect("a process may lower its limit");
        assert!((0..2 * ERRORS).all(|_| !sockets.on_error(listener)));
    }
}
