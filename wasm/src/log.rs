//! An append-only log.

use js_sys::{Array, Object};
use rejoin::core::crdt::{LogEntry, LogView};
use wasm_bindgen::JsValue;
use wasm_bindgen::prelude::wasm_bindgen;

use crate::at::{At, whole};
use crate::error::Result;
use crate::source::RowSource;
use crate::value::{from_js, set, to_js};
use crate::written::Written;

/// Entries in the order of their times.
#[wasm_bindgen]
pub struct Log(pub(crate) At<LogView>);

fn line(entry: &LogEntry) -> JsValue {
    let object = Object::new();
    set(&object, "value", &to_js(&entry.value));
    set(&object, "time", &JsValue::from_f64(entry.time.millis() as f64));
    set(&object, "author", &JsValue::from_str(&entry.author.to_string()));
    object.into()
}

#[wasm_bindgen]
impl Log {
    /// Its rows.
    pub fn rows(&self) -> RowSource {
        RowSource::of(&self.0)
    }

    /// Adds an entry.
    pub fn append(&self, value: &JsValue) -> Result<Written> {
        let value = from_js(value)?;
        self.0.write(|view, tx| view.append(tx, value.clone())).map(|(_, written)| written)
    }

    /// The last entries, oldest first: value, time in milliseconds since 1970, author.
    pub fn tail(&self, most: f64) -> Result<Array> {
        let entries = self.0.read(|view, rows| view.tail(rows, whole(most)))?;
        Ok(entries.iter().map(line).collect())
    }
}
