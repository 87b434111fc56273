//! Registers: one value.
//!
//! Problem: two replicas may replace a value concurrently. Idea: use one row. A write kills what its writer saw, so the live values are
//! exactly those that no other write has seen.
//!
//! Concurrent cases. *Put and put*: [`LwwRegisterView`] shows the newest, the one with the largest (timestamp, dot), and
//! keeps the others in `conflicts` until the next put; [`MvRegisterView`] shows them all (the multi-value register of
//! Dynamo, DeCandia et al., SOSP 2007). *Put and `clear`*: the put survives.
//!
//! Both registers store the same rows. They are separate kinds so that an app that expects one value never shares an object with an app
//! that expects several.

use alloc::vec::Vec;
use core::time::Duration;

use serde::Serialize;
use serde::de::DeserializeOwned;

use super::view::view;
use super::{Standalone, view as rows_of};
use crate::row::{DataError, Object, ReadRows, WriteRows, expiry};
use crate::value::{Value, from_value, to_value};

view!(
    /// One value; the newest wins. See the [module page](crate::crdt).
    LwwRegisterView,
    LWW_REGISTER
);
view!(
    /// One value, or all that were written concurrently. See the [module page](crate::crdt).
    MvRegisterView,
    MV_REGISTER
);

/// A standalone [`LwwRegisterView`].
pub type LwwRegister = Standalone<LwwRegisterView>;
/// A standalone [`MvRegisterView`].
pub type MvRegister = Standalone<MvRegisterView>;

impl LwwRegisterView {
    /// Replaces the value.
    pub fn put<W: WriteRows>(&self, rows: &mut W, value: impl Into<Value>) -> Result<(), W::Error> {
        put(&self.0, rows, &value.into())
    }

    /// Replaces the value by typed data; see [`to_value`].
    pub fn put_as<W: WriteRows, T: Serialize + ?Sized>(
        &self,
        rows: &mut W,
        value: &T,
    ) -> Result<(), W::Error> {
        put(&self.0, rows, &to_value(value).map_err(DataError::from)?)
    }

    /// Replaces the value with one that expires; see [`expiry()`].
    pub fn put_for<W: WriteRows>(
        &self,
        rows: &mut W,
        value: impl Into<Value>,
        time_to_live: Duration,
    ) -> Result<(), W::Error> {
        let payload = rows_of::payload_for(rows, &rows_of::payload_of(&value.into())?, time_to_live)?;
        rows.put(rows_of::only_row(&self.0), payload)
    }

    /// The newest value, if there is any.
    pub fn get<R: ReadRows>(&self, rows: &R) -> Result<Option<Value>, R::Error> {
        Ok(values(&self.0, rows)?.into_iter().next())
    }

    /// When the newest value expires, in milliseconds since 1970. `None` if there is none or it stays.
    pub fn expires<R: ReadRows>(&self, rows: &R) -> Result<Option<u64>, R::Error> {
        let row = rows_of::only_row(&self.0);
        Ok(rows_of::newest(&rows.entries(&row)?).and_then(|newest| expiry(row.kind(), &newest.payload)))
    }

    /// The newest value as typed data. Fails if it is not a `T`; see [`from_value`].
    pub fn get_as<T: DeserializeOwned, R: ReadRows>(&self, rows: &R) -> Result<Option<T>, R::Error> {
        Ok(self.get(rows)?.map(from_value).transpose().map_err(DataError::from)?)
    }

    /// The concurrent values that lost against the newest, newest first.
    pub fn conflicts<R: ReadRows>(&self, rows: &R) -> Result<Vec<Value>, R::Error> {
        Ok(rows_of::conflicts(&rows.entries(&rows_of::only_row(&self.0))?))
    }
}

impl MvRegisterView {
    /// Replaces all values that the writer sees.
    pub fn put<W: WriteRows>(&self, rows: &mut W, value: impl Into<Value>) -> Result<(), W::Error> {
        put(&self.0, rows, &value.into())
    }

    /// Replaces all values that the writer sees by typed data; see [`to_value`].
    pub fn put_as<W: WriteRows, T: Serialize + ?Sized>(
        &self,
        rows: &mut W,
        value: &T,
    ) -> Result<(), W::Error> {
        put(&self.0, rows, &to_value(value).map_err(DataError::from)?)
    }

    /// The values that no other write has seen, newest first. There is one for each write, so equal values may repeat. Replicas with the
    /// same changes return the same list.
    pub fn values<R: ReadRows>(&self, rows: &R) -> Result<Vec<Value>, R::Error> {
        values(&self.0, rows)
    }
}

