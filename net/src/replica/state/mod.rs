//! The state that a replica's loop and handles share. Its one mutex is never held across an await.

pub(super) mod features;
pub(super) mod joining;
pub(super) mod membership;
pub(super) mod peers;
pub(super) mod sightings;
pub(super) mod waiting;
pub(super) mod written;

use std::collections::{BTreeSet, VecDeque};
use std::ops::{Deref, DerefMut};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use litemap::LiteMap;
use rejoin_core::engine::{Engine, Event, Input, SessionId};
use rejoin_core::identity::Identity as _;
use rejoin_core::members::gate::Here;
use rejoin_core::row::{ReadRows, RowKey};
use rejoin_core::store::StoreError;
use rejoin_core::{DeviceKey, Dot, SpaceId, VersionVector};
use tokio::sync::{Notify, broadcast};
use tracing::warn;

use super::costs::{AskDisk, DelayReason};
use super::journal;
use super::storage::Storage;
use super::traces::Writers;
use crate::PeerId;
use crate::clock::Clock;
use crate::features::Outdated;
use crate::network::SlowLines;
use features::Features;
use joining::Joining;
use membership::{Closed, Membership};
use sightings::Sightings;
use waiting::{Asked, Waiting, closed};
use written::{Durable, Written};

/// Capacity of the notification channel. A slower listener misses the oldest, and gets their number.
const NEWS: usize = 1024;
/// Number of events that are kept.
const EVENTS: usize = 256;

/// A notification from a replica.
#[derive(Clone, Debug)]
pub enum News {
    /// Committed local or remote transactions changed rows.
    Changed {
        /// Their keys.
        rows: Arc<[RowKey]>,
        /// Whether more rows changed than are listed.
        more: bool,
    },
    /// A peer's connection or sync state has changed.
    Peers,
    /// The presence of a device has changed.
    Presence,
    /// An event that an operator may want to know about.
    Event(Event),
    /// The replica is closed. This is the last notification.
    Closed,
}

/// Bytes that a replica has read and written since it was opened, with all peers together.
#[derive(Default)]
pub(crate) struct Volume {
    pub(crate) read: AtomicU64,
    pub(crate) written: AtomicU64,
}

/// Behind the mutex.
pub(crate) struct State {
    /// `None` once closed.
    pub(crate) engine: Option<Engine<Storage>>,
    /// For a closed space.
    pub(crate) closed: Option<Closed>,
    /// Set if a durable commit is unreadable. Nothing may be written over it.
    pub(crate) broken: Option<StoreError>,
    /// The store was found damaged: the next opening has to check it.
    pub(crate) suspect: bool,
    /// The last commit has started, so later writes are rejected.
    pub(crate) closing: bool,
    /// The peers that an isolated replica still syncs with.
    pub(crate) admitted: Vec<PeerId>,
    /// The version vector when the engine was taken out.
    #[cfg(not(target_family = "wasm"))]
    pub(crate) last_version: Option<VersionVector>,
    pub(crate) waiting: Waiting,
    /// The tracing spans of changes that are not in a commit yet.
    pub(crate) writers: Writers,
    pub(crate) peers: peers::Peers,
    pub(crate) joining: Joining,
    /// Open streams.
    pub(crate) sessions: LiteMap<SessionId, PeerId>,
    /// The streams whose peers have asked for this space, or have answered. They keep a space awake.
    pub(crate) users: LiteMap<SessionId, PeerId>,
    /// A node whose spaces sleep may lack changes, or the loop has not looked at the peers yet.
    #[cfg(not(target_family = "wasm"))]
    pub(crate) owes_news: bool,
    /// The streams to other parts of this device.
    pub(crate) inner: BTreeSet<SessionId>,
    /// This device's healthy services and missing peers, as last published.
    pub(crate) sightings: Sightings,
    /// The number of messages received by gossip.
    pub(crate) gossip_in: u64,
    /// The newest events for operators, with their numbers.
    pub(crate) events: VecDeque<(u64, Event)>,
    /// The first notices about devices that need an update. They are numbered together with the events.
    pub(crate) notices: Vec<(u64, Outdated)>,
    incidents: u64,
    pub(crate) features: Features,
    /// If this is set, [`Self::end`] updates it.
    #[cfg(not(target_family = "wasm"))]
    pub(crate) last_root: Option<rejoin_core::id::Root>,
}

