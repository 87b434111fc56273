//! The sort keys of secondary indexes: several values encoded as bytes that sort like the list of values.
//!
//! Problem: an index on `owner, due` must sort by owner and then by due, in a store that compares bytes. Text of any length may precede
//! another field. Idea: encode each value with [`encode_element`], escape its zero bytes, and add a terminator that sorts below any
//! continuation. The tuple layer of FoundationDB does the same.
//!
//! | byte of a value | here |
//! |---|---|
//! | `00` | `00 ff` |
//! | any other | itself |
//! | the end | `00 01` |
//!
//! Integers and floats sort together by magnitude, and 2 equals 2.0, because JavaScript writes 2 for both. A number is encoded as a tag,
//! the nearest float, and a 2-byte offset from that float. The offset is for integers beyond 2^53.
//!
//! Text and bytes are ordered by their first [`ORDER_BYTES`] only; lists and maps have a fixed but not a meaningful order,
//! and those that are longer than a key are all equal.

use alloc::vec::Vec;
use core::ops::Bound;

use super::codec::{FALSE, INT, TRUE};
use super::element::order_bits;
use super::{Value, encode_element, normal};
use crate::limits::ORDER_BYTES;

/// The version of this order. A store rebuilds indexes that have another version.
pub(crate) const ORDER: u8 = 1;

/// The sort key of a list of values.
pub fn encode_order<'a>(values: impl IntoIterator<Item = &'a Value>) -> Vec<u8> {
    let mut bytes = Vec::new();
    for value in values {
        push(&mut bytes, value);
        bytes.extend([0, 1]);
    }
    bytes
}

/// The field at `path`, which joins the keys of nested maps with `/`. `Null` if it is missing.
pub fn field<'a>(value: &'a Value, path: &str) -> &'a Value {
    static NULL: Value = Value::Null;
    path.split('/')
        .try_fold(value, |value, name| match value {
            Value::Map(fields) => fields.get(name),
            _ => None,
        })
        .unwrap_or(&NULL)
}

/// The length of the first `count` values in a sort key; `None` if there are fewer.
pub fn order_length(bytes: &[u8], count: usize) -> Option<usize> {
    (0..count).try_fold(0, |at, _| value_end(bytes, at, 0))
}

/// The end of the value that begins at `at`, in a sort key whose bytes are XORed with `mask`.
fn value_end(bytes: &[u8], mut at: usize, mask: u8) -> Option<usize> {
    loop {
        let zero = at + bytes.get(at..)?.iter().position(|byte| *byte == mask)?;
        at = zero + 2;
        if *bytes.get(zero + 1)? ^ mask == 1 {
            return Some(at);
        }
    }
}

/// A field and the direction in which it sorts. The bytes of a descending field are inverted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SortField<'a> {
    /// The path of the field: see [`field`].
    pub name: &'a str,
    /// Whether large values come first.
    pub is_descending: bool,
}

impl<'a> SortField<'a> {
    /// Reads `name` and `+name` as ascending, and `-name` as descending.
    pub fn parse(text: &'a str) -> Self {
        Self { name: text.trim_prefix(['+', '-']), is_descending: text.starts_with('-') }
    }

    /// The sort key of a record by some fields.
    pub fn key(fields: impl IntoIterator<Item = Self>, record: &Value) -> Vec<u8> {
        let mut bytes = Vec::with_capacity(64);
        fields.into_iter().for_each(|by| by.push(&mut bytes, field(record, by.name)));
        bytes
    }

    /// The length of these fields at the start of a sort key; `None` if it has fewer.
    pub fn length(fields: impl IntoIterator<Item = Self>, bytes: &[u8]) -> Option<usize> {
        fields.into_iter().try_fold(0, |at, by| value_end(bytes, at, by.mask()))
    }

    /// Appends a value of this field to a sort key.
    pub fn push(self, bytes: &mut Vec<u8>, value: &Value) {
        let start = bytes.len();
        push(bytes, value);
        bytes.extend([0, 1]);
        bytes[start..].iter_mut().for_each(|byte| *byte ^= self.mask());
    }

    /// The keys that begin with `prefix`, and whose next value is within the bounds.
    ///
    /// An open side ends with the type of the other bound. If a bound is [cut](is_cut), the span may contain more.
    pub fn between(self, prefix: &[u8], from: Bound<&Value>, to: Bound<&Value>) -> Span {
        let edge = |bound: Bound<&Value>, other: Bound<&Value>, tag: usize| match (bound, other) {
            (Bound::Included(value) | Bound::Excluded(value), _) if is_cut(value) => (beginning(value), true),
            (Bound::Included(value), _) => (encode_order([value]), true),
            (Bound::Excluded(value), _) => (encode_order([value]), false),
            (_, Bound::Included(value) | Bound::Excluded(value)) => (alloc::vec![tags(value)[tag]], true),
            _ => (Vec::new(), true),
        };
        self.span(prefix, [edge(from, to, 0), edge(to, from, 1)])
    }

