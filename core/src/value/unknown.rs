//! Preserves the fields that a type does not know, when data of that type overwrites a value.
//!
//! Problem: two versions of an app share a space, and the newer one adds a colour to a card. The older one reads the card into a struct
//! without a colour, changes the title and writes it back. The colour would be lost on every device.
//!
//! Idea: keep unknown fields, as Protocol Buffers do. To find them, read the old value into the Rust type and serialise it again: the
//! missing fields are the unknown ones. Parts that the write does not change keep their old value, including unknown fields. A changed map
//! gets its unknown fields copied over.

use alloc::collections::BTreeMap;
use alloc::vec;
use alloc::vec::Vec;
use core::ops::Range;

use serde::Serialize;
use serde::de::DeserializeOwned;

use super::{Value, read_exactly, renamed, to_stored};

/// Adds to `new`, a serialised `T`, the fields of `old` that `T` does not know, also inside maps and lists. If `old` is not a valid `T`,
/// the fields that `T` ignores are kept, except inside lists.
///
/// List items are matched by content. Unchanged items keep their unknown fields, and so does a single edited item. If one write changes
/// several items, they cannot be matched and lose those fields.
pub fn keep_unknown<T: Serialize + DeserializeOwned>(old: &Value, new: Value) -> Value {
    if !loses(old, &new) {
        return new;
    }
    let rewritten = |value: &Value| read_exactly::<T>(value).and_then(|data| to_stored(&data));
    match rewritten(old) {
        // A field under a former name (serde's `alias`) only looks unknown. It would be there twice, or undo a removal.
        Ok(known) => keep_most(&|keep| carry(old, &known, &new, keep), &|value| {
            *value == new
                || rewritten(value)
                    .is_ok_and(|read| rewritten(&new).ok().is_none_or(|meant| !has_more(&read, &meant)))
        }),
        Err(error) => match (renamed::resolve::<T>(old, &error), rewritten(&new)) {
            (Some(old), _) => keep_unknown::<T>(&old, new),
            (None, Ok(meant)) => keep_most(&|keep| graft(old, &new, keep), &|value| {
                rewritten(value).is_ok_and(|read| is_alike(&read, &meant))
            }),
            (None, Err(_)) => new,
        },
    }
}

/// Adds to `new` the fields of `old` that it lacks, also in nested maps. This is [`keep_unknown`] for a writer without a type.
pub fn keep_unnamed(old: &Value, new: &Value) -> Value {
    graft(old, new, &mut || true)
}

/// `new` plus the fields of `old` that it lacks, also in nested maps. `keep` is called for each field, in a fixed order.
fn graft(old: &Value, new: &Value, keep: &mut dyn FnMut() -> bool) -> Value {
    let (Value::Map(old), Value::Map(new)) = (old, new) else { return new.clone() };
    let mut fields = new.clone();
    for (name, value) in old {
        let kept = match new.get(name) {
            Some(new) => graft(value, new, keep),
            None if keep() => value.clone(),
            None => continue,
        };
        fields.insert(name.clone(), kept);
    }
    Value::Map(fields)
}

/// Equality that ignores the items of lists: a hash set writes them in any order, and [`graft`] does not change them.
fn is_alike(one: &Value, other: &Value) -> bool {
    match (one, other) {
        (Value::Map(one), Value::Map(other)) => {
            one.keys().eq(other.keys())
                && one.values().zip(other.values()).all(|(one, other)| is_alike(one, other))
        }
        (Value::List(one), Value::List(other)) => one.len() == other.len(),
        _ => one == other,
    }
}

/// Whether `one` has a field that `other` lacks, also in nested maps. Lists may be in any order, so their fields are only counted.
fn has_more(one: &Value, other: &Value) -> bool {
    let (Value::Map(one), Value::Map(other)) = (one, other) else {
        return count_fields(one) > count_fields(other);
    };
    one.iter().any(|(name, one)| other.get(name).is_none_or(|other| has_more(one, other)))
}

