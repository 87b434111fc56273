//! Why a row holds what it does, and who wrote it.

use alloc::vec::Vec;

use crate::clock::VersionVector;
use crate::engine::Engine;
use crate::history::Recent;
use crate::id::{DeviceKey, ReplicaId};
use crate::pasts::{Elements, Pasts};
use crate::store::{Store, StoreError};

impl<S: Store> Engine<S> {
    /// What is live in some rows and what was, as far as this store still tells: see [`crate::pasts`]. In each place at most so many
    /// rows, those that changed last. Reads the whole log, a few megabytes at most.
    pub fn pasts(&mut self, places: &[Elements<'_>], most: usize) -> Result<Vec<Pasts>, StoreError> {
        match &self.failed {
            Some(error) => Err(error.clone()),
            None => self.space.pasts(places, most),
        }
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

    /// The device that writes under an id, if anything of that id is known here.
    pub fn device_of(&self, replica: &ReplicaId) -> Option<DeviceKey> {
        self.space.heads.get(replica).map(|head| head.device)
    }

    /// How many ids are known here, of everybody.
    pub fn ids(&self) -> usize {
        self.space.heads.len()
    }

    /// How many of them one device has written under. Looks at all.
    pub fn ids_of(&self, device: &DeviceKey) -> usize {
        self.space.heads.iter().filter(|(_, head)| head.device == *device).count()
    }
}
