//! What the loop of a hub, its jobs and its answers share.

use std::collections::HashSet;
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
    /// See [`Arrival`].
    pub(super) arriving: HashSet<SpaceId>,
}

/// Marks a new copy until it equals that of the hub that hands it over.
///
/// [`Space::is_joining`] is not enough: it ends with the data of any device, which may be old.
pub(super) struct Arrival(Arc<Shared>, SpaceId);

impl Arrival {
    /// Returns `None` if the hub has a copy, or is getting one.
    pub(super) fn begin(shared: &Arc<Shared>, space: SpaceId) -> Option<Self> {
        let is_new = shared.node.listed(&space).is_none() && shared.state().arriving.insert(space);
        is_new.then(|| Self(Arc::clone(shared), space))
    }
}

impl Drop for Arrival {
    fn drop(&mut self) {
        self.0.state().arriving.remove(&self.1);
    }
}

impl Shared {
    /// Returns `None` while another hub runs on this node.
    pub(super) fn register(node: &Node, directory: &Directory, layout: Layout) -> Option<Arc<Self>> {
        let mut running = RUNNING.lock().unwrap_or_else(PoisonError::into_inner);
        running.retain(|(_, hub)| hub.strong_count() > 0);
        if running.iter().any(|(peer, _)| *peer == node.id()) {
            return None;
        }
        let (rule, report, arriving) = Default::default();
        let state = Mutex::new(State { rule, layout: Arc::new(layout), epoch: draw(), report, arriving });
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

fn running_on(node: &Node) -> Option<Arc<Shared>> {
    let running = RUNNING.lock().unwrap_or_else(PoisonError::into_inner);
    running.iter().filter(|(peer, _)| *peer == node.id()).find_map(|(_, hub)| hub.upgrade())
}

/// The last report of the hub that runs on this node.
pub(crate) fn own_report(node: &Node) -> Option<Report> {
    Some(running_on(node)?.state().report.clone())
}

/// Whether another hub is handing this node its first copy of a space.
pub(crate) fn is_arriving(node: &Node, space: &SpaceId) -> bool {
    running_on(node).is_some_and(|hub| hub.state().arriving.contains(space))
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
