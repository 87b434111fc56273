//! The loop of one replica: the only place that does what the engine asks for.
//!
//! Each round drains the engine, and then waits for a frame, a stream, a finished commit, a write, a change of peers, or a
//! timer. The engine's mutex is never held across a wait. Each file uses only those after it:
//!
//! ```text
//! mod -> inputs -> handshake -> outputs -> commits, gossip, features, joining -> streams -> link, mesh, syncs, contacts -> frames, outbox, inbox
//!                                  commits -> on_copy -> merging
//! ```
//!
//! A page runs this loop on the thread that also draws. There it yields around large frames and commits.

mod commits;
mod contacts;
mod features;
mod frames;
mod gossip;
mod handshake;
mod inbox;
mod inputs;
#[cfg(not(target_family = "wasm"))]
mod joining;
mod link;
mod merging;
mod mesh;
mod on_copy;
mod outbox;
mod outputs;
mod streams;
mod syncs;

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use rejoin_core::engine::{Engine, Input};
use rejoin_core::store::StoreError;
use tokio::sync::{mpsc, oneshot};
use tracing::{error, warn};

use super::costs::{Allowance, Costs};
use super::state::{News, Shared};
use super::storage::Committer;
use crate::PeerId;
use crate::host::{Instant, until, yield_now};
use crate::network::{Arrival, Hosted, Network};
use crate::wire::Patience;
use commits::Commits;
use gossip::Gossip;
pub(super) use inbox::Inbox;
pub use inbox::SyncReport;
use link::Context;
use outputs::Outputs;
use streams::Streams;

/// Messages that wait for the loop. Streams are not read while it is full.
const INBOX: usize = 256;
/// Draining the engine visits every session. With more streams than this, all waiting frames share one drain.
const BATCH_ABOVE: usize = 16;
/// The bounds of the time between two sweeps of expired rows. It is a sixtieth of the time for which they stay.
const SWEEP_EVERY: [Duration; 2] = [Duration::from_secs(1), Duration::from_secs(60)];

/// For so long after a local write, received data fills a commit only up to this size. An awaited write waits for the commit
/// in flight and for its own. Without local writes, large commits are faster.
const WRITES_FIRST_FOR: Duration = Duration::from_secs(300);
const SMALL_COMMIT_BYTES: usize = 256 * 1024;

const IS_PAGE: bool = cfg!(target_family = "wasm");
/// What a page does in one task. Frames are compressed, so one of this size can hold hundreds of rows.
const LARGE_FRAME_BYTES: usize = 1024;
const LARGE_COMMIT_CHANGES: usize = 512;
const SEND_BYTES_PER_TASK: usize = 32 * 1024;

/// Answers the caller of `close`.
type Done = oneshot::Sender<()>;

pub(super) struct Driver {
    out: Outputs,
    /// Streams and gossip arrive for as long as this is held.
    hosted: Option<Hosted>,
    sweep_at: Instant,
    sweep_every: Duration,
    /// How many writes this device has made, and when that last changed.
    writes: (u64, Option<Instant>),
    /// Dropped last, so a caller that sees the channel close knows that the rest is gone.
    inbox: mpsc::Receiver<Inbox>,
}

impl Driver {
    pub(super) fn new(
        shared: Arc<Shared>,
        committer: Committer,
        (own, network, allowance): (PeerId, Option<Network>, Allowance),
        sweep_after: Duration,
    ) -> (Self, mpsc::Sender<Inbox>) {
        let (sender, inbox) = mpsc::channel(INBOX);
        let [least, most] = SWEEP_EVERY;
        let sweep_every = (sweep_after / 60).clamp(least, most);
        let patience = network.as_ref().map_or_else(Patience::default, Network::patience);
        let hosted = network.as_ref().map(|network| network.host(shared.space));
        let context = Context::new(sender.downgrade(), patience, &shared);
        let streams = Streams::new(shared.clone(), &own, network, context, Costs::new(allowance));
        let commits = Commits::new(shared.clone(), committer);
        let out = Outputs { shared, commits, streams, gossip: Gossip::default() };
        (
            Self {
                out,
                hosted,
                sweep_at: Instant::now() + sweep_every,
                sweep_every,
                writes: (0, None),
                inbox,
            },
            sender,
        )
    }

