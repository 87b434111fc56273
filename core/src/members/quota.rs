//! How much of a closed space may be one member's.
//!
//! Problem: a member may write, and every device that has seen the same has to show the same, so nobody can leave out a part of
//! what it wrote. Whoever writes without end fills the disks of all.
//!
//! Idea: whoever is above a member says how much it may have here, in a record like any other, so all devices know the same
//! number. Each engine checks it before it applies that member's changes. Changes that were applied are never taken back for it.

use alloc::vec::Vec;
use core::cmp::Reverse;

use super::record::Body;
use super::{Members, Record, Refused};
use crate::id::{DeviceKey, RecordId};
use crate::identity::Identity;
use crate::state;

/// What somebody said about a quota. The greatest counts: that of whoever is highest in the tree, of theirs the last, of two that
/// were said apart the stricter.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Quota {
    depth: Reverse<usize>,
    number: u32,
    is_strict: bool,
    bytes: Reverse<Option<u64>>,
}

impl Quota {
    const fn bytes(&self) -> Option<u64> {
        self.bytes.0
    }
}

impl Members {
    /// How many bytes of what the space holds may be a device's own; `None` for as many as it likes, as long as nobody above it
    /// has said anything else.
    pub fn quota(&self, device: &DeviceKey) -> Option<u64> {
        if self.quotas.is_empty() {
            return None;
        }
        // An admin may give itself another role, and no more room with it.
        let is_own = |id: &RecordId| self.holder(id).is_some_and(|(of, _)| of == *device);
        let given = self.grants(device).filter(|(id, _)| !self.chain(id).skip(1).any(|above| is_own(&above)));
        // Whoever is let in by several may have what the most generous of them gives: another one takes nothing away.
        let each = given.map(|(id, _)| self.quotas.get(&id).and_then(Quota::bytes));
        each.reduce(|one, other| Some(one?.max(other?))).flatten()
    }

    pub(super) fn quotas_of_others(&self, own: &DeviceKey) -> Vec<state::quota::Quota> {
        let limited =
            self.quotas.keys().filter_map(|grant| Some(self.holder(grant)?.0)).filter(|device| device != own);
        limited.filter_map(|device| Some(state::quota::Quota::new(device, self.quota(&device)?))).collect()
    }

    pub(super) fn heed_quota(&mut self, by: &RecordId, grant: RecordId, number: u32, bytes: Option<u64>) {
        let depth = Reverse(self.chain(by).count());
        let said = Quota { depth, number, is_strict: bytes.is_some(), bytes: Reverse(bytes) };
        let known = self.quotas.entry(grant).or_insert(said);
        *known = said.max(*known);
    }

    /// Says how many bytes of what the space holds may be a device's own; `None` for as many as it likes. Whoever let it in, and those
    /// above them, may say that; where several do, whoever is highest.
    pub fn limit(
        &mut self,
        device: &DeviceKey,
        bytes: Option<u64>,
        identity: &dyn Identity,
    ) -> Result<Vec<Record>, Refused> {
        let grants = self.grants(device).map(|(id, _)| id).collect();
        let grants = self.under(grants, &identity.device())?;
        let last = grants.iter().filter_map(|(_, of)| self.quotas.get(of)).map(|said| said.number).max();
        let number = last.map_or(0, |last| last.saturating_add(1));
        let quotas = grants.into_iter().map(|(by, of)| Body::Quota { by, of, bytes, number });
        self.say(quotas.collect::<Vec<_>>(), identity)
    }
}
