//! Tests of the change feed: its records, its retention and its gaps.

use alloc::string::ToString;
use alloc::vec::Vec;
use core::ops::ControlFlow;

use super::*;
use crate::codec;
use crate::feed::{Cursor, Record, Retention};
use crate::sort;
use crate::state::meta::meta_key;

const ALL: Retention = Retention { bytes: u64::MAX, millis: u64::MAX };

fn with_feed(device: u8, retention: Retention) -> Engine<MemoryStore> {
    let mut engine = engine(device, device, 0, MemoryStore::new());
    engine.keep_feed(Some(retention));
    engine
}

fn pair(retention: Retention) -> Pair {
    let mut pair = Pair::new([with_feed(1, retention), engine(2, 2, 0, MemoryStore::new())]);
    pair.save();
    pair
}

fn read(engine: &Engine<MemoryStore>, after: &Cursor) -> Option<Vec<Record>> {
    let mut records = Vec::new();
    let end = engine.read_feed(after, &mut |record| {
        records.push(record);
        ControlFlow::Continue(())
    });
    end.unwrap().map(|_| records)
}

fn payloads(entries: &[Entry]) -> Vec<&[u8]> {
    entries.iter().map(|entry| &*entry.payload).collect()
}

#[test]
fn the_feed_has_old_and_new_entries_of_local_and_remote_commits() {
    let mut pair = pair(ALL);
    let begin = pair.engines[0].feed_end().unwrap();
    write(&mut pair.engines[0], 1, "one");
    write(&mut pair.engines[0], 2, "two");
    pair.save();
    write(&mut pair.engines[0], 1, "uno");
    pair.save();
    // A bulk sync, because neither side keeps a log.
    write(&mut pair.engines[1], 1, "eins");
    write(&mut pair.engines[1], 3, "drei");
    pair.save();
    pair.meet(1, |_, _| {});
    let records = read(&pair.engines[0], &begin).unwrap();
    let told: Vec<_> = records
        .iter()
        .map(|record| {
            let local = record.origin.map(|origin| origin.local);
            (record.key.element()[0], payloads(&record.before), payloads(&record.after), local, record.commit)
        })
        .collect();
    let mut both: [&[u8]; 2] = [b"uno", b"eins"];
    sort::by_key(&mut both, |payload| told[3].2[0] != *payload);
    let none: Vec<&[u8]> = Vec::new();
    assert_eq!(
        told,
        [
            (1, none.clone(), alloc::vec![b"one".as_slice()], Some(true), 1),
            (2, none.clone(), alloc::vec![b"two".as_slice()], Some(true), 1),
            (1, alloc::vec![b"one".as_slice()], alloc::vec![b"uno".as_slice()], Some(true), 3),
            (1, alloc::vec![b"uno".as_slice()], both.to_vec(), None, 4),
            (3, none, alloc::vec![b"drei".as_slice()], None, 4),
        ]
    );
    assert_eq!(
        read(&pair.engines[0], &records[2].cursor).unwrap(),
        records[3..],
        "a read can start at any cursor"
    );
    assert_eq!(read(&pair.engines[0], &pair.engines[0].feed_end().unwrap()).unwrap(), []);
    pair.engines[0].check().unwrap();
}

#[test]
fn the_feed_keeps_its_byte_limit_and_reports_gaps() {
    let mut pair = pair(Retention { bytes: 1000, millis: u64::MAX });
    let begin = pair.engines[0].feed_end().unwrap();
    for n in 0..40 {
        write(&mut pair.engines[0], n % 5, "some text");
        pair.save();
    }
    assert_eq!(read(&pair.engines[0], &begin), None, "a gap");
    let end = pair.engines[0].feed_end().unwrap();
    let kept = (1..=40).filter(|back| {
        let records = pair.engines[0].store_mut().get(store::Table::Feed, &(41_u64 - back).to_be_bytes());
        records.unwrap().is_some()
    });
    assert!((2..12).contains(&kept.count()), "about a thousand bytes");
    pair.engines[0].check().unwrap();
    // A commit above the retention is a gap for all readers. Later commits are readable.
    (0..100).for_each(|n| write(&mut pair.engines[0], n, "much at once"));
    pair.save();
    assert_eq!(read(&pair.engines[0], &end), None);
    let end = pair.engines[0].feed_end().unwrap();
    write(&mut pair.engines[0], 1, "more");
    pair.save();
    assert_eq!(read(&pair.engines[0], &end).unwrap().len(), 1);
    pair.engines[0].check().unwrap();
}

