//! Tests of round trips, damaged images and inconsistent stores.

use alloc::boxed::Box;
use alloc::format;
use alloc::vec;
use alloc::vec::Vec;
use core::assert_matches;

use super::frame::Kind as Block;
use super::*;
use crate::boundary::{Config, Event, Input, Now, Output, Role, SessionId};
use crate::clock::Timestamp;
use crate::codec;
use crate::engine::Engine;
use crate::id::{Dot, ReplicaId};
use crate::identity::{Ed25519, Identity};
use crate::replica::WriteError;
use crate::row::{Entry, Kind, Object, Payload, RowKey, WriteRows};
use crate::sort;
use crate::store::{Change, Commit, MemoryStore, STORE_FORMAT, Store, Table};

const NOW: Now = Now { mono_ms: 1, wall_ms: 1_800_000_000_000 };
const SPACE: SpaceId = SpaceId([7; 32]);

fn identity() -> Ed25519 {
    Ed25519::from_seed([1; 32])
}

fn engine(device: u8, store: MemoryStore) -> Engine<MemoryStore> {
    seeded(device, device, store)
}

fn seeded(device: u8, seed: u8, store: MemoryStore) -> Engine<MemoryStore> {
    let identity = Box::new(Ed25519::from_seed([device; 32]));
    Engine::open(Config::new(SPACE), identity, store, [seed; 32]).unwrap()
}

fn key(number: u32) -> RowKey {
    Object::new(Kind::LWW_MAP, "tasks").unwrap().row(format!("key {number:05}").as_bytes()).unwrap()
}

fn write(engine: &mut Engine<MemoryStore>, numbers: core::ops::Range<u32>, text: &str) {
    for number in numbers {
        let payload = Payload::new(format!("{text} {}", number * 7919).as_bytes()).unwrap();
        let written = engine.write(NOW, |tx| tx.put(key(number), payload));
        assert!(written.is_ok_and(|((), dot): ((), _)| dot.is_some()));
        drain(engine);
    }
}

fn drain(engine: &mut Engine<MemoryStore>) -> (Vec<Vec<u8>>, Vec<Event>) {
    let (mut frames, mut events) = (Vec::new(), Vec::new());
    while let Some(output) = engine.poll_output() {
        match output {
            Output::Persist(commit) => {
                let result = engine.store_mut().apply(&commit);
                engine.handle(NOW, Input::Persisted { commit: commit.id, result });
            }
            Output::Send { frame, .. } => frames.push(frame),
            Output::Event(event) => events.push(event),
            Output::Publish { .. } | Output::Judged { .. } | Output::Disconnect { .. } => {}
        }
    }
    (frames, events)
}

fn meet(a: &mut Engine<MemoryStore>, b: &mut Engine<MemoryStore>, session: u64) {
    let session = SessionId(session);
    a.handle(NOW, Input::Connected { session, role: Role::Initiator });
    b.handle(NOW, Input::Connected { session, role: Role::Responder });
    loop {
        let (to_b, to_a) = (drain(a).0, drain(b).0);
        if to_a.is_empty() && to_b.is_empty() {
            break;
        }
        to_b.into_iter().for_each(|frame| b.handle(NOW, Input::Received { session, frame }));
        to_a.into_iter().for_each(|frame| a.handle(NOW, Input::Received { session, frame }));
    }
    for side in [a, b] {
        side.handle(NOW, Input::Disconnected { session });
        drain(side);
    }
}

/// An engine with rows of two replicas. Some rows were written concurrently, and some were removed.
fn lived() -> Engine<MemoryStore> {
    let (mut ada, mut bo) = (engine(1, MemoryStore::new()), engine(2, MemoryStore::new()));
    write(&mut ada, 0..600, "ada");
    write(&mut bo, 550..700, "bo");
    meet(&mut ada, &mut bo, 1);
    for number in (0..600).step_by(9) {
        let removed = ada.write(NOW, |tx| -> Result<(), WriteError> { tx.remove(key(number)) });
        assert!(removed.is_ok());
        drain(&mut ada);
    }
    write(&mut ada, 3..5, "ada again");
    assert_eq!(ada.root().unwrap(), ada.root().unwrap());
    ada
}

fn facts() -> Vec<Fact> {
    vec![("name".into(), b"board".to_vec())]
}

