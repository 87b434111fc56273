//! Parses the fields that a user types: `done=true`, `tags/red=true`.

use rejoin::Value;
use rejoin::core::limits::VALUE_DEPTH;
use rejoin::core::row::{FieldEdit, Fields};
use rejoin_forms::Mistake;
use rejoin_forms::record::{edits_at, path_of};
use rejoin_forms::words::value;

use crate::arguments::table::Patch;
use crate::commands::resolve;
use crate::failure::Failure;

fn path(field: &str) -> Result<Vec<String>, Failure> {
    path_of(field).filter(|path| path.len() < VALUE_DEPTH).ok_or_else(|| {
        Failure::usage(format!("`{field}` is not a field: write a name, or a few names joined by `/`"))
    })
}

fn assignments(words: &[String], as_text: bool) -> Result<Vec<FieldEdit>, Failure> {
    let mut edits = Vec::new();
    for word in words {
        if word.trim_start().starts_with('{')
            && let Value::Map(fields) = resolve::value(word)?
        {
            edits.extend(edits_at(&[], fields));
            continue;
        }
        let (field, word) = word.split_once('=').ok_or_else(|| {
            Failure::usage(format!(
                "`{word}` is neither FIELD=VALUE nor a JSON object; put a value with spaces in quotes"
            ))
        })?;
        let named = |Mistake(why)| Failure::usage(format!("`{field}`: {why}"));
        edits.push(FieldEdit { path: path(field)?, value: Some(value(word, as_text).map_err(named)?) });
    }
    Ok(edits)
}

/// Refuses two edits of one field. They would share a stamp, so their order would not decide.
fn distinct(mut edits: Vec<FieldEdit>) -> Result<Vec<FieldEdit>, Failure> {
    edits.sort_by(|one, other| one.path.cmp(&other.path));
    match edits.windows(2).find(|pair| pair[1].path.starts_with(&pair[0].path)) {
        Some(pair) => Err(Failure::usage(format!("the field `{}` is named twice", pair[0].path.join("/")))),
        None => Ok(edits),
    }
}

pub(super) fn edits(asked: &Patch, as_text: bool) -> Result<Vec<FieldEdit>, Failure> {
    let mut edits = assignments(&asked.write.fields, as_text)?;
    for field in &asked.unset {
        edits.push(FieldEdit { path: path(field)?, value: None });
    }
    if edits.is_empty() {
        return Err(Failure::usage("name a field to change: FIELD=VALUE, or --unset FIELD".into()));
    }
    distinct(edits)
}

pub(super) fn record(words: &[String], as_text: bool) -> Result<Fields, Failure> {
    if words.is_empty() {
        return Err(Failure::usage("give the fields of the record: FIELD=VALUE, or a JSON object".into()));
    }
    let mut record = Fields::new();
    for FieldEdit { mut path, value } in distinct(assignments(words, as_text)?)? {
        let name = path.pop();
        let within = path.into_iter().fold(&mut record, |fields, outer| {
            match fields.entry(outer).or_insert_with(|| Value::Map(Fields::new())) {
                Value::Map(inner) => inner,
                _ => unreachable!("no edit lies below another"),
            }
        });
        within.extend(name.zip(value));
    }
    Ok(record)
}
