//! Imports the records of tables: writes the fields that differ, and keeps the references that `table holds` demands.

use rejoin::core::crdt::{Hold, TableView};
use rejoin::core::engine::WriteError;
use rejoin::core::limits::RECORD_WRITES;
use rejoin::core::row::{FieldEdit, Fields, Kind, WriteRows};
use rejoin::core::value::{field, keep_unnamed};
use rejoin::{Error, Result, Space, Value};
use serde_json::json;

use super::read::{Reading, element_of};
use super::row::{Row, given};
use crate::commands::spool::{Record, Spool};
use crate::failure::Failure;
use crate::input::table::Field;
use crate::input::{Mistake, Place, cell};

/// Sorts before each place in a file.
const BEFORE_ALL: Place = Place { line: 0, column: 0 };

/// Whether a stored field is what the input gives. A cell cannot tell all values apart, so an equal cell is enough.
fn is_same(stored: Option<&Value>, field: &Field) -> bool {
    let is_shown = |text: &String| match stored {
        Some(Value::Text(stored)) if stored == text => true,
        stored => stored.is_some_and(|stored| cell::of(stored) == *text),
    };
    stored == field.value.as_ref() || field.cell.as_ref().is_some_and(is_shown)
}

pub(super) struct RecordWriter {
    view: TableView,
    force: bool,
    /// The references that wait for a second pass while their target is missing.
    holds: Vec<Hold>,
    pub(super) has_postponed: bool,
}

impl RecordWriter {
    pub(super) fn new(path: &str, force: bool, holds: &[Hold]) -> Result<Self> {
        let holds = holds.iter().filter(|hold| hold.holder == path).cloned().collect();
        Ok(Self { view: TableView::at(path)?, force, holds, has_postponed: false })
    }

    /// Returns whether the record changed. A record with a postponed field counts in the second pass.
    pub(super) fn write(
        &mut self,
        tx: &mut impl WriteRows<Error = WriteError>,
        key: &Value,
        fields: Vec<Field>,
    ) -> Result<bool> {
        let (old, mut waiting) = (self.view.get(tx, key)?, Vec::new());
        for hold in &self.holds {
            let reference = field(&given(&fields), &hold.field).clone();
            if !reference.is_null() && TableView::at(&hold.target)?.get(tx, &reference)?.is_none() {
                waiting.extend(hold.field.split('/').next());
            }
        }
        let mut edits = Vec::new();
        for mut field in fields {
            let stored = old.as_ref().and_then(|old| old.get(&field.name));
            // A cell is the whole value of its field. JSON names each entry of a nested map.
            if let (Some(stored), Some(new), None) = (stored, &mut field.value, &field.cell) {
                *new = keep_unnamed(stored, new);
            }
            if !is_same(stored, &field) {
                edits.push(FieldEdit::of(&field.name, field.value));
            } else if self.force {
                edits.push(FieldEdit::of(&field.name, stored.cloned()));
            }
        }
        let is_whole = edits.extract_if(.., |edit| waiting.contains(&&*edit.path[0])).count() == 0;
        self.has_postponed |= !is_whole;
        match (old, edits.len()) {
            (Some(_), 0) => return Ok(false),
            // An upsert writes each field by itself, so it needs at least one, and not too many.
            (None, count) if count == 0 || count > RECORD_WRITES / 2 => {
                let whole: Fields =
                    edits.into_iter().filter_map(|mut it| it.path.pop().zip(it.value)).collect();
                self.view.insert(tx, key, whole)?;
            }
            _ => self.view.upsert(tx, key, edits)?,
        }
        Ok(is_whole)
    }
}

/// Refuses a new reference whose target is neither in the space nor in the input.
pub(super) fn check_references(
    space: &Space,
    holds: &[Hold],
    reading: &mut Reading<'_>,
) -> Result<(), Failure> {
    if !holds.iter().any(|hold| reading.objects.contains(&(hold.holder.clone(), Kind::TABLE))) {
        return Ok(());
    }
    let snapshot = space.snapshot()?;
    let stored = |path: &str, key: &Value| Ok::<_, Error>(TableView::at(path)?.get(&snapshot.rows(), key)?);
    // For each hold: the keys that the input has, each before the references that need it.
    let mut keys = Spool::new().map_err(Mistake::from)?;
    let mut rows = reading.spool.sorted().map_err(Mistake::from)?;
    while let Some((row, later)) = rows.next().map_err(Mistake::from)? {
        let (Row::Record(key, fields), None) = (row.row(), later) else { continue };
        let (path, record) = (&reading.objects[row.object].0, given(&fields));
        for (object, hold) in holds.iter().enumerate() {
            if hold.target == *path {
                let present = Record { object, key: row.key.clone(), place: BEFORE_ALL, row: Vec::new() };
                keys.push(present).map_err(Mistake::from)?;
            }
            let reference = field(&record, &hold.field);
            if hold.holder != *path || reference.is_null() {
                continue;
            }
            let wanted = element_of(reference).map_err(|error| row.place.mistake(error))?;
            let is_old = |old: Fields| field(&Value::Map(old), &hold.field) == reference;
            if stored(&hold.target, reference)?.is_none() && !stored(path, &key)?.is_some_and(is_old) {
                let needed = Record {
                    object,
                    key: wanted,
                    place: row.place,
                    row: json!(reference).to_string().into(),
                };
                keys.push(needed).map_err(Mistake::from)?;
            }
        }
    }
    Ok(first_unmet(&mut keys, holds)?)
}

fn first_unmet(keys: &mut Spool, holds: &[Hold]) -> Result<(), Mistake> {
    let (mut sorted, mut present) = (keys.sorted()?, None);
    while let Some((Record { object, key, place, row }, _)) = sorted.next()? {
        if *place == BEFORE_ALL {
            present = Some((*object, key.clone()));
        } else if present.as_ref().is_none_or(|present| (&present.0, &present.1) != (object, key)) {
            let (Hold { field, target, .. }, reference) = (&holds[*object], String::from_utf8_lossy(row));
            return Err(place.mistake(format!(
                "the field `{field}` holds records of `{target}`, which has no {reference}; import that record first"
            )));
        }
    }
    Ok(())
}
