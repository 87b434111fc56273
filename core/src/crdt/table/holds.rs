//! References that keep their target alive.
//!
//! Problem: one device removes a site while another writes a survey of it. After the sync, the survey refers to nothing.
//!
//! Idea: each write of the survey puts its site again, unchanged, in the same transaction. That write beats the concurrent removal.
//! And a device does not remove a site while it sees a survey of it. The rule needs all writers, so it is stored in the space.
//!
//! A refusal is the inner error of the results here. It leaves the transaction usable.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use core::ops::ControlFlow;

use super::{TableView, refusal};
use crate::crdt::{Keys, OrSetView, view as rows_of};
use crate::row::{DataError, Entry, Kind, Object, ReadRows, RowKey, StampedRecord, WriteRows};
use crate::value::{Value, decode_element, field};

/// The set that lists the holds of a space.
const HOLDS: &str = "rejoin/holds";

type Refusable<W> = Result<Result<(), DataError>, <W as ReadRows>::Error>;

/// The rule that a field of one table holds the keys of another, whose records then stay.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Hold {
    /// The path of the table that refers.
    pub holder: String,
    /// Its field. Nested names are joined by `/`.
    pub field: String,
    /// The path of the table that it refers to.
    pub target: String,
}

impl Hold {
    /// The holds of a space.
    pub fn all<R: ReadRows>(rows: &R) -> Result<Vec<Self>, R::Error> {
        let mut holds = Vec::new();
        list()?.visit(rows, &Keys::All, |element| {
            if let Value::List(names) = element
                && let Ok([Value::Text(holder), Value::Text(field), Value::Text(target)]) =
                    <[Value; 3]>::try_from(names)
                && [&holder, &target].iter().all(|path| TableView::at(path).is_ok())
            {
                holds.push(Self { holder, field, target });
            }
            ControlFlow::Continue(())
        })?;
        Ok(holds)
    }

    /// Makes it a rule of the space.
    pub fn declare<W: WriteRows>(&self, rows: &mut W) -> Result<(), W::Error> {
        list()?.insert(rows, self.element())
    }

    /// Ends the rule.
    pub fn withdraw<W: WriteRows>(&self, rows: &mut W) -> Result<(), W::Error> {
        list()?.remove(rows, self.element())
    }

    fn element(&self) -> Value {
        Value::List([&self.holder, &self.field, &self.target].map(|name| name.as_str().into()).into())
    }

    /// The holds on the records of a table.
    pub(super) fn on<R: ReadRows>(rows: &R, table: &Object) -> Result<Vec<Self>, R::Error> {
        let mut holds = Self::all(rows)?;
        holds.retain(|hold| hold.target == rows_of::only_row(table).path());
        Ok(holds)
    }

    /// The key that the entries of a row refer to.
    fn reference(&self, entries: &[Entry]) -> Option<Value> {
        Some(field(&Value::Map(StampedRecord::of(entries)?.into_fields()), &self.field).clone())
    }

