//! Finds out how a file is laid out, and which kind of object its JSON describes.

use std::collections::BTreeMap;
use std::fs::File;

use rejoin::Value;
use rejoin::core::row::Kind;
use rejoin::core::value::encode_element;
use serde::de::IgnoredAny;

use crate::arguments::Import;
use crate::input::json::{Json, Raw};
use crate::input::{Mistake, Place, from_start};

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Layout {
    Empty,
    Table,
    /// JSON values, one after the other.
    Lines,
    /// One JSON value.
    Whole,
}

/// The form of one row, by the names of its fields.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Form {
    Pair,
    /// A key and its record, as the export of a table has them.
    Record,
    Logged,
    Job,
    /// An object in the export of a space.
    Object,
    Other,
}

pub(super) fn json(file: &File) -> Result<Json<'_>, Mistake> {
    Ok(Json::new(from_start(file)?, Place::START))
}

pub(super) fn form(raw: &Raw) -> Form {
    let fields: BTreeMap<String, IgnoredAny> = serde_json::from_slice(&raw.text).unwrap_or_default();
    let has = |names: &[&str]| names.iter().all(|name| fields.contains_key(*name));
    match fields.len() {
        2 if has(&["key", "value"]) => Form::Pair,
        2 if has(&["key", "record"]) => Form::Record,
        3 | 4 if has(&["kind", "path", "value"]) => Form::Object,
        _ if has(&["author", "place", "time", "value"]) => Form::Logged,
        _ if has(&["id", "stage", "tries", "value"]) => Form::Job,
        _ => Form::Other,
    }
}

pub(super) fn layout(file: &File, asked: &Import, kind: Option<Kind>) -> Result<Layout, Mistake> {
    let mut json = json(file)?;
    let Some(start) = json.peek()? else { return Ok(Layout::Empty) };
    let first = json.value().ok().filter(|raw| serde_json::from_slice::<IgnoredAny>(&raw.text).is_ok());
    let next = json.peek()?;
    let ending = asked.file.rsplit('.').next().unwrap_or_default().to_ascii_lowercase();
    let may_be_map = kind.is_none_or(|kind| [Kind::LWW_MAP, Kind::TABLE].contains(&kind));
    let is_json = match start {
        b'{' | b'[' => first.is_some() || !["csv", "tsv"].contains(&&*ending),
        _ => {
            ending.contains("json")
                || (asked.key.is_none() && (!may_be_map || (first.is_some() && next.is_none())))
        }
    };
    let is_sequence = matches!(kind, Some(Kind::OR_SET | Kind::LIST | Kind::LOG | Kind::QUEUE));
    Ok(match first {
        _ if !is_json => Layout::Table,
        _ if start == b'[' && next != Some(b'[') => Layout::Whole,
        Some(_) if next.is_some_and(|next| next == start) => Layout::Lines,
        Some(first) if may_be_map && form(&first) == Form::Pair => Layout::Lines,
        Some(first) if kind == Some(Kind::TABLE) && form(&first) == Form::Record => Layout::Lines,
        _ if start != b'[' && (is_sequence || asked.key.is_some()) => Layout::Lines,
        _ => Layout::Whole,
    })
}

/// The form of the first row.
pub(super) fn first_form(file: &File, layout: Layout) -> Result<Form, Mistake> {
    let mut json = json(file)?;
    let has_rows = layout == Layout::Lines || json.eat(b'[')?;
    Ok(json.value().ok().filter(|_| has_rows).map_or(Form::Other, |raw| form(&raw)))
}

/// The kind of a new object, and a note if other kinds export the same form.
pub(super) fn kind(file: &File, layout: Layout) -> Result<(Kind, Option<String>), Mistake> {
    let form = first_form(file, layout)?;
    let mut json = json(file)?;
    let kind = match (form, json.peek()?) {
        (Form::Logged, _) => return Ok((Kind::LOG, None)),
        (Form::Record, _) => return Ok((Kind::TABLE, None)),
        (Form::Job, _) => return Ok((Kind::QUEUE, None)),
        (Form::Pair, _) | (_, Some(b'{')) => return Ok((Kind::LWW_MAP, None)),
        (_, Some(b'[')) if layout == Layout::Whole && is_set(&mut json) => Kind::OR_SET,
        (_, Some(b'[')) => Kind::LIST,
        _ if json.value()?.parse::<i64>().is_ok() => Kind::PN_COUNTER,
        _ => Kind::LWW_REGISTER,
    };
    let key = if kind == Kind::LIST { ", and --key FIELD makes a map of records" } else { "" };
    Ok((kind, Some(format!("the input was read as a {kind}; --kind chooses another kind{key}"))))
}

/// Whether an array is in the order in which a set exports its elements. Records are taken for items of a list.
fn is_set(json: &mut Json<'_>) -> bool {
    let mut last = Vec::new();
    let rising = json.items(|json| {
        let value: Value = json.value()?.parse()?;
        let is_record = last.is_empty() && matches!(value, Value::Map(_) | Value::List(_));
        let next = encode_element(&value).ok().filter(|next| !is_record && *next > last);
        next.map(|next| last = next).ok_or_else(|| json.expected("a larger element"))
    });
    rising.is_ok()
}
