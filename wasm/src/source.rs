//! Reads a map, table, set, list or log row by row, for the copy that the page keeps of it.
//!
//! Ids and positions are bytes. They cross as strings with one character for each byte, which compare as the bytes do.

use std::hash::{DefaultHasher, Hasher};
use std::ops::ControlFlow;

use js_sys::Array;
use rejoin::core::Value;
use rejoin::core::crdt::{ListView, TableView, View};
use rejoin::core::engine::WriteError;
use rejoin::core::row::{DataError, Entry, Kind, Object, ReadRows, RowKey};
use rejoin::core::value::{decode_element, encode_element};
use wasm_bindgen::JsValue;
use wasm_bindgen::prelude::wasm_bindgen;

use crate::at::{self, At, whole};
use crate::error::{Result, thrown};
use crate::shown::Shown;
use crate::value::{from_js, to_js};

#[wasm_bindgen(typescript_custom_section)]
const TYPES: &str = r#"
/** A row. Rows sort by `order`. Equal values have equal digests. */
export type Row = [id: string, order: string, digest: number, key: unknown, value: unknown];
"#;

/// The last byte of the row that holds a list item's value.
const ITEM_VALUE: u8 = 1;

/// Row-by-row access to one collection.
#[wasm_bindgen]
pub struct RowSource {
    space: rejoin::Space,
    object: Object,
    /// The view of a table, which has its steps.
    table: Option<TableView>,
}

impl RowSource {
    /// The rows of an object.
    pub fn of<V: View>(at: &At<V>) -> Self {
        Self { space: at.space.clone(), object: at.view.object().clone(), table: None }
    }

    /// The rows of a table.
    pub fn of_table(at: &At<TableView>) -> Self {
        Self { table: Some(at.view.clone()), ..Self::of(at) }
    }
}

#[wasm_bindgen]
impl RowSource {
    /// The row with an id. Without `values`, only its id and order are filled in.
    #[wasm_bindgen(unchecked_return_type = "Row | undefined")]
    pub fn row(&self, id: &str, values: bool) -> Result<JsValue> {
        let is_list = self.object.prefix().first() == Some(&Kind::LIST.0);
        let element = [bytes(id), if is_list { vec![ITEM_VALUE] } else { Vec::new() }].concat();
        let (Ok(key), mut found) = (self.object.row(&element), None) else { return Ok(JsValue::UNDEFINED) };
        at::read(&self.space, &mut |rows| {
            found = row(rows, self.table.as_ref(), &key, &rows.entries(&key)?, values)?;
            Ok(())
        })?;
        Ok(found.into())
    }

    /// Up to `most` rows with ids from `first` on and below `end`; the last ones first if `backwards`.
    #[wasm_bindgen(unchecked_return_type = "Row[]")]
    pub fn page(&self, first: &str, end: &str, most: f64, backwards: bool, values: bool) -> Result<Array> {
        let (first, end, found) = (bytes(first), bytes(end), Array::new());
        let room = rejoin::core::limits::KEY_BYTES - self.object.prefix().len();
        at::read(&self.space, &mut |rows| {
            let (mut left, mut outcome) = (whole(most), Ok(()));
            let visit = &mut |key: &RowKey, entries: &[Entry]| {
                let (is_below, is_above) = (id_of(key) < &first[..], id_of(key) >= &end[..]);
                if left == 0 || outcome.is_err() || if backwards { is_below } else { is_above } {
                    return ControlFlow::Break(());
                }
                if !is_below && !is_above {
                    outcome = row(rows, self.table.as_ref(), key, entries, values).map(|row| {
                        left -= usize::from(row.map(|row| found.push(&row)).is_some());
                    });
                }
                ControlFlow::Continue(())
            };
            // A bound may be longer than any key.
            if backwards {
                rows.scan_back(&self.object, (end.len() <= room).then_some(&end), visit)?;
            } else {
                rows.scan(&self.object, &first[..first.len().min(room)], visit)?;
            }
            outcome
        })?;
        Ok(found)
    }

    /// The ids that a key may have: that of its own spelling, then those of all spellings.
    #[wasm_bindgen(unchecked_return_type = "[string, ...string[]]")]
    pub fn ids(&self, key: &JsValue) -> Result<Array> {
        let (key, ids) = (from_js(key)?, Array::new());
        let spellings = key.spellings();
        for spelling in [&key].into_iter().chain(spellings.iter().flatten()) {
            ids.push(&text(&encode_element(spelling).map_err(|error| thrown(error.into()))?));
        }
        Ok(ids)
    }
}

/// The id of a row within its object. Both rows of a list item have the same id.
pub fn id_of(key: &RowKey) -> &[u8] {
    match key.element().split_last() {
        Some((_, item)) if key.kind() == Kind::LIST => item,
        _ => key.element(),
    }
}

/// Bytes as a string.
pub fn text(bytes: &[u8]) -> JsValue {
    JsValue::from_str(&bytes.iter().copied().map(char::from).collect::<String>())
}

fn bytes(text: &str) -> Vec<u8> {
    text.chars().map(|letter| u8::try_from(letter).unwrap_or(u8::MAX)).collect()
}

/// A row for JavaScript. `None` if it is removed or cannot be decoded.
fn row(
    rows: &Shown<'_, '_>,
    table: Option<&TableView>,
    key: &RowKey,
    entries: &[Entry],
    values: bool,
) -> std::result::Result<Option<Array>, WriteError> {
    let mut order = None;
    let content = match key.kind() {
        _ if entries.is_empty() => None,
        Kind::OR_SET => decode_element(key.element()).ok().map(|element| (Value::Null, element)),
        Kind::LWW_MAP => decode_element(key.element()).ok().zip(newest(entries)),
        Kind::TABLE => {
            let record = table.and_then(|table| table.read(entries));
            decode_element(key.element()).ok().zip(record.map(|record| Value::Map(record.into_fields())))
        }
        Kind::LIST => {
            let item = ListView::item_of(key).filter(|_| key.element().last() == Some(&ITEM_VALUE));
            let Some(item) = item else { return Ok(None) };
            ListView::at(key.path()).map_err(DataError::from)?.locate(rows, item)?.map(|(position, value)| {
                order = Some(text(&[&position, id_of(key)].concat()));
                (Value::Text(item.to_string()), value)
            })
        }
        _ => newest(entries).map(|value| (Value::Null, value)),
    };
    Ok(content.map(|(name, value)| {
        let id = text(id_of(key));
        let order = order.as_ref().unwrap_or(&id);
        if values {
            Array::of5(&id, order, &digest(&value).into(), &to_js(&name), &to_js(&value))
        } else {
            Array::of2(&id, order)
        }
    }))
}

fn newest(entries: &[Entry]) -> Option<Value> {
    let decode = |entry: &Entry| Some((entry.rank(), Value::decode(entry.payload.value()).ok()?));
    entries.iter().filter_map(decode).max_by_key(|(rank, _)| *rank).map(|(_, value)| value)
}

/// 53 bits of a value's hash. The page cannot rely on its old object for a comparison, because the app may have changed it.
fn digest(value: &Value) -> f64 {
    let mut hasher = DefaultHasher::new();
    hasher.write(&value.encode().unwrap_or_default());
    (hasher.finish() >> 11) as f64
}
