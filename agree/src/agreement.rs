//! Starts and stops a hub's part in its group.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use futures::future::BoxFuture;
use openraft::async_runtime::WatchReceiver as _;
use openraft::{Config, SnapshotPolicy};
use rejoin::claims::wire::hub_at;
use rejoin::net::host::Task;
use rejoin::net::network::Network;
use rejoin::net::network::calls::Serving;
use rejoin::{Multiaddr, Node, PeerId};
use thiserror::Error;
use tokio::sync::mpsc;

use crate::links::Links;
use crate::member::{Member, Raft};
use crate::members::MOST_HUBS;
use crate::requests::Requests;
use crate::store::{Failure, Machine, Store};
use crate::types::Hub;
use crate::{election, proposer};

/// Requests that may wait for the log. Further ones wait for a place.
const WAITING: usize = 1024;

/// A hub cannot take part in its group.
#[derive(Clone, Debug, Error)]
#[non_exhaustive]
pub enum AgreeError {
    /// The settings are wrong.
    #[error("{0}")]
    Settings(String),
    /// The file cannot be read or written.
    #[error(
        "cannot use {}: {why}. Remove the cause and start again. If the file is damaged or a copy, delete it, start again, and run `rejoin agree add` for this hub on another one",
        path.display()
    )]
    File {
        /// The file.
        path: PathBuf,
        /// The cause.
        why: String,
    },
}

/// How a hub finds its group.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Settings {
    /// The addresses of hubs, each ending in `/p2p/` and its id. They matter only until this hub is in the group.
    ///
    /// If this hub is among them, they found a group once all of them run with the same list. Otherwise it waits until one of
    /// them adds it.
    pub hubs: Vec<Multiaddr>,
    /// The entries between two snapshots. The log keeps a fifth as many before the last snapshot. The default is 5,000.
    pub snapshot_entries: u64,
}

impl Settings {
    /// Returns the default settings for these hubs.
    pub fn new(hubs: impl IntoIterator<Item = Multiaddr>) -> Self {
        Self { hubs: hubs.into_iter().collect(), snapshot_entries: 5000 }
    }

    fn named(&self) -> Result<BTreeMap<PeerId, Hub>, String> {
        if !(1..=MOST_HUBS).contains(&self.hubs.len()) {
            return Err(format!("a group has 1 to {MOST_HUBS} hubs"));
        }
        let mut named = BTreeMap::new();
        for address in &self.hubs {
            let id = hub_at(address)?;
            if named.insert(id, Hub::at(address)?).is_some() {
                return Err(format!("the hub {id} is named twice: give one address for each hub"));
            }
        }
        Ok(named)
    }

    /// Raft sends a heartbeat every 250 ms, and a follower begins an election after 1.2 to 1.4 s of silence.
    fn raft(&self) -> Config {
        Config {
            heartbeat_interval: 250,
            election_timeout_min: 500,
            election_timeout_max: 700,
            // `election.rs` decides when to begin an election, also for a former leader that starts again.
            enable_elect: false,
            enable_leader_restore: Some(false),
            snapshot_policy: SnapshotPolicy::LogsSinceLast(self.snapshot_entries.max(1)),
            max_in_snapshot_log_to_keep: self.snapshot_entries / 5,
            install_snapshot_timeout: 20_000,
            ..Config::default()
        }
    }
}

/// A running hub of a group. [Stop](Agreement::stop) it before its node is closed.
#[must_use = "the hub stops taking part when this is dropped"]
pub struct Agreement {
    raft: Raft,
    store: Store,
    path: PathBuf,
    work: ([Serving; 3], [Task; 2]),
}

impl std::fmt::Debug for Agreement {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_tuple("Agreement").field(&self.path).finish()
    }
}

impl Agreement {
    /// Opens or creates the hub's file, and takes part in the group. It does not wait for the other hubs.
    ///
    /// Never restore the file from a backup, and never run a copy of it: the hub would take back its votes.
    pub async fn start(node: &Node, file: impl AsRef<Path>, settings: Settings) -> Result<Self, AgreeError> {
        let network = node.network().ok_or_else(|| AgreeError::Settings("a hub cannot be offline".into()))?;
        Self::on(network.clone(), file.as_ref().to_owned(), settings).await
    }

    /// Boxed, so that callers do not compile Raft again.
    fn on(
        network: Network,
        path: PathBuf,
        settings: Settings,
    ) -> BoxFuture<'static, Result<Self, AgreeError>> {
        Box::pin(async move {
            let named = settings.named().map_err(AgreeError::Settings)?;
            let unusable = |why: Failure| AgreeError::File { path: path.clone(), why: why.to_string() };
            let (file, owner) = (path.clone(), network.local());
            let open = move || {
                Store::open(&file, owner).and_then(|store| Ok((Machine::open(store.clone())?, store)))
            };
            let opened =
                tokio::task::spawn_blocking(open).await.unwrap_or_else(|_| Err("it is damaged".into()));
            let (machine, store) = opened.map_err(unusable)?;
            let (links, seat) = (Links::new(network), store.seat());
            let raft =
                Raft::new(seat, Arc::new(settings.raft()), links.clone(), store.clone(), machine.clone())
                    .await;
            let raft = raft.map_err(|error| unusable(error.into()))?;
            // Until Raft has published its first state, the hub would look as if it were in no group.
            raft.is_initialized().await.map_err(|error| unusable(error.into()))?;
            let (vouched, contact, arriving, changing) = Default::default();
            let member = Arc::new(Member {
                raft: raft.clone(),
                machine,
                links,
                seat,
                named,
                vouched,
                contact,
                arriving,
                changing,
            });
            let (proposals, proposed) = mpsc::channel(WAITING);
            let tasks = [
                Task::begin(election::run(member.clone())),
                Task::begin(proposer::run(member.clone(), proposed)),
            ];
            Ok(Self { raft, store, path, work: (Requests { member, proposals }.serve(), tasks) })
        })
    }

    /// Waits until the hub can no longer take part, for example because its disk is full. The others go on without it.
    pub async fn failed(&self) -> AgreeError {
        let mut metrics = self.raft.metrics();
        let stopped = metrics.wait_until(|now| now.running_state.is_err()).await;
        let why = stopped.ok().and_then(|now| now.running_state.err());
        AgreeError::File {
            path: self.path.clone(),
            why: why.map_or_else(|| "Raft has stopped".into(), |why| why.to_string()),
        }
    }

    /// Stops taking part, and closes the file. The hub stays a member of the group.
    pub async fn stop(self) {
        let Self { raft, store, work, .. } = self;
        drop(work);
        // An error means that Raft has stopped already.
        let _ = raft.shutdown().await;
        store.close().await;
    }
}