fn image(engine: &mut Engine<MemoryStore>) -> Result<Vec<u8>, crate::store::StoreError> {
    let moment = engine.moment()?;
    let mut bytes = Vec::new();
    let mut sink = |part: &[u8]| {
        bytes.extend_from_slice(part);
        Ok(())
    };
    let mut writer = ImageWriter::begin(&mut sink)?;
    writer.space(&moment, 5, 9, &facts(), &mut sink, &mut |_| {})?;
    writer.end(&mut sink)?;
    Ok(bytes)
}

fn parts(bytes: &[u8]) -> Result<Vec<Part>, ImageError> {
    let mut rest = bytes;
    let mut source = |buffer: &mut [u8]| {
        // A file may give less than was asked for.
        let length = buffer.len().min(rest.len()).min(1000);
        let (given, left) = rest.split_at(length);
        buffer[..length].copy_from_slice(given);
        rest = left;
        Ok(length)
    };
    let identity = identity();
    let mut reader = ImageReader::begin(&mut source, &identity)?;
    let mut parts = Vec::new();
    while let Some(part) = reader.next_part()? {
        parts.push(part);
    }
    Ok(parts)
}

/// Loads an image into a store, and checks its root.
fn loaded(bytes: &[u8]) -> (MemoryStore, Root, Contents) {
    let (mut store, mut root, mut contents) = (MemoryStore::new(), None, None);
    let apply = |store: &mut MemoryStore, changes: Vec<Change>| {
        store.apply(&Commit::new(0, changes)).unwrap();
    };
    for part in parts(bytes).unwrap() {
        match part {
            Part::Space(about) => {
                assert_eq!((about.space, about.made_ms, &about.facts), (SPACE, 5, &facts()));
                root = Some(about.root);
            }
            Part::Changes(changes) => apply(&mut store, changes),
            Part::Close(found, changes) => {
                apply(&mut store, changes);
                contents = Some(found);
            }
            Part::End { spaces } => assert_eq!(spaces, 1),
        }
    }
    let (found, dots, changes) = completed(&store).unwrap();
    apply(&mut store, changes);
    assert_eq!((Some(found), dots), (root, contents.unwrap().entries));
    (store, found, contents.unwrap())
}

#[test]
fn a_space_is_restored_from_its_image() {
    let mut ada = lived();
    let bytes = image(&mut ada).unwrap();
    let (store, root, contents) = loaded(&bytes);
    assert_eq!((root, contents.replicas), (ada.root().unwrap(), 2));
    assert_eq!(
        (contents.rows, contents.entries),
        (700 - 67, 700 - 67 + 45),
        "fifty were written by both, five of them removed"
    );

    let old = ada.replica().unwrap();
    let mut again = seeded(1, 9, store);
    let (_, events) = drain(&mut again);
    assert!(events.contains(&Event::NewIncarnation { old }), "the old id may still be in use: {events:?}");
    again.check().unwrap();
    again.moment().unwrap().check(&identity()).unwrap();
    assert_eq!((again.root().unwrap(), again.version_vector()), (root, ada.version_vector()));

    write(&mut again, 700..720, "again");
    write(&mut ada, 720..740, "ada lives on");
    meet(&mut again, &mut ada, 2);
    again.check().unwrap();
    ada.check().unwrap();
    assert_eq!(again.root().unwrap(), ada.root().unwrap());
    let mut rows = 0;
    again.visit_rows(&mut |_, _| rows += 1).unwrap();
    assert_eq!(rows, 700 - 67 + 40, "no row is lost, and no removed row returns");
}

#[test]
fn an_image_is_the_same_for_the_same_state() {
    let mut ada = lived();
    let bytes = image(&mut ada).unwrap();
    assert_eq!(image(&mut ada).unwrap(), bytes);
    // An empty space gives an image without contents.
    let mut empty = engine(3, MemoryStore::new());
    assert_eq!(loaded(&image(&mut empty).unwrap()).2, Contents::default());
}

#[test]
fn flipped_bits_and_truncation_are_detected() {
    let bytes = image(&mut lived()).unwrap();
    for at in (0..bytes.len()).step_by(211).chain(0..64).chain(bytes.len() - 64..bytes.len()) {
        let mut flipped = bytes.clone();
        flipped[at] ^= 1 << (at % 8);
        assert!(parts(&flipped).is_err(), "a bit of byte {at}");
        assert!(parts(&bytes[..at]).is_err(), "cut at {at}");
    }
    assert_matches!(parts(&[&*bytes, b"x"].concat()), Err(ImageError::Damaged { .. }));
    assert_eq!(parts(b"redb"), Err(ImageError::NotAnImage));
    let mut newer = bytes;
    newer[8] = 9;
    assert_eq!(parts(&newer), Err(ImageError::Newer { found: 9, known: 1 }));
}

