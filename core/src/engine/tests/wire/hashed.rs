//! Tests that rows keyed by the hash of their payload are sent without that hash, and without the hashes that they mention.

use super::*;
use crate::row::{Entry, ReadRows, WriteRows};
use crate::sync::hashed::{name, restore};
use crate::sync::table::{Row, WirePut};

fn object() -> Object {
    Object::new(Kind(201), "h").unwrap()
}

/// Puts a hashed row with some content, which mentions other rows.
fn put(engine: &mut Engine<MemoryStore>, said: &[u8], mentioned: &[RowKey]) -> RowKey {
    let names: Vec<u8> = mentioned.iter().flat_map(|key| *name(key).unwrap()).collect();
    let payload = [b"mark", &[u8::try_from(mentioned.len()).unwrap()][..], said].concat();
    let (key, payload) = restore(&object().row(b"0").unwrap(), &payload, 1, &names).unwrap();
    let done = engine.write(NOW, |tx| tx.put(key.clone(), payload));
    assert!(done.is_ok_and(|((), dot)| dot.is_some()));
    key
}

fn live(engine: &Engine<MemoryStore>) -> Vec<RowKey> {
    let mut keys = Vec::new();
    let mut see = |key: &RowKey, _: &[Entry]| {
        keys.push(key.clone());
        ControlFlow::Continue(())
    };
    engine.reader().scan(&object(), &[], &mut see).unwrap();
    keys
}

/// Occasionally removes rows, then puts a row that mentions some existing ones.
fn step(engine: &mut Engine<MemoryStore>, turn: usize, step: u8) {
    let live = live(engine);
    if step % 8 == 7 {
        let gone = live.iter().skip(usize::from(step >> 6)).cloned();
        let done = engine.write(NOW, |tx| -> Result<(), WriteError> {
            gone.into_iter().try_for_each(|key| tx.remove(key))
        });
        assert!(done.is_ok());
    }
    let mentioned = live.into_iter().skip(usize::from(step % 3)).take(usize::from(step % 5));
    put(engine, &[turn.to_le_bytes()[0], step], &mentioned.collect::<Vec<_>>());
}

properties! {
    /// Both engines write, remove rows that the other may mention, and sync occasionally. The log may or may not reach the last sync.
    fn omitted_hashes_are_always_restored(steps: Vec<(bool, u8)>, reaches: bool) -> bool {
        let mut pair = apart(if reaches { 1 << 20 } else { 400 });
        for (turn, (first, act)) in steps.into_iter().enumerate() {
            step(&mut pair.engines[usize::from(first)], turn, act);
            if act % 4 > 0 {
                pair.save();
            }
            if act % 6 == 0 {
                pair.save();
                pair.meet(turn as u64 + 10, |_, _| {});
            }
        }
        pair.save();
        pair.meet(1000, |_, _| {});
        pair.check_same();
        // Signatures cover the canonical form, so a wrong reconstruction would have closed the stream.
        pair.closed.is_empty() && live(&pair.engines[0]) == live(&pair.engines[1])
    }
}

/// One shared row, then ten rows that only A has. Each mentions the previous one.
fn chained() -> (Pair, Vec<RowKey>) {
    let mut pair = apart(1 << 20);
    let mut keys = alloc::vec![put(&mut pair.engines[0], b"first", &[])];
    pair.save();
    pair.meet(1, |_, _| {});
    for number in 0..10 {
        let last = keys.last().unwrap().clone();
        keys.push(put(&mut pair.engines[0], &[number], &[last]));
        pair.save();
    }
    (pair, keys)
}

#[test]
fn no_hash_travels() {
    let (pair, keys) = chained();
    let records = records(&pair.engines[0], pair.engines[0].space.durable.log.next - 10);
    let canonical: Vec<_> = records.iter().map(|record| record.delta.encode()).collect();
    let frame = packed(&pair, &records, true);
    let bytes = codec::encode(&Message::Deltas(frame.clone()));
    let holds = |key: &RowKey| bytes.windows(4).any(|some| name(key).unwrap().starts_with(some));
    assert!(!keys.iter().any(holds));
    assert_eq!(unpacked(&pair, &frame, true).ok().unwrap().0, canonical);
    // Without lookups, the frame carries the mentioned hashes in full. The receiver still computes the row keys.
    assert!(matches!(unpacked(&pair, &frame, false), Err(Unlinked::Row)));
    let spelled = packed(&pair, &records, false);
    assert_eq!(unpacked(&pair, &spelled, false).ok().unwrap().0, canonical);
}

