//! Plans the merge of a snapshot, and continues from its result.
//!
//! While the [merge](super::merge) runs, local reads and writes and remote deltas go on over the earlier state. Those deltas
//! are concurrent to the merge. So when it is durable, they are applied again on top of it.

use alloc::collections::BTreeSet;
use alloc::sync::Arc;
use alloc::vec::Vec;

use crate::boundary::{Config, Now};
use crate::clock::{HybridClock, VersionVector};
use crate::derived::undo;
use crate::gather::gather;
use crate::id::{Dot, ReplicaId};
use crate::replica::{Ahead, Fit, MergeCommit, PlannedMerge, Space, Step};
use crate::row::{Entry, RowKey, Runs};
use crate::snapshot::incoming::Incoming;
use crate::snapshot::merge::SnapshotMerge;
use crate::state::heads::CurrentHeads;
use crate::state::meta::read_own;
use crate::store::format::malformed;
use crate::store::log::Fate;
use crate::store::{Store, StoreError, Table};

impl<S: Store> Space<S> {
    /// Stages entries. They are durable with the next commit, and visible after the merge.
    pub(crate) fn stage(&mut self, entries: &[(RowKey, Entry)]) {
        self.stats.staged += entries.len() as u64;
        self.stats.bytes_taken += self.intake.stage.add(&mut self.overlay, entries) as u64;
    }

    /// Plans a merge for the next commit. Call it only while no commit is in flight.
    ///
    /// Returns `false` if the snapshot is incomplete, if its tail does not fit, or if it causes a rename. The stage is kept then.
    pub(crate) fn begin_merge(&mut self, now: Now, mut incoming: Incoming) -> Result<bool, StoreError> {
        self.seal()?;
        for head in &incoming.heads {
            self.check_head(&head.signed(), &head.tags)?;
        }
        let Some(steps) = self.plan_tail(&incoming).filter(|_| !self.is_sending_paused()) else {
            return Ok(false);
        };
        // The peer sends no head for a replica that it believes to be known here.
        let mut vector = self.heads.vector();
        incoming.heads.iter().for_each(|head| vector.observe(head.replica, head.seq));
        if !incoming.complete || incoming.theirs.vv.iter().any(|(replica, seq)| vector.seq(&replica) < seq) {
            return Ok(false);
        }
        let tail: VersionVector =
            incoming.tail.iter().map(|tail| (tail.delta.replica, tail.delta.last_seq())).collect();
        // Writes during the merge must not use an id of which the tail brings news.
        if let Some(own) = self.replica().filter(|own| tail.seq(own) > self.heads.seq(own)) {
            self.retire_if_own(own)?;
        }
        incoming.tail.iter().for_each(|tail| self.observe(now, tail.delta.replica, tail.delta.timestamp()));
        self.stats.compared_dead += incoming.theirs.dead.len_above(|_| 0);
        incoming.doubtful.extend(incoming.contested.iter().map(|(_, entry)| entry.dot.replica));
        vector = self.heads.vector();
        vector.merge(&incoming.theirs.vv);
        vector.merge(&tail);
        let replicas = gather(
            incoming.heads.iter().map(|head| head.replica).chain(tail.iter().map(|(replica, _)| replica)),
        );
        let tail_deltas = steps.iter().filter(|step| matches!(step, Step::Apply)).count() as u64;
        let config = Config {
            lineage: self.own.lineage,
            log_bytes: self.log.limit,
            leaf_dots: self.durable.tree.leaf_dots(),
            planted: self.planted,
            ..Config::new(self.id)
        };
        let wanted = incoming.theirs.live.len_above(|replica| self.heads.seq(replica));
        let commit = if self.is_long(&incoming) { MergeCommit::Second } else { MergeCommit::Shared };
        let work = SnapshotMerge {
            config,
            writers: self.permissions.writers.clone(),
            now,
            incoming,
            steps,
            wanted,
            vector,
        };
        self.intake.planned = Some(PlannedMerge { work: Arc::new(work), replicas, tail_deltas, commit });
        Ok(true)
    }

    /// Whether local writes should not wait for a merge. It visits at most the dots that were not compared, and the dead ones.
    fn is_long(&self, Incoming { theirs, .. }: &Incoming) -> bool {
        let uncompared =
            theirs.vv.iter().map(|(replica, seq)| seq.saturating_sub(theirs.compared.seq(&replica)));
        let (dots, side) =
            (uncompared.fold(theirs.dead.len_above(|_| 0), u64::saturating_add), &self.intake.side);
        side.long_from.is_some_and(|least| dots >= least) && !side.is_unread()
    }

