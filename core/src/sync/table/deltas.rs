//! The deltas of a session's frame, as columns.
//!
//! | column | content |
//! |---|---|
//! | count | the number of deltas |
//! | run | the index of each delta's run |
//! | spare | unused dots after the last put; without puts, after the first dot |
//! | times | the timestamps |
//! | deps | the number of dependencies, at most 16; 17 for a digest |
//! | names, seqs | for each dependency: the replica index; the difference to the previous dependency on that replica |
//! | digests | 16 bytes each |
//! | puts | the number of puts |
//! | gaps | dots between each put and the previous put of its delta |
//! | rows | 0: the key follows; 1: the key without its hash follows; n: the row of the (n - 1)-th dot that this delta kills |
//! | mentions | for rows of form 1: see mentions.rs |
//! | killed | the number of replicas whose dots the delta kills |
//! | names, runs | for each such replica: its index; its number of runs, minus one |
//! | first | its first dot, as the difference to its previous killed dot |
//! | gaps, lengths | dots between two runs, minus one; dots in each run, minus one |
//! | keys | texts, for rows of form 0 and 1 |
//! | payloads | texts |
//!
//! After deflate, a column that is equal for all deltas costs two bytes. A range with scattered kills costs about one bit
//! for each dot, so a bitmap would not be shorter.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use crate::codec::number::{apart, difference, push};
use crate::gather::{Few, push_with};
use crate::id::VectorDigest;
use crate::limits::{
    DELTA_KILL_RUNS, DELTA_PUTS, DEPS, FRAME_BYTES, FRAME_DELTAS, FRAME_NAMED, KEY_BYTES, PAYLOAD_BYTES,
};
use crate::row::{Payload, RowKey, Runs};
use crate::sync::hashed;
use crate::sync::table::column::{Columnar, Columns, Numbers, Texts, TextsRead, Times, append};
use crate::sync::table::mentions::{self, Mentions};

/// A delta in a frame. The receiver restores its canonical bytes with the frame's runs and replica names.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct WireDelta {
    /// Index of its run.
    pub(crate) run: u32,
    pub(crate) len: u64,
    pub(crate) timestamp: u64,
    pub(crate) deps: WireDeps,
    pub(crate) puts: Vec<WirePut>,
    /// By index of the replica.
    pub(crate) kills: Few<(u32, Runs)>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum WireDeps {
    /// At most [`DEPS`].
    Dots(Few<(u32, u64)>),
    Digest(VectorDigest),
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct WirePut {
    pub(crate) offset: u32,
    pub(crate) row: Row,
    /// For a hashed row, the payload without the omitted hashes.
    pub(crate) payload: Payload,
}

/// Which row a put is about.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Row {
    Key(RowKey),
    /// A hashed row: its key is this stem, followed by the hash. See [`crate::sync::hashed`].
    Hashed(RowKey, Mentions),
    /// The row of a dot that the delta kills, by the dot's [number](super::Killed).
    OfKilled(u32),
}

impl Row {
    /// Whether the receiver must look up other rows to restore this one.
    pub(crate) const fn is_by_dots(&self) -> bool {
        match self {
            Self::Key(_) => false,
            Self::Hashed(_, mentions) => !mentions.dots.is_empty(),
            Self::OfKilled(_) => true,
        }
    }
}

/// The value of the deps column for a digest.
const DIGEST: u64 = DEPS as u64 + 1;
/// The value of the rows column for a hashed row. Larger values name a killed dot.
const HASHED: u32 = 1;

/// Columns being written.
#[derive(Default)]
struct Draft<'a> {
    runs: Vec<u8>,
    spare: Vec<u8>,
    times: Times,
    deps: Vec<u8>,
    dep_names: Vec<u8>,
    dep_seqs: Vec<u8>,
    digests: Vec<u8>,
    puts: Vec<u8>,
    gaps: Vec<u8>,
    rows: Vec<u8>,
    mentions: mentions::Draft,
    keys: Texts<'a>,
    payloads: Texts<'a>,
    killed: Vec<u8>,
    kill_names: Vec<u8>,
    kill_runs: Vec<u8>,
    kill_firsts: Vec<u8>,
    kill_gaps: Vec<u8>,
    kill_lengths: Vec<u8>,
    near: Near,
}

/// The bases for differences: the previous dependency and the previous killed dot of each replica.
#[derive(Default)]
struct Near {
    deps: BTreeMap<u64, u64>,
    kills: BTreeMap<u64, u64>,
}

impl<'a> Draft<'a> {
    fn push(&mut self, delta: &'a WireDelta) {
        push(&mut self.runs, delta.run.into());
        let needed = delta.puts.last().map_or(1, |put| u64::from(put.offset) + 1);
        push(&mut self.spare, delta.len - needed);
        self.times.push(delta.timestamp);
        self.push_deps(&delta.deps);
        self.push_puts(&delta.puts);
        self.push_kills(&delta.kills);
    }

