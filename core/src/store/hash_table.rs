//! A hash table of numbers, whose keys the caller stores. It uses linear probing.
//!
//! The table has [`SHARDS`] shards of different sizes. Each doubles at its own time, so no insertion moves the whole table.
//!
//! The hash has no secret, because core has no random source. Instead, a number lies less than [`REACH`] cells after its home.
//! Keys that collide on purpose fill those cells, and the caller must then use another index.

use alloc::boxed::Box;
use alloc::vec;
use alloc::vec::Vec;

use crate::codec::fingerprint;
use crate::gather::prefetch;
use crate::store::order::KeyOf;

const SHARDS: usize = if cfg!(test) { 8 } else { 32 };
/// Most cells that a search reads. Tests use few, so that tables overflow often.
const REACH: usize = if cfg!(test) { 4 } else { 128 };
/// The tag of an empty cell.
const EMPTY: u8 = 0;

/// Tags that a search compares at once. It then rarely needs a branch that the processor could not predict.
type Group = cfg_select! { test => u16, _ => u64 };

/// See the module page.
#[derive(Clone)]
pub(super) struct HashTable {
    shards: Box<[Shard; SHARDS]>,
}

#[derive(Clone)]
struct Shard {
    /// The homes, followed by [`REACH`] cells, so that a search never wraps around.
    cells: Vec<Cell>,
    /// One byte of each cell's hash. A search for a missing key rarely reads more, and the tags fit in the processor's cache.
    tags: Vec<u8>,
    len: usize,
}

#[derive(Clone, Copy, Default)]
struct Cell {
    hash: u32,
    number: u32,
}

/// The cell that a missing key would take. It is valid until the table changes.
#[derive(Clone, Copy)]
pub(super) struct Probe {
    shard: u8,
    hash: u32,
    /// `None` if all cells within reach are taken.
    at: Option<usize>,
}

/// The shard of a key, and its hash within that shard.
#[inline]
fn hash(key: &[u8]) -> (u8, u32) {
    let bits = fingerprint(key);
    ((bits >> (u64::BITS - SHARDS.ilog2())).to_le_bytes()[0], (bits << SHARDS.ilog2() >> 32) as u32)
}

#[inline]
fn tag(hash: u32) -> u8 {
    hash.to_le_bytes()[0].max(EMPTY + 1)
}

/// The top bit of each byte that equals `tag`. Bytes after the first match may be false matches.
#[inline]
fn matches(group: Group, tag: u8) -> Group {
    const ONES: Group = Group::MAX / 0xff;
    let differences = group ^ (ONES * Group::from(tag));
    differences.wrapping_sub(ONES) & !differences & ONES << 7
}

impl HashTable {
    /// An empty table for `len` numbers. They fill its first shard, and half of its last.
    pub(super) fn with_room(len: usize) -> Self {
        let least = (len / SHARDS + 1) * 4 / 3;
        Self { shards: Box::new(core::array::from_fn(|at| Shard::new(least + least * at / SHARDS))) }
    }

    /// The number of a key, or the place for a missing key.
    #[inline]
    pub(super) fn find(&self, key: &[u8], key_of: KeyOf<'_, '_>) -> Result<u32, Probe> {
        let (shard, hash) = hash(key);
        let found = self.shards[usize::from(shard)].search(hash, |number| key_of(number) == key);
        found.map(|(number, _)| number).map_err(|at| Probe { shard, hash, at })
    }

