//! The side that answers requests.

use std::collections::HashMap;
use std::io;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, Weak};
use std::time::Duration;

use futures::AsyncWriteExt as _;
use futures::future::BoxFuture;
use futures::io::{AsyncBufReadExt as _, BufReader};
use tracing::debug;

use super::{AT_ONCE, CallError, FRAME_TIME, IDLE, Protocol, lock, outcome};
use crate::PeerId;
use crate::host::{spawn, timeout};
use crate::network::Stream;
use crate::wire;

/// Streams of one peer, over all protocols. Calls that timed out may still count, so this is more than a caller opens.
const PER_PEER: usize = 4 * AT_ONCE;
/// Streams of one protocol, over all peers. Each holds one message at a time.
const PER_PROTOCOL: usize = 2048;
/// The time for naming the protocol, and for reading a refusal.
const SHORT: Duration = Duration::from_secs(5);

type Admits = Box<dyn Fn(&PeerId) -> bool + Send + Sync>;
type Answers = Box<dyn Fn(PeerId, Vec<u8>) -> BoxFuture<'static, Vec<u8>> + Send + Sync>;

struct Service {
    protocol: Protocol,
    admits: Admits,
    answer: Answers,
    /// Each stream holds a clone.
    streams: Arc<()>,
    /// Whether its [`Serving`] was dropped. A request that is still being read keeps the service alive after that.
    has_ended: AtomicBool,
}

/// A protocol is served while this value lives. Requests that have begun are still answered.
#[must_use = "the protocol is served until this is dropped"]
pub struct Serving(Arc<Service>);

impl Drop for Serving {
    fn drop(&mut self) {
        self.0.has_ended.store(true, Ordering::Release);
    }
}

impl std::fmt::Debug for Serving {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Serving({})", self.0.protocol.name)
    }
}

#[derive(Default)]
pub(crate) struct Server {
    services: Mutex<HashMap<&'static [u8], Weak<Service>>>,
    /// Each stream holds a clone of its peer's value.
    peers: Mutex<HashMap<PeerId, Weak<()>>>,
}

impl Server {
    pub(super) fn add(&self, protocol: Protocol, admits: Admits, answer: Answers) -> Serving {
        let (streams, has_ended) = Default::default();
        let service = Arc::new(Service { protocol, admits, answer, streams, has_ended });
        lock(&self.services).insert(protocol.name.as_bytes(), Arc::downgrade(&service));
        Serving(service)
    }

    fn find(&self, name: &[u8]) -> Option<Arc<Service>> {
        let service = lock(&self.services).get(name).and_then(Weak::upgrade);
        service.filter(|service| !service.has_ended.load(Ordering::Acquire))
    }

    /// Begins to answer a request of this node itself.
    pub(super) fn answer_own(
        &self,
        local: PeerId,
        protocol: Protocol,
        request: &[u8],
    ) -> Result<BoxFuture<'static, Vec<u8>>, CallError> {
        let service = self.find(protocol.name.as_bytes()).ok_or(CallError::NotServed)?;
        (service.admits)(&local).then(|| (service.answer)(local, request.to_vec())).ok_or(CallError::Denied)
    }

    /// Takes a stream that a peer has opened.
    pub(crate) fn welcome(self: &Arc<Self>, peer: PeerId, stream: Stream) {
        let mut peers = lock(&self.peers);
        let count = peers.get(&peer).and_then(Weak::upgrade).unwrap_or_else(|| {
            peers.retain(|_, count| count.strong_count() > 0);
            let count = Arc::new(());
            peers.insert(peer, Arc::downgrade(&count));
            count
        });
        if Arc::strong_count(&count) > PER_PEER {
            return;
        }
        let server = self.clone();
        spawn(async move {
            // A buffer of one byte shows that a request has begun, before anything is allocated for it.
            if let Err(error) = server.converse(peer, BufReader::with_capacity(1, stream)).await {
                debug!(%peer, %error, "a stream of calls failed");
            }
            drop(count);
        });
    }

    async fn converse(&self, peer: PeerId, mut stream: BufReader<Stream>) -> io::Result<()> {
        let Some(name) = timeout(SHORT, wire::read(&mut stream, Protocol::NAME_BYTES, SHORT)).await?? else {
            return Ok(());
        };
        let mut place = None;
        loop {
            let patience = if place.is_some() { IDLE } else { SHORT };
            if !timeout(patience, stream.fill_buf()).await.unwrap_or(Ok(&[])).is_ok_and(|it| !it.is_empty()) {
                return Ok(());
            }
            let Some(service) = self.find(&name) else {
                return refuse(stream, outcome::NOT_SERVED).await;
            };
            if !(service.admits)(&peer) {
                return refuse(stream, outcome::DENIED).await;
            }
            if place.is_none() && Arc::strong_count(&service.streams) > PER_PROTOCOL {
                return refuse(stream, outcome::BUSY).await;
            }
            place = Some(service.streams.clone());
            let most = service.protocol.most_bytes;
            let Some(request) = wire::read(&mut stream, most, FRAME_TIME).await? else { return Ok(()) };
            let answering = (service.answer)(peer, request);
            drop(service);
            let mut answer = answering.await;
            if answer.len() > most {
                return Err(io::Error::other("the answer is larger than its protocol allows"));
            }
            answer.insert(0, outcome::ANSWERED);
            wire::write_within(&mut stream, &answer, true, FRAME_TIME).await?;
        }
    }
}

/// Discards the request. Dropping the stream at once would reset it, and the refusal could be lost.
async fn refuse(mut stream: BufReader<Stream>, outcome: u8) -> io::Result<()> {
    wire::write_within(&mut stream, &[outcome], true, SHORT).await?;
    let drained = async {
        stream.close().await?;
        futures::io::copy(stream, &mut futures::io::sink()).await
    };
    timeout(SHORT, drained).await?.map(drop)
}
