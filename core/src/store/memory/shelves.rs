//! Items that keep their number until they are removed. A later item reuses the number.
//!
//! They lie on shelves of one allocation each. So growth copies little, and an emptied shelf frees its memory.

use alloc::vec::Vec;

/// Most items on a shelf. Tests use small shelves, so that they fill and empty often.
const SHELF: usize = if cfg!(test) { 4 } else { 256 };

/// See the module page.
#[derive(Clone, Default)]
pub(super) struct Shelves<T> {
    shelves: Vec<Shelf<T>>,
    /// The shelves that are not full. The last one takes the next item.
    open: Vec<usize>,
}

#[derive(Clone, Default)]
struct Shelf<T> {
    items: Vec<T>,
    /// The places of removed items. They hold the default value.
    free: Vec<u8>,
}

impl<T> Shelf<T> {
    const fn is_full(&self) -> bool {
        self.items.len() == SHELF && self.free.is_empty()
    }
}

/// The shelf of a number, and its place there.
const fn locate(number: u32) -> (usize, usize) {
    (number as usize / SHELF, number as usize % SHELF)
}

impl<T: Default> Shelves<T> {
    /// An item that was not removed.
    #[inline]
    pub(super) fn get(&self, number: u32) -> &T {
        let (shelf, place) = locate(number);
        &self.shelves[shelf].items[place]
    }

    /// Accepts any number that was ever in use. A removed item is `None` or the default value.
    #[inline]
    pub(super) fn get_mut(&mut self, number: u32) -> Option<&mut T> {
        let (shelf, place) = locate(number);
        self.shelves[shelf].items.get_mut(place)
    }

    /// Returns the number of the new item.
    #[inline]
    pub(super) fn add(&mut self, item: T) -> u32 {
        let at = *self.open.last().unwrap_or(&self.shelves.len());
        if at == self.shelves.len() {
            self.shelves.push(Shelf::default());
            self.open.push(at);
        }
        let shelf = &mut self.shelves[at];
        let place = shelf.free.pop().map_or(shelf.items.len(), usize::from);
        if let Some(free) = shelf.items.get_mut(place) {
            *free = item;
        } else {
            // The first shelf grows in steps, because many stores stay small.
            if at > 0 && place == 0 {
                shelf.items = Vec::with_capacity(SHELF);
            }
            shelf.items.push(item);
        }
        if shelf.is_full() {
            self.open.pop();
        }
        u32::try_from(at * SHELF + place).expect("fewer than 2^32 items fit in memory")
    }

    pub(super) fn remove(&mut self, number: u32) -> T {
        let (at, place) = locate(number);
        let shelf = &mut self.shelves[at];
        if shelf.is_full() {
            self.open.push(at);
        }
        let item = core::mem::take(&mut shelf.items[place]);
        shelf.free.push(place.to_le_bytes()[0]);
        // A shelf that was never full stays. Otherwise adding and removing one item could allocate a shelf each time.
        if shelf.free.len() == SHELF {
            *shelf = Shelf::default();
        }
        item
    }
}

#[cfg(test)]
mod tests {
    use rejoin_testkit::properties;

    use super::*;

    fn room(shelves: &Shelves<u32>) -> usize {
        shelves.shelves.iter().map(|shelf| shelf.items.capacity()).sum()
    }

    properties! {
        fn items_keep_their_numbers_and_free_places_are_reused(steps: Vec<(bool, u32)>) -> bool {
            let (mut shelves, mut model, mut most) = (Shelves::default(), Vec::new(), 0);
            let growth = steps.iter().map(|(_, item)| (true, *item));
            let removals = steps.iter().map(|(_, item)| (false, *item));
            growth.clone().chain(steps.clone()).chain(removals).chain(growth).all(|(is_added, item)| {
                if is_added || model.is_empty() {
                    model.push((shelves.add(item), item));
                } else {
                    let (number, item) = model.swap_remove(item as usize % model.len());
                    assert_eq!(shelves.remove(number), item);
                    assert!(shelves.get_mut(number).is_none_or(|item| *item == 0));
                }
                most = most.max(model.len());
                shelves.shelves.len() == most.div_ceil(SHELF)
                    && model.iter().all(|(number, item)| shelves.get(*number) == item)
            })
        }
    }

    /// A store that once had two million rows kept 72 MB for them after they were all removed.
    #[test]
    fn emptied_shelves_free_their_memory() {
        let mut shelves = Shelves::default();
        let numbers: Vec<u32> = (0..100).map(|item| shelves.add(item)).collect();
        assert_eq!(room(&shelves), 100);
        numbers[1..].iter().for_each(|number| _ = shelves.remove(*number));
        assert_eq!(room(&shelves), SHELF);
    }

    /// Each overwritten row adds a record and removes it again.
    #[test]
    fn a_spare_item_does_not_free_its_shelf() {
        let mut shelves = Shelves::default();
        (0..SHELF).for_each(|_| _ = shelves.add(1));
        let spare = shelves.add(2);
        shelves.remove(spare);
        assert_eq!(room(&shelves), 2 * SHELF);
    }
}
