//! Fuzz targets: functions that take bytes and panic if an invariant is broken.
//!
//! This is an ordinary package, so `cargo test` runs the targets on their seeds and on generated input, with the pinned
//! toolchain. A crashing input becomes a case in `tests.rs`. The workspace `fuzz` wraps each target for libFuzzer, and `cargo
//! xtask fuzz` runs the wrappers.
//!
//! | target | input | invariant |
//! |---|---|---|
//! | [`deltas`] | the canonical form of a delta | one encoding per delta; applied completely or rejected |
//! | [`frames`] | what a peer sends | no panic; the engine stays consistent and keeps working |
//! | [`gates`] | the handshake of a non-member of a closed space | the peer is rejected and changes nothing |
//! | [`sessions`] | a schedule of two engines with faults | both converge, and nothing durable is lost |
//! | [`tickets`] | the text of a ticket | one text per ticket |
//! | [`stores`] | damage to a store | an error or a consistent store; no panic |
//! | [`documents`] | a change or a saved document from another member | no panic; local edits are kept |
//! | [`texts`] | edits and merges of two replicas, and forged rows | edits act as on a string; widgets follow |
//! | [`images`] | a backup, or damage to its blocks | an error or a consistent store; no panic |

mod deltas;
mod documents;
mod draw;
mod frames;
mod gates;
mod host;
mod identity;
mod images;
pub mod seeds;
mod sessions;
mod stores;
#[cfg(test)]
mod tests;
mod texts;
mod tickets;

pub use deltas::deltas;
pub use documents::documents;
pub use frames::frames;
pub use gates::gates;
pub use images::images;
pub use sessions::sessions;
pub use stores::stores;
pub use texts::texts;
pub use tickets::tickets;

/// A function that a fuzzer calls.
pub type Target = fn(&[u8]);

/// All targets by name.
pub const TARGETS: [(&str, Target); 9] = [
    ("deltas", deltas),
    ("frames", frames),
    ("gates", gates),
    ("sessions", sessions),
    ("tickets", tickets),
    ("stores", stores),
    ("images", images),
    ("documents", documents),
    ("texts", texts),
];
