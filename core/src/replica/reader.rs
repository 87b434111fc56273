//! Local reads. They see all local writes and all applied deltas, durable or not.

use alloc::vec::Vec;
use core::ops::ControlFlow;

use crate::clock::VersionVector;
use crate::derived::index::{self, IndexSpec};
use crate::id::{Dot, ReplicaId};
use crate::replica::errors::ReadError;
use crate::row::expiry::{is_expired, show_lasting};
use crate::row::{DataError, Entry, Kind, Object, Payload, ReadRows, RowKey, VisitRows};
use crate::state::Overlay;
use crate::state::indexes::Reach;
use crate::state::recent::RecentRows;
use crate::store::{Store, StoreError};
use crate::value::Span;

/// Reads the state in memory.
pub struct Reader<'a, S> {
    pub(crate) overlay: &'a Overlay<S>,
    /// Entries that have [expired](crate::row::expiry()) by this time are hidden.
    pub(crate) wall_ms: u64,
}

/// A copy of the state that later writes do not change.
pub struct Snapshot<S> {
    pub(crate) overlay: Overlay<S>,
    pub(crate) wall_ms: u64,
}

impl<S: Store> Snapshot<S> {
    /// A reader of this state.
    pub fn reader(&self) -> Reader<'_, S> {
        Reader { overlay: &self.overlay, wall_ms: self.wall_ms }
    }

    /// The first row of each object that has an unexpired row, in key order. Skips all other rows.
    pub fn first_rows(&self) -> Result<Vec<RowKey>, StoreError> {
        let (mut rows, mut from) = (Vec::new(), Some(Vec::new()));
        while let Some(first) = from.take() {
            self.visit_rows(&first, &mut |key, entries| {
                self.reader().show(key, entries, &mut |key, _| {
                    from = Some(key.object().end());
                    rows.push(key.clone());
                    ControlFlow::Break(())
                })
            })?;
        }
        Ok(rows)
    }

    /// Visits the live rows from a key on, in key order. This includes expired rows.
    pub fn visit_rows(&self, from: &[u8], visit: VisitRows<'_>) -> Result<(), StoreError> {
        self.overlay.scan_rows(&[], from, false, visit)
    }
}

impl<S: Store> Reader<'_, S> {
    /// Visits the live entries that a vector does not cover, by ascending dot. It costs those, and one seek for each replica.
    pub fn visit_since(
        &self,
        since: &VersionVector,
        visit: &mut dyn FnMut(&RowKey, &Dot),
    ) -> Result<(), StoreError> {
        let mut from = Some(Dot::new(ReplicaId::from_u128(0), 0));
        while let Some(first) = from.take() {
            self.overlay.scan_dots(first, &mut |dot, locate| {
                if since.contains(&dot) {
                    from = since.seq(&dot.replica).checked_add(1).map(|seq| Dot::new(dot.replica, seq));
                    return Ok(false);
                }
                visit(&locate()?.1, &dot);
                Ok(true)
            })?;
        }
        Ok(())
    }

    /// Visits the rows of an object in the order of an [index](crate::index), or in reverse if `back`, until the visitor
    /// breaks. Returns `false` if the index is missing or incomplete.
    pub fn scan_index(
        &self,
        index: &IndexSpec,
        span: &Span,
        back: bool,
        visit: VisitRows<'_>,
    ) -> Result<bool, StoreError> {
        index::scan(self.overlay, index, span, back, self.wall_ms, &mut |key, entries| {
            self.show(key, entries, visit)
        })
    }

    /// Counts the records in a span of a table's index, and reads none of them. `None` if the index is missing or incomplete.
    pub fn count_index(&self, index: &IndexSpec, span: &Span) -> Result<Option<usize>, StoreError> {
        index::count(self.overlay, index, span)
    }

    /// The indexes that are complete.
    pub fn indexes(&self) -> impl Iterator<Item = &IndexSpec> {
        self.overlay.indexes.list().iter().filter(|index| index.reach == Reach::All).map(|index| &index.spec)
    }

    /// Visits the rows of all objects, in key order.
    pub fn visit_rows(&self, visit: &mut dyn FnMut(&RowKey, &[Entry])) -> Result<(), StoreError> {
        self.overlay.scan_rows(&[], &[], false, &mut |key, entries| {
            show_lasting(key, entries, self.wall_ms, |entries| visit(key, entries));
            ControlFlow::Continue(())
        })
    }

    /// The lowest kind from `from` on that has a row, expired or not. It costs one seek.
    pub fn first_kind(&self, from: Kind) -> Result<Option<Kind>, StoreError> {
        let mut found = None;
        self.overlay.scan_rows(&[], &[from.0], false, &mut |key, _| {
            found = Some(key.kind());
            ControlFlow::Break(())
        })?;
        Ok(found)
    }

    /// The rows that changed last. Its positions are [states](ReadRows::state).
    pub const fn recent_rows(&self) -> &RecentRows {
        &self.overlay.recent
    }

    /// The rows that changed since a [state](ReadRows::state), with repetitions.
    ///
    /// `None` if they are not known: after thousands of changes, a snapshot or a failed commit, and while rows are not tracked.
    pub fn changed_since(&self, state: u64) -> Option<impl Iterator<Item = &RowKey>> {
        self.overlay.recent.since(state)
    }

    fn show(&self, key: &RowKey, entries: &[Entry], visit: VisitRows<'_>) -> ControlFlow<()> {
        show_lasting(key, entries, self.wall_ms, |entries| visit(key, entries))
            .unwrap_or(ControlFlow::Continue(()))
    }
}

