//! Serves the spaces of a node over HTTP, for programs without the engine. `rejoin serve --http` runs this gateway.
//!
//! [`Gateway`] answers the requests, and [`Tokens`] creates and revokes the bearer tokens of its clients. The page
//! docs/gateway.md of the repository is the manual, and each gateway serves its contract at `/v1/openapi.json`.
//!
//! ```no_run
//! # async fn hub() -> Result<(), Box<dyn std::error::Error>> {
//! use rejoin_gateway::{Gateway, Grant, Right, Tokens};
//!
//! let node = rejoin::Node::builder("data").hub(true).open().await?;
//! let board = node.space_or_create("board").await?;
//! println!("{}", Tokens::of(&node).create(&Grant::new("cron", Right::Write).space(&board)).await?);
//! Gateway::bind("127.0.0.1:8080".parse()?)?.serve(&node).await;
//! # Ok(())
//! # }
//! ```

// Routes call the library, and never build a command line. So no text from the network becomes an option.
//
// `connections` limits connections and slow clients, and `handle` has the steps of each request. `clients` checks its token, and
// `routes`, `parameters` and `call` parse it. `writes`, `reads`, `tables`, `feed`, `spaces` and `claims` do what it asks, or
// `forward` passes it to another hub. `reply` and `problem` make the response.

mod access;
mod call;
mod claims;
mod clients;
mod connections;
mod feed;
mod forward;
mod grant;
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

use futures::future::{BoxFuture, FutureExt};
use rejoin::Node;
use tokio::net::TcpListener;

pub use access::{TokenError, Tokens};
use clients::Clients;
pub use grant::{Grant, Right, is_name};
use handle::Handler;

/// The default limit of connections.
const CONNECTIONS: u32 = 4096;

/// A gateway that listens, and does not answer yet.
#[derive(Debug)]
pub struct Gateway {
    listener: TcpListener,
    address: SocketAddr,
    connections: u32,
}

impl Gateway {
    /// Listens on an address. Port 0 takes a free port. Call it within a tokio runtime.
    pub fn bind(address: SocketAddr) -> io::Result<Self> {
        Self::on(connections::listen(address)?)
    }

    /// Uses a listener of your own.
    pub fn on(listener: TcpListener) -> io::Result<Self> {
        // Devices and spaces need most of the open files.
        let by_files = rejoin::net::machine::open_files().and_then(|files| u32::try_from(files / 4).ok());
        let connections = by_files.unwrap_or(u32::MAX).min(CONNECTIONS);
        Ok(Self { address: listener.local_addr()?, listener, connections })
    }

    /// Sets the limit of connections, from 1 to 1,000,000. Default: 4,096, or a quarter of the limit of open files.
    #[must_use]
    pub fn connections(self, limit: u32) -> Self {
        Self { connections: limit.clamp(1, 1_000_000), ..self }
    }

    /// The address on which it listens.
    pub const fn address(&self) -> SocketAddr {
        self.address
    }

    /// Answers requests until the future is dropped, which ends all connections. Drop it before you close the node.
    ///
    /// The node needs a data directory, because the tokens are stored there.
    pub fn serve(self, node: &Node) -> impl Future<Output = ()> + Send + use<> {
        self.serve_boxed(node, Box::pin(std::future::pending()))
    }

    /// Like [`Gateway::serve`], and stops listening when `stop` completes.
    ///
    /// It then ends event streams, and gives the requests that have begun 5 s to finish. Await it before you close the node.
    pub fn serve_until<F>(self, node: &Node, stop: F) -> impl Future<Output = ()> + Send + use<F>
    where
        F: Future + Send + 'static,
    {
        self.serve_boxed(node, stop.map(drop).boxed())
    }

    /// Boxed, so that the routes are compiled in this crate alone.
    fn serve_boxed(self, node: &Node, stop: BoxFuture<'static, ()>) -> BoxFuture<'static, ()> {
        let handler = Arc::new(Handler::new(node.clone(), Clients::new(node)));
        Box::pin(async move {
            tokio::select! {
                () = handler.clients.sweep() => {}
                () = connections::serve(self.listener, self.connections, &handler, stop) => {}
            }
        })
    }
}
