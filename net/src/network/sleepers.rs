//! Finds and wakes the sleeping space that a stream greets.

use std::sync::Arc;

use rejoin_core::SpaceId;
use rejoin_core::engine::greets;
use tokio::sync::{Mutex, Semaphore};
use tokio::task::spawn_blocking;

use super::hint::Hint;
use crate::host::{Instant, sleep_until};

/// Threads that wake spaces for greetings at a time.
const WAKING: usize = 64;
/// After a search that found nothing, the next one waits this many times as long. So strangers get a quarter of a core at most.
const REST_AFTER_MISS: u32 = 3;

/// A short hash of a space's data and members. Two nodes with equal digests have nothing to sync.
pub type Digest = [u8; 8];

/// The spaces of a node that closes those that are not in use.
pub trait Sleepers: Send + Sync {
    /// Returns the space that has this hint at this node, awake or not.
    fn find(&self, hint: &Hint) -> Option<SpaceId>;

    /// Returns all spaces.
    fn ids(&self) -> Arc<[SpaceId]>;

    /// Opens a space unless it is open, and counts that as a use. It may block.
    fn wake(&self, space: &SpaceId);

    /// Returns the digests of the spaces that sync. That of an awake one is zero.
    fn digests(&self) -> Vec<(SpaceId, Digest)>;

    /// Takes the digests of another node, and soon wakes the sleeping spaces that differ. Returns whether any space is here.
    fn compare(&self, theirs: &[(Hint, Digest)]) -> bool;
}

pub(super) struct Waker {
    pub(super) sleepers: Arc<dyn Sleepers>,
    threads: Semaphore,
    /// When the next search may begin. Locked during a search.
    next_search: Mutex<Instant>,
}

impl Waker {
    pub(super) fn new(sleepers: Arc<dyn Sleepers>) -> Self {
        Self { sleepers, threads: Semaphore::new(WAKING), next_search: Mutex::new(Instant::now()) }
    }

    /// Tries every space, for a greeting without a hint.
    pub(super) async fn search(&self, greeting: &[u8]) -> Option<SpaceId> {
        let mut next = self.next_search.lock().await;
        if *next > Instant::now() {
            sleep_until(*next).await;
        }
        let (sleepers, greeting) = (Arc::clone(&self.sleepers), greeting.to_vec());
        let search = spawn_blocking(move || {
            let begin = Instant::now();
            (sleepers.ids().iter().find(|space| greets(&greeting, space)).copied(), begin.elapsed())
        });
        let (found, took) = search.await.ok()?;
        if found.is_none() {
            *next = Instant::now() + took * REST_AFTER_MISS;
        }
        found
    }

    pub(super) async fn wake(&self, space: SpaceId) {
        let (_thread, sleepers) = (self.threads.acquire().await, Arc::clone(&self.sleepers));
        // If the space does not open, it has no route, and the stream is closed.
        let _ = spawn_blocking(move || sleepers.wake(&space)).await;
    }
}
