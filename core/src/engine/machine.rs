//! The engine's state, and the steps that all its operations share.

use alloc::boxed::Box;
use alloc::collections::{BTreeMap, VecDeque};

use crate::boundary::{Config, Event, Now, Output, Push, Reason, SessionId};
use crate::crdt::Counters;
use crate::engine::parts::early::Early;
use crate::engine::parts::expiring::Expiring;
use crate::engine::parts::flight::Flight;
use crate::engine::parts::presence::Presence;
use crate::engine::parts::turns::Turns;
use crate::identity::Identity;
use crate::replica::{OpenError, Space};
use crate::store::{Store, StoreError};
use crate::sync::{Context, Download, End, Session};

type Run<'a, S> = &'a mut dyn FnMut(&mut Session, &mut Context<'_, S>) -> Result<(), End>;

/// One space on one device. See the [module page](crate::engine).
pub struct Engine<S> {
    pub(super) config: Config,
    pub(super) space: Space<S>,
    pub(super) sessions: BTreeMap<SessionId, Session>,
    /// The snapshot that is being received. There is one at a time.
    pub(super) download: Option<Download>,
    pub(super) early: Early,
    pub(super) send_budget: Option<usize>,
    pub(super) out: VecDeque<Output>,
    /// The time of the host's last call.
    pub(super) now: Now,
    /// The log up to here was published by gossip.
    pub(super) published: u64,
    /// Since the store was opened, a peer has reported what it has of the own id.
    pub(super) met: bool,
    /// The last commit has failed.
    pub(super) has_failed: bool,
    /// After two failed commits, only a local write starts one before this time. Otherwise a full disk would be retried at once.
    pub(super) rests_until: u64,
    /// The pause after the last failed merge. 0 after a successful one.
    pub(super) merge_rest: u64,
    /// Before this time, announced deltas are requested within a second instead of at once.
    pub(super) asks_at: u64,
    pub(super) turns: Turns,
    pub(super) expiring: Expiring,
    pub(super) presence: Presence,
    pub(super) sightings: Presence,
    pub(super) flight: Flight,
    /// The store cannot be read, so the engine has stopped.
    pub(super) failed: Option<StoreError>,
}

impl<S: Store> Engine<S> {
    /// Opens a store, empty or not. `seed` must be fresh random bytes: ids and nonces are drawn from it.
    pub fn open(
        config: Config,
        identity: Box<dyn Identity>,
        store: S,
        seed: [u8; 32],
    ) -> Result<Self, OpenError> {
        // With no pause between hellos, the engine would send them in an endless loop.
        let config = Config { anti_entropy_ms: config.anti_entropy_ms.max(10), ..config };
        let mut space = Space::open(&config, identity, store, seed, &Counters)?;
        if !config.space.is_closed() {
            space.recover_side_records()?;
        }
        let published = space.durable.log.next;
        Ok(Self {
            config,
            space,
            sessions: BTreeMap::new(),
            download: None,
            early: Early::default(),
            send_budget: None,
            out: VecDeque::new(),
            now: Now { mono_ms: 0, wall_ms: 0 },
            published,
            met: false,
            has_failed: false,
            rests_until: 0,
            merge_rest: 0,
            asks_at: 0,
            turns: Turns::new(config.keeps),
            expiring: Expiring::default(),
            presence: Presence::default(),
            sightings: Presence::default(),
            flight: Flight::default(),
            failed: None,
        })
    }

    /// Sets the time for calls that take none, such as [`Engine::admit`].
    pub const fn tell_time(&mut self, now: Now) {
        self.now = now;
        self.space.wall.ms = now.wall_ms;
    }

    /// Runs a step of one session. An error ends that session, or stops the engine.
    pub(super) fn with_session(&mut self, id: SessionId, run: Run<'_, S>) {
        let push = self.pushes_on_streams(self.sessions.len());
        let (has_other_peers, log_end) = (self.sessions.len() > 1, self.space.log.bounds.next);
        let Some(session) = self.sessions.get_mut(&id) else { return };
        let mut hello_others = None;
        let mut context = Context {
            id,
            now: self.now,
            config: &self.config,
            space: &mut self.space,
            out: &mut self.out,
            download: &mut self.download,
            push,
            has_other_peers,
            preview_above: self.turns.preview_above,
            send_budget: &mut self.send_budget,
            hello_others: &mut hello_others,
            sent: false,
        };
        let result = run(session, &mut context);
        session.tally.end_turn(context.sent);
        self.met |= session.peer.is_known();
        match result {
            Ok(()) => self.note_source(id, log_end),
            Err(End::Peer(reason)) => {
                self.out.push_back(Output::Disconnect { session: id, reason });
                self.end_session(id);
            }
            Err(End::Store(error)) => self.fail(error),
        }
        if let Some(after) = hello_others {
            let others = self.sessions.iter_mut().filter(|(other, _)| **other != id);
            others.for_each(|(_, session)| session.schedule.hello_soon(self.now, after));
        }
    }

    /// The log from `start` on came from the peer of a session. That peer sends it to its own neighbours too.
    pub(super) fn note_source(&mut self, source: SessionId, start: u64) {
        let range = start..self.space.log.bounds.next;
        let Some(session) = self.sessions.get(&source).filter(|_| !range.is_empty()) else { return };
        for id in session.peer.neighbours.clone().iter().chain([&source]) {
            if let Some(session) = self.sessions.get_mut(id) {
                session.outbox.on_served(range.clone());
            }
        }
    }

    /// Tells which other sessions lead to peers that are connected with the peer of `session`.
    ///
    /// Changes from that peer are not pushed to them. A wrong list delays a change until the next hello.
    pub fn set_neighbours(&mut self, session: SessionId, neighbours: &[SessionId]) {
        let Some(session) = self.sessions.get_mut(&session) else { return };
        for id in core::mem::replace(&mut session.peer.neighbours, neighbours.to_vec()) {
            if let Some(session) = self.sessions.get_mut(&id).filter(|_| !neighbours.contains(&id)) {
                session.outbox.push_all();
            }
        }
    }

    /// Keeps the log of a store in memory in proportion to the data: above `bytes`, it holds at most
    /// [`LOGGED_PER_LIVE`](crate::limits::LOGGED_PER_LIVE) dots for each live entry.
    ///
    /// It has no effect in a closed space, where a revocation restores rows from the log.
    pub fn fit_log_above(&mut self, bytes: u64) {
        self.space.log.fitted_above = (!self.config.space.is_closed()).then_some(bytes);
    }

    pub(super) const fn pushes_on_streams(&self, sessions: usize) -> bool {
        match self.config.push {
            Push::Streams => true,
            Push::Auto(most) => sessions <= most,
            Push::Gossip | Push::Off => false,
        }
    }

    pub(super) fn end_session(&mut self, id: SessionId) {
        self.set_neighbours(id, &[]);
        self.sessions.remove(&id);
        if self.download.as_ref().is_some_and(|download| download.session == id) {
            self.download = None;
            self.space.stats.bulk_aborted += 1;
            // Other peers may have offered a snapshot during this one.
            self.sessions.values_mut().for_each(|session| session.schedule.hello_soon(self.now, 0));
        }
    }

    /// The error that has stopped this engine, if any.
    #[inline]
    pub(super) fn health(&self) -> Result<(), StoreError> {
        self.failed.as_ref().map_or(Ok(()), |error| Err(error.clone()))
    }

    /// Stops the engine because the store cannot be read, and reports that once.
    pub(super) fn fail(&mut self, error: StoreError) {
        if self.failed.is_some() {
            return;
        }
        for session in core::mem::take(&mut self.sessions).into_keys() {
            self.out.push_back(Output::Disconnect { session, reason: Reason::StoreFailed });
        }
        self.download = None;
        self.out.push_back(Output::Event(Event::StoreFailed { error: error.clone() }));
        self.failed = Some(error);
    }
}
