//! The table of claims: a state machine without IO. Hubs that apply the same log have the same table.
//!
//! **Time.** The table has a clock of its own, which never runs faster than the leaders' clocks. Each entry of the log carries a
//! reading of its leader's monotonic clock. The table adds the difference between two neighbouring readings of one *session*: one
//! process, as the leader of one term. The time between two sessions does not count. So a change of leader lengthens leases and
//! never shortens them, and no wall clock matters.
//!
//! **Tokens** come from a counter. The index of the entry would not do, because one entry may grant a key twice.

use std::collections::{BTreeMap, BTreeSet};

use rejoin::claims::wire::{Act, Held, Id, Reply};
use serde::{Deserialize, Serialize};

/// The room for claims. It bounds the memory of a hub, and its snapshot.
pub const ROOM_BYTES: usize = 32 << 20;
/// What a claim counts beside its key and its holder's name.
pub const CLAIM_BYTES: usize = 100;
/// Devices that can be allowed by their ids.
const DEVICES: usize = 10_000;

/// A reading of a leader's monotonic clock.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Stamp {
    /// Random for each session.
    pub session: u64,
    /// The time since the session began.
    pub micros: u64,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Grant {
    holder: String,
    device: Option<Id>,
    token: u64,
    /// Changes with each request that the holder may count a lease from.
    revision: u64,
    /// The last microsecond of the lease.
    until: Option<u64>,
}

/// The agreed state. A request has a device, or `None` if a hub made it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Claims {
    /// The table's clock, in microseconds.
    now: u64,
    last: Option<Stamp>,
    token: u64,
    revision: u64,
    grants: BTreeMap<String, Grant>,
    /// The keys with a lease, by its end.
    leases: BTreeSet<(u64, String)>,
    bytes: usize,
    is_open: bool,
    devices: BTreeSet<Id>,
}

impl Claims {
    /// Moves the clock, and ends the leases that are over. `None` stands for a reading that cannot be trusted.
    pub fn advance(&mut self, stamp: Option<Stamp>) {
        if let (Some(last), Some(next)) = (std::mem::replace(&mut self.last, stamp), stamp)
            && last.session == next.session
        {
            self.now += next.micros.saturating_sub(last.micros);
        }
        while let Some((_, key)) = self.leases.first().filter(|(until, _)| *until < self.now).cloned() {
            self.remove(&key);
        }
    }

    /// Returns whether a device may use the group at all.
    pub fn admits(&self, device: Option<Id>) -> bool {
        device.is_none_or(|device| self.is_open || self.devices.contains(&device))
    }

    /// Returns whether a device may make this request.
    pub fn permits(&self, device: Option<Id>, act: &Act) -> bool {
        match act {
            Act::Claim { .. } | Act::Read(_) | Act::Release { holder: Some(_), .. } => self.admits(device),
            Act::Release { holder: None, .. } | Act::Allow { .. } | Act::Skip(_) => device.is_none(),
        }
    }

    /// Carries out a request that has passed [`Act::check`].
    pub fn apply(&mut self, device: Option<Id>, act: Act) -> Reply {
        if !self.permits(device, &act) {
            return Reply::NotAllowed;
        }
        match act {
            Act::Claim { key, holder, ttl_ms, token } => self.claim(key, (holder, device), ttl_ms, token),
            Act::Release { key, holder, revision } => {
                let is_its = |grant: &&Grant| holder.as_ref().is_none_or(|name| grant.is_of(name, device));
                match self.grants.get(&key).filter(is_its) {
                    None => Reply::NotHeld,
                    Some(grant) if revision != Some(grant.revision) => Reply::Confirm(grant.revision),
                    Some(_) => {
                        self.remove(&key);
                        Reply::Done
                    }
                }
            }
            Act::Read(key) => self.grants.get(&key).map_or(Reply::NotHeld, |grant| grant.shown(self.now)),
            Act::Allow { device, is_allowed } => self.allow(device, is_allowed),
            Act::Skip(token) => {
                self.token = self.token.max(token);
                Reply::Done
            }
        }
    }

    /// Returns whether time matters to any claim.
    pub fn has_leases(&self) -> bool {
        !self.leases.is_empty()
    }

    /// Returns the number of claims, and the highest token.
    pub fn counts(&self) -> (u64, u64) {
        (self.grants.len() as u64, self.token)
    }

    /// Returns whether every device may claim, and how many may by their ids.
    pub fn access(&self) -> (bool, u64) {
        (self.is_open, self.devices.len() as u64)
    }

    fn claim(
        &mut self,
        key: String,
        (holder, device): (String, Option<Id>),
        ttl_ms: Option<u64>,
        renewed: Option<u64>,
    ) -> Reply {
        let wanted = ttl_ms.map(|ttl| self.now.saturating_add(ttl.saturating_mul(1000)));
        let (token, until) = match self.grants.get(&key) {
            // A delayed request with a short lease must not cut a later, longer one.
            Some(grant)
                if grant.is_of(&holder, device) && renewed.is_none_or(|token| token == grant.token) =>
            {
                (grant.token, grant.until.zip(wanted).map(|(has, wanted)| has.max(wanted)))
            }
            _ if renewed.is_some() => return Reply::NotHeld,
            Some(grant) => return grant.shown(self.now),
            None if self.bytes + cost(&key, &holder) > ROOM_BYTES => return Reply::Full,
            None => (self.token + 1, wanted),
        };
        self.remove(&key);
        self.token = self.token.max(token);
        self.revision += 1;
        self.bytes += cost(&key, &holder);
        self.leases.extend(until.map(|until| (until, key.clone())));
        self.grants.insert(key, Grant { holder, device, token, revision: self.revision, until });
        Reply::Granted(token)
    }

    fn allow(&mut self, device: Option<Id>, is_allowed: bool) -> Reply {
        match device {
            None => self.is_open = is_allowed,
            Some(device) if !is_allowed => _ = self.devices.remove(&device),
            Some(device) if self.devices.len() < DEVICES || self.devices.contains(&device) => {
                _ = self.devices.insert(device)
            }
            Some(_) => {
                return Reply::Invalid(format!("at most {DEVICES} devices can be allowed by their ids"));
            }
        }
        Reply::Done
    }

    fn remove(&mut self, key: &str) {
        let Some((key, grant)) = self.grants.remove_entry(key) else { return };
        self.bytes -= cost(&key, &grant.holder);
        if let Some(until) = grant.until {
            self.leases.remove(&(until, key));
        }
    }
}

impl Grant {
    fn is_of(&self, holder: &str, device: Option<Id>) -> bool {
        self.holder == holder && self.device == device
    }

    fn shown(&self, now: u64) -> Reply {
        let remaining_ms = self.until.map(|until| until.saturating_sub(now).div_ceil(1000));
        Reply::Held(Held {
            holder: self.holder.clone(),
            device: self.device,
            token: self.token,
            remaining_ms,
        })
    }
}

const fn cost(key: &str, holder: &str) -> usize {
    key.len() + holder.len() + CLAIM_BYTES
}
