//! Reads the results of a query one by one, for results that need not fit into memory.

use std::ops::ControlFlow;

use serde::de::DeserializeOwned;

use super::TableQuery;
use super::plan::{Access, Rows};
use crate::{Result, Snapshot};

/// The results of a query in one snapshot. See [`TableQuery::scan`].
pub struct RecordScan<'a, T, K = String> {
    query: &'a TableQuery<T, K>,
    snapshot: Snapshot,
    after: Option<Vec<u8>>,
}

impl<T: DeserializeOwned + 'static, K: DeserializeOwned + 'static> TableQuery<T, K> {
    /// Prepares one pass over all results, or over those from a [cursor](TableQuery::page) on. It holds one record at a time.
    pub fn scan(&self, cursor: Option<&str>) -> Result<RecordScan<'_, T, K>> {
        self.check()?;
        let after = cursor.map(|cursor| self.place_of(cursor)).transpose()?;
        Ok(RecordScan { query: self, snapshot: self.table.0.space.snapshot()?, after })
    }
}

impl<T: DeserializeOwned + 'static, K: DeserializeOwned + 'static> RecordScan<'_, T, K> {
    fn access<'a>(&self, rows: &'a Rows<'_>) -> Result<Access<'a>> {
        Ok(self.query.selection.access(rows, self.query.table.0.view()?, self.query.limit))
    }

    /// Whether the records are visited in the order of the query. Otherwise sort them by their places.
    pub fn is_ordered(&self) -> Result<bool> {
        Ok(self.access(&self.snapshot.rows())?.is_ordered)
    }

    /// Visits the place, the key and the record of each readable result, until the visitor breaks. It ignores the limit.
    pub fn visit(&self, mut visitor: impl FnMut(&[u8], K, T) -> ControlFlow<()>) -> Result<()> {
        let (rows, selection, table) = (self.snapshot.rows(), &self.query.selection, &self.query.table.0);
        let (access, order, view, decoder) =
            (self.access(&rows)?, selection.order(), table.view()?, table.decoder()?);
        let after = self.after.as_deref();
        access.visit(&rows, view, after.filter(|_| access.is_ordered).unwrap_or(&[]), &mut |row, entries| {
            selection
                .matching(view, &order, row, entries)
                .filter(|it| Some(&it.place[..]) > after)
                .and_then(|it| Some((decoder.pair(&it.key, &it.record).ok()?, it.place)))
                .map_or(ControlFlow::Continue(()), |((key, record), place)| visitor(&place, key, record))
        })
    }

    /// The cursor of the results after a place.
    pub fn cursor(&self, place: &[u8]) -> Result<String> {
        self.query.cursor_at(place)
    }
}
