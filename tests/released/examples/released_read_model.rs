//! The example `read_model` as released.

include!(concat!(env!("OUT_DIR"), "/examples/read_model/main.rs"));
