//! A sync with one peer that the app asks for.

use std::pin::pin;
use std::time::Duration;

use rejoin_net::host::timeout;
use rejoin_net::replica::{CLOSED, SyncReport};
use rejoin_net::{Multiaddr, PeerId};

use super::Node;
use crate::{Error, Result, Space};

/// A requested sync fails after this time without progress.
const SYNC_TIME: Duration = Duration::from_secs(60);
/// After this time without progress, a requested sync checks whether a quota is the cause.
const STALL: Duration = Duration::from_secs(3);

impl Node {
    /// Syncs a space with one peer until both have the same root, and returns the cost.
    ///
    /// It uses an existing connection. If that turns out to be dead, it dials once more.
    pub async fn sync(&self, space: &Space, address: &Multiaddr) -> Result<SyncReport> {
        self.check_open()?;
        if space.is_left()? {
            return Err(Error::Left(space.name().to_owned()));
        }
        let network = self.0.network.as_ref().ok_or(Error::Offline)?;
        let peer = network.dial(address.clone()).await?;
        let full = || network.capacity().borrow().full_nodes.iter().find(|full| full.peer == peer).copied();
        let was_relayed = cfg!(not(target_family = "wasm")) && network.is_relayed(&peer) == Some(true);
        let outcome = match attempt(space, peer).await? {
            // The relayed connection closes as soon as there is a direct one.
            Err(_) if was_relayed && network.is_relayed(&peer) == Some(false) => attempt(space, peer).await?,
            Err(why) if network.has_lost(&peer, &why).await && full().is_none() => {
                let is_back = network.dial(address.clone()).await.is_ok_and(|found| found == peer);
                if is_back { attempt(space, peer).await? } else { Err(why) }
            }
            outcome => outcome,
        };
        // A concurrent call may also have closed only this space.
        if outcome.as_ref().is_err_and(|why| why == CLOSED || self.check_open().is_err()) {
            return Err(Error::node_closed());
        }
        outcome.map_err(|why| Error::NotInSync {
            with: format!("{peer} at {address}"),
            why: full().map_or(why, |full| full.to_string()),
        })
    }
}

/// Syncs on one stream. The inner error says why the roots still differ.
async fn attempt(space: &Space, peer: PeerId) -> Result<Result<SyncReport, String>> {
    let mut syncing = pin!(space.replica().sync_with(peer, SYNC_TIME));
    loop {
        let before = space.carried();
        if let Ok(outcome) = timeout(STALL, &mut syncing).await {
            return Ok(outcome);
        }
        if space.carried() == before
            && let Some(why) = space.quota_in_the_way(&peer)?
        {
            return Ok(Err(why));
        }
    }
}
