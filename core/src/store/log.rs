//! The values of the table `log`: a delta with its chain link, its signature and its fate. They are read in place.

use alloc::vec::Vec;

use crate::clock::Timestamp;
use crate::codec::number;
use crate::error::CodecError;
use crate::id::{Chain, Dot, Signature};
use crate::row::stored::{take_array, take_sized};
use crate::row::{Delta, DeltaStart};
use crate::store::StoreError;
use crate::store::format::{damaged, malformed};

/// Bits of the flag byte.
const SIGNED: u8 = 1;
const KILLED: u8 = 2;

/// What this replica did with a delta. The values are bits of the flag byte.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Fate {
    Applied = 0,
    /// Its author was removed from the space before it. Only its puts into documents are live.
    Revoked = 4,
    /// Revoked, and its changes were written again under another id. It is never applied again.
    Rewritten = 8,
    /// Revoked already when a peer sent it. If this device wrote it, it did so in another store.
    ReceivedRevoked = 12,
}

/// Without killed entries and with [`Fate::Applied`], this is postcard's form of chain, signature and delta.
pub(crate) struct StoredDelta<'a> {
    /// The author's chain before the delta.
    pub(crate) previous: Chain,
    /// The author's signature on the chain after the delta, if it is known.
    pub(crate) signature: Option<Signature>,
    pub(crate) fate: Fate,
    /// The encoded entries that the delta killed here. Only closed spaces keep them.
    pub(crate) killed: &'a [u8],
    /// The canonical bytes.
    pub(crate) delta: &'a [u8],
}

impl<'a> StoredDelta<'a> {
    /// The bytes that count against the bound of the log.
    pub(crate) const fn size(&self) -> usize {
        self.delta.len() + self.killed.len()
    }

    pub(crate) fn encode(&self) -> Vec<u8> {
        let Self { previous, signature, fate, killed, delta } = self;
        let mut value = Vec::with_capacity(size_of::<(Chain, Signature)>() + 11 + self.size());
        value.extend_from_slice(&previous.0);
        value.push(u8::from(signature.is_some()) | if killed.is_empty() { 0 } else { KILLED } | *fate as u8);
        signature.iter().for_each(|signature| value.extend_from_slice(&signature.0));
        if !killed.is_empty() {
            number::push_sized(&mut value, killed);
        }
        number::push_sized(&mut value, delta);
        value
    }

    pub(crate) fn decode(mut rest: &'a [u8]) -> Result<Self, CodecError> {
        let previous = Chain(take_array(&mut rest)?);
        let [flags] = take_array(&mut rest)?;
        let mut fates = [Fate::Applied, Fate::Revoked, Fate::Rewritten, Fate::ReceivedRevoked].into_iter();
        let fate =
            fates.find(|fate| *fate as u8 == flags & !(SIGNED | KILLED)).ok_or(CodecError::Malformed)?;
        let signature = if flags & SIGNED == 0 { None } else { Some(Signature(take_array(&mut rest)?)) };
        let killed = if flags & KILLED == 0 { &[] } else { take_sized(&mut rest)? };
        let delta = take_sized(&mut rest)?;
        if rest.is_empty() {
            Ok(Self { previous, signature, fate, killed, delta })
        } else {
            Err(CodecError::Malformed)
        }
    }
}

/// A delta of the log, parsed only up to its timestamp.
pub(crate) struct Logged<'a> {
    /// Its position in the log.
    pub(crate) arrival: u64,
    pub(crate) first: Dot,
    pub(crate) last: Dot,
    pub(crate) timestamp: Timestamp,
    pub(crate) stored: StoredDelta<'a>,
}

impl<'a> Logged<'a> {
    pub(crate) fn parse(key: &[u8], value: &'a [u8]) -> Result<Self, StoreError> {
        let arrival = u64::from_be_bytes(key.try_into().map_err(|_| malformed())?);
        let stored = StoredDelta::decode(value).map_err(damaged)?;
        let DeltaStart { first, len, timestamp } =
            DeltaStart::take(&mut { stored.delta }).map_err(damaged)?;
        let end = first.seq.checked_add(len).filter(|_| first.seq >= 1 && len >= 1).ok_or_else(malformed)?;
        Ok(Self { arrival, first, last: Dot::new(first.replica, end - 1), timestamp, stored })
    }

    /// Decodes the whole delta.
    pub(crate) fn read(&self) -> Result<LogRecord, StoreError> {
        let StoredDelta { previous, signature, fate, killed, delta: bytes } = self.stored;
        let delta = Delta::decode(bytes).map_err(|_| malformed())?;
        Ok(LogRecord {
            arrival: self.arrival,
            delta,
            previous,
            signature,
            fate,
            killed: killed.to_vec(),
            size: bytes.len(),
        })
    }
}

/// A decoded delta of the log. See [`StoredDelta`] for the fields.
#[derive(Clone, Debug)]
pub(crate) struct LogRecord {
    pub(crate) arrival: u64,
    pub(crate) delta: Delta,
    pub(crate) previous: Chain,
    pub(crate) signature: Option<Signature>,
    pub(crate) fate: Fate,
    pub(crate) killed: Vec<u8>,
    /// The length of the delta's canonical bytes.
    pub(crate) size: usize,
}

#[cfg(test)]
mod tests {
    use rejoin_testkit::properties;

    use super::*;
    use crate::codec::{self, BoundedBytes};

    type Posted = (Chain, Option<Signature>, BoundedBytes<1000>);

    fn posted(signed: bool, delta: &[u8]) -> Vec<u8> {
        let signature = signed.then_some(Signature([2; 64]));
        codec::encode::<Posted>(&(Chain([1; 32]), signature, BoundedBytes::new(delta.to_vec()).unwrap()))
    }

    properties! {
        fn a_stored_delta_is_what_postcard_makes_of_it(signed: bool, delta: Vec<u8>) -> bool {
            let bytes = posted(signed, &delta);
            let stored = StoredDelta::decode(&bytes).unwrap();
            stored.delta == delta && stored.signature.is_some() == signed && stored.encode() == bytes
        }

        /// Both readers accept the same damaged bytes.
        fn what_postcard_refuses_is_refused(signed: bool, delta: Vec<u8>, at: usize, byte: u8, cut: bool) -> bool {
            let mut bytes = posted(signed, &delta);
            let at = at % bytes.len();
            bytes[at] ^= byte;
            if cut {
                bytes.truncate(at);
            }
            let beside_more = bytes.get(size_of::<Chain>()).is_some_and(|beside| beside & !SIGNED != 0);
            beside_more || StoredDelta::decode(&bytes).is_ok() == codec::decode::<Posted>(&bytes).is_ok()
        }

        fn killed_entries_are_stored_with_the_delta(signed: bool, killed: Vec<u8>, delta: Vec<u8>) -> bool {
            let signature = signed.then_some(Signature([2; 64]));
            let fate = [Fate::Applied, Fate::Revoked, Fate::ReceivedRevoked, Fate::Rewritten][killed.len() % 4];
            let bytes = StoredDelta { previous: Chain([1; 32]), signature, fate, killed: &killed, delta: &delta }.encode();
            let stored = StoredDelta::decode(&bytes).unwrap();
            let cut_short = (0..bytes.len()).all(|end| StoredDelta::decode(&bytes[..end]).is_err());
            let beside = (stored.signature, stored.fate) == (signature, fate);
            beside && (stored.killed, stored.delta) == (&killed[..], &delta[..]) && cut_short
        }
    }
}
