//! Lets the page run between the slices of long work.

use std::cell::OnceCell;

use js_sys::{Function, Promise};
use rejoin::net::host::NEXT_TASK;
use send_wrapper::SendWrapper;
use wasm_bindgen::prelude::wasm_bindgen;
use wasm_bindgen::{JsCast, JsValue};
use wasm_bindgen_futures::JsFuture;

thread_local! {
    static NEXT: OnceCell<Function> = const { OnceCell::new() };
}

/// Sets the function whose promise resolves in the page's next task.
#[wasm_bindgen(js_name = yieldBy)]
pub fn yield_by(next: Function) {
    NEXT.with(|kept| drop(kept.set(next)));
    NEXT_TASK.get_or_init(|| || Box::pin(SendWrapper::new(next_task())));
}

pub(crate) async fn next_task() {
    if let Some(Ok(promise)) = NEXT.with(|next| next.get().map(|next| next.call0(&JsValue::UNDEFINED))) {
        // The work goes on either way.
        let _ = JsFuture::from(promise.unchecked_into::<Promise>()).await;
    }
}
