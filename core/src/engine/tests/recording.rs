//! Tests that replaying a recording from any start reaches the engine's state.

use alloc::vec;

use super::*;
use crate::recording::{Recording, What};

fn replayed(recording: &Recording) -> Result<usize, Divergence> {
    let mut changes = 0;
    replay(recording, &mut |_, _| changes += 1).map(|()| changes)
}

/// Two engines with logs of `log_bytes` that overwrite each other's rows.
fn busy(log_bytes: u64) -> Pair {
    let mut pair = apart(log_bytes);
    for round in 0..20 {
        write(&mut pair.engines[0], round % 5, "mine");
        write(&mut pair.engines[1], round % 3, "yours");
        if round % 2 == 0 {
            pair.save();
        }
        if round % 4 == 0 {
            pair.meet(u64::from(round) + 1, |_, _| {});
        }
    }
    pair.meet(100, |_, _| {});
    pair
}

#[test]
fn a_replay_reaches_the_state_of_the_engine() {
    for log_bytes in [1 << 20, 1000, 0] {
        let mut pair = busy(log_bytes);
        for engine in &mut pair.engines {
            let recording = engine.recording().unwrap();
            assert_eq!(replayed(&recording), Ok(recording.changes.len()), "{log_bytes}");
            assert_eq!(recording.changes.is_empty(), log_bytes == 0);
            let mut cut = engine.moment().unwrap().record(3, &|_| false).unwrap().0;
            assert_eq!(replayed(&cut), Ok(cut.changes.len()), "only the newest changes");
            cut.vector[0] += 1;
            assert!(replayed(&cut).unwrap_err().what.contains("stands at"));
        }
    }
}

#[test]
fn a_replay_names_a_change_that_was_applied_too_early() {
    let mut recording = busy(1 << 20).engines[0].recording().unwrap();
    // Simulate a violation of the rule against gaps.
    let late = recording.changes.iter().position(|change| change.seq > 3 && change.by == 0).unwrap();
    let change = recording.changes.remove(late);
    recording.changes.insert(0, change);
    assert_eq!(replayed(&recording).unwrap_err().change, Some(0));
}

#[test]
fn a_recording_contains_no_user_data() {
    let mut pair = apart(1 << 20);
    let recording = pair.engines[0].recording().unwrap();
    assert_eq!((recording.vector, recording.rows), (vec![5], vec![200; 5]));
    let whats: Vec<What> = recording.happened.iter().map(|happened| happened.what).collect();
    assert_eq!(whats[..2], [What::Wrote, What::Saved]);
}
