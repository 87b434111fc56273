//! The table: records whose fields merge.
//!
//! Problem: one user ticks a task while another renames it. A map keeps only one of the two changes. A row for each field doubles
//! the store, and a removal that meets an edit leaves half a record.
//!
//! Idea: one row for each record. Each write puts the complete [record](StampedRecord), with a stamp for each change, and kills the
//! entries that it saw. A read unites the live entries. Nothing is folded in the background, because that would look like an edit.
//!
//! Concurrent cases:
//! * *Edits of different fields*: both stay. A nested value is one field, unless it is patched from within.
//! * *Edits of one field*: the larger [`Stamp`] wins. An edit that has seen another always beats it.
//! * *Edit and remove*: **the edit wins**, and the record returns complete.
//! * *Insert and insert*: the later replaces the earlier, but not edits that are later still.

mod holds;
mod steps;
mod undo;

use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::ops::ControlFlow;

pub use holds::Hold;
pub use steps::FieldStep;
pub(super) use undo::take_back;

use super::{Keys, Standalone, View, view as rows_of};
use crate::error::KeyError;
use crate::row::record::value_at;
use crate::row::{
    DataError, Entry, FieldEdit, Fields, Kind, Object, ReadRows, RowKey, Stamp, StampedRecord, WriteRows,
};
use crate::value::{Value, decode_element, keep_unnamed};

/// Records by key. Concurrent edits of different fields all stay. See the [module page](crate::crdt).
#[derive(Clone, Debug)]
pub struct TableView {
    object: Object,
    steps: Arc<[FieldStep]>,
}

/// A standalone [`TableView`].
pub type Table = Standalone<TableView>;

impl View for TableView {
    fn at(path: &str) -> Result<Self, KeyError> {
        Self::at(path)
    }

    fn object(&self) -> &Object {
        &self.object
    }
}

/// What a write does to a record that exists, and to one that does not.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Mode {
    /// Changes the fields that differ. Creates nothing.
    Patch,
    /// The same, or creates the record.
    Upsert,
    /// Writes all given fields if one differs, or creates the record.
    Insert,
    /// The same, for a writer that may hand back fields that it does not know.
    Untyped,
}

impl TableView {
    /// The view of the table at `path`: one or more names joined by `/`.
    pub fn at(path: &str) -> Result<Self, KeyError> {
        Ok(Self { object: Object::new(Kind::TABLE, path)?, steps: Arc::default() })
    }

    /// The object that it shows.
    pub const fn object(&self) -> &Object {
        &self.object
    }

    /// The same table, read and written through one more step. A step may build on the earlier ones.
    #[must_use]
    pub fn with_step(&self, step: FieldStep) -> Self {
        Self { object: self.object.clone(), steps: self.steps.iter().cloned().chain([step]).collect() }
    }

    /// Whether a step computes this top-level field. The stored value may then be out of date.
    pub fn computes(&self, name: &str) -> bool {
        self.steps.iter().any(|step| step.computes(name))
    }

    /// The row that holds a key, or would hold it.
    pub fn row<R: ReadRows>(&self, rows: &R, key: &Value) -> Result<RowKey, R::Error> {
        rows_of::find_row(&self.object, rows, key)
    }

    /// The record in the live entries of a row, with the fields that the steps compute.
    pub fn read(&self, entries: &[Entry]) -> Option<StampedRecord> {
        let mut record = StampedRecord::of(entries)?;
        self.steps.iter().for_each(|step| step.upgrade(&mut record));
        Some(record)
    }

    /// The fields of a record.
    pub fn get<R: ReadRows>(&self, rows: &R, key: &Value) -> Result<Option<Fields>, R::Error> {
        Ok(self.read(&rows.entries(&self.row(rows, key)?)?).map(StampedRecord::into_fields))
    }

    /// Visits keys and their records, in order of the keys, until the visitor breaks.
    pub fn visit<R: ReadRows>(
        &self,
        rows: &R,
        keys: &Keys,
        mut visitor: impl FnMut(Value, StampedRecord) -> ControlFlow<()>,
    ) -> Result<(), R::Error> {
        rows_of::scan(&self.object, rows, keys, |element, entries| {
            let found = decode_element(element).ok().zip(self.read(entries));
            found.map_or(ControlFlow::Continue(()), |(key, record)| visitor(key, record))
        })
    }

    /// Creates or replaces a whole record.
    pub fn insert<W: WriteRows>(&self, rows: &mut W, key: &Value, fields: Fields) -> Result<(), W::Error> {
        let whole = FieldEdit { path: Vec::new(), value: Some(Value::Map(fields)) };
        self.write(rows, key, alloc::vec![whole], Mode::Insert).map(drop)
    }

    /// Like [`Self::insert`], for a writer that knows only some fields. The others keep their values and their stamps.
    pub fn insert_known<W: WriteRows>(
        &self,
        rows: &mut W,
        key: &Value,
        edits: Vec<FieldEdit>,
    ) -> Result<(), W::Error> {
        self.write(rows, key, edits, Mode::Insert).map(drop)
    }

    /// Like [`Self::insert_known`], for a writer without a type. It knows the `fields`, and those that it has `removed`.
    ///
    /// A nested map keeps the entries that the writer does not name.
    pub fn insert_named<W: WriteRows>(
        &self,
        rows: &mut W,
        key: &Value,
        fields: Fields,
        removed: &[String],
    ) -> Result<(), W::Error> {
        self.insert_merged(rows, key, fields, removed, |old, new| *new = keep_unnamed(old, new))
    }

    /// Like [`Self::insert_named`], for a type that carries the fields that it does not know. Nested maps are replaced.
    pub fn insert_carried<W: WriteRows>(
        &self,
        rows: &mut W,
        key: &Value,
        fields: Fields,
        removed: &[String],
    ) -> Result<(), W::Error> {
        self.insert_merged(rows, key, fields, removed, |_, _| {})
    }

