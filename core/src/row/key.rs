//! Row keys: order-preserving bytes that identify the object and the element of a row.
//!
//! | bytes | meaning |
//! |---|---|
//! | 1 | kind of the object: each kind is a namespace of its own |
//! | n | object path, UTF-8, names joined by `/`, no NUL |
//! | 1 | 0 |
//! | rest | element: defined by the view, possibly empty |
//!
//! All rows of an object share a prefix that no other object's rows have, and sort by element.

use alloc::sync::Arc;
use alloc::vec::Vec;
use core::borrow::Borrow;
use core::fmt;

use serde::{Deserialize, Deserializer, Serialize, Serializer, de};

use crate::codec::BoundedBytes;
use crate::error::KeyError;
use crate::limits::{KEY_BYTES, PATH_DEPTH};
use crate::row::Bytes;

/// The data type of an object. Rows of kinds that this version does not know are still stored and relayed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Kind(pub u8);

impl Kind {
    /// [`crate::crdt::PnCounter`].
    pub const PN_COUNTER: Self = Self(1);
    /// [`crate::crdt::GCounter`].
    pub const G_COUNTER: Self = Self(2);
    /// [`crate::crdt::OrSet`].
    pub const OR_SET: Self = Self(3);
    /// [`crate::crdt::LwwMap`].
    pub const LWW_MAP: Self = Self(4);
    /// [`crate::crdt::LwwRegister`].
    pub const LWW_REGISTER: Self = Self(5);
    /// [`crate::crdt::MvRegister`].
    pub const MV_REGISTER: Self = Self(6);
    /// [`crate::crdt::Flag`].
    pub const FLAG: Self = Self(7);
    /// [`crate::crdt::List`].
    pub const LIST: Self = Self(8);
    /// [`crate::crdt::Log`].
    pub const LOG: Self = Self(9);
    /// An Automerge document. Reading its content needs the feature `document`.
    pub const DOCUMENT: Self = Self(10);
    /// [`crate::crdt::OnceView`].
    pub const ONCE: Self = Self(12);
    /// [`crate::crdt::BoundedCounter`].
    pub const BOUNDED_COUNTER: Self = Self(11);
    /// [`crate::crdt::Queue`].
    pub const QUEUE: Self = Self(13);
    /// [`crate::crdt::Table`].
    pub const TABLE: Self = Self(14);
    /// [`crate::crdt::Fenced`].
    pub const FENCED: Self = Self(15);
    /// [`crate::crdt::Text`].
    pub const TEXT: Self = Self(16);

    /// The kinds that this version knows, with their display names.
    pub const KNOWN: [(Self, &'static str); 16] = [
        (Self::PN_COUNTER, "counter"),
        (Self::G_COUNTER, "growing-counter"),
        (Self::OR_SET, "set"),
        (Self::LWW_MAP, "map"),
        (Self::LWW_REGISTER, "register"),
        (Self::MV_REGISTER, "multi-register"),
        (Self::FLAG, "flag"),
        (Self::LIST, "list"),
        (Self::LOG, "log"),
        (Self::DOCUMENT, "doc"),
        (Self::BOUNDED_COUNTER, "bounded-counter"),
        (Self::ONCE, "once"),
        (Self::QUEUE, "queue"),
        (Self::TABLE, "table"),
        (Self::FENCED, "fenced"),
        (Self::TEXT, "text"),
    ];

    /// Whether its elements are keys, of which all [spellings](crate::Value::spellings) name one row.
    pub const fn has_keys(self) -> bool {
        matches!(self, Self::LWW_MAP | Self::TABLE)
    }
}

impl fmt::Display for Kind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match Self::KNOWN.iter().find(|(kind, _)| kind == self) {
            Some((_, name)) => f.write_str(name),
            None => write!(f, "kind-{}", self.0),
        }
    }
}

/// The key of one row. Compares as its bytes do.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct RowKey(Bytes);

impl RowKey {
    /// The key with these bytes, if they are well formed.
    #[inline]
    pub fn from_bytes(bytes: &[u8]) -> Result<Self, KeyError> {
        let mut key = Self::blank();
        key.assign(bytes).map(|()| key)
    }

    /// An invalid key, to be assigned before any other use.
    #[inline]
    pub(crate) fn blank() -> Self {
        Self(Bytes::default())
    }

    /// Like [`RowKey::from_bytes`], in place: see [`Bytes::assign`].
    #[inline]
    pub(crate) fn assign(&mut self, bytes: &[u8]) -> Result<(), KeyError> {
        if bytes.len() > KEY_BYTES {
            return Err(KeyError::TooLong);
        }
        let path = bytes.get(1..).unwrap_or_default();
        let end = path.iter().position(|byte| *byte == 0).ok_or(KeyError::Path)?;
        check_path(&path[..end])?;
        self.0.assign(&[bytes]);
        Ok(())
    }

    /// All its bytes.
    #[inline]
    pub fn as_bytes(&self) -> &[u8] {
        &self.0
    }

    /// The kind of its object.
    #[inline]
    pub fn kind(&self) -> Kind {
        Kind(self.0[0])
    }

    /// The path of its object.
    pub fn path(&self) -> &str {
        core::str::from_utf8(&self.0[1..self.path_end()]).expect("a key holds a checked path")
    }

    /// The element within the object.
    pub fn element(&self) -> &[u8] {
        &self.0[self.path_end() + 1..]
    }

    /// The object that it belongs to.
    pub fn object(&self) -> Object {
        Object { prefix: self.object_bytes().into() }
    }

    /// The prefix of all row keys of its object.
    pub(crate) fn object_bytes(&self) -> &[u8] {
        &self.0[..=self.path_end()]
    }

