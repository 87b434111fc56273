//! A recording of recent changes without their content, to debug a fault that only one device shows.
//!
//! The log already records each delta in arrival order, with its dependencies and kills. The merge rule looks at no payload,
//! path or name. It compares only rows, dots and times. So a recording has numbers instead: the ranks of rows and replicas,
//! and seqs and times counted from its start. It also lists which of its dots are live here.
//!
//! [`crate::engine::replay`] applies the same changes to an empty engine. A different result shows a fault (invariant I7).
//!
//! A recording still reveals how many devices write and when, how many rows of each kind exist, and which change together.

use alloc::collections::{BTreeMap, BTreeSet, VecDeque};
use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

use crate::gather::gather;
use crate::id::{Dot, ReplicaId};
use crate::inspect::moment::Moment;
use crate::row::{Delta, RowKey};
use crate::state::heads::read_heads;
use crate::state::log;
use crate::store::format::{decode_dot_hash, try_scan};
use crate::store::log::LogRecord;
use crate::store::{Store, StoreError, Table};

/// The format version of recordings.
pub const RECORDING_FORMAT: u32 = 1;

/// See the module page.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Recording {
    /// [`RECORDING_FORMAT`].
    pub recording: u32,
    /// The kind of each row that was written, in the order of their keys.
    pub rows: Vec<u8>,
    /// How many dots of each replica there are since the recording begins, in the order of their ids.
    pub vector: Vec<u64>,
    /// The local and remote deltas, in arrival order.
    pub changes: Vec<Recorded>,
    /// Their dots that are live here: replica, first seq, last seq.
    pub live: Vec<(u32, u64, u64)>,
    /// The engine's newest inputs.
    pub happened: Vec<Happened>,
}

/// One change.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Recorded {
    /// The rank of its author.
    pub by: u32,
    /// Its first seq.
    pub seq: u64,
    /// The number of its dots.
    pub len: u64,
    /// Its hybrid time, since a moment before the first.
    pub time: u64,
    /// The dots that its author had seen.
    pub saw: Vec<(u32, u64)>,
    /// Which of its dots wrote which row.
    pub puts: Vec<(u32, u32)>,
    /// What it killed: replica, first seq, last seq.
    pub kills: Vec<(u32, u64, u64)>,
}

/// An input of an engine.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Happened {
    /// Milliseconds since the first of them.
    pub at: u64,
    /// The kind of input.
    pub what: What,
    /// On which stream, if on any.
    pub session: u64,
    /// Received bytes, rounded up to a power of two. An exact length could reveal a short value.
    pub bytes: u64,
    /// How many of the changes were known when it was done.
    pub changes: u64,
}

/// The kinds of input.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum What {
    /// A stream was opened.
    Connected,
    /// A frame came.
    Received,
    /// A stream ended.
    Disconnected,
    /// A message came by gossip.
    Gossiped,
    /// A commit is durable.
    Saved,
    /// A commit failed.
    Failed,
    /// A local transaction was applied.
    Wrote,
}

/// The ranks of replicas and rows, and the seq and the time before the recording.
struct Names {
    replicas: BTreeMap<ReplicaId, (u32, u64)>,
    rows: BTreeMap<RowKey, u32>,
    /// Before the first time.
    start: u64,
}

fn number(count: usize) -> u32 {
    u32::try_from(count).expect("fewer than 2^32 of anything in a log")
}

impl Names {
    /// A dot, if the recording reaches back to it.
    fn dot(&self, dot: &Dot) -> Option<(u32, u64)> {
        let (number, floor) = self.replicas.get(&dot.replica)?;
        (dot.seq > *floor).then(|| (*number, dot.seq - floor))
    }

    /// A run of dots, as far as the recording reaches back.
    fn run(&self, replica: &ReplicaId, first: u64, last: u64) -> Option<(u32, u64, u64)> {
        let (number, floor) = self.replicas.get(replica)?;
        (last > *floor).then(|| (*number, first.saturating_sub(*floor).max(1), last - floor))
    }

