//! Gossip: own deltas published as they become durable, others' taken in, early ones kept for a while.
//!
//! Who has few peers tells them on its streams, and does not publish. So a hub, which has too many for that, publishes what came on a
//! stream as well: nobody else would pass it on before the next hello.
//!
//! Gossip only saves time. A message may come late, twice, out of order or never; whatever it cannot deliver is found by
//! the next hello. Runs that arrive before their past are kept, verified, up to a bound.

use alloc::boxed::Box;
use alloc::collections::{BTreeMap, BTreeSet, VecDeque};
use alloc::vec::Vec;
use core::ops::ControlFlow;

use crate::boundary::{Output, Push, SessionId, Verdict};
use crate::codec::{self, BoundedBytes};
use crate::engine::Engine;
use crate::engine::presence::Topic;
use crate::id::{Dot, ReplicaId};
use crate::identity::signed_head;
use crate::limits::GOSSIP_BYTES;
use crate::planted::Rule;
use crate::row::{Deps, chain_start};
use crate::state::{Applied, LogRecord, Received, SignedHead, Tags};
use crate::store::{Store, StoreError};
use crate::sync::message::{Announcement, Gossip, Gossiped, Intro};
use crate::sync::unpack_alone;

/// So many deltas of others that came on streams are published at once. More is no news: somebody was away, and catches up.
pub(super) const NEWS: usize = 8;
/// Most deltas that are remembered as published by others.
const PASSED: usize = 4096;
/// Least milliseconds between two hellos to everybody that gossip is the reason of.
const ASK_PAUSE_MS: u64 = 500;

/// Verified runs whose past is not here yet.
#[derive(Default)]
pub(super) struct Early {
    runs: BTreeMap<(ReplicaId, u64), Vec<Received>>,
    bytes: usize,
    /// The ends of deltas that gossip has brought and that are not durable: everybody gets those without this device.
    passed: BTreeSet<Dot>,
}

impl Early {
    pub(super) fn clear(&mut self) {
        *self = Self::default();
    }

    fn note_passed(&mut self, dot: Dot) {
        if self.passed.len() < PASSED {
            self.passed.insert(dot);
        }
    }
}

fn size(run: &[Received]) -> usize {
    run.iter().map(|received| received.bytes.len()).sum()
}

/// A delta as it is published, unless it is too large for that.
fn gossip(record: &LogRecord, intro: Intro) -> Option<Vec<u8>> {
    let delta = BoundedBytes::new(record.delta.encode())?;
    let gossiped = Gossiped { intro, previous: record.previous, signature: record.signature?, delta };
    Some(codec::encode(&Gossip::Delta(gossiped))).filter(|frame| frame.len() <= GOSSIP_BYTES)
}

impl<S: Store> Engine<S> {
    /// Publishes own deltas that became durable since the last time.
    pub(super) fn publish(&mut self) -> Result<(), StoreError> {
        // What another copy of this store wrote meanwhile only a peer can tell: that comes first.
        let may_tell = self.met || !self.space.planted.keeps(Rule::OwnEntryFirst);
        if self.space.is_parting() || !may_tell {
            return Ok(());
        }
        let (from, end) = (self.published, self.space.durable.log.next);
        self.published = end;
        let by_gossip = matches!(self.config.push, Push::Gossip | Push::Auto(_))
            && !self.pushes_on_streams(self.sessions.len());
        if !by_gossip {
            self.early.passed.clear();
            return Ok(());
        }
        if from >= end {
            return Ok(());
        }
        for record in self.news(from, end)? {
            let replica = record.delta.replica;
            let Some(head) = self.space.durable.heads.get(&replica) else { continue };
            let intro = Intro { device: head.device, nonce: head.nonce };
            let (durable, head) = (head.seq, SignedHead::of(&replica, head));
            let frame = gossip(&record, intro)
                .unwrap_or_else(|| codec::encode(&Gossip::Announce(Announcement { head, intro })));
            self.space.stats.gossip_out += 1;
            self.out.push_back(Output::Publish { frame });
            if self.space.replica() == Some(replica) {
                self.space.tell(durable);
            }
        }
        Ok(())
    }

