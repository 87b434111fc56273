//! The parts of a replica's state. Each owns its data and its invariants, and none knows the [`Space`](crate::replica) that
//! holds them.
//!
//! State exists twice. *Memory* is what local reads and writes see: each transaction at once, and each remote delta when it
//! is applied. *Durable* state is what sessions see: exactly the persisted commits. The [`overlay`] holds the difference.

pub(crate) mod durable;
pub(crate) mod entropy;
pub(crate) mod forks;
pub(crate) mod heads;
pub(crate) mod indexes;
pub(crate) mod live_tree;
pub(crate) mod log;
pub(crate) mod meta;
pub(crate) mod overlay;
pub(crate) mod own_id;
pub(crate) mod published;
pub(crate) mod received;
pub(crate) mod recent;
pub(crate) mod replaced;
mod scan;
pub(crate) mod side;
pub(crate) mod stage;
pub(crate) mod tags;
pub(crate) mod writers;

pub(crate) use heads::{Head, Heads, SignedHead};
pub(crate) use overlay::Overlay;
pub(crate) use received::{Applied, Received};
pub(crate) use replaced::Replaced;
pub(crate) use tags::Tags;
pub(crate) use writers::{Ends, end_of};
pub use writers::{Writers, Written};
