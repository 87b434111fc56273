//! One change of a record, from the command line or from a line of a batch.

use rejoin::core::crdt::TableView;
use rejoin::core::row::{DataError, FieldEdit, Fields};
use rejoin::core::value::ValueError;
use rejoin::{Batch, Result, Value};
use serde_json::json;

/// What is done to a record.
pub enum Change {
    /// Creates it, or writes these fields again. Its other fields stay.
    Insert(Fields),
    /// The same, and drops its other fields.
    Replace(Fields),
    /// Edits it.
    Patch(Vec<FieldEdit>),
    /// Edits it, or creates it.
    Upsert(Vec<FieldEdit>),
    /// Removes it.
    Remove,
}

impl Change {
    /// Fails the batch if a patch finds no record.
    pub fn apply(self, batch: &mut Batch<'_, '_>, path: &str, key: &Value) {
        self.write(batch, path, key).unwrap_or_else(|error| batch.fail(error));
    }

    fn write(self, batch: &mut Batch<'_, '_>, path: &str, key: &Value) -> Result<()> {
        let view = TableView::at(path)?;
        batch.check(view.object())?;
        let rows = batch.rows();
        match self {
            Self::Insert(fields) => view.insert_named(rows, key, fields, &[])?,
            Self::Replace(fields) => view.insert(rows, key, fields)?,
            Self::Upsert(edits) => view.upsert(rows, key, edits)?,
            Self::Remove => view.remove(rows, key)?,
            Self::Patch(edits) => {
                if !view.patch(rows, key, edits)? {
                    let words = format!(
                        "the table `{path}` has no record {}, so nothing was written; `insert` or `upsert` creates one",
                        json!(key)
                    );
                    return Err(DataError::from(ValueError::Custom(words)).into());
                }
            }
        }
        Ok(())
    }
}

/// Splits `tags/red` into its names. `None` if a name is empty.
pub fn path_of(field: &str) -> Option<Vec<String>> {
    field.split('/').map(|name| (!name.is_empty()).then(|| name.to_owned())).collect()
}

/// An edit for each of the fields, below a path.
pub fn edits_at(path: &[String], fields: Fields) -> Vec<FieldEdit> {
    let edit =
        |(name, value)| FieldEdit { path: path.iter().cloned().chain([name]).collect(), value: Some(value) };
    fields.into_iter().map(edit).collect()
}
