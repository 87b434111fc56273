//! Edits of a field that a record still stores under a serde `alias`.
//!
//! If a record has both names, the former one wins: see `value/renamed.rs`. So an edit must remove it, or it would not show.

use alloc::string::String;
use alloc::vec::Vec;

use serde::Serialize;
use serde::de::DeserializeOwned;

use super::{FieldEdit, Fields};
use crate::value::{Value, from_ref, is_named_twice, to_stored};

impl FieldEdit {
    /// Adapts edits of a stored record, so that they also move the edited fields from their former names in `T`.
    pub fn without_aliases<T: Serialize + DeserializeOwned>(stored: &Value, edits: Vec<Self>) -> Vec<Self> {
        let known = from_ref::<T>(stored).and_then(|record| to_stored(&record));
        let (Value::Map(old), Ok(Value::Map(known))) = (stored, known) else { return edits };
        let mut new = old.clone();
        for path in edits.iter().flat_map(|edit| (1..=edit.path.len()).map(|end| &edit.path[..end])) {
            while let Some(former) = former::<T>(&new, &known, path) {
                Self { path: former.path, value: None }.apply(&mut new);
                Self { path: path.to_vec(), value: former.value }.apply(&mut new);
            }
        }
        if new == *old {
            return edits;
        }
        edits.into_iter().for_each(|edit| edit.apply(&mut new));
        let names = new.keys().chain(old.keys().filter(|name| !new.contains_key(*name)));
        let changed = names.filter(|name| old.get(*name) != new.get(*name));
        changed.map(|name| Self::of(name, new.get(name).cloned())).collect()
    }
}

/// The stored field that `T` reads as the one at `path`. `known` is the record as `T` writes it.
fn former<T: DeserializeOwned>(stored: &Fields, known: &Fields, path: &[String]) -> Option<FieldEdit> {
    let (name, outer) = path.split_last()?;
    let [beside, written] =
        [stored, known].map(|all| outer.iter().try_fold(all, |map, name| map.get(name)?.as_map()));
    let written = written?;
    let mut unwritten = beside?.iter().filter(|(other, _)| *other != name && !written.contains_key(*other));
    unwritten.find_map(|(other, value)| {
        let former =
            FieldEdit { path: [outer, core::slice::from_ref(other)].concat(), value: Some(value.clone()) };
        let mut with_both = known.clone();
        FieldEdit { path: path.to_vec(), value: Some(value.clone()) }.apply(&mut with_both);
        former.clone().apply(&mut with_both);
        is_named_twice::<T>(&Value::Map(with_both), name).then_some(former)
    })
}
