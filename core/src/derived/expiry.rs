//! Reads the index of rows by [expiry time](crate::row::expiry()).
//!
//! A new store has this index from its first commit. A restored or older store builds it in steps, like any other index.

use alloc::vec::Vec;

use crate::row::RowKey;
use crate::state::Overlay;
use crate::state::indexes::IndexSpec;
use crate::store::{Store, StoreError, Table};

/// Most index entries that one call reads.
const PAGE: usize = 1024;

/// An expiry time and a row.
pub(crate) type Due = (u64, RowKey);

/// Whether the index lists all rows that expire.
pub(crate) fn is_complete<S: Store>(overlay: &Overlay<S>) -> bool {
    overlay.indexes.complete(&IndexSpec::expiry()).is_some()
}

/// Up to `most` entries from a time and a row on, that expire by `until`.
fn read<S: Store>(
    overlay: &Overlay<S>,
    from: (u64, &[u8]),
    until: u64,
    most: usize,
) -> Result<Vec<Due>, StoreError> {
    let mut due = Vec::new();
    let Some(index) = overlay.indexes.complete(&IndexSpec::expiry()) else { return Ok(due) };
    let first = [&index.start()[..], &from.0.to_be_bytes(), from.1].concat();
    overlay.scan(Table::Index, &first, &mut |place, _| {
        let Some(rest) = place.strip_prefix(&index.start()) else { return Ok(false) };
        // A check of the index reports malformed entries.
        let Some((at, Ok(key))) =
            rest.split_first_chunk().map(|(at, key)| (u64::from_be_bytes(*at), RowKey::from_bytes(key)))
        else {
            return Ok(true);
        };
        due.extend((at <= until).then_some((at, key)));
        Ok(at <= until && due.len() < most)
    })?;
    Ok(due)
}

/// A page of the entries that expire by `until`, and the entry at which the next page starts.
pub(crate) fn page<S: Store>(
    overlay: &Overlay<S>,
    from: (u64, &[u8]),
    until: u64,
) -> Result<(Vec<Due>, Option<Due>), StoreError> {
    let mut due = read(overlay, from, until, PAGE + 1)?;
    let next = if due.len() > PAGE { due.pop() } else { None };
    Ok((due, next))
}

/// The first expiry time after `after`.
pub(crate) fn next<S: Store>(overlay: &Overlay<S>, after: u64) -> Result<Option<u64>, StoreError> {
    Ok(read(overlay, (after.saturating_add(1), &[]), u64::MAX, 1)?.pop().map(|(at, _)| at))
}

/// The rows that expire after one time and by another, sorted; and whether there are more.
pub(crate) fn between<S: Store>(
    overlay: &Overlay<S>,
    after: u64,
    until: u64,
) -> Result<(Vec<RowKey>, bool), StoreError> {
    let (due, next) = page(overlay, (after.saturating_add(1), &[]), until)?;
    let mut rows: Vec<RowKey> = due.into_iter().map(|(_, key)| key).collect();
    rows.sort_unstable();
    rows.dedup();
    Ok((rows, next.is_some()))
}
