//! Sends a request to the hubs in turn, until one has a majority.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use futures::future::BoxFuture;
use rejoin_core::codec;
use rejoin_net::Multiaddr;
use rejoin_net::host::sleep;
use rejoin_net::network::Network;
use rejoin_net::network::calls::CallError;

use super::wire::{PROTOCOL, Reply, Request, hub_at};
use super::{ClaimError, Moment};

/// The first wait for one hub. It grows with each attempt that runs out, so that slow hubs can still answer.
const ATTEMPT: Duration = Duration::from_millis(2500);
/// A hub that is starting already listens, and is in no group for up to this long.
const STARTING: Duration = Duration::from_secs(3);
/// The pause after all hubs were tried.
const PAUSE: Duration = Duration::from_millis(100);

#[derive(Clone, Debug)]
pub(super) struct Client {
    network: Option<Network>,
    /// Empty if this node is the hub.
    hubs: Arc<[Multiaddr]>,
    /// The hub to ask first.
    next: Arc<AtomicUsize>,
}

impl Client {
    pub(super) fn new(network: Option<Network>, hubs: Arc<[Multiaddr]>) -> Self {
        Self { network, hubs, next: Arc::default() }
    }

    pub(super) fn is_own(&self) -> bool {
        self.hubs.is_empty()
    }

    /// Returns the reply, and when its attempt began. Boxed, so that apps do not compile the body again.
    pub(super) fn ask<'a>(
        &'a self,
        request: &'a Request,
        within: Duration,
    ) -> BoxFuture<'a, Result<(Reply, Moment), ClaimError>> {
        Box::pin(async move {
            let network = self.check(request)?;
            let (begun, bytes, count) = (Instant::now(), codec::encode(request), self.hubs.len().max(1));
            let mut longest = match request {
                // The new hub first receives all claims.
                Request::Add(_) => within,
                _ => ATTEMPT.min(within / u32::try_from(count).unwrap_or(u32::MAX)),
            };
            let (first, mut why) = (self.next.load(Ordering::Relaxed), "no time was left".to_owned());
            let mut without_group = 0;
            for attempt in 0.. {
                if attempt > 0 && attempt % count == 0 {
                    without_group = 0;
                    sleep(PAUSE).await;
                }
                let Some(left) = within.checked_sub(begun.elapsed()) else { break };
                let (at, asked, time) = ((first + attempt) % count, Moment::now(), longest.min(left));
                self.next.store(at, Ordering::Relaxed);
                let answer = match self.hubs.get(at) {
                    Some(hub) => network.call_at(hub, PROTOCOL, &bytes, time).await,
                    None => network.call(network.local(), PROTOCOL, &bytes, time).await,
                };
                match answer.map(|answer| codec::decode(&answer)) {
                    Ok(Ok(Reply::NoMajority)) => why = "the hub has no leader with a majority".into(),
                    Ok(Ok(Reply::Invalid(why))) => return Err(ClaimError::Invalid(why)),
                    Ok(Ok(Reply::NotAllowed)) => return Err(ClaimError::NotAllowed(network.local())),
                    Ok(Ok(Reply::Full)) => return Err(ClaimError::Full),
                    Ok(Ok(reply)) => return Ok((reply, asked)),
                    Ok(Err(_)) => why = "the hub's answer is malformed".into(),
                    Err(CallError::NotServed) => {
                        without_group += 1;
                        why = "the hub is starting, or is in no group".into();
                    }
                    Err(error) => why = error.to_string(),
                }
                if asked.0.elapsed() >= time {
                    longest = longest.saturating_add(longest / 2);
                }
                if without_group == count && (self.is_own() || begun.elapsed() >= STARTING) {
                    return Err(ClaimError::NoGroup);
                }
                self.next.store((at + 1) % count, Ordering::Relaxed);
            }
            Err(ClaimError::NoMajority(why))
        })
    }

    fn check(&self, request: &Request) -> Result<&Network, ClaimError> {
        if let Request::Act(act) = request {
            act.check().map_err(ClaimError::Invalid)?;
        }
        // Without its id, any node at that address could grant claims.
        self.hubs.iter().try_for_each(|hub| hub_at(hub).map(drop)).map_err(ClaimError::Invalid)?;
        match &self.network {
            Some(network) => Ok(network),
            None if self.hubs.is_empty() => Err(ClaimError::NoGroup),
            None => Err(ClaimError::Invalid("this node was opened offline, so it reaches no hub".into())),
        }
    }
}
