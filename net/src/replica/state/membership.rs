//! The membership state of a closed space on this device.

use std::sync::Arc;

use litemap::LiteMap;
use rejoin_core::DeviceKey;
use rejoin_core::identity::{Ed25519, Identity as _};
use rejoin_core::limits::MEMBER_RECORDS;
use rejoin_core::members::gate::{Here, Refusal};
use rejoin_core::members::{Members, Record, Role};
use rejoin_core::store::StoreError;

use crate::PeerId;

/// Why a removed member does not sync.
pub(crate) const REMOVED: &str = "it was removed from the space";

/// Stores the membership records durably.
pub type Keep = Arc<dyn Fn(&Members) -> Result<(), StoreError> + Send + Sync>;

/// Stores whether a member has reported that this device was removed.
pub type KeepRemoval = Arc<dyn Fn(bool) -> Result<(), StoreError> + Send + Sync>;

/// What a device needs for a closed space, besides its data.
#[derive(Clone)]
pub struct Membership {
    /// The members and their roles, as far as this device knows.
    pub members: Members,
    /// The key of this device.
    pub identity: Ed25519,
    /// The secret of an invitation, until it is redeemed.
    pub invitation: Option<[u8; 32]>,
    /// The display name that this device gives at admission.
    pub name: String,
    /// Stores the records.
    pub keep: Keep,
}

/// The [`Membership`] of a running replica, with its volatile state.
pub(crate) struct Closed {
    pub(crate) membership: Membership,
    /// Local records that are not published yet.
    pub(crate) fresh: Vec<Record>,
    /// The last refusal, until a member admits this device.
    pub(crate) refused: Option<Refusal>,
    /// There is a new invitation that no peer has seen.
    pub(crate) invited: bool,
    /// A member has accepted this device since that invitation.
    pub(crate) passed: bool,
    /// The device that each peer has proved to be since this space was opened.
    pub(crate) known: LiteMap<PeerId, DeviceKey>,
    /// Like `known`, including removed members, for the status.
    pub(crate) devices: LiteMap<PeerId, DeviceKey>,
    pub(crate) keep_removal: Option<KeepRemoval>,
}

/// Maximum number of known peers. A member can use any number of peer ids. Beyond this, all peers must prove themselves
/// again.
const KNOWN: usize = 2 * MEMBER_RECORDS;

impl Closed {
    pub(crate) const fn new(membership: Membership) -> Self {
        let known = LiteMap::new();
        Self {
            membership,
            fresh: Vec::new(),
            refused: None,
            invited: false,
            passed: false,
            known,
            devices: LiteMap::new(),
            keep_removal: None,
        }
    }

    pub(crate) fn is_removed(&self) -> bool {
        self.refused == Some(Refusal::Removed)
    }

    /// Whether this device is no member. A removed device learns of its removal from a refusal, not from its own records.
    fn is_out(&self) -> bool {
        self.role().is_none() || self.is_removed()
    }

    pub(crate) fn note_device(&mut self, peer: PeerId, device: DeviceKey) {
        if self.devices.len() >= KNOWN {
            self.devices.clear();
        }
        self.devices.insert(peer, device);
    }

    pub(crate) fn here(&mut self, now_ms: u64) -> Here<'_> {
        let is_out = self.is_out();
        let Membership { members, identity, invitation, name, .. } = &mut self.membership;
        Here { members, identity, invitation: invitation.filter(|_| is_out), name, now_ms }
    }

    /// Records a successful handshake: both this device and the peer are members.
    pub(crate) fn on_passed(&mut self, peer: PeerId, device: Option<DeviceKey>) {
        self.passed = true;
        if self.known.len() >= KNOWN {
            self.known.clear();
        }
        if let Some(device) = device {
            self.known.insert(peer, device);
            self.note_device(peer, device);
        }
    }

    /// The secret of an invitation that may let this device in.
    pub(crate) fn invitation(&self) -> Option<[u8; 32]> {
        let Membership { members, invitation, .. } = &self.membership;
        invitation.filter(|secret| !members.is_spent(&Ed25519::from_seed(*secret).device()))
    }

    /// Returns this device's role. If it has an invitation, a member must have seen that first.
    pub(crate) fn let_in(&self) -> Option<Role> {
        self.role().filter(|_| self.passed || self.invitation().is_none())
    }

    /// Whether this device has an invitation and needs it.
    pub(crate) fn is_invited(&self) -> bool {
        self.is_out() && self.invitation().is_some()
    }

    pub(crate) fn role(&self) -> Option<Role> {
        self.membership.members.role(&self.membership.identity.device())
    }
}
