//! Schema steps: old and new versions of an app write one table, each with its own fields.
//!
//! A step belongs to the app, and nothing is registered in the data. The new version computes its fields whenever the old ones are
//! newer. It also writes the old fields with each change of the new ones, under the same stamp.

use alloc::format;
use alloc::string::{String, ToString};
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::fmt;

use super::refusal;
use crate::row::{DataError, Entry, FieldEdit, Fields, RowKey, Stamp, StampedRecord, WriteRows};
use crate::value::Value;

/// The most fields whose order an insert or an undo keeps. More stamps could bring a record to its limit.
pub(super) const ORDERED_FIELDS: usize = 256;

type Convert = Arc<dyn Fn(Fields) -> Result<Fields, String> + Send + Sync>;

/// Converts between old top-level fields and the new fields that replace them.
#[derive(Clone)]
pub struct FieldStep {
    from: Vec<String>,
    to: Vec<String>,
    up: Convert,
    down: Convert,
}

impl fmt::Debug for FieldStep {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "the step from {:?} to {:?}", self.from, self.to)
    }
}

impl FieldStep {
    /// A step from old to new fields. `up` gets the old fields that a record has, and `down` the new ones.
    ///
    /// Both must give equal results on every device. If `up` fails, the record shows its stored fields. If `down` fails, so does the write.
    ///
    /// # Errors
    /// A list of names is empty, or a name is in both.
    pub fn new(
        from: &[&str],
        to: &[&str],
        up: impl Fn(Fields) -> Result<Fields, String> + Send + Sync + 'static,
        down: impl Fn(Fields) -> Result<Fields, String> + Send + Sync + 'static,
    ) -> Result<Self, DataError> {
        if from.is_empty() || to.is_empty() || from.iter().any(|name| to.contains(name)) {
            return Err(refusal(format!(
                "a step from {from:?} to {to:?} is not possible: name at least one old and one new field, and give a field \
                 whose type changes a new name"
            )));
        }
        let names = |names: &[&str]| names.iter().map(ToString::to_string).collect();
        Ok(Self { from: names(from), to: names(to), up: Arc::new(up), down: Arc::new(down) })
    }

    pub(super) fn computes(&self, name: &str) -> bool {
        self.to.iter().any(|to| to == name)
    }

    /// Computes the new fields if an old version wrote last. They get the stamp of that write.
    pub(super) fn upgrade(&self, record: &mut StampedRecord) {
        let last = |names: &[String]| -> Option<Stamp> {
            names.iter().filter_map(|name| record.last_change(name)).max()
        };
        let Some(stamp) = last(&self.from).filter(|old| Some(*old) > last(&self.to)) else { return };
        let mut fields = record.fields();
        let edits = if self.is_consistent(&fields) {
            self.to.iter().map(|name| FieldEdit::of(name, fields.remove(name))).collect()
        } else {
            convert(&self.up, &fields, &self.from, &self.to).unwrap_or_default()
        };
        edits.into_iter().for_each(|edit| record.add(stamp, edit));
    }

    /// Whether the new fields still give the old ones. They may hold more than those, which `up` would lose.
    fn is_consistent(&self, fields: &Fields) -> bool {
        let is_stored = |old: &FieldEdit| fields.get(&old.path[0]) == old.value.as_ref();
        convert(&self.down, fields, &self.to, &self.from).is_ok_and(|old| old.iter().all(is_stored))
    }

    /// Adds the old fields to edits that change the new ones. Returns whether they do.
    fn downgrade(&self, record: &StampedRecord, edits: &mut Vec<FieldEdit>) -> Result<bool, DataError> {
        let is_new = |edit: &FieldEdit| match (edit.path.first(), &edit.value) {
            (Some(name), _) => self.computes(name),
            (None, whole) => {
                whole.iter().filter_map(Value::as_map).flat_map(Fields::keys).any(|name| self.computes(name))
            }
        };
        if !edits.iter().any(is_new) {
            return Ok(false);
        }
        let mut fields = record.fields();
        edits.iter().for_each(|edit| edit.clone().apply(&mut fields));
        let old = convert(&self.down, &fields, &self.to, &self.from);
        edits.retain(|edit| edit.path.first().is_none_or(|name| !self.from.contains(name)));
        edits.extend(
            old.map_err(|cause| refusal(format!("{self:?} cannot compute the old fields: {cause}")))?,
        );
        Ok(true)
    }
}

/// Adds the old fields to the edits of a record, and returns the record to apply them to.
///
/// That record has computed fields only for the edited steps. Storing others would hide offline edits of their old fields.
pub(super) fn prepare<W: WriteRows>(
    steps: &[FieldStep],
    rows: &mut W,
    row: &RowKey,
    shown: &StampedRecord,
    edits: &mut Vec<FieldEdit>,
) -> Result<StampedRecord, W::Error> {
    let (is_whole, mut edited) = (edits.iter().any(|edit| edit.path.is_empty()), Vec::new());
    for step in steps.iter().rev() {
        if step.downgrade(shown, edits)? || is_whole {
            edited.push(step);
        }
    }
    let read = |entries: &[Entry]| {
        let mut record = StampedRecord::of(entries)?;
        edited.iter().rev().for_each(|step| step.upgrade(&mut record));
        Some(record)
    };
    rows.note_computed(row, &|entries| read(entries)?.added_to(entries)?.encode().ok())?;
    Ok(read(&rows.entries(row)?).unwrap_or_default())
}

/// Gives the fields that an insert has written under one `stamp` their earlier order, with the changed ones last.
///
/// An old app without a type hands back the new fields as it has read them. They must stay older than the old field that it has changed.
pub(super) fn keep_order(before: &StampedRecord, record: &mut StampedRecord, stamp: Stamp) {
    let (old, new) = (before.fields(), record.fields());
    if old.len().max(new.len()).max(before.stamps().count()) > ORDERED_FIELDS {
        return;
    }
    let is_changed = |name: &&String| old.get(*name) != new.get(*name);
    let separate = before.stamps().filter_map(|(path, _)| path.first());
    for name in separate.chain(old.keys().chain(new.keys()).filter(is_changed)) {
        let edit = FieldEdit::of(name, new.get(name).cloned());
        if record.newest(&edit.path) == Some(stamp) {
            let age = before.last_change(name).filter(|_| !is_changed(&name));
            let older = before.stamps().filter(|(_, other)| age.is_none_or(|age| *other < age));
            let rank = older.fold(stamp.rank, |rank, _| rank.saturating_add(1));
            record.add(Stamp { rank, ..stamp }, edit);
        }
    }
}

/// The edits that set `targets` from `sources`. Without any source, the targets are removed.
fn convert(
    with: &Convert,
    record: &Fields,
    sources: &[String],
    targets: &[String],
) -> Result<Vec<FieldEdit>, String> {
    let mut fields = Fields::new();
    fields.extend(sources.iter().filter_map(|name| Some((name.clone(), record.get(name)?.clone()))));
    let mut made = if fields.is_empty() { fields } else { with(fields)? };
    Ok(targets.iter().map(|name| FieldEdit::of(name, made.remove(name))).collect())
}
