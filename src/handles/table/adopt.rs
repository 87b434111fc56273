//! Brings the entries of a map into a table.

use std::ops::ControlFlow;

use rejoin_core::crdt::TableView;
use rejoin_core::engine::{Transaction, WriteError};
use rejoin_core::row::{Entry, Object, ReadRows, RowKey, Stamp, StampedRecord, expiry};
use rejoin_core::value::decode_element;
use rejoin_core::{Value, VersionVector, codec};
use rejoin_net::replica::Storage;

use super::Table;
use crate::kinds::adoption;
use crate::{Map, Result, Snapshot, Space};

/// Maximum rows and bytes that wait to be written.
const PAGE_ROWS: usize = 1024;
const PAGE_BYTES: usize = 128 * 1024;

/// The result of [`Table::adopt`].
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Adopted {
    /// The number of records that were created or changed.
    pub copied: usize,
    /// The keys that stay in the map alone: their values have no named fields, expire, or are too large.
    pub skipped: Vec<Value>,
}

/// The version of a map that a table has copied. `None` if it has not adopted that map.
pub(crate) fn adopted_version(snapshot: &Snapshot, table: &str, map: &str) -> Result<Option<VersionVector>> {
    let mut copied = None::<VersionVector>;
    for versions in adoption(table)?.values(&snapshot.rows())? {
        if let Some(vector) = versions.as_map().and_then(|versions| versions.get(map)?.as_bytes()) {
            copied.get_or_insert_default().merge(&codec::decode(vector).unwrap_or_default());
        }
    }
    Ok(copied)
}

/// Records that a table has the entries of a map up to a version.
pub(crate) fn mark_adopted(
    rows: &mut Transaction<'_, Storage>,
    table: &str,
    map: &str,
    version: &VersionVector,
) -> Result<()> {
    let progress = adoption(table)?;
    let mut versions = rejoin_core::row::Fields::new();
    for (path, vector) in progress.values(rows)?.iter().filter_map(Value::as_map).flatten() {
        versions.insert(path.clone(), vector.clone());
    }
    versions.insert(map.to_owned(), Value::Bytes(codec::encode(version)));
    Ok(progress.put(rows, versions)?)
}

impl<T, K> Table<T, K> {
    /// Copies the entries of a map into this table, which may have the same path. The map stays as it is, for older apps.
    ///
    /// A copy has the time and the author of its entry, so it never beats a later edit in the table. Each further call copies only
    /// the entries that were written since. What older apps remove from the map stays in the table.
    ///
    /// Run it on one device. A copy counts as an edit, so a second device that copies at the same time can revive a removed record.
    pub async fn adopt<L, V>(&self, map: &Map<L, V>) -> Result<Adopted> {
        let (space, view, source) = (&self.0.space, self.0.view()?, map.0.in_batch(&self.0.space)?.object());
        let (table, name) = (self.0.path()?, map.0.path()?);
        // Taken first, so that the snapshot has all entries that it covers.
        let version = space.replica().version_vector()?;
        let snapshot = space.snapshot()?;
        let copied = adopted_version(&snapshot, &table, &name)?;
        let (mut skipped, mut has_news, copied) = (Vec::new(), copied.is_none(), copied.unwrap_or_default());
        let pick = |row: &RowKey, entries: &[Entry]| {
            let entry = entries
                .iter()
                .max_by_key(|entry| entry.rank())
                .filter(|entry| !copied.contains(&entry.dot))?;
            let (key, record) = (decode_element(row.element()).ok()?, record_of(row, entry));
            has_news = true;
            skipped.extend(record.is_none().then(|| key.clone()));
            Some((key, record?))
        };
        let copy = |tx: &mut Transaction<'_, Storage>, (key, record)| {
            let row = view.row(tx, &key)?;
            TableView::absorb(tx, row, record)
        };
        let copied = in_pages(space, snapshot, source, pick, copy).await?;
        if has_news {
            space.work(|batch| mark_adopted(batch.rows(), &table, &name, &version)).await?;
        }
        Ok(Adopted { copied, skipped })
    }
}

fn record_of(row: &RowKey, entry: &Entry) -> Option<StampedRecord> {
    let Ok(Value::Map(fields)) = Value::decode(entry.payload.value()) else { return None };
    let record = StampedRecord::whole(Stamp::new(entry.timestamp(), &entry.dot.replica), fields);
    let fits = entry.payload.len() < PAGE_BYTES || record.clone().encode().is_ok();
    (fits && expiry(row.kind(), &entry.payload).is_none()).then_some(record)
}

/// Writes what `pick` selects from the rows of an object, in transactions that undo skips. Counts the writes that return `true`.
pub(super) async fn in_pages<I>(
    space: &Space,
    snapshot: Snapshot,
    object: &Object,
    mut pick: impl FnMut(&RowKey, &[Entry]) -> Option<I>,
    write: impl Fn(&mut Transaction<'_, Storage>, I) -> Result<bool, WriteError>,
) -> Result<usize> {
    let (mut next, mut count) = (Some(Vec::new()), 0);
    while let Some(from) = next.take() {
        let (mut page, mut bytes) = (Vec::new(), 0);
        snapshot.rows().scan(object, &from, &mut |row, entries| {
            if page.len() == PAGE_ROWS || bytes >= PAGE_BYTES {
                next = Some(row.element().to_vec());
                return ControlFlow::Break(());
            }
            if let Some(item) = pick(row, entries) {
                page.push(item);
                bytes +=
                    row.as_bytes().len() + entries.iter().map(|entry| entry.payload.len()).sum::<usize>();
            }
            ControlFlow::Continue(())
        })?;
        let mut page = page.into_iter();
        while page.len() > 0 {
            let written = space.work(|batch| {
                while !batch.rows().is_half_full()
                    && let Some(item) = page.next()
                {
                    count += usize::from(write(batch.rows(), item)?);
                }
                Ok(())
            });
            written.await?;
        }
    }
    Ok(count)
}
