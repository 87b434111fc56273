//! The log: recent deltas in arrival order, bounded.
//!
//! Arrival order is a causal order, so a replay can be applied as it comes. Dropping the oldest delta of a replica raises
//! its floor: above the floors the log is complete, and a peer whose vector reaches every floor can be served from it
//! exactly. Stored signatures vouch for the chain up to their delta; the newest delta of each replica always has one.
//!
//! In a closed space a delta is kept with what it killed here, for as long as it is kept: see [`super::void`].

use alloc::vec::Vec;
use core::ops::ControlFlow;

use crate::clock::{Timestamp, VersionVector};
use crate::codec::number;
use crate::error::CodecError;
use crate::id::{Chain, Dot, ReplicaId, Signature};
use crate::row::Delta;
use crate::row::stored::take_array;
use crate::state::{Space, overlay};
use crate::store::{Commit, Store, StoreError, Table};

/// A stored delta, its own bytes last: postcard's form of it, byte for byte, read in place.
struct Stored<'a> {
    previous: Chain,
    signature: Option<Signature>,
    fate: Fate,
    /// What it killed, if that is kept.
    killed: &'a [u8],
    delta: &'a [u8],
}

/// Bits of the byte that says what stands beside a delta.
const SIGNED: u8 = 1;
const KILLED: u8 = 2;
const VOID: u8 = 4;
const MOVED: u8 = 8;
const HEARD: u8 = VOID | MOVED;

/// What became here of a delta.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Fate {
    /// It was applied.
    Counts,
    /// It was written beyond [where its writer ends](super::writers), and left no trace in rows but those of documents.
    Void,
    /// The same, and it came so from a peer: if this device has written it once, it was another store that did.
    Heard,
    /// The same, and what it wrote was written again under another id: it is never to count again.
    Moved,
}

impl Fate {
    const fn bits(self) -> u8 {
        match self {
            Self::Counts => 0,
            Self::Void => VOID,
            Self::Heard => HEARD,
            Self::Moved => MOVED,
        }
    }
}

impl<'a> Stored<'a> {
    fn encode(&self) -> Vec<u8> {
        let Self { previous, signature, fate, killed, delta } = self;
        let mut value = Vec::with_capacity(MORE_BYTES + killed.len() + delta.len());
        value.extend_from_slice(&previous.0);
        let has_killed = if killed.is_empty() { 0 } else { KILLED };
        value.push(u8::from(signature.is_some()) | has_killed | fate.bits());
        signature.iter().for_each(|signature| value.extend_from_slice(&signature.0));
        if has_killed != 0 {
            number::push(&mut value, killed.len() as u64);
            value.extend_from_slice(killed);
        }
        number::push(&mut value, delta.len() as u64);
        value.extend_from_slice(delta);
        value
    }

    fn decode(value: &'a [u8]) -> Result<Self, CodecError> {
        let mut rest = value;
        let previous = Chain(take_array(&mut rest)?);
        let [beside] = take_array(&mut rest)?;
        let fate = match beside & !(SIGNED | KILLED) {
            0 => Fate::Counts,
            VOID => Fate::Void,
            HEARD => Fate::Heard,
            MOVED => Fate::Moved,
            _ => return Err(CodecError::Malformed),
        };
        let signature = match beside & SIGNED {
            0 => None,
            _ => Some(Signature(take_array(&mut rest)?)),
        };
        let mut killed: &[u8] = &[];
        if beside & KILLED != 0 {
            let size = usize::try_from(number::take(&mut rest)?).ok();
            let parts = size.and_then(|size| rest.split_at_checked(size)).ok_or(CodecError::Malformed)?;
            (killed, rest) = parts;
        }
        let size = number::take(&mut rest)?;
        if size == rest.len() as u64 {
            Ok(Self { previous, signature, fate, killed, delta: rest })
        } else {
            Err(CodecError::Malformed)
        }
    }
}

/// What is stored beside a delta, at most.
const MORE_BYTES: usize = size_of::<Chain>() + 1 + size_of::<Signature>() + 10;

/// How a delta begins: all that is asked of most that are only counted or dropped, and read without the rest.
pub(super) struct Start {
    pub(super) replica: ReplicaId,
    pub(super) first_seq: u64,
    pub(super) last_seq: u64,
    pub(super) timestamp: Timestamp,
    pub(super) fate: Fate,
    /// Bytes of the delta, and of what is kept with it.
    size: usize,
}

