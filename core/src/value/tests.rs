//! Tests that each value has one encoding, that no other encoding is accepted, and that all conversions round-trip.

use alloc::string::{String, ToString};
use alloc::vec::Vec;
use alloc::{format, vec};

use quickcheck::{Arbitrary, Gen, TestResult};
use rejoin_testkit::check_property;
use serde::Serialize;

use crate::error::CodecError;
use crate::gather::gather;
use crate::limits::{KEY_BYTES, PAYLOAD_BYTES, VALUE_DEPTH};

use super::{Value, ValueError, decode_element, encode_element, from_value, to_value};

pub(super) fn map<const N: usize>(entries: [(&str, Value); N]) -> Value {
    Value::Map(gather(entries.map(|(key, value)| (key.to_string(), value))))
}

pub(super) fn list<const N: usize>(items: [Value; N]) -> Value {
    Value::List(items.into())
}

pub(super) fn example() -> Value {
    map([
        ("title", "Käse".into()),
        ("done", true.into()),
        ("tags", list([Value::Int(-1), 300.into(), Value::Null, false.into()])),
        ("weight", (-0.0).into()),
        ("half", 0.5.into()),
        ("due", Value::Time(1_700_000_000_000)),
        ("raw", Value::Bytes(vec![0, 255])),
        ("not", f64::NAN.into()),
    ])
}

fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}

/// A change of these bytes is a change of the wire format and of every stored state hash.
#[test]
fn golden_bytes() {
    let golden = concat!(
        "0908",               // a map of 8
        "04646f6e65",         // "done"
        "02",                 // true
        "03647565",           // "due"
        "0580a0abfef962",     // time
        "0468616c66",         // "half"
        "043fe0000000000000", // 0.5
        "036e6f74",           // "not"
        "047ff8000000000000", // NaN
        "03726177",           // "raw"
        "070200ff",           // two bytes
        "0474616773",         // "tags"
        "080403010",          // a list of 4, -1
        "3d8040001",          // 300, null, false
        "057469746c65",       // "title"
        "06054bc3a47365",     // "Käse"
        "06776569676874",     // "weight"
        "040000000000000000", // 0.0
    );
    let bytes = example().encode().unwrap();
    assert_eq!(hex(&bytes), golden);
    assert_eq!(Value::decode(&bytes).unwrap(), example());
}

#[test]
fn golden_elements() {
    let element = |value: Value| hex(&encode_element(&value).unwrap());
    assert_eq!(element(Value::Null), "00");
    assert_eq!(element(true.into()), "02");
    assert_eq!(element(1.into()), "038000000000000001");
    assert_eq!(element((-1).into()), "037fffffffffffffff");
    assert_eq!(element(1.0.into()), "04bff0000000000000");
    assert_eq!(element((-1.0).into()), "04400fffffffffffff");
    assert_eq!(element(Value::Time(0)), "058000000000000000");
    assert_eq!(element("a\0b".into()), "06610062");
    assert_eq!(element(Value::Bytes(vec![1, 2])), "070102");
    assert_eq!(element(list([1.into()])), "08010302");
}

#[test]
fn every_conversion_round_trips() {
    fn law(value: Value) -> bool {
        let bytes = value.encode().unwrap();
        let element = encode_element(&value);
        let json = json_exact(&value);
        Value::decode(&bytes).unwrap() == value
            && postcard::from_bytes::<Value>(&postcard::to_vec(&value).unwrap()).unwrap() == value
            && serde_json::from_str::<Value>(&serde_json::to_string(&json).unwrap()).unwrap() == json
            && serde_json::from_value::<Value>(serde_json::to_value(&json).unwrap()).unwrap() == json
            && to_value(&value).unwrap() == value
            && from_value::<Value>(value.clone()).unwrap() == value
            && element
                .map_or_else(|e| e == ValueError::ElementTooLong, |e| decode_element(&e).unwrap() == value)
    }
    check_property(3000, law as fn(Value) -> bool);
}

