//! Membership and roles in a closed space.
//!
//! Problem: several people admit and remove devices while offline, and all devices must end up with the same members. If members may remove
//! each other, two can do so concurrently, and some rule must pick a winner. Matrix resolves states; Keyhive and p2panda use seniority or
//! filter graphs.
//!
//! Idea: a tree. The id of a space is the hash of its genesis, which names the owner. An admin admits a device with a signed record, a
//! *grant*. The grant refers to the admin's own grant, and so on up to the owner. **Only an admin above a device may remove it.** So the
//! validity of a removal never depends on what it removes. Membership follows from the set of records, in any order, and further records
//! never undo a removal. For a flat team, give several people the same rights as the owner's other devices. If the owner loses all its
//! devices, its rights cannot be recovered.
//!
//! A device stops syncing with a removed member as soon as it receives the removal. The member's earlier writes stay, up to the ends that
//! the removal lists. A device cannot know of a removal before it meets a peer that has it. A device that is admitted again needs a new
//! grant. A removed admin is *silenced*: its records about other members no longer apply.
//!
//! [`Members`] holds the records and derives the membership. [`gate`] is the handshake that checks membership on a stream.

mod change;
pub mod gate;
mod quota;
mod record;
mod revise;
#[cfg(test)]
mod tests;

use alloc::collections::BTreeMap;
use alloc::string::String;
use alloc::vec::Vec;
use core::cmp::Ordering;

use thiserror::Error;

use crate::codec::{self, BoundedVec};
use crate::error::CodecError;
use crate::gather::gather;
use crate::id::{DeviceKey, GrantTag, RecordId, SpaceId, domain, hash_written};
use crate::identity::{Genesis, Identity};
use crate::limits::{MEMBER_BYTES, MEMBER_DEPTH, MEMBER_NAME_BYTES, MEMBER_RECORDS};
use crate::sort;
use crate::state::{Ends, Writers};

pub use change::Invitation;
use quota::Quota;
use record::{Body, Name};
pub use record::{NoRole, Record, Role};

/// A member of a closed space.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Member {
    /// The key of the device.
    pub device: DeviceKey,
    /// Its role.
    pub role: Role,
    /// The name that it was admitted with.
    pub name: String,
    /// The admin that admitted it; `None` for the owner.
    pub by: Option<DeviceKey>,
    /// Its storage quota in bytes; `None` for no limit. See [`Members::limit`].
    pub quota: Option<u64>,
}

/// Why a record is rejected or cannot be created. Nothing was changed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
pub enum Refused {
    /// The record depends on an unknown record.
    #[error("the membership record depends on an unknown record")]
    Orphan,
    /// The signature is invalid, or the record belongs to another space.
    #[error("the membership record is forged")]
    Forged,
    /// The signer lacks the authority for this record.
    #[error(
        "this device may not do that: ask an admin; an admin can remove or limit only the members below it"
    )]
    NotAllowed,
    /// The records have reached their size limit.
    #[error("there is no room left for members: only the owner of the space can add more")]
    Full,
    /// There is no such member.
    #[error("there is no such member")]
    NoMember,
    /// The invitation is unknown or was already used.
    #[error("this invitation is not known, or was used already: ask for a new one")]
    Used,
    /// The invitation has expired.
    #[error("this invitation has expired: ask for a new one")]
    Expired,
}

/// The verified records of a closed space, and the membership that follows from them.
#[derive(Clone, Debug)]
pub struct Members {
    space: SpaceId,
    records: BTreeMap<RecordId, Record>,
    /// The bytes used by each [class of records](Members::sort).
    sorts: [usize; 4],
    /// Sorted by the removed record, then by the remover's grant.
    removed: Vec<Removal>,
    /// The effective quota of each grant.
    quotas: BTreeMap<RecordId, Quota>,
    /// Whether a member was removed since the last call of `forget_silenced`.
    may_be_silenced: bool,
    /// Own removals that an earlier one has replaced. See [`Members::reassert`].
    displaced: Vec<Body>,
}

/// The removal of a grant or an invitation.
#[derive(Clone, Copy, Debug)]
struct Removal {
    of: RecordId,
    /// The grant that authorises the removal.
    by: RecordId,
    /// The id of the removal record.
    id: RecordId,
}

/// Records as they are stored and sent, dependencies first.
type Listed = BoundedVec<Record, { 4 * MEMBER_RECORDS }>;

