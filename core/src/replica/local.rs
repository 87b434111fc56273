//! Local writes: from a transaction to a signed delta.
//!
//! A transaction replaces or removes whole rows, and kills exactly the dots that are live in them here. All transactions
//! that wait for the same commit form one delta. So a burst of writes costs one signature and one fsync. An entry that is
//! overwritten within its delta is never hashed, stored or sent.
//!
//! The delta is sealed when its commit leaves, or before a remote delta is applied. Its dependencies are then exactly what
//! its transactions saw.

use alloc::vec::Vec;

use crate::boundary::Now;
use crate::clock::digest_of;
use crate::codec::BoundedVec;
use crate::id::{Chain, Dot, ReplicaId, Signature};
use crate::identity::signed_head;
use crate::limits::{DELTA_BYTES, DELTA_DOTS, DELTA_KILL_RUNS, DELTA_PUTS, KILLED_BYTES, REMOVED_ROWS};
use crate::planted::Rule;
use crate::replica::errors::WriteError;
use crate::replica::pending::{LocalWrites, Pending};
use crate::replica::reader::Reader;
use crate::replica::space::Space;
use crate::replica::transaction::Transaction;
use crate::row::{
    Act, DELTA_FIELDS, Delta, DeltaStart, Deps, Did, DotRuns, Kind, Name, Named, TEXT_MARK, Wrote,
    chain_after, killed_bytes, write_put,
};
use crate::state::meta::Incarnation;
use crate::state::published::Overwrite;
use crate::state::writers::Killed;
use crate::state::{Head, Received};
use crate::store::layer::Origin;
use crate::store::log::{Fate, StoredDelta};
use crate::store::{Store, StoreError};

/// Upper bounds for the canonical bytes of a put without its key and payload, and of a kill.
const PUT_BYTES: usize = 30;
const KILL_BYTES: usize = 40;

/// What writes add to a delta.
#[derive(Clone, Copy, Default)]
struct Size {
    puts: usize,
    kills: usize,
    bytes: usize,
    dots: u64,
}

impl Size {
    const fn fits(&self) -> bool {
        self.puts <= DELTA_PUTS
            && self.kills <= DELTA_KILL_RUNS
            && self.bytes <= DELTA_BYTES - DELTA_FIELDS
            && self.dots <= DELTA_DOTS
    }
}

