//! The time between joining a space and the arrival of its data.

use std::time::Duration;

use rejoin_core::store::StoreError;
use rejoin_net::host::{Instant, timeout};
#[cfg(not(target_family = "wasm"))]
use rejoin_net::network::address::{peer_of, relay_of};
use rejoin_net::replica::News;

use crate::place::fact;
use crate::{Error, Result, Space};

/// The longest time between two checks. A large sync makes progress without news.
const CHECK_EVERY: Duration = Duration::from_millis(200);
/// A device that lacks a required feature waits only this long for data. A sync in progress may still take the requirement back.
const REFUSED_AFTER: Duration = Duration::from_secs(1);

impl Space {
    /// Whether this device has joined the space and is still waiting for its data. Reads may miss rows until then.
    pub fn is_joining(&self) -> Result<bool> {
        Ok(self.replica().is_joining())
    }

    /// Waits until a joined space holds what one other device had when they met. Returns at once for any other space.
    /// A device that is still joining does not count.
    ///
    /// ```no_run
    /// # async fn run(node: rejoin::Node, ticket: rejoin::Ticket) -> rejoin::Result<()> {
    /// let board = node.join(&ticket).await?;
    /// board.joined(std::time::Duration::from_secs(10)).await?;
    /// println!("{} likes", board.counter("likes").get()?);
    /// # Ok(()) }
    /// ```
    ///
    /// # Errors
    /// [`Error::NotJoined`] if no data arrives for as long as `patience`, or if this device needs an update first.
    /// The space stays, and goes on trying.
    pub async fn joined(&self, patience: Duration) -> Result<()> {
        let (mut news, mut carried, mut moved_at) = (self.news(), self.carried(), Instant::now());
        while self.is_joining()? {
            if std::mem::replace(&mut carried, self.carried()) != carried || self.replica().is_saving() {
                moved_at = Instant::now();
            } else if moved_at.elapsed() >= patience && !self.replica().has_slow_progress(patience) {
                return Err(Error::NotJoined { after: patience, why: self.why_not_joined()? });
            } else if moved_at.elapsed() >= REFUSED_AFTER
                && let Some(why) = self.why_outdated()?
            {
                return Err(Error::NotJoined { after: REFUSED_AFTER, why });
            }
            if let Ok(Ok(News::Closed)) = timeout(CHECK_EVERY, news.recv()).await {
                return Err(Error::node_closed());
            }
        }
        self.settled().await
    }

    /// The required feature that this device lacks, in words.
    fn why_outdated(&self) -> Result<Option<String>> {
        let own = self.outdated().into_iter().find(|it| it.peer.is_none() && it.is_required);
        Ok(own.map(|it| format!("this device needs an update of rejoin, for the feature `{}`", it.feature)))
    }

    fn why_not_joined(&self) -> Result<String> {
        let Some(network) = &self.0.network else { return Ok("this node is offline".into()) };
        let (addresses, kept) = (self.known_peers()?, network.kept().borrow().clone());
        let mut failed = kept.iter().filter(|kept| addresses.contains(&kept.address));
        let mut online = self.summary()?.peers;
        online.retain(|peer| peer.online);
        // The relay of a ticket need not hold the space.
        #[cfg(not(target_family = "wasm"))]
        online.retain(|peer| {
            !addresses.iter().any(|at| relay_of(at).as_ref().and_then(peer_of) == Some(peer.peer))
        });
        let parted = online.into_iter().find_map(|peer| peer.parted);
        let failed = failed.find_map(|kept| Some(format!("{}: {}", kept.address, kept.error.as_ref()?)));
        Ok(parted.or(failed).unwrap_or_else(|| match addresses.is_empty() {
            _ if self.replica().has_joining_peer() => "the connected devices are waiting for it too".into(),
            true => {
                "the ticket names no address: get a new one while the other device runs `rejoin serve`".into()
            }
            false => "no address of the ticket has answered".into(),
        }))
    }

    /// Stores that the data has arrived, if it has.
    pub(crate) fn keep_joined(&self) -> Result<(), StoreError> {
        let is_due = !self.replica().is_joining() && self.0.facts.get(fact::JOINING)?.is_some();
        if is_due { self.0.facts.remove(fact::JOINING) } else { Ok(()) }
    }
}
