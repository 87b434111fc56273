//! Queries on a table, and the indexes that make them fast.

use std::collections::BTreeMap;
use std::convert::identity;
use std::ops::Bound;

use data_encoding::BASE64URL_NOPAD;
use rejoin_core::Value;
use rejoin_core::index::IndexSpec;
use rejoin_core::value::{SortField, to_value};
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::condition::{Condition, Test};
use super::plan::{Rows, Selection};
use super::{LiveQuery, Plan, Table};
use crate::handles::{Readable, Unreadable, fields};
use crate::{Error, Result, Snapshot, Watch};

/// Most results that are read while writers wait. Longer reads use a snapshot.
const SHORT: usize = 1024;

/// Results by their place in the order.
type Placed<R> = BTreeMap<Vec<u8>, R>;

/// A query on a table. It reads nothing until you ask for its results.
///
/// A record must meet all conditions. Use the field names that serde writes, and join nested names with `/`. A missing field counts as
/// null. A range matches only values of its own type, so `to("due", 20)` leaves out tasks without a date.
///
/// ```
/// # #[tokio::main(flavor = "current_thread")] async fn main() -> rejoin::Result<()> {
/// # #[derive(serde::Serialize, serde::Deserialize)] struct Task { owner: String, due: i64, priority: u8 }
/// # let board = rejoin::Node::memory().await?.create("board").await?;
/// let tasks = board.table::<Task>("tasks");
/// tasks.insert("t1", Task { owner: "ada".into(), due: 7, priority: 1 }).await?;
/// tasks.insert("t2", Task { owner: "ada".into(), due: 7, priority: 3 }).await?;
/// let next = tasks.query().equal("owner", "ada").to("due", 20).sort(&["due", "-priority"]).limit(50);
/// assert_eq!(next.keys()?, ["t2", "t1"]);
/// # Ok(())
/// # }
/// ```
#[derive(Debug)]
#[must_use = "a query reads nothing until it is asked for `records`, `page`, `count` or a watch"]
pub struct TableQuery<T, K = String> {
    pub(super) table: Table<T, K>,
    pub(super) selection: Selection,
    pub(super) limit: usize,
    /// The first operand that is no value.
    error: Option<String>,
}

impl<T, K> Clone for TableQuery<T, K> {
    fn clone(&self) -> Self {
        let Self { table, selection, limit, error } = self;
        Self { table: table.clone(), selection: selection.clone(), limit: *limit, error: error.clone() }
    }
}

/// One page of the results of a query.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct RecordPage<T, K = String> {
    /// The keys and records, in order.
    pub records: Vec<(K, T)>,
    /// The cursor of the next page. `None` on the last page.
    pub next: Option<String>,
}

impl<T: DeserializeOwned, K> Table<T, K> {
    /// Starts a query that matches all records, in the order of their keys.
    pub fn query(&self) -> TableQuery<T, K> {
        let selection = Selection { conditions: Vec::new(), sort: Vec::new() };
        TableQuery { table: self.clone(), selection, limit: usize::MAX, error: None }
    }

    /// Builds an index on this device, unless it exists. Queries then use it by themselves.
    ///
    /// List the fields that a query compares with [`equal`](TableQuery::equal) first, and then its sort fields: `&["owner", "due",
    /// "-priority"]`. The index is updated with every change until it is [dropped](Table::drop_index).
    ///
    /// # Errors
    /// [`Error::Query`] for a field that neither the struct `T` nor any record has.
    pub async fn index(&self, fields: &[&str]) -> Result<()> {
        fields
            .iter()
            .try_for_each(|text| fields::check_declared::<T>(&self.0, SortField::parse(text).name))?;
        self.0.build_index(&self.index_spec(fields)?).await
    }

    /// Deletes an index. Queries go on without it.
    pub async fn drop_index(&self, fields: &[&str]) -> Result<()> {
        self.0.drop_index(&self.index_spec(fields)?).await
    }

    fn index_spec(&self, fields: &[&str]) -> Result<IndexSpec> {
        if fields.is_empty() {
            return Err(Error::Query(
                "an index needs at least one field; records are in the order of their keys without one"
                    .into(),
            ));
        }
        let fields: Vec<SortField<'_>> = fields.iter().map(|text| SortField::parse(text)).collect();
        Ok(IndexSpec::of_table(self.0.view()?.object(), &fields))
    }
}

impl<T, K> TableQuery<T, K> {
    fn value(&mut self, value: impl Serialize) -> Value {
        to_value(&value).unwrap_or_else(|error| {
            self.error.get_or_insert(error.to_string());
            Value::Null
        })
    }

