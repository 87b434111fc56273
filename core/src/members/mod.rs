//! Who may do what in a closed space.
//!
//! Problem: devices are let in and removed while they are apart, by several people, and in the end all devices must agree on
//! who is a member. Where members may remove one another, two of them can do so at the same time; whoever wins, somebody
//! has to order what has no order (Matrix resolves states, Keyhive and p2panda give seniority or filter graphs).
//!
//! Idea: a tree. A space is named by the hash of how it began, and that names its owner. An admin lets a device in with a
//! signed record that names the record which made it an admin, and so on up to the owner. **Only whoever is above may remove**,
//! so whether a removal counts never depends on what it removes: who is a member follows from the set of records alone, in
//! whatever order they came, and more records never bring anybody back. A flat team gives several people the rights of the
//! owner's other devices; what an owner loses with all its devices nobody can give back.
//!
//! What a removal does: from the moment a device hears of it, it has no dealings with whoever was removed. What that one had
//! written until then stays, also what reached others through devices that had not heard yet: no device can know of a removal
//! before it meets somebody who does. Someone let in again needs a new record. Nor has whoever was removed a say any more in what
//! counts of others.
//!
//! [`Members`] is the set and what follows from it; [`gate`] is how two devices find out on a stream whether they may talk.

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
use crate::state::{Ends, Writers};

pub use change::Invitation;
use quota::Quota;
use record::{Body, Name};
pub use record::{NoRole, Record, Role};

/// A device that may do something.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Member {
    /// Its key.
    pub device: DeviceKey,
    /// What it may do.
    pub role: Role,
    /// What it was called when it was let in.
    pub name: String,
    /// Who let it in; nobody did the owner.
    pub by: Option<DeviceKey>,
    /// How many bytes of what the space holds may be its own; `None` for as many as it likes. See [`Members::limit`].
    pub quota: Option<u64>,
}

/// A record that does not count, or cannot be made. Nothing was changed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
pub enum Refused {
    /// What it rests on is not known here.
    #[error("it rests on something that is not known here")]
    Orphan,
    /// It is not signed by whom it says, or is of another space.
    #[error("it is forged")]
    Forged,
    /// Whoever signed it may not say that.
    #[error("this device may not do that: ask an admin who is above both")]
    NotAllowed,
    /// There are too many.
    #[error("there is no room left for members: only the owner of the space can add more")]
    Full,
    /// There is no such member.
    #[error("there is no such member")]
    NoMember,
    /// An invitation that is known to nobody here, or was used.
    #[error("this invitation is not known, or was used already: ask for a new one")]
    Used,
    /// An invitation whose time is over.
    #[error("this invitation has expired: ask for a new one")]
    Expired,
}

/// The records of a closed space, each verified, and what follows from them.
#[derive(Clone, Debug)]
pub struct Members {
    space: SpaceId,
    records: BTreeMap<RecordId, Record>,
    /// How many bytes there are of each [sort](Members::sort).
    sorts: [usize; 4],
    /// By what was removed, then by who said so.
    removed: Vec<Removal>,
    /// What counts of all that was said about the quota of each grant.
    quotas: BTreeMap<RecordId, Quota>,
    /// Somebody was removed since what the silenced said was forgotten last.
    may_be_silenced: bool,
    /// Own removals that an earlier one has replaced. See [`Members::reassert`].
    displaced: Vec<Body>,
}

/// A record counts no more.
#[derive(Clone, Copy, Debug)]
struct Removal {
    of: RecordId,
    /// The record that lets somebody say so.
    by: RecordId,
    /// The one that does.
    id: RecordId,
}

/// How records are kept and sent: what rests on others comes after them.
type Listed = BoundedVec<Record, { 4 * MEMBER_RECORDS }>;

impl Members {
    /// Of a space of which nothing is known here yet: nobody is a member.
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

    /// Of a space that begins with `genesis`, by its owner, who calls this device `name`.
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

    /// Reads what [`Members::encode`] gave, and verifies all of it.
    pub fn decode(space: SpaceId, bytes: &[u8], identity: &dyn Identity) -> Result<Self, CodecError> {
        let mut members = Self::none(space);
        let (_, taken) = members.take_in(codec::decode::<Listed>(bytes)?.into_vec(), identity);
        taken.map_err(|_| CodecError::Malformed)?;
        Ok(members)
    }

    /// All of it as bytes.
    pub fn encode(&self) -> Vec<u8> {
        codec::encode(&self.records())
    }

    /// The space.
    pub const fn space(&self) -> SpaceId {
        self.space
    }

    /// Whether there may have been no room for a record that lets somebody in.
    fn is_full(&self) -> bool {
        self.sorts[0] > MEMBER_BYTES - GRANT_BYTES
    }

    /// Whether nothing is known here.
    pub fn is_empty(&self) -> bool {
        self.records.is_empty()
    }

    /// Names the set: equal where the same records are known.
    pub fn root(&self) -> [u8; 32] {
        hash_written(domain::MEMBERS, self.records.len() * 32, |out| {
            self.records.keys().for_each(|id| out.extend_from_slice(&id.0));
        })
    }

