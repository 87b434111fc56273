//! The append-only log.
//!
//! Problem: many writers record events, and must not overwrite each other: event sourcing, chat, audit trails.
//!
//! Idea: each entry is a row whose element is its *place*: a timestamp, the author, and a number that the author uses only once. Appends
//! never share a row, and rows sort by time, so a range or the tail can be read alone. The order is consistent with causality even if
//! clocks are wrong. An entry always follows the last entry that its writer saw, and its timestamp is raised if necessary.
//!
//! | bytes of the element | meaning |
//! |---|---|
//! | 8, big endian | hybrid timestamp |
//! | 16 | replica id of the author |
//! | 8, big endian | a seq of the author |
//!
//! An entry that was written offline is sorted in by its time, not appended on arrival. For the order of arrival, watch the changes of the
//! space.
//!
//! Concurrent cases:
//! * *Append and append*: both apply, ordered by time.
//! * *Append and trim*: a trim removes only what its writer saw. A concurrent entry stays, even if it is older.
//! * *A cloned store appends under the original's id*: two entries may share a place. Both are shown, unless their values are equal.
//! * *Two devices restore or import the same entry*: it is shown once.
//!
//! This view never changes an entry, and removes entries only by a trim. The space does not enforce that: any writer can overwrite or
//! remove any row.
//!
//! [`LogEntry::author`] comes from the entry's dot, and [`LogEntry::time`] is never later than its timestamp. The place is only the
//! writer's claim.

use alloc::vec::Vec;
use core::fmt;
use core::ops::ControlFlow;
use core::str::FromStr;

use serde::{Deserialize, Serialize};

use super::view as rows_of;
use super::{Standalone, view::view};
use crate::clock::{Timestamp, VersionVector};
use crate::error::CodecError;
use crate::id::{Dot, ReplicaId, parse_hex, write_hex};
use crate::row::{DataError, Entry, ReadRows, RowKey, WriteRows};
use crate::value::Value;

view!(
    /// An append-only log. See the [module page](crate::crdt).
    LogView,
    LOG
);

/// A standalone [`LogView`].
pub type Log = Standalone<LogView>;

/// Bytes of a place.
const PLACE: usize = 32;

/// The position of an entry in a log. Places sort in reading order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Place {
    time: Timestamp,
    name: Dot,
}

impl Place {
    /// A place after all entries.
    pub const END: Self =
        Self { time: Timestamp(u64::MAX), name: Dot::new(ReplicaId::from_u128(u128::MAX), u64::MAX) };

    /// A place before all entries written at `time` or later.
    pub const fn at(time: Timestamp) -> Self {
        Self { time, name: Dot::new(ReplicaId::from_u128(0), 0) }
    }

    /// The dot under which the entry was first written. An entry that is restored after a trim keeps its place.
    pub const fn name(&self) -> Dot {
        self.name
    }

    /// 32 bytes that compare as places do.
    pub fn to_bytes(self) -> [u8; PLACE] {
        let mut bytes = [0; PLACE];
        bytes[..8].copy_from_slice(&self.time.0.to_be_bytes());
        bytes[8..].copy_from_slice(&self.name.to_bytes());
        bytes
    }

    /// Reads [`Place::to_bytes`] back.
    pub fn from_bytes(bytes: &[u8]) -> Option<Self> {
        let (time, name) = bytes.split_first_chunk()?;
        Some(Self { time: Timestamp(u64::from_be_bytes(*time)), name: Dot::from_bytes(name)? })
    }
}

/// 64 hexadecimal digits.
impl fmt::Display for Place {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write_hex(f, &self.to_bytes())
    }
}

impl FromStr for Place {
    type Err = CodecError;

    fn from_str(text: &str) -> Result<Self, CodecError> {
        parse_hex::<PLACE>(text).and_then(|bytes| Self::from_bytes(&bytes)).ok_or(CodecError::Malformed)
    }
}

/// An entry of a log.
#[derive(Clone, Debug, PartialEq)]
pub struct LogEntry {
    /// Its position in the log.
    pub place: Place,
    /// The replica that wrote it.
    pub author: ReplicaId,
    /// The time by the author's hybrid clock.
    pub time: Timestamp,
    /// Its value.
    pub value: Value,
}

/// The entries of a row: one, unless two stores wrote different values under one id.
fn entries<'a>(key: &RowKey, live: &'a [Entry]) -> impl DoubleEndedIterator<Item = LogEntry> + 'a {
    let place = Place::from_bytes(key.element());
    live.iter().enumerate().filter_map(move |(at, entry)| {
        if live[..at].iter().any(|earlier| earlier.payload == entry.payload) {
            return None;
        }
        let value = Value::decode(&entry.payload).ok()?;
        // An entry that was imported or restored keeps the time of its first write.
        let time = entry.timestamp().min(place?.time);
        Some(LogEntry { place: place?, author: entry.dot.replica, time, value })
    })
}

