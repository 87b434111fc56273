//! Versions and history of a document.

use alloc::string::{String, ToString};
use alloc::vec::Vec;
use core::fmt;
use core::str::FromStr;

use automerge::{Automerge, ChangeHash, ObjId, PatchAction};

use super::wrong;
use crate::error::CodecError;
use crate::id::{ReplicaId, parse_hex, write_hex};
use crate::row::DataError;
use crate::sort;

/// Bytes of an actor that consists of a replica id and a time.
const ACTOR: usize = 24;
/// For an edit of an older version, Automerge may put these bytes and a number before the actor.
const DERIVED: [u8; 4] = [0x13, 0xb2, 0x23, 0x09];
/// Maximum number of heads in a version.
const HEADS: usize = 256;

/// A state of a document, identified by its heads: the changes that no other change depends on. It means the same on every device that has
/// those changes.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Version(pub(super) Vec<ChangeHash>);

/// Hexadecimal digits, 64 for each change, joined by dots. An empty document's version is `0`.
impl fmt::Display for Version {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.0.is_empty() {
            return f.write_str("0");
        }
        for (index, hash) in self.0.iter().enumerate() {
            f.write_str(if index == 0 { "" } else { "." })?;
            write_hex(f, &hash.0)?;
        }
        Ok(())
    }
}

impl FromStr for Version {
    type Err = CodecError;

    fn from_str(text: &str) -> Result<Self, CodecError> {
        if text == "0" {
            return Ok(Self::default());
        }
        let hashes = text.split('.').take(HEADS + 1).map(|part| parse_hex::<32>(part).map(ChangeHash));
        let mut hashes: Vec<ChangeHash> = hashes.collect::<Option<_>>().ok_or(CodecError::Malformed)?;
        sort::ascending(&mut hashes);
        hashes.dedup();
        if hashes.len() > HEADS { Err(CodecError::Malformed) } else { Ok(Self(hashes)) }
    }
}

/// A change of a document.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Edit {
    /// The version with this change and everything that its author had seen.
    pub version: Version,
    /// The author; `None` for the deterministic creation of a container, and for changes made with plain Automerge.
    pub author: Option<ReplicaId>,
    /// The time by the author's clock, in seconds since 1970.
    pub seconds: i64,
    /// The number of operations: characters, puts and removals.
    pub operations: u64,
    /// The author's commit message.
    pub message: Option<String>,
}

/// The current version of a document.
pub fn version(doc: &Automerge) -> Version {
    Version(doc.get_heads())
}

/// Refuses a version whose changes are not all in the document.
pub(super) fn check_known(doc: &Automerge, version: &Version) -> Result<(), DataError> {
    match version.0.iter().find(|hash| doc.get_change_meta_by_hash(hash).is_none()) {
        Some(missing) => Err(wrong(std::format!(
            "change {missing} of this version is not on this device: it may not have arrived yet, or the document was cleared"
        ))),
        None => Ok(()),
    }
}

/// A copy of the document at a version, for reading. Fails if changes of that version are missing.
pub fn at(doc: &Automerge, version: &Version) -> Result<Automerge, DataError> {
    check_known(doc, version)?;
    if version.0.is_empty() {
        Ok(Automerge::new_with_encoding(doc.text_encoding()))
    } else {
        Ok(doc.fork_at(&version.0)?)
    }
}

/// One edit of a text: deletes some units at a position, and inserts others there.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Splice {
    /// The position, in the text after all earlier steps.
    pub at: usize,
    /// The number of units to delete.
    pub delete: usize,
    /// The text to insert.
    pub insert: String,
}

impl Splice {
    /// Applies the step to a string. Positions count characters, and are clamped to the end.
    pub fn apply(&self, text: &mut String) {
        let byte = |text: &str, at| text.char_indices().nth(at).map_or(text.len(), |(byte, _)| byte);
        let start = byte(text, self.at);
        let end = start + byte(&text[start..], self.delete);
        text.replace_range(start..end, &self.insert);
    }
}

/// The steps that turn a text at one version into the text at another. `None` if a version is unknown, or if anything other than characters
/// was inserted or changed.
pub fn splices(doc: &Automerge, text: &ObjId, from: &Version, to: &Version) -> Option<Vec<Splice>> {
    let mut versions = from.0.iter().chain(&to.0);
    if versions.any(|hash| doc.get_change_meta_by_hash(hash).is_none()) {
        return None;
    }
    let patches = doc.diff_obj(text, &from.0, &to.0, false).ok()?;
    let mut splices = Vec::new();
    for patch in patches {
        splices.push(match patch.action {
            PatchAction::SpliceText { index, value, .. } => {
                Splice { at: index, delete: 0, insert: value.make_string() }
            }
            PatchAction::DeleteSeq { index, length } => {
                Splice { at: index, delete: length, insert: String::new() }
            }
            PatchAction::Mark { .. } => continue,
            _ => return None,
        });
    }
    Some(splices)
}

/// Every change of a document, dependencies first.
pub fn history(doc: &Automerge) -> Vec<Edit> {
    let mut changes = doc.get_changes_meta(&[]);
    // An operation has a higher number than all operations that its author had seen.
    sort::by_key(&mut changes, |change| (change.start_op, change.hash));
    changes
        .into_iter()
        .map(|change| Edit {
            version: Version(alloc::vec![change.hash]),
            author: author((*change.actor).as_ref()),
            seconds: change.timestamp,
            operations: (change.max_op + 1).saturating_sub(change.start_op),
            message: change
                .message
                .filter(|text| !text.starts_with(super::origins::MESSAGE))
                .map(|text| text.to_string()),
        })
        .collect()
}

/// The replica id in an actor.
fn author(actor: &[u8]) -> Option<ReplicaId> {
    let derived = actor.strip_prefix(&DERIVED).and_then(<[u8]>::last_chunk::<ACTOR>);
    let actor = derived.map_or(actor, |actor| actor);
    let (replica, _) = actor.split_first_chunk()?;
    (actor.len() == ACTOR).then(|| ReplicaId::from_bytes(*replica))
}
