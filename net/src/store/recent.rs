//! The changes that are in the [write-ahead log](super::wal), and not yet in the tables. Reads see them on top of the tables.

use std::ops::ControlFlow;
use std::sync::{Arc, OnceLock};

use rejoin_core::store::{Changes, Store, StoreError, Table, Visit, WriteStore};

use super::wal::Salt;

/// The newest change of each key. A commit makes a new list, so a snapshot keeps its own.
#[derive(Default)]
pub(super) struct Recent {
    /// The salt of the tables that the changes belong to.
    pub(super) salt: Option<Salt>,
    /// Sorted by table and key.
    changes: Vec<Arc<Change>>,
}

struct Change {
    table: Table,
    key: Vec<u8>,
    /// `None` removes the key.
    value: Option<Vec<u8>>,
    /// Whether the tables have the key. Only counting needs that, so the first count looks it up.
    is_stored: OnceLock<bool>,
}

impl Change {
    fn place(&self) -> (Table, &[u8]) {
        (self.table, &self.key)
    }

    fn visit(&self, visit: Visit<'_>) -> ControlFlow<()> {
        self.value.as_ref().map_or(ControlFlow::Continue(()), |value| visit(&self.key, value))
    }
}

impl Recent {
    /// No changes yet.
    pub(super) const fn since(salt: Option<Salt>) -> Self {
        Self { salt, changes: Vec::new() }
    }

    pub(super) const fn is_empty(&self) -> bool {
        self.changes.is_empty()
    }

    /// Returns these changes, followed by `later` ones.
    pub(super) fn with(&self, later: &Changes) -> Self {
        let mut later: Vec<_> = later.iter().collect();
        // The sort is stable, so the last change of a key stays the last.
        later.sort_by_key(|(table, key, _)| (*table, *key));
        let mut changes = Vec::with_capacity(self.changes.len() + later.len());
        let mut earlier = self.changes.as_slice();
        for (table, key, value) in later {
            let (before, after) = earlier.split_at(earlier.partition_point(|it| it.place() <= (table, key)));
            changes.extend_from_slice(before);
            changes.pop_if(|replaced| replaced.place() == (table, key));
            let (key, value) = (key.to_vec(), value.map(<[u8]>::to_vec));
            changes.push(Arc::new(Change { table, key, value, is_stored: OnceLock::new() }));
            earlier = after;
        }
        changes.extend_from_slice(earlier);
        Self { salt: self.salt, changes }
    }

    pub(super) fn write(&self, tables: &mut impl WriteStore) -> Result<(), StoreError> {
        self.changes.iter().try_for_each(|change| match &change.value {
            Some(value) => tables.put(change.table, &change.key, value),
            None => tables.delete(change.table, &change.key),
        })
    }

    /// Splits the changes of a table into those below `key`, and the others.
    fn split(&self, table: Table, key: &[u8]) -> (&[Arc<Change>], &[Arc<Change>]) {
        let (below, rest) =
            self.changes.split_at(self.changes.partition_point(|it| it.place() < (table, key)));
        let below = &below[below.partition_point(|it| it.table < table)..];
        (below, &rest[..rest.partition_point(|it| it.table == table)])
    }

    /// Returns the number of keys in a table, given the number that `tables` have.
    pub(super) fn count(&self, tables: &impl Store, table: Table, stored: u64) -> Result<u64, StoreError> {
        let mut added = 0;
        for change in self.split(table, &[]).1 {
            let is_stored = match change.is_stored.get() {
                Some(known) => *known,
                None => tables
                    .get(table, &change.key)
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
        match self.changes.binary_search_by(|change| change.place().cmp(&(table, key))) {
            Ok(at) => Ok(self.changes[at].value.clone()),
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
        let changes = self.split(table, first).1.iter();
        merge(changes, <[u8]>::le, |visit| tables.scan(table, first, visit), visit)
    }

    pub(super) fn scan_back(
        &self,
        tables: &impl Store,
        table: Table,
        end: &[u8],
        visit: Visit<'_>,
    ) -> Result<(), StoreError> {
        let changes = self.split(table, end).0.iter().rev();
        merge(changes, <[u8]>::ge, |visit| tables.scan_back(table, end, visit), visit)
    }
}

/// Visits the entries of a `scan` with the changes applied. `is_due` says whether a key comes no later than another one.
fn merge<'a>(
    changes: impl ExactSizeIterator<Item = &'a Arc<Change>>,
    is_due: impl Fn(&[u8], &[u8]) -> bool,
    scan: impl FnOnce(Visit<'_>) -> Result<(), StoreError>,
    visit: Visit<'_>,
) -> Result<(), StoreError> {
    if changes.len() == 0 {
        return scan(visit);
    }
    let (mut changes, mut flow) = (changes.peekable(), ControlFlow::Continue(()));
    let mut visit_upto = |key: &[u8], value: &[u8]| {
        while let Some(change) = changes.next_if(|change| is_due(&change.key, key)) {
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
