//! The storage that JavaScript provides: an object that appends records.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::sync::Arc;

use js_sys::{Array, Promise, Reflect, Uint8Array};
use rejoin::core::SpaceId;
use rejoin::core::id::parse_hex;
use rejoin::core::store::StoreError;
use rejoin::net::replica::journal::Journal;
use rejoin::{Kept, Shelf};
use send_wrapper::SendWrapper;
use wasm_bindgen::prelude::wasm_bindgen;
use wasm_bindgen::{JsCast, JsValue};
use wasm_bindgen_futures::JsFuture;

use crate::error::{Result, fail};
use crate::task::next_task;

#[wasm_bindgen(typescript_custom_section)]
const TYPES: &str = r#"
/** Stores records. It must not call back into the module. */
export interface Keeper {
  /** Makes a record durable, after all before it. */
  append(space: string, record: Uint8Array): Promise<void>;
  /** Stores or deletes a fact (metadata), after all earlier requests. */
  keep(space: string, name: string, value: Uint8Array | undefined): void;
  /** Atomically replaces all earlier records of a space. Without this method, the records pile up. */
  replace?(space: string, records: Uint8Array[]): Promise<void>;
  /** Deletes a space. */
  forget(space: string): void;
}
/** A stored space: its id, its records and its facts. */
export type KeptSpace = [id: string, records: Uint8Array[], facts: [name: string, value: Uint8Array][]];
"#;

#[wasm_bindgen]
extern "C" {
    /// See the TypeScript above.
    #[wasm_bindgen(typescript_type = "Keeper")]
    #[derive(Clone)]
    pub type Keeper;

    #[wasm_bindgen(method, catch)]
    fn append(this: &Keeper, space: &str, record: Uint8Array) -> Result<Promise>;

    #[wasm_bindgen(method, catch)]
    fn keep(this: &Keeper, space: &str, name: &str, value: Option<Uint8Array>) -> Result<()>;

    #[wasm_bindgen(method, catch)]
    fn replace(this: &Keeper, space: &str, records: Array) -> Result<Promise>;

    #[wasm_bindgen(method, catch)]
    fn forget(this: &Keeper, space: &str) -> Result<()>;

    /// A list of stored spaces.
    #[wasm_bindgen(typescript_type = "KeptSpace[]")]
    pub type KeptSpaces;
}

/// Adapts a keeper for the library. Everything runs on one thread.
#[derive(Clone)]
pub struct Page(SendWrapper<Keeper>);

impl Page {
    /// Wraps a keeper.
    pub fn new(keeper: Keeper) -> Self {
        Self(SendWrapper::new(keeper))
    }
}

/// A journal is compacted when it has grown by this many bytes, or by the size of its last image if that is more.
const GROWTH_BYTES: usize = 64 * 1024 * 1024;

struct Records {
    page: Page,
    space: SpaceId,
    /// Bytes that may be appended until the next compaction.
    room: SendWrapper<Cell<usize>>,
}

impl Journal for Records {
    fn append(
        &self,
        record: Vec<u8>,
    ) -> futures::future::BoxFuture<'static, std::result::Result<(), StoreError>> {
        let (page, space) = (self.page.clone(), self.space.to_string());
        self.room.set(self.room.get().saturating_sub(record.len()));
        // A short record is passed on at once, so that it is stored even if the page closes in this task.
        let started =
            (record.len() <= SLICE_BYTES).then(|| page.0.append(&space, Uint8Array::from(&record[..])));
        let kept = async move {
            let promise = match started {
                Some(promise) => promise,
                None => page.0.append(&space, copy_in_slices(record).await),
            };
            JsFuture::from(promise?).await
        };
        let kept = async move { kept.await.map(drop).map_err(|error| store_error(&error)) };
        Box::pin(SendWrapper::new(kept))
    }

    fn compact(&self, image: &mut dyn FnMut() -> std::result::Result<Vec<Vec<u8>>, StoreError>) {
        if self.room.get() == 0 {
            self.replace(image);
        }
    }
}

