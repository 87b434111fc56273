//! The example `outbox` as released.

include!(concat!(env!("OUT_DIR"), "/examples/outbox.rs"));
