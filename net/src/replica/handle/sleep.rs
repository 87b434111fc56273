//! Tells whether a replica is in use, and closes one that is not.

use rejoin_core::id::Root;
use rejoin_core::store::StoreError;
use tracing::warn;

use super::Replica;
use super::status::Status;
use crate::network::Digest;
use crate::replica::state::State;
use crate::replica::storage::Storage;

/// Whether a replica may be closed for lack of use.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Usage {
    /// A handle, a watch, a device or unfinished work needs it now.
    pub is_needed: bool,
    /// This number changes whenever data is written or received.
    pub activity: u64,
}

/// What was true of a replica when its store was closed.
#[derive(Clone, Debug)]
pub struct Resting {
    /// Its last status.
    pub status: Status,
    /// The digest of its data and its members.
    pub digest: Digest,
    /// When the first row expires, in milliseconds since 1970.
    pub first_expiry: Option<u64>,
    /// The same without rows that are due and that this device may not remove.
    pub next_expiry: Option<u64>,
}

impl State {
    fn serves_devices(&self) -> bool {
        self.users.values().any(|peer| !self.peers.connected.get(peer).is_some_and(|peer| peer.sleeps))
    }

    /// Whether a device has a stream, or a node whose spaces sleep is not yet in sync.
    fn serves_peers(&mut self) -> Result<bool, StoreError> {
        if self.owes_news || self.serves_devices() {
            return Ok(true);
        }
        let hubs: Vec<_> = self.users.values().copied().collect();
        if hubs.is_empty() {
            return Ok(false);
        }
        let root = self.root()?;
        Ok(hubs.iter().any(|hub| !self.peers.is_in_sync(hub, &root)))
    }

    fn is_busy(&mut self) -> Result<bool, StoreError> {
        let engine = self.engine()?;
        Ok(self.suspect || engine.is_saving() || engine.settles_at().is_some() || self.serves_peers()?)
    }

    fn digest(&self, space: &rejoin_core::SpaceId, root: &Root) -> Digest {
        let members = self.closed.as_ref().map(|closed| closed.membership.members.root()).unwrap_or_default();
        let hash = blake3::derive_key("rejoin 2026 space digest", [space.0, root.0, members].as_flattened());
        std::array::from_fn(|at| hash[at])
    }
}

impl Replica {
    /// Returns whether anything but this handle uses the replica. A failed one counts as needed, so that its failure stays visible.
    pub fn usage(&self) -> Usage {
        let is_needed = self.is_held() || self.shared.state().is_busy().unwrap_or(true);
        let stats = self.stats();
        Usage {
            is_needed,
            activity: self.carried()
                + stats.writes
                + stats.deltas_from_sync
                + stats.deltas_from_gossip
                + stats.bulk_committed,
        }
    }

    /// Returns whether the replica stays [needed](Usage::is_needed) after its unfinished work, such as a commit.
    pub fn stays_needed(&self) -> bool {
        self.is_held() || {
            let state = self.shared.state();
            state.engine().is_err() || state.suspect || state.serves_devices()
        }
    }

    fn is_held(&self) -> bool {
        self.inbox.strong_count() > 1 || self.shared.has_listener()
    }

    /// Removes the expired rows that are due. If there are none and the replica is not needed, closes its store. Blocks on the disk.
    ///
    /// It does not wait for the loop. So a caller that blocks the runtime's only thread can open the store again.
    ///
    /// Returns `None` if the replica stays open. After an error it is closed, and the next opening repairs the file.
    pub fn fall_asleep(&self) -> Option<Result<Resting, StoreError>> {
        // The loop may have begun to store them.
        self.shared.keep_members().ok()?;
        let (mut state, now) = (self.shared.state(), self.shared.clock.now());
        let engine = state.engine_to_write().ok()?;
        let swept = engine.sweep(now).ok()?;
        if swept.more || swept.dot.is_some() {
            self.shared.wake.notify_one();
            return None;
        }
        let next_expiry = engine.next_to_sweep(now).ok()?;
        let resting = Resting { next_expiry, ..self.resting(&mut state).ok()? };
        if next_expiry == Some(0) || state.is_busy().ok()? {
            return None;
        }
        let store = state.end()?.into_store();
        drop(state);
        Some(match store {
            Storage::Disk(store) => store.close().map(|()| resting),
            Storage::Memory(_) => Ok(resting),
        })
    }

    /// Runs `close`, which closes this replica. Also returns its last state, unless that changed while it closed.
    pub async fn rest_after<T>(&self, close: impl Future<Output = T>) -> (T, Option<Resting>) {
        // `close` reports a failure.
        let _ = self.settled().await;
        let before = {
            let mut state = self.shared.state();
            let before = self.resting(&mut state).inspect_err(|error| warn!(%error, "no last state")).ok();
            state.last_root = before.as_ref().map(|before| before.status.root);
            before
        };
        let outcome = close.await;
        let state = self.shared.state();
        let is_sound = state.engine.is_none() && state.broken.is_none() && !state.suspect;
        let after = state.last_root.filter(|_| is_sound).map(|root| state.digest(&self.space(), &root));
        (outcome, before.filter(|before| Some(before.digest) == after))
    }

    fn resting(&self, state: &mut State) -> Result<Resting, StoreError> {
        let status = state.status(&self.shared)?;
        let (digest, first_expiry) =
            (state.digest(&status.space, &status.root), state.engine()?.first_expiry()?);
        Ok(Resting { status, digest, first_expiry, next_expiry: first_expiry })
    }
}
