//! A map. Of two concurrent writes to a key, the later one wins.

use std::ops::ControlFlow;

use js_sys::Array;
use rejoin::core::crdt::{Keys, LwwMapView};
use wasm_bindgen::JsValue;
use wasm_bindgen::prelude::wasm_bindgen;

use crate::at::At;
use crate::error::Result;
use crate::source::RowSource;
use crate::value::{array, from_js, to_js};
use crate::written::{Written, lasting};

/// Values by keys.
#[wasm_bindgen]
pub struct LwwMap(pub(crate) At<LwwMapView>);

#[wasm_bindgen]
impl LwwMap {
    /// Its rows.
    pub fn rows(&self) -> RowSource {
        RowSource::of(&self.0)
    }

    /// Sets the value of a key. It expires after `lives` milliseconds, if given.
    pub fn put(&self, key: &JsValue, value: &JsValue, lives: Option<f64>, force: bool) -> Result<Written> {
        let (key, value) = (from_js(key)?, from_js(value)?);
        let lives = lasting(lives)?;
        self.0.put(force, |view, tx| match lives {
            Some(lives) => view.put_for(tx, key.clone(), value.clone(), lives),
            None => view.put(tx, key.clone(), value.clone()),
        })
    }

    /// Removes a key.
    pub fn remove(&self, key: &JsValue) -> Result<Written> {
        let key = from_js(key)?;
        self.0.write(|view, tx| view.remove(tx, key.clone())).map(|((), written)| written)
    }

    /// The value of a key; undefined when there is none.
    pub fn get(&self, key: &JsValue) -> Result<JsValue> {
        let key = from_js(key)?;
        let value = self.0.read(|view, rows| view.get(rows, key.clone()))?;
        Ok(value.as_ref().map_or(JsValue::UNDEFINED, to_js))
    }

    /// Returns the values that were written to a key concurrently with the current one, and lost.
    pub fn conflicts(&self, key: &JsValue) -> Result<Array> {
        let key = from_js(key)?;
        Ok(array(&self.0.read(|view, rows| view.conflicts(rows, key.clone()))?))
    }

    /// Keys and values, in the order of the keys.
    pub fn entries(&self) -> Result<Array> {
        let pairs = self.0.read(|view, rows| {
            let mut pairs = Vec::new();
            let visited = view.visit(rows, &Keys::All, |key, value| {
                pairs.push([key, value]);
                ControlFlow::Continue(())
            });
            visited.map(|()| pairs)
        });
        Ok(pairs?.iter().map(array).collect())
    }
}
