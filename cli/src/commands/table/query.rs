//! Lists and queries the records of a table, and manages its indexes.

use std::io;
use std::ops::ControlFlow;

use rejoin::core::codec;
use rejoin::core::value::SortField;
use rejoin::{Error, RecordScan, Value};
use rejoin_forms::Keyed;
use rejoin_forms::words::{self, Query};
use serde_json::json;
use tokio::task::block_in_place;

use super::Named;
use crate::answer::{Answer, Part, Rows};
use crate::arguments::table::Selection;
use crate::commands::query::usage;
use crate::commands::resolve::refused;
use crate::commands::spool::{Record, Spool};
use crate::failure::Failure;
use crate::input::Place;

/// Most records that are sorted in memory. Longer results without an index are sorted in a temporary file.
const PAGE: usize = 256;
/// Not `usize::MAX`: the reader may stop early, so the plan should prefer an index that gives the order.
const ALL: usize = usize::MAX - 1;

pub(super) fn list(named: &Named<'_>, answer: &mut Answer<'_>) -> Result<(), Failure> {
    named.other_kind()?.into_iter().for_each(|words| answer.note(words));
    let all = named.table.query();
    answer.rows(|rows| all.scan(None)?.visit(|_, key, record| rows.push(&Keyed { key, record })))
}

