//! One signed record of who may do what.

use core::cmp::Reverse;
use core::fmt;
use core::str::FromStr;

use serde::{Deserialize, Serialize};

use crate::codec::{self, BoundedBytes, BoundedVec};
use crate::id::{DeviceKey, RecordId, ReplicaId, Signature, SpaceId, domain, hash};
use crate::identity::{Genesis, Identity};
use crate::limits::{MEMBER_ENDS, MEMBER_NAME_BYTES};

/// What a device may do in a closed space; each role includes those before it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Role {
    /// Has the data, and passes on what others wrote.
    Read,
    /// Writes too.
    Write,
    /// Lets others in, and removes those whom it let in, and those whom they did.
    Admin,
}

impl fmt::Display for Role {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Read => "read",
            Self::Write => "write",
            Self::Admin => "admin",
        })
    }
}

/// A word that is no role.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("a role is `read`, `write` or `admin`")]
pub struct NoRole;

impl FromStr for Role {
    type Err = NoRole;

    fn from_str(word: &str) -> Result<Self, NoRole> {
        match word {
            "read" => Ok(Self::Read),
            "write" => Ok(Self::Write),
            "admin" => Ok(Self::Admin),
            _ => Err(NoRole),
        }
    }
}

/// By id of a writer, the last dot that counts.
pub(super) type Ended = BoundedVec<(ReplicaId, u64), MEMBER_ENDS>;

/// What a person calls a device.
pub(super) type Name = BoundedBytes<MEMBER_NAME_BYTES>;

/// What a record says. `by` is the record that lets its signer say it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Body {
    /// How the space began: its owner may do everything, for ever.
    Genesis(Genesis),
    /// A device may do something. It is signed by the holder of `by`, or by whoever is above that one. Who comes back after a removal needs another record, so they are numbered.
    Grant { by: RecordId, device: DeviceKey, role: Role, name: Name, number: u32 },
    /// Whoever holds the secret of a key is to be let in, once, by an admin above or below, until some time by that one's clock.
    Invite { by: RecordId, key: DeviceKey, role: Role, until_ms: u64 },
    /// A grant or an invitation, and all that rests on it, counts no more; of what was written under it that counts which lies up
    /// to these dots.
    Removal { by: RecordId, of: RecordId, ends: Ended },
    /// So many bytes are for whoever a grant lets in; without a number as many as it likes. Of several words of one admin the last
    /// counts, so they are numbered.
    Quota { by: RecordId, of: RecordId, bytes: Option<u64>, number: u32 },
}

impl Body {
    /// The record that lets its signer say it; none for the first of all.
    pub(super) const fn by(&self) -> Option<&RecordId> {
        match self {
            Self::Genesis(_) => None,
            Self::Grant { by, .. }
            | Self::Invite { by, .. }
            | Self::Removal { by, .. }
            | Self::Quota { by, .. } => Some(by),
        }
    }

    /// The same for one that lets a device in.
    pub(super) const fn granted_by(&self) -> Option<&RecordId> {
        match self {
            Self::Grant { by, .. } => Some(by),
            _ => None,
        }
    }

    /// What is said in this place of another record, if only one such thing is kept: by whom, of what, and whether it is a removal.
    pub(super) const fn place(&self) -> Option<(&RecordId, &RecordId, bool)> {
        match self {
            Self::Removal { by, of, .. } => Some((by, of, true)),
            Self::Quota { by, of, .. } => Some((by, of, false)),
            _ => None,
        }
    }

    /// Whether it is kept instead of another one in the same place. Of quotas the last; of removals the one with the smaller id:
    /// see [`super::revise`].
    pub(super) fn replaces(&self, other: &Self, is_smaller: bool) -> bool {
        match (self, other) {
            (Self::Quota { number, bytes, .. }, Self::Quota { number: last, bytes: before, .. }) => {
                // Without a number as many as it likes: the stricter is kept of two that were said apart.
                let rank = |number: &u32, bytes: &Option<u64>| (*number, Reverse(bytes.unwrap_or(u64::MAX)));
                (rank(number, bytes), is_smaller) > (rank(last, before), false)
            }
            _ => is_smaller,
        }
    }
}

/// A signed record. Its name is the hash of what it says: there may be many valid signatures of one thing.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Record {
    pub(super) body: Body,
    signature: Signature,
}

impl Record {
    pub(super) fn sign(space: &SpaceId, body: Body, identity: &dyn Identity) -> Self {
        let signature = identity.sign(&name(space, &body).0);
        Self { body, signature }
    }

    pub(super) fn id(&self, space: &SpaceId) -> RecordId {
        name(space, &self.body)
    }

    /// Bytes that it takes where it is kept and sent.
    pub(super) fn size(&self) -> usize {
        codec::encode(self).len()
    }

    pub(super) fn is_signed_by(&self, key: &DeviceKey, id: &RecordId, identity: &dyn Identity) -> bool {
        identity.verify(key, &id.0, &self.signature)
    }
}

pub(super) fn name(space: &SpaceId, body: &Body) -> RecordId {
    RecordId(hash(domain::RECORD, &[&space.0, &codec::encode(body)]))
}