impl LwwRegister {
    /// Replaces the value.
    pub fn put(&mut self, value: impl Into<Value>) -> Result<(), DataError> {
        self.write(|view, rows| view.put(rows, value))
    }

    /// Replaces the value by typed data.
    pub fn put_as<T: Serialize + ?Sized>(&mut self, value: &T) -> Result<(), DataError> {
        self.write(|view, rows| view.put_as(rows, value))
    }

    /// The newest value, if there is any.
    pub fn get(&self) -> Option<Value> {
        self.view().get(self.rows()).expect("the key of a register is valid")
    }

    /// The newest value as typed data.
    pub fn get_as<T: DeserializeOwned>(&self) -> Result<Option<T>, DataError> {
        self.view().get_as(self.rows())
    }

    /// The concurrent values that lost against the newest, newest first.
    pub fn conflicts(&self) -> Vec<Value> {
        self.view().conflicts(self.rows()).expect("the key of a register is valid")
    }
}

impl MvRegister {
    /// Replaces all current values.
    pub fn put(&mut self, value: impl Into<Value>) -> Result<(), DataError> {
        self.write(|view, rows| view.put(rows, value))
    }

    /// Replaces all current values with typed data.
    pub fn put_as<T: Serialize + ?Sized>(&mut self, value: &T) -> Result<(), DataError> {
        self.write(|view, rows| view.put_as(rows, value))
    }

    /// The values that no other write has seen, newest first.
    pub fn values(&self) -> Vec<Value> {
        self.view().values(self.rows()).expect("the key of a register is valid")
    }
}

fn put<W: WriteRows>(object: &Object, rows: &mut W, value: &Value) -> Result<(), W::Error> {
    rows.put(rows_of::only_row(object), rows_of::payload_of(value)?)
}

fn values<R: ReadRows>(object: &Object, rows: &R) -> Result<Vec<Value>, R::Error> {
    Ok(rows_of::newest_first(&rows.entries(&rows_of::only_row(object))?).collect())
}

#[cfg(test)]
mod tests {
    use core::assert_matches;

    use super::*;
    use crate::clock::Timestamp;
    use crate::id::ReplicaId;
    use crate::row::{Payload, Rows};

    const A: ReplicaId = ReplicaId::from_u128(1);
    const B: ReplicaId = ReplicaId::from_u128(2);

    #[test]
    fn concurrent_values_stay_until_a_write_has_seen_them() {
        let (mut a, mut b) = (MvRegister::new(A), MvRegister::new(B));
        a.put("a").unwrap();
        b.put("b").unwrap();
        a.merge(&b);
        assert_eq!(a.values(), [Value::from("b"), Value::from("a")]);
        b.merge(&a);
        b.put("both seen").unwrap();
        a.merge(&b);
        assert_eq!(a.values(), [Value::from("both seen")]);
    }

    #[test]
    fn a_later_write_wins_regardless_of_the_clocks() {
        let mut slow = LwwRegister::new(B);
        let mut fast = LwwRegister::new(A);
        (0..9).for_each(|n| fast.put(n).unwrap());
        slow.merge(&fast);
        slow.put("after").unwrap();
        // The clock has observed 9 writes, so the timestamps alone give the right order.
        assert_eq!(slow.rows().iter().next().unwrap().1[0].timestamp(), Timestamp(10));
        fast.put("concurrent").unwrap();
        fast.merge(&slow);
        assert_eq!(fast.get(), Some("after".into()), "the larger dot wins a tie of timestamps");
        assert_eq!(fast.conflicts(), [Value::from("concurrent")]);
    }

    #[test]
    fn typed_data_round_trips_and_undecodable_entries_are_skipped() {
        let mut register = LwwRegister::new(A);
        assert_eq!(register.get_as::<u8>(), Ok(None));
        register.put_as(&(1_u8, "x")).unwrap();
        assert_eq!(register.get_as(), Ok(Some((1_u8, alloc::string::String::from("x")))));
        assert_matches!(register.get_as::<bool>(), Err(DataError::Value(_)));
        // A concurrent entry in a future format, with the highest rank.
        let mut future = Rows::new();
        let row = rows_of::only_row(register.view().object());
        future.write(B, Timestamp(u64::MAX), row, Payload::new(&[0xee][..]));
        let mut rows = register.rows().clone();
        rows.merge(&future);
        let view = register.view();
        assert_eq!(view.get_as::<(u8, Value), _>(&rows), Ok(Some((1, "x".into()))));
        assert_eq!(view.conflicts(&rows), Ok(Vec::new()));
    }
}
