//! The verbs of `table`. This file reads and writes single records.

mod csv;
mod query;
mod relations;
mod words;

use rejoin::core::crdt::TableView;
use rejoin::core::row::{Fields, Kind};
use rejoin::{Error, Node, Space, Value};
use rejoin_forms::Keyed;
use rejoin_forms::record::Change;
use rejoin_forms::words::key_in;
use serde_json::json;

use super::confirm::{confirm_all, settle};
use super::export::kinds_at;
use super::{data, resolve};
use crate::answer::Answer;
use crate::arguments::{Receipt, table as arguments, table::Table};
use crate::failure::Failure;
use crate::phrases::count;
use crate::request::Request;
pub(super) use csv::export as export_csv;

/// The table that a command names.
struct Named<'a> {
    space: Space,
    /// `SPACE/PATH`, as the user wrote it.
    target: &'a str,
    path: &'a str,
    table: rejoin::Table<Value, Value>,
}

pub(super) async fn table(
    node: &Node,
    (command, request): (&Table, &Request),
    receipt: Receipt,
    answer: &mut Answer<'_>,
) -> Result<(), Failure> {
    let (named, as_text) = (Named::resolve(node, command.target())?, request.arguments.as_text);
    let said = match command {
        Table::Insert(asked) => {
            let change = Change::Insert(words::record(&asked.fields, as_text)?);
            named.write(asked, change, receipt, answer).await?
        }
        Table::Replace(asked) => {
            let change = Change::Replace(words::record(&asked.fields, as_text)?);
            named.write(asked, change, receipt, answer).await?
        }
        Table::Patch(asked) => {
            named.write(&asked.write, Change::Patch(words::edits(asked, as_text)?), receipt, answer).await?
        }
        Table::Upsert(asked) => {
            named.write(&asked.write, Change::Upsert(words::edits(asked, as_text)?), receipt, answer).await?
        }
        Table::Get(asked) => named.get(&asked.key)?,
        Table::Rm(asked) => named.remove(&asked.key, receipt, answer).await?,
        Table::Recover(asked) => named.recover(&asked.key, receipt, answer).await?,
        Table::Ls { .. } => return query::list(&named, answer),
        Table::Query(asked) => return query::query(&named, asked, (as_text, request.json), answer),
        Table::Index { fields, drop, .. } => query::index(&named, fields.as_deref(), *drop, answer).await?,
        Table::Holds { field, other, drop, .. } => {
            if let Some((field, other)) = field.as_ref().zip(other.as_ref()) {
                relations::hold(&named, field, &named.beside(node, other)?, *drop, answer).await?;
                confirm_all(&named.space, receipt).await?;
            }
            relations::holds(&named)?
        }
        Table::Missing { field, other, .. } => {
            relations::missing(&named, field, &named.beside(node, other)?)?
        }
        Table::Duplicates { field, .. } => relations::duplicates(&named, field)?,
        Table::Adopt { target, from } => {
            named.adopt(&named.beside(node, from.as_ref().unwrap_or(target))?, receipt, answer).await?
        }
    };
    answer.say(said);
    Ok(())
}

impl<'a> Named<'a> {
    fn resolve(node: &Node, target: &'a str) -> Result<Self, Failure> {
        let (space, path) = resolve::target(node, target)?;
        Ok(Self { table: space.table::<Value>(path).keyed(), space, target, path })
    }

    /// Resolves a second object, which must be in the same space.
    fn beside(&self, node: &Node, target: &'a str) -> Result<Self, Failure> {
        Some(Self::resolve(node, target)?).filter(|other| other.space.id() == self.space.id()).ok_or_else(
            || {
                Failure::usage(format!(
                    "{} and {target} are in different spaces; both must be in one",
                    self.target
                ))
            },
        )
    }

    fn view(&self) -> Result<TableView, Error> {
        Ok(TableView::at(self.path)?)
    }

    fn key(&self, word: &str) -> Result<Value, Error> {
        key_in(&self.space, self.view()?.object(), word)
    }

    fn kinds(&self) -> Result<Vec<Kind>, Error> {
        kinds_at(&self.space.snapshot()?, self.path)
    }

