//! Gossip: publishes durable deltas, and judges and applies the messages of other devices.
//!
//! A device with few peers pushes deltas on its streams and does not publish. A hub has too many peers for that. So it also
//! publishes deltas that arrived on a stream, because no other device would forward them before the next hello.
//!
//! Gossip only reduces latency. A message may arrive late, twice, out of order or never, and the next hello repairs that.
//!
//! Received deltas wait in a backlog until the host polls, or gives the engine another input. Their signatures are then
//! verified in one batch. Of a [long chain](is_catch_up), only the newest signature is verified. The other signatures are
//! discarded, and their messages are not relayed. The device announces the chain's head instead.

use alloc::boxed::Box;
use alloc::collections::VecDeque;
use alloc::vec::Vec;

use crate::boundary::{GossipId, Output, Push, SessionId, Verdict};
use crate::codec::{self, BoundedBytes};
use crate::engine::machine::Engine;
use crate::engine::parts::early::{PASSED, Unjudged};
use crate::engine::presence::Topic;
use crate::id::{Dot, ReplicaId};
use crate::identity::{SignedHash, signed_head};
use crate::limits::GOSSIP_BYTES;
use crate::planted::Rule;
use crate::row::{Deps, chain_start, chains_after};
use crate::state::{Applied, Received, SignedHead, Tags, log};
use crate::store::log::LogRecord;
use crate::store::{Store, StoreError};
use crate::sync::message::{Announcement, Gossip, Gossiped, Intro};
use crate::sync::unpack_alone;

/// Most deltas of other devices that are passed on one by one. A longer series is a catch-up, which sync handles better.
pub(super) const NEWS: usize = 8;
/// Most messages in the backlog. A larger batch does not make a signature cheaper.
const BACKLOG: usize = 256;
/// Least milliseconds between two rounds of hellos that gossip causes.
const ASK_PAUSE_MS: u64 = 500;

/// Whether only the newest signature of a chain is verified.
///
/// That does not apply to messages from their publisher. All its neighbours receive those, and each would announce the head.
fn is_catch_up(chain: &[Unjudged]) -> bool {
    chain.len() > NEWS && chain.iter().all(|message| message.holder.is_none())
}

fn size(run: &[Received]) -> usize {
    run.iter().map(|received| received.bytes.len()).sum()
}

/// Encodes a delta for gossip. Returns `None` if it is too large, or has no signature of its own.
fn gossip(record: &LogRecord, intro: Intro) -> Option<Vec<u8>> {
    let delta = BoundedBytes::new(record.delta.encode())?;
    let gossiped = Gossiped { intro, previous: record.previous, signature: record.signature?, delta };
    Some(codec::encode(&Gossip::Delta(gossiped))).filter(|frame| frame.len() <= GOSSIP_BYTES)
}

impl<S: Store> Engine<S> {
    /// Publishes the deltas that became durable since the last call.
    pub(super) fn publish(&mut self) -> Result<(), StoreError> {
        // Another copy of this store may have written under the same id. A peer must report on that first.
        let may_tell = self.met || !self.space.planted.keeps(Rule::OwnEntryFirst);
        if self.space.is_sending_paused() || !may_tell {
            return Ok(());
        }
        let (from, end) = (self.published, self.space.durable.log.next);
        self.published = end;
        let by_gossip = matches!(self.config.push, Push::Gossip | Push::Auto(_))
            && !self.pushes_on_streams(self.sessions.len());
        if !by_gossip {
            self.early.passed.clear();
            self.early.unrelayed.clear();
            return Ok(());
        }
        if from >= end {
            return Ok(());
        }
        for record in self.news(from, end)? {
            self.publish_head(record.delta.replica, Some(&record));
        }
        for dot in core::mem::take(&mut self.early.unrelayed) {
            if !self.space.durable.heads.contains(&dot) {
                self.early.unrelayed.insert(dot);
            } else if !self.space.is_revoked(&dot) {
                self.publish_head(dot.replica, None);
            }
        }
        Ok(())
    }

    /// Publishes a delta of a replica if that is possible. Otherwise announces the replica's durable head.
    fn publish_head(&mut self, replica: ReplicaId, record: Option<&LogRecord>) {
        let Some(head) = self.space.durable.heads.get(&replica) else { return };
        let intro = Intro { device: head.device, nonce: head.nonce };
        let (durable, head) = (head.seq, SignedHead::of(&replica, head));
        let frame = record
            .and_then(|record| gossip(record, intro))
            .unwrap_or_else(|| codec::encode(&Gossip::Announce(Announcement { head, intro })));
        self.space.stats.gossip_out += 1;
        self.out.push_back(Output::Publish { frame });
        if self.space.replica() == Some(replica) {
            self.space.mark_published(durable);
        }
    }

