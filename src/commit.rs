//! The result of a write. The write is already applied in memory; the caller chooses how much durability to wait for.

use std::future::{Future, IntoFuture};
use std::pin::Pin;
use std::time::Duration;

use rejoin_core::Token;
use rejoin_core::clock::Frontier;
use rejoin_net::replica::{Replica, Written};

use crate::quorum::confirmed_by;
use crate::{Error, Quorum, Result};

/// A write that is already visible to reads on this device. Choose how long to wait for it:
///
/// * [`Commit::detach`]: do not wait. The change soon reaches the disk, and then other devices.
/// * `.await`: wait until the change is on this device's disk.
/// * [`Commit::confirmed`]: wait until other devices have stored it too. Only directly connected devices count.
///
/// ```no_run
/// # async fn run(likes: rejoin::Counter) -> rejoin::Result<()> {
/// likes.add(1).detach()?;                                                 // in memory
/// likes.add(1).await?;                                                    // on this disk
/// likes.add(1).confirmed(1, std::time::Duration::from_secs(5)).await?;    // on another disk too
/// # Ok(())
/// # }
/// ```
///
/// A write that changes nothing waits for the changes that it saw. So a retry succeeds only after its first
/// attempt is saved or confirmed.
#[must_use = "await it to know that the change is on disk, or call .detach()"]
#[derive(Debug)]
pub struct Commit<T> {
    outcome: Result<(T, Option<Written>)>,
    /// There was nothing to write.
    is_empty: bool,
    replica: Replica,
}

impl<T> Commit<T> {
    pub(crate) fn new(replica: &Replica, mut outcome: Result<(T, Option<Written>)>) -> Self {
        let is_empty = matches!(outcome, Ok((_, None)));
        if let Ok((_, written @ None)) = &mut outcome {
            *written = replica.seen_so_far();
        }
        Self { outcome, is_empty, replica: replica.clone() }
    }

    /// Returns the result of the write, or `None` if the write failed.
    pub fn value(&self) -> Option<&T> {
        self.outcome.as_ref().ok().map(|(value, _)| value)
    }

    /// Returns whether the write succeeded in memory. It may not be on disk yet.
    pub fn is_made(&self) -> bool {
        self.outcome.is_ok()
    }

    /// Returns whether the write changed anything. Writing values that are already there changes nothing.
    pub fn is_change(&self) -> bool {
        self.outcome.as_ref().is_ok_and(|(_, written)| written.as_ref().is_some_and(Written::is_change))
    }

    /// Returns a token for this change and for everything that this device had seen before it.
    ///
    /// A device that [has seen](crate::Space::read_after) the token shows the change. Use the token only after the
    /// change is on this device's disk. Returns `None` if there was nothing to write, or if the write failed.
    pub fn token(&self) -> Option<Token> {
        let (_, written) = self.outcome.as_ref().ok()?;
        written.as_ref().filter(|_| !self.is_empty).map(Written::token)
    }

    /// Returns the result without waiting for the disk. Fails only if the write failed in memory.
    pub fn detach(self) -> Result<T> {
        self.outcome.map(|(value, _)| value)
    }

    /// Waits, with no timeout, until `others` directly connected devices have stored the change. Returns a token for
    /// what they have stored, or `None` in a space without changes.
    pub async fn held(self, others: usize) -> Result<Option<Token>> {
        let (_, written) = self.outcome?;
        let Some(written) = written else { return Ok(None) };
        let (token, mut held) = (written.token(), Vec::new());
        written.saved().await?;
        for dot in token.dots() {
            held.push(
                self.replica.held(dot, others).await.map_err(|lost| Error::of_wait(lost, &self.replica))?,
            );
        }
        Ok(Some(Frontier::from_dots(held).into()))
    }

    /// Waits until this device and `others` directly connected devices have stored the change.
    ///
    /// After `within`, it fails with [`Error::NotConfirmed`], which reports how many devices have the change. The
    /// change is kept and continues to sync. Closing the node ends the wait early, with the same error.
    pub async fn confirmed(self, others: usize, within: Duration) -> Result<T> {
        self.confirmed_by(Quorum::Others(others), within).await
    }

    /// Waits until this device and a [`Quorum`] have stored the change, for at most `within`.
    ///
    /// The quorum can be a majority of the space's [voters](crate::Space::set_voters), or one specific device. Only
    /// directly connected devices count. The error also lists the devices that have not confirmed yet.
    /// If the node closes just after the change is saved, the error may instead say that the node is closed.
    pub async fn confirmed_by(self, quorum: Quorum, within: Duration) -> Result<T> {
        let (value, written) = self.outcome?;
        let Some(written) = written else { return Ok(value) };
        let token = written.token();
        written.saved().await?;
        confirmed_by(&self.replica, &token, quorum, within).await?;
        Ok(value)
    }
}

impl<T: Send + 'static> IntoFuture for Commit<T> {
    type Output = Result<T>;
    type IntoFuture = Pin<Box<dyn Future<Output = Result<T>> + Send>>;

    fn into_future(self) -> Self::IntoFuture {
        Box::pin(async move {
            let (value, written) = self.outcome?;
            if let Some(written) = written {
                written.saved().await?;
            }
            Ok(value)
        })
    }
}