    pub(super) async fn run(mut self) {
        if let Some(hosted) = self.hosted.as_mut().filter(|hosted| !hosted.peers.borrow().is_empty()) {
            inputs::on_peers(&mut self.out, hosted);
        }
        let mut peers = self.hosted.as_ref().map(|hosted| hosted.peers.clone());
        let done = loop {
            self.out.drain();
            inputs::begin_syncs(&mut self.out);
            self.pace_sending().await;
            if !self.settle_readers() {
                break None;
            }
            let (due, has_room, commits) = (self.due(), self.has_room(), &mut self.out.commits);
            tokio::select! {
                message = self.inbox.recv(), if has_room => {
                    let Some(message) = message else { break None };
                    if let Some(done) = self.take_paced(message).await {
                        break Some(done);
                    }
                }
                arrival = or_never(self.hosted.as_mut().map(Hosted::next)) => self.on_arrivals(arrival),
                outcome = commits.outcome() => {
                    let changes = outcome.0.changes.len() + outcome.1.as_ref().map_or(0, |merged| merged.rows.len());
                    if self.out.commits.finish(outcome) {
                        give_way().await;
                    }
                    if IS_PAGE && changes > LARGE_COMMIT_CHANGES {
                        yield_now().await;
                    }
                }
                () = self.out.shared.wake.notified() => {}
                Ok(()) = or_never(peers.as_mut().map(|peers| peers.changed())) => {
                    // The last frames of a peer that is gone would be lost with its stream.
                    give_way().await;
                    if let Some(done) = self.take_waiting() {
                        break Some(done);
                    }
                    self.on_peers();
                }
                () = until(due) => self.on_time(),
            }
        };
        self.end().await;
        if let Some(done) = done {
            // The caller may have stopped waiting.
            let _ = done.send(());
        }
    }

    /// Commits what waits, closes the streams, and releases the store.
    async fn end(&mut self) {
        let out = &mut self.out;
        let (now, sent) = (out.shared.clock.now(), out.gossip.sent);
        if let Some(engine) = &mut out.shared.state().engine {
            engine.limit_sending(None);
            engine.preview_above(usize::MAX);
            // Peers need not wait for these to expire.
            engine.set_presence(now, None, 0);
            engine.set_sightings(now, None, 0);
        }
        out.drain();
        self.hosted = None;
        // Each further write would need another commit.
        out.shared.state().close();
        out.drain();
        while out.commits.is_busy() {
            let outcome = out.commits.outcome().await;
            out.commits.finish(outcome);
            out.drain();
        }
        out.streams.close().await;
        if let Some(network) = out.streams.network.as_ref().filter(|_| out.gossip.sent > sent) {
            network.linger();
        }
        let (is_suspect, store) = {
            let mut state = out.shared.state();
            let is_suspect = state.suspect || matches!(state.broken, Some(StoreError::Damaged(_)));
            (is_suspect, state.end().map(Engine::into_store))
        };
        match store {
            Some(store) if is_suspect => store.leave_open(),
            Some(store) => {
                if let Err(error) = store.close().await {
                    warn!(%error, "the store was not closed cleanly; the next opening repairs it");
                }
            }
            None => {}
        }
        out.shared.tell(News::Closed);
    }

    /// Lets a page run if the engine has used up its budget for sending, then renews the budget.
    async fn pace_sending(&mut self) {
        if !IS_PAGE {
            return;
        }
        let shared = &self.out.shared;
        let budget = shared.state().engine.as_ref().and_then(|engine| engine.send_budget());
        if budget == Some(0) {
            yield_now().await;
            shared.wake.notify_one();
        }
        if let Some(engine) = &mut shared.state().engine {
            engine.limit_sending(Some(SEND_BYTES_PER_TASK));
        }
    }

