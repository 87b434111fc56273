//! Reads the log into frames, for live sync and for the tail of a snapshot.

use alloc::collections::BTreeMap;
use core::ops::Range;

use crate::clock::VersionVector;
use crate::id::{Dot, ReplicaId};
use crate::replica::Space;
use crate::state::log;
use crate::store::log::LogRecord;
use crate::store::{Store, StoreError};
use crate::sync::message::{Deltas, Intro, Previous};
use crate::sync::pack::{Known, Packer};

/// The deltas of one frame, their unpacked size, and the last seq of each replica.
pub(crate) struct Packed {
    pub(super) deltas: Deltas,
    pub(super) bytes: usize,
    pub(super) ends: BTreeMap<ReplicaId, u64>,
}

/// Whether the deltas in `range` that `peer` lacks have more than `bytes`.
pub(super) fn exceeds<S: Store>(
    space: &Space<S>,
    range: Range<u64>,
    peer: &VersionVector,
    bytes: usize,
) -> Result<bool, StoreError> {
    let mut sum = 0;
    log::scan(space.overlay.store(), range.start, &mut |logged| {
        if logged.arrival < range.end && !peer.contains(&logged.last) {
            sum += logged.stored.delta.len();
        }
        Ok(logged.arrival + 1 < range.end && sum <= bytes)
    })?;
    Ok(sum > bytes)
}

/// Packs one frame of the deltas in `range` that `peer` lacks, and advances both. If `may_name`, rows are named by known dots.
/// `previous` gets a record and the peer's seq of its replica.
pub(super) fn pack_log<S: Store>(
    space: &Space<S>,
    range: &mut Range<u64>,
    peer: &mut VersionVector,
    mut packer: Packer,
    max_bytes: usize,
    may_name: bool,
    mut previous: impl FnMut(&LogRecord, u64) -> Previous,
) -> Result<Option<Packed>, StoreError> {
    let mut ends = BTreeMap::new();
    let mut next = range.end;
    log::scan(space.overlay.store(), range.start, &mut |logged| {
        let Dot { replica, seq: last } = logged.last;
        let seq = peer.seq(&replica);
        if logged.arrival >= range.end || last <= seq {
            return Ok(logged.arrival < range.end);
        }
        // The size is checked first, because decoding costs more than packing.
        let record =
            packer.has_room(logged.stored.delta.len(), max_bytes).then(|| logged.read()).transpose()?;
        let Some(record) = record.filter(|record| packer.can_name(record)) else {
            next = logged.arrival;
            return Ok(false);
        };
        let head = (seq == 0).then(|| space.durable.heads.get(&replica)).flatten();
        let intro = head.map(|head| Intro { device: head.device, nonce: head.nonce });
        let seen = |row: &[u8]| space.dot_seen(row, peer);
        let known = Known { replaced: &space.log.replaced, seen: &seen };
        packer.push(&record, previous(&record, seq), intro, may_name.then_some(&known));
        peer.observe(replica, last);
        ends.insert(replica, last);
        Ok(true)
    })?;
    range.start = next;
    let bytes = packer.bytes();
    Ok((!packer.is_empty()).then(|| Packed { deltas: packer.finish(), bytes, ends }))
}
