//! The traits through which views read and write rows: in memory, in an engine, or in a transaction.

use alloc::boxed::Box;
use alloc::collections::BTreeMap;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use core::cmp::Ordering;
use core::ops::ControlFlow;

use thiserror::Error;

use crate::clock::Timestamp;
use crate::error::KeyError;
use crate::id::{Dot, ReplicaId};
use crate::row::{DeltaError, Entry, Object, Payload, RowKey};
use crate::value::{Value, ValueError};

/// An invalid read or write. Nothing was changed.
#[derive(Clone, Debug, PartialEq, Error)]
pub enum DataError {
    /// The path or element cannot be a key.
    #[error(transparent)]
    Key(#[from] KeyError),
    /// The value cannot be stored.
    #[error(transparent)]
    Value(#[from] ValueError),
    /// A counter would pass the largest total that it can hold.
    #[error("the counter cannot go that far: a replica's own total ends at 2^64 - 1")]
    CounterFull,
    /// This replica has too few rights in a bounded counter. Other replicas may have enough.
    #[error("{}", no_rights(*wanted, *here, *value))]
    NoRights {
        /// The amount to take or give.
        wanted: u64,
        /// How much this replica may take or give.
        here: i64,
        /// The value of the whole counter, as known to this replica.
        value: i64,
    },
    /// A list has no such item.
    #[error("the list has no such item: it may have been removed")]
    NoItem,
    /// An index is beyond the end of a list.
    #[error("there is no place {index} in the list: it has {length} items")]
    OutOfList {
        /// The requested index.
        index: usize,
        /// How many items there are.
        length: usize,
    },
    /// An operation on a document or a text is invalid.
    #[error("{0}")]
    Document(Box<str>),
    /// The transaction is too large.
    #[error(transparent)]
    Delta(#[from] DeltaError),
}

fn no_rights(wanted: u64, here: i64, value: i64) -> String {
    if value <= here {
        return format!(
            "the counter stands at {value}, all of it on this device: {wanted} is more than there is"
        );
    }
    format!(
        "the counter stands at {value}, and this device may take or give {here} of that, not {wanted}: sync, and ask a device \
         with more rights for a transfer"
    )
}

/// Live entries, by row. Reads that one borrow makes see one state.
pub trait ReadRows {
    /// [`DataError`] for rows in memory. Other implementations add the errors of their store.
    type Error: From<DataError>;

    /// The live entries of a row in dot order; more than one only after concurrent writes.
    fn entries(&self, key: &RowKey) -> Result<Vec<Entry>, Self::Error>;

    /// Like [`ReadRows::entries`] without a copy, for callers that ignore [`Entry::hash`]. It may be zero for a recent write.
    fn peek(&self, key: &RowKey, visit: &mut dyn FnMut(&[Entry])) -> Result<(), Self::Error> {
        self.entries(key).map(|entries| visit(&entries))
    }

    /// Visits the live rows of an object from element `from` on, in key order, until the visitor breaks.
    fn scan(&self, object: &Object, from: &[u8], visit: VisitRows<'_>) -> Result<(), Self::Error>;

    /// A version number of the rows, if the implementation keeps one. While it is unchanged, so is every row. It is comparable
    /// only within one source, such as one engine since it was opened.
    fn state(&self) -> Option<u64> {
        None
    }

    /// Like [`ReadRows::state`], for the rows below a running transaction.
    fn state_below(&self) -> Option<u64> {
        None
    }

    /// Visits the rows that changed since such a state, with repetitions. Returns `false` if they are not known.
    fn visit_changed(&self, _state: u64, _visit: &mut dyn FnMut(&RowKey)) -> bool {
        false
    }

    /// Whether this row holds only `payload`, and no other row has changed since `state`. `false` means that this is not known.
    ///
    /// A writer that repeats one row, as typing does, needs no other read to know that it is up to date.
    fn has_only_put(&self, _state: u64, _key: &RowKey, _payload: &Payload) -> bool {
        false
    }

    /// Visits the live rows of an object below element `end`, or from its last one, in reverse key order, until the visitor
    /// breaks.
    fn scan_back(&self, object: &Object, end: Option<&[u8]>, visit: VisitRows<'_>)
    -> Result<(), Self::Error>;
}

/// Called with a row and its live entries; breaking ends the scan.
pub type VisitRows<'a> = &'a mut dyn FnMut(&RowKey, &[Entry]) -> ControlFlow<()>;

/// A transaction: rows replaced or removed whole. Reads see its own writes.
pub trait WriteRows: ReadRows {
    /// The replica that writes.
    fn author(&self) -> ReplicaId;

    /// The time of the transaction. It is no later than the timestamps of its entries, and later than all that it can see.
    fn time(&self) -> Timestamp;

    /// The wall clock in milliseconds since 1970, by which reads detect expiry. [`WriteRows::time`] may be earlier if the
    /// transaction joins others in a delta, and later if the clocks of other devices are fast.
    fn wall_ms(&self) -> u64 {
        self.time().millis()
    }

    /// A globally unique name: a dot of the author, which the transaction uses up if it writes anything. The dot need not belong
    /// to an entry.
    fn fresh(&mut self) -> Dot;

    /// Replaces the row: kills its live entries and puts `payload`.
    fn put(&mut self, key: RowKey, payload: Payload) -> Result<(), Self::Error>;

    /// Like [`WriteRows::put`], and counts as a change even if the row already holds this payload.
    fn put_forced(&mut self, key: RowKey, payload: Payload) -> Result<(), Self::Error> {
        self.put(key, payload)
    }

    /// Whether writing a value that is already there counts as a change.
    fn is_forced(&self) -> bool {
        true
    }

    /// Reports a write that was skipped, because its value is already there. Its caller still gets a token.
    fn note_unchanged(&mut self) {}

    /// Visits, in any order, at least those rows of a table in which a live entry has one of `keys` in `field`.
    fn scan_referring(
        &self,
        table: &Object,
        _field: &str,
        _keys: &[Value],
        visit: VisitRows<'_>,
    ) -> Result<(), Self::Error> {
        self.scan(table, &[], visit)
    }

    /// Kills the live entries of the row. Does nothing if there are none.
    fn remove(&mut self, key: RowKey) -> Result<(), Self::Error>;

    /// How many more bytes of entries the transaction may replace or remove, so that a revocation can restore them all. Each entry counts
    /// with its key and 64 bytes more. Only a closed space has a limit.
    fn restorable_bytes(&self) -> Result<usize, Self::Error> {
        Ok(usize::MAX)
    }

    /// Reports an edit of a document to the undo history, if there is one. `typing` names an edit of text; other edits
    /// cannot be undone.
    fn note_edit(&mut self, _typing: Option<RowKey>) {}

    /// Whether an undo history records this transaction.
    fn keeps_undo(&self) -> bool {
        false
    }

    /// Whether an undo can skip this transaction and revert earlier ones. This transaction must then keep the rows that such an undo needs.
    fn bypasses_undo(&self) -> bool {
        false
    }

    /// Tells the undo history what a record showed before the transaction, if schema steps `compute` more than its entries hold.
    fn note_computed(
        &mut self,
        _row: &RowKey,
        _compute: &dyn Fn(&[Entry]) -> Option<Payload>,
    ) -> Result<(), Self::Error> {
        Ok(())
    }

    /// Reports letters of a text to the undo history. The element of `key` is 1 if they were inserted, and 0 if they were deleted.
    fn note_letters(&mut self, _key: RowKey, _letters: Payload) {}
}

/// What an entry counts for in [`WriteRows::restorable_bytes`]: an upper bound for its stored size.
pub(crate) fn killed_bytes(key: &RowKey, payload: &[u8]) -> usize {
    key.as_bytes().len() + payload.len() + 64
}

/// The writes of a transaction, and the number of fresh names that it used.
#[derive(Clone, Debug, Default)]
pub struct Writes {
    /// The new payload of each row; `None` for a removal.
    pub rows: BTreeMap<RowKey, Option<Payload>>,
    /// The minimum number of dots that the transaction uses.
    pub names: u64,
}

impl From<BTreeMap<RowKey, Option<Payload>>> for Writes {
    fn from(rows: BTreeMap<RowKey, Option<Payload>>) -> Self {
        Self { rows, names: 0 }
    }
}

impl<const N: usize> From<[(RowKey, Option<Payload>); N]> for Writes {
    fn from(rows: [(RowKey, Option<Payload>); N]) -> Self {
        BTreeMap::from(rows).into()
    }
}

/// Merges uncommitted writes into a scan. A written row replaces the scanned one, and a removed row is skipped. `later` is how a
/// row compares with the rows that are visited before it.
pub(crate) fn scan_under<'a, E>(
    scan: impl FnOnce(VisitRows<'_>) -> Result<(), E>,
    written: impl Iterator<Item = (&'a RowKey, Option<Entry>)>,
    later: Ordering,
    visit: VisitRows<'_>,
) -> Result<(), E> {
    fn show(key: &RowKey, entry: Option<Entry>, visit: VisitRows<'_>) -> ControlFlow<()> {
        entry.map_or(ControlFlow::Continue(()), |entry| visit(key, core::slice::from_ref(&entry)))
    }
    let mut written = written.peekable();
    let mut flow = ControlFlow::Continue(());
    scan(&mut |key, entries| {
        while let Some((mine, entry)) = written.next_if(|(mine, _)| (*mine).cmp(key) != later) {
            flow = show(mine, entry, visit);
            if flow.is_break() || mine == key {
                return flow;
            }
        }
        flow = visit(key, entries);
        flow
    })?;
    while flow.is_continue()
        && let Some((mine, entry)) = written.next()
    {
        flow = show(mine, entry, visit);
    }
    Ok(())
}
