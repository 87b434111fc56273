//! The pure core of rejoin: replicas that edit apart and come together again.
//!
//! Nothing here reads a clock, draws a random number, opens a socket or a file, or starts a thread. Time, randomness
//! and received bytes come in as arguments; effects leave through one ordered queue. That is what lets the simulator
//! replay any run from one seed, and what lets the same code run natively and in a browser.
//!
//! Modules, lower ones first; arrows point upwards in this list only (a test reads the `use` lines):
//!
//! | module | what it holds |
//! |---|---|
//! | [`id`], [`limits`], [`error`], [`planted`], `gather`, [`codec`] | names, bounds with their reasons, small maps, bounded canonical bytes |
//! | [`resilience`] | failure detector, backoff, circuit breaker, bulkhead: for hosts and apps |
//! | [`identity`] | device keys and signatures |
//! | [`clock`] | version vectors, the frontier, Lamport and hybrid logical clocks |
//! | [`value`] | self-describing values and serde access to them |
//! | [`row`] | row keys, entries, deltas, and the one merge rule |
//! | [`crdt`] | counters, sets, maps, registers: views over rows |
//! | [`tree`] | the canonical hash of a state |
//! | [`store`] | the small storage trait and a store in memory |
//! | [`boundary`] | every input, output, event and setting of an engine |
//! | `state` | one space over a store: memory above durable |
//! | [`feed`], [`pasts`], [`index`], [`image`], [`recording`], [`remains`] | parts of `state`: what became of each row; why it holds what it does; rows by what they hold; a space as one compact file, for backups; what happened of late, without what it was about; what is left of a damaged store |
//! | `sync` | messages and sessions: moves dots and bytes, knows no CRDT |
//! | [`engine`] | the pure state machine that a host drives |
//! | [`members`] | who may do what in a closed space, and how two devices find that out before they sync |
#![no_std]
#![cfg_attr(docsrs, feature(doc_cfg))]

extern crate alloc;
#[cfg(any(test, feature = "laws", feature = "document"))]
extern crate std;

pub mod boundary;
pub mod clock;
pub mod codec;
pub mod crdt;
mod derived;
pub mod engine;
pub mod error;
mod fork;
mod gather;
pub mod id;
pub mod identity;
mod inspect;
#[cfg(any(test, feature = "laws"))]
pub mod laws;
pub mod limits;
pub mod members;
mod membership;
pub mod planted;
mod replica;
pub mod resilience;
pub mod row;
mod snapshot;
mod state;
pub mod store;
mod sync;
pub mod tree;
pub mod value;

pub use clock::{Causality, HybridClock, Lamport, Timestamp, Token, VersionVector};
pub use derived::{feed, index};
pub use id::{DeviceKey, Dot, ReplicaId, Signature, SpaceId};
pub use inspect::{history, image, pasts, recording, remains};
pub use value::Value;
