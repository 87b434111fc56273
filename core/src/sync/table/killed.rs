//! The dots that a delta kills, numbered in the order in which its frame lists them: replica by replica, by rising seq.
//!
//! A delta may kill thousands of runs and name each of its rows by a killed dot. So both look-ups are binary searches.

use crate::gather::Few;
use crate::row::Runs;

/// The numbered dots. `N` names a replica: by its id, or by its index in the frame.
pub(crate) struct Killed<N> {
    runs: Few<Numbered<N>>,
}

struct Numbered<N> {
    /// How many dots come before this run.
    before: u64,
    name: N,
    first: u64,
    last: u64,
}

impl<N: Copy + Ord> Killed<N> {
    pub(crate) fn new<'a>(kills: impl Iterator<Item = (N, &'a Runs)>) -> Self {
        let (mut runs, mut before) = (Few::new(), 0_u64);
        for (name, set) in kills {
            for (first, last) in set.iter() {
                runs.push(Numbered { before, name, first, last });
                before = before.saturating_add(last - first).saturating_add(1);
            }
        }
        Self { runs }
    }

    /// The dot with this number.
    pub(crate) fn nth(&self, number: u32) -> Option<(N, u64)> {
        let number = u64::from(number);
        let at = self.runs.partition_point(|run| run.before <= number).checked_sub(1)?;
        let run = &self.runs[at];
        let seq = run.first.checked_add(number - run.before).filter(|seq| *seq <= run.last)?;
        Some((run.name, seq))
    }

    /// The number of a dot, if the delta kills it and the number fits in 32 bits. The names must ascend.
    pub(crate) fn number(&self, name: N, seq: u64) -> Option<u32> {
        let at = self.runs.partition_point(|run| (run.name, run.last) < (name, seq));
        let run = self.runs.get(at).filter(|run| run.name == name && run.first <= seq)?;
        u32::try_from(run.before.saturating_add(seq - run.first)).ok()
    }
}

#[cfg(test)]
mod tests {
    use alloc::vec::Vec;

    use rejoin_testkit::properties;

    use super::*;

    properties! {
        fn each_dot_has_the_number_of_its_place(sets: Vec<Vec<u8>>) -> bool {
            let sets = sets.iter().filter(|seqs| !seqs.is_empty());
            let kills: Vec<(u32, Runs)> = (0..)
                .map(|name: u32| name * 3)
                .zip(sets.map(|seqs| seqs.iter().map(|seq| u64::from(*seq)).collect()))
                .collect();
            let walk = |(name, runs): &(u32, Runs)| {
                let name = *name;
                runs.iter().flat_map(|(first, last)| first..=last).map(move |seq| (name, seq)).collect::<Vec<_>>()
            };
            let dots: Vec<(u32, u64)> = kills.iter().flat_map(walk).collect();
            let killed = Killed::new(kills.iter().map(|(name, runs)| (*name, runs)));
            (0..).zip(&dots).all(|(number, dot)| {
                killed.nth(number) == Some(*dot) && killed.number(dot.0, dot.1) == Some(number)
            }) && killed.nth(u32::try_from(dots.len()).unwrap()).is_none()
                && killed.number(1, 1).is_none()
                && kills.iter().all(|(name, _)| killed.number(*name, 300).is_none())
        }
    }

    #[test]
    fn runs_of_more_than_u32_max_dots_do_not_overflow() {
        let all = Runs::from_range(1, u64::MAX - 1);
        let killed = Killed::new([(0, &all), (1, &all)].into_iter());
        assert_eq!(killed.nth(u32::MAX), Some((0, u64::from(u32::MAX) + 1)));
        assert_eq!((killed.number(0, 7), killed.number(1, 7)), (Some(6), None));
    }
}