    /// The keys that begin with `prefix`, and whose next value is text that starts with `text`. If that is [cut](is_cut), there may be more.
    pub fn starting(self, prefix: &[u8], text: &str) -> Span {
        let edge = (beginning(&text.into()), true);
        self.span(prefix, [edge.clone(), edge])
    }

    /// Each edge is the start of an ascending value, and whether the keys that begin so are included.
    fn span(self, prefix: &[u8], mut edges: [(Vec<u8>, bool); 2]) -> Span {
        edges.rotate_left(usize::from(self.is_descending));
        let [(low, has_low), (high, has_high)] = edges.map(|(bytes, is_included)| {
            (
                prefix
                    .iter()
                    .copied()
                    .chain(bytes.iter().map(|byte| byte ^ self.mask()))
                    .collect::<Vec<u8>>(),
                is_included,
            )
        });
        let first = if has_low { low } else { after(&low).unwrap_or(low) };
        Span { first, end: if has_high { after(&high) } else { Some(high) } }
    }

    const fn mask(self) -> u8 {
        if self.is_descending { u8::MAX } else { 0 }
    }
}

/// The bytes that the sort keys of a text or of bytes, and of all their continuations, begin with.
fn beginning(value: &Value) -> Vec<u8> {
    let mut bytes = Vec::new();
    push(&mut bytes, cut(value, SURE_BYTES).as_ref().unwrap_or(value));
    bytes
}

/// The lowest and the highest first byte in sort keys of this type.
fn tags(value: &Value) -> [u8; 2] {
    if value.as_bool().is_some() { [FALSE, TRUE] } else { [encode_order([value])[0]; 2] }
}

/// Bytes of a long text that are always in its sort key. Text is cut between characters, which take up to 4 bytes.
const SURE_BYTES: usize = ORDER_BYTES - 3;

/// Whether a value may share its sort key with a different value, because long values are truncated.
pub const fn is_cut(value: &Value) -> bool {
    match value {
        Value::Text(text) => text.len() >= SURE_BYTES,
        Value::Bytes(bytes) => bytes.len() >= ORDER_BYTES,
        _ => false,
    }
}

/// Truncates text or bytes to `most` bytes, at a character boundary. `None` if the value is not longer.
fn cut(value: &Value, most: usize) -> Option<Value> {
    match value {
        Value::Text(text) if text.len() > most => {
            let end = (0..=most).rev().find(|end| text.is_char_boundary(*end)).unwrap_or(0);
            Some(Value::from(&text[..end]))
        }
        Value::Bytes(long) if long.len() > most => Some(Value::Bytes(long[..most].to_vec())),
        _ => None,
    }
}

fn number(nearest: f64, above: i16) -> Vec<u8> {
    let above = above.cast_unsigned() ^ (1 << 15);
    [&[INT][..], &order_bits(normal(nearest)).to_be_bytes(), &above.to_be_bytes()].concat()
}

fn push(bytes: &mut Vec<u8>, value: &Value) {
    let element = match value {
        Value::Int(whole) => {
            let nearest = *whole as f64;
            #[expect(
                clippy::cast_possible_truncation,
                reason = "the nearest float to a whole number is whole"
            )]
            let above = i128::from(*whole) - nearest as i128;
            Ok(number(nearest, i16::try_from(above).expect("floats up to 2^63 are at most 1024 apart")))
        }
        Value::Float(float) => Ok(number(*float, 0)),
        _ => encode_element(cut(value, ORDER_BYTES).as_ref().unwrap_or(value)),
    };
    // Only a list or a map can still be too long. It sorts last.
    for byte in element.unwrap_or_else(|_| alloc::vec![u8::MAX]) {
        bytes.push(byte);
        if byte == 0 {
            bytes.push(u8::MAX);
        }
    }
}

/// A range of sort keys.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Span {
    /// The inclusive start.
    pub first: Vec<u8>,
    /// The exclusive end; `None` for no end.
    pub end: Option<Vec<u8>>,
}

impl Span {
    /// All keys that begin with `values`.
    pub fn equal(values: &[Value]) -> Self {
        Self::prefixed(encode_order(values))
    }

    /// All keys that begin with these bytes.
    pub fn prefixed(first: Vec<u8>) -> Self {
        Self { end: after(&first), first }
    }

