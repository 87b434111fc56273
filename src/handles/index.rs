//! Secondary indexes of a map, and queries on them.

use std::cmp::Ordering;
use std::marker::PhantomData;
use std::ops::{Bound, ControlFlow};

use rejoin_core::crdt::LwwMapView;
use rejoin_core::engine::Reader;
use rejoin_core::index::IndexSpec;
use rejoin_core::row::{Kind, ReadRows};
use rejoin_core::value::{Span, decode_element, encode_element, is_cut, to_value};
use rejoin_core::{Value, row::Entry};
use rejoin_net::replica::Storage;
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::{At, Decoder, Readable, Unreadable, fields, typed};
use crate::{Error, Map, Result, Watch};

/// A secondary index, which sorts the entries of a map by fields of their values. See [`Map::index`].
#[derive(Debug)]
pub struct Index<K, V> {
    at: At<LwwMapView>,
    spec: IndexSpec,
    types: PhantomData<fn() -> (K, V)>,
}

impl<K, V> Clone for Index<K, V> {
    fn clone(&self) -> Self {
        Self { at: self.at.clone(), spec: self.spec.clone(), types: PhantomData }
    }
}

impl<K, V> Map<K, V>
where
    K: Serialize + DeserializeOwned + 'static,
    V: Serialize + DeserializeOwned + 'static,
{
    /// Creates or opens an index that sorts this map by one or more fields of its values.
    ///
    /// Use the field names that serde writes. Join nested names with `/`, and use an empty name for the value itself. A
    /// query then finds the first fifty entries without reading the others:
    ///
    /// ```
    /// # #[tokio::main(flavor = "current_thread")] async fn main() -> rejoin::Result<()> {
    /// # use serde::{Deserialize, Serialize};
    /// #[derive(Debug, PartialEq, Serialize, Deserialize)]
    /// struct Task { owner: String, due: i64 }
    ///
    /// # let board = rejoin::Node::memory().await?.create("board").await?;
    /// let tasks = board.map::<String, Task>("tasks");
    /// let by_owner = tasks.index(&["owner", "due"]).await?;
    /// tasks.put("t1".into(), Task { owner: "ada".into(), due: 7 }).await?;
    /// tasks.put("t2".into(), Task { owner: "ada".into(), due: 3 }).await?;
    /// tasks.put("t3".into(), Task { owner: "bo".into(), due: 1 }).await?;
    /// let next: Vec<String> = by_owner.query().equal("ada").to(5).limit(50).keys()?;
    /// assert_eq!(next, ["t2"]);
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// An index is local to this device. It is updated in the transaction of every local or remote change, so it shows
    /// local writes at once. It exists until it is [dropped](Index::drop). The first call reads the whole map, a few
    /// thousand entries per transaction, while other work continues. Later calls reuse the index. Each change of the
    /// map then costs a read of its value, and two small rows if an indexed field changed.
    ///
    /// Values sort first by type (null, booleans, numbers, times, text, bytes), then by value. Text sorts bytewise by
    /// its first 256 bytes. An entry without the field comes first. Of concurrent values, the one that [`Map::get`]
    /// returns is indexed. Dates and decimals that serde writes as text sort as text: see [`as_time`](crate::as_time)
    /// and docs/types/values.md.
    ///
    /// # Errors
    /// [`Error::Query`] for a field that neither the struct `V` nor any entry has. Types such as [`Value`] declare no fields:
    /// call [`Map::check_fields`] for them.
    pub async fn index(&self, fields: &[&str]) -> Result<Index<K, V>> {
        let spec = self.index_spec(fields)?;
        fields.iter().try_for_each(|field| fields::check_declared::<V>(&self.0, field))?;
        self.0.build_index(&spec).await?;
        Ok(Index { at: self.0.clone(), spec, types: PhantomData })
    }

    /// Returns whether this device has an index on these fields.
    pub fn has_index(&self, fields: &[&str]) -> Result<bool> {
        Ok(self.0.space.replica().indexes()?.contains(&self.index_spec(fields)?))
    }

    fn index_spec(&self, fields: &[&str]) -> Result<IndexSpec> {
        Ok(IndexSpec::new(Kind::LWW_MAP, &self.0.path()?, fields)?)
    }
}

impl<K, V> Index<K, V>
where
    K: Serialize + DeserializeOwned + 'static,
    V: Serialize + DeserializeOwned + 'static,
{
    /// Starts a query that matches all entries. Add conditions to narrow it.
    pub fn query(&self) -> Query<K, V> {
        Query {
            index: self.clone(),
            equal: Vec::new(),
            from: Bound::Unbounded,
            to: Bound::Unbounded,
            starting: None,
            after: None,
            position: None,
            back: false,
            limit: usize::MAX,
            error: None,
        }
    }

    /// Deletes the index. This frees its storage and removes its cost from writes.
    pub async fn drop(self) -> Result<()> {
        self.at.drop_index(&self.spec).await
    }
}

