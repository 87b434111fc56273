//! Tests that the receiver of a frame of deltas restores the omitted parts exactly, or requests them.

use alloc::collections::BTreeMap;
use core::assert_matches;
use core::ops::ControlFlow;

use rejoin_testkit::properties;

use super::*;
use crate::crdt::OrSetView;
use crate::id::ReplicaId;
use crate::limits::{FRAME_DELTAS, FRAME_REPLICAS};
use crate::replica::Transaction;
use crate::row::RowKey;
use crate::sort;
use crate::store::log::LogRecord;
use crate::sync::deltas::{Linker, Tails, Unlinked};
use crate::sync::message::{Deltas, Intro, Key, Name};
use crate::sync::pack::{Known, Packer, short};

mod hashed;

fn row(number: u8) -> RowKey {
    Object::new(Kind(200), "t").unwrap().row(&[number]).unwrap()
}

/// A transaction on up to three of a few rows. It is either persisted, or left to share a commit with the next.
fn act(pair: &mut Pair, number: usize, act: u8) {
    let payload = |by: u8| Payload::new(alloc::vec![by, act, act]).unwrap();
    let _ = pair.engines[number].write(NOW, |tx| -> Result<(), WriteError> {
        for step in 0..=act % 3 {
            let key = row((act >> 2).wrapping_add(step * 3) % 5);
            if (act >> step) % 4 == 3 { tx.remove(key)? } else { tx.put(key, payload(step))? }
        }
        Ok(())
    });
    if !act.is_multiple_of(5) {
        pair.save();
    }
}

/// What one engine's log holds from `from` on.
pub(super) fn records(engine: &Engine<MemoryStore>, from: u64) -> Vec<LogRecord> {
    let mut records = Vec::new();
    engine
        .space
        .read_log(from, &mut |record| {
            records.push(record);
            ControlFlow::Continue(())
        })
        .unwrap();
    records
}

pub(super) const KEY: Key = Key([9; 8]);

/// Packs records into a frame for engine 1, and checks its round trip. `may_name` allows identifying rows by dots.
pub(super) fn packed(pair: &Pair, records: &[LogRecord], may_name: bool) -> Deltas {
    let (space, peer) = (&pair.engines[0].space, pair.engines[1].version_vector());
    let seen = |row: &[u8]| space.dot_seen(row, &peer);
    let known = Known { replaced: &space.log.replaced, seen: &seen };
    let mut packer = Packer::new(Some(KEY));
    for record in records {
        let replica = record.delta.replica;
        let news = pair.engines[1].space.heads.get(&replica).is_none();
        let head = pair.engines[0].space.heads.get(&replica).filter(|_| news);
        let intro = head.map(|head| Intro { device: head.device, nonce: head.nonce });
        packer.push(record, short(&record.previous), intro, may_name.then_some(&known));
    }
    let message = Message::Deltas(packer.finish());
    let Ok(Message::Deltas(deltas)) = frame::open(&frame::seal(&message)) else { panic!("it was sealed") };
    assert_eq!(Message::Deltas(deltas.clone()), message);
    deltas
}

/// The canonical deltas that engine 1 unpacks from a frame, and the number of rows identified by dots.
fn unpacked(pair: &Pair, frame: &Deltas, may_name: bool) -> Result<(Vec<Vec<u8>>, usize), Unlinked> {
    let space = &pair.engines[1].space;
    let names: BTreeMap<_, ReplicaId> = space.heads.iter().map(|(id, _)| (KEY.replica(id), *id)).collect();
    let mut tails = Tails::default();
    let mut linker = Linker::new(space, &mut tails);
    (linker.names, linker.may_name) = (Some((KEY, &names)), may_name);
    let received = linker.unpack(frame)?;
    let named = received.iter().map(|received| received.replaces.len()).sum();
    Ok((received.into_iter().map(|received| received.bytes).collect(), named))
}

properties! {
    sample = 30;
    /// Two engines write in turns and sync. Then the first writes more, and possibly the second too.
    fn a_range_of_the_log_round_trips_exactly(before: Vec<u8>, after: Vec<u8>, theirs: Vec<u8>) -> bool {
        let mut pair = apart(1 << 20);
        for (turn, step) in before.into_iter().enumerate() {
            act(&mut pair, turn % 2, step);
            if step % 3 == 0 {
                pair.meet(turn as u64 + 10, |_, _| {});
            }
        }
        pair.save();
        pair.meet(1000, |_, _| {});
        let from = pair.engines[0].space.durable.log.next;
        after.into_iter().for_each(|step| act(&mut pair, 0, step));
        let writes_too = !theirs.is_empty();
        theirs.into_iter().for_each(|step| act(&mut pair, 1, step));
        pair.save();
        let records = records(&pair.engines[0], from);
        let canonical: Vec<Vec<u8>> = records.iter().map(|record| record.delta.encode()).collect();
        let replaced = &pair.engines[0].space.log.replaced;
        let named = packed(&pair, &records, true);
        // All writes are still in the logs, so no key has to be requested.
        let (bytes, count) = unpacked(&pair, &named, true).ok().unwrap();
        let replaces = |record: &LogRecord| record.delta.put_rows().filter(|(dot, _)| replaced.by(dot).is_some()).count();
        let known: usize = records.iter().map(replaces).sum();
        let refused = matches!(unpacked(&pair, &named, false), Err(Unlinked::Row));
        let spelled = packed(&pair, &records, false);
        let with_keys = unpacked(&pair, &spelled, false).ok().unwrap();
        bytes == canonical && count == known && refused == (count > 0) && with_keys == (canonical, 0)
            && (writes_too || pair.engines[1].stats().keys_asked == 0)
    }
}

