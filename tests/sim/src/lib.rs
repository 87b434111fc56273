//! Deterministic simulation of rejoin: real engines, a seeded world, and an oracle that knows none of the engine's rules.
//!
//! One `u64` decides everything: how many replicas there are, what they write, when frames arrive, what breaks. So any
//! run can be had again from its seed, and a failing one shrinks to the steps that matter (FoundationDB and TigerBeetle
//! test this way). Run it with `cargo run -p rejoin-sim -- run --schedules 10000`.
//!
//! | module | what it holds |
//! |---|---|
//! | [`simulation`], [`run`] | one schedule; many of them |
//! | [`app`] | your own app in a schedule, and what must hold for it |
//! | [`faults`], [`workload`] | what a schedule is made of |
//! | [`oracle`] | the record of what was issued, and what follows from it |
//! | [`machine`], [`disk`], [`clock`], [`identity`], [`network`], [`queue`], [`draw`] | the simulated world |
//! | [`counters`], [`trace`] | what was met, what happened |
//! | [`shrink`], [`seeds`] | failing schedules, made small and kept |
//! | [`forks`] | a model, without engines, that compares rules about forks |
//! | [`members`] | a closed space: devices that are removed and go on writing |
//! | [`health`] | failure detectors, breakers and bulkheads, compared with doing without |
//!
//! An app goes through schedules in its own tests by [`app::test`].

mod actions;
pub mod app;
mod check;
pub mod clock;
pub mod counters;
pub mod disk;
pub mod documents;
pub mod draw;
pub mod faults;
pub mod forks;
pub mod health;
mod host;
pub mod identity;
mod jobs;
pub mod machine;
pub mod members;
pub mod network;
pub mod oracle;
#[cfg(feature = "planted")]
pub mod planted;
pub mod queue;
pub mod reader;
mod rows;
pub mod run;
pub mod seeds;
mod settle;
pub mod shrink;
pub mod simulation;
pub mod trace;
pub mod views;
pub mod workload;
mod world;

pub use oracle::Violation;
pub use simulation::{Failure, Outcome, Plan, Simulation};
