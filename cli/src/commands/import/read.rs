//! Reads the rows of an import into the spool, and checks each against the limits of its kind.

use std::collections::BTreeSet;
use std::fs::File;

use rejoin::core::limits::PAYLOAD_BYTES;
use rejoin::core::row::{DataError, Kind, Object};
use rejoin::core::value::{ValueError, encode_element};
use rejoin::{JobId, Stage, Value};
use rejoin_forms::Keyed;
use rejoin_forms::Pair;
use rejoin_forms::text::Whole;
use serde::Deserialize;

use super::detect::{self, Form, Layout};
use super::document;
use super::row::Row;
use super::row::given;
use crate::arguments::{self, Import};
use crate::commands::spool::{Record, Spool};
use crate::input::json::{Json, Raw};
use crate::input::table::{Field, Table};
use crate::input::{Mistake, Place};

/// Maximum number of items in an imported list, because every use of a list reads all of it.
const LIST_ITEMS: u64 = 100_000;
/// Room for the position that a list stores with each value.
const POSITION_BYTES: usize = 64;
/// Room for the stamp of a new record. Each of its fields needs two more bytes.
const STAMP_BYTES: usize = 32;
/// Most encoded rows fit in so many bytes.
const SMALL_BYTES: usize = 256;
/// The longest name that a text takes for a mark.
const MARK_NAME_BYTES: usize = 256;
/// Maximum JSON size of a text or a document, or of an object whose value comes before its kind.
const WHOLE_BYTES: usize = 32 * 1024 * 1024;

pub(super) struct Reading<'a> {
    pub(super) asked: &'a Import,
    pub(super) spool: Spool,
    /// Path and kind of each object. Rows belong to the last one.
    pub(super) objects: Vec<(String, Kind)>,
    pub(super) notes: Vec<String>,
    /// The last object, once a row has shown that its path is valid.
    object: Option<Object>,
    rows_of_object: u64,
}

/// The fields of an exported log entry or job.
#[derive(Deserialize)]
struct Exported {
    #[serde(alias = "place")]
    id: String,
    value: Value,
    stage: Option<String>,
    until: Option<u64>,
    tries: Option<u32>,
    trouble: Option<String>,
}

impl<'a> Reading<'a> {
    pub(super) fn new(asked: &'a Import) -> Result<Self, Mistake> {
        Ok(Self {
            asked,
            spool: Spool::new()?,
            objects: Vec::new(),
            notes: Vec::new(),
            object: None,
            rows_of_object: 0,
        })
    }

    /// Reads a file of UTF-8 for one path, or for a whole space.
    pub(super) fn file(
        &mut self,
        file: &File,
        path: Option<&str>,
        kind: Option<Kind>,
        as_text: bool,
    ) -> Result<(), Mistake> {
        let is_table = kind == Some(Kind::TABLE);
        let kind = self.asked.key.as_ref().filter(|_| !is_table).map(|_| Kind::LWW_MAP).or(kind);
        // The export of a table and the map at its path lists both objects.
        let may_list = kind.is_none() || (is_table && self.asked.key.is_none() && self.asked.kind.is_none());
        let layout = detect::layout(file, self.asked, kind)?;
        let is_space = path.is_none() || (may_list && detect::first_form(file, layout)? == Form::Object);
        match (layout, path) {
            (Layout::Empty, _) => Ok(()),
            (Layout::Table, Some(path)) => self.table(file, path, is_table, as_text),
            (_, Some(path)) if !is_space => {
                let (kind, note) =
                    kind.map_or_else(|| detect::kind(file, layout), |kind| Ok((kind, None)))?;
                self.notes.extend(note);
                self.begin(path, kind);
                let mut json = detect::json(file)?;
                if layout == Layout::Whole || !has_rows(kind) {
                    self.whole(&mut json, kind, None)?;
                    return json.peek()?.map_or(Ok(()), |_| Err(json.expected("the end of the input")));
                }
                while json.peek()?.is_some() {
                    self.row(&json.value()?, kind)?;
                }
                Ok(())
            }
            _ => {
                let mut json = detect::json(file)?;
                while let Some(first) = json.peek()? {
                    if first == b'[' {
                        json.items(|json| self.object(json, path))?
                    } else {
                        self.object(&mut json, path)?
                    }
                }
                Ok(())
            }
        }
    }

