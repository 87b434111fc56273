//! The disk of one machine. A commit is requested, becomes durable later, and is acknowledged later still.
//!
//! While a machine runs, its engine owns the store. A crash leaves that store, plus the commit in flight if it was durable but
//! not yet acknowledged. No second image is kept. For a rollback, an older image is rebuilt from the commit history.

use std::rc::Rc;

use rejoin_core::engine::SideRecord;
use rejoin_core::store::{Commit, MemoryStore, Table};

use crate::oracle::Vector;

/// A commit that was requested and not yet acknowledged.
#[derive(Clone, Debug)]
pub struct InFlight {
    /// The changes.
    pub commit: Rc<Commit>,
    /// The engine's vector after this commit. `alone` is the same without the commit's merge.
    pub vector: Vector,
    alone: Vector,
    /// Whether a crash would keep it.
    pub durable: bool,
}

/// A durable commit or side record.
#[derive(Clone, Debug)]
struct Written {
    commit: Rc<Commit>,
    /// The vector of the tables after it, and the same with the side records.
    stored: Vector,
    vector: Vector,
}

/// A disk.
#[derive(Clone, Debug, Default)]
pub struct Disk {
    history: Vec<Written>,
    in_flight: Option<InFlight>,
    /// The vector of a commit whose merge failed. The engine retries that commit without the merge.
    again: Option<Vector>,
    /// The side records, which the store of a running engine lacks.
    side: Vec<Rc<Commit>>,
    /// The image, while no engine owns it.
    image: Option<MemoryStore>,
}

impl Disk {
    /// An empty disk.
    pub fn new() -> Self {
        Self { image: Some(MemoryStore::new()), ..Self::default() }
    }

    /// The commit in flight.
    pub const fn in_flight(&self) -> Option<&InFlight> {
        self.in_flight.as_ref()
    }

    /// Starts a commit. `seen` is the vector in memory, and `merged` the vector after the commit's merge, if it has one.
    ///
    /// Returns false if another commit was already in flight.
    pub fn start(&mut self, commit: Commit, seen: Vector, merged: Option<Vector>) -> bool {
        let free = self.in_flight.is_none();
        let alone =
            self.again.take().unwrap_or_else(|| if commit.changes.is_empty() { self.stored() } else { seen });
        let vector = merged.unwrap_or_else(|| alone.clone());
        self.in_flight = Some(InFlight { commit: Rc::new(commit), vector, alone, durable: false });
        free
    }

    /// Makes the commit in flight survive a crash.
    pub fn make_durable(&mut self) {
        let before = self.vector();
        if let Some(in_flight) = &mut self.in_flight {
            in_flight.durable = true;
            let (commit, stored) = (Rc::clone(&in_flight.commit), in_flight.vector.clone());
            // Every commit with listed changes has the deltas of the side records.
            let vector = if commit.changes.is_empty() { before.join(&stored) } else { stored.clone() };
            if SideRecord::are_ended_by(&commit) {
                self.side.clear();
            }
            self.history.push(Written { commit, stored, vector });
        }
    }

    /// Saves a side record. `seen` is the vector in memory.
    pub fn save_beside(&mut self, record: &SideRecord, seen: &Vector) {
        let commit =
            Rc::new(Commit::new(0, vec![(Table::Meta, record.key.clone(), Some(record.value.clone()))]));
        self.side.push(Rc::clone(&commit));
        self.history.push(Written { commit, stored: self.stored(), vector: self.vector().join(seen) });
    }

    /// Returns the vector of the tables, without the side records.
    pub fn stored(&self) -> Vector {
        self.history.last().map(|written| written.stored.clone()).unwrap_or_default()
    }

    /// Takes the commit in flight, so that it can be acknowledged.
    pub const fn finish(&mut self) -> Option<InFlight> {
        self.in_flight.take()
    }

    /// Records that a commit with a merge failed and will be retried without the merge.
    pub fn expect_again(&mut self, failed: InFlight) {
        self.again = Some(failed.alone);
    }

    /// Returns the durable vector.
    pub fn vector(&self) -> Vector {
        self.history.last().map(|written| written.vector.clone()).unwrap_or_default()
    }

    /// How many commits are durable.
    pub fn commits(&self) -> usize {
        self.history.len()
    }

    /// Takes the store back from a crashed engine, and applies the commit in flight if it is durable.
    pub fn crash(&mut self, mut seen: MemoryStore) {
        self.again = None;
        if let Some(in_flight) = self.in_flight.take()
            && in_flight.durable
        {
            apply(&mut seen, &in_flight.commit);
        }
        self.side.drain(..).for_each(|record| apply(&mut seen, &record));
        self.image = Some(seen);
    }

    /// Gives the image to a new engine.
    pub fn open(&mut self) -> MemoryStore {
        self.image.take().expect("a machine that is down left an image")
    }

    /// Returns the disk as it was after `commits` commits, for a machine that is down.
    pub fn older(&self, commits: usize) -> Self {
        let history = self.history[..commits].to_vec();
        let mut image = MemoryStore::new();
        history.iter().for_each(|written| apply(&mut image, &written.commit));
        Self { history, image: Some(image), ..Self::default() }
    }
}

/// Applies a commit to an image.
fn apply(image: &mut MemoryStore, commit: &Commit) {
    image.apply(commit).expect("the tables are sound");
}
