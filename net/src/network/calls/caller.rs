//! The side that sends requests. It reuses streams, because opening one costs a round trip.

use std::collections::HashMap;
use std::io;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use futures::future::BoxFuture;
use futures::{AsyncReadExt as _, FutureExt as _};
use tokio::sync::Semaphore;

use super::{AT_ONCE, CallError, FRAME_TIME, IDLE, Protocol, lock, outcome};
use crate::PeerId;
use crate::host::{Instant, timeout};
use crate::network::{Opener, Stream};
use crate::wire;

/// The streams of one protocol to one peer.
struct Line {
    turns: Semaphore,
    /// Streams without a call, each with the time of its last answer. The newest is last.
    idle: Mutex<Vec<(Stream, Instant)>>,
}

impl Line {
    /// Drops the streams that the peer may soon end. Returns whether any is left.
    fn prune(&self) -> bool {
        let mut idle = lock(&self.idle);
        idle.retain(|(_, since)| since.elapsed() < IDLE / 2);
        !idle.is_empty()
    }

    /// An idle stream has nothing to read, unless it has ended.
    fn take(&self) -> Option<Stream> {
        self.prune();
        std::iter::from_fn(|| lock(&self.idle).pop())
            .find_map(|(mut stream, _)| stream.read(&mut [0]).now_or_never().is_none().then_some(stream))
    }
}

/// The default has no carrier, so each call fails.
#[derive(Default)]
pub(crate) struct Caller {
    opener: Option<Opener>,
    lines: Mutex<HashMap<(PeerId, &'static str), Arc<Line>>>,
}

impl Caller {
    #[cfg(feature = "libp2p")]
    pub(crate) fn new(opener: Opener) -> Self {
        Self { opener: Some(opener), lines: Mutex::default() }
    }

    /// Boxed, so that callers in other crates do not compile the body again.
    pub(super) fn call<'a>(
        &'a self,
        peer: PeerId,
        protocol: Protocol,
        request: &'a [u8],
        within: Duration,
    ) -> BoxFuture<'a, Result<Vec<u8>, CallError>> {
        Box::pin(async move {
            let (begun, line) = (Instant::now(), self.line(peer, protocol));
            let opened = async { (line.turns.acquire().await, self.stream(&line, peer, protocol).await) };
            let (_turn, stream) = timeout(within, opened)
                .await
                .map_err(|_| CallError::Unreachable("the peer did not accept a stream in time".into()))?;
            let mut stream = stream.map_err(CallError::Unreachable)?;
            let mut answer =
                timeout(within.saturating_sub(begun.elapsed()), exchange(&mut stream, protocol, request))
                    .await
                    .map_err(|_| CallError::NoAnswer("the time is over".into()))?
                    .map_err(|error| CallError::NoAnswer(error.to_string()))?;
            match answer.first().copied() {
                Some(outcome::ANSWERED) => {
                    lock(&line.idle).push((stream, Instant::now()));
                    answer.remove(0);
                    Ok(answer)
                }
                Some(outcome::NOT_SERVED) => Err(CallError::NotServed),
                Some(outcome::DENIED) => Err(CallError::Denied),
                Some(outcome::BUSY) => Err(CallError::Busy),
                _ => Err(CallError::NoAnswer("its answer is malformed".into())),
            }
        })
    }

    fn line(&self, peer: PeerId, protocol: Protocol) -> Arc<Line> {
        let mut lines = lock(&self.lines);
        if let Some(line) = lines.get(&(peer, protocol.name)) {
            return line.clone();
        }
        lines.retain(|_, line| line.prune() || Arc::strong_count(line) > 1);
        let line = Arc::new(Line { turns: Semaphore::new(AT_ONCE), idle: Mutex::default() });
        lines.insert((peer, protocol.name), line.clone());
        line
    }

    async fn stream(&self, line: &Line, peer: PeerId, protocol: Protocol) -> Result<Stream, String> {
        if let Some(stream) = line.take() {
            return Ok(stream);
        }
        let opener = self.opener.as_ref().ok_or("this network carries only sync")?;
        let mut stream = opener(peer).await?;
        let named = wire::write_within(&mut stream, protocol.name.as_bytes(), false, FRAME_TIME).await;
        named.map(|()| stream).map_err(|error| error.to_string())
    }
}

async fn exchange(stream: &mut Stream, protocol: Protocol, request: &[u8]) -> io::Result<Vec<u8>> {
    let written = wire::write_within(stream, request, true, FRAME_TIME).await;
    // A peer that refuses does not read the request. Its refusal says more than the failed write.
    let answer = wire::read(stream, protocol.most_bytes + 1, FRAME_TIME).await?;
    answer.ok_or_else(|| written.err().unwrap_or_else(|| io::Error::other("the stream has ended")))
}
