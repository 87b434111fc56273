//! Presence: which devices are online, and a short-lived value for each, such as a cursor, a selection or "is typing".
//!
//! Problem: such values change many times a second and are soon obsolete. As rows they would fill the logs and disks of all
//! devices, even those that were offline.
//!
//! Idea: each device publishes its value by gossip in a signed *beat*, and repeats it periodically. A receiver shows the value
//! until the beat's time to live ends, by the receiver's clock. Nothing is stored or part of the root. A lost beat is not resent,
//! so delivery is at most once. A device numbers its beats by its clock, so that receivers ignore late and duplicate ones. A
//! device that leaves publishes a goodbye. A device that disappears is dropped when its value expires.
//!
//! When a new device appears, all others publish again soon, at staggered times. So the new device need not wait.
//!
//! Hosts use the same mechanism for *sightings*, separately from the app's values: which peers a device sees, and which services
//! it runs. Sightings are shown until their device is [suspected](PhiDetector). On a lossless network, that is sooner than any
//! time to live that suits all networks.

use alloc::vec::Vec;
use core::time::Duration;

use crate::boundary::{Event, Now, Output, Verdict};
use crate::codec::{self, BoundedBytes};
use crate::engine::machine::Engine;
use crate::engine::parts::presence::{Heard, LEAST_MS, Own, Presence, Present};
use crate::id::{DeviceKey, SpaceId, domain, hash};
use crate::limits::{PRESENCE_LONGEST_MS, PRESENT};
use crate::resilience::{Bucket, PhiDetector};
use crate::store::Store;
use crate::sync::message::{Beat, Gossip};

/// The largest burst of beats that is relayed for one device. Beats that were sent apart may arrive together.
const BURST: u32 = 20;
/// The number of beats within one time to live. Two of three may be lost.
const TIMES: u64 = 3;
/// Milliseconds between connecting to a peer and publishing again. Gossip needs some time to use the new link.
const SETTLE_MS: u64 = 1200;

/// The kind of a beat.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Topic {
    Presence,
    Sightings,
}

/// The hash that a beat's signature covers.
fn signed(topic: Topic, space: &SpaceId, beat: &Beat) -> [u8; 32] {
    let value = codec::encode(&beat.value);
    let numbers = [beat.number.to_le_bytes(), u64::from(beat.lives_ms).to_le_bytes()].concat();
    let domain = match topic {
        Topic::Presence => domain::PRESENCE,
        Topic::Sightings => domain::SIGHTINGS,
    };
    hash(domain, &[&space.0, &beat.device.0, &numbers, &value])
}

impl<S: Store> Engine<S> {
    /// Publishes the presence of this device until it is set again. The value has at most [`PRESENCE_BYTES`](crate::limits::PRESENCE_BYTES). Peers show it for
    /// `lives_ms` milliseconds after the last beat, at most [`PRESENCE_LONGEST_MS`]. `None` announces that the device leaves.
    /// Returns `false` and changes nothing if the value is too long.
    pub fn set_presence(&mut self, now: Now, value: Option<&[u8]>, lives_ms: u32) -> bool {
        self.tell_time(now);
        self.presence.set(now.mono_ms, value, lives_ms)
    }

    /// The key of this device, which verifies its signatures.
    pub fn device(&self) -> DeviceKey {
        self.space.identity.device()
    }

    /// The presence of the other devices, ordered by device key.
    pub fn present(&self, now: Now) -> Vec<Present> {
        self.presence.shown(now.mono_ms)
    }

    /// Publishes which peers this device sees, and similar facts, in a format that the host defines. The value is sent three
    /// times within `lives_ms`, and shown until the device is suspected. Otherwise like [`Self::set_presence`].
    pub fn set_sightings(&mut self, now: Now, value: Option<&[u8]>, lives_ms: u32) -> bool {
        self.tell_time(now);
        self.sightings.set(now.mono_ms, value, lives_ms)
    }

    /// The sightings of the other devices.
    pub fn sightings(&self, now: Now) -> Vec<Present> {
        self.sightings.shown(now.mono_ms)
    }

    fn talk(&mut self, topic: Topic) -> &mut Presence {
        match topic {
            Topic::Presence => &mut self.presence,
            Topic::Sightings => &mut self.sightings,
        }
    }

