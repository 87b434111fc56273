//! Storage quotas of members.
//!
//! Problem: devices with the same changes must show the same data, so a device cannot drop part of a member's writes. A member that writes
//! without limit fills every disk.
//!
//! Idea: an admin above the member sets a quota in an ordinary record, so all devices know the same number. Each engine checks the quota
//! before it applies that member's changes. Applied changes are never undone because of a quota.

use alloc::vec::Vec;
use core::cmp::Reverse;

use super::record::Body;
use super::{Members, Record, Refused};
use crate::id::{DeviceKey, RecordId};
use crate::identity::Identity;
use crate::state::writers;

/// One quota setting. The greatest applies: first by the admin highest in the tree, then the latest, then the stricter of two concurrent
/// ones.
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
    /// The storage quota of a device in bytes; `None` for no limit, which is the default.
    pub fn quota(&self, device: &DeviceKey) -> Option<u64> {
        if self.quotas.is_empty() {
            return None;
        }
        // Ignore grants that an admin gave itself. They must not raise its quota.
        let is_own = |id: &RecordId| self.holder(id).is_some_and(|(of, _)| of == *device);
        let given = self.grants(device).filter(|(id, _)| !self.chain(id).skip(1).any(|above| is_own(&above)));
        // With several grants, the most generous quota applies. An additional grant never lowers the quota.
        let each = given.map(|(id, _)| self.quotas.get(&id).and_then(Quota::bytes));
        each.reduce(|one, other| Some(one?.max(other?))).flatten()
    }

    pub(super) fn quotas_of_others(&self, own: &DeviceKey) -> Vec<writers::Quota> {
        let limited =
            self.quotas.keys().filter_map(|grant| Some(self.holder(grant)?.0)).filter(|device| device != own);
        limited.filter_map(|device| Some(writers::Quota::new(device, self.quota(&device)?))).collect()
    }

    pub(super) fn apply_quota(&mut self, by: &RecordId, grant: RecordId, number: u32, bytes: Option<u64>) {
        let depth = Reverse(self.chain(by).count());
        let said = Quota { depth, number, is_strict: bytes.is_some(), bytes: Reverse(bytes) };
        let known = self.quotas.entry(grant).or_insert(said);
        *known = said.max(*known);
    }

    /// Sets the storage quota of a device in bytes; `None` for no limit. Any admin above the device may set it, and the highest one wins.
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
