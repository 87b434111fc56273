//! Makes the later of two removals by one admin win.
//!
//! Every device, also one of release 0.1.0, keeps the removal with the smaller id. So the admin varies its later removal
//! until that has the smaller id. The removal carries its time and the varied number as one more end, a *stamp*, of a
//! replica id that cannot exist.

use alloc::vec::Vec;

use super::record::{Body, Ended, Record, name};
use super::{Members, Refused};
use crate::clock::VersionVector;
use crate::id::{DeviceKey, RecordId, ReplicaId};
use crate::identity::Identity;
use crate::limits::MEMBER_ENDS;
use crate::state::Written;

/// Each revision needs about three times the tries of the last one. This allows about a dozen.
const TRIES: u128 = 1 << 20;

fn is_stamp(replica: &ReplicaId) -> bool {
    *replica >= ReplicaId::from_u128(u128::MAX - TRIES)
}

/// When a removal was made, in milliseconds since 1970; 0 without a stamp.
fn made_at(body: &Body) -> u64 {
    let Body::Removal { ends, .. } = body else { return 0 };
    ends.last().filter(|(replica, _)| is_stamp(replica)).map_or(0, |(_, time)| *time)
}

impl Members {
    /// Like [`Members::remove`], with the time of the decision.
    ///
    /// With `as_of`, only the changes in that version count, and the removal replaces an earlier one by this admin.
    pub fn revoke(
        &mut self,
        device: &DeviceKey,
        written: &Written,
        as_of: Option<&VersionVector>,
        now_ms: u64,
        identity: &dyn Identity,
    ) -> Result<Vec<Record>, Refused> {
        let held = self.held(device).map(|(id, _)| id).filter(|id| as_of.is_some() || !self.is_silenced(id));
        let mut removals = Vec::new();
        for (by, of) in self.under(held.collect(), &identity.device())? {
            let mut written = written.clone();
            let counts = self.known_under(&of, &written);
            for ((_, writer), replica, seq) in &mut written.0 {
                *seq = as_of.map_or(*seq, |version| version.seq(replica).min(*seq));
                // The device may have revoked members below it. That record is gone, so their ends must not move up.
                if writer != device {
                    *seq = counts.iter().find(|(id, _)| id == replica).map_or(0, |(_, end)| *end.min(seq));
                }
            }
            let mut without = self.clone();
            self.rival(&Body::Removal { by, of, ends: counts })
                .iter()
                .for_each(|rival| without.take_out(rival));
            removals.push(self.stamped(by, of, &without.known_under(&of, &written), now_ms)?);
        }
        self.say(removals, identity)
    }

    /// A removal that replaces the one in its slot.
    fn stamped(&self, by: RecordId, of: RecordId, ends: &Ended, now_ms: u64) -> Result<Body, Refused> {
        let rival = self.rival(&Body::Removal { by, of, ends: Ended::default() });
        let time = rival.map_or(0, |rival| made_at(&self.records[&rival].body).saturating_add(1)).max(now_ms);
        let mut bodies = (0..TRIES).map(|number| {
            let ends = ends.iter().copied().filter(|(replica, _)| !is_stamp(replica)).take(MEMBER_ENDS - 1);
            let ends = ends.chain([(ReplicaId::from_u128(u128::MAX - number), time)]).collect();
            Body::Removal { by, of, ends: Ended::new(ends).unwrap_or_default() }
        });
        bodies.find(|body| rival.is_none_or(|rival| name(&self.space, body) < rival)).ok_or(Refused::Full)
    }

    pub(super) fn note_displaced(&mut self, id: &RecordId, winner: &Body, identity: &dyn Identity) {
        let body = &self.records[id].body;
        if made_at(body) > made_at(winner) && self.signer(body) == Ok(identity.device()) {
            self.displaced.push(body.clone());
        }
    }

    /// Signs again each own removal that an earlier one has replaced, and returns the records to send.
    ///
    /// That happens to a device restored from a backup, which did not know the earlier removal. Call it after new
    /// records arrived and before the engine gets the [writers](Members::writers).
    pub fn reassert(&mut self, identity: &dyn Identity) -> Vec<Record> {
        let mut records = Vec::new();
        for body in core::mem::take(&mut self.displaced) {
            if let Body::Removal { by, of, ends } = &body
                && let Ok(again) = self.stamped(*by, *of, ends, made_at(&body))
            {
                records.extend(self.say(alloc::vec![again], identity).unwrap_or_default());
            }
        }
        records
    }
}
