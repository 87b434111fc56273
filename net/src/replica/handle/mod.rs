//! [`Replica`]: how a space is opened, read, written and closed. The other files of this folder add one topic each.

pub(super) mod causal;
mod feed;
#[cfg(not(target_family = "wasm"))]
pub(super) mod fence;
mod history;
mod index;
pub(super) mod members;
mod presence;
mod reading;
mod services;
#[cfg(not(target_family = "wasm"))]
pub(super) mod sleep;
pub(super) mod standing;
pub(super) mod status;
mod undo;

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use rejoin_core::engine::{
    Config, Engine, Event, Moment, Now, OpenError, Reader, Stats, Transaction, WriteError,
};
use rejoin_core::identity::Identity;
use rejoin_core::limits::SMALL_LOG_BYTES;
use rejoin_core::row::RowKey;
use rejoin_core::store::{StoreError, Table};
use rejoin_core::{Dot, SpaceId};
use tokio::sync::{broadcast, mpsc};
use tracing::{Instrument, error_span};

use super::costs::{Allowance, AskDisk};
use super::driver::{Driver, Inbox};
use super::state::features::Features;
use super::state::joining::Joining;
use super::state::membership::{Closed, Membership};
use super::state::waiting::{Lost, Wanted, closed};
use super::state::written::{Durable, Written, outcome};
use super::state::{News, Shared, State};
use super::storage::{Committer, Storage};
use crate::PeerId;
use crate::features::{EDITION, Outdated};
use crate::host::{ask, spawn, timeout};
use crate::network::Network;

/// A smaller merge takes some milliseconds, so local writes can wait for it.
const LONG_MERGE_DOTS: u64 = 2048;

/// Everything that a replica is opened with.
pub struct Options {
    /// The engine's settings.
    pub config: Config,
    /// The node's id on the network.
    pub peer: PeerId,
    /// Signs the local writes.
    pub identity: Box<dyn Identity>,
    /// The store of the space.
    pub storage: Storage,
    /// Makes commits durable.
    pub committer: Committer,
    /// The network to sync over, if any.
    pub network: Option<Network>,
    /// What other devices held when the space was last open. `None` assumes that they hold everything.
    pub elsewhere: Option<rejoin_core::VersionVector>,
    /// The members of a closed space. Without them, a closed space allows nothing.
    pub membership: Option<Membership>,
    /// Reports the usage of the store's disk, if it has one.
    pub disk: Option<AskDisk>,
    /// The rate limits for peers.
    pub allowance: Allowance,
    /// Stops all timers until [`Replica::wake`]. Reads, writes and inbound syncs still work.
    pub dormant: bool,
    /// Fresh random bytes.
    pub seed: [u8; 32],
}

impl std::fmt::Debug for Replica {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Replica({:?})", self.shared.space)
    }
}

/// One space on this device. Cheap to clone; all clones are the same replica.
#[derive(Clone)]
pub struct Replica {
    shared: Arc<Shared>,
    inbox: mpsc::Sender<Inbox>,
    peer: PeerId,
    keeps: bool,
}

impl Replica {
    /// Opens a space and starts its loop on the runtime of the caller.
    pub fn open(options: Options) -> Result<Self, OpenError> {
        Self::start(options, false)
    }

    /// Like [`Self::open`], for a space whose data has to come from another device. See [`Self::is_joining`].
    pub fn join(options: Options) -> Result<Self, OpenError> {
        Self::start(options, true)
    }

    fn start(options: Options, is_joining: bool) -> Result<Self, OpenError> {
        let Options { config, peer, identity, storage, committer, network, elsewhere, .. } = options;
        let Options { membership, disk, allowance, dormant, seed, .. } = options;
        let mut engine = Engine::open(config, identity, storage, seed)?;
        if committer.saves_beside() {
            engine.save_beside_merges(LONG_MERGE_DOTS);
        }
        // A stored log is history that its user may need, and a size that the app has chosen stays.
        if matches!(committer, Committer::Memory) && config.log_bytes == Config::new(config.space).log_bytes {
            engine.fit_log_above(SMALL_LOG_BYTES);
        }
        let elsewhere = elsewhere.unwrap_or_else(|| engine.version_vector());
        let closed = membership.filter(|_| config.space.is_closed()).map(Closed::new);
        let edition = network.as_ref().map_or(EDITION, |network| network.faults.edition());
        let joining = Joining::new(is_joining, &engine);
        let features = Features::new(edition, config.lease.is_some());
        let state = State::new(engine, closed, elsewhere, features, joining);
        let slow = network.as_ref().map(|network| network.routes.slow.clone()).unwrap_or_default();
        let shared = Arc::new(Shared::new(config.space, state, disk, dormant, slow));
        shared.state().apply_members(shared.clock.now());
        // The status may be read before the loop has run. A page reads the features when it meets a peer.
        #[cfg(not(target_family = "wasm"))]
        shared.state().read_features();
        let sweep_after = Duration::from_millis(config.sweep_after_ms);
        let (driver, inbox) = Driver::new(shared.clone(), committer, (peer, network, allowance), sweep_after);
        // The span logs only a prefix of the space's id, because the full id is enough to join.
        spawn(driver.run().instrument(error_span!("space", space = ?config.space)));
        Ok(Self { shared, inbox, peer, keeps: config.keeps })
    }