    fn begin(&mut self, path: &str, kind: Kind) {
        self.objects.push((path.to_owned(), kind));
        (self.object, self.rows_of_object) = (None, 0);
    }

    fn table(&mut self, file: &File, path: &str, has_records: bool, as_text: bool) -> Result<(), Mistake> {
        let mut table = Table::open(file, self.asked.key.as_deref())?;
        table.has_records = has_records;
        if !as_text {
            self.notes.extend(table.detect_types()?);
        }
        if has_records {
            self.begin(path, Kind::TABLE);
            return table.fields(as_text, |place, key, fields| self.push(place, &Row::Record(key, fields)));
        }
        self.begin(path, Kind::LWW_MAP);
        table.records(|place, key, mut record| {
            let is_pair = self.asked.key.is_none() && record.len() == 2;
            let value = is_pair.then(|| record.remove("value")).flatten().unwrap_or(Value::Map(record));
            self.push(place, &Row::Entry(key.into(), value))
        })
    }

    /// One object of the export of a space. With `only`, it must have that path.
    fn object(&mut self, json: &mut Json<'_>, only: Option<&str>) -> Result<(), Mistake> {
        let is_object = json.peek()? == Some(b'{');
        let start = json.place;
        let wrong = || {
            start.mistake("this is not what `export SPACE` writes; to import one object, write SPACE/PATH")
        };
        let (mut kind, mut path, mut texts) = (None::<String>, None::<String>, None);
        let (mut held, mut is_read) = (None, false);
        is_object.ok_or_else(wrong)?;
        json.fields(|json, name, _| {
            match (name.as_str(), kind.as_deref().and_then(|kind| arguments::kind(kind).ok()), &path) {
                ("kind", ..) => kind = json.value()?.parse()?,
                ("path", ..) => path = json.value()?.parse()?,
                ("texts", ..) => texts = json.value()?.parse()?,
                ("value", Some(kind), Some(path)) if has_rows(kind) => {
                    self.begin(path, kind);
                    is_read = self.whole(json, kind, None).map(|()| true)?;
                }
                ("value", ..) => held = Some(json.value_within(WHOLE_BYTES)?),
                _ => return Err(wrong()),
            }
            Ok(())
        })?;
        let (kind, path) = kind.zip(path).filter(|_| is_read || held.is_some()).ok_or_else(wrong)?;
        if only.is_some_and(|only| only != path) {
            return Err(
                start.mistake("this is the export of a whole space; import it into SPACE, without a path")
            );
        }
        let Some(raw) = held else { return Ok(()) };
        if kind == "once" || kind.starts_with("kind-") {
            self.notes
                .push(format!("`{path}` was skipped: an export has no rows of kind {kind}, a backup does"));
            return Ok(());
        }
        let kind = arguments::kind(&kind).map_err(|why| start.mistake(why))?;
        self.begin(&path, kind);
        self.whole(&mut Json::new(&raw.text[..], raw.place), kind, texts)
    }

