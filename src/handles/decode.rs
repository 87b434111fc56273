//! Deserializes stored values. Errors name the object and the key, and collections skip unreadable entries.

use std::fmt;
use std::ops::ControlFlow;

use rejoin_core::Value;
use rejoin_core::row::{Kind, Object, RowKey};
use rejoin_core::value::{ValueError, from_ref};
use serde::de::DeserializeOwned;

use crate::{Error, Result};

/// An entry that the type of a handle cannot read, for example because another version of the app wrote it.
///
/// Reading this one entry is an error. Reads and watches of many entries leave it out, and log a warning with `tracing`.
/// It stays stored and synced, and a handle of [`Value`] reads it.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Unreadable {
    /// The kind of its object.
    pub kind: Kind,
    /// The path of its object.
    pub path: String,
    /// The key in a map or a table, the element of a set, or the id of an item, line or job as text. `None` for a register.
    pub key: Option<Value>,
    /// The deserialization error.
    pub cause: ValueError,
}

impl fmt::Display for Unreadable {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("cannot read ")?;
        match &self.key {
            Some(Value::Text(key)) => write!(f, "`{key}` in ")?,
            Some(Value::Int(key)) => write!(f, "`{key}` in ")?,
            Some(key) => write!(f, "`{key:?}` in ")?,
            None => {}
        }
        let Self { kind, path, cause, .. } = self;
        write!(f, "the {kind} `{path}`: {cause}; read it as `rejoin::Value`, or make the type accept it")
    }
}

impl std::error::Error for Unreadable {}

impl From<Unreadable> for Error {
    fn from(entry: Unreadable) -> Self {
        ValueError::Custom(entry.to_string()).into()
    }
}

/// Reads the values of one object.
#[derive(Clone)]
pub(crate) struct Decoder(RowKey);

impl Decoder {
    pub(crate) fn of(object: &Object) -> Self {
        Self(object.row(&[]).expect("the prefix alone is within the limit"))
    }

    fn unreadable(&self, key: Option<&Value>, cause: ValueError) -> Unreadable {
        Unreadable { kind: self.0.kind(), path: self.0.path().to_owned(), key: key.cloned(), cause }
    }

    pub(crate) fn value<T: DeserializeOwned>(
        &self,
        key: Option<&Value>,
        value: &Value,
    ) -> Result<T, Unreadable> {
        from_ref(value).map_err(|cause| self.unreadable(key, cause))
    }

    pub(crate) fn optional<T: DeserializeOwned>(
        &self,
        key: Option<&Value>,
        value: Option<Value>,
    ) -> Result<Option<T>> {
        Ok(value.map(|value| self.value(key, &value)).transpose()?)
    }

    /// Deserializes the concurrent values of one row, and skips the unreadable ones.
    pub(crate) fn concurrent<T: DeserializeOwned>(
        &self,
        key: Option<&Value>,
        values: &[Value],
    ) -> Result<Vec<T>> {
        whole(values.iter().map(|value| self.value(key, value)))
    }

    /// The value of an item, a line or a job.
    pub(crate) fn item<T: DeserializeOwned>(
        &self,
        id: &dyn fmt::Display,
        value: &Value,
    ) -> Result<T, Unreadable> {
        from_ref(value).map_err(|cause| self.unreadable(Some(&id.to_string().into()), cause))
    }

    /// An element of a set, or a key of a map in the spelling that `K` reads.
    pub(crate) fn key<K: DeserializeOwned>(&self, key: &Value) -> Result<K, Unreadable> {
        from_ref(key).or_else(|cause| {
            let spellings = key.spellings().filter(|_| self.0.kind().has_keys());
            let other = spellings.iter().flatten().find_map(|other| from_ref(other).ok());
            other.ok_or_else(|| self.unreadable(Some(key), cause))
        })
    }

    pub(crate) fn pair<K: DeserializeOwned, V: DeserializeOwned>(
        &self,
        key: &Value,
        value: &Value,
    ) -> Result<(K, V), Unreadable> {
        Ok((self.key(key)?, self.value(Some(key), value)?))
    }
}

/// Collects readable entries, and counts the others.
pub(crate) struct Readable<T> {
    entries: Vec<T>,
    first_skipped: Option<Unreadable>,
    skipped: usize,
}

impl<T> Readable<T> {
    pub(crate) const fn new() -> Self {
        Self { entries: Vec::new(), first_skipped: None, skipped: 0 }
    }

    pub(crate) fn of(entries: impl IntoIterator<Item = Result<T, Unreadable>>) -> Self {
        let mut readable = Self::new();
        entries.into_iter().for_each(|entry| readable.push(entry));
        readable
    }

    pub(crate) fn push(&mut self, entry: Result<T, Unreadable>) {
        match entry {
            Ok(entry) => self.entries.push(entry),
            Err(entry) => {
                self.first_skipped.get_or_insert(entry);
                self.skipped += 1;
            }
        }
    }

    /// Adds an entry, and ends a scan once `most` are readable.
    pub(crate) fn fill(&mut self, most: usize, entry: Result<T, Unreadable>) -> ControlFlow<()> {
        if most > 0 {
            self.push(entry);
        }
        if self.entries.len() < most { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
    }

    pub(crate) fn finish(self) -> Vec<T> {
        if let Some(first) = self.first_skipped {
            tracing::warn!(skipped = self.skipped, "{first}");
        }
        self.entries
    }
}

/// The readable entries of a whole collection. If all are unreadable, the handle has the wrong type, and that is an error.
pub(crate) fn whole<T>(entries: impl IntoIterator<Item = Result<T, Unreadable>>) -> Result<Vec<T>> {
    match Readable::of(entries) {
        Readable { entries, first_skipped: Some(first), .. } if entries.is_empty() => Err(first.into()),
        readable => Ok(readable.finish()),
    }
}
