//! Tables of records.

mod adopt;
mod batch;
mod condition;
mod live;
mod plan;
mod query;
mod relations;
mod scan;
mod steps;

use std::marker::PhantomData;
use std::ops::ControlFlow;

use rejoin_core::Value;
use rejoin_core::crdt::{Keys, TableView};
use rejoin_core::row::{RowKey, StampedRecord};
use rejoin_core::value::encode_element;
use serde::Serialize;
use serde::de::DeserializeOwned;

pub use adopt::Adopted;
#[cfg(not(target_family = "wasm"))]
pub(crate) use adopt::{adopted_version, mark_adopted};
pub use batch::TableBatch;
pub use live::{LiveQuery, ResultChange};
pub use plan::Plan;
pub use query::{RecordPage, TableQuery};
pub use relations::Duplicate;
pub use scan::RecordScan;

use super::fields::{self, StoredValues};
use super::{At, Unreadable, key_of, whole};
use crate::{Commit, Error, Lost, Result, Snapshot, Watch};

/// Records by key, whose fields merge.
///
/// If one device ticks a task while another renames it, both changes stay. Of concurrent changes to one field, the later wins. A
/// nested value is one field and wins whole, unless it is [patched from within](Table::patch_at). **An edit wins over a concurrent
/// removal**, and the record returns complete.
///
/// ```
/// # #[tokio::main(flavor = "current_thread")] async fn main() -> rejoin::Result<()> {
/// #[derive(serde::Serialize, serde::Deserialize)]
/// struct Task { title: String, done: bool }
///
/// # let board = rejoin::Node::memory().await?.create("board").await?;
/// let tasks = board.table::<Task>("tasks");
/// tasks.insert("t1", Task { title: "Ship".into(), done: false }).await?;
/// tasks.update("t1", |task| task.done = true).await?; // writes `done` alone
/// assert_eq!(tasks.query().equal("done", true).count()?, 1);
/// # Ok(())
/// # }
/// ```
///
/// Keys are text unless you [choose another type](Table::keyed). `17`, `17.0` and `"17"` are one key.
#[derive(Debug)]
pub struct Table<T, K = String>(pub(crate) At<TableView>, pub(crate) PhantomData<fn() -> (T, K)>);

impl<T, K> Clone for Table<T, K> {
    fn clone(&self) -> Self {
        Self(self.0.clone(), PhantomData)
    }
}

impl<T, K> Table<T, K> {
    /// The same table with keys of another type: `space.table::<Order>("orders").keyed::<u64>()`.
    pub fn keyed<L>(self) -> Table<T, L> {
        Table(self.0, PhantomData)
    }

    /// The path of an object that belongs to a record, such as `tasks/t1/votes` for a counter or a document.
    ///
    /// Removing the record leaves such objects. Clear them in the same batch.
    ///
    /// # Errors
    /// The key is neither text nor a whole number, or is empty.
    pub fn path_of(&self, key: impl Serialize, name: &str) -> Result<String> {
        let key = key_of(&key)?;
        let spelled = key.spellings().map_or(key, |[.., text]| text);
        let Some(key) = spelled.as_str().filter(|key| !key.is_empty()) else {
            return Err(Error::Query(
                "linked objects need a key that is text or a whole number, and not empty".into(),
            ));
        };
        // A slash in a key must not reach the objects of another record.
        let key = key.replace('%', "%25").replace('/', "%2F").replace('\0', "%00");
        Ok(format!("{}/{key}/{name}", self.0.path()?))
    }

    /// Checks field names that a user typed. Reads records until each field is found.
    ///
    /// # Errors
    /// [`Error::Query`] if the table has records and one of the fields is in none of them.
    pub fn check_fields(&self, names: &[&str]) -> Result<()> {
        names.iter().try_for_each(|name| fields::check_stored(&self.0, name, None))
    }
}

