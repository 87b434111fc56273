//! Errors, grouped by who can act on them. Remote input never returns an error: a peer that misbehaves is disconnected with a reason. Bugs
//! in rejoin panic.

use thiserror::Error;

/// Invalid encoded data. Nothing was changed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
pub enum CodecError {
    /// The bytes do not decode: truncated, too long, or over a limit in [`crate::limits`].
    #[error("the bytes do not decode: they are truncated, damaged or over a limit")]
    Malformed,
    /// The bytes decode, but they are not the one canonical encoding of what they mean.
    #[error("the bytes are not the canonical encoding of their content")]
    NotCanonical,
}

/// An invalid row key. Nothing was changed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
pub enum KeyError {
    /// The path is empty, or has an empty component or a NUL byte.
    #[error(
        "a path is one or more non-empty names separated by '/', without NUL; write for example 'tasks/today'"
    )]
    Path,
    /// The path has too many components.
    #[error("a path has at most {} components", crate::limits::PATH_DEPTH)]
    TooDeep,
    /// The whole key is too long.
    #[error(
        "a key (path and element together) has at most {} bytes; keep long data in the value",
        crate::limits::KEY_BYTES
    )]
    TooLong,
}
