//! `serve --http`: the data of a node over HTTP, for programs without the engine. docs/gateway.md is its manual, and
//! `openapi.json` in this folder is its contract.
//!
//! Routes call the library, and never build a command line. So no text from the network becomes an option.
//!
//! | module | what it holds |
//! |---|---|
//! | [`connections`] | the listener, and the limits on connections and slow clients |
//! | [`handle`] | the steps that each request takes |
//! | [`forward`] | requests for spaces that other hubs of the fleet hold |
//! | [`writes`], [`reads`], [`tables`], [`feed`], [`spaces`], [`claims`] | what each route does |
//! | [`call`] | a request that has passed all checks |
//! | [`routes`], [`parameters`] | the table of routes; the query string |
//! | [`clients`] | authentication, and what each token has in use |
//! | [`reply`], [`problem`] | responses; errors as in RFC 9457 |

mod call;
mod claims;
mod clients;
mod connections;
mod feed;
mod forward;
mod handle;
mod parameters;
mod problem;
mod reads;
mod reply;
mod routes;
mod spaces;
mod tables;
mod writes;

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;

use rejoin::Node;
use tokio::net::TcpListener;

use crate::arguments::Http;
use crate::failure::Failure;
use clients::Clients;
use handle::Handler;

/// The default limit of connections.
const CONNECTIONS: u32 = 4096;

/// A gateway that listens, and does not answer yet.
pub(crate) struct Gateway {
    listener: TcpListener,
    address: SocketAddr,
    connections: u32,
}

impl Gateway {
    /// Returns `None` without `--http`.
    pub(crate) fn open(options: &Http) -> Result<Option<Self>, Failure> {
        let Some(wanted) = options.http else { return Ok(None) };
        let cannot =
            |error: io::Error| Failure::other(format!("cannot listen on {wanted} for --http: {error}"));
        let listener = connections::listen(wanted).map_err(cannot)?;
        let address = listener.local_addr().map_err(cannot)?;
        // Devices and spaces need most of the open files.
        let by_files = rejoin::net::machine::open_files().and_then(|files| u32::try_from(files / 4).ok());
        let connections = options.http_connections.unwrap_or(by_files.unwrap_or(u32::MAX).min(CONNECTIONS));
        Ok(Some(Self { listener, address, connections }))
    }

    pub(crate) fn address(&self) -> String {
        format!("http://{}", self.address)
    }
}

/// Serves requests until it is cancelled, which ends all connections. Without a gateway, it only waits.
pub(crate) async fn serve(gateway: Option<Gateway>, node: &Node) {
    let Some(Gateway { listener, connections, .. }) = gateway else {
        return std::future::pending().await;
    };
    let handler = Arc::new(Handler::new(node.clone(), Clients::new(node)));
    tokio::join!(handler.clients.sweep(), connections::serve(listener, connections, &handler));
}