    fn with(mut self, field: &str, test: Test) -> Self {
        self.selection.conditions.push(Condition { field: field.to_owned(), test });
        self
    }

    fn compared(mut self, field: &str, value: impl Serialize, test: fn(Value) -> Test) -> Self {
        let value = self.value(value);
        self.with(field, test(value))
    }

    /// Requires a field to equal `value`. `None` finds records without the field.
    pub fn equal(self, field: &str, value: impl Serialize) -> Self {
        self.one_of(field, [value])
    }

    /// Requires a field to equal one of the values.
    pub fn one_of(mut self, field: &str, values: impl IntoIterator<Item = impl Serialize>) -> Self {
        let values = values.into_iter().map(|value| self.value(value)).collect();
        self.with(field, Test::one_of(values))
    }

    /// Requires a field to differ from `value`. A missing field differs from all values but null.
    pub fn not(self, field: &str, value: impl Serialize) -> Self {
        self.compared(field, value, Test::Not)
    }

    /// Requires a field to be at least `value`.
    pub fn from(self, field: &str, value: impl Serialize) -> Self {
        self.compared(field, value, |value| Test::From(Bound::Included(value)))
    }

    /// Requires a field to be greater than `value`.
    pub fn above(self, field: &str, value: impl Serialize) -> Self {
        self.compared(field, value, |value| Test::From(Bound::Excluded(value)))
    }

    /// Requires a field to be at most `value`.
    pub fn to(self, field: &str, value: impl Serialize) -> Self {
        self.compared(field, value, |value| Test::To(Bound::Included(value)))
    }

    /// Requires a field to be less than `value`.
    pub fn below(self, field: &str, value: impl Serialize) -> Self {
        self.compared(field, value, |value| Test::To(Bound::Excluded(value)))
    }

    /// Requires a field to be text that starts with `text`.
    pub fn starting(self, field: &str, text: &str) -> Self {
        self.with(field, Test::Starting(text.to_owned()))
    }

    /// Sorts by fields, and then by key. A `-` before a name puts large values first.
    ///
    /// Values sort by type (null, booleans, numbers, times, text, bytes), then by value. Text sorts bytewise by its first 256 bytes.
    pub fn sort(mut self, fields: &[&str]) -> Self {
        self.selection.sort = fields.iter().map(ToString::to_string).collect();
        self
    }

    /// Limits the number of results, or of the records on a page.
    pub const fn limit(mut self, most: usize) -> Self {
        self.limit = most;
        self
    }

    /// Says whether the query uses an index on this device.
    pub fn plan(&self) -> Result<Plan> {
        self.table.0.read(|view, rows| Ok(self.selection.access(rows, view, self.limit).plan()))
    }

    /// Runs a read. A long one gets a snapshot, so that writers do not wait.
    pub(super) fn read<R>(&self, read: impl FnOnce(&Rows<'_>) -> Result<R>) -> Result<R> {
        let is_short = |plan: Plan| plan.is_ordered && plan.is_exact && self.limit <= SHORT;
        match cfg!(target_family = "wasm") || is_short(self.plan()?) {
            true => self.table.0.space.replica().read(read),
            false => read(&self.table.0.space.snapshot()?.rows()),
        }
    }

    /// Names the order that a cursor belongs to.
    fn order_tag(&self) -> Result<[u8; 4]> {
        let order = IndexSpec::of_table(self.table.0.view()?.object(), &self.selection.order());
        let [a, b, c, d, ..] = *blake3::hash(&rejoin_core::codec::encode(&order)).as_bytes();
        Ok([a, b, c, d])
    }

    pub(super) fn cursor_at(&self, place: &[u8]) -> Result<String> {
        Ok(BASE64URL_NOPAD.encode(&[&self.order_tag()?, place].concat()))
    }

    pub(super) fn place_of(&self, cursor: &str) -> Result<Vec<u8>> {
        let (bytes, tag) = (BASE64URL_NOPAD.decode(cursor.as_bytes()).unwrap_or_default(), self.order_tag()?);
        bytes.strip_prefix(&tag).map(<[u8]>::to_vec).ok_or_else(|| {
            Error::Query("the cursor is not from this table and this order; pass the `next` of a page unchanged, or start without a cursor".into())
        })
    }
}

impl<T: DeserializeOwned + 'static, K: DeserializeOwned + 'static> TableQuery<T, K> {
    /// Refuses operands that are no values, and fields that neither `T` nor a record has.
    pub(super) fn check(&self) -> Result<()> {
        if let Some(error) = &self.error {
            return Err(Error::Query(error.clone()));
        }
        let sorted = self.selection.sort.iter().map(|text| SortField::parse(text).name);
        let mut names =
            self.selection.conditions.iter().map(|condition| condition.field.as_str()).chain(sorted);
        names.try_for_each(|name| fields::check_declared::<T>(&self.table.0, name))
    }

