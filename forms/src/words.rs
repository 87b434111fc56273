//! Parses the values, keys and conditions that a user types: `17`, `milk`, `due<=20`.

use rejoin::core::crdt::LwwMapView;
use rejoin::core::row::{Object, ReadRows};
use rejoin::core::value::encode_element;
use rejoin::{Error, Space, TableQuery, Value};

use crate::json::Raw;
use crate::{Mistake, Place};

/// A query of untyped records.
pub type Query = TableQuery<Value, Value>;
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

/// Parses a value: JSON, or a bare word as text. A whole number that is too large to store is text too.
///
/// With `as_text`, every word is text.
pub fn value(word: &str, as_text: bool) -> Result<Value, Mistake> {
    if as_text {
        return Ok(word.into());
    }
    Raw { text: word.into(), place: Place::START }.parse().or_else(|Mistake(why)| {
        let is_fraction = word.contains('.') && serde_json::from_str::<f64>(word).is_ok();
        if is_fraction || word.trim_start().starts_with(['{', '[', '"']) {
            let why = why.trim_prefix("line 1 ");
            return Err(Mistake(format!(
                "the value is refused at {why}; correct the JSON, or pass --text to take it as text"
            )));
        }
        Ok(word.into())
    })
}

/// Resolves a word to a key of the map at a path.
pub fn map_key(space: &Space, path: &str, word: &str) -> Result<Value, Error> {
    key_in(space, LwwMapView::at(path)?.object(), word)
}

/// Resolves a word to a key of a map or a table. It is text, unless the object only has another key that prints
/// the same, such as `17` or `[1,2]`.
pub fn key_in(space: &Space, object: &Object, word: &str) -> Result<Value, Error> {
    let text = Value::from(word);
    let parsed = value(word, false).ok();
    let numbers = parsed.as_ref().and_then(Value::spellings).into_iter().flatten().take(2);
    for key in [text.clone()].into_iter().chain(parsed).chain(numbers) {
        let row = object.row(&encode_element(&key)?)?;
        if !space.read(|rows| rows.entries(&row))?.is_empty() {
            return Ok(key);
        }
    }
    Ok(text)
}

/// Adds a condition to a query. Also returns its field.
pub fn narrow(query: Query, condition: &str, as_text: bool) -> Result<(Query, &str), Mistake> {
    let found = condition.char_indices().find_map(|(at, _)| {
        let (operator, narrow) =
            OPERATORS.iter().find(|(operator, _)| condition[at..].starts_with(operator))?;
        Some((condition[..at].trim(), *operator, narrow, condition[at + operator.len()..].trim()))
    });
    // `==`, `=>` and `<>` are mistakes more often than the start of a text.
    let Some((field, operator, narrow, word)) = found
        .filter(|(field, .., word)| !field.is_empty() && (as_text || !word.starts_with(['=', '<', '>'])))
    else {
        return Err(Mistake(format!(
            "`{condition}` is not a condition: write a field, one of = != < <= > >= ^=, and a value, as in 'due<=20'"
        )));
    };
    let operand = value(word, as_text || (operator == "^=" && !word.starts_with('"')))?;
    Ok((narrow(query, field, operand), field))
}
