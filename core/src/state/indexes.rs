//! The list of indexes, and the keys that list a row in each. `derived/index.rs` builds and reads them.

use alloc::collections::BTreeSet;
use alloc::string::{String, ToString};
use alloc::sync::Arc;
use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

use crate::codec;
use crate::error::KeyError;
use crate::gather::gather;
use crate::row::expiry::{MARK, is_expired};
use crate::row::{Entry, Kind, Object, RowKey, StampedRecord, expiry};
use crate::store::format::damaged;
use crate::store::layer::Layer;
use crate::store::{StoreError, Table};
use crate::value::{ORDER, SortField, Value, encode_order, field, order_length};

/// Marks the field of [`IndexSpec::of_references`]. Other fields of a table's index begin with `+` or `-`.
const REFERENCES: &str = "*";

/// The object and the fields that an index orders by.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct IndexSpec {
    kind: u8,
    pub(crate) path: String,
    fields: Vec<String>,
}

impl IndexSpec {
    /// The index of all rows by expiry time, which every store has. No object has an empty path.
    pub(crate) const fn expiry() -> Self {
        Self { kind: 0, path: String::new(), fields: Vec::new() }
    }

    pub(crate) const fn is_expiry(&self) -> bool {
        self.path.is_empty()
    }

    /// An index of the object at `path` by fields of its values: names of nested maps joined by `/`, or an empty text for
    /// the value itself.
    ///
    /// # Errors
    /// The path is invalid.
    pub fn new(kind: Kind, path: &str, fields: &[&str]) -> Result<Self, KeyError> {
        Object::new(kind, path)?;
        let fields = fields.iter().map(ToString::to_string).collect();
        Ok(Self { kind: kind.0, path: path.to_string(), fields })
    }

    /// An index of a table, by fields in either direction.
    pub fn of_table(table: &Object, fields: &[SortField<'_>]) -> Self {
        let signed = |by: &SortField<'_>| [if by.is_descending { "-" } else { "+" }, by.name].concat();
        Self::with_fields(table, fields.iter().map(signed).collect())
    }

    /// The index that finds the records which refer to a key. It also lists references that lost against a concurrent edit.
    pub fn of_references(table: &Object, field: &str) -> Self {
        Self::with_fields(table, alloc::vec![[REFERENCES, field].concat()])
    }

    fn with_fields(table: &Object, fields: Vec<String>) -> Self {
        let row = table.row(&[]).expect("the prefix alone is within the limit");
        Self { kind: row.kind().0, path: row.path().to_string(), fields }
    }

    /// The fields and directions of an index that [`IndexSpec::of_table`] made for this table.
    pub fn order_of(&self, table: &Object) -> Option<Vec<SortField<'_>>> {
        let is_of =
            self.references().is_none() && Object::new(Kind(self.kind), &self.path).as_ref() == Ok(table);
        is_of.then(|| self.sort_fields().collect())
    }

    const fn is_table(&self) -> bool {
        self.kind == Kind::TABLE.0
    }

    fn references(&self) -> Option<&str> {
        self.fields.first()?.strip_prefix(REFERENCES)
    }

    fn sort_fields(&self) -> impl Iterator<Item = SortField<'_>> {
        self.fields.iter().map(|text| match text.strip_prefix(REFERENCES) {
            Some(name) => SortField { name, is_descending: false },
            None => SortField::parse(text),
        })
    }

    /// The position of a row with this value, as bytes for the bounds of a [`Span`](crate::value::Span).
    pub fn place(&self, value: &Value, element: &[u8]) -> Vec<u8> {
        let mut place = encode_order(self.values(value));
        place.extend(element);
        place
    }

    /// The fields that it orders by.
    pub fn fields(&self) -> &[String] {
        &self.fields
    }

    /// The values of those fields.
    pub fn values<'a>(&'a self, value: &'a Value) -> impl Iterator<Item = &'a Value> {
        self.fields.iter().map(move |path| if path.is_empty() { value } else { field(value, path) })
    }
}

/// How much of an index is built.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Reach {
    /// Rows up to this key are in it.
    UpTo(Vec<u8>),
    All,
    /// Its entries are being dropped.
    Dropped,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Index {
    pub(crate) number: u32,
    pub(crate) spec: IndexSpec,
    pub(crate) reach: Reach,
}

impl Index {
    /// The start of its keys in the table.
    pub(crate) const fn start(&self) -> [u8; 4] {
        self.number.to_be_bytes()
    }

    pub(crate) fn object(&self) -> Option<Object> {
        Object::new(Kind(self.spec.kind), &self.spec.path).ok()
    }

    /// The common prefix of its rows.
    pub(crate) fn prefix(&self) -> Option<Vec<u8>> {
        if self.spec.is_expiry() {
            return Some(Vec::new());
        }
        self.object().map(|object| object.prefix().to_vec())
    }

    /// Whether a change of the row must update the index.
    pub(crate) fn covers(&self, key: &RowKey) -> bool {
        let reached = match &self.reach {
            Reach::All => true,
            Reach::UpTo(last) => key.as_bytes() <= last.as_slice(),
            Reach::Dropped => false,
        };
        let is_of = || key.kind().0 == self.spec.kind && key.path() == self.spec.path;
        reached && (self.spec.is_expiry() || is_of())
    }

