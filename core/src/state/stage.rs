//! The stage: the entries of an unfinished snapshot. They are durable and invisible, so that any peer can resume the transfer.

use alloc::collections::BTreeSet;
use alloc::vec::Vec;

use crate::id::{Dot, ReplicaId};
use crate::limits::CHUNK_RUNS;
use crate::row::{DotRuns, DotSet, Entry, RowKey, Runs};
use crate::state::heads::Heads;
use crate::state::overlay::Overlay;
use crate::store::format::{decode_keyed, malformed, push_unchecked, split_keyed, write_keyed};
use crate::store::{Store, StoreError, Table};

/// Most entries in a page, and their bytes.
pub(crate) const PAGE_ENTRIES: usize = 1024;
const PAGE_BYTES: usize = 1024 * 1024;

/// What memory knows about the table `stage`.
#[derive(Default)]
pub(crate) struct Stage {
    /// The table is known to be empty.
    is_empty: bool,
    /// The staged dots that a peer need not send again. It is computed on first use, because that reads the whole table.
    usable: Option<DotSet>,
    /// Dots for which a peer holds another entry than the staged one. Each peer sends its own entry for them.
    disputed: BTreeSet<Dot>,
}

/// Staged entries, and the key at which the next page starts.
pub(crate) struct Page {
    pub(crate) entries: Vec<(RowKey, Entry)>,
    pub(crate) next: Option<Vec<u8>>,
}

impl Stage {
    /// Stages entries, and returns their stored size.
    pub(crate) fn add<S: Store>(&mut self, overlay: &mut Overlay<S>, entries: &[(RowKey, Entry)]) -> usize {
        self.is_empty &= entries.is_empty();
        let (mut value, mut bytes) = (Vec::new(), 0);
        for (key, entry) in entries {
            if let Some(usable) = self.usable.as_mut().filter(|_| !self.disputed.contains(&entry.dot)) {
                usable.insert(entry.dot);
            }
            value.clear();
            write_keyed(key, entry, &mut value);
            overlay.put(Table::Stage, &entry.dot.to_bytes(), &value);
            bytes += value.len();
        }
        bytes
    }

    pub(crate) fn remove<S: Store>(&mut self, overlay: &mut Overlay<S>, dot: &Dot) {
        self.usable.iter_mut().for_each(|usable| usable.remove(dot));
        overlay.delete(Table::Stage, &dot.to_bytes());
    }

    /// Removes the staged dots from `first` to `last`.
    pub(crate) fn remove_range<S: Store>(
        &mut self,
        overlay: &mut Overlay<S>,
        first: Dot,
        last: Dot,
    ) -> Result<(), StoreError> {
        let mut staged = Vec::new();
        visit_dots(overlay, &first.to_bytes(), &mut |dot| {
            staged.extend((dot <= last).then_some(dot));
            dot <= last
        })?;
        staged.iter().for_each(|dot| self.remove(overlay, dot));
        Ok(())
    }

    /// Removes an entry that differs from the peer's, and never reports its dot as staged again. Otherwise two peers that
    /// disagree about it could end every transfer without a commit.
    pub(crate) fn dispute<S: Store>(&mut self, overlay: &mut Overlay<S>, dot: Dot) {
        self.remove(overlay, &dot);
        if self.disputed.len() >= CHUNK_RUNS {
            self.disputed.clear();
        }
        self.disputed.insert(dot);
    }

    /// The first `most` runs of staged dots that a peer need not send again.
    pub(crate) fn usable<S: Store>(
        &mut self,
        overlay: &Overlay<S>,
        heads: &Heads,
        most: usize,
    ) -> Result<DotRuns, StoreError> {
        if self.usable.is_none() {
            let mut usable = DotSet::default();
            visit_dots(overlay, &[], &mut |dot| {
                if !self.disputed.contains(&dot) {
                    usable.insert(dot);
                }
                true
            })?;
            self.usable = Some(usable);
        }
        let unknown = |(replica, first, last): (ReplicaId, u64, u64)| {
            let run = Runs::from_range(first.max(heads.seq(&replica) + 1), last);
            (!run.is_empty()).then_some((replica, run))
        };
        let mut dots = DotRuns::default();
        let runs = self.usable.iter().flat_map(DotSet::runs).filter_map(unknown).take(most);
        runs.for_each(|(replica, run)| dots.insert_runs(replica, &run));
        Ok(dots)
    }