impl Members {
    /// An empty set of records, in which no device is a member.
    pub const fn none(space: SpaceId) -> Self {
        Self {
            space,
            records: BTreeMap::new(),
            sorts: [0; 4],
            removed: Vec::new(),
            quotas: BTreeMap::new(),
            may_be_silenced: false,
            displaced: Vec::new(),
        }
    }

    /// The records of a new space. `identity` must be the owner in `genesis`, and `name` is the name of its device.
    pub fn begin(genesis: Genesis, name: &str, identity: &dyn Identity) -> Result<Self, Refused> {
        let mut members = Self::none(genesis.space());
        let owner = genesis.owner();
        let first = Record::sign(&members.space, Body::Genesis(genesis), identity);
        let by = first.id(&members.space);
        members.insert(first, identity)?;
        let grant = Body::Grant { by, device: owner, role: Role::Admin, name: called(name), number: 0 };
        members.insert(Record::sign(&members.space, grant, identity), identity)?;
        Ok(members)
    }

    /// Decodes the output of [`Members::encode`], and verifies every record.
    pub fn decode(space: SpaceId, bytes: &[u8], identity: &dyn Identity) -> Result<Self, CodecError> {
        let mut members = Self::none(space);
        let (_, taken) = members.take_in(codec::decode::<Listed>(bytes)?.into_vec(), identity);
        taken.map_err(|_| CodecError::Malformed)?;
        Ok(members)
    }

    /// Encodes all records.
    pub fn encode(&self) -> Vec<u8> {
        codec::encode(&self.records())
    }

    /// The space.
    pub const fn space(&self) -> SpaceId {
        self.space
    }

    /// Whether a grant may have been rejected for lack of room.
    fn is_full(&self) -> bool {
        self.sorts[0] > MEMBER_BYTES - GRANT_BYTES
    }

    /// Whether there are no records.
    pub fn is_empty(&self) -> bool {
        self.records.is_empty()
    }

    /// A hash that identifies the set of records.
    pub fn root(&self) -> [u8; 32] {
        hash_written(domain::MEMBERS, self.records.len() * 32, |out| {
            self.records.keys().for_each(|id| out.extend_from_slice(&id.0));
        })
    }

    /// All records, dependencies first.
    pub fn records(&self) -> Vec<Record> {
        // Removals and quotas go last: they may depend on any record, and no record depends on them.
        let place = |id, record: &Record| match record.body {
            Body::Removal { .. } | Body::Quota { .. } => usize::MAX,
            _ => self.chain(id).count(),
        };
        let mut all: Vec<(usize, &Record)> =
            self.records.iter().map(|(id, record)| (place(id, record), record)).collect();
        sort::by_key(&mut all, |(place, _)| *place);
        all.into_iter().map(|(_, record)| record.clone()).collect()
    }

    /// The role of a device; `None` if it is not a current member.
    pub fn role(&self, device: &DeviceKey) -> Option<Role> {
        self.grants(device).map(|(_, role)| role).max()
    }

    /// Whether a device was a member, and was removed.
    pub fn was_removed(&self, device: &DeviceKey) -> bool {
        self.role(device).is_none() && self.held(device).next().is_some()
    }

    /// Whether an invitation was used or cancelled.
    pub fn is_spent(&self, invitation: &DeviceKey) -> bool {
        let is_it = |record: &Record| matches!(&record.body, Body::Invite { key, .. } if key == invitation);
        self.records.iter().any(|(id, record)| is_it(record) && !self.is_valid(id))
    }

    /// The writers that the engine of device `own` accepts: every device that ever had write access, up to its removal.
    pub fn writers(&self, own: &DeviceKey) -> Writers {
        let grants = self.writing(|_| true);
        let quotas = self.quotas_of_others(own);
        let own = self.grants(own).filter(|(_, role)| *role >= Role::Write).map(|(id, _)| id);
        Writers {
            own: own.min_by_key(|id| (self.chain(id).count(), *id)),
            grants,
            removals: self.removals(),
            quotas,
        }
    }

    /// A hash of all removals of writers; zeros if there are none.
    fn removals(&self) -> [u8; 32] {
        let writes = |of: &RecordId| self.holder(of).is_some_and(|(_, role)| role >= Role::Write);
        let said = self.removed.iter().filter(|removal| writes(&removal.of));
        let named: Vec<RecordId> = said.map(|removal| removal.id).collect();
        if named.is_empty() {
            return [0; 32];
        }
        hash_written(domain::ENDS, named.len() * 32, |out| {
            named.iter().for_each(|id| out.extend_from_slice(&id.0));
        })
    }

