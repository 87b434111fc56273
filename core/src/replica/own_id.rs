//! Choosing and retiring the id that this store writes under.

use alloc::boxed::Box;

use crate::boundary::{Config, Event};
use crate::id::{Nonce, ReplicaId};
use crate::identity::Identity;
use crate::planted::Rule;
use crate::replica::errors::OpenError;
use crate::replica::space::{Space, check_format};
use crate::row::Carry;
use crate::state::meta::Incarnation;
use crate::state::published::Published;
use crate::state::side::SideLog;
use crate::store::{Store, StoreError};

impl<S: Store> Space<S> {
    /// Opens a store, which may be empty. A copied or restored store gives up its id.
    pub(crate) fn open(
        config: &Config,
        identity: Box<dyn Identity>,
        store: S,
        seed: [u8; 32],
        carry: &'static dyn Carry,
    ) -> Result<Self, OpenError> {
        let format = check_format(config, &store)?;
        let (mut space, lineage) = Self::read(config, identity, store, seed, carry, format)?;
        space.own.published = Published::up_to(space.replica().and_then(|own| space.heads.get(&own)));
        // The record is damaged, or belongs to another device. Peers would reject this device's signature for that id.
        if space.own.incarnation.is_some_and(|own| space.incarnation(own.nonce) != own) {
            space.retire()?;
        }
        if lineage.is_some_and(|lineage| lineage != config.lineage)
            && config.planted.keeps(Rule::H6NewIncarnation)
        {
            match config.lease {
                // The original store keeps the id, so this is no retirement.
                Some(_) => space.drop_id(),
                None => space.retire()?,
            }
        }
        space.own.lease = config.lease;
        space.intake.side = SideLog::read(space.overlay.store())?;
        Ok(space)
    }

    /// Gives up the own id. The next write gets a new one, and the old id is synced like any other.
    pub(crate) fn retire(&mut self) -> Result<(), StoreError> {
        if let Some(old) = self.replica() {
            self.seal()?;
            self.drop_id();
            self.stats.incarnations += 1;
            self.events.push(Event::NewIncarnation { old });
        }
        Ok(())
    }

    pub(crate) fn drop_id(&mut self) {
        (self.own.incarnation, self.own.published) = Default::default();
        self.undo.clear(&mut self.overlay);
        self.commits.is_own_changed = true;
    }

    /// Call this for news under an id. If it is the own id, a copy of this store writes, or this store was rolled back.
    pub(crate) fn retire_if_own(&mut self, replica: ReplicaId) -> Result<(), StoreError> {
        let is_own = self.replica() == Some(replica) && self.planted.keeps(Rule::H6NewIncarnation);
        if is_own { self.retire() } else { Ok(()) }
    }

    pub(crate) fn mint(&mut self) -> Incarnation {
        let nonce = Nonce(self.entropy.draw());
        let grant = self.permissions.writers.as_ref().and_then(|writers| writers.own.as_ref());
        self.incarnation(grant.map_or(nonce, |grant| nonce.under(grant)))
    }

    fn incarnation(&self, nonce: Nonce) -> Incarnation {
        Incarnation { replica: ReplicaId::derive(&self.identity.device(), &self.id, &nonce), nonce }
    }

    /// The id for a store that has none: the leased one if it is usable, or else a new one.
    pub(crate) fn next_id(&mut self) -> Incarnation {
        let leased = self.own.lease.map(|nonce| self.incarnation(nonce));
        leased
            .filter(|own| self.may_write_under(own) && !self.heads.is_forked(&own.replica))
            .unwrap_or_else(|| self.mint())
    }

    /// Starts to write under an id. All its known deltas count as published.
    pub(crate) fn take_id(&mut self, own: Incarnation) {
        if self.own.incarnation.replace(own).is_none() {
            self.own.lease = None;
            self.own.published = Published::up_to(self.heads.get(&own.replica));
        }
    }

    /// Whether new writes of this device under an id would be valid.
    pub(crate) fn may_write_under(&self, own: &Incarnation) -> bool {
        let device = self.identity.device();
        self.permissions.is_granted(&device, &own.nonce)
            && self.permissions.end_of(&own.replica, &device, &own.nonce) == u64::MAX
    }
}
