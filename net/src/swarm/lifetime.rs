//! Ends the streams of a connection when it closes.
//!
//! Yamux wakes the readers and writers of its streams only if the peer closes the connection, or if it breaks. After a close from
//! this side they would wait for ever. That matters when the peer stays connected, as when a direct connection replaces a relayed one.

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll};

use futures::future::{FusedFuture, Shared};
use futures::{AsyncRead, AsyncWrite, FutureExt};
use tokio::sync::oneshot;

type End = Shared<oneshot::Receiver<()>>;

/// Lives as long as one connection.
pub(super) struct Lifetime {
    _open: oneshot::Sender<()>,
    end: End,
}

impl Default for Lifetime {
    fn default() -> Self {
        let (open, end) = oneshot::channel();
        Self { _open: open, end: end.shared() }
    }
}

impl Lifetime {
    pub(super) fn bind<S>(&self, stream: S) -> Bound<S> {
        Bound { stream, read_end: self.end.clone(), write_end: self.end.clone() }
    }
}

/// A stream that fails instead of waiting once its connection is gone. Bytes that have arrived can still be read.
pub(super) struct Bound<S> {
    stream: S,
    /// One for each direction, because two tasks may wait.
    read_end: End,
    write_end: End,
}

fn unless_ended<T>(poll: Poll<io::Result<T>>, end: &mut End, cx: &mut Context<'_>) -> Poll<io::Result<T>> {
    if poll.is_pending() && (end.is_terminated() || end.poll_unpin(cx).is_ready()) {
        return Poll::Ready(Err(io::Error::new(
            io::ErrorKind::ConnectionAborted,
            crate::network::CONNECTION_CLOSED,
        )));
    }
    poll
}

impl<S: AsyncRead + Unpin> AsyncRead for Bound<S> {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, into: &mut [u8]) -> Poll<io::Result<usize>> {
        unless_ended(Pin::new(&mut self.stream).poll_read(cx, into), &mut self.read_end, cx)
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for Bound<S> {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        unless_ended(Pin::new(&mut self.stream).poll_write(cx, bytes), &mut self.write_end, cx)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        unless_ended(Pin::new(&mut self.stream).poll_flush(cx), &mut self.write_end, cx)
    }

    fn poll_close(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        unless_ended(Pin::new(&mut self.stream).poll_close(cx), &mut self.write_end, cx)
    }
}

#[cfg(test)]
mod tests {
    use std::future::poll_fn;

    use futures::AsyncReadExt;
    use libp2p::core::Endpoint;
    use libp2p::core::muxing::StreamMuxerExt;

    use super::*;
    use crate::network::Stream;
    use crate::swarm::muxer::muxer;

    /// A connection to a peer that never sends.
    struct Silent;

    impl AsyncRead for Silent {
        fn poll_read(self: Pin<&mut Self>, _: &mut Context<'_>, _: &mut [u8]) -> Poll<io::Result<usize>> {
            Poll::Pending
        }
    }

    impl AsyncWrite for Silent {
        fn poll_write(self: Pin<&mut Self>, _: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
            Poll::Ready(Ok(bytes.len()))
        }

        fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
            Poll::Ready(Ok(()))
        }

        fn poll_close(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
            Poll::Ready(Ok(()))
        }
    }

    /// A sync hung when this side closed the relayed connection first: its reader was never woken.
    #[tokio::test(start_paused = true)]
    async fn a_waiting_reader_ends_when_this_side_closes_the_connection() {
        let (mut connection, lifetime) = (muxer(Stream::new(Silent), Endpoint::Dialer), Lifetime::default());
        let mut plain = poll_fn(|cx| connection.poll_outbound_unpin(cx)).await.expect("a stream");
        let mut bound =
            lifetime.bind(poll_fn(|cx| connection.poll_outbound_unpin(cx)).await.expect("a stream"));
        let plain = tokio::spawn(async move { plain.read(&mut [0]).await });
        let bound = tokio::spawn(async move { bound.read(&mut [0]).await });
        let a_while = || tokio::time::sleep(std::time::Duration::from_secs(60));
        a_while().await;
        connection.close().await.expect("it closes");
        drop(lifetime);
        a_while().await;
        assert_eq!(
            (bound.is_finished(), plain.is_finished()),
            (true, false),
            "if Yamux ends both, this module can go"
        );
    }
}
