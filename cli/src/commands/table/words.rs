//! Parses the fields and the conditions that a user types: `done=true`, `due<=20`.

use rejoin::core::limits::VALUE_DEPTH;
use rejoin::core::row::{FieldEdit, Fields};
use rejoin::{TableQuery, Value};

use super::write::{edits_at, path_of};
use crate::arguments::table::Patch;
use crate::commands::resolve;
use crate::failure::Failure;

pub(super) type Query = TableQuery<Value, Value>;
type Narrow = fn(Query, &str, Value) -> Query;

/// An operator comes before those that it starts with.
const OPERATORS: [(&str, Narrow); 7] = [
    ("!=", TableQuery::not),
    ("<=", TableQuery::to),
    (">=", TableQuery::from),
    ("^=", |query, field, text| query.starting(field, text.as_str().unwrap_or_default())),
    ("=", TableQuery::equal),
    ("<", TableQuery::below),
    (">", TableQuery::above),
];

fn value(word: &str, as_text: bool) -> Result<Value, Failure> {
    if as_text { Ok(word.into()) } else { resolve::value(word) }
}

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
        let named = |failure: Failure| Failure { words: format!("`{field}`: {}", failure.words), ..failure };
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

/// Adds a condition to a query. Also returns its field.
pub(crate) fn narrow(query: Query, condition: &str, as_text: bool) -> Result<(Query, &str), Failure> {
    let found = condition.char_indices().find_map(|(at, _)| {
        let (operator, narrow) =
            OPERATORS.iter().find(|(operator, _)| condition[at..].starts_with(operator))?;
        Some((condition[..at].trim(), *operator, narrow, condition[at + operator.len()..].trim()))
    });
    // `==`, `=>` and `<>` are mistakes more often than the start of a text.
    let Some((field, operator, narrow, word)) = found
        .filter(|(field, .., word)| !field.is_empty() && (as_text || !word.starts_with(['=', '<', '>'])))
    else {
        return Err(Failure::usage(format!(
            "`{condition}` is not a condition: write a field, one of = != < <= > >= ^=, and a value, as in 'due<=20'"
        )));
    };
    let operand = value(word, as_text || (operator == "^=" && !word.starts_with('"')))?;
    Ok((narrow(query, field, operand), field))
}
