//! The oracle: a plain record of all writes, and the state that follows from it.
//!
//! It knows one rule: *a put is live on every replica that has seen it and has seen no mutation that killed it*. The record and a
//! replica's vector then determine the rows that the replica must show. The oracle uses none of the engine's merge, vector or
//! tree code. Replicas, rows, puts and mutations are small numbers.

mod happened;
mod ledger;
mod record;
mod view;

use std::collections::BTreeMap;
use std::fmt;

use rejoin_core::id::Root;

pub use happened::check_winner;
pub use ledger::{Ledger, Number};
pub use record::{Author, Issued, Mutation, Put, Record};
pub use view::{View, check_row};

/// A failed invariant check.
///
/// Most rules have a descriptive name. These have a code:
///
/// * I1: a put that was seen and not killed is live.
/// * I2: a put whose killer was seen is not live.
/// * I3: the vector never shrinks and covers every live entry, and a row's entries are ordered by dot.
/// * I4: every entry is exactly what its author wrote.
/// * I5: the engine's self-check passes.
/// * I6: roots are equal exactly when vectors are equal.
/// * I8: a vector covers only whole transactions, together with their dependencies.
/// * I9: after the faults stop, the engines converge and stop sending.
/// * I10: a row holds its causally maximal puts, and the largest (time, dot) wins.
/// * G1: a saved write is never lost.
/// * H4: every transaction that changes something uses a new dot.
/// * H6: a detected copy takes a new id, and no id is retired without a reason.
/// * F: after a bulk commit, no staged entry is in the vector.
/// * P1 to P4: the invariants of closed spaces, listed in the module `members`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Violation {
    /// The name or code of the violated rule.
    pub rule: &'static str,
    /// What the check observed.
    pub what: String,
}

impl fmt::Display for Violation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.rule, self.what)
    }
}

/// Returns a violation as an error.
pub fn broken<T>(rule: &'static str, what: impl Into<String>) -> Result<T, Violation> {
    Err(Violation { rule, what: what.into() })
}

/// A version vector: the number of dots seen, by author number.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Vector(Vec<u64>);

impl Vector {
    /// Returns the number of dots seen of an author.
    pub fn seq(&self, author: usize) -> u64 {
        self.0.get(author).copied().unwrap_or(0)
    }

    /// Sets an author's count. Trailing zeros are dropped, so that equal vectors compare equal.
    pub fn set(&mut self, author: usize, seq: u64) {
        if self.0.len() <= author {
            if seq == 0 {
                return;
            }
            self.0.resize(author + 1, 0);
        }
        self.0[author] = seq;
        while self.0.last() == Some(&0) {
            self.0.pop();
        }
    }

    /// The maximum of both.
    #[must_use]
    pub fn join(mut self, other: &Self) -> Self {
        other.iter().for_each(|(author, seq)| self.set(author, seq.max(self.seq(author))));
        self
    }

    /// Whether all of `other` is known here.
    pub fn covers(&self, other: &Self) -> bool {
        other.iter().all(|(author, seq)| seq <= self.seq(author))
    }

    /// Authors and their counts.
    pub fn iter(&self) -> impl Iterator<Item = (usize, u64)> + '_ {
        self.0.iter().copied().enumerate()
    }
}

/// The state of all checks.
#[derive(Debug)]
pub struct Oracle {
    /// All writes.
    pub record: Record,
    /// The final expectations that also hold after forks.
    pub ledger: Ledger,
    /// Whether rows must match the record exactly. False once a dot may have two meanings.
    pub exact: bool,
    /// Some engine reported a fork.
    pub fork_seen: bool,
    /// A store was rolled back or cloned.
    pub went_back: bool,
    roots: BTreeMap<Root, Vector>,
    vectors: BTreeMap<Vector, Root>,
}

impl Oracle {
    /// Creates an empty oracle.
    pub fn new() -> Self {
        Self {
            record: Record::default(),
            ledger: Ledger::default(),
            exact: true,
            fork_seen: false,
            went_back: false,
            roots: BTreeMap::new(),
            vectors: BTreeMap::new(),
        }
    }

    /// Clears the known roots after a rollback, because dots may be reused with another meaning.
    pub fn forget_roots(&mut self) {
        self.went_back = true;
        self.roots.clear();
        self.vectors.clear();
    }

    /// Checks I6: across all durable states seen so far, roots are equal exactly when vectors are equal.
    pub fn check_root(&mut self, root: Root, vector: &Vector) -> Result<(), Violation> {
        if !self.exact {
            return Ok(());
        }
        let before = self.roots.entry(root).or_insert_with(|| vector.clone());
        if before != vector {
            return broken("I6", format!("root {root:?} stands for {before:?} and for {vector:?}"));
        }
        let before = *self.vectors.entry(vector.clone()).or_insert(root);
        if before != root {
            return broken("I6", format!("{vector:?} has root {before:?} and root {root:?}"));
        }
        Ok(())
    }
}

impl Default for Oracle {
    fn default() -> Self {
        Self::new()
    }
}
