//! Requests and answers between peers, for protocols beside sync. Pages have none.
//!
//! A stream begins with a frame that names the protocol. Then requests and answers alternate, one frame each. The first byte
//! of an answer says whether the request was taken. The caller keeps the stream for its next call.
//!
//! ```no_run
//! # use std::time::Duration;
//! # use rejoin_net::network::{Network, calls::{CallError, Protocol}};
//! # async fn run(hub: Network, device: Network, address: rejoin_net::Multiaddr) -> Result<(), CallError> {
//! const ECHO: Protocol = Protocol::new("/example/echo/1", 1024);
//! let _serving = hub.serve(ECHO, |_peer| true, |_peer, request| async move { request });
//! assert_eq!(device.call_at(&address, ECHO, b"hello", Duration::from_secs(5)).await?, b"hello");
//! # Ok(()) }
//! ```

mod caller;
#[cfg_attr(not(feature = "libp2p"), expect(dead_code, reason = "only libp2p brings streams"))]
mod server;

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use futures::FutureExt as _;
use thiserror::Error;

use super::Network;
use crate::host::{Instant, spawn, timeout};
use crate::{Multiaddr, PeerId};
pub(crate) use caller::Caller;
pub(crate) use server::Server;
pub use server::Serving;

/// Calls of one protocol to one peer that run at a time. Further ones wait.
const AT_ONCE: usize = 32;
/// The server ends a stream that brings no request for this long. The caller reuses a stream for half as long.
const IDLE: Duration = Duration::from_secs(20);
/// The time for reading or writing one frame.
const FRAME_TIME: Duration = Duration::from_secs(60);

/// The first byte of an answer.
mod outcome {
    pub(super) const ANSWERED: u8 = 0;
    pub(super) const NOT_SERVED: u8 = 1;
    pub(super) const DENIED: u8 = 2;
    pub(super) const BUSY: u8 = 3;
}

/// The name of a protocol, and the size of its messages.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Protocol {
    name: &'static str,
    most_bytes: usize,
}

impl Protocol {
    const NAME_BYTES: usize = 64;

    /// Describes a protocol whose requests and answers have at most `most_bytes` each.
    ///
    /// # Panics
    /// If the name has more than 64 bytes, or `most_bytes` is above 64 MiB.
    pub const fn new(name: &'static str, most_bytes: usize) -> Self {
        assert!(name.len() <= Self::NAME_BYTES && most_bytes <= 64 << 20);
        Self { name, most_bytes }
    }
}

/// A call failed. Only after [`CallError::NoAnswer`] may the peer have acted on the request.
#[derive(Clone, Debug, Error, PartialEq, Eq)]
pub enum CallError {
    /// No stream to the peer could be opened.
    #[error("{0}")]
    Unreachable(String),
    /// The peer does not serve this protocol.
    #[error("the peer does not offer this service")]
    NotServed,
    /// The peer does not admit this node.
    #[error("the peer does not admit this device")]
    Denied,
    /// The peer serves too many calls.
    #[error("the peer is busy: try again")]
    Busy,
    /// The request is larger than the protocol allows.
    #[error("the request has {bytes} bytes, and the limit is {most}")]
    TooLarge {
        /// Its size.
        bytes: usize,
        /// The limit.
        most: usize,
    },
    /// The request was sent, and no valid answer came in time.
    #[error("the peer did not answer: {0}")]
    NoAnswer(String),
}

/// Both sides of a node's calls.
#[derive(Clone, Default)]
pub(crate) struct Calls {
    pub(crate) caller: Arc<Caller>,
    pub(crate) server: Arc<Server>,
}

impl Network {
    /// Answers the requests of a protocol until the returned value is dropped. It replaces an earlier handler.
    ///
    /// `admits` is asked before each request is read. The connection has authenticated the peer. An answer that is too large for
    /// the protocol does not reach the caller.
    pub fn serve<F: Future<Output = Vec<u8>> + Send + 'static>(
        &self,
        protocol: Protocol,
        admits: impl Fn(&PeerId) -> bool + Send + Sync + 'static,
        answer: impl Fn(PeerId, Vec<u8>) -> F + Send + Sync + 'static,
    ) -> Serving {
        let answer = Box::new(move |peer, request| answer(peer, request).boxed());
        self.calls.server.add(protocol, Box::new(admits), answer)
    }

    /// Sends a request to a connected peer, and waits at most `within` for the answer. It never sends a request twice.
    ///
    /// A call to the node's own id runs its own handler.
    pub async fn call(
        &self,
        peer: PeerId,
        protocol: Protocol,
        request: &[u8],
        within: Duration,
    ) -> Result<Vec<u8>, CallError> {
        if request.len() > protocol.most_bytes {
            return Err(CallError::TooLarge { bytes: request.len(), most: protocol.most_bytes });
        }
        if peer == self.local {
            let answering = self.calls.server.answer_own(peer, protocol, request)?;
            // A task of its own, so that the handler runs to its end as it does for a peer.
            return match timeout(within, spawn(answering)).await {
                Ok(answered) => answered.map_err(|error| CallError::NoAnswer(error.to_string())),
                Err(_) => Err(CallError::NoAnswer("the time is over".into())),
            };
        }
        self.calls.caller.call(peer, protocol, request, within).await
    }

    /// The same as [`Network::call`], but first dials the address unless its peer is connected.
    pub async fn call_at(
        &self,
        address: &Multiaddr,
        protocol: Protocol,
        request: &[u8],
        within: Duration,
    ) -> Result<Vec<u8>, CallError> {
        let begun = Instant::now();
        let peer = timeout(within, self.dial(address.clone()))
            .await
            .map_err(|_| CallError::Unreachable(format!("cannot reach {address} in time")))?
            .map_err(|error| CallError::Unreachable(error.to_string()))?;
        self.call(peer, protocol, request, within.saturating_sub(begun.elapsed())).await
    }

    /// Returns whether a peer is connected now.
    pub fn is_connected(&self, peer: &PeerId) -> bool {
        self.watches.peers.borrow().contains_key(peer)
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
