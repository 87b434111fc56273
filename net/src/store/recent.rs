//! The changes that are in the [write-ahead log](super::wal), and not yet in the tables. Reads see them on top of the tables.

use std::ops::{ControlFlow, Range};
use std::sync::{Arc, OnceLock};

use rejoin_core::store::{Changes, Store, StoreError, Table, Visit, WriteStore};

use super::wal::Salt;

/// The newest change of each key. A commit makes a new index, so a snapshot keeps its own. The bytes are shared.
#[derive(Default)]
pub(super) struct Recent {
    /// The salt of the tables that the changes belong to.
    pub(super) salt: Option<Salt>,
    commits: Vec<Arc<Batch>>,
    /// Sorted by table and key.
    index: Vec<Number>,
}

/// The number of a commit, and of one of its changes.
#[derive(Clone, Copy)]
struct Number(u32, u32);

/// The changes of a commit, with all keys and values in one buffer.
struct Batch {
    bytes: Vec<u8>,
    pieces: Vec<Piece>,
}

struct Piece {
    table: Table,
    key: Range<usize>,
    value: Option<Range<usize>>,
    is_stored: OnceLock<bool>,
}

struct Change<'a> {
    table: Table,
    key: &'a [u8],
    /// `None` removes the key.
    value: Option<&'a [u8]>,
    /// Whether the tables have the key. Only counting needs that, so the first count looks it up.
    is_stored: &'a OnceLock<bool>,
}

impl Batch {
    /// Sorts the changes, and keeps the last one of each key.
    fn new(changes: &Changes) -> Self {
        let mut changes: Vec<_> = changes.iter().collect();
        // The sort is stable, so the last change of a key stays the last.
        changes.sort_by_key(|(table, key, _)| (*table, *key));
        let size = changes.iter().map(|(_, key, value)| key.len() + value.map_or(0, <[u8]>::len)).sum();
        let (mut bytes, mut pieces) = (Vec::with_capacity(size), Vec::with_capacity(changes.len()));
        let mut keep = |part: &[u8]| {
            bytes.extend_from_slice(part);
            bytes.len() - part.len()..bytes.len()
        };
        for same in changes.chunk_by(|one, next| (one.0, one.1) == (next.0, next.1)) {
            let (table, key, value) = same[same.len() - 1];
            pieces.push(Piece {
                table,
                key: keep(key),
                value: value.map(&mut keep),
                is_stored: OnceLock::new(),
            });
        }
        Self { bytes, pieces }
    }

    #[inline]
    fn change(&self, number: usize) -> Change<'_> {
        let Piece { table, key, value, is_stored } = &self.pieces[number];
        let bytes = |range: &Range<usize>| &self.bytes[range.clone()];
        Change { table: *table, key: bytes(key), value: value.as_ref().map(bytes), is_stored }
    }
}

impl<'a> Change<'a> {
    const fn place(&self) -> (Table, &'a [u8]) {
        (self.table, self.key)
    }

    fn visit(&self, visit: Visit<'_>) -> ControlFlow<()> {
        self.value.map_or(ControlFlow::Continue(()), |value| visit(self.key, value))
    }
}

impl Recent {
    /// No changes yet.
    pub(super) const fn since(salt: Option<Salt>) -> Self {
        Self { salt, commits: Vec::new(), index: Vec::new() }
    }

    pub(super) const fn is_empty(&self) -> bool {
        self.index.is_empty()
    }

