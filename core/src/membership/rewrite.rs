//! Writes revoked changes again under a valid id: those of this device after it was admitted again, or those that the user
//! adopts from a removed device.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;

use crate::boundary::Now;
use crate::fork::carried::Carried;
use crate::gather::gather;
use crate::id::{DeviceKey, Dot};
use crate::membership::repeat::{Repeat, Row};
use crate::replica::{Space, WriteError};
use crate::row::{DataError, Entry, Named, Payload, RowKey, WriteRows as _};
use crate::state::log;
use crate::state::own_id::Rename;
use crate::state::published::Overwritten;
use crate::state::writers::survives_revocation;
use crate::store::log::{Fate, LogRecord};
use crate::store::{Store, StoreError};

/// The last write into each row. `None` for a removal.
type LastWrites = BTreeMap<RowKey, Option<Entry>>;

/// Rows in their order, each with its new payload. `None` for a removal.
type Changes = Vec<(RowKey, Option<Payload>)>;

/// Revoked deltas, and the changes of rows that would repeat them.
pub(super) struct RevokedWrites {
    records: Vec<LogRecord>,
    changes: Changes,
    /// Amounts of counters that must not count again: those that were written again before, and those that a revoked reset has seen.
    spent: Vec<(RowKey, Payload)>,
}

impl<S: Store> Space<S> {
    /// The rows that [`Self::adopt_writes`] would write, each with whether it would be deleted.
    pub(crate) fn adoptable(&self, of: &DeviceKey) -> Result<Vec<(RowKey, bool)>, StoreError> {
        let mut rows = Vec::new();
        for end in self.ends_of(of) {
            let changes = self.revoked_writes(end, Vec::new())?.changes;
            rows.extend(changes.into_iter().map(|(key, payload)| (key, payload.is_none())));
        }
        Ok(rows)
    }

    fn ends_of(&self, device: &DeviceKey) -> Vec<Dot> {
        let mut ends = self.exceeded_ends();
        ends.retain(|end| self.heads.is_of(device, &end.replica));
        ends
    }

    /// Writes the selected revoked changes of a device again, as far as the log has them. Returns the number of rows and the last dot.
    pub(crate) fn adopt_writes(
        &mut self,
        of: &DeviceKey,
        select: fn(Changes) -> Result<Changes, DataError>,
    ) -> Result<(usize, Option<Dot>), WriteError> {
        if !self.permissions.may_write() {
            return Err(WriteError::NotAllowed);
        }
        if self.is_merging() {
            // The merge would drop the new fates in the log, and the next call would write everything again.
            let busy = "a large sync is on its way to the disk: try again when it is there";
            return Err(WriteError::Store(StoreError::Io(busy.into())));
        }
        self.seal()?;
        let mut rows = 0;
        for end in self.ends_of(of) {
            let mut writes = self.revoked_writes(end, Vec::new())?;
            writes.changes = select(writes.changes)?;
            rows += writes.changes.len();
            // Writing again takes a new id, which ends the undo history.
            if !writes.changes.is_empty() {
                self.write_again(end, writes)?;
            }
        }
        Ok((rows, self.replica().filter(|_| rows > 0).map(|own| Dot::new(own, self.heads.seq(&own)))))
    }

    /// What an id wrote after its end, from the log and from `live`. Leaves out rows that were written since.
    pub(super) fn revoked_writes(
        &self,
        end: Dot,
        live: Vec<(RowKey, Entry)>,
    ) -> Result<RevokedWrites, StoreError> {
        let mut last: LastWrites = gather(live.into_iter().map(|(key, entry)| (key, Some(entry))));
        let (repeated, records): (Vec<_>, Vec<_>) =
            log::after(&self.overlay, end)?.into_iter().partition(|record| record.fate == Fate::Rewritten);
        let replaced = self.read_writes(&records, &mut last)?;
        self.apply_valid_kills(&mut last)?;
        let (carry, mut earlier) = (self.own.carry, LastWrites::new());
        self.read_writes(&repeated, &mut earlier)?;
        let notes = last.iter().filter(|(key, _)| matches!(carry.named(key), Some((_, Named::Note))));
        let spent = earlier.iter().filter(|(key, _)| carry.named(key).is_some()).chain(notes);
        let spent = spent.filter_map(|(key, entry)| Some((key.clone(), entry.clone()?.payload))).collect();
        let mut changes = Vec::with_capacity(last.len());
        for (key, write) in last {
            let row = Row::new(&key, self.overlay.row(&key)?, &replaced);
            match row.repeat(carry, write) {
                Repeat::Put(payload) => changes.push((key, Some(payload))),
                Repeat::Remove => changes.push((key, None)),
                Repeat::Nothing => {}
            }
        }
        Ok(RevokedWrites { records, changes, spent })
    }

