//! Taking a bulk in: chunks into the stage, and one commit at the end.

use alloc::collections::{BTreeMap, BTreeSet, VecDeque};
use alloc::vec::Vec;
use core::mem::size_of;

use crate::boundary::{Event, Now, SessionId};
use crate::clock::{Frontier, Timestamp, VersionVector};
use crate::gather::gather;
use crate::id::{Dot, ReplicaId};
use crate::limits::{BULK_REPLICAS, CHUNK_RUNS, GATHERED_BYTES, SESSION_BUFFER_BYTES};
use crate::planted::Rule;
use crate::row::merge::Snapshot;
use crate::row::{DotRuns, DotSet, Entry, RowKey};
use crate::state::{BulkHead, Incoming, Leave, Received, Space};
use crate::store::Store;
use crate::sync::compare::{Begin, Comparison};
use crate::sync::deltas::{Linker, Tail, Tails};
use crate::sync::frame::BulkEntry;
use crate::sync::message::{Accept, BulkAsk, BulkChunk, BulkEnd, BulkHeads, Deltas, Intro, Message, Offer};
use crate::sync::session::{Context, End, MISBEHAVED, Session};

/// Most entries that one bulk settles of which both sides hold another content, if they are no more than
/// [`SESSION_BUFFER_BYTES`]; the next one settles more.
const CONTESTED: usize = 1024;

/// Milliseconds without a frame after which a bulk is given up, so that another peer can serve it.
const PATIENCE_MS: u64 = 30_000;
/// The same for one that is slow, where another peer waits.
const SLOW_MS: u64 = 2 * PATIENCE_MS;

/// The one bulk sync that a space takes in at a time.
pub(crate) struct Take {
    pub(crate) session: SessionId,
    round: u32,
    /// When it is given up unless something arrives.
    deadline: u64,
    /// When it gives way to another peer, unless it brings a byte a millisecond; never more than a minute ahead.
    slow_at: u64,
    /// Another peer has offered one meanwhile.
    has_rival: bool,
    /// Frames that came.
    frames: u64,
    asked: DotRuns,
    /// Up to where each replica was told.
    told: BTreeMap<ReplicaId, u64>,
    live: DotSet,
    contested: Vec<(RowKey, Entry)>,
    contested_bytes: usize,
    /// Both vectors are equal and the data is not: there must be a replica with two histories.
    deep: bool,
    /// Replicas with two histories by what the peer said since it began.
    pub(super) doubtful: BTreeSet<ReplicaId>,
    /// What is compared instead of told: the offer's replicas, until all of it is.
    pub(super) comparison: Option<Comparison>,
    /// Replicas of the offer: how much there is of each, and up to where it is compared.
    compared: BTreeMap<ReplicaId, (u64, u64)>,
    /// What that found: live here, dead at the peer.
    pub(super) dead: DotSet,
    /// V as it comes, and whole.
    naming: Option<Naming>,
    heads: Option<(Vec<BulkHead>, VersionVector, Frontier)>,
    tail: VecDeque<Received>,
    tail_bytes: usize,
    tails: Tails,
    /// How much of what chunks promised they did not hold. Only what is staged and told of can be another content.
    missing: u64,
    /// All of it is here: it waits until the commit in flight is out of the way.
    ended: bool,
    #[cfg(feature = "planted")]
    known_at_start: VersionVector,
}

/// What frames of heads have named by now.
#[derive(Default)]
struct Naming {
    heads: Vec<BulkHead>,
    known: Vec<Dot>,
    frontier: Vec<Dot>,
}

impl Session {
    /// Whether a bulk is under way; if another peer serves it, that has a rival from here on.
    fn is_taken<S: Store>(cx: &mut Context<'_, S>) -> bool {
        if let Some(take) = cx.take.as_mut() {
            take.has_rival |= take.session != cx.id;
        }
        cx.is_taking()
    }