    /// Removes the staged dots that are known by now. They are the first dots of each replica, so the rest is skipped.
    pub(crate) fn remove_known<S: Store>(
        &mut self,
        overlay: &mut Overlay<S>,
        heads: &Heads,
    ) -> Result<(), StoreError> {
        if self.is_empty {
            return Ok(());
        }
        let (mut known, mut from) = (Vec::new(), Some(Vec::new()));
        while let Some(first) = from.take() {
            visit_dots(overlay, &first, &mut |dot| {
                if heads.contains(&dot) {
                    known.push(dot);
                } else {
                    from = Some(Dot::new(dot.replica, u64::MAX).to_bytes().to_vec());
                }
                from.is_none()
            })?;
        }
        known.iter().for_each(|dot| self.remove(overlay, dot));
        self.is_empty = dots(overlay, 1)?.is_empty();
        self.settle_disputes(heads);
        Ok(())
    }

    pub(crate) fn settle_disputes(&mut self, heads: &Heads) {
        self.disputed.retain(|dot| !heads.contains(dot));
    }

    /// Call this when the table has changed in another way.
    pub(crate) fn invalidate(&mut self) {
        (self.is_empty, self.usable) = (false, None);
    }
}

fn visit_dots<S: Store>(
    overlay: &Overlay<S>,
    first: &[u8],
    visit: &mut dyn FnMut(Dot) -> bool,
) -> Result<(), StoreError> {
    overlay.scan(Table::Stage, first, &mut |key, _| Ok(Dot::from_bytes(key).is_none_or(&mut *visit)))
}

/// The first `most` staged dots.
pub(crate) fn dots<S: Store>(overlay: &Overlay<S>, most: usize) -> Result<Vec<Dot>, StoreError> {
    let mut dots = Vec::new();
    visit_dots(overlay, &[], &mut |dot| {
        dots.push(dot);
        dots.len() < most
    })?;
    Ok(dots)
}

pub(crate) fn entry<S: Store>(
    overlay: &Overlay<S>,
    dot: &Dot,
) -> Result<Option<(RowKey, Entry)>, StoreError> {
    overlay.get(Table::Stage, &dot.to_bytes())?.map(|value| decode_keyed(dot, &value)).transpose()
}

/// A page of the stage from a key on, with at most so many entries.
pub(crate) fn page<S: Store>(overlay: &Overlay<S>, from: &[u8], most: usize) -> Result<Page, StoreError> {
    let (mut page, mut bytes) = (Page { entries: Vec::with_capacity(most), next: None }, 0);
    overlay.scan(Table::Stage, from, &mut |key, value| {
        if page.entries.len() == most || bytes > PAGE_BYTES {
            page.next = Some(key.to_vec());
            return Ok(false);
        }
        bytes += value.len();
        let (key, entry) = split_keyed(&Dot::from_bytes(key).ok_or_else(malformed)?, value)?;
        push_unchecked(&mut page.entries, key, entry)?;
        Ok(true)
    })?;
    if Entry::are_intact(&page.entries) { Ok(page) } else { Err(malformed()) }
}

/// Visits all staged entries, by ascending dot.
pub(crate) fn visit<S: Store>(
    overlay: &Overlay<S>,
    visit: &mut dyn FnMut(&RowKey, &Entry) -> Result<(), StoreError>,
) -> Result<(), StoreError> {
    let mut from = Some(Vec::new());
    while let Some(first) = from {
        let Page { entries, next } = page(overlay, &first, PAGE_ENTRIES)?;
        entries.iter().try_for_each(|(key, entry)| visit(key, entry))?;
        from = next;
    }
    Ok(())
}
