//! Gives unpublished own deltas a new id: their rows, dots, log records and head, in one commit.
//!
//! Afterwards the store looks as if a new replica had seen the published history and had written the rest. No peer ever held
//! the old names, so no agreement is needed. Sessions send nothing until that commit is durable.

use alloc::collections::BTreeSet;
use alloc::vec::Vec;

use crate::boundary::Event;
use crate::clock::digest_of;
use crate::codec::BoundedVec;
use crate::derived::undo;
use crate::fork::carried::Carried;
use crate::id::{Chain, Dot, ReplicaId};
use crate::identity::signed_head;
use crate::limits::DELTA_BYTES;
use crate::planted::Rule;
use crate::replica::Space;
use crate::row::{Act, Delta, Deps, DotRuns, Put, Runs, chain_after, chain_start};
use crate::state::meta::Incarnation;
use crate::state::own_id::{PendingRename, Rename};
use crate::state::published::Published;
use crate::state::{Head, Tags, log};
use crate::store::log::LogRecord;
use crate::store::{Store, StoreError};

impl Rename {
    /// The renamed kills, without the dots that become live again.
    fn kills(&self, kills: &DotRuns, revived: &BTreeSet<Dot>) -> DotRuns {
        let mut renamed = DotRuns::default();
        for (replica, runs) in kills.iter() {
            if *replica != self.old {
                renamed.insert_runs(*replica, runs);
                continue;
            }
            for (first, last) in runs.iter() {
                let (mut next, published) = (first, last.min(self.after));
                for dot in revived.iter().filter(|dot| first <= dot.seq && dot.seq <= published) {
                    renamed.insert_runs(self.old, &Runs::from_range(next, dot.seq - 1));
                    next = dot.seq + 1;
                }
                renamed.insert_runs(self.old, &Runs::from_range(next, published));
                let above = (first.max(self.after + 1), last.max(self.after));
                renamed.insert_runs(self.new, &Runs::from_range(above.0 - self.after, above.1 - self.after));
            }
        }
        renamed
    }

    /// A delta under the new id. `None` if it exceeds a limit. The first one also depends on the published head.
    fn delta(
        &self,
        delta: &Delta,
        is_first: bool,
        carried: &mut Carried<'_, impl Store>,
    ) -> Result<Option<Delta>, StoreError> {
        let deps = match &delta.deps {
            Deps::Dots(dots) if is_first && self.after > 0 => self.with_published_head(dots.to_vec()),
            deps => deps.clone(),
        };
        let mut puts = Vec::with_capacity(delta.puts.len());
        for put in delta.puts.iter() {
            let (key, payload) = carried.put(&put.key, &put.payload)?;
            puts.push(Put { offset: put.offset, key, payload });
        }
        let (first, kills) =
            (self.dot(Dot::new(delta.replica, delta.first_seq)), self.kills(&delta.kills, &carried.revived));
        let renamed = Delta::new(first, delta.len, delta.timestamp(), deps, puts, kills).ok();
        Ok(renamed.filter(|renamed| renamed.encode().len() <= DELTA_BYTES))
    }

    fn with_published_head(&self, mut dots: Vec<Dot>) -> Deps {
        dots.push(Dot::new(self.old, self.after));
        dots.sort_unstable();
        // This digest matches no vector. Such a delta is applied only from a replay, whose order is causal.
        let digest = digest_of(dots.iter().map(|dot| (dot.replica, dot.seq)));
        BoundedVec::new(dots).map_or(Deps::Digest(digest), Deps::Dots)
    }

    /// An undo act under the new id. `None` for a published one: the copy of this store could undo it too.
    fn act(&self, mut act: Act, carried: &mut Carried<'_, impl Store>) -> Result<Option<Act>, StoreError> {
        if !self.covers(&act.dot) {
            return Ok(None);
        }
        act.dot = self.dot(act.dot);
        for did in &mut act.rows {
            let mut key = did.key.clone();
            for was in &mut did.before {
                (key, was.payload) = carried.put(&did.key, &was.payload)?;
                was.name.dot = self.dot(was.name.dot);
            }
            if let Some(wrote) = &mut did.wrote {
                wrote.name.dot = self.dot(wrote.name.dot);
                if let Some(payload) = &mut wrote.payload {
                    (key, *payload) = carried.put(&did.key, payload)?;
                }
            }
            did.key = key;
        }
        Ok(Some(act))
    }
}

/// The log and the chain under the new id.
struct Relinked {
    /// The new records, each with the size of the one that it replaces.
    records: Vec<(usize, LogRecord)>,
    /// The last seq and the chain of each delta.
    ends: Vec<(u64, Chain)>,
    floor: u64,
}

