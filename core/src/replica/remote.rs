//! Remote deltas: verified in runs, and applied whole or not at all.
//!
//! A run is a part of one replica's chain. Its newest signature covers all of it, and no delta is applied beyond a verified
//! signature. Deltas of several replicas arrive interleaved, in causal order. The longest prefix in which each replica's
//! run ends with a signature is applied, and the rest waits.

use alloc::boxed::Box;
use alloc::collections::{BTreeMap, BTreeSet, VecDeque};
use alloc::vec::Vec;

use crate::boundary::{Event, Now};
use crate::clock::Timestamp;
use crate::gather::Few;
use crate::id::{Chain, DeviceKey, Dot, ReplicaId, cut};
use crate::identity::{SignedHash, signed_head};
use crate::limits::GATHERED_BYTES;
use crate::planted::Rule;
use crate::replica::overwritten::drop_overwritten;
use crate::replica::space::Space;
use crate::row::merge::{self, Holder, Loss};
use crate::row::{Delta, Deps, Entry, RowKey, Runs};
use crate::state::forks::ForkLosses;
use crate::state::writers::{Killed, survives_revocation};
use crate::state::{Applied, Head, Heads, Overlay, Received, SignedHead, Tags};
use crate::store::layer::Origin;
use crate::store::log::{Fate, StoredDelta};
use crate::store::{Store, StoreError};

/// Signatures that one step verifies for a host that must not block.
const STEP_SIGNATURES: usize = 8;

/// How a delta relates to a state.
pub(crate) enum Fit {
    Known,
    Next,
    Missing,
    Fork,
}

/// What a plan does with a delta.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Step {
    /// It is known already.
    Pass,
    /// An injected fault against rule H5.
    Skip,
    Apply,
}

/// The heads as they would be after the deltas planned so far.
pub(crate) type Ahead = BTreeMap<ReplicaId, (u64, Chain)>;

/// Drops the signatures that were not verified. If this replica forwarded an invalid one, its peers would disconnect it.
fn keep_checked<'a>(prefix: impl DoubleEndedIterator<Item = &'a mut Received>) {
    let mut checked = BTreeSet::new();
    for received in prefix.rev() {
        if !checked.insert(received.delta.replica) && !received.vouched {
            received.signature = None;
        }
    }
}

impl<S: Store> Space<S> {
    /// Applies the signed prefix of `queue`, all of it or nothing. `replay` says that the order is that of a log.
    /// The deltas wait if they exceed the quota of `sender`.
    pub(crate) fn apply_received(
        &mut self,
        now: Now,
        queue: &mut VecDeque<Received>,
        replay: bool,
        sender: Option<DeviceKey>,
    ) -> Result<Applied, StoreError> {
        // A merge in flight may bring another history of the replicas that it has news of.
        let waits = |Received { delta, .. }: &Received| {
            self.intake.planned.is_some()
                || self.merge_in_flight().is_some_and(|merge| merge.replicas.contains(&delta.replica))
        };
        if self.overlay.changes().bytes() > GATHERED_BYTES || queue.iter().any(waits) {
            return Ok(Applied::Later);
        }
        // The own head counts pending dots, but its chain and tags cover them only after the seal.
        let own = self.replica();
        if queue.iter().any(|received| own == Some(received.delta.replica)) {
            self.seal()?;
        }
        match self.plan(queue, Ahead::new(), replay) {
            Ok(plan) if !self.deltas_fit(now, sender, queue, plan.len())? => Ok(Applied::Later),
            Ok(plan) => self.carry_out(now, queue, plan),
            Err(refused) => Ok(refused),
        }
    }

    /// Plans a step for each delta of the signed prefix of `queue`. The heads in `ahead` replace the local ones.
    pub(crate) fn plan(
        &self,
        queue: &VecDeque<Received>,
        mut ahead: Ahead,
        replay: bool,
    ) -> Result<Vec<Step>, Applied> {
        let ready = self.signed_prefix(queue);
        if !self.signatures_hold(queue.range(..ready)) {
            return Err(Applied::Invalid);
        }
        let mut plan = Vec::with_capacity(ready);
        for received in queue.range(..ready) {
            plan.push(match self.fit(received, &ahead, replay) {
                Fit::Known => Step::Pass,
                Fit::Fork => {
                    return Err(self.fork_in(queue.range(..ready), received.delta.replica));
                }
                Fit::Missing if self.planted.keeps(Rule::H5NoSkips) => return Err(Applied::Missing),
                Fit::Missing => Step::Skip,
                Fit::Next => {
                    ahead.insert(received.delta.replica, (received.delta.last_seq(), received.chain));
                    Step::Apply
                }
            });
        }
        Ok(plan)
    }

