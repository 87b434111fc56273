//! The state of one space on one device, and how it is read from a store.

use alloc::boxed::Box;
use alloc::collections::BTreeSet;
use alloc::sync::Arc;
use alloc::vec::Vec;

use crate::boundary::{Config, Event, Stats};
use crate::clock::{Frontier, HybridClock, Timestamp, WallClock};
use crate::codec;
use crate::derived::feed::{ChangeFeed, FeedUpdate};
use crate::derived::undo::UndoStack;
use crate::id::{ReplicaId, SpaceId};
use crate::identity::Identity;
use crate::planted::Planted;
use crate::replica::errors::OpenError;
use crate::replica::pending::LocalWrites;
use crate::row::Carry;
use crate::state::durable::{Durable, Update};
use crate::state::entropy::Entropy;
use crate::state::forks::ForkLosses;
use crate::state::heads::{CurrentHeads, read_heads};
use crate::state::live_tree::LiveTree;
use crate::state::log::Log;
use crate::state::meta::{Own, meta_key, read_own};
use crate::state::own_id::OwnId;
use crate::state::side::SideLog;
use crate::state::stage::Stage;
use crate::state::writers::Permissions;
use crate::state::{Overlay, Received, Writers};
use crate::store::format::{damaged, malformed};
use crate::store::{Merge, STORE_FORMAT, Store, StoreError, Table};

/// Heads, frontier, clock and log describe memory. [`Durable`] has their persisted counterparts.
pub(crate) struct Space<S> {
    pub(crate) id: SpaceId,
    pub(crate) identity: Box<dyn Identity>,
    pub(crate) planted: Planted,
    pub(crate) entropy: Entropy,
    pub(crate) stats: Stats,
    /// Events that the host has not polled yet.
    pub(crate) events: Vec<Event>,
    pub(crate) overlay: Overlay<S>,
    pub(crate) heads: CurrentHeads,
    pub(crate) frontier: Frontier,
    pub(crate) clock: HybridClock,
    pub(crate) wall: WallClock,
    pub(crate) log: Log,
    pub(crate) durable: Durable,
    pub(crate) commits: Commits,
    pub(crate) own: OwnId,
    pub(crate) local: LocalWrites,
    pub(crate) permissions: Permissions,
    pub(crate) intake: SnapshotIntake,
    pub(crate) forks: ForkLosses,
    pub(crate) feed: ChangeFeed,
    pub(crate) undo: UndoStack,
}

/// The commit in flight, and what the next one must write besides the overlay.
pub(crate) struct Commits {
    pub(crate) in_flight: Option<InFlight>,
    /// The store does not have its format and space yet. Each commit writes them until one is durable.
    pub(super) is_unformatted: bool,
    /// The own state has changed although no head has.
    pub(crate) is_own_changed: bool,
    /// A rename or a revocation has invalidated what the sessions know.
    pub(crate) restarts_sessions: bool,
}

pub(crate) struct InFlight {
    pub(super) durable: Update,
    pub(super) feed: FeedUpdate,
    pub(super) own: Option<ReplicaId>,
    pub(crate) merge: Option<PlannedMerge>,
}

/// The snapshot that is being received or merged.
#[derive(Default)]
pub(crate) struct SnapshotIntake {
    pub(crate) stage: Stage,
    /// The merge for the next commit.
    pub(crate) planned: Option<PlannedMerge>,
    /// The deltas that were applied during a merge. They are applied again on top of it.
    pub(crate) concurrent: Vec<Received>,
    pub(crate) side: SideLog,
    /// Something that arrived during a merge was dropped, so peers must send again.
    pub(crate) has_dropped: bool,
    pub(crate) permit: RemovalPermit,
    /// Downloads that have timed out while another peer waited, since the last merge.
    pub(crate) timeouts: u8,
}

pub(crate) struct PlannedMerge {
    pub(crate) work: Arc<dyn Merge>,
    /// The replicas of which it brings news.
    pub(crate) replicas: BTreeSet<ReplicaId>,
    /// The number of deltas that it applies after the snapshot.
    pub(crate) tail_deltas: u64,
    pub(crate) commit: MergeCommit,
}

