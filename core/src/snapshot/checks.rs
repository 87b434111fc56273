//! Checks before a snapshot is merged: how much it removes, and whether it fits into its sender's quota.
//!
//! A snapshot reports a removal as a dot that is seen and not held. A faulty or hostile peer could thus empty every device
//! that was offline for a while. So an app can ask to confirm a snapshot that removes much.

use alloc::vec::Vec;

use crate::boundary::Now;
use crate::id::{DeviceKey, Dot, ReplicaId};
use crate::replica::{Space, quota_bytes};
use crate::row::DotSet;
use crate::row::merge::{self, Snapshot};
use crate::snapshot::incoming::Incoming;
use crate::state::stage;
use crate::store::{Store, StoreError};

/// A snapshot may remove one in this many entries without a confirmation.
const PART: u64 = 5;

impl<S: Store> Space<S> {
    /// The number of entries that a snapshot would remove and not replace, if it exceeds both `most` and a fifth of all.
    pub(crate) fn mass_removal(
        &self,
        theirs: &Snapshot,
        most: Option<u64>,
    ) -> Result<Option<u64>, StoreError> {
        let Some(most) = most else { return Ok(None) };
        let mut dying = self.dying(theirs)?;
        // Most snapshots remove little, and the stage is long.
        if dying.len_above(|_| 0) > most {
            stage::visit(&self.overlay, &mut |key, entry| {
                if self.is_new(theirs, &entry.dot) {
                    self.overlay.row(key)?.iter().for_each(|replaced| dying.remove(&replaced.dot));
                }
                Ok(())
            })?;
        }
        let (removed, mut all) = (dying.len_above(|_| 0), 0);
        let enough = removed.saturating_mul(PART);
        if removed > most {
            self.overlay.scan_dots(Dot::new(ReplicaId::from_u128(0), 0), &mut |_, _| {
                all += 1;
                Ok(all < enough)
            })?;
        }
        Ok((removed > most && all < enough).then_some(removed))
    }

    /// Whether a staged snapshot fits into the quota of its sender. If not, the sender's rows leave the stage.
    pub(crate) fn snapshot_fits(
        &mut self,
        now: Now,
        sender: Option<DeviceKey>,
        incoming: &Incoming,
    ) -> Result<bool, StoreError> {
        let Some(quota) = self.permissions.quota(sender).cloned() else { return Ok(true) };
        let (mut added, killed) = self.quota_effect(&quota.device, &incoming.tail, incoming.tail.len());
        let ids = incoming.heads.iter().filter(|head| head.device == quota.device).map(|head| head.replica);
        let (ids, mut staged): (Vec<_>, _) = (ids.collect(), Vec::new());
        stage::visit(&self.overlay, &mut |key, entry| {
            if ids.contains(&entry.dot.replica) {
                let stays = self.is_new(&incoming.theirs, &entry.dot) && !killed.contains(&entry.dot);
                added += if stays { quota_bytes(key, &entry.payload) } else { 0 };
                staged.push(entry.dot);
            }
            Ok(())
        })?;
        for (replica, first, last) in self.dying(&incoming.theirs)?.runs() {
            if self.heads.is_of(&quota.device, &replica) {
                added = added.saturating_sub(self.live_bytes(&replica, first, last)?);
            }
        }
        let fits = self.fits_quota(now, quota, added)?;
        if !fits {
            staged.iter().for_each(|dot| self.intake.stage.remove(&mut self.overlay, dot));
        }
        Ok(fits)
    }

    /// Whether a snapshot makes a staged dot live.
    pub(super) fn is_new(&self, theirs: &Snapshot, dot: &Dot) -> bool {
        theirs.live.contains(dot) && !self.heads.contains(dot)
    }

    /// The live dots that a snapshot kills.
    fn dying(&self, theirs: &Snapshot) -> Result<DotSet, StoreError> {
        let mut all = DotSet::default();
        for mut span in merge::spans(theirs) {
            let mut has_more = true;
            while has_more {
                let live = |replica: &ReplicaId, first, last, most| {
                    self.overlay.live_within(replica, first, last, most)
                };
                let dying;
                (dying, has_more) = merge::dying(theirs, &mut span, self.planted, live)?;
                dying.into_iter().for_each(|dot| all.insert(dot));
            }
        }
        Ok(all)
    }
}