fn count_fields(value: &Value) -> usize {
    match value {
        Value::Map(fields) => fields.len() + fields.values().map(count_fields).sum::<usize>(),
        Value::List(items) => items.iter().map(count_fields).sum(),
        _ => 0,
    }
}

/// Whether `new` lacks or changes anything in `old`. This cheap check skips writes that only add or change nothing.
fn loses(old: &Value, new: &Value) -> bool {
    match (old, new) {
        (Value::Map(old), Value::Map(new)) => {
            old.iter().any(|(name, value)| new.get(name).is_none_or(|new| loses(value, new)))
        }
        (Value::List(old), Value::List(new)) => old.iter().enumerate().any(|(index, item)| {
            new.get(index).map_or(matches!(item, Value::Map(_) | Value::List(_)), |new| loses(item, new))
        }),
        // A scalar can be lost too: an unknown enum variant is read and written as the `other` variant.
        _ => old != new,
    }
}

/// `new` plus the unknown fields of `old`, which are those that `known` lacks. `keep` is called for each field, in a fixed order.
fn carry(old: &Value, known: &Value, new: &Value, keep: &mut dyn FnMut() -> bool) -> Value {
    match (old, known, new) {
        _ if known == new => old.clone(),
        (Value::Map(old), Value::Map(known), Value::Map(new)) => {
            let mut fields = new.clone();
            for (name, value) in old {
                match (known.get(name), new.get(name)) {
                    (Some(known), Some(new)) => {
                        fields.insert(name.clone(), carry(value, known, new, keep));
                    }
                    (None, None) if keep() => {
                        fields.insert(name.clone(), value.clone());
                    }
                    _ => {}
                }
            }
            Value::Map(fields)
        }
        // A type such as a hash set reorders its items, and then they cannot be matched.
        (Value::List(items), Value::List(before), Value::List(after)) if reads_as(old, known) => {
            Value::List(carry_items(items, before, after, keep))
        }
        _ => new.clone(),
    }
}

/// Like [`carry`], for lists with a stable order. An unchanged item is matched by content, at any index. If exactly one item is missing and
/// one is new, the new one is its edited form.
fn carry_items(old: &[Value], known: &[Value], new: &[Value], keep: &mut dyn FnMut() -> bool) -> Vec<Value> {
    let mut places: BTreeMap<&Value, Vec<usize>> = BTreeMap::new();
    for (index, item) in known.iter().enumerate().rev() {
        places.entry(item).or_default().push(index);
    }
    let found: Vec<Option<usize>> = new.iter().map(|item| places.get_mut(item).and_then(Vec::pop)).collect();
    let mut missing = places.into_values().flatten();
    let edited = match (missing.next(), missing.next()) {
        (Some(index), None) if found.iter().filter(|place| place.is_none()).count() == 1 => Some(index),
        _ => None,
    };
    let carried = new.iter().zip(found).map(|(item, place)| match place.or(edited) {
        Some(index) => carry(&old[index], &known[index], item, keep),
        None => item.clone(),
    });
    carried.collect()
}

/// Whether `known` is `old` without some fields, and perhaps with others that have a default.
fn reads_as(old: &Value, known: &Value) -> bool {
    match (old, known) {
        (Value::Map(old), Value::Map(known)) => {
            known.iter().all(|(name, known)| old.get(name).is_none_or(|old| reads_as(old, known)))
        }
        (Value::List(old), Value::List(known)) => {
            old.len() == known.len() && old.iter().zip(known).all(|(old, known)| reads_as(old, known))
        }
        _ => old == known || old.as_f64().is_some_and(|number| known.as_f64() == Some(number)),
    }
}

/// Builds a value, and asks for each unknown field whether to keep it.
type Build<'a> = &'a dyn Fn(&mut dyn FnMut() -> bool) -> Value;

