//! The entries after a rename: their new dots, and their new rows where a row names the old id.
//!
//! A counter's running total is one entry that holds all that its writer has counted. The published part stays under the old
//! id: the entry that was live at the published head becomes live again. The new row holds the rest. So nothing is counted
//! twice, even if the other history has continued from the same total.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;

use crate::gather::gather;
use crate::id::Dot;
use crate::row::{Carry, Entry, Named, Payload, RowKey};
use crate::state::Overlay;
use crate::state::own_id::Rename;
use crate::state::published::{Overwrite, Overwritten};
use crate::store::{Store, StoreError};

/// Entries to insert, each with the dot that it replaces.
pub(crate) type Rows = Vec<(Option<Dot>, RowKey, Entry)>;

/// See the module page.
pub(crate) struct Carried<'a, S> {
    rename: Rename,
    carry: &'static dyn Carry,
    overlay: &'a Overlay<S>,
    overwritten: &'a Overwritten,
    /// Dots that stay live under the old id although renamed writes had replaced them.
    pub(crate) revived: BTreeSet<Dot>,
    /// A cache of [`Carried::stays`].
    stays: BTreeMap<RowKey, Vec<Payload>>,
}

impl<'a, S: Store> Carried<'a, S> {
    pub(crate) fn new(
        rename: Rename,
        carry: &'static dyn Carry,
        overlay: &'a Overlay<S>,
        overwritten: &'a Overwritten,
    ) -> Self {
        let mut carried =
            Self { rename, carry, overlay, overwritten, revived: BTreeSet::new(), stays: BTreeMap::new() };
        let bases = overwritten.keys().filter_map(|key| carried.base(key));
        carried.revived = gather(bases.map(|entry| entry.dot));
        carried
    }

    /// The entry of a total row that renamed writes counted on from.
    fn base(&self, key: &RowKey) -> Option<&'a Entry> {
        let total = self.carry.named(key).is_some_and(|(_, named)| named == Named::Total);
        let after = self.rename.after;
        let overwrite = self.overwritten.get(key)?.iter().find(|overwrite| overwrite.by > after);
        let is_published = |overwrite: &&Overwrite| !overwrite.cleared && overwrite.entry.dot.seq <= after;
        overwrite.filter(|_| total).filter(is_published).map(|overwrite| &overwrite.entry)
    }

    /// The published value of a total.
    fn published(&self, key: &RowKey) -> Result<Option<Payload>, StoreError> {
        if let Some(base) = self.base(key) {
            return Ok(Some(base.payload.clone()));
        }
        let (old, after) = (self.rename.old, self.rename.after);
        let row = self.overlay.row(key)?;
        let held = row.into_iter().rfind(|entry| entry.dot.replica == old && entry.dot.seq <= after);
        Ok(held.map(|entry| entry.payload))
    }

    /// What stays under the old id: the published total, and the totals that resets have noted.
    fn stays(&mut self, key: &RowKey) -> Result<Vec<Payload>, StoreError> {
        if let Some(stays) = self.stays.get(key) {
            return Ok(stays.clone());
        }
        let mut stays: Vec<Payload> = self.published(key)?.into_iter().collect();
        if let Some(note) = self.carry.row_of(key, &self.rename.old, Named::Note) {
            stays.extend(self.overlay.row(&note)?.into_iter().map(|entry| entry.payload));
        }
        self.stays.insert(key.clone(), stays.clone());
        Ok(stays)
    }

    /// Subtracts an amount from the new total. The amount is a note or a total of the old id that is not in the store.
    pub(crate) fn exclude(&mut self, key: &RowKey, amount: Payload) -> Result<(), StoreError> {
        let old = self.rename.old;
        let is_old = self.carry.named(key).is_some_and(|(id, _)| id == old);
        if is_old && let Some(total) = self.carry.row_of(key, &old, Named::Total) {
            let mut stays = self.stays(&total)?;
            stays.push(amount);
            self.stays.insert(total, stays);
        }
        Ok(())
    }

    /// A put under the new id.
    pub(crate) fn put(&mut self, key: &RowKey, payload: &Payload) -> Result<(RowKey, Payload), StoreError> {
        let same = (key.clone(), payload.clone());
        let old = self.rename.old;
        match self.carry.named(key).filter(|(id, _)| *id == old) {
            Some((_, Named::Total)) => {
                let stays = self.stays(key)?;
                let rest = self.carry.less(key, payload, &stays);
                Ok(self.carry.row_of(key, &self.rename.new, Named::Total).zip(rest).unwrap_or(same))
            }
            // The new total excludes what was reset, so the note covers only what stays.
            Some((_, Named::Note)) => {
                let total = self.carry.row_of(key, &old, Named::Total);
                let total = total.map_or(Ok(None), |total| self.published(&total))?;
                let note = total.and_then(|total| self.carry.at_most(key, payload, &total));
                Ok(note.map_or(same, |note| (key.clone(), note)))
            }
            None => Ok(same),
        }
    }

    /// The entries to insert.
    pub(crate) fn rows(&mut self) -> Result<Rows, StoreError> {
        let mut rows = Rows::new();
        for seq in self.overlay.live_within(&self.rename.old, self.rename.after + 1, u64::MAX, usize::MAX)? {
            let dot = Dot::new(self.rename.old, seq);
            let Some((key, entry)) = self.overlay.entry(&dot)? else { continue };
            let (key, payload) = self.put(&key, &entry.payload)?;
            let renamed = Entry::new(&key, self.rename.dot(dot), entry.timestamp(), payload);
            rows.push((Some(dot), key, renamed));
        }
        let revived = self.overwritten.keys().filter_map(|key| Some((key, self.base(key)?)));
        rows.extend(revived.map(|(key, entry)| (None, key.clone(), entry.clone())));
        Ok(rows)
    }
}
