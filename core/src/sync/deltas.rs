//! Unpacks frames of deltas: resolves their authors and rows, and links them to their chains.
//!
//! A put may identify its row by the dot that it replaces ([`super::pack`]). The receiver looks for that dot among the live dots,
//! in deltas that wait for their signature, and at the end of the log. The log has it if both sides replaced it concurrently. If
//! the dot is not found, the receiver sends [`Message::Keys`] once, and the peer sends full keys for the rest of the stream. Rows
//! that a hashed row mentions are resolved in the same way ([`super::hashed`]).
//!
//! Every delta is linked to the locally known chain of its author, so a run that continues another history is detected at once. A
//! forked dot has two rows. The wrong one gives other canonical bytes and another chain, so the signature fails. That looks the
//! same as a forgery, so the receiver asks for keys then too. A delta that fails with keys is a forgery.
//!
//! [`Message::Keys`]: crate::sync::message::Message::Keys

use alloc::boxed::Box;
use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use crate::clock::Timestamp;
use crate::codec::BoundedVec;
use crate::gather::{Few, push_with};
use crate::id::{Chain, Dot, ReplicaId, SpaceId};
use crate::limits::{DELTA_BYTES, FRAME_BYTES};
use crate::replica::Space;
use crate::row::{Delta, Deps, DotRuns, Payload, Put, RowKey};
use crate::state::{Head, Heads, Received, SignedHead};
use crate::store::{Store, StoreError};
use crate::sync::hashed;
use crate::sync::message::{Deltas, Gossiped, Intro, Key, Name, Previous, Run, Tag};
use crate::sync::table::{Killed, Mentions, Row, WireDelta, WireDeps, WirePut};

/// Most dots of a frame that are prefetched. The rows of more would not stay in the processor's cache.
const PREFETCHED: usize = 1024;

/// A frame that no honest replica sends.
pub(crate) struct Nonsense;

/// Why the deltas of a frame cannot be linked to the local state.
pub(crate) enum Unlinked {
    Nonsense,
    /// A predecessor of one of the deltas is missing.
    Gap,
    /// A row is named by a dot that is not known here any more.
    Row,
    /// One of the deltas continues another history. Holds the head of that history, if the frame is enough to compute it.
    Fork(Option<Box<SignedHead>>),
    Store(StoreError),
}

impl From<Nonsense> for Unlinked {
    fn from(_: Nonsense) -> Self {
        Self::Nonsense
    }
}

impl From<StoreError> for Unlinked {
    fn from(error: StoreError) -> Self {
        Self::Store(error)
    }
}

/// The latest known position of an author, including received deltas that are not applied yet.
#[derive(Clone, Copy)]
pub(crate) struct Tail {
    pub(crate) seq: u64,
    pub(crate) chain: Chain,
    pub(crate) intro: Intro,
}

/// The state of the deltas that were received and are not applied yet.
#[derive(Default)]
pub(crate) struct Tails {
    heads: BTreeMap<ReplicaId, Tail>,
    /// Replicas that are known only from these deltas.
    tags: BTreeMap<Tag, ReplicaId>,
    /// The seq and the row of each put, ascending.
    rows: BTreeMap<ReplicaId, Vec<(u64, RowKey)>>,
    /// Whether a row was identified by a replaced or mentioned dot.
    pub(crate) named: bool,
}

impl Tails {
    /// Starts from these heads, with no received deltas.
    pub(crate) fn at(heads: BTreeMap<ReplicaId, Tail>) -> Self {
        Self { heads, ..Self::default() }
    }

    /// Drops the rows of applied deltas, because the replica can now resolve them.
    pub(crate) fn on_applied(&mut self, heads: &Heads) {
        self.rows.retain(|replica, puts| {
            puts.drain(..puts.partition_point(|(seq, _)| *seq <= heads.seq(replica)));
            !puts.is_empty()
        });
    }

    /// A put replaces those with the same or a higher seq, which belong to another history.
    fn add_puts(&mut self, first: Dot, puts: &[Put]) {
        let seq = |put: &Put| first.seq + u64::from(put.offset);
        let Some(lowest) = puts.first().map(seq) else { return };
        let rows = self.rows.entry(first.replica).or_default();
        while rows.pop_if(|(seq, _)| *seq >= lowest).is_some() {}
        rows.extend(puts.iter().map(|put| (seq(put), put.key.clone())));
    }

    fn row(&self, dot: &Dot) -> Option<&RowKey> {
        let puts = self.rows.get(&dot.replica)?;
        puts.binary_search_by_key(&dot.seq, |(seq, _)| *seq).ok().map(|at| &puts[at].1)
    }
}

