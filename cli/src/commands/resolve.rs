//! Turns arguments into spaces, paths and values.

use rejoin::core::SpaceId;
use rejoin::core::id::parse_hex;
use rejoin::{Error, Node, Space, Value};

use crate::failure::Failure;
use crate::input::json::Raw;
use crate::input::{Mistake, Place};

/// With more spaces than this, the error for an unknown name does not list them.
const NAMED: usize = 100;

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
    let ids = match parse_hex(name) {
        Some(id) if node.listed(&SpaceId(id)).is_some() => vec![SpaceId(id)],
        _ => ids_starting(node, name),
    };
    match (&ids[..], missing) {
        ([id], _) => Ok(node.space_by_id(id)?),
        ([], Error::NoSuchSpace(asked)) if node.space_count() <= NAMED => {
            let here = node.list_spaces().into_iter().map(|space| space.name).collect();
            Err(Error::UnknownSpace { asked, here }.into())
        }
        ([], missing) => Err(missing.into()),
        _ => Err(Failure::other(format!("the ids of several spaces start with {name}: give more of the id"))),
    }
}

fn ids_starting(node: &Node, prefix: &str) -> Vec<SpaceId> {
    let Some(first) = prefix.get(..8).and_then(parse_hex::<4>) else { return Vec::new() };
    let mut ids = node.space_ids();
    ids.retain(|id| id.0.starts_with(&first) && id.to_string().starts_with(prefix));
    ids
}

/// The spaces that a report covers: all, or the awake ones if spaces sleep.
pub(super) fn awake(node: &Node) -> Vec<Space> {
    if node.sleeps() { node.open_spaces() } else { node.spaces() }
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
