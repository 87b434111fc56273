//! The changes of one table in a layer, sorted by key.
//!
//! Keys and values lie in one buffer. A bulk sync changes a key for each row, and would otherwise spend a quarter of its
//! time in the allocator and in comparing keys.

use alloc::vec::Vec;

use crate::store::order::Order;

/// The buffer is rewritten when more than half of it is replaced, but not for fewer bytes than this.
const LEAST_REPLACED: usize = if cfg!(test) { 16 } else { 16 * 1024 };

/// A key and its new value. `None` removes the key.
pub(crate) type KeyChange<'a> = (&'a [u8], Option<&'a [u8]>);

#[derive(Clone, Default)]
pub(crate) struct ChangedKeys {
    bytes: Vec<u8>,
    /// How many of the bytes belong to changes that were replaced.
    replaced: usize,
    places: Vec<Place>,
    /// The numbers of the places, by key.
    order: Order,
}

/// Where a change lies in the buffer. Its value follows its key.
#[derive(Clone, Copy)]
struct Place {
    start: usize,
    key_end: usize,
    end: usize,
    removes: bool,
}

impl Place {
    fn append(bytes: &mut Vec<u8>, (key, value): KeyChange<'_>) -> Self {
        let start = bytes.len();
        bytes.reserve(key.len() + value.map_or(0, <[u8]>::len));
        bytes.extend_from_slice(key);
        bytes.extend_from_slice(value.unwrap_or_default());
        Self { start, key_end: start + key.len(), end: bytes.len(), removes: value.is_none() }
    }

    fn key(self, bytes: &[u8]) -> &[u8] {
        &bytes[self.start..self.key_end]
    }

    fn change(self, bytes: &[u8]) -> KeyChange<'_> {
        (self.key(bytes), (!self.removes).then(|| &bytes[self.key_end..self.end]))
    }
}

impl ChangedKeys {
    pub(crate) const fn len(&self) -> usize {
        self.places.len()
    }

    pub(crate) fn set(&mut self, key: &[u8], value: Option<&[u8]>) {
        let Self { bytes, replaced, places, order } = self;
        let place = Place::append(bytes, (key, value));
        match order.find(key, &|number| places[number as usize].key(bytes)) {
            Ok(position) => {
                let before = core::mem::replace(&mut places[order.number(position) as usize], place);
                *replaced += before.end - before.start;
            }
            Err(missing) => {
                let number = u32::try_from(places.len()).expect("fewer than 2^32 changes fit in memory");
                places.push(place);
                order.insert(missing, number, &|number| places[number as usize].key(bytes));
            }
        }
        // Typing replaces the same undo record with each letter.
        if *replaced > LEAST_REPLACED.max(bytes.len() / 2) {
            let old = core::mem::take(bytes);
            places.iter_mut().for_each(|place| *place = Place::append(bytes, place.change(&old)));
            *replaced = 0;
        }
    }

    /// The new value of a key, if the key has changed.
    pub(crate) fn get(&self, key: &[u8]) -> Option<Option<&[u8]>> {
        let position = self.order.find(key, &|number| self.change(number).0).ok()?;
        Some(self.change(self.order.number(position)).1)
    }

    /// The changes from `key` on, ascending; or those below it, descending.
    pub(crate) fn scan<'a>(
        &'a self,
        key: &[u8],
        is_descending: bool,
    ) -> impl Iterator<Item = KeyChange<'a>> + use<'a> {
        self.order.scan(key, is_descending, &|number| self.change(number).0).map(|number| self.change(number))
    }

    fn change(&self, number: u32) -> KeyChange<'_> {
        self.places[number as usize].change(&self.bytes)
    }
}

#[cfg(test)]
mod tests {
    use alloc::collections::BTreeMap;

    use rejoin_testkit::properties;

    use super::*;

    properties! {
        fn it_agrees_with_a_sorted_map_and_drops_replaced_bytes(steps: Vec<(u8, Option<Vec<u8>>)>) -> bool {
            let (mut changed, mut model) = (ChangedKeys::default(), BTreeMap::new());
            steps.iter().all(|(bits, value)| {
                let key = [bits & 1, bits & 2, bits & 4][..usize::from(bits >> 6)].to_vec();
                let is_found = changed.get(&key) == model.get(&key).copied();
                changed.set(&key, value.as_deref());
                model.insert(key.clone(), value.as_deref());
                let all = || model.iter().map(|(key, value)| (key.as_slice(), *value));
                let live: usize = all().map(|(key, value)| key.len() + value.map_or(0, <[u8]>::len)).sum();
                is_found
                    && changed.len() == model.len()
                    && changed.scan(&key, false).eq(all().filter(|change| *change.0 >= *key))
                    && changed.scan(&key, true).eq(all().rev().filter(|change| *change.0 < *key))
                    && changed.bytes.len() <= live + LEAST_REPLACED.max(live)
            })
        }
    }
}
