//! A delta from a peer, and what applying it can result in.

use alloc::boxed::Box;
use alloc::vec::Vec;

use crate::gather::Few;
use crate::id::{Chain, DeviceKey, Dot, Nonce, ReplicaId, Signature};
use crate::row::Delta;
use crate::state::heads::SignedHead;
use crate::state::tags::Tags;

/// A delta that is linked to its author's chain.
#[derive(Clone, Debug)]
pub(crate) struct Received {
    pub(crate) delta: Delta,
    /// Its canonical bytes.
    pub(crate) bytes: Vec<u8>,
    /// The author's chain before and after it.
    pub(crate) previous: Chain,
    pub(crate) chain: Chain,
    /// The author's signature on `chain`. Not every delta has one.
    pub(crate) signature: Option<Signature>,
    /// The signature was verified.
    pub(crate) vouched: bool,
    /// The author's key and nonce. They were checked against its id.
    pub(crate) device: DeviceKey,
    pub(crate) nonce: Nonce,
    /// The puts whose rows the sender named by the dot that they replace, with that dot.
    pub(crate) replaces: Few<(Dot, Dot)>,
}

/// The result of applying received deltas. Only [`Applied::Done`] changes anything.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Applied {
    /// This many new deltas were applied. The rest waits for a signature.
    Done(u64),
    /// They wait for a merge, for the disk, or for room in a quota.
    Later,
    /// A dependency is missing.
    Missing,
    /// They continue another history of a replica than the one known here.
    Fork {
        replica: ReplicaId,
        /// The head of that history and its tags, if the author has signed it.
        proof: Option<Box<(SignedHead, Tags)>>,
    },
    /// A signature is invalid.
    Invalid,
}
