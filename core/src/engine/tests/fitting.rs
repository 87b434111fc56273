//! Tests of a log that follows the live entries. A hundred busy keys used to fill 7 MB of heap.

use super::closed::member;
use super::*;

const LOG: u64 = 1 << 20;

fn open() -> Pair {
    Pair::new([1, 2].map(|number| engine(number, number, LOG, MemoryStore::new())))
}

/// A fits its log above `bytes`, and makes 100 commits to so many rows. Returns the number of logged deltas.
fn logged(pair: &mut Pair, bytes: u64, rows: u8) -> u64 {
    pair.engines[0].fit_log_above(bytes);
    for number in 0..100 {
        write(&mut pair.engines[0], number % rows, &alloc::format!("{number}"));
        pair.save();
    }
    let bounds = pair.engines[0].space.durable.log;
    bounds.next - bounds.first
}

/// Syncs the pair, and returns whether B needed a bulk sync.
fn needs_bulk(mut pair: Pair) -> bool {
    pair.meet(1, |_, _| {});
    pair.check_same();
    pair.engines[1].stats().bulk_committed > 0
}

#[test]
fn few_busy_rows_keep_four_versions_each_and_the_newest_commit() {
    let mut pair = open();
    assert_eq!(logged(&mut pair, 0, 5), 4 * 5 + 1);
    assert!(needs_bulk(pair));
}

#[test]
fn a_log_that_is_small_or_mostly_live_stays_whole() {
    for (bytes, rows) in [(LOG, 5), (0, 25)] {
        let mut pair = open();
        assert_eq!(logged(&mut pair, bytes, rows), 100, "{rows} rows");
        assert!(!needs_bulk(pair), "{rows} rows");
    }
}

#[test]
fn shortening_stops_at_the_given_size() {
    let mut whole = open();
    logged(&mut whole, LOG, 5);
    let (all, mut pair) = (whole.engines[0].space.durable.log.bytes, open());
    logged(&mut pair, all / 2, 5);
    // One delta is about a hundredth of the whole log.
    let bytes = pair.engines[0].space.durable.log.bytes;
    assert!((all / 2 - all / 50..=all / 2).contains(&bytes), "{bytes} of {all} bytes");
}

#[test]
fn a_closed_space_keeps_its_log_for_revocations() {
    assert_eq!(logged(&mut Pair::new([1, 2].map(|number| member(number, LOG, &[1, 2]))), 0, 5), 100);
}

/// The store has no entries yet when the replay arrives.
#[test]
fn a_new_device_keeps_the_replay_that_fills_it() {
    let mut pair = open();
    pair.engines[1].fit_log_above(0);
    logged(&mut pair, LOG, 100);
    pair.meet(1, |_, _| {});
    write(&mut pair.engines[1], 0, "b");
    pair.save();
    assert_eq!(pair.engines[1].space.durable.log.first, 0);
}
