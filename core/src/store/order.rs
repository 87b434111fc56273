//! An index of numbers, sorted by keys that the caller stores.
//!
//! It is a prefix B-tree of two levels (Bayer and Unterauer, 1977). Each node stores the common prefix of its keys, and the
//! next eight bytes of each key. A search fetches a whole key only if those eight bytes match. So it rarely misses the cache,
//! and a number costs about 18 bytes. Four bytes are too few for keys that are made of digits.

use alloc::vec::Vec;

use crate::codec::common_prefix;
use crate::row::Bytes;
use crate::store::filter::{Filter, HAS_FILTERS};

/// Most numbers in a leaf. Tests use small leaves, so that they split and empty often.
const LEAF: usize = if cfg!(test) { 4 } else { 256 };

/// Beyond this many leaves, a leaf is probably not in the processor's cache.
const CACHED_LEAVES: usize = if cfg!(test) { 4 } else { 64 };

/// Returns the key of a number.
pub(super) type KeyOf<'a, 'k> = &'a dyn Fn(u32) -> &'k [u8];

/// See the module page.
#[derive(Clone, Default)]
pub(super) struct Order {
    /// The leaf below all bounds. Only this leaf may be empty.
    first: Node,
    /// The other leaves, in no order.
    leaves: Vec<Leaf>,
    /// Positions in `leaves`, sorted by their bounds.
    root: Node,
    /// The rank of the leaf that got the last number. Keys often ascend, so each search looks there first.
    finger: usize,
}

#[derive(Clone)]
struct Leaf {
    /// Greater than the keys of the leaves before, and not greater than the keys of this one.
    bound: Bytes,
    node: Node,
    /// The heads of the node. Most searches for a new key end here.
    filter: Filter,
}

impl Leaf {
    /// Updates the filter after a cell was inserted.
    #[inline]
    fn note_insert(&mut self, head: u64) {
        // Removed keys stay in the filter, and would fill it.
        if self.filter.len() > LEAF + LEAF / 2 { self.refill_filter() } else { self.filter.add(head) }
    }

    fn refill_filter(&mut self) {
        self.filter = Filter::default();
        self.node.cells.iter().for_each(|cell| self.filter.add(cell.head));
    }
}

/// The position of a number, or of a missing key. It is valid until the index changes.
#[derive(Clone, Copy, Default)]
pub(crate) struct Position {
    /// How many leaves come before.
    rank: usize,
    at: usize,
}

impl Order {
    /// An index of numbers with their keys, which must ascend. Each leaf keeps room for insertions.
    pub(super) fn of_sorted(keys: &[(&[u8], u32)]) -> Self {
        let node = |keys: &[(&[u8], u32)]| {
            let prefix = &keys[0].0[..common_prefix(keys[0].0, keys[keys.len() - 1].0)];
            let mut cells = Vec::with_capacity(LEAF);
            cells.extend(keys.iter().map(|&(key, number)| Cell { head: head(&key[prefix.len()..]), number }));
            Node { prefix: prefix.into(), cells }
        };
        let mut parts = keys.chunks(LEAF / 4 * 3);
        let mut order = Self { first: parts.next().map(node).unwrap_or_default(), ..Self::default() };
        for (keys, index) in parts.zip(0..) {
            let mut leaf = Leaf { bound: keys[0].0.into(), node: node(keys), filter: Filter::default() };
            leaf.refill_filter();
            order.leaves.push(leaf);
            order.root.insert(index as usize, index, &|index| &order.leaves[index as usize].bound);
        }
        order
    }

    #[inline]
    pub(super) fn find(&self, key: &[u8], key_of: KeyOf<'_, '_>) -> Result<Position, Position> {
        let rank = self.rank(key);
        let position = |at| Position { rank, at };
        self.leaf(rank).search(key, key_of, count_below).map(position).map_err(position)
    }

    /// The number of a key. For a missing key, this is faster than [`Order::find`].
    #[inline]
    pub(super) fn get(&self, key: &[u8], key_of: KeyOf<'_, '_>) -> Option<u32> {
        if !HAS_FILTERS {
            return self.find(key, key_of).ok().map(|position| self.number(position));
        }
        let rank = self.rank(key);
        let node = self.leaf(rank);
        if self.filtered(rank).is_some_and(|index| !self.leaves[index].filter.may_have(node.head(key))) {
            return None;
        }
        node.search(key, key_of, count_below).ok().map(|at| node.cells[at].number)
    }