/// Without its feature `float_roundtrip` serde_json may miss the last digit; keep to floats with few digits.
fn json_exact(value: &Value) -> Value {
    match value {
        Value::Float(number) if number.is_finite() => Value::Float((number % 1024.0 * 8.0).round() / 8.0),
        Value::List(items) => Value::List(items.iter().map(json_exact).collect()),
        Value::Map(entries) => {
            Value::Map(entries.iter().map(|(key, value)| (key.clone(), json_exact(value))).collect())
        }
        other => other.clone(),
    }
}

/// Whether untrusted bytes are either rejected or canonical.
fn only_canonical(bytes: &[u8]) -> bool {
    Value::decode(bytes).map_or(true, |value| value.encode().unwrap() == bytes)
        && decode_element(bytes).map_or(true, |value| encode_element(&value).unwrap() == bytes)
}

#[test]
fn random_bytes_decode_canonically_or_not_at_all() {
    fn raw(bytes: Vec<u8>) -> bool {
        only_canonical(&bytes)
    }
    fn likely(bytes: Vec<u8>) -> bool {
        only_canonical(&bytes.iter().map(|byte| byte % 12).collect::<Vec<_>>())
    }
    fn flipped(value: Value, at: usize, bit: u8) -> bool {
        [value.encode(), encode_element(&value)].into_iter().flatten().all(|mut bytes| {
            let at = at % bytes.len();
            bytes[at] ^= 1 << (bit % 8);
            only_canonical(&bytes) && only_canonical(&bytes[..at])
        })
    }
    check_property(20_000, raw as fn(Vec<u8>) -> bool);
    check_property(20_000, likely as fn(Vec<u8>) -> bool);
    check_property(5000, flipped as fn(Value, usize, u8) -> bool);
}

#[test]
fn elements_sort_like_their_values() {
    fn law(a: Value, b: Value) -> TestResult {
        let scalar = |value: &Value| !matches!(value, Value::List(_) | Value::Map(_));
        match (encode_element(&a), encode_element(&b)) {
            (Ok(x), Ok(y)) if scalar(&a) && scalar(&b) => TestResult::from_bool(a.cmp(&b) == x.cmp(&y)),
            _ => TestResult::discard(),
        }
    }
    fn same_kind<T: Arbitrary + PartialOrd>(kind: fn(T) -> Value) {
        let mut g = Gen::new(30);
        for _ in 0..3000 {
            let (a, b) = (T::arbitrary(&mut g), T::arbitrary(&mut g));
            let expected = a.partial_cmp(&b);
            let [x, y] = [kind(a), kind(b)].map(|value| encode_element(&value).unwrap());
            assert!(expected.is_none_or(|expected| expected == x.cmp(&y)));
        }
    }
    check_property(5000, law as fn(Value, Value) -> TestResult);
    same_kind::<bool>(Value::Bool);
    same_kind::<i64>(Value::Int);
    same_kind::<i64>(Value::Time);
    same_kind::<f64>(Value::Float);
    same_kind::<i8>(|small| Value::Float(f64::from(small) / 4.0));
    same_kind::<String>(Value::Text);
    same_kind::<Vec<u8>>(Value::Bytes);
}

fn nested(levels: usize) -> Value {
    (0..levels).fold(
        Value::Null,
        |inner, level| {
            if level % 2 == 0 { list([inner]) } else { map([("", inner)]) }
        },
    )
}