    /// Starts the timers of a [dormant](Options::dormant) replica.
    pub fn wake(&self) {
        self.shared.dormant.store(false, Ordering::Relaxed);
        self.shared.wake.notify_one();
    }

    /// Stops or resumes syncing with other devices. The other tabs of this device go on syncing. That is how a page leaves a space.
    pub async fn set_isolated(&self, is_isolated: bool) {
        if self.shared.is_isolated.swap(is_isolated, Ordering::Relaxed) != is_isolated {
            // A closed replica has no peers to drop.
            let _ = self.inbox.send(Inbox::Isolation).await;
        }
    }

    /// Asks the connected peers for this space more often for a while, because one of them may get a ticket.
    pub fn expect_peer(&self) {
        // With a full inbox, the peer is only found later.
        let _ = self.inbox.try_send(Inbox::Expected);
    }

    /// Returns the id of the space.
    pub fn space(&self) -> SpaceId {
        self.shared.space
    }

    /// Returns the node's id on the network.
    pub fn peer(&self) -> PeerId {
        self.peer
    }

    /// Returns whether its data survives this process. Only then does it count for receipts.
    pub fn keeps(&self) -> bool {
        self.keeps
    }

    /// Reads the state in memory: all own writes, and everything that has arrived.
    pub fn read<T, E: From<StoreError>>(
        &self,
        read: impl FnOnce(&Reader<'_, Storage>) -> Result<T, E>,
    ) -> Result<T, E> {
        let state = self.shared.state();
        read(&state.engine()?.reader_at(self.shared.clock.now()))
    }

    /// Visits every visible row, in key order.
    pub fn visit_rows(
        &self,
        visit: &mut dyn FnMut(&RowKey, &[rejoin_core::row::Entry]),
    ) -> Result<(), StoreError> {
        self.shared.state().engine()?.reader_at(self.shared.clock.now()).visit_rows(visit)
    }

    /// Runs a transaction, which is visible when this returns. Also returns its last dot, or `None` if it changed
    /// nothing.
    pub fn write<T, E: From<WriteError>>(
        &self,
        write: impl FnOnce(&mut Transaction<'_, Storage>) -> Result<T, E>,
    ) -> Result<(T, Option<Dot>), E> {
        let mut state = self.shared.state();
        let engine = state.engine_to_write().map_err(WriteError::Store)?;
        let written = engine.write(self.shared.clock.now(), write)?;
        state.writers.note(written.1);
        drop(state);
        self.shared.wake.notify_one();
        Ok(written)
    }

    /// Like [`Self::write`], and tracks whether the change becomes durable.
    ///
    /// It catches a commit that fails at once, and is not confused by a later change that reuses the dot.
    pub fn write_to_keep<T, E: From<WriteError>>(
        &self,
        write: impl FnOnce(&mut Transaction<'_, Storage>) -> Result<T, E>,
    ) -> Result<(T, Option<Written>), E> {
        self.keep(|engine, now| engine.write(now, write).map(|written| (written, false)))
    }

    /// Like [`Self::write_to_keep`], but [drops puts](Transaction::drop_unchanged) of values that are already there.
    ///
    /// If nothing is left, the result still waits for the disk and for receipts: a retried write must not report more
    /// than its first try reached.
    pub fn write_changes<T, E: From<WriteError>>(
        &self,
        write: impl FnOnce(&mut Transaction<'_, Storage>) -> Result<T, E>,
    ) -> Result<(T, Option<Written>), E> {
        self.keep(|engine, now| {
            let ((value, dropped), dot) =
                engine.write(now, |tx| Ok::<_, E>((write(tx)?, tx.drop_unchanged()?)))?;
            Ok(((value, dot), dropped))
        })
    }

    /// Returns a [`Written`] that covers all visible changes. `None` if there are none, or if the replica is closed.
    pub fn seen_so_far(&self) -> Option<Written> {
        self.shared.state().unchanged()
    }

    /// `write` also returns whether it dropped unchanged rows.
    fn keep<T, E: From<WriteError>>(
        &self,
        write: impl FnOnce(&mut Engine<Storage>, Now) -> Result<((T, Option<Dot>), bool), E>,
    ) -> Result<(T, Option<Written>), E> {
        let mut state = self.shared.state();
        let engine = state.engine_to_write().map_err(WriteError::Store)?;
        let now = self.shared.clock.now();
        engine.correct_clock(now.wall_ms);
        let ((value, dot), dropped) = write(engine, now)?;
        state.writers.note(dot);
        let written = if dot.is_none() && dropped { state.unchanged() } else { state.written(dot) };
        drop(state);
        self.shared.wake.notify_one();
        Ok((value, written))
    }

    /// Changes the engine outside a transaction. Also returns a [`Durable`] to wait for.
    fn change<T>(
        &self,
        change: impl FnOnce(&mut Engine<Storage>) -> Result<T, StoreError>,
    ) -> Result<(T, Durable), StoreError> {
        let mut state = self.shared.state();
        let engine = state.engine_to_write()?;
        let value = change(engine)?;
        let wait = engine.settles_at().map(|commit| state.waiting.for_commit(commit));
        drop(state);
        self.shared.wake.notify_one();
        Ok((value, Durable(wait)))
    }

    /// Waits until all local changes are durable. `last` is the newest of them, if any.
    ///
    /// It also reports, once, an earlier change of [`Self::write_to_keep`] that was lost while no caller waited for it.
    pub fn all_saved(&self, last: Option<Dot>) -> impl Future<Output = Result<(), Lost>> + Send + 'static {
        let mut state = self.shared.state();
        let waits = last.filter(|last| state.engine.as_ref().is_none_or(|engine| !engine.is_durable(last)));
        let wait = match waits {
            None => state.waiting.lost().map(|()| None),
            Some(last) => state.waiting.for_saves(last).map(Some),
        };
        async move {
            match wait? {
                None => Ok(()),
                Some(wait) => outcome(wait).await,
            }
        }
    }

    /// Waits until enough other stores have a change on disk. Only directly connected devices count.
    ///
    /// The error is the number that confirmed in time. The change stays, and continues to sync.
    pub async fn confirmed(
        &self,
        dot: Dot,
        wanted: impl Into<Wanted>,
        within: Duration,
    ) -> Result<(), usize> {
        let wanted = wanted.into();
        match timeout(within, self.held(dot, wanted.clone())).await {
            Ok(Ok(_)) => Ok(()),
            _ => Err(self.holders(dot).iter().filter(|peer| wanted.counts(peer)).count()),
        }
    }

    /// Returns the other stores that have directly confirmed a change.
    pub fn holders(&self, dot: Dot) -> Vec<PeerId> {
        self.shared.state().holders(dot)
    }

    /// Like [`Self::confirmed`], without a timeout. Returns the change's current dot, which may differ from `dot`.
    pub async fn held(&self, dot: Dot, wanted: impl Into<Wanted>) -> Result<Dot, Lost> {
        let wait = {
            let mut state = self.shared.state();
            let wait = state.waiting.for_receipts(dot, wanted.into());
            // The receipts may have arrived before this call.
            state.read_all_receipts();
            if let Some(engine) = &mut state.engine {
                engine.ask_for_receipts(self.shared.clock.now(), &dot);
            }
            wait
        };
        self.shared.wake.notify_one();
        wait.await.map_err(|_| Lost(closed()))?;
        Ok(self.shared.state().engine.as_ref().map_or(dot, |engine| engine.current(dot)))
    }

    /// Waits until all local and remote changes that are in memory now are durable.
    pub async fn settled(&self) -> Result<(), Lost> {
        let ((), wait) = self.change(|_| Ok(())).map_err(Lost)?;
        wait.done().await
    }

    /// See [`rejoin_core::engine::Engine::allow_removals`].
    pub fn allow_removals(&self) -> Result<(), StoreError> {
        self.shared.state().engine_to_write()?.allow_removals();
        self.shared.wake.notify_one();
        Ok(())
    }

    /// Takes a snapshot of the visible state. Reading it blocks nothing.
    pub fn snapshot(&self) -> Result<rejoin_core::engine::Snapshot<Storage>, StoreError> {
        Ok(self.shared.state().engine()?.snapshot(self.shared.clock.now()))
    }

    /// Returns records that hold the durable state of a space in memory, as its [`journal`](crate::replica::journal) does.
    /// They lack any commit that is still being stored.
    pub fn image(&self) -> Result<Vec<Vec<u8>>, StoreError> {
        self.shared.state().image()
    }

    /// Waits until a [`Self::moment`] has every write that was reported as saved. That takes time only during a long merge.
    pub async fn ready_for_backup(&self) -> Result<(), Lost> {
        let is_behind = self.shared.state().engine.as_ref().is_some_and(Engine::has_side_records);
        if is_behind { self.settled().await } else { Ok(()) }
    }

    /// Returns a durable snapshot for a backup, and its number of rows.
    pub fn moment(&self) -> Result<(Moment<Storage>, u64), StoreError> {
        let moment = self.shared.state().engine_to_write()?.moment()?;
        let rows = moment.store().count(Table::Rows)?;
        Ok((moment, rows))
    }

    /// Visits the entries that were lost in forks. See [`Engine::visit_forks`].
    pub fn visit_forks(
        &self,
        visit: &mut dyn FnMut(&RowKey, &rejoin_core::row::Entry),
    ) -> Result<(), StoreError> {
        self.shared.state().engine()?.visit_forks(visit)
    }

    /// Removes one lost entry, and returns whether it was listed.
    pub fn forget_fork(&self, entry: &rejoin_core::row::Entry) -> Result<bool, StoreError> {
        let forgotten = self.shared.state().engine_to_write()?.forget_fork(entry)?;
        self.shared.wake.notify_one();
        Ok(forgotten)
    }

    /// Returns the version vector of the visible state.
    pub fn version_vector(&self) -> Result<rejoin_core::VersionVector, StoreError> {
        Ok(self.shared.state().engine()?.version_vector())
    }

    /// Returns the replica id that it writes under. It is `None` before the first write, and after an id was retired.
    pub fn author(&self) -> Result<Option<rejoin_core::ReplicaId>, StoreError> {
        Ok(self.shared.state().engine()?.replica())
    }

    /// Marks the store as damaged. The replica continues as far as it can, and the next opening checks the store.
    pub fn suspect(&self) {
        self.shared.state().suspect = true;
    }

    /// Subscribes to later notifications. A closed replica still delivers [`News::Closed`].
    pub fn news(&self) -> broadcast::Receiver<News> {
        let news = self.shared.listen();
        if !self.shared.is_over.load(Ordering::Relaxed) {
            return news;
        }
        let (late, news) = broadcast::channel(1);
        // This cannot fail, because the receiver exists.
        let _ = late.send(News::Closed);
        news
    }

    /// Returns the newest 256 events for operators, numbered from 0 since the replica was opened.
    pub fn events(&self) -> Vec<(u64, Event)> {
        self.shared.state().events.iter().cloned().collect()
    }

    /// Returns the first 256 notices about devices that need an update, numbered together with the [events](Self::events).
    ///
    /// [`News::Peers`] announces a new one. Each is listed once, and stays after the update.
    pub fn notices(&self) -> Vec<(u64, Outdated)> {
        self.shared.state().notices.clone()
    }

    /// Returns the engine's counters since it was opened.
    pub fn stats(&self) -> Stats {
        self.shared.state().engine.as_ref().map(|engine| *engine.stats()).unwrap_or_default()
    }

    /// Returns the number of open streams with all peers.
    #[cfg(feature = "faults")]
    pub fn streams(&self) -> usize {
        self.shared.state().sessions.len()
    }

    /// Checks the store's consistency. The error describes the first inconsistency.
    pub fn check(&self) -> Result<(), String> {
        let state = self.shared.state();
        state.engine().map_err(|error| error.to_string())?.check()
    }

    /// Returns what other devices are known to hold, for [`Options::elsewhere`] at the next opening.
    pub fn elsewhere(&self) -> rejoin_core::VersionVector {
        let mut state = self.shared.state();
        state.read_all_receipts();
        state.waiting.elsewhere()
    }

    /// Saves pending changes, closes the streams, and releases the store. Later calls fail.
    ///
    /// Dropping the last handle does the same, but cannot be awaited.
    pub async fn close(&self) {
        // The loop answers when it has ended. An error means that it had already ended.
        let _ = ask(&self.inbox, Inbox::Close).await;
    }
}
