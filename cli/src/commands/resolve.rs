//! Turns arguments into spaces, paths and values.

use std::path::Path;

use rejoin::core::SpaceId;
use rejoin::core::id::parse_hex;
use rejoin::{Error, Node, Space, Value};
use rejoin_forms::{Mistake, words};

use crate::failure::Failure;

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

/// The space of a quarantined file, whose name begins with its id.
pub(super) fn space_of_file(file: &Path) -> Option<SpaceId> {
    parse_hex(file.file_name()?.to_str()?.get(..64)?).map(SpaceId)
}

/// The spaces that a report covers: all, or the awake ones if spaces sleep.
pub(super) fn awake(node: &Node) -> Vec<Space> {
    if node.sleeps() { node.open_spaces() } else { node.spaces() }
}

/// Parses an argument that is a value.
pub(super) fn value(word: &str) -> Result<Value, Failure> {
    words::value(word, false).map_err(refused)
}

/// A mistake in an argument is one of usage.
pub(super) fn refused(Mistake(why): Mistake) -> Failure {
    Failure::usage(why)
}