    /// Loads the homes of keys into the processor's cache. These loads overlap, whereas each insertion would wait for its own.
    pub(super) fn prefetch<'k>(&self, keys: impl Iterator<Item = &'k [u8]>) {
        let homes = keys.map(hash).map(|(shard, hash)| {
            let shard = &self.shards[usize::from(shard)];
            let home = shard.home(hash);
            (&shard.cells[home], &shard.tags[home])
        });
        prefetch(&homes.collect::<Vec<_>>(), |(cell, tag)| cell.hash ^ u32::from(**tag));
    }

    /// Adds a number where [`HashTable::find`] reported its key as missing. Returns `false` if there is no room.
    #[inline]
    pub(super) fn insert(&mut self, Probe { shard, hash, at }: Probe, number: u32) -> bool {
        let shard = &mut self.shards[usize::from(shard)];
        let Some(at) = at.or_else(|| shard.make_room(hash)) else { return false };
        shard.fill(at, Cell { hash, number });
        if shard.len > shard.homes() * 3 / 4 {
            shard.double();
        }
        true
    }

    /// Removes a key, and returns its number.
    pub(super) fn remove(&mut self, key: &[u8], key_of: KeyOf<'_, '_>) -> Option<u32> {
        let (shard, hash) = hash(key);
        let shard = &mut self.shards[usize::from(shard)];
        let (number, at) = shard.search(hash, |number| key_of(number) == key).ok()?;
        shard.clear(at);
        Some(number)
    }

    /// All numbers, ascending. The caller then reads their keys in the order in which they lie in memory.
    pub(super) fn numbers(&self) -> impl Iterator<Item = u32> + use<> {
        let mut is_taken = Vec::new();
        self.shards.iter().flat_map(Shard::taken).for_each(|Cell { number, .. }| {
            is_taken.resize(is_taken.len().max(number as usize + 1), false);
            is_taken[number as usize] = true;
        });
        is_taken.into_iter().zip(0..).filter_map(|(is_taken, number)| is_taken.then_some(number))
    }
}

impl Shard {
    fn new(homes: usize) -> Self {
        Self { cells: vec![Cell::default(); homes + REACH], tags: vec![EMPTY; homes + REACH], len: 0 }
    }

    const fn homes(&self) -> usize {
        self.tags.len() - REACH
    }

    #[inline]
    #[allow(clippy::cast_possible_truncation, reason = "the result is below the number of homes")]
    const fn home(&self, hash: u32) -> usize {
        ((hash as u64 * self.homes() as u64) >> 32) as usize
    }

    /// The number of a key and its cell. For a missing key, the first empty cell within reach.
    #[inline]
    fn search(&self, hash: u32, is_key: impl Fn(u32) -> bool) -> Result<(u32, usize), Option<usize>> {
        let home = self.home(hash);
        for (index, group) in self.tags[home..][..REACH].as_chunks().0.iter().enumerate() {
            let group = Group::from_le_bytes(*group);
            let first =
                |found: Group| home + index * size_of::<Group>() + found.trailing_zeros() as usize / 8;
            let empty = matches(group, EMPTY);
            let before_empty = !empty & empty.wrapping_sub(1);
            let mut candidates = matches(group, tag(hash)) & before_empty;
            while candidates != 0 {
                let cell = self.cells[first(candidates)];
                if cell.hash == hash && is_key(cell.number) {
                    return Ok((cell.number, first(candidates)));
                }
                candidates &= candidates - 1;
            }
            if empty != 0 {
                return Err(Some(first(empty)));
            }
        }
        Err(None)
    }

    #[inline]
    fn fill(&mut self, at: usize, cell: Cell) {
        (self.cells[at], self.tags[at]) = (cell, tag(cell.hash));
        self.len += 1;
    }

    #[inline]
    fn vacancy(&self, hash: u32) -> Option<usize> {
        let home = self.home(hash);
        self.tags[home..][..REACH].iter().position(|tag| *tag == EMPTY).map(|at| home + at)
    }

    /// In a shard that is over half full, ordinary keys may take all cells within reach. Doubling separates them.
    /// In an emptier shard only deliberate collisions do that, and they must not make it grow.
    #[cold]
    fn make_room(&mut self, hash: u32) -> Option<usize> {
        if self.len > self.homes() / 2 {
            self.double();
        }
        self.vacancy(hash)
    }

    /// The cells move in their order, so none gets further from its home than it was.
    #[inline(never)]
    fn double(&mut self) {
        let mut doubled = Self::new(2 * self.homes());
        self.taken().for_each(|cell| {
            doubled.fill(doubled.vacancy(cell.hash).expect("a doubled shard has room for each cell"), cell);
        });
        *self = doubled;
    }