    fn push_deps(&mut self, deps: &WireDeps) {
        match deps {
            WireDeps::Digest(digest) => {
                push(&mut self.deps, DIGEST);
                self.digests.extend_from_slice(&digest.0);
            }
            WireDeps::Dots(dots) => {
                push(&mut self.deps, dots.len() as u64);
                for (name, seq) in dots.iter() {
                    push(&mut self.dep_names, (*name).into());
                    let near = self.near.deps.insert((*name).into(), *seq).unwrap_or(0);
                    push(&mut self.dep_seqs, difference(near, *seq));
                }
            }
        }
    }

    fn push_puts(&mut self, puts: &'a [WirePut]) {
        push(&mut self.puts, puts.len() as u64);
        let mut next = 0;
        for WirePut { offset, row, payload } in puts {
            push(&mut self.gaps, u64::from(offset - next));
            next = offset + 1;
            match row {
                Row::Key(key) => {
                    push(&mut self.rows, 0);
                    self.keys.push(key.as_bytes());
                }
                Row::Hashed(stem, mentions) => {
                    push(&mut self.rows, HASHED.into());
                    self.keys.push(stem.as_bytes());
                    self.mentions.push(mentions);
                }
                Row::OfKilled(index) => push(&mut self.rows, u64::from(*index) + u64::from(HASHED) + 1),
            }
            self.payloads.push(payload);
        }
    }

    fn push_kills(&mut self, kills: &[(u32, Runs)]) {
        push(&mut self.killed, kills.len() as u64);
        for (name, runs) in kills {
            push(&mut self.kill_names, (*name).into());
            push(&mut self.kill_runs, runs.len() as u64 - 1);
            let (near, mut end) = (self.near.kills.entry((*name).into()).or_default(), None);
            for (first, last) in runs.iter() {
                match end {
                    None => push(&mut self.kill_firsts, difference(*near, first)),
                    Some(end) => push(&mut self.kill_gaps, first - end - 2),
                }
                push(&mut self.kill_lengths, last - first);
                end = Some(last);
            }
            *near = end.unwrap_or(*near);
        }
    }

    fn end(self, count: usize) -> Vec<u8> {
        let mut all = Vec::new();
        push(&mut all, count as u64);
        append(&mut all, &[self.runs, self.spare]);
        self.times.end(&mut all);
        append(&mut all, &[self.deps, self.dep_names, self.dep_seqs, self.digests]);
        append(&mut all, &[self.puts, self.gaps, self.rows]);
        self.mentions.end(&mut all);
        append(&mut all, &[self.killed, self.kill_names, self.kill_runs, self.kill_firsts]);
        append(&mut all, &[self.kill_gaps, self.kill_lengths]);
        self.keys.end(&mut all);
        self.payloads.end(&mut all);
        all
    }
}

impl Columnar for WireDelta {
    fn write(items: &[Self]) -> Vec<u8> {
        let mut draft = Draft::default();
        items.iter().for_each(|delta| draft.push(delta));
        draft.end(items.len())
    }

    fn read(mut columns: Columns<'_>) -> Option<Vec<Self>> {
        let count = columns.count(FRAME_DELTAS)?;
        let (mut runs, mut spare) = (columns.numbers(count)?, columns.numbers(count)?);
        let mut times = columns.times(count)?;
        let mut deps = ReadDeps::new(&mut columns, count)?;
        let mut puts = ReadPuts::shape(&mut columns, count)?;
        let mut kills = ReadKills::new(&mut columns, count)?;
        let mut texts = puts.texts(&mut columns)?;
        let mut deltas = Vec::with_capacity(count);
        for _ in 0..count {
            let (run, spare, timestamp) = (runs.small()?, spare.next()?, times.next()?);
            let (deps, puts, kills) = (deps.next()?, puts.next(&mut texts)?, kills.next()?);
            let needed = puts.last().map_or(1, |put| u64::from(put.offset) + 1);
            deltas.push(Self { run, len: spare.checked_add(needed)?, timestamp, deps, puts, kills });
        }
        columns.is_empty().then_some(deltas)
    }
}

struct ReadDeps<'a> {
    counts: Numbers<'a>,
    names: Numbers<'a>,
    seqs: Numbers<'a>,
    digests: &'a [u8],
    near: BTreeMap<u64, u64>,
}

impl<'a> ReadDeps<'a> {
    fn new(columns: &mut Columns<'a>, count: usize) -> Option<Self> {
        let counts = columns.numbers(count)?;
        if counts.clone().any(|count| count > DIGEST) {
            return None;
        }
        let digests = counts.clone().filter(|count| *count == DIGEST).count();
        let dots = counts.total(count * (DEPS + 1))? - digests * (DEPS + 1);
        let (names, seqs) = (columns.numbers(dots)?, columns.numbers(dots)?);
        Some(Self { counts, names, seqs, digests: columns.bytes(digests * 16)?, near: BTreeMap::new() })
    }