impl Start {
    /// Of a stored delta.
    fn decode(value: &[u8]) -> Result<Self, CodecError> {
        let Stored { killed, fate, delta: mut rest, .. } = Stored::decode(value)?;
        let size = rest.len() + killed.len();
        let replica = ReplicaId::from_bytes(take_array(&mut rest)?);
        let (first_seq, len) = (number::take(&mut rest)?, number::take(&mut rest)?);
        let last_seq = first_seq.checked_add(len).and_then(|end| end.checked_sub(1));
        let last_seq =
            last_seq.filter(|last| 1 <= first_seq && first_seq <= *last).ok_or(CodecError::Malformed)?;
        let timestamp = Timestamp(u64::from_le_bytes(take_array(&mut rest)?));
        Ok(Self { replica, first_seq, last_seq, timestamp, fate, size })
    }
}

/// A delta that a commit makes durable, of whomever it is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Arrived {
    /// Its last dot, which is its name on every device.
    pub last: Dot,
    /// How many dots it has.
    pub len: u64,
    /// When it was made, by its author's clock.
    pub timestamp: Timestamp,
}

/// The deltas that a commit makes durable, in causal order. What a bulk sync brings has none.
pub fn arrived(commit: &Commit) -> impl Iterator<Item = Arrived> {
    let logged = commit.changes.iter().filter(|(table, ..)| *table == Table::Log);
    logged.filter_map(|(_, _, value)| Start::decode(value?).ok()).map(|start| {
        let Start { replica, first_seq, last_seq, timestamp, .. } = start;
        Arrived { last: Dot { replica, seq: last_seq }, len: last_seq - first_seq + 1, timestamp }
    })
}

/// A delta of the log.
#[derive(Clone, Debug)]
pub(crate) struct LogRecord {
    /// Its arrival number.
    pub(crate) arrival: u64,
    pub(crate) delta: Delta,
    /// Its author's chain before it.
    pub(crate) previous: Chain,
    /// Its author's signature on the chain after it, if one is known.
    pub(crate) signature: Option<Signature>,
    pub(super) fate: Fate,
    /// What it killed here, where that is kept, as [`super::void`] writes it.
    pub(super) killed: Vec<u8>,
    /// Bytes of the delta.
    pub(crate) size: usize,
}

pub(super) fn decode(key: &[u8], value: &[u8]) -> Result<LogRecord, StoreError> {
    let arrival = key.try_into().map(u64::from_be_bytes);
    let (Ok(arrival), Ok(stored)) = (arrival, Stored::decode(value)) else {
        return Err(overlay::damaged(CodecError::Malformed));
    };
    let Stored { previous, signature, fate, killed, delta: bytes } = stored;
    let delta = Delta::decode(bytes).map_err(|_| overlay::damaged(CodecError::Malformed))?;
    Ok(LogRecord { arrival, delta, previous, signature, fate, killed: killed.to_vec(), size: bytes.len() })
}

/// A delta of the log that may not be wanted whole.
pub(super) struct Logged<'a> {
    pub(super) start: Start,
    key: &'a [u8],
    value: &'a [u8],
}

impl Logged<'_> {
    /// All of it.
    pub(super) fn read(&self) -> Result<LogRecord, StoreError> {
        decode(self.key, self.value)
    }
}

impl<S: Store> Space<S> {
    /// Appends a delta, then drops the oldest ones beyond the bound.
    pub(super) fn append_log(
        &mut self,
        delta: Vec<u8>,
        previous: Chain,
        signature: Option<Signature>,
        fate: Fate,
    ) -> Result<(), StoreError> {
        let killed = core::mem::take(&mut self.killed).encode();
        let size = (delta.len() + killed.len()) as u64;
        let arrival = self.log.next.to_be_bytes().to_vec();
        let stored = Stored { previous, signature, fate, killed: &killed, delta: &delta };
        self.overlay.put(Table::Log, arrival, stored.encode());
        self.log.next += 1;
        self.log.bytes += size;
        self.trim_log(self.log_limit)
    }

    /// Drops the oldest deltas until the log has at most `bytes`.
    pub(super) fn trim_log(&mut self, bytes: u64) -> Result<(), StoreError> {
        while self.log.bytes > bytes {
            let key = self.log.first.to_be_bytes();
            let value = self.overlay.get(Table::Log, &key)?;
            let oldest = value.ok_or(CodecError::Malformed).and_then(|value| Start::decode(&value));
            let Start { replica, last_seq, size, .. } = oldest.map_err(overlay::damaged)?;
            self.overlay.delete(Table::Log, key.to_vec());
            self.log.first += 1;
            self.log.bytes -= size as u64;
            if let Some(head) = self.heads.0.get_mut(&replica) {
                head.floor = head.floor.max(last_seq);
            }
            self.touch_head(replica);
        }
        Ok(())
    }

