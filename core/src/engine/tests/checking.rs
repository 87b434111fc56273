//! Tests that the checks of a store find each kind of contradiction. Most other tests rely on these checks.

use alloc::string::String;
use core::assert_matches;
use core::ops::ControlFlow;

use super::*;
use crate::state::meta::{meta_key, read_own};
use crate::store::{Change, STORE_FORMAT, Table};

const LOG: u64 = 1 << 20;

fn sound() -> Engine<MemoryStore> {
    let [engine, _] = apart(LOG).engines;
    engine
}

/// The key and the value at a position in a table of the sound store.
fn nth(table: Table, position: usize) -> (Vec<u8>, Vec<u8>) {
    let mut all = Vec::new();
    let scanned = sound().into_store().scan(table, &[], &mut |key, value| {
        all.push((key.to_vec(), value.to_vec()));
        ControlFlow::Continue(())
    });
    scanned.unwrap();
    all.remove(position)
}

/// An engine whose store was changed while it was open.
fn changed(change: Change) -> Engine<MemoryStore> {
    let mut engine = sound();
    engine.root().unwrap();
    engine.store_mut().apply(&Commit::new(0, alloc::vec![change])).unwrap();
    engine
}

fn head_with(edit: fn(&mut Head)) -> Change {
    let engine = sound();
    let replica = engine.replica().unwrap();
    let mut head = engine.space.heads.get(&replica).unwrap().clone();
    edit(&mut head);
    (Table::Replicas, replica.as_bytes().to_vec(), Some(head.encode(&replica)))
}

#[track_caller]
fn finds(outcome: Result<(), String>, words: &str) {
    assert!(outcome.as_ref().is_err_and(|found| found.contains(words)), "{outcome:?} lacks `{words}`");
}

#[test]
fn the_check_of_an_engine_compares_rows_dots_and_heads() {
    let ((dot, _), (_, other_row)) = (nth(Table::Dots, 0), nth(Table::Dots, 1));
    let (row, _) = nth(Table::Rows, 0);
    for (change, words) in [
        ((Table::Dots, dot.clone(), None), "4 dots are indexed, 5 are live"),
        ((Table::Dots, dot, Some(other_row)), "no row holds it"),
        ((Table::Rows, row.clone(), None), "no row holds it"),
        ((Table::Rows, row, Some(alloc::vec![255])), "rows: "),
        (head_with(|head| head.floor += 1), "the stored heads differ"),
    ] {
        finds(changed(change).check(), words);
    }
}

/// Each changed value has a valid checksum, as after a lost or misplaced write.
#[test]
fn the_check_of_a_snapshot_covers_log_frontier_and_signatures() {
    let mut own = read_own(&sound().into_store()).unwrap().unwrap();
    own.frontier[0].seq += 1;
    for (change, words) in [
        ((Table::Log, nth(Table::Log, 2).0, None), "the log breaks off"),
        ((Table::Log, nth(Table::Log, 4).0, None), "the log lacks the last delta"),
        ((Table::Meta, meta_key::OWN.to_vec(), Some(codec::encode(&own))), "the frontier"),
        (head_with(|head| head.signature.0[0] ^= 1), "is not signed"),
        (head_with(|head| head.floor = head.seq + 1), "the floor"),
        (head_with(|head| head.seq -= 1), "the vector does not cover it"),
    ] {
        finds(changed(change).moment().unwrap().check(&Ed25519::from_seed([9; 32])), words);
    }
}

#[test]
fn a_store_of_a_newer_format_is_refused() {
    let format = (Table::Meta, meta_key::FORMAT.to_vec(), Some(codec::encode(&(STORE_FORMAT + 1))));
    let (config, identity) = (Config::new(SpaceId([7; 32])), Box::new(Ed25519::from_seed([1; 32])));
    let opened = Engine::open(config, identity, changed(format).into_store(), [1; 32]);
    assert_matches!(opened.err(), Some(OpenError::Newer { known: STORE_FORMAT, .. }));
}
