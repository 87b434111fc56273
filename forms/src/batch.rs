//! One transaction, given as JSON lines.

use rejoin::core::ReplicaId;
use rejoin::core::error::CodecError;
use rejoin::core::row::{FieldEdit, Fields};
use rejoin::{Batch, Space, Unit, Value};
use serde::Deserialize;
use serde_json::Value as Json;

use crate::record::{Change, edits_at, path_of};
use crate::{Mistake, Place, json};

/// The lines of a transaction.
pub struct Lines(Vec<Act>);

impl Lines {
    /// The path that each line writes.
    pub fn paths(&self) -> impl ExactSizeIterator<Item = &str> {
        self.0.iter().map(Act::path)
    }

    /// Writes the lines. Returns the paths of the fenced lines that wrote nothing, because their tokens are stale.
    pub fn apply(self, space: &Space, batch: &mut Batch<'_, '_>) -> Vec<String> {
        self.0.into_iter().filter_map(|act| act.apply(space, batch)).collect()
    }
}

/// One line of a transaction.
#[derive(Deserialize)]
#[serde(untagged, deny_unknown_fields)]
enum Act {
    Put { map: String, put: Value, value: Value },
    Delete { map: String, rm: Value },
    Insert { set: String, add: Value },
    Remove { set: String, rm: Value },
    Add { counter: String, add: i64 },
    Increment { bounded: String, add: u64 },
    Decrement { bounded: String, take: u64 },
    Transfer { bounded: String, give: u64, to: Whole },
    Set { register: String, put: Value },
    Fence { fenced: String, token: u64, put: Value },
    Push { list: String, push: Value },
    Append { log: String, append: Value },
    Create { table: String, insert: Value, record: Record },
    Replace { table: String, replace: Value, record: Record },
    Patch { table: String, patch: Value, at: Option<Field>, record: Record },
    Unset { table: String, patch: Value, unset: Field },
    Upsert { table: String, upsert: Value, record: Record },
    Discard { table: String, rm: Value },
    Rewrite { text: String, put: String },
    Extend { text: String, push: String },
    Splice { text: String, from: usize, to: usize, insert: String, unit: Option<Named> },
    Mark { text: String, from: usize, to: usize, mark: String, value: Value, unit: Option<Named> },
}

/// A unit of positions, by its name.
#[derive(Deserialize)]
#[serde(try_from = "String")]
struct Named(Unit);

impl TryFrom<String> for Named {
    type Error = &'static str;

    fn try_from(name: String) -> Result<Self, Self::Error> {
        crate::text::unit(&name).map(Self)
    }
}

/// A JSON object.
#[derive(Deserialize)]
#[serde(try_from = "Value")]
struct Record(Fields);

impl TryFrom<Value> for Record {
    type Error = &'static str;

    fn try_from(value: Value) -> Result<Self, Self::Error> {
        if let Value::Map(fields) = value { Ok(Self(fields)) } else { Err("not an object") }
    }
}

/// Names joined by `/`.
#[derive(Default, Deserialize)]
#[serde(try_from = "String")]
struct Field(Vec<String>);

impl TryFrom<String> for Field {
    type Error = &'static str;

    fn try_from(field: String) -> Result<Self, Self::Error> {
        path_of(&field).map(Self).ok_or("an empty name")
    }
}

/// A full replica id in a line of a batch.
#[derive(Deserialize)]
#[serde(try_from = "String")]
struct Whole(ReplicaId);

impl TryFrom<String> for Whole {
    type Error = CodecError;

    fn try_from(word: String) -> Result<Self, Self::Error> {
        word.parse().map(Self)
    }
}

