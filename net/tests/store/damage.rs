//! Flipped bits and truncated files.

use std::ops::ControlFlow;
use std::panic::catch_unwind;

use rejoin_core::SpaceId;
use rejoin_core::engine::{Config, Engine, Input, Now, Output, WriteError};
use rejoin_core::identity::Ed25519;
use rejoin_core::row::{Kind, Object, Payload, WriteRows};
use rejoin_core::store::{MemoryStore, Store, Table};
use rejoin_net::store::{FORMAT, OpenError, OpenOptions, RedbStore, Writer};
use rejoin_testkit::setting;

use crate::disk::TestDisk;
use crate::random::Random;
use crate::script::{contents, runs};

pub(crate) const NOW: Now = Now { mono_ms: 0, wall_ms: 1_700_000_000_000 };

/// The outcome of opening a damaged store.
#[derive(Debug, PartialEq, Eq)]
enum End {
    Refused,
    ReadingFailed,
    /// The engine's check detects the damage: a key that a scan finds but a lookup misses, or changed content.
    Noticed,
    /// The data reads back differently, but the engine's check passes.
    Silent,
    Equal,
}

pub(crate) fn engine(store: RedbStore) -> Engine<RedbStore> {
    let identity = Box::new(Ed25519::from_seed([5; 32]));
    Engine::open(Config::new(SpaceId([1; 32])), identity, store, [9; 32]).unwrap()
}

/// Persists the engine's commits, as a host does.
pub(crate) fn drive(engine: &mut Engine<RedbStore>, writer: &Writer) {
    while let Some(output) = engine.poll_output() {
        if let Output::Persist(commit) = output {
            let merged = writer.commit(&commit).unwrap();
            engine.store_mut().show().unwrap();
            engine.handle(NOW, Input::Persisted { commit: commit.id, result: Ok(merged) });
        }
    }
}

/// Returns the file and the contents of a store that an engine wrote and closed cleanly.
fn written() -> (Vec<u8>, MemoryStore) {
    let disk = TestDisk::new(Vec::new());
    let (store, writer) = RedbStore::open_on(disk.clone(), &OpenOptions::default()).unwrap();
    let mut engine = engine(store);
    let object = Object::new(Kind::LWW_MAP, "tasks").unwrap();
    let mut random = Random(31);
    for number in 0..60_usize {
        let key = object.row(&(number % 40).to_be_bytes()).unwrap();
        let payload = Payload::new(random.bytes(200)).unwrap();
        let write = engine.write(NOW, |tx| -> Result<(), WriteError> {
            if number % 9 == 8 { tx.remove(key) } else { tx.put(key, payload) }
        });
        write.unwrap();
        drive(&mut engine, &writer);
    }
    engine.check().unwrap();
    let store = engine.into_store();
    let contents = contents(&store).unwrap();
    store.close().unwrap();
    (disk.bytes(), contents)
}

/// Opens a store, reads all of it, and runs the engine's check.
fn end(bytes: &[u8], options: &OpenOptions, whole: &MemoryStore) -> End {
    let disk = TestDisk::new(bytes.to_vec());
    let store = match RedbStore::open_on(disk.clone(), options) {
        Ok((store, _)) => store,
        Err(error) => {
            assert!(!matches!(error, OpenError::Unready { .. }), "nothing fails but the bytes: {error}");
            assert_eq!(disk.bytes(), bytes, "a store that is refused is not touched");
            return End::Refused;
        }
    };
    let found = contents(&store);
    let identity = Box::new(Ed25519::from_seed([5; 32]));
    let opened = Engine::open(Config::new(SpaceId([1; 32])), identity, store, [9; 32]);
    let check = opened.map_err(|error| error.to_string()).and_then(|engine| engine.check());
    match (found, check) {
        (Err(_), _) => End::ReadingFailed,
        (Ok(found), Ok(())) if found == *whole => End::Equal,
        (Ok(_), Err(_)) => End::Noticed,
        (Ok(found), Ok(())) => {
            // The engine's own hashes cover these tables.
            for table in [Table::Rows, Table::Dots, Table::Replicas] {
                assert!(entries(&found, table) == entries(whole, table), "{table:?} is wrong and checks");
            }
            End::Silent
        }
    }
}

fn entries(store: &MemoryStore, table: Table) -> Vec<(Vec<u8>, Vec<u8>)> {
    let mut entries = Vec::new();
    let scan = store.scan(table, &[], &mut |key, value| {
        entries.push((key.to_vec(), value.to_vec()));
        ControlFlow::Continue(())
    });
    scan.unwrap();
    entries
}