    /// Explains why there are no records, if the path holds an object of another kind.
    fn other_kind(&self) -> Result<Option<String>, Error> {
        let (target, kinds) = (self.target, if self.table.is_empty()? { self.kinds()? } else { Vec::new() });
        Ok(kinds.first().map(|kind| match *kind {
            Kind::LWW_MAP => {
                format!("{target} is a map; `rejoin table adopt {target}` copies it into a table")
            }
            _ => format!("{target} is a {kind}, not a table"),
        }))
    }

    /// Refuses a name that no record has.
    fn check_field(&self, name: &str) -> Result<(), Failure> {
        if name.is_empty() {
            return Err(Failure::usage("a field needs a name".into()));
        }
        self.table.check_fields(&[name]).map_err(super::query::usage)
    }

    fn get(&self, word: &str) -> Result<serde_json::Value, Failure> {
        let key = self.key(word)?;
        match self.table.get(&key)? {
            Some(record) => Ok(json!(Keyed { key, record })),
            None => Err(self
                .other_kind()?
                .map_or_else(|| data::nothing(&format!("{} {word}", self.target)), Failure::other)),
        }
    }

    async fn write(
        &self,
        asked: &arguments::Write,
        change: Change,
        receipt: Receipt,
        answer: &mut Answer<'_>,
    ) -> Result<serde_json::Value, Failure> {
        let (key, view) = (self.key(&asked.record.key)?, self.view()?);
        let commit = self.space.batch(|batch| {
            batch.rows().force(asked.force);
            change.apply(batch, self.path, &key);
            Ok(view.get(batch.rows(), &key)?)
        });
        let fields: Option<Fields> = settle(commit, receipt, answer).await?;
        Ok(json!(Keyed { key, record: Value::Map(fields.unwrap_or_default()) }))
    }

    async fn remove(
        &self,
        word: &str,
        receipt: Receipt,
        answer: &mut Answer<'_>,
    ) -> Result<serde_json::Value, Failure> {
        let key = self.key(word)?;
        let was_there = self.table.get(&key)?.is_some();
        settle(self.table.remove(&key), receipt, answer).await?;
        if !was_there {
            answer.note(format!("there was nothing at {} {word}", self.target));
        }
        Ok(json!({ "key": key }))
    }

    /// Unites the lost writes of a record with it, and takes them off the list.
    async fn recover(
        &self,
        word: &str,
        receipt: Receipt,
        answer: &mut Answer<'_>,
    ) -> Result<serde_json::Value, Failure> {
        let keys = [Some(word.into()), resolve::value(word).ok()];
        let mut all = self.space.lost()?;
        all.retain(|lost| (lost.kind, &*lost.path) == (Kind::TABLE, self.path) && keys.contains(&lost.key));
        if all.is_empty() {
            let (target, space) = (self.target, self.space.name());
            return Err(Failure::other(format!("`rejoin lost {space}` lists no write of {target} {word}")));
        }
        for lost in all {
            settle(self.table.recover(&lost), receipt, answer).await?;
            self.space.forget_lost(&lost)?;
        }
        self.get(word)
    }

    async fn adopt(
        &self,
        map: &Self,
        receipt: Receipt,
        answer: &mut Answer<'_>,
    ) -> Result<serde_json::Value, Failure> {
        if !map.kinds()?.contains(&Kind::LWW_MAP) {
            let (target, space) = (map.target, self.space.name());
            return Err(Failure::other(format!(
                "there is no map at {target}; `rejoin ls {space}` lists the objects"
            )));
        }
        if map.path != self.path {
            self.space.batch(|batch| batch.check(self.view()?.object())).detach()?;
        }
        answer.wrote();
        let adopted = self.table.adopt(&self.space.map::<Value, Value>(map.path)).await?;
        confirm_all(&self.space, receipt).await?;
        if let Some(first) = adopted.skipped.first() {
            answer.note(format!(
                "{} stayed in the map alone, such as {}: a table takes no values that lack named fields, expire, or are too large",
                count(adopted.skipped.len() as u64, "key"),
                json!(first)
            ));
        }
        Ok(json!({ "copied": adopted.copied, "skipped": adopted.skipped }))
    }
}
