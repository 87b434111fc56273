//! A sorted map from dots to row numbers.
//!
//! The dots of a replica are mostly added in ascending order. So they lie in sorted vectors, eight bytes each, and an
//! insertion is usually a push.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use crate::gather::prefetch;
use crate::id::{Dot, ReplicaId};

/// Most dots in a block. Tests use small blocks, so that they split and empty often.
const BLOCK: usize = if cfg!(test) { 4 } else { 256 };

/// See the module page.
#[derive(Clone, Default)]
pub(crate) struct DotMap {
    /// The position of each replica in `blocks`.
    replicas: BTreeMap<ReplicaId, usize>,
    /// The replica of the last insertion, with its position.
    last: Option<(ReplicaId, usize)>,
    /// The blocks of each replica, in ascending order. None of them is empty.
    blocks: Vec<Vec<Block>>,
    len: usize,
}

/// Seqs with the same upper half.
#[derive(Clone)]
struct Block {
    /// Greater than the seqs of the blocks before, and not greater than the seqs of this one.
    bound: u64,
    /// The lower half of each seq, and its number.
    cells: Vec<(u32, u32)>,
}

#[allow(clippy::cast_possible_truncation, reason = "the upper half is in the bound of the block")]
const fn lower(seq: u64) -> u32 {
    seq as u32
}

impl Block {
    const fn covers(&self, seq: u64) -> bool {
        self.bound >> 32 == seq >> 32
    }

    /// The position of the first seq that is not below `seq`, which is not below the bound.
    #[inline]
    fn position(&self, seq: u64) -> usize {
        match self.cells.last() {
            Some(last) if self.covers(seq) && last.0 >= lower(seq) => {
                // Seqs differ by at least one, so the distances to both ends limit the position. That saves cache misses.
                let least = (self.cells.len() - 1).saturating_sub((last.0 - lower(seq)) as usize);
                let most = (self.cells.len() - 1).min((lower(seq) - lower(self.bound)) as usize);
                least + self.cells[least..most].partition_point(|cell| cell.0 < lower(seq))
            }
            _ => self.cells.len(),
        }
    }

    fn find(&self, seq: u64) -> Option<usize> {
        Some(self.position(seq)).filter(|at| self.cells.get(*at).is_some_and(|cell| cell.0 == lower(seq)))
    }

    fn seqs_from(&self, first: u64) -> impl DoubleEndedIterator<Item = (u64, u32)> {
        self.seqs(first, self.cells.len())
    }

    /// The seqs from `first` on, before the position `end`.
    #[inline]
    fn seqs(&self, first: u64, end: usize) -> impl DoubleEndedIterator<Item = (u64, u32)> {
        let (upper, from) =
            (self.bound >> 32 << 32, if self.bound < first { self.position(first) } else { 0 });
        self.cells[from.min(end)..end].iter().map(move |(low, number)| (upper | u64::from(*low), *number))
    }
}

/// The last block whose bound is not above `seq`.
#[inline]
fn block_of(blocks: &[Block], seq: u64) -> Option<usize> {
    match blocks.last() {
        Some(last) if last.bound <= seq => Some(blocks.len() - 1),
        _ => blocks.partition_point(|block| block.bound <= seq).checked_sub(1),
    }
}

impl DotMap {
    pub(crate) const fn len(&self) -> usize {
        self.len
    }

    fn blocks_of(&self, replica: &ReplicaId) -> &[Block] {
        self.replicas.get(replica).map_or(&[], |at| &self.blocks[*at])
    }

    pub(crate) fn get(&self, dot: &Dot) -> Option<u32> {
        let blocks = self.blocks_of(&dot.replica);
        let block = &blocks[block_of(blocks, dot.seq)?];
        block.find(dot.seq).map(|at| block.cells[at].1)
    }

    /// Loads the cells that [`DotMap::get`] reads first into the processor's cache.
    pub(crate) fn prefetch(&self, dots: &[Dot]) {
        let cells = dots.iter().filter_map(|dot| {
            let blocks = self.blocks_of(&dot.replica);
            let Block { bound, cells } = &blocks[block_of(blocks, dot.seq)?];
            let last = cells.last()?;
            Some([cells.get(lower(dot.seq - bound) as usize).unwrap_or(last), last])
        });
        prefetch(&cells.collect::<Vec<_>>(), |[near, last]| near.0 ^ last.0);
    }

    /// Returns the number that the dot had before.
    #[inline]
    pub(crate) fn insert(&mut self, dot: Dot, number: u32) -> Option<u32> {
        if let Some((_, at)) = self.last.filter(|(replica, _)| *replica == dot.replica)
            && let Some(last) = self.blocks[at].last_mut()
            && last.covers(dot.seq)
            && last.cells.len() < BLOCK
            && last.cells.last().is_some_and(|last| last.0 < lower(dot.seq))
        {
            self.len += 1;
            last.cells.push((lower(dot.seq), number));
            return None;
        }
        self.insert_anywhere(dot, number)
    }

