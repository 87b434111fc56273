//! Packs deltas from the log into frames.
//!
//! A frame lists each replica once, and then refers to it by index. The list has an 8-byte tag for a replica that the
//! receiver knows, and the key and nonce for any other.
//!
//! A put that replaces an entry may omit its row key, and refer to the killed dot. A delta does not record which row each
//! kill was in, so this only works for puts that [`Replaced`] still holds. A [hashed row](super::hashed) omits its hash
//! and the hashes that it mentions.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use crate::codec::BoundedVec;
use crate::gather::Few;
use crate::id::{Chain, Dot, ReplicaId, cut};
use crate::limits::{FRAME_BYTES, FRAME_DELTAS, FRAME_NAMED, FRAME_REPLICAS, MENTIONS};
use crate::row::{Deps, Put, RowKey};
use crate::state::Replaced;
use crate::store::log::LogRecord;
use crate::sync::hashed::{self, Shortened};
use crate::sync::message::{Deltas, Intro, Key, Name, Previous, Run};
use crate::sync::table::{Killed, Mentions, Row, Table, WireDelta, WireDeps, WirePut};

/// Numbers replicas in the order in which a frame names them.
struct Names {
    /// The key for their tags. Without a key, the frame has their whole ids.
    key: Option<Key>,
    names: Vec<Name>,
    index: BTreeMap<ReplicaId, u32>,
}

impl Names {
    fn of(&mut self, replica: ReplicaId) -> u32 {
        *self.index.entry(replica).or_insert_with(|| {
            self.names.push(self.key.map_or(Name::Whole(replica), |key| Name::Known(key.replica(&replica))));
            u32::try_from(self.names.len() - 1).expect("a frame names fewer than 2^32 replicas")
        })
    }
}

/// What the receiver can look up.
pub(crate) struct Known<'a> {
    /// The dot that each recent put replaced.
    pub(crate) replaced: &'a Replaced,
    /// Finds, by row key, a dot that the receiver has seen.
    pub(crate) seen: &'a dyn Fn(&[u8]) -> Option<Dot>,
}

/// Builds one frame.
pub(crate) struct Packer {
    names: Names,
    runs: Vec<Run>,
    run_of: BTreeMap<ReplicaId, u32>,
    /// For each run with deltas after its last signature: the index of the first such delta, and a run for them.
    unsigned: BTreeMap<u32, (usize, Run)>,
    deltas: Vec<WireDelta>,
    /// The hashed rows in this frame. Later rows may mention them, even if they are dead.
    hashed: BTreeMap<RowKey, Dot>,
    bytes: usize,
    named: usize,
}

impl Packer {
    /// With a stream's key, the receiver must know each replica that has no intro. Without a key, any receiver can read the frame.
    pub(crate) fn new(key: Option<Key>) -> Self {
        let (names, index, runs, run_of, unsigned, deltas, hashed) = Default::default();
        let names = Names { key, names, index };
        Self { names, runs, run_of, unsigned, deltas, hashed, bytes: 0, named: 0 }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.deltas.is_empty()
    }

    /// The canonical size of its deltas.
    pub(crate) const fn bytes(&self) -> usize {
        self.bytes
    }

    /// Whether a delta of `size` bytes still fits in a frame of about `bytes`. The first one always does.
    pub(crate) fn has_room(&self, size: usize, bytes: usize) -> bool {
        self.is_empty()
            || (self.bytes + size <= bytes.min(FRAME_BYTES / 2) && self.deltas.len() < FRAME_DELTAS)
    }

    /// Whether the replicas that `record` names still fit. Those of the first one always do.
    pub(crate) fn can_name(&self, record: &LogRecord) -> bool {
        let replicas = record.delta.kills.iter().count() + record.delta.deps.dots().len() + 1;
        self.is_empty() || self.names.names.len() + replicas <= FRAME_REPLICAS
    }

