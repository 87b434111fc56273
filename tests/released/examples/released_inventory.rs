//! The example `inventory` as released.

include!(concat!(env!("OUT_DIR"), "/examples/inventory.rs"));
