//! Writes and reads each data type of the release. This file is compiled for both versions.

use std::ops::ControlFlow;
use std::time::Duration;

use fastrand::Rng;

use super::version::Value;
use super::version::crdt::document::text;
use super::version::crdt::{
    BoundedCounterView, DocumentView, FlagView, GCounterView, Keys, ListView, LogView, LwwMapView,
    LwwRegisterView, MvRegisterView, OnceKey, OrSetView, PnCounterView, QueueView, Terms,
};
use super::version::engine::{ReadError, Reader, Transaction, WriteError};
use super::version::store::MemoryStore;

type Rows<'a> = Transaction<'a, MemoryStore>;

/// The path of the map, which some devices index.
pub(super) const MAP: &str = "map";

/// Each data type has one object. Its path is the name of its view.
macro_rules! view {
    ($view:ident) => {
        $view::at(stringify!($view)).expect("a path")
    };
}

fn map() -> LwwMapView {
    LwwMapView::at(MAP).expect("a path")
}

/// The seeds of all writes.
fn journal() -> OrSetView {
    OrSetView::at("journal").expect("a path")
}

fn value(rng: &mut Rng) -> Value {
    match rng.u8(..5) {
        0 => rng.i64(..).into(),
        1 => rng.f64().into(),
        2 => Value::Bytes((0..rng.usize(..300)).map(|_| rng.u8(..)).collect()),
        3 => "grüße ".repeat(rng.usize(..100)).into(),
        _ => Value::Map([("rank".into(), rng.i64(0..9).into())].into()),
    }
}

pub(super) fn note(rows: &mut Rows<'_>, seed: u64) -> Result<(), WriteError> {
    journal().insert(rows, seed.cast_signed())
}

/// Changes one object. Few keys are used, so that devices conflict.
pub(super) fn write(rows: &mut Rows<'_>, rng: &mut Rng) -> Result<(), WriteError> {
    let (key, lifetime) = (rng.i64(0..12), Duration::from_millis(rng.u64(1..3000)));
    match rng.u8(..24) {
        0..3 => map().put(rows, key, value(rng)),
        3 => map().put_for(rows, key, value(rng), lifetime),
        4 => map().remove(rows, key),
        5 => (0..rng.i64(0..60)).try_for_each(|key| map().put(rows, key, rng.i64(0..9))),
        6 => map().clear(rows),
        7 => view!(OrSetView).insert(rows, key),
        8 => view!(OrSetView).remove(rows, key),
        9 => view!(GCounterView).add(rows, rng.u64(..9)),
        10 => view!(PnCounterView).add(rows, key - 6),
        11 => view!(PnCounterView).add_once(rows, &OnceKey::new(&key.to_string()), key).map(drop),
        12 if rng.bool() => view!(FlagView).enable(rows),
        12 => view!(FlagView).disable(rows),
        13 => view!(LwwRegisterView).put(rows, value(rng)),
        14 => view!(MvRegisterView).put(rows, value(rng)),
        15 if rng.bool() => view!(BoundedCounterView).increment(rows, 3),
        15 => view!(BoundedCounterView).decrement(rows, 2),
        16 => view!(LogView).append(rows, value(rng)).map(drop),
        17..20 => write_list(rows, rng),
        20..22 => write_queue(rows, rng),
        _ => write_document(rows, rng),
    }
}

fn write_list(rows: &mut Rows<'_>, rng: &mut Rng) -> Result<(), WriteError> {
    let list = view!(ListView);
    let items = list.items(rows)?;
    match (rng.choice(&items), rng.u8(..6)) {
        (Some(item), 0) => list.remove(rows, item.id),
        (Some(item), 1) => list.set(rows, item.id, value(rng)),
        (Some(item), 2) => list.move_to(rows, item.id, rng.usize(..items.len())),
        _ => list.insert(rows, rng.usize(..=items.len()), value(rng)).map(drop),
    }
}

fn write_queue(rows: &mut Rows<'_>, rng: &mut Rng) -> Result<(), WriteError> {
    let (queue, mut jobs) = (view!(QueueView), Vec::new());
    queue.visit(rows, |job| keep(&mut jobs, job.id))?;
    match (rng.choice(&jobs), rng.u8(..5)) {
        (Some(job), 0) => queue.claim(rows, job, Duration::from_secs(3600)).map(drop),
        (Some(job), 1) => queue.ack(rows, job).map(drop),
        (Some(job), 2) => queue.bury(rows, job, None, "failed").map(drop),
        _ => queue.push(rows, value(rng), &Terms::default()).map(drop),
    }
}

fn write_document(rows: &mut Rows<'_>, rng: &mut Rng) -> Result<(), WriteError> {
    let mut document = view!(DocumentView).load(rows)?;
    let length = text(document.doc(), "body")?.map_or(0, |text| text.len());
    let at = rng.usize(..=length);
    match rng.u8(..6) {
        0 => document.save(rows).map(drop),
        _ => document.splice(rows, "body", at, rng.usize(..=(length - at).min(2)), &rng.u16(..).to_string()),
    }
}

fn keep<T>(all: &mut Vec<T>, item: T) -> ControlFlow<()> {
    all.push(item);
    ControlFlow::Continue(())
}

/// Returns the content of each object.
pub(super) fn read(rows: &Reader<'_, MemoryStore>) -> Result<Vec<String>, ReadError> {
    let (mut entries, mut elements, mut lines, mut jobs) = (Vec::new(), Vec::new(), Vec::new(), Vec::new());
    map().visit(rows, &Keys::All, |key, value| keep(&mut entries, (key, value)))?;
    view!(OrSetView).visit(rows, &Keys::All, |element| keep(&mut elements, element))?;
    view!(LogView).visit(rows, None, |line| {
        let line = (line.place, line.value);
        let is_repeated = super::REPEATS_LOG_ENTRIES && lines.contains(&line);
        crate::REPEATED_LOG_ENTRIES.set(crate::REPEATED_LOG_ENTRIES.get() + u64::from(is_repeated));
        if is_repeated { ControlFlow::Continue(()) } else { keep(&mut lines, line) }
    })?;
    let lines: Vec<Value> = lines.into_iter().map(|(_, value)| value).collect();
    view!(QueueView).visit(rows, |job| keep(&mut jobs, (job.value, job.stage)))?;
    let items: Vec<Value> = view!(ListView).items(rows)?.into_iter().map(|item| item.value).collect();
    Ok(vec![
        format!("map {entries:?}"),
        format!("set {elements:?}"),
        format!("log {lines:?}"),
        format!("queue {jobs:?}"),
        format!("list {items:?}"),
        format!("g-counter {}", view!(GCounterView).value(rows)?),
        format!("counter {}", view!(PnCounterView).value(rows)?),
        format!("bounded {:?}", view!(BoundedCounterView).rights(rows)?),
        format!("flag {}", view!(FlagView).is_enabled(rows)?),
        format!("register {:?}", view!(LwwRegisterView).get(rows)?),
        format!("values {:?}", view!(MvRegisterView).values(rows)?),
        format!("document {:?}", text(view!(DocumentView).load(rows)?.doc(), "body")?),
    ])
}

/// Returns the seeds that were [noted](note).
pub(super) fn notes(rows: &Reader<'_, MemoryStore>) -> Result<Vec<u64>, ReadError> {
    let mut seeds = Vec::new();
    journal().visit(rows, &Keys::All, |seed| match seed {
        Value::Int(seed) => keep(&mut seeds, seed.cast_unsigned()),
        other => panic!("{other:?} is no seed"),
    })?;
    Ok(seeds)
}
