//! The side records of a long merge: see `snapshot/side.rs`.
//!
//! They are entries of the table `meta`, under a random prefix that the key [`meta_key::SIDE`] names. The first commit after
//! the merge removes that key. So a record that outlives its merge is recognised, wherever the host has kept it.

use alloc::vec::Vec;

use crate::clock::VersionVector;
use crate::state::Overlay;
use crate::state::meta::meta_key;
use crate::store::{Commit, Store, StoreError, Table};

/// Writes that a host saves beside a long merge. When the store is opened next, [`Table::Meta`] must have this entry,
/// if the store [still wants it](Self::is_wanted).
#[derive(Clone, Debug)]
pub struct SideRecord {
    /// The entry's key.
    pub key: Vec<u8>,
    /// The entry's value.
    pub value: Vec<u8>,
    /// How many of the deltas since the start of the merge are saved with it, and the vector after them.
    pub(crate) deltas: usize,
    pub(crate) vector: VersionVector,
}

impl SideRecord {
    /// Whether the record with this key may hold writes that the store lacks.
    pub fn is_wanted(store: &impl Store, key: &[u8]) -> Result<bool, StoreError> {
        Ok(store.get(Table::Meta, meta_key::SIDE)?.is_some_and(|prefix| key.starts_with(&prefix)))
    }

    /// Whether a commit makes all earlier records useless.
    pub fn are_ended_by(commit: &Commit) -> bool {
        commit.changes.iter().any(|(table, key, _)| table == Table::Meta && key == meta_key::SIDE)
    }
}

#[derive(Default)]
pub(crate) struct SideLog {
    /// A merge is long if it covers so many dots. `None` if the host saves no side records.
    pub(crate) long_from: Option<u64>,
    /// The durable prefix, and the prefix after the commit in flight if that changes it.
    prefix: Option<Vec<u8>>,
    next_prefix: Option<Option<Vec<u8>>>,
    /// The values of the saved records.
    records: Vec<Vec<u8>>,
    /// What they hold, as in [`SideRecord`].
    deltas: usize,
    vector: VersionVector,
    /// Memory has their deltas, so the next commit with changes ends them.
    is_due: bool,
}

impl SideLog {
    pub(crate) fn read(store: &impl Store) -> Result<Self, StoreError> {
        let mut log = Self { prefix: store.get(Table::Meta, meta_key::SIDE)?, ..Self::default() };
        while let Some(key) = log.next_key()
            && let Some(record) = store.get(Table::Meta, &key)?
        {
            log.records.push(record);
        }
        Ok(log)
    }

    fn key(&self, number: usize) -> Option<Vec<u8>> {
        self.prefix.as_deref().map(|prefix| [prefix, &(number as u64).to_be_bytes()].concat())
    }

    pub(crate) fn next_key(&self) -> Option<Vec<u8>> {
        self.key(self.records.len())
    }

    /// The keys and values of the saved records.
    pub(crate) fn entries(&self) -> impl Iterator<Item = (Vec<u8>, &[u8])> {
        self.records.iter().enumerate().filter_map(|(number, value)| Some((self.key(number)?, &**value)))
    }

    pub(crate) const fn deltas(&self) -> usize {
        self.deltas
    }

    pub(crate) const fn vector(&self) -> &VersionVector {
        &self.vector
    }

    pub(crate) const fn is_due(&self) -> bool {
        self.is_due
    }

    /// Whether the store has a prefix whose records are not in memory yet.
    pub(crate) const fn is_unread(&self) -> bool {
        self.prefix.is_some() && !self.is_due && self.next_prefix.is_none()
    }

    pub(crate) fn on_saved(&mut self, record: SideRecord) {
        self.records.push(record.value);
        (self.deltas, self.vector) = (record.deltas, record.vector);
    }

    /// Returns the records, for a memory that shows only the durable state.
    pub(crate) fn begin_replay(&mut self) -> Vec<Vec<u8>> {
        (self.is_due, self.next_prefix) = (self.prefix.is_some(), None);
        self.records.clone()
    }

    /// Adds to the next commit: it ends the present records, and with a `mark` it begins those of a long merge.
    pub(crate) fn prepare<S: Store>(&mut self, overlay: &mut Overlay<S>, mark: Option<[u8; 16]>) {
        if !core::mem::take(&mut self.is_due) && mark.is_none() {
            return;
        }
        // The host may have stored one more record than it has reported.
        for key in (0..=self.records.len()).filter_map(|number| self.key(number)) {
            overlay.delete(Table::Meta, &key);
        }
        let prefix = mark.map(|mark| [meta_key::SIDE, &mark].concat());
        overlay.change(Table::Meta, meta_key::SIDE, prefix.as_deref());
        self.next_prefix = Some(prefix);
    }

    pub(crate) fn persisted(&mut self) {
        if let Some(prefix) = self.next_prefix.take() {
            *self = Self { long_from: self.long_from, is_due: prefix.is_some(), prefix, ..Self::default() };
        }
    }
}
