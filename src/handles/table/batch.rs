//! The writes of a table, as part of a batch. They turn typed data into edits of fields.

use rejoin_core::Value;
use rejoin_core::crdt::TableView;
use rejoin_core::engine::{Transaction, WriteError};
use rejoin_core::row::{DataError, FieldEdit, Fields};
use rejoin_core::value::{ValueError, from_ref, keep_unknown};
use rejoin_net::replica::Storage;
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::Table;
use crate::handles::{Decoder, Unreadable, fields, stored, value_of};
use crate::{Batch, Result};

type Rows<'a> = Transaction<'a, Storage>;

/// One table within a batch: see [`Batch::table`]. Its methods are those of [`Table`]. If one fails, the batch fails.
pub struct TableBatch<'b, 'a, 'tx, T, K> {
    batch: &'b mut Batch<'a, 'tx>,
    table: &'b Table<T, K>,
}

impl<'a, 'tx> Batch<'a, 'tx> {
    /// Reads and writes a table in this batch: `batch.table(&tasks).insert("t1", task)`.
    pub fn table<'b, T, K>(&'b mut self, table: &'b Table<T, K>) -> TableBatch<'b, 'a, 'tx, T, K> {
        TableBatch { batch: self, table }
    }
}

impl<T: Serialize + DeserializeOwned, K: DeserializeOwned> TableBatch<'_, '_, '_, T, K> {
    /// Reads a record, including this batch's own writes.
    pub fn get(&mut self, key: impl Serialize) -> Result<Option<T>> {
        let (view, key) = (self.table.0.in_batch(self.batch.space)?, value_of(&key)?);
        self.table.0.decoder()?.optional(Some(&key), view.get(self.batch.rows(), &key)?.map(Value::Map))
    }

    /// See [`Table::insert`].
    pub fn insert(&mut self, key: impl Serialize, record: T) {
        self.act(key, |view, tx, key| {
            check_key::<K>(view, key)?;
            let known = fields_of(stored(&record)?)?;
            let Some(old) = view.get(tx, key)? else { return view.insert(tx, key, known) };
            if is_untyped::<T>() {
                return view.insert_named(tx, key, known, &[]);
            }
            let new = fields_of(keep_unknown::<T>(&Value::Map(old.clone()), Value::Map(known.clone())))?;
            let dropped: Vec<String> = old.into_keys().filter(|name| !new.contains_key(name)).collect();
            if new.len() == known.len() {
                // A type with `#[serde(flatten)]` has no list of fields, and hands back those of newer apps.
                if fields::undeclared::<T>("?").is_none() {
                    return view.insert_carried(tx, key, new, &dropped);
                }
                return view.insert(tx, key, new);
            }
            // Fields that `T` does not know keep their stamps: this write says nothing about them.
            let edits = known.keys().chain(&dropped).map(|name| FieldEdit::of(name, new.get(name).cloned()));
            view.insert_known(tx, key, edits.collect())
        });
    }

    /// See [`Table::replace`].
    pub fn replace(&mut self, key: impl Serialize, record: T) {
        self.act(key, |view, tx, key| {
            check_key::<K>(view, key)?;
            view.insert(tx, key, fields_of(stored(&record)?)?)
        });
    }

    /// See [`Table::update`].
    pub fn update(&mut self, key: impl Serialize, change: impl FnOnce(&mut T)) -> bool {
        self.act(key, |view, tx, key| {
            let Some(old) = view.get(tx, key)?.map(Value::Map) else { return Ok(false) };
            let mut record: T = Decoder::of(view.object()).value(Some(key), &old).map_err(unreadable)?;
            let before = fields_of(stored(&record)?)?;
            change(&mut record);
            let after = fields_of(stored(&record)?)?;
            let new = fields_of(keep_unknown::<T>(&old, Value::Map(after.clone())))?;
            let names = after.keys().chain(before.keys().filter(|name| !after.contains_key(*name)));
            let changed = names.filter(|name| before.get(*name) != after.get(*name));
            let edits = changed.map(|name| FieldEdit::of(name, new.get(name).cloned()));
            view.patch(tx, key, FieldEdit::without_aliases::<T>(&old, edits.collect()))
        })
    }

    /// See [`Table::patch`].
    pub fn patch(&mut self, key: impl Serialize, fields: impl Serialize) -> bool {
        self.patch_at(key, &[], fields)
    }

    /// See [`Table::patch_at`].
    pub fn patch_at(&mut self, key: impl Serialize, path: &[&str], fields: impl Serialize) -> bool {
        self.act(key, |view, tx, key| {
            checked::<T, _>(view, tx, key, edits_of(path, &fields)?, |tx, edits| view.patch(tx, key, edits))
        })
    }

    /// See [`Table::unset`].
    pub fn unset(&mut self, key: impl Serialize, path: &[&str]) -> bool {
        self.act(key, |view, tx, key| {
            if path.is_empty() {
                return Err(refusal("name the field to unset; `remove` removes a whole record".into()));
            }
            let edit = FieldEdit { path: path.iter().map(ToString::to_string).collect(), value: None };
            checked::<T, _>(view, tx, key, vec![edit], |tx, edits| view.patch(tx, key, edits))
        })
    }

    /// See [`Table::upsert`].
    pub fn upsert(&mut self, key: impl Serialize, fields: impl Serialize) {
        self.act(key, |view, tx, key| {
            check_key::<K>(view, key)?;
            checked::<T, _>(view, tx, key, edits_of(&[], &fields)?, |tx, edits| view.upsert(tx, key, edits))
        });
    }

    /// See [`Table::remove`].
    pub fn remove(&mut self, key: impl Serialize) {
        self.act(key, |view, tx, key| view.remove(tx, key));
    }

    /// Gives the default if the write fails.
    fn act<R: Default>(
        &mut self,
        key: impl Serialize,
        write: impl FnOnce(&TableView, &mut Rows<'_>, &Value) -> Result<R, WriteError>,
    ) -> R {
        let mut outcome = R::default();
        self.batch.act(self.table.0.in_batch(self.batch.space), |view, tx| {
            outcome = write(view, tx, &value_of(&key)?)?;
            Ok(())
        });
        outcome
    }
}

