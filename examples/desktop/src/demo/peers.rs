//! The replicas of the demo and their network, without any GUI code.

use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use rejoin::core::id::Root;
use rejoin::testing::{Conditions, LinkState, Network, network};
use rejoin::{Result, Space, VersionVector};
use tokio::runtime::Handle;
use tokio::sync::broadcast::error::RecvError;
use tokio::task::JoinSet;

use super::edits::Editor;
use crate::graph::Link;
use crate::model::Model;

/// The one-way delay of a slow link.
const DELAY: Duration = Duration::from_millis(400);
/// The share of messages that a lossy link loses.
const LOSS: f64 = 0.05;

/// The sync state of the replicas.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Standing {
    /// How many changes each lacks that others have.
    pub missing: Vec<u64>,
    /// The root hash of each replica.
    pub roots: Vec<Root>,
}

impl Standing {
    /// Whether all replicas have the same root.
    pub fn is_equal(&self) -> bool {
        self.roots.windows(2).all(|two| two[0] == two[1])
    }
}

/// The progress of the random edits.
#[derive(Debug)]
pub enum Editing {
    /// No edits are running.
    Idle,
    /// The number of edits made, and the total.
    Made(u64, u64),
    /// An edit failed and ended the run. This is reported once.
    Failed(rejoin::Error),
}

/// Called after every change: often, and from any thread.
type Changed = Arc<dyn Fn() + Send + Sync>;

/// The replicas of one space on a simulated network.
pub struct Peers {
    runtime: Handle,
    network: Arc<Network>,
    spaces: Vec<Space>,
    changed: Changed,
    editing: Arc<Mutex<Editing>>,
    tasks: JoinSet<()>,
}

impl Peers {
    /// Opens `count` connected replicas of one space. `changed` is called after every change: often, and from any thread.
    pub async fn open(count: usize, changed: impl Fn() + Send + Sync + 'static) -> Result<Self> {
        let network = Arc::new(network(count).await?);
        let spaces = network.create("board").await?;
        Model::new(&spaces[0]).convert().await?;
        network.settle(&spaces).await?;
        let mut peers = Self {
            runtime: Handle::current(),
            network,
            spaces,
            changed: Arc::new(changed),
            editing: Arc::new(Mutex::new(Editing::Idle)),
            tasks: JoinSet::new(),
        };
        peers.watch();
        Ok(peers)
    }

    /// The replicas.
    pub fn spaces(&self) -> &[Space] {
        &self.spaces
    }

    /// The network between them.
    pub fn network(&self) -> &Network {
        &self.network
    }

    /// Returns the current sync state.
    pub fn standing(&self) -> Result<Standing> {
        let roots = self.spaces.iter().map(Space::root).collect::<Result<_>>()?;
        let versions = self.spaces.iter().map(Space::version).collect::<Result<Vec<_>>>()?;
        let mut all = VersionVector::new();
        versions.iter().for_each(|version| all.merge(version));
        Ok(Standing { missing: versions.iter().map(|version| version.missing(&all)).collect(), roots })
    }

    /// Returns the state of all links. A link broken by a lost message counts as up, because it reconnects soon.
    pub fn links(&self) -> Vec<Link> {
        let link = |status: rejoin::testing::LinkStatus| Link {
            a: status.a,
            b: status.b,
            is_up: status.state != LinkState::Cut,
            is_slow: status.conditions.delay > Duration::ZERO,
            is_lossy: status.conditions.loss > 0.0,
        };
        self.network.links().into_iter().map(link).collect()
    }

    /// Applies the settings of a link.
    pub fn switch(&self, link: Link) {
        let Link { a, b, is_up, is_slow, is_lossy } = link;
        let good = Conditions::default();
        let delay = if is_slow { DELAY } else { good.delay };
        let loss = if is_lossy { LOSS } else { good.loss };
        self.network.change_link(a, b, Conditions { delay, loss, ..good });
        if is_up { self.network.heal(a, b) } else { self.network.cut(a, b) }
    }

    /// Partitions the replicas into two halves.
    pub fn part(&self) {
        let half: Vec<usize> = (0..self.spaces.len().div_ceil(2)).collect();
        self.network.heal_all();
        self.network.part(&half);
    }

    /// Starts random edits on random replicas, spread over a duration. Does nothing if edits are already running.
    pub fn edit(&mut self, seed: u64, edits: u64, over: Duration) {
        if matches!(self.editing(), Editing::Made(..)) {
            return;
        }
        let (spaces, editing, changed) = (self.spaces.clone(), self.editing.clone(), self.changed.clone());
        let each = over / u32::try_from(edits).unwrap_or(u32::MAX).max(1);
        set(&editing, Editing::Made(0, edits));
        let writing = async move {
            let (mut editor, mut tick) = (Editor::new(seed), tokio::time::interval(each));
            for made in 1..=edits {
                tick.tick().await;
                if let Err(error) = editor.edit(&spaces) {
                    set(&editing, Editing::Failed(error));
                    return changed();
                }
                set(&editing, Editing::Made(made, edits));
            }
            set(&editing, Editing::Idle);
            changed();
        };
        self.tasks.spawn_on(writing, &self.runtime);
    }

    /// Returns the progress of the edits.
    pub fn editing(&self) -> Editing {
        let mut editing = self.editing.lock().unwrap_or_else(PoisonError::into_inner);
        match &*editing {
            Editing::Made(made, of) => Editing::Made(*made, *of),
            _ => std::mem::replace(&mut editing, Editing::Idle),
        }
    }

    fn watch(&mut self) {
        for space in &self.spaces {
            let (mut news, changed) = (space.news(), self.changed.clone());
            let watching = async move {
                // A lagged receiver has missed a change, so it reports one too.
                while !matches!(news.recv().await, Err(RecvError::Closed)) {
                    changed();
                }
            };
            self.tasks.spawn(watching);
        }
        let (network, changed) = (self.network.clone(), self.changed.clone());
        self.tasks.spawn(async move {
            let mut before = network.links();
            loop {
                before = network.until(|links| links != before).await;
                changed();
            }
        });
    }
}

fn set(editing: &Mutex<Editing>, now: Editing) {
    *editing.lock().unwrap_or_else(PoisonError::into_inner) = now;
}
