//! The routes of tables, whose records merge field by field.

use std::collections::BTreeMap;
use std::ops::ControlFlow;

use rejoin::core::crdt::TableView;
use rejoin::core::row::DataError;
use rejoin::core::value::SortField;
use rejoin::{Error, Space, Table, TableQuery, Value};
use rejoin_forms::{Keyed, Mistake, words};
use serde_json::json;

use crate::call::{Call, PAGE_ROOM, long_read};
use crate::problem::{Kind, Problem};
use crate::reads::{PAGE_BYTES, answer, missing};
use crate::reply::{self, Reply};
use crate::writes::Terms;

/// The table and the key that a request names.
fn record_of(space: &Space, call: &Call) -> Result<(Table<Value, Value>, Value), Error> {
    let key = words::key_in(space, TableView::at(&call.names.path)?.object(), &call.names.key)?;
    Ok((space.table(&call.names.path).keyed(), key))
}

pub(crate) async fn get(space: &Space, call: Call) -> Result<Reply, Problem> {
    let ((table, key), room) = (record_of(space, &call)?, call.client.room(PAGE_ROOM).await);
    match table.get(&key)? {
        Some(record) => answer(space, room, reply::line(&Keyed { key, record })).await,
        None => missing(space, &call).await,
    }
}

/// Inserts or replaces a record, or with `is_patch` changes some of its fields.
pub(crate) async fn write(space: &Space, mut call: Call, is_patch: bool) -> Result<Reply, Problem> {
    let body = call.body().await?;
    let fields = Value::Map(body.parse(Kind::InvalidData)?);
    let ((table, key), replaces) = (record_of(space, &call)?, call.parameters.flag("replace")?);
    let verb = match (is_patch, replaces) {
        (true, _) => "patch",
        (false, true) => "replace",
        (false, false) => "insert",
    };
    let terms = Terms::of(&call, || {
        json!({ "table": call.names.path, verb: call.names.key, "fields": fields }).to_string()
    })?;
    let written = terms.write(space, |batch| {
        if replaces {
            batch.table(&table).replace(&key, fields);
        } else if !is_patch {
            batch.table(&table).insert(&key, fields);
        } else if !batch.table(&table).patch(&key, fields) {
            // An error, so that the idempotency key stays unused.
            batch.fail(DataError::NoItem.into());
        }
    });
    match written.await {
        Err(Error::Data(DataError::NoItem)) => missing(space, &call).await,
        written => Ok(written?.reply(json!({ "key": key }))),
    }
}

pub(crate) async fn delete(space: &Space, call: Call) -> Result<Reply, Problem> {
    let (table, key) = record_of(space, &call)?;
    let terms = Terms::of(&call, || json!({ "table": call.names.path, "rm": call.names.key }).to_string())?;
    Ok(terms.write(space, |batch| batch.table(&table).remove(&key)).await?.reply(json!({ "key": key })))
}

pub(crate) async fn select(space: &Space, call: Call) -> Result<Reply, Problem> {
    let (parameters, table) = (&call.parameters, space.table::<Value>(&call.names.path).keyed::<Value>());
    let sort: Vec<&str> = parameters.text("sort").into_iter().flat_map(|fields| fields.split(',')).collect();
    let mut fields: Vec<&str> = sort.iter().map(|field| SortField::parse(field).name).collect();
    let limit = parameters.limit()?;
    let mut query = table.query().sort(&sort).limit(limit);
    for condition in parameters.all("where") {
        let narrowed = words::narrow(query, condition, false);
        let (narrowed, field) = narrowed.map_err(|Mistake(why)| Problem::new(Kind::InvalidData, why))?;
        query = narrowed;
        fields.push(field);
    }
    let room = call.client.room(PAGE_ROOM).await;
    let text = long_read(|| {
        let (rows, next) = page(&query, limit, parameters.text("page"))?;
        // A misspelt field usually matches nothing. The check may read the whole table.
        if rows.is_empty() {
            table.check_fields(&fields)?;
        }
        Ok::<_, Error>(format!("{{\"records\":[{}],\"next\":{}}}\n", rows.join(","), json!(next)))
    });
    answer(space, room, text.await?).await
}

/// The JSON of the first results, and the cursor of the others. It holds only one page, even if the results come unsorted.
fn page(
    query: &TableQuery<Value, Value>,
    limit: usize,
    cursor: Option<&str>,
) -> Result<(Vec<String>, Option<String>), Error> {
    let scan = query.scan(cursor)?;
    let (is_ordered, mut rows, mut bytes) = (scan.is_ordered()?, BTreeMap::new(), 0);
    // The place of the first result that is left out.
    let mut end: Option<Vec<u8>> = None;
    scan.visit(|place, key, record| {
        if end.as_deref().is_none_or(|end| place < end) {
            let row = json!(Keyed { key, record }).to_string();
            bytes += row.len();
            rows.insert(place.to_vec(), row);
        }
        while (rows.len() > limit || (rows.len() > 1 && bytes > PAGE_BYTES))
            && let Some((place, row)) = rows.pop_last()
        {
            (end, bytes) = (Some(place), bytes - row.len());
        }
        if is_ordered && end.is_some() { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
    })?;
    let next = rows.keys().next_back().filter(|_| end.is_some()).map(|last| scan.cursor(last)).transpose()?;
    Ok((rows.into_values().collect(), next))
}