    /// The unpublished deltas in a range of the log: all own ones, and those of other devices if they are few.
    fn news(&mut self, from: u64, end: u64) -> Result<Vec<LogRecord>, StoreError> {
        let (own, early) = (self.space.replica(), &self.early);
        let (mut records, mut others) = (Vec::<LogRecord>::new(), 0);
        log::scan(self.space.overlay.store(), from, &mut |logged| {
            let is_own = own == Some(logged.last.replica);
            if logged.arrival < end && (is_own || early.is_news(logged.last)) {
                others += usize::from(!is_own);
                if is_own || others <= NEWS {
                    records.push(logged.read()?);
                }
            }
            Ok(true)
        })?;
        let Self { space, early, .. } = self;
        early.passed.retain(|dot| !space.durable.heads.contains(dot));
        records.retain(|record| {
            let replica = record.delta.replica;
            own == Some(replica) || (others <= NEWS && !space.is_revoked(&record.delta.last()))
        });
        Ok(records)
    }

    /// Judges a message, or adds it to the backlog. `holder` is the session of its publisher, if the host knows that.
    pub(super) fn gossiped(&mut self, id: GossipId, frame: &[u8], holder: Option<SessionId>) {
        let message = Some(frame).filter(|frame| frame.len() <= GOSSIP_BYTES).map(Gossip::decode);
        let verdict = match message {
            None | Some(Err(_)) => Verdict::Reject,
            Some(Ok(Gossip::Announce(announcement))) => {
                // The announced delta may be in the backlog.
                self.judge_backlog();
                self.announced(&announcement, holder)
            }
            Some(Ok(Gossip::Presence(beat))) => self.heard_presence(Topic::Presence, beat),
            Some(Ok(Gossip::Sightings(beat))) => self.heard_presence(Topic::Sightings, beat),
            Some(Ok(Gossip::Delta(delta))) => match self.unpack_gossiped(delta) {
                Some(received) => {
                    self.early.backlog.push(Unjudged { id, holder, received: Box::new(received) });
                    if self.early.backlog.len() >= BACKLOG {
                        self.judge_backlog();
                    }
                    return;
                }
                None => Verdict::Reject,
            },
        };
        self.out.push_back(Output::Judged { id, verdict });
    }

    /// Decodes a delta, and makes the checks that need no signature.
    fn unpack_gossiped(&self, gossiped: Gossiped) -> Option<Received> {
        let before = self.early.backlog.last().map(|before| &*before.received);
        unpack_alone(&self.space.id, gossiped, before).filter(
            |Received { delta, previous, device, nonce, .. }| {
                let starts = delta.first_seq > 1 || *previous == chain_start(&self.space.id, &delta.replica);
                starts && self.space.permissions.is_granted(device, nonce)
            },
        )
    }

    /// Verifies and applies the backlog, and emits a verdict for each of its messages.
    pub(super) fn judge_backlog(&mut self) {
        if self.early.backlog.is_empty() {
            return;
        }
        let mut backlog = core::mem::take(&mut self.early.backlog);
        let links = backlog
            .iter()
            .map(|Unjudged { received, .. }| (&received.delta.replica, &received.previous, &*received.bytes));
        let chains = chains_after(&self.space.id, links);
        backlog.iter_mut().zip(chains).for_each(|(message, chain)| message.received.chain = chain);
        let (mut lengths, mut needed) = (Vec::new(), Vec::new());
        for chain in backlog.chunk_by_mut(Unjudged::precedes) {
            lengths.push(chain.len());
            let covered = if is_catch_up(chain) { chain.len() - 1 } else { 0 };
            needed.extend(&mut chain[covered..]);
        }
        self.verify(needed);
        let mut backlog = backlog.into_iter();
        for length in lengths {
            let mut chain: Vec<Unjudged> = backlog.by_ref().take(length).collect();
            if is_catch_up(&chain) {
                if self.apply_catch_up(&mut chain) {
                    continue;
                }
                self.verify(chain[..length - 1].iter_mut().collect());
            }
            for Unjudged { id, holder, received } in chain {
                let verdict = self.apply_gossiped(*received, holder).unwrap_or_else(|error| {
                    self.fail(error);
                    Verdict::Ignore
                });
                self.out.push_back(Output::Judged { id, verdict });
            }
        }
    }

