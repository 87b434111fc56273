//! What a device says of who is a member: records that it signs, all of one change or none.

use alloc::vec;
use alloc::vec::Vec;

use super::record::{Body, Ended, Record, Role};
use super::{Members, Refused, called};
use crate::codec::BoundedVec;
use crate::gather::gather;
use crate::id::{DeviceKey, RecordId, ReplicaId};
use crate::identity::Identity;
use crate::limits::{MEMBER_BYTES_MADE, MEMBER_ENDS};
use crate::state::{Ends, Written, end_of};

/// An invitation that was neither used nor cancelled.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Invitation {
    /// The public key of its secret.
    pub id: DeviceKey,
    /// The role that it grants.
    pub role: Role,
    /// The admin that made it.
    pub by: DeviceKey,
    /// When it expires, in milliseconds since 1970.
    pub until_ms: u64,
}

impl Members {
    fn open_invitations(&self) -> impl Iterator<Item = (RecordId, Invitation)> + '_ {
        self.records.iter().filter_map(|(id, record)| match record.body {
            Body::Invite { by, key, role, until_ms } if self.is_valid(id) => {
                Some((*id, Invitation { id: key, role, by: self.holder(&by)?.0, until_ms }))
            }
            _ => None,
        })
    }

    /// The invitations that can still be used at a time.
    pub fn invitations(&self, now_ms: u64) -> Vec<Invitation> {
        self.open_invitations().map(|(_, it)| it).filter(|it| it.until_ms >= now_ms).collect()
    }

    /// Cancels an invitation. Any admin may.
    pub fn cancel(
        &mut self,
        invitation: &DeviceKey,
        identity: &dyn Identity,
    ) -> Result<Vec<Record>, Refused> {
        let by = self.admin(&identity.device())?;
        let open = self.open_invitations().filter(|(_, it)| it.id == *invitation);
        let removals: Vec<Body> =
            open.map(|(of, _)| Body::Removal { by, of, ends: Ended::default() }).collect();
        if removals.is_empty() { Err(Refused::Used) } else { self.say(removals, identity) }
    }

    /// Lets a device in, or gives it another role beside the one that it has.
    pub fn grant(
        &mut self,
        device: DeviceKey,
        role: Role,
        name: &str,
        identity: &dyn Identity,
    ) -> Result<Vec<Record>, Refused> {
        let by = self.admin(&identity.device())?;
        self.grant_by(by, device, role, name, identity)
    }

    /// The same under a record of this device, or of an admin below it.
    fn grant_by(
        &mut self,
        by: RecordId,
        device: DeviceKey,
        role: Role,
        name: &str,
        identity: &dyn Identity,
    ) -> Result<Vec<Record>, Refused> {
        // Larger than that of any that was removed, also of one that a backup does not know of, most likely.
        let before = self.records.values().filter_map(|record| match &record.body {
            Body::Grant { by: other, device: of, number, .. } if (other, of) == (&by, &device) => {
                Some(*number)
            }
            _ => None,
        });
        let count = u32::try_from(self.records.len()).unwrap_or(u32::MAX);
        let number = before.max().map_or(0, |last| last.saturating_add(1)).max(count);
        self.say([Body::Grant { by, device, role, name: called(name), number }], identity)
    }

    /// Invites whoever holds the secret of `key`, once, until a time in milliseconds since 1970.
    pub fn invite(
        &mut self,
        key: DeviceKey,
        role: Role,
        until_ms: u64,
        identity: &dyn Identity,
    ) -> Result<Vec<Record>, Refused> {
        let by = self.admin(&identity.device())?;
        self.say([Body::Invite { by, key, role, until_ms }], identity)
    }

    /// Lets in a device that has shown the secret of an invitation, and ends that. The device is below whoever invited it, or somebody
    /// could bring in a second one that stays when it is removed itself. For that, this device has to be above that admin, or below.
    pub fn redeem(
        &mut self,
        key: &DeviceKey,
        device: DeviceKey,
        name: &str,
        now_ms: u64,
        identity: &dyn Identity,
    ) -> Result<Vec<Record>, Refused> {
        let by = self.admin(&identity.device())?;
        let invited = self.records.iter().filter_map(|(id, record)| match &record.body {
            Body::Invite { by, key: of, role, until_ms } if of == key => Some((*id, *by, *role, *until_ms)),
            _ => None,
        });
        // Another admin may have made one for the same key: it takes this one from nobody above it.
        let invited =
            invited.filter(|(id, ..)| self.is_valid(id)).min_by_key(|(id, ..)| (self.chain(id).count(), *id));
        let (of, host, role, until_ms) = invited.ok_or(Refused::Used)?;
        if until_ms < now_ms {
            return Err(Refused::Expired);
        }
        let own: Vec<RecordId> = self.admins(&identity.device()).collect();
        let is_above = self.chain(&host).any(|above| own.contains(&above));
        let below = || own.iter().copied().find(|own| self.chain(own).any(|above| above == host));
        let host = if is_above { host } else { below().ok_or(Refused::NotAllowed)? };
        let mut after = self.clone();
        let mut news = after.grant_by(host, device, role, name, identity)?;
        news.extend(after.say([Body::Removal { by, of, ends: Ended::default() }], identity)?);
        *self = after;
        Ok(news)
    }

    /// Removes a device: all that lets it in, or nothing. Of what it wrote, and of what those wrote whom it let in, that counts
    /// which is known here. Who has left by itself can be removed too, and has no say from then on.
    pub fn remove(
        &mut self,
        device: &DeviceKey,
        written: &Written,
        identity: &dyn Identity,
    ) -> Result<Vec<Record>, Refused> {
        let held = self.held(device).map(|(id, _)| id).filter(|id| !self.is_silenced(id)).collect();
        let removals = self.under(held, &identity.device())?.into_iter().map(|(by, of)| {
            let ends = self.known_under(&of, written);
            Body::Removal { by, of, ends }
        });
        self.say(removals.collect::<Vec<_>>(), identity)
    }

    /// Records that let a device in, each with the one above it that lets `own` say something about it: one for each that counts, or
    /// nothing; and of those that it has left by itself, those for which there is one.
    pub(super) fn under(
        &self,
        held: Vec<RecordId>,
        own: &DeviceKey,
    ) -> Result<Vec<(RecordId, RecordId)>, Refused> {
        let own: Vec<RecordId> = self.grants(own).map(|(id, _)| id).collect();
        let mut found = Vec::with_capacity(held.len());
        for of in &held {
            match self.chain(of).find(|above| own.contains(above)) {
                Some(by) => found.push((by, *of)),
                None if self.is_valid(of) => return Err(Refused::NotAllowed),
                None => {}
            }
        }
        match found.is_empty() {
            true if held.is_empty() => Err(Refused::NoMember),
            true => Err(Refused::NotAllowed),
            false => Ok(found),
        }
    }

    /// How much is known of the ids under a record, and under those that rest on it, as far as it counts now: what counts no more is
    /// not to count again because whoever said so is removed.
    pub(super) fn known_under(&self, of: &RecordId, written: &Written) -> Ended {
        let below = self.writing(|id| self.chain(id).any(|above| above == *of));
        let known = written.0.iter().filter_map(|(grant, replica, seq)| {
            let end = end_of(below.get(grant)?.as_ref(), replica).min(*seq);
            (end > 0).then_some((u64::from_be_bytes(grant.0), !end, *replica))
        });
        let mut known: Vec<(u64, u64, ReplicaId)> = known.collect();
        known.sort_unstable();
        // Nobody who means well has so many. Whoever has leaves room for the first ids of others.
        let (mut rank, mut last) = (0, None);
        for (grant, ..) in &mut known {
            rank = if last.replace(*grant) == Some(*grant) { rank + 1 } else { 0 };
            *grant = rank;
        }
        known.sort_unstable();
        let ends: Ends = gather(known.into_iter().take(MEMBER_ENDS).map(|(_, end, replica)| (replica, !end)));
        let ends: Vec<(ReplicaId, u64)> = ends.into_iter().collect();
        BoundedVec::new(ends).unwrap_or_default()
    }

    /// Signs and adds records, all of them or none.
    pub(super) fn say(
        &mut self,
        bodies: impl IntoIterator<Item = Body>,
        identity: &dyn Identity,
    ) -> Result<Vec<Record>, Refused> {
        let mut after = self.clone();
        let mut said = vec![];
        for body in bodies {
            let record = Record::sign(&self.space, body, identity);
            // Whoever is to be removed can be, as long as there is any room.
            let sort = after.sort(&record.body);
            if record.body.place().is_none() && after.sorts[sort] + record.size() > MEMBER_BYTES_MADE {
                return Err(Refused::Full);
            }
            after.insert(record.clone(), identity)?;
            said.push(record);
        }
        *self = after;
        Ok(said)
    }
}
