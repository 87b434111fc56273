//! Quorum reads: sync with some directly connected stores before reading.

use std::time::Duration;

use futures::StreamExt as _;
use futures::stream::FuturesUnordered;
use rejoin_core::resilience::Backoff;
use tokio::sync::Semaphore;
use tokio::sync::broadcast::error::RecvError;

use super::{News, Replica};
use crate::PeerId;
use crate::host::{Instant, sleep_until, timeout};
use crate::keys::draw;

/// Maximum number of concurrent syncs.
const ASKED: usize = 16;
/// The backoff after a failed sync with a peer.
const PAUSES: Backoff = Backoff::new(Duration::from_millis(50), Duration::from_secs(2));

impl Replica {
    /// Syncs with `stores` directly connected stores. The error is the number that finished in time.
    ///
    /// Each sync starts with a new hello and ends with equal roots. So later reads include all that those stores held
    /// at this call.
    pub async fn read_from(&self, stores: usize, within: Duration) -> Result<(), usize> {
        let mut synced = Vec::new();
        // After a timeout, `synced` is simply too short.
        let _ = timeout(within, self.sync_with_some(stores, within, &mut synced)).await;
        if synced.len() >= stores { Ok(()) } else { Err(synced.len()) }
    }

    async fn sync_with_some(&self, stores: usize, patience: Duration, synced: &mut Vec<PeerId>) {
        let turns = Semaphore::new(ASKED);
        let (mut asked, mut syncing) = (Vec::new(), FuturesUnordered::new());
        let mut news = self.news();
        while synced.len() < stores {
            for peer in self.others() {
                if let Err(at) = asked.binary_search(&peer) {
                    asked.insert(at, peer);
                    syncing.push(self.sync_at_last(peer, patience, &turns));
                }
            }
            tokio::select! {
                Some(peer) = syncing.next() => {
                    if self.shared.state().waiting.keeps(&peer) {
                        synced.push(peer);
                    }
                }
                // A peer may have connected.
                told = news.recv() => if matches!(told, Ok(News::Closed) | Err(RecvError::Closed)) {
                    return;
                },
            }
        }
    }

    /// Returns the connected peers that are not part of this device.
    fn others(&self) -> Vec<PeerId> {
        let state = self.shared.state();
        let others = state.peers.connected.iter().filter(|(_, connected)| !connected.inner);
        others.map(|(peer, _)| *peer).collect()
    }

    /// Only an attempt takes a turn, because a peer that lacks the space fails for ever.
    async fn sync_at_last(&self, peer: PeerId, patience: Duration, turns: &Semaphore) -> PeerId {
        let attempt = || async {
            let _turn = turns.acquire().await;
            self.sync_with(peer, patience).await
        };
        let mut failures = 0;
        while attempt().await.is_err() {
            failures += 1;
            sleep_until(Instant::now() + PAUSES.pause(failures, draw())).await;
        }
        peer
    }
}
