//! Deterministic simulation of rejoin: real engines, a seeded world, and an oracle that shares no logic with the engine.
//!
//! One `u64` seed decides everything: the number of replicas, their writes, the timing of frames, and the faults. So every run
//! can be replayed, and a failing run shrinks to the steps that matter. FoundationDB and TigerBeetle test this way. Run it with
//! `cargo run -p rejoin-sim -- run --schedules 10000`.
//!
//! | module | what it holds |
//! |---|---|
//! | [`simulation`], [`run`] | one schedule; many schedules |
//! | [`app`] | your own app and its invariants in a schedule |
//! | [`faults`], [`workload`] | the faults and the writes of a schedule |
//! | [`oracle`] | the record of all writes, and the expected state |
//! | [`machine`], [`disk`], [`clock`], [`identity`], [`network`], [`queue`], [`draw`] | the simulated world |
//! | [`counters`], [`trace`] | coverage counters; the trace of a run |
//! | [`shrink`], [`seeds`] | shrinking and saving failing schedules |
//! | [`forks`] | a model without engines that compares rules for forks |
//! | [`members`] | a closed space with devices that keep writing after their removal |
//! | [`health`] | measurements of failure detectors, breakers and bulkheads |
//!
//! To test your own app, call [`app::test`].

mod actions;
pub mod app;
mod check;
pub mod clock;
pub mod counters;
pub mod disk;
pub mod documents;
pub mod draw;
pub mod faults;
mod fences;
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
mod records;
mod rows;
pub mod run;
pub mod seeds;
mod settle;
pub mod shrink;
pub mod simulation;
mod texts;
pub mod trace;
pub mod views;
pub mod workload;
mod world;

pub use oracle::Violation;
pub use simulation::{Failure, Outcome, Plan, Simulation};
