//! Which dot each recent put has replaced. A frame can then name the put's row by that dot: see `sync/pack.rs`.
//!
//! A delta does not say which of its kills was in which row, and killed entries are gone. Only the author knows, and the
//! peers that received the put in this short form. The table lives in memory. Puts that it lacks are sent with their keys.

use alloc::collections::{BTreeMap, VecDeque};

use crate::id::Dot;
use crate::limits::REPLACED_PUTS;

#[derive(Default)]
pub(crate) struct Replaced {
    by_put: BTreeMap<Dot, Dot>,
    /// The puts, oldest first. Some are removed from the map already.
    order: VecDeque<Dot>,
}

impl Replaced {
    pub(crate) fn insert(&mut self, put: Dot, killed: Dot) {
        if self.by_put.insert(put, killed).is_none() {
            self.order.push_back(put);
        }
        if self.order.len() > REPLACED_PUTS
            && let Some(oldest) = self.order.pop_front()
        {
            self.by_put.remove(&oldest);
        }
    }

    /// The dot that a put has replaced, if it is known.
    pub(crate) fn by(&self, put: &Dot) -> Option<Dot> {
        self.by_put.get(put).copied()
    }

    /// Removes puts whose dots may be used again: after a rename or a failed commit.
    pub(crate) fn remove(&mut self, is_free: &dyn Fn(&Dot) -> bool) {
        self.by_put.retain(|put, _| !is_free(put));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::id::ReplicaId;

    fn dot(seq: u64) -> Dot {
        Dot::new(ReplicaId::from_u128(1), seq)
    }

    #[test]
    fn only_the_newest_puts_are_kept() {
        let mut replaced = Replaced::default();
        let all = REPLACED_PUTS as u64 + 10;
        for seq in 1..=all {
            replaced.insert(dot(seq), dot(seq + 1000));
            replaced.insert(dot(seq), dot(seq + 2000));
        }
        assert_eq!((replaced.by(&dot(10)), replaced.by(&dot(11))), (None, Some(dot(2011))));
        assert!(replaced.by_put.len() <= REPLACED_PUTS && replaced.order.len() <= REPLACED_PUTS);
        replaced.remove(&|put| *put == dot(11));
        assert_eq!(replaced.by(&dot(11)), None);
    }
}
