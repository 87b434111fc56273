//! Writes the checked rows of one object. Rows that already have the value are skipped, and nothing is deleted.

use std::collections::BTreeMap;
use std::vec::IntoIter;

use rejoin::core::crdt::{
    BoundedCounterView, FencedView, FlagView, GCounterView, Hold, ItemId, ListEnd, ListView, LogView,
    LwwMapView, LwwRegisterView, MvRegisterView, OnceKey, OrSetView, PnCounterView, QueueView,
};
use rejoin::core::engine::WriteError;
use rejoin::core::row::{DataError, Kind, WriteRows};
use rejoin::{Commit, JobId, Result, Space, Terms, Value};
use rejoin_forms::text::Whole;
use serde_json::json;

use super::document;
use super::records::RecordWriter;
use super::row::Row;

/// The start of the paths of the registers that say how far a map was adopted.
const ADOPTED: &str = "rejoin/adopted/";

pub(super) struct Writer<'a> {
    space: &'a Space,
    path: &'a str,
    kind: Kind,
    force: bool,
    /// For a list, by the hash of a value.
    items: BTreeMap<OnceKey, EqualItems>,
    end: ListEnd,
    /// The view of a map, and whether it was empty at the first row. An empty map needs no lookups, because no key repeats.
    map: Option<(LwwMapView, bool)>,
    pub(super) records: RecordWriter,
}

/// The items of a list that have one value.
#[derive(Default)]
struct EqualItems {
    /// Those that the list had before the import, sorted.
    had: Vec<ItemId>,
    /// How many the input has so far.
    seen: usize,
    /// How many ids were derived from the value.
    derived: u64,
}

fn hash(value: &Value) -> OnceKey {
    OnceKey::new(&format!("import {}", json!(value)))
}

impl<'a> Writer<'a> {
    pub(super) fn new(
        space: &'a Space,
        path: &'a str,
        kind: Kind,
        force: bool,
        holds: &[Hold],
    ) -> Result<Self> {
        let mut items = BTreeMap::<_, EqualItems>::new();
        if kind == Kind::LIST {
            for (id, value) in space.list(path).items()? {
                items.entry(hash(&value)).or_default().had.push(id);
            }
            items.values_mut().for_each(|equal| equal.had.sort_unstable());
        }
        Ok(Self {
            space,
            path,
            kind,
            force,
            items,
            end: ListEnd::default(),
            map: None,
            records: RecordWriter::new(path, force, holds)?,
        })
    }

    /// Takes the rows that fit into one transaction, which returns how many of them changed.
    pub(super) fn write(&mut self, rows: &mut IntoIter<Row>) -> Commit<usize> {
        if let [Row::Document(json, texts)] = rows.as_slice() {
            let changed = document::import(&self.space.document(self.path), json, texts.as_ref());
            rows.next();
            return self.space.batch(|_| changed.map(usize::from));
        }
        if let [Row::Text(json)] = rows.as_slice() {
            let whole: Whole = serde_json::from_slice(json).expect("it was parsed before");
            rows.next();
            let commit = self.space.text(self.path).set_spans(&whole.into_spans());
            let changed = usize::from(commit.is_change());
            return self.space.batch(|_| commit.detach().map(|()| changed));
        }
        self.space.batch(|batch| {
            let tx = batch.rows();
            tx.force(self.force);
            if self.kind == Kind::LIST {
                tx.track_rows();
                return self.push_missing(tx, rows);
            }
            let mut changed = 0;
            while !tx.is_half_full()
                && let Some(row) = rows.next()
            {
                changed += usize::from(self.row(tx, row)?);
            }
            Ok(changed)
        })
    }

    /// Returns the number of pushed items. Their ids are derived from their values, so two devices that import one file get one list.
    fn push_missing(
        &mut self,
        tx: &mut impl WriteRows<Error = WriteError>,
        rows: &mut IntoIter<Row>,
    ) -> Result<usize> {
        let list = ListView::at(self.path)?;
        list.find_end(tx, &mut self.end)?;
        let before = self.end.items();
        for row in rows {
            let Row::Plain(value) = row else { continue };
            let key = hash(&value);
            let EqualItems { had, seen, derived } = self.items.entry(key).or_default();
            *seen += 1;
            let mut is_missing = *seen > had.len();
            while is_missing {
                *derived += 1;
                let id = list.push_at(tx, &mut self.end, Some(&key.act(*derived)), &value)?;
                // An equal item with this id has already been counted. An edited one stands for this row.
                is_missing = had.binary_search(&id).is_ok();
            }
        }
        Ok(self.end.items() - before)
    }

