//! Queries on a table, and their live results.

use js_sys::Array;
use rejoin::core::Value;
use rejoin::{LiveQuery, ResultChange, Space, TableQuery};
use wasm_bindgen::JsValue;
use wasm_bindgen::prelude::wasm_bindgen;

use crate::at::{count, outside, whole};
use crate::error::{Result, fail, thrown};
use crate::table::{Table, names};
use crate::value::{array, from_js, to_js};

#[wasm_bindgen(typescript_custom_section)]
const TYPES: &str = r#"
/** A record that leaves the results at `from`, enters them at `index`, or both. Without either, `key` holds all results. */
export type Move = [from: number | undefined, index: number | undefined, key: unknown, record: unknown];
"#;

const TESTS: &str = "use equal, not, oneOf: [values], from, above, to, below or prefix: text";

/// A query on a table.
#[wasm_bindgen]
pub struct Selection {
    space: Space,
    query: TableQuery<Value, Value>,
}

#[wasm_bindgen]
impl Table {
    /// A query that matches all records.
    pub fn select(&self, sort: Vec<String>, limit: f64) -> Selection {
        Selection {
            space: self.at.space.clone(),
            query: self.handle.query().sort(&names(&sort)).limit(whole(limit)),
        }
    }
}

#[wasm_bindgen]
impl Selection {
    /// Adds a condition.
    pub fn require(&mut self, field: &str, test: &str, operand: &JsValue) -> Result<()> {
        let (query, value) = (self.query.clone(), &from_js(operand)?);
        self.query = match (test, value) {
            ("equal", _) => query.equal(field, value),
            ("not", _) => query.not(field, value),
            ("oneOf", Value::List(values)) => query.one_of(field, values),
            ("from", _) => query.from(field, value),
            ("above", _) => query.above(field, value),
            ("to", _) => query.to(field, value),
            ("below", _) => query.below(field, value),
            ("prefix", Value::Text(text)) => query.starting(field, text),
            _ => return Err(fail("VALUE", &format!("`{test}` is not a valid test of `{field}`: {TESTS}"))),
        };
        Ok(())
    }

    /// The first page, or the page at a cursor.
    #[wasm_bindgen(unchecked_return_type = "[records: unknown[], next: string | undefined]")]
    pub fn page(&self, cursor: Option<String>) -> Result<Array> {
        outside(&self.space)?;
        let page = self.query.page(cursor.as_deref()).map_err(thrown)?;
        Ok(Array::of2(&entries(&page.records), &page.next.into()))
    }

    /// How the query finds its records.
    #[wasm_bindgen(
        unchecked_return_type = "[index: string[] | undefined, isOrdered: boolean, isExact: boolean]"
    )]
    pub fn plan(&self) -> Result<Array> {
        outside(&self.space)?;
        let plan = self.query.plan().map_err(thrown)?;
        let index: Option<Array> = plan.index.map(|fields| fields.iter().map(JsValue::from).collect());
        Ok(Array::of3(&index.into(), &plan.is_ordered.into(), &plan.is_exact.into()))
    }

    /// Follows the results. With `all`, it ignores order and limit.
    pub fn follow(&self, all: bool) -> Result<Results> {
        outside(&self.space)?;
        let query = if all { self.query.clone().sort(&[]).limit(usize::MAX) } else { self.query.clone() };
        Ok(Results { space: self.space.clone(), live: query.watch_changes() })
    }
}

/// The live results of a query.
#[wasm_bindgen]
pub struct Results {
    space: Space,
    live: LiveQuery<Value, Value>,
}

#[wasm_bindgen]
impl Results {
    /// The changes since the last call.
    #[wasm_bindgen(unchecked_return_type = "Move[]")]
    pub fn take(&mut self) -> Result<Array> {
        let describe = |change| {
            let (from, index, key, record) = match change {
                ResultChange::Reset(all) => (None, None, entries(&all).into(), None),
                ResultChange::Added { index, key, record } => (None, Some(index), to_js(&key), Some(record)),
                ResultChange::Changed { from, index, key, record } => {
                    (Some(from), Some(index), to_js(&key), Some(record))
                }
                ResultChange::Removed { index, key } => (Some(index), None, to_js(&key), None),
            };
            Array::of4(
                &from.map(count).into(),
                &index.map(count).into(),
                &key,
                &record.as_ref().map(to_js).into(),
            )
        };
        Ok(self.catch_up()?.into_iter().map(describe).collect())
    }

    /// The number of results now. It skips the changes.
    #[wasm_bindgen(unchecked_return_type = "number")]
    pub fn size(&mut self) -> Result<JsValue> {
        self.catch_up()?;
        Ok(count(self.live.shown()))
    }

    fn catch_up(&mut self) -> Result<Vec<ResultChange<Value, Value>>> {
        outside(&self.space)?;
        self.live.catch_up().map_err(thrown)
    }
}

fn entries(records: &[(Value, Value)]) -> Array {
    records.iter().map(|(key, record)| array([key, record])).collect()
}