    /// For each selected grant with write access, and its device: the last valid seqs, if the grant was removed.
    fn writing(&self, which: impl Fn(&RecordId) -> bool) -> BTreeMap<(GrantTag, DeviceKey), Option<Ends>> {
        let holders =
            self.records.keys().filter(|id| which(id)).filter_map(|id| Some((id, self.holder(id)?)));
        let writing = holders.filter(|(_, (_, role))| *role >= Role::Write);
        gather(writing.map(|(id, (device, _))| ((id.tag(), device), self.ends(id))))
    }

    fn removals_of(&self, of: &RecordId) -> &[Removal] {
        let [first, after] = [Ordering::Less, Ordering::Equal]
            .map(|most| self.removed.partition_point(|it| it.of.cmp(of) <= most));
        &self.removed[first..after]
    }

    /// The last valid seqs under a grant, if it was removed. The strictest of several removals applies.
    fn ends(&self, id: &RecordId) -> Option<Ends> {
        let said = self.chain(id).flat_map(|of| self.removals_of(&of));
        let ends = said.filter_map(|removal| match &self.records.get(&removal.id)?.body {
            Body::Removal { ends, .. } => Some(gather(ends.iter().copied())),
            _ => None,
        });
        ends.reduce(|one, other| stricter(&one, &other))
    }

    /// Whether an admin above has removed this grant or one that it depends on.
    ///
    /// The holder's records about other members then no longer apply, whenever they were signed, because the time of a signature cannot be
    /// verified. Otherwise the holder could keep revoking writes, or send each device a different record to keep them from converging. The
    /// removal itself states which writes below the holder stay valid.
    fn is_silenced(&self, id: &RecordId) -> bool {
        self.chain(id).any(|of| self.removals_of(&of).iter().any(|removal| removal.by != of))
    }

    /// Drops the records of silenced admins about members. This readmits no device, because their targets were removed along with them.
    fn forget_silenced(&mut self) {
        if !core::mem::take(&mut self.may_be_silenced) {
            return;
        }
        let silenced = self.records.iter().filter(|(_, record)| self.is_by_silenced(&record.body));
        for id in silenced.map(|(id, _)| *id).collect::<Vec<_>>() {
            self.take_out(&id);
        }
    }

    /// The current members. Each admin comes before the devices that it admitted.
    pub fn members(&self) -> Vec<Member> {
        self.let_in(|id, _| self.is_valid(id))
    }

    /// The former members, with their former roles.
    pub fn former(&self) -> Vec<Member> {
        self.let_in(|_, device| self.role(device).is_none())
    }

    fn let_in(&self, wanted: impl Fn(&RecordId, &DeviceKey) -> bool) -> Vec<Member> {
        let mut members: Vec<Member> = Vec::new();
        for record in self.records() {
            let Body::Grant { by, device, role, name, .. } = &record.body else { continue };
            if !wanted(&record.id(&self.space), device) {
                continue;
            }
            let by = self.holder(by).map(|(by, _)| by).filter(|by| by != device);
            let name = String::from_utf8_lossy(name).into_owned();
            match members.iter_mut().find(|member| member.device == *device) {
                Some(member) => (member.role, member.name) = (member.role.max(*role), name),
                None => {
                    let quota = self.quota(device);
                    members.push(Member { device: *device, role: *role, name, by, quota });
                }
            }
        }
        members
    }

    /// Verifies and adds a record. Returns whether it was new and is kept.
    pub fn insert(&mut self, record: Record, identity: &dyn Identity) -> Result<bool, Refused> {
        let added = self.add(record, identity);
        self.forget_silenced();
        added
    }

    /// Adds records from a peer, up to the first invalid one. Returns the new records, even after an error.
    pub fn take_in(
        &mut self,
        records: Vec<Record>,
        identity: &dyn Identity,
    ) -> (Vec<Record>, Result<(), Refused>) {
        let (mut news, mut taken) = (Vec::new(), Ok(()));
        for record in records {
            match self.add(record.clone(), identity) {
                Ok(true) => news.push(record),
                // Two devices may have filled their room with different records. They must still sync, so skip records that do not fit and
                // their dependents.
                Ok(false) | Err(Refused::Full) => {}
                Err(Refused::Orphan) if self.is_full() => {}
                Err(refused) => {
                    taken = Err(refused);
                    break;
                }
            }
        }
        self.forget_silenced();
        (news, taken)
    }

