//! The pure core of rejoin: replicas that are edited offline and merged later.
//!
//! This crate reads no clock, draws no random number, opens no socket or file, and starts no thread. Time, randomness and
//! received bytes are arguments, and effects leave through one ordered queue. So the simulator can replay any run from a
//! seed, and the same code runs natively and in a browser.
//!
//! A module uses only those in its own row or above it. A test checks that.
//!
//! | module | contents |
//! |---|---|
//! | [`id`], [`limits`], [`error`], [`planted`], [`resilience`], `gather`, `lanes`, `sort` | ids, hashes, bounds, injected faults; failure detector, backoff, circuit breaker |
//! | [`codec`] | bounded, canonical bytes |
//! | [`identity`] | device keys and signatures |
//! | [`clock`] | version vectors, the frontier, Lamport and hybrid logical clocks |
//! | [`value`] | self-describing values, and serde access to them |
//! | [`row`] | row keys, entries, deltas, and the merge rule |
//! | [`crdt`], [`tree`], [`store`] | data types as views over rows; the root hash; the storage trait and a store in memory |
//! | [`boundary`] | the inputs, outputs, events and settings of an engine |
//! | `state` | the parts of a replica: overlay, heads, log, hash tree, own id, stage, permissions |
//! | `derived`: [`feed`], [`index`] | change feed, indexes, expiry, undo |
//! | `replica` | local writes, remote deltas, commits |
//! | `fork` | detection of forks, and renames |
//! | `membership`, `snapshot` | revocation of a removed member's deltas; the merge of a snapshot |
//! | `inspect`: [`pasts`], [`history`], [`image`], [`recording`], [`remains`] | row history, backups, recordings, checks, recovery |
//! | `sync` | messages and sessions; it knows no data type |
//! | [`engine`], [`members`] | the state machine that a host drives; the members of a closed space |
#![no_std]
#![cfg_attr(docsrs, feature(doc_cfg))]

extern crate alloc;
#[cfg(any(test, feature = "laws", feature = "document", feature = "planted"))]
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
#[cfg(all(target_arch = "x86_64", target_feature = "sse2"))]
mod lanes;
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
mod sort;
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
