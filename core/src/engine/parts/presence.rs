//! The values of one presence topic. `engine/presence.rs` publishes and receives them.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use crate::codec::BoundedBytes;
use crate::id::DeviceKey;
use crate::limits::{PRESENCE_BYTES, PRESENCE_LONGEST_MS};
use crate::resilience::{Bucket, PhiDetector};

/// The minimum time between two beats of a device, in milliseconds. Users cannot see faster updates.
pub(crate) const LEAST_MS: u64 = 50;

/// The presence of one device.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Present {
    /// The key of the device.
    pub device: DeviceKey,
    /// The value that it published.
    pub value: Vec<u8>,
    /// Milliseconds since its last beat arrived.
    pub age_ms: u64,
}

/// The local value for one topic, and the values received from other devices.
#[derive(Default)]
pub(crate) struct Presence {
    pub(crate) own: Option<Own>,
    /// The number of the last published beat, and its time by the monotonic clock.
    pub(crate) number: u64,
    pub(crate) said_at: Option<u64>,
    pub(crate) others: BTreeMap<DeviceKey, Heard>,
    pub(crate) changed: bool,
}

pub(crate) struct Own {
    /// `None` if this device is leaving.
    pub(crate) value: Option<BoundedBytes<PRESENCE_BYTES>>,
    pub(crate) lives_ms: u32,
    /// When the next beat is due.
    pub(crate) due: u64,
}

pub(crate) struct Heard {
    pub(crate) number: u64,
    pub(crate) at: u64,
    pub(crate) until: u64,
    pub(crate) detector: PhiDetector,
    /// The rate limit for relaying the device's beats.
    pub(crate) relayed: Bucket,
    /// `None` after a goodbye. The record stays until it expires, so that late beats are ignored.
    pub(crate) value: Option<Vec<u8>>,
}

impl Presence {
    pub(crate) fn set(&mut self, now: u64, value: Option<&[u8]>, lives_ms: u32) -> bool {
        let value = match value.map(|bytes| BoundedBytes::new(bytes.to_vec())) {
            Some(None) => return false,
            Some(value) => value,
            None => None,
        };
        if value.is_none() && self.own.is_none() {
            return true;
        }
        // A goodbye must last as long as the earlier beats, which may arrive after it.
        let before = self.own.as_ref().filter(|_| value.is_none()).map_or(0, |own| own.lives_ms);
        let lives_ms = lives_ms.max(before).min(PRESENCE_LONGEST_MS);
        // A goodbye is sent at once, because the device may be about to stop.
        let said = self.said_at.filter(|_| value.is_some());
        let due = said.map_or(now, |said| now.max(said + LEAST_MS));
        self.own = Some(Own { value, lives_ms, due });
        true
    }

    pub(crate) fn shown(&self, now: u64) -> Vec<Present> {
        let here = self.others.iter().filter(|(_, heard)| heard.until > now);
        let shown = here.filter_map(|(device, heard)| {
            let value = heard.value.clone()?;
            Some(Present { device: *device, value, age_ms: now.saturating_sub(heard.at) })
        });
        shown.collect()
    }

    /// Drops expired devices. Returns whether anything has changed since the last call.
    pub(crate) fn has_changed(&mut self, now: u64) -> bool {
        let Self { others, changed, .. } = self;
        others.retain(|_, heard| {
            let is_over = heard.until <= now;
            *changed |= is_over && heard.value.is_some();
            !is_over
        });
        core::mem::take(changed)
    }

    /// The time of the next beat or expiry.
    pub(crate) fn due(&self) -> Option<u64> {
        let over = self.others.values().map(|heard| heard.until).min();
        self.own.as_ref().map(|own| own.due).into_iter().chain(over).min()
    }
}
