//! The text and JSON forms that the command `rejoin` and the HTTP gateway both read and write.
//!
//! It serves those two packages, and may change with them in any release. Apps use the library `rejoin`.

pub mod batch;
pub mod feed;
pub mod json;
mod mistake;
pub mod number;
pub mod record;
mod rows;
pub mod text;
pub mod words;

pub use mistake::{Mistake, Place};
pub use rows::{Keyed, Pair};
