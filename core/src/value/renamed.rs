//! Records that hold one field under its name and under a serde `alias`.
//!
//! A newer app renames a field, and its writes drop the former name. An older app writes the former name and keeps the new
//! one, which it does not know. So if both are there, the former name has the later value. Serde alone refuses such a record.

use serde::de::DeserializeOwned;

use super::{Value, ValueError, read_exactly};

/// Maximum number of attempts to read one value. Serde names the duplicate field, but not the nested map that has it.
const ATTEMPTS: usize = 64;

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
    let name = words.strip_prefix("duplicate field `")?.strip_suffix('`')?;
    for mut skip in 0..ATTEMPTS {
        *attempts = attempts.checked_sub(1)?;
        let mut without = value.clone();
        remove(&mut without, name, &mut skip)?;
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

/// Removes one field of this name from nested maps, after passing over `skip` of them.
fn remove(value: &mut Value, name: &str, skip: &mut usize) -> Option<Value> {
    let Value::Map(fields) = value else { return None };
    if fields.contains_key(name) {
        let Some(left) = skip.checked_sub(1) else { return fields.remove(name) };
        *skip = left;
    }
    fields.values_mut().find_map(|field| remove(field, name, skip))
}
