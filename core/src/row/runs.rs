//! Sets of dots as runs of consecutive seqs: kills of a delta, live dots of a snapshot, staged dots.
//!
//! | field | meaning |
//! |---|---|
//! | gap | seqs left out since the previous run; at least 1 except before the first run |
//! | len - 1 | seqs in the run, less one |
//!
//! Both are varints, so a dense set costs about two bytes a run. Never iterate over the seqs of a peer's run, because it may
//! claim 2^63 of them.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::fmt;

use serde::{Deserialize, Deserializer, Serialize, Serializer, de};

use crate::codec::{BoundedVec, number};
use crate::error::CodecError;
use crate::gather::Few;
use crate::id::{Dot, ReplicaId};
use crate::limits::CHUNK_RUNS;
use crate::row::stored::take_array;

/// A set of seqs of one replica, as sorted runs `(first, last)` that neither touch nor overlap.
#[derive(Clone, PartialEq, Eq, Default, Hash)]
pub struct Runs(Few<(u64, u64)>);

impl Runs {
    /// The run `first..=last`.
    pub fn from_range(first: u64, last: u64) -> Self {
        if first <= last { Self([(first, last)].into()) } else { Self::default() }
    }

    /// Adds a seq. Cheap at the end, where ordered input goes.
    pub fn insert(&mut self, seq: u64) {
        self.insert_range(seq, seq);
    }

    /// Adds `first..=last`, joining the runs that it touches.
    pub fn insert_range(&mut self, mut first: u64, mut last: u64) {
        match self.0.last_mut() {
            Some(run) if first <= run.1 || last < first => {}
            Some(run) if first - 1 == run.1 => return run.1 = last,
            _ => return self.0.push((first, last)),
        }
        // The runs from `start` to `end` touch the new one and merge with it.
        let start = self.0.partition_point(|run| run.1 < first.saturating_sub(1));
        let end = self.0.partition_point(|run| run.0 <= last.saturating_add(1));
        if start < end {
            first = first.min(self.0[start].0);
            last = last.max(self.0[end - 1].1);
        }
        self.0.splice(start..end, [(first, last)]);
    }

    /// Whether it holds `seq`.
    pub fn contains(&self, seq: u64) -> bool {
        let at = self.0.partition_point(|run| run.1 < seq);
        self.0.get(at).is_some_and(|run| run.0 <= seq)
    }

    /// The runs as `(first, last)`, ascending.
    pub fn iter(&self) -> impl DoubleEndedIterator<Item = (u64, u64)> + '_ {
        self.0.iter().copied()
    }

    /// The intersection with `first..=last`, as runs.
    pub fn within(&self, first: u64, last: u64) -> impl Iterator<Item = (u64, u64)> + '_ {
        let start = self.0.partition_point(|run| run.1 < first);
        let runs = self.0[start..].iter().take_while(move |run| run.0 <= last);
        runs.map(move |run| (run.0.max(first), run.1.min(last)))
    }

    /// The largest seq.
    pub fn last(&self) -> Option<u64> {
        self.0.last().map(|run| run.1)
    }

    /// The smallest seq.
    pub fn first(&self) -> Option<u64> {
        self.0.first().map(|run| run.0)
    }

    /// How many runs.
    pub fn len(&self) -> usize {
        self.0.len()
    }

    /// Whether it is the empty set.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// The two fields of each run: see the module page.
    fn pairs(&self) -> impl Iterator<Item = (u64, u64)> {
        let mut next = 0;
        self.0.iter().map(move |(first, last)| {
            (first - core::mem::replace(&mut next, last.saturating_add(1)), last - first)
        })
    }

    fn from_pairs(mut runs: Few<(u64, u64)>) -> Result<Self, &'static str> {
        let mut next = 0_u64;
        for run in &mut runs {
            let (gap, extra) = *run;
            if next > 0 && gap == 0 {
                return Err("runs that touch");
            }
            let first = next.checked_add(gap);
            let last = first.and_then(|first| first.checked_add(extra)).filter(|last| *last < u64::MAX);
            *run = first.zip(last).ok_or("a run past the last seq")?;
            next = run.1 + 1;
        }
        Ok(Self(runs))
    }
}

impl FromIterator<u64> for Runs {
    fn from_iter<I: IntoIterator<Item = u64>>(seqs: I) -> Self {
        let mut runs = Self::default();
        seqs.into_iter().for_each(|seq| runs.insert(seq));
        runs
    }
}

impl fmt::Debug for Runs {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(self.0.iter().map(|run| run.0..=run.1)).finish()
    }
}

impl Serialize for Runs {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_seq(self.pairs())
    }
}

impl<'de> Deserialize<'de> for Runs {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let pairs = BoundedVec::<_, CHUNK_RUNS>::deserialize(deserializer)?;
        Self::from_pairs(pairs.iter().copied().collect()).map_err(de::Error::custom)
    }
}