impl State {
    /// `elsewhere` is what other devices were last known to hold.
    pub(crate) fn new(
        engine: Engine<Storage>,
        closed: Option<Closed>,
        elsewhere: VersionVector,
        features: Features,
        joining: Joining,
    ) -> Self {
        Self {
            engine: Some(engine),
            closed,
            broken: None,
            suspect: false,
            closing: false,
            admitted: Vec::new(),
            #[cfg(not(target_family = "wasm"))]
            last_version: None,
            waiting: Waiting::new(elsewhere),
            writers: Writers::default(),
            peers: peers::Peers::default(),
            joining,
            sessions: LiteMap::new(),
            users: LiteMap::new(),
            #[cfg(not(target_family = "wasm"))]
            owes_news: true,
            inner: BTreeSet::new(),
            sightings: Sightings::default(),
            gossip_in: 0,
            events: VecDeque::new(),
            notices: Vec::new(),
            incidents: 0,
            features,
            #[cfg(not(target_family = "wasm"))]
            last_root: None,
        }
    }

    /// Passes the current membership to the engine, which decides by it whose writes are valid.
    pub(crate) fn apply_members(&mut self, now: rejoin_core::boundary::Now) {
        let (Some(closed), Some(engine)) = (&mut self.closed, &mut self.engine) else { return };
        let Membership { members, identity, .. } = &mut closed.membership;
        closed.fresh.extend(members.reassert(identity));
        engine.tell_time(now);
        engine.admit(members.writers(&identity.device()));
        if closed.role().is_some() {
            closed.refused = None;
        }
    }

    pub(crate) fn is_joining(&mut self) -> bool {
        self.joining.update(self.engine.as_ref(), self.sessions.keys().copied())
    }

    pub(crate) fn device_at(&self, peer: &PeerId) -> Option<DeviceKey> {
        self.closed.as_ref()?.devices.get(peer).copied()
    }

    pub(crate) fn is_removed(&self, peer: &PeerId) -> bool {
        self.closed
            .as_ref()
            .zip(self.device_at(peer))
            .is_some_and(|(closed, device)| closed.membership.members.was_removed(&device))
    }

    pub(crate) fn exceeds_quota(&self, peer: &PeerId) -> bool {
        self.engine
            .as_ref()
            .zip(self.device_at(peer))
            .is_some_and(|(engine, device)| engine.exceeds_quota(device))
    }

    /// Returns the engine, or an error if the replica is closed or broken.
    pub(crate) fn engine(&self) -> Result<&Engine<Storage>, StoreError> {
        match &self.broken {
            Some(error) => Err(error.clone()),
            None => self.engine.as_ref().ok_or_else(closed),
        }
    }

    /// Returns the engine for a change. Also fails while the replica is closing.
    pub(crate) fn engine_to_write(&mut self) -> Result<&mut Engine<Storage>, StoreError> {
        self.engine()?;
        if self.closing { Err(closed()) } else { self.engine.as_mut().ok_or_else(closed) }
    }

    /// See [`Replica::image`](super::Replica::image).
    pub(crate) fn image(&mut self) -> Result<Vec<Vec<u8>>, StoreError> {
        let engine = self.engine_to_write()?;
        let (mut records, side) = (journal::image(engine.store_mut().in_memory()?)?, engine.side_records());
        records.extend((!side.is_empty()).then(|| journal::record(&side)));
        Ok(records)
    }