    fn path_end(&self) -> usize {
        1 + self.0[1..].iter().position(|byte| *byte == 0).expect("a key holds a terminated path")
    }
}

impl Borrow<[u8]> for RowKey {
    fn borrow(&self) -> &[u8] {
        &self.0
    }
}

impl fmt::Debug for RowKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}[", self.kind().0, self.path())?;
        self.element().iter().try_for_each(|byte| write!(f, "{byte:02x}"))?;
        f.write_str("]")
    }
}

impl Serialize for RowKey {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_bytes(&self.0)
    }
}

impl<'de> Deserialize<'de> for RowKey {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let bytes = BoundedBytes::<KEY_BYTES>::deserialize(deserializer)?;
        Self::from_bytes(&bytes).map_err(de::Error::custom)
    }
}

/// The address of one object: its kind and its path. Replicas that use the same address independently share one object.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Object {
    prefix: Arc<[u8]>,
}

impl Object {
    /// The object of `kind` at `path`: one to 32 non-empty names joined by `/`.
    pub fn new(kind: Kind, path: &str) -> Result<Self, KeyError> {
        check_path(path.as_bytes())?;
        let mut prefix = Vec::with_capacity(path.len() + 2);
        prefix.push(kind.0);
        prefix.extend_from_slice(path.as_bytes());
        prefix.push(0);
        if prefix.len() > KEY_BYTES {
            return Err(KeyError::TooLong);
        }
        Ok(Self { prefix: prefix.into() })
    }

    /// The bytes that all its row keys begin with.
    pub fn prefix(&self) -> &[u8] {
        &self.prefix
    }

    /// An exclusive upper bound of its row keys, below the keys of all later objects.
    pub(crate) fn end(&self) -> Vec<u8> {
        let mut end = self.prefix.to_vec();
        *end.last_mut().expect("a prefix ends with a zero") = 1;
        end
    }

    /// The exclusive upper bound of the rows below `element`, or of all rows for `None`.
    pub(crate) fn bytes_below(&self, element: Option<&[u8]>) -> Result<Vec<u8>, KeyError> {
        element.map_or_else(|| Ok(self.end()), |element| Ok(self.row(element)?.as_bytes().to_vec()))
    }

    /// The key of its row `element`.
    #[inline]
    pub fn row(&self, element: &[u8]) -> Result<RowKey, KeyError> {
        self.row_of_parts(&[], element).ok_or(KeyError::TooLong)
    }

    /// The key of the row whose element is `front` followed by `back`. `None` if it is too long.
    #[inline]
    pub(crate) fn row_of_parts(&self, front: &[u8], back: &[u8]) -> Option<RowKey> {
        let mut key = RowKey::blank();
        self.write_row(front, back, &mut key).map(|()| key)
    }

    /// Like [`Object::row_of_parts`], in place.
    #[inline]
    pub(crate) fn write_row(&self, front: &[u8], back: &[u8], key: &mut RowKey) -> Option<()> {
        (self.prefix.len() + front.len() + back.len() <= KEY_BYTES)
            .then(|| key.0.assign(&[&self.prefix, front, back]))
    }
}

impl fmt::Debug for Object {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        RowKey(self.prefix().into()).fmt(f)
    }
}

fn check_path(path: &[u8]) -> Result<(), KeyError> {
    let (mut depth, mut last) = (1, b'/');
    for byte in path.iter().copied() {
        if byte == 0 || (byte, last) == (b'/', b'/') {
            return Err(KeyError::Path);
        }
        (depth, last) = (depth + usize::from(byte == b'/'), byte);
    }
    if last == b'/' || (!path.is_ascii() && core::str::from_utf8(path).is_err()) {
        return Err(KeyError::Path);
    }
    if depth > PATH_DEPTH { Err(KeyError::TooDeep) } else { Ok(()) }
}

#[cfg(test)]
mod tests {
    use alloc::format;

    use super::*;

    #[test]
    fn a_key_returns_its_parts() {
        let object = Object::new(Kind::LWW_MAP, "tasks/today").unwrap();
        let key = object.row(&[1, 0, 2]).unwrap();
        assert_eq!((key.kind(), key.path(), key.element()), (Kind::LWW_MAP, "tasks/today", &[1, 0, 2][..]));
        assert_eq!(key.object(), object);
        assert_eq!(RowKey::from_bytes(key.as_bytes()).unwrap(), key);
    }

    #[test]
    fn rows_of_one_object_never_fall_between_those_of_another() {
        let [a, ab] = ["a", "a/b"].map(|path| Object::new(Kind::OR_SET, path).unwrap());
        assert!(!ab.prefix().starts_with(a.prefix()));
        assert!(a.row(&[255; 9]).unwrap() < ab.row(&[]).unwrap());
    }

    #[test]
    fn bad_paths_and_long_keys_are_refused() {
        for path in ["", "/", "a/", "/a", "a//b", "a\0b"] {
            assert_eq!(Object::new(Kind(1), path), Err(KeyError::Path), "{path:?}");
        }
        let deep = format!("a{}", "/a".repeat(PATH_DEPTH));
        assert_eq!(Object::new(Kind(1), &deep), Err(KeyError::TooDeep));
        assert!(Object::new(Kind(1), &deep[2..]).is_ok());
        let object = Object::new(Kind(1), "abc").unwrap();
        assert!(object.row(&[0; KEY_BYTES - 5]).is_ok());
        assert_eq!(object.row(&[0; KEY_BYTES - 4]), Err(KeyError::TooLong));
        assert_eq!(RowKey::from_bytes(&[]), Err(KeyError::Path));
        assert_eq!(RowKey::from_bytes(b"\x01abc"), Err(KeyError::Path));
        assert_eq!(RowKey::from_bytes(b"\x01\xff\0"), Err(KeyError::Path));
    }
}