    fn change(&self, delta: &Delta) -> Option<Recorded> {
        let (by, seq) = self.dot(&Dot::new(delta.replica, delta.first_seq))?;
        let runs = delta.kills.iter().flat_map(|(replica, runs)| runs.iter().map(move |run| (replica, run)));
        let puts = delta.puts.iter();
        Some(Recorded {
            by,
            seq,
            len: delta.len,
            time: delta.timestamp().0.saturating_sub(self.start),
            saw: delta.deps.dots().iter().filter_map(|dot| self.dot(dot)).collect(),
            puts: puts.filter_map(|put| Some((put.offset, *self.rows.get(&put.key)?))).collect(),
            kills: runs.filter_map(|(replica, (first, last))| self.run(replica, first, last)).collect(),
        })
    }
}

impl<S: Store> Moment<S> {
    /// Records the newest `most` deltas, and returns their arrival numbers too. Revoked ones have no puts and kills.
    pub(crate) fn record(
        &self,
        most: usize,
        is_revoked: &dyn Fn(&Delta) -> bool,
    ) -> Result<(Recording, Vec<u64>), StoreError> {
        let heads = read_heads(&self.store)?;
        let mut records = VecDeque::<LogRecord>::new();
        log::scan_back(&self.store, u64::MAX, &mut |logged| {
            // Below the floor there may be holes.
            if heads.get(&logged.first.replica).is_some_and(|head| logged.first.seq > head.floor) {
                records.push_front(logged.read()?);
            }
            Ok(records.len() < most)
        })?;
        let replicas = heads.iter().enumerate().map(|(rank, (replica, head))| {
            let first = records.iter().find(|record| record.delta.replica == *replica);
            (*replica, (number(rank), first.map_or(head.seq, |first| first.delta.first_seq - 1)))
        });
        let replicas = gather(replicas);
        let rows: BTreeSet<&RowKey> =
            gather(records.iter().flat_map(|record| record.delta.puts.iter().map(|put| &put.key)));
        let kinds = rows.iter().map(|row| row.kind().0).collect();
        let rows = gather(rows.into_iter().enumerate().map(|(rank, row)| (row.clone(), number(rank))));
        let times = records.iter().map(|record| record.delta.timestamp().0);
        let names = Names { replicas, rows, start: times.min().unwrap_or(1).saturating_sub(1) };
        let vector = heads.iter().map(|(replica, head)| head.seq - names.replicas[replica].1);
        let changes = records.iter().filter_map(|record| {
            let change = names.change(&record.delta)?;
            let is_revoked = is_revoked(&record.delta);
            Some(if is_revoked { Recorded { puts: Vec::new(), kills: Vec::new(), ..change } } else { change })
        });
        let recording = Recording {
            recording: RECORDING_FORMAT,
            rows: kinds,
            vector: vector.collect(),
            changes: changes.collect(),
            live: self.live_since(&names)?,
            happened: Vec::new(),
        };
        Ok((recording, records.iter().map(|record| record.arrival).collect()))
    }

    /// What is live of all that was written since the recording begins.
    fn live_since(&self, names: &Names) -> Result<Vec<(u32, u64, u64)>, StoreError> {
        let mut live = Vec::<(u32, u64, u64)>::new();
        for (replica, (by, floor)) in &names.replicas {
            let first = Dot::new(*replica, floor.saturating_add(1)).to_bytes();
            try_scan(|visit| self.store.scan(Table::Dots, &first, visit), &mut |key, value| {
                let (dot, _) = decode_dot_hash(key, value)?;
                match (dot.replica == *replica)
                    .then(|| names.dot(&dot))
                    .flatten()
                    .map(|(_, seq)| (seq, live.last_mut()))
                {
                    Some((seq, Some(last))) if last.0 == *by && last.2 + 1 == seq => last.2 = seq,
                    Some((seq, _)) => live.push((*by, seq, seq)),
                    None => return Ok(false),
                }
                Ok(true)
            })?;
        }
        Ok(live)
    }
}
