//! Idempotent actions: they take effect once, even if disconnected replicas repeat them.
//!
//! Problem: a device commits a change and crashes before it can reply. The client retries, on that device or another, and the change must
//! apply once. Disconnected replicas cannot know of each other's attempts.
//!
//! Idea: the client gives the action a *key* that is the same for each attempt. A record marks the key as done, and a replica that sees the
//! record does nothing. The action writes rows that are derived from the key. So concurrent attempts become entries of one row, which is
//! read once. Maps, sets, registers and flags need nothing extra, because repeating a write touches the same row. A counter uses one row
//! for each key, and a list derives the item id from the key.
//!
//! | row | element | payload |
//! |---|---|---|
//! | record: kind 12, path `once`, or `react` for reactions | 20 bytes: hash of the key | none, or a note such as a hash of the actions |
//! | counter | 20 bytes: hash of the key and a number | what was added (canonical varint, zigzag); 0 once a reset has seen it |
//!
//! Concurrent cases of a counter:
//! * *Attempt and attempt*: they count once. If they differ, the newest wins.
//! * *Attempt and reset*: a reset writes 0 to each row that it saw, and a row with a 0 adds nothing. A concurrent attempt for the same key
//!   does not restore the amount.
//! * *Attempt and clear*: an attempt that the clear had not seen counts.
//!
//! **Keys are forgotten** after a time that the app chooses ([`OnceView::forget`], [`PnCounterView::forget_once`]). A later attempt counts
//! again, as with any idempotency key. Forgetting moves the amount into the writer's running total. Only the author of the winning attempt
//! does this, because two replicas would count it twice. So the rows of a lost device stay, at about 100 bytes each, until the counter is
//! reset and those keys are forgotten. A concurrent reset does not subtract a forgotten amount.

use alloc::vec::Vec;
use core::ops::ControlFlow;

use super::PnCounterView;
use super::view::view;
use crate::clock::Timestamp;
use crate::codec;
use crate::error::KeyError;
use crate::id::{domain, hash};
use crate::row::{DataError, Entry, Object, Payload, ReadRows, RowKey, WriteRows};

view!(
    /// The idempotency keys that were used. See the [module page](crate::crdt).
    OnceView,
    ONCE
);

/// Bytes of a hash in an element. No other element of a counter has this length.
const HASH: usize = 20;

/// An idempotency key. It identifies an action, and is the same for each attempt.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct OnceKey([u8; 32]);

impl OnceKey {
    /// The key with this text.
    pub fn new(key: &str) -> Self {
        Self(hash(domain::ONCE, &[key.as_bytes()]))
    }

    /// The key of action `number` among several actions under this key.
    #[must_use]
    pub fn act(&self, number: u64) -> Self {
        Self(hash(domain::ONCE, &[&self.0, &number.to_be_bytes()]))
    }

    /// Whether a row of a counter belongs to a key.
    pub fn names(row: &RowKey) -> bool {
        row.element().len() == HASH
    }

    /// The first `N` bytes of the hash.
    pub(super) fn cut<const N: usize>(&self) -> [u8; N] {
        crate::id::cut(&self.0)
    }

    fn row(&self, object: &Object) -> Result<RowKey, DataError> {
        Ok(object.row(&self.cut::<HASH>())?)
    }
}

impl OnceView {
    /// The view of a space's key records.
    pub fn of_space() -> Result<Self, KeyError> {
        Self::at("once")
    }

    /// Records a key as done. Returns `false` if it was already recorded.
    pub fn begin<W: WriteRows>(&self, rows: &mut W, key: &OnceKey) -> Result<bool, W::Error> {
        let row = key.row(&self.0)?;
        let is_first = rows.entries(&row)?.is_empty();
        if is_first {
            rows.put(row, Payload::default())?;
        }
        Ok(is_first)
    }

    /// The row that records a key. The caller may keep a note in its payload.
    pub fn record(&self, key: &OnceKey) -> Result<RowKey, DataError> {
        key.row(&self.0)
    }

    /// The number of recorded keys. Reads all of them.
    pub fn len<R: ReadRows>(&self, rows: &R) -> Result<usize, R::Error> {
        let mut count = 0;
        rows.scan(&self.0, &[], &mut |_, _| {
            count += 1;
            ControlFlow::Continue(())
        })?;
        Ok(count)
    }