    /// Whether a bulk from this peer may become part of what is here, now.
    fn takes_bulk<S: Store>(&mut self, cx: &Context<'_, S>) -> bool {
        // A snapshot that exceeded a quota is fetched again only after the peer has written more.
        self.may_write && !self.is_held && self.refused_at != Some(self.own_seq) && !self.has_to_wait(cx)
    }

    /// Whether it is not its turn. The peer hears a hello when it is.
    pub(super) fn has_to_wait<S: Store>(&mut self, cx: &Context<'_, S>) -> bool {
        let (until, served) = self.yields;
        let waits = until > cx.now.mono_ms && served == cx.space.stats.bulk_committed;
        if waits {
            self.hello_at = Some(self.hello_at.unwrap_or(u64::MAX).min(until));
        }
        waits
    }

    /// A bulk of this peer has ended before it was whole. If another peer waits for the place, that goes first.
    fn end_take<S: Store>(&mut self, cx: &mut Context<'_, S>) {
        if cx.take.take().is_some_and(|take| take.has_rival) {
            self.yields = (cx.now.mono_ms + PATIENCE_MS, cx.space.stats.bulk_committed);
        }
        cx.space.stats.bulk_aborted += 1;
        *cx.hello_others = Some(0);
    }

    pub(super) fn on_offer<S: Store>(&mut self, cx: &mut Context<'_, S>, offer: Offer) {
        // The peer has let go of the one before, unless all of that is here.
        if cx.take.as_ref().is_some_and(|take| take.session == cx.id && !take.ended) {
            self.end_take(cx);
        }
        if self.takes_bulk(cx) {
            self.offer = Some(offer);
        }
    }

    /// Accepts what the peer offers once all is durable that the peer thinks is known here.
    pub(super) fn take_offer<S: Store>(&mut self, cx: &mut Context<'_, S>) -> Result<(), End> {
        // What is in doubt would be joined with what was never told.
        if self.doubt || cx.space.is_parting() {
            return Ok(());
        }
        let Some((key, offer)) = self.key.zip(self.offer.take()) else { return Ok(()) };
        // One at a time. Whoever is turned down here hears a hello when the one under way has ended; who comes when all of
        // that is here waits for the disk.
        if Self::is_taken(cx) {
            self.offer = Some(offer).filter(|_| cx.take.as_ref().is_none_or(|take| take.ended));
            return Ok(());
        }
        let mut comparison = match Comparison::begin(cx, key, self.names(cx, key), &offer)? {
            Begin::Now(comparison) => comparison,
            Begin::Later => {
                self.offer = Some(offer);
                return Ok(());
            }
            Begin::Unknown => {
                self.say_dropped(cx.now);
                return Ok(());
            }
        };
        if self.dropped {
            // What was dropped is told first: told later, it would end the bulk that is accepted now.
            return self.say_hello(cx);
        }
        let (round, staged) = self.begin_take(cx, false)?;
        cx.send(&Message::Accept(Accept { number: offer.number, round, staged }));
        let compared = gather(comparison.offered.values().map(|of| (of.replica, (of.seq, of.seen))));
        let done = self.compare_on(cx, round, &mut comparison)?;
        let Some(take) = Self::taking(cx, round) else { return Ok(()) };
        take.compared = compared;
        take.told = gather(take.compared.iter().map(|(replica, (_, seen))| (*replica, *seen)));
        take.comparison = (!done).then_some(comparison);
        Ok(())
    }

    pub(super) fn on_bulk_offer<S: Store>(&mut self, cx: &mut Context<'_, S>) -> Result<(), End> {
        // One at a time. Whoever is turned down here hears a hello when the one under way has ended.
        if !self.takes_bulk(cx) || Self::is_taken(cx) { Ok(()) } else { self.ask_bulk(cx, false) }
    }

    pub(super) fn ask_bulk<S: Store>(&mut self, cx: &mut Context<'_, S>, deep: bool) -> Result<(), End> {
        if self.doubt || cx.space.is_parting() || !self.may_write || self.is_held {
            return Ok(());
        }
        // What was dropped is told first. The peer forgets for it what is here, and offers again once it knows: a bulk that is asked
        // for before that is void, and what follows from that is another hello like this one.
        if self.dropped {
            return self.say_hello(cx);
        }
        let (round, staged) = self.begin_take(cx, deep)?;
        cx.send(&Message::BulkAsk(BulkAsk { round, staged, deep }));
        Ok(())
    }

