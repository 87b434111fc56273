//! Rows in memory: a whole state that needs no engine. The standalone values of [`crate::crdt`] are built on it.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::ops::Bound;

use serde::{Deserialize, Deserializer, Serialize, Serializer, de};
use thiserror::Error;

use crate::clock::{Timestamp, VersionVector};
use crate::codec::BoundedVec;
use crate::gather::gather;
use crate::id::{Dot, ReplicaId};
use crate::planted::Planted;
use crate::row::access::DataError;
use crate::row::merge::{self, Dots, Holder, Snapshot};
use crate::row::part::RowsDelta;
use crate::row::{Delta, DeltaError, Deps, Entry, Object, Payload, Put, ReadRows, RowKey, VisitRows, Writes};

/// Live entries and the vector that covers them.
///
/// [`Rows::merge`] is commutative, associative and idempotent, and [`Rows::delta_since`] carries exactly what the
/// receiver lacks: merging the delta gives the same state as merging the whole.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Rows {
    vv: VersionVector,
    rows: BTreeMap<RowKey, Vec<Entry>>,
    dots: BTreeMap<Dot, RowKey>,
}

/// The delta depends on changes that this replica lacks. Applying it would leave a gap, and gaps act as deletes. Nothing was
/// changed. Ask for a delta since [`Rows::version_vector`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[error("the delta starts beyond what is known here: ask for one since this replica's version vector")]
pub struct Gap;

impl Rows {
    /// An empty state.
    pub const fn new() -> Self {
        Self { vv: VersionVector::new(), rows: BTreeMap::new(), dots: BTreeMap::new() }
    }

    /// The dots that this state has seen.
    pub const fn version_vector(&self) -> &VersionVector {
        &self.vv
    }

    /// Every live entry, by row.
    pub fn iter(&self) -> impl Iterator<Item = (&RowKey, &[Entry])> {
        self.rows.iter().map(|(key, entries)| (key, entries.as_slice()))
    }

    /// Replaces row `key` (or removes it, without a payload) as `author`. Uses one dot.
    pub fn write(
        &mut self,
        author: ReplicaId,
        timestamp: Timestamp,
        key: RowKey,
        payload: Option<Payload>,
    ) -> Dot {
        let rows: BTreeMap<_, _> = gather([(key, payload)]);
        self.commit(author, timestamp, rows).expect("one row fits in a delta").last()
    }

    /// Replaces rows (or removes them, without a payload) as one transaction of `author`: one delta, also when it only
    /// removes.
    pub fn commit(
        &mut self,
        author: ReplicaId,
        timestamp: Timestamp,
        writes: impl Into<Writes>,
    ) -> Result<Delta, DeltaError> {
        let Writes { rows, names } = writes.into();
        let kills = rows.keys().flat_map(|key| self.row(key)).map(|entry| entry.dot).collect();
        let put = rows.into_iter().filter_map(|(key, payload)| Some((key, payload?)));
        let puts: Vec<_> =
            put.zip(0..).map(|((key, payload), offset)| Put { offset, key, payload }).collect();
        // The whole vector is a valid list of dependencies, only longer than the frontier.
        let past = self.vv.iter().map(|(replica, seq)| Dot::new(replica, seq)).collect();
        let deps = BoundedVec::new(past).map_or_else(|| Deps::Digest(self.vv.digest()), Deps::Dots);
        let first = Dot::new(author, self.vv.seq(&author).saturating_add(1));
        let burnt = names.max(puts.len() as u64).max(1);
        let delta = Delta::new(first, burnt, timestamp, deps, puts, kills)?;
        self.apply(&delta).expect("the delta depends only on this state");
        Ok(delta)
    }

    /// Applies a delta of another state. A known delta changes nothing. A delta with missing dependencies is refused.
    pub fn apply(&mut self, delta: &Delta) -> Result<(), Gap> {
        let known = self.vv.seq(&delta.replica);
        if delta.last_seq() <= known {
            return Ok(());
        }
        let deps_met = match &delta.deps {
            Deps::Dots(dots) => dots.iter().all(|dot| self.vv.contains(dot)),
            Deps::Digest(digest) => *digest == self.vv.digest(),
        };
        let kills_known = delta.kills.iter().all(|(replica, runs)| runs.last() <= Some(self.vv.seq(replica)));
        if delta.first_seq - 1 != known || !deps_met || !kills_known {
            return Err(Gap);
        }
        let Ok(()) = merge::apply(self, delta);
        self.vv.observe(delta.replica, delta.last_seq());
        Ok(())
    }

    /// The live entries that `vector` covers, as a state. It is below this state in the join order. It is not an earlier state,
    /// because it lacks the entries that were killed since.
    pub fn restrict(&self, vector: &VersionVector) -> Self {
        let mut part = Self::new();
        for (key, row) in &self.rows {
            for entry in row.iter().filter(|entry| vector.contains(&entry.dot)) {
                let Ok(()) = part.insert(key, entry.clone());
            }
        }
        self.vv.iter().for_each(|(replica, seq)| part.vv.observe(replica, seq.min(vector.seq(&replica))));
        part
    }

    /// Joins another state. Returns the newest timestamp among the entries that were not seen here.
    pub fn merge(&mut self, other: &Self) -> Timestamp {
        let theirs = Snapshot::whole(other.vv.clone(), other);
        let lacking: Vec<_> = other.beyond(&self.vv).collect();
        let newest = lacking.iter().map(|(_, entry)| entry.timestamp()).max();
        let Ok(()) = merge::join(self, &theirs, lacking, Planted::default());
        self.vv.merge(&other.vv);
        newest.unwrap_or_default()
    }

