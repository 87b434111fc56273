//! A TCP forwarder that simulates a partition: it drops all bytes while both connections stay open.

use std::io::{Read, Write};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::sync::Arc;
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;

#[derive(Clone)]
pub(crate) struct Forwarder {
    port: u16,
    cut: Arc<AtomicBool>,
    open: Arc<Mutex<Vec<TcpStream>>>,
}

impl Forwarder {
    /// Forwards from a port of its own to `to`.
    pub(crate) fn start(to: u16) -> Self {
        Self::behind_one_port(to, 1, |_| Some(0)).remove(0)
    }

    /// One forwarder for each of these source ports, all behind one port. A node dials from the port that it listens on.
    ///
    /// Connections from other ports are closed, so that the node dials again.
    pub(crate) fn by_source(to: u16, sources: &[u16]) -> Vec<Self> {
        let sources = sources.to_vec();
        Self::behind_one_port(to, sources.len(), move |from| {
            sources.iter().position(|source| *source == from)
        })
    }

    fn behind_one_port(
        to: u16,
        count: usize,
        choose: impl Fn(u16) -> Option<usize> + Send + 'static,
    ) -> Vec<Self> {
        let listener = TcpListener::bind(("127.0.0.1", 0)).expect("a free port");
        let port = listener.local_addr().expect("bound").port();
        let all: Vec<Self> =
            (0..count).map(|_| Self { port, cut: Arc::default(), open: Arc::default() }).collect();
        let forwarders = all.clone();
        thread::spawn(move || {
            for dialled in listener.incoming().flatten() {
                if let Some(chosen) = dialled.peer_addr().ok().and_then(|from| choose(from.port())) {
                    // A failure closes the connection.
                    let _ = forwarders[chosen].forward(dialled, to);
                }
            }
        });
        all
    }

    fn forward(&self, dialled: TcpStream, to: u16) -> std::io::Result<()> {
        let onward = TcpStream::connect(("127.0.0.1", to))?;
        for (from, to) in [(&dialled, &onward), (&onward, &dialled)] {
            to.set_nodelay(true)?;
            self.open.lock().expect("no thread panics with it").push(from.try_clone()?);
            let (from, to, cut) = (from.try_clone()?, to.try_clone()?, self.cut.clone());
            thread::spawn(move || pump(from, to, &cut));
        }
        Ok(())
    }

    pub(crate) fn port(&self) -> u16 {
        self.port
    }

    /// Drops all bytes from now on, in both directions, also on new connections.
    pub(crate) fn cut(&self) {
        self.cut.store(true, Ordering::Relaxed);
    }

    /// Forwards again. Connections that lost bytes in the partition are closed.
    pub(crate) fn heal(&self) {
        for stream in self.open.lock().expect("no thread panics with it").drain(..) {
            // The stream may be closed already.
            let _ = stream.shutdown(Shutdown::Both);
        }
        self.cut.store(false, Ordering::Relaxed);
    }
}

fn pump(mut from: TcpStream, mut to: TcpStream, cut: &AtomicBool) {
    let mut buffer = [0; 16 * 1024];
    while let Ok(count @ 1..) = from.read(&mut buffer) {
        if !cut.load(Ordering::Relaxed) && to.write_all(&buffer[..count]).is_err() {
            break;
        }
    }
    let _ = to.shutdown(Shutdown::Both);
}
