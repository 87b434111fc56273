//! Writes that lost a conflict: against a fork of their device's history, or against another attempt with the same key.
//!
//! A device that was restored or cloned without detection writes different changes under the same ids. Unpublished
//! changes get new ids automatically. If both versions were published, all devices keep the same one. Devices that held
//! the other version move it to a list of lost writes.

use std::collections::BTreeMap;
use std::ops::ControlFlow;

use rejoin_core::clock::Timestamp;
use rejoin_core::crdt::{OnceKey, OnceView};
use rejoin_core::row::{Entry, Kind, Object, ReadRows, RowKey, StampedRecord, WriteRows};
use rejoin_core::{ReplicaId, Value, codec};

use crate::changes::{key_of, record_of, value_of};
use crate::{Result, Space};

/// A write that is not visible, because its author's history forked or because another attempt with the same
/// [key](crate::Batch::once) won.
#[derive(Clone, Debug, PartialEq)]
pub struct Lost {
    /// The kind of its object.
    pub kind: Kind,
    /// The path of its object.
    pub path: String,
    /// The key of a map or the element of a set; `None` for objects of one row, and for counters.
    pub key: Option<Value>,
    /// The written value of a map or a register. For a set or a counter, it may be just `true`.
    pub value: Value,
    /// The replica id that it was written under.
    pub author: ReplicaId,
    /// The time of the write, by the author's clock.
    pub time: Timestamp,
    entry: Entry,
    /// For a lost attempt, the row that records its key.
    record: Option<RowKey>,
}

impl Lost {
    fn of(row: &RowKey, entry: &Entry, record: Option<RowKey>) -> Self {
        let is_keyed = row.kind() == Kind::PN_COUNTER && OnceKey::names(row);
        let amount = codec::decode(&entry.payload).ok().filter(|_| is_keyed).map(Value::Int);
        Self {
            kind: row.kind(),
            path: row.path().to_owned(),
            key: key_of(row),
            value: amount.unwrap_or_else(|| value_of(row, entry)),
            author: entry.dot.replica,
            time: entry.timestamp(),
            entry: entry.clone(),
            record,
        }
    }

    /// Whether a merged record shows all fields that this write has set. Its entry also has the record's older fields.
    fn is_part_of(&self, merged: &Value) -> bool {
        let record = StampedRecord::decode(&self.entry.payload).unwrap_or_default();
        record.stamps().filter(|(_, stamp)| stamp.time >= self.time).all(|(path, _)| {
            let [own, shown] = [&self.value, merged]
                .map(|all| path.iter().try_fold(all, |map, name| map.as_map()?.get(name)));
            own == shown
        })
    }

    /// The key and the record, if the write belongs to this table.
    pub(crate) fn record_of(&self, table: &Object) -> Option<(&Value, StampedRecord)> {
        let key = self.key.as_ref().filter(|_| Object::new(self.kind, &self.path).as_ref() == Ok(table))?;
        Some((key, StampedRecord::decode(&self.entry.payload).ok()?))
    }
}

impl Space {
    /// Lists the writes that this device held and that were lost in a fork. At most the oldest 16 MiB are kept.
    ///
    /// The list can include entries that a user removed normally, because the two cases look the same. Check an entry
    /// before you write it again.
    ///
    /// The list ends with [`Space::lost_tries`].
    pub fn lost(&self) -> Result<Vec<Lost>> {
        let mut lost = Vec::new();
        self.replica().visit_forks(&mut |key, entry| lost.push(Lost::of(key, entry, None)))?;
        lost.extend(self.lost_tries()?);
        Ok(lost)
    }

    /// Lists the writes that were discarded because another device used the same [key](crate::Batch::once) for
    /// different writes.
    ///
    /// Reads the records of all keys. Also reads all rows if a key may have been used in two ways.
    pub fn lost_tries(&self) -> Result<Vec<Lost>> {
        let (snapshot, mut tries, mut lost) = (self.snapshot()?, BTreeMap::new(), Vec::new());
        // The writes of an attempt have the same author and timestamp as its record.
        let name = |entry: &Entry| (entry.dot.replica, entry.timestamp());
        snapshot.rows().scan(OnceView::of_space()?.object(), &[], &mut |record, entries| {
            if entries.windows(2).any(|two| two[0].payload.is_empty() || two[0].payload != two[1].payload) {
                tries.extend(entries.iter().map(|entry| (name(entry), record.clone())));
            }
            ControlFlow::Continue(())
        })?;
        if tries.is_empty() {
            return Ok(lost);
        }
        snapshot.rows().visit_rows(&mut |row, entries| {
            let tried = || {
                entries.iter().filter(|entry| row.kind() != Kind::ONCE && tries.contains_key(&name(entry)))
            };
            let Some(winner) = tried().max_by_key(|entry| entry.rank()) else { return };
            let shown = Lost::of(row, winner, None).value;
            let acts = tried().map(|entry| Lost::of(row, entry, tries.get(&name(entry)).cloned()));
            let is_merged =
                |act: &Lost| record_of(row, entries).is_some_and(|merged| act.is_part_of(&merged));
            lost.extend(acts.filter(|act| act.value != shown && !is_merged(act)));
        })?;
        Ok(lost)
    }

    /// Permanently removes an entry from the list of lost writes, and returns whether it was listed.
    ///
    /// A lost attempt is removed with all its writes, on all devices.
    pub fn forget_lost(&self, lost: &Lost) -> Result<bool> {
        let Some(record) = &lost.record else { return Ok(self.replica().forget_fork(&lost.entry)?) };
        let settled = self.work(|batch| {
            let entries = batch.rows().entries(record)?;
            let Some(winner) = entries.iter().max_by_key(|entry| entry.rank()).filter(|_| entries.len() > 1)
            else {
                return Ok(false);
            };
            batch.rows().put(record.clone(), winner.payload.clone())?;
            Ok(true)
        });
        settled.detach()
    }
}