    /// From here on this session's bulk is the one that is taken in. Says its round, and what it needs not bring.
    fn begin_take<S: Store>(&mut self, cx: &mut Context<'_, S>, deep: bool) -> Result<(u32, DotRuns), End> {
        // Tell of no more than fits in the message, at 31 bytes a run; what is left out is sent again.
        let asked = cx.space.usable_stage(CHUNK_RUNS)?;
        self.rounds += 1;
        let round = self.rounds;
        cx.space.stats.bulk_started += 1;
        *cx.take = Some(Take {
            session: cx.id,
            round,
            deadline: cx.now.mono_ms + PATIENCE_MS,
            slow_at: cx.now.mono_ms + SLOW_MS,
            has_rival: false,
            frames: 0,
            asked: asked.clone(),
            told: BTreeMap::new(),
            live: DotSet::default(),
            contested: Vec::new(),
            contested_bytes: 0,
            deep,
            doubtful: BTreeSet::new(),
            comparison: None,
            compared: BTreeMap::new(),
            dead: DotSet::default(),
            naming: None,
            heads: None,
            tail: VecDeque::new(),
            tail_bytes: 0,
            tails: Tails::default(),
            missing: 0,
            ended: false,
            #[cfg(feature = "planted")]
            known_at_start: cx.space.heads.vector(),
        });
        Ok((round, asked))
    }

    /// The bulk that this session takes in. Frames of one that was given up are let pass.
    pub(super) fn taking<'a, S: Store>(cx: &'a mut Context<'_, S>, round: u32) -> Option<&'a mut Take> {
        let id = cx.id;
        cx.take.as_mut().filter(|take| take.session == id && take.round == round)
    }

    /// The same, out of its place while another frame of it is taken in.
    fn take_on<S: Store>(cx: &mut Context<'_, S>, round: u32) -> Option<Take> {
        Self::taking(cx, round)?;
        let mut take = cx.take.take()?;
        take.frames += 1;
        Some(take)
    }

    pub(super) fn on_bulk_chunk<S: Store>(
        &mut self,
        cx: &mut Context<'_, S>,
        chunk: BulkChunk,
    ) -> Result<(), End> {
        let Some(mut take) = Self::take_on(cx, chunk.round) else { return Ok(()) };
        // That nothing is live could be said for ever.
        if !chunk.live.is_empty() {
            let entry = |entry: &BulkEntry| entry.key.as_bytes().len() + entry.payload.len();
            let entries: usize = chunk.entries.0.iter().map(entry).sum();
            take.goes_on(cx.now, 2 * chunk.live.len() + 16 * chunk.staged.len() + entries);
        }
        let is_whole = take.take_chunk(cx, chunk);
        *cx.take = Some(take);
        // What is staged stays: whoever sends faster than the disk writes brings the rest later.
        if !is_whole? || cx.space.overlay.dirty_bytes() > GATHERED_BYTES {
            self.give_up_bulk(cx);
        }
        Ok(())
    }

    pub(super) fn on_bulk_heads<S: Store>(
        &mut self,
        cx: &mut Context<'_, S>,
        message: BulkHeads,
    ) -> Result<(), End> {
        let Some(mut take) = Self::take_on(cx, message.round) else { return Ok(()) };
        take.goes_on(cx.now, size_of::<BulkHead>() * message.heads.len());
        // It stays where it was whatever comes of it: others hear of its end when the stream is closed.
        let named = take.name(cx.space, message);
        *cx.take = Some(take);
        named
    }

