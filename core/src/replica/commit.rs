//! Commits: how memory becomes durable. `engine/outcome.rs` handles merges and failures on top of this.

use alloc::vec::Vec;

use crate::boundary::Event;
use crate::codec;
use crate::derived::index;
use crate::id::{Dot, ReplicaId, Root};
use crate::replica::space::{InFlight, MergeCommit, PlannedMerge, Space};
use crate::row::RowKey;
use crate::state::durable::Update;
use crate::state::meta::{Own, meta_key};
use crate::store::{Commit, Merged, STORE_FORMAT, Store, StoreError, Table};

/// A commit that is durable, and whose events are not emitted yet.
pub(crate) struct Landed {
    id: u64,
    /// The own id, and its durable seq before the commit.
    own: Option<(ReplicaId, u64)>,
    pub(crate) rows: Vec<RowKey>,
    pub(crate) merge: Option<PlannedMerge>,
}

impl<S: Store> Space<S> {
    /// Takes all changes as one commit, unless one is in flight or nothing has changed.
    pub(crate) fn take_commit(&mut self) -> Result<Option<Commit>, StoreError> {
        // Only a commit stores the new nodes. A process that only reads would compute them in vain.
        if self.is_idle() && self.durable.needs_hashing() && !self.is_clean() {
            self.durable_root()?;
        }
        let is_idle = self.is_idle();
        match self.intake.planned.take_if(|merge| is_idle && merge.commit == MergeCommit::Next) {
            Some(merge) => Ok(Some(self.take_merge_alone(merge))),
            None => self.gather_commit(),
        }
    }

    /// The commit of a long merge. The changes in memory stay for the commit after it.
    fn take_merge_alone(&mut self, merge: PlannedMerge) -> Commit {
        let commit = Commit { merge: Some(merge.work.clone()), ..self.overlay.take_empty_commit() };
        let (durable, feed) = (self.durable.unchanged(commit.id), self.feed.unchanged());
        self.commits.in_flight = Some(InFlight { durable, feed, own: self.replica(), merge: Some(merge) });
        commit
    }

    /// Like [`Space::take_commit`] without updating the tree. During a merge, the vector lags behind the rows.
    pub(crate) fn gather_commit(&mut self) -> Result<Option<Commit>, StoreError> {
        if !self.is_idle() {
            return Ok(None);
        }
        self.seal()?;
        if self.is_clean() {
            return Ok(None);
        }
        self.fit_log()?;
        let heads = self.heads.take_changes();
        for (replica, head) in &heads {
            let value = head.as_ref().map(|head| head.encode(replica));
            self.overlay.change(Table::Replicas, replica.as_bytes(), value.as_deref());
        }
        self.write_meta();
        // If a replica's seq has decreased, stored nodes may lie above its new top.
        let shorter = heads
            .iter()
            .filter(|(id, head)| head.as_ref().map_or(0, |head| head.seq) < self.durable.heads.seq(id));
        let dots = self.overlay.changes().dots.iter().map(|(dot, _)| dot);
        let tree = self.durable.tree.changes(dots.chain(shorter.map(|(id, _)| Dot::new(*id, u64::MAX))));
        tree.rows().for_each(|(key, value)| self.overlay.change(Table::Tree, &key, value.as_deref()));
        let feed = self.feed.prepare(&mut self.overlay, &mut self.entropy, self.wall.ms)?;
        let merge = self.intake.planned.take_if(|merge| merge.commit == MergeCommit::Shared);
        let mark = self.intake.planned.as_mut().map(|long| {
            long.commit = MergeCommit::Next;
            self.entropy.draw()
        });
        self.intake.side.prepare(&mut self.overlay, mark);
        let mut commit = self.overlay.take_commit();
        commit.merge = merge.as_ref().map(|merge| merge.work.clone());
        let durable = Update {
            generation: commit.id,
            heads,
            frontier: self.frontier.clone(),
            log: self.log.bounds,
            tree,
        };
        self.commits.in_flight = Some(InFlight { durable, feed, own: self.replica(), merge });
        Ok(Some(commit))
    }

