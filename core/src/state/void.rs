//! Deltas that do not count any more, and those that count again.
//!
//! Problem: a device hears late [where a writer ends](super::writers). By then it has taken in deltas beyond that, and shown them. Or
//! it hears that whoever ended a writer was [removed itself](crate::members), and has thrown away what counts after all.
//!
//! Idea: in a closed space each delta of the log is kept with what it killed here, and with what became of it. So what it did can be
//! taken back, and done again from the log. Where the log does not reach back so far what is dead stays dead, and dies elsewhere too: who
//! has seen a dot and does not hold it tells of a death.
//!
//! What was written into documents stays: later changes of others build on it.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::ops::RangeInclusive;

use serde::{Deserialize, Serialize};

use crate::codec;
use crate::id::{Dot, ReplicaId};
use crate::limits::KILLED_BYTES;
use crate::planted::Rule;
use crate::row::merge::{self, Holder};
use crate::row::{Delta, Entry, Kind, RowKey};
use crate::state::log::{Fate, LogRecord};
use crate::state::{Space, overlay};
use crate::store::{Store, StoreError};

/// What a delta killed: kept with it in the log.
#[derive(Debug, Default)]
pub(super) struct Killed {
    rows: Vec<Dead>,
    bytes: usize,
}

#[derive(Debug, Serialize, Deserialize)]
struct Dead {
    key: RowKey,
    entry: Entry,
}

/// Bytes of an entry beside its payload, at most.
const ENTRY_BYTES: usize = 64;

impl Killed {
    /// Notes an entry that dies. Of a delta that kills too much nothing is kept.
    pub(super) fn note(&mut self, key: &RowKey, entry: &Entry) {
        self.bytes += key.as_bytes().len() + entry.payload.len() + ENTRY_BYTES;
        if self.bytes > KILLED_BYTES {
            self.rows.clear();
        } else {
            self.rows.push(Dead { key: key.clone(), entry: entry.clone() });
        }
    }

    /// The same for an entry that others had killed: it is left out where it is known, or does not fit.
    fn add(&mut self, key: &RowKey, entry: &Entry) {
        let bytes = self.bytes + key.as_bytes().len() + entry.payload.len() + ENTRY_BYTES;
        if bytes <= KILLED_BYTES && self.rows.iter().all(|dead| dead.entry.dot != entry.dot) {
            self.note(key, entry);
        }
    }

    pub(super) fn encode(&self) -> Vec<u8> {
        if self.rows.is_empty() { Vec::new() } else { codec::encode(&self.rows) }
    }

    pub(super) fn into_rows(self) -> impl Iterator<Item = (RowKey, Entry)> {
        self.rows.into_iter().map(|dead| (dead.key, dead.entry))
    }

    pub(super) fn decode(bytes: &[u8]) -> Result<Self, StoreError> {
        let mut killed = Self::default();
        if !bytes.is_empty() {
            let rows: Vec<Dead> = codec::decode(bytes).map_err(overlay::damaged)?;
            rows.iter().for_each(|dead| killed.note(&dead.key, &dead.entry));
        }
        Ok(killed)
    }
}

/// The dots that a delta killed.
pub(super) fn runs_of(delta: &Delta) -> impl Iterator<Item = RangeInclusive<Dot>> + '_ {
    let runs = delta.kills.iter().flat_map(|(replica, runs)| runs.iter().map(move |run| (*replica, run)));
    runs.map(|(replica, (first, last))| Dot::new(replica, first)..=Dot::new(replica, last))
}

/// What a void delta does to rows: next to nothing.
pub(super) fn apply_void<H: Holder>(holder: &mut H, delta: &Delta) -> Result<(), H::Error> {
    let kept = delta.entries().filter(|(key, _)| outlasts(key));
    kept.into_iter().try_for_each(|(key, entry)| holder.insert(key, entry))
}

/// Whether what was written into a row stays, whoever wrote it.
pub(super) fn outlasts(key: &RowKey) -> bool {
    key.kind() == Kind::DOCUMENT
}

/// How rows were counted last.
#[derive(Debug, Default)]
pub(super) struct Counted {
    /// [By which removals](super::Writers::removals).
    pub(super) removals: [u8; 32],
    /// The commit that brings that to the disk, while it is not there.
    pub(super) commit: Option<u64>,
}

/// Entries that are to be live again.
type Back = BTreeMap<Dot, (RowKey, Entry)>;

/// Deltas of the log of which something else is to be kept: those that count no more or again, in the order of arrival, then others.
type Changed = Vec<Change>;

struct Change {
    /// Bytes that it takes in the log so far.
    size: usize,
    record: LogRecord,
    killed: Killed,
    /// It counts again, so what it killed is dead again.
    kills: bool,
}

