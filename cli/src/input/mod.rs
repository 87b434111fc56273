//! Reads input files in the formats that users have, and reports the position of each error.

pub(crate) mod cell;
pub(crate) mod encoding;
mod file;
mod quotes;
pub(crate) mod table;

pub(crate) use file::{copied, from_start, open};
pub(crate) use rejoin_forms::{Mistake, Place, json, number};
