//! The list.
//!
//! Problem: replicas insert, move, edit and remove items concurrently. No item may be duplicated or lost, and insertions must not
//! interleave.
//!
//! Idea: each item has a permanent id, and a position between its neighbours, called a *spot* (spot.rs: the order of Fugue). One row holds
//! the value, with the item's position at the time of that write. A moved item has a second row with its new position. Items are sorted by
//! position.
//!
//! | element | payload | meaning |
//! |---|---|---|
//! | id (24 bytes), 1 | length of the spot (varint), spot, value | the item |
//! | id, 0 | spot | its position after a move |
//!
//! Concurrent cases:
//! * *Insert and insert* at one place: both apply, and consecutive insertions of one writer stay together.
//! * *Move and move*: one position wins. The item is never duplicated.
//! * *Edit and remove*: the edit wins, and the item stays where the editor saw it.
//! * *Move and remove*: the removal wins.
//! * *Edit and edit*: the newest wins.
//! * *Edit and move*: both apply.
//! * *Insert and rebalance*: when positions grow too long, nearby items get new ones. An item that is concurrently inserted between two of
//!   them ends up before or after all of them.
//!
//! Cost: an item takes one row of about 40 bytes plus its value, and a moved item takes two rows. Finding an index reads the whole list, so
//! a list suits hundreds or thousands of items. For more, or if the order follows from the data, sort a map.

mod end;
mod neighbours;

use alloc::vec::Vec;
use core::fmt;
use core::ops::ControlFlow;
use core::str::FromStr;

pub use self::end::ListEnd;
use super::spot::Spot;
use super::{OnceKey, Standalone, view::view};
use crate::codec::number;
use crate::error::CodecError;
use crate::id::{Dot, domain, hash, parse_hex, write_hex};
use crate::row::{DataError, Entry, Payload, ReadRows, RowKey, WriteRows};
use crate::sort;
use crate::value::Value;

view!(
    /// A list in which concurrent insertions do not interleave. See the [module page](crate::crdt).
    ListView,
    LIST
);

/// A standalone [`ListView`].
pub type List = Standalone<ListView>;

/// The number of items on each side that the first attempt at rebalancing moves.
const ROOM: usize = 8;
/// The number of other items among which a removal looks for leftover moves.
const SWEEP: usize = 32;
/// Bytes of an item id.
const NAME: usize = 24;

/// The permanent id of an item: its author's replica id, and a hash of its dot, position and value. An undetected copy of a store reuses
/// dots, but the hash still gives its items different ids.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ItemId([u8; NAME]);

impl ItemId {
    fn new(fresh: &Dot, home: &Payload) -> Self {
        let hash = hash(domain::LIST_ITEM, &[&fresh.to_bytes(), home]);
        let mut name = [0; NAME];
        name[..16].copy_from_slice(fresh.replica.as_bytes());
        name[16..].copy_from_slice(&hash[..NAME - 16]);
        Self(name)
    }

    /// The id as 24 bytes.
    pub const fn to_bytes(self) -> [u8; NAME] {
        self.0
    }

    /// Reads [`ItemId::to_bytes`] back.
    pub fn from_bytes(bytes: &[u8]) -> Option<Self> {
        bytes.try_into().ok().map(Self)
    }
}

/// 48 hexadecimal digits.
impl fmt::Display for ItemId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write_hex(f, &self.to_bytes())
    }
}

impl FromStr for ItemId {
    type Err = CodecError;

    fn from_str(text: &str) -> Result<Self, CodecError> {
        parse_hex(text).map(Self).ok_or(CodecError::Malformed)
    }
}

/// An item of a list.
#[derive(Clone, Debug, PartialEq)]
pub struct Item {
    /// The id of the item.
    pub id: ItemId,
    /// The newest value.
    pub value: Value,
}

/// An item with its spot.
struct Placed {
    spot: Spot,
    item: Item,
}

const VALUE: u8 = 1;
const MOVED: u8 = 0;

