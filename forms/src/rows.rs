//! The rows of maps and tables.

use rejoin::Value;
use serde::{Deserialize, Serialize};

/// A row of a map.
#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Pair {
    /// Its key.
    pub key: Value,
    /// Its value.
    pub value: Value,
}

/// A row of a table, as commands print it and as `import` reads it.
#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Keyed {
    /// Its key.
    pub key: Value,
    /// Its fields.
    pub record: Value,
}