pub(super) fn query(
    named: &Named<'_>,
    asked: &Selection,
    (as_text, is_json): (bool, bool),
    answer: &mut Answer<'_>,
) -> Result<(), Failure> {
    let limit = asked.limit.map_or(ALL, |limit| limit as usize);
    let query = block_in_place(|| checked(named, asked, limit, as_text))?;
    named.other_kind()?.into_iter().for_each(|words| answer.note(words));
    if asked.count {
        answer.say(json!({ "count": block_in_place(|| query.count())? }));
        return Ok(());
    }
    if asked.plan {
        let plan = query.plan()?;
        answer.say(json!({ "index": plan.index, "ordered": plan.is_ordered, "exact": plan.is_exact }));
        return Ok(());
    }
    let cursor = asked.cursor.as_deref();
    let scan = query.scan(cursor).map_err(|error| match error {
        Error::Query(_) => Failure::usage(
            "the cursor is not from this table and this order; repeat the --where and --sort that printed it"
                .into(),
        ),
        other => other.into(),
    })?;
    // Only JSON shows the pieces around the rows.
    let _ = answer.part(Part::Json(r#"{"records":"#.into()));
    let next = answer.open_rows(|rows| {
        if scan.is_ordered()? {
            let mut page = Page::new(rows, limit);
            scan.visit(|place, key, record| page.push(place, &Keyed { key, record }))?;
            Ok(page.next(&scan)?)
        } else if limit <= PAGE {
            let page = query.page(cursor)?;
            let _ = page.records.into_iter().try_for_each(|(key, record)| rows.push(&Keyed { key, record }));
            Ok(page.next)
        } else {
            sorted(&scan, Page::new(rows, limit))
        }
    })?;
    let _ = answer.part(Part::Json(format!(r#"],"next":{}}}"#, json!(next))));
    let _ = answer.part(Part::End);
    if let Some(next) = next.filter(|_| !is_json) {
        answer.note(format!("there are more records: continue with --cursor {next}"));
    }
    Ok(())
}

/// Builds the query, and refuses misspelt fields.
fn checked(named: &Named<'_>, asked: &Selection, limit: usize, as_text: bool) -> Result<Query, Failure> {
    let sort: Vec<&str> = asked.sort.iter().map(|field| field.trim()).collect();
    let mut fields: Vec<&str> = sort.iter().map(|field| SortField::parse(field).name).collect();
    let mut query = named.table.query().sort(&sort).limit(limit);
    for condition in &asked.conditions {
        let (narrowed, field) = words::narrow(query, condition, as_text).map_err(refused)?;
        query = narrowed;
        fields.push(field);
    }
    // The check of a rare field reads much of the table. An index has vouched for its fields.
    let indexed = query.plan()?.index.unwrap_or_default();
    fields.retain(|field| indexed.iter().all(|by| SortField::parse(by).name != *field));
    fields.into_iter().try_for_each(|field| named.check_field(field))?;
    Ok(query)
}

/// Prints records that come in order, up to the limit.
struct Page<'a, 'b, 'c> {
    rows: &'a mut Rows<'b, 'c>,
    left: usize,
    last: Vec<u8>,
    has_more: bool,
}

impl<'a, 'b, 'c> Page<'a, 'b, 'c> {
    const fn new(rows: &'a mut Rows<'b, 'c>, limit: usize) -> Self {
        Self { rows, left: limit, last: Vec::new(), has_more: false }
    }

    fn push(&mut self, place: &[u8], row: &Keyed) -> ControlFlow<()> {
        self.has_more = self.left == 0;
        if self.has_more {
            return ControlFlow::Break(());
        }
        self.left -= 1;
        place.clone_into(&mut self.last);
        self.rows.push(row)
    }

    fn next(self, scan: &RecordScan<'_, Value, Value>) -> Result<Option<String>, Error> {
        self.has_more.then(|| scan.cursor(&self.last)).transpose()
    }
}

/// Reads the results once, and sorts them in a temporary file.
fn sorted(
    scan: &RecordScan<'_, Value, Value>,
    mut page: Page<'_, '_, '_>,
) -> Result<Option<String>, Failure> {
    let failed = |error: io::Error| {
        Failure::other(format!("cannot sort in a temporary file: {error}; set $TMPDIR, or build an index"))
    };
    let (mut spool, mut outcome) = (Spool::new().map_err(failed)?, Ok(()));
    scan.visit(|place, key, record| {
        let row = codec::encode(&Keyed { key, record });
        outcome = spool.push(Record { object: 0, key: place.to_vec(), place: Place::START, row });
        if outcome.is_ok() { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
    })?;
    let mut sorted = outcome.and_then(|()| spool.sorted()).map_err(failed)?;
    while let Some((record, _)) = sorted.next().map_err(failed)? {
        if page.push(&record.key, &codec::decode(&record.row).expect("this process encoded it")).is_break() {
            break;
        }
    }
    Ok(page.next(scan)?)
}

/// Builds or drops an index. Returns the indexes that the table has then.
pub(super) async fn index(
    named: &Named<'_>,
    fields: Option<&str>,
    drop: bool,
    answer: &mut Answer<'_>,
) -> Result<serde_json::Value, Failure> {
    if let Some(fields) = fields {
        let (fields, before) = (fields.split(',').map(str::trim).collect::<Vec<_>>(), indexes(named)?);
        if drop {
            named.table.drop_index(&fields).await.map_err(usage)?;
            if indexes(named)? == before {
                answer.note(format!("{} had no index on {}", named.target, fields.join(",")));
            }
        } else {
            named.other_kind()?.map_or(Ok(()), |words| Err(Failure::other(words)))?;
            block_in_place(|| {
                fields.iter().try_for_each(|field| named.check_field(SortField::parse(field).name))
            })?;
            named.table.index(&fields).await.map_err(usage)?;
        }
    }
    Ok(json!(indexes(named)?))
}

/// Each index as `table index` takes it.
fn indexes(named: &Named<'_>) -> Result<Vec<String>, Error> {
    let (view, snapshot) = (named.view()?, named.space.snapshot()?);
    let signed = |by: &SortField<'_>| format!("{}{}", if by.is_descending { "-" } else { "" }, by.name);
    let rows = snapshot.rows();
    let orders = rows.indexes().filter_map(|index| index.order_of(view.object()));
    Ok(orders.map(|fields| fields.iter().map(signed).collect::<Vec<_>>().join(",")).collect())
}