/// The value with as many unknown fields as `accepts` allows.
fn keep_most(build: Build<'_>, accepts: &dyn Fn(&Value) -> bool) -> Value {
    let mut unknown = 0;
    let all = build(&mut || {
        unknown += 1;
        true
    });
    if accepts(&all) {
        return all;
    }
    let with = |picked: &[bool]| {
        let mut fields = picked.iter().copied();
        build(&mut || fields.next().unwrap_or(false))
    };
    let mut picked = vec![false; unknown];
    pick(&|picked| accepts(&with(picked)), &mut picked, 0..unknown);
    with(&picked)
}

/// Picks the unknown fields in `range` that leave the value readable. It bisects, so each field that must go costs only a few attempts.
fn pick(accepts: &dyn Fn(&[bool]) -> bool, picked: &mut [bool], range: Range<usize>) {
    picked[range.clone()].fill(true);
    if range.is_empty() || accepts(picked) {
        return;
    }
    picked[range.clone()].fill(false);
    if range.len() > 1 {
        let middle = range.start + range.len() / 2;
        pick(accepts, picked, range.start..middle);
        pick(accepts, picked, middle..range.end);
    }
}

#[cfg(test)]
mod tests {
    use alloc::collections::BTreeSet;
    use alloc::string::{String, ToString};

    use rejoin_testkit::check_property;
    use serde::Deserialize;

    use super::*;
    use crate::value::{from_value, to_value};

    #[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
    struct Card {
        #[serde(alias = "name")]
        title: String,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        due: Option<i64>,
        #[serde(default)]
        steps: Vec<Step>,
    }

    #[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
    struct Step {
        text: String,
    }

    /// Parses JSON into a value.
    fn value(json: &str) -> Value {
        to_value(&serde_json::from_str::<serde_json::Value>(json).expect("JSON")).expect("a value")
    }

    /// Reads, edits and writes `old` as an older app would.
    fn edited<T: Serialize + DeserializeOwned>(old: &str, edit: impl FnOnce(&mut T)) -> Value {
        let old = value(old);
        let mut data: T = from_value(old.clone()).expect("the value has this type");
        edit(&mut data);
        keep_unknown::<T>(&old, to_value(&data).expect("a value"))
    }

