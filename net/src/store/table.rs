//! Reads one table of the engine from a redb table, which holds either its entries or packs of them.

use std::ops::{Bound, ControlFlow};
use std::sync::Mutex;

use redb::{AccessGuard, ReadableTable};
use rejoin_core::store::{StoreError, Visit};

use super::error::guard;
use super::layout::Bytes;
use super::pack::{Room, Unpacker, malformed};

/// A key and a value of redb.
pub(super) type Pair<'a> = (AccessGuard<'a, Bytes>, AccessGuard<'a, Bytes>);

pub(super) struct TableReader<T> {
    table: T,
    /// Only for a packed table.
    room: Option<Room>,
    cursor: Mutex<Cursor>,
}

impl<T: ReadableTable<Bytes, Bytes>> TableReader<T> {
    pub(super) fn new(table: T, room: Option<Room>) -> Self {
        Self { table, room, cursor: Mutex::default() }
    }

    pub(super) const fn room(&self) -> Option<Room> {
        self.room
    }

    pub(super) const fn table(&self) -> &T {
        &self.table
    }

    /// Returns the table for writing, and forgets what was read from it.
    pub(super) fn table_mut(&mut self) -> &mut T {
        self.cursor = Mutex::default();
        &mut self.table
    }

    pub(super) fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, StoreError> {
        let Some(room) = self.room else {
            return guard(|| self.table.get(key).map(|found| found.map(|value| value.value().to_vec())));
        };
        match self.cursor.try_lock() {
            Ok(mut cursor) => cursor.get(&self.table, room, key),
            // Another thread is using the cursor.
            Err(_) => Cursor::default().get(&self.table, room, key),
        }
    }

    pub(super) fn scan(&self, first: &[u8], visit: Visit<'_>) -> Result<(), StoreError> {
        let pairs = guard(|| self.table.range(first..))?;
        let ascends = |previous: &[u8], key: &[u8]| previous < key;
        if self.room.is_none() {
            return walk(pairs, ascends, |_, key, value| Ok(visit(key, value)));
        }
        let mut entry = Unpacker::default();
        walk(pairs, ascends, |previous, last, bytes| {
            entry.rewind();
            entry.seek(previous.map_or(first, |_| &[]), bytes)?;
            if previous.is_some_and(|previous| previous >= entry.key.as_slice()) {
                return Err(out_of_order());
            }
            while visit(&entry.key, &entry.value).is_continue() {
                if !entry.advance(last, bytes)? {
                    return Ok(ControlFlow::Continue(()));
                }
            }
            Ok(ControlFlow::Break(()))
        })
    }

    pub(super) fn scan_back(&self, end: &[u8], visit: Visit<'_>) -> Result<(), StoreError> {
        let descends = |previous: &[u8], key: &[u8]| previous > key;
        let Some(room) = self.room else {
            let pairs = guard(|| self.table.range(..end))?;
            return walk(pairs.rev(), descends, |_, key, value| Ok(visit(key, value)));
        };
        // The pack that would hold `end` may start below it.
        let top =
            pack_of(&self.table, end)?.filter(|(last, bytes)| !room.is_exceeded(last.value(), bytes.value()));
        let top = top.as_ref().map_or(Bound::Excluded(end), |(last, _)| Bound::Included(last.value()));
        let pairs = guard(|| self.table.range((Bound::Unbounded, top)))?;
        let (mut end, mut entry) = (end.to_vec(), Unpacker::default());
        walk(pairs.rev(), descends, |previous, last, bytes| {
            if previous.is_some() && last >= end.as_slice() {
                return Err(out_of_order());
            }
            // A pack can only be decoded forwards.
            let (mut unpacked, mut starts) = (Vec::with_capacity(2 * bytes.len()), Vec::new());
            entry.rewind();
            while entry.advance(last, bytes)? && entry.key < end {
                starts.push((unpacked.len(), entry.key.len()));
                unpacked.extend_from_slice(&entry.key);
                unpacked.extend_from_slice(&entry.value);
            }
            if let Some((_, length)) = starts.first() {
                end = unpacked[..*length].to_vec();
            }
            Ok(starts.iter().rev().try_for_each(|(start, length)| {
                let (key, value) = unpacked[*start..].split_at(*length);
                let flow = visit(key, value);
                unpacked.truncate(*start);
                flow
            }))
        })
    }
}

