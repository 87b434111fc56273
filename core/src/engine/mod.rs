//! The engine: the pure state machine of one space on one device.
//!
//! It owns the replica over a [`Store`](crate::store::Store), the open sessions, and gossip that waits for its dependencies.
//! [`crate::boundary`] is the contract with its host, and `examples/sans_io.rs` drives two engines by hand.

mod derived;
mod drive;
mod expiring;
mod frames;
mod gossip;
mod inspect;
mod machine;
mod members;
mod mesh;
mod outcome;
mod parts;
mod presence;
mod replay;
mod side;
mod status;
#[cfg(test)]
mod tests;
mod turns;
mod undo;

pub use crate::boundary::{
    Config, Event, GossipId, Input, Now, Output, Push, Reason, Role, SessionId, Stats, Traffic, Verdict,
};
pub use crate::inspect::Moment;
pub use crate::planted::{Planted, Rule};
pub use crate::replica::quota_bytes;
pub use crate::replica::{OpenError, ReadError, Reader, Snapshot, Transaction, WriteError};
pub use crate::row::Undone;
pub use crate::state::log::{Arrived, arrived};
pub use crate::state::recent::RecentRows;
pub use crate::state::side::SideRecord;
pub use crate::state::{Writers, Written};
pub use expiring::Swept;
pub use frames::{acknowledges, greets};
pub use machine::Engine;
pub use mesh::publishes_change;
pub use parts::presence::Present;
pub use replay::{Divergence, replay};
pub use undo::RevertText;
