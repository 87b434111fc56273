//! Changes of a packed table that wait in memory, so that each pack is rewritten once for many of them.

use std::collections::BTreeMap;
use std::ops::Range;

/// Changes in ascending order are written after this many bytes, while they are still in the CPU's cache.
const ASCENDING_BYTES: usize = 512 * 1024;
/// Other changes are written after this many bytes. The more there are, the more of them share a pack.
const SCATTERED_BYTES: usize = 16 * 1024 * 1024;
/// The memory that a change needs besides its key and value, roughly.
const OVERHEAD_BYTES: usize = 96;

/// A key and its new value, or `None` to remove it.
pub(super) type Change<'a> = (&'a [u8], Option<&'a [u8]>);

/// The place of a value in the buffer, or `None` for a removal.
type Value = Option<Range<usize>>;

#[derive(Default)]
pub(super) struct Pending {
    bytes: Vec<u8>,
    /// The changes whose key was above all earlier keys. They need no search and no allocation.
    ascending: Vec<(Range<usize>, Value)>,
    /// The other changes. Each is newer than an ascending change of the same key.
    scattered: BTreeMap<Vec<u8>, Value>,
}

impl Pending {
    pub(super) const fn is_empty(&self) -> bool {
        self.ascending.is_empty()
    }

    pub(super) fn is_full(&self) -> bool {
        let size = self.bytes.len() + (self.ascending.len() + self.scattered.len()) * OVERHEAD_BYTES;
        size > if self.scattered.is_empty() { ASCENDING_BYTES } else { SCATTERED_BYTES }
    }

    pub(super) fn set(&mut self, key: &[u8], value: Option<&[u8]>) {
        let (ascends, place) = (self.is_above_all(key), self.keep(key));
        let value = value.map(|value| self.keep(value));
        if ascends {
            self.ascending.push((place, value));
        } else {
            self.scattered.insert(key.to_vec(), value);
        }
    }

    /// Returns the newest change of a key, if there is one.
    pub(super) fn get(&self, key: &[u8]) -> Option<Option<&[u8]>> {
        if self.is_above_all(key) {
            return None;
        }
        let value = self.scattered.get(key).or_else(|| {
            let found = self.ascending.binary_search_by(|(other, _)| self.bytes[other.clone()].cmp(key));
            found.ok().map(|at| &self.ascending[at].1)
        })?;
        Some(self.value(value))
    }

    /// Returns the newest change of each key, in ascending order.
    pub(super) fn sorted(&self) -> Vec<Change<'_>> {
        let scattered = self.scattered.iter().map(|(key, value)| (key.as_slice(), self.value(value)));
        let ascending =
            self.ascending.iter().map(|(key, value)| (&self.bytes[key.clone()], self.value(value)));
        let mut changes: Vec<_> = scattered.chain(ascending).collect();
        if !self.scattered.is_empty() {
            // The sort is stable, so the newer change of a key comes first and stays.
            changes.sort_by_key(|(key, _)| *key);
            changes.dedup_by_key(|(key, _)| *key);
        }
        changes
    }

    pub(super) fn clear(&mut self) {
        self.bytes.clear();
        self.ascending.clear();
        self.scattered.clear();
    }

    fn is_above_all(&self, key: &[u8]) -> bool {
        self.ascending.last().is_none_or(|(last, _)| &self.bytes[last.clone()] < key)
    }

    fn keep(&mut self, bytes: &[u8]) -> Range<usize> {
        self.bytes.extend_from_slice(bytes);
        self.bytes.len() - bytes.len()..self.bytes.len()
    }

    fn value(&self, value: &Value) -> Option<&[u8]> {
        value.clone().map(|place| &self.bytes[place])
    }
}
