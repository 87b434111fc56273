//! Imports a document: writes the parts that differ, and turns strings back into editable texts.

use std::collections::BTreeSet;

use rejoin::automerge::transaction::Transactable;
use rejoin::automerge::{ObjType, Prop, ROOT};
use rejoin::core::crdt::document;
use rejoin::{Document, Result, Value};

use crate::commands::documents::child;

/// Whether a path can hold this name.
pub(super) fn is_name(name: &str) -> bool {
    !name.is_empty() && !name.contains('\0')
}

/// Returns whether anything changed. Without `texts`, the strings at the top level become texts.
pub(super) fn import(document: &Document, json: &[u8], texts: Option<&BTreeSet<String>>) -> Result<bool> {
    let value: Value = serde_json::from_slice(json).expect("it was parsed before");
    let top = value.as_map().into_iter().flatten().map(|(name, _)| child("", name)).collect();
    let before = document.version()?;
    write(document, "", &value, texts.unwrap_or(&top))?;
    Ok(document.version()? != before)
}

fn write(document: &Document, path: &str, value: &Value, texts: &BTreeSet<String>) -> Result<()> {
    let (old, prefix) = (document::value(&*document.load()?, path)?, format!("{path}/"));
    let within: Vec<&String> =
        texts.range(prefix.clone()..).take_while(|text| text.starts_with(&prefix)).collect();
    let by_field = old.as_ref().map_or(!within.is_empty(), |old| old.as_map().is_some());
    match value {
        _ if old.as_ref() == Some(value) => Ok(()),
        Value::Map(fields) if by_field && fields.keys().all(|name| is_name(name)) => {
            fields.iter().try_for_each(|(name, value)| write(document, &child(path, name), value, texts))
        }
        Value::Text(text) if old.is_none() && texts.contains(path) => document.seed_text(path, text).detach(),
        // After an empty edit, the next read would compare all rows of the document.
        _ if within.is_empty() => document.put(path, value).detach(),
        _ => {
            document.put(path, value).detach()?;
            document.edit(|tx| within.iter().try_for_each(|text| make_text(tx, text))).detach()
        }
    }
}

/// Replaces the string at a path by a text with the same content.
fn make_text(tx: &mut impl Transactable, path: &str) -> Result<()> {
    let mut parent = ROOT;
    for name in path.split('/').map(|name| name.replace("~1", "/").replace("~0", "~")) {
        let index =
            name.parse().ok().filter(|_| tx.object_type(&parent).is_ok_and(|kind| kind == ObjType::List));
        let prop = index.map_or(Prop::Map(name), Prop::Seq);
        let Ok(Some((value, object))) = tx.get(&parent, prop.clone()) else { break };
        if let Ok(string) = value.into_string() {
            let text = tx.put_object(&parent, prop, ObjType::Text)?;
            return Ok(tx.splice_text(text, 0, 0, &string)?);
        }
        parent = object;
    }
    Ok(())
}
