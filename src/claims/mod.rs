//! Unique names, locks and leaders, granted by a group of hubs that agree. Pages have none.
//!
//! A *claim* gives a key to one holder, for good or for a lease. Each grant has a *fencing token*, which is larger than all
//! earlier ones. Write with it to a [`Fenced`](crate::Fenced) value, or pass it to a system that rejects lower tokens.
//!
//! Unlike all other writes, a claim needs a connection to a majority of the hubs. `docs/agreement.md` describes the group.
//!
//! ```no_run
//! # async fn run(node: rejoin::Node, board: rejoin::Space, hubs: Vec<rejoin::Multiaddr>) -> anyhow::Result<()> {
//! let claims = node.claims(hubs);
//! claims.claim("names/ada", "user-17", None).await?;
//!
//! let mut leadership = claims.lead("reports", std::time::Duration::from_secs(10));
//! let token = leadership.elected().await?;
//! board.fenced::<String>("report").put(token, "all is well".into()).await?;
//! # Ok(()) }
//! ```

mod client;
mod error;
mod group;
mod lead;
#[doc(hidden)]
pub mod wire;

use std::fmt;
use std::time::{Duration, Instant, SystemTime};

use rejoin_net::{Multiaddr, PeerId};

use crate::Node;
use client::Client;
pub use error::ClaimError;
pub use group::{Group, Hub};
pub use lead::Leadership;
use wire::{Act, Held, Reply, Request};

/// The most bytes of a key, and of the name of a holder.
pub const NAME_BYTES: usize = 256;
/// The shortest lease.
pub const SHORTEST_LEASE: Duration = Duration::from_secs(1);
/// The longest lease.
pub const LONGEST_LEASE: Duration = Duration::from_secs(30 * 24 * 60 * 60);

/// The default of [`Claims::within`].
const WITHIN: Duration = Duration::from_secs(10);

/// A client of a group of hubs. Cheap to clone.
///
/// A holder is a name on a device, so a device cannot renew or release the claims of another. All hubs of the group count as one
/// device. Two tasks that use the same name on one device are the same holder, and do not exclude each other.
#[derive(Clone, Debug)]
pub struct Claims {
    client: Client,
    within: Duration,
}

impl Node {
    /// Returns a client of the group at these addresses. Any of its hubs will do, and further ones are tried in turn.
    ///
    /// Each address ends in `/p2p/` and the hub's id. Without addresses, this node must itself be a hub of the group.
    pub fn claims(&self, hubs: impl IntoIterator<Item = Multiaddr>) -> Claims {
        Claims { client: Client::new(self.network().cloned(), hubs.into_iter().collect()), within: WITHIN }
    }
}

impl Claims {
    /// Sets how long a request is retried before it fails with [`ClaimError::NoMajority`]. The default is ten seconds.
    #[must_use]
    pub const fn within(mut self, time: Duration) -> Self {
        self.within = time;
        self
    }

    /// Takes a key for a lease of `ttl`, or with `None` until it is released.
    ///
    /// If this holder has the key already, it gets the same token. Its lease is then extended, and never shortened.
    ///
    /// # Errors
    /// [`ClaimError::Taken`] if another holder has the key.
    pub async fn claim(&self, key: &str, holder: &str, ttl: Option<Duration>) -> Result<Claim, ClaimError> {
        self.grant(key, holder, ttl, None).await
    }

    /// Extends a lease to at least `ttl` from now.
    ///
    /// # Errors
    /// [`ClaimError::Lost`] if the holder no longer has the key under this token.
    pub async fn renew(
        &self,
        key: &str,
        holder: &str,
        token: u64,
        ttl: Duration,
    ) -> Result<Claim, ClaimError> {
        self.grant(key, holder, Some(ttl), Some(token)).await
    }

    /// Frees a key. Returns `false` if this holder did not have it. Stop the protected work before the call.
    pub async fn release(&self, key: &str, holder: &str) -> Result<bool, ClaimError> {
        self.free(key, Some(holder)).await
    }

    /// Frees a key of any holder, such as a lost device. Only for hubs. The holder still counts on the rest of its lease.
    pub async fn evict(&self, key: &str) -> Result<bool, ClaimError> {
        self.free(key, None).await
    }

    /// Returns the holder of a key. The answer reflects every request that ended before this call began.
    pub async fn read(&self, key: &str) -> Result<Option<Holding>, ClaimError> {
        match self.act(Act::Read(key.into())).await? {
            Reply::Held(held) => Ok(Some(held.into())),
            Reply::NotHeld => Ok(None),
            other => Err(unexpected(&other)),
        }
    }