/// Reads an image whose blocks were edited and given valid checksums. Returns why it is refused.
fn refusal(image: &[u8], edit: impl FnOnce(&mut Vec<(Block, Vec<u8>)>)) -> &'static str {
    let mut rest = image;
    let mut source = |buffer: &mut [u8]| {
        buffer.copy_from_slice(rest.split_off(..buffer.len()).unwrap());
        Ok(buffer.len())
    };
    let mut source = frame::Source::begin(&mut source).unwrap();
    let next = || source.block().ok().map(|(kind, bytes, _)| (kind, bytes));
    let mut blocks = core::iter::from_fn(next).take_while(|(kind, _)| *kind != Block::End).collect();
    edit(&mut blocks);
    let mut edited = Vec::new();
    let mut sink = |part: &[u8]| {
        edited.extend_from_slice(part);
        Ok(())
    };
    let mut writer = frame::Blocks::begin(&mut sink).unwrap();
    blocks.iter().for_each(|(kind, bytes)| writer.block(*kind, bytes, &mut sink).unwrap());
    writer.block(Block::End, &codec::encode(&(1_u64, writer.whole())), &mut sink).unwrap();
    match parts(&edited) {
        Ok(_) => "accepted",
        Err(ImageError::Damaged { why, .. }) => why,
        Err(other) => panic!("{other}"),
    }
}

#[test]
fn an_image_with_valid_checksums_and_wrong_blocks_is_refused() {
    let image = image(&mut lived()).unwrap();
    let why = refusal(&image, |blocks| {
        let kinds: Vec<_> = blocks.iter().map(|(kind, _)| *kind).collect();
        assert_eq!(kinds, [Block::Space, Block::Heads, Block::Frontier, Block::Entries, Block::Close]);
    });
    assert_eq!(why, "accepted");
    let cases: [(&[usize], &str); 10] = [
        (&[], "its parts are not those that were written"),
        (&[1, 2, 3, 4], "its parts are out of order"),
        (&[0, 1, 3, 2, 4], "its parts are out of order"),
        (&[0, 1, 2, 3], "its parts are out of order"),
        (&[0, 1, 1, 2, 3, 4], "its replicas are out of order"),
        (&[0, 2, 3, 4], "its frontier is not in its vector"),
        (&[0, 1, 2, 2, 3, 4], "its frontier is not in its vector"),
        (&[0, 1, 2, 3, 3, 4], "its rows are out of order"),
        (&[0, 1, 2, 4], "it does not hold what it says"),
        (&[0, 1, 2, 3, 4, 0], "it holds a space twice"),
    ];
    for (order, why) in cases {
        let reorder = |blocks: &mut Vec<(Block, Vec<u8>)>| {
            *blocks = order.iter().map(|at| blocks[*at].clone()).collect()
        };
        assert_eq!(refusal(&image, reorder), why, "{order:?}");
    }
    let newer = refusal(&image, |blocks| {
        let opening = codec::decode(&blocks[0].1).unwrap();
        blocks[0].1 = codec::encode(&Opening { format: STORE_FORMAT + 1, ..opening });
    });
    assert_eq!(newer, "its records are of a later version: update rejoin");
}

/// The writes that a fork removed are in no row, so a backup has their only other copy.
#[test]
fn an_image_keeps_the_writes_that_were_lost_in_forks() {
    let lost = |number: u32| {
        let dot = Dot::new(ReplicaId::from_u128(5), number.into());
        let entry = Entry::new(&key(number), dot, Timestamp(1), Payload::new(b"lost".as_slice()).unwrap());
        let name = [&dot.to_bytes()[..], &entry.hash.0].concat();
        (Table::Forks, name, Some(codec::encode(&(key(number), entry))))
    };
    // They fill more than one block.
    let changes: Vec<Change> = (1..).take(LISTED + 1).map(lost).collect();
    let mut store = MemoryStore::new();
    store.apply(&Commit::new(0, changes.clone())).unwrap();
    let (restored, ..) = loaded(&image(&mut engine(1, store)).unwrap());
    for (table, name, value) in changes {
        assert_eq!(restored.get(table, &name).unwrap(), value);
    }
}

