//! Accepts connections, and bounds what each one can hold: its headers, and the time of a slow client.
//! When the gateway stops, each connection finishes its request.

use std::io::{self, IoSlice};
use std::net::SocketAddr;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use futures::future::{Either, FutureExt, select};
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::{TokioIo, TokioTimer};
use tokio::io::{AsyncRead, AsyncWrite, AsyncWriteExt, ReadBuf};
use tokio::net::{TcpListener, TcpSocket, TcpStream};
use tokio::sync::{Semaphore, watch};
use tokio::task::JoinSet;
use tokio::time::{Sleep, sleep, timeout};

use crate::call::PATIENCE;
use crate::handle::Handler;
use crate::problem::{Kind, Problem};
use crate::reply::{closing, events_until};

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
/// How long a stopping gateway waits for the requests that have begun.
const GRACE: Duration = Duration::from_secs(5);
/// How long it keeps idle connections, because a request may be on its way.
const IN_FLIGHT: Duration = Duration::from_millis(250);

/// Tells a connection that the gateway stops. Its sender is dropped then.
#[derive(Clone)]
struct Stop(watch::Receiver<()>);

impl Stop {
    fn has_begun(&self) -> bool {
        self.0.has_changed().is_err()
    }

    async fn begins(mut self) {
        let _ = self.0.changed().await;
    }
}

pub(crate) fn listen(address: SocketAddr) -> io::Result<TcpListener> {
    let socket = if address.is_ipv4() { TcpSocket::new_v4() } else { TcpSocket::new_v6() }?;
    // On Windows, this option would let other programs take the port.
    socket.set_reuseaddr(cfg!(unix))?;
    socket.bind(address)?;
    socket.listen(BACKLOG)
}

/// Serves at most `limit` connections at a time, until `stop`.
pub(crate) async fn serve(listener: TcpListener, limit: u32, handler: &Arc<Handler>, stop: impl Future) {
    let [sockets, places] = [limit + REFUSALS, limit].map(|count| Arc::new(Semaphore::new(count as usize)));
    let (mut tasks, running) = (JoinSet::new(), watch::Sender::new(()));
    let accept = async {
        loop {
            let socket = Arc::clone(&sockets).acquire_owned().await;
            let Ok((stream, _)) = listener.accept().await else {
                sleep(PAUSE).await;
                continue;
            };
            while tasks.try_join_next().is_some() {}
            let place = Arc::clone(&places).try_acquire_owned().ok();
            let (handler, stop) = (place.is_some().then(|| Arc::clone(handler)), Stop(running.subscribe()));
            tasks.spawn(async move {
                converse(stream, handler, stop).await;
                drop((place, socket));
            });
        }
    };
    // Accepting comes first, because closing the listener resets the connections in its backlog.
    select(pin!(accept), pin!(stop)).await;
    drop((listener, running));
    let _ = timeout(GRACE, async { while tasks.join_next().await.is_some() {} }).await;
    tasks.shutdown().await;
}

/// Without a handler, the client is told that the gateway is full.
async fn converse(mut stream: TcpStream, handler: Option<Arc<Handler>>, stop: Stop) {
    let _ = stream.set_nodelay(true);
    let answer = service_fn(|request| {
        let (handler, stop) = (handler.clone(), stop.clone());
        // Boxed, so that an open event stream does not keep the memory of this future.
        Box::pin(async move {
            let full =
                "the hub has reached its limit of HTTP connections (`serve --http-connections`): retry later";
            let reply = match handler {
                Some(handler) => events_until(handler.answer(request).await, stop.clone().begins()),
                None => closing(Problem::new(Kind::Unavailable, full).retry_in(PATIENCE).into()),
            };
            Ok::<_, !>(if stop.has_begun() { closing(reply) } else { reply })
        })
    });
    let mut server = http1::Builder::new();
    server.timer(TokioTimer::new()).header_read_timeout(PATIENCE).max_buf_size(HEAD_BYTES);
    let connection =
        server.serve_connection(TokioIo::new(Impatient { stream: &mut stream, stalled: None }), answer);
    let stopped = stop.clone().begins().then(|()| sleep(IN_FLIGHT));
    // A client that disconnects, stalls or does not speak HTTP only ends its own connection.
    if let Either::Right(((), mut connection)) = select(pin!(connection), pin!(stopped)).await {
        connection.as_mut().graceful_shutdown();
        let _ = connection.await;
    }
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