    #[inline]
    pub(super) fn number(&self, position: Position) -> u32 {
        self.leaf(position.rank).cells[position.at].number
    }

    /// Whether a position is after all numbers.
    #[inline]
    pub(super) fn is_end(&self, Position { rank, at }: Position) -> bool {
        rank == self.root.cells.len() && at == self.leaf(rank).cells.len()
    }

    /// A faster [`Order::insert`] of the number 0 into an empty index. Most transactions stage one row.
    #[inline]
    pub(super) fn insert_first(&mut self, key: &[u8]) {
        if !self.first.prefix.is_empty() {
            self.first.prefix = Bytes::default();
        }
        self.first.cells.push(Cell { head: head(key), number: 0 });
    }

    /// Adds a number where [`Order::find`] reported its key as missing.
    #[inline]
    pub(super) fn insert(&mut self, Position { rank, at }: Position, added: u32, key_of: KeyOf<'_, '_>) {
        self.finger = rank;
        let (key, leaf) = (key_of(added), self.leaf_mut(rank));
        if !(2..LEAF).contains(&leaf.cells.len()) || !leaf.prefix.is_prefix_of(key) {
            return self.insert_reshaping(rank, at, added, key_of);
        }
        let head = leaf.head(key);
        leaf.cells.insert(at, Cell { head, number: added });
        if let Some(index) = self.filtered(rank) {
            self.leaves[index].note_insert(head);
        }
    }

    /// An insertion that may change the prefix of its leaf, or split the leaf.
    #[inline(never)]
    fn insert_reshaping(&mut self, rank: usize, at: usize, added: u32, key_of: KeyOf<'_, '_>) {
        let leaf = self.leaf_mut(rank);
        if leaf.cells.len() < LEAF {
            leaf.insert(at, added, key_of);
            if let Some(index) = self.filtered(rank) {
                self.leaves[index].refill_filter();
            }
            return;
        }
        // Ascending keys leave full leaves behind.
        let middle = if at == LEAF { LEAF } else { LEAF / 2 };
        let mut right = leaf.split_off(middle, key_of);
        if at < middle {
            leaf.insert(at, added, key_of);
        } else {
            right.insert(at - middle, added, key_of);
        }
        let index = u32::try_from(self.leaves.len()).expect("there are fewer leaves than numbers");
        let bound = key_of(right.cells[0].number).into();
        // Leaves are large, so doubling the vector would waste up to two bytes for each number.
        if self.leaves.len() == self.leaves.capacity() {
            self.leaves.reserve_exact(self.leaves.len() / 4 + 4);
        }
        self.leaves.push(Leaf { bound, node: right, filter: Filter::default() });
        self.root.insert(rank, index, &|index| &self.leaves[index as usize].bound);
        if HAS_FILTERS && self.leaves.len() == CACHED_LEAVES + 1 {
            return self.leaves.iter_mut().for_each(Leaf::refill_filter);
        }
        for index in [self.filtered(rank), self.filtered(rank + 1)].into_iter().flatten() {
            self.leaves[index].refill_filter();
        }
    }

    pub(super) fn remove(&mut self, Position { rank, at }: Position) -> u32 {
        let leaf = self.leaf_mut(rank);
        let removed = leaf.cells.remove(at).number;
        if leaf.cells.is_empty() && rank > 0 {
            let index = self.root.cells.remove(rank - 1).number;
            // The last leaf moves into the gap.
            if let Some(last) = self.leaves.get(index as usize + 1..).and_then(<[Leaf]>::last) {
                let moved = self.rank(&last.bound) - 1;
                self.root.cells[moved].number = index;
            }
            self.leaves.swap_remove(index as usize);
        }
        removed
    }

    /// Removes all numbers, and keeps the memory of one leaf.
    #[inline]
    pub(super) fn clear(&mut self) {
        self.first.cells.clear();
        if !self.leaves.is_empty() {
            self.leaves.clear();
            self.root.cells.clear();
        }
    }

