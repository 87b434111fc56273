//! `rejoin-core` of release 0.1.0, unchanged.

#![no_std]
#![allow(warnings, clippy::all, reason = "released code does not follow later lints")]

include!(concat!(env!("OUT_DIR"), "/core/src/lib.rs"));
