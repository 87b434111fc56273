//! The example `crdts` as released.

include!(concat!(env!("OUT_DIR"), "/examples/crdts.rs"));