    /// All records; what rests on others comes after them.
    pub fn records(&self) -> Vec<Record> {
        // Nothing rests on these, and they may rest on anything.
        let place = |id, record: &Record| match record.body {
            Body::Removal { .. } | Body::Quota { .. } => usize::MAX,
            _ => self.chain(id).count(),
        };
        let mut all: Vec<(usize, &Record)> =
            self.records.iter().map(|(id, record)| (place(id, record), record)).collect();
        all.sort_by_key(|(place, _)| *place);
        all.into_iter().map(|(_, record)| record.clone()).collect()
    }

    /// What a device may do; `None` for one that is no member, or is none any more.
    pub fn role(&self, device: &DeviceKey) -> Option<Role> {
        self.grants(device).map(|(_, role)| role).max()
    }

    /// Whether a device was a member, and was removed.
    pub fn was_removed(&self, device: &DeviceKey) -> bool {
        self.role(device).is_none() && self.held(device).next().is_some()
    }

    /// Whether an invitation has let somebody in, or was taken back.
    pub fn is_spent(&self, invitation: &DeviceKey) -> bool {
        let is_it = |record: &Record| matches!(&record.body, Body::Invite { key, .. } if key == invitation);
        self.records.iter().any(|(id, record)| is_it(record) && !self.is_valid(id))
    }

    /// Whose writes count, for the engine of a device: all that were ever let in to write, up to where they were removed.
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

    /// Names all that was said of where writers end; zeros when nothing was.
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

    /// By some records that let a device write, and by that device: where that ends which it wrote under them.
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

    /// Where what was written under a record ends, if it counts no more: of several words the strictest.
    fn ends(&self, id: &RecordId) -> Option<Ends> {
        let said = self.chain(id).flat_map(|of| self.removals_of(&of));
        let ends = said.filter_map(|removal| match &self.records.get(&removal.id)?.body {
            Body::Removal { ends, .. } => Some(gather(ends.iter().copied())),
            _ => None,
        });
        ends.reduce(|one, other| stricter(&one, &other))
    }

    /// Whether somebody above has removed what a record rests on, or itself. From then on whoever it lets in has no say in what counts of
    /// others, whatever it signed and when: nobody could tell what it signed before, and it could take back for ever what others keep, or
    /// say something else to everybody and keep them apart. Whoever removed it has said what counts of all that it let in.
    fn is_silenced(&self, id: &RecordId) -> bool {
        self.chain(id).any(|of| self.removals_of(&of).iter().any(|removal| removal.by != of))
    }

    /// Forgets what those said who have no say any more. That keeps nobody in: what they removed rests on what was removed.
    fn forget_silenced(&mut self) {
        if !core::mem::take(&mut self.may_be_silenced) {
            return;
        }
        let silenced = self.records.iter().filter(|(_, record)| self.is_unheard(&record.body));
        for id in silenced.map(|(id, _)| *id).collect::<Vec<_>>() {
            self.take_out(&id);
        }
    }

    /// The members, those who let others in before those.
    pub fn members(&self) -> Vec<Member> {
        self.let_in(|id, _| self.is_valid(id))
    }

    /// Devices that were members once, with what they were.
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

    /// Adds a record if it counts; says whether it is news.
    pub fn insert(&mut self, record: Record, identity: &dyn Identity) -> Result<bool, Refused> {
        let added = self.add(record, identity);
        self.forget_silenced();
        added
    }

