//! Checks a member's quota before its changes are applied.
//!
//! The check looks at the net effect of everything that waits. So changes that exceed the quota wait until a later
//! removal arrives, and are then applied together with it. Changes that a third member relays are not checked: that
//! member has accepted them, and all replicas must converge.

use alloc::collections::VecDeque;
use alloc::vec::Vec;

use crate::boundary::Now;
use crate::id::{DeviceKey, Dot, ReplicaId};
use crate::row::{DotRuns, RowKey};
use crate::state::{Incoming, Received, Space};
use crate::store::{Store, StoreError};

/// Entries that are read at a time.
const PAGE: usize = 4096;
/// After a refusal, the next count waits a millisecond for so many bytes that the last one read.
const BYTES_PER_MS: u64 = 4096;

/// One member's quota, and what is known of its use.
#[derive(Clone, Debug)]
pub(crate) struct Quota {
    pub(crate) device: DeviceKey,
    pub(crate) limit: u64,
    count: Option<Count>,
    /// The last check refused the member's changes.
    pub(crate) is_exceeded: bool,
}

#[derive(Clone, Copy, Debug)]
struct Count {
    bytes: u64,
    at_ms: u64,
    /// Bytes and snapshots received until then. The count plus the bytes received since is an upper bound.
    received: u64,
    snapshots: u64,
}

impl Quota {
    pub(crate) const fn new(device: DeviceKey, limit: u64) -> Self {
        Self { device, limit, count: None, is_exceeded: false }
    }
}

/// What an entry counts against a quota.
pub fn quota_bytes(key: &RowKey, payload: &[u8]) -> u64 {
    (key.as_bytes().len() + payload.len()) as u64
}

impl<S: Store> Space<S> {
    pub(crate) fn quota(&self, device: Option<DeviceKey>) -> Option<&Quota> {
        self.writers.as_ref()?.quotas.iter().find(|quota| Some(quota.device) == device)
    }

    /// Whether the first `ready` deltas of a queue fit into the quota of their sender.
    pub(super) fn deltas_fit(
        &mut self,
        now: Now,
        sender: Option<DeviceKey>,
        queue: &VecDeque<Received>,
        ready: usize,
    ) -> Result<bool, StoreError> {
        let Some(quota) = self.quota(sender).filter(|_| ready > 0).cloned() else { return Ok(true) };
        let (added, killed) = self.effect(&quota.device, queue, ready);
        let mut freed = 0;
        for (replica, runs) in killed.iter().filter(|(replica, _)| self.is_of(&quota.device, replica)) {
            for (first, last) in runs.iter() {
                freed += self.live_bytes(replica, first, last)?;
            }
        }
        self.fits(now, quota, added.saturating_sub(freed))
    }

    /// Whether a staged snapshot fits into the quota of its sender. If not, the sender's rows leave the stage.
    pub(crate) fn snapshot_fits(
        &mut self,
        now: Now,
        sender: Option<DeviceKey>,
        incoming: &Incoming,
    ) -> Result<bool, StoreError> {
        let Some(quota) = self.quota(sender).cloned() else { return Ok(true) };
        let (mut added, killed) = self.effect(&quota.device, &incoming.tail, incoming.tail.len());
        let own: Vec<ReplicaId> = incoming
            .heads
            .iter()
            .filter(|head| head.device == quota.device)
            .map(|head| head.replica)
            .collect();
        let (mut staged, mut from) = (Vec::new(), Some(Vec::new()));
        while let Some(first) = from.take() {
            let (page, next) = self.stage_page(&first)?;
            for (key, entry) in page.iter().filter(|(_, entry)| own.contains(&entry.dot.replica)) {
                let dot = &entry.dot;
                if incoming.theirs.live.contains(dot) && !self.heads.contains(dot) && !is_in(&killed, dot) {
                    added += quota_bytes(key, &entry.payload);
                }
                staged.push(*dot);
            }
            from = next;
        }
        let mut dying: Vec<Dot> = Vec::new();
        self.visit_dying(&incoming.theirs, |dots| {
            dying.extend(dots.iter().filter(|dot| self.is_of(&quota.device, &dot.replica)))
        })?;
        for dot in dying {
            added = added.saturating_sub(self.live_bytes(&dot.replica, dot.seq, dot.seq)?);
        }
        let fits = self.fits(now, quota, added)?;
        if !fits {
            staged.iter().for_each(|dot| self.unstage(dot));
        }
        Ok(fits)
    }

    /// The bytes of a device that new deltas leave live, and the dots that they kill.
    fn effect(&self, device: &DeviceKey, queue: &VecDeque<Received>, ready: usize) -> (u64, DotRuns) {
        let new = || queue.range(..ready).filter(|received| !self.heads.contains(&received.delta.last()));
        let mut killed = DotRuns::default();
        for (replica, runs) in new().flat_map(|received| received.delta.kills.iter()) {
            killed.insert_runs(*replica, runs);
        }
        let mut added = 0;
        for Received { delta, .. } in new().filter(|received| received.device == *device) {
            let live = delta.put_rows().zip(delta.puts.iter()).filter(|((dot, _), _)| !is_in(&killed, dot));
            added += live.map(|(_, put)| quota_bytes(&put.key, &put.payload)).sum::<u64>();
        }
        (added, killed)
    }

    fn fits(&mut self, now: Now, mut quota: Quota, growth: u64) -> Result<bool, StoreError> {
        let (received, snapshots, limit) = (self.stats.bytes_taken, self.stats.bulk_committed, quota.limit);
        let is_resting =
            |count: &Count| quota.is_exceeded && now.mono_ms < count.at_ms + count.bytes / BYTES_PER_MS;
        let fits = match quota.count.filter(|count| count.snapshots == snapshots) {
            _ if growth == 0 => true,
            _ if growth > limit => false,
            Some(count) if count.bytes + (received - count.received) + growth <= limit => true,
            Some(count) if count.bytes + growth > limit && is_resting(&count) => false,
            _ => {
                let bytes = self.usage(&quota.device)?;
                quota.count = Some(Count { bytes, at_ms: now.mono_ms, received, snapshots });
                bytes + growth <= limit
            }
        };
        quota.is_exceeded = !fits;
        if let Some(kept) = self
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

    pub(super) fn is_of(&self, device: &DeviceKey, replica: &ReplicaId) -> bool {
        self.heads.get(replica).is_some_and(|head| head.device == *device)
    }

    fn live_bytes(&self, replica: &ReplicaId, mut first: u64, last: u64) -> Result<u64, StoreError> {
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

fn is_in(dots: &DotRuns, dot: &Dot) -> bool {
    dots.runs(&dot.replica).is_some_and(|runs| runs.contains(dot.seq))
}
