//! Who may write in a closed space, up to where, and how much.
//!
//! A removed member may go on writing, and devices that do not know of the removal accept those deltas. So a removal names
//! the writer's *ends*: the last valid dot of each of its ids. Deltas beyond an end are *revoked*. They are chained, logged
//! and forwarded like others, so later deltas never wait for them. But their puts and kills have no effect. All devices that
//! know the same removals and deltas show the same rows, in whatever order these arrived.
//!
//! The nonce of an id names the record that lets its device write. A device that is admitted again gets a new id.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use crate::codec;
use crate::id::{DeviceKey, GrantTag, Nonce, RecordId, ReplicaId};
use crate::limits::KILLED_BYTES;
use crate::row::{Entry, Kind, RowKey, killed_bytes};
use crate::store::StoreError;
use crate::store::format::{KeyedEntry, damaged};

/// The last valid dot of each id of a removed writer. An id that is not listed has none.
pub(crate) type Ends = BTreeMap<ReplicaId, u64>;

/// The last valid dot of an id. Without ends, all dots are valid.
pub(crate) fn end_of(ends: Option<&Ends>, replica: &ReplicaId) -> u64 {
    ends.map_or(u64::MAX, |ends| ends.get(replica).copied().unwrap_or(0))
}

/// The writers of a closed space, as they follow from the records of its [members](crate::members).
#[derive(Clone, Debug, Default)]
pub struct Writers {
    /// The record that lets this device write now.
    pub(crate) own: Option<RecordId>,
    /// The ends of each writer that was removed. The key includes the device, because an attacker can find equal tags.
    pub(crate) grants: BTreeMap<(GrantTag, DeviceKey), Option<Ends>>,
    /// A hash of all removals, or zeros if there are none. Devices with equal hashes agree on what is revoked.
    pub(crate) removals: [u8; 32],
    /// The other members that have a quota.
    pub(crate) quotas: Vec<Quota>,
}

/// The last known dot of each id, with the record and the device that write under it.
#[derive(Clone, Debug, Default)]
pub struct Written(pub(crate) Vec<((GrantTag, DeviceKey), ReplicaId, u64)>);

/// One member's quota, and what is known of its use.
#[derive(Clone, Debug)]
pub(crate) struct Quota {
    pub(crate) device: DeviceKey,
    pub(crate) limit: u64,
    pub(crate) usage: Option<Usage>,
    /// The last check refused the member's changes.
    pub(crate) is_exceeded: bool,
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct Usage {
    pub(crate) bytes: u64,
    pub(crate) at_ms: u64,
    /// Bytes and snapshots received until then. `bytes` plus the bytes received since is an upper bound.
    pub(crate) received: u64,
    pub(crate) snapshots: u64,
}

impl Quota {
    pub(crate) const fn new(device: DeviceKey, limit: u64) -> Self {
        Self { device, limit, usage: None, is_exceeded: false }
    }
}

/// The write permissions of a space, and which removals its rows reflect.
#[derive(Default)]
pub(crate) struct Permissions {
    /// `None` in an open space, where every device may write.
    pub(crate) writers: Option<Writers>,
    /// The [removals](Writers::removals) that were applied to the rows.
    pub(crate) applied: [u8; 32],
    /// The commit that makes that durable, until it is.
    pub(crate) commit: Option<u64>,
}

impl Permissions {
    pub(crate) fn may_write(&self) -> bool {
        self.writers.as_ref().is_none_or(|writers| writers.own.is_some())
    }

    /// Whether a record has ever let a device write under a nonce.
    pub(crate) fn is_granted(&self, device: &DeviceKey, nonce: &Nonce) -> bool {
        self.writers.as_ref().is_none_or(|writers| writers.grants.contains_key(&(nonce.grant(), *device)))
    }

    /// The last valid dot of an id. If its grant is unknown, all are valid: the grant was known when its deltas were accepted.
    pub(crate) fn end_of(&self, replica: &ReplicaId, device: &DeviceKey, nonce: &Nonce) -> u64 {
        let ends = self.writers.as_ref().and_then(|writers| writers.grants.get(&(nonce.grant(), *device)));
        end_of(ends.and_then(Option::as_ref), replica)
    }

    pub(crate) fn removals(&self) -> [u8; 32] {
        self.writers.as_ref().map_or([0; 32], |writers| writers.removals)
    }

    /// Whether the durable rows reflect all removals.
    pub(crate) fn is_settled(&self) -> bool {
        self.commit.is_none() && self.removals() == self.applied
    }

    pub(crate) fn quota(&self, device: Option<DeviceKey>) -> Option<&Quota> {
        self.writers.as_ref()?.quotas.iter().find(|quota| Some(quota.device) == device)
    }

    /// An empty list for the entries that a delta kills. Open spaces keep none.
    pub(crate) fn killed(&self) -> Option<Killed> {
        self.writers.as_ref().map(|_| Killed::default())
    }
}

/// Whether a row keeps revoked entries. Later changes of a document depend on the earlier ones.
pub(crate) fn survives_revocation(key: &RowKey) -> bool {
    key.kind() == Kind::DOCUMENT
}

/// The entries that a delta has killed. The log keeps them, so that a revocation can restore them.
#[derive(Debug, Default)]
pub(crate) struct Killed {
    entries: Vec<KeyedEntry>,
    bytes: usize,
}

fn size(key: &RowKey, entry: &Entry) -> usize {
    killed_bytes(key, &entry.payload)
}

impl Killed {
    /// The size of all that was pushed, kept or not.
    pub(crate) const fn bytes(&self) -> usize {
        self.bytes
    }

    /// Adds an entry. If the delta kills too much, none of its entries are kept.
    pub(crate) fn push(&mut self, key: &RowKey, entry: &Entry) {
        self.bytes += size(key, entry);
        if self.bytes > KILLED_BYTES {
            self.entries.clear();
        } else {
            self.entries.push(KeyedEntry { key: key.clone(), entry: entry.clone() });
        }
    }

    /// Adds an entry that another delta has killed too, if it is new and fits.
    pub(crate) fn push_if_room(&mut self, key: &RowKey, entry: &Entry) {
        if self.bytes + size(key, entry) <= KILLED_BYTES
            && self.entries.iter().all(|kept| kept.entry.dot != entry.dot)
        {
            self.push(key, entry);
        }
    }

    pub(crate) fn into_entries(self) -> impl Iterator<Item = (RowKey, Entry)> {
        self.entries.into_iter().map(|KeyedEntry { key, entry }| (key, entry))
    }

    pub(crate) fn encode(self) -> Vec<u8> {
        if self.entries.is_empty() { Vec::new() } else { codec::encode(&self.entries) }
    }

    pub(crate) fn decode(bytes: &[u8]) -> Result<Self, StoreError> {
        let mut killed = Self::default();
        if !bytes.is_empty() {
            let entries: Vec<KeyedEntry> = codec::decode(bytes).map_err(damaged)?;
            entries.iter().for_each(|kept| killed.push(&kept.key, &kept.entry));
        }
        Ok(killed)
    }
}
