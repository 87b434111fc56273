//! Secondary indexes: the rows of an object, in the order of fields of their values.
//!
//! An index is a set of keys in a table of its own. Every change of a row updates it in the same commit, whether the change
//! is local, a delta or a snapshot. Each device has the indexes that its apps have asked for.
//!
//! Of concurrent entries in a row, the newest counts, or in a table their union. A missing field counts as `Null`, so an index lists every row.
//!
//! An index over existing rows is built in key order, one step for each commit. Writes go on during that time, and a crash
//! loses one step. An index in another [sort order](crate::value::encode_order) than this version's is dropped, and built
//! again on request. Every store also has an index of the rows that [expire](crate::row::expiry()).
//!
//! | key | value |
//! |---|---|
//! | the number of the index (4 bytes, big endian), the encoded fields, the element of the row | empty |
//! | for expiry: that number, milliseconds since 1970 (8 bytes, big endian), the row key | empty |

use alloc::collections::BTreeMap;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use core::ops::ControlFlow;

use crate::id::{cut, domain, hash};
use crate::row::VisitRows;
use crate::state::Overlay;
pub use crate::state::indexes::IndexSpec;
use crate::state::indexes::{Index, Reach, decode_list};
use crate::state::meta::meta_key;
use crate::store::format::{decode_row, malformed, try_scan};
use crate::store::{Store, StoreError, Table};
use crate::value::Span;

/// Rows in one step of building or dropping an index.
const STEP: usize = 2048;

/// Sets the list of indexes, in memory and for the next commit.
pub(crate) fn set_list<S: Store>(overlay: &mut Overlay<S>, list: Vec<Index>) {
    overlay.indexes.set(list);
    overlay.change(Table::Meta, meta_key::INDEXES, overlay.indexes.encode().as_deref());
}

/// Visits rows in the order of an index, until the visitor breaks. Returns `false` if the index is missing or incomplete.
pub(crate) fn scan<S: Store>(
    overlay: &Overlay<S>,
    spec: &IndexSpec,
    span: &Span,
    is_descending: bool,
    now_ms: u64,
    visit: VisitRows<'_>,
) -> Result<bool, StoreError> {
    let Some((index, object)) =
        overlay.indexes.complete(spec).and_then(|index| Some((index, index.object()?)))
    else {
        return Ok(false);
    };
    scan_places(overlay, index, span, is_descending, &mut |place| {
        let key = index.row(&object, place).ok_or_else(malformed)?;
        let entries = overlay.row(&key)?;
        if !index.places(&key, &entries).contains(place) {
            return Err(StoreError::Damaged(format!("an index lists {key:?} where it does not belong")));
        }
        Ok(!index.shows(&key, &entries, place, now_ms) || visit(&key, &entries).is_continue())
    })?;
    Ok(true)
}

/// Counts the keys of an index within a span, and reads no rows. `None` if the index is missing or incomplete.
pub(crate) fn count<S: Store>(
    overlay: &Overlay<S>,
    spec: &IndexSpec,
    span: &Span,
) -> Result<Option<usize>, StoreError> {
    let (Some(index), mut count) = (overlay.indexes.complete(spec), 0) else { return Ok(None) };
    scan_places(overlay, index, span, false, &mut |_| {
        count += 1;
        Ok(true)
    })?;
    Ok(Some(count))
}

/// Visits the keys of an index within a span, until the visitor returns `false`.
fn scan_places<S: Store>(
    overlay: &Overlay<S>,
    index: &Index,
    span: &Span,
    is_descending: bool,
    visit: &mut dyn FnMut(&[u8]) -> Result<bool, StoreError>,
) -> Result<(), StoreError> {
    let first = [&index.start(), span.first.as_slice()].concat();
    let beyond =
        || index.number.checked_add(1).map_or(alloc::vec![u8::MAX; 5], |next| next.to_be_bytes().to_vec());
    let end = span.end.as_ref().map_or_else(beyond, |end| [&index.start(), end.as_slice()].concat());
    let from = if is_descending { &end } else { &first };
    overlay.scan_directed(Table::Index, from, is_descending, &mut |place, _| {
        Ok(place >= first.as_slice() && place < end.as_slice() && visit(place)?)
    })
}