#[test]
fn an_inconsistent_store_makes_no_image() {
    let sound = lived().into_store();
    let of = |table, key: Vec<u8>, value: Option<Vec<u8>>| {
        let mut store = sound.clone();
        store.apply(&Commit::new(0, vec![(table, key, value)])).unwrap();
        let mut engine = engine(1, store);
        let made = image(&mut engine);
        let checked = engine.moment().map(|moment| moment.check(&identity()).is_ok());
        assert_eq!(checked.unwrap_or(false), made.is_ok(), "the check and the image writer agree");
        made
    };
    let row = key(1).as_bytes().to_vec();
    assert!(of(Table::Forks, vec![1], None).is_ok(), "an unchanged store");
    assert!(of(Table::Rows, row.clone(), None).is_err(), "a row is missing");
    let mut other = sound.get(Table::Rows, &row).unwrap().unwrap();
    *other.last_mut().unwrap() ^= 1;
    assert!(of(Table::Rows, row.clone(), Some(other)).is_err(), "a row does not match its hash");
    let dot = codec::decode::<Vec<Entry>>(&sound.get(Table::Rows, &row).unwrap().unwrap()).unwrap()[0].dot;
    assert!(of(Table::Dots, dot.to_bytes().to_vec(), None).is_err(), "a dot is missing");
    let ids = [Table::Tree, Table::Replicas].map(|table| {
        let mut last = Vec::new();
        sound
            .scan(table, &[1], &mut |key, _| {
                last = key.to_vec();
                core::ops::ControlFlow::Continue(())
            })
            .unwrap();
        last
    });
    let node = sound.get(Table::Tree, &ids[0]).unwrap().unwrap();
    let wrong = node.iter().map(|byte| byte ^ 4).collect();
    // The root comes from the stored tree. A wrong node is unreadable, or gives a root that does not match the rows.
    assert!(of(Table::Tree, ids[0].clone(), Some(wrong)).is_err(), "a node is wrong");
    assert!(of(Table::Replicas, ids[1].clone(), None).is_err(), "a head is missing");
}

#[test]
fn entries_of_any_shape_round_trip_through_a_block() {
    let mut random = 1_u64;
    let mut draw = |below: u64| {
        random = random.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        (random >> 33) % below
    };
    for round in 0..20 {
        let (mut gathered, mut expected) = (entries::Gathered::default(), Vec::new());
        let mut rows: Vec<RowKey> =
            (0..=draw(200)).map(|_| key(u32::try_from(draw(9999)).unwrap())).collect();
        sort::ascending(&mut rows);
        rows.dedup();
        for (number, row) in rows.iter().enumerate() {
            let author = usize::try_from(draw(3)).unwrap();
            let (seq, time) = (number as u64 * 3 + 1 + draw(2), Timestamp(draw(1 << 20) << draw(28)));
            let payload = vec![b'x'; usize::try_from(draw(5) * draw(40)).unwrap()];
            let dot = Dot::new(ReplicaId::from_u128(author as u128), seq);
            let entry = Entry::new(row, dot, time, Payload::new(payload).unwrap());
            gathered.add(row.as_bytes(), author, &entry);
            expected.push(entries::Told {
                key: row.as_bytes().to_vec(),
                author,
                seq,
                timestamp: time,
                payload: entry.payload,
            });
        }
        let bytes = gathered.encode();
        assert_eq!(entries::decode(&bytes, 3), Some(expected), "round {round}");
        assert_eq!(entries::decode(&bytes, 0), None, "there are no authors");
        for at in (0..bytes.len()).step_by(5) {
            let mut flipped = bytes.clone();
            flipped[at] ^= 1 << (at % 8);
            // This layer has no checksum. Decoding only has to terminate without a panic.
            let _ = entries::decode(&flipped, 3);
        }
    }
}

#[test]
fn heads_have_to_be_signed() {
    struct RejectsAll;
    impl Identity for RejectsAll {
        fn device(&self) -> crate::id::DeviceKey {
            identity().device()
        }
        fn sign(&self, message: &[u8; 32]) -> crate::id::Signature {
            identity().sign(message)
        }
        fn verify(&self, _: &crate::id::DeviceKey, _: &[u8; 32], _: &crate::id::Signature) -> bool {
            false
        }
    }
    let bytes = image(&mut lived()).unwrap();
    let mut rest = &*bytes;
    let mut source = |buffer: &mut [u8]| {
        let (given, left) = rest.split_at(buffer.len());
        buffer.copy_from_slice(given);
        rest = left;
        Ok(given.len())
    };
    let mut reader = ImageReader::begin(&mut source, &RejectsAll).unwrap();
    assert_matches!(reader.next_part(), Ok(Some(Part::Space(_))));
    assert_matches!(reader.next_part(), Err(ImageError::Damaged { why, .. }) if why.contains("not signed"));
}
