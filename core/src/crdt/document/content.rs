//! Reads and writes the content of a document as values.

use alloc::string::{String, ToString};
use alloc::vec::Vec;

use automerge::transaction::{Transactable, Transaction};
use automerge::{
    Automerge, ObjId, ObjType, Prop, ROOT, ReadDoc, ScalarValue, TextEncoding, Value as Shown, ValueRef,
};

use super::{Splice, wrong};
use crate::gather::gather;
use crate::limits::{PATH_DEPTH, VALUE_DEPTH};
use crate::row::DataError;
use crate::value::Value;

/// The names in a path: `tasks/0/title`. In a name `~1` is a slash and `~0` a tilde, as in RFC 6901.
pub(super) fn names(path: &str) -> Result<Vec<String>, DataError> {
    let path = path.trim_prefix('/');
    let names: Vec<String> = path.split('/').map(|name| name.replace("~1", "/").replace("~0", "~")).collect();
    if names.len() > PATH_DEPTH || names.iter().any(|name| name.is_empty() || name.contains('\0')) {
        return Err(wrong(std::format!(
            "'{path}' is no path in a document: up to {PATH_DEPTH} names joined by '/', as in 'tasks/0/title'"
        )));
    }
    Ok(names)
}

/// Converts a name to a key of the object `at`: an index, if that is a list.
pub(super) fn prop<D: ReadDoc>(doc: &D, at: &ObjId, name: &str) -> Result<Prop, DataError> {
    match doc.object_type(at)? {
        ObjType::Map | ObjType::Table => Ok(Prop::Map(name.to_string())),
        ObjType::List => match name.parse() {
            Ok(index) => Ok(Prop::Seq(index)),
            Err(_) => {
                Err(wrong(std::format!("'{name}' is no place in a list: places are 0, 1, 2 and so on")))
            }
        },
        ObjType::Text => Err(wrong(std::format!("there is no '{name}' in a text"))),
    }
}

/// The value at a path, and its id.
pub(super) fn find<'a>(doc: &'a Automerge, path: &str) -> Result<Option<(Shown<'a>, ObjId)>, DataError> {
    let mut found = (Shown::Object(ObjType::Map), ROOT);
    for name in names(path)? {
        let (Shown::Object(_), at) = &found else { return Ok(None) };
        let Ok(prop) = prop(doc, at, &name) else { return Ok(None) };
        let Some(next) = doc.get(at, prop)? else { return Ok(None) };
        found = next;
    }
    Ok(Some(found))
}

/// Automerge's id of the text at a path; `None` if there is no text.
pub fn find_text(doc: &Automerge, path: &str) -> Result<Option<ObjId>, DataError> {
    match find(doc, path)? {
        Some((Shown::Object(ObjType::Text), text)) => Ok(Some(text)),
        _ => Ok(None),
    }
}

/// Rejects a text position inside a character that is longer than one unit.
pub fn check_place<D: ReadDoc>(doc: &D, text: &ObjId, at: usize) -> Result<(), DataError> {
    if at >= doc.length(text) {
        return Ok(());
    }
    let begins = doc.get_cursor_position(text, &doc.get_cursor(text, at, None)?, None)?;
    if begins == at {
        return Ok(());
    }
    Err(wrong(std::format!("place {at} of the text lies within a character, which begins at {begins}")))
}

/// The text at a path; `None` if there is no text.
pub fn text(doc: &Automerge, path: &str) -> Result<Option<String>, DataError> {
    Ok(find_text(doc, path)?.map(|text| doc.text(text)).transpose()?)
}

/// A value as Automerge's scalar, if it is neither a list nor a map.
pub fn scalar(value: &Value) -> Option<ScalarValue> {
    match Put::from(value) {
        Put::Scalar(scalar) => Some(scalar),
        Put::List(_) | Put::Map(_) => None,
    }
}

/// The value at a path, or the whole document for an empty path. A text reads as text, a counter as a number.
pub fn value(doc: &Automerge, path: &str) -> Result<Option<Value>, DataError> {
    let found = match path {
        "" | "/" => Some((Shown::Object(ObjType::Map), ROOT)),
        _ => find(doc, path)?,
    };
    found.map(|(shown, at)| value_of(doc, &shown, &at, DEEPEST)).transpose()
}

/// Maximum depth that is read: a full path plus a full value. Peers can nest without limit, which overflows the stack in Automerge's own
/// traversal.
const DEEPEST: usize = PATH_DEPTH + VALUE_DEPTH;

