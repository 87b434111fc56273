//! Dials the relayed addresses of a space's devices while this device has few peers there.

use std::collections::HashMap;
use std::time::Duration;

use futures::StreamExt as _;
use futures::future::{BoxFuture, select_ok};
use futures::stream::FuturesUnordered;
use rejoin_core::resilience::Backoff;
use rejoin_net::host::{Instant, sleep, timeout};
use rejoin_net::network::Network;
use rejoin_net::{Multiaddr, PeerId};

use crate::{Result, Space};

/// With this many peers in a space, a device looks for no more.
const ENOUGH: usize = 3;
/// Devices that are dialled at a time.
const DIALS: usize = 16;
/// The time before the next address of a device is dialled too.
const STAGGER: Duration = Duration::from_secs(1);
/// Pauses between the dials of one device.
const PAUSES: Backoff = Backoff::new(Duration::from_secs(2), Duration::from_secs(30));
/// A device that was not dialled for this long is connected or no longer listed, so its failures are dropped.
const REMEMBERED: Duration = Duration::from_secs(600);

struct Tried {
    failures: u32,
    /// `None` while it is dialled.
    next: Option<Instant>,
}

#[derive(Default)]
pub(crate) struct Finder {
    tried: HashMap<PeerId, Tried>,
    dials: FuturesUnordered<BoxFuture<'static, (PeerId, bool)>>,
}

impl Finder {
    /// Begins to dial as many devices as the space lacks, those that have waited longest first.
    pub(crate) fn look(&mut self, space: &Space) -> Result<()> {
        let (Some(network), mut listed) = (&space.0.network, space.relayed_peers()?) else { return Ok(()) };
        if listed.is_empty() {
            return Ok(());
        }
        let (mut online, now) = (space.summary()?.peers, Instant::now());
        online.retain(|peer| peer.online);
        let lacking = ENOUGH.saturating_sub(online.iter().filter(|peer| peer.proven_at.is_some()).count());
        let is_due =
            |peer: &PeerId| self.tried.get(peer).is_none_or(|tried| tried.next.is_some_and(|at| at <= now));
        listed.retain(|(peer, _)| is_due(peer) && online.iter().all(|it| it.peer != *peer));
        listed.sort_by_key(|(peer, _)| self.tried.get(peer).and_then(|tried| tried.next));
        for (peer, addresses) in listed.into_iter().take(lacking.min(DIALS - self.dials.len())) {
            self.tried.entry(peer).or_insert(Tried { failures: 0, next: None }).next = None;
            self.dials.push(Box::pin(dial(network.clone(), peer, addresses)));
        }
        Ok(())
    }

    /// Lets the dials run for a time.
    pub(crate) async fn run_for(&mut self, time: Duration) {
        self.tried.retain(|_, tried| tried.next.is_none_or(|at| at.elapsed() < REMEMBERED));
        let all = async {
            while let Some((peer, has_answered)) = self.dials.next().await {
                let Some(tried) = self.tried.get_mut(&peer) else { continue };
                tried.failures = if has_answered { 0 } else { tried.failures.saturating_add(1) };
                let draw = rejoin_net::keys::random().map_or(0, u64::from_le_bytes);
                tried.next = Some(Instant::now() + PAUSES.pause(tried.failures, draw));
            }
            std::future::pending::<()>().await;
        };
        let _ = timeout(time, all).await;
    }
}

/// Dials a device until one of its addresses answers. There must be at least one.
async fn dial(network: Network, peer: PeerId, addresses: Vec<Multiaddr>) -> (PeerId, bool) {
    let network = &network;
    let dials = (0..).zip(addresses).map(|(number, address): (u32, _)| {
        Box::pin(async move {
            sleep(STAGGER * number).await;
            network.dial(address).await
        })
    });
    (peer, select_ok(dials.collect::<Vec<_>>()).await.is_ok())
}