    /// Starts to track the durability of the change that was just written, if any.
    pub(crate) fn written(&mut self, dot: Option<Dot>) -> Option<Written> {
        let state = self.engine.as_ref().and_then(|engine| engine.reader().state()).unwrap_or_default();
        dot.map(|dot| {
            let asked = Asked::default();
            Written {
                dot,
                state,
                outcome: Durable(Some(self.waiting.for_save(dot, &asked))),
                asked,
                unchanged: None,
            }
        })
    }

    /// Stands for a write whose values were already there.
    pub(crate) fn unchanged(&mut self) -> Option<Written> {
        let engine = self.engine.as_ref()?;
        let (token, state) = (engine.token(), engine.reader().state().unwrap_or_default());
        let dot = token.dots().next()?;
        let outcome = engine.settles_at().map(|commit| self.waiting.for_commit(commit));
        Some(Written {
            dot,
            state,
            outcome: Durable(outcome),
            asked: Asked::default(),
            unchanged: Some(token),
        })
    }

    /// Reads the receipts of all open streams. This runs on demand: with many replicas, it is too slow for every frame.
    pub(crate) fn read_all_receipts(&mut self) {
        let sessions = std::mem::take(&mut self.sessions);
        sessions.iter().for_each(|(session, peer)| self.read_receipts(*session, *peer));
        self.sessions = sessions;
        self.settle_receipts();
    }

    /// Answers the callers whose changes have enough receipts.
    pub(crate) fn settle_receipts(&mut self) {
        let engine = self.engine.as_ref();
        self.waiting.settle_receipts(|dot| engine.map_or(dot, |engine| engine.current(dot)));
    }

    /// Answers the callers whose tokens are now covered.
    pub(crate) fn settle_readers(&mut self) {
        if let Some(engine) = &self.engine {
            self.waiting.settle_readers(|token| engine.has_seen(token));
        }
    }

    /// Returns the stores that hold a local change.
    pub(crate) fn holders(&self, dot: Dot) -> Vec<PeerId> {
        let dot = self.engine.as_ref().map_or(dot, |engine| engine.current(dot));
        self.waiting.holders(&dot).copied().collect()
    }

    /// Reads the receipts of one stream.
    pub(crate) fn read_receipts(&mut self, session: SessionId, peer: PeerId) {
        if self.inner.contains(&session) {
            return;
        }
        let Some(engine) = &self.engine else { return };
        if let Some(held) = engine.held_by(session) {
            self.waiting.on_held(peer, held, engine.keeps(session));
        }
    }

    /// Stores an event for later listeners.
    pub(crate) fn remember(&mut self, event: Event) {
        if self.events.len() == EVENTS {
            self.events.pop_front();
        }
        self.events.push_back((self.incidents, event));
        self.incidents += 1;
    }

    /// The devices that lack a feature of the space, without removed members.
    pub(crate) fn outdated(&self) -> Vec<Outdated> {
        // The status of most pages ends here, so the rest of this code loads late.
        if self.features.is_empty() {
            return Vec::new();
        }
        let mut all = self.features.outdated();
        all.retain_mut(|outdated| {
            outdated.device = outdated.peer.and_then(|peer| self.device_at(&peer));
            outdated.peer.is_none_or(|peer| !self.is_removed(&peer))
        });
        all
    }

    /// See [`Features::note_held`].
    pub(crate) fn note_requirements_held(&mut self, session: SessionId, peer: PeerId) {
        if let Some(engine) = &self.engine
            && let Some(held) = engine.held_by(session)
        {
            self.features.note_held(&engine.reader(), peer, held);
        }
    }

    /// Reads the features of the space if rows have changed, and returns whether the features have.
    pub(crate) fn read_features(&mut self) -> bool {
        let has_changed = self.engine.as_ref().is_some_and(|engine| self.features.read(&engine.reader()));
        if has_changed {
            self.remember_outdated();
        }
        has_changed
    }

