//! A stream of bytes, independent of its carrier.

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll};

use futures::io::{AsyncRead, AsyncWrite};

use crate::features::EDITION;

trait Bytes: AsyncRead + AsyncWrite + Send + Unpin {}

impl<T: AsyncRead + AsyncWrite + Send + Unpin> Bytes for T {}

/// Bytes in both directions, in order, until one side closes.
pub(crate) struct Stream {
    bytes: Box<dyn Bytes>,
    /// The peer understands the frames of `replica/driver/mesh.rs`.
    pub(crate) has_mesh: bool,
    /// The peer has opened the stream, and has sent [`JOINING`](crate::wire::JOINING).
    pub(crate) is_opener_joining: bool,
    /// The lower [edition](crate::features) of its two ends.
    pub(crate) edition: u8,
    /// Dropped with the stream.
    #[cfg(feature = "libp2p")]
    count: Option<std::sync::Arc<()>>,
    /// Dropped when the peer first sends something, or ends the stream.
    #[cfg(feature = "libp2p")]
    pub(crate) unanswered: Option<tokio::sync::oneshot::Sender<()>>,
}

impl Stream {
    pub(crate) fn new(bytes: impl AsyncRead + AsyncWrite + Send + Unpin + 'static) -> Self {
        Self {
            bytes: Box::new(bytes),
            has_mesh: false,
            is_opener_joining: false,
            edition: EDITION,
            #[cfg(feature = "libp2p")]
            count: None,
            #[cfg(feature = "libp2p")]
            unanswered: None,
        }
    }
}

#[cfg(feature = "libp2p")]
impl Stream {
    /// For a stream that has negotiated the protocol of an edition.
    pub(crate) const fn of_edition(mut self, edition: u8) -> Self {
        (self.edition, self.has_mesh) = (edition, edition > 1);
        self
    }

    /// Holds a clone of `count` while the stream lives.
    pub(crate) fn counted(mut self, count: &std::sync::Arc<()>) -> Self {
        self.count = Some(count.clone());
        self
    }
}

impl std::fmt::Debug for Stream {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Stream")
    }
}

impl AsyncRead for Stream {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, into: &mut [u8]) -> Poll<io::Result<usize>> {
        let read = Pin::new(&mut self.bytes).poll_read(cx, into);
        #[cfg(feature = "libp2p")]
        self.unanswered.take_if(|_| read.is_ready());
        read
    }
}

impl AsyncWrite for Stream {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.bytes).poll_write(cx, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.bytes).poll_flush(cx)
    }

    fn poll_close(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.bytes).poll_close(cx)
    }
}