#[test]
fn old_feed_records_expire_by_wall_time() {
    let mut engine = with_feed(1, Retention { bytes: u64::MAX, millis: 1000 });
    let save = |engine: &mut Engine<MemoryStore>, wall_ms: u64, value: &str| {
        let key = Object::new(Kind(200), "t").unwrap().row(&[1]).unwrap();
        let now = Now { mono_ms: 1, wall_ms };
        let payload = Payload::new(value.as_bytes()).unwrap();
        let _ = engine.write(now, |tx| tx.put(key, payload)).map_err(|error: WriteError| panic!("{error}"));
        while let Some(output) = engine.poll_output() {
            if let Output::Persist(commit) = output {
                let result = engine.store_mut().apply(&commit);
                engine.handle(now, Input::Persisted { commit: commit.id, result });
            }
        }
        engine.feed_end().unwrap()
    };
    let first = save(&mut engine, 10_000, "a");
    save(&mut engine, 10_500, "b");
    assert_eq!(read(&engine, &first).unwrap().len(), 1);
    save(&mut engine, 11_100, "c");
    assert_eq!(
        read(&engine, &first).unwrap().len(),
        2,
        "only the first record has expired, and the cursor is past it"
    );
    save(&mut engine, 12_000, "d");
    assert_eq!(read(&engine, &first), None);
    engine.check().unwrap();
}

#[test]
fn a_cursor_from_another_history_gets_a_gap() {
    let mut pair = pair(ALL);
    write(&mut pair.engines[0], 1, "before");
    pair.save();
    let (image, shared) = (pair.engines[0].store_mut().clone(), pair.engines[0].feed_end().unwrap());
    write(&mut pair.engines[0], 1, "the first way");
    pair.save();
    let first = pair.engines[0].feed_end().unwrap();
    pair.engines[0] = engine(1, 9, 0, image);
    write(&mut pair.engines[0], 1, "another way");
    pair.save();
    assert_eq!(pair.engines[0].feed_end().unwrap().position(), first.position());
    assert_eq!(read(&pair.engines[0], &first), None, "same number, other history");
    assert_eq!(read(&pair.engines[0], &shared).unwrap().len(), 1, "the shared prefix is still valid");
}

#[test]
fn a_disabled_feed_is_deleted_and_restarts_when_enabled() {
    let mut pair = pair(ALL);
    let begin = pair.engines[0].feed_end().unwrap();
    write(&mut pair.engines[0], 1, "noted");
    pair.save();
    pair.engines[0].keep_feed(None);
    pair.save();
    assert_eq!((pair.engines[0].feed_end(), pair.engines[0].feed_retention()), (None, None));
    let mut left = 0;
    let count = pair.engines[0].store_mut().scan(store::Table::Feed, &[], &mut |_, _| {
        left += 1;
        ControlFlow::Continue(())
    });
    assert_eq!((count.is_ok(), left), (true, 0));
    write(&mut pair.engines[0], 1, "not noted");
    pair.save();
    pair.engines[0].keep_feed(Some(ALL));
    pair.save();
    assert_eq!(read(&pair.engines[0], &begin), None);
    assert_eq!(pair.engines[0].feed_retention(), Some(ALL));
    // The feed continues after the store is reopened.
    let end = pair.engines[0].feed_end().unwrap();
    let store = pair.engines[0].store_mut().clone();
    pair.engines[0] = engine(1, 5, 0, store);
    write(&mut pair.engines[0], 1, "noted again");
    pair.save();
    let records = read(&pair.engines[0], &end).unwrap();
    assert_eq!((records.len(), payloads(&records[0].before)), (1, alloc::vec![b"not noted".as_slice()]));
}

/// Regression: giving up a feed switched it off instead, which ended a month-long archive.
#[test]
fn a_feed_that_is_given_up_restarts_with_the_same_retention() {
    let mut pair = pair(ALL);
    let begin = pair.engines[0].feed_end().unwrap();
    write(&mut pair.engines[0], 1, "noted");
    pair.save();
    pair.engines[0].give_up_derived();
    pair.save();
    assert_eq!((read(&pair.engines[0], &begin), pair.engines[0].feed_retention()), (None, Some(ALL)));
    let end = pair.engines[0].feed_end().unwrap();
    write(&mut pair.engines[0], 1, "noted again");
    pair.save();
    assert_eq!(read(&pair.engines[0], &end).unwrap().len(), 1);
}

/// Regression: a commit to a full disk was retried immediately and forever, and the space could not be closed.
#[test]
fn a_failed_background_commit_is_retried_after_a_pause() {
    let (mut engine, mut tries) = (engine(1, 1, 0, MemoryStore::new()), 0);
    engine.keep_feed(Some(ALL));
    let mut fail = |engine: &mut Engine<MemoryStore>, now: Now| {
        while let Some(output) = engine.poll_output() {
            if let Output::Persist(commit) = output {
                tries += 1;
                let result = Err(StoreError::Full("no room".into()));
                engine.handle(now, Input::Persisted { commit: commit.id, result });
            }
        }
        tries
    };
    assert_eq!(fail(&mut engine, NOW), 2);
    write(&mut engine, 1, "a user waits");
    assert_eq!(fail(&mut engine, NOW), 3);
    let later = Now { mono_ms: engine.poll_timeout().unwrap(), ..NOW };
    engine.handle(later, Input::Tick);
    assert_eq!(fail(&mut engine, later), 4);
}

