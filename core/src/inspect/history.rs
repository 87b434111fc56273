//! Reads the log of recent changes by time, and erases it.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::ops::ControlFlow;

use crate::clock::{HybridClock, Timestamp, VersionVector};
use crate::codec;
use crate::derived::feed::{self, Cursor};
use crate::id::{DeviceKey, Dot, ReplicaId};
use crate::replica::Space;
use crate::row::{Entry, RowKey};
use crate::state::log;
use crate::state::meta::{Own, meta_key, read_own};
use crate::state::writers::Killed;
use crate::store::{Change, Store, StoreError, Table};

/// A hybrid clock that is further ahead of the wall clock was set by a wrong wall clock.
const AHEAD_MS: u64 = 60 * 60 * 1000;
/// The start of 2026. An earlier wall clock is wrong itself, as after a flat battery.
const PLAUSIBLE_MS: u64 = 1_767_225_600_000;

/// What one transaction did to one row.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct RowEdit {
    /// The row.
    pub key: RowKey,
    /// The replaced entry, if the log has it.
    pub before: Option<Entry>,
    /// The new entry; `None` for a deletion.
    pub after: Option<Entry>,
    /// The replica that wrote.
    pub author: ReplicaId,
    /// When, by that replica's clock.
    pub time: Timestamp,
}

/// Where the changes since a time are.
#[derive(Clone, Debug)]
pub enum Recent {
    /// In the change feed, after this cursor.
    Feed(Cursor),
    /// In the log, which reaches further back than the feed.
    Log(Vec<RowEdit>),
}

/// The changes for a copy of a store without its feed records, which keeps the replica id.
/// The old file must never be opened again.
pub fn moved_to<S: Store>(store: &S, lineage: [u8; 16]) -> Result<Vec<Change>, StoreError> {
    let change = |own| (Table::Meta, meta_key::OWN.to_vec(), Some(codec::encode(&Own { lineage, ..own })));
    let feed = feed::read(store)?
        .map(|feed| (Table::Meta, meta_key::FEED.to_vec(), Some(codec::encode(&feed.emptied()))));
    Ok(read_own(store)?.map(change).into_iter().chain(feed).collect())
}

impl<S: Store> Space<S> {
    /// The version before each replica's first logged change after a time.
    pub(crate) fn version_as_of(&self, millis: u64) -> Result<VersionVector, StoreError> {
        let mut ends: BTreeMap<ReplicaId, u64> = BTreeMap::new();
        log::visit(&self.overlay, &mut |logged| {
            if logged.timestamp.millis() > millis {
                ends.entry(logged.first.replica).or_insert(logged.first.seq - 1);
            }
            Ok(true)
        })?;
        Ok(self
            .heads
            .iter()
            .map(|(replica, head)| (*replica, ends.get(replica).copied().unwrap_or(head.seq)))
            .collect())
    }

    /// Whether the log certainly has all changes of a device after a version, with all that they deleted.
    pub(crate) fn can_take_back(
        &self,
        device: &DeviceKey,
        version: &VersionVector,
    ) -> Result<bool, StoreError> {
        let mut own = self.heads.iter().filter(|(_, head)| head.device == *device);
        let mut can = own.all(|(replica, head)| head.floor == 0 || head.floor < version.seq(replica));
        log::visit(&self.overlay, &mut |logged| {
            let last = logged.last;
            if self.heads.is_of(device, &last.replica) && !version.contains(&last) && !self.is_revoked(&last)
            {
                let record = logged.read()?;
                can &= !record.killed.is_empty() || record.delta.killed_ranges().next().is_none();
            }
            Ok(true)
        })?;
        Ok(can)
    }

    /// The changes since a time, and whether the feed or log reaches back that far.
    pub(crate) fn recent(&mut self, millis: u64) -> Result<(Recent, bool), StoreError> {
        self.seal()?;
        let mut log_start = self.heads.iter().all(|(_, head)| head.floor == 0).then_some(0);
        log::visit(&self.overlay, &mut |logged| {
            log_start.get_or_insert(logged.timestamp.millis());
            Ok(true)
        })?;
        let log_start = log_start.unwrap_or(u64::MAX);
        if let Some(start) = self.feed.start() {
            let (mut cursor, mut feed_start) = (start, u64::MAX);
            self.feed.read(self.overlay.store(), self.planted, &start, &mut |record| {
                feed_start = feed_start.min(record.millis);
                if record.millis >= millis {
                    return ControlFlow::Break(());
                }
                cursor = record.cursor;
                ControlFlow::Continue(())
            })?;
            if feed_start < millis.max(log_start) {
                return Ok((Recent::Feed(cursor), feed_start < millis));
            }
        }
        Ok((Recent::Log(self.logged_edits(millis)?), log_start <= millis))
    }

    fn logged_edits(&self, millis: u64) -> Result<Vec<RowEdit>, StoreError> {
        let (mut edits, mut live) = (Vec::new(), BTreeMap::<Dot, (RowKey, Entry)>::new());
        log::visit(&self.overlay, &mut |logged| {
            let record = logged.read()?;
            let (delta, author, time) = (&record.delta, record.delta.replica, record.delta.timestamp());
            if self.is_revoked(&delta.last()) {
                return Ok(true);
            }
            let mut before: BTreeMap<RowKey, Entry> =
                Killed::decode(&record.killed)?.into_entries().collect();
            for killed in delta.killed_ranges() {
                let dots: Vec<Dot> = live.range(killed).map(|(dot, _)| *dot).collect();
                before.extend(dots.iter().filter_map(|dot| live.remove(dot)));
            }
            live.extend(delta.entries().map(|(key, entry)| (entry.dot, (key.clone(), entry))));
            if time.millis() >= millis {
                let edit = |key, before, after| RowEdit { key, before, after, author, time };
                edits.extend(
                    delta.entries().map(|(key, entry)| edit(key.clone(), before.remove(key), Some(entry))),
                );
                edits.extend(before.into_iter().map(|(key, entry)| edit(key, Some(entry), None)));
            }
            Ok(true)
        })?;
        Ok(edits)
    }

    /// Empties the log and the undo history.
    pub(crate) fn forget_history(&mut self) -> Result<(), StoreError> {
        if self.is_merging() {
            return Err(StoreError::Io("a large sync is being saved: try again when it is done".into()));
        }
        self.seal()?;
        self.undo.clear(&mut self.overlay);
        self.log.trim(&mut self.overlay, &mut self.heads, 0)
    }

    pub(crate) fn correct_clock(&mut self, wall_ms: u64) {
        let is_ahead = self.clock.last().millis() > wall_ms.saturating_add(AHEAD_MS);
        if is_ahead && wall_ms > PLAUSIBLE_MS && self.local.pending.is_none() {
            self.clock = HybridClock::new(Timestamp::from_millis(wall_ms));
        }
    }
}
