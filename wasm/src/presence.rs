//! Presence: the devices that are present now, and the value that each publishes.

use js_sys::Array;
use rejoin::{Here, Value};
use wasm_bindgen::JsValue;
use wasm_bindgen::prelude::wasm_bindgen;

use crate::at;
use crate::error::{Result, thrown};
use crate::space::Space;
use crate::value::{from_js, to_js};
use crate::written::patience;

#[wasm_bindgen]
impl Space {
    /// Publishes a presence value, and returns it as peers receive it. Peers show it for `lives` milliseconds after they
    /// last received it.
    #[wasm_bindgen(js_name = setPresence)]
    pub fn set_presence(&self, value: &JsValue, lives: Option<f64>) -> Result<JsValue> {
        at::outside(&self.0)?;
        let (presence, value) = (self.0.presence::<Value>(), from_js(value)?);
        let said = match lives {
            Some(lives) => presence.set_for(&value, patience(lives)?),
            None => presence.set(&value),
        };
        said.map(|()| to_js(&value)).map_err(thrown)
    }

    /// Clears this device's presence.
    #[wasm_bindgen(js_name = clearPresence)]
    pub fn clear_presence(&self) -> Result<()> {
        at::outside(&self.0)?;
        self.0.presence::<Value>().clear().map_err(thrown)
    }

    /// Returns the other devices that are present, as pairs of device and value.
    #[wasm_bindgen(unchecked_return_type = "[device: string, value: unknown][]")]
    pub fn present(&self) -> Result<Array> {
        at::outside(&self.0)?;
        let others = self.0.presence::<Value>().others().map_err(thrown)?;
        let pair = |other: &Here<Value>| {
            JsValue::from(Array::of2(&other.device.to_string().into(), &to_js(&other.value)))
        };
        Ok(others.iter().map(pair).collect())
    }
}
