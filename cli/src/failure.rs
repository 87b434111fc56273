//! Errors of the command: one line of text and an exit code.

use std::io::Write;
use std::process::ExitCode;
use std::time::Duration;

use rejoin::core::SpaceId;
use rejoin::core::engine::OpenError;
use rejoin::core::image::ImageError;
use rejoin::core::store::StoreError;
use rejoin::net::replica::CLOSED;
use rejoin::net::store::OpenError as FileError;
use rejoin::{BackupError, Error, Node};
use rejoin_forms::Mistake;

use crate::escape;

pub(crate) const ERROR: u8 = 1;
pub(crate) const USAGE: u8 = 2;
pub(crate) const NOT_CONFIRMED: u8 = 3;
pub(crate) const DAMAGED: u8 = 4;
pub(crate) const LOCKED: u8 = 5;

/// How often to retry after [`LOCKED`], and the pause between two attempts.
pub(crate) const LOCK_RETRIES: usize = 40;
pub(crate) const LOCK_PAUSE: Duration = Duration::from_millis(100);

/// A command that failed.
#[derive(Debug)]
pub(crate) struct Failure {
    pub(crate) code: u8,
    pub(crate) words: String,
}

impl Failure {
    pub(crate) fn other(words: String) -> Self {
        Self { code: ERROR, words }
    }

    pub(crate) fn usage(words: String) -> Self {
        Self { code: USAGE, words }
    }

    pub(crate) fn is_locked(&self) -> bool {
        self.code == LOCKED
    }

    /// Prints the error on standard error, and returns its exit code.
    pub(crate) fn report(&self) -> ExitCode {
        talk(&self.words);
        ExitCode::from(self.code)
    }
}

/// Prints one line on standard error. A closed pipe is ignored.
pub(crate) fn talk(words: &str) {
    let _ = writeln!(std::io::stderr(), "rejoin: {}", escape::line(words));
}

/// A failure for each space that cannot be opened. It gives the name of the space, or its id if the name is lost too.
pub(crate) fn unusable(node: &Node) -> Vec<Failure> {
    let failures = node.unusable().into_iter().map(|(id, why)| {
        let called = name_of_unusable(node, &id).map_or_else(|| id.to_string(), |name| format!("`{name}`"));
        Failure { words: format!("the space {called} cannot be used: {why}"), ..why.as_ref().into() }
    });
    failures.collect()
}

/// Why a space cannot be opened, after its name if that is readable.
pub(crate) fn with_name(node: &Node, id: &SpaceId, why: &Error) -> String {
    name_of_unusable(node, id).map_or_else(|| why.to_string(), |name| format!("{name}: {why}"))
}

fn name_of_unusable(node: &Node, id: &SpaceId) -> Option<String> {
    match node.space_by_id(id) {
        Err(Error::Unusable { name, .. }) => name,
        _ => None,
    }
}

impl From<Mistake> for Failure {
    fn from(Mistake(why): Mistake) -> Self {
        Self::other(format!("{why}; nothing was written"))
    }
}

impl From<Error> for Failure {
    fn from(error: Error) -> Self {
        Self::from(&error)
    }
}

impl From<&Error> for Failure {
    fn from(error: &Error) -> Self {
        let code = match error {
            Error::Unusable { cause, .. } => Self::from(cause.as_ref()).code,
            _ if error.is_in_use() => LOCKED,
            // A node that is shutting down releases the directory soon. `commands::run` prevents a retry after a write.
            Error::Store(StoreError::Io(words)) if words == CLOSED => LOCKED,
            Error::NotConfirmed { .. }
            | Error::NotSeen { .. }
            | Error::NotRead { .. }
            | Error::NotJoined { .. }
            | Error::NotLetIn { .. } => NOT_CONFIRMED,
            Error::Damaged(_)
            | Error::KeyLost { .. }
            | Error::Derived(_)
            | Error::Backup(
                BackupError::Image { error: ImageError::Damaged { .. }, .. }
                | BackupError::OtherRoot { .. }
                | BackupError::Space { error: StoreError::Damaged(_), .. },
            )
            | Error::File(FileError::Damaged { .. })
            | Error::Store(StoreError::Damaged(_))
            | Error::Open { error: OpenError::Store(StoreError::Damaged(_)), .. } => DAMAGED,
            _ => ERROR,
        };
        Self { code, words: error.to_string() }
    }
}
