//! Containers (maps, lists and texts) that every device creates identically.
//!
//! Problem: Automerge identifies an object by the operation that created it. Two devices that first write to `body` concurrently create two
//! texts. After they sync, one text is hidden with all its content.
//!
//! Idea: derive the creating change from the path. Its actor is a hash of the path and kind, and its time is zero. It depends only on the
//! changes that create the enclosing containers. So it has the same hash on every device, and Automerge treats the copies as one change.

use alloc::string::String;

use automerge::transaction::{CommitOptions, Transactable};
use automerge::{ActorId, Automerge, Change, ObjId, ObjType, ROOT, ReadDoc, Value};

use super::{content, wrong};
use crate::id::{domain, hash};
use crate::row::DataError;

/// The result of looking up one name of a path.
pub(super) enum Step {
    /// An object of the right kind.
    There(ObjId),
    /// Nothing.
    Missing,
}

/// Looks up a name. A value of another kind is an error, and is not overwritten.
pub(super) fn step(doc: &Automerge, at: &ObjId, name: &str, kind: ObjType) -> Result<Step, DataError> {
    let found = doc.get(at, content::prop(doc, at, name)?)?;
    match found {
        None => Ok(Step::Missing),
        Some((Value::Object(there), object)) if there == kind => Ok(Step::There(object)),
        // A path may also pass through lists.
        Some((Value::Object(ObjType::List), object)) if kind == ObjType::Map => Ok(Step::There(object)),
        Some((Value::Object(there), _)) => {
            Err(wrong(std::format!("there is a {there} at '{name}', and no {kind}")))
        }
        Some((Value::Scalar(_), _)) => {
            Err(wrong(std::format!("there is a value at '{name}', and no {kind}: remove it first")))
        }
    }
}

/// All kinds of containers.
pub(super) const fn kinds() -> [ObjType; 3] {
    [ObjType::Map, ObjType::List, ObjType::Text]
}

/// The actor that creates the container of this kind at a path.
fn actor(path: &[String], kind: ObjType) -> ActorId {
    let kind: &[u8] = match kind {
        ObjType::Map | ObjType::Table => b"map",
        ObjType::List => b"list",
        ObjType::Text => b"text",
    };
    // Names have no NUL.
    let path = path.join("\0");
    ActorId::from(&hash(domain::DOCUMENT_CONTAINER, &[kind, b"\0", path.as_bytes()])[..16])
}

/// The object that [`change`] creates.
pub(super) fn object(path: &[String], kind: ObjType) -> ObjId {
    ObjId::Id(path.len() as u64, actor(path, kind), 0)
}

/// The change that creates the container of this kind at a path of maps.
pub(super) fn change(path: &[String], kind: ObjType) -> Change {
    last_change(&with_container(path, kind).0)
}

/// The change that writes a starter text into the text at a path. It depends only on the path and the text.
pub(super) fn seed(path: &[String], text: &str) -> Change {
    let (mut doc, at) = with_container(path, ObjType::Text);
    let name = hash(domain::DOCUMENT_CONTAINER, &[b"seed\0", doc.get_actor().to_bytes(), text.as_bytes()]);
    doc.set_actor(ActorId::from(&name[..16]));
    let mut tx = doc.transaction();
    tx.splice_text(&at, 0, 0, text).expect("the text was just created");
    tx.commit_with(CommitOptions::default().with_time(0));
    last_change(&doc)
}

fn last_change(doc: &Automerge) -> Change {
    doc.get_heads().first().and_then(|hash| doc.get_change_by_hash(hash)).expect("a path is not empty")
}

/// A document that holds only the container at a path, and that container.
fn with_container(path: &[String], kind: ObjType) -> (Automerge, ObjId) {
    let (mut doc, mut at) = (Automerge::new(), ROOT);
    for (depth, name) in path.iter().enumerate() {
        let part = &path[..=depth];
        let kind = if part.len() == path.len() { kind } else { ObjType::Map };
        doc.set_actor(actor(part, kind));
        let mut tx = doc.transaction();
        at = tx.put_object(&at, name.as_str(), kind).expect("the parent was just created");
        tx.commit_with(CommitOptions::default().with_time(0));
    }
    (doc, at)
}

/// The object at a path of maps.
pub(super) fn find(doc: &Automerge, path: &[String]) -> Option<ObjId> {
    let mut at = ROOT;
    for name in path {
        let (_, object) = doc.get(&at, name.as_str()).ok()??;
        at = object;
    }
    Some(at)
}
