//! Merging a peer's snapshot, for a replica that its log cannot serve. `sync/snapshot` transfers it.
//!
//! A snapshot is what is live at the peer under a version vector. Its entries are [staged](crate::state::stage) as they
//! arrive. At the end, one commit changes entries, removals, vector, frontier and floors together. Joining the whole vector
//! with only a part of the entries would lose data.

mod checks;
mod incoming;
mod merge;
mod plan;
mod side;

pub(crate) use incoming::{BulkHead, Incoming};
