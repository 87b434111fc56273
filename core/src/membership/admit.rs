//! Applies a new set of writers to the rows.

use alloc::vec::Vec;

use crate::id::{Dot, ReplicaId};
use crate::replica::Space;
use crate::row::{Entry, RowKey};
use crate::state::writers::survives_revocation;
use crate::state::{Head, Writers, Written, log};
use crate::store::log::Fate;
use crate::store::{Store, StoreError};

impl<S: Store> Space<S> {
    pub(crate) fn written(&self) -> Written {
        let grant = |head: &Head| (head.nonce.grant(), head.device);
        Written(self.heads.iter().map(|(replica, head)| (grant(head), *replica, head.seq)).collect())
    }

    /// Sets the writers. Returns whether the removals have changed, which invalidates what the sessions know and receive.
    pub(crate) fn admit(&mut self, writers: Writers) -> Result<bool, StoreError> {
        let removals = writers.removals;
        let before = self.permissions.writers.replace(writers);
        self.recover_side_records()?;
        self.apply_removals()?;
        Ok(before.is_none_or(|before| before.removals != removals))
    }

    /// Removes revoked entries, and restores what is valid again. During a merge it does nothing: call it again afterwards.
    pub(crate) fn apply_removals(&mut self) -> Result<(), StoreError> {
        let removals = self.permissions.removals();
        if removals == [0; 32] || self.is_merging() {
            return Ok(());
        }
        self.seal()?;
        if self.own.incarnation.is_some_and(|own| !self.may_write_under(&own)) {
            self.retire()?;
        }
        // A device that is admitted again repeats what it wrote while it was no member.
        let (ends, device, mut own) = (self.exceeded_ends(), self.identity.device(), Vec::new());
        for end in
            ends.iter().filter(|end| self.heads.is_of(&device, &end.replica) && self.permissions.may_write())
        {
            own.push((*end, self.live_after(end)?));
        }
        let is_news = self.permissions.applied != removals;
        if is_news {
            self.revise_log()?;
        }
        for end in &ends {
            for (_, entry) in self.live_after(end)? {
                self.overlay.remove_dot(&entry.dot)?;
            }
        }
        for (end, live) in own {
            if !live.is_empty() || self.has_revoked_after(&end.replica, end.seq)? {
                let writes = self.revoked_writes(end, live)?;
                self.write_again(end, writes)?;
            }
        }
        self.permissions.applied = removals;
        if is_news {
            self.permissions.commit =
                Some(self.settles_at()).filter(|commit| *commit > self.durable.generation);
            self.commits.restarts_sessions |= self.permissions.commit.is_none();
        }
        Ok(())
    }

    /// The live entries of an id after a dot, except those that survive a revocation.
    fn live_after(&self, end: &Dot) -> Result<Vec<(RowKey, Entry)>, StoreError> {
        let mut live = Vec::new();
        for seq in self.overlay.live_within(&end.replica, end.seq.saturating_add(1), u64::MAX, usize::MAX)? {
            live.extend(
                self.overlay.entry(&Dot::new(end.replica, seq))?.filter(|(key, _)| !survives_revocation(key)),
            );
        }
        Ok(live)
    }

    /// Whether the log has revoked deltas that this store wrote and has not written again.
    fn has_revoked_after(&self, replica: &ReplicaId, end: u64) -> Result<bool, StoreError> {
        let mut found = false;
        log::visit(&self.overlay, &mut |logged| {
            found = logged.first.replica == *replica
                && logged.first.seq > end
                && logged.stored.fate == Fate::Revoked;
            Ok(!found)
        })?;
        Ok(found)
    }
}