#[test]
fn a_failed_commit_leaves_no_feed_record() {
    let mut pair = pair(ALL);
    let begin = pair.engines[0].feed_end().unwrap();
    write(&mut pair.engines[0], 1, "lost");
    while let Some(output) = pair.engines[0].poll_output() {
        if let Output::Persist(commit) = output {
            let result = Err(StoreError::Full("no room".into()));
            pair.engines[0].handle(NOW, Input::Persisted { commit: commit.id, result });
        }
    }
    write(&mut pair.engines[0], 2, "kept");
    pair.save();
    let records = read(&pair.engines[0], &begin).unwrap();
    assert_eq!((records.len(), records[0].key.element()), (1, [2].as_slice()));
}

#[test]
fn a_feed_record_with_a_flipped_bit_is_rejected() {
    let mut pair = pair(ALL);
    let begin = pair.engines[0].feed_end().unwrap();
    write(&mut pair.engines[0], 1, "a");
    pair.save();
    let first = pair.engines[0].feed_end().unwrap();
    write(&mut pair.engines[0], 2, "b");
    pair.save();
    let (sound, key) = (pair.engines[0].store_mut().clone(), 2_u64.to_be_bytes());
    let value = sound.get(store::Table::Feed, &key).unwrap().unwrap();
    for bit in 0..value.len() * 8 {
        let (mut store, mut value) = (sound.clone(), value.clone());
        value[bit / 8] ^= 1 << (bit % 8);
        store.apply(&Commit::new(0, alloc::vec![(store::Table::Feed, key.to_vec(), Some(value))])).unwrap();
        let damaged = engine(1, 1, 0, store);
        assert_eq!(
            read(&damaged, &begin).map(|records| records.len()),
            Some(1),
            "earlier records are intact"
        );
        assert_eq!(read(&damaged, &first), None, "bit {bit}");
        assert!(damaged.check().unwrap_err().contains("feed"));
    }
}

/// Found by fuzzing. The engine committed without end, to drop records that never existed.
#[test]
fn a_feed_with_damaged_bounds_is_dropped_in_few_commits() {
    const NEXT: usize = 4;
    const BYTES: usize = 5;
    for number in [NEXT, BYTES] {
        let mut pair = pair(Retention { bytes: 1 << 20, millis: 1 << 20 });
        write(&mut pair.engines[0], 1, "a");
        pair.save();
        let mut store = pair.engines[0].store_mut().clone();
        let bounds = store.get(store::Table::Meta, meta_key::FEED).unwrap().unwrap();
        let mut bounds: ([u64; 6], [u8; 16]) = codec::decode(&bounds).unwrap();
        bounds.0[number] = 1 << 50;
        let change = (store::Table::Meta, meta_key::FEED.to_vec(), Some(codec::encode(&bounds)));
        store.apply(&Commit::new(0, alloc::vec![change])).unwrap();

        let mut damaged = engine(1, 1, 0, store);
        // The record is then too old.
        let (now, mut commits) = (Now { wall_ms: NOW.wall_ms + (1 << 21), ..NOW }, 0);
        damaged.handle(now, Input::Tick);
        damaged.keep_feed(Some(Retention { bytes: 1 << 20, millis: 1 }));
        while let Some(output) = damaged.poll_output() {
            if let Output::Persist(commit) = output {
                commits += 1;
                assert!(commits < 5, "number {number} of the bounds");
                let result = damaged.store_mut().apply(&commit);
                damaged.handle(now, Input::Persisted { commit: commit.id, result });
            }
        }
        assert_eq!(damaged.check(), Ok(()));
        assert_eq!(damaged.store_mut().get(store::Table::Feed, &1_u64.to_be_bytes()), Ok(None));
    }
}

#[test]
fn a_cursor_round_trips_and_other_text_is_rejected() {
    let cursor = pair(ALL).engines[0].feed_end().unwrap();
    let text = cursor.to_string();
    assert_eq!(text.parse::<Cursor>().unwrap(), cursor);
    for bad in ["", "1", "1.", ".00", "01.0011223344556677", "1.0011223344556677.", "+1.0011223344556677"] {
        assert!(bad.parse::<Cursor>().is_err(), "{bad}");
    }
}

#[test]
fn a_large_feed_that_is_turned_off_is_deleted_in_several_commits() {
    let (mut pair, object) = (pair(ALL), Object::new(Kind(200), "t").unwrap());
    for part in 0..2 {
        let written = pair.engines[0].write(NOW, |tx| {
            (0..2100_u16).try_for_each(|row| {
                tx.put(object.row(&(part * 2100 + row).to_be_bytes()).unwrap(), Payload::default())
            })
        });
        written.unwrap();
        pair.save();
    }
    let records = |pair: &Pair| {
        let mut count = 0;
        let mut visit = |_: &[u8], _: &[u8]| {
            count += 1;
            ControlFlow::Continue(())
        };
        pair.engines[0].space.overlay.store().scan(store::Table::Feed, &[], &mut visit).unwrap();
        count
    };
    assert_eq!(records(&pair), 4200);
    pair.engines[0].keep_feed(None);
    pair.save();
    assert_eq!(records(&pair), 0);
}