    /// All keys that begin with `values`, and whose next value is within the bounds. If a bound is [cut](is_cut), the span may also contain
    /// keys outside the bounds.
    pub fn between(values: &[Value], from: Bound<&Value>, to: Bound<&Value>) -> Self {
        let whole = Self::equal(values);
        let with = |value: &Value| encode_order(values.iter().chain([value]));
        // Where a value with the same prefix is cut depends on its characters, so it may sort on either side of the bound.
        let alike = |value: &Value| Self::beginning(values, cut(value, SURE_BYTES).as_ref().unwrap_or(value));
        let first = match from {
            Bound::Unbounded => whole.first,
            Bound::Included(value) | Bound::Excluded(value) if is_cut(value) => alike(value).first,
            Bound::Included(value) => with(value),
            Bound::Excluded(value) => after(&with(value)).unwrap_or(whole.first),
        };
        let end = match to {
            Bound::Unbounded => whole.end,
            Bound::Included(value) | Bound::Excluded(value) if is_cut(value) => alike(value).end,
            Bound::Included(value) => after(&with(value)),
            Bound::Excluded(value) => Some(with(value)),
        };
        Self { first, end }
    }

    /// All keys that begin with `values`, and whose next value is text that starts with `text`.
    pub fn starting(values: &[Value], text: &str) -> Self {
        Self::beginning(values, &Value::from(text))
    }

    fn beginning(values: &[Value], value: &Value) -> Self {
        let mut first = encode_order(values);
        push(&mut first, value);
        Self::prefixed(first)
    }
}

/// The smallest key above all keys with this prefix.
fn after(bytes: &[u8]) -> Option<Vec<u8>> {
    let last = bytes.iter().rposition(|byte| *byte < u8::MAX)?;
    let mut end = bytes[..=last].to_vec();
    end[last] += 1;
    Some(end)
}

#[cfg(test)]
mod tests {
    use alloc::format;
    use alloc::string::String;
    use alloc::vec;
    use core::cmp::Ordering;

    use rejoin_testkit::properties;

    use super::*;

    /// Whether a value is a scalar. Lists and maps have no meaningful order.
    fn scalar(value: &Value) -> bool {
        !matches!(value, Value::List(_) | Value::Map(_))
    }

    /// The expected order: that of `Value`, except that all numbers compare by magnitude.
    fn compare(a: &Value, b: &Value) -> Ordering {
        match (a, b) {
            (Value::Int(whole), Value::Float(float)) => beside(*whole, *float),
            (Value::Float(float), Value::Int(whole)) => beside(*whole, *float).reverse(),
            _ => a.cmp(b),
        }
    }

    fn beside(whole: i64, float: f64) -> Ordering {
        const END: f64 = 9_223_372_036_854_775_808.0;
        if float.is_nan() || float >= END {
            return Ordering::Less;
        }
        if float < -END {
            return Ordering::Greater;
        }
        let floor = float.floor();
        whole.cmp(&format!("{floor:.0}").parse().unwrap()).then(floor.partial_cmp(&float).unwrap())
    }

    fn compare_all(a: &[Value], b: &[Value]) -> Ordering {
        let orders = a.iter().zip(b).map(|(a, b)| compare(a, b));
        orders.fold(Ordering::Equal, Ordering::then)
    }

    #[test]
    fn numbers_are_ordered_by_size_whole_or_not() {
        const EXACT: i64 = 1 << 53;
        let wholes = [
            i64::MIN,
            i64::MIN + 1,
            -EXACT - 1,
            -3,
            0,
            2,
            3,
            30,
            EXACT,
            EXACT + 1,
            EXACT + 2,
            i64::MAX - 600,
        ]
        .into_iter()
        .chain([i64::MAX - 1, i64::MAX]);
        let floats =
            [f64::NEG_INFINITY, -2.5, 0.0, 2.0, 2.5, 9_007_199_254_740_992.0, 9_223_372_036_854_775_808.0];
        let floats = floats.into_iter().chain([f64::INFINITY, f64::NAN]);
        let all: Vec<Value> = wholes.map(Value::Int).chain(floats.map(Value::Float)).collect();
        for (a, b) in all.iter().flat_map(|a| all.iter().map(move |b| (a, b))) {
            assert_eq!(encode_order([a]).cmp(&encode_order([b])), compare(a, b), "{a:?} and {b:?}");
        }
        assert_eq!(encode_order([&Value::Int(2)]), encode_order([&Value::Float(2.0)]));
    }

