//! A workload that uses data types: lists, logs, bounded counters, documents, texts, queues, tables, fenced values, and maps with expiring rows.
//!
//! It runs in some of the schedules that have a change feed.
//!
//! The oracle records these transactions as ordinary rows, so all its checks apply. This module also checks the guarantees of the
//! types:
//!
//! * A bounded counter is never negative unless an id has forked, regardless of crashes, restores and renames.
//! * A list shows each item once, and a log is in order.
//! * A row is visible exactly until it expires, and is removed only after a further delay.
//! * No local write and no undo lowers the token of a fenced value.
//! * An immediate undo restores the previous state.
//!
//! The fork ledger identifies puts by the number at the start of each payload. Payloads of data types have no number, so the
//! ledger ignores them.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::ControlFlow;
use std::time::Duration;

use rejoin_core::crdt::{BoundedCounterView, ItemId, Keys, ListView, LogView, LwwMapView};
use rejoin_core::engine::{Now, ReadError, WriteError};
use rejoin_core::row::{DataError, Entry, Fields, Kind, Payload, ReadRows, RowKey, WriteRows, expiry};
use rejoin_core::{ReplicaId, Value};

use crate::counters::Sometimes;
use crate::draw::Draw;
use crate::machine::Machine;
use crate::oracle::{Violation, broken};
use crate::rows::Rows;
use crate::workload::Done;
use crate::world::World;
use crate::{documents, fences, jobs, records, texts};

/// The objects of this workload.
struct Views {
    list: ListView,
    log: LogView,
    stock: BoundedCounterView,
    map: LwwMapView,
}

impl Views {
    fn new() -> Self {
        let path = "views/x";
        Self {
            list: ListView::at(path).expect("a path"),
            log: LogView::at(path).expect("a path"),
            stock: BoundedCounterView::at(path).expect("a path"),
            map: LwwMapView::at(path).expect("a path"),
        }
    }
}

/// Returns true if a row belongs to a data type. The plain workload uses kinds that no view claims.
pub fn is_view(key: &RowKey) -> bool {
    key.kind().0 < 200
}

impl World {
    /// Sometimes follows a transaction of plain rows with one that uses data types.
    pub(crate) fn maybe_use_views(&mut self, number: usize) -> Result<(), Violation> {
        let Some(feeds) = self.feeds.as_mut().filter(|feeds| feeds.views) else { return Ok(()) };
        if !feeds.draw.chance(350) {
            return Ok(());
        }
        let mut draw = Draw::new(feeds.draw.number(), 0);
        let others: Vec<ReplicaId> =
            self.machines.iter().filter_map(crate::machine::Machine::replica).collect();
        let Self { machines, now, .. } = self;
        let machine = &mut machines[number];
        let clocks = machine.now(*now);
        let before = Shown::at(machine, clocks)?;
        let rows = sound(machine.rows().map_err(ReadError::from))?;
        let fence = sound(fences::token(&machine.engine().reader_at(clocks)))?;
        let written = machine.engine_mut().write(clocks, |tx| {
            let mut rows = Rows::new(tx);
            let words = act(&mut rows, &others, &mut draw)?;
            Ok::<_, WriteError>((rows.done(), words))
        });
        let ((done, words), dot) = match written {
            Ok(written) => written,
            // Expected errors: a decrement without rights, or a move of a removed item.
            Err(WriteError::Data(DataError::NoRights { .. } | DataError::NoItem)) => {
                return self.after(number);
            }
            // A data type may reject damaged data.
            Err(WriteError::Data(_)) if self.hostile => return self.after(number),
            Err(error) => return broken("write", format!("a data type was refused: {error}")),
        };
        let now = sound(machine.rows().map_err(ReadError::from))?;
        self.counters.saw(Sometimes::ViewUsed);
        let say =
            format_args!("uses types {dot:?}: {:?}", done.iter().map(|(key, _)| key).collect::<Vec<_>>());
        self.trace.note(self.now, number, b"views", say);
        self.record(number, &done, dot, Some(BTreeMap::new()))?;
        self.after(number)?;
        let fence = self.check_fence(number, fence)?;
        if let Some(dot) = dot {
            let author = self.oracle.record.enter(dot.replica, number);
            self.wrote_words(author, dot.seq, words);
            let after = Shown::at(&self.machines[number], clocks)?;
            // Queue operations and these text edits are not in the undo history, and a row that is put and removed in one transaction is no change.
            if changed(&rows, &now).iter().any(|(key, _)| ![Kind::QUEUE, Kind::TEXT].contains(&key.kind())) {
                self.maybe_take_back(number, &mut draw, [&before, &after])?;
            }
        }
        self.check_fence(number, fence)?;
        self.sweep(number)?;
        self.check_views(number)
    }

