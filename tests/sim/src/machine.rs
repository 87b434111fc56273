//! One machine: a disk, clocks, an identity, and an engine while the machine is up.

use std::collections::BTreeMap;

use rejoin_core::engine::{Config, Engine, Input, Now, OpenError, Output, SessionId, Stats};
use rejoin_core::row::{Entry, ReadRows, RowKey};
use rejoin_core::store::{MemoryStore, StoreError};
use rejoin_core::{ReplicaId, VersionVector};

use crate::clock::Clock;
use crate::disk::Disk;
use crate::draw::{Draw, mix, stream};
use crate::faults::Faults;
use crate::identity::SimIdentity;
use crate::oracle::{Number, View, Violation, broken};
use crate::reader::Reader;
use crate::views::is_view;
use crate::workload::number;

/// A time at which nothing has expired.
const NEVER: Now = Now { mono_ms: 0, wall_ms: 0 };

/// When a machine is going to crash.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Doom {
    /// Just before its next commit becomes durable.
    BeforeDurable,
    /// After its next commit became durable and before that is reported.
    BeforeReport,
    /// Right after it is opened.
    AtOpen,
}

/// A machine.
pub struct Machine {
    /// Its disk.
    pub disk: Disk,
    /// Its clocks.
    pub clock: Clock,
    /// How often it was opened.
    pub life: u64,
    /// When its engine needs the next tick, in simulated time.
    pub wake_at: Option<u64>,
    /// The machine is stalled and gets no input before this time.
    pub stopped_until: u64,
    /// When it is going to crash.
    pub doom: Option<Doom>,
    /// The rows that the oracle expects.
    pub view: View,
    /// The last vector that its engine reported.
    pub seen: VersionVector,
    /// Its store was rolled back or cloned, so it may take a new replica id.
    pub went_back: bool,
    /// After a detected rollback or clone, it must not write as an author with a lower number.
    pub own_from: usize,
    /// The configuration of its engine.
    pub config: Config,
    identity: SimIdentity,
    number: usize,
    lineage: u64,
    /// Its next commit fails.
    pub fail_next: bool,
    /// The stream on which the last bulk ended.
    pub bulk_ended: Option<SessionId>,
    /// The stream on which a bulk's heads arrived damaged, until they have shown a false fork.
    pub damaged_heads: Option<SessionId>,
    /// It has received a hello or a root from a peer since it was opened.
    pub heard: bool,
    /// The number of renames of its engine since it was opened, as of the last query.
    pub renames: u64,
    /// The id of its engine when its outputs were last drained.
    pub own: Option<ReplicaId>,
    /// The read model that folds its change feed.
    pub reader: Reader,
    /// The engine's statistics as of the last query.
    before: Stats,
    engine: Option<Engine<MemoryStore>>,
}

impl Machine {
    /// A machine with an empty disk.
    pub fn new(seed: u64, number: usize, faults: &Faults) -> Self {
        let mut draw = Draw::new(seed, stream::MACHINE + 1000 + number as u64);
        Self {
            disk: Disk::new(),
            clock: Clock::new(&mut draw, faults.wrong_clocks),
            life: 0,
            wake_at: None,
            stopped_until: 0,
            doom: None,
            view: View::default(),
            seen: VersionVector::new(),
            went_back: false,
            own_from: 0,
            config: faults.config(seed, number),
            identity: SimIdentity::new(seed, number as u64),
            number,
            lineage: mix(number as u64),
            fail_next: false,
            bulk_ended: None,
            damaged_heads: None,
            heard: false,
            renames: 0,
            own: None,
            reader: Reader::default(),
            before: Stats::default(),
            engine: None,
        }
    }

    /// Creates another machine from a copy of this one's disk and key.
    pub fn clone_to(&self, seed: u64, number: usize, faults: &Faults, noticed: bool) -> Self {
        let mut copy = Self::new(seed, number, faults);
        copy.disk = self.disk.older(self.disk.commits());
        copy.identity = self.identity;
        copy.lineage = if noticed { copy.lineage } else { self.lineage };
        copy.went_back = true;
        copy
    }

    /// Rolls the disk back to its first `commits` commits. With `noticed`, the lineage changes, so the engine can detect it.
    pub fn restore(&mut self, commits: usize, noticed: bool) {
        self.disk = self.disk.older(commits);
        self.went_back = true;
        if noticed {
            self.lineage = mix(self.lineage);
        }
    }

    /// Injects a fault into the engines that this machine opens from now on.
    #[cfg(feature = "planted")]
    pub fn plant(&mut self, planted: rejoin_core::planted::Planted) {
        self.config.planted = planted;
    }

    /// Whether it runs.
    pub const fn is_up(&self) -> bool {
        self.engine.is_some()
    }

