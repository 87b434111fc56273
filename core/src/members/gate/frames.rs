//! The frames of the [membership handshake](super).

use alloc::vec;
use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

use super::{Refusal, Step};
use crate::codec::{self, BoundedBytes, BoundedVec};
use crate::id::{DeviceKey, Signature, SpaceId, cut};
use crate::limits::{GOSSIP_BYTES, MEMBER_DEPTH, MEMBER_RECORDS};
use crate::members::{Listed, Name, Record};
use crate::sync::message::{Key, Tag};

/// The first byte of every handshake frame.
const MARK: u8 = 0xff;
pub(super) const VERSION: u8 = 3;

/// A device's proof of identity, with a tag of its records.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Pass {
    pub(super) device: DeviceKey,
    pub(super) proof: Signature,
    pub(super) records: Tag,
}

/// Proof of an invitation: a signature of the sender's pass with the invitation's secret.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Invited {
    pub(super) key: DeviceKey,
    pub(super) proof: Signature,
    pub(super) name: Name,
}

/// The first frame. Its leading fields must never change, because a hello has the same fields at the same offsets.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Open {
    pub(super) key: Key,
    pub(super) space: Tag,
    pub(super) version: u8,
    pub(super) pass: Pass,
    pub(super) invited: Option<Invited>,
}

pub(super) type Chain = BoundedVec<Record, { MEMBER_DEPTH + 1 }>;
pub(super) type Names = BoundedVec<Tag, { 4 * MEMBER_RECORDS }>;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Said {
    Open(Open),
    Pass { pass: Pass, ask: bool },
    Ask,
    Chain(Chain),
    Have(Names),
    Give { records: Listed, want: Names },
    Welcome { pass: Pass, records: Listed },
    Publish(BoundedBytes<GOSSIP_BYTES>),
    No(Refusal),
    Who,
}

impl Said {
    pub(super) fn frame(&self) -> Vec<u8> {
        let mut frame = vec![MARK];
        frame.extend_from_slice(&codec::encode(self));
        frame
    }

    pub(super) fn send(&self) -> Step {
        Step::Send(self.frame())
    }
}

/// Whether a frame belongs to the handshake instead of the sync protocol.
pub fn is_of_gate(frame: &[u8]) -> bool {
    frame.first() == Some(&MARK)
}

/// The short names that identify records on streams.
pub fn names(space: &SpaceId, records: &[Record]) -> Vec<Tag> {
    records.iter().map(|record| cut(&record.id(space).0)).collect()
}

/// The frame that sends new records to a peer after the handshake.
pub fn news(records: Vec<Record>) -> Option<Vec<u8>> {
    if records.is_empty() {
        return None;
    }
    Some(Said::Give { records: BoundedVec::new(records)?, want: Names::default() }.frame())
}

/// The frame that forwards a published message to a peer after the handshake.
pub fn published(frame: Vec<u8>) -> Option<Vec<u8>> {
    Some(Said::Publish(BoundedBytes::new(frame)?).frame())
}

/// The frame that refuses a peer.
pub fn refusal(why: Refusal) -> Vec<u8> {
    Said::No(why).frame()
}