    pub(super) fn on_bulk_tail<S: Store>(
        &mut self,
        cx: &mut Context<'_, S>,
        round: u32,
        frame: &Deltas,
    ) -> Result<(), End> {
        let Some(mut take) = Self::take_on(cx, round) else { return Ok(()) };
        take.end_vector()?;
        let before = take.tail_bytes;
        let linked = take.heads.is_some().then(|| take.link_tail(cx.space, frame));
        take.goes_on(cx.now, take.tail_bytes - before);
        // Else a frame before it is missing, it is nonsense, or the peer has written more meanwhile than is held here.
        let goes_on = linked == Some(true) && take.tail_bytes <= SESSION_BUFFER_BYTES;
        *cx.take = Some(take);
        if !goes_on {
            self.give_up_bulk(cx);
        }
        Ok(())
    }

    pub(super) fn on_bulk_end<S: Store>(&mut self, cx: &mut Context<'_, S>, end: BulkEnd) -> Result<(), End> {
        let Some(take) = Self::taking(cx, end.round) else { return Ok(()) };
        // The transport lost one. What it told of would count as dead.
        if take.frames != end.frames {
            self.give_up_bulk(cx);
            return Ok(());
        }
        take.end_vector()?;
        let Some((_, vv, _)) = take.heads.as_ref().filter(|_| take.comparison.is_none() && !take.ended)
        else {
            return Err(MISBEHAVED);
        };
        // Everything under V must have been told of, else what was left out would count as dead.
        // And nothing else: a live dot beyond V would be one that the vector does not cover.
        let untold = !vv.iter().eq(take.told.iter().map(|(replica, seq)| (*replica, *seq)));
        take.ended = true;
        if untold && cx.space.planted.keeps(Rule::H2VectorFirst) {
            return Err(MISBEHAVED);
        }
        self.finish_take(cx)
    }

    /// Lets a bulk that is complete leave with the next commit, once none is in flight.
    pub(super) fn finish_take<S: Store>(&mut self, cx: &mut Context<'_, S>) -> Result<(), End> {
        let id = cx.id;
        let ended = |take: &mut Take| take.session == id && take.ended;
        if !cx.space.is_idle() {
            return Ok(());
        }
        let Some(take) = cx.take.take_if(ended) else { return Ok(()) };
        let Some((heads, vv, frontier)) = take.heads else { return Ok(()) };
        let tail = take.tail.iter().map(|received| received.delta.last()).collect::<Vec<_>>();
        let mut doubtful = self.doubted(&cx.space.durable.heads);
        doubtful.extend(take.doubtful);
        if take.deep {
            doubtful.extend(vv.iter().map(|(replica, _)| replica));
        }
        let incoming = Incoming {
            theirs: Snapshot {
                vv: vv.clone(),
                live: take.live,
                compared: take.compared.iter().map(|(replica, (_, seen))| (*replica, *seen)).collect(),
                dead: take.dead,
                #[cfg(feature = "planted")]
                known_at_start: take.known_at_start,
            },
            heads,
            frontier,
            complete: take.missing == 0 || !cx.space.planted.keeps(Rule::H1OneCommit),
            contested: take.contested,
            doubtful,
            tail: take.tail,
        };
        let removed = cx.space.mass_removal(&incoming.theirs, cx.config.hold_removals)?;
        if let Some(removed) = removed.filter(|_| cx.space.leave == Leave::Needed) {
            cx.space.events.push(Event::Held { session: id, removed });
            self.is_held = true;
            self.give_up_bulk(cx);
        } else if !cx.space.snapshot_fits(cx.now, self.device, &incoming)? {
            self.refused_at = Some(self.own_seq);
            self.give_up_bulk(cx);
        } else if !self.doubt && cx.space.begin_merge(cx.now, incoming)? {
            if removed.is_some() {
                cx.space.leave = Leave::Used;
            }
            self.brings = true;
            vv.iter().for_each(|(replica, seq)| self.peer.observe(replica, seq));
            tail.iter().for_each(|dot| self.peer.observe(dot.replica, dot.seq));
            self.proofs_left = self.proofs_left.max(1);
        } else {
            self.give_up_bulk(cx);
        }
        Ok(())
    }