    /// Starts an engine.
    pub fn open(&mut self, seed: u64) -> Result<(), OpenError> {
        self.life += 1;
        self.before = Stats::default();
        self.renames = 0;
        self.heard = false;
        let entropy = Draw::new(seed, stream::ENTROPY + self.number as u64 * 100_000 + self.life).seed();
        let mut config = self.config;
        config.lineage[..8].copy_from_slice(&self.lineage.to_le_bytes());
        let engine =
            self.engine.insert(Engine::open(config, Box::new(self.identity), self.disk.open(), entropy)?);
        if Draw::new(seed, stream::SIDE).chance(400) {
            engine.save_beside_merges(2);
        }
        let mut fitted = Draw::new(seed, stream::FITTED + self.number as u64);
        if fitted.chance(200) {
            engine.fit_log_above(fitted.magnitude(1, 4096));
        }
        Ok(())
    }

    /// Crashes the machine. Returns the engine's statistics if it was running.
    pub fn crash(&mut self) -> Option<Stats> {
        let engine = self.engine.take()?;
        self.wake_at = None;
        self.stopped_until = 0;
        let stats = *engine.stats();
        self.disk.crash(engine.into_store());
        Some(stats)
    }

    /// The engine of a machine that is up.
    pub fn engine(&self) -> &Engine<MemoryStore> {
        self.engine.as_ref().expect("the machine is up")
    }

    /// The engine of a machine that is up.
    pub fn engine_mut(&mut self) -> &mut Engine<MemoryStore> {
        self.engine.as_mut().expect("the machine is up")
    }

    /// Both clocks.
    pub fn now(&self, at_us: u64) -> Now {
        self.clock.now(at_us)
    }

    /// Gives the engine an input.
    pub fn handle(&mut self, at_us: u64, input: Input) {
        let now = self.now(at_us);
        let connected = if let Input::Connected { session, .. } = input { Some(session) } else { None };
        self.engine_mut().handle(now, input);
        let Some(session) = connected else { return };
        // The time serves as a random number. The deltas of a schedule are too small for the default.
        if at_us.is_multiple_of(3) {
            self.engine_mut().preview_above(1 << (at_us % 11));
        }
        // The lists are often wrong, which may only cost time.
        if at_us.is_multiple_of(2) {
            let neighbours: Vec<_> = (session.0.saturating_sub(8)..session.0 + 8).map(SessionId).collect();
            self.engine_mut().set_neighbours(session, &neighbours);
        }
    }

    /// The engine's next output.
    pub fn poll(&mut self) -> Option<Output> {
        self.engine_mut().poll_output()
    }

    /// Sets `wake_at` from the engine's next timeout.
    pub fn set_alarm(&mut self, at_us: u64) {
        let wanted = self.engine().poll_timeout();
        self.wake_at = wanted.map(|mono_ms| self.clock.at_us(mono_ms).max(at_us));
    }

    /// The live entries of a row, in memory.
    pub fn row(&self, key: &RowKey) -> Result<Vec<Entry>, String> {
        self.engine().reader_at(NEVER).entries(key).map_err(|error| format!("{error}"))
    }

    /// All live rows, in memory.
    pub fn rows(&self) -> Result<Vec<(RowKey, Vec<Entry>)>, StoreError> {
        let mut rows = Vec::new();
        self.engine().visit_rows(&mut |key, entries| rows.push((key.clone(), entries.to_vec())))?;
        Ok(rows)
    }

    /// The numbers of the payloads that are live in each row, in memory.
    pub fn numbers(&self) -> Result<BTreeMap<RowKey, Vec<Number>>, Violation> {
        let rows = self.rows().or_else(|error| broken("store", format!("{error}")))?;
        let numbers = |entries: Vec<Entry>| entries.iter().map(|entry| number(&entry.payload)).collect();
        let plain = rows.into_iter().filter(|(key, _)| !is_view(key));
        Ok(plain.map(|(key, entries)| (key, numbers(entries))).collect())
    }

    /// Returns the numbers of the payloads in its fork table.
    pub fn forks(&self) -> Result<Vec<Number>, Violation> {
        let mut numbers = Vec::new();
        let visited = self.engine().visit_forks(&mut |key, entry| {
            if !is_view(key) {
                numbers.push(number(&entry.payload));
            }
        });
        visited.or_else(|error| broken("store", format!("{error}")))?;
        Ok(numbers)
    }

    /// Returns the replica id that it writes under.
    pub fn replica(&self) -> Option<ReplicaId> {
        self.engine.as_ref().and_then(Engine::replica)
    }

    /// Returns whether the engine has committed a bulk, and whether it has applied gossip, since the last call.
    pub fn took_bulk(&mut self) -> (bool, bool) {
        let now = *self.engine().stats();
        let before = core::mem::replace(&mut self.before, now);
        let bulk = now.bulk_committed > before.bulk_committed;
        (bulk, now.deltas_from_gossip > before.deltas_from_gossip)
    }

    /// Returns whether the engine has renamed its own deltas since the last call.
    pub fn has_renamed(&mut self) -> bool {
        let renames = self.engine().stats().renames;
        renames > core::mem::replace(&mut self.renames, renames)
    }

    /// Returns whether the engine is receiving a bulk.
    pub fn in_bulk(&self) -> bool {
        self.engine.as_ref().is_some_and(|engine| {
            let stats = engine.stats();
            stats.bulk_started > stats.bulk_committed + stats.bulk_aborted
        })
    }
}
