//! The example `trip` as released.

include!(concat!(env!("OUT_DIR"), "/examples/trip.rs"));