/// Does one step of building an index. Returns whether it is complete in memory.
pub(crate) fn build<S: Store>(overlay: &mut Overlay<S>, spec: &IndexSpec) -> Result<bool, StoreError> {
    let mut list = overlay.indexes.list().to_vec();
    if let Some(at) = list.iter().position(|index| index.reach == Reach::Dropped) {
        return drop_step(overlay, at).map(|()| false);
    }
    let at = list.iter().position(|index| index.spec == *spec).unwrap_or(list.len());
    if at == list.len() {
        let number =
            (0..u32::MAX).find(|number| list.iter().all(|index| index.number != *number)).unwrap_or(u32::MAX);
        list.push(Index { number, spec: spec.clone(), reach: Reach::UpTo(Vec::new()) });
        // A lost list may have left keys under this number. They are dropped first.
        if !keys(overlay, &list[at], 1)?.is_empty() {
            list[at].reach = Reach::Dropped;
            set_list(overlay, list);
            return Ok(false);
        }
    }
    let index = &list[at];
    let (Reach::UpTo(reached), Some(prefix)) = (&index.reach, index.prefix()) else {
        return Ok(index.reach == Reach::All);
    };
    let from = if reached.is_empty() { prefix.clone() } else { [reached.as_slice(), &[0]].concat() };
    let (mut places, mut rows, mut reach) = (Vec::new(), 0, Reach::All);
    overlay.scan_rows(&prefix, &from, false, &mut |key, entries| {
        places.extend(index.places(key, entries));
        rows += 1;
        if rows < STEP {
            return ControlFlow::Continue(());
        }
        reach = Reach::UpTo(key.as_bytes().to_vec());
        ControlFlow::Break(())
    })?;
    places.into_iter().for_each(|place| overlay.put(Table::Index, &place, &[]));
    list[at].reach = reach;
    set_list(overlay, list);
    overlay.indexes.expiry_version += 1;
    Ok(rows < STEP)
}

/// Does one step of dropping an index. Returns whether it is gone in memory.
pub(crate) fn remove<S: Store>(overlay: &mut Overlay<S>, spec: &IndexSpec) -> Result<bool, StoreError> {
    if let Some(at) = overlay.indexes.list().iter().position(|index| index.spec == *spec) {
        drop_step(overlay, at)?;
    }
    Ok(overlay.indexes.list().iter().all(|index| index.spec != *spec))
}

fn drop_step<S: Store>(overlay: &mut Overlay<S>, at: usize) -> Result<(), StoreError> {
    let mut list = overlay.indexes.list().to_vec();
    let places = keys(overlay, &list[at], STEP)?;
    if places.len() < STEP {
        list.remove(at);
    } else {
        list[at].reach = Reach::Dropped;
    }
    places.into_iter().for_each(|place| overlay.delete(Table::Index, &place));
    set_list(overlay, list);
    Ok(())
}

/// The first `most` keys of an index.
fn keys<S: Store>(overlay: &Overlay<S>, index: &Index, most: usize) -> Result<Vec<Vec<u8>>, StoreError> {
    let mut keys = Vec::new();
    overlay.scan(Table::Index, &index.start(), &mut |key, _| {
        let belongs = key.starts_with(&index.start());
        keys.extend(belongs.then(|| key.to_vec()));
        Ok(belongs && keys.len() < most)
    })?;
    Ok(keys)
}

/// Stops using all indexes. Their keys are removed when an index is next built or dropped.
pub(crate) fn discard_all<S: Store>(overlay: &mut Overlay<S>) {
    let dropped = |index: &Index| Index { reach: Reach::Dropped, ..index.clone() };
    set_list(overlay, overlay.indexes.list().iter().map(dropped).collect());
}

/// Checks that the indexes list their rows and nothing else. It compares sums of hashes, so it needs little memory.
pub(crate) fn check<S: Store>(store: &S) -> Result<(), String> {
    let words = |error: StoreError| format!("the indexes: {error}");
    let list = store.get(Table::Meta, meta_key::INDEXES).and_then(decode_list).map_err(words)?;
    let add =
        |sum: u128, place: &[u8]| sum.wrapping_add(u128::from_le_bytes(cut(&hash(domain::IMAGE, &[place]))));
    let mut stored: BTreeMap<[u8; 4], u128> = BTreeMap::new();
    let listed = store.scan(Table::Index, &[], &mut |place, _| {
        let sum = stored.entry(place.first_chunk().copied().unwrap_or_default()).or_default();
        *sum = add(*sum, place);
        ControlFlow::Continue(())
    });
    listed.map_err(words)?;
    for index in &list {
        let found = stored.remove(&index.start()).unwrap_or(0);
        if index.reach == Reach::Dropped {
            continue;
        }
        let (prefix, mut sum) = (index.prefix().ok_or("an index names no object")?, 0);
        let rows = try_scan(|visit| store.scan(Table::Rows, &prefix, visit), &mut |key, value| {
            if !key.starts_with(&prefix) {
                return Ok(false);
            }
            let (key, entries) = decode_row(key, value)?;
            if index.covers(&key) {
                sum = index.places(&key, &entries).iter().fold(sum, |sum, place| add(sum, place));
            }
            Ok(true)
        });
        rows.map_err(words)?;
        if found != sum {
            let (path, fields) = (&index.spec.path, index.spec.fields());
            return Err(match index.spec.is_expiry() {
                true => "the list of what expires is not that of its rows".into(),
                false => format!("the index of {path} by {fields:?} does not list what its rows hold"),
            });
        }
    }
    if stored.is_empty() { Ok(()) } else { Err("there are entries of an index that is not there".into()) }
}
