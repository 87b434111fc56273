//! Membership changes that this device makes. Each change signs and adds all of its records, or none.

use alloc::vec;
use alloc::vec::Vec;

use super::record::{Body, Ended, Record, Role};
use super::{Members, Refused, called};
use crate::codec::BoundedVec;
use crate::gather::gather;
use crate::id::{DeviceKey, RecordId, ReplicaId};
use crate::identity::Identity;
use crate::limits::{MEMBER_BYTES_MADE, MEMBER_ENDS};
use crate::sort;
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

    /// The invitations that are still usable at `now_ms`.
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

    /// Admits a device, or grants it a role in addition to its current one.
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

    /// Like [`Members::grant`], under a given record of this device or of an admin below it.
    fn grant_by(
        &mut self,
        by: RecordId,
        device: DeviceKey,
        role: Role,
        name: &str,
        identity: &dyn Identity,
    ) -> Result<Vec<Record>, Refused> {
        // The number must exceed that of every removed grant. The record count makes that likely even for grants that a restored backup
        // lacks.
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

    /// Creates a single-use invitation for the holder of the secret of `key`. It expires at `until_ms`, in milliseconds since 1970.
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

    /// Admits a device that has proved the secret of an invitation, and marks the invitation as used.
    ///
    /// The new device is placed below the inviting admin. Otherwise an admin could add a second device that survives the admin's removal.
    /// So this device must be above or below the inviting admin.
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
        // Another admin may have invited the same key. The invitation nearest to the owner wins.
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

    /// Removes a device by removing all of its grants, or fails without a change.
    ///
    /// Writes of the device, and of the devices below it, stay valid as far as this device has them. A device that has left can still be
    /// removed, which ends its authority over others.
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

    /// Pairs each grant in `held` with a grant of `own` that has authority over it.
    ///
    /// Fails if a valid grant has no such pair. Grants that have already ended are skipped if they have none.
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

    /// The last known seq of each replica id under the grant `of` and the grants below it.
    ///
    /// Revoked writes are left out, so that they stay revoked when the admin that revoked them is removed.
    pub(super) fn known_under(&self, of: &RecordId, written: &Written) -> Ended {
        let below = self.writing(|id| self.chain(id).any(|above| above == *of));
        let known = written.0.iter().filter_map(|(grant, replica, seq)| {
            let end = end_of(below.get(grant)?.as_ref(), replica).min(*seq);
            (end > 0).then_some((u64::from_be_bytes(grant.0), !end, *replica))
        });
        let mut known: Vec<(u64, u64, ReplicaId)> = known.collect();
        sort::ascending(&mut known);
        // Only a malicious device has more ids than fit. Rank the ids within each grant, so that it cannot crowd out other devices.
        let (mut rank, mut last) = (0, None);
        for (grant, ..) in &mut known {
            rank = if last.replace(*grant) == Some(*grant) { rank + 1 } else { 0 };
            *grant = rank;
        }
        sort::ascending(&mut known);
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
            // Removals and quotas may use the reserve above `MEMBER_BYTES_MADE`.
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