impl<S: Store> Space<S> {
    /// Runs a transaction and applies it to memory. Returns its last dot, or `None` if it changed nothing.
    #[inline]
    pub(crate) fn transact<T, E: From<WriteError>>(
        &mut self,
        now: Now,
        write: impl FnOnce(&mut Transaction<'_, S>) -> Result<T, E>,
    ) -> Result<(T, Option<Dot>), E> {
        let own = self.own.incarnation.unwrap_or_else(|| self.next_id());
        let first = Dot::new(own.replica, self.heads.seq(&own.replica) + 1);
        // The entries get this time, unless the pending delta turns out to be full.
        let time = self
            .local
            .pending
            .as_ref()
            .map_or_else(|| { self.clock }.tick(now.wall_ms), |pending| pending.timestamp);
        let reader = Reader { overlay: &self.overlay, wall_ms: now.wall_ms };
        let mut transaction = Transaction::new(reader, first, time, &mut self.local.staged);
        transaction.keeps_undo = self.undo.limit > 0;
        transaction.bypasses_undo = self.undo.is_bypassed();
        transaction.is_revocable = self.permissions.writers.is_some();
        let result = write(&mut transaction);
        let Transaction { names, edits, .. } = transaction;
        let result = result.and_then(|result| match self.amend(first, names) {
            Some(()) => Ok((result, Some(first))),
            None => Ok((result, self.apply_local(now, own, first, names, &edits)?)),
        });
        if self.local.pending.is_none() {
            self.local = LocalWrites::default();
        }
        result
    }

    /// Runs transactions that the undo stack does not record.
    pub(crate) fn without_undo<T>(&mut self, run: impl FnOnce(&mut Self) -> T) -> T {
        let limit = core::mem::take(&mut self.undo.limit);
        let result = run(self);
        self.undo.limit = limit;
        result
    }

    /// A faster [`Space::apply_local`] for a transaction that only overwrites what the previous one has put into the pending delta.
    #[inline]
    fn amend(&mut self, dot: Dot, names: u64) -> Option<()> {
        let LocalWrites { pending, staged, .. } = &mut self.local;
        let is_plain =
            staged.len() == 1 && names <= 1 && self.undo.limit == 0 && self.permissions.may_write();
        let pending = pending.as_mut().filter(|_| is_plain)?;
        let (key, staged) = staged.row_mut(0);
        let row = self.overlay.changes().rows.newest(key)?;
        let added = key.as_bytes().len() + staged.payload.as_ref()?.len() + PUT_BYTES + KILL_BYTES;
        let (offset, bytes) = (pending.offset(&dot)?, pending.bytes + added);
        let size = Size {
            puts: pending.puts + 1,
            kills: pending.kills.len() + 1,
            bytes,
            dots: u64::from(offset) + 1,
        };
        if staged.is_dropped || !size.fits() {
            return None;
        }
        let before = self.overlay.amend(row, dot, &mut staged.payload)?;
        if let Some(kill) = pending.offset(&before).and_then(|before| pending.replaced(before)) {
            pending.set_replaced(offset, kill);
        }
        pending.bytes = bytes;
        self.heads.change(dot.replica).expect("the head exists since the delta was started").seq = dot.seq;
        self.stats.writes += 1;
        Some(())
    }

    /// Applies the staged rows. All checks and reads come first, so an error changes nothing.
    fn apply_local(
        &mut self,
        now: Now,
        own: Incarnation,
        first: Dot,
        names: u64,
        edits: &[Option<Did>],
    ) -> Result<Option<Dot>, WriteError> {
        let loaded = self.overlay.changes().rows.len();
        let Some(size) = self.prepare(first, names).inspect_err(|_| self.overlay.unload(loaded))? else {
            return Ok(None);
        };
        self.take_id(own);
        // A transaction without puts uses a dot too, and so does each fresh name.
        let burns = size.puts > 0 || self.planted.keeps(Rule::H4RemovalBurns);
        let last = Dot::new(own.replica, first.seq - 1 + if burns { size.dots } else { 0 });
        let start = || Head::start(&self.id, &own.replica, self.identity.device(), own.nonce);
        self.heads.change_or_start(own.replica, start).seq = last.seq;
        let begin = || Pending::new(first, self.clock.tick(now.wall_ms), self.permissions.killed());
        self.local.pending.get_or_insert_with(begin).bytes += size.bytes;
        if !burns {
            self.killed_dots().iter().try_for_each(|dot| self.overlay.remove_dot(dot).map(drop))?;
            return Ok(Some(last));
        }
        let act = (self.undo.limit > 0).then(|| self.act(first, last));
        self.write_rows(first);
        if let Some(act) = act {
            self.undo.record(&mut self.overlay, act, edits, now.mono_ms);
        }
        self.stats.writes += 1;
        Ok(Some(last))
    }

    /// Does all that can fail. Returns the size of the changes, or `None` if there are none.
    fn prepare(&mut self, first: Dot, names: u64) -> Result<Option<Size>, WriteError> {
        let size = self.load_staged(names)?;
        if self.local.changes.is_empty() {
            return Ok(None);
        }
        if !self.permissions.may_write() {
            return Err(WriteError::NotAllowed);
        }
        self.make_room(first, size).map(|()| Some(size))
    }

    /// Loads the staged rows that change something into the overlay, and lists them in key order.
    fn load_staged(&mut self, names: u64) -> Result<Size, StoreError> {
        let LocalWrites { staged, changes, .. } = &mut self.local;
        let mut size = Size::default();
        changes.clear();
        for number in staged.numbers().filter(|number| !staged[*number].is_dropped) {
            let (key, payload) = (staged.key(number), &staged[number].payload);
            let rows = &self.overlay.changes().rows;
            let (loaded, next) = (rows.len(), changes.last().and_then(|(_, row)| rows.after(*row, key)));
            let row = next.map_or_else(|| self.overlay.load(key), Ok)?;
            if let Some(payload) = payload {
                size.puts += 1;
                size.bytes += key.as_bytes().len() + payload.len() + PUT_BYTES;
            }
            let kills = self.overlay.live(row).len();
            size.kills += kills;
            if payload.is_some() || kills > 0 {
                changes.push((number, row));
            } else {
                self.overlay.unload(loaded);
            }
        }
        Ok(Size {
            bytes: size.bytes + size.kills * KILL_BYTES,
            dots: names.max(size.puts as u64).max(1),
            ..size
        })
    }

    /// Refuses a transaction that fits in no delta. Seals the pending delta if the two do not fit together.
    fn make_room(&mut self, first: Dot, size: Size) -> Result<(), WriteError> {
        // Consecutive dots are killed by one short run, so the exact size can be far below the bound.
        let exact = || {
            let (runs, mut bytes) = (DotRuns::of(self.killed_dots()), Vec::new());
            runs.write(&mut bytes);
            Size {
                kills: runs.run_count(),
                bytes: size.bytes - size.kills * KILL_BYTES + bytes.len(),
                ..size
            }
        };
        if self.local.changes.len() - size.puts > REMOVED_ROWS || !(size.fits() || exact().fits()) {
            return Err(WriteError::TooLarge);
        }
        let together = |pending: &Pending| Size {
            puts: pending.puts + size.puts,
            kills: pending.kills.len() + size.kills,
            bytes: pending.bytes + size.bytes,
            dots: first.seq - pending.first.seq + size.dots,
        };
        if self
            .local
            .pending
            .as_ref()
            .is_some_and(|pending| !together(pending).fits() || self.overflows(pending))
        {
            self.seal_delta()?;
        }
        Ok(())
    }

    /// Whether the changes and the pending delta together kill more than the log keeps for a revocation, though each alone may not.
    #[inline]
    fn overflows(&self, pending: &Pending) -> bool {
        let Some(before) = pending.killed.as_ref().map(Killed::bytes).filter(|bytes| *bytes > 0) else {
            return false;
        };
        let entries = self.local.changes.iter().flat_map(|(number, row)| {
            self.overlay.live(*row).iter().map(|entry| (self.local.staged.key(*number), entry))
        });
        let killed = entries.filter(|(_, entry)| pending.offset(&entry.dot).is_none());
        before + killed.map(|(key, entry)| killed_bytes(key, &entry.payload)).sum::<usize>() > KILLED_BYTES
    }

    fn killed_dots(&self) -> Vec<Dot> {
        self.local
            .changes
            .iter()
            .flat_map(|(_, row)| self.overlay.live(*row))
            .map(|entry| entry.dot)
            .collect()
    }

    /// What the undo stack records of the changes.
    fn act(&self, mut dot: Dot, last: Dot) -> Act {
        let (LocalWrites { pending, staged, changes }, mut act) = (&self.local, Act::empty(last));
        let time = pending.as_ref().expect("a delta is pending").timestamp;
        for (number, row) in changes {
            let key = staged.key(*number);
            let wrote = staged[*number].payload.as_ref().map(|payload| {
                let is_total = self.own.carry.named(key).is_some_and(|(_, named)| named == Named::Total);
                let is_needed = is_total || key.kind() == Kind::TABLE;
                Wrote { name: Name::new(dot, time), payload: is_needed.then(|| payload.clone()) }
            });
            dot.seq += u64::from(wrote.is_some());
            match key.kind() {
                // A worker may have started or finished the job.
                Kind::QUEUE => {}
                // Later changes of a document depend on this one.
                Kind::DOCUMENT => act.kept += 1,
                // A text reports its letters itself.
                Kind::TEXT if key.element().first() != Some(&TEXT_MARK) => {}
                _ => act.rows.push(Did::new(key, self.overlay.live(*row), wrote)),
            }
        }
        act
    }

    /// Writes the changes into the overlay and the pending delta. The puts get the dots from `dot` on.
    fn write_rows(&mut self, mut dot: Dot) {
        let LocalWrites { pending, staged, changes } = &mut self.local;
        let pending = pending.as_mut().expect("a delta is pending");
        self.overlay.origin = Some(Origin { author: dot.replica, local: true });
        for (number, row) in changes.iter() {
            let (key, staged) = staged.row_mut(*number);
            let mut replaced = None;
            for entry in self.overlay.live(*row) {
                if let Some(offset) = pending.offset(&entry.dot) {
                    pending.puts = pending.puts.saturating_sub(1);
                    replaced = replaced.or(pending.replaced(offset));
                    continue;
                }
                replaced = u32::try_from(pending.kills.len()).ok();
                pending.kills.push(entry.dot);
                pending.killed.iter_mut().for_each(|killed| killed.push(key, entry));
                if entry.dot.replica == dot.replica
                    && self.own.carry.named(key).is_some_and(|(id, _)| id == dot.replica)
                {
                    let overwrite =
                        Overwrite { entry: entry.clone(), by: dot.seq, cleared: staged.payload.is_none() };
                    self.own.published.overwritten.entry(key.clone()).or_default().push(overwrite);
                }
            }
            self.overlay.replace_row(*row, dot, pending.timestamp, &mut staged.payload);
            if staged.payload.is_none() {
                continue;
            }
            if let Some((offset, kill)) = pending.offset(&dot).zip(replaced) {
                pending.set_replaced(offset, kill);
            }
            pending.puts += 1;
            dot.seq += 1;
        }
        changes.clear();
        self.overlay.origin = None;
    }

    /// Ends the pending delta: hashes, chains, signs and logs it.
    pub(crate) fn seal(&mut self) -> Result<(), StoreError> {
        if self.local.pending.is_some() {
            self.seal_delta()?;
            self.local = LocalWrites::default();
        }
        Ok(())
    }

    /// Like [`Space::seal`], and keeps the buffers of the running transaction.
    fn seal_delta(&mut self) -> Result<(), StoreError> {
        let killed = self
            .local
            .pending
            .as_mut()
            .and_then(|pending| pending.killed.take())
            .map(Killed::encode)
            .unwrap_or_default();
        let Some((delta, previous, signature)) = self.sign_pending(self.is_merging()) else { return Ok(()) };
        let stored = StoredDelta {
            previous,
            signature: Some(signature),
            fate: Fate::Applied,
            killed: &killed,
            delta: &delta,
        };
        self.log.append(&mut self.overlay, &mut self.heads, &stored)
    }

    /// Ends the pending delta right after a merge. The log in memory is outdated then, and the delta is applied again.
    pub(crate) fn seal_without_log(&mut self) {
        self.sign_pending(true);
    }

    /// Advances the own head past the pending delta. Returns its bytes, the chain before it, and its signature.
    fn sign_pending(&mut self, is_concurrent_to_merge: bool) -> Option<(Vec<u8>, Chain, Signature)> {
        let pending = self.local.pending.take()?;
        let (Dot { replica, seq: first }, bytes) = (pending.first, self.encode_pending(pending)?);
        let head = self.heads.change(replica).expect("the head exists since the delta was started");
        let previous = head.chain;
        head.advance(head.seq, chain_after(&self.id, &replica, &previous, &bytes), first - 1);
        head.signature = self.identity.sign(&signed_head(&self.id, &replica, head.seq, &head.chain));
        let Head { seq, chain, device, nonce, signature, .. } = *head;
        self.own.published.on_sealed(seq, chain);
        self.frontier.advance(Dot::new(replica, seq), first - 1, &[], true);
        self.stats.deltas_written += 1;
        if is_concurrent_to_merge {
            let (delta, bytes) = (Delta::decode(&bytes).expect("a local delta is valid"), bytes.clone());
            let (signature, vouched, replaces) = (Some(signature), false, Default::default());
            self.intake.concurrent.push(Received {
                delta,
                bytes,
                previous,
                chain,
                signature,
                vouched,
                device,
                nonce,
                replaces,
            });
        }
        Some((bytes, previous, signature))
    }

    /// The canonical bytes of the pending delta. `None` if it has no dot, which only an injected fault causes.
    fn encode_pending(&mut self, pending: Pending) -> Option<Vec<u8>> {
        let Pending { first, timestamp, .. } = pending;
        let len = (self.heads.seq(&first.replica) + 1).checked_sub(first.seq).filter(|len| *len > 0)?;
        let deps = self.dependencies(first);
        let puts = self.overlay.seal_pending();
        let room = puts.iter().map(|(_, key, payload)| key.as_bytes().len() + payload.len()).sum();
        let mut bytes = DeltaStart { first, len, timestamp }.begin(&deps, puts.len(), room);
        for (dot, key, payload) in puts {
            let offset = pending.offset(&dot)?;
            write_put(offset, key, payload, &mut bytes);
            if let Some(kill) = pending.replaced(offset).filter(|_| self.log.limit > 0) {
                self.log.replaced.insert(dot, pending.kills[kill as usize]);
            }
        }
        DotRuns::of(pending.kills).write(&mut bytes);
        assert!(bytes.len() <= DELTA_BYTES, "a pending delta is kept within its limits");
        Some(bytes)
    }

    /// The dependencies of a local delta: the maximal dots of the other replicas, or the digest of the vector if they are many.
    fn dependencies(&self, first: Dot) -> Deps {
        let dots = self.frontier.dots().filter(|dot| dot.replica != first.replica).collect();
        BoundedVec::new(dots).map(Deps::Dots).unwrap_or_else(|| {
            let before = |(replica, head): (&ReplicaId, &Head)| {
                let seq = if *replica == first.replica { first.seq - 1 } else { head.seq };
                (seq > 0).then_some((*replica, seq))
            };
            Deps::Digest(digest_of(self.heads.iter().filter_map(before)))
        })
    }
}
