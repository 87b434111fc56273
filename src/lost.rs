//! Writes that gave way: to a second history of their device, or to another try under the same key.
//!
//! A device that was restored or cloned unnoticed has written twice under the same names. What nobody had heard of gets new
//! names by itself; of what both sides had told already one is kept in the space, the same everywhere, and the other is set
//! aside on the devices that saw it go.

use std::collections::BTreeMap;
use std::ops::ControlFlow;

use rejoin_core::clock::Timestamp;
use rejoin_core::crdt::{OnceKey, OnceView};
use rejoin_core::row::{Entry, Kind, ReadRows, RowKey, WriteRows};
use rejoin_core::{ReplicaId, Value, codec};

use crate::changes::{key_of, value_of};
use crate::{Result, Space};

/// An entry that does not show, because its author's id has two histories or another try under its [key](crate::Batch::once) differs.
#[derive(Clone, Debug, PartialEq)]
pub struct Lost {
    /// The kind of its object.
    pub kind: Kind,
    /// The path of its object.
    pub path: String,
    /// The key of a map or the element of a set; `None` for objects of one row, and for counters.
    pub key: Option<Value>,
    /// What it said: the value of a map or a register; for a set or a counter only that there was something.
    pub value: Value,
    /// Under which id it was written.
    pub author: ReplicaId,
    /// When, by the author's clock.
    pub time: Timestamp,
    entry: Entry,
    /// For a try: the record of its key.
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
}

impl Space {
    /// What two histories of one device lost, as far as this device held it: at most 16 MiB, the oldest. Some of it was
    /// removed by somebody in the ordinary way, which nothing can tell apart: look before you write it again.
    ///
    /// The list ends with [`Space::lost_tries`].
    pub fn lost(&self) -> Result<Vec<Lost>> {
        let mut lost = Vec::new();
        self.replica().visit_forks(&mut |key, entry| lost.push(Lost::of(key, entry, None)))?;
        lost.extend(self.lost_tries()?);
        Ok(lost)
    }

    /// Acts that do not count, because another device used the same [key](crate::Batch::once) for other acts.
    /// Reads the records of all keys, and all rows if a key may have been used in two ways.
    pub fn lost_tries(&self) -> Result<Vec<Lost>> {
        let (snapshot, mut tries, mut lost) = (self.snapshot()?, BTreeMap::new(), Vec::new());
        // A try's acts share author and timestamp with its record.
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
            lost.extend(acts.filter(|act| act.value != shown));
        })?;
        Ok(lost)
    }

    /// Takes one of them off the list for good, and returns whether it was there. A try goes with all its acts, on all devices.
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
