//! Opens and closes the store of one space, while other threads ask for it.
//!
//! Only the thread that has set [`Phase::Moving`] touches the store. It does so without the runtime's help, so a caller may
//! wait for it on any thread. The locks are taken in this order: the index, the catalog, the open spaces.

use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use futures::{StreamExt, stream};
use rejoin_core::SpaceId;
use rejoin_net::host::{Instant, wall_ms};
use rejoin_net::replica::Resting;
use tokio::runtime::Handle;
use tracing::{debug, warn};

use super::Node;
use super::catalog::{Catalog, Phase};
use super::lookup::Unusable;
use super::metrics::Totals;
use crate::place::{Index, Record, Stamp};
use crate::{Result, Space};

/// A store that did not open is tried again for a caller after the first time, and without one after the second.
const RETRY: [Duration; 2] = [Duration::from_secs(2), Duration::from_secs(60)];
/// Addresses of one space that its record holds.
const ADDRESSES: usize = 16;
/// Spaces that a node closes at a time. Each mostly waits for the disk or for peers.
const CLOSING: usize = 16;

/// The stores of a node, open or not.
pub(super) struct Stores {
    catalog: Mutex<Catalog>,
    /// A space is no longer [`Phase::Moving`].
    settled: Condvar,
    index: Option<Index>,
    /// Runs the loops of spaces that are woken on other threads.
    runtime: Option<Handle>,
    pub(super) totals: Totals,
}

impl Stores {
    pub(super) fn new(catalog: Catalog, index: Option<Index>) -> Self {
        let (catalog, runtime) = (Mutex::new(catalog), Handle::try_current().ok());
        Self { catalog, settled: Condvar::new(), index, runtime, totals: Totals::default() }
    }

    pub(super) fn catalog(&self) -> MutexGuard<'_, Catalog> {
        self.catalog.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn catalog_unless(&self, waits: impl FnMut(&mut Catalog) -> bool) -> MutexGuard<'_, Catalog> {
        self.settled.wait_while(self.catalog(), waits).unwrap_or_else(PoisonError::into_inner)
    }

    /// Locks the catalog once this space is not being opened or closed.
    pub(super) fn catalog_with(&self, id: &SpaceId) -> MutexGuard<'_, Catalog> {
        self.catalog_unless(|catalog| catalog.slot(id).is_some_and(|slot| slot.phase == Phase::Moving))
    }

    /// Waits until no store is being opened or closed.
    pub(super) fn settle(&self) {
        drop(self.catalog_unless(|catalog| catalog.slots().any(|(_, slot)| slot.phase == Phase::Moving)));
    }

    pub(super) fn compact_index(&self) {
        let spaces = self.catalog().slots().len();
        let records = || self.catalog().records().map(|(id, record)| (id, Arc::clone(record))).collect();
        if let Some(index) = &self.index {
            index.compact(spaces, records);
        }
    }
}

/// Ends [`Phase::Moving`] when it is dropped, also after a panic.
struct Move<'a> {
    stores: &'a Stores,
    id: SpaceId,
    ends_as: Phase,
}

impl Drop for Move<'_> {
    fn drop(&mut self) {
        if let Some(slot) = self.stores.catalog().slot_mut(&self.id) {
            slot.phase = self.ends_as;
        }
        self.stores.settled.notify_all();
    }
}

impl Node {
    /// Returns a space, and opens it first if it sleeps. That counts as a use.
    pub(super) fn wake_space(&self, id: &SpaceId) -> Option<Result<Space, Unusable>> {
        let stores = &self.0.stores;
        let mut catalog = stores.catalog_with(id);
        let may_open = |phase| match phase {
            Phase::Failed(at) => self.sleeps() && at.elapsed() >= RETRY[0],
            phase => phase == Phase::Asleep,
        };
        // `Node::close` sets its mark before it takes this lock.
        let Some(slot) =
            catalog.slot_mut(id).filter(|slot| may_open(slot.phase) && self.check_open().is_ok())
        else {
            if let Some(used) = catalog.uses.get_mut(id) {
                used.last = Instant::now();
            }
            return self.spaces_lock().get(id).cloned();
        };
        slot.phase = Phase::Moving;
        let had_record = slot.record.take().is_some();
        catalog.unschedule(id);
        drop(catalog);
        let mut moving = Move { stores, id: *id, ends_as: Phase::Failed(Instant::now()) };
        self.make_room();
        if let Some(index) = stores.index.as_ref().filter(|_| had_record) {
            index.note_open(id);
        }
        let _runtime = stores.runtime.as_ref().map(Handle::enter);
        if self.add_file(*id) {
            moving.ends_as = Phase::Awake;
            stores.totals.count_wake();
            debug!(space = ?id, "woken");
        } else {
            moving.ends_as = Phase::Failed(Instant::now());
            stores.catalog().schedule(*id, wall_ms() + RETRY[1].as_secs() * 1000);
        }
        self.spaces_lock().get(id).cloned()
    }