    /// The keys that list a row: one for each expiry time, or one for each value that the row shows now or after an expiry.
    pub(crate) fn places(&self, key: &RowKey, entries: &[Entry]) -> BTreeSet<Vec<u8>> {
        if self.spec.is_expiry() {
            let times = entries.iter().filter_map(|entry| expiry(key.kind(), &entry.payload));
            return gather(times.map(|at| [&self.start(), &at.to_be_bytes()[..], key.as_bytes()].concat()));
        }
        if self.spec.is_table() {
            return self.places_of_record(key, entries);
        }
        let newest_first = Entry::newest_first(entries);
        let lasts = newest_first.iter().position(|entry| expiry(key.kind(), &entry.payload).is_none());
        let shown = &newest_first[..lasts.map_or(entries.len(), |at| at + 1)];
        gather(shown.iter().map(|entry| self.place(key, entry)))
    }

    fn places_of_record(&self, key: &RowKey, entries: &[Entry]) -> BTreeSet<Vec<u8>> {
        let together = if self.spec.references().is_some() { 1 } else { entries.len().max(1) };
        gather(entries.chunks(together).filter_map(StampedRecord::of).map(|record| {
            let fields = SortField::key(self.spec.sort_fields(), &Value::Map(record.into_fields()));
            [&self.start(), &fields[..], key.element()].concat()
        }))
    }

    fn place(&self, key: &RowKey, entry: &Entry) -> Vec<u8> {
        // A payload that does not decode is listed as null.
        let value = Value::decode(entry.payload.value()).unwrap_or(Value::Null);
        let mut place = self.start().to_vec();
        place.extend(self.spec.place(&value, key.element()));
        place
    }

    /// Whether a key lists the value that the row shows now.
    pub(crate) fn shows(&self, key: &RowKey, entries: &[Entry], place: &[u8], now: u64) -> bool {
        let lasting = entries.iter().filter(|entry| !is_expired(key, entry, now));
        self.spec.is_table()
            || lasting.max_by_key(|entry| entry.rank()).is_some_and(|newest| self.place(key, newest) == place)
    }

    /// The row that a key lists.
    pub(crate) fn row(&self, object: &Object, place: &[u8]) -> Option<RowKey> {
        let fields = place.get(4..)?;
        let length = match self.spec.is_table() {
            true => SortField::length(self.spec.sort_fields(), fields),
            false => order_length(fields, self.spec.fields.len()),
        };
        object.row(fields.get(length?..)?).ok()
    }
}

/// Decodes the stored list. Indexes in another sort order are marked as dropped.
pub(crate) fn decode_list(bytes: Option<Vec<u8>>) -> Result<Vec<Index>, StoreError> {
    let Some(bytes) = bytes else { return Ok(Vec::new()) };
    // The first lists named no order.
    let (mut indexes, order) = codec::decode::<(Vec<Index>, u8)>(&bytes)
        .or_else(|_| codec::decode(&bytes).map(|indexes| (indexes, 0)))
        .map_err(damaged)?;
    let others = indexes.iter_mut().filter(|index| order != ORDER && !index.spec.is_expiry());
    others.for_each(|index| index.reach = Reach::Dropped);
    Ok(indexes)
}

/// The indexes of a space, as memory has them.
#[derive(Clone, Default)]
pub(crate) struct IndexSet {
    list: Arc<[Index]>,
    /// The list has an index other than that of expiry times.
    has_secondary: bool,
    /// Grows with each change of the index of expiry times.
    pub(crate) expiry_version: u64,
}

impl IndexSet {
    /// Reads the stored list. A damaged list counts as empty: it holds no user data, and a check reports it.
    pub(crate) fn load(&mut self, stored: Option<Vec<u8>>, is_new_store: bool) {
        let first = Index { number: 0, spec: IndexSpec::expiry(), reach: Reach::All };
        self.set(if is_new_store { alloc::vec![first] } else { decode_list(stored).unwrap_or_default() });
        self.expiry_version += 1;
    }

    pub(crate) fn list(&self) -> &[Index] {
        &self.list
    }

    pub(crate) fn set(&mut self, list: Vec<Index>) {
        self.has_secondary = list.iter().any(|index| !index.spec.is_expiry());
        self.list = list.into();
    }

    /// The stored list. Without a secondary index it names no order, so that earlier versions can read it.
    pub(crate) fn encode(&self) -> Option<Vec<u8>> {
        let list = self.list();
        (!list.is_empty())
            .then(|| if self.has_secondary { codec::encode(&(list, ORDER)) } else { codec::encode(list) })
    }

    /// The index with this spec, if it lists all rows.
    pub(crate) fn complete(&self, spec: &IndexSpec) -> Option<&Index> {
        self.list.iter().find(|index| index.reach == Reach::All && index.spec == *spec)
    }

    /// Whether an index may list a row with this payload. Most spaces have only the index of expiry times.
    #[inline]
    pub(crate) fn may_list(&self, payload: &[u8]) -> bool {
        self.has_secondary || payload.first() == Some(&MARK)
    }

    /// Updates the indexes for a change of a row.
    pub(crate) fn update(&mut self, layer: &mut Layer, key: &RowKey, before: &[Entry], after: &[Entry]) {
        for index in self.list.iter().filter(|index| index.covers(key)) {
            let (old, new) = (index.places(key, before), index.places(key, after));
            old.difference(&new).for_each(|place| layer.change(Table::Index, place, None));
            new.difference(&old).for_each(|place| layer.change(Table::Index, place, Some(&[])));
            self.expiry_version += u64::from(index.spec.is_expiry() && old != new);
        }
    }
}
