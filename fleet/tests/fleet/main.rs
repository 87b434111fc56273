//! Tests of fleets: the placement function, a model of the rule for dropping a copy, and real hubs on loopback.

#![expect(
    clippy::disallowed_methods,
    reason = "the tests wait on their own threads, outside the hubs' runtimes"
)]

mod churn;
mod hubs;
mod model;
mod placement;
mod support;