    /// Visits the log in memory, oldest first.
    pub(super) fn visit_log(
        &self,
        visit: &mut dyn FnMut(&Logged<'_>) -> Result<(), StoreError>,
    ) -> Result<(), StoreError> {
        let mut result = Ok(());
        self.overlay.scan(Table::Log, &[], &mut |key, value| {
            let start = Start::decode(value).map_err(overlay::damaged);
            result = start.and_then(|start| visit(&Logged { start, key, value }));
            if result.is_ok() { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
        })?;
        result
    }

    /// The deltas of a replica after `seq` that the log holds, in memory.
    pub(super) fn logged_after(&self, replica: &ReplicaId, seq: u64) -> Result<Vec<LogRecord>, StoreError> {
        let mut records = Vec::new();
        self.visit_log(&mut |logged| {
            if logged.start.replica == *replica && logged.start.first_seq > seq {
                records.push(logged.read()?);
            }
            Ok(())
        })?;
        Ok(records)
    }

    /// Puts a delta in the place of one of the same arrival number, which took so many bytes with what it killed.
    pub(super) fn replace_in_log(&mut self, size: usize, record: &LogRecord) {
        let LogRecord { arrival, delta, previous, signature, fate, killed, .. } = record;
        let delta = delta.encode();
        self.log.bytes = self.log.bytes + (delta.len() + killed.len()) as u64 - size as u64;
        let (previous, signature, fate) = (*previous, *signature, *fate);
        let stored = Stored { previous, signature, fate, killed, delta: &delta }.encode();
        self.overlay.put(Table::Log, arrival.to_be_bytes().to_vec(), stored);
    }

    /// Visits durable deltas from arrival number `from` on.
    pub(crate) fn read_log(
        &self,
        from: u64,
        visit: &mut dyn FnMut(LogRecord) -> ControlFlow<()>,
    ) -> Result<(), StoreError> {
        let mut failed = None;
        self.overlay.store().scan(
            Table::Log,
            &from.to_be_bytes(),
            &mut |key, value| match decode(key, value) {
                Ok(record) => visit(record),
                Err(error) => {
                    failed = Some(error);
                    ControlFlow::Break(())
                }
            },
        )?;
        failed.map_or(Ok(()), Err)
    }

    /// Visits durable deltas from the newest back.
    pub(crate) fn read_log_back(
        &self,
        visit: &mut dyn FnMut(LogRecord) -> ControlFlow<()>,
    ) -> Result<(), StoreError> {
        let end = self.durable.log.next.to_be_bytes();
        let mut failed = None;
        self.overlay.store().scan_back(Table::Log, &end, &mut |key, value| match decode(key, value) {
            Ok(record) => visit(record),
            Err(error) => {
                failed = Some(error);
                ControlFlow::Break(())
            }
        })?;
        failed.map_or(Ok(()), Err)
    }

    /// The number that the next delta will have, in memory.
    pub(crate) const fn arrivals(&self) -> u64 {
        self.log.next
    }

    /// Whether the durable log holds everything that somebody at `peer` lacks.
    pub(crate) fn log_covers(&self, peer: &VersionVector) -> bool {
        // A fork counts as soon as it is seen: what would be replayed is refused on the other side.
        self.durable.heads.iter().all(|(replica, head)| {
            let forked = self.heads.get(replica).is_some_and(|head| head.forked);
            let floor = if forked { head.seq } else { head.floor };
            floor <= peer.seq(replica)
        })
    }

    /// The arrival number of the first durable delta that somebody at `peer` lacks, given that the log covers it. Costs
    /// what lies behind it: the log is read from its end.
    pub(crate) fn log_start(&self, peer: &VersionVector) -> Result<u64, StoreError> {
        let lacking = |(replica, head): (_, &super::Head)| head.seq.saturating_sub(peer.seq(replica));
        let mut missing = self.durable.heads.iter().map(lacking).fold(0, u64::saturating_add);
        let mut start = self.durable.log.next;
        if missing == 0 {
            return Ok(start);
        }
        let mut failed = None;
        self.overlay.store().scan_back(Table::Log, &start.to_be_bytes(), &mut |key, value| {
            match (key.try_into().map(u64::from_be_bytes), Start::decode(value)) {
                (Ok(arrival), Ok(Start { replica, first_seq, last_seq, .. })) => {
                    let known = peer.seq(&replica).max(first_seq - 1);
                    if last_seq > known {
                        start = arrival;
                        missing = missing.saturating_sub(last_seq - known);
                    }
                }
                _ => failed = Some(overlay::damaged(CodecError::Malformed)),
            }
            if missing == 0 || failed.is_some() { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
        })?;
        failed.map_or(Ok(start), Err)
    }

    /// When the oldest durable change of this device that `known` lacks was made, by its clock; none in the log, none here.
    /// Costs what lies behind it: the log is read from its end.
    pub(crate) fn own_beyond_since(&self, known: &VersionVector) -> Result<Option<Timestamp>, StoreError> {
        let device = self.identity.device();
        let lacking = |replica: &ReplicaId| {
            let head = self.durable.heads.get(replica).filter(|head| head.device == device)?;
            head.seq.checked_sub(known.seq(replica)).filter(|lacking| *lacking > 0)
        };
        let lacked = self.durable.heads.iter().filter_map(|(replica, _)| lacking(replica));
        let mut missing = lacked.fold(0, u64::saturating_add);
        let (mut oldest, mut failed) = (None, None);
        if missing == 0 {
            return Ok(None);
        }
        let end = self.durable.log.next.to_be_bytes();
        self.overlay.store().scan_back(Table::Log, &end, &mut |_, value| {
            match Start::decode(value) {
                Ok(Start { replica, first_seq, last_seq, timestamp, .. }) => {
                    let reached = known.seq(&replica).max(first_seq - 1);
                    if last_seq > reached && lacking(&replica).is_some() {
                        oldest = Some(timestamp);
                        missing = missing.saturating_sub(last_seq - reached);
                    }
                }
                Err(error) => failed = Some(overlay::damaged(error)),
            }
            if missing == 0 || failed.is_some() { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
        })?;
        failed.map_or(Ok(oldest), Err)
    }

    /// The chain of `dot.replica` at `dot.seq`, if memory or the log still knows it.
    pub(crate) fn chain_at(&mut self, dot: Dot) -> Result<Option<Chain>, StoreError> {
        self.seal()?;
        if let Some(head) = self.heads.get(&dot.replica).filter(|head| head.seq == dot.seq) {
            return Ok(Some(head.chain));
        }
        let (mut chain, mut failed) = (None, None);
        self.overlay.scan(Table::Log, &[], &mut |key, value| {
            match decode(key, value) {
                Ok(next) if next.delta.replica == dot.replica && next.delta.first_seq == dot.seq + 1 => {
                    chain = Some(next.previous);
                }
                Ok(_) => {}
                Err(error) => failed = Some(error),
            }
            if chain.is_some() || failed.is_some() {
                ControlFlow::Break(())
            } else {
                ControlFlow::Continue(())
            }
        })?;
        failed.map_or(Ok(chain), Err)
    }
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
            let stored = Stored::decode(&bytes).unwrap();
            stored.delta == delta && stored.signature.is_some() == signed && stored.encode() == bytes
        }

        /// Whatever is done to the bytes: both readers take them, or both refuse them.
        fn what_postcard_refuses_is_refused(signed: bool, delta: Vec<u8>, at: usize, byte: u8, cut: bool) -> bool {
            let mut bytes = posted(signed, &delta);
            let at = at % bytes.len();
            bytes[at] ^= byte;
            if cut {
                bytes.truncate(at);
            }
            let beside_more = bytes.get(size_of::<Chain>()).is_some_and(|beside| beside & !SIGNED != 0);
            beside_more || Stored::decode(&bytes).is_ok() == codec::decode::<Posted>(&bytes).is_ok()
        }

        fn what_a_delta_killed_stands_beside_it(signed: bool, killed: Vec<u8>, delta: Vec<u8>) -> bool {
            let signature = signed.then_some(Signature([2; 64]));
            let fate = [Fate::Counts, Fate::Void, Fate::Heard, Fate::Moved][killed.len() % 4];
            let bytes = Stored { previous: Chain([1; 32]), signature, fate, killed: &killed, delta: &delta }.encode();
            let stored = Stored::decode(&bytes).unwrap();
            let cut_short = (0..bytes.len()).all(|end| Stored::decode(&bytes[..end]).is_err());
            let beside = (stored.signature, stored.fate) == (signature, fate);
            beside && (stored.killed, stored.delta) == (&killed[..], &delta[..]) && cut_short
        }
    }
}