    /// Makes sure that only `leaving` records refer to a row, and that no other will after a sync.
    pub(super) fn release<W: WriteRows>(
        &self,
        rows: &mut W,
        target: &RowKey,
        leaving: &[&RowKey],
    ) -> Refusable<W> {
        let Ok(key) = decode_element(target.element()) else { return Ok(Ok(())) };
        let spellings = key.spellings().map_or(alloc::vec![key.clone()], Vec::from);
        let refers = |entries: &[Entry]| self.reference(entries).is_some_and(|to| spellings.contains(&to));
        let (holders, mut holder, mut hidden) = (table(&self.holder)?, None, Vec::new());
        rows.scan_referring(&holders, &self.field, &spellings, &mut |row, entries| {
            if refers(entries) && !leaving.contains(&row) {
                holder = decode_element(row.element()).ok();
            } else if entries.len() > 1 && entries.chunks(1).any(refers) && !leaving.contains(&row) {
                hidden.extend(StampedRecord::of(entries).map(|record| (row.clone(), record)));
            }
            if holder.is_some() { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
        })?;
        if let Some(holder) = holder {
            let Self { holder: holders, field, target } = self;
            return Ok(Err(refusal(format!(
                "{} in `{target}` was not removed: {} in `{holders}` holds it by its field `{field}`; remove or change that \
                 record first",
                quoted(&key),
                quoted(&holder)
            ))));
        }
        // A reference that lost against a concurrent edit shows again if a removal kills only the winner. So replace both.
        for (row, record) in hidden {
            if let Err(refused) = put(rows, row, record)? {
                return Ok(Err(refused));
            }
        }
        Ok(Ok(()))
    }
}

/// Stores a record, and writes all records again that it holds, directly or through others.
pub(super) fn put<W: WriteRows>(rows: &mut W, row: RowKey, record: StampedRecord) -> Refusable<W> {
    let holds = Hold::all(rows)?;
    let mut written = alloc::vec![(row, record)];
    let mut next = 0;
    while let Some((row, record)) = written.get(next) {
        let mut held = Vec::new();
        for hold in holds.iter().filter(|hold| hold.holder == row.path()) {
            let key = field(&Value::Map(record.fields()), &hold.field).clone();
            if key.is_null() {
                continue;
            }
            let target = rows_of::find_row(&table(&hold.target)?, rows, &key)?;
            match StampedRecord::of(&rows.entries(&target)?) {
                Some(record) => held.push((target, record)),
                // A record that has already lost its target stays editable.
                None if target == *row || hold.reference(&rows.entries(row)?).as_ref() == Some(&key) => {}
                None => return Ok(Err(no_target(hold, &key))),
            }
        }
        for (target, record) in held {
            if written.iter().all(|(row, _)| *row != target) {
                written.push((target, record));
            }
        }
        next += 1;
    }
    let encoded = written.into_iter().map(|(row, record)| Ok((row, record.encode()?)));
    match encoded.collect::<Result<Vec<_>, DataError>>() {
        Ok(encoded) => {
            encoded.into_iter().try_for_each(|(row, payload)| rows.put_forced(row, payload)).map(Ok)
        }
        Err(refused) => Ok(Err(refused)),
    }
}

/// Removes a record, unless another holds it.
pub(super) fn remove<W: WriteRows>(rows: &mut W, row: RowKey) -> Refusable<W> {
    if !rows.entries(&row)?.is_empty()
        && let Err(refused) = release(rows, &row, &[&row])?
    {
        return Ok(Err(refused));
    }
    rows.remove(row).map(Ok)
}

/// Removes records, except those that a remaining record holds. Returns how many it has removed.
pub(super) fn remove_together<W: WriteRows>(
    rows: &mut W,
    mut leaving: Vec<&RowKey>,
) -> Result<usize, W::Error> {
    narrow(&mut leaving, &mut |row, leaving| Ok::<_, W::Error>(release(rows, row, leaving)?.is_ok()))?;
    leaving.iter().try_for_each(|row| rows.remove((*row).clone()))?;
    Ok(leaving.len())
}

/// Checks new records that were stored without [`put`], and removes those that lack a target. Returns how many stay.
pub(super) fn keep_complete<W: WriteRows>(rows: &mut W, mut new: Vec<&RowKey>) -> Result<usize, W::Error> {
    narrow(&mut new, &mut |row, _| {
        let record = StampedRecord::of(&rows.entries(row)?).unwrap_or_default();
        // `put` excuses a missing target that the stored record already names.
        rows.remove(row.clone())?;
        Ok::<_, W::Error>(put(rows, row.clone(), record)?.is_ok())
    })?;
    Ok(new.len())
}

/// Drops rows from a group until each remaining one passes a test against that group.
fn narrow<E>(
    group: &mut Vec<&RowKey>,
    passes: &mut impl FnMut(&RowKey, &[&RowKey]) -> Result<bool, E>,
) -> Result<(), E> {
    let (mut at, mut passed) = (0, 0);
    while passed < group.len() {
        at %= group.len();
        if passes(group[at], group)? {
            (at, passed) = (at + 1, passed + 1);
        } else {
            group.remove(at);
            passed = 0;
        }
    }
    Ok(())
}

fn release<W: WriteRows>(rows: &mut W, row: &RowKey, leaving: &[&RowKey]) -> Refusable<W> {
    for hold in Hold::on(rows, &row.object())? {
        if let Err(refused) = hold.release(rows, row, leaving)? {
            return Ok(Err(refused));
        }
    }
    Ok(Ok(()))
}

fn no_target(Hold { holder, field, target }: &Hold, key: &Value) -> DataError {
    refusal(format!(
        "the field `{field}` of `{holder}` holds records of `{target}`, which has no {}; insert that record first",
        quoted(key)
    ))
}

fn quoted(key: &Value) -> String {
    match key {
        Value::Text(key) => format!("`{key}`"),
        Value::Int(key) => format!("`{key}`"),
        _ => "such record".into(),
    }
}

fn list() -> Result<OrSetView, DataError> {
    Ok(OrSetView::at(HOLDS)?)
}

fn table(path: &str) -> Result<Object, DataError> {
    Ok(Object::new(Kind::TABLE, path)?)
}