/// The place of the latest lookup in a packed table. Lookups in ascending order continue from it without a search.
#[derive(Default)]
struct Cursor {
    place: Place,
    /// The key of that lookup. The table has no entry from this key up to the place.
    asked: Vec<u8>,
    /// A copy of the pack, and the first entry from `asked` on.
    last: Vec<u8>,
    bytes: Vec<u8>,
    entry: Unpacker,
}

#[derive(Clone, Copy, Default, PartialEq, Eq)]
enum Place {
    #[default]
    Unknown,
    InPack,
    AfterAll,
}

impl Cursor {
    fn get(
        &mut self,
        table: &impl ReadableTable<Bytes, Bytes>,
        room: Room,
        key: &[u8],
    ) -> Result<Option<Vec<u8>>, StoreError> {
        // An error leaves the place unknown.
        let mut place = std::mem::take(&mut self.place);
        let is_behind = place == Place::InPack && self.last.as_slice() < key;
        if place == Place::Unknown || key < self.asked.as_slice() || is_behind {
            place = Place::AfterAll;
            if let Some((last, bytes)) = pack_of(table, key)? {
                let (last, bytes) = (last.value(), bytes.value());
                if room.is_exceeded(last, bytes) {
                    return if last == key { only_value(last, bytes).map(Some) } else { Ok(None) };
                }
                last.clone_into(&mut self.last);
                bytes.clone_into(&mut self.bytes);
                self.entry.rewind();
                place = Place::InPack;
            }
        }
        if place == Place::InPack {
            self.entry.seek(key, &self.bytes)?;
        }
        key.clone_into(&mut self.asked);
        self.place = place;
        Ok((place == Place::InPack && self.entry.key == key).then(|| self.entry.value.clone()))
    }
}

fn only_value(key: &[u8], bytes: &[u8]) -> Result<Vec<u8>, StoreError> {
    let mut entry = Unpacker::default();
    entry.seek(key, bytes)?;
    if entry.advance(key, bytes)? { Err(malformed()) } else { Ok(entry.value) }
}

/// Returns the pack that holds a key, or would hold it. `None` if the key is above all keys of the table.
pub(super) fn pack_of<'a>(
    table: &'a impl ReadableTable<Bytes, Bytes>,
    key: &[u8],
) -> Result<Option<Pair<'a>>, StoreError> {
    match guard(|| touched(table.range(key..)?.next()))? {
        Some((last, _)) if last.value() < key => Err(out_of_order()),
        found => Ok(found),
    }
}

/// Calls the accessors of a pair. They panic on a damaged page, so the first call must be inside the guard.
fn touched(pair: Option<redb::Result<Pair<'_>>>) -> redb::Result<Option<Pair<'_>>> {
    let pair = pair.transpose()?;
    let _ = pair.as_ref().map(|(key, value)| (key.value(), value.value()));
    Ok(pair)
}

fn out_of_order() -> StoreError {
    StoreError::Damaged("keys are out of order".into())
}

/// Visits each pair with the key before it. Checks the order of the keys, because a damaged tree could contain a cycle.
fn walk<'a>(
    mut pairs: impl Iterator<Item = redb::Result<Pair<'a>>>,
    in_order: impl Fn(&[u8], &[u8]) -> bool,
    mut visit: impl FnMut(Option<&[u8]>, &[u8], &[u8]) -> Result<ControlFlow<()>, StoreError>,
) -> Result<(), StoreError> {
    let mut previous: Option<Vec<u8>> = None;
    // The visitor runs outside the guard, so that its panics are not reported as damage.
    while let Some((key, value)) = guard(|| touched(pairs.next()))? {
        let key = key.value();
        if previous.as_ref().is_some_and(|previous| !in_order(previous, key)) {
            return Err(out_of_order());
        }
        if visit(previous.as_deref(), key, value.value())?.is_break() {
            break;
        }
        key.clone_into(previous.get_or_insert_default());
    }
    Ok(())
}
