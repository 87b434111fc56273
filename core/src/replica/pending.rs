//! Local writes that are not sealed yet: those of the running transaction, and the delta that waits for a commit.

use alloc::vec::Vec;

use crate::clock::Timestamp;
use crate::id::Dot;
use crate::row::Payload;
use crate::state::writers::Killed;
use crate::store::RowMap;

#[derive(Default)]
pub(crate) struct LocalWrites {
    pub(crate) pending: Option<Pending>,
    /// Buffers that the transactions of one delta reuse.
    pub(super) staged: RowMap<Staged>,
    /// The number of each changed row in `staged`, and in the overlay.
    pub(super) changes: Vec<(u32, u32)>,
}

/// What a running transaction does to a row.
pub(super) struct Staged {
    /// `None` removes the row.
    pub(super) payload: Option<Payload>,
    /// The put stays even if the row holds that value already.
    pub(super) is_forced: bool,
    /// The put was dropped, because the row holds that value already.
    pub(super) is_dropped: bool,
}

/// The delta of the local transactions since the last seal. Its puts are in the overlay.
pub(crate) struct Pending {
    pub(super) first: Dot,
    pub(super) timestamp: Timestamp,
    pub(super) puts: usize,
    pub(super) kills: Vec<Dot>,
    /// For each offset, the position in `kills` of a dot that the put has replaced.
    replaces: Vec<Option<u32>>,
    pub(super) killed: Option<Killed>,
    /// An upper bound for the canonical bytes of puts and kills.
    pub(super) bytes: usize,
}

impl Pending {
    pub(super) const fn new(first: Dot, timestamp: Timestamp, killed: Option<Killed>) -> Self {
        Self { first, timestamp, puts: 0, kills: Vec::new(), replaces: Vec::new(), killed, bytes: 0 }
    }

    /// The offset of a dot in this delta, if it is one of its own.
    #[inline]
    pub(super) fn offset(&self, dot: &Dot) -> Option<u32> {
        let offset = dot.seq.checked_sub(self.first.seq).filter(|_| dot.replica == self.first.replica)?;
        u32::try_from(offset).ok()
    }

    /// The position in `kills` of the dot that a put has replaced.
    #[inline]
    pub(super) fn replaced(&self, offset: u32) -> Option<u32> {
        *self.replaces.get(offset as usize)?
    }

    /// Call this with ascending offsets.
    #[inline]
    pub(super) fn set_replaced(&mut self, offset: u32, kill: u32) {
        self.replaces.resize(offset as usize, None);
        self.replaces.push(Some(kill));
    }
}
