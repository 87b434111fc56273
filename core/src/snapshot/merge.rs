//! The merge of a snapshot, inside the store's own transaction.
//!
//! A snapshot may be larger than memory. So its commit does not list the changes: it carries a [`SnapshotMerge`], which the
//! store's writer runs over the tables, a page at a time. The merge opens a second [`Space`] on the transaction, and that
//! space's commits go into the transaction.
//!
//! The letters (a) to (g) name the clauses of the join, as in [`Rule`].

use alloc::boxed::Box;
use alloc::vec::Vec;

use crate::boundary::{Config, Event, Now};
use crate::clock::VersionVector;
use crate::id::{DeviceKey, Dot, ReplicaId, Signature};
use crate::identity::Identity;
use crate::planted::Rule;
use crate::replica::{Space, Step};
use crate::row::merge::{self, Loss, Span};
use crate::row::{Carry, Delta, Entry, Named, Payload, RowKey};
use crate::snapshot::incoming::{BulkHead, Incoming};
use crate::state::{Applied, Writers, stage};
use crate::store::{Merge, MergeStep, Merged, STORE_FORMAT, Store, StoreError, Table, WriteStore};

/// Changed keys after which a merge writes them into the transaction.
const FLUSH_KEYS: usize = 4096;
/// Most entries that one step inserts for a host that must not block.
const STEP_ENTRIES: usize = 256;
/// Most spans of dead entries in one step.
const STEP_SPANS: usize = 256;
/// Most rows that the result of a merge lists.
const LISTED_ROWS: usize = 16_384;

/// See the module page.
#[derive(Debug)]
pub(super) struct SnapshotMerge {
    pub(super) config: Config,
    pub(super) writers: Option<Writers>,
    pub(super) now: Now,
    pub(super) incoming: Incoming,
    /// The plan for the tail.
    pub(super) steps: Vec<Step>,
    /// The number of staged entries that become live.
    pub(super) wanted: u64,
    /// The store's vector afterwards is at least this.
    pub(super) vector: VersionVector,
}

/// The identity of a merge. It signs, verifies and renames nothing.
struct Passive;

impl Identity for Passive {
    fn device(&self) -> DeviceKey {
        DeviceKey([0; 32])
    }

    fn sign(&self, _message: &[u8; 32]) -> Signature {
        Signature([0; 64])
    }

    fn verify(&self, _device: &DeviceKey, _message: &[u8; 32], _signature: &Signature) -> bool {
        false
    }
}

impl Carry for Passive {
    fn named(&self, _key: &RowKey) -> Option<(ReplicaId, Named)> {
        None
    }

    fn row_of(&self, _key: &RowKey, _replica: &ReplicaId, _named: Named) -> Option<RowKey> {
        None
    }

    fn less(&self, _key: &RowKey, _total: &Payload, _stays: &[Payload]) -> Option<Payload> {
        None
    }

    fn at_most(&self, _key: &RowKey, _note: &Payload, _total: &Payload) -> Option<Payload> {
        None
    }
}

impl Merge for SnapshotMerge {
    fn run(&self, transaction: &mut dyn WriteStore) -> Result<Merged, StoreError> {
        let mut step = self.in_pages(transaction, stage::PAGE_ENTRIES)?;
        loop {
            if let Some(merged) = step()? {
                return Ok(merged);
            }
        }
    }

    fn steps<'a>(&'a self, transaction: &'a mut dyn WriteStore) -> Result<MergeStep<'a>, StoreError> {
        self.in_pages(transaction, STEP_ENTRIES)
    }

    fn vector(&self) -> VersionVector {
        self.vector.clone()
    }
}

