//! Checks the fields that an index or a query names, against the type of the values and against the entries.

use std::cell::Cell;
use std::collections::BTreeSet;
use std::ops::ControlFlow;

use rejoin_core::Value;
use rejoin_core::crdt::{Keys, LwwMapView};
use rejoin_core::value::{ValueError, from_ref};
use serde::de::value::MapDeserializer;
use serde::de::{DeserializeOwned, Deserializer, IntoDeserializer, Visitor};

use super::At;
use crate::{Error, Map, Result};

/// Maximum number of field names that an error suggests.
const LISTED: usize = 20;

impl<K, V: DeserializeOwned> Map<K, V> {
    /// Checks field names that a user typed. Reads entries until each field is found.
    ///
    /// # Errors
    /// [`Error::Query`] if the map has entries and one of the fields is in none of them. The error lists the existing
    /// fields.
    pub fn check_fields(&self, fields: &[&str]) -> Result<()> {
        fields.iter().try_for_each(|field| check_stored(&self.0, field, None))
    }
}

/// The values of a map, or the records of a table.
pub(super) trait StoredValues {
    fn object_path(&self) -> Result<String>;

    fn visit_values(&self, visit: &mut dyn FnMut(Value) -> ControlFlow<()>) -> Result<()>;
}

impl StoredValues for At<LwwMapView> {
    fn object_path(&self) -> Result<String> {
        self.path()
    }

    fn visit_values(&self, visit: &mut dyn FnMut(Value) -> ControlFlow<()>) -> Result<()> {
        Ok(self.view()?.visit(&self.space.snapshot()?.rows(), &Keys::All, |_, value| visit(value))?)
    }
}

/// If `V` is known to lack a field, the fields that it has in that place.
pub(super) fn undeclared<V: DeserializeOwned>(field: &str) -> Option<&'static [&'static str]> {
    let declared = Cell::new(None);
    // The probe has no data, so this fails. Its finding is in `declared`.
    let _ = V::deserialize(Probe { path: field, declared: &declared });
    declared.get()
}

/// Refuses a field that `V` is known to lack, unless another version of the app has stored it.
pub(super) fn check_declared<V: DeserializeOwned>(stored: &dyn StoredValues, field: &str) -> Result<()> {
    match undeclared::<V>(field) {
        Some(names) => check_stored(stored, field, Some(names.iter().map(ToString::to_string).collect())),
        None => Ok(()),
    }
}

/// Checks that some value has `field`. `others` holds the field names to suggest, if any are known yet.
pub(super) fn check_stored(
    stored: &dyn StoredValues,
    field: &str,
    mut others: Option<BTreeSet<String>>,
) -> Result<()> {
    stored.visit_values(&mut |value| {
        let found = names(field)
            .try_fold(&value, |within, name| within.as_map().and_then(|map| map.get(name)).ok_or(within));
        let Err(within) = found else {
            others = None;
            return ControlFlow::Break(());
        };
        let others = others.get_or_insert_default();
        if others.len() < LISTED {
            others.extend(within.as_map().into_iter().flat_map(|map| map.keys().take(LISTED).cloned()));
        }
        ControlFlow::Continue(())
    })?;
    let Some(others) = others else { return Ok(()) };
    let advice = match others.into_iter().take(LISTED).collect::<Vec<_>>().join(", ") {
        names if names.is_empty() => {
            "there are no fields at that place, and an empty name means the value itself".into()
        }
        names => format!("choose from {names}, and join nested names with `/`"),
    };
    Err(Error::Query(format!("the values of `{}` have no field `{field}`; {advice}", stored.object_path()?)))
}

/// Splits a field path into names. The empty path means the value itself and has no names.
fn names(field: &str) -> impl DoubleEndedIterator<Item = &str> {
    field.split('/').filter(|_| !field.is_empty())
}

/// Refuses a value of a kind that a field of `V` never holds.
pub(super) fn check_type<V: DeserializeOwned>(field: &str, value: &Value) -> Result<()> {
    let refusal = |value: Value| {
        let record = names(field).rfold(value, |inner, name| Value::Map([(name.to_owned(), inner)].into()));
        // Serde reports a wrong type before it reports the missing other fields.
        from_ref::<V>(&record)
            .err()
            .map(|error| error.to_string())
            .filter(|words| words.starts_with("invalid type"))
    };
    // `Null` finds entries without the field, and numbers of both kinds compare with each other.
    if value.is_null() || (matches!(value, Value::Float(_)) && refusal(Value::Int(1)).is_none()) {
        return Ok(());
    }
    refusal(value.clone()).map_or(Ok(()), |cause| {
        Err(Error::Query(format!(
            "the condition on `{field}` has an {cause}; pass the value as the field stores it"
        )))
    })
}

/// Follows a path through the structs of a type. Where a struct lacks the next name, it notes that struct's fields.
struct Probe<'a> {
    path: &'a str,
    declared: &'a Cell<Option<&'static [&'static str]>>,
}

impl<'de> Deserializer<'de> for Probe<'_> {
    type Error = ValueError;

    fn deserialize_any<V: Visitor<'de>>(self, _: V) -> Result<V::Value, ValueError> {
        Err(ValueError::Custom("the probe ends here".into()))
    }

    fn deserialize_option<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, ValueError> {
        visitor.visit_some(self)
    }

    fn deserialize_newtype_struct<V: Visitor<'de>>(
        self,
        _: &'static str,
        visitor: V,
    ) -> Result<V::Value, ValueError> {
        visitor.visit_newtype_struct(self)
    }

    fn deserialize_struct<V: Visitor<'de>>(
        self,
        _: &'static str,
        fields: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, ValueError> {
        let (name, path) = self.path.split_once('/').unwrap_or((self.path, ""));
        if fields.contains(&name) {
            return visitor.visit_map(MapDeserializer::new([(name, Self { path, ..self })].into_iter()));
        }
        self.declared.set((!self.path.is_empty()).then_some(fields));
        self.deserialize_any(visitor)
    }

    serde::forward_to_deserialize_any! {
        bool i8 i16 i32 i64 i128 u8 u16 u32 u64 u128 f32 f64 char str string bytes byte_buf unit unit_struct seq tuple
        tuple_struct map enum identifier ignored_any
    }
}

impl IntoDeserializer<'_, ValueError> for Probe<'_> {
    type Deserializer = Self;

    fn into_deserializer(self) -> Self {
        self
    }
}