/// A set of dots, by replica. No replica is listed without a dot.
#[derive(Clone, PartialEq, Eq, Default, Hash)]
pub struct DotRuns {
    /// The lowest replica. Most deltas kill dots of only one, and a map would take 456 bytes for it.
    first: Option<(ReplicaId, Runs)>,
    others: BTreeMap<ReplicaId, Runs>,
}

impl DotRuns {
    /// The set of these dots, which may be in any order.
    pub(crate) fn of(mut dots: Vec<Dot>) -> Self {
        // Each insert then appends.
        dots.sort_unstable();
        dots.into_iter().collect()
    }

    /// Adds a dot.
    pub fn insert(&mut self, dot: Dot) {
        self.runs_mut(dot.replica).insert(dot.seq);
    }

    /// Adds all of `runs` of `replica`.
    pub fn insert_runs(&mut self, replica: ReplicaId, runs: &Runs) {
        for (first, last) in runs.iter() {
            self.runs_mut(replica).insert_range(first, last);
        }
    }

    /// Removes the seqs of a replica from a dot on, and appends their runs to `moved`.
    pub(crate) fn move_from(&mut self, first: Dot, moved: &mut Vec<(u64, u64)>) {
        if self.runs(&first.replica).and_then(Runs::last).is_none_or(|last| last < first.seq) {
            return;
        }
        let runs = self.runs_mut(first.replica);
        moved.extend(runs.within(first.seq, u64::MAX));
        runs.0.truncate(runs.0.partition_point(|run| run.0 < first.seq));
        if let Some(run) = runs.0.last_mut() {
            run.1 = run.1.min(first.seq - 1);
        } else if self.others.remove(&first.replica).is_none() {
            self.first = self.others.pop_first();
        }
    }

    /// The caller must leave at least one seq in the result.
    fn runs_mut(&mut self, replica: ReplicaId) -> &mut Runs {
        if let Some((former, runs)) = self.first.take_if(|(first, _)| replica < *first) {
            self.others.insert(former, runs);
        }
        let (first, runs) = self.first.get_or_insert_with(|| (replica, Runs::default()));
        if *first == replica { runs } else { self.others.entry(replica).or_default() }
    }

    /// Appends postcard's form, faster than serde does.
    pub(crate) fn write(&self, bytes: &mut Vec<u8>) {
        number::push(bytes, self.iter().count() as u64);
        for (replica, runs) in self.iter() {
            bytes.extend_from_slice(replica.as_bytes());
            number::push(bytes, runs.len() as u64);
            for (gap, extra) in runs.pairs() {
                number::push(bytes, gap);
                number::push(bytes, extra);
            }
        }
    }

    /// Accepts only the bytes that [`Self::write`] makes.
    pub(crate) fn read(mut bytes: &[u8]) -> Result<Self, CodecError> {
        let (mut set, mut previous, rest) = (Self::default(), None, &mut bytes);
        for _ in 0..number::take(rest)? {
            let (replica, count) = (ReplicaId::from_bytes(take_array(rest)?), number::take_length(rest)?);
            if !(1..=CHUNK_RUNS.min(rest.len())).contains(&count) {
                return Err(CodecError::Malformed);
            }
            if previous.replace(replica) >= Some(replica) {
                return Err(CodecError::NotCanonical);
            }
            let mut pairs = Few::with_capacity(count);
            for _ in 0..count {
                pairs.push((number::take(rest)?, number::take(rest)?));
            }
            *set.runs_mut(replica) = Runs::from_pairs(pairs).map_err(|_| CodecError::Malformed)?;
        }
        if rest.is_empty() { Ok(set) } else { Err(CodecError::NotCanonical) }
    }

    /// Whether it holds the dot.
    pub fn contains(&self, dot: &Dot) -> bool {
        self.runs(&dot.replica).is_some_and(|runs| runs.contains(dot.seq))
    }

    /// The seqs of one replica, if it has any here.
    pub fn runs(&self, replica: &ReplicaId) -> Option<&Runs> {
        match &self.first {
            Some((first, runs)) if first == replica => Some(runs),
            _ => self.others.get(replica),
        }
    }

    /// Replicas and their seqs, in id order.
    pub fn iter(&self) -> impl Iterator<Item = (&ReplicaId, &Runs)> {
        self.first.iter().map(|(replica, runs)| (replica, runs)).chain(&self.others)
    }

    /// How many runs over all replicas.
    pub fn run_count(&self) -> usize {
        self.iter().map(|(_, runs)| runs.len()).sum()
    }

    /// Whether it is the empty set.
    pub fn is_empty(&self) -> bool {
        self.first.is_none()
    }
}

impl fmt::Debug for DotRuns {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_map().entries(self.iter()).finish()
    }
}

impl Serialize for DotRuns {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_map(self.iter())
    }
}

