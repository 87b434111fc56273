//! The example `quickstart` as released.

include!(concat!(env!("OUT_DIR"), "/examples/quickstart.rs"));
