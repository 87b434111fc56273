//! An ordered list. Items keep their ids when they are moved.

use js_sys::Array;
use rejoin::core::crdt::{ItemId, ListView};
use wasm_bindgen::JsValue;
use wasm_bindgen::prelude::wasm_bindgen;

use crate::at::{At, whole};
use crate::error::{Result, fail};
use crate::source::{RowSource, text};
use crate::value::{from_js, to_js};
use crate::written::Written;

/// An ordered list whose items can be moved.
#[wasm_bindgen]
pub struct List(pub(crate) At<ListView>);

/// The result of an insertion.
#[wasm_bindgen]
pub struct Inserted {
    item: String,
    written: Option<Written>,
}

#[wasm_bindgen]
impl Inserted {
    /// The id of the new item.
    #[wasm_bindgen(getter)]
    pub fn item(&self) -> String {
        self.item.clone()
    }

    /// Takes the change. Later calls return undefined.
    pub fn written(&mut self) -> Option<Written> {
        self.written.take()
    }
}

fn named(item: &str) -> Result<ItemId> {
    item.parse()
        .map_err(|_| fail("ITEM", "this is the name of no item: use what insert, push and items gave"))
}

fn neighbours(left: Option<String>, right: Option<String>) -> Result<[Option<ItemId>; 2]> {
    Ok([left.as_deref().map(named).transpose()?, right.as_deref().map(named).transpose()?])
}

#[wasm_bindgen]
impl List {
    /// Its rows.
    pub fn rows(&self) -> RowSource {
        RowSource::of(&self.0)
    }

    /// Inserts at `index`, which lies between two given items. Reads the whole list only if there is no room between them.
    #[wasm_bindgen(js_name = insertBetween)]
    pub fn insert_between(
        &self,
        value: &JsValue,
        index: f64,
        left: Option<String>,
        right: Option<String>,
    ) -> Result<Inserted> {
        let (value, neighbours) = (from_js(value)?, neighbours(left, right)?);
        let (item, written) =
            self.0.write(|view, tx| match view.insert_between(tx, neighbours, &value)? {
                Some(item) => Ok(item),
                None => view.insert(tx, whole(index), value.clone()),
            })?;
        Ok(Inserted { item: item.to_string(), written: Some(written) })
    }

    /// Moves an item to `index`, which lies between two given items.
    #[wasm_bindgen(js_name = moveBetween)]
    pub fn move_between(
        &self,
        item: &str,
        index: f64,
        left: Option<String>,
        right: Option<String>,
    ) -> Result<Written> {
        let (item, neighbours) = (named(item)?, neighbours(left, right)?);
        self.0.put(false, |view, tx| {
            if view.move_between(tx, item, neighbours)? {
                Ok(())
            } else {
                view.move_to(tx, item, whole(index))
            }
        })
    }

    /// The id of an item's row in the table; undefined for a text that names no item.
    #[wasm_bindgen(js_name = rowId, unchecked_return_type = "string | undefined")]
    pub fn row_id(&self, item: &str) -> JsValue {
        item.parse().map_or(JsValue::UNDEFINED, |item: ItemId| text(&item.to_bytes()))
    }

    /// Sets the value of an item.
    pub fn set(&self, item: &str, value: &JsValue) -> Result<Written> {
        let (item, value) = (named(item)?, from_js(value)?);
        self.0.write(|view, tx| view.set(tx, item, value.clone())).map(|((), written)| written)
    }

    /// Removes an item.
    pub fn remove(&self, item: &str) -> Result<Written> {
        let item = named(item)?;
        self.0.write(|view, tx| view.remove(tx, item)).map(|((), written)| written)
    }

    /// Returns the items in order, as pairs of id and value.
    pub fn items(&self) -> Result<Array> {
        let items = self.0.read(|view, rows| view.items(rows))?;
        let pair = |item: &rejoin::core::crdt::Item| {
            Array::of2(&JsValue::from_str(&item.id.to_string()), &to_js(&item.value))
        };
        Ok(items.iter().map(pair).collect())
    }
}