impl Change {
    fn of(record: LogRecord, killed: Killed) -> Self {
        Self { size: record.size + record.killed.len(), record, killed, kills: false }
    }

    fn to(fate: Fate, record: LogRecord) -> Self {
        let kills = fate == Fate::Counts;
        Self { kills, ..Self::of(LogRecord { fate, ..record }, Killed::default()) }
    }
}

impl<S: Store> Space<S> {
    /// Whether a dot is beyond [where its writer ends](super::writers).
    pub(crate) fn is_void(&self, dot: &Dot) -> bool {
        let head = self.heads.get(&dot.replica);
        head.is_some_and(|head| dot.seq > self.end_of(&dot.replica, &head.device, &head.nonce))
    }

    /// Whether the log has deltas of an own id beyond its end that this store wrote and that were not written again.
    pub(super) fn has_void(&self, replica: &ReplicaId, end: u64) -> Result<bool, StoreError> {
        let mut found = false;
        self.visit_log(&mut |logged| {
            let is_beyond = logged.start.replica == *replica && logged.start.first_seq > end;
            found |= is_beyond && logged.start.fate == Fate::Void;
            Ok(())
        })?;
        Ok(found)
    }

    /// Brings back what was dead because of deltas that count no more, or because they did not count, as far as the log has it.
    pub(super) fn count_anew(&mut self) -> Result<(), StoreError> {
        let (mut back, mut changed) = self.turned()?;
        back.retain(|dot, (key, entry)| (!self.is_void(dot) || outlasts(key)) && entry.is_intact(key));
        self.bury(&mut back, &mut changed)?;
        for (key, entry) in back.into_values() {
            self.overlay.insert_entry(&key, entry)?;
        }
        for Change { size, mut record, killed, kills } in changed {
            self.killed = killed;
            if kills {
                self.with_rows(|held| merge::kill(held, &record.delta))?;
            }
            record.killed = core::mem::take(&mut self.killed).encode();
            self.replace_in_log(size, &record);
        }
        Ok(())
    }

    /// Deltas of the log that count no more or count again, and what was dead because of that.
    fn turned(&self) -> Result<(Back, Changed), StoreError> {
        let (mut back, mut changed) = (Back::new(), Changed::new());
        self.visit_log(&mut |logged| {
            let start = &logged.start;
            let is_void = self.is_void(&Dot::new(start.replica, start.last_seq));
            let fate = match start.fate {
                Fate::Counts if is_void => Fate::Void,
                Fate::Void | Fate::Heard if !is_void => Fate::Counts,
                _ => return Ok(()),
            };
            let record = logged.read()?;
            if fate == Fate::Counts && self.planted.keeps(Rule::CountsAgain) {
                let entries = record.delta.entries().filter(|(key, _)| !outlasts(key));
                back.extend(entries.map(|(key, entry)| (entry.dot, (key.clone(), entry))));
            } else if fate == Fate::Void && self.planted.keeps(Rule::VoidKillsNothing) {
                let killed = Killed::decode(&record.killed)?.rows;
                back.extend(killed.into_iter().map(|dead| (dead.entry.dot, (dead.key, dead.entry))));
            }
            changed.push(Change::to(fate, record));
            Ok(())
        })?;
        Ok((back, changed))
    }

    /// What a delta killed that counts stays dead. That delta keeps it from now on, so it does not matter which of several killed it
    /// first, or which of them counts no more first.
    fn bury(&self, back: &mut Back, changed: &mut Changed) -> Result<(), StoreError> {
        if back.is_empty() {
            return Ok(());
        }
        let turned = changed.len();
        self.visit_log(&mut |logged| {
            let start = &logged.start;
            let counts = start.fate != Fate::Moved && !self.is_void(&Dot::new(start.replica, start.last_seq));
            if back.is_empty() || !counts {
                return Ok(());
            }
            let record = logged.read()?;
            let dead = runs_of(&record.delta).flat_map(|killed| back.range(killed).map(|(dot, _)| *dot));
            let dead: Vec<Dot> = dead.collect();
            if dead.is_empty() {
                return Ok(());
            }
            let place =
                changed[..turned].binary_search_by_key(&record.arrival, |change| change.record.arrival);
            let place = place.unwrap_or(changed.len());
            if place == changed.len() {
                let killed = Killed::decode(&record.killed)?;
                changed.push(Change::of(record, killed));
            }
            let change = &mut changed[place];
            for (key, entry) in dead.iter().filter_map(|dot| back.remove(dot)) {
                change.killed.add(&key, &entry);
            }
            Ok(())
        })
    }
}