    /// The peer cannot finish: its log no longer reaches back to where the bulk began. The stage makes the next one short.
    pub(super) fn on_bulk_void<S: Store>(&mut self, cx: &mut Context<'_, S>, round: u32) {
        if let Some(take) = Self::taking(cx, round) {
            // A comparison that the peer did not make is no try.
            if let Some((.., tries)) = self.deep.as_mut().filter(|_| take.deep) {
                *tries = tries.saturating_sub(1);
            }
            self.end_take(cx);
            self.say_dropped(cx.now);
        }
    }

    /// Ends the bulk without a commit; the stage stays. The peer is told what is known here.
    pub(crate) fn give_up_bulk<S: Store>(&mut self, cx: &mut Context<'_, S>) {
        self.end_take(cx);
        cx.send(&Message::BulkAbort(self.rounds));
        self.say_dropped(cx.now);
    }
}

impl Take {
    /// When it is given up unless something arrives; never once all of it is here. Where another peer waits, one that is slow gives way:
    /// its server may only want the place.
    pub(crate) fn deadline(&self) -> Option<u64> {
        let deadline = if self.has_rival { self.deadline.min(self.slow_at) } else { self.deadline };
        (!self.ended).then_some(deadline)
    }

    /// Something came that brings it on, of about so many bytes.
    pub(super) fn goes_on(&mut self, now: Now, bytes: usize) {
        self.deadline = now.mono_ms + PATIENCE_MS;
        self.slow_at = (self.slow_at + bytes as u64).min(now.mono_ms + SLOW_MS);
    }

    /// Takes in a part of V.
    fn name<S: Store>(&mut self, space: &Space<S>, message: BulkHeads) -> Result<(), End> {
        let identity = space.identity.as_ref();
        let vouched = |head: &BulkHead| {
            let signed = head.to_head().is_vouched_for(&space.id, &head.replica, identity);
            let counts = space.counts(&head.replica, &head.device, &head.nonce);
            counts && signed && head.tags.precede(head.seq)
        };
        if self.heads.is_some() || !message.heads.iter().all(vouched) {
            return Err(MISBEHAVED);
        }
        let naming = self.naming.get_or_insert_default();
        naming.heads.extend(message.heads.into_vec());
        naming.known.extend(message.known.iter());
        naming.frontier.extend(message.frontier.iter());
        // All of V was told of by now.
        let most = self.told.len();
        let is_more = naming.heads.len() + naming.known.len() > most || naming.frontier.len() > most;
        if is_more && space.planted.keeps(Rule::H2VectorFirst) { Err(MISBEHAVED) } else { Ok(()) }
    }

    /// V is whole once something else comes.
    fn end_vector(&mut self) -> Result<(), End> {
        let Some(Naming { heads, known, frontier }) = self.naming.take() else { return Ok(()) };
        let mut vv: VersionVector = heads.iter().map(|head| (head.replica, head.seq)).collect();
        let named = known.iter().map(|dot| (dot.replica, dot.seq));
        let offered = self.compared.iter().map(|(id, (seq, seen))| (*id, *seq, *seen));
        let offered = offered.filter(|(id, seq, seen)| seq == seen && vv.seq(id) == 0);
        let known: Vec<(ReplicaId, u64)> = named.chain(offered.map(|(id, seq, _)| (id, seq))).collect();
        known.iter().for_each(|(replica, seq)| vv.observe(*replica, *seq));
        // Each replica once, and every maximal dot under V: later own deltas will name them.
        let each_once = vv.iter().count() == heads.len() + known.len();
        if !each_once || !frontier.iter().all(|dot| vv.contains(dot)) {
            return Err(MISBEHAVED);
        }
        let tail = |head: &BulkHead| {
            let BulkHead { seq, chain, device, nonce, .. } = *head;
            (head.replica, Tail { seq, chain, intro: Intro { device, nonce } })
        };
        self.tails = Tails::at(gather(heads.iter().map(tail)));
        self.heads = Some((heads, vv, Frontier::from_dots(frontier)));
        Ok(())
    }

