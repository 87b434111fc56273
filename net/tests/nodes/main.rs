//! Nodes on the loopback interface: meshes that gossip, streams that die, peers that lie, and many rows.

mod addresses;
mod bad_links;
mod calls;
mod carried;
mod closed;
mod costs;
mod full_mesh;
mod full_size;
mod hostile;
mod hubs;
mod invited;
mod joining;
mod mesh;
mod passing;
mod priority;
mod quic;
mod relays;
mod restarts;
#[cfg(target_os = "linux")]
mod sockets;
mod streams;
mod support;
