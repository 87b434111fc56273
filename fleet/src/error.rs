//! The errors of a fleet.

use rejoin::net::network::calls::CallError;
use thiserror::Error;

/// The result of a call on a fleet.
pub type Result<T, E = Error> = std::result::Result<T, E>;

/// A call on a fleet has failed.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum Error {
    /// The node or one of its spaces has failed.
    #[error(transparent)]
    Node(#[from] rejoin::Error),
    /// An argument is not allowed. Nothing was changed.
    #[error("{0}")]
    Invalid(String),
    /// The fleet does not allow this now. Nothing was changed.
    #[error("{0}")]
    Refused(String),
    /// A hub did not answer.
    #[error("cannot ask the hub {hub}: {error}")]
    Call {
        /// Its name or address.
        hub: String,
        /// The cause.
        error: CallError,
    },
    /// A hub answered that it cannot do what was asked.
    #[error("the hub {hub} answered: {why}")]
    Answer {
        /// Its name or address.
        hub: String,
        /// Its reason.
        why: String,
    },
}