    /// Returns the token of the fenced value, which must be at least `before`.
    fn check_fence(&self, number: usize, before: u64) -> Result<u64, Violation> {
        let machine = &self.machines[number];
        let token = sound(fences::token(&machine.engine().reader_at(machine.now(self.now))))?;
        if token < before && !self.hostile {
            return broken("fence", format!("the token fell from {before} to {token}"));
        }
        Ok(token)
    }

    /// Sometimes undoes and redoes the last transaction. No other write intervened, so the states must equal `before` and
    /// `after`.
    fn maybe_take_back(
        &mut self,
        number: usize,
        draw: &mut Draw,
        [before, after]: [&Shown; 2],
    ) -> Result<(), Violation> {
        // The first call only enables undo. Earlier writes cannot be undone.
        if self.machines[number].engine().undo_limit() == 0 {
            let kept = self.machines[number].engine_mut().keep_undo(20);
            kept.or_else(|error| broken("write", format!("undo is refused: {error}")))?;
            return self.after(number);
        }
        let turns = usize::try_from(draw.below(3)).unwrap_or(0);
        for (turn, wanted) in [before, after].into_iter().take(turns).enumerate() {
            let (machine, now) = (&mut self.machines[number], self.now);
            let clocks = machine.now(now);
            let rows = sound(machine.rows().map_err(ReadError::from))?;
            let engine = machine.engine_mut();
            let undone = if turn == 0 { engine.undo(clocks) } else { engine.redo(clocks) };
            let (undone, dot) =
                undone.or_else(|error| broken("write", format!("undo is refused: {error}")))?;
            if undone.is_none() {
                return broken("undo", "what was just done cannot be taken back");
            }
            let done = changed(&rows, &sound(machine.rows().map_err(ReadError::from))?);
            let is = Shown::at(machine, clocks)?;
            if is != *wanted {
                return broken("undo", format!("turn {turn} shows {is:?}, not {wanted:?}"));
            }
            self.counters.saw(Sometimes::TakenBack);
            self.record(number, &done, dot, Some(BTreeMap::new()))?;
            self.after(number)?;
        }
        Ok(())
    }

    /// Lets a machine remove long-expired rows, as a host does periodically.
    fn sweep(&mut self, number: usize) -> Result<(), Violation> {
        let Self { machines, now, .. } = self;
        let machine = &mut machines[number];
        let before: BTreeMap<_, _> = sound(machine.rows().map_err(ReadError::from))?.into_iter().collect();
        let (clocks, leave) = (machine.now(*now), machine.config.sweep_after_ms);
        let swept = machine.engine_mut().sweep(clocks);
        let swept = swept.or_else(|error| broken("write", format!("a sweep was refused: {error}")))?;
        for key in &swept.rows {
            let is_over = |entry: &Entry| {
                expiry(key.kind(), &entry.payload).is_some_and(|at| at + leave <= clocks.wall_ms)
            };
            if !before.get(key).is_some_and(|row| row.iter().all(is_over)) {
                return broken("expiry", format!("{key:?} was removed before its time"));
            }
        }
        if swept.dot.is_some() {
            self.counters.saw(Sometimes::Swept);
        }
        let done = swept.rows.into_iter().map(|key| (key, None)).collect();
        self.record(number, &done, swept.dot, Some(BTreeMap::new()))?;
        self.after(number)
    }

    /// Checks the guarantees of the data types on one machine.
    pub(crate) fn check_views(&self, number: usize) -> Result<(), Violation> {
        if self.feeds.as_ref().is_none_or(|feeds| !feeds.views) {
            return Ok(());
        }
        let (views, clocks) = (Views::new(), self.machines[number].now(self.now));
        let reader = self.machines[number].engine().reader_at(clocks);
        let items = sound(views.list.items(&reader))?;
        let names: BTreeSet<String> = items.iter().map(|item| item.id.to_string()).collect();
        if names.len() != items.len() {
            return broken("list", "an item is shown twice");
        }
        let lines = sound(views.log.tail(&reader, usize::MAX))?;
        if !lines.is_sorted_by(|one, next| one.place <= next.place) {
            return broken("log", "entries are not in the order of their places");
        }
        sound(jobs::check(&reader))??;
        let stock = sound(views.stock.value(&reader))?;
        if stock < 0 && self.oracle.exact {
            return broken("bound", format!("the bounded counter stands at {stock}"));
        }
        for (key, row) in sound(self.machines[number].rows().map_err(ReadError::from))? {
            let lasts =
                |entry: &&Entry| expiry(key.kind(), &entry.payload).is_none_or(|at| at > clocks.wall_ms);
            if is_view(&key) && sound(reader.entries(&key))?.len() != row.iter().filter(lasts).count() {
                return broken("expiry", format!("{key:?} does not show what has not expired"));
            }
        }
        Ok(())
    }
}

