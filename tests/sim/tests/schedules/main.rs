//! Whole schedules. They link the simulator's library: as unit tests they would compile all of it a second time.

mod app;
mod engine;
mod members;
mod planted;
mod queue;
