//! The traits that an engine implements, one for each data type.
//!
//! Each engine uses the fastest method that its documentation recommends. It omits what it does not support, and the
//! report shows that.

use std::collections::BTreeMap;

use crate::measure::Measures;
use crate::rows::{Content, Row};
use crate::trace::Edit;

/// The traffic of one sync.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Traffic {
    /// Bytes of all messages in both directions, without transport overhead.
    pub bytes: usize,
    /// Messages, both ways.
    pub messages: usize,
    /// One-way trips from the first message to the last. Two are a round trip.
    pub half_trips: usize,
    /// Round trips until the initiator has sent and received all data. Set for protocols that continue afterwards to
    /// verify equality.
    pub data_trips: Option<u32>,
}

impl Traffic {
    /// Counts a message that takes its own half trip.
    pub fn count(&mut self, bytes: usize) {
        self.bytes += bytes;
        self.messages += 1;
        self.half_trips += 1;
    }
}

/// A replica of a map from keys to values.
pub trait MapReplica: Sized {
    /// An empty replica that writes under an id of its own.
    fn new(id: u64) -> Self;

    /// Creates an empty replica that is only used as a source for `absorb`.
    fn writer(id: u64) -> Self {
        Self::new(id)
    }

    /// Sets rows in one transaction.
    fn put(&mut self, rows: &[Row]);

    /// Removes keys in one transaction. Returns `false` if the engine cannot sync removals.
    fn remove(&mut self, _keys: &[String]) -> bool {
        false
    }

    /// Makes the writes so far ready for syncing.
    fn commit(&mut self) {}

    /// Finishes the deferred work that a comparison of replicas needs.
    fn settle(&mut self) {
        self.commit();
    }

    /// The value of a key.
    fn get(&mut self, key: &str) -> Option<Content>;

    /// Returns all rows, to check that two replicas are equal.
    fn contents(&mut self) -> BTreeMap<String, Content>;

    /// The whole state as bytes; `None` for an engine that has no such form.
    fn save(&mut self) -> Option<Vec<u8>>;

    /// Loads a saved state as a replica with its own id.
    fn load(bytes: &[u8], id: u64) -> Self;

    /// A second replica with the same state.
    fn fork(&mut self, id: u64) -> Self {
        Self::load(&self.save().expect("an engine that saves nothing forks in another way"), id)
    }

    /// Brings two replicas to the same state by the engine's own protocol, message by message.
    fn sync(&mut self, other: &mut Self) -> Traffic;

    /// Brings two replicas in one process to the same state.
    fn merge(&mut self, other: &mut Self) {
        self.sync(other);
    }

    /// Merges another replica in one direction.
    fn absorb(&mut self, other: &mut Self) {
        self.merge(other);
    }

    /// Figures that only this engine has.
    fn extra(&mut self) -> Measures {
        Measures::default()
    }
}

/// A replica of a set of words.
pub trait SetReplica: Sized {
    /// An empty replica that writes under an id of its own.
    fn new(id: u64) -> Self;

    /// Adds an element in a transaction of its own.
    fn add(&mut self, element: &str);

    /// Removes an element in a transaction of its own.
    fn remove(&mut self, element: &str);

    /// Finishes deferred work.
    fn settle(&mut self) {}

    /// How many elements there are.
    fn count(&mut self) -> usize;

    /// Bytes of the whole state when it is saved.
    fn saved(&mut self) -> usize;
}

/// A replica of a counter.
pub trait CounterReplica: Sized {
    /// A replica at zero that counts under an id of its own.
    fn new(id: u64) -> Self;

    /// Increments by one in its own transaction.
    fn increment(&mut self);

    /// Finishes deferred work.
    fn settle(&mut self) {}

    /// Merges another replica.
    fn absorb(&mut self, other: &mut Self);

    /// Merges several replicas.
    fn absorb_all(&mut self, others: &mut [Self]) {
        others.iter_mut().for_each(|other| self.absorb(other));
    }

    /// Returns the counter's value.
    fn value(&mut self) -> u64;

    /// Bytes of the whole state when it is saved.
    fn saved(&mut self) -> usize;
}

/// A replica of a text.
pub trait TextReplica: Sized {
    /// An empty text.
    fn new(id: u64) -> Self;

    /// Makes edits as one transaction, with `letters` for what they insert.
    fn edit(&mut self, edits: &[Edit], letters: &str);

    /// Finishes deferred work.
    fn settle(&mut self) {}

    /// How many characters it has, each of them one byte.
    fn length(&mut self) -> usize;

    /// The whole state as bytes.
    fn save(&mut self) -> Vec<u8>;

    /// A text with a saved state, ready to be read, and to be written by a second replica.
    fn load(bytes: &[u8]) -> Self;

    /// Brings two texts to the same state, ready to be read.
    fn merge(&mut self, other: &mut Self);
}
