//! The durable log: its size, and what sessions read from it and from the durable rows.

use alloc::collections::BTreeMap;
use core::ops::ControlFlow;

use crate::clock::VersionVector;
use crate::id::Dot;
use crate::limits::{LOGGED_PER_LIVE, RECALLED_BYTES, RECALLED_DELTAS};
use crate::replica::space::Space;
use crate::row::RowKey;
use crate::row::stored::StoredEntries;
use crate::state::log;
use crate::store::log::LogRecord;
use crate::store::{Store, StoreError, Table};

type VisitRecords<'a> = &'a mut dyn FnMut(LogRecord) -> ControlFlow<()>;

impl<S: Store> Space<S> {
    /// Drops the oldest deltas while the log is out of proportion to the live entries. The store has counted only
    /// durable entries, so only durable deltas count, and only they are dropped.
    pub(crate) fn fit_log(&mut self) -> Result<(), StoreError> {
        let applies = |bytes: &u64| self.log.bounds.bytes > *bytes && !self.is_merging();
        let Some(least) = self.log.fitted_above.filter(applies) else { return Ok(()) };
        let Some(live) = self.overlay.store().entries_in_memory() else { return Ok(()) };
        let logged =
            self.heads.iter().map(|(id, head)| self.durable.heads.seq(id).saturating_sub(head.floor));
        let mut excess = logged.fold(0, u64::saturating_add).saturating_sub(LOGGED_PER_LIVE * live);
        while excess > 0 && self.log.bounds.bytes > least && self.log.bounds.first < self.durable.log.next {
            excess = excess.saturating_sub(self.log.drop_oldest(&mut self.overlay, &mut self.heads)?);
        }
        Ok(())
    }

    /// Visits the durable deltas from an arrival number on.
    pub(crate) fn read_log(&self, from: u64, visit: VisitRecords<'_>) -> Result<(), StoreError> {
        log::scan(self.overlay.store(), from, &mut |logged| Ok(visit(logged.read()?).is_continue()))
    }

    /// Visits the durable deltas, newest first.
    pub(crate) fn read_log_back(&self, visit: VisitRecords<'_>) -> Result<(), StoreError> {
        log::scan_back(self.overlay.store(), self.durable.log.next, &mut |logged| {
            Ok(visit(logged.read()?).is_continue())
        })
    }

    /// Whether the durable log holds everything that a peer lacks.
    pub(crate) fn log_covers(&self, peer: &VersionVector) -> bool {
        // A fork counts before it is durable, because the peer would reject a replay.
        self.durable.heads.iter().all(|(replica, head)| {
            peer.seq(replica) >= if self.heads.is_forked(replica) { head.seq } else { head.floor }
        })
    }

    /// The arrival number of the first durable delta that a peer lacks, given that the log covers the peer.
    pub(crate) fn log_start(&self, peer: &VersionVector) -> Result<u64, StoreError> {
        let oldest = self.durable.oldest_missing(self.overlay.store(), peer, &|_| true)?;
        Ok(oldest.map_or(self.durable.log.next, |(arrival, _)| arrival))
    }

    /// A live dot of a durable row that a peer has seen. A read error gives `None`, which only costs bytes on the wire.
    pub(crate) fn dot_seen(&self, key: &[u8], peer: &VersionVector) -> Option<Dot> {
        let row = self.overlay.store().get(Table::Rows, key).ok()??;
        StoredEntries::of(&row)
            .ok()?
            .map_while(Result::ok)
            .map(|entry| entry.dot)
            .find(|dot| peer.contains(dot))
    }

    /// The rows of the newest puts, live or not. An entry that two replicas replace at once is usually a recent one.
    pub(crate) fn recent_puts(&self) -> Result<BTreeMap<Dot, RowKey>, StoreError> {
        let (mut rows, mut deltas, mut bytes) = (BTreeMap::new(), 0, 0);
        self.read_log_back(&mut |record| {
            (deltas, bytes) = (deltas + 1, bytes + record.size);
            if deltas > RECALLED_DELTAS || bytes > RECALLED_BYTES {
                return ControlFlow::Break(());
            }
            rows.extend(record.delta.put_rows().map(|(dot, key)| (dot, key.clone())));
            ControlFlow::Continue(())
        })?;
        Ok(rows)
    }
}