    /// Adds what another device has. Gives back what was news, whatever came after that.
    pub fn take_in(
        &mut self,
        records: Vec<Record>,
        identity: &dyn Identity,
    ) -> (Vec<Record>, Result<(), Refused>) {
        let (mut news, mut taken) = (Vec::new(), Ok(()));
        for record in records {
            match self.add(record.clone(), identity) {
                Ok(true) => news.push(record),
                // Two who are full of different ones are members all the same, whatever rests on those.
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

    /// The same for one, which may have silenced somebody.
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
        if is_late || self.is_unheard(&record.body) {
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
            Body::Quota { by, of, bytes, number } => self.heed_quota(&by, of, number, bytes),
            Body::Genesis(_) | Body::Grant { .. } | Body::Invite { .. } => {}
        }
        Ok(true)
    }

    /// Whether it is signed by somebody who may say it.
    fn is_signed(&self, record: &Record, id: &RecordId, identity: &dyn Identity) -> Result<bool, Refused> {
        let signer = self.signer(&record.body)?;
        // Whoever is above an admin may let somebody in for it.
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

    /// Whether it is about a member, by somebody who has no say.
    fn is_unheard(&self, body: &Body) -> bool {
        body.place().is_some_and(|(by, of, _)| self.holder(of).is_some() && self.is_silenced(by))
    }

    /// The record in whose place a removal or a quota comes: what was said of the same by the same. Only one of them is kept, or whoever
    /// may say anything at all, and be it that it leaves, could fill the list with it.
    fn rival(&self, body: &Body) -> Option<RecordId> {
        let place = body.place()?;
        if let (by, of, true) = place {
            let at = self.removed.binary_search_by(|removal| (removal.of, removal.by).cmp(&(*of, *by)));
            return at.ok().map(|at| self.removed[at].id);
        }
        self.records.iter().find(|(_, other)| other.body.place() == Some(place)).map(|(id, _)| *id)
    }

    /// Each sort has room of its own: whoever fills one leaves that of the owner, who can set things right, and what was said about those
    /// who were let in, which goes when its author does.
    fn sort(&self, body: &Body) -> usize {
        let is_owner = |by| Some(self.holder(by)?.0 == self.holder(&self.chain(by).last()?)?.0);
        let by_owner = body.by().is_none_or(|by| is_owner(by) == Some(true));
        // Removals of invitations stay as long as those.
        let is_about_member = body.place().is_some_and(|(_, of, _)| self.holder(of).is_some());
        usize::from(is_about_member) + 2 * usize::from(by_owner)
    }

    /// Whose signature a record needs, if what it rests on lets anybody say it. Removals do not matter here: a record that was
    /// sound once stays one, or who is a member would depend on what came first.
    fn signer(&self, body: &Body) -> Result<DeviceKey, Refused> {
        match body {
            Body::Genesis(genesis) => {
                let sound = genesis.space() == self.space && genesis.is_sound();
                if sound { Ok(genesis.owner()) } else { Err(Refused::Forged) }
            }
            Body::Grant { by, role, .. } | Body::Invite { by, role, .. } => {
                let (signer, own) = self.holder(by).ok_or(Refused::Orphan)?;
                let allowed = own == Role::Admin && *role <= own && self.chain(by).count() < MEMBER_DEPTH;
                if allowed { Ok(signer) } else { Err(Refused::NotAllowed) }
            }
            Body::Removal { by, of, ends } => {
                let (signer, own) = self.holder(by).ok_or(Refused::Orphan)?;
                let allowed = match &self.records.get(of).ok_or(Refused::Orphan)?.body {
                    // Nothing rests on an invitation, so any admin may end it: above all whoever lets its holder in.
                    Body::Invite { .. } => own == Role::Admin && ends.is_empty(),
                    // Whoever is above; or the device itself, which leaves.
                    Body::Grant { .. } => self.chain(of).any(|above| above == *by),
                    Body::Genesis(_) | Body::Removal { .. } | Body::Quota { .. } => false,
                };
                if allowed { Ok(signer) } else { Err(Refused::NotAllowed) }
            }
            Body::Quota { by, of, .. } => {
                let (signer, _) = self.holder(by).ok_or(Refused::Orphan)?;
                let is_grant =
                    matches!(self.records.get(of).ok_or(Refused::Orphan)?.body, Body::Grant { .. });
                // Whoever is above, and not the device itself.
                let allowed = is_grant && self.chain(of).skip(1).any(|above| above == *by);
                if allowed { Ok(signer) } else { Err(Refused::NotAllowed) }
            }
        }
    }

    /// Whom a record lets do something, and what.
    fn holder(&self, id: &RecordId) -> Option<(DeviceKey, Role)> {
        match &self.records.get(id)?.body {
            Body::Genesis(genesis) => Some((genesis.owner(), Role::Admin)),
            Body::Grant { device, role, .. } => Some((*device, *role)),
            Body::Invite { .. } | Body::Removal { .. } | Body::Quota { .. } => None,
        }
    }

    /// A record, what it rests on, and so on up to how the space began.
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

    /// The records that ever let a device do something.
    fn held(&self, device: &DeviceKey) -> impl Iterator<Item = (RecordId, Role)> + '_ {
        let device = *device;
        let held = self.records.keys().filter_map(move |id| Some((*id, self.holder(id)?)));
        held.filter(move |(_, (of, _))| *of == device).map(|(id, (_, role))| (id, role))
    }

    /// Those that do now.
    fn grants(&self, device: &DeviceKey) -> impl Iterator<Item = (RecordId, Role)> + '_ {
        self.held(device).filter(|(id, _)| self.is_valid(id))
    }

    /// The record by which a device lets others in: the one with the fewest above it.
    fn admin(&self, device: &DeviceKey) -> Result<RecordId, Refused> {
        self.admins(device).min_by_key(|id| self.chain(id).count()).ok_or(Refused::NotAllowed)
    }

    /// All records by which it may.
    fn admins(&self, device: &DeviceKey) -> impl Iterator<Item = RecordId> + '_ {
        self.grants(device).filter(|(_, role)| *role == Role::Admin).map(|(id, _)| id)
    }
}

/// No record that lets somebody in is larger.
const GRANT_BYTES: usize = 256;

/// As much of a name as there is room for.
fn called(name: &str) -> Name {
    let mut end = name.len().min(MEMBER_NAME_BYTES);
    while !name.is_char_boundary(end) {
        end -= 1;
    }
    Name::new(name.as_bytes()[..end].to_vec()).unwrap_or_default()
}

/// What counts by both of two removals.
fn stricter(one: &Ends, other: &Ends) -> Ends {
    gather(one.iter().filter_map(|(replica, seq)| Some((*replica, *other.get(replica)?.min(seq)))))
}
