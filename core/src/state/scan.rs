//! Merges the changes of two layers into a scan of the store.

use core::cmp::Ordering;
use core::ops::ControlFlow;

use crate::store::{StoreError, Visit};

/// Merges two sorted sequences. For a key in both, the upper one wins.
pub(super) fn both<K: Ord, V>(
    upper: impl Iterator<Item = (K, V)>,
    lower: impl Iterator<Item = (K, V)>,
    is_descending: bool,
) -> impl Iterator<Item = (K, V)> {
    let (mut upper, mut lower) = (upper.peekable(), lower.peekable());
    core::iter::from_fn(move || {
        let order = match (upper.peek(), lower.peek()) {
            (Some((upper, _)), Some((lower, _))) => directed(upper.cmp(lower), is_descending),
            (Some(_), None) => Ordering::Less,
            (None, _) => Ordering::Greater,
        };
        if order.is_eq() {
            lower.next();
        }
        if order.is_le() { upper.next() } else { lower.next() }
    })
}

pub(super) const fn directed(order: Ordering, is_descending: bool) -> Ordering {
    if is_descending { order.reverse() } else { order }
}

/// A change in memory, or a key and a value of the store.
pub(super) enum Seen<'a, K, V> {
    Memory(K, V),
    Stored(&'a [u8], &'a [u8]),
}

/// Returns whether to go on.
type VisitSeen<'a, K, V> = &'a mut dyn FnMut(Seen<'_, K, V>) -> Result<bool, StoreError>;

/// Visits a scan of the store and the changes in `memory`, which replace equal keys. `compare` tells whether a changed
/// key comes before a stored one.
pub(super) fn scan_under<K, V>(
    scan: impl FnOnce(Visit<'_>) -> Result<(), StoreError>,
    memory: impl Iterator<Item = (K, V)>,
    compare: impl Fn(&K, &[u8]) -> Ordering,
    visit: VisitSeen<'_, K, V>,
) -> Result<(), StoreError> {
    let (mut memory, mut goes_on) = (memory.peekable(), Ok(true));
    let mut show = |seen: Seen<'_, K, V>| {
        goes_on = visit(seen);
        if matches!(goes_on, Ok(true)) { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
    };
    scan(&mut |stored, bytes| {
        while let Some((key, value)) = memory.next_if(|(key, _)| compare(key, stored).is_le()) {
            let replaces = compare(&key, stored).is_eq();
            show(Seen::Memory(key, value))?;
            if replaces {
                return ControlFlow::Continue(());
            }
        }
        show(Seen::Stored(stored, bytes))
    })?;
    let mut goes_on = goes_on?;
    while goes_on && let Some((key, value)) = memory.next() {
        goes_on = visit(Seen::Memory(key, value))?;
    }
    Ok(())
}