/// The newest entry that decodes.
fn newest<T>(entries: &[Entry], decode: impl Fn(&[u8]) -> Option<T>) -> Option<T> {
    let readable = entries.iter().filter_map(|entry| Some((entry.rank(), decode(&entry.payload)?)));
    readable.max_by_key(|(rank, _)| *rank).map(|(_, found)| found)
}

fn decode_home(mut bytes: &[u8]) -> Option<(Spot, Value)> {
    let length = usize::try_from(number::take(&mut bytes).ok()?).ok()?;
    let (spot, value) = bytes.split_at_checked(length)?;
    Some((Spot::from_bytes(spot)?, Value::decode(value).ok()?))
}

fn encode_home(spot: &Spot, value: &Value) -> Result<Payload, DataError> {
    let mut bytes = Vec::new();
    number::push(&mut bytes, spot.as_bytes().len() as u64);
    bytes.extend_from_slice(spot.as_bytes());
    bytes.extend_from_slice(&value.encode()?);
    Payload::new(bytes).ok_or(DataError::Value(crate::value::ValueError::TooLong))
}

impl ListView {
    fn row(&self, id: ItemId, part: u8) -> Result<RowKey, DataError> {
        let mut element = id.to_bytes().to_vec();
        element.push(part);
        Ok(self.0.row(&element)?)
    }

    /// All items in order.
    fn whole<R: ReadRows>(&self, rows: &R) -> Result<Vec<Placed>, R::Error> {
        // The row of a move comes just before the row of its item.
        let (mut items, mut moved) = (Vec::new(), None);
        rows.scan(&self.0, &[], &mut |key, entries| {
            match (Self::item_of(key), key.element().last()) {
                (Some(id), Some(&MOVED)) => moved = newest(entries, Spot::from_bytes).map(|spot| (id, spot)),
                (Some(id), Some(&VALUE)) => {
                    if let Some((home, value)) = newest(entries, decode_home) {
                        let spot = moved.take().filter(|(of, _)| *of == id).map_or(home, |(_, spot)| spot);
                        items.push(Placed { spot, item: Item { id, value } });
                    }
                }
                _ => {}
            }
            ControlFlow::Continue(())
        })?;
        // The sort is stable, so ids order the items that share a position.
        sort::by(&mut items, |one, other| one.spot.cmp(&other.spot));
        Ok(items)
    }

    /// The item that a row belongs to.
    pub fn item_of(row: &RowKey) -> Option<ItemId> {
        let (_, id) = row.element().split_last()?;
        ItemId::from_bytes(id)
    }

    /// The value in an entry of a list; `None` for the entry of a move.
    pub fn value_of(entry: &Entry) -> Option<Value> {
        decode_home(&entry.payload).map(|(_, value)| value)
    }

    /// The items in their order.
    pub fn items<R: ReadRows>(&self, rows: &R) -> Result<Vec<Item>, R::Error> {
        Ok(self.whole(rows)?.into_iter().map(|placed| placed.item).collect())
    }

    /// The number of items. Reads the whole list.
    pub fn len<R: ReadRows>(&self, rows: &R) -> Result<usize, R::Error> {
        Ok(self.whole(rows)?.len())
    }

    /// Whether the list is empty. Reads the whole list.
    pub fn is_empty<R: ReadRows>(&self, rows: &R) -> Result<bool, R::Error> {
        Ok(self.len(rows)? == 0)
    }

    /// The value of an item, if it is there.
    pub fn get<R: ReadRows>(&self, rows: &R, id: ItemId) -> Result<Option<Value>, R::Error> {
        let entries = rows.entries(&self.row(id, VALUE)?)?;
        Ok(newest(&entries, decode_home).map(|(_, value)| value))
    }

    /// Inserts an item at `index`. Fails if `index` is greater than the length.
    pub fn insert<W: WriteRows>(
        &self,
        rows: &mut W,
        index: usize,
        value: impl Into<Value>,
    ) -> Result<ItemId, W::Error> {
        self.add(rows, Some(index), None, &value.into())
    }