/// The visible state of the types that undo restores exactly.
#[derive(Debug, PartialEq)]
struct Shown {
    list: Vec<(ItemId, Value)>,
    log: Vec<Value>,
    map: Vec<(Value, Value)>,
    table: Vec<(Value, Fields)>,
}

impl Shown {
    fn at(machine: &Machine, clocks: Now) -> Result<Self, Violation> {
        let (views, reader) = (Views::new(), machine.engine().reader_at(clocks));
        let list = sound(views.list.items(&reader))?;
        let log = sound(views.log.tail(&reader, usize::MAX))?;
        let mut map = Vec::new();
        sound(views.map.visit(&reader, &Keys::All, |key, value| {
            map.push((key, value));
            ControlFlow::Continue(())
        }))?;
        let list = list.into_iter().map(|item| (item.id, item.value)).collect();
        Ok(Self {
            list,
            log: log.into_iter().map(|line| line.value).collect(),
            map,
            table: sound(records::shown(&reader))?,
        })
    }
}

/// Returns the rows that a local transaction changed between two states.
fn changed(before: &[(RowKey, Vec<Entry>)], after: &[(RowKey, Vec<Entry>)]) -> Done {
    let before: BTreeMap<&RowKey, &Vec<Entry>> = before.iter().map(|(key, row)| (key, row)).collect();
    let after: BTreeMap<&RowKey, &Vec<Entry>> = after.iter().map(|(key, row)| (key, row)).collect();
    let gone = before.keys().filter(|key| !after.contains_key(*key)).map(|key| ((*key).clone(), None));
    let new = after.iter().filter(|(key, row)| before.get(*key) != Some(*row));
    let new = new.map(|(key, row)| ((*key).clone(), row.first().map(|entry| entry.payload.clone())));
    let all: BTreeMap<RowKey, Option<Payload>> = gone.chain(new).collect();
    all.into_iter().collect()
}

fn sound<T>(read: Result<T, ReadError>) -> Result<T, Violation> {
    read.or_else(|error| broken("store", format!("{error}")))
}

fn act(tx: &mut Rows<'_, '_>, others: &[ReplicaId], draw: &mut Draw) -> Result<Vec<String>, WriteError> {
    let (views, mut words) = (Views::new(), Vec::new());
    // This loads the whole document.
    if draw.chance(300) {
        words.extend(documents::write(tx, draw)?);
    }
    if draw.chance(300) {
        jobs::write(tx, draw)?;
    }
    for _ in 0..draw.range(1, 3) {
        let items = views.list.items(tx)?;
        let item = draw.pick(&items).map(|item| item.id);
        let value = i64::try_from(draw.below(1 << 40)).unwrap_or(0);
        match (draw.below(15), item) {
            (0 | 1, _) => drop(views.list.push(tx, value)?),
            (2, _) => drop(views.list.insert(tx, draw.index(items.len() + 1), value)?),
            (3, Some(item)) => views.list.set(tx, item, value)?,
            (4, Some(item)) => views.list.move_to(tx, item, draw.index(items.len()))?,
            (5, Some(item)) => views.list.remove(tx, item)?,
            (6, _) => drop(views.log.append(tx, value)?),
            (7, _) => {
                let lines = views.log.tail(tx, 4)?;
                if let Some(line) = draw.pick(&lines) {
                    views.log.trim(tx, &line.place, 100)?;
                }
            }
            (8, _) => views.stock.increment(tx, draw.range(1, 20))?,
            (9, _) => match draw.pick(others) {
                Some(other) if *other != tx.author() => views.stock.transfer(tx, other, draw.range(1, 5))?,
                _ => {}
            },
            (10 | 11, _) => {
                let lives = Duration::from_millis(draw.magnitude(1, 100_000));
                views.map.put_for(tx, i64::try_from(draw.below(5)).unwrap_or(0), value, lives)?;
            }
            (12, _) => views.map.put(tx, i64::try_from(draw.below(5)).unwrap_or(0), value)?,
            _ => views.stock.decrement(tx, draw.range(1, 6))?,
        }
    }
    if draw.chance(400) {
        records::write(tx, draw)?;
    }
    // Draws from a copy, so that the other types act as they do in the saved schedules.
    let mut copy = draw.clone();
    if copy.chance(300) {
        fences::write(tx, &mut copy)?;
    }
    if copy.chance(600) {
        words.extend(texts::write(tx, &mut copy)?);
    }
    Ok(words)
}
