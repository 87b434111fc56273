//! The log: recent deltas in arrival order, up to a bound.
//!
//! Arrival order is causal, so a peer can apply a replay as it comes. Dropping the oldest delta of a replica raises the
//! replica's floor. Above the floors the log is complete, so it can serve each peer whose vector reaches every floor.
//! The newest delta of each replica always has a signature.

use alloc::vec::Vec;

use crate::clock::Timestamp;
use crate::id::Dot;
use crate::state::heads::CurrentHeads;
use crate::state::meta::LogBounds;
use crate::state::overlay::Overlay;
use crate::state::replaced::Replaced;
use crate::store::format::{malformed, try_scan};
use crate::store::log::{LogRecord, Logged, StoredDelta};
use crate::store::{Commit, Store, StoreError, Table};

/// A local or remote delta that a commit makes durable.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Arrived {
    /// Its last dot, which is its name on every device.
    pub last: Dot,
    /// The number of its dots.
    pub len: u64,
    /// When it was made, by its author's clock.
    pub timestamp: Timestamp,
}

/// The deltas that a commit makes durable, in causal order. A snapshot has none.
pub fn arrived(commit: &Commit) -> impl Iterator<Item = Arrived> {
    let logged = commit.changes.logged().into_iter().filter_map(|value| Logged::parse(&[0; 8], value).ok());
    logged.map(|Logged { first, last, timestamp, .. }| Arrived {
        last,
        len: last.seq - first.seq + 1,
        timestamp,
    })
}

/// The log as memory has it. Its deltas are in the table `log`.
pub(crate) struct Log {
    pub(crate) bounds: LogBounds,
    /// Most bytes.
    pub(crate) limit: u64,
    /// Above so many bytes, the log must also be in proportion to the live entries.
    pub(crate) fitted_above: Option<u64>,
    pub(crate) replaced: Replaced,
    /// The end of the log when this replica was last in sync with a peer.
    pub(crate) agreed: Option<u64>,
}

impl Log {
    pub(crate) fn new(bounds: LogBounds, limit: u64) -> Self {
        Self { bounds, limit, fitted_above: None, replaced: Replaced::default(), agreed: None }
    }

    /// Appends a delta, then drops the oldest ones beyond the limit.
    pub(crate) fn append<S: Store>(
        &mut self,
        overlay: &mut Overlay<S>,
        heads: &mut CurrentHeads,
        delta: &StoredDelta<'_>,
    ) -> Result<(), StoreError> {
        overlay.put(Table::Log, &self.bounds.next.to_be_bytes(), &delta.encode());
        self.bounds.next += 1;
        self.bounds.bytes += delta.size() as u64;
        self.trim(overlay, heads, self.limit)
    }

    /// Drops the oldest deltas until the log has at most `bytes`.
    pub(crate) fn trim<S: Store>(
        &mut self,
        overlay: &mut Overlay<S>,
        heads: &mut CurrentHeads,
        bytes: u64,
    ) -> Result<(), StoreError> {
        while self.bounds.bytes > bytes {
            self.drop_oldest(overlay, heads)?;
        }
        Ok(())
    }

    /// Drops the oldest delta. Returns how far the floor of its replica has risen.
    pub(crate) fn drop_oldest<S: Store>(
        &mut self,
        overlay: &mut Overlay<S>,
        heads: &mut CurrentHeads,
    ) -> Result<u64, StoreError> {
        let key = self.bounds.first.to_be_bytes();
        let value = overlay.get(Table::Log, &key)?.ok_or_else(malformed)?;
        let Logged { last, stored, .. } = Logged::parse(&key, &value)?;
        overlay.delete(Table::Log, &key);
        self.bounds.first += 1;
        self.bounds.bytes -= stored.size() as u64;
        let Some(head) = heads.change(last.replica) else { return Ok(0) };
        let rise = last.seq.saturating_sub(head.floor);
        head.floor += rise;
        Ok(rise)
    }

    /// Replaces the delta with the same arrival number, which counted `old_size` bytes.
    pub(crate) fn replace<S: Store>(
        &mut self,
        overlay: &mut Overlay<S>,
        old_size: usize,
        record: &LogRecord,
    ) {
        let LogRecord { arrival, previous, signature, fate, .. } = *record;
        let stored =
            StoredDelta { previous, signature, fate, killed: &record.killed, delta: &record.delta.encode() };
        self.bounds.bytes = self.bounds.bytes + stored.size() as u64 - old_size as u64;
        overlay.put(Table::Log, &arrival.to_be_bytes(), &stored.encode());
    }
}

/// A visitor of the log. It returns whether to go on.
pub(crate) type VisitLog<'a> = &'a mut dyn FnMut(&Logged<'_>) -> Result<bool, StoreError>;

/// Visits the log as memory has it, oldest first.
pub(crate) fn visit<S: Store>(overlay: &Overlay<S>, visit: VisitLog<'_>) -> Result<(), StoreError> {
    overlay.scan(Table::Log, &[], &mut |key, value| visit(&Logged::parse(key, value)?))
}

/// The deltas of a replica after a dot, as memory has them.
pub(crate) fn after<S: Store>(overlay: &Overlay<S>, dot: Dot) -> Result<Vec<LogRecord>, StoreError> {
    let mut records = Vec::new();
    visit(overlay, &mut |logged| {
        if logged.first.replica == dot.replica && logged.first.seq > dot.seq {
            records.push(logged.read()?);
        }
        Ok(true)
    })?;
    Ok(records)
}

/// Visits the durable log from an arrival number on.
pub(crate) fn scan<S: Store>(store: &S, from: u64, visit: VisitLog<'_>) -> Result<(), StoreError> {
    try_scan(|each| store.scan(Table::Log, &from.to_be_bytes(), each), &mut |key, value| {
        visit(&Logged::parse(key, value)?)
    })
}

/// Visits the durable log below an arrival number, newest first.
pub(crate) fn scan_back<S: Store>(store: &S, end: u64, visit: VisitLog<'_>) -> Result<(), StoreError> {
    try_scan(|each| store.scan_back(Table::Log, &end.to_be_bytes(), each), &mut |key, value| {
        visit(&Logged::parse(key, value)?)
    })
}
