//! The rule for dropping a copy, as a state machine without IO and without a clock.
//!
//! Problem: hubs may see different directories. Two of them can each believe that the other is a holder, find their data
//! there, and both drop it.
//!
//! Idea: a hub begins an [`Attempt`], and asks every holder for a *promise*. A hub promises only if it has all the changes,
//! and **a promise cancels its own attempt**. [`Wait`] lists the conditions for the drop.
//!
//! Why each drop leaves enough complete copies: a holder that has promised can drop its copy only by an attempt that begins
//! later. That attempt covers the same changes, and needs as many promises. None of those is from the first hub, or the first
//! attempt would be cancelled. So it goes on along any chain of drops.
//!
//! Nothing is stored: a restart cancels all attempts, which is all that a promise would do.

use std::collections::{BTreeMap, BTreeSet};

use rejoin::core::SpaceId;
use rejoin::{DeviceKey, VersionVector};
use thiserror::Error;

/// Why a hub must keep its copy for now.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
pub enum Wait {
    /// This hub is a holder.
    #[error("this hub is a holder")]
    IsHolder,
    /// The directory has fewer hubs than copies.
    #[error("the fleet has fewer hubs than copies: add a hub, or lower the copies")]
    TooFewHubs,
    /// This hub has given a promise since the attempt began.
    #[error("another hub relies on this copy")]
    Cancelled,
    /// A holder has not promised in this attempt.
    #[error("a holder has not confirmed that it has the data")]
    Unconfirmed,
    /// The copy has changes that the holders were not asked about.
    #[error("the space changed while it was handed over")]
    Changed,
}

/// The holders of a space, by this hub's directory.
#[derive(Clone, Copy, Debug)]
pub struct Wanted<'a> {
    /// This hub.
    pub own: DeviceKey,
    /// The holders, without repeats.
    pub holders: &'a [DeviceKey],
    /// How many there should be.
    pub copies: usize,
}

impl Wanted<'_> {
    /// Checks the conditions that need no answer of another hub.
    pub fn allows_drop(&self) -> Result<(), Wait> {
        if self.holders.contains(&self.own) {
            Err(Wait::IsHolder)
        } else if self.holders.len() < self.copies {
            Err(Wait::TooFewHubs)
        } else {
            Ok(())
        }
    }
}

/// One attempt to drop a copy.
#[derive(Clone, Debug)]
pub struct Attempt {
    space: SpaceId,
    number: u64,
    version: VersionVector,
    promised: BTreeSet<DeviceKey>,
}

impl Attempt {
    /// The version to ask the holders about.
    pub const fn version(&self) -> &VersionVector {
        &self.version
    }

    /// Records the [promise](Rule::promise) of a holder that was asked after this attempt began.
    pub fn on_promise(&mut self, holder: DeviceKey) {
        self.promised.insert(holder);
    }
}

/// The attempts of one running hub.
#[derive(Clone, Debug, Default)]
pub struct Rule {
    begun: u64,
    /// The number of each space's attempt, until it is cancelled or ended.
    attempts: BTreeMap<SpaceId, u64>,
}

impl Rule {
    /// Begins an attempt to drop a copy at `version`. It replaces an earlier one.
    pub fn begin(&mut self, space: SpaceId, version: VersionVector) -> Attempt {
        self.begun += 1;
        self.attempts.insert(space, self.begun);
        Attempt { space, number: self.begun, version, promised: BTreeSet::new() }
    }

    /// Cancels the attempt for a space, if there is one.
    pub fn end(&mut self, space: &SpaceId) {
        self.attempts.remove(space);
    }

    /// Gives a promise, if the copy at version `own` has all of `asked`. Returns whether it did.
    pub fn promise(&mut self, space: &SpaceId, own: &VersionVector, asked: &VersionVector) -> bool {
        let has_all = own.covers(asked);
        if has_all {
            self.end(space);
        }
        has_all
    }

    /// Checks all conditions. The copy must be closed, at version `last`, so that it can neither change nor be promised.
    pub fn may_drop(&self, attempt: &Attempt, wanted: Wanted<'_>, last: &VersionVector) -> Result<(), Wait> {
        wanted.allows_drop()?;
        if self.attempts.get(&attempt.space) != Some(&attempt.number) {
            Err(Wait::Cancelled)
        } else if !wanted.holders.iter().all(|holder| attempt.promised.contains(holder)) {
            Err(Wait::Unconfirmed)
        } else if *last != attempt.version {
            Err(Wait::Changed)
        } else {
            Ok(())
        }
    }
}