    fn insert_merged<W: WriteRows>(
        &self,
        rows: &mut W,
        key: &Value,
        mut fields: Fields,
        removed: &[String],
        merge: fn(&Value, &mut Value),
    ) -> Result<(), W::Error> {
        let (mut edits, mut is_whole) = (Vec::new(), true);
        for (name, old) in self.get(rows, key)?.unwrap_or_default() {
            match fields.get_mut(&name) {
                Some(new) => merge(&old, new),
                None if removed.contains(&name) => {
                    // A step would not see the removal in a whole record.
                    is_whole &= !self.computes(&name);
                    edits.push(FieldEdit::of(&name, None));
                }
                None => is_whole = false,
            }
        }
        if is_whole {
            edits = alloc::vec![FieldEdit { path: Vec::new(), value: Some(Value::Map(fields)) }];
        } else {
            edits.extend(fields.into_iter().map(|(name, value)| FieldEdit::of(&name, Some(value))));
        }
        self.write(rows, key, edits, Mode::Untyped).map(drop)
    }

    /// Changes fields of a record. Writes nothing and returns `false` if there is no such record.
    pub fn patch<W: WriteRows>(
        &self,
        rows: &mut W,
        key: &Value,
        edits: Vec<FieldEdit>,
    ) -> Result<bool, W::Error> {
        self.write(rows, key, edits, Mode::Patch)
    }

    /// Like [`Self::patch`], but creates a missing record. Two concurrent upserts merge by field.
    pub fn upsert<W: WriteRows>(
        &self,
        rows: &mut W,
        key: &Value,
        edits: Vec<FieldEdit>,
    ) -> Result<(), W::Error> {
        self.write(rows, key, edits, Mode::Upsert).map(drop)
    }

    /// Removes a record, as far as the writer has seen it. Fails while another record [holds](Hold) it.
    pub fn remove<W: WriteRows>(&self, rows: &mut W, key: &Value) -> Result<(), W::Error> {
        let row = self.row(rows, key)?;
        Ok(holds::remove(rows, row)??)
    }

    /// Removes every record that the writer sees. Fails while a record of another table [holds](Hold) one of them.
    pub fn clear<W: WriteRows>(&self, rows: &mut W) -> Result<(), W::Error> {
        let removed = rows_of::keys_of(&self.object, rows)?;
        removed.iter().try_for_each(|row| rows.remove(row.clone()))?;
        for hold in Hold::on(rows, &self.object)? {
            removed.iter().try_for_each(|row| Ok::<_, W::Error>(hold.release(rows, row, &[])??))?;
        }
        Ok(())
    }

    /// Unites a row with writes that were made elsewhere, and keeps their stamps. Returns whether the row gained any.
    ///
    /// It checks no [`Hold`], because records are copied in any order.
    pub fn absorb<W: WriteRows>(rows: &mut W, row: RowKey, other: StampedRecord) -> Result<bool, W::Error> {
        let Some(united) = other.added_to(&rows.entries(&row)?) else { return Ok(false) };
        rows.put(row, united.encode().map_err(DataError::from)?)?;
        Ok(true)
    }

    /// Stores the fields that the steps compute for a record. Returns whether there were any.
    pub fn settle<W: WriteRows>(&self, rows: &mut W, row: RowKey) -> Result<bool, W::Error> {
        let entries = rows.entries(&row)?;
        let Some(record) = self.read(&entries).and_then(|record| record.added_to(&entries)) else {
            return Ok(false);
        };
        holds::put(rows, row, record)??;
        Ok(true)
    }

    /// Returns whether the record exists afterwards.
    fn write<W: WriteRows>(
        &self,
        rows: &mut W,
        key: &Value,
        mut edits: Vec<FieldEdit>,
        mode: Mode,
    ) -> Result<bool, W::Error> {
        let row = self.row(rows, key)?;
        let found = self.read(&rows.entries(&row)?);
        match &found {
            None if mode == Mode::Patch => return Ok(false),
            None => {}
            Some(record) => {
                if !rows.is_forced() {
                    drop_unchanged(&mut edits, &record.fields(), mode);
                }
                if edits.is_empty() {
                    rows.note_unchanged();
                    return Ok(true);
                }
            }
        }
        StampedRecord::check_writes(edits.len()).map_err(DataError::from)?;
        let mut record = found.unwrap_or_default();
        if !self.steps.is_empty() {
            record = steps::prepare(&self.steps, rows, &row, &record, &mut edits)?;
        }
        let stamp = record.stamp_for(edits.iter(), Stamp::new(rows.time(), &rows.author()));
        // A step always stamps fields separately, so no step has written a record that has only its whole stamp.
        let before = (mode == Mode::Untyped && record.stamps().any(|(path, _)| !path.is_empty()))
            .then(|| record.clone());
        edits.into_iter().for_each(|edit| record.add(stamp, edit));
        if let Some(before) = before {
            steps::keep_order(&before, &mut record, stamp);
        }
        holds::put(rows, row, record)??;
        Ok(true)
    }
}

fn drop_unchanged(edits: &mut Vec<FieldEdit>, fields: &Fields, mode: Mode) {
    let is_change = |edit: &FieldEdit| match &edit.value {
        Some(Value::Map(whole)) if edit.path.is_empty() => whole != fields,
        value => value_at(fields, &edit.path) != value.as_ref(),
    };
    if matches!(mode, Mode::Patch | Mode::Upsert) || !edits.iter().any(is_change) {
        edits.retain(is_change);
    }
}

/// A refusal that the user can act on.
fn refusal(words: String) -> DataError {
    DataError::Value(crate::value::ValueError::Custom(words))
}
