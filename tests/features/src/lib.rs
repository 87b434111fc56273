//! Has no code. Its manifest turns on the features that the desktop example needs in crates that it shares with the library.
//!
//! Cargo builds a crate again for each set of features, and with it all crates that depend on it. With this dependency,
//! `cargo test`, the desktop's tests and CI's build of the packed crates share some 50 more crates. The CI step `workspace` checks it.
