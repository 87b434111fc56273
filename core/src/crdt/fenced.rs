//! A value that only the holder of the highest fencing token can change.
//!
//! Problem: a leader that was deposed may not know it yet, and its late write has the newest timestamp. Idea: give each token a row of
//! its own, and show the row of the highest token. A write removes the lower rows that it sees, and never touches a higher one. So code
//! that copies rows without knowing this type, such as a merge or a restore, cannot lower the token either.
//!
//! Concurrent cases. *Different tokens*: the higher wins, regardless of the clocks. *One token*: the newest wins, as in a register.
//! There is no removal, because a lower token could win after it.

use alloc::vec::Vec;
use core::ops::ControlFlow;

use super::view::view;
use super::{Standalone, view as rows_of};
use crate::row::{DataError, ReadRows, RowKey, WriteRows};
use crate::value::{Value, ValueError, decode_element};

view!(
    /// One value; the highest token wins. See the [module page](crate::crdt).
    FencedView,
    FENCED,
    kept
);

/// A standalone [`FencedView`].
pub type Fenced = Standalone<FencedView>;

impl FencedView {
    /// Replaces the value. Writes nothing and returns `false` if the writer has seen a higher token.
    ///
    /// Fails if the token is above 2^63 - 1.
    pub fn put<W: WriteRows>(
        &self,
        rows: &mut W,
        token: u64,
        value: impl Into<Value>,
    ) -> Result<bool, W::Error> {
        let element = i64::try_from(token).map_err(|_| DataError::Value(ValueError::IntegerTooLarge))?;
        let (row, payload) =
            (rows_of::row_of(&self.0, &Value::Int(element))?, rows_of::payload_of(&value.into())?);
        let mut seen = Vec::new();
        rows.scan(&self.0, &[], &mut |row, _| {
            seen.extend(token_of(row).map(|token| (token, row.clone())));
            ControlFlow::Continue(())
        })?;
        if seen.iter().any(|(other, _)| *other > token) {
            return Ok(false);
        }
        seen.into_iter().filter(|(other, _)| *other < token).try_for_each(|(_, lower)| rows.remove(lower))?;
        rows.put(row, payload).map(|()| true)
    }

    /// The highest token, and its newest value.
    pub fn get<R: ReadRows>(&self, rows: &R) -> Result<Option<(u64, Value)>, R::Error> {
        let mut highest = None;
        // Rows come in the order of their tokens. A value that does not decode must not uncover a lower one.
        rows.scan(&self.0, &[], &mut |row, entries| {
            if let Some(token) = token_of(row) {
                highest = rows_of::newest_first(entries).next().map(|value| (token, value));
            }
            ControlFlow::Continue(())
        })?;
        Ok(highest)
    }
}

impl Fenced {
    /// Replaces the value, unless this copy has seen a higher token. Returns whether it did.
    pub fn put(&mut self, token: u64, value: impl Into<Value>) -> Result<bool, DataError> {
        self.write(|view, rows| view.put(rows, token, value))
    }

    /// The highest token, and its newest value.
    pub fn get(&self) -> Option<(u64, Value)> {
        self.view().get(self.rows()).expect("the key of a fenced value is valid")
    }
}

fn token_of(row: &RowKey) -> Option<u64> {
    match decode_element(row.element()) {
        Ok(Value::Int(token)) => token.try_into().ok(),
        _ => None,
    }
}
