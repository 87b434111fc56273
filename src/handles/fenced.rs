//! Fenced values.

use std::marker::PhantomData;

use rejoin_core::crdt::FencedView;
use rejoin_core::engine::{Transaction, WriteError};
use rejoin_net::replica::Storage;
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::{At, value_over};
use crate::{Batch, Commit, Result, Space, Watch};

/// A single value that each write marks with a fencing token. The highest token wins, regardless of the clocks.
///
/// So the late write of a deposed leader loses on every device. Tokens come from `Node::claims`, or from any other source
/// whose tokens only rise.
///
/// ```
/// # #[tokio::main(flavor = "current_thread")] async fn main() -> rejoin::Result<()> {
/// # let board = rejoin::Node::memory().await?.create("board").await?;
/// let report = board.fenced::<String>("report");
/// assert!(report.put(8, "of the new leader".into()).await?);
/// assert!(!report.put(7, "of the old one".into()).await?);
/// assert_eq!(report.get()?, Some((8, "of the new leader".into())));
/// # Ok(())
/// # }
/// ```
#[derive(Debug)]
pub struct Fenced<T>(At<FencedView>, PhantomData<fn() -> T>);

impl<T> Clone for Fenced<T> {
    fn clone(&self) -> Self {
        Self(self.0.clone(), PhantomData)
    }
}

impl Space {
    /// Returns the fenced value at a path.
    pub fn fenced<T>(&self, path: &str) -> Fenced<T> {
        Fenced(At::new(self, path), PhantomData)
    }
}

impl<T: Serialize + DeserializeOwned + 'static> Fenced<T> {
    /// Sets the value. Writes nothing and returns `false` if this device has seen a higher token.
    ///
    /// After `true`, a higher token may still arrive and win. Fields that `T` does not know stay; see
    /// [`Map::put`](crate::Map::put).
    pub fn put(&self, token: u64, value: T) -> Commit<bool> {
        self.0.write(|view, tx| put(view, tx, token, &value))
    }

    /// Returns the highest token and its value. Fails if the value is not a `T`.
    pub fn get(&self) -> Result<Option<(u64, T)>> {
        let (token, value) = self.0.read(|view, rows| view.get(rows))?.unzip();
        Ok(token.zip(self.0.decoder()?.optional(None, value)?))
    }

    /// Watches the token and the value. Yields them at once, and again whenever they may have changed.
    pub fn watch(&self) -> Watch<Option<(u64, T)>> {
        self.0.watch(|at| Self(at.clone(), PhantomData).get())
    }
}

impl Batch<'_, '_> {
    /// Sets a fenced value, as [`Fenced::put`] does. The token does not protect the other writes of the batch.
    pub fn set_fenced<T: Serialize + DeserializeOwned + 'static>(
        &mut self,
        fenced: &Fenced<T>,
        token: u64,
        value: T,
    ) -> bool {
        let mut is_written = false;
        self.act(fenced.0.in_batch(self.space), |view, tx| {
            put(view, tx, token, &value).map(|it| is_written = it)
        });
        is_written
    }
}

fn put<T: Serialize + DeserializeOwned>(
    view: &FencedView,
    tx: &mut Transaction<'_, Storage>,
    token: u64,
    value: &T,
) -> Result<bool, WriteError> {
    let value = value_over(value, || Ok(view.get(tx)?.map(|(_, old)| old)))?;
    view.put(tx, token, value)
}
