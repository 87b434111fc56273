//! Rows with a time to live.
//!
//! Problem: some rows must disappear at a given time, such as a lock, a code, a typing mark or a cache. Devices may be offline
//! then, and their clocks differ. A store that drops a row by its own clock diverges from the others.
//!
//! Idea: the expiry time is part of the payload, so all replicas hold the same bytes and the same root. *Readers* skip expired
//! entries, by the clock of their device. The *author*, or a hub, removes the row an hour later in an ordinary transaction, which
//! frees its storage. Until then a device with a slow clock can still read the row, and a device that was offline still receives
//! it. A row that was overwritten since is not removed.
//!
//! | bytes | |
//! |---|---|
//! | `e0` | no value begins with this byte: versions without expiry treat it as a value of a future version, and hide it |
//! | 8, big endian | milliseconds since 1970 |
//! | the rest | what the row holds until then |

use alloc::vec::Vec;

use crate::id::cut;
use crate::row::{Entry, Kind, Payload, RowKey};

/// The first byte of a payload that expires.
pub(crate) const MARK: u8 = 0xe0;

const HEAD_BYTES: usize = 9;

impl Kind {
    /// Whether rows of this kind may have a time to live. Those are the kinds whose rows each hold one whole value.
    pub const fn may_expire(self) -> bool {
        matches!(self, Self::OR_SET | Self::LWW_MAP | Self::LWW_REGISTER | Self::QUEUE)
    }
}

impl Payload {
    /// The same value with an expiry time, in milliseconds since 1970. `None` if the result is too long for a payload.
    pub fn until(&self, millis: u64) -> Option<Self> {
        let mut bytes = Vec::with_capacity(HEAD_BYTES + self.len());
        bytes.push(MARK);
        bytes.extend(millis.to_be_bytes());
        bytes.extend(self.value());
        Self::new(bytes)
    }

    /// The payload without its expiry time.
    pub fn value(&self) -> &[u8] {
        if self.first() == Some(&MARK) { self.get(HEAD_BYTES..).unwrap_or_default() } else { self }
    }
}

/// The expiry time of a payload of this kind, if it has one, in milliseconds since 1970.
pub fn expiry(kind: Kind, bytes: &Payload) -> Option<u64> {
    let expires = bytes.first() == Some(&MARK) && bytes.len() >= HEAD_BYTES && kind.may_expire();
    expires.then(|| u64::from_be_bytes(cut(&bytes[1..])))
}

/// Whether an entry of this row has expired.
pub(crate) fn is_expired(key: &RowKey, entry: &Entry, now: u64) -> bool {
    expiry(key.kind(), &entry.payload).is_some_and(|millis| millis <= now)
}

/// Calls `show` with the unexpired entries of a row. Returns `None` if all entries have expired.
pub(crate) fn show_lasting<T>(
    key: &RowKey,
    entries: &[Entry],
    now: u64,
    show: impl FnOnce(&[Entry]) -> T,
) -> Option<T> {
    if !entries.iter().any(|entry| is_expired(key, entry, now)) {
        return Some(show(entries));
    }
    let lasting: Vec<Entry> = entries.iter().filter(|entry| !is_expired(key, entry, now)).cloned().collect();
    (!lasting.is_empty()).then(|| show(&lasting))
}

#[cfg(test)]
mod tests {
    use rejoin_testkit::properties;

    use super::*;
    use crate::clock::Timestamp;
    use crate::id::{Dot, ReplicaId};
    use crate::row::Object;
    use crate::value::Value;

    fn entry(key: &RowKey, seq: u64, payload: Payload) -> Entry {
        Entry::new(key, Dot::new(ReplicaId::from_u128(1), seq), Timestamp(seq), payload)
    }

    properties! {
        fn a_payload_keeps_its_value_and_its_last_expiry_time(bytes: Vec<u8>, first: u64, then: u64) -> bool {
            let held = Payload::new(bytes).unwrap();
            let key = Object::new(Kind::LWW_MAP, "a").unwrap().row(b"x").unwrap();
            let until = held.until(first).unwrap().until(then).unwrap();
            let starts_like_one = held.first() == Some(&MARK);
            starts_like_one || (until.value() == &*held && expiry(key.kind(), &until) == Some(then))
        }
    }

    #[test]
    fn the_expiry_mark_begins_no_value_and_applies_only_to_some_kinds() {
        assert!(Value::decode(&[MARK]).is_err());
        let payload = Payload::new(&b"x"[..]).unwrap().until(5).unwrap();
        for kind in 0..=u8::MAX {
            assert_eq!(expiry(Kind(kind), &payload).is_some(), Kind(kind).may_expire());
        }
        let key = Object::new(Kind::LWW_MAP, "a").unwrap().row(b"").unwrap();
        let short = Payload::new(&[MARK, 0, 0][..]).unwrap();
        assert_eq!((short.value(), expiry(key.kind(), &short)), (&[][..], None));
    }

    #[test]
    fn each_entry_expires_at_its_own_time() {
        let key = Object::new(Kind::OR_SET, "a").unwrap().row(b"").unwrap();
        let [one, two] =
            [(1, 5), (2, 9)].map(|(seq, at)| entry(&key, seq, Payload::default().until(at).unwrap()));
        let shown = |now| show_lasting(&key, &[one.clone(), two.clone()], now, <[Entry]>::len);
        assert_eq!([4, 5, 8, 9].map(shown), [Some(2), Some(1), Some(1), None]);
    }
}
