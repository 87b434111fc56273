//! Release 0.1.0 and today's engine in one network. They must accept each other's frames and show the same data, and
//! today's engine must continue from any store that the release leaves behind.
//!
//! `REJOIN_SEED` is the first seed, and `REJOIN_SCHEDULES` the number of schedules.

mod device;
mod network;
mod released;
mod today;

use std::cell::Cell;
use std::panic::catch_unwind;

use rejoin_testkit::setting;

use network::{Counts, Network};

/// In this many schedules, each counted case occurs several times.
const SCHEDULES: u64 = 40;

thread_local! {
    /// How often the release has shown a log entry twice in this test.
    static REPEATED_LOG_ENTRIES: Cell<u64> = const { Cell::new(0) };
}

#[test]
fn both_versions_converge() {
    let (first, schedules) = (setting("REJOIN_SEED", 1_u64), setting("REJOIN_SCHEDULES", SCHEDULES));
    let mut total = Counts::new();
    for seed in first..first + schedules {
        let counts = catch_unwind(|| Network::run(seed));
        let counts =
            counts.unwrap_or_else(|_| panic!("repeat it with REJOIN_SEED={seed} REJOIN_SCHEDULES=1"));
        counts.into_iter().for_each(|(case, count)| *total.entry(case).or_default() += count);
    }
    println!("{schedules} schedules: {total:?}");
    assert!(schedules < SCHEDULES || total.values().all(|count| *count > 0), "some cases never occurred");
}

/// Regression: a device learned of a removal while it turned its feed on, and never accepted a snapshot again.
#[test]
fn a_device_that_turns_its_feed_on_during_a_removal_converges() {
    Network::run(261_065_796_586);
}

/// Regression: a request crossed an offer of the release. The device dropped the download and declined the offer. The release
/// counted the snapshot as delivered, and sent nothing more.
#[test]
fn a_request_that_crosses_a_declined_offer_of_the_release_converges() {
    Network::run(950_629_558_278);
}

/// Regression: two replicas wrote one log entry at one place. Only the release shows it twice, and the comparison failed.
#[test]
fn a_log_entry_that_the_release_repeats_is_shown_once() {
    Network::run(328_223_128_648);
    assert!(REPEATED_LOG_ENTRIES.get() > 0, "this seed no longer reaches the case: search for another");
}