    /// Turns a write into a removal if a valid delta has killed it. The entries that the write had replaced then stay dead too.
    fn apply_valid_kills(&self, last: &mut LastWrites) -> Result<(), StoreError> {
        let mut puts: BTreeMap<Dot, RowKey> = BTreeMap::new();
        puts.extend(last.iter().filter_map(|(key, entry)| Some((entry.as_ref()?.dot, key.clone()))));
        log::visit(&self.overlay, &mut |logged| {
            if !self.is_revoked(&logged.last) {
                for killed in logged.read()?.delta.killed_ranges() {
                    last.extend(puts.range(killed).map(|(_, key)| (key.clone(), None)));
                }
            }
            Ok(!puts.is_empty())
        })
    }

    /// Adds the writes of some deltas to `last`. Returns the live entries that they had replaced.
    fn read_writes(&self, records: &[LogRecord], last: &mut LastWrites) -> Result<BTreeSet<Dot>, StoreError> {
        let mut replaced = BTreeSet::new();
        let mut written: BTreeMap<Dot, RowKey> = BTreeMap::new();
        for delta in records.iter().map(|record| &record.delta) {
            for killed in delta.killed_ranges() {
                let (from, to) = (*killed.start(), *killed.end());
                let mut rows: Vec<RowKey> = written.range(killed).map(|(_, key)| key.clone()).collect();
                for seq in self.overlay.live_within(&from.replica, from.seq, to.seq, usize::MAX)? {
                    let dot = Dot::new(from.replica, seq);
                    replaced.insert(dot);
                    rows.extend(self.overlay.location(&dot)?.map(|(_, key)| key));
                }
                last.extend(rows.into_iter().filter(|key| !survives_revocation(key)).map(|key| (key, None)));
            }
            for (key, entry) in delta.entries().filter(|(key, _)| !survives_revocation(key)) {
                written.insert(entry.dot, key.clone());
                last.insert(key.clone(), Some(entry));
            }
        }
        Ok(replaced)
    }

    /// Writes revoked changes again, under a new id of this device.
    pub(super) fn write_again(
        &mut self,
        end: Dot,
        RevokedWrites { records, mut changes, spent }: RevokedWrites,
    ) -> Result<(), StoreError> {
        for record in records {
            let size = record.size + record.killed.len();
            self.log.replace(&mut self.overlay, size, &LogRecord { fate: Fate::Rewritten, ..record });
        }
        self.retire()?;
        let own = self.next_id();
        self.take_id(own);
        let (rename, overwritten) =
            (Rename { old: end.replica, after: end.seq, new: own.replica }, Overwritten::new());
        let mut carried = Carried::new(rename, self.own.carry, &self.overlay, &overwritten);
        spent.into_iter().try_for_each(|(key, amount)| carried.exclude(&key, amount))?;
        for (key, payload) in &mut changes {
            if let Some(payload) = payload {
                (*key, *payload) = carried.put(key, payload)?;
            }
        }
        self.without_undo(|space| space.write_in_parts(changes))
    }

    /// Writes rows in as many transactions as they need.
    fn write_in_parts(&mut self, changes: Changes) -> Result<(), StoreError> {
        let mut changes = changes.into_iter().peekable();
        while changes.peek().is_some() {
            let written =
                self.transact::<_, WriteError>(Now { mono_ms: 0, wall_ms: self.wall.ms }, |transaction| {
                    while let Some((key, payload)) = changes.next_if(|_| !transaction.is_half_full()) {
                        match payload {
                            Some(payload) => transaction.put(key, payload)?,
                            None => transaction.remove(key)?,
                        }
                    }
                    Ok(())
                });
            match written {
                Ok(_) => {}
                Err(WriteError::Store(error)) => return Err(error),
                // These rows were written before in larger transactions, so no limit is the cause.
                Err(error) => return Err(StoreError::Damaged(alloc::format!("{error}"))),
            }
        }
        Ok(())
    }
}