impl Act {
    fn path(&self) -> &str {
        match self {
            Self::Put { map, .. } | Self::Delete { map, .. } => map,
            Self::Insert { set, .. } | Self::Remove { set, .. } => set,
            Self::Add { counter, .. } => counter,
            Self::Increment { bounded, .. }
            | Self::Decrement { bounded, .. }
            | Self::Transfer { bounded, .. } => bounded,
            Self::Set { register, .. } => register,
            Self::Fence { fenced, .. } => fenced,
            Self::Push { list, .. } => list,
            Self::Append { log, .. } => log,
            Self::Create { table, .. }
            | Self::Replace { table, .. }
            | Self::Patch { table, .. }
            | Self::Unset { table, .. }
            | Self::Upsert { table, .. }
            | Self::Discard { table, .. } => table,
            Self::Rewrite { text, .. }
            | Self::Extend { text, .. }
            | Self::Splice { text, .. }
            | Self::Mark { text, .. } => text,
        }
    }

    /// Returns the path of a stale fenced line.
    fn apply(self, space: &Space, batch: &mut Batch<'_, '_>) -> Option<String> {
        let counted =
            |path: &str, unit: Option<Named>| space.text(path).units(unit.map_or(Unit::Chars, |unit| unit.0));
        match self {
            Self::Put { map, put, value } => batch.put(&space.map::<Value, Value>(&map), put, value),
            Self::Delete { map, rm } => batch.delete(&space.map::<Value, Value>(&map), &rm),
            Self::Insert { set, add } => batch.insert(&space.set::<Value>(&set), add),
            Self::Remove { set, rm } => batch.remove(&space.set::<Value>(&set), &rm),
            Self::Add { counter, add } => batch.add(&space.counter(&counter), add),
            Self::Increment { bounded, add } => batch.increment(&space.bounded_counter(&bounded), add),
            Self::Decrement { bounded, take } => batch.decrement(&space.bounded_counter(&bounded), take),
            Self::Transfer { bounded, give, to } => {
                batch.transfer(&space.bounded_counter(&bounded), &to.0, give);
            }
            Self::Set { register, put } => batch.set(&space.register::<Value>(&register), put),
            Self::Fence { fenced, token, put } => {
                return (!batch.set_fenced(&space.fenced::<Value>(&fenced), token, put)).then_some(fenced);
            }
            Self::Push { list, push } => batch.push(&space.list::<Value>(&list), push),
            Self::Append { log, append } => batch.append(&space.log::<Value>(&log), append),
            Self::Create { table, insert, record } => Change::Insert(record.0).apply(batch, &table, &insert),
            Self::Replace { table, replace, record } => {
                Change::Replace(record.0).apply(batch, &table, &replace)
            }
            Self::Patch { table, patch, at, record } => {
                Change::Patch(edits_at(&at.unwrap_or_default().0, record.0)).apply(batch, &table, &patch);
            }
            Self::Unset { table, patch, unset } => {
                Change::Patch(vec![FieldEdit { path: unset.0, value: None }]).apply(batch, &table, &patch);
            }
            Self::Upsert { table, upsert, record } => {
                Change::Upsert(edits_at(&[], record.0)).apply(batch, &table, &upsert);
            }
            Self::Discard { table, rm } => Change::Remove.apply(batch, &table, &rm),
            Self::Rewrite { text, put } => batch.text(&space.text(&text), |writer| writer.set(&put)),
            Self::Extend { text, push } => batch.text(&space.text(&text), |writer| {
                let end = writer.len();
                writer.replace(end..end, &push)
            }),
            Self::Splice { text, from, to, insert, unit } => {
                batch.text(&counted(&text, unit), |writer| writer.replace(from..to, &insert));
            }
            Self::Mark { text, from, to, mark, value, unit } => {
                batch.text(&counted(&text, unit), |writer| writer.mark(from..to, &mark, &value))
            }
        }
        None
    }
}

