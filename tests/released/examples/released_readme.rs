//! The program of the README as released. It runs until it is interrupted.

include!(concat!(env!("OUT_DIR"), "/readme.rs"));
