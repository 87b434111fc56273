//! How much one of many may take.
//!
//! Problem: ten peers share a number of workers, sockets or slots. One of them is slow, so what it takes it holds for long, and
//! soon it holds everything.
//!
//! Idea: bulkheads (Nygard, Release It!, 2007), the walls in a ship that keep one hole from sinking it. Each has a share that is
//! less than the whole. Whoever is turned away waits, or does without; the others do not notice.

use alloc::vec::Vec;

/// Places that several share, none of them more than a part.
#[derive(Clone, Debug)]
pub struct Bulkhead<K> {
    all: usize,
    each: usize,
    taken: usize,
    /// In order. Whoever holds nothing is not in it, so strangers that come and go leave nothing behind.
    by: Vec<(K, usize)>,
}

impl<K: Ord> Bulkhead<K> {
    /// `all` places, of which nobody holds more than `each`.
    pub const fn new(all: usize, each: usize) -> Self {
        Self { all, each, taken: 0, by: Vec::new() }
    }

    /// Takes a place for `who`; `false` when its share, or everything, is taken. Whoever got one is to [`Self::leave`].
    #[must_use = "a place that was taken is to be given back"]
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

    /// Gives a place of `who` back, if it has any.
    pub fn leave(&mut self, who: &K) {
        let Ok(at) = self.by.binary_search_by(|(other, _)| other.cmp(who)) else { return };
        self.taken -= 1;
        self.by[at].1 -= 1;
        if self.by[at].1 == 0 {
            self.by.remove(at);
        }
    }

    /// How many places are taken.
    pub const fn taken(&self) -> usize {
        self.taken
    }
}

#[cfg(test)]
mod tests {
    use rejoin_testkit::properties;

    use super::*;

    #[test]
    fn one_that_keeps_all_it_gets_leaves_the_rest_to_others() {
        let mut workers = Bulkhead::new(8, 2);
        assert_eq!((0..100).filter(|_| workers.enter("slow")).count(), 2);
        for _ in 0..100 {
            assert!(workers.enter("quick"), "there is room");
            workers.leave(&"quick");
        }
        let others = ["a", "b", "c", "d"].into_iter().flat_map(|who| [who; 3]);
        assert_eq!(others.filter(|who| workers.enter(who)).count(), 6, "eight are all");
    }

    properties! {
        fn the_bounds_hold_and_everything_comes_back(all: u8, each: u8, steps: Vec<(u8, bool)>) -> bool {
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
