//! The relayed addresses of a space's devices, in a map that apps do not see.
//!
//! A ticket names one device and one relay. With these rows a device also finds the others, and finds them after that relay
//! has gone. The key is a peer id, and the value is a list of addresses as text.

#[cfg(not(target_family = "wasm"))]
mod finder;
#[cfg(not(target_family = "wasm"))]
mod rows;

use rejoin_core::row::RowKey;

#[cfg(not(target_family = "wasm"))]
pub(crate) use finder::Finder;

const PATH: &str = "rejoin/relayed";

/// Whether listings and reports of changes leave a row out.
pub(crate) fn is_hidden(row: &RowKey) -> bool {
    row.path() == PATH
}
