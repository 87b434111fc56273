//! What the loop of a hub, its jobs and its answers share.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::time::{Duration, Instant};

use rejoin::core::SpaceId;
use rejoin::core::id::Root;
use rejoin::{Node, PeerId, Space};

use crate::directory::{Directory, Layout};
use crate::error::Result;
use crate::protocol::Report;
use crate::rule::Rule;

/// The hubs that run in this process. A node has at most one, because a promise must cancel every attempt of the node.
static RUNNING: Mutex<Vec<(PeerId, Weak<Shared>)>> = Mutex::new(Vec::new());

pub(super) struct Shared {
    pub(super) node: Node,
    pub(super) directory: Directory,
    start: Instant,
    state: Mutex<State>,
}

pub(super) struct State {
    pub(super) rule: Rule,
    pub(super) layout: Arc<Layout>,
    pub(super) epoch: u64,
    pub(super) report: Report,
}

impl Shared {
    /// Returns `None` while another hub runs on this node.
    pub(super) fn register(node: &Node, directory: &Directory, layout: Layout) -> Option<Arc<Self>> {
        let mut running = RUNNING.lock().unwrap_or_else(PoisonError::into_inner);
        running.retain(|(_, hub)| hub.strong_count() > 0);
        if running.iter().any(|(peer, _)| *peer == node.id()) {
            return None;
        }
        let rule = Rule::default();
        let state =
            Mutex::new(State { rule, layout: Arc::new(layout), epoch: draw(), report: Report::default() });
        let shared =
            Arc::new(Self { node: node.clone(), directory: directory.clone(), start: Instant::now(), state });
        running.push((node.id(), Arc::downgrade(&shared)));
        Some(shared)
    }

    pub(super) fn now(&self) -> Duration {
        self.start.elapsed()
    }

    pub(super) fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn layout(&self) -> Arc<Layout> {
        Arc::clone(&self.state().layout)
    }

    /// The root of a space that the fleet looks after. It wakes nothing, but may wait for the disk.
    pub(super) fn root(&self, space: &SpaceId) -> Option<Root> {
        self.node.listed(space).filter(|it| !it.is_left && *space != self.directory.0.id())?.root
    }

    pub(super) async fn wake(&self, space: SpaceId) -> Result<Space> {
        let node = self.node.clone();
        Ok(blocking(move || node.space_by_id(&space)).await?)
    }
}

/// The last report of the hub that runs on this node.
pub(crate) fn own_report(node: &Node) -> Option<Report> {
    let running = RUNNING.lock().unwrap_or_else(PoisonError::into_inner);
    let hub = running.iter().filter(|(peer, _)| *peer == node.id()).find_map(|(_, hub)| hub.upgrade());
    drop(running);
    Some(hub?.state().report.clone())
}

pub(super) fn draw() -> u64 {
    use std::hash::{BuildHasher, RandomState};
    RandomState::new().hash_one(0)
}

/// Runs work that waits for the disk on a blocking thread.
pub(super) async fn blocking<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> T {
    match tokio::task::spawn_blocking(work).await.map_err(tokio::task::JoinError::try_into_panic) {
        Ok(outcome) => outcome,
        Err(Ok(panic)) => std::panic::resume_unwind(panic),
        // The runtime is shutting down, and drops the caller.
        Err(Err(_)) => std::future::pending().await,
    }
}