    async fn grant(
        &self,
        key: &str,
        holder: &str,
        ttl: Option<Duration>,
        token: Option<u64>,
    ) -> Result<Claim, ClaimError> {
        let ttl_ms = ttl.map(|ttl| u64::try_from(ttl.as_millis()).unwrap_or(u64::MAX));
        let act = Act::Claim { key: key.into(), holder: holder.into(), ttl_ms, token };
        match self.client.ask(&Request::Act(act), self.within).await? {
            (Reply::Granted(token), asked) => Ok(Claim { token, asked, ttl }),
            (Reply::Held(held), _) => Err(ClaimError::Taken { key: key.into(), by: Box::new(held.into()) }),
            (Reply::NotHeld, _) => Err(ClaimError::Lost { key: key.into() }),
            (other, _) => Err(unexpected(&other)),
        }
    }

    async fn free(&self, key: &str, holder: Option<&str>) -> Result<bool, ClaimError> {
        let (begun, mut revision) = (Instant::now(), None);
        loop {
            let act = Act::Release { key: key.into(), holder: holder.map(Into::into), revision };
            match self.client.ask(&Request::Act(act), self.within.saturating_sub(begun.elapsed())).await?.0 {
                Reply::Confirm(now) => revision = Some(now),
                // A repeated second step finds the key released by the earlier one.
                Reply::Done | Reply::NotHeld => return Ok(revision.is_some()),
                other => return Err(unexpected(&other)),
            }
        }
    }

    async fn act(&self, act: Act) -> Result<Reply, ClaimError> {
        Ok(self.client.ask(&Request::Act(act), self.within).await?.0)
    }
}

fn unexpected(reply: &Reply) -> ClaimError {
    ClaimError::Invalid(format!("the hub's answer does not fit the request: {reply:?}"))
}

/// A time on both clocks. The monotonic one stands still while the device sleeps, and the other can be set back.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Moment(Instant, SystemTime);

impl Moment {
    fn now() -> Self {
        Self(Instant::now(), SystemTime::now())
    }

    fn elapsed(&self) -> Duration {
        self.0.elapsed().max(self.1.elapsed().unwrap_or_default())
    }
}

/// A key that was granted to this holder. Dropping it releases nothing.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Claim {
    token: u64,
    asked: Moment,
    ttl: Option<Duration>,
}

impl Claim {
    /// Returns the fencing token.
    pub const fn token(&self) -> u64 {
        self.token
    }

    /// Returns how long the holder may still count on the key, or `None` if the claim has no lease.
    ///
    /// It counts from before the request was sent, and leaves 1 % for clocks of different speeds. So it ends before the hubs'
    /// count does.
    pub fn remaining(&self) -> Option<Duration> {
        self.ttl.map(|ttl| (ttl - ttl / 100).saturating_sub(self.asked.elapsed()))
    }

    /// Returns whether the lease still runs.
    pub fn is_running(&self) -> bool {
        self.remaining() != Some(Duration::ZERO)
    }
}

/// The claim on a key, as the hubs have it.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Holding {
    /// The name of the holder.
    pub holder: String,
    /// Its device, or `None` if the claim was made on a hub of the group.
    pub device: Option<PeerId>,
    /// The fencing token.
    pub token: u64,
    /// The rest of the lease by the hubs' count, or `None` if the claim has no lease.
    pub remaining: Option<Duration>,
}

impl From<Held> for Holding {
    fn from(Held { holder, device, token, remaining_ms }: Held) -> Self {
        Self {
            holder,
            device: device.map(|id| id.0),
            token,
            remaining: remaining_ms.map(Duration::from_millis),
        }
    }
}

impl fmt::Display for Holding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?}", self.holder)?;
        if let Some(device) = self.device.filter(|device| device.to_string() != self.holder) {
            write!(f, " on {device}")?;
        }
        match self.remaining {
            Some(time) => write!(f, ", for another {} s", time.as_millis().div_ceil(1000)),
            None => f.write_str(", until it is released"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_lease_ends_while_the_device_sleeps() {
        let (Moment(now, wall), minute) = (Moment::now(), Duration::from_secs(60));
        let claim = |wall| Claim { token: 1, asked: Moment(now, wall), ttl: Some(minute) };
        assert!(!claim(wall - minute).is_running());
        assert!(claim(wall + minute).remaining() < Some(minute), "a clock that is set back adds nothing");
    }
}
