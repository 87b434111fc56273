//! Checks a member's quota before its changes are applied.
//!
//! The check looks at the net effect of everything that waits. So changes that exceed the quota wait until a later
//! removal arrives, and are then applied together with it. Changes that a third member relays are not checked: that
//! member has accepted them, and all replicas must converge.

use alloc::collections::VecDeque;

use crate::boundary::Now;
use crate::id::{DeviceKey, Dot, ReplicaId};
use crate::replica::space::Space;
use crate::row::{DotRuns, RowKey};
use crate::state::Received;
use crate::state::writers::{Quota, Usage};
use crate::store::{Store, StoreError};

/// Entries that are read at a time.
const PAGE: usize = 4096;
/// After a refusal, the next count waits a millisecond for so many bytes that the last one read.
const BYTES_PER_MS: u64 = 4096;

/// What an entry counts against a quota.
pub fn quota_bytes(key: &RowKey, payload: &[u8]) -> u64 {
    (key.as_bytes().len() + payload.len()) as u64
}

impl<S: Store> Space<S> {
    /// Whether the first `ready` deltas of a queue fit into the quota of their sender.
    pub(super) fn deltas_fit(
        &mut self,
        now: Now,
        sender: Option<DeviceKey>,
        queue: &VecDeque<Received>,
        ready: usize,
    ) -> Result<bool, StoreError> {
        let Some(quota) = self.permissions.quota(sender).filter(|_| ready > 0).cloned() else {
            return Ok(true);
        };
        let (added, killed) = self.quota_effect(&quota.device, queue, ready);
        let mut freed = 0;
        for (replica, runs) in killed.iter().filter(|(replica, _)| self.heads.is_of(&quota.device, replica)) {
            for (first, last) in runs.iter() {
                freed += self.live_bytes(replica, first, last)?;
            }
        }
        self.fits_quota(now, quota, added.saturating_sub(freed))
    }

    /// The bytes of a device that new deltas leave live, and the dots that they kill.
    pub(crate) fn quota_effect(
        &self,
        device: &DeviceKey,
        queue: &VecDeque<Received>,
        ready: usize,
    ) -> (u64, DotRuns) {
        let new = || queue.range(..ready).filter(|received| !self.heads.contains(&received.delta.last()));
        let mut killed = DotRuns::default();
        for (replica, runs) in new().flat_map(|received| received.delta.kills.iter()) {
            killed.insert_runs(*replica, runs);
        }
        let mut added = 0;
        for Received { delta, .. } in new().filter(|received| received.device == *device) {
            let live = delta.put_rows().zip(delta.puts.iter()).filter(|((dot, _), _)| !killed.contains(dot));
            added += live.map(|(_, put)| quota_bytes(&put.key, &put.payload)).sum::<u64>();
        }
        (added, killed)
    }

    pub(crate) fn fits_quota(&mut self, now: Now, mut quota: Quota, growth: u64) -> Result<bool, StoreError> {
        let (received, snapshots, limit) = (self.stats.bytes_taken, self.stats.bulk_committed, quota.limit);
        let is_resting =
            |count: &Usage| quota.is_exceeded && now.mono_ms < count.at_ms + count.bytes / BYTES_PER_MS;
        let fits = match quota.usage.filter(|count| count.snapshots == snapshots) {
            _ if growth == 0 => true,
            _ if growth > limit => false,
            Some(count) if count.bytes + (received - count.received) + growth <= limit => true,
            Some(count) if count.bytes + growth > limit && is_resting(&count) => false,
            _ => {
                let bytes = self.usage(&quota.device)?;
                quota.usage = Some(Usage { bytes, at_ms: now.mono_ms, received, snapshots });
                bytes + growth <= limit
            }
        };
        quota.is_exceeded = !fits;
        if let Some(kept) = self
            .permissions
            .writers
            .iter_mut()
            .flat_map(|writers| &mut writers.quotas)
            .find(|kept| kept.device == quota.device)
        {
            *kept = quota;
        }
        Ok(fits)
    }

    /// The bytes of all live entries of a device. Reads them all.
    fn usage(&self, device: &DeviceKey) -> Result<u64, StoreError> {
        let own = self.heads.iter().filter(|(_, head)| head.device == *device);
        own.map(|(replica, head)| self.live_bytes(replica, 1, head.seq)).sum()
    }

    pub(crate) fn live_bytes(
        &self,
        replica: &ReplicaId,
        mut first: u64,
        last: u64,
    ) -> Result<u64, StoreError> {
        let mut bytes = 0;
        while first <= last {
            let seqs = self.overlay.live_within(replica, first, last, PAGE)?;
            for seq in &seqs {
                let entry = self.overlay.entry(&Dot::new(*replica, *seq))?;
                bytes += entry.map_or(0, |(key, entry)| quota_bytes(&key, &entry.payload));
            }
            let Some(end) = seqs.get(PAGE - 1) else { break };
            first = end + 1;
        }
        Ok(bytes)
    }
}