    const fn may_contest(&self) -> bool {
        self.contested.len() < CONTESTED && self.contested_bytes < SESSION_BUFFER_BYTES
    }

    /// Stages what a chunk brings. Says whether the bulk is still worth going on with.
    fn take_chunk<S: Store>(&mut self, cx: &mut Context<'_, S>, chunk: BulkChunk) -> Result<bool, End> {
        let BulkChunk { replica, upto, live, staged, entries, .. } = chunk;
        let told = self.told.get(&replica).copied().unwrap_or(0);
        let within = live.first().is_none_or(|first| first > told) && live.last().unwrap_or(0) <= upto;
        if upto <= told || !within || self.heads.is_some() || self.naming.is_some() {
            return Err(MISBEHAVED);
        }
        self.told.insert(replica, upto);
        if self.told.len() > BULK_REPLICAS {
            return Ok(false);
        }
        // Whatever is live there and not known here must be in this chunk, or staged and confirmed by it.
        let unknown =
            |(first, last): (u64, u64)| last.saturating_sub(first.max(cx.space.heads.seq(&replica) + 1) - 1);
        let wanted: u64 = live.iter().map(unknown).fold(0, u64::saturating_add);
        let mut brought = 0;
        let asked = self.asked.runs(&replica);
        let held = live.iter().flat_map(|(first, last)| asked.map(|asked| asked.within(first, last)));
        let held = held.flatten().flat_map(|(first, last)| first..=last);
        // One more than there may be says enough.
        let confirmed: Vec<u64> = held.take(staged.len() + 1).collect();
        if confirmed.len() != staged.len() {
            return Err(MISBEHAVED);
        }
        for (seq, hash) in confirmed.iter().zip(staged.iter()) {
            let dot = Dot::new(replica, *seq);
            let same = cx.space.staged_entry(&dot)?.is_some_and(|(_, entry)| entry.hash == *hash);
            if same {
                cx.space.stats.stage_reused += 1;
                brought += u64::from(!cx.space.heads.contains(&dot));
            } else if cx.space.planted.keeps(Rule::AInsertIfSame) {
                cx.space.dispute(dot);
            }
        }
        let mut taken = Vec::new();
        for entry in entries.0 {
            // What is confirmed and brought as well would count for something else that is missing.
            if !live.contains(entry.seq) || confirmed.binary_search(&entry.seq).is_ok() {
                return Err(MISBEHAVED);
            }
            let dot = Dot::new(replica, entry.seq);
            taken.push((
                entry.key.clone(),
                Entry::new(&entry.key, dot, Timestamp(entry.timestamp), entry.payload),
            ));
        }
        if !cx.space.planted.keeps(Rule::H1OneCommit) {
            cx.space.join_early(replica, (told + 1, upto), &live, taken.clone())?;
        }
        for (key, entry) in taken {
            if !cx.space.heads.contains(&entry.dot) {
                brought += 1;
                cx.space.stage(key, entry);
            } else if self.may_contest() && cx.space.holds_other(&entry)? {
                self.contested_bytes += key.as_bytes().len() + entry.payload.len();
                self.contested.push((key, entry));
            }
        }
        if cx.space.planted.keeps(Rule::AInsertIfSame) {
            self.missing = self.missing.saturating_add(wanted.abs_diff(brought));
        }
        // More than that is said only to be remembered.
        if self.missing > CHUNK_RUNS as u64 / 2 {
            return Ok(false);
        }
        self.live.insert_runs(replica, &live);
        Ok(true)
    }

    /// Links the tail's deltas to the chains at V; `false` when they do not fit.
    fn link_tail<S: Store>(&mut self, space: &Space<S>, frame: &Deltas) -> bool {
        match Linker::new(space, &mut self.tails).unpack(frame) {
            Ok(received) => {
                self.tail_bytes += received.iter().map(|received| received.bytes.len()).sum::<usize>();
                self.tail.extend(received);
                true
            }
            Err(_) => false,
        }
    }
}
