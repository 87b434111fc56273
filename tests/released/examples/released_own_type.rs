//! The example `own_type` as released.

include!(concat!(env!("OUT_DIR"), "/examples/own_type.rs"));
