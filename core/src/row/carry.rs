//! Moving rows that contain their writer's replica id, when the writer gets a new id.

use crate::id::ReplicaId;
use crate::row::{Entry, Payload, RowKey};

/// What a row holds about the replica in its element.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Named {
    /// The running total of the replica.
    Total,
    /// The part of that total that was reset.
    Note,
}

/// How a data type with per-replica rows moves unpublished local writes to a new replica id. The old row keeps the part that
/// other replicas know, and the new row holds the rest.
pub trait Carry: Sync {
    /// The replica that a row is about, and what the row holds.
    fn named(&self, key: &RowKey) -> Option<(ReplicaId, Named)>;

    /// The key of the corresponding row for another replica.
    fn row_of(&self, key: &RowKey, replica: &ReplicaId, named: Named) -> Option<RowKey>;

    /// `total` minus the largest of the totals that stay in the old row.
    fn less(&self, key: &RowKey, total: &Payload, stays: &[Payload]) -> Option<Payload>;

    /// `note`, capped at `total`.
    fn at_most(&self, key: &RowKey, note: &Payload, total: &Payload) -> Option<Payload>;

    /// The payload that stands for `live` and a concurrent `other`. `None` if the newest of them wins.
    fn united(&self, _key: &RowKey, _live: &[Entry], _other: &Payload) -> Option<Payload> {
        None
    }
}