    /// Publishes the beats that are due, and drops expired devices.
    pub(super) fn heed_presence(&mut self) {
        let now = self.now.mono_ms;
        for (topic, event) in [(Topic::Presence, Event::Presence), (Topic::Sightings, Event::Sightings)] {
            if self.talk(topic).own.as_ref().is_some_and(|own| own.due <= now) {
                let frame = self.beat(topic);
                self.out.push_back(Output::Publish { frame });
            }
            if self.talk(topic).has_changed(now) {
                self.out.push_back(Output::Event(event));
            }
        }
    }

    fn beat(&mut self, topic: Topic) -> Vec<u8> {
        let (now, device) = (self.now, self.space.identity.device());
        let presence = self.talk(topic);
        let own = presence.own.as_mut().expect("a beat is due");
        presence.number = now.wall_ms.max(presence.number + 1);
        presence.said_at = Some(now.mono_ms);
        own.due = now.mono_ms + (u64::from(own.lives_ms) / TIMES).max(LEAST_MS);
        let mut beat = Beat {
            device,
            number: presence.number,
            lives_ms: own.lives_ms,
            value: own.value.clone(),
            signature: crate::id::Signature([0; 64]),
        };
        // A goodbye is sent once.
        presence.own.take_if(|own| own.value.is_none());
        beat.signature = self.space.identity.sign(&signed(topic, &self.space.id, &beat));
        codec::encode(&match topic {
            Topic::Presence => Gossip::Presence(beat),
            Topic::Sightings => Gossip::Sightings(beat),
        })
    }

    /// Handles a received beat, and decides whether gossip relays it.
    pub(super) fn heard_presence(&mut self, topic: Topic, beat: Beat) -> Verdict {
        let own = self.space.identity.device();
        if beat.lives_ms > PRESENCE_LONGEST_MS
            || !self.space.identity.verify(
                &beat.device,
                &signed(topic, &self.space.id, &beat),
                &beat.signature,
            )
        {
            return Verdict::Reject;
        }
        let now = self.now.mono_ms;
        let presence = self.talk(topic);
        let known = presence.others.get(&beat.device);
        let is_old = known.is_some_and(|heard| heard.number >= beat.number);
        if is_old || beat.device == own || (known.is_none() && presence.others.len() >= PRESENT) {
            return Verdict::Ignore;
        }
        let was = known.and_then(|heard| heard.value.as_deref());
        let was_said = was.is_some();
        let value = beat.value.map(BoundedBytes::into_vec);
        presence.changed |= was != value.as_deref();
        if !was_said && value.is_some() {
            say_soon(&mut presence.own, now + u64::from(own.0[0]) * 2);
        }
        let period = Duration::from_millis(u64::from(beat.lives_ms) / TIMES);
        let mono = Duration::from_millis(now);
        let detector = match known {
            Some(known) if was_said => {
                let mut detector = known.detector.clone();
                detector.heard(mono);
                detector
            }
            _ => PhiDetector::new(period, mono),
        };
        let until = match topic {
            // Only live sightings use the detector. A goodbye is kept until earlier beats can no longer arrive.
            Topic::Sightings if value.is_some() => millis(detector.suspect_at()),
            _ => now + u64::from(beat.lives_ms),
        };
        let fresh = Bucket::new(BURST, Duration::from_millis(LEAST_MS));
        let mut relayed = known.map_or(fresh, |known| known.relayed);
        // A beat over the rate limit applies locally, but is not relayed.
        let verdict = if relayed.take(mono, 1).is_ok() { Verdict::Relay } else { Verdict::Ignore };
        let heard = Heard { number: beat.number, at: now, until, detector, relayed, value };
        presence.others.insert(beat.device, heard);
        verdict
    }

    /// Schedules beats after a stream has opened, because the peer may be new.
    pub(super) fn greet_presence(&mut self) {
        let at = self.now.mono_ms + SETTLE_MS;
        say_soon(&mut self.presence.own, at);
        say_soon(&mut self.sightings.own, at);
    }

    /// The time of the next beat or expiry, over both topics.
    pub(super) fn presence_due(&self) -> Option<u64> {
        self.presence.due().into_iter().chain(self.sightings.due()).min()
    }
}

fn millis(time: Duration) -> u64 {
    u64::try_from(time.as_millis()).unwrap_or(u64::MAX)
}

fn say_soon(own: &mut Option<Own>, at: u64) {
    if let Some(own) = own {
        own.due = own.due.min(at);
    }
}
