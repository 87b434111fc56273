//! Signed membership records.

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
    /// Stores the data, and forwards the writes of others.
    Read,
    /// Also writes.
    Write,
    /// Also admits devices, and removes those below it.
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

/// The text is not the name of a role.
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

/// The last valid seq of each replica id.
pub(super) type Ended = BoundedVec<(ReplicaId, u64), MEMBER_ENDS>;

/// The display name of a device.
pub(super) type Name = BoundedBytes<MEMBER_NAME_BYTES>;

/// The content of a record. `by` is the grant that authorises its signer.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Body {
    /// The creation of the space. Its owner has all rights permanently.
    Genesis(Genesis),
    /// Gives a device a role. The holder of `by`, or an admin above it, signs the grant. `number` makes the record distinct when a removed
    /// device is admitted again.
    Grant { by: RecordId, device: DeviceKey, role: Role, name: Name, number: u32 },
    /// Invites the holder of the secret of `key`, once. An admin above or below the inviter redeems it, and checks `until_ms` by its own
    /// clock.
    Invite { by: RecordId, key: DeviceKey, role: Role, until_ms: u64 },
    /// Ends a grant or an invitation, and all records that depend on it. Writes under it stay valid up to `ends`.
    Removal { by: RecordId, of: RecordId, ends: Ended },
    /// Sets the quota of a grant; `None` for no limit. Among the quotas from one admin, the highest `number` applies.
    Quota { by: RecordId, of: RecordId, bytes: Option<u64>, number: u32 },
}

impl Body {
    /// The grant that authorises the signer; `None` for the genesis.
    pub(super) const fn by(&self) -> Option<&RecordId> {
        match self {
            Self::Genesis(_) => None,
            Self::Grant { by, .. }
            | Self::Invite { by, .. }
            | Self::Removal { by, .. }
            | Self::Quota { by, .. } => Some(by),
        }
    }

    /// Like [`Self::by`], for grants only.
    pub(super) const fn granted_by(&self) -> Option<&RecordId> {
        match self {
            Self::Grant { by, .. } => Some(by),
            _ => None,
        }
    }

    /// The slot of a removal or quota: its author, its target, and whether it is a removal. Each slot keeps one record.
    pub(super) const fn place(&self) -> Option<(&RecordId, &RecordId, bool)> {
        match self {
            Self::Removal { by, of, .. } => Some((by, of, true)),
            Self::Quota { by, of, .. } => Some((by, of, false)),
            _ => None,
        }
    }

    /// Whether this record replaces `other` in the same slot. The latest quota wins, and the removal with the smaller id: see
    /// [`super::revise`].
    pub(super) fn replaces(&self, other: &Self, is_smaller: bool) -> bool {
        match (self, other) {
            (Self::Quota { number, bytes, .. }, Self::Quota { number: last, bytes: before, .. }) => {
                // The stricter of two concurrent quotas wins. `None` means no limit.
                let rank = |number: &u32, bytes: &Option<u64>| (*number, Reverse(bytes.unwrap_or(u64::MAX)));
                (rank(number, bytes), is_smaller) > (rank(last, before), false)
            }
            _ => is_smaller,
        }
    }
}

/// A signed record. Its id is the hash of its body only, because one body can have many valid signatures.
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

    /// The encoded size in bytes.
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
