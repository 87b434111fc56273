//! What a write returns: it has happened in memory; wait for more if you need more.

use std::future::{Future, IntoFuture};
use std::pin::Pin;
use std::time::Duration;

use rejoin_core::Token;
use rejoin_core::clock::Frontier;
use rejoin_net::replica::{Replica, Written};

use crate::receipts::confirmed_by;
use crate::{Quorum, Result};

/// A change that reads show already.
///
/// * Not awaited ([`Commit::detach`]): it reaches the disk soon, and others after that.
/// * `.await`: it is on this disk.
/// * [`Commit::confirmed`]: other devices have it on theirs.
#[must_use = "await it to know that the change is on disk, or call .detach()"]
#[derive(Debug)]
pub struct Commit<T> {
    outcome: Result<(T, Option<Written>)>,
    replica: Replica,
}

impl<T> Commit<T> {
    pub(crate) fn new(replica: &Replica, outcome: Result<(T, Option<Written>)>) -> Self {
        Self { outcome, replica: replica.clone() }
    }

    /// What making the change gave, if it could be made.
    pub fn value(&self) -> Option<&T> {
        self.outcome.as_ref().ok().map(|(value, _)| value)
    }

    /// Whether the change could be made: it shows, and there is something to wait for.
    pub fn is_made(&self) -> bool {
        self.outcome.is_ok()
    }

    /// Whether anything changed. A write of values that were already there changes nothing; waiting for it waits for
    /// the changes that wrote them.
    pub fn is_change(&self) -> bool {
        self.outcome.as_ref().is_ok_and(|(_, written)| written.as_ref().is_some_and(Written::is_change))
    }

    /// Names the change, and all that this device had seen when it made it: whoever [has seen](crate::Space::read_after) the
    /// token shows it. `None` when there was nothing to write, or writing failed. Worth something once the change is on this disk.
    pub fn token(&self) -> Option<Token> {
        let (_, written) = self.outcome.as_ref().ok()?;
        written.as_ref().map(Written::token)
    }

    /// Does not wait. The error is that of a change that could not be made at all.
    pub fn detach(self) -> Result<T> {
        self.outcome.map(|(value, _)| value)
    }

    /// Waits until `others` more devices have said that the change is on theirs, however long it takes, and names it as
    /// [`Commit::token`] does.
    pub async fn held(self, others: usize) -> Result<Option<Token>> {
        let (_, written) = self.outcome?;
        let Some(written) = written else { return Ok(None) };
        let (token, mut held) = (written.token(), Vec::new());
        written.saved().await?;
        for dot in token.dots() {
            held.push(self.replica.held(dot, others).await?);
        }
        Ok(Some(Frontier::from_dots(held).into()))
    }

    /// Waits until the change is on this disk and `others` more devices have said that it is on theirs. When that takes
    /// longer than `within`, [`Error::NotConfirmed`](crate::Error::NotConfirmed) says how many have it; the change is kept and goes on syncing.
    pub async fn confirmed(self, others: usize, within: Duration) -> Result<T> {
        self.confirmed_by(Quorum::Others(others), within).await
    }

    /// The same for the disks of a [`Quorum`]: those of more than half of the [voters](crate::Space::set_voters) of the space, or
    /// that of one device. The error also says who does not have the change yet.
    pub async fn confirmed_by(self, quorum: Quorum, within: Duration) -> Result<T> {
        let (value, written) = self.outcome?;
        let Some(written) = written else { return Ok(value) };
        let token = written.token();
        written.saved().await?;
        for dot in token.dots() {
            confirmed_by(&self.replica, dot, quorum, within).await?;
        }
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
