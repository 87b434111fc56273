//! Tests of fleets: the placement function, a model of the rule for dropping a copy, and real hubs on loopback.

mod hubs;
mod model;
mod placement;
mod rebalance;
mod support;