    /// What is new in a stretch of the log and was not published by anybody: own deltas, and those of others if they are few.
    fn news(&mut self, from: u64, end: u64) -> Result<Vec<LogRecord>, StoreError> {
        let (own, passed) = (self.space.replica(), &self.early.passed);
        let (mut records, mut others) = (Vec::<LogRecord>::new(), 0);
        self.space.read_log(from, &mut |record| {
            let is_own = own == Some(record.delta.replica);
            if record.arrival >= end || (!is_own && passed.contains(&record.delta.last())) {
                return ControlFlow::Continue(());
            }
            others += usize::from(!is_own);
            if is_own || others <= NEWS {
                records.push(record);
            }
            ControlFlow::Continue(())
        })?;
        let Self { space, early, .. } = self;
        early.passed.retain(|dot| !space.durable.heads.contains(dot));
        records.retain(|record| {
            let replica = record.delta.replica;
            own == Some(replica) || (others <= NEWS && !space.is_void(&record.delta.last()))
        });
        Ok(records)
    }

    /// Takes in a message and judges it. `holder` is the session of the peer that published it, if the host knows that.
    pub(super) fn gossiped(&mut self, frame: &[u8], holder: Option<SessionId>) -> Verdict {
        if frame.len() > GOSSIP_BYTES {
            return Verdict::Reject;
        }
        match codec::decode::<Gossip>(frame) {
            Err(_) => Verdict::Reject,
            Ok(Gossip::Announce(announcement)) => self.announced(&announcement, holder),
            Ok(Gossip::Presence(beat)) => self.heard_presence(Topic::Presence, beat),
            Ok(Gossip::Sightings(beat)) => self.heard_presence(Topic::Sightings, beat),
            Ok(Gossip::Delta(delta)) => self.gossiped_delta(&delta, holder).unwrap_or_else(|error| {
                self.fail(error);
                Verdict::Ignore
            }),
        }
    }

    fn announced(
        &mut self,
        Announcement { head, intro }: &Announcement,
        holder: Option<SessionId>,
    ) -> Verdict {
        let message = signed_head(&self.space.id, &head.replica, head.seq, &head.chain);
        let own = ReplicaId::derive(&intro.device, &self.space.id, &intro.nonce) == head.replica;
        let counts = own && self.space.counts(&head.replica, &intro.device, &intro.nonce);
        if !counts || !self.space.identity.verify(&intro.device, &message, &head.signature) {
            return Verdict::Reject;
        }
        if self.space.heads.contains(&Dot::new(head.replica, head.seq)) {
            self.space.stats.gossip_duplicates += 1;
            return Verdict::Ignore;
        }
        self.early.note_passed(Dot::new(head.replica, head.seq));
        match holder.and_then(|id| self.sessions.get_mut(&id)) {
            Some(session) => session.schedule.hello_soon(self.now, 0),
            None => self.ask_all(),
        }
        Verdict::Relay
    }

    /// Asks everybody who is connected for what somebody has told of: at once, but not each time if many tell of something.
    fn ask_all(&mut self) {
        let is_first = self.asks_at <= self.now.mono_ms;
        if is_first {
            self.asks_at = self.now.mono_ms + ASK_PAUSE_MS;
        }
        for session in self.sessions.values_mut() {
            if is_first {
                session.schedule.hello_soon(self.now, 0)
            } else {
                session.schedule.hello_later(self.now)
            }
        }
    }