    /// Adds the next delta of its author. `previous` is the chain before the author's first delta in this frame.
    /// With `known`, rows may be named by dots.
    pub(crate) fn push(
        &mut self,
        record: &LogRecord,
        previous: Previous,
        intro: Option<Intro>,
        known: Option<&Known<'_>>,
    ) {
        let delta = &record.delta;
        let name = self.names.of(delta.replica);
        let run = *self.run_of.entry(delta.replica).or_insert_with(|| {
            let first_seq = delta.first_seq;
            let is_start = first_seq == 1 && matches!(previous, Previous::Short(_));
            let previous = if is_start { Previous::Start } else { previous };
            self.runs.push(Run { name, first_seq, previous, signature: None });
            u32::try_from(self.runs.len() - 1).expect("a frame has fewer than 2^32 runs")
        });
        if let Some(intro) = intro {
            self.names.names[name as usize] = Name::New(intro);
        }
        self.sign(run, name, record);
        let deps = match &delta.deps {
            Deps::Digest(digest) => WireDeps::Digest(*digest),
            Deps::Dots(dots) => {
                WireDeps::Dots(dots.iter().map(|dot| (self.names.of(dot.replica), dot.seq)).collect())
            }
        };
        let kills: Few<_> = delta.kills.iter().map(|(id, runs)| (self.names.of(*id), runs.clone())).collect();
        let is_proof = matches!(self.runs[run as usize].previous, Previous::Whole(_));
        let known = known.filter(|_| !is_proof);
        let killed = known.filter(|_| !kills.is_empty()).map(|_| Killed::new(delta.kills.iter()));
        let whole = |Put { offset, key, payload }: &Put| WirePut {
            offset: *offset,
            row: Row::Key(key.clone()),
            payload: payload.clone(),
        };
        let mut puts: Vec<WirePut> = delta.puts.iter().map(whole).collect();
        for (put, (dot, key)) in puts.iter_mut().zip(delta.put_rows()) {
            self.shorten(put, key, &dot, known, killed.as_ref());
        }
        let (len, timestamp) = (delta.len, delta.timestamp().0);
        self.deltas.push(WireDelta { run, len, timestamp, deps, puts, kills });
        self.bytes += record.size;
    }

    /// Keeps only the newest signature of a run, which covers all earlier deltas. Notes where unsigned deltas follow it.
    fn sign(&mut self, run: u32, name: u32, record: &LogRecord) {
        let signature = &mut self.runs[run as usize].signature;
        if record.signature.is_some() {
            *signature = record.signature;
            self.unsigned.remove(&run);
        } else if signature.is_some() {
            let (first_seq, previous) = (record.delta.first_seq, short(&record.previous));
            let rest = || (self.deltas.len(), Run { name, first_seq, previous, signature: None });
            self.unsigned.entry(run).or_insert_with(rest);
        }
    }

    /// Moves unsigned deltas into runs of their own, so that only they wait for a later frame. Otherwise a receiver would
    /// buffer the whole log if no frame ended at a signature.
    fn split(&mut self) {
        let mut parts = BTreeMap::new();
        for (run, (from, rest)) in core::mem::take(&mut self.unsigned) {
            if self.runs.len() < FRAME_REPLICAS {
                parts.insert(run, (from, u32::try_from(self.runs.len()).expect("fewer than the bound")));
                self.runs.push(rest);
            } else {
                self.runs[run as usize].signature = None;
            }
        }
        for (at, delta) in self.deltas.iter_mut().enumerate() {
            if let Some((_, part)) = parts.get(&delta.run).filter(|(from, _)| *from <= at) {
                delta.run = *part;
            }
        }
    }

    /// Omits the parts of a put that the receiver knows or can compute.
    #[inline]
    fn shorten(
        &mut self,
        put: &mut WirePut,
        key: &RowKey,
        dot: &Dot,
        known: Option<&Known<'_>>,
        killed: Option<&Killed<&ReplicaId>>,
    ) {
        let has_room =
            self.named + MENTIONS <= FRAME_NAMED && self.names.names.len() + MENTIONS <= FRAME_REPLICAS;
        let seen = |row: &[u8]| {
            let known = known.filter(|_| has_room)?;
            self.hashed.get(row).copied().or_else(|| (known.seen)(row))
        };
        if let Some(Shortened { stem, payload, at, mentions }) = hashed::shorten(key, &put.payload, seen) {
            self.named += mentions.len();
            self.hashed.insert(key.clone(), *dot);
            let dots = mentions.iter().map(|dot| (self.names.of(dot.replica), dot.seq)).collect();
            (put.row, put.payload) = (Row::Hashed(stem, Mentions { at, dots }), payload);
            return;
        }
        let number = known.zip(killed).filter(|_| self.named < FRAME_NAMED).and_then(|(known, killed)| {
            let replaced = known.replaced.by(dot)?;
            killed.number(&replaced.replica, replaced.seq)
        });
        if let Some(number) = number {
            (put.row, self.named) = (Row::OfKilled(number), self.named + 1);
        }
    }

    pub(crate) fn finish(mut self) -> Deltas {
        self.split();
        let bounded = "kept within the bounds by has_room, or bounded by the delta's size";
        Deltas {
            names: BoundedVec::new(self.names.names).expect(bounded),
            runs: BoundedVec::new(self.runs).expect(bounded),
            deltas: Table(self.deltas),
        }
    }
}

/// The short form of a chain.
pub(crate) fn short(chain: &Chain) -> Previous {
    Previous::Short(cut(&chain.0))
}
