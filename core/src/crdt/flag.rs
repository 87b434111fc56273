//! A flag where enable wins.
//!
//! Problem: two replicas may set a switch to different values concurrently. Idea: use one row, where each write replaces what its writer
//! saw. The flag is on if any live entry is true (the enable-wins flag of Riak and AntidoteDB).
//!
//! Concurrent cases: *enable and disable*, enabled. A disable that has seen the enable switches the flag off. A new flag is off.

use super::view::view;
use super::{Standalone, view as rows_of};
use crate::row::{DataError, ReadRows, WriteRows};
use crate::value::Value;

view!(
    /// A switch where enable wins. See the [module page](crate::crdt).
    FlagView,
    FLAG
);

/// A standalone [`FlagView`].
pub type Flag = Standalone<FlagView>;

impl FlagView {
    /// Switches the flag on.
    pub fn enable<W: WriteRows>(&self, rows: &mut W) -> Result<(), W::Error> {
        self.set(rows, true)
    }

    /// Switches the flag off. A concurrent enable wins.
    pub fn disable<W: WriteRows>(&self, rows: &mut W) -> Result<(), W::Error> {
        self.set(rows, false)
    }

    /// Whether the flag is on.
    pub fn is_enabled<R: ReadRows>(&self, rows: &R) -> Result<bool, R::Error> {
        let entries = rows.entries(&rows_of::only_row(&self.0))?;
        Ok(entries.iter().any(|entry| Value::decode(&entry.payload) == Ok(Value::Bool(true))))
    }

    fn set<W: WriteRows>(&self, rows: &mut W, on: bool) -> Result<(), W::Error> {
        rows.put(rows_of::only_row(&self.0), rows_of::payload_of(&Value::Bool(on))?)
    }
}

impl Flag {
    /// Switches the flag on.
    pub fn enable(&mut self) -> Result<(), DataError> {
        self.write(|view, rows| view.enable(rows))
    }

    /// Switches the flag off. A concurrent enable wins.
    pub fn disable(&mut self) -> Result<(), DataError> {
        self.write(|view, rows| view.disable(rows))
    }

    /// Whether the flag is on.
    pub fn is_enabled(&self) -> bool {
        self.view().is_enabled(self.rows()).expect("the key of a flag is valid")
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::id::ReplicaId;
    use crate::row::Payload;

    #[test]
    fn enable_wins_until_it_is_seen() {
        let mut a = Flag::new(ReplicaId::from_u128(1));
        assert!(!a.is_enabled());
        a.enable().unwrap();
        let mut b = a.fork(ReplicaId::from_u128(2));
        a.disable().unwrap();
        b.enable().unwrap();
        a.merge(&b);
        assert!(a.is_enabled());
        a.disable().unwrap();
        b.merge(&a);
        assert!(!b.is_enabled());
        // A payload that is not a boolean counts as off.
        for bytes in [&[3, 2][..], &[], &[0xff, 0xff]] {
            let row = rows_of::only_row(a.view().object());
            a.write(|_, rows| rows.put(row, Payload::new(bytes).unwrap())).unwrap();
            assert!(!a.is_enabled());
        }
    }
}
