//! The example `sans_io` as released.

include!(concat!(env!("OUT_DIR"), "/examples/sans_io.rs"));
