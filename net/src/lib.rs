//! The IO of rejoin: the store on disk, the network, and the loop that drives an engine.
//!
//! The engine does no IO. It emits what to persist and what to send, and this crate carries that out.
//!
//! | module | contents |
//! |---|---|
//! | [`backup`] | backup files: written atomically, and verified before they are restored |
//! | [`store`] | a space in one redb file; the lock of a data directory |
//! | [`keys`] | the device's secret and the keys derived from it |
//! | [`replica`] | one space on this device: its engine, store, streams and driver loop |
//! | [`network`] | peers, streams and gossip of each space, independent of the transport |
//! | [`features`] | what older versions lack, and which device needs an update |
//! | [`machine`] | the limits of this machine |
//! | [`host`] | tasks and time, natively and in a page |
//! | [`swarm`] | libp2p: connections, discovery, gossip and redialling |
//!
//! A [`replica::Replica`] works without a network. A [`network::Network`] carries any number of replicas.

#[cfg(not(target_family = "wasm"))]
pub mod backup;
mod clock;
pub mod features;
pub mod host;
pub mod keys;
pub mod machine;
pub mod network;
pub mod replica;
#[cfg(not(target_family = "wasm"))]
pub mod store;
#[cfg(feature = "libp2p")]
pub mod swarm;
mod wire;

pub use libp2p_identity::PeerId;
pub use multiaddr::Multiaddr;