/// Links the runs of a frame to the known chains.
pub(crate) struct Linker<'a, S> {
    pub(crate) space: &'a Space<S>,
    pub(crate) tails: &'a mut Tails,
    /// The key of the stream, and the replica of each tag. `None` if the frame has full replica ids and row keys.
    pub(crate) names: Option<(Key, &'a BTreeMap<Tag, ReplicaId>)>,
    /// Rows may be named by dots.
    pub(crate) may_name: bool,
    /// Set when a run begins with known deltas. Only its signature then shows whether it continues the same history.
    pub(crate) overlaps: bool,
    /// The rows of recent puts, loaded on first use.
    recent: Option<BTreeMap<Dot, RowKey>>,
    /// The remaining limit for the canonical bytes of the frame's deltas.
    budget: usize,
}

/// A replica that a frame names, with its key if the frame includes it.
type Named = (ReplicaId, Option<Intro>);

impl<'a, S: Store> Linker<'a, S> {
    pub(crate) const fn new(space: &'a Space<S>, tails: &'a mut Tails) -> Self {
        Self {
            space,
            tails,
            names: None,
            may_name: false,
            overlaps: false,
            recent: None,
            budget: FRAME_BYTES,
        }
    }

    /// Returns the deltas of a frame in order, without the known ones.
    pub(crate) fn unpack(&mut self, frame: &Deltas) -> Result<Vec<Received>, Unlinked> {
        let names = frame.names.iter().map(|name| self.name(name)).collect::<Result<Vec<_>, _>>()?;
        let mut next: Vec<u64> = Vec::with_capacity(frame.runs.len());
        for run in frame.runs.iter() {
            let (replica, _) = *names.get(run.name as usize).ok_or(Nonsense)?;
            let starts = run.previous != Previous::Start || run.first_seq == 1;
            if run.first_seq == 0 || !starts {
                return Err(Unlinked::Nonsense);
            }
            next.push(run.first_seq);
            let (seq, chain) = self.known(&replica);
            if run.first_seq == seq + 1 && !run.previous.matches(&chain) {
                return Err(Unlinked::Fork(self.other_head(frame, &names, run)));
            }
        }
        let mut last_of_run = alloc::vec![0; frame.runs.len()];
        for (index, delta) in frame.deltas.iter().enumerate() {
            *last_of_run.get_mut(delta.run as usize).ok_or(Nonsense)? = index;
        }
        self.prefetch_killed(frame, &names);
        let mut received = Vec::with_capacity(frame.deltas.len());
        for (index, wire) in frame.deltas.iter().enumerate() {
            let run = &frame.runs[wire.run as usize];
            let end = next[wire.run as usize].checked_add(wire.len).ok_or(Nonsense)?;
            let first_seq = core::mem::replace(&mut next[wire.run as usize], end);
            let (replica, intro) = names[run.name as usize];
            let (known, previous) = self.known(&replica);
            if end - 1 <= known {
                self.overlaps = true;
                continue;
            }
            if first_seq != known + 1 {
                // A partly known delta belongs to another history. A delta beyond the next seq follows a gap.
                let fork = first_seq <= known;
                return Err(if fork {
                    Unlinked::Fork(self.other_head(frame, &names, run))
                } else {
                    Unlinked::Gap
                });
            }
            let intro = self.intro(&replica, intro).ok_or(Nonsense)?;
            let mut link = self.link(&names, run, wire, (first_seq, previous, intro))?;
            link.signature = run.signature.filter(|_| last_of_run[wire.run as usize] == index);
            received.push(link);
        }
        Ok(received)
    }

    /// Announces the dots that a frame kills to the store. They are scattered, and both linking and applying read their rows.
    fn prefetch_killed(&self, frame: &Deltas, names: &[Named]) {
        // A page saves the code instead.
        if cfg!(target_family = "wasm") {
            return;
        }
        let kills = frame.deltas.iter().flat_map(|delta| &delta.kills);
        let dots = kills.filter_map(|(name, runs)| Some((names.get(*name as usize)?.0, runs)));
        let dots =
            dots.flat_map(|(replica, runs)| runs.iter().map(move |(first, _)| Dot::new(replica, first)));
        self.space.overlay.store().prefetch(&dots.take(PREFETCHED).collect::<Vec<_>>());
    }

