//! A table of records, whose fields merge.

use js_sys::{Array, Function, Promise};
use rejoin::core::Value;
use rejoin::core::crdt::{FieldStep, TableView};
use rejoin::core::row::{FieldEdit, Fields};
use send_wrapper::SendWrapper;
use wasm_bindgen::prelude::wasm_bindgen;
use wasm_bindgen::{JsCast, JsValue};

use crate::at::{At, count, in_step, outside};
use crate::error::{Result, fail, promise, thrown};
use crate::source::RowSource;
use crate::value::{array, from_js, to_js};
use crate::written::Written;

/// The library's handle. It does all that cannot be part of a batch.
pub(crate) type Untyped = rejoin::Table<Value, Value>;

/// Records by keys.
#[wasm_bindgen]
pub struct Table {
    pub(crate) at: At<TableView>,
    pub(crate) handle: Untyped,
}

impl Table {
    /// The table at a path.
    pub fn new(space: &rejoin::Space, path: &str) -> Result<Self> {
        Ok(Self { at: At::new(space, path)?, handle: space.table(path).keyed() })
    }

    /// Runs a call of the library that waits.
    fn later<F>(&self, call: impl FnOnce(Untyped) -> F) -> Result<Promise>
    where
        F: Future<Output = rejoin::Result<JsValue>> + 'static,
    {
        outside(&self.at.space)?;
        let called = call(self.handle.clone());
        Ok(promise(async move { called.await.map_err(thrown) }))
    }
}

#[wasm_bindgen]
impl Table {
    /// Reads and writes through one more schema step. `up` and `down` take and return objects of fields.
    #[wasm_bindgen(js_name = addStep)]
    pub fn add_step(
        &mut self,
        from: Vec<String>,
        to: Vec<String>,
        up: Function,
        down: Function,
    ) -> Result<()> {
        let step = FieldStep::new(&names(&from), &names(&to), converter(up), converter(down));
        let step = step.map_err(|error| thrown(error.into()))?;
        self.at.view = self.at.view.with_step(step.clone());
        self.handle = self.handle.clone().with_step(step);
        Ok(())
    }

    /// Its rows.
    pub fn rows(&self) -> RowSource {
        RowSource::of_table(&self.at)
    }

    /// A record; undefined when there is none.
    pub fn get(&self, key: &JsValue) -> Result<JsValue> {
        let key = from_js(key)?;
        let fields = self.at.read(|view, rows| view.get(rows, &key))?;
        Ok(fields.map_or(JsValue::UNDEFINED, |fields| to_js(&Value::Map(fields))))
    }

    /// Creates a record, or writes it again. Fields that are neither named nor `removed` stay, unless it `replaces`.
    pub fn insert(
        &self,
        key: &JsValue,
        record: &JsValue,
        removed: Vec<String>,
        replaces: bool,
        force: bool,
    ) -> Result<Written> {
        let (key, fields) = (from_js(key)?, fields_of(record)?);
        self.at.put(force, |view, tx| match replaces {
            true => view.insert(tx, &key, fields.clone()),
            false => view.insert_named(tx, &key, fields.clone(), &removed),
        })
    }

    /// Sets and removes entries of the map at a path of a record. A missing record stays missing, unless `creates`.
    pub fn patch(
        &self,
        key: &JsValue,
        at: Vec<String>,
        fields: &JsValue,
        removed: Vec<String>,
        creates: bool,
        force: bool,
    ) -> Result<Written> {
        let set = fields_of(fields)?.into_iter().map(|(name, value)| (name, Some(value)));
        let edit = |(name, value)| FieldEdit { path: at.iter().cloned().chain([name]).collect(), value };
        let edits: Vec<FieldEdit> =
            set.chain(removed.into_iter().map(|name| (name, None))).map(edit).collect();
        let key = from_js(key)?;
        self.at.put(force, |view, tx| match creates {
            true => view.upsert(tx, &key, edits.clone()),
            false => view.patch(tx, &key, edits.clone()).map(drop),
        })
    }

