//! Changes and their authors, as JSON.

use std::collections::BTreeMap;

use rejoin::core::ReplicaId;
use rejoin::{Author, Changed, Shown, Space};
use serde_json::{Value, json};

/// Adds the names of members to rows of a closed space. It caches each author, because an answer may have millions of rows.
pub struct Authors<'a> {
    space: &'a Space,
    known: BTreeMap<ReplicaId, Option<Author>>,
}

impl<'a> Authors<'a> {
    /// Begins with no author known.
    pub const fn of(space: &'a Space) -> Self {
        Self { space, known: BTreeMap::new() }
    }

    /// A row with the `name` and `device` of its author.
    pub fn named(&mut self, replica: Option<ReplicaId>, mut row: Value) -> Value {
        if let Some(replica) = replica.filter(|_| self.space.is_closed())
            && let Some(author) =
                self.known.entry(replica).or_insert_with(|| self.space.author_of(&replica).ok())
        {
            row["name"] = json!(author.name);
            row["device"] = json!(author.device.map(|device| device.to_string()));
        }
        row
    }
}

/// One change of a feed.
pub fn change(change: &Changed, authors: &mut Authors<'_>) -> Value {
    let origin =
        change.origin.map(|origin| json!({ "author": origin.author.to_string(), "local": origin.local }));
    let author =
        change.origin.map(|origin| origin.author).or(change.after.as_ref().map(|after| after.author));
    let row = json!({
        "path": change.path, "kind": change.kind.to_string(), "key": change.key, "commit": change.commit, "origin": origin,
        "before": change.before.as_ref().map(shown), "after": change.after.as_ref().map(shown),
        "author": author.map(|author| author.to_string()), "time": change.time,
    });
    authors.named(author, row)
}

fn shown(shown: &Shown) -> Value {
    let others = Some(&shown.others).filter(|others| !others.is_empty());
    json!({
        "value": shown.value, "others": others, "author": shown.author.to_string(), "time": shown.time.millis(),
    })
}
