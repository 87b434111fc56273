//! The tests of the library as released.

include!(concat!(env!("OUT_DIR"), "/tests/library/main.rs"));
