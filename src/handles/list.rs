//! Lists.

use std::marker::PhantomData;

use rejoin_core::crdt::{Item, ItemId, ListView};
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::{At, Decoder, Readable, stored, value_over, whole};
use crate::{Commit, Result, Unreadable, Watch};

/// An ordered list that devices can edit concurrently.
///
/// Items that one device inserts in sequence stay together, even if other devices insert at the same position. Of two
/// concurrent moves, one wins. An edit wins over a concurrent removal, and a removal wins over a concurrent move.
///
/// Each item has a permanent [`ItemId`], because other devices can shift its index at any time. A call that takes
/// an index or returns the length reads the whole list, so those suit hundreds or thousands of items.
#[derive(Debug)]
pub struct List<T>(pub(crate) At<ListView>, pub(crate) PhantomData<fn() -> T>);

impl<T> Clone for List<T> {
    fn clone(&self) -> Self {
        Self(self.0.clone(), PhantomData)
    }
}

fn decode<T: DeserializeOwned>(
    decoder: &Decoder,
    items: Vec<Item>,
) -> impl Iterator<Item = Result<(ItemId, T), Unreadable>> {
    items.into_iter().map(|Item { id, value }| Ok((id, decoder.item(&id, &value)?)))
}

impl<T: Serialize + DeserializeOwned + 'static> List<T> {
    /// Inserts an item at `index`. Fails if `index` is greater than the length.
    pub fn insert(&self, index: usize, value: T) -> Commit<ItemId> {
        self.0.write(|view, tx| view.insert(tx, index, stored(&value)?))
    }

    /// Adds an item at the end.
    pub fn push(&self, value: T) -> Commit<ItemId> {
        self.0.write(|view, tx| self.0.space.0.list_ends.push(view, tx, &mut None, None, &stored(&value)?))
    }

    /// Sets the value of an item. Fails if the item does not exist. Fields that `T` does not know stay; see
    /// [`Map::put`](crate::Map::put).
    pub fn set(&self, item: ItemId, value: T) -> Commit<()> {
        self.0.write(|view, tx| view.set(tx, item, value_over(&value, || view.get(tx, item))?))
    }

    /// Moves an item so that its new index is `index`. Fails if the item does not exist.
    pub fn move_to(&self, item: ItemId, index: usize) -> Commit<()> {
        self.0.write(|view, tx| view.move_to(tx, item, index))
    }

    /// Removes an item, if it is there.
    pub fn remove(&self, item: ItemId) -> Commit<()> {
        self.0.write(|view, tx| view.remove(tx, item))
    }

    /// Removes every item that this device sees.
    pub fn clear(&self) -> Commit<()> {
        self.0.write(|view, tx| view.clear(tx))
    }

    /// Returns the value of an item, if it exists. Fails if the value is not a `T`.
    pub fn get(&self, item: ItemId) -> Result<Option<T>> {
        self.0
            .decoder()?
            .optional(Some(&item.to_string().into()), self.0.read(|view, rows| view.get(rows, item))?)
    }

    /// Returns the number of items.
    pub fn len(&self) -> Result<usize> {
        self.0.read(|view, rows| view.len(rows))
    }

    /// Returns whether the list is empty.
    pub fn is_empty(&self) -> Result<bool> {
        Ok(self.len()? == 0)
    }

    /// Returns the readable items in order. Fails like [`Map::entries`](crate::Map::entries).
    pub fn items(&self) -> Result<Vec<(ItemId, T)>> {
        whole(decode(&self.0.decoder()?, self.0.read(|view, rows| view.items(rows))?))
    }

    /// Returns the items that are not a `T`. They count for [`List::len`], and for the index of an insertion or a move.
    pub fn unreadable(&self) -> Result<Vec<Unreadable>> {
        let items = self.0.read(|view, rows| view.items(rows))?;
        Ok(decode::<T>(&self.0.decoder()?, items).filter_map(Result::err).collect())
    }

    /// Returns the values in order.
    pub fn values(&self) -> Result<Vec<T>> {
        Ok(self.items()?.into_iter().map(|(_, value)| value).collect())
    }

    /// Watches the items. Yields them at once, and again whenever they may have changed.
    pub fn watch(&self) -> Watch<Vec<(ItemId, T)>> {
        self.0.watch_all(|view, rows, decoder| Ok(Readable::of(decode(decoder, view.items(rows)?))))
    }
}