    fn insert_anywhere(&mut self, Dot { replica, seq }: Dot, number: u32) -> Option<u32> {
        let at = *self.replicas.entry(replica).or_insert_with(|| {
            self.blocks.push(Vec::new());
            self.blocks.len() - 1
        });
        self.last = Some((replica, at));
        let (blocks, cell) = (&mut self.blocks[at], (lower(seq), number));
        let before = block_of(blocks, seq);
        let next = before.map_or(0, |index| index + 1);
        let index = match before.filter(|index| blocks[*index].covers(seq)) {
            Some(index) => index,
            None => {
                // Descending seqs extend the next block.
                if !blocks.get(next).is_some_and(|block| block.covers(seq)) {
                    blocks.insert(next, Block { bound: seq, cells: Vec::new() });
                }
                blocks[next].bound = seq;
                next
            }
        };
        let block = &mut blocks[index];
        let at = block.position(seq);
        if let Some(known) = block.cells.get_mut(at).filter(|known| known.0 == cell.0) {
            return Some(core::mem::replace(&mut known.1, number));
        }
        self.len += 1;
        if block.cells.len() < BLOCK {
            block.cells.insert(at, cell);
            return None;
        }
        // Ascending seqs leave full blocks behind.
        let middle = if at == BLOCK { BLOCK } else { BLOCK / 2 };
        let mut cells = Vec::with_capacity(BLOCK);
        cells.extend(block.cells.drain(middle..));
        if at < middle {
            block.cells.insert(at, cell)
        } else {
            cells.insert(at - middle, cell)
        }
        blocks.insert(index + 1, Block { bound: seq >> 32 << 32 | u64::from(cells[0].0), cells });
        None
    }

    pub(crate) fn remove(&mut self, dot: &Dot) -> Option<u32> {
        let blocks = &mut self.blocks[*self.replicas.get(&dot.replica)?];
        let index = block_of(blocks, dot.seq)?;
        let at = blocks[index].find(dot.seq)?;
        let cells = &mut blocks[index].cells;
        let (_, number) = cells.remove(at);
        self.len -= 1;
        if cells.is_empty() {
            blocks.remove(index);
        } else if cells.capacity() > 8 * cells.len().max(4) {
            cells.shrink_to(2 * cells.len());
        }
        Some(number)
    }

    /// The seqs of a replica from a dot up to `last`, with their numbers.
    ///
    /// A vector takes a whole block several times faster than single seqs.
    pub(crate) fn blocks_within(
        &self,
        first: Dot,
        last: u64,
    ) -> impl Iterator<Item = impl Iterator<Item = (u64, u32)>> {
        let blocks = self.blocks_of(&first.replica);
        let blocks = blocks[block_of(blocks, first.seq).unwrap_or(0)..].iter();
        blocks.take_while(move |block| block.bound <= last).map(move |block| {
            block.seqs(first.seq, last.checked_add(1).map_or(block.cells.len(), |end| block.position(end)))
        })
    }

    /// The dots from `first` on, ascending.
    pub(crate) fn from(&self, first: Dot) -> impl Iterator<Item = (Dot, u32)> {
        self.replicas.range(first.replica..).flat_map(move |(replica, at)| {
            let seqs = seqs_from(&self.blocks[*at], if *replica == first.replica { first.seq } else { 0 });
            seqs.map(|(seq, number)| (Dot::new(*replica, seq), number))
        })
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = (Dot, u32)> {
        self.from(Dot::new(ReplicaId::from_u128(0), 0))
    }

    /// The last dot that is not above `dot`.
    pub(crate) fn at_or_below(&self, dot: Dot) -> Option<(Dot, u32)> {
        self.replicas.range(..=dot.replica).rev().find_map(|(replica, at)| {
            let (blocks, most) =
                (&self.blocks[*at], if *replica == dot.replica { dot.seq } else { u64::MAX });
            let mut blocks = blocks[..=block_of(blocks, most)?].iter().rev();
            let (seq, number) = blocks.find_map(|block| block.seqs_from(0).rfind(|(seq, _)| *seq <= most))?;
            Some((Dot::new(*replica, seq), number))
        })
    }
}

fn seqs_from(blocks: &[Block], first: u64) -> impl Iterator<Item = (u64, u32)> {
    let blocks = blocks[block_of(blocks, first).unwrap_or(0)..].iter();
    blocks.flat_map(move |block| block.seqs_from(first))
}

#[cfg(test)]
mod tests {
    use rejoin_testkit::properties;

    use super::*;

    fn dot(bits: u8) -> Dot {
        let base = [0, 0, (1 << 32) - 16, u64::MAX - 31][usize::from(bits >> 5 & 3)];
        Dot::new(ReplicaId::from_u128((bits >> 7).into()), base + u64::from(bits & 31))
    }

    properties! {
        fn it_agrees_with_a_sorted_map(steps: Vec<(u8, u32)>) -> bool {
            let (mut map, mut model) = (DotMap::default(), BTreeMap::new());
            let removals = steps.iter().map(|(bits, _)| (*bits, 0));
            steps.iter().copied().chain(removals).all(|(bits, number)| {
                if number % 4 == 0 {
                    assert_eq!(map.remove(&dot(bits)), model.remove(&dot(bits)));
                } else {
                    assert_eq!(map.insert(dot(bits), number), model.insert(dot(bits), number));
                }
                let copy = |(dot, number): (&Dot, &u32)| (*dot, *number);
                map.len() == model.len() && [bits, bits ^ 1, bits ^ 0x55, 0, 255].map(dot).into_iter().all(|at| {
                    map.get(&at) == model.get(&at).copied()
                        && map.from(at).eq(model.range(at..).map(copy))
                        && map.blocks_within(at, at.seq | 12).flatten().eq(
                            model.range(at..=Dot::new(at.replica, at.seq | 12)).map(|(dot, number)| (dot.seq, *number))
                        )
                        && map.at_or_below(at) == model.range(..=at).next_back().map(copy)
                })
            })
        }
    }
}
