//! Standalone values: a view with its own rows, merged by the caller. They need no engine, network or disk.
//!
//! One struct serves every type, so there is one merge, one delta and one encoding. The methods of each type are next to its view.

use serde::{Deserialize, Serialize};

use super::{Draft, View};
use crate::clock::{HybridClock, VersionVector};
use crate::id::{Dot, ReplicaId};
use crate::row::{DataError, Gap, Rows, RowsDelta};

/// The path of the only object in a standalone value.
const PATH: &str = "value";

/// A view and its rows, written by one replica.
///
/// Two values that have received the same changes are equal. [`Standalone::merge`] is commutative, associative and idempotent.
/// [`Standalone::delta_since`] returns only what another replica lacks.
///
/// Every replica that writes needs an id of its own. **A clone writes under the same id**: it is good for reading and for
/// sending, but when a clone and its original both write, they use the same dots for different writes, and merging them
/// loses one side's. To write on both sides, [`fork`](Standalone::fork).
///
/// Timestamps come from a Lamport clock. No wall clock is read, and a write is later than everything merged before it.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(bound(serialize = "", deserialize = "V: View"))]
pub struct Standalone<V> {
    replica: ReplicaId,
    clock: HybridClock,
    rows: Rows,
    #[serde(skip, default = "view")]
    view: V,
}

fn view<V: View>() -> V {
    V::at(PATH).expect("the path is valid")
}

impl<V: View> Standalone<V> {
    /// An empty value, to be written by `replica`.
    pub fn new(replica: ReplicaId) -> Self {
        Self { replica, clock: HybridClock::default(), rows: Rows::new(), view: view() }
    }

    /// The same value, to be written by another replica.
    #[must_use]
    pub fn fork(&self, replica: ReplicaId) -> Self {
        Self { replica, clock: self.clock, rows: self.rows.clone(), view: view() }
    }

    /// The id under which this value writes.
    pub const fn replica(&self) -> ReplicaId {
        self.replica
    }

    /// The view, for reads that this value has no method for.
    pub const fn view(&self) -> &V {
        &self.view
    }

    /// The rows of this value.
    pub const fn rows(&self) -> &Rows {
        &self.rows
    }

    /// The changes received so far.
    pub const fn version_vector(&self) -> &VersionVector {
        self.rows.version_vector()
    }

    /// Writes through the view as one transaction: all of it, or nothing if it fails.
    pub fn write<T>(
        &mut self,
        act: impl FnOnce(&V, &mut Draft<'_, Rows>) -> Result<T, DataError>,
    ) -> Result<T, DataError> {
        let mut clock = self.clock;
        let timestamp = clock.tick(0);
        let next = Dot::new(self.replica, self.version_vector().seq(&self.replica).saturating_add(1));
        let mut draft = Draft::new(&self.rows, next, timestamp);
        let result = act(&self.view, &mut draft)?;
        let writes = draft.into_writes();
        if !writes.rows.is_empty() {
            self.rows.commit(self.replica, timestamp, writes)?;
            self.clock = clock;
        }
        Ok(result)
    }

    /// Merges the changes of another replica into this value.
    pub fn merge(&mut self, other: &Self) {
        self.clock.observe(self.rows.merge(&other.rows), 0);
    }

    /// The changes that a replica at version `since` lacks.
    pub fn delta_since(&self, since: &VersionVector) -> RowsDelta {
        self.rows.delta_since(since)
    }

    /// Merges a delta. Fails without a change if earlier changes are missing.
    pub fn merge_delta(&mut self, delta: &RowsDelta) -> Result<(), Gap> {
        self.rows.merge_delta(delta)?;
        self.clock.observe(delta.timestamp(), 0);
        Ok(())
    }
}

/// Values are equal if they have the same version vector and live entries. Their own replica ids do not matter.
impl<V> PartialEq for Standalone<V> {
    fn eq(&self, other: &Self) -> bool {
        self.rows == other.rows
    }
}

impl<V> Eq for Standalone<V> {}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::codec::{decode, encode};
    use crate::crdt::{LwwMap, OrSet};
    use crate::value::Value;

    const A: ReplicaId = ReplicaId::from_u128(1);
    const B: ReplicaId = ReplicaId::from_u128(2);

    #[test]
    fn a_value_round_trips_through_any_format() {
        let mut map = LwwMap::new(A);
        map.put("k", Value::Bytes(alloc::vec![0, 255])).unwrap();
        map.merge(&map.fork(B));
        map.put(3, "x").unwrap();
        map.remove(3).unwrap();
        let from_postcard: LwwMap = decode(&encode(&map)).unwrap();
        let json = serde_json::to_string(&map).unwrap();
        let from_json: LwwMap = serde_json::from_str(&json).unwrap();
        for mut back in [from_postcard, from_json] {
            assert_eq!(back, map);
            assert_eq!((back.replica(), back.clock), (A, map.clock));
            // Both copies continue like the original.
            back.put("k", 2).unwrap();
            assert_eq!(back.version_vector().seq(&A), 4);
        }
    }

    #[test]
    fn a_delta_after_a_gap_is_refused_and_a_complete_one_merges() {
        let mut a = OrSet::new(A);
        a.insert(1).unwrap();
        let first = a.version_vector().clone();
        a.insert(2).unwrap();
        let second = a.delta_since(&first);
        let mut b = OrSet::new(B);
        assert_eq!(b.merge_delta(&second), Err(Gap));
        assert!(b.is_empty());
        b.merge_delta(&a.delta_since(b.version_vector())).unwrap();
        assert_eq!(b, a);
    }
}
