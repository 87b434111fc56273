//! Devices that are let in and removed while they are apart, and go on writing.
//!
//! Problem: a removal is heard late by some, who meanwhile take in what the removed device writes, overwrite it and pass it on. In the
//! end all who are still members have to show the same rows, and of what was written after the removal nothing.
//!
//! Idea: a few real engines with real records, a schedule of writes, meetings, grants and removals, and a book of its own in which each
//! write says what it saw. What counts follows from that book alone (`book`), and is compared with what engines show (`world`).
//!
//! | | what must hold |
//! |---|---|
//! | P1 | all who are members in the end show the same, with one root |
//! | P2 | that is what those writes make that count, where logs reach back far enough |
//! | P3 | whoever knows of a removal shows nothing that was written after it |
//! | P4 | nothing that a member wrote waits for what does not count |
//! | P5 | who is a member does not depend on what was heard first |
//!
//! Run it with `cargo run -p rejoin-sim -- members --schedules 10000`.

mod book;
mod world;

use rejoin_core::planted::{Planted, Rule};

use crate::draw::Draw;
use crate::oracle::Violation;
use crate::run::seed_of;
use world::World;

/// Rules that only these schedules look at.
pub const RULES: [Rule; 4] =
    [Rule::RemovalsFirst, Rule::VoidKillsNothing, Rule::CountsAgain, Rule::RecountFirst];

/// What a schedule may hold beside writes, meetings, grants and removals.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Twist {
    /// Nothing: P2 is checked.
    None,
    /// An admin is removed and takes back what somebody wrote whom it had let in, and others believe it: P2 is checked.
    Quarrels,
    /// Logs forget, so that devices meet in bulk, and what a void write killed may stay dead.
    ShortLogs,
    /// Removed devices come back, and write again what they wrote meanwhile.
    Returns,
    /// A removed device copies its store and writes two histories under one id.
    Forks,
}

impl Twist {
    /// All of them.
    pub const ALL: [Self; 5] = [Self::None, Self::Quarrels, Self::ShortLogs, Self::Returns, Self::Forks];
}

/// What some schedules met.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Met {
    /// Writes that were made.
    pub writes: u64,
    /// Of those: made after their device was removed, and taken in by somebody who stayed.
    pub void: u64,
    /// How often one counted again for a device: whoever had taken it back was removed too.
    pub kept: u64,
    /// Removals.
    pub removals: u64,
}

/// Runs one schedule.
pub fn run(seed: u64, twist: Twist, planted: Planted) -> Result<Met, Violation> {
    let mut world = World::new(Draw::new(seed, 0), twist, planted);
    for _ in 0..world.steps {
        world.step()?;
    }
    world.settle()?;
    world.judge()
}

/// Runs many; how many schedules failed, with the first seed and what was wrong.
pub fn run_many(
    base: u64,
    schedules: u64,
    twist: Twist,
    planted: Planted,
) -> (Met, u64, Option<(u64, Violation)>) {
    let (mut met, mut failed, mut first) = (Met::default(), 0, None);
    for seed in (0..schedules).map(|index| seed_of(base, index)) {
        match run(seed, twist, planted) {
            Ok(one) => {
                met.writes += one.writes;
                met.void += one.void;
                met.kept += one.kept;
                met.removals += one.removals;
            }
            Err(violation) => {
                failed += 1;
                first.get_or_insert((seed, violation));
            }
        }
    }
    (met, failed, first)
}
