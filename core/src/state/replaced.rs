//! Which dot each recent put has replaced. A frame can then name the put's row by that dot: see `sync/pack.rs`.
//!
//! A delta does not say which of its kills was in which row, and killed entries are gone. Only the author knows, and the
//! peers that received the put in this short form. The table lives in memory. Puts that it lacks are sent with their keys.

use alloc::vec::Vec;

use crate::id::Dot;
use crate::limits::REPLACED_PUTS;
use crate::store::dot_map::DotMap;

#[derive(Default)]
pub(crate) struct Replaced {
    /// The place of each put in `ring`.
    places: DotMap,
    /// The puts, each with the dot that it replaced. Some are removed from `places` already.
    ring: Vec<(Dot, Dot)>,
    /// The place for the next put. In a full ring, it holds the oldest one.
    next: u32,
}

impl Replaced {
    pub(crate) fn insert(&mut self, put: Dot, killed: Dot) {
        let place = self.next;
        self.next = if place as usize + 1 == REPLACED_PUTS { 0 } else { place + 1 };
        match self.ring.get_mut(place as usize) {
            Some(pair) => {
                let (oldest, _) = core::mem::replace(pair, (put, killed));
                // That put may have a newer place.
                if self.places.get(&oldest) == Some(place) {
                    self.places.remove(&oldest);
                }
            }
            None => self.ring.push((put, killed)),
        }
        self.places.insert(put, place);
    }

    /// The dot that a put has replaced, if it is known.
    pub(crate) fn by(&self, put: &Dot) -> Option<Dot> {
        self.places.get(put).map(|place| self.ring[place as usize].1)
    }

    /// Removes puts whose dots may be used again: after a rename or a failed commit.
    pub(crate) fn remove(&mut self, is_free: &dyn Fn(&Dot) -> bool) {
        self.ring.iter().filter(|(put, _)| is_free(put)).for_each(|(put, _)| _ = self.places.remove(put));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::id::ReplicaId;

    const FULL: u64 = REPLACED_PUTS as u64;

    fn dot(seq: u64) -> Dot {
        Dot::new(ReplicaId::from_u128(1), seq)
    }

    #[test]
    fn only_the_newest_puts_are_kept() {
        let mut replaced = Replaced::default();
        (1..=2 * FULL + 10).for_each(|seq| replaced.insert(dot(seq), dot(seq + 1000)));
        assert_eq!(
            (replaced.by(&dot(FULL + 10)), replaced.by(&dot(FULL + 11))),
            (None, Some(dot(FULL + 1011)))
        );
        assert_eq!((replaced.places.len(), replaced.ring.len()), (REPLACED_PUTS, REPLACED_PUTS));
    }

    #[test]
    fn a_reused_dot_outlives_its_former_place() {
        let mut replaced = Replaced::default();
        replaced.insert(dot(1), dot(7));
        replaced.remove(&|put| *put == dot(1));
        assert_eq!(replaced.by(&dot(1)), None);
        (1..=FULL).for_each(|seq| replaced.insert(dot(seq), dot(8)));
        assert_eq!(replaced.by(&dot(1)), Some(dot(8)));
    }
}