    fn row(&mut self, tx: &mut impl WriteRows<Error = WriteError>, row: Row) -> Result<bool> {
        let path = self.path;
        match row {
            Row::Entry(key, value) => self.entry(tx, key, value),
            Row::Record(key, fields) => self.records.write(tx, &key, fields),
            Row::Logged(place, value) => Ok(LogView::at(path)?.import(tx, place, &value)?),
            Row::Job { id, value, stage, tries, trouble } => {
                let id = JobId::from_bytes(&id).expect("it was an id");
                Ok(QueueView::at(path)?.import(tx, &id, &value, (stage, tries, trouble.as_deref()))?)
            }
            Row::Plain(value) => self.plain(tx, value),
            Row::Text(_) | Row::Document(..) => {
                unreachable!("a text or a document is the only row of its object")
            }
        }
    }

    fn entry(
        &mut self,
        tx: &mut impl WriteRows<Error = WriteError>,
        key: Value,
        value: Value,
    ) -> Result<bool> {
        let (map, was_empty) = match &mut self.map {
            Some(known) => known,
            none => {
                let map = LwwMapView::at(self.path)?;
                let is_empty = map.is_empty(tx)?;
                none.insert((map, is_empty))
            }
        };
        let is_new = *was_empty
            || self.force
            || map.get(tx, key.clone())?.as_ref() != Some(&value)
            || map.expires(tx, key.clone())?.is_some();
        if is_new {
            map.put(tx, key, value)?;
        }
        Ok(is_new)
    }

    fn plain(&self, tx: &mut impl WriteRows<Error = WriteError>, value: Value) -> Result<bool> {
        let path = self.path;
        match self.kind {
            Kind::OR_SET => {
                let set = OrSetView::at(path)?;
                let stays = set.contains(tx, value.clone())? && set.expires(tx, value.clone())?.is_none();
                self.unless(stays, || set.insert(tx, value))
            }
            Kind::LWW_REGISTER => {
                let register = LwwRegisterView::at(path)?;
                let stays = register.get(tx)?.as_ref() == Some(&value) && register.expires(tx)?.is_none();
                self.unless(stays, || register.put(tx, value))
            }
            Kind::MV_REGISTER => {
                let register = MvRegisterView::at(path)?;
                let values = register.values(tx)?;
                // An older progress would let the next `table adopt` revive removed records.
                if path.starts_with(ADOPTED) && !values.is_empty() {
                    return Ok(false);
                }
                self.unless(values.first() == Some(&value), || register.put(tx, value))
            }
            Kind::FENCED => {
                let fenced = FencedView::at(path)?;
                let (token, value) = crate::commands::fenced::exported(&value).expect("it was checked");
                let shows = fenced.get(tx)? == Some((token, value.clone()));
                Ok((!shows || self.force) && fenced.put(tx, token, value.clone())?)
            }
            Kind::FLAG => {
                let (flag, on) = (FlagView::at(path)?, value == Value::Bool(true));
                let exists = !tx.entries(&flag.object().row(&[])?)?.is_empty();
                self.unless(exists && flag.is_enabled(tx)? == on, || {
                    if on { flag.enable(tx) } else { flag.disable(tx) }
                })
            }
            Kind::LOG => Ok(LogView::at(path)?.append(tx, value).map(|_| true)?),
            Kind::QUEUE => Ok(QueueView::at(path)?.push(tx, value, &Terms::default()).map(|_| true)?),
            _ => self.count_to(tx, value.as_i64().expect("it was checked")),
        }
    }

    /// Adds the difference to a counter.
    fn count_to(&self, tx: &mut impl WriteRows<Error = WriteError>, wanted: i64) -> Result<bool> {
        if self.kind == Kind::G_COUNTER {
            let counter = GCounterView::at(self.path)?;
            let missing = wanted.unsigned_abs().saturating_sub(counter.value(tx)?);
            return Ok(counter.add(tx, missing).map(|()| missing > 0)?);
        }
        if self.kind == Kind::BOUNDED_COUNTER {
            let counter = BoundedCounterView::at(self.path)?;
            let now = counter.value(tx)?;
            let change =
                if wanted < now { BoundedCounterView::decrement } else { BoundedCounterView::increment };
            return Ok(change(&counter, tx, wanted.abs_diff(now)).map(|()| wanted != now)?);
        }
        let counter = PnCounterView::at(self.path)?;
        let now = counter.value(tx)?;
        let difference = wanted.checked_sub(now).ok_or(DataError::CounterFull)?;
        // Use an idempotency key, so that the same import on two devices counts once.
        if !counter.add_once(tx, &OnceKey::new(&format!("import {now} {wanted}")), difference)? {
            counter.add(tx, difference)?;
        }
        Ok(difference != 0)
    }

    fn unless(&self, shows: bool, write: impl FnOnce() -> Result<(), WriteError>) -> Result<bool> {
        if shows && !self.force { Ok(false) } else { Ok(write().map(|()| true)?) }
    }
}
