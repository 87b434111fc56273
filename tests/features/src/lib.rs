//! This crate has no code. Its manifest turns on features of dependencies that several builds use.
//!
//! Cargo builds a crate again for each set of features, and then all crates that depend on it. This crate gives three builds
//! the same features: `cargo test`, the desktop example's tests, and CI's build of the packed crates.
//! The CI step `workspace` fails if the first two differ.
