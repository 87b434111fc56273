//! Turns arguments into spaces, paths and values.

use rejoin::{Error, Node, Space, Value};

use crate::failure::Failure;
use crate::input::json::Raw;
use crate::input::{Mistake, Place};

/// Resolves `SPACE/PATH`.
pub(super) fn target<'a>(node: &Node, target: &'a str) -> Result<(Space, &'a str), Failure> {
    let (space, path) = target.split_once('/').ok_or_else(|| {
        Failure::usage(format!("`{target}` lacks a path: write SPACE/PATH, such as {target}/tasks"))
    })?;
    Ok((self::space(node, space)?, path))
}

/// Resolves `SPACE` or `SPACE/PATH`.
pub(super) fn space_or_object<'a>(node: &Node, target: &'a str) -> Result<(Space, Option<&'a str>), Failure> {
    let (name, path) = target.split_once('/').map_or((target, None), |(name, path)| (name, Some(path)));
    Ok((space(node, name)?, path))
}

/// Finds a space by its name, or else by at least eight characters of its id.
pub(super) fn space(node: &Node, name: &str) -> Result<Space, Failure> {
    let missing = match node.space_named(name) {
        Err(error @ (Error::NoSuchSpace(_) | Error::Unusable { name: None, .. })) => error,
        found => return Ok(found?),
    };
    let mut ids = node.space_ids();
    ids.retain(|id| name.len() >= 8 && id.to_string().starts_with(name));
    match (&ids[..], missing) {
        ([id], _) => Ok(node.space_by_id(id)?),
        ([], Error::NoSuchSpace(asked)) => {
            let here = node.spaces().iter().map(|space| space.name().to_owned()).collect();
            Err(Error::UnknownSpace { asked, here }.into())
        }
        ([], unusable) => Err(unusable.into()),
        _ => Err(Failure::other(format!("the ids of several spaces start with {name}: give more of the id"))),
    }
}

/// Parses a value: JSON, or a bare word as text. A whole number that is too large to store is text too.
pub(crate) fn value(word: &str) -> Result<Value, Failure> {
    Raw { text: word.into(), place: Place::START }.parse().or_else(|Mistake(why)| {
        let is_fraction = word.contains('.') && serde_json::from_str::<f64>(word).is_ok();
        if is_fraction || word.trim_start().starts_with(['{', '[', '"']) {
            let why = why.strip_prefix("line 1 ").unwrap_or(&why);
            return Err(Failure::usage(format!(
                "the value is refused at {why}; correct the JSON, or pass --text to take it as text"
            )));
        }
        Ok(word.into())
    })
}
