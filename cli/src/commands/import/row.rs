//! The rows that an import reads, spools and writes.

use std::collections::BTreeSet;

use rejoin::core::crdt::Place as LogPlace;
use rejoin::{Stage, Value};
use serde::{Deserialize, Serialize};

use crate::input::table::Field;

/// The record that the input gives.
pub(super) fn given(fields: &[Field]) -> Value {
    Value::Map(fields.iter().filter_map(|it| Some((it.name.clone(), it.value.clone()?))).collect())
}

/// A checked row of the input.
#[derive(Serialize, Deserialize)]
pub(super) enum Row {
    /// Key and value of a map.
    Entry(Value, Value),
    /// Key and fields of a record of a table.
    Record(Value, Vec<Field>),
    /// An element, an item, or the whole value of a counter, register or flag.
    Plain(Value),
    Logged(LogPlace, Value),
    Job {
        id: Vec<u8>,
        value: Value,
        stage: Stage,
        tries: u32,
        trouble: Option<String>,
    },
    /// A whole text as JSON, because it may be larger than a value.
    Text(Vec<u8>),
    /// As JSON, because a document may be larger than a value. With the paths of its texts, if they are known.
    Document(Vec<u8>, Option<BTreeSet<String>>),
}
