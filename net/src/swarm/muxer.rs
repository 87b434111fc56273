//! Yamux over a connection, with liveness tracking.
//!
//! On a slow link, the answer to a ping waits for seconds behind other data. So every byte that is read from a
//! connection counts as an answer.

use std::collections::BTreeSet;
use std::future::{Ready, ready};
use std::io;
use std::pin::Pin;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll};

use futures::{AsyncRead, AsyncWrite};
use libp2p::core::upgrade::{InboundConnectionUpgrade, OutboundConnectionUpgrade};
use libp2p::core::{Endpoint, UpgradeInfo};
use libp2p::swarm::ConnectionId;
use libp2p::{PeerId, yamux};

use crate::network::Stream;

/// One type for all transports, so that Yamux is compiled once.
pub(super) type Muxer = yamux::Muxer<Stream>;

const YAMUX: &str = "/yamux/1.0.0";
/// A flush follows this many bytes. Noise and WebSocket would gather larger messages, and the peer sees only whole ones.
const PIECE: usize = 8 * 1024;

pub(super) fn muxer(stream: Stream, side: Endpoint) -> Muxer {
    let config = yamux::Config::default();
    let upgrade = match side {
        Endpoint::Dialer => config.upgrade_outbound(stream, YAMUX),
        Endpoint::Listener => config.upgrade_inbound(stream, YAMUX),
    };
    upgrade.into_inner().expect("starting Yamux cannot fail")
}

/// A peer, and its connection if that is known.
pub(super) type Source = (PeerId, Option<ConnectionId>);

/// The sources from which bytes were read since the last [`Signs::take`].
#[derive(Clone, Default)]
pub(super) struct Signs(Arc<Mutex<BTreeSet<Source>>>);

impl Signs {
    pub(super) fn take(&self) -> BTreeSet<Source> {
        std::mem::take(&mut *self.all())
    }

    pub(super) fn watcher(&self, source: Source) -> Watcher {
        Watcher { source, signs: self.clone() }
    }

    fn all(&self) -> MutexGuard<'_, BTreeSet<Source>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Notes the signs of life of one source. As an upgrade, it starts Yamux on a watched connection.
#[derive(Clone)]
pub(super) struct Watcher {
    source: Source,
    signs: Signs,
}

impl Watcher {
    pub(super) fn watch<C>(self, connection: C) -> Watched<C> {
        Watched { connection, by: self, unflushed: 0 }
    }
}

impl UpgradeInfo for Watcher {
    type Info = &'static str;
    type InfoIter = [&'static str; 1];

    fn protocol_info(&self) -> Self::InfoIter {
        [YAMUX]
    }
}

impl<C: AsyncRead + AsyncWrite + Send + Unpin + 'static> InboundConnectionUpgrade<C> for Watcher {
    type Output = Muxer;
    type Error = io::Error;
    type Future = Ready<io::Result<Muxer>>;

    fn upgrade_inbound(self, connection: C, _: Self::Info) -> Self::Future {
        ready(Ok(muxer(Stream::new(self.watch(connection)), Endpoint::Listener)))
    }
}

impl<C: AsyncRead + AsyncWrite + Send + Unpin + 'static> OutboundConnectionUpgrade<C> for Watcher {
    type Output = Muxer;
    type Error = io::Error;
    type Future = Ready<io::Result<Muxer>>;

    fn upgrade_outbound(self, connection: C, _: Self::Info) -> Self::Future {
        ready(Ok(muxer(Stream::new(self.watch(connection)), Endpoint::Dialer)))
    }
}

pub(super) struct Watched<C> {
    connection: C,
    by: Watcher,
    unflushed: usize,
}

impl<C: AsyncRead + Unpin> AsyncRead for Watched<C> {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, into: &mut [u8]) -> Poll<io::Result<usize>> {
        let read = std::task::ready!(Pin::new(&mut self.connection).poll_read(cx, into))?;
        if read > 0 {
            self.by.signs.all().insert(self.by.source);
        }
        Poll::Ready(Ok(read))
    }
}

impl<C: AsyncWrite + Unpin> AsyncWrite for Watched<C> {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        if self.unflushed >= PIECE {
            std::task::ready!(self.as_mut().poll_flush(cx))?;
        }
        Pin::new(&mut self.connection).poll_write(cx, bytes).map_ok(|count| {
            self.unflushed += count;
            count
        })
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.connection).poll_flush(cx).map_ok(|()| self.unflushed = 0)
    }

    fn poll_close(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.connection).poll_close(cx)
    }
}

#[cfg(test)]
mod tests {
    use futures::AsyncWriteExt;
    use futures::io::BufWriter;

    use super::*;

    #[tokio::test]
    async fn a_buffer_below_gathers_at_most_one_piece() {
        let buffer = BufWriter::with_capacity(8 * PIECE, Vec::new());
        let mut watched = Signs::default().watcher((PeerId::random(), None)).watch(buffer);
        for sent in [0, 0, PIECE, PIECE, 2 * PIECE] {
            watched.write_all(&[7; PIECE / 2]).await.expect("memory takes it");
            assert_eq!(watched.connection.get_ref().len(), sent);
        }
    }
}