/// A query on an index. It reads nothing until you call [`Query::entries`] or [`Query::watch`].
#[derive(Debug)]
#[must_use = "a query reads nothing until it is asked for `entries`, `keys` or `watch`"]
pub struct Query<K, V> {
    index: Index<K, V>,
    equal: Vec<Value>,
    from: Bound<Value>,
    to: Bound<Value>,
    starting: Option<String>,
    after: Option<(Value, Value)>,
    position: Option<Vec<u8>>,
    back: bool,
    limit: usize,
    error: Option<Error>,
}

impl<K, V> Query<K, V>
where
    K: Serialize + DeserializeOwned + 'static,
    V: Serialize + DeserializeOwned + 'static,
{
    fn value<T: Serialize + ?Sized>(&mut self, value: &T) -> Value {
        to_value(value).unwrap_or_else(|error| {
            self.error = Some(Error::Data(error.into()));
            Value::Null
        })
    }

    /// Requires the next field to equal `value`. The first call applies to the first field, the second call to the
    /// second.
    pub fn equal<T: Serialize>(mut self, value: T) -> Self {
        let value = self.value(&value);
        self.equal.push(value);
        self
    }

    /// Requires the next field to be at least `value`.
    pub fn from<T: Serialize>(mut self, value: T) -> Self {
        self.from = Bound::Included(self.value(&value));
        self
    }

    /// Requires the next field to be greater than `value`.
    pub fn above<T: Serialize>(mut self, value: T) -> Self {
        self.from = Bound::Excluded(self.value(&value));
        self
    }

    /// Requires the next field to be at most `value`.
    pub fn to<T: Serialize>(mut self, value: T) -> Self {
        self.to = Bound::Included(self.value(&value));
        self
    }

    /// Requires the next field to be less than `value`.
    pub fn below<T: Serialize>(mut self, value: T) -> Self {
        self.to = Bound::Excluded(self.value(&value));
        self
    }

    /// Requires the next field to be text that starts with `text`. Range bounds are then ignored.
    pub fn starting(mut self, text: &str) -> Self {
        self.starting = Some(text.to_owned());
        self
    }

    /// Returns the results in descending order.
    pub const fn backwards(mut self) -> Self {
        self.back = true;
        self
    }

    /// Limits the number of results.
    pub const fn limit(mut self, most: usize) -> Self {
        self.limit = most;
        self
    }

    /// Continues after the given entry. Pass the last entry of a page to get the next page.
    pub fn after(mut self, key: &K, value: &V) -> Self {
        self.after = Some((self.value(key), self.value(value)));
        self
    }

    /// Returns the index position of the previous page's last entry.
    fn place(&self, reader: &Reader<'_, Storage>) -> Result<Option<Vec<u8>>> {
        let Some((key, value)) = &self.after else { return Ok(self.position.clone()) };
        let object = self.index.at.view()?.object();
        let (mut element, mut kept) = (encode_element(key)?, None);
        // The row may spell its key differently from `K`.
        for spelling in [key].into_iter().chain(key.spellings().iter().flatten()) {
            let other = encode_element(spelling)?;
            if let Some(value) = newest(&reader.entries(&object.row(&other)?)?) {
                (element, kept) = (other, Some(value));
                break;
            }
        }
        // Prefer the stored value, because `V` may fill in defaults. If the entry has changed since, use the given
        // value.
        let is_given = |kept: &Value| {
            let typed = typed::<V>(kept.clone()).ok();
            typed.and_then(|typed| to_value(&typed).ok()).as_ref() == Some(value)
        };
        Ok(Some(
            self.index.spec.place(kept.as_ref().filter(|kept| is_given(kept)).unwrap_or(value), &element),
        ))
    }

    /// Whether a value matches. The index holds only a prefix of long text, so the rest is compared here.
    fn holds(&self, value: &Value) -> bool {
        let mut shown = self.index.spec.values(value);
        if !self.equal.iter().all(|equal| shown.next() == Some(equal) || !is_cut(equal)) {
            return false;
        }
        match (shown.next(), &self.starting) {
            (None, _) => true,
            (Some(next), Some(text)) => next.as_str().is_some_and(|next| next.starts_with(text.as_str())),
            (Some(next), None) => {
                is_beyond(next, &self.from, Ordering::Greater) && is_beyond(next, &self.to, Ordering::Less)
            }
        }
    }

    fn span(&self, after: Option<Vec<u8>>) -> Span {
        let mut span = match &self.starting {
            Some(text) => Span::starting(&self.equal, text),
            None => Span::between(&self.equal, self.from.as_ref(), self.to.as_ref()),
        };
        match after {
            // Appending a zero byte gives the smallest position after `place`.
            Some(place) if !self.back => span.first = span.first.max([place.as_slice(), &[0]].concat()),
            Some(place) if span.end.as_ref().is_none_or(|end| place < *end) => span.end = Some(place),
            _ => {}
        }
        span
    }

    /// The values that the next field is compared with.
    fn bounds(&self) -> Vec<Value> {
        let end = |bound: &Bound<Value>| match bound {
            Bound::Included(end) | Bound::Excluded(end) => Some(end.clone()),
            Bound::Unbounded => None,
        };
        match &self.starting {
            Some(text) => vec![text.as_str().into()],
            None => [&self.from, &self.to].into_iter().filter_map(end).collect(),
        }
    }

    /// Refuses more conditions than the index has fields.
    fn check_count(&self) -> Result<()> {
        let (fields, asked) = (self.index.spec.fields(), self.equal.len() + self.bounds().len().min(1));
        if asked <= fields.len() {
            return Ok(());
        }
        Err(Error::Query(format!(
            "it has conditions on {asked} fields, and the index has only {fields:?}; each `equal` takes one field and a range \
             the next, so add a field to the index or drop a condition"
        )))
    }

    /// Refuses a condition whose value has another type than its field.
    fn check_types(&self) -> Result<()> {
        let mut names = self.index.spec.fields().iter();
        self.equal
            .iter()
            .zip(&mut names)
            .try_for_each(|(value, name)| fields::check_type::<V>(name, value))?;
        names.next().map_or(Ok(()), |name| {
            self.bounds().iter().try_for_each(|end| fields::check_type::<V>(name, end))
        })
    }

    /// Runs the query on a snapshot or on the current state.
    pub(crate) fn find<T>(
        &self,
        reader: &Reader<'_, Storage>,
        take: impl Fn(&Decoder, &Value, &Value) -> Result<T, Unreadable>,
    ) -> Result<Vec<T>> {
        if let Some(error) = &self.error {
            return Err(Error::Query(error.to_string()));
        }
        self.check_count()?;
        let (decoder, mut found) = (self.index.at.decoder()?, Readable::new());
        if self.limit == 0 {
            return Ok(Vec::new());
        }
        let span = self.span(self.place(reader)?);
        let is_there = reader.scan_index(&self.index.spec, &span, self.back, &mut |row, entries| {
            // As in the map itself, a row that does not decode is stored and synced, but never returned.
            let (Ok(key), Some(value)) = (decode_element(row.element()), newest(entries)) else {
                return ControlFlow::Continue(());
            };
            if !self.holds(&value) {
                return ControlFlow::Continue(());
            }
            found.fill(self.limit, take(&decoder, &key, &value))
        })?;
        if !is_there {
            return Err(Error::NoIndex);
        }
        let found = found.finish();
        if found.is_empty() && self.after.is_none() {
            self.check_types()?;
        }
        Ok(found)
    }

    pub(crate) fn entries_in(&self, reader: &Reader<'_, Storage>) -> Result<Vec<(K, V)>> {
        self.find(reader, Decoder::pair)
    }

    /// Returns the matching keys and values, in order. Skips [`Unreadable`] entries.
    ///
    /// # Errors
    /// [`Error::Query`] if there are more conditions than index fields, or if nothing matches because a condition has a
    /// different type than its field.
    pub fn entries(&self) -> Result<Vec<(K, V)>> {
        self.index.at.space.replica().read(|reader| self.entries_in(reader))
    }

    /// Returns the matching keys, in order.
    pub fn keys(&self) -> Result<Vec<K>> {
        self.index.at.space.replica().read(|reader| self.find(reader, |decoder, key, _| decoder.key(key)))
    }

    /// Watches the results. Yields them at once, and runs the query again whenever the map may have changed.
    pub fn watch(self) -> Watch<Vec<(K, V)>>
    where
        K: Send + Sync,
        V: Send + Sync,
    {
        let at = self.index.at.clone();
        at.watch(move |_| self.entries())
    }
}

