//! The conditions of a query, and how values compare in them.

use std::cmp::Ordering;
use std::mem::discriminant;
use std::ops::Bound;

use rejoin_core::Value;
use rejoin_core::value::{encode_order, field};

/// A test of one field.
#[derive(Clone, Debug)]
pub(super) struct Condition {
    pub(super) field: String,
    pub(super) test: Test,
}

#[derive(Clone, Debug)]
pub(super) enum Test {
    /// Sorted by [`order`].
    OneOf(Vec<Value>),
    Not(Value),
    From(Bound<Value>),
    To(Bound<Value>),
    Starting(String),
}

impl Test {
    pub(super) fn one_of(mut values: Vec<Value>) -> Self {
        values.sort_unstable_by(order);
        Self::OneOf(values)
    }
}

impl Condition {
    pub(super) fn holds(&self, record: &Value) -> bool {
        let value = field(record, &self.field);
        let is_beyond = |bound: &Bound<Value>, side: Ordering| match bound {
            Bound::Included(end) => compare(value, end).is_some_and(|order| order != side.reverse()),
            Bound::Excluded(end) => compare(value, end) == Some(side),
            Bound::Unbounded => true,
        };
        match &self.test {
            Test::OneOf(values) => values.binary_search_by(|one| order(one, value)).is_ok(),
            Test::Not(other) => compare(value, other) != Some(Ordering::Equal),
            Test::From(bound) => is_beyond(bound, Ordering::Greater),
            Test::To(bound) => is_beyond(bound, Ordering::Less),
            Test::Starting(text) => value.as_str().is_some_and(|value| value.starts_with(text.as_str())),
        }
    }

    /// The values that the field is compared with.
    pub(super) fn operands(&self) -> Vec<Value> {
        match &self.test {
            Test::OneOf(values) => values.clone(),
            Test::Not(value)
            | Test::From(Bound::Included(value) | Bound::Excluded(value))
            | Test::To(Bound::Included(value) | Bound::Excluded(value)) => vec![value.clone()],
            Test::Starting(text) => vec![text.as_str().into()],
            _ => Vec::new(),
        }
    }
}

/// `None` for values of different types. Whole numbers and fractions are one type.
pub(super) fn compare(one: &Value, other: &Value) -> Option<Ordering> {
    match (one, other) {
        (Value::Int(_), Value::Float(_)) | (Value::Float(_), Value::Int(_)) => {
            Some(encode_order([one]).cmp(&encode_order([other])))
        }
        _ => (discriminant(one) == discriminant(other)).then(|| one.cmp(other)),
    }
}

/// [`compare`] as a total order. That works because no type sorts between whole numbers and fractions.
fn order(one: &Value, other: &Value) -> Ordering {
    compare(one, other).unwrap_or_else(|| one.cmp(other))
}
