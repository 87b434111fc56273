//! The log of a [`MemoryStore`](super::MemoryStore), as a queue.
//!
//! Its keys are consecutive numbers, so they need no memory and no search. In a sorted map they outweigh a small delta.

use alloc::collections::VecDeque;
use alloc::sync::Arc;

/// A value of the log.
#[derive(Clone)]
pub(super) struct Logged {
    pub(super) value: Arc<[u8]>,
    /// Its number among the deltas that [records](super::records) refer to.
    pub(super) shared: Option<u32>,
}

#[derive(Clone, Default)]
pub(super) struct Log {
    first: u64,
    /// The first place and the last are never empty.
    places: VecDeque<Option<Logged>>,
}

fn number(key: &[u8]) -> Option<u64> {
    key.try_into().ok().map(u64::from_be_bytes)
}

impl Log {
    fn position(&self, key: &[u8]) -> Option<usize> {
        usize::try_from(number(key)?.checked_sub(self.first)?).ok()
    }

    pub(super) fn get(&self, key: &[u8]) -> Option<&Logged> {
        self.places.get(self.position(key)?)?.as_ref()
    }

    pub(super) fn get_mut(&mut self, key: &[u8]) -> Option<&mut Logged> {
        self.places.get_mut(self.position(key)?)?.as_mut()
    }

    /// Sets a key that has no value. Returns `None` if the key is neither in the queue's range nor next to its end.
    pub(super) fn insert(&mut self, key: &[u8], value: &[u8]) -> Option<()> {
        if self.places.is_empty() {
            self.first = number(key)?;
        }
        let at = self.position(key)?;
        if at == self.places.len() {
            self.places.push_back(None);
        }
        self.places.get_mut(at).map(|place| *place = Some(Logged { value: value.into(), shared: None }))
    }

    pub(super) fn remove(&mut self, key: &[u8]) -> Option<Logged> {
        let removed = self.places.get_mut(self.position(key)?)?.take();
        while self.places.pop_back_if(|place| place.is_none()).is_some() {}
        while self.places.pop_front_if(|place| place.is_none()).is_some() {
            self.first += 1;
        }
        removed
    }

    /// The keys from `key` on, ascending; or those below it, descending. Each comes with its value.
    pub(super) fn scan(&self, key: &[u8], is_descending: bool) -> impl Iterator<Item = ([u8; 8], &[u8])> {
        let padded = u64::from_be_bytes(core::array::from_fn(|at| *key.get(at).unwrap_or(&0)));
        // A longer key lies after the number that it starts with.
        let below =
            padded.checked_sub(self.first).map_or(0, |below| below.saturating_add((key.len() > 8).into()));
        let below = usize::try_from(below).unwrap_or(usize::MAX).min(self.places.len());
        let mut positions = if is_descending { 0..below } else { below..self.places.len() };
        core::iter::from_fn(move || if is_descending { positions.next_back() } else { positions.next() })
            .filter_map(|at| {
                Some(((self.first + at as u64).to_be_bytes(), &*self.places[at].as_ref()?.value))
            })
    }
}
