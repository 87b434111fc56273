//! The example `notes` as released.

include!(concat!(env!("OUT_DIR"), "/examples/notes/main.rs"));
