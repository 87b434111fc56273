//! What [`rejoin_core::resilience`] is worth: experiments with a clock of their own, the same each time.
//!
//! `cargo run -p rejoin-sim -- health` prints both tables; docs/resilience.md explains them.

pub mod calls;
pub mod detectors;
#[cfg(test)]
mod tests;
