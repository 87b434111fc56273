//! Documents.

use rejoin::automerge::Automerge;
use rejoin::core::crdt::document;
use rejoin::{Edit, Error, Node, Value, Version};
use rejoin_forms::feed::Authors;
use serde_json::json;

use super::confirm::settle;
use super::resolve::{target, value};
use crate::answer::Answer;
use crate::arguments::{Doc, Receipt};
use crate::failure::Failure;

pub(super) async fn doc(
    node: &Node,
    command: &Doc,
    input: Option<&str>,
    receipt: Receipt,
    answer: &mut Answer<'_>,
) -> Result<(), Failure> {
    let at = command.target();
    let (space, path) = target(node, at)?;
    let document = space.document(path);
    let within = |path: &str| json!({ "path": path });
    let said = match command {
        Doc::Get { path, at: word, .. } => {
            let then = match word {
                Some(word) => document.at(&version(word)?)?.into(),
                None => document.load()?,
            };
            let found =
                document::value(&then, path).map_err(Error::from)?.ok_or_else(|| missing(at, path))?;
            json!({ "path": path, "value": as_json(&found) })
        }
        Doc::Set { path, value: word, .. } => {
            let value = value(word)?;
            settle(document.put(path, &value), receipt, answer).await?;
            json!({ "path": path, "value": value })
        }
        Doc::Insert { path, index, value: word, .. } => {
            let value = value(word)?;
            settle(document.insert(path, *index, &value), receipt, answer).await?;
            json!({ "path": path, "value": value })
        }
        Doc::Push { path, value: word, .. } => {
            let value = value(word)?;
            settle(document.push(path, &value), receipt, answer).await?;
            json!({ "path": path, "value": value })
        }
        Doc::Splice { path, at, delete, text, .. } => {
            settle(document.splice(path, *at, *delete, text), receipt, answer).await?;
            json!({ "path": path, "value": document.text(path)? })
        }
        Doc::Text { path, text, seed, .. } => {
            let text = input.unwrap_or(text);
            let is_shared = space.summary()?.replicas > 1 || !space.known_peers()?.is_empty();
            if !seed && is_shared && document.text(path)?.is_none() {
                answer.note(
                    "if another device writes this new text too, it appears twice; --seed writes it once",
                );
            }
            let write = if *seed { document.seed_text(path, text) } else { document.update_text(path, text) };
            settle(write, receipt, answer).await?;
            json!({ "path": path, "value": document.text(path)? })
        }
        Doc::Rm { path, .. } => {
            if document::value(&*document.load()?, path).is_ok_and(|found| found.is_none()) {
                answer.note(format!("there was nothing at `{path}` in {at}"));
            }
            settle(document.remove(path), receipt, answer).await?;
            within(path)
        }
        Doc::History { .. } => {
            let mut authors = Authors::of(&space);
            document.history()?.iter().map(|it| authors.named(it.author, edit(it))).collect()
        }
        Doc::Compact { .. } => json!({ "compacted": settle(document.compact(), receipt, answer).await? }),
    };
    answer.say(said);
    Ok(())
}

fn version(word: &str) -> Result<Version, Failure> {
    word.parse().map_err(|_| {
        Failure::usage(format!("`{word}` is not a version of a document: `doc history` shows them"))
    })
}

/// A part of a document as JSON. It may nest deeper than a stored value.
pub(super) fn as_json(value: &Value) -> serde_json::Value {
    serde_json::to_value(value).unwrap_or_else(|_| match value {
        Value::Map(fields) => fields.iter().map(|(name, value)| (name.clone(), as_json(value))).collect(),
        list => list.as_list().into_iter().flatten().map(as_json).collect(),
    })
}

/// The path of a field or item.
pub(super) fn child(path: &str, name: &str) -> String {
    let name = name.replace('~', "~0").replace('/', "~1");
    if path.is_empty() { name } else { format!("{path}/{name}") }
}

/// The paths of the strings that are editable texts. JSON does not distinguish them from plain strings.
pub(super) fn texts(doc: &Automerge) -> Result<Vec<String>, Error> {
    let (mut texts, mut open) = (Vec::new(), vec![(String::new(), document::value(doc, "")?.into())]);
    while let Some((path, value)) = open.pop() {
        match value {
            Value::Map(fields) => open.extend(fields.into_iter().map(|(name, it)| (child(&path, &name), it))),
            Value::List(items) => {
                open.extend(items.into_iter().enumerate().map(|(at, it)| (format!("{path}/{at}"), it)))
            }
            Value::Text(_) if matches!(document::find_text(doc, &path), Ok(Some(_))) => texts.push(path),
            _ => {}
        }
    }
    texts.sort();
    Ok(texts)
}

fn missing(document: &str, path: &str) -> Failure {
    Failure::other(format!(
        "there is nothing at `{path}` in {document}: `doc get {document}` shows what there is"
    ))
}

fn edit(edit: &Edit) -> serde_json::Value {
    json!({
        "version": edit.version.to_string(), "author": edit.author.map(|author| author.to_string()),
        "time": edit.seconds * 1000, "operations": edit.operations, "message": edit.message,
    })
}
