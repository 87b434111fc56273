//! The example `schedules` as released.

include!(concat!(env!("OUT_DIR"), "/examples/schedules.rs"));