    /// The steps for the tail on top of the snapshot, if all of it can be applied.
    fn plan_tail(&self, incoming: &Incoming) -> Option<Vec<Step>> {
        let ahead = incoming.heads.iter().filter(|head| head.seq > self.heads.seq(&head.replica));
        let plan =
            self.plan(&incoming.tail, gather(ahead.map(|head| (head.replica, (head.seq, head.chain)))), true);
        plan.ok().filter(|plan| plan.len() == incoming.tail.len())
    }

    /// Continues from the merge that the store shows now. Returns whether it has changed a head.
    pub(crate) fn resume_after_merge(&mut self) -> Result<bool, StoreError> {
        self.seal_without_log();
        let own = read_own(self.overlay.store())?.ok_or_else(malformed)?;
        let before = self.durable.reload(self.overlay.store(), &own)?;
        let forked: BTreeSet<ReplicaId> =
            gather(self.heads.iter().filter(|(_, head)| head.forked).map(|(id, _)| *id));
        let found = self
            .durable
            .heads
            .iter()
            .filter(|(id, head)| head.forked && !before.is_forked(id) && !forked.contains(id));
        self.stats.forks += found.count() as u64;
        let has_changed = self.durable.heads.changed_since(&before).next().is_some();
        self.feed.load(self.overlay.store())?;
        // Later writes must be newer than the merged entries.
        self.clock = HybridClock::new(self.clock.last().max(own.clock()));
        // These changes in memory are no deltas, so they are repeated by hand.
        let forks = self.overlay.changed_keys(Table::Forks, &[], false).filter(|(_, value)| value.is_none());
        let (removed, acts): (Vec<_>, _) =
            (forks.map(|(key, _)| key.to_vec()).collect(), undo::unsaved(&self.overlay));
        self.reset_to_durable()?;
        acts.into_iter().for_each(|(table, key, value)| self.overlay.change(table, &key, value.as_deref()));
        removed.into_iter().try_for_each(|key| self.forks.remove_key(&mut self.overlay, key).map(drop))?;
        self.intake.stage.settle_disputes(&self.heads);
        for replica in forked {
            self.set_forked(replica);
        }
        if self.replica().is_some_and(|own| self.heads.is_forked(&own)) {
            self.retire()?;
        }
        self.apply_concurrent()?;
        Ok(has_changed)
    }

    /// Drops all changes in memory. Clock and own id stay: a timestamp is never given twice, and a retired id stays retired.
    pub(crate) fn reset_to_durable(&mut self) -> Result<(), StoreError> {
        (self.heads, self.frontier) = (CurrentHeads::new(&self.durable.heads), self.durable.frontier.clone());
        (self.log.bounds, self.local) = (self.durable.log, Default::default());
        self.intake.stage.invalidate();
        self.forks.invalidate();
        self.overlay.clear()
    }

    fn apply_concurrent(&mut self) -> Result<(), StoreError> {
        for received in core::mem::take(&mut self.intake.concurrent) {
            self.unstage(&received.delta)?;
            match self.fit(&received, &Ahead::new(), true) {
                Fit::Known => {}
                Fit::Next => {
                    let fate = self.fate_if_revoked(&received.delta.replica);
                    self.apply_linked(&received, fate)?;
                }
                // Its author has forked. The sessions resolve that.
                Fit::Missing | Fit::Fork => self.intake.has_dropped = true,
            }
        }
        Ok(())
    }

    pub(super) fn fate_if_revoked(&self, author: &ReplicaId) -> Fate {
        if self.replica() == Some(*author) { Fate::Revoked } else { Fate::ReceivedRevoked }
    }

    /// An injected fault against rule H1: applies the entries and removals of one chunk before the vector.
    pub(crate) fn join_early(
        &mut self,
        replica: ReplicaId,
        (first, last): (u64, u64),
        live: &Runs,
        entries: Vec<(RowKey, Entry)>,
    ) -> Result<(), StoreError> {
        for (key, entry) in entries.into_iter().filter(|(_, entry)| !self.heads.contains(&entry.dot)) {
            self.overlay.insert_entry(&key, entry)?;
        }
        for seq in self.overlay.live_within(&replica, first, last, usize::MAX)? {
            if !live.contains(seq) {
                self.overlay.remove_dot(&Dot::new(replica, seq))?;
            }
        }
        Ok(())
    }
}