impl FromIterator<Dot> for DotRuns {
    fn from_iter<I: IntoIterator<Item = Dot>>(dots: I) -> Self {
        let mut set = Self::default();
        dots.into_iter().for_each(|dot| set.insert(dot));
        set
    }
}

impl<'de> Deserialize<'de> for DotRuns {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let map = BTreeMap::<ReplicaId, Runs>::deserialize(deserializer)?;
        if map.values().any(Runs::is_empty) {
            return Err(de::Error::custom("a replica without a dot"));
        }
        let mut set = Self::default();
        map.iter().for_each(|(replica, runs)| set.insert_runs(*replica, runs));
        Ok(set)
    }
}

#[cfg(test)]
mod tests {
    use alloc::collections::BTreeSet;

    use rejoin_testkit::properties;

    use super::*;
    use crate::codec::{decode, encode};

    properties! {
        fn runs_are_the_set_and_round_trip(seqs: Vec<u8>) -> bool {
            let runs: Runs = seqs.iter().map(|seq| u64::from(*seq)).collect();
            let set: BTreeSet<u64> = seqs.iter().map(|seq| u64::from(*seq)).collect();
            let apart = runs.0.windows(2).all(|pair| pair[0].1 + 1 < pair[1].0);
            apart && (0..300).all(|seq| runs.contains(seq) == set.contains(&seq))
                && decode::<Runs>(&encode(&runs)) == Ok(runs)
        }

        fn within_is_the_intersection_with_a_range(seqs: Vec<u8>, first: u8, last: u8) -> bool {
            let runs: Runs = seqs.iter().map(|seq| u64::from(*seq)).collect();
            let set: BTreeSet<u64> = seqs.iter().filter(|seq| (first..=last).contains(seq)).map(|seq| u64::from(*seq)).collect();
            runs.within(first.into(), last.into()).flat_map(|(first, last)| first..=last).eq(set)
        }

        fn dots_in_any_order_are_encoded_as_a_sorted_map(dots: Vec<(u8, u8)>) -> bool {
            let dots = dots.iter().map(|(id, seq)| Dot::new(ReplicaId::from_u128((id % 5).into()), (*seq).into()));
            let (set, mut map, mut bytes) = (DotRuns::from_iter(dots.clone()), BTreeMap::<_, Runs>::new(), Vec::new());
            dots.clone().for_each(|dot| map.entry(dot.replica).or_default().insert(dot.seq));
            set.write(&mut bytes);
            assert!({ dots }.all(|dot| set.contains(&dot)));
            bytes == encode(&map) && decode(&bytes).as_ref() == Ok(&set) && DotRuns::read(&bytes) == Ok(set)
        }

        fn moving_splits_the_set(dots: Vec<(u8, u8)>, first: (u8, u8)) -> bool {
            let dot = |(id, seq): (u8, u8)| Dot::new(ReplicaId::from_u128((id % 3).into()), (seq % 8).into());
            let (dots, first) = (BTreeSet::from_iter(dots.into_iter().take(8).map(dot)), dot(first));
            let (gone, kept): (Vec<Dot>, _) = dots.iter().partition(|dot| dot.replica == first.replica && **dot >= first);
            let (mut set, mut moved) = (DotRuns::from_iter(dots), Vec::new());
            set.move_from(first, &mut moved);
            set == DotRuns::of(kept) && moved.into_iter().flat_map(|(first, last)| first..=last).eq(gone.iter().map(|dot| dot.seq))
        }

        fn touching_ranges_are_joined(ranges: Vec<(u8, u8)>) -> bool {
            let mut runs = Runs::default();
            let mut set = BTreeSet::new();
            for (first, len) in ranges {
                let (first, last) = (u64::from(first), u64::from(first) + u64::from(len % 8));
                runs.insert_range(first, last);
                set.extend(first..=last);
            }
            runs == set.into_iter().collect()
        }
    }

    #[test]
    fn hostile_runs_are_refused() {
        // Two runs that touch; a run past the end.
        assert!(decode::<Runs>(&encode(&alloc::vec![(1_u64, 0_u64), (0, 0)])).is_err());
        assert!(decode::<Runs>(&encode(&alloc::vec![(1_u64, u64::MAX)])).is_err());
        assert!(decode::<Runs>(&encode(&alloc::vec![(u64::MAX, 0_u64)])).is_err());
    }

    #[test]
    fn both_decoders_refuse_a_second_encoding_of_a_set() {
        let of = |replica, last| (ReplicaId::from_u128(replica), Runs::from_range(1, last));
        let (empty, repeated, descending) =
            ([of(1, 1), of(2, 0)], [of(1, 1), of(1, 1)], [of(2, 1), of(1, 1)]);
        for bytes in [encode(&empty[..]), encode(&repeated[..]), encode(&descending[..]), [0, 0].into()] {
            assert_eq!(DotRuns::read(&bytes).unwrap_err(), decode::<DotRuns>(&bytes).unwrap_err());
        }
    }
}