    pub(crate) fn carry_out(
        &mut self,
        now: Now,
        queue: &mut VecDeque<Received>,
        plan: Vec<Step>,
    ) -> Result<Applied, StoreError> {
        keep_checked(queue.range_mut(..plan.len()));
        // A closed space logs what each delta kills, and a merge may apply only some of the deltas again.
        if self.permissions.writers.is_none() && !self.is_merging() {
            let applied = plan.iter().rposition(|step| !matches!(step, Step::Apply)).map_or(0, |at| at + 1);
            drop_overwritten(&mut queue.make_contiguous()[applied..plan.len()]);
        }
        let mut count = 0;
        for step in plan {
            let Some(received) = queue.front() else { break };
            match step {
                Step::Pass => {}
                Step::Skip => self.skip(received),
                Step::Apply => {
                    self.stats.bytes_taken += received.bytes.len() as u64;
                    self.apply_one(now, received)?;
                    count += 1;
                }
            }
            queue.pop_front();
        }
        Ok(Applied::Done(count))
    }

    /// The length of the longest prefix in which each replica's last delta is signed or already known.
    fn signed_prefix(&self, queue: &VecDeque<Received>) -> usize {
        let mut unsigned = BTreeSet::new();
        let mut ready = 0;
        for (index, received) in queue.iter().enumerate() {
            let replica = received.delta.replica;
            if received.signature.is_none() && received.delta.last_seq() > self.heads.seq(&replica) {
                unsigned.insert(replica);
            } else {
                unsigned.remove(&replica);
            }
            if unsigned.is_empty() {
                ready = index + 1;
            }
        }
        ready
    }

