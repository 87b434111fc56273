//! Logical time: causality, and a total order for concurrent writes.
//!
//! Version vectors alone decide causality: a write kills the entries that it saw. The hybrid clock only breaks ties among concurrent
//! entries. So a wrong wall clock can never block, hide or reorder causally related writes.

mod frontier;
mod hybrid;
mod lamport;
mod token;
mod version_vector;
mod wall;

pub use frontier::Frontier;
pub use hybrid::{HybridClock, Timestamp};
pub use lamport::Lamport;
pub use token::Token;
pub(crate) use version_vector::digest_of;
pub use version_vector::{Causality, VersionVector};
pub(crate) use wall::WallClock;