    fn next(&mut self) -> Option<WireDeps> {
        let count = self.counts.next()?;
        if count == DIGEST {
            let (digest, rest) = self.digests.split_first_chunk()?;
            self.digests = rest;
            return Some(WireDeps::Digest(VectorDigest(*digest)));
        }
        let dot = |_| {
            let name = self.names.small()?;
            let near = self.near.entry(name.into()).or_default();
            *near = apart(*near, self.seqs.next()?);
            Some((name, *near))
        };
        Some(WireDeps::Dots((0..count).map(dot).collect::<Option<_>>()?))
    }
}

struct ReadPuts<'a> {
    counts: Numbers<'a>,
    gaps: Numbers<'a>,
    rows: Numbers<'a>,
    mentions: mentions::Read<'a>,
    count: usize,
}

/// Keys and payloads, and the bytes that they may still take when they are restored.
struct ReadTexts<'a> {
    keys: TextsRead<'a>,
    payloads: TextsRead<'a>,
    budget: usize,
}

impl<'a> ReadPuts<'a> {
    fn shape(columns: &mut Columns<'a>, count: usize) -> Option<Self> {
        let counts = columns.numbers(count)?;
        if counts.clone().any(|count| count > DELTA_PUTS as u64) {
            return None;
        }
        let count = counts.total(FRAME_BYTES)?;
        let (gaps, rows) = (columns.numbers(count)?, columns.numbers(count)?);
        let hashed = rows.clone().filter(|row| *row == u64::from(HASHED)).count();
        Some(Self { counts, gaps, rows, mentions: mentions::Read::new(columns, hashed)?, count })
    }

    fn texts(&self, columns: &mut Columns<'a>) -> Option<ReadTexts<'a>> {
        let named = self.rows.clone().filter(|row| *row > u64::from(HASHED)).count();
        if named + self.mentions.total > FRAME_NAMED {
            return None;
        }
        let keys = columns.texts(self.count - named, KEY_BYTES)?;
        Some(ReadTexts { keys, payloads: columns.texts(self.count, PAYLOAD_BYTES)?, budget: FRAME_BYTES })
    }

    fn next(&mut self, texts: &mut ReadTexts<'a>) -> Option<Vec<WirePut>> {
        let mut next = 0_u32;
        // `shape` has checked that the columns hold this many puts.
        let count = self.counts.small()? as usize;
        let mut puts = Vec::with_capacity(count);
        for _ in 0..count {
            let offset = next.checked_add(self.gaps.small()?)?;
            next = offset.checked_add(1)?;
            let blank = || WirePut { offset, row: Row::Key(RowKey::blank()), payload: Payload::default() };
            let WirePut { row, payload, .. } = push_with(&mut puts, blank);
            match (self.rows.small()?, row) {
                (0, Row::Key(key)) => key.assign(texts.keys.next(&mut texts.budget)?).ok()?,
                (HASHED, row) => {
                    let stem = RowKey::from_bytes(texts.keys.next(&mut texts.budget)?).ok()?;
                    let mentions = self.mentions.next()?;
                    texts.budget = texts.budget.checked_sub(hashed::left_out(mentions.dots.len()))?;
                    *row = Row::Hashed(stem, mentions);
                }
                (killed, row) => *row = Row::OfKilled(killed - HASHED - 1),
            }
            payload.assign(&[texts.payloads.next(&mut texts.budget)?])?;
        }
        Some(puts)
    }
}

struct ReadKills<'a> {
    counts: Numbers<'a>,
    names: Numbers<'a>,
    runs: Numbers<'a>,
    firsts: Numbers<'a>,
    gaps: Numbers<'a>,
    lengths: Numbers<'a>,
    near: BTreeMap<u64, u64>,
}

impl<'a> ReadKills<'a> {
    fn new(columns: &mut Columns<'a>, count: usize) -> Option<Self> {
        let counts = columns.numbers(count)?;
        let sets = counts.total(FRAME_BYTES)?;
        let (names, runs) = (columns.numbers(sets)?, columns.numbers(sets)?);
        let firsts = columns.numbers(sets)?;
        let further = runs.total(FRAME_BYTES)?;
        let (gaps, lengths) = (columns.numbers(further)?, columns.numbers(sets + further)?);
        Some(Self { counts, names, runs, firsts, gaps, lengths, near: BTreeMap::new() })
    }

    fn next(&mut self) -> Option<Few<(u32, Runs)>> {
        let mut sets = Few::new();
        for _ in 0..self.counts.next()? {
            sets.push(self.set()?);
        }
        Some(sets)
    }

    /// The dots of one replica.
    fn set(&mut self) -> Option<(u32, Runs)> {
        let name = self.names.small()?;
        let further = self.runs.next().filter(|runs| *runs < DELTA_KILL_RUNS as u64)?;
        let near = self.near.entry(name.into()).or_default();
        let mut runs = Runs::default();
        let mut first = apart(*near, self.firsts.next()?);
        for run in 0..=further {
            if run > 0 {
                first = near.checked_add(2)?.checked_add(self.gaps.next()?)?;
            }
            *near = first.checked_add(self.lengths.next()?).filter(|last| *last < u64::MAX)?;
            runs.insert_range(first, *near);
        }
        Some((name, runs))
    }
}
