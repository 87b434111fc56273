//! A hash table of numbers, whose keys the caller stores. It uses linear probing.
//!
//! The hash has no secret, because core has no random source. Instead, a number lies less than [`REACH`] cells after its home.
//! Keys that collide on purpose fill those cells, and the caller must then use another index.

use alloc::vec;
use alloc::vec::Vec;

use crate::codec::fingerprint;
use crate::gather::prefetch;
use crate::store::order::KeyOf;

/// Most cells that a search reads. Tests use few, so that tables overflow often.
const REACH: usize = if cfg!(test) { 4 } else { 128 };
/// The tag of an empty cell.
const EMPTY: u8 = 0;

/// See the module page.
#[derive(Clone)]
pub(super) struct HashTable {
    /// The homes, followed by [`REACH`] cells, so that a search never wraps around.
    cells: Vec<Cell>,
    /// One byte of each cell's hash. A search for a missing key rarely reads more, and the tags fit in the processor's cache.
    tags: Vec<u8>,
}

#[derive(Clone, Copy, Default)]
struct Cell {
    hash: u32,
    number: u32,
}

/// The cell that a missing key would take. It is valid until the table changes.
#[derive(Clone, Copy)]
pub(super) struct Probe {
    hash: u32,
    /// `None` if all cells within reach are taken.
    at: Option<usize>,
}

#[inline]
fn hash(key: &[u8]) -> u32 {
    (fingerprint(key) >> 32) as u32
}

#[inline]
fn tag(hash: u32) -> u8 {
    hash.to_le_bytes()[0].max(EMPTY + 1)
}

impl HashTable {
    /// An empty table that `len` numbers fill to one half.
    pub(super) fn with_room(len: usize) -> Self {
        Self { cells: vec![Cell::default(); 2 * len + REACH], tags: vec![EMPTY; 2 * len + REACH] }
    }

    const fn homes(&self) -> usize {
        self.tags.len() - REACH
    }

    #[inline]
    #[allow(clippy::cast_possible_truncation, reason = "the result is below the number of homes")]
    const fn home(&self, hash: u32) -> usize {
        ((hash as u64 * self.homes() as u64) >> 32) as usize
    }

    /// The number of a key and its cell, or the place for a missing key.
    #[inline]
    pub(super) fn find(&self, key: &[u8], key_of: KeyOf<'_, '_>) -> Result<(u32, usize), Probe> {
        self.search(hash(key), |number| key_of(number) == key)
    }

    /// Loads the homes of keys into the processor's cache. These loads overlap, whereas each insertion would wait for its own.
    pub(super) fn prefetch<'k>(&self, keys: impl Iterator<Item = &'k [u8]>) {
        let homes: Vec<usize> = keys.map(|key| self.home(hash(key))).collect();
        prefetch(&homes, |home| self.cells[*home].hash ^ u32::from(self.tags[*home]));
    }

    #[inline]
    fn search(&self, hash: u32, is_key: impl Fn(u32) -> bool) -> Result<(u32, usize), Probe> {
        let home = self.home(hash);
        for (found, at) in self.tags[home..home + REACH].iter().zip(home..) {
            if *found == EMPTY {
                return Err(Probe { hash, at: Some(at) });
            }
            if *found == tag(hash) && self.cells[at].hash == hash && is_key(self.cells[at].number) {
                return Ok((self.cells[at].number, at));
            }
        }
        Err(Probe { hash, at: None })
    }

    /// Adds a number where [`HashTable::find`] reported its key as missing. Returns `false` if there is no room.
    #[inline]
    pub(super) fn insert(&mut self, Probe { hash, at }: Probe, number: u32) -> bool {
        at.map(|at| (self.cells[at], self.tags[at]) = (Cell { hash, number }, tag(hash))).is_some()
    }

    /// Doubles the table if `len` numbers take more than five eighths of the homes.
    #[inline]
    pub(super) fn reserve(&mut self, len: usize) {
        if len > self.homes() / 8 * 5 {
            self.double();
        }
    }

    /// The cells move in their order, so none gets further from its home than it was.
    #[inline(never)]
    fn double(&mut self) {
        let mut doubled = Self::with_room(self.homes());
        for Cell { hash, number } in self.taken() {
            let fits = doubled.search(hash, |_| false).is_err_and(|free| doubled.insert(free, number));
            assert!(fits, "a doubled table has room for each cell");
        }
        *self = doubled;
    }

    /// Empties a cell, and moves later numbers back if their search would end there.
    pub(super) fn remove(&mut self, mut hole: usize) {
        let mut at = hole + 1;
        while at - hole < REACH && self.tags.get(at).is_some_and(|tag| *tag != EMPTY) {
            if self.home(self.cells[at].hash) <= hole {
                (self.cells[hole], self.tags[hole]) = (self.cells[at], self.tags[at]);
                hole = at;
            }
            at += 1;
        }
        self.tags[hole] = EMPTY;
    }

    /// All numbers, ascending. The caller then reads their keys in the order in which they lie in memory.
    pub(super) fn numbers(&self) -> impl Iterator<Item = u32> + use<> {
        let mut is_taken = Vec::new();
        self.taken().for_each(|Cell { number, .. }| {
            is_taken.resize(is_taken.len().max(number as usize + 1), false);
            is_taken[number as usize] = true;
        });
        is_taken.into_iter().zip(0..).filter_map(|(is_taken, number)| is_taken.then_some(number))
    }

    /// The cells that are not empty. A mask for 32 cells saves branches that the processor could not predict.
    fn taken(&self) -> impl Iterator<Item = Cell> {
        self.tags.chunks(32).zip(self.cells.chunks(32)).flat_map(|(tags, cells)| {
            let mut mask = tags.iter().rev().fold(0_u32, |mask, tag| mask << 1 | u32::from(*tag != EMPTY));
            core::iter::from_fn(move || {
                let cell = cells.get(mask.trailing_zeros() as usize)?;
                mask &= mask - 1;
                Some(*cell)
            })
        })
    }
}
