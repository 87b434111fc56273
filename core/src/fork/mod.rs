//! Forks: two histories under one replica id, after a store was copied or rolled back.
//!
//! [`detect`] compares signed heads. If the own id has forked, [`rename`] gives the deltas that no peer holds a new id, before
//! any of them is sent. For deltas that were published, only the merge rule remains. docs/decisions/forks.md has the reasons.

pub(crate) mod carried;
mod detect;
mod publish;
mod rename;