    /// Adds an item at the end.
    pub fn push<W: WriteRows>(&self, rows: &mut W, value: impl Into<Value>) -> Result<ItemId, W::Error> {
        self.add(rows, None, None, &value.into())
    }

    /// Adds an item at an index, or else at the end. Without a given id, it gets a new one.
    fn add<W: WriteRows>(
        &self,
        rows: &mut W,
        index: Option<usize>,
        id: Option<ItemId>,
        value: &Value,
    ) -> Result<ItemId, W::Error> {
        // The item and its position share one dot, so an insertion counts as one change.
        let (items, fresh) = (self.whole(rows)?, rows.fresh());
        let spot = self.spot_at(rows, &items, index.unwrap_or(items.len()), fresh)?;
        self.put_new(rows, id, fresh, &spot, value)
    }

    fn put_new<W: WriteRows>(
        &self,
        rows: &mut W,
        id: Option<ItemId>,
        fresh: Dot,
        spot: &Spot,
        value: &Value,
    ) -> Result<ItemId, W::Error> {
        let home = encode_home(spot, value)?;
        if let Some(id) = id
            && !rows.entries(&self.row(id, MOVED)?)?.is_empty()
        {
            // A move that was concurrent with the removal of this id has left its row behind.
            rows.remove(self.row(id, MOVED)?)?;
        }
        let id = id.unwrap_or_else(|| ItemId::new(&fresh, &home));
        rows.put(self.row(id, VALUE)?, home).map(|()| id)
    }

    /// Appends an item at most once for a key, across all replicas. Among concurrent attempts the newest wins. An attempt that is
    /// concurrent with the item's removal restores the item.
    pub fn push_once<W: WriteRows>(
        &self,
        rows: &mut W,
        key: &OnceKey,
        value: impl Into<Value>,
    ) -> Result<ItemId, W::Error> {
        let id = ItemId(key.cut());
        if rows.entries(&self.row(id, VALUE)?)?.is_empty() {
            self.add(rows, None, Some(id), &value.into())?;
        }
        Ok(id)
    }

    /// Replaces the value of an item. Fails if the item does not exist.
    pub fn set<W: WriteRows>(
        &self,
        rows: &mut W,
        id: ItemId,
        value: impl Into<Value>,
    ) -> Result<(), W::Error> {
        let key = self.row(id, VALUE)?;
        let (home, _) = newest(&rows.entries(&key)?, decode_home).ok_or(DataError::NoItem)?;
        let moved = newest(&rows.entries(&self.row(id, MOVED)?)?, Spot::from_bytes);
        rows.put(key, encode_home(&moved.unwrap_or(home), &value.into())?)
    }

    /// Moves an item so that it ends up at `index`. Fails if the item does not exist, or if `index` is out of range.
    pub fn move_to<W: WriteRows>(&self, rows: &mut W, id: ItemId, index: usize) -> Result<(), W::Error> {
        let mut others = self.whole(rows)?;
        others.remove(others.iter().position(|placed| placed.item.id == id).ok_or(DataError::NoItem)?);
        let fresh = rows.fresh();
        let spot = self.spot_at(rows, &others, index, fresh)?;
        self.put_moved(rows, id, &spot)
    }

    /// A position before the item at `index`. If it would be too long, nearby items get new positions between more distant neighbours, in
    /// the same order. The range grows until they fit, which they always do between the ends of the list.
    fn spot_at<W: WriteRows>(
        &self,
        rows: &mut W,
        items: &[Placed],
        index: usize,
        fresh: Dot,
    ) -> Result<Spot, W::Error> {
        let length = items.len();
        if index > length {
            return Err(DataError::OutOfList { index, length }.into());
        }
        let mut around = 0;
        loop {
            let (from, to) = (index.saturating_sub(around), length.min(index + around));
            let left = from.checked_sub(1).map(|left| &items[left].spot);
            let right = items.get(to).map(|right| &right.spot);
            if let Some(mut spots) = Spot::run_between(left, right, fresh, to - from + 1) {
                let spot = spots.remove(index - from);
                for (placed, spot) in items[from..to].iter().zip(spots) {
                    self.put_moved(rows, placed.item.id, &spot)?;
                }
                return Ok(spot);
            }
            around = 2 * around + ROOM;
        }
    }