    /// Whether no key is recorded. Reads all records.
    pub fn is_empty<R: ReadRows>(&self, rows: &R) -> Result<bool, R::Error> {
        Ok(self.len(rows)? == 0)
    }

    /// Forgets up to `most` keys that were used before a time, and returns their number.
    pub fn forget<W: WriteRows>(
        &self,
        rows: &mut W,
        before: Timestamp,
        most: usize,
    ) -> Result<usize, W::Error> {
        self.forget_from(rows, &mut Vec::new(), before, most)
    }

    /// Like [`forget`](Self::forget), for a series of transactions. It begins at `cursor`, which is empty at first, and advances it.
    pub fn forget_from<W: WriteRows>(
        &self,
        rows: &mut W,
        cursor: &mut Vec<u8>,
        before: Timestamp,
        most: usize,
    ) -> Result<usize, W::Error> {
        let old = select(&self.0, rows, cursor, most, &|_, entries| are_older(entries, before))?;
        let count = old.len();
        old.into_iter().try_for_each(|(row, _)| rows.remove(row))?;
        Ok(count)
    }
}

/// Up to `most` `wanted` rows from the element `cursor` on, with their amounts. Moves the cursor to the last of them.
fn select<R: ReadRows>(
    object: &Object,
    rows: &R,
    cursor: &mut Vec<u8>,
    most: usize,
    wanted: &dyn Fn(&[u8], &[Entry]) -> bool,
) -> Result<Vec<(RowKey, i64)>, R::Error> {
    let mut found = Vec::new();
    rows.scan(object, cursor, &mut |row, entries| {
        if found.len() == most {
            return ControlFlow::Break(());
        }
        if wanted(row.element(), entries) {
            found.push((row.clone(), amount(entries).unwrap_or(0)));
        }
        ControlFlow::Continue(())
    })?;
    if let Some((last, _)) = found.last() {
        *cursor = last.element().to_vec();
    }
    Ok(found)
}

fn are_older(entries: &[Entry], time: Timestamp) -> bool {
    entries.iter().all(|entry| entry.timestamp() < time)
}

/// Whether a row of a counter belongs to a key that was not reset.
fn has_amount(element: &[u8], entries: &[Entry]) -> bool {
    keyed(element, entries).is_some_and(|amount| amount != 0)
}

/// The winning attempt: the newest that decodes.
fn counting(entries: &[Entry]) -> Option<(&Entry, i64)> {
    let readable = entries.iter().filter_map(|entry| Some((entry, codec::decode(&entry.payload).ok()?)));
    readable.max_by_key(|(entry, _)| entry.rank())
}

/// The amount of a key. It is 0 once a reset has seen the key.
fn amount(entries: &[Entry]) -> Option<i64> {
    let is_reset = |entry: &Entry| codec::decode(&entry.payload) == Ok(0_i64);
    if entries.iter().any(is_reset) { Some(0) } else { counting(entries).map(|(_, amount)| amount) }
}

/// The amount in a row of a counter, if the row belongs to a key.
pub(super) fn keyed(element: &[u8], entries: &[Entry]) -> Option<i64> {
    if element.len() == HASH { amount(entries) } else { None }
}

pub(super) fn payload(amount: i64) -> Payload {
    Payload::new(codec::encode(&amount)).expect("a varint is within the limit of a payload")
}

impl PnCounterView {
    /// Adds `n` at most once for a key, across all replicas. Returns `false` if the writer sees the key as used, or if `n` is 0.
    pub fn add_once<W: WriteRows>(&self, rows: &mut W, key: &OnceKey, n: i64) -> Result<bool, W::Error> {
        let row = key.row(self.object())?;
        if n == 0 || amount(&rows.entries(&row)?).is_some() {
            return Ok(false);
        }
        rows.put(row, payload(n))?;
        Ok(true)
    }

    /// Resets the amounts of all keys that the writer sees.
    pub(super) fn reset_once<W: WriteRows>(&self, rows: &mut W) -> Result<(), W::Error> {
        let counting = select(self.object(), rows, &mut Vec::new(), usize::MAX, &has_amount)?;
        counting.into_iter().try_for_each(|(row, _)| rows.put(row, payload(0)))
    }