    fn write_meta(&mut self) {
        self.commits.is_own_changed = false;
        let own = Own {
            lineage: self.own.lineage,
            incarnation: self.own.incarnation,
            clock: self.clock.last().0,
            frontier: self.frontier.dots().collect(),
            log: self.log.bounds,
        };
        self.overlay.put(Table::Meta, meta_key::OWN, &codec::encode(&own));
        if self.commits.is_unformatted {
            self.overlay.put(Table::Meta, meta_key::FORMAT, &codec::encode(&STORE_FORMAT));
            self.overlay.put(Table::Meta, meta_key::SPACE, &self.id.0);
            let indexes = self.overlay.indexes.list().to_vec();
            index::set_list(&mut self.overlay, indexes);
        }
    }

    /// Whether everything in memory is durable.
    pub(crate) fn is_settled(&self) -> bool {
        self.is_idle() && self.is_clean()
    }

    /// Whether the next commit would be empty.
    fn is_clean(&self) -> bool {
        !self.has_changes() && !self.feed.needs_commit()
    }

    /// Whether changes wait that no commit holds yet. The feed does not count, because the commit in flight may have its changes.
    fn has_changes(&self) -> bool {
        self.is_urgent()
            || self.heads.has_changes()
            || self.overlay.changes().len() > 0
            || self.commits.is_own_changed
            || self.intake.side.is_due()
    }

    /// The generation at which everything that is in memory now will be durable, except the feed.
    pub(crate) fn settles_at(&self) -> u64 {
        self.last_generation(self.has_changes())
    }

    /// Like [`Space::settles_at`], with the feed. That generation may never come, if an earlier commit leaves nothing to save.
    pub(crate) fn settles_with_feed_at(&self) -> u64 {
        self.last_generation(!self.is_clean())
    }

    fn last_generation(&self, needs_commit: bool) -> u64 {
        let is_merge_next =
            self.intake.planned.as_ref().is_some_and(|merge| merge.commit == MergeCommit::Next);
        match &self.commits.in_flight {
            _ if needs_commit => self.overlay.next_commit() + u64::from(is_merge_next),
            Some(in_flight) => in_flight.durable.generation,
            None => self.durable.generation,
        }
    }

    /// Whether the next commit must not wait: it has a local write, or a merge that was planned for the present state.
    pub(crate) const fn is_urgent(&self) -> bool {
        self.local.pending.is_some() || self.intake.planned.is_some()
    }

    /// Updates the durable state, once the store shows the commit in flight.
    ///
    /// # Panics
    /// If the host reports another commit. Its contract is then broken, and no state can be trusted.
    pub(crate) fn land(&mut self, id: u64) -> Landed {
        let in_flight = self.commits.in_flight.take().filter(|in_flight| in_flight.durable.generation == id);
        let InFlight { durable, feed, own, merge } =
            in_flight.expect("the host reports the commit in flight");
        let own = own.map(|own| (own, self.durable.heads.seq(&own)));
        self.commits.is_unformatted = false;
        self.durable.apply(durable);
        self.feed.persisted(&feed);
        self.intake.side.persisted();
        Landed { id, own, rows: self.overlay.persisted(), merge }
    }

    /// Emits the events of a durable commit.
    pub(crate) fn report(&mut self, Landed { id, own, mut rows, .. }: Landed, merged: Merged) {
        self.commits.restarts_sessions |= self.permissions.commit.take_if(|commit| *commit <= id).is_some();
        self.own.pending_rename.take_if(|pending| pending.commit <= id);
        if let Some((own, before)) = own {
            let dot = Dot::new(own, self.durable.heads.seq(&own));
            // Deltas that are being renamed count as saved once they have their new id.
            if dot.seq > before
                && self.own.pending_rename.as_ref().is_none_or(|pending| pending.rename.old != own)
            {
                self.events.push(Event::Saved { dot });
            }
        }
        self.events.extend(merged.forks.into_iter().map(|replica| Event::Fork { replica }));
        if !merged.rows.is_empty() {
            rows.extend(merged.rows);
            rows.sort_unstable();
            rows.dedup();
        }
        if !rows.is_empty() || merged.more {
            self.events.push(Event::Changed { rows, more: merged.more });
        }
    }

    /// Brings the durable tree up to date, and returns its root.
    pub(crate) fn durable_root(&mut self) -> Result<Root, StoreError> {
        self.durable.root(self.overlay.store())
    }
}