    /// Removes a record.
    pub fn remove(&self, key: &JsValue) -> Result<Written> {
        let key = from_js(key)?;
        self.at.put(false, |view, tx| view.remove(tx, &key))
    }

    /// Removes all records.
    pub fn clear(&self) -> Result<Written> {
        self.at.put(false, |view, tx| view.clear(tx))
    }

    /// The path of an object that belongs to a record.
    #[wasm_bindgen(js_name = pathOf)]
    pub fn path_of(&self, key: &JsValue, name: &str) -> Result<String> {
        self.handle.path_of(from_js(key)?, name).map_err(thrown)
    }

    /// Builds an index, or deletes it.
    #[wasm_bindgen(unchecked_return_type = "Promise<void>")]
    pub fn index(&self, fields: Vec<String>, keeps: bool) -> Result<Promise> {
        self.later(|table| async move {
            let fields = names(&fields);
            if keeps {
                table.index(&fields).await?
            } else {
                table.drop_index(&fields).await?
            }
            Ok(JsValue::UNDEFINED)
        })
    }

    /// Makes a field a reference that keeps its target, or ends that rule.
    #[wasm_bindgen(unchecked_return_type = "Promise<void>")]
    pub fn hold(&self, field: String, target: &Table, holds: bool) -> Result<Promise> {
        let target = target.handle.clone();
        self.later(|table| async move {
            if holds {
                table.holds(&field, &target).await?
            } else {
                table.drop_hold(&field, &target).await?
            }
            Ok(JsValue::UNDEFINED)
        })
    }

    /// The keys of the records whose field refers to a record that `target` lacks.
    pub fn missing(&self, field: &str, target: &Table) -> Result<Array> {
        outside(&self.at.space)?;
        Ok(array(&self.handle.missing(field, &target.handle).map_err(thrown)?))
    }

    /// The values that several records have in a field.
    #[wasm_bindgen(unchecked_return_type = "[value: unknown, keeper: unknown, others: unknown[]][]")]
    pub fn duplicates(&self, field: &str) -> Result<Array> {
        outside(&self.at.space)?;
        let found = self.handle.duplicates(field).map_err(thrown)?;
        Ok(found
            .iter()
            .map(|it| Array::of3(&to_js(&it.value), &to_js(&it.keeper), &array(&it.others)))
            .collect())
    }

    /// Copies the entries of the map at a path.
    #[wasm_bindgen(unchecked_return_type = "Promise<[copied: number, skipped: unknown[]]>")]
    pub fn adopt(&self, path: &str) -> Result<Promise> {
        let map = self.at.space.map::<Value, Value>(path);
        self.later(|table| async move {
            let adopted = table.adopt(&map).await?;
            Ok(Array::of2(&count(adopted.copied), &array(&adopted.skipped)).into())
        })
    }

    /// Stores the fields that the steps compute.
    #[wasm_bindgen(unchecked_return_type = "Promise<number>")]
    pub fn settle(&self) -> Result<Promise> {
        self.later(|table| async move { table.settle().await.map(count) })
    }
}

pub(crate) fn names(owned: &[String]) -> Vec<&str> {
    owned.iter().map(String::as_str).collect()
}

fn fields_of(record: &JsValue) -> Result<Fields> {
    match from_js(record)? {
        Value::Map(fields) => Ok(fields),
        _ => Err(fail("VALUE", "a record is a plain object; keep other values in a map")),
    }
}

/// What a function of the app throws becomes the cause of the step's failure.
fn converter(function: Function) -> impl Fn(Fields) -> std::result::Result<Fields, String> + Send + Sync {
    let function = SendWrapper::new(function);
    move |fields| {
        let made = in_step(|| function.call1(&JsValue::UNDEFINED, &to_js(&Value::Map(fields))))
            .and_then(|made| fields_of(&made));
        made.map_err(|thrown| match thrown.dyn_ref::<js_sys::Error>() {
            Some(error) => error.message().into(),
            None => thrown.as_string().unwrap_or_default(),
        })
    }
}