    /// Resets `most` keys if the counter has more than that, and returns whether it did. Repeat this in separate transactions until it
    /// returns `false`. Then [`reset`](PnCounterView::reset) fits into one transaction.
    pub fn reset_surplus<W: WriteRows>(&self, rows: &mut W, most: usize) -> Result<bool, W::Error> {
        self.reset_surplus_from(rows, &mut Vec::new(), most)
    }

    /// Like [`reset_surplus`](Self::reset_surplus), with a [cursor](OnceView::forget_from).
    pub fn reset_surplus_from<W: WriteRows>(
        &self,
        rows: &mut W,
        cursor: &mut Vec<u8>,
        most: usize,
    ) -> Result<bool, W::Error> {
        let mut counting = select(self.object(), rows, cursor, most.saturating_add(1), &has_amount)?;
        let is_surplus = counting.len() > most;
        if is_surplus {
            counting.truncate(most);
            counting.into_iter().try_for_each(|(row, _)| rows.put(row, payload(0)))?;
        }
        Ok(is_surplus)
    }

    /// Forgets up to `most` keys that were used before a time, without changing the value, and returns their number. It forgets only keys
    /// that were reset, or whose winning attempt is the writer's.
    pub fn forget_once<W: WriteRows>(
        &self,
        rows: &mut W,
        before: Timestamp,
        most: usize,
    ) -> Result<usize, W::Error> {
        self.forget_once_from(rows, &mut Vec::new(), before, most)
    }