    fn put_moved<W: WriteRows>(&self, rows: &mut W, id: ItemId, spot: &Spot) -> Result<(), W::Error> {
        let payload = Payload::new(spot.as_bytes()).expect("a spot is shorter than a payload may be");
        rows.put(self.row(id, MOVED)?, payload)
    }

    /// Removes an item. A concurrent edit keeps it. Writes nothing for an item that does not exist.
    pub fn remove<W: WriteRows>(&self, rows: &mut W, id: ItemId) -> Result<(), W::Error> {
        rows.remove(self.row(id, VALUE)?)?;
        self.strays_near(rows, id)?.into_iter().try_for_each(|stray| rows.remove(self.row(stray, MOVED)?))
    }

    /// The removed items that still have the row of a move, such as one that was concurrent with the removal. Reads from `start` on,
    /// around the end of the ids, and stops after [`SWEEP`] items.
    fn strays_near<R: ReadRows>(&self, rows: &R, start: ItemId) -> Result<Vec<ItemId>, R::Error> {
        let (mut strays, mut items) = (Vec::new(), 0);
        for (from, end) in [(&start.0[..], None), (&[], Some(start))] {
            rows.scan(&self.0, from, &mut |key, _| {
                match (Self::item_of(key), key.element().last()) {
                    (id, _) if items == SWEEP || (end.is_some() && id >= end) => {
                        return ControlFlow::Break(());
                    }
                    (Some(id), Some(&MOVED)) => strays.push(id),
                    // The item counts even if its value does not decode: a newer version may be able to read it.
                    (Some(id), Some(&VALUE)) => {
                        strays.pop_if(|stray| *stray == id);
                        items += 1;
                    }
                    _ => {}
                }
                ControlFlow::Continue(())
            })?;
        }
        Ok(strays)
    }
}

impl List {
    /// Inserts an item; see [`ListView::insert`].
    pub fn insert(&mut self, index: usize, value: impl Into<Value>) -> Result<ItemId, DataError> {
        self.write(|view, rows| view.insert(rows, index, value))
    }

    /// Adds an item at the end.
    pub fn push(&mut self, value: impl Into<Value>) -> Result<ItemId, DataError> {
        self.write(|view, rows| view.push(rows, value))
    }

    /// Replaces the value of an item; see [`ListView::set`].
    pub fn set(&mut self, id: ItemId, value: impl Into<Value>) -> Result<(), DataError> {
        self.write(|view, rows| view.set(rows, id, value))
    }

    /// Moves an item; see [`ListView::move_to`].
    pub fn move_to(&mut self, id: ItemId, index: usize) -> Result<(), DataError> {
        self.write(|view, rows| view.move_to(rows, id, index))
    }

    /// Removes an item; see [`ListView::remove`].
    pub fn remove(&mut self, id: ItemId) -> Result<(), DataError> {
        self.write(|view, rows| view.remove(rows, id))
    }

    /// The items in their order.
    pub fn items(&self) -> Vec<Item> {
        self.view().items(self.rows()).expect("a whole list can be read")
    }

    /// The values in their order.
    pub fn values(&self) -> Vec<Value> {
        self.items().into_iter().map(|item| item.value).collect()
    }

    /// The number of items.
    pub fn len(&self) -> usize {
        self.items().len()
    }

    /// Whether the list is empty.
    pub fn is_empty(&self) -> bool {
        self.items().is_empty()
    }
}

#[cfg(test)]
mod tests;
