//! Records that hold one field under its name and under a serde `alias`.
//!
//! A newer app renames a field, and its writes drop the former name. An older app writes the former name and keeps the new
//! one, which it does not know. So if both are there, the former name has the later value. Serde alone refuses such a record.

use alloc::boxed::Box;
use alloc::format;

use serde::de::DeserializeOwned;

use super::{Value, ValueError, read_exactly};

/// Maximum number of attempts to read one value. Each duplicate takes one, or more inside serde's buffer for `flatten` and `untagged`.
const ATTEMPTS: usize = 64;
const DUPLICATE: &str = "duplicate field `";

/// Serde names a duplicate field, but not the map that has it. So each map or list around it appends `/` and the number of its later parts.
#[cold]
pub(super) fn locate(error: ValueError, later: usize) -> ValueError {
    match error {
        ValueError::Custom(words) if words.starts_with(DUPLICATE) => {
            ValueError::Custom(format!("{words}/{later}"))
        }
        other => other,
    }
}

/// The error without what [`locate`] has appended.
pub(super) fn without_place(mut error: ValueError) -> ValueError {
    if let ValueError::Custom(words) = &mut error
        && words.starts_with(DUPLICATE)
    {
        words.truncate(words.rfind('`').map_or(0, |end| end + 1));
    }
    error
}

/// Whether serde refuses a value because it has this field under two names.
pub(crate) fn is_named_twice<T: DeserializeOwned>(value: &Value, name: &str) -> bool {
    matches!(read_exactly::<T>(value), Err(ValueError::Custom(words)) if words.starts_with(&format!("{DUPLICATE}{name}`")))
}

/// The value without its outdated fields, if those alone caused `error`.
pub(super) fn resolve<T: DeserializeOwned>(value: &Value, error: &ValueError) -> Option<Value> {
    let mut attempts = ATTEMPTS;
    search(value, error, &|value| read_exactly::<T>(value).err(), &mut attempts)
}

fn search(
    value: &Value,
    error: &ValueError,
    read: &dyn Fn(&Value) -> Option<ValueError>,
    attempts: &mut usize,
) -> Option<Value> {
    let ValueError::Custom(words) = error else { return None };
    let (name, place) = words.strip_prefix(DUPLICATE)?.rsplit_once('`')?;
    for mut skip in 0..ATTEMPTS {
        *attempts = attempts.checked_sub(1)?;
        let mut without = value.clone();
        let mut steps = place.rsplit('/').map_while(|later| later.parse().ok());
        remove(steps.try_fold(&mut without, |outer, later| parts(outer).nth_back(later))?, name, &mut skip)?;
        match read(&without) {
            None => return Some(without),
            // The same error means that this field was not the cause, and must stay.
            Some(next) if next == *error => {}
            Some(next) => {
                if let Some(found) = search(&without, &next, read, attempts) {
                    return Some(found);
                }
            }
        }
    }
    None
}

/// Removes one field of this name from a value or its parts, after passing over `skip` of them.
fn remove(value: &mut Value, name: &str, skip: &mut usize) -> Option<Value> {
    if let Value::Map(fields) = value
        && fields.contains_key(name)
    {
        let Some(left) = skip.checked_sub(1) else { return fields.remove(name) };
        *skip = left;
    }
    parts(value).find_map(|part| remove(part, name, skip))
}

/// The fields of a map, or the items of a list.
fn parts(value: &mut Value) -> Box<dyn DoubleEndedIterator<Item = &mut Value> + '_> {
    match value {
        Value::Map(fields) => Box::new(fields.values_mut()),
        Value::List(items) => Box::new(items.iter_mut()),
        _ => Box::new(core::iter::empty()),
    }
}

#[cfg(test)]
mod tests {
    use alloc::collections::BTreeMap;
    use alloc::string::{String, ToString};
    use alloc::vec::Vec;

    use serde::Deserialize;
    use serde_json::json;

    use crate::value::{ValueError, from_value, to_value};

    #[derive(Debug, Deserialize)]
    struct Step {
        #[serde(alias = "name")]
        title: String,
    }

    #[derive(Debug, Deserialize)]
    enum Group {
        Listed(Vec<Step>),
        Named(BTreeMap<String, Step>),
    }

    fn titles(group: &serde_json::Value) -> Result<String, ValueError> {
        Ok(match from_value(to_value(group)?)? {
            Group::Listed(steps) => steps.into_iter().map(|step| step.title).collect(),
            Group::Named(steps) => steps.into_values().map(|step| step.title).collect(),
        })
    }

    /// Regression: a record was unreadable after an older app had edited an item of its list, or two values of its map.
    #[test]
    fn a_former_name_wins_in_every_item_that_has_both_names() {
        let (kept, edited) = (json!({ "title": "a" }), json!({ "title": "a", "name": "B" }));
        let steps = Vec::from_iter((0..192).map(|number| if number % 3 == 1 { &edited } else { &kept }));
        assert_eq!(titles(&json!({ "Listed": steps })), Ok("aBa".repeat(64)));
        assert_eq!(titles(&json!({ "Named": { "1": edited, "2": kept, "3": edited } })), Ok("BaB".into()));
        let error = titles(&json!({ "Listed": alloc::vec![edited; 65] })).unwrap_err();
        assert!(error.to_string().ends_with("duplicate field `title`"), "{error}");
    }
}
