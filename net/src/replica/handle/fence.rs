//! Turns peers away while a hub hands a space over.

use std::sync::atomic::Ordering;

use rejoin_core::VersionVector;

use super::Replica;
use crate::PeerId;
use crate::host::ask;
use crate::replica::driver::Inbox;

/// Limits the peers that a replica syncs with. Dropping it admits all peers again. A replica has one fence at a time.
#[derive(Debug)]
pub struct Fence(Replica);

impl Replica {
    /// Returns a fence, which admits all peers at first.
    pub fn fence(&self) -> Fence {
        Fence(self.clone())
    }

    /// Returns the version vector that this replica had when it was closed, or `None` while it is open.
    pub fn last_version(&self) -> Option<VersionVector> {
        self.shared.state().last_version.clone()
    }
}

impl Fence {
    /// Ends the streams of all other peers, and refuses their new streams and all gossip.
    pub async fn admit_only(&self, peers: Vec<PeerId>) {
        self.0.shared.state().admitted = peers;
        self.0.shared.is_isolated.store(true, Ordering::Relaxed);
        // A closed replica has no peers.
        let _ = ask(&self.0.inbox, Inbox::Fenced).await;
    }
}

impl Drop for Fence {
    fn drop(&mut self) {
        self.0.shared.state().admitted.clear();
        self.0.shared.is_isolated.store(false, Ordering::Relaxed);
        // With a full inbox, the loop misses the peers until the next one connects. They can open streams all the same.
        let _ = self.0.inbox.try_send(Inbox::Isolation);
    }
}