    /// Adds one record. The caller must call `forget_silenced` afterwards.
    fn add(&mut self, record: Record, identity: &dyn Identity) -> Result<bool, Refused> {
        let id = record.id(&self.space);
        if self.records.contains_key(&id) {
            return Ok(false);
        }
        if !self.is_signed(&record, &id, identity)? {
            return Err(Refused::Forged);
        }
        let rival = self.rival(&record.body);
        let is_late =
            rival.is_some_and(|rival| !record.body.replaces(&self.records[&rival].body, id < rival));
        if is_late || self.is_by_silenced(&record.body) {
            return Ok(false);
        }
        let sort = self.sort(&record.body);
        let freed = rival.and_then(|rival| self.records.get(&rival)).map_or(0, Record::size);
        let bytes = self.sorts[sort] + record.size();
        if bytes - freed > MEMBER_BYTES {
            return Err(Refused::Full);
        }
        if let Some(rival) = &rival {
            self.note_displaced(rival, &record.body, identity);
            self.take_out(rival);
        }
        self.sorts[sort] = bytes - freed;
        let body = record.body.clone();
        self.records.insert(id, record);
        match body {
            Body::Removal { by, of, .. } => {
                let place = self.removed.partition_point(|removal| (removal.of, removal.by) < (of, by));
                self.removed.insert(place, Removal { of, by, id });
                self.may_be_silenced |= by != of && self.holder(&of).is_some();
            }
            Body::Quota { by, of, bytes, number } => self.apply_quota(&by, of, number, bytes),
            Body::Genesis(_) | Body::Grant { .. } | Body::Invite { .. } => {}
        }
        Ok(true)
    }

    /// Whether the record is signed by a device with the authority for it.
    fn is_signed(&self, record: &Record, id: &RecordId, identity: &dyn Identity) -> Result<bool, Refused> {
        let signer = self.signer(&record.body)?;
        // An admin may sign a grant on behalf of an admin below it.
        let mut above = record.body.granted_by().into_iter().flat_map(|by| self.chain(by).skip(1));
        let is_signed = |by: &DeviceKey| record.is_signed_by(by, id, identity);
        Ok(is_signed(&signer) || above.any(|id| self.holder(&id).is_some_and(|(by, _)| is_signed(&by))))
    }

    fn take_out(&mut self, id: &RecordId) {
        if let Some(record) = self.records.remove(id) {
            let sort = self.sort(&record.body);
            self.sorts[sort] -= record.size();
            self.removed.retain(|removal| removal.id != *id);
        }
    }

    /// Whether the record is about a member, and its author is silenced.
    fn is_by_silenced(&self, body: &Body) -> bool {
        body.place().is_some_and(|(by, of, _)| self.holder(of).is_some() && self.is_silenced(by))
    }

    /// The stored removal or quota with the same author and target. Only one is kept. Otherwise any member could fill the list, for example
    /// by leaving repeatedly.
    fn rival(&self, body: &Body) -> Option<RecordId> {
        let place = body.place()?;
        if let (by, of, true) = place {
            let at = self.removed.binary_search_by(|removal| (removal.of, removal.by).cmp(&(*of, *by)));
            return at.ok().map(|at| self.removed[at].id);
        }
        self.records.iter().find(|(_, other)| other.body.place() == Some(place)).map(|(id, _)| *id)
    }

    /// The class of a record. Each class has its own size limit, so an admin that fills one cannot block the owner, who can repair the
    /// damage. Records about members have separate classes, because they are dropped when their author is removed.
    fn sort(&self, body: &Body) -> usize {
        let is_owner = |by| Some(self.holder(by)?.0 == self.holder(&self.chain(by).last()?)?.0);
        let by_owner = body.by().is_none_or(|by| is_owner(by) == Some(true));
        // The removal of an invitation is kept as long as the invitation, so it is in the same class.
        let is_about_member = body.place().is_some_and(|(_, of, _)| self.holder(of).is_some());
        usize::from(is_about_member) + 2 * usize::from(by_owner)
    }