    /// Rebuilds the next delta of an author, and extends the author's chain.
    fn link(
        &mut self,
        names: &[Named],
        run: &Run,
        wire: &WireDelta,
        (first_seq, previous, intro): (u64, Chain, Intro),
    ) -> Result<Received, Unlinked> {
        let (delta, replaces) = self.rebuild(names, run, first_seq, wire)?;
        let bytes = delta.encode();
        let left = self.budget.checked_sub(bytes.len()).filter(|_| bytes.len() <= DELTA_BYTES);
        self.budget = left.ok_or_else(|| self.not_written())?;
        let chain = delta.chain(&self.space.id, &previous, &bytes);
        if let Some((key, _)) = self.names
            && self.space.heads.get(&delta.replica).is_none()
            && !self.tails.heads.contains_key(&delta.replica)
        {
            self.tails.tags.insert(key.replica(&delta.replica), delta.replica);
        }
        self.tails.heads.insert(delta.replica, Tail { seq: delta.last_seq(), chain, intro });
        let Intro { device, nonce } = intro;
        let (signature, vouched) = (None, false);
        Ok(Received { delta, bytes, previous, chain, signature, vouched, device, nonce, replaces })
    }

    /// The head at the end of a run that carries its full chain hash and diverges from the known history. The caller must verify
    /// the signature. A valid one proves a fork.
    fn other_head(&mut self, frame: &Deltas, names: &[Named], run: &Run) -> Option<Box<SignedHead>> {
        let (replica, _) = *names.get(run.name as usize)?;
        let head = self.space.heads.get(&replica)?;
        let (known, known_chain) = (head.seq, head.chain);
        let Previous::Whole(mut chain) = run.previous else { return None };
        let mut seq = run.first_seq - 1;
        let mut leaves = seq == known && chain != known_chain;
        for wire in frame.deltas.iter().filter(|wire| frame.runs.get(wire.run as usize) == Some(run)) {
            let (delta, _) = self.rebuild(names, run, seq + 1, wire).ok()?;
            leaves |= delta.first_seq <= known && known < delta.last_seq();
            chain = delta.chain(&self.space.id, &chain, &delta.encode());
            seq = delta.last_seq();
            leaves |= seq == known && chain != known_chain;
        }
        let signature = run.signature?;
        leaves.then(|| Box::new(SignedHead { replica, seq, chain, signature }))
    }

    fn known(&self, replica: &ReplicaId) -> (u64, Chain) {
        let here = self.space.heads.get(replica).map(|head| (head.seq, head.chain));
        let tail = self.tails.heads.get(replica).filter(|tail| here.is_none_or(|here| tail.seq >= here.0));
        let newest = tail.map(|tail| (tail.seq, tail.chain)).or(here);
        newest.unwrap_or_else(|| (0, crate::row::chain_start(&self.space.id, replica)))
    }

    /// Resolves a name to a replica.
    fn name(&self, name: &Name) -> Result<Named, Unlinked> {
        match name {
            Name::New(intro) => {
                Ok((ReplicaId::derive(&intro.device, &self.space.id, &intro.nonce), Some(*intro)))
            }
            Name::Whole(replica) => Ok((*replica, None)),
            Name::Known(tag) => {
                let named =
                    self.names.and_then(|(_, names)| names.get(tag)).or_else(|| self.tails.tags.get(tag));
                // The frame that introduced the tag was dropped.
                named.map(|replica| (*replica, None)).ok_or(Unlinked::Gap)
            }
        }
    }

    /// The author's key: as known here, or as introduced.
    fn intro(&self, replica: &ReplicaId, given: Option<Intro>) -> Option<Intro> {
        let known = self.space.heads.get(replica);
        let known = known.map(|Head { device, nonce, .. }| Intro { device: *device, nonce: *nonce });
        known.or_else(|| self.tails.heads.get(replica).map(|tail| tail.intro)).or(given)
    }

