//! What the members of a closed space mean for the engine: whose writes count, quotas, and adopting revoked writes.

use alloc::vec::Vec;

use crate::boundary::{Now, Output, Reason, SessionId};
use crate::crdt::text::without_deletions;
use crate::engine::machine::Engine;
use crate::id::{DeviceKey, Dot};
use crate::replica::WriteError;
use crate::row::RowKey;
use crate::state::{Writers, Written};
use crate::store::{Store, StoreError};

impl<S: Store> Engine<S> {
    /// Sets who may write in a closed space: see [`crate::members`]. Before this call, no device may. An open space ignores it.
    /// A new removal ends all streams, because the data on them may predate it.
    pub fn admit(&mut self, writers: Writers) {
        if !self.space.id.is_closed() || self.failed.is_some() {
            return;
        }
        match self.space.admit(writers) {
            Ok(false) => self.sessions.values_mut().for_each(|session| session.on_new_quotas(self.now)),
            Ok(true) => {
                for session in self.sessions.keys().copied().collect::<Vec<_>>() {
                    self.out.push_back(Output::Disconnect { session, reason: Reason::Removal });
                    self.end_session(session);
                }
                self.early.clear();
            }
            Err(error) => self.fail(error),
        }
    }

    /// Writes a removed device's revoked changes again as this device, as far as the log has them. Rows that were written
    /// since stay as they are. Returns the number of rows and the last dot.
    pub fn adopt(&mut self, now: Now, device: &DeviceKey) -> Result<(usize, Option<Dot>), WriteError> {
        self.adopt_with(now, device, true)
    }

    /// [`Self::adopt`], with or without the device's deletions.
    pub fn adopt_with(
        &mut self,
        now: Now,
        device: &DeviceKey,
        deletes: bool,
    ) -> Result<(usize, Option<Dot>), WriteError> {
        self.tell_time(now);
        self.health()?;
        self.space.adopt_writes(device, if deletes { Ok } else { without_deletions })
    }

    /// The rows that [`Self::adopt`] would write, each with whether it would be deleted.
    pub fn adoptable(&self, device: &DeviceKey) -> Result<Vec<(RowKey, bool)>, StoreError> {
        self.space.adoptable(device)
    }

    /// What [`Members::remove`](crate::members::Members::remove) needs to know: the last known dot of each id.
    pub fn written(&self) -> Written {
        self.space.written()
    }

    /// Whether the peer of a session may write. A reader may relay signed changes, but unsigned data is not taken
    /// from it.
    pub fn trust(&mut self, session: SessionId, may_write: bool) {
        if let Some(session) = self.sessions.get_mut(&session) {
            session.receiver.trust(may_write);
        }
    }

    /// Names the device at the other end of a session, so that its quota applies.
    pub fn identify(&mut self, session: SessionId, device: Option<DeviceKey>) {
        if let Some(session) = self.sessions.get_mut(&session) {
            session.peer.identify(device);
        }
    }

    /// Whether changes of a member wait because they exceed its quota.
    pub fn exceeds_quota(&self, device: DeviceKey) -> bool {
        self.space.permissions.quota(Some(device)).is_some_and(|quota| quota.is_exceeded)
    }
}
