//! The presence payload of this device: the app's value, and the queues that the device works on.
//!
//! Workers must know which other workers are online, so that only one takes each job. That is short-lived state and is
//! not stored. It travels in the device's [presence](crate::Presence), before the app's value.
//!
//! Layout:
//!
//! | bytes | meaning |
//! |---|---|
//! | `e1` | marker that begins no encoded value; a device without workers sends only its value |
//! | 1 | number of queues |
//! | 8 each | first bytes of the BLAKE3 hash of a queue's row prefix |
//! | the rest | the app's value; empty if the app has set none |

use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use rejoin_core::limits::PRESENCE_BYTES;
use rejoin_net::replica::Replica;

use crate::{Error, Result};

/// Default time for which a device stays present after its last announcement.
pub(crate) const LIVES: Duration = Duration::from_secs(15);

const MARK: u8 = 0xe1;

/// Identifies a queue within its space.
pub(crate) type Tag = [u8; 8];

/// The most recently announced presence.
#[derive(Clone, Default)]
pub(crate) struct Payload {
    pub(crate) value: Option<(Vec<u8>, Duration)>,
    /// One tag per worker, so a queue can appear more than once.
    pub(crate) queues: Vec<Tag>,
}

impl Payload {
    /// Encodes the payload. Returns `None` if there is no value and no queue.
    fn to_bytes(&self) -> Option<Vec<u8>> {
        let value = self.value.as_ref().map(|(bytes, _)| bytes.as_slice());
        let mut queues = self.queues.clone();
        queues.sort_unstable();
        queues.dedup();
        if queues.is_empty() {
            return value.map(<[u8]>::to_vec);
        }
        // With more than 255 queues the payload exceeds the size limit, so the capped count is never sent.
        let head = [MARK, u8::try_from(queues.len()).unwrap_or(u8::MAX)];
        Some([&head, queues.as_flattened(), value.unwrap_or_default()].concat())
    }
}

/// Splits a payload into queue tags and the optional value.
fn read(bytes: &[u8]) -> (&[Tag], Option<&[u8]>) {
    let [MARK, count, rest @ ..] = bytes else { return (&[], Some(bytes)) };
    match rest.split_at_checked(usize::from(*count) * size_of::<Tag>()) {
        Some((queues, value)) => (queues.as_chunks().0, (!value.is_empty()).then_some(value)),
        None => (&[], None),
    }
}

/// Returns the app's value in a payload, if there is one.
pub(crate) fn value_in(bytes: &[u8]) -> Option<&[u8]> {
    read(bytes).1
}

/// Returns the queue tags in a payload.
pub(crate) fn tags_in(bytes: &[u8]) -> &[Tag] {
    read(bytes).0
}

/// This device's presence in one space.
#[derive(Default)]
pub(crate) struct Announcement(Mutex<Payload>);

impl Announcement {
    /// Whether this device is present.
    #[cfg(not(target_family = "wasm"))]
    pub(crate) fn is_made(&self) -> bool {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).to_bytes().is_some()
    }

    /// Changes the presence and announces it. Fails and changes nothing if the payload is too long.
    pub(crate) fn change(&self, replica: &Replica, change: impl FnOnce(&mut Payload)) -> Result<()> {
        // The state is replaced as a whole, so it stays valid after a panic.
        let mut current = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let mut next = current.clone();
        change(&mut next);
        let lives = next.value.as_ref().map_or(LIVES, |(_, lives)| *lives);
        let lives_ms = u32::try_from(lives.as_millis()).unwrap_or(u32::MAX);
        let bytes = next.to_bytes();
        if !replica.set_presence(bytes.as_deref(), lives_ms)? {
            let bytes = bytes.map_or(0, |bytes| bytes.len());
            return Err(Error::PresenceTooLong { bytes, most: PRESENCE_BYTES });
        }
        *current = next;
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn encoded(value: Option<&[u8]>, queues: &[Tag]) -> Option<Vec<u8>> {
        Payload { value: value.map(|value| (value.to_vec(), LIVES)), queues: queues.to_vec() }.to_bytes()
    }

    #[test]
    fn a_device_without_workers_sends_only_its_value() {
        assert_eq!(encoded(None, &[]), None);
        assert_eq!(encoded(Some(b"me"), &[]).as_deref(), Some(&b"me"[..]));
        assert_eq!(read(b"me"), (&[][..], Some(&b"me"[..])));
    }

    #[test]
    fn payload_round_trips_and_a_truncated_one_is_empty() {
        let (one, two) = ([1; 8], [2; 8]);
        let bytes = encoded(Some(b"me"), &[two, one, two]).expect("something");
        assert_eq!(read(&bytes), (&[one, two][..], Some(&b"me"[..])));
        let bytes = encoded(None, &[one]).expect("something");
        assert_eq!(read(&bytes), (&[one][..], None));
        assert_eq!(read(&bytes[..9]), (&[][..], None), "cut off");
        assert_eq!(read(&[MARK]), (&[][..], Some(&[MARK][..])), "no value that could be read either");
    }
}