    /// Rebuilds the original delta. Also returns the pairs of put and replaced dot, for rows that were identified that way.
    fn rebuild(
        &mut self,
        names: &[Named],
        run: &Run,
        first_seq: u64,
        wire: &WireDelta,
    ) -> Result<(Delta, Few<(Dot, Dot)>), Unlinked> {
        let id = |index: u32| names.get(index as usize).map(|(id, _)| *id).ok_or(Nonsense);
        let deps = match &wire.deps {
            WireDeps::Digest(digest) => Deps::Digest(*digest),
            WireDeps::Dots(dots) => {
                let dots = dots.iter().map(|(index, seq)| Ok(Dot::new(id(*index)?, *seq)));
                Deps::Dots(BoundedVec::new(dots.collect::<Result<_, Nonsense>>()?).ok_or(Nonsense)?)
            }
        };
        let mut kills = DotRuns::default();
        for (index, runs) in &wire.kills {
            let replica = id(*index)?;
            // Each replica may occur only once, because joining several sets run by run is slow.
            if kills.runs(&replica).is_some() {
                return Err(Unlinked::Nonsense);
            }
            kills.insert_runs(replica, runs);
        }
        let first = Dot::new(id(run.name)?, first_seq);
        let (mut killed, mut replaces) = (None, Few::new());
        let (mut puts, mut noted) = (Vec::with_capacity(wire.puts.len()), 0);
        let mut note = |linker: &mut Self, puts: &[Put]| {
            if linker.names.is_some() {
                linker.tails.add_puts(first, &puts[core::mem::replace(&mut noted, puts.len())..]);
            }
        };
        for WirePut { offset, row, payload } in &wire.puts {
            if row.is_by_dots() && matches!(run.previous, Previous::Whole(_)) {
                return Err(Unlinked::Nonsense);
            }
            let put = Dot::new(first.replica, first_seq.checked_add((*offset).into()).ok_or(Nonsense)?);
            let (key, payload) = match row {
                Row::Key(key) => (key, payload),
                Row::Hashed(stem, mentions) => {
                    // A hashed row may mention earlier puts of this delta.
                    note(self, &puts);
                    let (key, payload) = self.hashed(names, stem, mentions, payload)?;
                    (&{ key }, &{ payload })
                }
                Row::OfKilled(number) => {
                    let listed = wire.kills.iter().map(|(index, runs)| (*index, runs));
                    let killed = killed.get_or_insert_with(|| Killed::new(listed));
                    let (index, seq) = killed.nth(*number).ok_or(Nonsense)?;
                    let dot = Dot::new(id(index)?, seq);
                    replaces.push((put, dot));
                    self.tails.named = true;
                    (&self.row(&dot)?, payload)
                }
            };
            push_with(&mut puts, || Put { offset: *offset, key: key.clone(), payload: payload.clone() });
        }
        note(self, &puts);
        let delta = Delta::new(first, wire.len, Timestamp(wire.timestamp), deps, puts, kills);
        Ok((delta.map_err(|_| self.not_written())?, replaces))
    }

    /// The error for an invalid delta. The peer is at fault, unless rows were identified by dots. A forked dot can resolve to the
    /// wrong row, which may then be put twice or have a longer key.
    const fn not_written(&self) -> Unlinked {
        if self.tails.named { Unlinked::Row } else { Unlinked::Nonsense }
    }

    /// Restores a row whose key contains the hash of its content.
    fn hashed(
        &mut self,
        names: &[Named],
        stem: &RowKey,
        mentions: &Mentions,
        payload: &Payload,
    ) -> Result<(RowKey, Payload), Unlinked> {
        let mut mentioned = Vec::with_capacity(mentions.dots.len() * hashed::HASH);
        for (index, seq) in &mentions.dots {
            let (replica, _) = *names.get(*index as usize).ok_or(Nonsense)?;
            let row = self.row(&Dot::new(replica, *seq))?;
            // A forked dot may resolve to a different row here, which has no hash.
            mentioned.extend_from_slice(hashed::name(&row).ok_or(Unlinked::Row)?);
            self.tails.named = true;
        }
        hashed::restore(stem, payload, mentions.at, &mentioned).ok_or(Unlinked::Nonsense)
    }

    /// The row of a dot that is replaced or mentioned.
    fn row(&mut self, dot: &Dot) -> Result<RowKey, Unlinked> {
        if !self.may_name {
            return Err(Unlinked::Row);
        }
        if let Some(row) = self.tails.row(dot) {
            return Ok(row.clone());
        }
        if let Some(row) = self.space.overlay.location(dot)?.map(|(_, key)| key) {
            return Ok(row);
        }
        let recent = match &mut self.recent {
            Some(recent) => recent,
            None => self.recent.insert(self.space.recent_puts()?),
        };
        recent.get(dot).cloned().ok_or(Unlinked::Row)
    }
}

/// Unpacks a gossiped delta without checking it against local state. `None` if it is invalid or its author does not match.
///
/// The id is not derived again if the delta `before` it has the same author. Its `chain` is zero, until the caller has hashed
/// the whole backlog with [`chains_after`](crate::row::chains_after).
pub(crate) fn unpack_alone(
    space: &SpaceId,
    gossiped: Gossiped,
    before: Option<&Received>,
) -> Option<Received> {
    let Intro { device, nonce } = gossiped.intro;
    let delta = Delta::decode(&gossiped.delta).ok()?;
    let known = before.filter(|before| (before.device, before.nonce) == (device, nonce));
    if known.map_or_else(|| ReplicaId::derive(&device, space, &nonce), |known| known.delta.replica)
        != delta.replica
    {
        return None;
    }
    let (bytes, previous, chain) = (gossiped.delta.into_vec(), gossiped.previous, Chain([0; 32]));
    let (signature, vouched, replaces) = (Some(gossiped.signature), false, Few::new());
    Some(Received { delta, bytes, previous, chain, signature, vouched, device, nonce, replaces })
}
