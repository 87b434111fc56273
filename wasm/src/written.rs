//! The result of a write. Reads show the change at once; callers can wait for storage or confirmation.

use std::cell::RefCell;
use std::time::Duration;

use js_sys::Promise;
use rejoin::{Commit, Quorum, Token};
use wasm_bindgen::JsValue;
use wasm_bindgen::prelude::wasm_bindgen;

use crate::error::{Result, fail, promise, thrown};

/// A change that reads already show. Waiting for it is optional.
#[wasm_bindgen]
pub struct Written(RefCell<State>);

enum State {
    Made(Commit<()>),
    /// A caller is already waiting for it. Its token stays, for confirmations.
    Waited(Option<Token>),
    /// The write is part of a batch, which is stored as a whole.
    InBatch,
}

impl Written {
    /// Wraps a commit. Fails if the change could not be made.
    pub fn of(commit: Commit<()>) -> Result<Self> {
        if commit.is_made() {
            return Ok(Self(RefCell::new(State::Made(commit))));
        }
        commit.detach().map_err(thrown)?;
        Ok(Self(RefCell::new(State::Waited(None))))
    }

    /// Stands for a write in a batch. Only the whole batch can be awaited.
    pub const fn later() -> Self {
        Self(RefCell::new(State::InBatch))
    }

    fn own_token(&self) -> Option<Token> {
        match &*self.0.borrow() {
            State::Made(commit) => commit.token(),
            State::Waited(token) => token.clone(),
            State::InBatch => None,
        }
    }

    fn take(&self) -> Result<Commit<()>> {
        if matches!(*self.0.borrow(), State::InBatch) {
            return Err(fail("BATCH", "await the batch, and not what is written in it"));
        }
        match self.0.replace(State::Waited(self.own_token())) {
            State::Made(commit) => Ok(commit),
            _ => Err(fail(
                "AWAITED",
                "this change is waited for already: ask for confirmation instead of awaiting it",
            )),
        }
    }
}

/// Parses a quorum and its timeout.
pub fn wanted(quorum: &str, millis: f64) -> Result<(Quorum, Duration)> {
    Ok((quorum.parse().map_err(thrown)?, patience(millis)?))
}

/// Converts JavaScript milliseconds to a duration.
pub fn time(millis: f64) -> Result<Duration> {
    Duration::try_from_secs_f64(millis / 1000.0)
        .map_err(|_| fail("VALUE", "a time is a number of milliseconds from 0 on"))
}

/// Converts a timeout, which may be Infinity.
pub fn patience(millis: f64) -> Result<Duration> {
    Ok(lasting(Some(millis))?.unwrap_or(Duration::MAX))
}

/// Converts an optional lifetime. No value and Infinity both mean for ever.
pub fn lasting(millis: Option<f64>) -> Result<Option<Duration>> {
    millis.filter(|millis| *millis != f64::INFINITY).map(time).transpose()
}

#[wasm_bindgen]
impl Written {
    /// Waits until the change is stored on this device.
    pub fn saved(&self) -> Promise {
        let commit = self.take();
        promise(async move { commit?.await.map_err(thrown).map(|()| JsValue::UNDEFINED) })
    }

    /// For a node opened with `beside`: waits until the storing node has stored the change, and returns its token.
    #[wasm_bindgen(unchecked_return_type = "Promise<string | undefined>")]
    pub fn stored(&self) -> Promise {
        let commit = self.take();
        promise(async move {
            let token = commit?.held(1).await.map_err(thrown)?;
            Ok(token.map_or(JsValue::UNDEFINED, |token| token.to_string().into()))
        })
    }

    /// Waits until the change is stored here and on a quorum: a number, `majority` or a peer id. Only directly connected
    /// devices count.
    pub fn confirmed(&self, quorum: String, millis: f64) -> Promise {
        let commit = self.take();
        promise(async move {
            let (quorum, within) = wanted(&quorum, millis)?;
            commit?.confirmed_by(quorum, within).await.map_err(thrown)?;
            Ok(JsValue::UNDEFINED)
        })
    }

    /// Returns the change's token, for readers on other devices. Undefined if nothing was changed.
    pub fn token(&self) -> Option<String> {
        self.own_token().map(|token| token.to_string())
    }
}