    /// Stores each new notice for later listeners.
    pub(crate) fn remember_outdated(&mut self) {
        for outdated in self.outdated() {
            if self.notices.len() < EVENTS && self.notices.iter().all(|(_, known)| *known != outdated) {
                self.notices.push((self.incidents, outdated));
                self.incidents += 1;
            }
        }
    }

    /// Starts closing: rejects new writes, and stops the engine from starting new work.
    pub(crate) fn close(&mut self) {
        self.closing = true;
        self.engine.iter_mut().for_each(Engine::wind_down);
    }

    /// Takes the engine out, and fails all callers that still wait.
    pub(crate) fn end(&mut self) -> Option<Engine<Storage>> {
        #[cfg(not(target_family = "wasm"))]
        if self.last_root.is_some() {
            self.last_root = self.engine.as_mut().and_then(|engine| engine.root().ok());
        }
        let engine = self.engine.take();
        #[cfg(not(target_family = "wasm"))]
        if let Some(engine) = &engine {
            self.last_version = Some(engine.version_vector());
        }
        let error = self.broken.clone().unwrap_or_else(closed);
        self.waiting.end(&error);
        engine
    }
}

/// The shared state of a replica, with its mutex and its signals.
pub(crate) struct Shared {
    pub(crate) space: SpaceId,
    pub(crate) clock: Clock,
    state: Mutex<State>,
    /// The thread that holds the mutex, to detect a second lock by the same thread.
    holder: AtomicU64,
    /// Identifies the membership records that were stored last.
    kept_members: Mutex<[u8; 32]>,
    pub(crate) volume: Arc<Volume>,
    pub(crate) slow: SlowLines,
    pub(crate) disk: Option<AskDisk>,
    /// Wakes the loop to drain the engine.
    pub(crate) wake: Notify,
    /// Whether timers are stopped; see `Options::dormant`.
    pub(crate) dormant: AtomicBool,
    /// Made for the first listener. Its buffer takes 100 kB, and most spaces of a hub have no listener.
    news: Mutex<Option<broadcast::Sender<News>>>,
    /// Whether [`News::Closed`] was sent.
    pub(crate) is_over: AtomicBool,
    /// Whether it syncs only with the other tabs of this device.
    pub(crate) is_isolated: AtomicBool,
}

/// A lock guard for the state.
pub(crate) struct StateGuard<'a> {
    state: MutexGuard<'a, State>,
    holder: &'a AtomicU64,
}

impl Shared {
    pub(crate) fn new(
        space: SpaceId,
        state: State,
        disk: Option<AskDisk>,
        dormant: bool,
        slow: SlowLines,
    ) -> Self {
        let (clock, state, wake) = (Clock::new(), Mutex::new(state), Notify::new());
        let (holder, volume, dormant) = (AtomicU64::new(0), Arc::default(), AtomicBool::new(dormant));
        let (kept_members, is_over) = (Mutex::default(), AtomicBool::default());
        Self {
            space,
            clock,
            state,
            holder,
            kept_members,
            volume,
            slow,
            disk,
            wake,
            dormant,
            news: Mutex::default(),
            is_over,
            is_isolated: AtomicBool::default(),
        }
    }