    /// All numbers, ascending.
    pub(super) fn iter(&self) -> Cursor<'_> {
        Cursor { order: self, rank: 0, cells: self.first.cells.iter(), is_descending: false }
    }

    /// The numbers from `key` on, ascending; or those below it, descending.
    pub(super) fn scan(&self, key: &[u8], is_descending: bool, key_of: KeyOf<'_, '_>) -> Cursor<'_> {
        let Position { rank, at } = self.find(key, key_of).unwrap_or_else(|missing| missing);
        let (below, from) = self.leaf(rank).cells.split_at(at);
        Cursor { order: self, rank, cells: if is_descending { below } else { from }.iter(), is_descending }
    }

    #[inline]
    fn rank(&self, key: &[u8]) -> usize {
        if self.root.cells.is_empty() {
            return 0;
        }
        let found = self.root.search(key, &|index| &self.leaves[index as usize].bound, |cells, head| {
            count_near(cells, head, self.finger)
                .unwrap_or_else(|| cells.partition_point(|cell| cell.head < head))
        });
        found.map_or_else(|missing| missing, |at| at + 1)
    }

    #[inline]
    fn leaf(&self, rank: usize) -> &Node {
        match rank.checked_sub(1) {
            Some(at) => &self.leaves[self.root.cells[at].number as usize].node,
            None => &self.first,
        }
    }

    /// The index of a leaf whose filter is in use. The first leaf has none, and a small index does not keep them up to date.
    #[inline]
    fn filtered(&self, rank: usize) -> Option<usize> {
        rank.checked_sub(1)
            .filter(|_| HAS_FILTERS && self.leaves.len() > CACHED_LEAVES)
            .map(|at| self.root.cells[at].number as usize)
    }

    #[inline]
    fn leaf_mut(&mut self, rank: usize) -> &mut Node {
        match rank.checked_sub(1) {
            Some(at) => &mut self.leaves[self.root.cells[at].number as usize].node,
            None => &mut self.first,
        }
    }
}

/// Iterates over the numbers of an [`Order`] in one direction.
pub(crate) struct Cursor<'a> {
    order: &'a Order,
    rank: usize,
    cells: core::slice::Iter<'a, Cell>,
    is_descending: bool,
}

impl Iterator for Cursor<'_> {
    type Item = u32;

    #[inline]
    fn next(&mut self) -> Option<u32> {
        loop {
            let cell = if self.is_descending { self.cells.next_back() } else { self.cells.next() };
            if let Some(cell) = cell {
                return Some(cell.number);
            }
            self.rank = match self.is_descending {
                true => self.rank.checked_sub(1)?,
                false => Some(self.rank + 1).filter(|rank| *rank <= self.order.root.cells.len())?,
            };
            self.cells = self.order.leaf(self.rank).cells.iter();
        }
    }
}

/// Numbers in the order of their keys.
#[derive(Default)]
struct Node {
    /// All keys start with this.
    prefix: Bytes,
    cells: Vec<Cell>,
}

/// A copy keeps the capacity. Otherwise its first insertion would double the cells, beyond the size of a full leaf.
impl Clone for Node {
    fn clone(&self) -> Self {
        let mut cells = Vec::with_capacity(self.cells.capacity());
        cells.extend_from_slice(&self.cells);
        Self { prefix: self.prefix.clone(), cells }
    }
}

/// Packed into 12 bytes.
#[derive(Clone, Copy)]
#[repr(Rust, packed(4))]
struct Cell {
    /// The eight bytes of the key that follow the prefix, padded with zeros.
    head: u64,
    number: u32,
}

impl Node {
    /// The head of a key, if it has the prefix. Otherwise the result has no meaning.
    #[inline]
    fn head(&self, key: &[u8]) -> u64 {
        head(key.get(self.prefix.len()..).unwrap_or_default())
    }

    /// `count` returns the number of cells below a head.
    #[inline]
    fn search(
        &self,
        key: &[u8],
        key_of: KeyOf<'_, '_>,
        count: impl FnOnce(&[Cell], u64) -> usize,
    ) -> Result<usize, usize> {
        if !self.prefix.is_prefix_of(key) {
            return Err(if *key < *self.prefix { 0 } else { self.cells.len() });
        }
        let head = self.head(key);
        let first = count(&self.cells, head);
        if self.cells.get(first).is_some_and(|cell| cell.head == head) {
            self.search_ties(first, key, key_of)
        } else {
            Err(first)
        }
    }

