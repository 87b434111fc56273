//! Receipts, which confirm that a change is on other disks, and quorum reads.
//!
//! Only *stores* count: nodes that have reported the change as durable. The tabs of one browser profile are one store,
//! and a node in memory is none. Only directly connected devices count, so behind one hub at most one does.
//!
//! Any two majorities of the [voters](Space::voters) share a store. So a [read](Space::read_from) from a majority sees
//! every change that a majority has confirmed. This is not consensus: two devices may still write concurrently, and
//! both writes succeed.

use std::time::Duration;

use rejoin_core::Token;
use rejoin_net::PeerId;

use crate::quorum::{VOTERS, confirmed_by, voters};
use crate::{Commit, Error, Quorum, Result, Space};

impl Space {
    /// Sets the devices that form a [majority](Quorum::Majority), by their [`Node::id`](crate::Node::id).
    ///
    /// Choose devices that are always on. A voter counts only while it is directly connected to the device that waits.
    /// Each call replaces the whole list. Of two concurrent calls the newer wins, so let one person manage the list.
    pub fn set_voters(&self, voters: &[PeerId]) -> Commit<()> {
        // A call of `sort` would add another copy of it to the download of a page.
        let mut sorted = Vec::<String>::new();
        for voter in voters.iter().map(ToString::to_string) {
            if let Err(at) = sorted.binary_search(&voter) {
                sorted.insert(at, voter);
            }
        }
        self.register(VOTERS).put(sorted)
    }

    /// Returns the voters. The list is empty until it is set.
    pub fn voters(&self) -> Result<Vec<PeerId>> {
        voters(self.replica())
    }

    /// Syncs with `others` directly connected devices, so that later reads include all that they held at this call.
    ///
    /// A change that is on `W` of `N` stores is then visible if `others` + 1 + `W` > `N`. `N` includes this device. If
    /// other devices write continuously, the sync may take longer than `within`. Wait for a [token](Space::read_after)
    /// in that case.
    ///
    /// # Errors
    /// [`Error::NotRead`] has the number of devices reached. The data that did arrive is visible.
    pub async fn read_from(&self, others: usize, within: Duration) -> Result<()> {
        self.check_open()?;
        let read = self.replica().read_from(others, within).await;
        read.map_err(|got| self.closed_or(Error::NotRead { got, wanted: others, after: within }))
    }

    /// Waits until `others` directly connected devices have the change of a [token](Commit::token) on disk.
    ///
    /// Use it when you have the token but not the commit. See [`Commit::confirmed`].
    pub async fn confirmed(&self, token: &Token, others: usize, within: Duration) -> Result<()> {
        self.confirmed_by(token, Quorum::Others(others), within).await
    }

    /// Waits until a [`Quorum`] of directly connected devices has the change of a token on disk. See
    /// [`Commit::confirmed_by`].
    pub async fn confirmed_by(&self, token: &Token, quorum: Quorum, within: Duration) -> Result<()> {
        self.check_open()?;
        confirmed_by(self.replica(), token, quorum, within).await
    }
}
