//! Bulkhead: a limit on each user's share of a resource.
//!
//! Problem: ten peers share a pool of workers, sockets or slots. A slow peer holds its slots for long, and soon holds all of them.
//!
//! Idea: bulkheads (Nygard, Release It!, 2007), named after the walls that keep one leak from sinking a ship. Each peer may use only a part
//! of the pool. A peer at its limit waits or gives up, and the others are not affected.

use alloc::vec::Vec;

/// A shared pool of slots, with a limit for each user.
#[derive(Clone, Debug)]
pub struct Bulkhead<K> {
    all: usize,
    each: usize,
    taken: usize,
    /// Slots by user, sorted. Users without a slot are not listed, so past users take no memory.
    by: Vec<(K, usize)>,
}

impl<K: Ord> Bulkhead<K> {
    /// A pool of `all` slots, of which one user holds at most `each`.
    pub const fn new(all: usize, each: usize) -> Self {
        Self { all, each, taken: 0, by: Vec::new() }
    }

    /// Takes a slot for `who`. Returns `false` if its share or the pool is exhausted. Release the slot with [`Self::leave`].
    #[must_use = "a slot that was taken must be released"]
    pub fn enter(&mut self, who: K) -> bool {
        let found = self.by.binary_search_by(|(other, _)| other.cmp(&who));
        let held = found.map_or(0, |at| self.by[at].1);
        if held >= self.each || self.taken >= self.all {
            return false;
        }
        match found {
            Ok(at) => self.by[at].1 += 1,
            Err(at) => self.by.insert(at, (who, 1)),
        }
        self.taken += 1;
        true
    }

    /// Releases one slot of `who`, if it has any.
    pub fn leave(&mut self, who: &K) {
        let Ok(at) = self.by.binary_search_by(|(other, _)| other.cmp(who)) else { return };
        self.taken -= 1;
        self.by[at].1 -= 1;
        if self.by[at].1 == 0 {
            self.by.remove(at);
        }
    }

    /// The number of slots in use.
    pub const fn taken(&self) -> usize {
        self.taken
    }
}

#[cfg(test)]
mod tests {
    use rejoin_testkit::properties;

    use super::*;

    #[test]
    fn a_slow_user_leaves_slots_for_others() {
        let mut workers = Bulkhead::new(8, 2);
        assert_eq!((0..100).filter(|_| workers.enter("slow")).count(), 2);
        for _ in 0..100 {
            assert!(workers.enter("quick"), "there is room");
            workers.leave(&"quick");
        }
        let others = ["a", "b", "c", "d"].into_iter().flat_map(|who| [who; 3]);
        assert_eq!(others.filter(|who| workers.enter(who)).count(), 6, "the pool has eight slots");
    }

    properties! {
        fn the_bounds_hold_and_all_slots_are_released(all: u8, each: u8, steps: Vec<(u8, bool)>) -> bool {
            let (all, each) = (usize::from(all % 16), usize::from(each % 4));
            let (mut bulkhead, mut held) = (Bulkhead::new(all, each), Vec::<u8>::new());
            for (who, enters) in steps {
                let who = who % 8;
                let of_who = held.iter().filter(|other| **other == who).count();
                if enters {
                    let entered = bulkhead.enter(who);
                    if entered != (held.len() < all && of_who < each) {
                        return false;
                    }
                    held.extend(entered.then_some(who));
                } else {
                    bulkhead.leave(&who);
                    if let Some(at) = held.iter().position(|other| *other == who) {
                        held.swap_remove(at);
                    }
                }
                if bulkhead.taken() != held.len() {
                    return false;
                }
            }
            held.iter().for_each(|who| bulkhead.leave(who));
            bulkhead.taken == 0 && bulkhead.by.is_empty()
        }
    }
}