impl<S: Store> Space<S> {
    /// Gives up the own id. Its unpublished deltas continue under a new one.
    pub(super) fn rename_unpublished(&mut self) -> Result<(), StoreError> {
        self.seal()?;
        let renames = self.has_unpublished() && self.planted.keeps(Rule::RenameUntold);
        let Some(old) = self.replica().filter(|_| renames) else { return self.retire() };
        let (Incarnation { replica: new, nonce }, after) = (self.mint(), self.own.published.seq());
        let pending = PendingRename {
            rename: Rename { old, after, new },
            nonce,
            published: self.signed_published_head(),
            overwritten: core::mem::take(&mut self.own.published.overwritten),
            commit: self.overlay.next_commit(),
        };
        if !self.rename(&pending)? {
            return self.retire();
        }
        self.stats.incarnations += 1;
        self.stats.renames += 1;
        self.events
            .extend([Event::NewIncarnation { old }, Event::Renamed { old: Dot::new(old, after), new }]);
        self.own.renames.push(pending.rename);
        self.own.pending_rename = Some(pending);
        self.commits.restarts_sessions = true;
        Ok(())
    }

    /// Repeats a rename that a failed commit has undone, for the deltas that are still there.
    pub(crate) fn repeat_rename(&mut self) -> Result<(), StoreError> {
        let Some(mut pending) = self.own.pending_rename.take() else { return Ok(()) };
        self.commits.restarts_sessions = true;
        pending.commit = self.overlay.next_commit();
        if self.heads.seq(&pending.rename.old) > pending.rename.after && self.rename(&pending)? {
            self.own.pending_rename = Some(pending);
        }
        Ok(())
    }

    /// Returns `false`, and changes nothing, if a renamed delta would exceed a limit.
    fn rename(&mut self, pending: &PendingRename) -> Result<bool, StoreError> {
        let PendingRename { rename: rename @ Rename { old, after, new }, nonce, .. } = *pending;
        let Some(head) = self.heads.get(&old).cloned() else { return Ok(false) };
        let mut carried = Carried::new(rename, self.own.carry, &self.overlay, &pending.overwritten);
        let Some(Relinked { records, ends, floor }) = self.relink(&rename, &head, &mut carried)? else {
            return Ok(false);
        };
        let (rows, mut acts) = (carried.rows()?, Vec::new());
        if self.undo.limit > 0 {
            for (number, act) in undo::acts(&self.overlay)? {
                acts.push((number, rename.act(act, &mut carried)?));
            }
        }
        records.iter().for_each(|(size, record)| self.log.replace(&mut self.overlay, *size, record));
        for (dot, key, entry) in rows {
            if let Some(dot) = dot {
                self.overlay.remove_dot(&dot)?;
            }
            self.overlay.insert_entry(&key, entry)?;
        }
        acts.iter().for_each(|(number, act)| self.undo.set(&mut self.overlay, *number, act.as_ref()));
        let ((seq, chain), earlier) =
            ends.split_last().map(|(last, earlier)| (*last, earlier)).expect("a delta is unpublished");
        let mut tags = Tags::default();
        earlier.iter().for_each(|(seq, chain)| tags.push(*seq, chain));
        let signature = self.identity.sign(&signed_head(&self.id, &new, seq, &chain));
        self.heads.set(
            new,
            Some(Head { seq, chain, device: head.device, nonce, signature, floor, forked: false, tags }),
        );
        self.heads
            .set(old, pending.published.clone().map(|kept| Head { floor: head.floor.min(after), ..kept }));
        self.frontier.rename(Dot::new(old, head.seq), Dot::new(new, seq));
        self.log.replaced.remove(&|dot| rename.covers(dot));
        self.own.incarnation = Some(Incarnation { replica: new, nonce });
        self.own.published = Published::nothing(ends);
        self.commits.is_own_changed = true;
        Ok(true)
    }

    /// Chains and signs the logged deltas under the new id. Those that have left the log become one link.
    fn relink(
        &self,
        rename: &Rename,
        head: &Head,
        carried: &mut Carried<'_, S>,
    ) -> Result<Option<Relinked>, StoreError> {
        let (logged, new): (_, ReplicaId) =
            (log::after(&self.overlay, Dot::new(rename.old, rename.after))?, rename.new);
        let floor = logged.first().map_or(head.seq, |record| record.delta.first_seq - 1) - rename.after;
        let (mut chain, mut ends, mut records) = (chain_start(&self.id, &new), Vec::new(), Vec::new());
        if floor > 0 {
            chain = chain_after(&self.id, &new, &chain, &head.chain.0);
            ends.push((floor, chain));
        }
        for record in logged {
            let Some(delta) = rename.delta(&record.delta, records.is_empty(), carried)? else {
                return Ok(None);
            };
            let previous = chain;
            chain = delta.chain(&self.id, &previous, &delta.encode());
            ends.push((delta.last_seq(), chain));
            let signature = Some(self.identity.sign(&signed_head(&self.id, &new, delta.last_seq(), &chain)));
            records.push((
                record.size + record.killed.len(),
                LogRecord { delta, previous, signature, killed: Vec::new(), ..record },
            ));
        }
        Ok(Some(Relinked { records, ends, floor }))
    }
}