    /// Returns a space unless the app holds a handle of it.
    pub(super) fn unheld(&self, id: &SpaceId) -> Option<Space> {
        self.spaces_lock().get(id)?.as_ref().ok().filter(|space| Arc::strong_count(&space.0) == 1).cloned()
    }

    /// Closes a space unless it is needed, or was used after `unused_since`. Blocks on the disk.
    pub(super) fn put_to_sleep(&self, id: &SpaceId, unused_since: Instant) -> bool {
        let stores = &self.0.stores;
        let space = {
            let mut catalog = stores.catalog();
            let is_unused = catalog.uses.get(id).is_some_and(|used| used.last <= unused_since);
            let slot = catalog.slot_mut(id).filter(|slot| is_unused && slot.phase == Phase::Awake);
            let Some(slot) = slot.filter(|_| self.check_open().is_ok()) else { return false };
            let mut spaces = self.spaces_lock();
            if !matches!(spaces.get(id), Some(Ok(space)) if Arc::strong_count(&space.0) == 1) {
                return false;
            }
            let Some(Ok(space)) = spaces.remove(id) else { return false };
            slot.phase = Phase::Moving;
            space
        };
        let mut moving = Move { stores, id: *id, ends_as: Phase::Asleep };
        let (facts, incidents) = (Facts::of(&space), space.incident_count());
        let fall_asleep = || {
            // This only spares the next status a wrong count of unsynced changes.
            let _ = space.remember_others();
            space.replica().fall_asleep()
        };
        let Some(resting) = (!space.is_needed()).then(fall_asleep).flatten() else {
            self.spaces_lock().insert(*id, Ok(space));
            moving.ends_as = Phase::Awake;
            return false;
        };
        stores.catalog().uses.remove(id);
        match resting {
            Ok(resting) => {
                stores.totals.add(&resting.status, incidents);
                self.record(&space, facts, &resting);
            }
            Err(error) => {
                warn!(%error, space = ?id, "the store was not closed cleanly; the next opening repairs it");
                stores.catalog().schedule(*id, wall_ms() + RETRY[1].as_secs() * 1000);
            }
        }
        debug!(space = ?id, "asleep");
        true
    }

    /// Closes all spaces of a closing node, and reports each result.
    pub(super) async fn close_spaces(&self, mut report: impl FnMut(Result<()>)) {
        let close = |space| async move { self.close_space(&space).await };
        let mut closing = stream::iter(self.open_spaces()).map(close).buffer_unordered(CLOSING);
        while let Some(closed) = closing.next().await {
            report(closed);
        }
    }

    /// Closes a space of a closing node, and records it if there is an index.
    async fn close_space(&self, space: &Space) -> Result<()> {
        let _turn = self.take_turn(space).await;
        if self.0.stores.index.is_none() {
            return space.close().await;
        }
        let facts = Facts::of(space);
        let (closed, resting) = space.replica().rest_after(space.close()).await;
        if let Some(resting) = resting.filter(|_| closed.is_ok()) {
            self.record(space, facts, &resting);
        }
        closed
    }

    /// Notes a closed store in the catalog and in the index.
    fn record(&self, space: &Space, facts: Option<Facts>, resting: &Resting) {
        let (id, stores, status) = (space.id(), &self.0.stores, &resting.status);
        let stamp = self.file(&id).and_then(|path| Stamp::of(&path));
        let (Some(stamp), Some(Facts { is_left, peers })) = (stamp, facts) else { return };
        let record = Arc::new(Record {
            name: space.name().into(),
            stamp,
            root: status.root,
            digest: resting.digest,
            rows: status.rows,
            unsynced: status.unsynced,
            unsynced_since: status.unsynced_since,
            first_expiry: resting.first_expiry,
            is_left,
            peers,
        });
        let mut catalog = stores.catalog();
        if let Some(slot) = catalog.slot_mut(&id) {
            slot.record = Some(Arc::clone(&record));
        }
        if let Some(at) = self.0.settings.removal_time(resting.next_expiry) {
            catalog.schedule(id, at);
        }
        drop(catalog);
        stores.index.iter().for_each(|index| index.note_closed(&id, &record));
    }
}

/// What a record takes from the store before it is closed.
struct Facts {
    is_left: bool,
    peers: Box<str>,
}

impl Facts {
    fn of(space: &Space) -> Option<Self> {
        let known = space.known_peers().ok()?;
        let newest = known.iter().map(ToString::to_string).filter(|text| !text.contains(char::is_whitespace));
        let peers = newest.take(ADDRESSES).collect::<Vec<_>>().join(" ").into();
        Some(Self { is_left: space.is_left().ok()?, peers })
    }
}

impl Space {
    /// Whether anything but this `Space` uses it. Presence lives only in memory, so it counts.
    pub(super) fn is_needed(&self) -> bool {
        self.replica().usage().is_needed || self.0.announcement.is_made()
    }

    /// Like [`Self::is_needed`], but unfinished work does not count.
    pub(super) fn stays_needed(&self) -> bool {
        self.replica().stays_needed() || self.0.announcement.is_made()
    }
}