    /// Handles a message. A page takes a large frame in steps, and the next frame waits for the next commit.
    async fn take_paced(&mut self, message: Inbox) -> Option<Done> {
        if IS_PAGE
            && let Inbox::Frame { session, ref frame, .. } = message
            && frame.len() > LARGE_FRAME_BYTES
        {
            yield_now().await;
            if let Some(engine) = &mut self.out.shared.state().engine {
                engine.defer_deltas(session);
            }
            self.take(message);
            yield_now().await;
            while !inputs::apply_deferred(&mut self.out, session) {
                yield_now().await;
            }
            self.out.commits.is_next_full = true;
            // The count of received rows has changed. The page reads the rows when it hears that, which needs a task of its own.
            yield_now().await;
            self.out.shared.tell(News::Peers);
            yield_now().await;
            return None;
        }
        let is_gossip = !IS_PAGE && is_gossip(&message);
        match self.take(message) {
            None if self.is_batching() => self.take_waiting(),
            None if is_gossip => self.take_gossip(),
            done => done,
        }
    }

    /// Handles the gossip that has arrived by now. It stops after the first message that is not gossip.
    fn take_gossip(&mut self) -> Option<Done> {
        for _ in 0..self.inbox.len() {
            let message = self.inbox.try_recv().ok()?;
            if !is_gossip(&message) {
                self.out.drain();
                return self.take(message);
            }
            self.take(message);
        }
        None
    }

    /// Whether more frames may go into the next commit.
    fn has_room(&mut self) -> bool {
        let (state, commits) = (self.out.shared.state(), &self.out.commits);
        let Some(engine) = state.engine.as_ref().filter(|_| commits.is_busy()) else { return true };
        if engine.stats().writes != self.writes.0 {
            self.writes = (engine.stats().writes, Some(Instant::now()));
        }
        let is_writing = self.writes.1.is_some_and(|at| at.elapsed() < WRITES_FIRST_FOR);
        !commits.is_next_full && (!is_writing || engine.gathered_bytes() < SMALL_COMMIT_BYTES)
    }

    fn is_batching(&self) -> bool {
        !IS_PAGE && self.out.streams.links.len() > BATCH_ABOVE
    }

    /// Handles the messages that have arrived by now.
    fn take_waiting(&mut self) -> Option<Done> {
        for _ in 0..self.inbox.len() {
            let message = self.inbox.try_recv().ok()?;
            if !self.is_batching() || !matches!(message, Inbox::Frame { .. }) {
                self.out.drain();
            }
            if let done @ Some(_) = self.take(message) {
                return done;
            }
        }
        self.out.drain();
        None
    }

    fn take(&mut self, message: Inbox) -> Option<Done> {
        let out = &mut self.out;
        match message {
            Inbox::Opened { peer, stream, by_hand } => inputs::on_opened(out, peer, stream, by_hand),
            Inbox::Frame { session, frame, place } => {
                inputs::on_frame(out, self.hosted.as_ref(), session, frame);
                drop(place);
            }
            Inbox::Reading { session } => out.streams.on_reading(session),
            Inbox::Closed { session } => out.streams.end(session),
            #[cfg(not(target_family = "wasm"))]
            Inbox::Kept { session, frame, kept } => {
                handshake::on_stored(&mut out.streams, session, frame, kept)
            }
            Inbox::Sync { peer, report } => out.streams.syncs.ask(peer, report),
            Inbox::Isolation => self.on_peers(),
            Inbox::Expected => out.streams.contacts.expect(),
            #[cfg(not(target_family = "wasm"))]
            Inbox::Fenced(done) => {
                self.on_peers();
                let streams = &mut self.out.streams;
                let fenced = streams.links.iter().filter(|(_, link)| streams.excludes(&link.peer));
                fenced
                    .map(|(session, _)| *session)
                    .collect::<Vec<_>>()
                    .into_iter()
                    .for_each(|it| streams.end(it));
                self.out.drain();
                // The caller may have stopped waiting.
                let _ = done.send(());
            }
            Inbox::Close(done) => return Some(done),
        }
        None
    }

