//! The loop of a hub. It reads the directory and the roots of its spaces, compares them with the other holders, and starts jobs.
//!
//! Each file uses only those after it: this one, `answers` and `jobs`, `ledger`, `shared`.

mod answers;
mod jobs;
mod ledger;
mod shared;

use std::collections::{HashMap, HashSet};
use std::sync::Arc;
use std::time::Duration;

use rejoin::core::id::Root;
use rejoin::core::{SpaceId, codec};
use rejoin::{DeviceKey, Node};
use tokio::task::{Id, JoinSet};
use tokio::time::{Instant, sleep_until, timeout};
use tracing::{debug, info, warn};

use crate::directory::{Directory, Hub};
use crate::error::{Error, Result};
use crate::protocol::{self, BATCH, Compared, FLEET, Link, PATIENCE};
pub(crate) use jobs::{admit_hubs, hand_over};
use ledger::{Job, Ledger};
use shared::{Shared, blocking, draw};
pub(crate) use shared::{is_arriving, own_report};

/// Spaces that one hub works on at a time.
const JOBS: usize = 8;
/// Each look visits every space. The pause grows by one look for this many.
const SPACES_PER_LOOK: usize = 20_000;
/// How often all copies are compared without a reason, and old dropped files are deleted.
const CHECK_ALL: Duration = Duration::from_secs(3600);

/// The times of a hub. The defaults suit all real fleets; tests shorten them.
#[derive(Clone, Copy, Debug)]
pub struct Timing {
    /// The pause between two looks at the directory, the spaces and the other hubs. Default: one second.
    pub look: Duration,
    /// How long a new space stays on a hub that is no holder, for the app that has added it. Default: two minutes.
    pub linger: Duration,
    /// How long the file of a dropped copy stays. Default: a week.
    pub quarantine: Duration,
}

impl Default for Timing {
    fn default() -> Self {
        let [look, linger, quarantine] = [1, 120, 7 * 24 * 3600].map(Duration::from_secs);
        Self { look, linger, quarantine }
    }
}

type Comparison = (DeviceKey, Vec<(SpaceId, Root)>, Result<Compared>);

struct Keeper {
    shared: Arc<Shared>,
    timing: Timing,
    ledger: Ledger,
    comparisons: JoinSet<Comparison>,
    /// The hubs that have a comparison running.
    asked: HashSet<DeviceKey>,
    jobs: JoinSet<Result<bool>>,
    working: HashMap<Id, SpaceId>,
    waiting: Vec<Job>,
    checked_all: Option<Duration>,
}

/// Returns if the hub cannot run now, or once the handle of the directory is closed.
pub(crate) async fn run(node: &Node, directory: Directory, timing: Timing) {
    let register = |layout| Shared::register(node, &directory, layout);
    let Some(shared) = directory.layout().ok().and_then(register) else { return };
    let Ok(network) = protocol::network(node) else { return };
    let hub = Arc::clone(&shared);
    let answer = move |from, request: Vec<u8>| {
        let hub = Arc::clone(&hub);
        async move { codec::encode(&answers::answer(hub, from, &request).await) }
    };
    let _serving = network.serve(FLEET, |_| true, answer);
    let (comparisons, asked, jobs, working, waiting, checked_all) = Default::default();
    let ledger = Ledger::new(node.device(), timing, shared.layout());
    Keeper { shared, timing, ledger, comparisons, asked, jobs, working, waiting, checked_all }.run().await;
}

impl Keeper {
    async fn run(mut self) {
        let mut next_look = Instant::now();
        loop {
            tokio::select! {
                () = sleep_until(next_look) => {
                    if let Err(error) = self.look().await {
                        debug!(%error, "this hub does no work");
                        if matches!(&error, Error::Node(error) if error.is_node_closed()) {
                            return;
                        }
                        self.waiting.clear();
                        self.shared.state().report.trouble = Some(error.to_string());
                    }
                    let looks = u32::try_from(1 + self.ledger.len() / SPACES_PER_LOOK).unwrap_or(u32::MAX);
                    next_look = Instant::now() + self.timing.look * looks;
                }
                Some(Ok(comparison)) = self.comparisons.join_next() => self.on_compared(comparison),
                Some(ended) = self.jobs.join_next_with_id() => match ended {
                    Ok((id, outcome)) => self.on_job(id, outcome.map_err(|error| error.to_string())),
                    Err(error) => self.on_job(error.id(), Err(error.to_string())),
                },
            }
            self.begin_jobs();
        }
    }

