//! The hint before a greeting, by which a hub finds the space in a table.
//!
//! A greeting names its space by a hash with a new key each time, so the receiver has to try each of its spaces. A hint is
//! the same on every stream to one node. It is of no use at another node, and it proves nothing.

use rejoin_core::SpaceId;

use crate::PeerId;

/// The first byte of the frames that are read before a stream belongs to a space.
pub(super) const BEFORE_GREETING: u8 = 0xfd;
const HINT: u8 = 0;

/// Names a space to one node.
pub type Hint = [u8; 8];

/// Computes the hints for one node.
#[derive(Clone, Copy, Debug)]
pub struct Hints([u8; 32]);

impl Hints {
    /// The hints that this node receives.
    pub fn at(node: &PeerId) -> Self {
        Self(blake3::derive_key("rejoin 2026 space hint", &node.to_bytes()))
    }

    /// Returns the hint of a space.
    pub fn of(&self, space: &SpaceId) -> Hint {
        let hash = blake3::keyed_hash(&self.0, &space.0);
        std::array::from_fn(|at| hash.as_bytes()[at])
    }
}

pub(super) fn frame(to: &PeerId, space: &SpaceId) -> Vec<u8> {
    [&[BEFORE_GREETING, HINT][..], &Hints::at(to).of(space)].concat()
}

pub(super) fn in_frame(frame: &[u8]) -> Option<Hint> {
    frame.strip_prefix(&[BEFORE_GREETING, HINT])?.try_into().ok()
}
