//! Lets two connected nodes find the sleeping spaces that differ, without waking the others.
//!
//! A node whose spaces sleep calls each peer that it has dialled. It sends the hint and the digest of each space.
//! The peer wakes those that differ, and their replicas open streams as usual.

use std::collections::HashMap;
use std::io;
use std::sync::{Arc, Weak};
use std::time::Duration;

use futures::io::AsyncWriteExt as _;
use tracing::debug;

use super::hint::{BEFORE_GREETING, Hint, Hints};
use super::routes::{PeersWatch, Routes};
use super::sleepers::{Digest, Sleepers, Waker};
use super::{Network, Opener, Stream};
use crate::PeerId;
use crate::host::{Task, sleep, spawn, timeout};
use crate::wire::{self, Patience};

/// The first frame of the stream.
pub(super) const CALL: [u8; 2] = [BEFORE_GREETING, 1];

/// The answer: every replica there contacts the caller anyway, so no list is needed.
const NO_LIST: u8 = 0;
/// The answer of a busy node whose spaces are all open.
const LIST: u8 = 1;
/// The answer of a node whose spaces sleep. It wants the list too.
const SLEEPS: u8 = 2;

/// A hint and a digest.
const ENTRY_BYTES: usize = 16;
const FRAME_ENTRIES: usize = 4096;
/// Frames of one list: enough for four million spaces.
const FRAMES: usize = 1024;

/// The pause after a complete call. It repairs what was missed while a space was closing.
const AGAIN: Duration = Duration::from_secs(600);
/// The first pause after any other call. It doubles.
const RETRY: Duration = Duration::from_secs(2);
/// Callers that are believed to be hubs before they have named a space of this node. Each awake space contacts them.
const UNPROVEN: usize = 32;

impl Network {
    /// Makes greetings wake the spaces of `sleepers`, and compares those with other nodes. Only the first call counts.
    ///
    /// From then on, a replica opens no stream to a device that has dialled in, unless that device has asked for its space.
    pub fn wake_on_demand(&self, sleepers: Arc<dyn Sleepers>) {
        if self.routes.waker.set(Waker::new(sleepers)).is_ok() {
            let (routes, opener) = (Arc::downgrade(&self.routes), Arc::clone(&self.opener));
            spawn(Caller { routes, opener, patience: self.patience() }.follow(self.peers()));
        }
    }
}

/// It holds no [`Network`], because that would keep a dropped node's network running.
#[derive(Clone)]
struct Caller {
    routes: Weak<Routes>,
    opener: Opener,
    patience: Patience,
}

impl Caller {
    /// Runs one task for each dialled peer, until the network ends.
    async fn follow(self, mut peers: PeersWatch) {
        let mut calls: HashMap<PeerId, Task> = HashMap::new();
        loop {
            {
                let now = peers.borrow_and_update();
                calls.retain(|peer, _| now.contains_key(peer));
                for (peer, _) in now.iter().filter(|(_, connected)| connected.we_dialled) {
                    calls.entry(*peer).or_insert_with(|| Task::begin(self.clone().keep_calling(*peer)));
                }
            }
            if peers.changed().await.is_err() {
                return;
            }
        }
    }

    async fn keep_calling(self, peer: PeerId) {
        let mut pause = RETRY;
        while let Some(routes) = self.routes.upgrade() {
            let outcome = self.call(&routes, peer).await;
            debug!(%peer, ?outcome, "roll call");
            let is_complete = outcome.unwrap_or(false);
            let wait = if is_complete { AGAIN } else { pause };
            pause = if is_complete { RETRY } else { (pause * 2).min(AGAIN) };
            // The mark is lost if the peer has reconnected so fast that this task did not see it.
            let was_marked = routes.is_sleeper(&peer);
            tokio::select! {
                () = sleep(wait) => {}
                () = async { while routes.is_sleeper(&peer) { sleep(RETRY).await } }, if was_marked => {}
            }
        }
    }

    /// Returns whether the peer has taken the list.
    async fn call(&self, routes: &Routes, peer: PeerId) -> io::Result<bool> {
        let (Some(waker), time) = (routes.waker.get(), self.patience.frame) else { return Ok(false) };
        let mut stream = (self.opener)(peer).await.map_err(io::Error::other)?;
        wire::write_within(&mut stream, &CALL, true, time).await?;
        match timeout(time, wire::read(&mut stream, 1, time)).await??.as_deref() {
            Some([SLEEPS]) => routes.mark_sleeper(peer, usize::MAX),
            Some([LIST]) => {}
            _ => return Ok(false),
        }
        let (hints, sleepers) = (Hints::at(&peer), Arc::clone(&waker.sleepers));
        let digests = tokio::task::spawn_blocking(move || sleepers.digests()).await?;
        for chunk in digests.chunks(FRAME_ENTRIES) {
            let entries = chunk.iter().flat_map(|(space, digest)| [hints.of(space), *digest]);
            wire::write_within(&mut stream, entries.collect::<Vec<_>>().as_flattened(), false, time).await?;
        }
        wire::write_within(&mut stream, &[], true, time).await?;
        Ok(timeout(time, wire::read(&mut stream, 0, time)).await??.is_some())
    }
}

/// Answers a call, whose first frame has been read.
pub(super) async fn answer(
    routes: &Routes,
    peer: PeerId,
    mut stream: Stream,
    time: Duration,
) -> io::Result<()> {
    let waker = routes.waker.get();
    let mut unaware = HashMap::new();
    if waker.is_some() {
        routes.mark_sleeper(peer, UNPROVEN);
    } else {
        unaware = routes.unaware_of(&peer);
    }
    let kind = if waker.is_some() {
        SLEEPS
    } else if unaware.is_empty() {
        NO_LIST
    } else {
        LIST
    };
    wire::write_within(&mut stream, &[kind], true, time).await?;
    for _ in (0..FRAMES).take_while(|_| kind != NO_LIST) {
        let frame = timeout(time, wire::read(&mut stream, FRAME_ENTRIES * ENTRY_BYTES, time)).await??;
        let Some(frame) = frame else { return Ok(()) };
        if frame.is_empty() {
            wire::write_within(&mut stream, &[], true, time).await?;
            break;
        }
        let halves = frame.as_chunks::<8>().0.as_chunks::<2>().0;
        let theirs: Vec<(Hint, Digest)> = halves.iter().map(|[hint, digest]| (*hint, *digest)).collect();
        if waker.is_some_and(|waker| waker.sleepers.compare(&theirs)) {
            routes.mark_sleeper(peer, usize::MAX);
        }
        for space in theirs.iter().filter_map(|(hint, _)| unaware.remove(hint)) {
            routes.introduce(&space, peer);
        }
    }
    timeout(time, stream.close()).await?
}
