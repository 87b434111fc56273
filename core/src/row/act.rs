//! The record of a transaction that undo needs.
//!
//! An act identifies the entries that it wrote, and holds the entries that it replaced. An entry is identified by dot and
//! timestamp, because after a fork the dot alone may mean another write.

use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

use crate::clock::Timestamp;
use crate::id::{Dot, ReplicaId};
use crate::row::{Entry, Kind, Payload, RowKey};

/// The first byte of the element of a text's mark. Undo treats no other rows of a text as rows.
pub(crate) const TEXT_MARK: u8 = 0;

/// Identifies an entry of a row by its dot and timestamp.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct Name {
    pub(crate) dot: Dot,
    time: u64,
}

impl Name {
    pub(crate) const fn new(dot: Dot, time: Timestamp) -> Self {
        Self { dot, time: time.0 }
    }

    pub(crate) const fn of(entry: &Entry) -> Self {
        Self { dot: entry.dot, time: entry.timestamp().0 }
    }
}

/// An entry that a transaction killed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Was {
    pub(crate) name: Name,
    pub(crate) payload: Payload,
}

/// An entry that a transaction wrote.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Wrote {
    pub(crate) name: Name,
    /// The payload, if undo needs the difference: that of a running total or of a record.
    pub(crate) payload: Option<Payload>,
}

/// What a transaction did to one row.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Did {
    pub(crate) key: RowKey,
    /// The entries that were live before, newest first.
    pub(crate) before: Vec<Was>,
    /// `None` if the transaction removed the row.
    pub(crate) wrote: Option<Wrote>,
}

impl Did {
    pub(crate) fn new(key: &RowKey, live: &[Entry], wrote: Option<Wrote>) -> Self {
        let was = |entry: &Entry| Was { name: Name::of(entry), payload: entry.payload.clone() };
        Self { key: key.clone(), before: Entry::newest_first(live).into_iter().map(was).collect(), wrote }
    }

    /// What a view reports beside its rows: [letters](crate::row::WriteRows::note_letters), or a
    /// [computed record](crate::row::WriteRows::note_computed).
    pub(crate) fn note(key: RowKey, payload: Payload) -> Self {
        let name = Name { dot: Dot::new(ReplicaId::from_u128(0), 0), time: 0 };
        Self { key, before: alloc::vec![Was { name, payload }], wrote: None }
    }

    pub(crate) fn is_letters(&self) -> bool {
        self.key.kind() == Kind::TEXT && self.key.element().len() == 1
    }

    /// Whether it names an edit of text instead of a row. In a document, the key then ends with the hash of an Automerge change.
    pub(crate) fn is_typing(&self) -> bool {
        self.key.kind() == Kind::DOCUMENT || self.is_letters()
    }

    /// The key prefix that all edits of one text share.
    pub(crate) fn text(&self) -> Option<&[u8]> {
        if self.is_letters() {
            return Some(self.key.object_bytes());
        }
        let (text, _hash) = self.key.as_bytes().split_last_chunk::<32>()?;
        self.is_typing().then_some(text)
    }

    /// Whether a row that holds `live` is as the transaction left it.
    pub(crate) fn is_untouched(&self, live: &[Entry]) -> bool {
        match &self.wrote {
            Some(wrote) => live.len() == 1 && Name::of(&live[0]) == wrote.name,
            None => live.is_empty(),
        }
    }
}

/// What a transaction did.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Act {
    /// Its last dot.
    pub(crate) dot: Dot,
    pub(crate) rows: Vec<Did>,
    /// The number of changed rows that are not listed, because they cannot be undone.
    pub(crate) kept: u64,
}

/// The result of an undo or redo, as counts of rows.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Undone {
    /// Rows that were restored, and counters and texts that were reverted.
    pub rows: u64,
    /// Rows that were left unchanged, because another write has changed them since.
    pub left: u64,
    /// Rows that cannot be undone: document changes other than text, idempotency keys, increments of a grow-only counter, and
    /// rights that were transferred or spent.
    pub fixed: u64,
}