    /// Verifies signatures in one batch, and marks the valid ones.
    fn verify(&self, messages: Vec<&mut Unjudged>) {
        let signed = |message: &&mut Unjudged| {
            let Received { delta, chain, signature, device, .. } = &*message.received;
            let hash = signed_head(&self.space.id, &delta.replica, delta.last_seq(), chain);
            SignedHash { key: *device, hash, signature: signature.expect("a gossiped delta has a signature") }
        };
        let valid = self.space.identity.verify_batch(&messages.iter().map(signed).collect::<Vec<_>>());
        messages.into_iter().zip(valid).for_each(|(message, is_valid)| message.received.vouched = is_valid);
    }

    /// Applies a whole chain under its newest signature, and judges its messages.
    ///
    /// Returns `false`, with the chain unchanged, if that signature is invalid or the chain cannot be applied now.
    fn apply_catch_up(&mut self, chain: &mut Vec<Unjudged>) -> bool {
        let Some(newest) = chain.last().filter(|newest| newest.received.vouched && self.failed.is_none())
        else {
            return false;
        };
        let (author, last) = (newest.received.device, newest.received.delta.last());
        let (mut queue, mut messages) =
            (VecDeque::with_capacity(chain.len()), Vec::with_capacity(chain.len()));
        for Unjudged { id, mut received, .. } in chain.drain(..) {
            messages.push((id, received.delta.last(), received.signature));
            // An unverified signature must not reach the log. Peers would reject this device for sending a wrong one.
            received.signature = received.signature.filter(|_| received.vouched);
            queue.push_back(*received);
        }
        let count = match self.space.apply_received(self.now, &mut queue, false, Some(author)) {
            Ok(Applied::Done(count)) => count,
            Ok(_) => {
                let restore = |(received, (id, _, signature))| Unjudged {
                    id,
                    holder: None,
                    received: Box::new(Received { signature, ..received }),
                };
                chain.extend(queue.into_iter().zip(messages).map(restore));
                return false;
            }
            Err(error) => {
                self.fail(error);
                0
            }
        };
        self.space.stats.deltas_from_gossip += count;
        self.space.stats.gossip_duplicates += messages.len() as u64 - count;
        self.early.note_passed(last);
        for (id, dot, _) in messages {
            let verdict = if dot == last && count > 0 { Verdict::Relay } else { Verdict::Ignore };
            self.out.push_back(Output::Judged { id, verdict });
        }
        if count > 1 && self.early.unrelayed.len() < PASSED {
            self.early.unrelayed.insert(last);
        }
        if count > 0 {
            self.retry_early();
        }
        true
    }

    fn announced(
        &mut self,
        Announcement { head, intro }: &Announcement,
        holder: Option<SessionId>,
    ) -> Verdict {
        let message = signed_head(&self.space.id, &head.replica, head.seq, &head.chain);
        let own = ReplicaId::derive(&intro.device, &self.space.id, &intro.nonce) == head.replica;
        let counts = own && self.space.permissions.is_granted(&intro.device, &intro.nonce);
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

    /// Sends a hello to every peer, to fetch an announced delta. Further requests within [`ASK_PAUSE_MS`] are delayed.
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

    /// Applies one delta whose signature was checked, or keeps it until its dependencies arrive.
    fn apply_gossiped(
        &mut self,
        mut received: Received,
        holder: Option<SessionId>,
    ) -> Result<Verdict, StoreError> {
        if self.failed.is_some() {
            return Ok(Verdict::Ignore);
        }
        // The author may have been removed while the message was in the backlog.
        if !received.vouched || !self.space.vouch(&mut received) {
            return Ok(Verdict::Reject);
        }
        let (replica, first_seq) = (received.delta.replica, received.delta.first_seq);
        let (key, bytes) = ((replica, first_seq), received.bytes.len());
        let last = received.delta.last();
        self.early.note_passed(last);
        // A delta that depends on a digest needs exactly its author's version vector, which this device may never have.
        let fits_few = matches!(received.delta.deps, Deps::Digest(_));
        let mut queue = VecDeque::from([received]);
        let author = queue.front().map(|received| received.device);
        let log_end = self.space.log.bounds.next;
        let applied = self.space.apply_received(self.now, &mut queue, false, author)?;
        if let Some(holder) = holder {
            self.note_source(holder, log_end);
        }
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

    /// Records that a verified delta belongs to another history of its replica.
    fn forked(
        &mut self,
        replica: ReplicaId,
        proof: Option<Box<(SignedHead, Tags)>>,
    ) -> Result<(), StoreError> {
        match proof {
            Some(proof) => self.space.check_forked_head(&proof.0, &proof.1),
            None => self.space.mark_forked(replica),
        }
    }

    /// Applies the kept deltas whose dependencies have arrived.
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
