//! Bulk syncs that remove much: the app is asked first, if it wants to be.
//!
//! Problem: "I have seen all of that, and hold none of it" is how a bulk says that rows were removed. Whoever says so by mistake, or
//! means harm, empties every device that was away for a while.
//!
//! Idea: look before it is committed. What would die is counted as it would be removed, without those rows that get a new entry in the
//! same bulk; the stage has them.

use alloc::vec::Vec;
use core::ops::ControlFlow;

use crate::id::{Dot, ReplicaId};
use crate::row::DotSet;
use crate::row::merge::{self, Snapshot};
use crate::state::Space;
use crate::store::{Store, StoreError};

/// One in so many entries may go without a question.
const PART: u64 = 5;

/// Whether a bulk may remove as much as it likes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Leave {
    /// The app is asked.
    #[default]
    Needed,
    /// It was asked: the next one may.
    Given,
    /// That one is on its way.
    Used,
}

impl<S: Store> Space<S> {
    /// How many entries a bulk would remove, if those are more than `most` and more than a fifth of all.
    pub(crate) fn mass_removal(
        &self,
        theirs: &Snapshot,
        most: Option<u64>,
    ) -> Result<Option<u64>, StoreError> {
        let Some(most) = most else { return Ok(None) };
        let mut removed = 0;
        self.visit_dying(theirs, |dying| removed += dying.len() as u64)?;
        // Most bulks remove little, and the stage is long.
        if removed > most {
            removed = removed.saturating_sub(self.replaced_by(theirs)?);
        }
        Ok(if removed > most && self.is_much(removed)? { Some(removed) } else { None })
    }

    /// Visits what would die, some at a time.
    pub(super) fn visit_dying(
        &self,
        theirs: &Snapshot,
        mut visit: impl FnMut(&[Dot]),
    ) -> Result<(), StoreError> {
        for mut span in merge::spans(theirs) {
            loop {
                let (dying, more) =
                    merge::dying(theirs, &mut span, self.planted, |replica, first, last, most| {
                        self.overlay.live_within(replica, first, last, most)
                    })?;
                visit(&dying);
                if !more {
                    break;
                }
            }
        }
        Ok(())
    }

    /// How many of those die in rows that get something else.
    fn replaced_by(&self, theirs: &Snapshot) -> Result<u64, StoreError> {
        let mut dying = DotSet::default();
        self.visit_dying(theirs, |dots| dots.iter().for_each(|dot| dying.insert(*dot)))?;
        let (mut replaced, mut from) = (DotSet::default(), Some(Vec::new()));
        while let Some(first) = from.take() {
            let (page, next) = self.stage_page(&first)?;
            for (key, entry) in page {
                if theirs.live.contains(&entry.dot) && !self.heads.contains(&entry.dot) {
                    let row = self.overlay.row(&key)?;
                    let ending = row.iter().map(|held| held.dot).filter(|dot| dying.contains(dot));
                    // Several entries may replace the same one.
                    let fresh: Vec<Dot> = ending.filter(|dot| !replaced.contains(dot)).collect();
                    fresh.into_iter().for_each(|dot| replaced.insert(dot));
                }
            }
            from = next;
        }
        Ok(replaced.len_above(|_| 0))
    }

    /// Whether so many entries are more than a fifth of all.
    fn is_much(&self, removed: u64) -> Result<bool, StoreError> {
        let (mut all, enough) = (0, removed.saturating_mul(PART));
        self.overlay.scan_dots(&Dot::new(ReplicaId::from_u128(0), 0), &mut |_, _| {
            all += 1;
            if all < enough { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
        })?;
        Ok(all < enough)
    }
}