impl Records {
    /// After a failure the journal stays as it is, until it has grown as much again.
    #[inline(never)]
    fn replace(&self, image: &mut dyn FnMut() -> std::result::Result<Vec<Vec<u8>>, StoreError>) {
        self.room.set(GROWTH_BYTES);
        let can_replace = Reflect::get(&self.page.0, &"replace".into()).is_ok_and(|it| it.is_function());
        let Some(Ok(records)) = can_replace.then(image) else { return };
        self.room.set(records.iter().map(Vec::len).sum::<usize>().max(GROWTH_BYTES));
        let records = records.iter().map(|record| Uint8Array::from(&record[..])).collect();
        // The future handles a rejection, also when it is dropped.
        drop(self.page.0.replace(&self.space.to_string(), records).map(JsFuture::from));
    }
}

/// Bytes of a record that one task copies out of the module.
const SLICE_BYTES: usize = 2 * 1024 * 1024;

#[allow(clippy::cast_possible_truncation, reason = "the module has less than 4 GiB")]
async fn copy_in_slices(record: Vec<u8>) -> Uint8Array {
    let copy = Uint8Array::new_with_length(record.len() as u32);
    for (number, slice) in record.chunks(SLICE_BYTES).enumerate() {
        let start = number * SLICE_BYTES;
        copy.subarray(start as u32, (start + slice.len()) as u32).copy_from(slice);
        next_task().await;
    }
    copy
}

impl Shelf for Page {
    fn journal(&self, space: &SpaceId) -> Arc<dyn Journal> {
        Arc::new(Records {
            page: self.clone(),
            space: *space,
            room: SendWrapper::new(Cell::new(GROWTH_BYTES)),
        })
    }

    fn keep(&self, space: &SpaceId, name: &str, value: Option<&[u8]>) {
        // Callers that need the outcome ask the keeper.
        let _ = self.0.keep(&space.to_string(), name, value.map(Uint8Array::from));
    }

    fn forget(&self, space: &SpaceId) {
        let _ = self.0.forget(&space.to_string());
    }
}

/// Converts a keeper's error.
fn store_error(error: &JsValue) -> StoreError {
    let text = |name: &str| Reflect::get(error, &name.into()).ok().and_then(|it| it.as_string());
    let message = text("message").unwrap_or_else(|| format!("{error:?}"));
    let is_full = text("code").is_some_and(|code| ["QUOTA", "ENOSPC", "EDQUOT"].contains(&code.as_str()))
        || text("name").is_some_and(|name| name == "QuotaExceededError");
    // `Full` adds its own advice.
    let cause = message.split_once(": free some").map_or(&*message, |(cause, _)| cause);
    if is_full { StoreError::Full(cause.into()) } else { StoreError::Io(message) }
}

/// Converts the stored spaces to the library's form.
pub fn kept(spaces: &KeptSpaces) -> Result<BTreeMap<SpaceId, Kept>> {
    let wrong = || fail("STORAGE", "what the keeper gives back is not what it was given");
    let bytes = |it: JsValue| it.dyn_into::<Uint8Array>().map(|it| it.to_vec()).map_err(|_| wrong());
    let list = |it: JsValue| it.dyn_into::<Array>().map_err(|_| wrong());
    let mut all = BTreeMap::new();
    for space in list(spaces.obj.clone())?.iter() {
        let space = list(space)?;
        let id = space.get(0).as_string().and_then(|id| parse_hex::<32>(&id)).ok_or_else(wrong)?;
        let records = list(space.get(1))?.iter().map(bytes).collect::<Result<_>>()?;
        let mut facts = BTreeMap::new();
        for fact in list(space.get(2))?.iter() {
            let fact = list(fact)?;
            facts.insert(fact.get(0).as_string().ok_or_else(wrong)?, bytes(fact.get(1))?);
        }
        all.insert(SpaceId(id), Kept { records, facts });
    }
    Ok(all)
}