    /// The value that `export` writes for one object.
    fn whole(
        &mut self,
        json: &mut Json<'_>,
        kind: Kind,
        texts: Option<BTreeSet<String>>,
    ) -> Result<(), Mistake> {
        if [Kind::LWW_MAP, Kind::TABLE].contains(&kind) && json.peek()? != Some(b'[') {
            return json.fields(|json, key, place| {
                self.push(place, &keyed(kind, place, key.into(), json.value()?.parse()?)?)
            });
        }
        if has_rows(kind) {
            return json.items(|json| self.row(&json.value()?, kind));
        }
        if kind == Kind::TEXT {
            return self.text(json);
        }
        let raw = if kind == Kind::DOCUMENT { json.value_within(WHOLE_BYTES)? } else { json.value()? };
        let value = match (kind, raw.parse()?) {
            (Kind::DOCUMENT, Value::Map(fields)) if fields.keys().all(|name| document::is_name(name)) => {
                return self.push(raw.place, &Row::Document(raw.text, texts));
            }
            (Kind::MV_REGISTER, Value::List(mut values)) if !values.is_empty() => {
                self.notes.extend(
                    (values.len() > 1)
                        .then(|| format!("{}: of these conflicting values the first is kept", raw.place)),
                );
                values.swap_remove(0)
            }
            (Kind::FENCED, value) if crate::commands::fenced::exported(&value).is_some() => value,
            (Kind::LWW_REGISTER, value)
            | (Kind::FLAG, value @ Value::Bool(_))
            | (Kind::PN_COUNTER, value @ Value::Int(_))
            | (Kind::G_COUNTER | Kind::BOUNDED_COUNTER, value @ Value::Int(0..)) => value,
            _ => {
                return Err(raw
                    .place
                    .mistake(format!("the target is a {kind}, which cannot hold this value")));
            }
        };
        self.push(raw.place, &Row::Plain(value))
    }

    fn text(&mut self, json: &mut Json<'_>) -> Result<(), Mistake> {
        if !matches!(json.peek()?, Some(b'"' | b'[')) {
            let words = "this is not the export of a text; `rejoin text set SPACE/PATH --file FILE` reads a text file";
            return Err(json.place.mistake(words));
        }
        let raw = json.value_within(WHOLE_BYTES)?;
        for (name, value) in raw.parse::<Whole>()?.into_spans().iter().flat_map(|span| &span.marks) {
            value.encode().map_err(|error| raw.place.mistake(error))?;
            if !(1..=MARK_NAME_BYTES).contains(&name.len()) {
                return Err(raw
                    .place
                    .mistake(format!("the name of a mark needs 1 to {MARK_NAME_BYTES} bytes")));
            }
        }
        self.push(raw.place, &Row::Text(raw.text))
    }

    fn row(&mut self, raw: &Raw, kind: Kind) -> Result<(), Mistake> {
        let row = match (kind, &self.asked.key) {
            (Kind::LWW_MAP | Kind::TABLE, Some(field)) => {
                let record: Value = raw.parse()?;
                let key = record
                    .as_map()
                    .and_then(|fields| fields.get(field))
                    .filter(|key| !key.is_null())
                    .cloned();
                let key = key.ok_or_else(|| raw.place.mistake(format!("this record has no `{field}`")))?;
                keyed(kind, raw.place, key, record)?
            }
            (Kind::TABLE, None) if detect::form(raw) == Form::Record => {
                let Keyed { key, record } = raw.parse()?;
                keyed(kind, raw.place, key, record)?
            }
            (Kind::LWW_MAP | Kind::TABLE, None) => match raw.parse() {
                Ok(Pair { key, value }) if raw.text.starts_with(b"{") => keyed(kind, raw.place, key, value)?,
                Err(mistake) if detect::form(raw) == Form::Pair => return Err(mistake),
                _ => {
                    raw.parse::<serde_json::Value>()?;
                    return Err(raw.place.mistake("it is not {\"key\": .., \"value\": ..}; for records, name their key with --key FIELD"));
                }
            },
            (Kind::LOG, _) if detect::form(raw) == Form::Logged => {
                let Exported { id, value, .. } = raw.parse()?;
                Row::Logged(
                    id.parse().map_err(|_| raw.place.mistake("`place` is not as `export` writes it"))?,
                    value,
                )
            }
            (Kind::QUEUE, _) if detect::form(raw) == Form::Job => {
                let Exported { id, value, stage, until, tries, trouble } = raw.parse()?;
                let id: JobId =
                    id.parse().map_err(|_| raw.place.mistake("`id` is not as `export` writes it"))?;
                // A claim belongs to a worker of the other space.
                let stage = if stage.as_deref() == Some("dead") {
                    Stage::Dead
                } else {
                    Stage::Open(until.unwrap_or(0))
                };
                Row::Job { id: id.as_bytes().to_vec(), value, stage, tries: tries.unwrap_or(0), trouble }
            }
            (Kind::LIST, _) if self.rows_of_object == LIST_ITEMS => {
                return Err(raw.place.mistake(format!(
                    "a list takes {LIST_ITEMS} items; use --key FIELD, --kind set or --kind log"
                )));
            }
            _ => Row::Plain(raw.parse()?),
        };
        self.push(raw.place, &row)
    }