fn value_of(doc: &Automerge, shown: &Shown<'_>, at: &ObjId, depth: usize) -> Result<Value, DataError> {
    let kind = match shown {
        Shown::Scalar(scalar) => return Ok(plain(scalar)),
        Shown::Object(_) if depth == 0 => {
            return Err(wrong(std::format!(
                "the document is nested deeper than {DEEPEST}: read a part of it"
            )));
        }
        Shown::Object(kind) => *kind,
    };
    let within = |value: ValueRef<'_>, id: ObjId| value_of(doc, &value.into(), &id, depth - 1);
    Ok(match kind {
        ObjType::Text => Value::Text(doc.text(at)?),
        ObjType::List => {
            let items = doc.list_range(at, ..).map(|item| (item.id(), item.value));
            Value::List(items.map(|(id, value)| within(value, id)).collect::<Result<_, _>>()?)
        }
        ObjType::Map | ObjType::Table => {
            let fields = doc.map_range(at, ..).map(|field| (field.id(), field.key, field.value));
            let fields = fields.map(|(id, key, value)| Ok((key.into_owned(), within(value, id)?)));
            Value::Map(gather(fields.collect::<Result<Vec<_>, DataError>>()?))
        }
    })
}

/// A scalar as a value. An unknown scalar from a future version reads as null.
#[allow(clippy::cast_precision_loss, reason = "a number beyond 2^63 is a float everywhere else too")]
pub fn plain(scalar: &ScalarValue) -> Value {
    match scalar {
        ScalarValue::Bytes(bytes) => Value::Bytes(bytes.clone()),
        ScalarValue::Str(text) => Value::Text(text.to_string()),
        ScalarValue::Int(number) => Value::Int(*number),
        ScalarValue::Uint(number) => i64::try_from(*number).map_or(Value::Float(*number as f64), Value::Int),
        ScalarValue::F64(number) => Value::Float(*number),
        ScalarValue::Counter(counter) => Value::Int(counter.into()),
        ScalarValue::Timestamp(millis) => Value::Time(*millis),
        ScalarValue::Boolean(yes) => Value::Bool(*yes),
        ScalarValue::Unknown { .. } | ScalarValue::Null => Value::Null,
    }
}

/// A value prepared for a document: a scalar, or the content of a new object.
enum Put<'a> {
    Scalar(ScalarValue),
    Map(&'a alloc::collections::BTreeMap<String, Value>),
    List(&'a [Value]),
}

impl<'a> From<&'a Value> for Put<'a> {
    fn from(value: &'a Value) -> Self {
        Self::Scalar(match value {
            Value::Null => ScalarValue::Null,
            Value::Bool(yes) => ScalarValue::Boolean(*yes),
            Value::Int(number) => ScalarValue::Int(*number),
            Value::Float(number) => ScalarValue::F64(*number),
            Value::Time(millis) => ScalarValue::Timestamp(*millis),
            Value::Text(text) => ScalarValue::Str(text.as_str().into()),
            Value::Bytes(bytes) => ScalarValue::Bytes(bytes.clone()),
            Value::List(values) => return Self::List(values),
            Value::Map(values) => return Self::Map(values),
        })
    }
}

impl Put<'_> {
    const fn kind(&self) -> ObjType {
        match self {
            Self::List(_) => ObjType::List,
            Self::Scalar(_) | Self::Map(_) => ObjType::Map,
        }
    }

    fn fill(&self, tx: &mut Transaction<'_>, object: &ObjId) -> Result<(), DataError> {
        match self {
            Self::Scalar(_) => Ok(()),
            Self::Map(map) => {
                map.iter().try_for_each(|(key, value)| put_value(tx, object, Prop::from(key.as_str()), value))
            }
            Self::List(list) => {
                list.iter().zip(0..).try_for_each(|(value, at)| insert_value(tx, object, at, value))
            }
        }
    }
}

/// Puts a value at a key or index, replacing the old value.
pub(super) fn put_value(
    tx: &mut Transaction<'_>,
    at: &ObjId,
    prop: Prop,
    value: &Value,
) -> Result<(), DataError> {
    let put = Put::from(value);
    if let Put::Scalar(scalar) = put {
        return Ok(tx.put(at, prop, scalar)?);
    }
    let object = tx.put_object(at, prop, put.kind())?;
    put.fill(tx, &object)
}

/// Inserts a value into a list at `index`.
pub(super) fn insert_value(
    tx: &mut Transaction<'_>,
    at: &ObjId,
    index: usize,
    value: &Value,
) -> Result<(), DataError> {
    let put = Put::from(value);
    if let Put::Scalar(scalar) = put {
        return Ok(tx.insert(at, index, scalar)?);
    }
    let object = tx.insert_object(at, index, put.kind())?;
    put.fill(tx, &object)
}

/// Applies one edit to a text, if it lies within the text and splits no character.
pub(super) fn splice_text(tx: &mut Transaction<'_>, text: &ObjId, step: &Splice) -> Result<(), DataError> {
    let (at, delete, length) = (step.at, step.delete, tx.length(text));
    if at.checked_add(delete).is_none_or(|end| end > length) {
        let end = at.saturating_add(delete);
        return Err(wrong(std::format!("the text ends at {length}, but the edit reaches position {end}")));
    }
    // At an older version each check scans the text, and a count of characters cannot split one.
    if tx.text_encoding() != TextEncoding::UnicodeCodePoint {
        [at, at + delete].into_iter().try_for_each(|place| check_place(tx, text, place))?;
    }
    let delete = isize::try_from(delete).unwrap_or(isize::MAX);
    Ok(tx.splice_text(text, at, delete, &step.insert)?)
}