    /// Whether the last signature of each replica in a prefix is valid.
    fn signatures_hold<'a>(&self, prefix: impl DoubleEndedIterator<Item = &'a Received>) -> bool {
        let (mut checked, mut batch) = (BTreeSet::new(), Vec::new());
        for Received { delta, chain, signature, vouched, device, nonce, .. } in prefix.rev() {
            // A known delta needs no signature.
            if !checked.insert(delta.replica) || delta.last_seq() <= self.heads.seq(&delta.replica) {
                continue;
            }
            if !self.permissions.is_granted(device, nonce) {
                return false;
            }
            if !vouched {
                let Some(signature) = *signature else { return false };
                let hash = signed_head(&self.id, &delta.replica, delta.last_seq(), chain);
                batch.push(SignedHash { key: *device, hash, signature });
            }
        }
        !self.identity.verify_batch(&batch).contains(&false)
    }

    /// The evidence that a run gives of its author's other history.
    fn fork_in<'a>(&self, run: impl Iterator<Item = &'a Received>, replica: ReplicaId) -> Applied {
        let run: Vec<&Received> = run.filter(|received| received.delta.replica == replica).collect();
        let start = run.first().map(|first| (first.delta.first_seq - 1, cut(&first.previous.0)));
        let ends = run.iter().rev().skip(1).rev().map(|one| (one.delta.last_seq(), cut(&one.chain.0)));
        let tags = Tags::of(start.into_iter().filter(|(seq, _)| *seq > 0).chain(ends).collect());
        let last = run.last().filter(|last| self.signs(last));
        let proof = last.and_then(|last| {
            let (seq, chain, signature) = (last.delta.last_seq(), last.chain, last.signature?);
            Some(Box::new((SignedHead { replica, seq, chain, signature }, tags)))
        });
        Applied::Fork { replica, proof }
    }

    /// Whether the author of a delta may write, and has signed it.
    fn signs(&self, received: &Received) -> bool {
        let Received { delta, chain, signature, vouched, device, nonce, .. } = received;
        let head = || signed_head(&self.id, &delta.replica, delta.last_seq(), chain);
        let is_signed =
            || signature.is_some_and(|signature| self.identity.verify(device, &head(), &signature));
        self.permissions.is_granted(device, nonce) && (*vouched || is_signed())
    }

    /// Verifies a delta at once, and records the result, so that a delta that waits is verified only once.
    pub(crate) fn vouch(&self, received: &mut Received) -> bool {
        received.vouched = self.signs(received);
        received.vouched
    }

    /// Verifies a few of the signatures that applying `queue` needs. Returns `false` if none is left, or one is invalid.
    pub(crate) fn vouch_some(&self, queue: &mut VecDeque<Received>) -> bool {
        let (mut seen, mut count) = (BTreeSet::new(), 0);
        for received in queue.iter_mut().rev().filter(|received| received.signature.is_some()) {
            let is_newest = seen.insert(received.delta.replica);
            if is_newest && !received.vouched && !self.heads.contains(&received.delta.last()) {
                if !self.vouch(received) {
                    return false;
                }
                count += 1;
                if count == STEP_SIGNATURES {
                    break;
                }
            }
        }
        count > 0
    }

    pub(crate) fn fit(&self, received: &Received, ahead: &Ahead, replay: bool) -> Fit {
        let delta = &received.delta;
        let planned = ahead.get(&delta.replica).map(|(seq, chain)| (*seq, chain));
        let tip = planned.or_else(|| self.heads.get(&delta.replica).map(|head| (head.seq, &head.chain)));
        let seq = tip.map_or(0, |(seq, _)| seq);
        if delta.last_seq() <= seq {
            let same = match (planned, self.heads.get(&delta.replica)) {
                (Some((_, chain)), _) => delta.last_seq() < seq || *chain == received.chain,
                (None, Some(head)) => head.passes(delta.last_seq(), &cut(&received.chain.0)) != Some(false),
                (None, None) => false,
            };
            return if same { Fit::Known } else { Fit::Fork };
        }
        if !self.planted.keeps(Rule::H3NoGaps) {
            return Fit::Next;
        }
        if delta.first_seq != seq + 1 {
            // If a part of the delta is known, it belongs to another history.
            return if delta.first_seq <= seq { Fit::Fork } else { Fit::Missing };
        }
        if tip.is_some_and(|(_, chain)| *chain != received.previous) {
            return Fit::Fork;
        }
        let other =
            |replica: &ReplicaId| ahead.get(replica).map_or_else(|| self.heads.seq(replica), |at| at.0);
        let known = |replica: &ReplicaId| if *replica == delta.replica { seq } else { other(replica) };
        let deps = delta.deps.dots().iter().all(|dot| dot.seq <= known(&dot.replica));
        let digest = !delta.deps.dots().is_empty() || self.heads.meets(&delta.deps, replay);
        let kills = delta.kills.iter().all(|(replica, runs)| runs.last().unwrap_or(0) <= known(replica));
        if deps && digest && kills && !self.names_unpublished(delta) { Fit::Next } else { Fit::Missing }
    }

    /// Whether another replica's delta names unpublished own dots. A copy of this store then wrote or sent those dots.
    /// That must be resolved first, because the delta could kill unpublished entries.
    fn names_unpublished(&self, delta: &Delta) -> bool {
        let dots = delta.deps.dots().iter().any(|dot| self.own.is_unpublished(&dot.replica, dot.seq));
        let killed =
            |(replica, runs): (&ReplicaId, &Runs)| self.own.is_unpublished(replica, runs.last().unwrap_or(0));
        let equal = matches!(&delta.deps, Deps::Digest(digest) if *digest == self.heads.digest());
        self.replica() != Some(delta.replica)
            && self.planted.keeps(Rule::H6NewIncarnation)
            && (dots || delta.kills.iter().any(killed) || (equal && self.has_unpublished()))
    }

    pub(crate) fn has_unpublished(&self) -> bool {
        self.replica().is_some_and(|own| self.heads.seq(&own) > self.own.published.seq())
    }

    fn apply_one(&mut self, now: Now, received: &Received) -> Result<(), StoreError> {
        // The pending transactions did not see this delta.
        self.seal()?;
        let replica = received.delta.replica;
        self.retire_if_own(replica)?;
        self.observe(now, replica, received.delta.timestamp());
        if self.is_merging() {
            self.intake.concurrent.push(received.clone());
        }
        self.apply_linked(received, Fate::ReceivedRevoked)
    }

    /// Advances the clock past a remote timestamp, unless that lies too far ahead.
    pub(crate) fn observe(&mut self, now: Now, replica: ReplicaId, timestamp: Timestamp) {
        self.wall.observe(timestamp, now.mono_ms);
        if self.clock.observe(timestamp, now.wall_ms) {
            self.stats.clock_suspects += 1;
            self.events.push(Event::ClockSuspect { replica });
        }
    }

    /// Applies a delta that is next in its chain. If it is revoked, the log records that with the fate `revoked`.
    pub(crate) fn apply_linked(&mut self, received: &Received, revoked: Fate) -> Result<(), StoreError> {
        let &Received { ref delta, previous, chain, signature, device, nonce, .. } = received;
        let replica = delta.replica;
        received.replaces.iter().for_each(|(put, killed)| self.log.replaced.insert(*put, *killed));
        // Local deltas are applied again after a merge.
        self.overlay.origin = Some(Origin { author: replica, local: self.replica() == Some(replica) });
        let is_valid = delta.last_seq() <= self.permissions.end_of(&replica, &device, &nonce);
        let mut killed = self.permissions.killed();
        self.with_rows(killed.as_mut(), |rows| {
            if is_valid {
                rows.replaced =
                    delta.puts.first().filter(|_| delta.puts.len() == 1).map(|put| put.key.clone());
                return merge::apply(rows, delta);
            }
            delta
                .entries()
                .filter(|(key, _)| survives_revocation(key))
                .try_for_each(|(key, entry)| rows.insert(key, entry))
        })?;
        self.overlay.origin = None;
        let covers_all = matches!(&delta.deps, Deps::Digest(digest) if *digest == self.heads.digest());
        self.frontier.advance(delta.last(), delta.first_seq - 1, delta.deps.dots(), covers_all);
        let head = self.heads.change_or_start(replica, || Head::start(&self.id, &replica, device, nonce));
        head.advance(delta.last_seq(), chain, delta.first_seq - 1);
        head.signature = signature.unwrap_or(head.signature);
        if head.forked {
            head.floor = head.seq;
        }
        let (fate, killed) =
            (if is_valid { Fate::Applied } else { revoked }, killed.map(Killed::encode).unwrap_or_default());
        self.log.append(
            &mut self.overlay,
            &mut self.heads,
            &StoredDelta { previous, signature, fate, killed: &killed, delta: &received.bytes },
        )
    }

    /// An injected fault against rule H5: counts a delta as received without applying it.
    fn skip(&mut self, received: &Received) {
        if let Some(head) = self.heads.change(received.delta.replica) {
            head.seq = head.seq.max(received.delta.last_seq());
            head.chain = received.chain;
            head.signature = received.signature.unwrap_or(head.signature);
        }
    }

    /// Runs a part of the merge rule on memory. The entries that it kills are added to `killed`.
    pub(crate) fn with_rows<T>(
        &mut self,
        killed: Option<&mut Killed>,
        rule: impl FnOnce(&mut MergeTarget<'_, S>) -> Result<T, StoreError>,
    ) -> Result<T, StoreError> {
        let Self { overlay, heads, forks, .. } = self;
        let mut target = MergeTarget { overlay, heads, forks, killed, replaced: None, changed: Few::new() };
        let result = rule(&mut target)?;
        let rows = &target.overlay.changes().rows;
        self.stats.concurrent_rows +=
            target.changed.iter().filter(|row| rows[**row].row.len() > 1).count() as u64;
        Ok(result)
    }
}

