//! Tests of large, damaged and interrupted bulk syncs. The next attempt reuses the staged entries.

use core::assert_matches;

use super::hostile::crowd;
use super::*;
use crate::feed::Retention;
use crate::row::RowKey;

/// The key of a row whose number does not fit into a byte.
fn wide(number: u32) -> RowKey {
    Object::new(Kind(200), "t").unwrap().row(&number.to_be_bytes()).unwrap()
}

/// Regression: only the first 32,768 staged dots were reported, so the rest of a large bulk sync was resent each time. With an unreliable
/// link or a short log, the sync never finished.
#[test]
fn staged_entries_are_not_sent_again() {
    const ROWS: u32 = 40_000;
    let mut pair = Pair::new([1, 2].map(|device| engine(device, device, 0, MemoryStore::new())));
    for first in (0..ROWS).step_by(4_000) {
        let mut rows = first..first + 4_000;
        let put =
            |tx: &mut Transaction<'_, _>| rows.try_for_each(|row| tx.put(wide(row), Payload::default()));
        let written: Result<((), _), WriteError> = pair.engines[0].write(NOW, put);
        assert!(written.is_ok());
        pair.save();
    }
    let mut brought = Vec::new();
    for session in [1, 2] {
        let mut entries = 0;
        pair.meet(session, |to, message| match message {
            Message::BulkChunk(chunk) if to == 1 => entries += chunk.entries.len(),
            Message::BulkHeads(heads) if to == 1 && session == 1 => *message = Message::BulkVoid(heads.round),
            _ => {}
        });
        brought.push(entries);
    }
    assert_eq!(brought, [ROWS as usize, 0]);
    let is_partial = |event: &Event| matches!(event, Event::Changed { more: true, .. });
    assert!(pair.events[1].iter().any(is_partial), "the event says that it cannot list all rows");
    assert!(pair.closed.is_empty());
    pair.check_same();
}

/// A has written 100 rows, so their hashes are computed together. Row 70 holds `needle`.
fn many_rows() -> Pair {
    let mut pair = apart(0);
    (5..100).for_each(|row| write(&mut pair.engines[0], row, if row == 70 { "needle" } else { "hay" }));
    pair.save();
    pair
}

/// Flips a bit of that payload in one table.
fn damage(store: &mut MemoryStore, table: store::Table) {
    let mut changes = Vec::new();
    let scanned = store.scan(table, &[], &mut |key, value| {
        if let Some(at) = value.windows(6).position(|bytes| bytes == b"needle") {
            changes.push((table, key.to_vec(), Some([&value[..at], b"o", &value[at + 1..]].concat())));
        }
        core::ops::ControlFlow::Continue(())
    });
    assert!(scanned.is_ok() && changes.len() == 1);
    store.apply(&Commit::new(0, changes)).unwrap();
}

#[test]
fn a_damaged_row_is_not_sent_and_stops_the_engine() {
    let mut pair = many_rows();
    damage(pair.engines[0].store_mut(), store::Table::Rows);
    pair.meet(1, |_, message| assert!(!matches!(message, Message::BulkChunk(_))));
    assert_eq!(pair.closed, [(0, Reason::StoreFailed)]);
    let Some(Event::StoreFailed { error: error @ StoreError::Damaged(_) }) = pair.events[0].pop() else {
        panic!("no report")
    };
    let (stopped, refusal) = (&mut pair.engines[0], WriteError::Store(error));
    assert_eq!(stopped.write(NOW, |tx| tx.put(wide(1), Payload::default())).unwrap_err(), refusal);
    assert_eq!(stopped.undo(NOW).unwrap_err(), refusal);
    assert_eq!(stopped.adopt(NOW, &Ed25519::from_seed([2; 32]).device()).unwrap_err(), refusal);
    pair.connect(2);
    assert!(pair.wire.is_empty(), "it sends no hello");
}

/// Regression: the row key in the dot index was checked only if its entry was sent.
#[test]
fn a_damaged_dot_is_reported_even_if_the_peer_has_staged_its_entry() {
    let mut pair = apart(0);
    pair.meet(1, |to, message| match message {
        Message::BulkHeads(heads) if to == 1 => *message = Message::BulkVoid(heads.round),
        _ => {}
    });
    assert_eq!((pair.engines[1].stats().staged, values(&pair.engines[1], 0).len()), (5, 0));
    let (store, mut changes) = (pair.engines[0].store_mut(), Vec::new());
    let scanned = store.scan(store::Table::Dots, &[], &mut |key, value| {
        // The content hash, and one byte of the row key.
        changes.push((store::Table::Dots, key.to_vec(), Some(value[..17].to_vec())));
        core::ops::ControlFlow::Break(())
    });
    scanned.and_then(|()| store.apply(&Commit::new(0, changes))).unwrap();
    pair.meet(2, |_, message| assert!(!matches!(message, Message::BulkChunk(_))));
    assert_matches!(pair.engines[0].health(), Err(StoreError::Damaged(_)));
}

#[test]
fn a_damaged_staged_entry_is_not_merged() {
    let mut pair = many_rows();
    pair.connect(1);
    while let Some((to, frame)) = pair.wire.pop_front() {
        let is_chunk = matches!(frame::open(&frame), Ok(Message::BulkChunk(_)));
        pair.engines[to].handle(NOW, Input::Received { session: SessionId(1), frame });
        pair.drain(to);
        if is_chunk {
            damage(pair.engines[1].store_mut(), store::Table::Stage);
            break;
        }
    }
    pair.carry(1, |_, _| {});
    assert!(pair.engines[1].stats().staged >= 100);
    assert!(!values(&pair.engines[1], 70).contains(&b"oeedle".to_vec()));
}