    /// Handles all waiting arrivals. Adjacent gossip shares one drain, so the engine verifies it in a batch.
    fn on_arrivals(&mut self, first: Arrival) {
        let waiting = self.hosted.as_mut().map(Hosted::waiting).unwrap_or_default();
        self.on_arrival(first);
        for arrival in waiting {
            if !matches!(arrival, Arrival::Gossip(_)) {
                self.out.drain();
            }
            self.on_arrival(arrival);
        }
    }

    fn on_arrival(&mut self, arrival: Arrival) {
        match arrival {
            Arrival::Stream { peer, stream, first } => {
                if let Some(session) = inputs::on_inbound(&mut self.out, peer, stream) {
                    inputs::on_frame(&mut self.out, self.hosted.as_ref(), session, first);
                }
            }
            Arrival::Gossip(heard) => self.out.gossip.on_network(&self.out.streams, heard),
        }
    }

    fn on_peers(&mut self) {
        if let Some(hosted) = &mut self.hosted {
            inputs::on_peers(&mut self.out, hosted);
        }
    }

    /// Answers callers whose token has arrived. Returns `false` if the store is broken.
    fn settle_readers(&self) -> bool {
        let mut state = self.out.shared.state();
        state.settle_readers();
        #[cfg(not(target_family = "wasm"))]
        {
            state.owes_news = self.out.streams.contacts.owes_news();
        }
        state.broken.is_none()
    }

    /// The earliest timer.
    fn due(&self) -> Option<Instant> {
        let Outputs { shared, streams, .. } = &self.out;
        if shared.dormant.load(Ordering::Relaxed) {
            return None;
        }
        let timer = shared.state().engine.as_ref().and_then(|engine| engine.poll_timeout());
        let timers = [timer.and_then(|at| shared.clock.at(at)), streams.contacts.due(), streams.mesh.due()];
        timers.into_iter().flatten().chain([self.sweep_at]).min()
    }

    fn on_time(&mut self) {
        for peer in self.out.streams.contacts.take_due() {
            self.out.streams.request(peer, false);
        }
        if self.sweep_at <= Instant::now() {
            self.sweep();
            handshake::refuse_silent(&mut self.out);
            // A peer that has been gone for long is no longer reported as missing.
            self.out.shared.publish_sightings();
        }
        self.out.streams.extend_download();
        self.out.shared.input(Input::Tick);
    }

    /// Removes some of the rows that expired long ago.
    fn sweep(&mut self) {
        let now = self.out.shared.clock.now();
        let swept = self.out.shared.state().engine.as_mut().map(|engine| engine.sweep(now));
        let more = match swept {
            Some(Ok(swept)) => swept.more,
            Some(Err(error)) => {
                warn!(%error, "expired rows cannot be removed");
                false
            }
            None => false,
        };
        self.sweep_at = Instant::now() + if more { SWEEP_EVERY[0] } else { self.sweep_every };
    }
}

fn is_gossip(message: &Inbox) -> bool {
    matches!(message, Inbox::Frame { frame, .. } if mesh::carries_gossip(frame))
}

impl Drop for Driver {
    /// Answers all waiting callers if the loop did not end by itself: after a panic, or when the runtime shuts down.
    fn drop(&mut self) {
        let mut state = self.out.shared.state();
        if state.engine.is_none() {
            return;
        }
        error!("the loop of a space ended before it was closed");
        let error = StoreError::Io("the loop of this space has failed: open the node again".into());
        state.broken.get_or_insert(error);
        let engine = state.end();
        drop(state);
        // Closing a file is slow, so it happens outside the lock.
        drop(engine);
        self.out.shared.tell(News::Closed);
    }
}

/// Lets other ready tasks run first. Callers that waited for a commit then write into the next one. Otherwise two groups of
/// writers take turns, and each commit holds half of what it could.
async fn give_way() {
    // A page would need a timer, and a hidden page gets one each minute. It yields twice, because any wake-up ends the first yield.
    #[cfg(not(target_family = "wasm"))]
    for _ in 0..2 {
        yield_now().await;
    }
}

async fn or_never<T>(future: Option<impl Future<Output = T>>) -> T {
    match future {
        Some(future) => future.await,
        None => std::future::pending().await,
    }
}