/// The rows and the vector in memory, as the merge rule sees them.
pub(crate) struct MergeTarget<'a, S> {
    overlay: &'a mut Overlay<S>,
    heads: &'a Heads,
    forks: &'a mut ForkLosses,
    killed: Option<&'a mut Killed>,
    /// The row of a delta's only put. The delta's first kill is usually the entry that the put replaces.
    replaced: Option<RowKey>,
    /// The numbers of the changed rows, with repetitions.
    changed: Few<u32>,
}

impl<S: Store> Holder for MergeTarget<'_, S> {
    type Error = StoreError;

    fn seen(&self, dot: &Dot) -> bool {
        self.heads.contains(dot)
    }

    fn live_within(
        &self,
        replica: &ReplicaId,
        first: u64,
        last: u64,
        most: usize,
    ) -> Result<Vec<u64>, StoreError> {
        self.overlay.live_within(replica, first, last, most)
    }

    #[inline]
    fn insert(&mut self, key: &RowKey, entry: Entry) -> Result<(), StoreError> {
        self.changed.extend(self.overlay.insert_entry(key, entry)?);
        Ok(())
    }

    fn remove(&mut self, dot: &Dot) -> Result<(), StoreError> {
        self.changed.extend(self.overlay.remove_dot(dot)?.map(|(row, _)| row));
        Ok(())
    }

    fn lose(&mut self, dot: &Dot, how: Loss) -> Result<(), StoreError> {
        let removed = match self.replaced.take() {
            Some(likely) => self.overlay.remove_dot_near(dot, &likely)?,
            None => self.overlay.remove_dot(dot)?,
        };
        let Some((row, entry)) = removed else { return Ok(()) };
        self.changed.push(row);
        if self.forks.suspects.contains(&dot.replica) || self.heads.is_forked(&dot.replica) {
            let key = self.overlay.changes().rows.key(row).clone();
            self.forks.keep(self.overlay, &key, &entry, how)?;
        }
        self.killed.iter_mut().for_each(|killed| killed.push(self.overlay.changes().rows.key(row), &entry));
        Ok(())
    }
}
