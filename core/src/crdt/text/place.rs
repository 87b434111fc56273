//! Places: the order of letters.
//!
//! Letters stand in *runs*, each at an index. Runs nest: a run of rank r lies between the letters r and r + 1 of its parent. A place holds
//! the whole path of its run, so it needs no other letter, and stays valid when its neighbours are deleted.
//!
//! Only the session that began a run adds letters to it, above or below all earlier ones. A later session of the same device adds a run
//! beside it, in the same *group*: the runs of one rank and owner. Any other insertion begins a group. Concurrent writers never enter a
//! group that they have not seen, so their letters do not interleave.
//!
//! A new group goes to the highest level that has room. So paths do not grow when people append in turns.

use alloc::borrow::Cow;
use alloc::sync::Arc;
use core::cmp::Ordering;

use crate::planted::TextRule;

/// Most steps in a path.
pub(super) const DEPTH: usize = 64;
/// The largest rank, turn and index, with either sign.
pub(super) const FAR: i32 = 1 << 30;
/// Up to this depth, a run that is named by its content continues the previous one from within.
const NESTED: usize = 16;

/// One level of a path. Sibling runs sort as their steps do.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Step {
    pub(super) rank: i32,
    /// A hash of the device's replica id.
    pub(super) owner: u32,
    /// Orders the runs of a group. 0 in a run that is named by its content.
    pub(super) turn: i32,
    /// An even hash of the session. An odd number marks an *annex*: a run without letters or owner, which makes room beside another.
    pub(super) session: u32,
}

pub(super) type Run = Arc<[Step]>;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Place<R = Run> {
    pub(super) run: R,
    pub(super) index: i32,
}

/// A borrowed [`Place`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct At<'a> {
    pub(super) run: &'a Run,
    pub(super) index: i32,
}

impl Place {
    pub(super) const fn at(&self) -> At<'_> {
        At { run: &self.run, index: self.index }
    }
}

pub(super) fn common(one: &[Step], other: &[Step]) -> usize {
    match core::ptr::eq(one, other) {
        true => one.len(),
        false => one.iter().zip(other).take_while(|(one, other)| one == other).count(),
    }
}

pub(super) fn is_same(one: &Run, other: &Run) -> bool {
    Arc::ptr_eq(one, other) || one == other
}

impl At<'_> {
    pub(super) fn owned(self) -> Place {
        Place { run: self.run.clone(), index: self.index }
    }

    /// The first index of `run` that does not lie before this place. An extreme if the whole run lies on one side.
    #[inline]
    pub(super) fn index_in(self, run: &[Step]) -> i32 {
        let shared = common(run, self.run);
        match (run.get(shared), self.run.get(shared)) {
            (None, None) => self.index,
            (None, Some(child)) => child.rank + 1,
            (Some(step), None) if step.rank < self.index => i32::MAX,
            (Some(step), Some(own)) if step < own => i32::MAX,
            (Some(_), _) => i32::MIN,
        }
    }
}

impl Ord for At<'_> {
    #[inline]
    fn cmp(&self, other: &Self) -> Ordering {
        let shared = common(self.run, other.run);
        match (self.run.get(shared), other.run.get(shared)) {
            (Some(one), Some(other)) => one.cmp(other),
            (None, None) => self.index.cmp(&other.index),
            (None, Some(step)) => self.index.cmp(&step.rank).then(Ordering::Less),
            (Some(step), None) => step.rank.cmp(&other.index).then(Ordering::Greater),
        }
    }
}

impl PartialOrd for At<'_> {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

/// The room between two places. A missing bound is an end of the text.
#[derive(Clone, Copy, Debug)]
pub(super) struct Gap<'a> {
    pub(super) low: Option<At<'a>>,
    pub(super) high: Option<At<'a>>,
}

fn joined(parent: &[Step], last: &[Step]) -> Run {
    parent.iter().chain(last).copied().collect()
}