    fn gossiped_delta(
        &mut self,
        gossiped: &Gossiped,
        holder: Option<SessionId>,
    ) -> Result<Verdict, StoreError> {
        let Some(mut received) = unpack_alone(&self.space.id, gossiped) else { return Ok(Verdict::Reject) };
        let signed = self.space.vouch(&mut received);
        let (replica, first_seq) = (received.delta.replica, received.delta.first_seq);
        let starts = first_seq > 1 || received.previous == chain_start(&self.space.id, &replica);
        if !signed || !starts {
            return Ok(Verdict::Reject);
        }
        let (key, bytes) = ((replica, first_seq), received.bytes.len());
        let last = received.delta.last();
        self.early.note_passed(last);
        // What stands on all that its author had seen fits only those who have seen just that, and may never fit here.
        let fits_few = matches!(received.delta.deps, Deps::Digest(_));
        let mut queue = VecDeque::from([received]);
        let author = queue.front().map(|received| received.device);
        let applied = self.space.apply_received(self.now, &mut queue, false, author)?;
        if let Some(session) = holder.and_then(|id| self.sessions.get_mut(&id)) {
            session.owe_receipt(last, matches!(applied, Applied::Done(_)));
        }
        match applied {
            Applied::Done(0) => {
                self.space.stats.gossip_duplicates += 1;
                return Ok(Verdict::Ignore);
            }
            Applied::Done(count) => {
                self.space.stats.deltas_from_gossip += count;
                self.retry_early();
            }
            Applied::Invalid => return Ok(Verdict::Reject),
            Applied::Fork { replica, proof } => {
                // The delta was verified above.
                self.forked(replica, proof)?;
                self.ask_all();
            }
            Applied::Missing | Applied::Later if self.early.bytes + bytes <= self.config.early_bytes => {
                self.space.stats.early_kept += 1;
                if let Some(replaced) = self.early.runs.insert(key, queue.into()) {
                    self.early.bytes -= size(&replaced);
                }
                self.early.bytes += bytes;
                if fits_few {
                    self.ask_for_missing(holder);
                }
            }
            Applied::Missing | Applied::Later => {
                self.space.stats.early_dropped += 1;
                self.ask_for_missing(holder);
            }
        }
        Ok(Verdict::Relay)
    }

    /// Asks for a delta that could not be applied: its holder at once, or else every peer within a second.
    fn ask_for_missing(&mut self, holder: Option<SessionId>) {
        match holder.and_then(|id| self.sessions.get_mut(&id)) {
            Some(session) => session.schedule.hello_soon(self.now, 0),
            None => self.sessions.values_mut().for_each(|session| session.schedule.hello_later(self.now)),
        }
    }

    /// A verified run showed another history.
    fn forked(
        &mut self,
        replica: ReplicaId,
        proof: Option<Box<(SignedHead, Tags)>>,
    ) -> Result<(), StoreError> {
        match proof {
            Some(proof) => self.space.heed_fork(&proof.0, &proof.1),
            None => self.space.mark_forked(replica),
        }
    }

    /// Applies early runs whose past has arrived.
    pub(super) fn retry_early(&mut self) {
        let mut progress = self.space.planted.keeps(Rule::H3NoGaps) && !self.early.runs.is_empty();
        while progress {
            progress = false;
            let keys: Vec<_> = self.early.runs.keys().copied().collect();
            for key in keys {
                let next = self.space.heads.seq(&key.0) + 1;
                if key.1 > next {
                    continue;
                }
                let Some(run) = self.early.runs.remove(&key) else { continue };
                self.early.bytes -= size(&run);
                let mut queue: VecDeque<Received> = run.into();
                let author = queue.front().map(|received| received.device);
                match self.space.apply_received(self.now, &mut queue, false, author) {
                    Ok(Applied::Done(count)) => {
                        self.space.stats.deltas_from_gossip += count;
                        progress |= count > 0;
                    }
                    Ok(Applied::Missing | Applied::Later) => {
                        let run: Vec<Received> = queue.into();
                        self.early.bytes += size(&run);
                        self.early.runs.insert(key, run);
                    }
                    Ok(Applied::Invalid) => {}
                    Ok(Applied::Fork { replica, proof }) => {
                        if let Err(error) = self.forked(replica, proof) {
                            return self.fail(error);
                        }
                    }
                    Err(error) => return self.fail(error),
                }
            }
        }
    }
}
