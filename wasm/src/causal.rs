//! Causal tokens: strings that name the changes a device has seen, and that an app passes between devices.

use js_sys::Promise;
use rejoin::{Causality, Token};
use wasm_bindgen::JsValue;
use wasm_bindgen::prelude::wasm_bindgen;

use crate::at;
use crate::error::{Result, fail, promise, thrown};
use crate::space::Space;
use crate::written::patience;

fn parse(token: &str) -> Result<Token> {
    token.parse().map_err(|_| fail("VALUE", "this is no token: use what `token` gave"))
}

#[wasm_bindgen]
impl Space {
    /// Returns the token of the changes that this device shows.
    pub fn token(&self) -> Result<String> {
        at::outside(&self.0)?;
        self.0.token().map(|token| token.to_string()).map_err(thrown)
    }

    /// Returns whether this device shows all changes of a token.
    #[wasm_bindgen(js_name = hasSeen)]
    pub fn has_seen(&self, token: &str) -> Result<bool> {
        at::outside(&self.0)?;
        self.0.has_seen(&parse(token)?).map_err(thrown)
    }

    /// Waits until this device shows all changes of a token.
    #[wasm_bindgen(js_name = readAfter)]
    pub fn read_after(&self, token: &str, millis: f64) -> Promise {
        let (space, token) = (self.0.clone(), parse(token));
        promise(async move {
            space.read_after(&token?, patience(millis)?).await.map_err(thrown)?;
            Ok(JsValue::UNDEFINED)
        })
    }

    /// Compares two tokens by causal order. Undefined if this device cannot tell.
    pub fn compare(&self, a: &str, b: &str) -> Result<Option<String>> {
        at::outside(&self.0)?;
        let compared = self.0.compare(&parse(a)?, &parse(b)?).map_err(thrown)?;
        let word = |causality| match causality {
            Causality::Before => "before",
            Causality::After => "after",
            Causality::Equal => "equal",
            Causality::Concurrent => "concurrent",
        };
        Ok(compared.map(|causality| word(causality).to_owned()))
    }
}