/// The commit that carries a planned merge.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum MergeCommit {
    /// The next one, together with the changes in memory.
    Shared,
    /// A long merge has a commit of its own, after the one with the changes in memory.
    Second,
    /// That first commit has been taken.
    Next,
}

/// Whether a snapshot may remove many rows.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum RemovalPermit {
    #[default]
    Needed,
    /// The app has allowed it for the next snapshot.
    Given,
    /// That snapshot is being merged.
    Used,
}

/// Checks the format and the space of a store. Returns the format, unless the store is empty.
pub(super) fn check_format<S: Store>(config: &Config, store: &S) -> Result<Option<u32>, OpenError> {
    let Some(format) = store.get(Table::Meta, meta_key::FORMAT)? else { return Ok(None) };
    let found: u32 = codec::decode(&format).map_err(damaged)?;
    if found > STORE_FORMAT {
        return Err(OpenError::Newer { found, known: STORE_FORMAT });
    }
    let space = store.get(Table::Meta, meta_key::SPACE)?.unwrap_or_default();
    let space = SpaceId(space.try_into().map_err(|_| malformed())?);
    if space == config.space { Ok(Some(found)) } else { Err(OpenError::OtherSpace { found: space }) }
}

impl<S: Store> Space<S> {
    /// Reads a store of a known format, without checking its own id. Also returns the store's lineage.
    pub(crate) fn read(
        config: &Config,
        identity: Box<dyn Identity>,
        store: S,
        seed: [u8; 32],
        carry: &'static dyn Carry,
        format: Option<u32>,
    ) -> Result<(Self, Option<[u8; 16]>), StoreError> {
        let (own, heads) = (read_own(&store)?, read_heads(&store)?);
        let frontier = Frontier::from_dots(own.iter().flat_map(|own| own.frontier.iter().copied()));
        let log = own.as_ref().map(|own| own.log).unwrap_or_default();
        let tree = match format.is_some_and(|format| format >= Table::Tree.since()) {
            true => LiveTree::open(&store, config.leaf_dots)?,
            false => LiveTree::over_all_dots(&store, config.leaf_dots)?,
        };
        let (is_outdated, mut feed) = (format != Some(STORE_FORMAT), ChangeFeed::default());
        feed.load(&store)?;
        let space = Self {
            id: config.space,
            identity,
            planted: config.planted,
            entropy: Entropy::new(seed),
            stats: Stats::default(),
            events: Vec::new(),
            undo: UndoStack::read(&store)?,
            overlay: Overlay::open(store)?,
            heads: CurrentHeads::new(&heads),
            durable: Durable::new(heads, frontier.clone(), log, tree),
            frontier,
            clock: HybridClock::new(own.as_ref().map_or(Timestamp::default(), Own::clock)),
            wall: WallClock::default(),
            log: Log::new(log, config.log_bytes),
            commits: Commits {
                in_flight: None,
                is_unformatted: is_outdated,
                is_own_changed: is_outdated,
                restarts_sessions: false,
            },
            own: OwnId::new(own.as_ref().and_then(|own| own.incarnation), config.lineage, carry),
            local: LocalWrites::default(),
            permissions: Permissions {
                writers: config.space.is_closed().then(Writers::default),
                ..Permissions::default()
            },
            intake: SnapshotIntake::default(),
            forks: ForkLosses::default(),
            feed,
        };
        Ok((space, own.map(|own| own.lineage)))
    }

    /// The id that this store writes under, if it has one.
    pub(crate) fn replica(&self) -> Option<ReplicaId> {
        self.own.incarnation.map(|own| own.replica)
    }

    /// Whether no commit is in flight.
    pub(crate) const fn is_idle(&self) -> bool {
        self.commits.in_flight.is_none()
    }

    pub(crate) fn merge_in_flight(&self) -> Option<&PlannedMerge> {
        self.commits.in_flight.as_ref()?.merge.as_ref()
    }

    /// Whether a merge waits for a commit, or is in flight.
    pub(crate) fn is_merging(&self) -> bool {
        self.intake.planned.is_some() || self.merge_in_flight().is_some()
    }
}