    async fn look(&mut self) -> Result<()> {
        let (shared, layout) = (Arc::clone(&self.shared), self.shared.directory.layout()?);
        if layout != *shared.layout() {
            info!(
                hubs = layout.hubs().count(),
                copies = layout.copies(),
                "the directory of the fleet has changed"
            );
            let layout = Arc::new(layout);
            self.ledger.on_layout(Arc::clone(&layout));
            let mut state = shared.state();
            (state.layout, state.epoch) = (layout, draw());
        }
        let layout = shared.layout();
        if layout.hub(&shared.node.device()).is_none_or(|own| own.peer != shared.node.id()) {
            let why = "the directory does not list this node. If its data was moved, run `rejoin fleet change` here";
            return Err(Error::Refused(why.into()));
        }
        let scan = move || {
            let ids = shared.node.space_ids().into_iter();
            ids.filter_map(|space| Some((space, shared.root(&space)?))).collect()
        };
        let (roots, now) = (blocking(scan).await, self.shared.now());
        if self.ledger.on_scan(now, &roots) {
            self.shared.state().epoch = draw();
        }
        if self.checked_all.is_none_or(|at| now >= at + CHECK_ALL.min(self.timing.quarantine)) {
            self.check_all(now).await;
        }
        let own = self.shared.node.device();
        layout.hubs().filter(|hub| hub.device != own).for_each(|hub| self.compare(hub));
        self.waiting = self.ledger.due(now);
        let report = self.ledger.report();
        self.shared.state().report = report;
        Ok(())
    }

    async fn check_all(&mut self, now: Duration) {
        self.checked_all = Some(now);
        self.ledger.doubt_all();
        let (node, age) = (self.shared.node.clone(), self.timing.quarantine);
        if let Err(error) = blocking(move || node.delete_dropped(age)).await {
            warn!(%error, "old dropped copies cannot be deleted");
        }
    }

    /// Asks a hub about the next batch of spaces. An empty batch shows whether it is up.
    fn compare(&mut self, hub: &Hub) {
        if self.asked.insert(hub.device) {
            let (shared, hub, roots) =
                (Arc::clone(&self.shared), hub.clone(), self.ledger.to_compare(&hub.device));
            self.comparisons.spawn(async move {
                let outcome = compare(&shared, &hub, &roots).await;
                (hub.device, roots, outcome)
            });
        }
    }

    fn on_compared(&mut self, (hub, roots, outcome): Comparison) {
        self.asked.remove(&hub);
        match outcome {
            Ok(answer) => self.ledger.on_compared(hub, &roots, &answer),
            Err(error) => {
                debug!(%error, "a hub is down");
                return self.ledger.on_silence(hub);
            }
        }
        if let Some(hub) = self.shared.layout().hub(&hub).filter(|_| roots.len() == BATCH) {
            self.compare(hub);
        }
    }

    fn begin_jobs(&mut self) {
        while self.jobs.len() < JOBS
            && let Some(job) = self.waiting.pop()
        {
            let space = job.space;
            if self.ledger.on_begin(&space) {
                self.working.insert(self.jobs.spawn(jobs::work(Arc::clone(&self.shared), job)).id(), space);
            }
        }
    }

    fn on_job(&mut self, id: Id, outcome: Result<bool, String>) {
        let Some(space) = self.working.remove(&id) else { return };
        match &outcome {
            Ok(true) => info!(?space, "the copy was handed over and dropped"),
            Ok(false) => {}
            Err(why) => debug!(?space, why, "the work on a space has failed"),
        }
        self.ledger.on_end(self.shared.now(), space, outcome, draw());
    }
}

async fn compare(shared: &Shared, hub: &Hub, roots: &[(SpaceId, Root)]) -> Result<Compared> {
    let link = Link::to(&shared.node, hub).await?;
    let outcome = link.compare(roots).await;
    let own = shared.layout().digest();
    // Streams carry changes of the directory at once. This covers a hub that had none.
    if outcome
        .as_ref()
        .map_or_else(|error| matches!(error, Error::Answer { .. }), |answer| answer.layout != own)
    {
        let synced = timeout(PATIENCE, shared.node.sync(&shared.directory.0, &link.address)).await;
        debug!(hub = hub.name, ?synced, "the directories differed");
    }
    outcome
}