    /// Empties a cell, and moves later numbers back if their search would end there.
    fn clear(&mut self, mut hole: usize) {
        let mut at = hole + 1;
        while at - hole < REACH && self.tags.get(at).is_some_and(|tag| *tag != EMPTY) {
            if self.home(self.cells[at].hash) <= hole {
                (self.cells[hole], self.tags[hole]) = (self.cells[at], self.tags[at]);
                hole = at;
            }
            at += 1;
        }
        self.tags[hole] = EMPTY;
        self.len -= 1;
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

#[cfg(test)]
mod tests {
    use super::*;
    use crate::store::key_index::tests::scattered;

    fn homes(table: &HashTable) -> usize {
        table.shards.iter().map(Shard::homes).sum()
    }

    #[test]
    fn doubling_and_removals_keep_each_number_within_reach() {
        let keys = scattered(3000);
        let key_of: KeyOf<'_, '_> = &|number| &keys[number as usize];
        let (mut table, mut held) = (HashTable::with_room(4), Vec::new());
        for number in 0..3000 {
            if table.insert(table.find(key_of(number), key_of).unwrap_err(), number) {
                held.push(number);
            }
            if number % 3 == 0 {
                let removed = held.swap_remove(number as usize * 7 % held.len());
                assert_eq!(table.remove(key_of(removed), key_of), Some(removed));
            }
        }
        held.sort_unstable();
        assert!(held.len() > 1000);
        assert_eq!(table.shards.iter().map(|shard| shard.len).sum::<usize>(), held.len());
        let found = (0..3000).filter(|number| table.find(key_of(*number), key_of).is_ok());
        assert!(found.eq(held.iter().copied()));
        assert!(table.numbers().eq(held));
    }

    /// An emptied cell keeps its hash and number. After a tag of 1, its tag is a false match for 1.
    #[test]
    fn a_search_does_not_read_an_emptied_cell() {
        let (mut shard, hashes) = (Shard::new(16), [0x101, 0x201]);
        hashes.into_iter().zip(0..).for_each(|(hash, at)| shard.fill(at, Cell { hash, number: 7 }));
        assert_eq!(shard.search(hashes[1], |_| true), Ok((7, 1)));
        shard.clear(1);
        assert_eq!(shard.search(hashes[1], |_| true), Err(Some(1)));
    }

    /// Row 4,468,513 of a benchmark found no cell within reach. The index sorted all rows, and later hashed them again, for seconds.
    #[test]
    fn a_crowded_shard_doubles_unless_it_is_sparse() {
        let (mut shard, spread) = (Shard::new(16), [2, 3, 4, 5, 6].map(|eighth| eighth << 29));
        let add =
            |shard: &mut Shard, hash| shard.fill(shard.vacancy(hash).unwrap(), Cell { hash, number: 0 });
        // These have one home, and two after doubling.
        let crowd = [0, 1, 2, 1 << 27, (1 << 27) + 1];
        crowd[..REACH].iter().for_each(|hash| add(&mut shard, *hash));
        let mut table = HashTable::with_room(0);
        let mut insert_last = |shard: &Shard| {
            table.shards[0] = shard.clone();
            let probe = Probe { shard: 0, hash: crowd[REACH], at: shard.vacancy(crowd[REACH]) };
            (probe.at, table.insert(probe, 0), table.shards[0].homes())
        };
        assert_eq!(insert_last(&shard), (None, false, 16));
        spread.into_iter().for_each(|hash| add(&mut shard, hash));
        assert_eq!(insert_last(&shard), (None, true, 32));
    }

    /// The table once doubled as a whole, which stalled one commit. Shards of one size would all double within a few commits.
    #[test]
    fn the_table_grows_in_small_steps() {
        let keys = scattered(100_000);
        let key_of: KeyOf<'_, '_> = &|number| &keys[number as usize];
        let (mut table, mut sizes) = (HashTable::with_room(2000), Vec::new());
        for number in 0..100_000 {
            table.insert(table.find(key_of(number), key_of).unwrap_err(), number);
            if number >= 40_000 && number % 2000 == 0 {
                sizes.push(homes(&table));
            }
        }
        assert!(sizes.last().unwrap() > &(2 * sizes[0]), "{sizes:?}");
        assert!(sizes.array_windows().all(|[before, after]| after - before < before / 4), "{sizes:?}");
    }
}