#[test]
fn nesting_ends_at_the_limit() {
    let deepest = nested(VALUE_DEPTH);
    assert_eq!(Value::decode(&deepest.encode().unwrap()).unwrap(), deepest);
    assert_eq!(from_value::<Value>(to_value(&deepest).unwrap()).unwrap(), deepest);
    let json = serde_json::to_string(&deepest).unwrap();
    assert_eq!(serde_json::from_str::<Value>(&json).unwrap(), deepest);

    let deeper = nested(VALUE_DEPTH + 1);
    assert_eq!(deeper.encode(), Err(ValueError::TooDeep));
    assert_eq!(encode_element(&deeper), Err(ValueError::TooDeep));
    assert!(to_value(&deeper).unwrap_err().to_string().contains("at most 32 deep"));
    assert!(from_value::<Value>(deeper.clone()).unwrap_err().to_string().contains("at most 32 deep"));
    assert!(serde_json::to_string(&deeper).is_err());
    assert!(serde_json::from_str::<Value>(&format!("[{json}]")).unwrap_err().to_string().contains("32 deep"));

    let crafted = |levels| [vec![[0x08, 0x01]; levels].concat(), vec![0x00]].concat();
    assert!(Value::decode(&crafted(VALUE_DEPTH)).is_ok());
    assert_eq!(Value::decode(&crafted(VALUE_DEPTH + 1)), Err(ValueError::TooDeep));
    assert_eq!(Value::decode(&crafted(100_000)), Err(ValueError::TooDeep));
    assert_eq!(decode_element(&crafted(100)), Err(ValueError::TooDeep));

    // A typed structure that is too deep. Then a reserved form at the deepest level, which counts as a scalar.
    #[derive(Serialize)]
    struct Chain(Vec<Chain>);
    let chain = (0..VALUE_DEPTH).fold(Chain(vec![]), |inner, _| Chain(vec![inner]));
    assert_eq!(to_value(&chain), Err(ValueError::TooDeep));
    let bottom = (0..VALUE_DEPTH).fold(Value::Time(5), |inner, _| list([inner]));
    assert_eq!(to_value(&bottom).unwrap(), bottom);
    assert_eq!(from_value::<Value>(bottom.clone()).unwrap(), bottom);
    assert_eq!(serde_json::from_str::<Value>(&serde_json::to_string(&bottom).unwrap()).unwrap(), bottom);
    let hidden = (0..VALUE_DEPTH).fold(map([("$time", 5.into())]), |inner, _| list([inner]));
    assert!(serde_json::to_string(&hidden).is_err() && to_value(&hidden).is_err());
    assert!(serde_json::from_str::<Value>(&("[".repeat(32) + r#"{"$$time":5}"# + &"]".repeat(32))).is_err());
}

#[test]
fn lengths_end_at_the_limits() {
    // A count or length of 2^60, for each kind that has one.
    for tag in [0x06, 0x07, 0x08, 0x09] {
        let bomb = [tag, 0x80, 0x80, 0x80, 0x80, 0x80, 0x80, 0x80, 0x80, 0x10, 0x00];
        assert_eq!(Value::decode(&bomb), Err(CodecError::Malformed.into()));
    }
    let text = |length| Value::Text("x".repeat(length));
    let most = text(PAYLOAD_BYTES - 4).encode().unwrap();
    assert_eq!(most.len(), PAYLOAD_BYTES);
    assert_eq!(Value::decode(&most).unwrap(), text(PAYLOAD_BYTES - 4));
    assert_eq!(text(PAYLOAD_BYTES - 3).encode(), Err(ValueError::TooLong));
    assert_eq!(Value::decode(&[most, vec![0]].concat()), Err(ValueError::TooLong));
    assert_eq!(encode_element(&text(KEY_BYTES - 1)).unwrap().len(), KEY_BYTES);
    assert_eq!(encode_element(&text(KEY_BYTES)), Err(ValueError::ElementTooLong));
    assert_eq!(encode_element(&list([text(KEY_BYTES)])), Err(ValueError::ElementTooLong));
    assert_eq!(decode_element(&[6; KEY_BYTES + 1]), Err(ValueError::ElementTooLong));
    assert!(postcard::to_vec(&text(PAYLOAD_BYTES)).is_err());
}

#[test]
fn non_canonical_encodings_are_refused() {
    let not_canonical: [&[u8]; 8] = [
        &[0x03, 0x80, 0x00],                         // a varint of two bytes for 0
        &[0x06, 0x81, 0x00, b'a'],                   // the same in a length
        &[0x04, 0x80, 0, 0, 0, 0, 0, 0, 0],          // -0.0
        &[0x04, 0x7f, 0xf8, 0, 0, 0, 0, 0, 1],       // NaN with a payload
        &[0x04, 0xff, 0xf8, 0, 0, 0, 0, 0, 0],       // NaN with a sign
        &[0x09, 0x02, 1, b'b', 0, 1, b'a', 0],       // keys out of order
        &[0x09, 0x02, 1, b'a', 0, 1, b'a', 0],       // the same key twice
        &[0x09, 0x02, 2, b'a', b'a', 0, 1, b'a', 0], // the longer key first
    ];
    for bytes in not_canonical {
        assert_eq!(Value::decode(bytes), Err(CodecError::NotCanonical.into()), "{bytes:02x?}");
    }
    let malformed: [&[u8]; 10] = [
        &[],
        &[0x0a],
        &[0x00, 0x00],
        &[0x04, 0],
        &[0x06, 2, b'a'],
        &[0x06, 1, 0xff],
        &[0x08, 1],
        &[0x08, 4, 0x03, 0x80, 0x00], // rejected for its count, before the bad item is read
        &[0x03, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0x02],
        &[0x03, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0x81, 0x00],
    ];
    for bytes in malformed {
        assert_eq!(Value::decode(bytes), Err(CodecError::Malformed.into()), "{bytes:02x?}");
    }
    let minus_zero = [0x04, 0x7f, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff];
    assert_eq!(decode_element(&minus_zero), Err(CodecError::NotCanonical.into()));
    assert_eq!(decode_element(&[0x04; 9]).unwrap().as_f64().map(f64::is_sign_negative), Some(true));
    for bytes in [&[][..], &[0x00, 0x00], &[0x03, 1], &[0x06, 0xff], &[0x0a]] {
        assert_eq!(decode_element(bytes), Err(CodecError::Malformed.into()), "{bytes:02x?}");
    }
}

#[test]
#[allow(clippy::disallowed_types, reason = "equal values must hash alike, in whatever hasher an app uses")]
fn floats_are_equal_as_encoded() {
    let odd_nan = Value::Float(f64::from_bits(0xfff0_0000_0000_0001));
    assert_eq!(odd_nan, Value::Float(f64::NAN));
    assert_eq!(odd_nan.encode(), Value::Float(f64::NAN).encode());
    assert_eq!(Value::Float(-0.0), Value::Float(0.0));
    assert_eq!(to_value(&-0.0f32).unwrap().as_f64().map(f64::to_bits), Some(0));
    assert_ne!(Value::Float(1.0), Value::Int(1));
    let set: std::collections::HashSet<_> = [odd_nan, f64::NAN.into(), (-0.0).into(), 0.0.into()].into();
    assert_eq!(set.len(), 2);
}

#[test]
fn accessors_see_their_kind_only() {
    let value = example();
    let entries = value.as_map().unwrap();
    assert_eq!(entries["title"].as_str(), Some("Käse"));
    assert_eq!(entries["done"].as_bool(), Some(true));
    assert_eq!(entries["raw"].as_bytes(), Some(&[0, 255][..]));
    assert_eq!(entries["due"].as_time(), Some(1_700_000_000_000));
    assert_eq!(entries["due"].as_i64(), None);
    assert_eq!(entries["half"].as_i64(), None);
    assert!(entries["tags"].as_list().unwrap()[2].is_null());
    assert_eq!(Value::from(Some(3u32)).as_f64(), Some(3.0));
    assert_eq!(Value::Float(-9_007_199_254_740_992.0).as_i64(), Some(-(1 << 53)));
    assert_eq!(Value::Float(9_007_199_254_740_994.0).as_i64(), None);
    assert_eq!(Value::Float(f64::INFINITY).as_i64(), None);
    assert_eq!(Value::Int((1 << 53) + 1).as_f64(), None);
    assert_eq!(Value::Int(i64::MIN).as_f64(), None);
    assert_eq!(Value::from(None::<bool>), Value::Null);
    assert_eq!(Value::from(vec![1u8]), Value::from(&[1u8][..]));
}

#[test]
fn a_long_number_in_text_has_spellings_and_an_id_has_none() {
    for number in [12_345_678, -1_234_567, i64::MIN, i64::MAX] {
        let spellings = Value::from(number.to_string()).spellings();
        assert!(spellings.is_some() && spellings == Value::Int(number).spellings(), "{number}");
    }
    for id in ["1234567a", "12345678a", "+1234567", "01234567"] {
        assert_eq!(Value::from(id).spellings(), None, "{id}");
    }
}