    properties! {
        fn bytes_sort_as_the_values_do(a: Vec<Value>, b: Vec<Value>) -> bool {
            let [a, b] = [a, b].map(|list| list.into_iter().filter(scalar).collect::<Vec<_>>());
            let most = a.len().min(b.len());
            encode_order(&a[..most]).cmp(&encode_order(&b[..most])) == compare_all(&a[..most], &b[..most])
        }

        fn order_length_finds_the_end_of_a_prefix(values: Vec<Value>, rest: Vec<u8>) -> bool {
            let bytes = encode_order(&values);
            let mut longer = bytes.clone();
            longer.extend(&rest);
            order_length(&longer, values.len()) == Some(bytes.len())
        }

        fn a_span_contains_exactly_its_range(prefix: Vec<Value>, from: Value, to: Value, is: Value, rest: Vec<Value>) -> bool {
            let [prefix, rest] = [prefix, rest].map(|list| list.into_iter().filter(scalar).collect::<Vec<_>>());
            if ![&from, &to, &is].into_iter().all(scalar) {
                return true;
            }
            let bytes = encode_order(prefix.iter().chain([&is]).chain(&rest));
            let holds = |span: Span| span.first <= bytes && span.end.is_none_or(|end| bytes < end);
            let spans = [Bound::Included(&from), Bound::Excluded(&from), Bound::Unbounded].into_iter().all(|low| {
                [Bound::Included(&to), Bound::Excluded(&to), Bound::Unbounded].into_iter().all(|high| {
                    let above = match low {
                        Bound::Included(low) => compare(&is, low).is_ge(),
                        Bound::Excluded(low) => compare(&is, low).is_gt(),
                        Bound::Unbounded => true,
                    };
                    let below = match high {
                        Bound::Included(high) => compare(&is, high).is_le(),
                        Bound::Excluded(high) => compare(&is, high).is_lt(),
                        Bound::Unbounded => true,
                    };
                    holds(Span::between(&prefix, low, high)) == (above && below)
                })
            });
            spans && holds(Span::equal(&prefix))
        }

        fn a_prefix_span_finds_matching_text(text: String, rest: String) -> bool {
            let whole = encode_order([&Value::from(alloc::format!("{text}{rest}"))]);
            let span = Span::starting(&[], &text);
            let other = encode_order([&Value::from(alloc::format!("x{text}"))]);
            let holds = |bytes: &Vec<u8>| span.first <= *bytes && span.end.as_ref().is_none_or(|end| bytes < end);
            holds(&whole) && (holds(&other) == alloc::format!("x{text}").starts_with(&text))
        }
    }

    #[test]
    fn fields_are_found_in_nested_maps_or_are_null() {
        let value = Value::Map([("a".into(), Value::Map([("b".into(), Value::Int(1))].into()))].into());
        assert_eq!(*field(&value, "a/b"), Value::Int(1));
        for nothing in ["b", "a/c", "a/b/c", ""] {
            assert_eq!(*field(&value, nothing), Value::Null, "{nothing}");
        }
    }

    /// Regression: a text of exactly the truncation length matched longer ones, and a range that started at it missed some.
    #[test]
    fn values_that_may_share_a_sort_key_count_as_cut() {
        let ends =
            ["", "a", "aa", "aaa", "aaaa", "é", "\u{ffff}", "a\u{ffff}", "😀", "a😀", "aa😀", "aaa😀b"];
        let all = (SURE_BYTES - 2..=ORDER_BYTES + 1)
            .flat_map(|length| ends.map(|end| Value::from(alloc::format!("{}{end}", "a".repeat(length)))));
        let all: Vec<Value> = all.collect();
        for (bound, is) in all.iter().flat_map(|bound| all.iter().map(move |is| (bound, is))) {
            let place = encode_order([is]);
            let holds = |span: Span| span.first <= place && span.end.is_none_or(|end| place < end);
            assert!(bound == is || is_cut(bound) || !holds(Span::equal(core::slice::from_ref(bound))));
            let (from, to) = (Bound::Included(bound), Bound::Excluded(bound));
            for (span, is_meant) in [
                (Span::between(&[], from, Bound::Unbounded), is >= bound),
                (Span::between(&[], Bound::Unbounded, to), is < bound),
            ] {
                assert!(holds(span) == is_meant || (is_cut(bound) && !is_meant), "{is:?} and {bound:?}");
            }
        }
    }

    #[test]
    fn long_text_is_ordered_by_its_beginning() {
        let long = |end: &str| Value::from(alloc::format!("{}{end}", "é".repeat(ORDER_BYTES)));
        assert_eq!(encode_order([&long("a")]), encode_order([&long("b")]));
        assert!(encode_order([&long("a")]).len() <= ORDER_BYTES + 4);
        let long = |end| Value::Bytes([vec![0; ORDER_BYTES], vec![end]].concat());
        assert_eq!(encode_order([&long(1)]), encode_order([&long(2)]));
    }
}
