//! The table `forks`: entries of forked replicas that a merge has removed.
//!
//! "Seen and not held" normally means "killed". But a dot of a forked replica can name two different entries. So such
//! entries are kept for the app to inspect. Many were killed on purpose, and some are a user's work.

use alloc::collections::BTreeSet;
use alloc::vec::Vec;

use crate::id::{Dot, ReplicaId};
use crate::limits::FORKS_BYTES;
use crate::row::merge::Loss;
use crate::row::{Entry, RowKey};
use crate::state::overlay::Overlay;
use crate::store::format::{decode_keyed, malformed, write_keyed};
use crate::store::{Store, StoreError, Table};

#[derive(Default)]
pub(crate) struct ForkLosses {
    /// The size of the table. It is measured on first use, so that opening a store does not read the table.
    bytes: Option<usize>,
    /// Replicas that the snapshot being merged reports as forked.
    pub(crate) suspects: BTreeSet<ReplicaId>,
}

fn name(entry: &Entry) -> Vec<u8> {
    [&entry.dot.to_bytes()[..], &entry.hash.0].concat()
}

impl ForkLosses {
    /// Keeps a removed entry, if there is room.
    pub(crate) fn keep<S: Store>(
        &mut self,
        overlay: &mut Overlay<S>,
        key: &RowKey,
        entry: &Entry,
        how: Loss,
    ) -> Result<(), StoreError> {
        let (name, mut value) = (name(entry), Vec::new());
        write_keyed(key, entry, &mut value);
        let mut kept = self.bytes.unwrap_or(0);
        if self.bytes.is_none() {
            overlay.scan(Table::Forks, &[], &mut |key, value| {
                kept += key.len() + value.len();
                Ok(true)
            })?;
            self.bytes = Some(kept);
        }
        let room = if how == Loss::Named { FORKS_BYTES / 2 } else { FORKS_BYTES };
        kept += name.len() + value.len();
        if kept <= room && overlay.get(Table::Forks, &name)?.is_none() {
            self.bytes = Some(kept);
            overlay.put(Table::Forks, &name, &value);
        }
        Ok(())
    }

    /// Removes a kept entry. Returns whether it was there.
    pub(crate) fn remove<S: Store>(
        &mut self,
        overlay: &mut Overlay<S>,
        entry: &Entry,
    ) -> Result<bool, StoreError> {
        self.remove_key(overlay, name(entry))
    }

    pub(crate) fn remove_key<S: Store>(
        &mut self,
        overlay: &mut Overlay<S>,
        name: Vec<u8>,
    ) -> Result<bool, StoreError> {
        let Some(value) = overlay.get(Table::Forks, &name)? else { return Ok(false) };
        self.bytes = self.bytes.map(|bytes| bytes - name.len() - value.len());
        overlay.delete(Table::Forks, &name);
        Ok(true)
    }

    /// Call this when the table has changed in another way.
    pub(crate) const fn invalidate(&mut self) {
        self.bytes = None;
    }
}

/// Visits the kept entries, by ascending dot.
pub(crate) fn visit<S: Store>(
    overlay: &Overlay<S>,
    visit: &mut dyn FnMut(&RowKey, &Entry),
) -> Result<(), StoreError> {
    overlay.scan(Table::Forks, &[], &mut |name, value| {
        let dot = name.get(..24).and_then(Dot::from_bytes).ok_or_else(malformed)?;
        let (key, entry) = decode_keyed(&dot, value)?;
        visit(&key, &entry);
        Ok(true)
    })
}