impl SnapshotMerge {
    fn in_pages<'a>(
        &'a self,
        transaction: &'a mut dyn WriteStore,
        entries: usize,
    ) -> Result<MergeStep<'a>, StoreError> {
        let (mut space, _) =
            Space::read(&self.config, Box::new(Passive), transaction, [0; 32], &Passive, Some(STORE_FORMAT))?;
        space.permissions.writers.clone_from(&self.writers);
        space.forks.suspects.clone_from(&self.incoming.doubtful);
        space.wall.ms = self.now.wall_ms;
        space.feed.begin_merge(space.planted);
        if !space.planted.keeps(Rule::IndexOfBulk) {
            space.overlay.indexes.set(Vec::new());
        }
        let mut run = Run { plan: self, space, merged: Merged::default(), inserted: 0 };
        let mut spans = merge::spans(&self.incoming.theirs);
        let (mut from, mut span) = (Some(Vec::new()), spans.next());
        Ok(Box::new(move || {
            match (&from, span) {
                (Some(key), _) => from = run.insert_page(key, entries)?,
                (None, Some(first)) => span = run.remove_page(first, &mut spans)?,
                (None, None) => return run.finish().map(Some),
            }
            Ok(None)
        }))
    }
}

/// A running merge.
struct Run<'a> {
    plan: &'a SnapshotMerge,
    space: Space<&'a mut dyn WriteStore>,
    merged: Merged,
    /// The number of staged entries that have become live.
    inserted: u64,
}

impl Run<'_> {
    /// (a) and (f): moves one page of the stage into the rows. Returns where the next page starts.
    fn insert_page(&mut self, from: &[u8], most: usize) -> Result<Option<Vec<u8>>, StoreError> {
        let (space, theirs) = (&mut self.space, &self.plan.incoming.theirs);
        let (stage::Page { entries, next }, planted) =
            (stage::page(&space.overlay, from, most)?, space.planted);
        for (_, entry) in &entries {
            if space.is_new(theirs, &entry.dot) {
                self.inserted += 1;
                space.clock.observe(entry.timestamp(), space.wall.ms);
            }
            if planted.keeps(Rule::FDropStaged)
                && (theirs.vv.contains(&entry.dot) || space.heads.contains(&entry.dot))
            {
                space.overlay.store_mut().delete(Table::Stage, &entry.dot.to_bytes())?;
            }
        }
        space.with_rows(None, |rows| merge::insert_new(rows, theirs, entries, planted))?;
        self.flush()?;
        Ok(next)
    }

    /// (b): removes dead entries, from one page of a long span or from some short spans. Returns the span that is next.
    fn remove_page(
        &mut self,
        mut span: Span,
        rest: &mut dyn Iterator<Item = Span>,
    ) -> Result<Option<Span>, StoreError> {
        let (theirs, planted) = (&self.plan.incoming.theirs, self.space.planted);
        for _ in 0..STEP_SPANS {
            // This merge has inserted all dots above the local vector, so they are live on both sides.
            span.end_at(self.space.heads.seq(&span.replica));
            let has_more =
                self.space.with_rows(None, |rows| merge::remove_dead(rows, theirs, &mut span, planted))?;
            if has_more || self.space.overlay.changes().len() >= FLUSH_KEYS {
                self.flush()?;
            }
            if has_more {
                break;
            }
            let Some(next) = rest.next() else { return Ok(None) };
            span = next;
        }
        Ok(Some(span))
    }

    /// The clauses that follow once the entries are merged.
    fn finish(&mut self) -> Result<Merged, StoreError> {
        let (SnapshotMerge { incoming, steps, wanted, now, .. }, planted) = (self.plan, self.space.planted);
        let (theirs, mine) = (&incoming.theirs, self.space.heads.vector());
        if self.inserted != *wanted && planted.keeps(Rule::H1OneCommit) && planted.keeps(Rule::AInsertIfSame)
        {
            return Err(StoreError::Damaged("entries of an unfinished sync are missing".into()));
        }
        let space = &mut self.space;
        space.forks.suspects.clear();
        incoming.contested.iter().try_for_each(|(key, entry)| space.resolve_contested(key, entry))?;
        // (c): uses the vectors from before the join.
        if planted.keeps(Rule::CFrontier) {
            space.frontier = space.frontier.join(&mine, &incoming.frontier, &theirs.vv);
        }
        incoming
            .heads
            .iter()
            .filter(|_| planted.keeps(Rule::DVector))
            .try_for_each(|head| space.join_head(head))?;
        // (g), then (f) for the dots of the tail.
        if planted.keeps(Rule::GTail) {
            let done = space.carry_out(*now, &mut incoming.tail.clone(), steps.clone())?;
            debug_assert!(matches!(done, Applied::Done(_)));
        }
        incoming
            .tail
            .iter()
            .filter(|_| planted.keeps(Rule::FDropStaged))
            .try_for_each(|tail| space.unstage(&tail.delta))?;
        self.flush()?;
        self.sort_rows();
        Ok(Merged { concurrent_rows: self.space.stats.concurrent_rows, ..core::mem::take(&mut self.merged) })
    }

    /// Writes the changes so far into the transaction.
    fn flush(&mut self) -> Result<(), StoreError> {
        let Some(commit) = self.space.gather_commit()? else { return Ok(()) };
        commit.write(&mut **self.space.overlay.store_mut())?;
        let rows = self.space.land(commit.id).rows;
        if !self.merged.more && self.merged.rows.len() + rows.len() > LISTED_ROWS {
            self.sort_rows();
        }
        let room = if self.merged.more { 0 } else { LISTED_ROWS - self.merged.rows.len() };
        self.merged.more |= rows.len() > room;
        self.merged.rows.extend(rows.into_iter().take(room));
        let forks = self.space.events.drain(..).filter_map(|event| match event {
            Event::Fork { replica } => Some(replica),
            _ => None,
        });
        self.merged.forks.extend(forks);
        Ok(())
    }

    fn sort_rows(&mut self) {
        self.merged.rows.sort_unstable();
        self.merged.rows.dedup();
    }
}