/// The valid field combinations for each kind of object. They must match [`Act`].
const FORMS: [(&str, &[&[&str]]); 10] = [
    ("map", &[&["put", "value"], &["rm"]]),
    ("set", &[&["add"], &["rm"]]),
    ("counter", &[&["add"]]),
    ("bounded", &[&["add"], &["take"], &["give", "to"]]),
    ("register", &[&["put"]]),
    ("list", &[&["push"]]),
    ("log", &[&["append"]]),
    (
        "table",
        &[
            &["insert", "record"],
            &["replace", "record"],
            &["patch", "record"],
            &["patch", "at", "record"],
            &["patch", "unset"],
            &["upsert", "record"],
            &["rm"],
        ],
    ),
    ("fenced", &[&["token", "put"]]),
    ("text", &[&["put"], &["push"], &["from", "to", "insert"], &["from", "to", "mark", "value"]]),
];

/// Explains why a line is not an [`Act`], and names the wrong field. The error of an untagged enum does not.
fn what_is_wrong(line: &Json) -> String {
    let Json::Object(fields) = line else { return "it is not a JSON object".into() };
    let names: Vec<&str> = FORMS.iter().map(|(object, _)| *object).collect();
    let named: Vec<_> = FORMS.iter().filter(|(object, _)| fields.contains_key(*object)).collect();
    let (object, acts) = match named.as_slice() {
        [] => {
            let known =
                |field: &&String| FORMS.iter().any(|(_, acts)| acts.concat().contains(&field.as_str()));
            let unknown = fields.keys().find(|field| !known(field));
            let unknown =
                unknown.map(|field| format!("`{field}` is not a known field, and ")).unwrap_or_default();
            return format!("{unknown}the line needs one of the fields {}", names.join(", "));
        }
        [(object, acts)] => (*object, *acts),
        [(one, _), (other, _), ..] => return format!("it names both a {one} and a {other}"),
    };
    let forms: Vec<String> = acts.iter().map(|act| format!("`{}`", act.join("` and `"))).collect();
    let forms = forms.join(", or ");
    let has_unit = object == "text" && fields.contains_key("from");
    let is_other = |field: &&str| *field != object && !(has_unit && *field == "unit");
    let others: Vec<&str> = fields.keys().map(String::as_str).filter(is_other).collect();
    if let Some(unknown) = others.iter().find(|field| !acts.concat().contains(field)) {
        return format!("`{unknown}` is not a field of a {object}, which takes {forms}");
    }
    if !acts.iter().any(|act| act.len() == others.len() && act.iter().all(|field| others.contains(field))) {
        return format!("a {object} takes {forms}, and nothing else");
    }
    if !fields[object].is_string() {
        return format!("`{object}` must be a path, as text");
    }
    if let Some(error) = fields.values().find_map(|field| Value::deserialize(field).err()) {
        return error.to_string();
    }
    if object == "table" {
        return "`record` must be a JSON object, and `at` or `unset` a field such as \"tags\" or \"tags/red\"".into();
    }
    if object == "text" {
        return "`from` and `to` must be positions, `unit` chars, utf16 or bytes, and `put`, `push`, `insert` and `mark` text".into();
    }
    if object == "fenced" {
        return "`token` must be a whole number of at least 0".into();
    }
    if object == "bounded" {
        return "the amount of a bounded counter must be a whole number of at least 0, and `to` a full id"
            .into();
    }
    "`add` of a counter must be a whole number".into()
}

/// Parses JSON lines or an array. Also returns a canonical text that ignores spacing and field order.
pub fn read(text: &str) -> Result<(Lines, String), Mistake> {
    let (mut input, mut acts, mut described) =
        (json::Json::new(text.as_bytes(), Place::START), Vec::new(), String::new());
    let mut act = |input: &mut json::Json<'_>| {
        let raw = input.value()?;
        let json: Json = raw.parse()?;
        acts.push(Act::deserialize(&json).map_err(|_| raw.place.mistake(what_is_wrong(&json)))?);
        described.push_str(&json.to_string());
        Ok(())
    };
    while let Some(first) = input.peek()? {
        if first == b'[' { input.items(&mut act)? } else { act(&mut input)? }
    }
    Ok((Lines(acts), described))
}