    /// Compares whole keys, among the cells that have the head of cell `first`.
    #[inline(never)]
    fn search_ties(&self, first: usize, key: &[u8], key_of: KeyOf<'_, '_>) -> Result<usize, usize> {
        let cells = &self.cells[first..];
        let is_tied = |cell: &Cell| cell.head == cells[0].head;
        let ties = if cells.get(1).is_some_and(is_tied) { cells.partition_point(is_tied) } else { 1 };
        let found = cells[..ties].binary_search_by(|cell| key_of(cell.number).cmp(key));
        found.map(|at| first + at).map_err(|at| first + at)
    }

    fn insert(&mut self, at: usize, added: u32, key_of: KeyOf<'_, '_>) {
        let key = key_of(added);
        if self.cells.is_empty() {
            self.prefix = Bytes::default();
        } else if let [only] = self.cells[..] {
            self.set_prefix(&key[..common_prefix(key, key_of(only.number))], key_of);
        } else if (at == 0 || at == self.cells.len()) && !key.starts_with(&self.prefix) {
            self.set_prefix(&key[..common_prefix(key, &self.prefix)], key_of);
        }
        self.cells.insert(at, Cell { head: head(&key[self.prefix.len()..]), number: added });
    }

    fn split_off(&mut self, at: usize, key_of: KeyOf<'_, '_>) -> Self {
        let mut right = Self { prefix: self.prefix.clone(), cells: Vec::with_capacity(LEAF) };
        right.cells.extend(self.cells.drain(at..));
        self.extend_prefix(key_of);
        right.extend_prefix(key_of);
        right
    }

    /// Fewer keys may have a longer common prefix.
    fn extend_prefix(&mut self, key_of: KeyOf<'_, '_>) {
        let Some((first, last)) = self.cells.first().zip(self.cells.last()) else { return };
        let (first, last) = (key_of(first.number), key_of(last.number));
        let common = common_prefix(first, last);
        // A new prefix costs a fetch of each key. It pays only if many keys have the same head.
        let ties = || self.cells.windows(2).filter(|pair| pair[0].head == pair[1].head).count();
        if common > self.prefix.len() && ties() > self.cells.len() / 32 {
            self.set_prefix(&first[..common], key_of);
        }
    }

    fn set_prefix(&mut self, prefix: &[u8], key_of: KeyOf<'_, '_>) {
        self.prefix = prefix.into();
        for cell in &mut self.cells {
            cell.head = head(&key_of(cell.number)[prefix.len()..]);
        }
    }
}

/// The number of sorted cells below `head`, if it is `near` or a little more.
#[inline]
fn count_near(cells: &[Cell], head: u64, near: usize) -> Option<usize> {
    let Some([before, between @ .., after]) = cells.get(near.checked_sub(1)?..)?.first_chunk::<5>() else {
        return (cells.last()?.head < head).then_some(cells.len());
    };
    // One comparison for both ends, because the processor could not predict either.
    (after.head.wrapping_sub(head) < after.head - before.head)
        .then(|| near + between.iter().map(|cell| usize::from(cell.head < head)).sum::<usize>())
}

/// The number of sorted cells below `head`.
///
/// It finds a group of 16 cells, then of four, then the cell. The loads of one round do not depend on each other. So a search
/// waits for memory about twice, where a binary search would wait five times.
#[inline]
fn count_below(cells: &[Cell], head: u64) -> usize {
    let is_below = |cell: &Cell| cell.head < head;
    if cells.last().is_none_or(is_below) {
        return cells.len();
    }
    let Some(last) = cells.len().checked_sub(16) else { return cells.partition_point(is_below) };
    let group = last.min(16 * cells.as_chunks::<16>().0.iter().filter(|group| is_below(&group[15])).count());
    let fours = cells[group..group + 16].as_chunks::<4>().0;
    let four = fours[..3].iter().filter(|four| is_below(&four[3])).count();
    group + 4 * four + fours[four][..3].iter().filter(|cell| is_below(cell)).count()
}

#[inline]
pub(super) fn head(rest: &[u8]) -> u64 {
    let short = || rest.iter().rev().fold(0, |head, byte| head >> 8 | u64::from(*byte) << 56);
    rest.first_chunk().copied().map_or_else(short, u64::from_be_bytes)
}