#[test]
fn a_row_mentioned_wrongly_is_noticed_and_asked_for() {
    let (mut pair, keys) = chained();
    let (mut tampered, mut asked) = (0, 0);
    pair.meet(2, |to, message| {
        asked += u32::from(*message == Message::Keys);
        each_put(to, message, |put| {
            if let Row::Hashed(_, mentions) = &mut put.row
                && asked == 0
            {
                // Another hashed row of the same object, or none at all.
                mentions.dots.iter_mut().for_each(|(_, seq)| *seq = 6);
                tampered += 1;
            }
        });
    });
    assert_eq!((tampered, asked, pair.closed.len()), (10, 1, 0));
    pair.check_same();
    assert_eq!(live(&pair.engines[1]).len(), keys.len());
}

fn each_put(to: usize, message: &mut Message, change: impl FnMut(&mut WirePut)) {
    let Message::Deltas(deltas) = message else { return };
    deltas.deltas.0.iter_mut().flat_map(|delta| &mut delta.puts).filter(|_| to == 1).for_each(change);
}

/// An invalid hashed row is refused, and nothing changes.
#[test]
fn an_invalid_hashed_row_is_refused() {
    let long = object().row(&[7; crate::limits::KEY_BYTES - 10]).unwrap();
    let wrong: [&dyn Fn(&mut WirePut); 4] = [
        &|put| put.payload = Payload::new(&b"mar"[..]).unwrap(),
        &|put| put.payload = Payload::new(alloc::vec![0; crate::limits::PAYLOAD_BYTES]).unwrap(),
        &|put| match &mut put.row {
            Row::Hashed(_, mentions) => mentions.at = 4,
            _ => panic!("expected a hashed row"),
        },
        &|put| match &mut put.row {
            Row::Hashed(stem, _) => *stem = long.clone(),
            _ => panic!("expected a hashed row"),
        },
    ];
    for (number, wrong) in wrong.into_iter().enumerate() {
        let (mut pair, _) = chained();
        let before = pair.engines[1].version_vector();
        let mut first = true;
        pair.meet(2, |to, message| {
            each_put(to, message, |put| {
                if core::mem::take(&mut first) {
                    wrong(put);
                }
            });
        });
        assert_eq!(pair.closed, [(1, Reason::Misbehaved)], "{number}");
        assert_eq!(pair.engines[1].version_vector(), before);
        pair.engines[1].check().unwrap();
    }
}

/// A key that is not the hash of the payload names another row, so the signature fails.
#[test]
fn a_payload_under_another_key_is_refused() {
    let (mut pair, _) = chained();
    pair.meet(2, |to, message| {
        each_put(to, message, |put| {
            if let Row::Hashed(stem, _) = &put.row {
                put.row = Row::Key(object().row(&[stem.element(), &[7; 32]].concat()).unwrap());
            }
        });
    });
    assert_eq!(pair.closed, [(1, Reason::Misbehaved)]);
    assert_eq!(live(&pair.engines[1]).len(), 1);
}

/// Automerge changes are hashed rows, so an edit of a document costs little more than its content.
#[cfg(feature = "document")]
#[test]
fn documents_travel_without_hashes() {
    use crate::crdt::DocumentView;
    use crate::value::Value;

    let edit = |engine: &mut Engine<MemoryStore>, number: u8, title: &str| {
        let view = DocumentView::at(&std::format!("notes/{number}")).unwrap();
        let done = engine.write(NOW, |tx| view.load(tx)?.put(tx, "title", &Value::from(title)));
        assert!(done.is_ok_and(|((), dot)| dot.is_some()));
    };
    let mut pair = apart(1 << 20);
    (0..40).for_each(|number| edit(&mut pair.engines[0], number, "a title that all of them have"));
    pair.save();
    pair.meet(1, |_, _| {});
    for number in 0..20 {
        edit(&mut pair.engines[usize::from(number % 2)], number * 2, "another title");
        pair.save();
    }
    let mut bytes = 0;
    pair.meet(2, |_, message| bytes += frame::seal(message).len());
    pair.check_same();
    assert!(bytes < 20 * 64, "{bytes}: less than two hashes each, all else included");
}