    /// Like [`forget_once`](Self::forget_once), with a [cursor](OnceView::forget_from).
    pub fn forget_once_from<W: WriteRows>(
        &self,
        rows: &mut W,
        cursor: &mut Vec<u8>,
        before: Timestamp,
        most: usize,
    ) -> Result<usize, W::Error> {
        let author = rows.author();
        let is_due = |element: &[u8], entries: &[Entry]| {
            let own = || counting(entries).is_some_and(|(entry, _)| entry.dot.replica == author);
            are_older(entries, before) && keyed(element, entries).is_some_and(|amount| amount == 0 || own())
        };
        let old = select(self.object(), rows, cursor, most, &is_due)?;
        let count = old.len();
        for (row, amount) in old {
            rows.remove(row)?;
            self.add(rows, amount)?;
        }
        Ok(count)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::crdt::PnCounter;
    use crate::id::ReplicaId;
    use crate::row::DataError;

    const A: ReplicaId = ReplicaId::from_u128(1);
    const B: ReplicaId = ReplicaId::from_u128(2);
    const LATER: Timestamp = Timestamp(u64::MAX);

    fn add(counter: &mut PnCounter, key: &str, n: i64) -> bool {
        counter.write(|view, rows| view.add_once(rows, &OnceKey::new(key), n)).unwrap()
    }

    fn forget(counter: &mut PnCounter, before: Timestamp) -> usize {
        counter.write(|view, rows| view.forget_once(rows, before, usize::MAX)).unwrap()
    }

    #[test]
    fn concurrent_attempts_count_once_and_the_newest_wins() {
        let mut a = PnCounter::new(A);
        a.add(1).unwrap();
        let mut b = a.fork(B);
        assert!(add(&mut a, "order-17", 5) && !add(&mut a, "order-17", 5));
        assert!(add(&mut b, "order-17", 5) && add(&mut b, "order-18", -2));
        a.merge(&b);
        b.merge(&a);
        assert_eq!((a.value(), b.value()), (4, 4));
        assert!(!add(&mut a, "order-18", -2));
        // With different amounts under one key, the later one wins everywhere.
        assert!(add(&mut a, "odd", 100) && add(&mut b, "odd", 1000));
        a.merge(&b);
        b.merge(&a);
        assert_eq!((a.value(), b.value()), (1004, 1004));
        assert!(!add(&mut a, "nothing", 0));
    }

    #[test]
    fn a_concurrent_attempt_does_not_undo_a_reset() {
        let mut a = PnCounter::new(A);
        let mut b = a.fork(B);
        add(&mut a, "order-17", 5);
        add(&mut b, "order-17", 5);
        add(&mut b, "order-18", 7);
        a.reset().unwrap();
        assert_eq!(a.value(), 0);
        a.merge(&b);
        assert_eq!(a.value(), 7, "the reset had seen one of the keys");
        assert!(!add(&mut a, "order-17", 5));
        a.reset().unwrap();
        b.merge(&a);
        assert_eq!((a.value(), b.value()), (0, 0));
        assert_eq!(forget(&mut b, LATER), 2, "any replica may forget keys that were reset");
        a.merge(&b);
        assert_eq!((a.value(), a.rows().iter().count()), (0, 0));
    }

    #[test]
    fn the_author_forgets_a_key_and_the_value_stays() {
        let mut a = PnCounter::new(A);
        add(&mut a, "order-17", 5);
        add(&mut a, "order-18", -7);
        a.add(1).unwrap();
        let mut b = a.fork(B);
        add(&mut b, "order-19", 3);
        assert_eq!(forget(&mut b, Timestamp(1)), 0, "nothing is that old");
        assert_eq!(forget(&mut b, LATER), 1);
        assert_eq!(forget(&mut a, LATER), 2);
        a.merge(&b);
        b.merge(&a);
        assert_eq!((a.value(), b.value(), a.rows().iter().count()), (2, 2, 2));
        // A forgotten key counts again.
        assert!(add(&mut a, "order-17", 5));
        assert_eq!(a.value(), 7);
        a.reset().unwrap();
        assert_eq!(a.value(), 0, "a reset covers amounts that moved into a total");
    }

    #[test]
    fn the_records_of_a_space_are_kept_until_they_are_forgotten() {
        let mut done = super::super::Standalone::<OnceView>::new(A);
        let key = OnceKey::new("order-17");
        let begin = |done: &mut super::super::Standalone<OnceView>| {
            done.write(|view, rows| view.begin(rows, &key)).unwrap()
        };
        assert!(begin(&mut done) && !begin(&mut done));
        let forget = |done: &mut super::super::Standalone<OnceView>, before| {
            done.write(|view, rows| view.forget(rows, before, 9)).unwrap()
        };
        assert_eq!((forget(&mut done, Timestamp(1)), forget(&mut done, LATER)), (0, 1));
        assert!(done.view().is_empty(done.rows()).unwrap() && begin(&mut done));
        assert_ne!(key, OnceKey::new("order-18"));
        assert!(key != key.act(0) && key.act(0) != key.act(1));
    }

    /// Regression: each transaction of a long reset or removal read all earlier rows again, which took quadratic time.
    #[test]
    fn a_cursor_leaves_out_no_later_row_and_reads_no_earlier_one() {
        let mut keys: Vec<_> = (0..8).map(|key| alloc::format!("{key}")).collect();
        keys.sort_by_key(|key| OnceKey::new(key));
        let (mut counter, mut cursor) = (PnCounter::new(A), Vec::new());
        assert!(keys[1..].iter().all(|key| add(&mut counter, key, 1)));
        while counter.write(|view, rows| view.reset_surplus_from(rows, &mut cursor, 2)).unwrap() {
            add(&mut counter, &keys[0], 100);
        }
        assert_eq!(counter.value(), 101, "the last key and the one behind the cursor are left for `reset`");
        cursor.clear();
        let parts = [(); 3].map(|()| {
            add(&mut counter, &keys[0], 100);
            counter.write(|view, rows| view.forget_once_from(rows, &mut cursor, LATER, 3)).unwrap()
        });
        assert_eq!((parts, counter.value()), ([3, 3, 2], 201));
    }

    #[test]
    fn garbage_under_a_key_adds_nothing_and_is_replaced() {
        let view = PnCounterView::at("n").unwrap();
        let mut rows = crate::row::Rows::new();
        let key = OnceKey::new("order-17");
        let row = key.row(view.object()).unwrap();
        rows.write(B, Timestamp(9), row, Payload::new(&[0xff; 40][..]));
        assert_eq!(view.value(&rows), Ok::<i64, DataError>(0));
        let mut draft = crate::crdt::Draft::new(&rows, crate::id::Dot::new(A, 1), Timestamp(10));
        assert_eq!(view.add_once(&mut draft, &key, 5), Ok(true));
        assert_eq!(view.value(&draft), Ok(5));
    }
}
