//! References between tables, and fields that should be unique.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::ControlFlow;

use rejoin_core::Value;
use rejoin_core::crdt::{Hold, Keys};
use rejoin_core::index::IndexSpec;
use rejoin_core::row::{ReadRows, Stamp};
use rejoin_core::value::field;
use serde::de::DeserializeOwned;

use super::Table;
use crate::handles::fields;
use crate::{Result, Watch};

/// Records that have the same value in a field. See [`Table::duplicates`].
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Duplicate<K = String> {
    /// The value.
    pub value: Value,
    /// The record that had it first. All devices choose the same one.
    pub keeper: K,
    /// The other records, oldest first.
    pub others: Vec<K>,
}

impl<T: DeserializeOwned + 'static, K: DeserializeOwned + 'static> Table<T, K> {
    /// Makes a field a reference that keeps its target: `surveys.holds("site", &sites)`.
    ///
    /// Then a record can only refer to a target that exists, and a target cannot be removed while a record refers to it. If one device
    /// removes a site while another writes a survey of it, the site returns. Each write of a record also writes its target.
    ///
    /// The rule is stored in the space, so the command line and pages follow it too, once they have received it. Call this at each
    /// start: it also builds the index that spares a removal from scanning this table.
    pub async fn holds<U, L>(&self, field: &str, target: &Table<U, L>) -> Result<()> {
        fields::check_declared::<T>(&self.0, field)?;
        let hold = self.hold(field, target)?;
        if !self.0.read(|_, rows| Hold::all(rows))?.contains(&hold) {
            self.0.space.work(|batch| Ok(hold.declare(batch.rows())?)).await?;
        }
        self.0.build_index(&IndexSpec::of_references(self.0.view()?.object(), field)).await
    }

    /// Ends a rule of [`Table::holds`] on all devices.
    pub async fn drop_hold<U, L>(&self, field: &str, target: &Table<U, L>) -> Result<()> {
        let hold = self.hold(field, target)?;
        self.0.space.work(|batch| Ok(hold.withdraw(batch.rows())?)).await?;
        self.0.drop_index(&IndexSpec::of_references(self.0.view()?.object(), field)).await
    }

    fn hold<U, L>(&self, field: &str, target: &Table<U, L>) -> Result<Hold> {
        target.0.in_batch(&self.0.space)?;
        Ok(Hold { holder: self.0.path()?, field: field.to_owned(), target: target.0.path()? })
    }

    /// Returns the keys of the records whose field refers to a record that `target` lacks. Reads the whole table.
    pub fn missing<U, L>(&self, name: &str, target: &Table<U, L>) -> Result<Vec<K>> {
        fields::check_declared::<T>(&self.0, name)?;
        let (snapshot, targets) = (self.0.space.snapshot()?, target.0.in_batch(&self.0.space)?);
        let (rows, mut referring) = (snapshot.rows(), BTreeMap::<Value, Vec<Value>>::new());
        self.0.view()?.visit(&rows, &Keys::All, |key, record| {
            referring.entry(field(&Value::Map(record.into_fields()), name).clone()).or_default().push(key);
            ControlFlow::Continue(())
        })?;
        let mut keys = BTreeSet::new();
        for (reference, holders) in referring.into_iter().filter(|(reference, _)| !reference.is_null()) {
            // A value that is too long for a key refers to nothing.
            let row = targets.row(&rows, &reference).ok();
            if row.map(|row| rows.entries(&row)).transpose()?.is_none_or(|entries| entries.is_empty()) {
                keys.extend(holders);
            }
        }
        let decoder = self.0.decoder()?;
        keys.iter().map(|key| Ok(decoder.key(key)?)).collect()
    }

    /// Finds records that share a value of a field that should be unique. Records without the field do not count.
    ///
    /// No device can refuse a duplicate that it has not seen, so an app resolves them afterwards. Reads the whole table.
    pub fn duplicates(&self, name: &str) -> Result<Vec<Duplicate<K>>> {
        fields::check_declared::<T>(&self.0, name)?;
        let path: Vec<String> = name.split('/').map(Into::into).collect();
        let mut having = BTreeMap::<Value, BTreeSet<(Option<Stamp>, Value)>>::new();
        self.0.visit_records(&mut |key, record| {
            let since = record.newest(&path);
            let value = field(&Value::Map(record.into_fields()), name).clone();
            if !value.is_null() {
                having.entry(value.as_i64().map_or(value, Value::Int)).or_default().insert((since, key));
            }
            ControlFlow::Continue(())
        })?;
        let decoder = self.0.decoder()?;
        let duplicate = |(value, records): (Value, BTreeSet<(_, Value)>)| {
            let mut others =
                records.iter().map(|(_, key)| decoder.key(key)).collect::<Result<Vec<K>, _>>()?;
            Ok(Duplicate { value, keeper: others.remove(0), others })
        };
        having.into_iter().filter(|(_, records)| records.len() > 1).map(duplicate).collect()
    }

    /// Watches [`Table::duplicates`]. It reads the whole table after each change.
    pub fn watch_duplicates(&self, name: &str) -> Watch<Vec<Duplicate<K>>> {
        let (table, name) = (self.clone(), name.to_owned());
        self.0.watch(move |_| table.duplicates(&name))
    }
}