fn flips(options: &OpenOptions) -> Vec<End> {
    let (bytes, whole) = written();
    assert_eq!(end(&bytes, options, &whole), End::Equal);
    let mut random = Random(setting("REJOIN_SEED", 32));
    let flip = |_| {
        let bit = random.below(bytes.len() * 8);
        let mut bytes = bytes.clone();
        bytes[bit / 8] ^= 1 << (bit % 8);
        catch_unwind(|| end(&bytes, options, &whole)).unwrap_or_else(|_| panic!("bit {bit} makes it panic"))
    };
    (0..setting("REJOIN_BIT_FLIPS", 400)).map(flip).collect()
}

fn tally(ends: &[End]) -> String {
    let count = |wanted: &End| ends.iter().filter(|end| *end == wanted).count();
    let names = [End::Refused, End::ReadingFailed, End::Noticed, End::Silent, End::Equal];
    names.iter().map(|end| format!("{end:?} {}", count(end))).collect::<Vec<_>>().join(", ")
}

#[test]
fn a_flipped_bit_is_never_read() {
    let ends = flips(&OpenOptions::default());
    println!("{} flips: {}", ends.len(), tally(&ends));
    assert!(ends.iter().all(|end| matches!(end, End::Refused | End::Equal)));
    assert!(ends.contains(&End::Refused));
}

/// This is why opening a store verifies the whole file while it is small enough.
#[test]
fn a_flipped_bit_is_read_when_checksums_are_not_compared() {
    let ends = flips(&OpenOptions { verify_bytes: 0, ..OpenOptions::default() });
    println!("{} flips without comparing: {}", ends.len(), tally(&ends));
    assert!(ends.iter().any(|end| matches!(end, End::Noticed | End::Silent | End::ReadingFailed)));
}

/// redb's cursor also writes when it is dropped. If that panicked during another panic, the process would abort.
#[test]
fn packs_can_be_added_to_a_damaged_store_without_a_panic() {
    let (disk, script) = (TestDisk::new(Vec::new()), runs());
    let unchecked = OpenOptions { verify_bytes: 0, ..OpenOptions::default() };
    let (store, writer) = RedbStore::open_on(disk.clone(), &unchecked).unwrap();
    writer.commit(&script[0]).unwrap();
    store.close().unwrap();
    let (bytes, mut random, mut refused) = (disk.bytes(), Random(setting("REJOIN_SEED", 34)), 0);
    // Only the rows have a branch page, which starts with 2, and leaves that are more than half full.
    let of_rows = |at: &usize| bytes[*at] == 2 || bytes[*at] == 1 && bytes[at + 2048..at + 2056] != [0; 8];
    let pages: Vec<usize> = (0..bytes.len()).step_by(4096).filter(of_rows).collect();
    for _ in 0..setting("REJOIN_BIT_FLIPS", 400) {
        // A page starts with its kind, its offsets and its links.
        let (mut bytes, reach) = (bytes.clone(), [16, 256][random.below(2)]);
        bytes[pages[random.below(pages.len())] + random.below(reach)] ^= 1 << random.below(8);
        if let Ok((_store, writer)) = RedbStore::open_on(TestDisk::new(bytes), &unchecked) {
            refused += script[1..].iter().filter(|commit| writer.commit(commit).is_err()).count();
        }
    }
    assert!(refused > 0);
}

#[test]
fn a_truncated_file_is_refused() {
    let (bytes, whole) = written();
    let mut lengths: Vec<usize> = (0..bytes.len()).step_by(4096).chain([1, 9, 63, 319, 320, 321]).collect();
    let mut random = Random(33);
    lengths.extend((0..100).map(|_| random.below(bytes.len())));
    for length in lengths.into_iter().filter(|length| *length > 0) {
        for options in [OpenOptions::default(), OpenOptions { verify_bytes: 0, ..OpenOptions::default() }] {
            assert_eq!(end(&bytes[..length], &options, &whole), End::Refused, "{length} bytes");
        }
    }
}

#[test]
fn the_store_and_the_engine_agree_on_the_format() {
    let (_, whole) = written();
    let format = whole.get(Table::Meta, b"format").unwrap();
    assert_eq!(format, Some(rejoin_core::codec::encode(&FORMAT)));
}
