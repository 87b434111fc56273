//! Code that all views share: addresses, key ranges, and the encoding of values in rows.

use alloc::string::String;
use alloc::vec::Vec;
use core::ops::ControlFlow;
use core::time::Duration;

use crate::error::KeyError;
use crate::row::{DataError, Entry, Object, Payload, ReadRows, RowKey, WriteRows};
use crate::value::{Value, ValueError, encode_element, flat};

/// A view over one object. Implement it to get a [`Standalone`](super::Standalone) value of your own type.
pub trait View: Sized {
    /// The view of the object at `path`; see [`Object::new`] for what a path is.
    fn at(path: &str) -> Result<Self, KeyError>;

    /// The object that it shows.
    fn object(&self) -> &Object;
}

/// Declares a view: its struct, its address and `clear`. With `kept`, the view has no `clear`.
macro_rules! view {
    ($(#[$doc:meta])* $name:ident, $kind:ident) => {
        $crate::crdt::view::view!($(#[$doc])* $name, $kind, kept);

        impl $name {
            /// Removes every row that the writer sees. Concurrent writes survive.
            pub fn clear<W: $crate::row::WriteRows>(&self, rows: &mut W) -> Result<(), W::Error> {
                $crate::crdt::view::clear(&self.0, rows)
            }
        }
    };
    ($(#[$doc:meta])* $name:ident, $kind:ident, kept) => {
        $(#[$doc])*
        #[derive(Clone, Debug, PartialEq, Eq, Hash)]
        pub struct $name($crate::row::Object);

        impl $name {
            /// The view of the object at `path`: one or more names joined by `/`. Nothing is created; an object is its rows.
            pub fn at(path: &str) -> Result<Self, $crate::error::KeyError> {
                $crate::row::Object::new($crate::row::Kind::$kind, path).map(Self)
            }

            /// The object that it shows.
            pub const fn object(&self) -> &$crate::row::Object {
                &self.0
            }
        }

        impl $crate::crdt::View for $name {
            fn at(path: &str) -> Result<Self, $crate::error::KeyError> {
                Self::at(path)
            }

            fn object(&self) -> &$crate::row::Object {
                self.object()
            }
        }
    };
}
pub(super) use view;

/// Which keys of a map, or elements of a set, a read visits. They come in the order of
/// [`encode_element`]: by kind, then numbers by size and text byte by byte.
#[derive(Clone, Debug, Default, PartialEq)]
pub enum Keys {
    /// All of them.
    #[default]
    All,
    /// The keys from this one on.
    From(Value),
    /// Text that begins with this.
    Prefix(String),
}

impl Keys {
    /// The first element to visit, and the prefix that all visited elements must have.
    fn bounds(&self) -> Result<(Vec<u8>, Vec<u8>), DataError> {
        Ok(match self {
            Self::All => (Vec::new(), Vec::new()),
            Self::From(first) => (encode_element(first)?, Vec::new()),
            Self::Prefix(text) => {
                let prefix = encode_element(&Value::from(text.as_str()))?;
                (prefix.clone(), prefix)
            }
        })
    }
}

/// Visits the rows of `object` whose element lies in `keys`.
pub(super) fn scan<R: ReadRows>(
    object: &Object,
    rows: &R,
    keys: &Keys,
    mut visit: impl FnMut(&[u8], &[Entry]) -> ControlFlow<()>,
) -> Result<(), R::Error> {
    let (from, prefix) = keys.bounds()?;
    rows.scan(object, &from, &mut |key, entries| {
        if !key.element().starts_with(&prefix) {
            return ControlFlow::Break(());
        }
        visit(key.element(), entries)
    })
}

/// Removes all rows of `object`.
pub(super) fn clear<W: WriteRows>(object: &Object, rows: &mut W) -> Result<(), W::Error> {
    keys_of(object, rows)?.into_iter().try_for_each(|key| rows.remove(key))
}

/// The keys of all rows of `object`.
pub(super) fn keys_of<R: ReadRows>(object: &Object, rows: &R) -> Result<Vec<RowKey>, R::Error> {
    let mut keys = Vec::new();
    rows.scan(object, &[], &mut |key, _| {
        keys.push(key.clone());
        ControlFlow::Continue(())
    })?;
    Ok(keys)
}

/// The row of a key or element.
#[inline]
pub(super) fn row_of(object: &Object, element: &Value) -> Result<RowKey, DataError> {
    let mut row = RowKey::blank();
    match write_flat_row(object, element, &mut row) {
        Some(()) => Ok(row),
        None => Ok(object.row(&encode_element(element)?)?),
    }
}

/// Like [`row_of`] for text and bytes that fit, without an allocation.
#[inline]
fn write_flat_row(object: &Object, element: &Value, row: &mut RowKey) -> Option<()> {
    let (tag, content) = flat(element)?;
    object.write_row(&[tag], content, row)
}

/// Puts a value, or an empty payload, into the row of a key.
#[inline]
pub(super) fn put<W: WriteRows>(
    object: &Object,
    rows: &mut W,
    key: &Value,
    value: Option<&Value>,
) -> Result<(), W::Error> {
    // The usual case builds the key and the payload in place.
    let (mut row, mut payload) = (RowKey::blank(), Payload::default());
    if write_flat_row(object, key, &mut row).is_some()
        && value.is_none_or(|value| write_short_payload(value, &mut payload).is_some())
        && key.spellings().is_none()
    {
        return rows.put(row, payload);
    }
    rows.put(find_row(object, rows, key)?, value.map_or(Ok(Payload::default()), payload_of)?)
}

/// The row that holds a key in any of its [spellings](Value::spellings), or else the row of this spelling.
pub(super) fn find_row<R: ReadRows>(object: &Object, rows: &R, key: &Value) -> Result<RowKey, R::Error> {
    let exact = row_of(object, key)?;
    let Some([int, float, text]) = key.spellings() else { return Ok(exact) };
    // The elements of a set are values, so text differs from a number there.
    let others = match (exact.kind().has_keys(), *key == text) {
        (true, _) => &[int, float, text][..],
        (false, false) => &[int, float],
        (false, true) => return Ok(exact),
    };
    for spelling in [key].into_iter().chain(others.iter().filter(|other| *other != key)) {
        if let Ok(row) = row_of(object, spelling)
            && !rows.entries(&row)?.is_empty()
        {
            return Ok(row);
        }
    }
    Ok(exact)
}

/// The values of a row that differ from the winner and from each other, newest first.
pub(super) fn conflicts(entries: &[Entry]) -> Vec<Value> {
    Value::distinct(newest_first(entries)).into_iter().skip(1).collect()
}

/// The one row of an object that has only one.
pub(super) fn only_row(object: &Object) -> RowKey {
    object.row(&[]).expect("the prefix alone is within the limit")
}

/// A value as a payload.
#[inline]
pub(super) fn payload_of(value: &Value) -> Result<Payload, DataError> {
    let mut payload = Payload::default();
    if write_short_payload(value, &mut payload).is_none() {
        payload.assign(&[&value.encode()?]).expect("an encoded value is within the limit of a payload");
    }
    Ok(payload)
}

/// Like [`payload_of`] for text and bytes below 128 bytes, whose length takes one byte.
#[inline]
fn write_short_payload(value: &Value, payload: &mut Payload) -> Option<()> {
    let (tag, content) = flat(value)?;
    payload.assign(&[&[tag], &[i8::try_from(content.len()).ok()?.cast_unsigned()], content])
}

/// Adds an expiry time to a payload, `time_to_live` from now.
pub(super) fn payload_for<W: WriteRows>(
    rows: &W,
    payload: &Payload,
    time_to_live: Duration,
) -> Result<Payload, DataError> {
    let millis = u64::try_from(time_to_live.as_millis()).unwrap_or(u64::MAX);
    // Use the later clock, so that the row also lasts on devices whose clocks are fast.
    let now = rows.wall_ms().max(rows.time().millis());
    let until = payload.until(now.saturating_add(millis));
    until.ok_or(DataError::Value(ValueError::TooLong))
}

/// The entry that wins, of those that decode.
pub(super) fn newest(entries: &[Entry]) -> Option<&Entry> {
    let values = entries.iter().filter(|entry| Value::decode(entry.payload.value()).is_ok());
    values.max_by_key(|entry| entry.rank())
}

/// The values of the live entries of a row, the winner first. Entries that do not decode are skipped.
pub(super) fn newest_first(entries: &[Entry]) -> impl Iterator<Item = Value> {
    Entry::newest_first(entries).into_iter().filter_map(|entry| Value::decode(entry.payload.value()).ok())
}
