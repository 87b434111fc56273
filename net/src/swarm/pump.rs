//! Moves the bytes of a Yamux connection in a separate task, as QUIC does.
//!
//! libp2p polls the handlers of all protocols whenever the task of a connection wakes. Without this, each packet would wake it.

use std::future::poll_fn;
use std::pin::Pin;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll, Waker, ready};

use libp2p::core::muxing::{StreamMuxer, StreamMuxerEvent, StreamMuxerExt};
use libp2p::yamux::{Error, Stream};

use super::muxer::Muxer;
use crate::host::Task;

/// A muxer that wakes its owner only for a new stream or an error.
pub(super) struct Pumped {
    state: Arc<Mutex<State>>,
    _pump: Task,
}

struct State {
    muxer: Muxer,
    /// Why the connection has failed, until the owner has seen it.
    error: Option<Error>,
    /// The owner moves the last bytes itself.
    is_closing: bool,
    owner: Waker,
    pump: Waker,
}

fn lock(state: &Mutex<State>) -> MutexGuard<'_, State> {
    state.lock().unwrap_or_else(PoisonError::into_inner)
}

impl State {
    fn pump(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        self.pump.clone_from(cx.waker());
        while !self.is_closing {
            if let Err(error) = ready!(self.muxer.poll_unpin(cx)) {
                self.error = Some(error);
                self.owner.wake_by_ref();
                break;
            }
        }
        Poll::Ready(())
    }
}

impl Pumped {
    pub(super) fn new(muxer: Muxer) -> Self {
        let [owner, pump] = [Waker::noop().clone(), Waker::noop().clone()];
        let state = Arc::new(Mutex::new(State { muxer, error: None, is_closing: false, owner, pump }));
        // Weak, so that dropping the connection closes its socket at once.
        let weak = Arc::downgrade(&state);
        let pump = poll_fn(move |cx| weak.upgrade().map_or(Poll::Ready(()), |state| lock(&state).pump(cx)));
        Self { state, _pump: Task::begin(pump) }
    }

    /// Polls the muxer for the owner. That may replace the waker of the socket, so the pump then polls it again.
    fn poll_with<T>(
        &self,
        poll: impl FnOnce(&mut Muxer) -> Poll<Result<T, Error>>,
    ) -> Poll<Result<T, Error>> {
        let mut state = lock(&self.state);
        let polled =
            state.error.take().map_or_else(|| poll(&mut state.muxer), |error| Poll::Ready(Err(error)));
        state.pump.wake_by_ref();
        polled
    }
}

impl StreamMuxer for Pumped {
    type Substream = Stream;
    type Error = Error;

    fn poll_inbound(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Result<Stream, Error>> {
        self.poll_with(|muxer| muxer.poll_inbound_unpin(cx))
    }

    fn poll_outbound(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Result<Stream, Error>> {
        self.poll_with(|muxer| muxer.poll_outbound_unpin(cx))
    }

    fn poll_close(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Result<(), Error>> {
        let mut state = lock(&self.state);
        state.is_closing = true;
        state.muxer.poll_close_unpin(cx)
    }

    fn poll(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Result<StreamMuxerEvent, Error>> {
        let mut state = lock(&self.state);
        state.owner.clone_from(cx.waker());
        state.error.take().map_or(Poll::Pending, |error| Poll::Ready(Err(error)))
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use futures::{AsyncReadExt, AsyncWriteExt};
    use libp2p::core::Endpoint;
    use libp2p::tcp::tokio::TcpStream;
    use tokio::net::TcpListener;
    use tokio::time::timeout;

    use super::*;
    use crate::swarm::muxer::muxer;

    const PATIENCE: Duration = Duration::from_secs(30);

    /// Both ends of a connection, each with the same stream.
    async fn connected() -> [(Pumped, Stream); 2] {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
        let near = tokio::net::TcpStream::connect(listener.local_addr().expect("an address")).await;
        let far = listener.accept().await.expect("a connection").0;
        let [mut near, mut far] =
            [(near.expect("a connection"), Endpoint::Dialer), (far, Endpoint::Listener)].map(
                |(socket, side)| Pumped::new(muxer(crate::network::Stream::new(TcpStream(socket)), side)),
            );
        let mut ours = poll_fn(|cx| near.poll_outbound_unpin(cx)).await.expect("a stream");
        ours.write_all(&[0]).await.expect("it is open");
        let theirs = timeout(PATIENCE, poll_fn(|cx| far.poll_inbound_unpin(cx))).await;
        let mut theirs = theirs.expect("the owner is woken").expect("a stream");
        theirs.read_exact(&mut [0]).await.expect("the first byte");
        [(near, ours), (far, theirs)]
    }

    #[tokio::test]
    async fn bytes_move_while_the_owners_are_not_polled() {
        let [(_near, mut ours), (mut far, mut theirs)] = connected().await;
        for byte in 1..=3 {
            // This takes the waker of the socket from the pump.
            tokio::task::yield_now().await;
            assert!(far.poll_inbound_unpin(&mut Context::from_waker(Waker::noop())).is_pending());
            ours.write_all(&[byte]).await.expect("it is open");
            let mut read = [0];
            timeout(PATIENCE, theirs.read_exact(&mut read)).await.expect("it arrives").expect("it is open");
            assert_eq!(read, [byte]);
        }
    }

    #[tokio::test]
    async fn a_close_sends_the_last_bytes_and_wakes_the_other_owner() {
        let [(near, mut ours), (mut far, mut theirs)] = connected().await;
        let owner = tokio::spawn(async move { poll_fn(|cx| far.poll_unpin(cx)).await.is_err() });
        ours.write_all(b"last").await.expect("it is open");
        near.close().await.expect("it closes");
        let mut read = [0; 4];
        theirs.read_exact(&mut read).await.expect("they were sent");
        assert_eq!(&read, b"last");
        assert!(timeout(PATIENCE, owner).await.expect("it is woken").expect("it does not panic"));
    }
}