/// Whether a value is on the given side of a bound. Checks only bounds that are too long for the index to decide.
fn is_beyond(value: &Value, bound: &Bound<Value>, side: Ordering) -> bool {
    let (Bound::Included(end) | Bound::Excluded(end)) = bound else { return true };
    let order = match (value, end) {
        _ if !is_cut(end) => return true,
        (Value::Text(text), Value::Text(end)) => text.cmp(end),
        (Value::Bytes(bytes), Value::Bytes(end)) => bytes.cmp(end),
        _ => return true,
    };
    order == side || (order == Ordering::Equal && matches!(bound, Bound::Included(_)))
}

/// Decodes the winning entry of a row.
fn newest(entries: &[Entry]) -> Option<Value> {
    let newest = entries.iter().max_by_key(|entry| entry.rank())?;
    Value::decode(newest.payload.value()).ok()
}

impl Query<Value, Value> {
    /// Returns the position of an entry in the index. It is short even for a long value, so a server can hand it to a
    /// client that will ask for the next page.
    pub fn position(&self, key: &Value, value: &Value) -> Result<Vec<u8>> {
        Ok(self.index.spec.place(value, &encode_element(key)?))
    }

    /// Continues after a [position](Query::position).
    pub fn after_position(self, position: Vec<u8>) -> Self {
        Self { after: None, position: Some(position), ..self }
    }
}