impl Gap<'_> {
    /// The first of `count` places for a session. `number` is the id of its next letter, which makes each index unique.
    #[inline]
    pub(super) fn typed(self, owner: u32, session: u32, number: i32, count: i32) -> Option<Place> {
        let [low, high] = [self.low, self.high].map(|bound| bound.map_or(&[][..], |at| &at.run[..]));
        // A run that holds both bounds cannot grow between them.
        let shared = common(low, high);
        for (bound, way) in [(self.low, 1), (self.high, -1)] {
            let Some(At { run, .. }) = bound.filter(|_| TextRule::RunsContinue.is_kept()) else { continue };
            for depth in (shared..run.len()).rev().filter(|depth| run[*depth].owner == owner) {
                let (step, other) = (run[depth], if way > 0 { high } else { low });
                // Other devices insert between two runs of a group, where the next session could not continue.
                if depth == shared && other.get(depth).is_some_and(|other| other.joins(step)) {
                    continue;
                }
                let turn = if step.turn + way == 0 { way } else { step.turn + way };
                let place = if step.session == session {
                    let run = if depth + 1 == run.len() { run.clone() } else { run[..=depth].into() };
                    Place { run, index: if way > 0 { number } else { -(number + count) } }
                } else if turn.abs() < FAR && TextRule::SessionsJoinGroups.is_kept() {
                    Place { run: joined(&run[..depth], &[Step { turn, session, ..step }]), index: number }
                } else {
                    continue;
                };
                if self.holds(&place, count) {
                    return Some(place);
                }
            }
        }
        let run = self.group(Step { rank: 0, owner, turn: 1, session })?;
        Some(Place { run, index: number })
    }

    /// The first place of a run that is named by a hash of its content. Every device computes the same one.
    pub(super) fn named(self, owner: u32, session: u32) -> Option<Place> {
        let name = Step { rank: 0, owner, turn: 0, session };
        // No owner keeps such runs together, so nesting does while it is cheap.
        let nested = self.low.filter(|low| low.run.len() < NESTED).and_then(|low| {
            let is_last = self.high.is_none_or(|high| !high.run.starts_with(low.run));
            (is_last && low.run.last()?.turn == 0 && TextRule::NamedRunsNest.is_kept())
                .then(|| joined(low.run, &[Step { rank: low.index, ..name }]))
        });
        Some(Place { run: nested.or_else(|| self.group(name))?, index: 0 })
    }

    #[inline]
    fn holds(self, first: &Place, count: i32) -> bool {
        self.low.is_none_or(|low| low < first.at())
            && self.high.is_none_or(|high| high.index_in(&first.run) >= first.index + count)
    }

    /// Begins a group. `None` if its path would be too long.
    fn group(self, name: Step) -> Option<Run> {
        let [low, high] = [self.low, self.high].map(|bound| bound.map_or(&[][..], |at| &at.run[..]));
        let mut path = Cow::Borrowed(&low[..common(low, high)]);
        let is_own = |step: &Step| step.owner == name.owner;
        while path.len() < DEPTH {
            // Each bound within the run at `path`: its rank there, and its step unless it is a letter of that run.
            let [low, high] = [self.low, self.high].map(|bound| {
                let at = bound.filter(|at| at.run.starts_with(&path))?;
                let step = at.run.get(path.len()).copied();
                Some((step.map_or(at.index, |step| step.rank), step))
            });
            let ranks = match (low, high) {
                (None, None) => [0; 2],
                (Some((low, _)), None) => [low + 1, low],
                // The owner has prepended `low` to its run. Others may insert among the deleted letters between both bounds.
                (Some((low @ ..0, None)), Some(_)) if path.last().is_some_and(is_own) => [low; 2],
                (_, Some((high, _))) => [high - 1, high],
            };
            let key = |(rank, step): (i32, Option<Step>)| (rank, step.map(|step| step.owner));
            let fits = |rank: &i32| {
                let own = (*rank, Some(name.owner));
                rank.abs() <= FAR
                    && low.is_none_or(|low| key(low) < own)
                    && high.is_none_or(|high| own < key(high))
            };
            if let Some(rank) = ranks.into_iter().find(fits) {
                return Some(joined(&path, &[Step { rank, ..name }]));
            }
            path.to_mut().push(annex(low.and_then(|low| low.1), high.and_then(|high| high.1), name.session)?);
        }
        None
    }
}

/// The annex in which a session inserts between two sibling runs, or beside one.
///
/// Within a group, the session stays next to its own run. Devices that still see deleted runs there use other annexes.
fn annex(low: Option<Step>, high: Option<Step>, session: u32) -> Option<Step> {
    Some(match low.zip(high).filter(|(low, high)| low.joins(*high)) {
        Some((_, high)) if high.session == session && session > 0 => Step { session: session - 1, ..high },
        Some((low, high)) if low.session == session || high.turn < FAR => {
            Step { session: low.session | 1, ..low }
        }
        _ => match low {
            Some(low) => Step { turn: FAR, session: u32::MAX, ..low },
            None => Step { turn: -FAR, session: 1, ..high? },
        },
    })
}

impl Step {
    /// Whether both runs are in one group.
    const fn joins(self, other: Self) -> bool {
        self.rank == other.rank && self.owner == other.owner
    }
}