impl LogView {
    /// Visits, in order, the entries that `version` contains and that were not trimmed since.
    pub fn visit_at<R: ReadRows>(
        &self,
        rows: &R,
        version: &VersionVector,
        mut visitor: impl FnMut(LogEntry) -> ControlFlow<()>,
    ) -> Result<(), R::Error> {
        rows.scan(&self.0, &[], &mut |key, live| {
            let seen: Vec<Entry> =
                live.iter().filter(|entry| version.contains(&entry.dot)).cloned().collect();
            entries(key, &seen).try_for_each(&mut visitor)
        })
    }

    /// Appends an entry after all entries that the writer sees, and returns its place.
    pub fn append<W: WriteRows>(&self, rows: &mut W, value: impl Into<Value>) -> Result<Place, W::Error> {
        let payload = rows_of::payload_of(&value.into())?;
        let mut place = Place { time: rows.time(), name: rows.fresh() };
        let mut last = None;
        rows.scan_back(&self.0, None, &mut |key, _| {
            last = Place::from_bytes(key.element());
            if last.is_some() { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
        })?;
        // The hybrid clock is clamped, so it can be behind the last entry.
        if let Some(last) = last.filter(|last| *last >= place) {
            place.time = Timestamp(last.time.0.saturating_add(1));
        }
        let key = self.0.row(&place.to_bytes()).map_err(DataError::from)?;
        rows.put(key, payload)?;
        Ok(place)
    }

    /// Writes an exported entry at its old place, unless that place is taken. Returns whether it wrote.
    pub fn import<W: WriteRows>(&self, rows: &mut W, place: Place, value: &Value) -> Result<bool, W::Error> {
        let key = self.0.row(&place.to_bytes()).map_err(DataError::from)?;
        let is_free = rows.entries(&key)?.is_empty();
        if is_free {
            rows.put(key, rows_of::payload_of(value)?)?;
        }
        Ok(is_free)
    }

    /// Visits the entries in order, from `from` or the start, until the visitor breaks.
    pub fn visit<R: ReadRows>(
        &self,
        rows: &R,
        from: Option<&Place>,
        mut visitor: impl FnMut(LogEntry) -> ControlFlow<()>,
    ) -> Result<(), R::Error> {
        let from = from.map_or_else(Vec::new, |place| place.to_bytes().to_vec());
        rows.scan(&self.0, &from, &mut |key, live| entries(key, live).try_for_each(&mut visitor))
    }

    /// Visits the entries in reverse, from before `before` or the end, until the visitor breaks.
    pub fn visit_back<R: ReadRows>(
        &self,
        rows: &R,
        before: Option<&Place>,
        mut visitor: impl FnMut(LogEntry) -> ControlFlow<()>,
    ) -> Result<(), R::Error> {
        let end = before.map(|place| place.to_bytes());
        let end = end.as_ref().map(<[u8; PLACE]>::as_slice);
        rows.scan_back(&self.0, end, &mut |key, live| entries(key, live).rev().try_for_each(&mut visitor))
    }

    /// The last `most` entries, in order. Reads no other entries.
    pub fn tail<R: ReadRows>(&self, rows: &R, most: usize) -> Result<Vec<LogEntry>, R::Error> {
        let mut tail = Vec::new();
        if most > 0 {
            self.visit_back(rows, None, |entry| {
                tail.push(entry);
                if tail.len() < most { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
            })?;
        }
        tail.reverse();
        Ok(tail)
    }

    /// Folds all entries in order.
    pub fn fold<R: ReadRows, T>(
        &self,
        rows: &R,
        start: T,
        mut step: impl FnMut(T, LogEntry) -> T,
    ) -> Result<T, R::Error> {
        let mut sum = Some(start);
        self.visit(rows, None, |entry| {
            sum = sum.take().map(|sum| step(sum, entry));
            ControlFlow::Continue(())
        })?;
        Ok(sum.expect("each step puts the sum back"))
    }

    /// The number of entries. Reads the whole log.
    pub fn len<R: ReadRows>(&self, rows: &R) -> Result<usize, R::Error> {
        self.fold(rows, 0, |count, _| count + 1)
    }

    /// Whether the log is empty.
    pub fn is_empty<R: ReadRows>(&self, rows: &R) -> Result<bool, R::Error> {
        Ok(self.tail(rows, 1)?.is_empty())
    }

    /// Removes up to `most` entries before a place, oldest first, and returns the number of removed rows. A transaction holds a few
    /// thousand removals, so repeat the call until it returns 0.
    pub fn trim<W: WriteRows>(&self, rows: &mut W, before: &Place, most: usize) -> Result<usize, W::Error> {
        let (end, mut old) = (before.to_bytes(), Vec::new());
        if most > 0 {
            rows.scan(&self.0, &[], &mut |key, _| {
                if key.element() >= end.as_slice() {
                    return ControlFlow::Break(());
                }
                old.push(key.clone());
                if old.len() < most { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
            })?;
        }
        let count = old.len();
        old.into_iter().try_for_each(|key| rows.remove(key))?;
        Ok(count)
    }
}

impl Log {
    /// Adds an entry; see [`LogView::append`].
    pub fn append(&mut self, value: impl Into<Value>) -> Result<Place, DataError> {
        self.write(|view, rows| view.append(rows, value))
    }

    /// All entries, in order.
    pub fn entries(&self) -> Vec<LogEntry> {
        self.tail(usize::MAX)
    }

    /// The last entries, in order.
    pub fn tail(&self, most: usize) -> Vec<LogEntry> {
        self.view().tail(self.rows(), most).expect("a whole log can be read")
    }

    /// Removes entries before a place; see [`LogView::trim`].
    pub fn trim(&mut self, before: &Place, most: usize) -> Result<usize, DataError> {
        self.write(|view, rows| view.trim(rows, before, most))
    }

    /// The number of entries.
    pub fn len(&self) -> usize {
        self.view().len(self.rows()).expect("a whole log can be read")
    }

    /// Whether the log is empty.
    pub fn is_empty(&self) -> bool {
        self.view().is_empty(self.rows()).expect("a whole log can be read")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const A: ReplicaId = ReplicaId::from_u128(1);
    const B: ReplicaId = ReplicaId::from_u128(2);

    fn texts(entries: &[LogEntry]) -> Vec<&str> {
        entries.iter().map(|entry| entry.value.as_str().unwrap()).collect()
    }

    /// The simulator found it: two devices undid a trim while they were apart, and the line came back twice.
    #[test]
    fn an_entry_that_two_devices_restore_is_shown_once() {
        let place = Log::new(A).append("line").unwrap();
        let [mut a, b, c] = [(1, "line"), (2, "other"), (3, "line")].map(|(replica, text)| {
            let mut log = Log::new(ReplicaId::from_u128(replica));
            assert!(log.write(|view, rows| view.import(rows, place, &text.into())).unwrap());
            log
        });
        a.merge(&c);
        assert_eq!((texts(&a.entries()), a.len()), (alloc::vec!["line"], 1));
        a.merge(&b);
        assert_eq!(texts(&a.entries()), ["line", "other"]);
    }

    #[test]
    fn entries_are_in_causal_order_with_author_and_time() {
        let mut a = Log::new(A);
        a.append("one").unwrap();
        let mut b = a.fork(B);
        b.append("two").unwrap();
        a.merge(&b);
        let place = a.append("three").unwrap();
        // Appends in one transaction keep their order.
        a.write(|view, rows| {
            view.append(rows, "four")?;
            view.append(rows, "five").map(drop)
        })
        .unwrap();
        b.merge(&a);
        assert_eq!(texts(&b.entries()), ["one", "two", "three", "four", "five"]);
        assert_eq!(texts(&b.tail(2)), ["four", "five"]);
        assert_eq!((b.len(), b.tail(0).len()), (5, 0));
        let authors: Vec<ReplicaId> = b.entries().iter().map(|entry| entry.author).collect();
        assert_eq!(authors, [A, B, A, A, A]);
        assert!(b.entries().iter().all(|entry| entry.time == entry.place.time));
        assert!(b.entries().is_sorted_by(|one, other| one.place < other.place));
        let mut from = Vec::new();
        b.view()
            .visit(b.rows(), Some(&place), |entry| {
                from.push(entry);
                ControlFlow::Continue(())
            })
            .unwrap();
        assert_eq!(texts(&from), ["three", "four", "five"]);
        let before = b.view().fold(b.rows(), 0, |bytes, entry| bytes + entry.value.as_str().unwrap().len());
        assert_eq!(before.unwrap(), 19);
    }

    #[test]
    fn a_trim_removes_the_oldest_entries_that_it_saw() {
        let mut a = Log::new(A);
        for text in ["1", "2", "3"] {
            a.append(text).unwrap();
        }
        let mut b = a.fork(B);
        let late = b.append("unseen").unwrap();
        assert_eq!(a.trim(&late, 2), Ok(2));
        assert_eq!(texts(&a.entries()), ["3"]);
        assert_eq!(a.trim(&Place::END, usize::MAX), Ok(1));
        assert_eq!(a.trim(&late, 9), Ok(0));
        a.merge(&b);
        assert_eq!(texts(&a.entries()), ["unseen"]);
    }

    #[test]
    fn the_place_of_a_dropped_entry_is_not_reused() {
        let mut a = Log::new(A);
        let places = a.write(|view, rows| {
            let dropped = view.append(rows, "dropped")?;
            let kept = view.append(rows, "kept")?;
            rows.remove(view.object().row(&dropped.to_bytes())?)?;
            Ok([dropped, kept])
        });
        let next = a.append("next").unwrap();
        assert!(!places.unwrap().contains(&next));
        assert!(a.version_vector().seq(&A) >= 3);
        assert_eq!(texts(&a.entries()), ["kept", "next"]);
    }

    #[test]
    fn places_compare_as_their_bytes() {
        let place = |time, replica, seq| Place {
            time: Timestamp(time),
            name: Dot::new(ReplicaId::from_u128(replica), seq),
        };
        let places = [place(1, 9, 9), place(2, 1, 300), place(2, 2, 1), place(256, 0, 0)];
        assert!(places.is_sorted() && places.map(Place::to_bytes).is_sorted());
        assert!(places.iter().all(|place| Place::from_bytes(&place.to_bytes()) == Some(*place)));
        assert_eq!(Place::from_bytes(&[0; 31]), None);
    }
}
