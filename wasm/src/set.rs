//! A set. An insertion wins over a concurrent removal.

use std::ops::ControlFlow;

use js_sys::Array;
use rejoin::core::crdt::{Keys, OrSetView};
use wasm_bindgen::JsValue;
use wasm_bindgen::prelude::wasm_bindgen;

use crate::at::At;
use crate::error::Result;
use crate::source::RowSource;
use crate::value::{array, from_js};
use crate::written::{Written, lasting};

/// A set of elements.
#[wasm_bindgen]
pub struct OrSet(pub(crate) At<OrSetView>);

#[wasm_bindgen]
impl OrSet {
    /// Its rows.
    pub fn rows(&self) -> RowSource {
        RowSource::of(&self.0)
    }

    /// Inserts an element. It expires after `lives` milliseconds, if given.
    pub fn insert(&self, element: &JsValue, lives: Option<f64>, force: bool) -> Result<Written> {
        let element = from_js(element)?;
        let lives = lasting(lives)?;
        self.0.put(force, |view, tx| match lives {
            Some(lives) => view.insert_for(tx, element.clone(), lives),
            None => view.insert(tx, element.clone()),
        })
    }

    /// Removes an element.
    pub fn remove(&self, element: &JsValue) -> Result<Written> {
        let element = from_js(element)?;
        self.0.write(|view, tx| view.remove(tx, element.clone())).map(|((), written)| written)
    }

    /// Whether an element is in it.
    pub fn contains(&self, element: &JsValue) -> Result<bool> {
        let element = from_js(element)?;
        self.0.read(|view, rows| view.contains(rows, element.clone()))
    }

    /// All elements, in the order of their encodings.
    pub fn elements(&self) -> Result<Array> {
        let elements = self.0.read(|view, rows| {
            let mut elements = Vec::new();
            let visited = view.visit(rows, &Keys::All, |element| {
                elements.push(element);
                ControlFlow::Continue(())
            });
            visited.map(|()| elements)
        });
        Ok(array(&elements?))
    }
}