    /// Locks the state.
    ///
    /// # Panics
    /// Panics if the app calls the space from inside a read or a transaction, which would deadlock.
    pub(crate) fn state(&self) -> StateGuard<'_> {
        let me = thread();
        // Only this thread writes its own number, so relaxed ordering is enough.
        let inside = self.holder.load(Ordering::Relaxed) == me;
        assert!(!inside, "a read or a transaction may not call its space again: use what it was given");
        // A panic under the lock was already reported. The engine's own checks protect the data.
        let state = self.state.lock().unwrap_or_else(PoisonError::into_inner);
        self.holder.store(me, Ordering::Relaxed);
        StateGuard { state, holder: &self.holder }
    }

    /// Gives the engine an input. The loop drains the engine afterwards.
    pub(crate) fn input(&self, input: Input) {
        if let Some(engine) = &mut self.state().engine {
            engine.handle(self.clock.now(), input);
        }
    }

    /// The time since the replica was opened.
    pub(crate) fn elapsed(&self) -> Duration {
        Duration::from_millis(self.clock.now().mono_ms)
    }

    pub(crate) fn is_isolated(&self) -> bool {
        self.is_isolated.load(Ordering::Relaxed)
    }

    /// Records that a peer is rate-limited.
    pub(crate) fn delay(&self, peer: PeerId, why: DelayReason, wait: Option<Duration>) {
        if self.state().peers.delay(peer, why, wait) {
            warn!(%peer, "rate-limiting a peer: {why}");
            self.tell(News::Peers);
        }
    }

    /// Runs a step of the membership handshake with this device's records. `None` in an open space.
    pub(crate) fn with_here<T>(&self, run: impl FnOnce(&mut Here<'_>) -> T) -> Option<T> {
        let now_ms = self.clock.now().wall_ms;
        self.state().closed.as_mut().map(|closed| run(&mut closed.here(now_ms)))
    }

    /// Publishes this device's sightings if they have changed.
    pub(crate) fn publish_sightings(&self) {
        if let State { engine: Some(engine), sightings, peers, .. } = &mut *self.state() {
            sightings.publish(engine, &self.space, peers, self.clock.now());
        }
    }

    /// Identifies the last stored records. Callers store the newest set, one caller at a time. An older set that
    /// overwrote a newer one would bring back removed members.
    pub(crate) fn kept_members(&self) -> MutexGuard<'_, [u8; 32]> {
        self.kept_members.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Stores the membership records if they have changed. After a failure, the next member that connects sends them
    /// again.
    pub(crate) fn keep_members(&self) -> Result<(), StoreError> {
        let mut kept = self.kept_members();
        let removal = self
            .state()
            .closed
            .as_ref()
            .and_then(|closed| Some((closed.keep_removal.clone()?, closed.is_removed())));
        removal.map_or(Ok(()), |(keep, is_removed)| keep(is_removed))?;
        let closed = self.state().closed.as_ref().map(|closed| closed.membership.clone());
        let Some(Membership { members, keep, .. }) = closed else { return Ok(()) };
        let newest = members.root();
        if *kept != newest {
            keep(&members).inspect_err(|error| warn!(%error, "the membership records were not saved"))?;
            *kept = newest;
        }
        Ok(())
    }

    pub(crate) fn tell(&self, news: News) {
        let (mut sender, is_last) = (self.news(), matches!(news, News::Closed));
        // Having no listener is not an error.
        let _ = sender.as_ref().map(|sender| sender.send(news));
        if is_last {
            self.is_over.store(true, Ordering::Relaxed);
            // Otherwise a listener that asks again would wait for ever.
            *sender = None;
        }
    }

    pub(crate) fn listen(&self) -> broadcast::Receiver<News> {
        self.news().get_or_insert_with(|| broadcast::channel(NEWS).0).subscribe()
    }

    #[cfg(not(target_family = "wasm"))]
    pub(crate) fn has_listener(&self) -> bool {
        self.news().as_ref().is_some_and(|sender| sender.receiver_count() > 0)
    }

    fn news(&self) -> MutexGuard<'_, Option<broadcast::Sender<News>>> {
        self.news.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Deref for StateGuard<'_> {
    type Target = State;

    fn deref(&self) -> &State {
        &self.state
    }
}

impl DerefMut for StateGuard<'_> {
    fn deref_mut(&mut self) -> &mut State {
        &mut self.state
    }
}

impl Drop for StateGuard<'_> {
    fn drop(&mut self) {
        // Before the mutex is released: fields are dropped after this.
        self.holder.store(0, Ordering::Relaxed);
    }
}

/// Returns a non-zero id of this thread.
fn thread() -> u64 {
    static NEXT: AtomicU64 = AtomicU64::new(1);
    thread_local!(static OWN: u64 = NEXT.fetch_add(1, Ordering::Relaxed));
    OWN.with(|own| *own)
}