    fn push(&mut self, place: Place, row: &Row) -> Result<(), Mistake> {
        let encoded = postcard::serialize_with_flavor(row, Vec::with_capacity(SMALL_BYTES));
        let key = self.checked_key(row).map_err(|error| place.mistake(error))?;
        if !encoded.as_ref().is_ok_and(|bytes| is_surely_within_limits(row, bytes)) {
            self.check_value(row).map_err(|error| place.mistake(error))?;
        }
        self.rows_of_object += 1;
        let row = encoded.map_err(|error| place.mistake(error))?;
        Ok(self.spool.push(Record { object: self.objects.len() - 1, key, place, row })?)
    }

    /// Returns bytes that are equal for rows that would replace each other.
    fn checked_key(&mut self, row: &Row) -> Result<Vec<u8>, DataError> {
        let (path, kind) = self.objects.last().expect("an object was begun");
        let key = match row {
            Row::Entry(key, _) | Row::Record(key, _) => element_of(key)?,
            Row::Plain(value) if *kind == Kind::OR_SET => {
                encode_element(&value.as_i64().map_or_else(|| value.clone(), Value::Int))?
            }
            Row::Plain(_) => self.rows_of_object.to_be_bytes().to_vec(),
            Row::Logged(place, _) => place.to_bytes().to_vec(),
            Row::Job { id, .. } => id.clone(),
            Row::Text(_) | Row::Document(..) => Vec::new(),
        };
        let object = match &mut self.object {
            Some(object) => object,
            none => none.insert(Object::new(*kind, path)?),
        };
        object.row(&key)?;
        Ok(key)
    }

    fn check_value(&self, row: &Row) -> Result<(), DataError> {
        let is_list = self.objects.last().is_some_and(|(_, kind)| *kind == Kind::LIST);
        let bytes = match row {
            Row::Record(_, fields) => given(fields).encode()?.len() + STAMP_BYTES + 2 * fields.len(),
            Row::Entry(_, value) | Row::Plain(value) | Row::Logged(_, value) | Row::Job { value, .. } => {
                value.encode()?.len() + if is_list { POSITION_BYTES } else { 0 }
            }
            Row::Text(_) | Row::Document(..) => 0,
        };
        if bytes > PAYLOAD_BYTES { Err(ValueError::TooLong.into()) } else { Ok(()) }
    }
}

/// Whether the encoding of a row has already proved its limits. A record nests its fields one level deeper.
fn is_surely_within_limits(row: &Row, encoded: &[u8]) -> bool {
    let is_nested = |field: &Field| matches!(field.value, Some(Value::List(_) | Value::Map(_)));
    encoded.len() < PAYLOAD_BYTES / 4
        && !matches!(row, Row::Record(_, fields) if fields.iter().any(is_nested))
}

/// Bytes that are equal for all spellings of a key.
pub(super) fn element_of(key: &Value) -> Result<Vec<u8>, ValueError> {
    encode_element(key.spellings().as_ref().map_or(key, |[int, ..]| int))
}

/// A row of a map or of a table.
fn keyed(kind: Kind, place: Place, key: Value, value: Value) -> Result<Row, Mistake> {
    let field = |(name, value)| Field { name, value: Some(value), cell: None };
    match value {
        value if kind == Kind::LWW_MAP => Ok(Row::Entry(key, value)),
        Value::Map(fields) => Ok(Row::Record(key, fields.into_iter().map(field).collect())),
        _ => Err(place.mistake("a table takes only JSON objects as records; if this is a field of a record, name the key with --key FIELD")),
    }
}

const fn has_rows(kind: Kind) -> bool {
    matches!(kind, Kind::LWW_MAP | Kind::TABLE | Kind::OR_SET | Kind::LIST | Kind::LOG | Kind::QUEUE)
}
