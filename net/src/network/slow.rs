//! Distinguishes a slow line from a stuck stream.
//!
//! All streams with a peer share one line, so a frame can wait for minutes behind others. A timeout would then only cause the
//! frame to be sent again, for ever. So timeouts wait while any frame on that line makes progress, in either direction.

use std::pin::Pin;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use litemap::LiteMap;

use crate::PeerId;
use crate::host::{Instant, timeout};

/// Progress is remembered for at least this long.
const KEPT: Duration = Duration::from_secs(120);
/// A lost packet can silence a line with full queues for this long.
const GAP: Duration = Duration::from_secs(30);
/// A line is congested once it has been slow for this long. A fast line that is cut within a frame looks slow only once.
#[cfg(all(feature = "libp2p", not(target_family = "wasm")))]
const CONGESTED: Duration = Duration::from_secs(3);

/// The first and the last progress, without a [`GAP`] between them.
#[derive(Clone, Copy)]
struct Progress {
    first: Instant,
    last: Instant,
}

/// The progress of slow frames, for each peer. Fast lines have no entry. Cheap to clone.
#[derive(Clone, Default)]
pub(crate) struct SlowLines(Arc<Mutex<LiteMap<PeerId, Progress>>>);

impl SlowLines {
    /// Only for peers that have shown that they hold a space. Strangers get no extra time.
    pub(crate) fn on_progress(&self, peer: PeerId) {
        let (mut all, last) = (self.all(), Instant::now());
        let first = all.get(&peer).filter(|it| it.last.elapsed() < GAP).map_or(last, |it| it.first);
        if all.insert(peer, Progress { first, last }).is_none() {
            all.retain(|_, it| it.last.elapsed() < KEPT);
        }
    }

    /// Whether there was progress within this time.
    pub(crate) fn has_moved(&self, peer: &PeerId, within: Duration) -> bool {
        self.all().get(peer).is_some_and(|it| it.last.elapsed() < within)
    }

    /// Whether the line has been slow for a while, so that silence need not mean a dead connection.
    #[cfg(all(feature = "libp2p", not(target_family = "wasm")))]
    pub(crate) fn is_congested(&self, peer: &PeerId) -> bool {
        self.all().get(peer).is_some_and(|it| it.last - it.first >= CONGESTED && it.last.elapsed() < GAP)
    }

    /// Like a timeout, which starts again whenever there was progress in its time.
    pub(crate) async fn wait<F: Future>(
        &self,
        peer: &PeerId,
        time: Duration,
        mut work: Pin<&mut F>,
    ) -> Option<F::Output> {
        loop {
            let output = timeout(time, &mut work).await.ok();
            if output.is_some() || !self.has_moved(peer, time) {
                return output;
            }
        }
    }

    fn all(&self) -> MutexGuard<'_, LiteMap<PeerId, Progress>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(all(test, feature = "libp2p"))]
mod tests {
    use std::future::pending;
    use std::pin::pin;

    use tokio::time::sleep;

    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    #[tokio::test(start_paused = true)]
    async fn a_wait_ends_after_the_progress_of_its_own_peer() {
        let (slow, peer, begun) = (SlowLines::default(), PeerId::random(), Instant::now());
        let moving = async {
            for _ in 0..45 {
                sleep(SECOND).await;
                slow.on_progress(peer);
            }
        };
        let seconds = async |peer| {
            assert_eq!(slow.wait(&peer, 10 * SECOND, pin!(pending::<()>())).await, None);
            begun.elapsed().as_secs()
        };
        assert_eq!(tokio::join!(moving, seconds(peer), seconds(PeerId::random())), ((), 60, 10));
    }

    #[tokio::test(start_paused = true)]
    async fn a_cable_that_is_cut_within_a_frame_does_not_count_as_congested() {
        let (slow, peer) = (SlowLines::default(), PeerId::random());
        for _ in 0..2 {
            slow.on_progress(peer);
            sleep(9 * SECOND).await;
            assert!(!slow.is_congested(&peer));
            slow.on_progress(peer);
            sleep(29 * SECOND).await;
            assert!(slow.is_congested(&peer));
            sleep(2 * SECOND).await;
            assert!(!slow.is_congested(&peer));
        }
    }
}