/// Two hellos, two frames of deltas, and two proofs that also acknowledge.
#[test]
fn a_small_two_way_sync_takes_six_messages() {
    let mut pair = apart(1 << 20);
    pair.meet(1, |_, _| {});
    let mut said = 0;
    pair.meet(2, |_, _| said += 1);
    assert_eq!(said, 2, "nothing changed");
    write(&mut pair.engines[0], 1, "of a");
    write(&mut pair.engines[1], 2, "of b");
    pair.save();
    let mut said = Vec::new();
    pair.meet(3, |_, message| said.push(codec::encode(message)[0]));
    sort::ascending(&mut said);
    assert_eq!(said, [0, 0, 3, 3, 21, 21]);
    pair.check_same();
    let known = [0, 1].map(|number| pair.engines[number].version_vector());
    assert_eq!(known[0], known[1]);
}

/// Both sides overwrite a row whose entry is older than either log.
fn one_old_row_written_on_both_sides() -> Pair {
    // Such a log holds two or three of these deltas.
    let mut pair = apart(300);
    pair.meet(1, |_, _| {});
    for number in [0, 1] {
        for n in 0..3 {
            write(&mut pair.engines[number], 10, "busy");
            write(&mut pair.engines[number], 20 + n, "busy");
            pair.save();
        }
        pair.meet(2, |_, _| {});
    }
    let asked = pair.engines.each_ref().map(|engine| engine.stats().keys_asked);
    assert_eq!(asked, [0, 0], "rows that only one side writes are found");
    write(&mut pair.engines[0], 3, "of a");
    write(&mut pair.engines[1], 3, "of b");
    pair.save();
    pair
}

#[test]
fn a_row_that_is_not_known_any_more_is_asked_for_once() {
    let mut pair = one_old_row_written_on_both_sides();
    let mut asked = [0, 0];
    pair.meet(3, |to, message| asked[to] += u32::from(*message == Message::Keys));
    assert_eq!(asked, [1, 1]);
    assert_eq!(pair.closed, []);
    pair.check_same();
}

/// Regression: each removed row counted against the limit for written rows.
#[test]
fn a_large_set_is_cleared_in_one_transaction_of_a_few_bytes() {
    let (mut pair, set) = (apart(1 << 20), OrSetView::at("s").unwrap());
    let fill = |pair: &mut Pair, from: i64| {
        let add = |tx: &mut Transaction<'_, _>| (from..from + 3000).try_for_each(|n| set.insert(tx, n));
        pair.engines[0].write(NOW, add).unwrap();
        pair.save();
    };
    (0..3).for_each(|part| fill(&mut pair, 3000 * part));
    pair.meet(1, |_, _| {});
    let clear = |pair: &mut Pair| pair.engines[0].write::<_, WriteError>(NOW, |tx| set.clear(tx));
    clear(&mut pair).unwrap();
    pair.save();
    let delta = records(&pair.engines[0], 0).pop().unwrap().delta;
    assert!(delta.encode().len() < 200, "{}", delta.encode().len());
    pair.meet(2, |_, _| {});
    pair.check_same();
    assert_eq!(set.len(&pair.engines[1].reader()).unwrap(), 0);
    (0..4).for_each(|part| fill(&mut pair, 3000 * part));
    assert_eq!(clear(&mut pair).unwrap_err(), WriteError::TooLarge);
}

/// Regression: after a dropped frame, a delta that listed its dependencies as a digest was applied without them.
#[test]
fn deltas_after_a_gap_wait_for_their_dependencies() {
    let (count, large) = (20, "x".repeat(200_000));
    let mut all = engine(200, 200, 1 << 24, MemoryStore::new());
    for device in 1..=count {
        let mut one = engine(device, device, 1 << 24, MemoryStore::new());
        write(&mut one, device, &large);
        let mut pair = Pair::new([one, all]);
        pair.save();
        pair.meet(1, |_, _| {});
        [_, all] = pair.engines;
    }
    write(&mut all, 0, "rests on all");
    let mut pair = Pair::new([all, engine(250, 250, 1 << 24, MemoryStore::new())]);
    pair.save();
    pair.connect(1);
    let mut lost = 0;
    while let Some((to, frame)) = pair.wire.pop_front() {
        let mut message = frame::open(&frame).unwrap();
        if let (Message::Deltas(deltas), 1, 0) = (&mut message, to, lost) {
            lost += 1;
            let mut names = core::mem::take(&mut deltas.names).into_vec();
            names[0] = Name::Known([9; 8]);
            deltas.names = BoundedVec::new(names).unwrap();
        }
        pair.engines[to].handle(NOW, Input::Received { session: SessionId(1), frame: frame::seal(&message) });
        pair.drain(to);
        let seen = (1..=count).filter(|row| !values(&pair.engines[1], *row).is_empty()).count();
        assert!(
            seen == usize::from(count) || values(&pair.engines[1], 0).is_empty(),
            "only {seen} dependencies are present"
        );
    }
    assert_eq!(lost, 1);
    pair.check_same();
    assert_eq!(values(&pair.engines[1], 0), [b"rests on all"]);
}

