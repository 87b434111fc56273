//! A minimal HTTP server for metrics, and a client for traces. Neither has TLS: the other end is nearby, or a proxy
//! adds it.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use http_body_util::{BodyExt, Full, Limited};
use hyper::body::{Bytes, Incoming};
use hyper::header::{ALLOW, CONTENT_TYPE, HOST};
use hyper::service::service_fn;
use hyper::{HeaderMap, Method, Request, Response, Uri, client, server};
use hyper_util::rt::{TokioIo, TokioTimer};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::Semaphore;
use tokio::time::timeout;

/// Connections that are served at once; others wait.
const CONNECTIONS: usize = 16;
/// Timeout of one connection.
const PATIENCE: Duration = Duration::from_secs(10);
/// Maximum size of a response body that is read.
const ANSWER: usize = 64 * 1024;
/// Pause after a failed accept, such as "too many open files". An immediate retry would fail again.
const PAUSE: Duration = Duration::from_millis(100);

/// An HTTP response.
pub(super) struct Page {
    pub(super) status: u16,
    pub(super) kind: &'static str,
    pub(super) text: String,
}

impl Page {
    pub(super) fn plain(status: u16, text: String) -> Self {
        Self { status, kind: "text/plain; charset=utf-8", text }
    }
}

pub(super) struct Server {
    listener: TcpListener,
    address: SocketAddr,
}

impl Server {
    pub(super) async fn open(address: SocketAddr) -> io::Result<Self> {
        let listener = TcpListener::bind(address).await?;
        let address = listener.local_addr()?;
        Ok(Self { listener, address })
    }

    pub(super) fn address(&self) -> SocketAddr {
        self.address
    }

    /// Serves pages by path, forever. `page` may block.
    pub(super) async fn serve(self, page: impl Fn(&str) -> Option<Page> + Send + Sync + 'static) {
        let (page, room) = (Arc::new(page), Arc::new(Semaphore::new(CONNECTIONS)));
        let near = self.address.ip().is_loopback();
        loop {
            let place = Arc::clone(&room).acquire_owned().await;
            let Ok((stream, _)) = self.listener.accept().await else {
                tokio::time::sleep(PAUSE).await;
                continue;
            };
            let page = Arc::clone(&page);
            tokio::spawn(async move {
                let answer = service_fn(move |request| answer(Arc::clone(&page), near, request));
                let mut connection = server::conn::http1::Builder::new();
                connection.timer(TokioTimer::new()).keep_alive(false);
                // Ignore clients that disconnect or send invalid requests.
                let _ = timeout(PATIENCE, connection.serve_connection(TokioIo::new(stream), answer)).await;
                drop(place);
            });
        }
    }
}

async fn answer(
    page: Arc<impl Fn(&str) -> Option<Page> + Send + Sync + 'static>,
    near: bool,
    request: Request<Incoming>,
) -> Result<Response<Full<Bytes>>, hyper::http::Error> {
    // A load balancer's health check may name no host. A browser always names one.
    let host = request.headers().get(HOST).map_or("localhost", |host| host.to_str().unwrap_or_default());
    let Page { status, kind, text } = if near && !is_here(host) {
        // Block DNS rebinding: a foreign web page whose name resolves to this machine.
        Page::plain(403, format!("{host} is not this machine\n"))
    } else if ![Method::GET, Method::HEAD].contains(request.method()) {
        Page::plain(405, "only GET and HEAD are supported\n".to_owned())
    } else {
        let path = request.uri().path().to_owned();
        let made = tokio::task::spawn_blocking(move || page(&path)).await;
        match made {
            Ok(Some(page)) => page,
            Ok(None) => Page::plain(404, "there are /metrics, /healthz and /readyz\n".to_owned()),
            Err(_) => Page::plain(500, "internal error\n".to_owned()),
        }
    };
    Response::builder()
        .status(status)
        .header(CONTENT_TYPE, kind)
        .header(ALLOW, "GET, HEAD")
        .body(Full::from(text))
}

/// Whether a `Host` header names this machine without using DNS.
fn is_here(host: &str) -> bool {
    let name = host.parse::<hyper::http::uri::Authority>();
    name.is_ok_and(|name| {
        let name = name.host().trim_matches(['[', ']']);
        name == "localhost" || name.parse::<std::net::IpAddr>().is_ok_and(|address| address.is_loopback())
    })
}

/// Sends a POST request and reads the response. The caller applies the timeout.
pub(super) async fn post(
    url: &Uri,
    headers: &HeaderMap,
    body: Bytes,
) -> Result<Response<Bytes>, Box<dyn std::error::Error + Send + Sync>> {
    let authority = url.authority().ok_or("it names no host")?;
    let host = authority.host().trim_matches(['[', ']']);
    let stream = TcpStream::connect((host, authority.port_u16().unwrap_or(80))).await?;
    let (mut sender, connection) = client::conn::http1::handshake(TokioIo::new(stream)).await?;
    let path = url.path_and_query().map_or("/", |path| path.as_str());
    let mut request = Request::post(path).header(HOST, authority.as_str()).body(Full::new(body))?;
    request.headers_mut().extend(headers.clone());
    let exchange = async move {
        let (head, body) = sender.send_request(request).await?.into_parts();
        // The status counts even if the body is too long or cut off.
        let body = Limited::new(body, ANSWER).collect().await.unwrap_or_default();
        Ok(Response::from_parts(head, body.to_bytes()))
    };
    // The connection ends when the exchange drops the sender.
    tokio::join!(exchange, connection).0
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_localhost_and_loopback_addresses_are_local_hosts() {
        for host in ["localhost", "localhost:9464", "127.0.0.1:9464", "[::1]:9464", "127.8.0.1"] {
            assert!(is_here(host), "{host}");
        }
        for host in ["", "evil.example", "evil.example:9464", "localhost.evil.example", "10.0.0.1", "a b"] {
            assert!(!is_here(host), "{host}");
        }
    }
}
