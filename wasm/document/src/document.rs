//! A document in memory, kept in sync with its rows.

use js_sys::{Array, Object};
use rejoin_core::crdt::document::automerge::{Automerge, TextEncoding};
use rejoin_core::crdt::document::{self, Loaded, Version};
use rejoin_core::crdt::{DocumentView, Draft};
use rejoin_core::row::{DataError, ReadRows};
use rejoin_js::value::{from_js, set, to_js};
use rejoin_js::{Result, fail};
use wasm_bindgen::JsValue;
use wasm_bindgen::prelude::wasm_bindgen;

use crate::rows::{self, DocumentRows, Snapshot, Thrown};

/// An Automerge document. Text positions count UTF-16 units, as JavaScript's strings do.
#[wasm_bindgen]
pub struct Document {
    loaded: Loaded,
    rows: DocumentRows,
    /// Increases whenever the document may have changed.
    revision: u32,
}

pub(crate) fn thrown(error: impl Into<DataError>) -> JsValue {
    Thrown::from(error.into()).0
}

#[wasm_bindgen]
impl Document {
    /// Opens the document at a path, from its rows.
    #[wasm_bindgen(constructor)]
    pub fn new(rows: DocumentRows, path: &str) -> Result<Self> {
        let view = DocumentView::at(path).map_err(|error| thrown(DataError::from(error)))?;
        Ok(Self { loaded: Loaded::counting(view, TextEncoding::Utf16CodeUnit), rows, revision: 0 })
    }

    /// Returns a number that stays the same until the document changes.
    pub fn revision(&mut self) -> Result<u32> {
        self.now()?;
        Ok(self.revision)
    }

    /// Returns the value at a path, or undefined. An empty path gives the whole document.
    pub fn value(&mut self, path: &str) -> Result<JsValue> {
        let value = document::value(self.now()?, path).map_err(thrown)?;
        Ok(value.as_ref().map_or(JsValue::UNDEFINED, to_js))
    }

    /// Replaces the value at a path.
    pub fn put(&mut self, path: &str, value: &JsValue) -> Result<()> {
        let value = from_js(value)?;
        self.write(|loaded, tx| loaded.put(tx, path, &value))
    }

    /// Inserts a value into a list, before `index`.
    pub fn insert(&mut self, list: &str, index: f64, value: &JsValue) -> Result<()> {
        let (index, value) = (place(&index.trunc().into())?, from_js(value)?);
        self.write(|loaded, tx| loaded.insert(tx, list, index, &value))
    }

    /// Appends a value to a list.
    pub fn push(&mut self, list: &str, value: &JsValue) -> Result<()> {
        let value = from_js(value)?;
        self.write(|loaded, tx| loaded.push(tx, list, &value))
    }

    /// Removes the value at a path.
    pub fn remove(&mut self, path: &str) -> Result<()> {
        self.write(|loaded, tx| loaded.remove(tx, path))
    }

    /// Replaces the stored changes with one snapshot. Returns whether the document is compact now.
    pub fn compact(&mut self) -> Result<bool> {
        self.write(|loaded, tx| loaded.save(tx))
    }

    /// Removes everything that this device has of the document, including its history.
    pub fn clear(&mut self) -> Result<()> {
        self.write(|loaded, tx| loaded.clear(tx))
    }

    /// Records that the last write has reached the rows. They need not be read again until another write.
    pub fn written(&mut self) {
        if let Some(state) = Snapshot::new(&self.rows).state() {
            self.loaded.written(self.loaded.edits(), state);
        }
    }

    /// Returns the current version.
    pub fn version(&mut self) -> Result<String> {
        self.now().map(|doc| document::version(doc).to_string())
    }

    /// Returns the value that a path had at a version.
    pub fn at(&mut self, version: &str, path: &str) -> Result<JsValue> {
        let then = document::at(self.now()?, &parse(version)?).map_err(thrown)?;
        let value = document::value(&then, path).map_err(thrown)?;
        Ok(value.as_ref().map_or(JsValue::UNDEFINED, to_js))
    }

    /// Returns all changes, each after the changes that it depends on.
    pub fn history(&mut self) -> Result<Array> {
        let edit = |edit: document::Edit| {
            let object = Object::new();
            set(&object, "version", &edit.version.to_string().into());
            set(&object, "author", &edit.author.map_or(JsValue::NULL, |author| author.to_string().into()));
            set(&object, "time", &JsValue::from_f64(edit.seconds as f64 * 1000.0));
            set(&object, "operations", &JsValue::from_f64(edit.operations as f64));
            JsValue::from(object)
        };
        Ok(document::history(self.now()?).into_iter().map(edit).collect())
    }

    /// Returns the number of stored changes that are hidden because their dependencies were cleared.
    pub fn strays(&mut self) -> Result<usize> {
        self.now()?;
        Ok(self.loaded.strays())
    }
}

impl Document {
    /// Brings the document up to date with its rows, and returns it.
    pub(crate) fn now(&mut self) -> Result<&Automerge> {
        let is_new = self.loaded.refresh(&Snapshot::new(&self.rows)).map_err(|Thrown(error)| error)?;
        self.revision = self.revision.wrapping_add(is_new.into());
        Ok(self.loaded.doc())
    }

    /// Writes in the transaction that is open.
    pub(crate) fn write<T>(
        &mut self,
        write: impl FnOnce(&mut Loaded, &mut Draft<'_, Snapshot<'_>>) -> std::result::Result<T, Thrown>,
    ) -> Result<T> {
        self.revision = self.revision.wrapping_add(1);
        let loaded = &mut self.loaded;
        rows::write(&self.rows, |tx| write(loaded, tx))
    }
}

/// Parses a version string from the app.
pub(crate) fn parse(version: &str) -> Result<Version> {
    version.parse().map_err(|_| fail("DATA", "this names no version: use what `version` and `history` gave"))
}

/// Converts a JavaScript number to a position.
pub(crate) fn place(number: &JsValue) -> Result<usize> {
    let number = number.as_f64().unwrap_or(f64::NAN);
    if number.trunc() == number && (0.0..4_294_967_296.0).contains(&number) {
        #[allow(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "it was looked at")]
        return Ok(number as usize);
    }
    Err(fail("DATA", "a position in a text or a list is a whole number from 0 on"))
}