impl<S: Store> ReadRows for Reader<'_, S> {
    type Error = ReadError;

    fn entries(&self, key: &RowKey) -> Result<Vec<Entry>, ReadError> {
        let mut entries = self.overlay.row(key)?;
        entries.retain(|entry| !is_expired(key, entry, self.wall_ms));
        Ok(entries)
    }

    #[inline]
    fn peek(&self, key: &RowKey, visit: &mut dyn FnMut(&[Entry])) -> Result<(), ReadError> {
        let mut show = |entries: &[Entry]| {
            show_lasting(key, entries, self.wall_ms, &mut *visit).unwrap_or_else(|| visit(&[]))
        };
        match self.overlay.changed_row(key) {
            Some(slot) => show(&slot.row),
            None => show(&self.overlay.stored_row(key)?),
        }
        Ok(())
    }

    fn state(&self) -> Option<u64> {
        Some(self.overlay.recent.end())
    }

    fn state_below(&self) -> Option<u64> {
        self.state()
    }

    #[inline]
    fn visit_changed(&self, state: u64, visit: &mut dyn FnMut(&RowKey)) -> bool {
        self.changed_since(state).map(|keys| keys.for_each(visit)).is_some()
    }

    #[inline]
    fn has_only_put(&self, state: u64, key: &RowKey, payload: &Payload) -> bool {
        let is_put = |entry: &Entry| entry.payload == *payload && !is_expired(key, entry, self.wall_ms);
        let row = self.overlay.changes().rows.newest(key).map(|number| self.overlay.live(number));
        matches!(row, Some([entry]) if is_put(entry)) && self.overlay.recent.has_only(state, key)
    }

    fn scan(&self, object: &Object, from: &[u8], visit: VisitRows<'_>) -> Result<(), ReadError> {
        let from = object.row(from).map_err(DataError::from)?;
        Ok(self.overlay.scan_rows(object.prefix(), from.as_bytes(), false, &mut |key, entries| {
            self.show(key, entries, visit)
        })?)
    }

    fn scan_back(&self, object: &Object, end: Option<&[u8]>, visit: VisitRows<'_>) -> Result<(), ReadError> {
        let end = object.bytes_below(end).map_err(DataError::from)?;
        Ok(self
            .overlay
            .scan_rows(object.prefix(), &end, true, &mut |key, entries| self.show(key, entries, visit))?)
    }
}
