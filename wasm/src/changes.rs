//! Which rows have changed since the page last asked.

use js_sys::Array;
use rejoin::core::engine::RecentRows;
use rejoin::core::row::RowKey;
use wasm_bindgen::JsValue;
use wasm_bindgen::prelude::wasm_bindgen;

use crate::at;
use crate::shown::Shown;
use crate::source::{id_of, text};
use crate::space::Space;

/// A position in the log of a space's changed rows.
#[wasm_bindgen]
pub struct Changes {
    space: rejoin::Space,
    position: u64,
    /// The position among the writes of the open batch.
    in_batch: u64,
}

#[wasm_bindgen]
impl Changes {
    /// Starts at the opening of the space.
    #[wasm_bindgen(constructor)]
    pub fn new(space: &Space) -> Self {
        Self { space: space.0.clone(), position: 0, in_batch: 0 }
    }

    /// The rows that changed since the last call, by path. Undefined if any row may have changed.
    /// Call it after each batch, so that it notices the batch's end.
    #[wasm_bindgen(unchecked_return_type = "[path: string, ids: string[]][] | undefined")]
    pub fn take(&mut self) -> Option<Array> {
        let (found, mut is_complete) = (Array::new(), true);
        // A closed space does not change any more.
        let _ = at::read(&self.space, &mut |rows| {
            let none = RecentRows::default();
            let [applied, written] = match rows {
                Shown::Open(tx) => tx.recent_rows(),
                Shown::Kept(reader) => {
                    self.in_batch = 0;
                    [reader.recent_rows(), &none]
                }
            };
            for (log, position) in [(applied, &mut self.position), (written, &mut self.in_batch)] {
                match log.since(std::mem::replace(position, log.end())) {
                    Some(keys) => group(keys, &found),
                    None => is_complete = false,
                }
            }
            Ok(())
        });
        is_complete.then_some(found)
    }
}

/// Adds one pair for each run of rows with the same path.
fn group<'a>(keys: impl Iterator<Item = &'a RowKey>, found: &Array) {
    let mut run: Option<(&str, Array)> = None;
    for key in keys {
        let path = key.path();
        run.take_if(|(last, _)| *last != path);
        let (_, ids) = run.get_or_insert_with(|| {
            let ids = Array::new();
            found.push(&Array::of2(&JsValue::from_str(path), &ids));
            (path, ids)
        });
        ids.push(&text(id_of(key)));
    }
}
