//! Decides what must be written into a row, so that it shows what it showed before a write was revoked.

use alloc::collections::BTreeSet;
use alloc::vec::Vec;

use crate::id::Dot;
use crate::row::{Carry, Entry, Kind, Payload, RowKey, StampedRecord};

/// The change that repeats a revoked write.
pub(super) enum Repeat {
    Put(Payload),
    Remove,
    Nothing,
}

/// The live entries of a row.
pub(super) struct Row<'a> {
    key: &'a RowKey,
    all: Vec<Entry>,
    /// Those that the revoked writes had not replaced. The revocation has restored the others.
    concurrent: Vec<Entry>,
}

impl<'a> Row<'a> {
    pub(super) fn new(key: &'a RowKey, all: Vec<Entry>, replaced: &BTreeSet<Dot>) -> Self {
        let concurrent = all.iter().filter(|entry| !replaced.contains(&entry.dot)).cloned().collect();
        Self { key, all, concurrent }
    }

    /// Repeats a write. `None` is a removal.
    pub(super) fn repeat(&self, carry: &dyn Carry, write: Option<Entry>) -> Repeat {
        match write {
            None if self.all.is_empty() => Repeat::Nothing,
            None if self.concurrent.is_empty() => Repeat::Remove,
            _ if self.key.kind() == Kind::TABLE => self.record(write).map_or(Repeat::Nothing, Repeat::Put),
            // A removal never affects what its writer had not seen.
            None => Repeat::Nothing,
            Some(write) => match carry.united(self.key, &self.concurrent, &write.payload) {
                Some(united) if self.all.iter().all(|entry| entry.payload != united) => Repeat::Put(united),
                None if self.concurrent.iter().all(|entry| entry.rank() < write.rank()) => {
                    Repeat::Put(write.payload)
                }
                _ => Repeat::Nothing,
            },
        }
    }

    /// A record keeps the fields that others have written, before or since. `None` if the row already has the result.
    fn record(&self, write: Option<Entry>) -> Option<Payload> {
        let payloads = write.iter().chain(&self.concurrent).map(|entry| &entry.payload[..]);
        let united = StampedRecord::of_payloads(payloads)?.encode().ok()?;
        let shown = StampedRecord::of(&self.all).and_then(|record| record.encode().ok());
        (shown.as_ref() != Some(&united)).then_some(united)
    }
}