    #[inline]
    fn change(&self, Number(commit, change): &Number) -> Change<'_> {
        self.commits[*commit as usize].change(*change as usize)
    }

    fn changes(&self, numbers: &[Number]) -> impl DoubleEndedIterator<Item = Change<'_>> + ExactSizeIterator {
        numbers.iter().map(|number| self.change(number))
    }

    /// Searches a part of the index for a key, as `binary_search` does.
    fn find(&self, numbers: &[Number], place: (Table, &[u8])) -> Result<usize, usize> {
        numbers.binary_search_by(|number| self.change(number).place().cmp(&place))
    }

    /// Returns these changes, followed by `later` ones.
    pub(super) fn with(&self, later: &Changes) -> Self {
        let later = Arc::new(Batch::new(later));
        let commit = u32::try_from(self.commits.len()).expect("a log has few commits");
        let (mut index, mut earlier) =
            (Vec::with_capacity(self.index.len() + later.pieces.len()), &*self.index);
        for change in (0..).take(later.pieces.len()) {
            let found = self.find(earlier, later.change(change as usize).place());
            let (Ok(at) | Err(at)) = found;
            index.extend_from_slice(&earlier[..at]);
            index.push(Number(commit, change));
            earlier = &earlier[at + usize::from(found.is_ok())..];
        }
        index.extend_from_slice(earlier);
        Self { salt: self.salt, commits: self.commits.iter().cloned().chain([later]).collect(), index }
    }

    pub(super) fn write(&self, tables: &mut impl WriteStore) -> Result<(), StoreError> {
        self.changes(&self.index).try_for_each(|Change { table, key, value, .. }| match value {
            Some(value) => tables.put(table, key, value),
            None => tables.delete(table, key),
        })
    }

    /// Splits the changes of a table into those below `key`, and the others.
    fn split(&self, table: Table, key: &[u8]) -> (&[Number], &[Number]) {
        let (Ok(at) | Err(at)) = self.find(&self.index, (table, key));
        let (below, rest) = self.index.split_at(at);
        let below = &below[below.partition_point(|it| self.change(it).table < table)..];
        (below, &rest[..rest.partition_point(|it| self.change(it).table == table)])
    }

    /// Returns the number of keys in a table, given the number that `tables` have.
    pub(super) fn count(&self, tables: &impl Store, table: Table, stored: u64) -> Result<u64, StoreError> {
        let mut added = 0;
        for change in self.changes(self.split(table, &[]).1) {
            let is_stored = match change.is_stored.get() {
                Some(known) => *known,
                None => tables
                    .get(table, change.key)
                    .map(|found| *change.is_stored.get_or_init(|| found.is_some()))?,
            };
            added += i64::from(change.value.is_some()) - i64::from(is_stored);
        }
        Ok(stored.saturating_add_signed(added))
    }

    pub(super) fn get(
        &self,
        tables: &impl Store,
        table: Table,
        key: &[u8],
    ) -> Result<Option<Vec<u8>>, StoreError> {
        match self.find(&self.index, (table, key)) {
            Ok(at) => Ok(self.change(&self.index[at]).value.map(<[u8]>::to_vec)),
            Err(_) => tables.get(table, key),
        }
    }

    pub(super) fn scan(
        &self,
        tables: &impl Store,
        table: Table,
        first: &[u8],
        visit: Visit<'_>,
    ) -> Result<(), StoreError> {
        let changes = self.changes(self.split(table, first).1);
        merge(changes, <[u8]>::le, |visit| tables.scan(table, first, visit), visit)
    }

    pub(super) fn scan_back(
        &self,
        tables: &impl Store,
        table: Table,
        end: &[u8],
        visit: Visit<'_>,
    ) -> Result<(), StoreError> {
        let changes = self.changes(self.split(table, end).0).rev();
        merge(changes, <[u8]>::ge, |visit| tables.scan_back(table, end, visit), visit)
    }
}

/// Visits the entries of a `scan` with the changes applied. `is_due` says whether a key comes no later than another one.
fn merge<'a>(
    changes: impl ExactSizeIterator<Item = Change<'a>>,
    is_due: impl Fn(&[u8], &[u8]) -> bool,
    scan: impl FnOnce(Visit<'_>) -> Result<(), StoreError>,
    visit: Visit<'_>,
) -> Result<(), StoreError> {
    if changes.len() == 0 {
        return scan(visit);
    }
    let (mut changes, mut flow) = (changes.peekable(), ControlFlow::Continue(()));
    let mut visit_upto = |key: &[u8], value: &[u8]| {
        while let Some(change) = changes.next_if(|change| is_due(change.key, key)) {
            change.visit(visit)?;
            if change.key == key {
                return ControlFlow::Continue(());
            }
        }
        visit(key, value)
    };
    scan(&mut |key, value| {
        flow = visit_upto(key, value);
        flow
    })?;
    if flow.is_continue() {
        let _ = changes.try_for_each(|change| change.visit(visit));
    }
    Ok(())
}