    #[test]
    fn a_field_of_a_newer_version_survives_an_edit() {
        let old = r#"{"title": "plan", "colour": "red", "steps": []}"#;
        let new = edited::<Card>(old, |card| card.title = "plan b".to_string());
        assert_eq!(new, value(r#"{"title": "plan b", "colour": "red", "steps": []}"#));
    }

    /// Regression: an unknown variant became the older app's `Other` on every device, because no field was missing.
    #[test]
    fn a_variant_of_a_newer_version_survives_an_edit() {
        #[derive(Serialize, Deserialize)]
        #[serde(rename_all = "lowercase")]
        enum Colour {
            Red,
            #[serde(other)]
            Other,
        }
        #[derive(Serialize, Deserialize)]
        struct Coloured {
            title: String,
            colour: Colour,
        }
        let old = r#"{"title": "plan", "colour": "teal"}"#;
        let new = edited::<Coloured>(old, |card| card.title = "plan b".to_string());
        assert_eq!(new, value(r#"{"title": "plan b", "colour": "teal"}"#));
        let new = edited::<Coloured>(old, |card| card.colour = Colour::Red);
        assert_eq!(new, value(r#"{"title": "plan", "colour": "red"}"#));
    }

    #[test]
    fn a_field_that_the_type_knows_and_leaves_out_is_gone() {
        let old = r#"{"title": "plan", "due": 5, "colour": "red", "steps": []}"#;
        let new = edited::<Card>(old, |card| card.due = None);
        assert_eq!(new, value(r#"{"title": "plan", "colour": "red", "steps": []}"#));
        let old = r#"{"a": 1, "b": 2}"#;
        let new = edited::<BTreeMap<String, i64>>(old, |map| {
            map.remove("a");
        });
        assert_eq!(new, value(r#"{"b": 2}"#), "a map knows all its keys");
    }

    #[test]
    fn list_items_keep_their_unknown_fields_through_edits() {
        let old = r#"{"title": "t", "steps": [{"text": "a", "s": 1}, {"text": "b", "s": 2}, {"text": "c", "s": 3}]}"#;
        let new = edited::<Card>(old, |card| drop(card.steps.remove(0)));
        assert_eq!(new, value(r#"{"title": "t", "steps": [{"text": "b", "s": 2}, {"text": "c", "s": 3}]}"#));
        let new = edited::<Card>(old, |card| card.steps[1].text = "z".to_string());
        let steps = r#"[{"text": "a", "s": 1}, {"text": "z", "s": 2}, {"text": "c", "s": 3}]"#;
        assert_eq!(new, value(&alloc::format!(r#"{{"title": "t", "steps": {steps}}}"#)));
        let new = edited::<Card>(old, |card| card.steps.insert(1, Step { text: "new".to_string() }));
        let steps =
            r#"[{"text": "a", "s": 1}, {"text": "new"}, {"text": "b", "s": 2}, {"text": "c", "s": 3}]"#;
        assert_eq!(new, value(&alloc::format!(r#"{{"title": "t", "steps": {steps}}}"#)));
        let new = edited::<Card>(old, |card| card.title = "other".to_string());
        assert_eq!(new.as_map().map(|map| &map["steps"]), value(old).as_map().map(|map| &map["steps"]));
    }

    #[test]
    fn a_field_read_under_its_former_name_does_not_come_twice() {
        let old = r#"{"name": "plan", "colour": "red", "shape": "round", "steps": []}"#;
        let new = edited::<Card>(old, |card| card.title = "plan b".to_string());
        assert_eq!(new, value(r#"{"title": "plan b", "colour": "red", "shape": "round", "steps": []}"#));
    }

    /// The former name was kept as an unknown field, so the cleared value returned.
    #[test]
    fn a_field_of_a_list_item_can_be_cleared_under_its_former_name() {
        #[derive(Serialize, Deserialize)]
        struct Item {
            #[serde(alias = "deadline", skip_serializing_if = "Option::is_none")]
            due: Option<i64>,
        }
        let new =
            edited::<Vec<Item>>(r#"[{"deadline": 1, "s": 1}, {"deadline": 2}]"#, |items| items[0].due = None);
        assert_eq!(new, value(r#"[{"s": 1}, {"deadline": 2}]"#));
    }

    /// Like a hash set, it writes its items in another order than it read them.
    #[derive(Serialize, Deserialize)]
    struct Tags(#[serde(serialize_with = "backwards")] BTreeSet<String>);

    fn backwards<S: serde::Serializer>(tags: &BTreeSet<String>, to: S) -> Result<S::Ok, S::Error> {
        to.collect_seq(tags.iter().rev())
    }

    #[test]
    fn items_without_an_order_are_not_mixed_up() {
        let new = edited::<BTreeMap<String, Tags>>(r#"{"tags": ["a", "b", "c"]}"#, |map| {
            map.values_mut().for_each(|tags| {
                tags.0.remove("b");
            });
        });
        assert_eq!(new, value(r#"{"tags": ["c", "a"]}"#));
    }

    #[test]
    fn an_unreadable_value_leaves_only_the_fields_that_the_type_ignores() {
        let new = value(r#"{"title": "plan", "steps": []}"#);
        let kept = keep_unknown::<Card>(&value(r#"{"price": 5, "due": 3}"#), new.clone());
        assert_eq!(kept, value(r#"{"title": "plan", "steps": [], "price": 5}"#));
        assert_eq!(keep_unknown::<Card>(&Value::Int(5), new.clone()), new);
    }

    /// A type that knows every field writes exactly the new value.
    #[test]
    fn untyped_data_is_written_unchanged() {
        let write = |old: Value, new: Value| keep_unknown::<Value>(&old, new.clone()) == new;
        check_property(100, write as fn(Value, Value) -> bool);
    }
}