#[cfg(test)]
pub(super) mod tests {
    use alloc::collections::BTreeMap;

    use quickcheck::{Arbitrary, Gen};
    use rejoin_testkit::properties;

    use super::*;

    /// Keys with common prefixes, and with zeros where other keys end.
    #[derive(Clone, Debug)]
    pub(in crate::store) struct Key(pub(in crate::store) Vec<u8>);

    impl Arbitrary for Key {
        fn arbitrary(g: &mut Gen) -> Self {
            let stem: &[u8] = g.choose(&[&b""[..], b"m", b"map\0", b"map\0some element"]).unwrap();
            let length = usize::arbitrary(g) % 12;
            let tail = (0..length).map(|_| *g.choose(&[0, 0, 1, 128, 255]).unwrap());
            Self(stem.iter().copied().chain(tail).collect())
        }
    }

    fn agrees(order: &Order, key_of: KeyOf<'_, '_>, model: &BTreeMap<Vec<u8>, u32>, key: &[u8]) -> bool {
        let found = order.find(key, key_of).ok().map(|position| order.number(position));
        let from = model.range(key.to_vec()..).map(|(_, number)| *number);
        let below = model.range(..key.to_vec()).rev().map(|(_, number)| *number);
        order.leaves.iter().all(|leaf| (1..=LEAF).contains(&leaf.node.cells.len()))
            && found == model.get(key).copied()
            && order.get(key, key_of) == found
            && order.scan(key, false, key_of).eq(from)
            && order.scan(key, true, key_of).eq(below)
    }

    properties! {
        fn the_fast_searches_agree_with_a_binary_search(cells: Vec<u8>, head: u8) -> bool {
            let mut cells: Vec<Cell> = cells.into_iter().map(|head| Cell { head: head.into(), number: 0 }).collect();
            cells.sort_unstable_by_key(|cell| cell.head);
            let count = cells.partition_point(|cell| cell.head < head.into());
            count_below(&cells, head.into()) == count
                && (0..cells.len() + 3).all(|near| match count_near(&cells, head.into(), near) {
                    Some(found) => found == count,
                    None => near == 0 || near + 4 > cells.len() || !(near..near + 4).contains(&count),
                })
        }

        fn it_agrees_with_a_sorted_map(keys: Vec<Key>, steps: Vec<u32>) -> bool {
            let key_of: KeyOf<'_, '_> = &|number| &keys[number as usize].0;
            let (mut order, mut model) = (Order::default(), BTreeMap::new());
            // Adds all keys, toggles some, and removes the rest.
            let count = u32::try_from(keys.len()).unwrap();
            let toggled = steps.iter().filter_map(|step| step.checked_rem(count));
            (0..count).chain(toggled).chain(0..count).all(|number| {
                let key = key_of(number);
                match order.find(key, key_of) {
                    Err(missing) => {
                        order.insert(missing, number, key_of);
                        model.insert(key.to_vec(), number);
                    }
                    Ok(position) => assert_eq!(Some(order.remove(position)), model.remove(key)),
                }
                order.iter().eq(model.values().copied())
                    && (0..count).step_by(7).chain([number]).all(|other| agrees(&order, key_of, &model, key_of(other)))
            })
        }
    }

    #[test]
    fn filters_reject_most_missing_keys_even_after_many_removals() {
        // Few keys are live at a time, and all pass through the same leaves.
        let keys: Vec<_> =
            (0..20_000_u64).map(|number| number.wrapping_mul(0x2545_f491_4f6c_dd1d).to_be_bytes()).collect();
        let (mut order, key_of): (_, KeyOf<'_, '_>) = (Order::default(), &|number| &keys[number as usize]);
        let mut rejected = 0;
        for (key, number) in keys.iter().zip(0..) {
            let leaf = order.filtered(order.rank(key)).map(|index| &order.leaves[index]);
            rejected += usize::from(leaf.is_some_and(|leaf| !leaf.filter.may_have(leaf.node.head(key))));
            order.insert(order.find(key, key_of).err().unwrap(), number, key_of);
            if number >= 20 {
                order.remove(order.find(key, key_of).ok().unwrap());
            }
        }
        assert!(rejected > 15_000, "{rejected} of 20,000");
    }
}