    /// The entries that a vector does not cover.
    fn beyond(&self, since: &VersionVector) -> impl Iterator<Item = (RowKey, Entry)> {
        let all = self.rows.iter().flat_map(|(key, row)| row.iter().map(move |entry| (key, entry)));
        let beyond = all.filter(|(_, entry)| !since.contains(&entry.dot));
        beyond.map(|(key, entry)| (key.clone(), entry.clone()))
    }

    /// The changes that a replica with the vector `since` lacks.
    pub fn delta_since(&self, since: &VersionVector) -> RowsDelta {
        RowsDelta {
            since: since.clone(),
            vv: self.vv.clone(),
            live: self.dots.keys().copied().collect(),
            entries: self.beyond(since).collect(),
        }
    }

    /// Joins a delta of another state. This state must cover the vector that the delta starts from.
    pub fn merge_delta(&mut self, delta: &RowsDelta) -> Result<(), Gap> {
        // Only the part of `since` that the other side had itself can hide entries from us.
        let had = delta.since.iter().all(|(r, seq)| self.vv.seq(&r) >= seq.min(delta.vv.seq(&r)));
        if !had {
            return Err(Gap);
        }
        let theirs = Snapshot::whole(delta.vv.clone(), &delta.live);
        let Ok(()) = merge::join(self, &theirs, delta.entries.iter().cloned(), Planted::default());
        self.vv.merge(&delta.vv);
        Ok(())
    }

    /// The live entries of a row, in dot order.
    pub fn row(&self, key: &RowKey) -> &[Entry] {
        self.rows.get(key).map_or(&[], Vec::as_slice)
    }

    /// Asserts the invariants: rows and dots agree, live dots are seen, and entries match their hashes.
    pub fn check(&self) {
        assert_eq!(
            self.dots.len(),
            self.rows.values().map(Vec::len).sum::<usize>(),
            "one row for each live dot"
        );
        for (key, row) in &self.rows {
            assert!(!row.is_empty() && row.windows(2).all(|pair| pair[0].dot < pair[1].dot));
            for entry in row {
                assert!(self.vv.contains(&entry.dot) && self.dots.get(&entry.dot) == Some(key));
                assert!(entry.is_intact(key), "an entry of {key:?} is damaged");
            }
        }
    }
}

impl Dots for &Rows {
    fn has(&self, dot: &Dot) -> bool {
        self.dots.contains_key(dot)
    }
}

impl Holder for Rows {
    type Error = !;

    fn seen(&self, dot: &Dot) -> bool {
        self.vv.contains(dot)
    }

    fn live_within(&self, replica: &ReplicaId, first: u64, last: u64, most: usize) -> Result<Vec<u64>, !> {
        if first > last {
            return Ok(Vec::new());
        }
        let range = self.dots.range(Dot::new(*replica, first)..=Dot::new(*replica, last));
        Ok(range.map(|(dot, _)| dot.seq).take(most).collect())
    }

    fn insert(&mut self, key: &RowKey, entry: Entry) -> Result<(), !> {
        let row = self.rows.entry(key.clone()).or_default();
        if let Err(at) = row.binary_search_by_key(&entry.dot, |held| held.dot) {
            self.dots.insert(entry.dot, key.clone());
            row.insert(at, entry);
        }
        Ok(())
    }

    fn remove(&mut self, dot: &Dot) -> Result<(), !> {
        if let Some(key) = self.dots.remove(dot)
            && let Some(row) = self.rows.get_mut(&key)
        {
            row.retain(|entry| entry.dot != *dot);
            if row.is_empty() {
                self.rows.remove(&key);
            }
        }
        Ok(())
    }
}

impl ReadRows for Rows {
    type Error = DataError;

    fn entries(&self, key: &RowKey) -> Result<Vec<Entry>, DataError> {
        Ok(self.row(key).to_vec())
    }

    fn scan(&self, object: &Object, from: &[u8], visit: VisitRows<'_>) -> Result<(), DataError> {
        let first = object.row(from)?;
        let range = (Bound::Included(first.as_bytes()), Bound::Excluded(&object.end()[..]));
        let _ = self.rows.range::<[u8], _>(range).try_for_each(|(key, row)| visit(key, row));
        Ok(())
    }

    fn scan_back(&self, object: &Object, end: Option<&[u8]>, visit: VisitRows<'_>) -> Result<(), DataError> {
        let end = object.bytes_below(end)?;
        let range = (Bound::Included(object.prefix()), Bound::Excluded(&end[..]));
        let _ = self.rows.range::<[u8], _>(range).rev().try_for_each(|(key, row)| visit(key, row));
        Ok(())
    }
}

impl Serialize for Rows {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        self.delta_since(&VersionVector::new()).serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for Rows {
    /// A state is stored as a delta since the empty vector. An inconsistent one is refused.
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let delta = RowsDelta::deserialize(deserializer)?;
        let mut rows = Self::new();
        rows.merge_delta(&delta).map_err(de::Error::custom)?;
        // Only a delta since the empty vector carries all live entries.
        if delta.since.is_empty() {
            Ok(rows)
        } else {
            Err(de::Error::custom("a part of a state is no state"))
        }
    }
}
