//! How a broken law is reported.

use alloc::string::{String, ToString};
use core::fmt;

/// The law that a view reads what its model expects.
pub(super) const MEANING: &str = "meaning";

/// A broken law: its name in the table of the module page, and the details.
#[derive(Debug)]
pub(super) struct Broken {
    pub(super) law: &'static str,
    how: String,
}

impl Broken {
    pub(super) fn new(law: &'static str, how: impl ToString) -> Self {
        Self { law, how: how.to_string() }
    }
}

impl fmt::Display for Broken {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "the law '{}' is broken: {}", self.law, self.how)
    }
}
