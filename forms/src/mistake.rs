//! An error in an input, and its position.

use std::{fmt, io};

/// A position in a text. Lines and characters count from 1.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Place {
    /// The line.
    pub line: u64,
    /// The character within the line.
    pub column: u64,
}

impl Place {
    /// The first character.
    pub const START: Self = Self { line: 1, column: 1 };

    /// The position after some UTF-8.
    pub fn after(mut self, bytes: &[u8]) -> Self {
        for byte in bytes {
            match byte {
                b'\n' => self = Self { line: self.line + 1, column: 1 },
                0x80..0xc0 => {}
                _ => self.column += 1,
            }
        }
        self
    }

    /// An error at this position.
    pub fn mistake(self, why: impl fmt::Display) -> Mistake {
        Mistake(format!("{self}: {why}"))
    }
}

impl fmt::Display for Place {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "line {} column {}", self.line, self.column)
    }
}

/// Why an input is refused.
#[derive(Debug)]
pub struct Mistake(pub String);

impl From<io::Error> for Mistake {
    fn from(error: io::Error) -> Self {
        Self(format!(
            "cannot read the input, or copy it to {} ($TMPDIR): {error}",
            std::env::temp_dir().display()
        ))
    }
}