    /// Explains an empty result: refuses an operand of a type that its field never holds.
    pub(super) fn check_types(&self) -> Result<()> {
        self.selection.conditions.iter().try_for_each(|condition| {
            condition.operands().iter().try_for_each(|value| fields::check_type::<T>(&condition.field, value))
        })
    }

    /// The readable results. `keep` chooses what stays in memory of each.
    fn find<R>(
        &self,
        rows: &Rows<'_>,
        (after, most): (Option<&[u8]>, usize),
        keep: fn((K, T)) -> R,
    ) -> Result<Placed<R>> {
        let (decoder, mut skipped) = (self.table.0.decoder()?, Readable::<()>::new());
        let found = self.selection.run(rows, self.table.0.view()?, (after, most), &mut |_, it| {
            decoder.pair(&it.key, &it.record).map_err(|record| skipped.push(Err(record))).ok().map(keep)
        })?;
        skipped.finish();
        if found.is_empty() && after.is_none() {
            self.check_types()?;
        }
        Ok(found)
    }

    fn records_in(&self, rows: &Rows<'_>) -> Result<Vec<(K, T)>> {
        Ok(self.find(rows, (None, self.limit), identity)?.into_values().collect())
    }

    /// Returns the matching keys and records, in order. Skips [unreadable](TableQuery::unreadable) records.
    ///
    /// # Errors
    /// [`Error::Query`] for a field that does not exist, or if nothing matches because a condition has another type than its field.
    pub fn records(&self) -> Result<Vec<(K, T)>> {
        self.check()?;
        self.read(|rows| self.records_in(rows))
    }

    /// Returns the matching keys, in order.
    pub fn keys(&self) -> Result<Vec<K>> {
        self.check()?;
        let found = self.read(|rows| self.find(rows, (None, self.limit), |(key, _)| key))?;
        Ok(found.into_values().collect())
    }

    /// Returns the first page, or the page at a cursor. [`TableQuery::limit`] is the size of a page.
    ///
    /// A cursor is a place in the order, as text that is safe in a URL. It stays valid when records change or go, and on other devices.
    /// It holds the sort fields and the key of the last record.
    pub fn page(&self, cursor: Option<&str>) -> Result<RecordPage<T, K>> {
        self.check()?;
        let after = cursor.map(|cursor| self.place_of(cursor)).transpose()?;
        let range = (after.as_deref(), self.limit.saturating_add(1));
        let mut found = self.read(|rows| self.find(rows, range, identity))?;
        let has_more = found.len() > self.limit && found.pop_last().is_some();
        let last = found.keys().next_back().or(after.as_ref()).map_or(&[][..], |place| place);
        let next = has_more.then_some(self.cursor_at(last)?);
        Ok(RecordPage { records: found.into_values().collect(), next })
    }

    /// Counts all matching records, unreadable ones too. It ignores the limit.
    pub fn count(&self) -> Result<usize> {
        self.check()?;
        let all = self.clone().limit(usize::MAX);
        let count = all.read(|rows| all.selection.count(rows, all.table.0.view()?))?;
        if count == 0 {
            self.check_types()?;
        }
        Ok(count)
    }

    /// Returns the matching records that `K` and `T` cannot read, each with its key and the cause. It ignores the limit.
    pub fn unreadable(&self) -> Result<Vec<Unreadable>> {
        self.check()?;
        let (all, decoder) = (self.clone().limit(usize::MAX), self.table.0.decoder()?);
        let take = &mut |_: &_, it: &super::plan::Match| decoder.pair::<K, T>(&it.key, &it.record).err();
        let found =
            all.read(|rows| all.selection.run(rows, all.table.0.view()?, (None, usize::MAX), take))?;
        Ok(found.into_values().collect())
    }

    /// Watches the results. Yields them at once, and runs the query again whenever the table may have changed.
    pub fn watch(self) -> Watch<Vec<(K, T)>> {
        self.table.0.clone().watch(move |_| self.records())
    }

    /// Follows the results as changes. After the first read, its cost depends on the changed records and not on the table.
    pub fn watch_changes(self) -> LiveQuery<T, K> {
        LiveQuery::new(self)
    }
}

impl Snapshot {
    /// Runs a query of a table on this snapshot.
    pub fn select<T: DeserializeOwned + 'static, K: DeserializeOwned + 'static>(
        &self,
        query: &TableQuery<T, K>,
    ) -> Result<Vec<(K, T)>> {
        query.check()?;
        query.records_in(&self.rows())
    }
}