/// Whether `T` holds any JSON object, as `Value` does. Such a type does not say which fields its writer knows.
fn is_untyped<T: Serialize + DeserializeOwned>() -> bool {
    let any = Value::Map(
        [("?".into(), Value::Null), ("??".into(), "text".into()), ("???".into(), true.into())].into(),
    );
    from_ref::<T>(&any).is_ok_and(|read| value_of(&read).is_ok_and(|written| written == any))
}

/// Writes untyped edits. Refuses names that `T` lacks, and values after which no device of this version could read the record.
fn checked<T: Serialize + DeserializeOwned, R>(
    view: &TableView,
    tx: &mut Rows<'_>,
    key: &Value,
    edits: Vec<FieldEdit>,
    write: impl FnOnce(&mut Rows<'_>, Vec<FieldEdit>) -> Result<R, WriteError>,
) -> Result<R, WriteError> {
    let old = view.get(tx, key)?;
    for name in edits.iter().map(|edit| &edit.path[0]) {
        let is_stored = old.as_ref().is_some_and(|old| old.contains_key(name));
        if let Some(names) =
            fields::undeclared::<T>(name).filter(|names| !is_stored && !names.contains(&&**name))
        {
            return Err(refusal(format!(
                "the record's type has no field `{name}`; choose from {}",
                names.join(", ")
            )));
        }
    }
    let old = old.map(Value::Map);
    let outcome = write(tx, FieldEdit::without_aliases::<T>(old.as_ref().unwrap_or(&Value::Null), edits))?;
    let cause = view.get(tx, key)?.and_then(|new| from_ref::<T>(&Value::Map(new)).err());
    // A record that was unreadable may need several patches.
    match cause.filter(|_| old.is_none_or(|old| from_ref::<T>(&old).is_ok())) {
        Some(cause) => {
            Err(refusal(format!("nothing was written, because the record would not fit its type: {cause}")))
        }
        None => Ok(outcome),
    }
}

fn edits_of(path: &[&str], fields: &impl Serialize) -> Result<Vec<FieldEdit>, WriteError> {
    let edit = |(name, value): (String, Value)| FieldEdit {
        path: path.iter().map(ToString::to_string).chain([name]).collect(),
        value: Some(value),
    };
    Ok(fields_of(value_of(fields)?)?.into_iter().map(edit).collect())
}

fn fields_of(value: Value) -> Result<Fields, WriteError> {
    match value {
        Value::Map(fields) => Ok(fields),
        _ => Err(refusal(
            "a record has named fields, like a struct or a JSON object; keep other values in a map".into(),
        )),
    }
}

fn check_key<K: DeserializeOwned>(view: &TableView, key: &Value) -> Result<(), WriteError> {
    let refused =
        |key: Unreadable| refusal(format!("the key does not fit the table's type of keys: {}", key.cause));
    Decoder::of(view.object()).key::<K>(key).map(drop).map_err(refused)
}

fn unreadable(record: Unreadable) -> WriteError {
    refusal(record.to_string())
}

fn refusal(words: String) -> WriteError {
    DataError::from(ValueError::Custom(words)).into()
}
