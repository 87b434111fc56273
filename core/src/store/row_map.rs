//! A sorted map by row key. Rows are numbered in the order of their insertion.

use alloc::vec::Vec;
use core::ops::{Index, IndexMut};

use crate::gather::push_with;
use crate::row::RowKey;
use crate::store::order::{Cursor, Order, Position};

/// Up to this many rows, comparing each key is faster than a search.
const FEW: usize = 2;

#[derive(Clone)]
pub(crate) struct RowMap<V> {
    rows: Vec<(RowKey, V)>,
    order: Order,
}

impl<V> Default for RowMap<V> {
    fn default() -> Self {
        Self { rows: Vec::new(), order: Order::default() }
    }
}

impl<V> RowMap<V> {
    pub(crate) const fn len(&self) -> usize {
        self.rows.len()
    }

    /// The number of a row, or the position at which to insert it.
    #[inline]
    pub(crate) fn find(&self, key: &RowKey) -> Result<u32, Position> {
        if self.rows.is_empty() { Err(Position::default()) } else { self.search(key) }
    }

    #[inline]
    fn search(&self, key: &RowKey) -> Result<u32, Position> {
        if let Some(number) = self.newest(key).or_else(|| self.find_in_few(key)?) {
            return Ok(number);
        }
        let found = self.order.find(key.as_bytes(), &|number| self.key(number).as_bytes());
        found.map(|position| self.order.number(position))
    }

    /// The number of the newest row, if it has this key. Typing and counting write one row again and again.
    #[inline]
    pub(crate) fn newest(&self, key: &RowKey) -> Option<u32> {
        self.rows.last().filter(|row| row.0 == *key).and_then(|_| u32::try_from(self.rows.len() - 1).ok())
    }

    /// The number after `previous`, if that row has this key. Transactions often repeat the rows of an earlier one.
    #[inline]
    pub(crate) fn after(&self, previous: u32, key: &RowKey) -> Option<u32> {
        self.rows.get(previous as usize + 1).filter(|row| row.0 == *key).map(|_| previous + 1)
    }

    /// Searches a small map without its index. `None` for a larger map.
    #[inline]
    fn find_in_few(&self, key: &RowKey) -> Option<Option<u32>> {
        (self.rows.len() <= FEW)
            .then(|| (0..).zip(&self.rows).find(|(_, row)| row.0 == *key).map(|(number, _)| number))
    }

    #[inline]
    pub(crate) fn get(&self, key: &RowKey) -> Option<&V> {
        self.find_in_few(key).unwrap_or_else(|| self.find(key).ok()).map(|number| &self[number])
    }

    #[inline]
    pub(crate) fn key(&self, number: u32) -> &RowKey {
        &self.rows[number as usize].0
    }

    /// Adds a row where [`RowMap::find`] reported it as missing, and returns its number.
    #[inline]
    pub(crate) fn insert(&mut self, missing: Position, row: impl FnOnce() -> (RowKey, V)) -> u32 {
        let number = u32::try_from(self.rows.len()).expect("fewer than 2^32 rows fit in memory");
        // Rows are large, so a small map grows in larger steps than a vector would.
        if self.rows.len() == self.rows.capacity() && self.rows.len() < 1024 {
            self.rows.reserve(3 * self.rows.len());
        }
        push_with(&mut self.rows, row);
        match number {
            0 => self.order.insert_first(self.rows[0].0.as_bytes()),
            _ => self.order.insert(missing, number, &|number| self.rows[number as usize].0.as_bytes()),
        }
        number
    }

    /// Removes the newest row.
    pub(crate) fn pop(&mut self) -> Option<(RowKey, V)> {
        let found = self.order.find(self.rows.last()?.0.as_bytes(), &|number| self.key(number).as_bytes());
        self.order.remove(found.ok()?);
        self.rows.pop()
    }

    /// Removes all rows, and keeps the memory.
    #[inline]
    pub(crate) fn clear(&mut self) {
        self.rows.clear();
        self.order.clear();
    }

    /// All keys, in the order of their insertion.
    pub(crate) fn keys(&self) -> impl DoubleEndedIterator<Item = &RowKey> {
        self.rows.iter().map(|row| &row.0)
    }

    /// The numbers of all rows, in key order.
    pub(crate) fn numbers(&self) -> Cursor<'_> {
        self.order.iter()
    }

    /// The rows from `key` on, ascending; or those below it, descending.
    pub(crate) fn scan(&self, key: &[u8], is_descending: bool) -> impl Iterator<Item = (&RowKey, &V)> {
        let numbers = self.order.scan(key, is_descending, &|number| self.key(number).as_bytes());
        numbers.map(|number| (self.key(number), &self[number]))
    }

    #[inline]
    pub(crate) fn row_mut(&mut self, number: u32) -> (&RowKey, &mut V) {
        let (key, value) = &mut self.rows[number as usize];
        (key, value)
    }
}

impl<V> Index<u32> for RowMap<V> {
    type Output = V;

    #[inline]
    fn index(&self, number: u32) -> &V {
        &self.rows[number as usize].1
    }
}

impl<V> IndexMut<u32> for RowMap<V> {
    #[inline]
    fn index_mut(&mut self, number: u32) -> &mut V {
        &mut self.rows[number as usize].1
    }
}
