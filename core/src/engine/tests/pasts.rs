//! Tests of row history, from the log, from the feed, and without either.

use alloc::vec;

use super::*;
use crate::clock::Timestamp;
use crate::feed::Retention;
use crate::pasts::{Elements, Past, Pasts};

const LOG: u64 = 1 << 20;

fn pair(log_bytes: u64) -> Pair {
    Pair::new([engine(1, 1, log_bytes, MemoryStore::new()), engine(2, 2, log_bytes, MemoryStore::new())])
}

fn pasts(engine: &mut Engine<MemoryStore>, most: usize) -> Pasts {
    let object = Object::new(Kind(200), "t").unwrap();
    let elements = Elements { object: &object, first: &[], wanted: &|_| true };
    engine.pasts(&[elements], most).unwrap().remove(0)
}

fn past(engine: &mut Engine<MemoryStore>, row: u8) -> (Past, Option<Timestamp>) {
    let object = Object::new(Kind(200), "t").unwrap();
    let elements = Elements { object: &object, first: &[row], wanted: &|element| element == [row] };
    let Pasts { mut rows, more, since } = engine.pasts(&[elements], 9).unwrap().remove(0);
    assert_eq!((rows.len(), more), (1, 0));
    (rows.remove(0), since)
}

fn remove(engine: &mut Engine<MemoryStore>, row: u8) {
    let key = Object::new(Kind(200), "t").unwrap().row(&[row]).unwrap();
    let done = engine.write(NOW, |tx| tx.remove(key));
    assert!(done.is_ok_and(|(_, dot): ((), _)| dot.is_some()));
}

fn live(past: &Past) -> Vec<&[u8]> {
    past.live.iter().map(|entry| &*entry.payload).collect()
}

#[test]
fn history_has_overwritten_entries_and_who_replaced_them() {
    let mut pair = pair(LOG);
    write(&mut pair.engines[0], 1, "first");
    write(&mut pair.engines[0], 2, "other");
    pair.meet(1, |_, _| {});
    write(&mut pair.engines[1], 1, "second");
    pair.meet(2, |_, _| {});
    let [a, b] = [0, 1].map(|number| pair.engines[number].replica().unwrap());
    for number in [0, 1] {
        let (past, since) = past(&mut pair.engines[number], 1);
        assert_eq!((live(&past), since), (vec![&b"second"[..]], None));
        let [gone] = &past.gone[..] else { panic!("expected one overwritten entry: {past:?}") };
        let by = gone.by.expect("the log has it");
        assert_eq!((&*gone.entry.payload, gone.entry.dot.replica, by.author), (&b"first"[..], a, b));
        assert_eq!((by.wrote, by.time), (Some(past.live[0].dot), past.live[0].timestamp()));
    }
}

#[test]
fn the_winner_of_concurrent_writes_is_listed_first() {
    let mut pair = pair(LOG);
    write(&mut pair.engines[0], 1, "a");
    write(&mut pair.engines[1], 1, "b");
    pair.meet(1, |_, _| {});
    let (past, _) = past(&mut pair.engines[0], 1);
    assert_eq!((past.live.len(), past.gone.len()), (2, 0));
    assert!(past.live[0].rank() > past.live[1].rank());
}

#[test]
fn history_names_who_removed_a_row() {
    let mut pair = pair(LOG);
    write(&mut pair.engines[0], 1, "a");
    pair.meet(1, |_, _| {});
    remove(&mut pair.engines[1], 1);
    pair.meet(2, |_, _| {});
    let (past, _) = past(&mut pair.engines[0], 1);
    let by = past.gone[0].by.expect("the log has it");
    assert_eq!((live(&past).len(), by.author, by.wrote), (0, pair.engines[1].replica().unwrap(), None));
}

#[test]
fn the_feed_extends_history_and_incomplete_history_is_marked() {
    for has_feed in [false, true] {
        let mut pair = pair(0);
        if has_feed {
            pair.engines[0].keep_feed(Some(Retention { bytes: 1 << 20, millis: u64::MAX }));
        }
        write(&mut pair.engines[0], 1, "a");
        pair.save();
        write(&mut pair.engines[0], 1, "b");
        pair.save();
        let (past, since) = past(&mut pair.engines[0], 1);
        assert!(since.is_some(), "the history is incomplete");
        let gone: Vec<&[u8]> = past.gone.iter().map(|gone| &*gone.entry.payload).collect();
        assert_eq!((live(&past), gone), (vec![&b"b"[..]], if has_feed { vec![&b"a"[..]] } else { vec![] }));
    }
}

/// A bulk sync carries the live entries, but not who removed the others.
#[test]
fn a_removal_by_a_bulk_has_no_author() {
    let mut pair = Pair::new([engine(1, 1, LOG, MemoryStore::new()), engine(2, 2, 0, MemoryStore::new())]);
    write(&mut pair.engines[0], 1, "a");
    pair.meet(1, |_, _| {});
    remove(&mut pair.engines[1], 1);
    pair.meet(2, |_, _| {});
    let (past, _) = past(&mut pair.engines[0], 1);
    assert_eq!((live(&past).len(), past.gone.len(), past.gone[0].by), (0, 1, None));
}

#[test]
fn history_lists_the_most_recently_changed_rows() {
    let mut pair = pair(LOG);
    for row in 0..10 {
        write(&mut pair.engines[0], row, "a");
        pair.save();
    }
    remove(&mut pair.engines[0], 4);
    pair.save();
    let Pasts { rows, more, .. } = pasts(&mut pair.engines[0], 3);
    let told: Vec<u8> = rows.iter().map(|past| past.key.element()[0]).collect();
    assert_eq!((told, more), (vec![4, 9, 8], 7));
    assert!(rows[0].live.is_empty());
}

/// Regression: a device whose clock had been a year ahead kept dating its changes a year ahead.
#[test]
fn a_corrected_clock_dates_changes_correctly_again() {
    let (today, year) = (1_800_000_000_000, 365 * 24 * 3_600_000);
    let mut device = engine(1, 1, LOG, MemoryStore::new());
    let key = Object::new(Kind(200), "t").unwrap().row(&[1]).unwrap();
    // The last clock was reset by a dead battery.
    for (wall_ms, dated) in [(today + year, today + year), (today, today), (5, today)] {
        device.correct_clock(wall_ms);
        device.write(Now { wall_ms, ..NOW }, |tx| tx.put(key.clone(), Payload::default())).unwrap();
        assert_eq!(past(&mut device, 1).0.live[0].timestamp().millis(), dated);
    }
}