    /// The device that must sign a record, if the record's dependencies authorise it. Removals are ignored here. A well-formed record must
    /// stay well-formed, or membership would depend on the order of arrival.
    fn signer(&self, body: &Body) -> Result<DeviceKey, Refused> {
        match body {
            Body::Genesis(genesis) => {
                let sound = genesis.space() == self.space && genesis.is_sound();
                if sound { Ok(genesis.owner()) } else { Err(Refused::Forged) }
            }
            Body::Grant { by, .. } | Body::Invite { by, .. } => {
                let (signer, own) = self.holder(by).ok_or(Refused::Orphan)?;
                let allowed = own == Role::Admin && self.chain(by).count() < MEMBER_DEPTH;
                if allowed { Ok(signer) } else { Err(Refused::NotAllowed) }
            }
            Body::Removal { by, of, ends } => {
                let (signer, own) = self.holder(by).ok_or(Refused::Orphan)?;
                let allowed = match &self.records.get(of).ok_or(Refused::Orphan)?.body {
                    // No record depends on an invitation, so any admin may end it. The admin that redeems it needs this.
                    Body::Invite { .. } => own == Role::Admin && ends.is_empty(),
                    // An admin above may remove a device, and a device may leave.
                    Body::Grant { .. } => self.chain(of).any(|above| above == *by),
                    Body::Genesis(_) | Body::Removal { .. } | Body::Quota { .. } => false,
                };
                if allowed { Ok(signer) } else { Err(Refused::NotAllowed) }
            }
            Body::Quota { by, of, .. } => {
                let (signer, _) = self.holder(by).ok_or(Refused::Orphan)?;
                let is_grant =
                    matches!(self.records.get(of).ok_or(Refused::Orphan)?.body, Body::Grant { .. });
                // Only an admin above may set a quota, not the device itself.
                let allowed = is_grant && self.chain(of).skip(1).any(|above| above == *by);
                if allowed { Ok(signer) } else { Err(Refused::NotAllowed) }
            }
        }
    }

    /// The device and role that a record grants.
    fn holder(&self, id: &RecordId) -> Option<(DeviceKey, Role)> {
        match &self.records.get(id)?.body {
            Body::Genesis(genesis) => Some((genesis.owner(), Role::Admin)),
            Body::Grant { device, role, .. } => Some((*device, *role)),
            Body::Invite { .. } | Body::Removal { .. } | Body::Quota { .. } => None,
        }
    }

    /// A record and its ancestors, up to the genesis.
    fn chain(&self, id: &RecordId) -> impl Iterator<Item = RecordId> + '_ {
        core::iter::successors(Some(*id), |id| match &self.records.get(id)?.body {
            Body::Genesis(_) => None,
            Body::Grant { by, .. } | Body::Invite { by, .. } => Some(*by),
            Body::Removal { of, .. } | Body::Quota { of, .. } => Some(*of),
        })
    }

    fn is_valid(&self, id: &RecordId) -> bool {
        self.chain(id).all(|id| self.removals_of(&id).is_empty())
    }

    /// All grants of a device, including removed ones.
    fn held(&self, device: &DeviceKey) -> impl Iterator<Item = (RecordId, Role)> + '_ {
        let device = *device;
        let held = self.records.keys().filter_map(move |id| Some((*id, self.holder(id)?)));
        held.filter(move |(_, (of, _))| *of == device).map(|(id, (_, role))| (id, role))
    }

    /// The valid grants of a device.
    fn grants(&self, device: &DeviceKey) -> impl Iterator<Item = (RecordId, Role)> + '_ {
        self.held(device).filter(|(id, _)| self.is_valid(id))
    }

    /// The grant under which a device admits others: its admin grant nearest to the owner.
    fn admin(&self, device: &DeviceKey) -> Result<RecordId, Refused> {
        self.admins(device).min_by_key(|id| self.chain(id).count()).ok_or(Refused::NotAllowed)
    }

    /// All valid admin grants of a device.
    fn admins(&self, device: &DeviceKey) -> impl Iterator<Item = RecordId> + '_ {
        self.grants(device).filter(|(_, role)| *role == Role::Admin).map(|(id, _)| id)
    }
}

/// Upper bound on the size of a grant.
const GRANT_BYTES: usize = 256;

/// Truncates a device name to the limit, at a character boundary.
fn called(name: &str) -> Name {
    let mut end = name.len().min(MEMBER_NAME_BYTES);
    while !name.is_char_boundary(end) {
        end -= 1;
    }
    Name::new(name.as_bytes()[..end].to_vec()).unwrap_or_default()
}

/// The ends that both removals allow.
fn stricter(one: &Ends, other: &Ends) -> Ends {
    gather(one.iter().filter_map(|(replica, seq)| Some((*replica, *other.get(replica)?.min(seq)))))
}
