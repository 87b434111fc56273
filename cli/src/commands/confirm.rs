//! Waits until changes are durable, and confirmed by other devices if the user asked for that.

use rejoin::{Commit, Error, Space};

use crate::answer::Answer;
use crate::arguments::Receipt;
use crate::failure::Failure;

/// Waits until a commit is durable, and confirmed if `--confirm` was given.
pub(super) async fn settle<T: Send + 'static>(
    commit: Commit<T>,
    receipt: Receipt,
    answer: &mut Answer<'_>,
) -> Result<T, Failure> {
    if commit.is_made() {
        answer.wrote();
    }
    Ok(match receipt {
        Some((quorum, within)) => commit.confirmed_by(quorum, within).await?,
        None => commit.await?,
    })
}

/// Waits until all changes of a space are confirmed. For commands with several transactions.
pub(super) async fn confirm_all(space: &Space, receipt: Receipt) -> Result<(), Error> {
    let Some((quorum, within)) = receipt else { return Ok(()) };
    space.confirmed_by(&space.token()?, quorum, within).await
}
