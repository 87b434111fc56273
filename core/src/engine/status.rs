//! The API for reading an engine's rows, versions and sessions.

use alloc::string::String;
use alloc::vec::Vec;

use crate::boundary::{Now, SessionId, Stats, Traffic};
use crate::clock::VersionVector;
use crate::engine::machine::Engine;
use crate::id::{Dot, ReplicaId, Root};
use crate::inspect::Moment;
use crate::replica::{Reader, Snapshot};
use crate::row::{Entry, RowKey};
use crate::state::stage;
use crate::store::{Store, StoreError};

impl<S: Store> Engine<S> {
    /// Reads the state in memory, at the time of the last call.
    pub fn reader(&self) -> Reader<'_, S> {
        self.reader_at(self.now)
    }

    /// Reads the state in memory, without what has [expired](crate::row::expiry()) by then.
    pub const fn reader_at(&self, now: Now) -> Reader<'_, S> {
        Reader { overlay: &self.space.overlay, wall_ms: now.wall_ms }
    }

    /// A copy of the state in memory. It costs a handle on the store, and a copy of the next commit's changes.
    pub fn snapshot(&self, now: Now) -> Snapshot<S>
    where
        S: Clone,
    {
        Snapshot { overlay: self.space.overlay.clone(), wall_ms: now.wall_ms }
    }

    /// The durable state, for an [image](crate::image) or a check. It costs a handle on the store, and the root.
    pub fn moment(&mut self) -> Result<Moment<S>, StoreError>
    where
        S: Clone,
    {
        let (root, leaf_dots) = (self.root()?, self.config.leaf_dots);
        Ok(Moment { space: self.space.id, store: self.space.overlay.store().clone(), root, leaf_dots })
    }

    /// Visits every live row in memory, in key order. This includes expired rows, which are part of the root.
    pub fn visit_rows(&self, visit: &mut dyn FnMut(&RowKey, &[Entry])) -> Result<(), StoreError> {
        self.space.overlay.scan_rows(&[], &[], false, &mut |key, entries| {
            visit(key, entries);
            core::ops::ControlFlow::Continue(())
        })
    }

    /// What memory has seen.
    pub fn version_vector(&self) -> VersionVector {
        self.space.heads.vector()
    }

    /// What is durable.
    pub fn durable_version_vector(&self) -> VersionVector {
        self.space.durable.heads.vector()
    }

    /// The root of the durable state.
    pub fn root(&mut self) -> Result<Root, StoreError> {
        self.space.durable_root()
    }

    /// The id that this store writes under, if it has one.
    pub fn replica(&self) -> Option<ReplicaId> {
        self.space.replica()
    }

    /// The dots that an unfinished snapshot has fetched. Reads do not see them.
    pub fn staged(&self) -> Result<Vec<Dot>, StoreError> {
        stage::dots(&self.space.overlay, usize::MAX)
    }

    /// What a session has carried; `None` when it is not open.
    pub fn traffic(&self, session: SessionId) -> Option<Traffic> {
        self.sessions.get(&session).map(|session| session.tally.traffic())
    }

    /// What the peer of a session has reported as durable. It grows while the session is open. A peer that
    /// [keeps nothing](Self::keeps) holds it only until that peer stops.
    pub fn held_by(&self, session: SessionId) -> Option<&VersionVector> {
        self.sessions.get(&session).map(|session| session.peer.durable())
    }

    /// Whether the peer of a session has reported that it keeps its data. Only then does it count as a copy.
    pub fn keeps(&self, session: SessionId) -> bool {
        self.sessions.get(&session).is_some_and(|session| session.peer.keeps_data())
    }

    /// Whether the data that the peer had when its session began is durable here. It is `false` if the peer had none.
    pub fn has_caught_up(&self, session: SessionId) -> bool {
        self.sessions.get(&session).is_some_and(|session| session.has_caught_up(&self.space.durable.heads))
    }

    /// Whether a dot is durable here: under its old name or the one that it has now, or in a [side record](Self::side_record).
    pub fn is_durable(&self, dot: &Dot) -> bool {
        let durable = &self.space.durable.heads;
        durable.contains(dot)
            || durable.contains(&self.current(*dot))
            || self.space.intake.side.vector().contains(dot)
    }

    /// Whether a commit is in flight. One that merges a snapshot may take minutes.
    pub const fn is_saving(&self) -> bool {
        !self.space.is_idle()
    }

    /// An upper bound of the bytes that wait for the next commit.
    pub const fn gathered_bytes(&self) -> usize {
        self.space.overlay.changes().bytes()
    }

    /// The commit that makes everything in memory durable. `None` if it is durable already.
    ///
    /// Ask again after each commit: if an earlier one leaves nothing to save, the named commit never comes.
    pub fn settles_at(&self) -> Option<u64> {
        let commit = self.space.settles_with_feed_at();
        (commit > self.space.durable.generation).then_some(commit)
    }

    /// Reads the whole store and recomputes its hashes and indexes. The error describes the first contradiction.
    pub fn check(&self) -> Result<(), String> {
        self.space.check()
    }

    /// Counters since the store was opened.
    pub const fn stats(&self) -> &Stats {
        &self.space.stats
    }
}