/// With more replicas than an offer lists, the receiver requests the bulk sync itself, and must repeat the request.
#[test]
fn a_bulk_of_many_replicas_that_ends_early_is_asked_for_once_more() {
    let mut pair = Pair::new([crowd(26), engine(250, 250, 0, MemoryStore::new())]);
    pair.meet(1, |_, _| {});
    (0..5).for_each(|row| {
        write(&mut pair.engines[0], row, "new");
        pair.save();
    });
    let (mut lost, mut asked, mut frames) = (false, 0, 0);
    pair.meet(2, |to, message| {
        frames += 1;
        assert!(frames < 300, "the sync does not end");
        assert!(
            !matches!(message, Message::BulkVoid(_)),
            "the request came before the sender knew the receiver's state"
        );
        asked += u32::from(matches!(message, Message::BulkAsk(_)));
        if let (1, Message::BulkChunk(chunk)) = (to, message)
            && !chunk.entries.is_empty()
            && !core::mem::replace(&mut lost, true)
        {
            chunk.entries = Table::default();
        }
    });
    assert!(lost && asked >= 2, "{asked}");
    assert_eq!(pair.closed, []);
    pair.check_same();
}

/// Regression: a sender that wrote more during a bulk sync than the receiver buffers was treated as misbehaving.
#[test]
fn a_bulk_restarts_if_the_sender_writes_too_much() {
    let mut pair = apart(0);
    // From here on A has a log, which lacks its earlier writes.
    let store = pair.engines[0].store_mut().clone();
    pair.engines[0] = engine(1, 1, 1 << 24, store);
    pair.connect(1);
    let (large, mut voids) = ("x".repeat(200_000), 0);
    while let Some((to, frame)) = pair.wire.pop_front() {
        let message = frame::open(&frame).unwrap();
        voids += usize::from(matches!(message, Message::BulkVoid(_)));
        if matches!(message, Message::Offer(_)) && to == 1 && voids == 0 {
            for row in 10..32 {
                write(&mut pair.engines[0], row, &large);
                pair.save();
            }
        }
        pair.engines[to].handle(NOW, Input::Received { session: SessionId(1), frame });
        pair.drain(to);
    }
    assert_eq!((voids, pair.closed.as_slice()), (1, &[][..]));
    pair.check_same();
}

/// Regression: chunks were still sent while a fork of the local id was suspected, so their entries counted as published.
#[test]
fn a_bulk_waits_while_the_own_id_is_in_doubt() {
    let config = Config {
        log_bytes: 0,
        chunk_bytes: 1,
        window_bytes: 1,
        push: Push::Streams,
        ..Config::new(SpaceId([7; 32]))
    };
    let author = Engine::open(config, Box::new(Ed25519::from_seed([1; 32])), MemoryStore::new(), [1; 32]);
    let mut pair = Pair::new([author.unwrap(), engine(2, 2, 0, MemoryStore::new())]);
    write(&mut pair.engines[0], 0, "known");
    pair.save();
    pair.meet(1, |_, _| {});
    for row in 1..12 {
        write(&mut pair.engines[0], row, "new");
        pair.save();
    }
    let (mut hello, mut in_doubt, mut shown, mut told) = (None, false, false, 0);
    pair.meet(2, |to, message| match message {
        Message::Hello(said) if to == 0 && hello.is_none() => hello = Some(said.clone()),
        // Replace one acknowledgement. Another one follows.
        Message::Ack(_) if to == 0 && !shown => {
            let mut lie = hello.clone().unwrap();
            let HelloVector::Whole(entries) = &mut lie.vector else { panic!("a small vector is sent whole") };
            let other =
                |entry: &VectorEntry| VectorEntry::new(entry.replica, entry.seq(), false, &Chain([9; 32]));
            *entries = BoundedVec::new(entries.iter().map(other).collect()).unwrap();
            lie.reply = false;
            (*message, shown) = (Message::Hello(lie), true);
        }
        Message::Show(_) if to == 1 => in_doubt = true,
        Message::Hello(_) if to == 1 => in_doubt = false,
        Message::BulkChunk(_) if to == 1 && in_doubt => told += 1,
        _ => {}
    });
    assert!(shown);
    assert_eq!((told, pair.closed.as_slice()), (0, &[][..]));
    pair.check_same();
}

#[test]
fn a_bulk_removes_several_pages_of_rows_in_one_commit() {
    let mut pair = apart(0);
    let rows = || (0..2_500).map(wide);
    pair.engines[0].write(NOW, |tx| rows().try_for_each(|row| tx.put(row, Payload::default()))).unwrap();
    pair.meet(1, |_, _| {});
    pair.engines[0].write(NOW, |tx| rows().try_for_each(|row| tx.remove(row))).unwrap();
    pair.engines[1].keep_feed(Some(Retention { bytes: u64::MAX, millis: u64::MAX }));
    pair.save();
    let (begin, mut commits) = (pair.engines[1].feed_end().unwrap(), Vec::new());
    pair.meet(2, |_, _| {});
    pair.check_same();
    let read = pair.engines[1].read_feed(&begin, &mut |record| {
        commits.push(record.commit);
        core::ops::ControlFlow::Continue(())
    });
    assert!(read.is_ok() && commits == [commits[0]; 2_500]);
}
