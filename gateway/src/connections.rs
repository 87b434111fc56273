//! Accepts connections, and bounds what each one can hold: its headers, and the time of a slow client.

use std::convert::Infallible;
use std::io::{self, IoSlice};
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::{TokioIo, TokioTimer};
use tokio::io::{AsyncRead, AsyncWrite, AsyncWriteExt, ReadBuf};
use tokio::net::{TcpListener, TcpSocket, TcpStream};
use tokio::sync::Semaphore;
use tokio::task::JoinSet;
use tokio::time::{Sleep, sleep, timeout};

use crate::call::PATIENCE;
use crate::handle::Handler;
use crate::problem::{Kind, Problem};
use crate::reply::closing;

/// The request line and all headers.
const HEAD_BYTES: usize = 32 * 1024;
/// Connections that the kernel holds until they are accepted.
const BACKLOG: u32 = 1024;
/// Connections beyond the limit that are being told so. Further ones wait in the backlog.
const REFUSALS: u32 = 16;
/// How long unread input is discarded before a connection is closed.
const LINGER: Duration = Duration::from_secs(1);
/// Pause after a failed accept, such as "too many open files".
const PAUSE: Duration = Duration::from_millis(100);

pub(crate) fn listen(address: SocketAddr) -> io::Result<TcpListener> {
    let socket = if address.is_ipv4() { TcpSocket::new_v4() } else { TcpSocket::new_v6() }?;
    // On Windows, this option would let other programs take the port.
    socket.set_reuseaddr(cfg!(unix))?;
    socket.bind(address)?;
    socket.listen(BACKLOG)
}

/// Serves at most `limit` connections at a time, until it is cancelled.
pub(crate) async fn serve(listener: TcpListener, limit: u32, handler: &Arc<Handler>) {
    let [sockets, places] = [limit + REFUSALS, limit].map(|count| Arc::new(Semaphore::new(count as usize)));
    let mut tasks = JoinSet::new();
    loop {
        let socket = Arc::clone(&sockets).acquire_owned().await;
        let Ok((stream, _)) = listener.accept().await else {
            sleep(PAUSE).await;
            continue;
        };
        while tasks.try_join_next().is_some() {}
        let place = Arc::clone(&places).try_acquire_owned().ok();
        let handler = place.is_some().then(|| Arc::clone(handler));
        tasks.spawn(async move {
            converse(stream, handler).await;
            drop((place, socket));
        });
    }
}

/// Without a handler, the client is told that the gateway is full.
async fn converse(mut stream: TcpStream, handler: Option<Arc<Handler>>) {
    let _ = stream.set_nodelay(true);
    let answer = service_fn(|request| {
        let handler = handler.clone();
        // Boxed, so that an open event stream does not keep the memory of this future.
        Box::pin(async move {
            let full =
                "the hub has reached its limit of HTTP connections (`serve --http-connections`): retry later";
            Ok::<_, Infallible>(match handler {
                Some(handler) => handler.answer(request).await,
                None => closing(Problem::new(Kind::Unavailable, full).retry_in(PATIENCE).into()),
            })
        })
    });
    let mut server = http1::Builder::new();
    server.timer(TokioTimer::new()).header_read_timeout(PATIENCE).max_buf_size(HEAD_BYTES);
    // A client that disconnects, stalls or does not speak HTTP only ends its own connection.
    let _ =
        server.serve_connection(TokioIo::new(Impatient { stream: &mut stream, stalled: None }), answer).await;
    // Closing with unread input would reset the connection, and the client might lose the reason for a refusal.
    if stream.shutdown().await.is_ok() {
        let _ = timeout(LINGER, tokio::io::copy(&mut stream, &mut tokio::io::sink())).await;
    }
}

/// A stream whose writes fail when the client has read nothing for [`PATIENCE`].
struct Impatient<'a> {
    stream: &'a mut TcpStream,
    stalled: Option<Pin<Box<Sleep>>>,
}

impl AsyncRead for Impatient<'_> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        into: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_read(cx, into)
    }
}

impl AsyncWrite for Impatient<'_> {
    fn poll_write(self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        self.poll_write_vectored(cx, &[IoSlice::new(bytes)])
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        parts: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        if let Poll::Ready(written) = Pin::new(&mut self.stream).poll_write_vectored(cx, parts) {
            self.stalled = None;
            return Poll::Ready(written);
        }
        ready!(self.stalled.get_or_insert_with(|| Box::pin(sleep(PATIENCE))).as_mut().poll(cx));
        Poll::Ready(Err(io::ErrorKind::TimedOut.into()))
    }

    /// With this, hyper keeps the pieces of a response until they are sent, and does not copy them.
    fn is_write_vectored(&self) -> bool {
        true
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(cx)
    }

    /// [`converse`] shuts the stream down.
    fn poll_shutdown(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }
}