impl<T, K> Table<T, K>
where
    T: Serialize + DeserializeOwned + 'static,
    K: DeserializeOwned + 'static,
{
    /// Creates a record, or replaces all its fields that `T` knows. Of two concurrent inserts, the later one wins.
    ///
    /// If `T` holds any JSON object, as [`Value`] does, the fields that `record` does not name stay.
    pub fn insert(&self, key: impl Serialize, record: T) -> Commit<()> {
        self.write(|table| table.insert(key, record))
    }

    /// Like [`Table::insert`], and drops all other fields, also those of other versions of the app.
    pub fn replace(&self, key: impl Serialize, record: T) -> Commit<()> {
        self.write(|table| table.replace(key, record))
    }

    /// Changes a record, and writes only the top-level fields that differ afterwards. Gives `false` if there is no such record.
    ///
    /// # Panics
    /// Panics if `change` calls the space, as in a [batch](crate::Space::batch).
    pub fn update(&self, key: impl Serialize, change: impl FnOnce(&mut T)) -> Commit<bool> {
        self.write(|table| table.update(key, change))
    }

    /// Sets the given fields of a record: `patch("t1", json!({ "done": true }))`. Gives `false` if there is no such record.
    ///
    /// Fails if `T` has no such field, or could not read the record afterwards.
    pub fn patch(&self, key: impl Serialize, fields: impl Serialize) -> Commit<bool> {
        self.patch_at(key, &[], fields)
    }

    /// Like [`Table::patch`], for the entries of a nested map. Concurrent changes of its other entries stay.
    pub fn patch_at(&self, key: impl Serialize, path: &[&str], fields: impl Serialize) -> Commit<bool> {
        self.write(|table| table.patch_at(key, path, fields))
    }

    /// Removes the field at a path, such as `&["tags", "red"]`. Gives `false` if there is no such record.
    pub fn unset(&self, key: impl Serialize, path: &[&str]) -> Commit<bool> {
        self.write(|table| table.unset(key, path))
    }

    /// Like [`Table::patch`], but creates a missing record. So `T` needs defaults for the other fields.
    pub fn upsert(&self, key: impl Serialize, fields: impl Serialize) -> Commit<()> {
        self.write(|table| table.upsert(key, fields))
    }

    /// Removes a record, if it is there. Fails while another record [holds](Table::holds) it.
    pub fn remove(&self, key: impl Serialize) -> Commit<()> {
        self.write(|table| table.remove(key))
    }

    /// Removes every record that this device sees.
    pub fn clear(&self) -> Commit<()> {
        self.0.write(|view, tx| view.clear(tx))
    }

    /// Unites a write that was [lost in a fork](crate::Space::lost) with its record. Newer changes of the record stay.
    ///
    /// Gives whether the record changed. A write of another object changes nothing.
    pub fn recover(&self, lost: &Lost) -> Commit<bool> {
        self.0.write(|view, tx| match lost.record_of(view.object()) {
            Some((key, record)) => {
                let row = view.row(tx, key)?;
                TableView::absorb(tx, row, record)
            }
            None => Ok(false),
        })
    }

    fn write<R>(&self, write: impl FnOnce(&mut TableBatch<'_, '_, '_, T, K>) -> R) -> Commit<R> {
        self.0.space.batch(|batch| Ok(write(&mut batch.table(self))))
    }

    /// Returns a record. Fails if it is not a `T`.
    pub fn get(&self, key: impl Serialize) -> Result<Option<T>> {
        let key = key_of(&key)?;
        self.0
            .decoder()?
            .optional(Some(&key), self.0.read(|view, rows| view.get(rows, &key))?.map(Value::Map))
    }

    /// Returns all keys and records in key order. Skips [unreadable](Table::unreadable) records.
    ///
    /// # Errors
    /// Fails if the table has records and all of them are unreadable. The error names the first.
    pub fn records(&self) -> Result<Vec<(K, T)>> {
        self.0.space.snapshot()?.records(self)
    }

    /// Returns the records that `K` and `T` cannot read, each with its key and the cause.
    pub fn unreadable(&self) -> Result<Vec<Unreadable>> {
        Ok(self.decoded(&self.0.space.snapshot()?)?.into_iter().filter_map(Result::err).collect())
    }

    fn decoded(&self, snapshot: &Snapshot) -> Result<Vec<Result<(K, T), Unreadable>>> {
        let (decoder, mut all) = (self.0.decoder()?, Vec::new());
        self.0.view()?.visit(&snapshot.rows(), &Keys::All, |key, record| {
            all.push(decoder.pair(&key, &Value::Map(record.into_fields())));
            ControlFlow::Continue(())
        })?;
        Ok(all)
    }

    /// Returns the number of records, including unreadable ones. Reads all of them, unless the table has an index.
    pub fn len(&self) -> Result<usize> {
        self.query().count()
    }

    /// Returns whether the table has no record.
    pub fn is_empty(&self) -> Result<bool> {
        let mut is_empty = true;
        self.0.visit_values(&mut |_| {
            is_empty = false;
            ControlFlow::Break(())
        })?;
        Ok(is_empty)
    }

    /// Watches all readable records, and reads them again after each change. For a large table, watch
    /// [the changes of a query](TableQuery::watch_changes).
    pub fn watch(&self) -> Watch<Vec<(K, T)>> {
        self.query().watch()
    }

    /// Watches one record. It yields `None` while the record is missing or unreadable. Changes of other records cost it nothing.
    ///
    /// # Errors
    /// The path or the key is not valid.
    pub fn watch_one(&self, key: impl Serialize) -> Result<Watch<Option<T>>> {
        let (key, at, object) = (key_of(&key)?, self.0.clone(), self.0.view()?.object());
        let spellings = key.spellings().map_or(vec![key.clone()], Vec::from);
        let rows = spellings
            .iter()
            .map(|key| Ok(object.row(&encode_element(key)?)?))
            .collect::<Result<Vec<RowKey>>>()?;
        let read = move || {
            let record = at.read(|view, rows| view.get(rows, &key))?.map(Value::Map);
            Ok(at
                .decoder()?
                .optional(Some(&key), record)
                .inspect_err(|error| tracing::warn!("{error}"))
                .unwrap_or(None))
        };
        Ok(Watch::on_rows(self.0.space.replica(), move |row| rows.contains(row), read))
    }
}

impl Snapshot {
    /// Returns one record of a table.
    pub fn record<T: DeserializeOwned, K>(
        &self,
        table: &Table<T, K>,
        key: impl Serialize,
    ) -> Result<Option<T>> {
        let key = key_of(&key)?;
        table.0.decoder()?.optional(Some(&key), table.0.view()?.get(&self.rows(), &key)?.map(Value::Map))
    }

    /// Returns the keys and records of a table, like [`Table::records`].
    pub fn records<T, K>(&self, table: &Table<T, K>) -> Result<Vec<(K, T)>>
    where
        T: Serialize + DeserializeOwned + 'static,
        K: DeserializeOwned + 'static,
    {
        whole(table.decoded(self)?)
    }
}

impl At<TableView> {
    /// Visits all records in a snapshot, so that writers do not wait.
    fn visit_records(&self, visit: &mut dyn FnMut(Value, StampedRecord) -> ControlFlow<()>) -> Result<()> {
        Ok(self.view()?.visit(&self.space.snapshot()?.rows(), &Keys::All, visit)?)
    }
}

impl StoredValues for At<TableView> {
    fn object_path(&self) -> Result<String> {
        self.path()
    }

    fn visit_values(&self, visit: &mut dyn FnMut(Value) -> ControlFlow<()>) -> Result<()> {
        self.visit_records(&mut |_, record| visit(Value::Map(record.into_fields())))
    }
}
