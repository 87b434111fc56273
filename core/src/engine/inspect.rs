//! The API for the past: causal tokens, the history of rows, forks, and who wrote what.

use alloc::vec::Vec;

use crate::clock::{Causality, Token, VersionVector};
use crate::engine::machine::Engine;
use crate::id::{DeviceKey, Dot, ReplicaId};
use crate::inspect::history::Recent;
use crate::inspect::pasts::{Elements, Pasts};
use crate::limits::FLIGHT_CHANGES;
use crate::recording::Recording;
use crate::row::{Entry, RowKey};
use crate::state::forks;
use crate::store::{Store, StoreError};

impl<S: Store> Engine<S> {
    /// What memory has seen. A replica that has seen this token has seen all that [`Engine::reader`] shows.
    ///
    /// It may name local writes that are not durable yet. If their commit fails, their dots are used again, so pass a token on
    /// only when the write is durable. A [renamed](crate::boundary::Event::Renamed) write is known here by both names until
    /// the store is closed, and elsewhere only by the new one.
    pub fn token(&self) -> Token {
        self.space.token()
    }

    /// Whether memory has seen all of a token.
    pub fn has_seen(&self, token: &Token) -> bool {
        self.space.missing(token).is_empty()
    }

    /// The dots of a token that were not seen.
    pub fn missing(&self, token: &Token) -> Vec<Dot> {
        self.space.missing(token)
    }

    /// The version that a token stands for. `None` if it was not seen here, or the log is too short. Reads the whole log.
    pub fn version_at(&mut self, token: &Token) -> Result<Option<VersionVector>, StoreError> {
        self.health()?;
        self.space.version_at(token)
    }

    /// How two tokens relate. `None` if neither was seen here, or the log is too short. Reads the whole log.
    pub fn compare(&mut self, a: &Token, b: &Token) -> Result<Option<Causality>, StoreError> {
        self.health()?;
        self.space.compare(a, b)
    }

    /// The live and the dead entries of rows: see [`crate::pasts`]. For each range of elements, it returns the `most` rows that
    /// changed last. Reads the whole log.
    pub fn pasts(&mut self, places: &[Elements<'_>], most: usize) -> Result<Vec<Pasts>, StoreError> {
        self.health()?;
        self.space.pasts(places, most)
    }

    /// The changes since a time in milliseconds since 1970, and whether the store's history reaches back that far.
    pub fn recent(&mut self, millis: u64) -> Result<(Recent, bool), StoreError> {
        self.space.recent(millis)
    }

    /// The version at a time, by the writers' clocks. Changes that the log lacks count as earlier.
    pub fn version_as_of(&self, millis: u64) -> Result<VersionVector, StoreError> {
        self.space.version_as_of(millis)
    }

    /// Whether the log certainly has all changes of a device after a version, with all that they deleted.
    pub fn can_take_back(&self, device: &DeviceKey, version: &VersionVector) -> Result<bool, StoreError> {
        self.space.can_take_back(device, version)
    }

    /// Empties the log and the undo history. Peers that are behind get a snapshot instead.
    pub fn forget_history(&mut self) -> Result<(), StoreError> {
        self.space.forget_history()
    }

    /// Sets the hybrid clock back if it is over an hour ahead of the wall clock. Call it before a write.
    ///
    /// Otherwise a device whose clock was once a year ahead would win every conflict for a year.
    pub fn correct_clock(&mut self, wall_ms: u64) {
        self.space.correct_clock(wall_ms);
    }

    /// The device that writes under an id, if the id is known here.
    pub fn device_of(&self, replica: &ReplicaId) -> Option<DeviceKey> {
        self.space.heads.get(replica).map(|head| head.device)
    }

    /// The number of known ids, of all devices.
    pub fn ids(&self) -> usize {
        self.space.heads.len()
    }

    /// The number of ids that one device has written under.
    pub fn ids_of(&self, device: &DeviceKey) -> usize {
        self.space.heads.iter().filter(|(_, head)| head.device == *device).count()
    }

    /// The number of this device's dots, under any of its ids, that a vector does not cover.
    pub fn own_beyond(&self, known: &VersionVector) -> u64 {
        let device = self.space.identity.device();
        let own = self.space.heads.iter().filter(|(_, head)| head.device == device);
        own.map(|(replica, head)| head.seq.saturating_sub(known.seq(replica))).fold(0, u64::saturating_add)
    }

    /// The time of the oldest such dot that is durable and still in the log, in milliseconds since 1970.
    pub fn own_beyond_since(&self, known: &VersionVector) -> Result<Option<u64>, StoreError> {
        let device = self.space.identity.device();
        let oldest = self
            .space
            .durable
            .oldest_missing(self.space.overlay.store(), known, &|head| head.device == device)?;
        Ok(oldest.map(|(_, time)| time.millis()))
    }

    /// The present name of an own dot, after each [`Event::Renamed`](crate::boundary::Event::Renamed).
    pub fn current(&self, dot: Dot) -> Dot {
        self.space.own.current(dot)
    }

    /// Visits the entries of forked replicas that merges have removed, by ascending dot. Many were killed on purpose, and some
    /// are work that exists nowhere else. There are at most [`crate::limits::FORKS_BYTES`].
    pub fn visit_forks(&self, visit: &mut dyn FnMut(&RowKey, &Entry)) -> Result<(), StoreError> {
        forks::visit(&self.space.overlay, visit)
    }

    /// Drops one of those entries with the next commit. Returns whether it was there.
    pub fn forget_fork(&mut self, entry: &Entry) -> Result<bool, StoreError> {
        self.space.forks.remove(&mut self.space.overlay, entry)
    }

    /// Whether two histories were seen under this id.
    pub fn is_forked(&self, replica: &ReplicaId) -> bool {
        self.space.heads.is_forked(replica)
    }
}

impl<S: Store + Clone> Engine<S> {
    /// The latest durable changes and the latest inputs, without their content. See [`crate::recording`].
    pub fn recording(&mut self) -> Result<Recording, StoreError> {
        let (mut recording, arrivals) =
            self.moment()?.record(FLIGHT_CHANGES, &|delta| self.space.is_revoked(&delta.last()))?;
        recording.happened = self.flight.all();
        let start = recording.happened.first().map_or(0, |first| first.at);
        for happened in &mut recording.happened {
            happened.at = happened.at.saturating_sub(start);
            happened.changes = arrivals.partition_point(|arrival| *arrival < happened.changes) as u64;
        }
        Ok(recording)
    }
}