impl<S: Store> Space<S> {
    /// Removes the dots of a delta from the stage. Another history of its author may have entries for dots that it has none for.
    pub(super) fn unstage(&mut self, delta: &Delta) -> Result<(), StoreError> {
        self.intake.stage.remove_range(
            &mut self.overlay,
            Dot::new(delta.replica, delta.first_seq),
            delta.last(),
        )
    }

    /// (d): the vector becomes the maximum of both. (e): the log is complete only above the new head.
    fn join_head(&mut self, theirs: &BulkHead) -> Result<(), StoreError> {
        let mine = self.heads.get(&theirs.replica);
        // Of two histories, the longer one wins, then the larger chain. So the result does not depend on the order of merges.
        if mine.is_some_and(|mine| (theirs.seq, theirs.chain) <= (mine.seq, mine.chain)) {
            return Ok(());
        }
        let (floor, forked) = mine.map_or((0, false), |mine| (mine.floor, mine.forked));
        let advances = mine.is_none_or(|mine| theirs.seq > mine.seq) && self.planted.keeps(Rule::EFloors);
        let mut head = theirs.to_head();
        (head.floor, head.forked) = (if advances || forked { head.seq } else { floor }, forked);
        self.retire_if_own(theirs.replica)?;
        self.heads.set(theirs.replica, Some(head));
        Ok(())
    }

    /// Both sides hold a dot with different entries. The larger content hash wins on both, and the loser is kept apart.
    /// Entries are not signed, so this does not retire the id.
    fn resolve_contested(&mut self, key: &RowKey, theirs: &Entry) -> Result<(), StoreError> {
        self.clock.observe(theirs.timestamp(), self.wall.ms);
        let Some((my_key, mine)) =
            self.overlay.entry(&theirs.dot)?.filter(|(_, mine)| mine.hash != theirs.hash)
        else {
            return Ok(());
        };
        if self.heads.get(&theirs.dot.replica).is_some_and(|head| !head.forked) {
            self.events.push(Event::Fork { replica: theirs.dot.replica });
        }
        if mine.hash > theirs.hash {
            return self.forks.keep(&mut self.overlay, key, theirs, Loss::Missing);
        }
        self.forks.keep(&mut self.overlay, &my_key, &mine, Loss::Missing)?;
        self.overlay.remove_dot(&theirs.dot)?;
        self.overlay.insert_entry(key, theirs.clone()).map(drop)
    }
}