/// If a peer keeps identifying rows by dots after a request for keys, its frames are dropped without lookups.
#[test]
fn a_peer_that_does_not_give_keys_costs_no_more() {
    let mut pair = one_old_row_written_on_both_sides();
    let mut asked = 0;
    pair.connect(3);
    pair.carry(3, |to, message| {
        if (to, &*message) == (0, &Message::Keys) {
            asked += 1;
            // Replace the request, to simulate a peer that ignores it.
            *message = Message::BulkAbort(77);
        }
    });
    assert_eq!(asked, 1, "keys are requested once per stream");
    let [theirs, known] = [0, 1].map(|number| pair.engines[number].version_vector());
    assert!(!known.covers(&theirs));
    pair.engines.iter().for_each(|engine| engine.check().unwrap());
    pair.engines
        .iter_mut()
        .for_each(|engine| engine.handle(NOW, Input::Disconnected { session: SessionId(3) }));
    pair.meet(4, |_, _| {});
    assert_eq!(pair.closed, []);
    pair.check_same();
}

/// A dot may resolve to the wrong row. The signature then fails.
#[test]
fn a_row_resolved_wrongly_is_noticed_and_asked_for() {
    let mut pair = apart(1 << 20);
    write(&mut pair.engines[1], 9, "b");
    pair.meet(1, |_, _| {});
    write(&mut pair.engines[0], 3, "new");
    write(&mut pair.engines[0], 4, "new");
    pair.save();
    let mut tampered = 0;
    let mut asked = 0;
    pair.meet(2, |to, message| {
        asked += u32::from(*message == Message::Keys);
        let Message::Deltas(deltas) = message else { return };
        for delta in &mut deltas.deltas.0 {
            for put in &mut delta.puts {
                if to == 1 && matches!(put.row, table::Row::OfKilled(_)) && asked == 0 {
                    // The other row of the two.
                    put.row = table::Row::OfKilled(1 - tampered);
                    tampered = 1;
                }
            }
        }
    });
    assert_eq!((tampered, asked, pair.closed.len()), (1, 1, 0));
    pair.check_same();
    // With full keys, a failing signature is misbehaviour.
    write(&mut pair.engines[0], 3, "newer");
    pair.save();
    pair.meet(3, |to, message| {
        let Message::Deltas(deltas) = message else { return };
        for put in deltas.deltas.0.iter_mut().flat_map(|delta| &mut delta.puts).filter(|_| to == 1) {
            put.row = table::Row::Key(row(8));
        }
    });
    assert_eq!(pair.closed, [(1, Reason::Misbehaved)]);
}

/// The space and the version have the same offsets in the hellos of all protocol versions.
#[test]
fn another_version_is_greeted_and_refused() {
    let mut pair = apart(0);
    pair.connect(1);
    let (to, mut hello) = pair.wire.pop_front().unwrap();
    assert!(greets(&hello, &SpaceId([7; 32])) && !greets(&hello, &SpaceId([8; 32])));
    hello[1] += 1;
    hello.truncate(20);
    assert!(greets(&hello, &SpaceId([7; 32])), "a hello of another version is recognised");
    pair.engines[to].handle(NOW, Input::Received { session: SessionId(1), frame: hello });
    pair.drain(to);
    assert_eq!(pair.closed, [(to, Reason::Incompatible)]);
}

/// The default frames are far smaller. A host can configure larger ones.
#[test]
fn a_frame_is_full_at_the_limits_that_its_receiver_checks() {
    let mut record = records(&apart(1 << 20).engines[0], 0).remove(0);
    record.signature = None;
    for (is_one_author, limit) in [(true, FRAME_DELTAS), (false, FRAME_REPLICAS)] {
        let mut packer = Packer::new(None);
        for number in 0..2 * limit as u64 {
            record.delta.replica = ReplicaId::from_u128(if is_one_author { 0 } else { number.into() });
            if packer.has_room(0, usize::MAX) && packer.can_name(&record) {
                packer.push(&LogRecord { size: 0, ..record.clone() }, Previous::Start, None, None);
            }
        }
        let opened = frame::open(&frame::seal(&Message::Deltas(packer.finish())));
        assert_matches!(opened, Ok(Message::Deltas(frame)) if frame.deltas.0.len() == limit);
    }
}
