//! Puts pieces into the order of their places, by a walk over the tree of their runs.
//!
//! Paths are long, so a comparison sort would read the same steps again and again. The walk sorts only the contents of each run.

use alloc::vec::Vec;
use core::ops::Range;

use super::paths::{Path, Paths};
use super::piece::Listed;
use super::place::Step;

/// A path at one depth: its step, or the index of the letter where the path ends. Places sort as their levels do.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Level(u128);

/// Maps signed numbers to unsigned ones in the same order.
const SIGN: u32 = 1 << 31;

impl Level {
    /// It has the lowest turn, which no run has. So it sorts before the runs of its rank.
    const fn letter(index: i32) -> Self {
        Self::child(Step { rank: index, owner: 0, turn: i32::MIN, session: 0 })
    }

    const fn child(Step { rank, owner, turn, session }: Step) -> Self {
        let (rank, turn) = (rank.cast_unsigned() ^ SIGN, turn.cast_unsigned() ^ SIGN);
        Self((rank as u128) << 96 | (owner as u128) << 64 | (turn as u128) << 32 | session as u128)
    }

    const fn rank(self) -> i32 {
        ((self.0 >> 96) as u32 ^ SIGN).cast_signed()
    }
}

/// The number of a run, or of a piece after all runs. The root is in no run, so its number ends a list.
type Item = u32;

struct Walk<'w, 'a> {
    paths: &'w Paths,
    pieces: &'w [Listed<'a>],
    /// The contents of each run as a linked list: its first item, and the item after each.
    first: Vec<Item>,
    next: Vec<Item>,
    /// For each run on the way down, its sorted contents.
    stack: Vec<(Level, Item)>,
    twins: Vec<Listed<'a>>,
    visit: &'w mut dyn FnMut(Listed<'a>),
}

/// Visits the letters in order, in parts that no other piece interrupts. Returns the pieces that share a place with a visited one.
///
/// The visited parts of one run have the same [`Path`].
pub(super) fn in_order<'a>(
    paths: &Paths,
    pieces: &[Listed<'a>],
    visit: &mut dyn FnMut(Listed<'a>),
) -> Vec<Listed<'a>> {
    let (runs, items) = (paths.len(), paths.len() + pieces.len());
    let (mut first, mut next) = (alloc::vec![0; runs], alloc::vec![0; items]);
    for (piece, item) in pieces.iter().zip(runs..items).rev() {
        let (mut path, mut item) = (piece.place.run, Item::try_from(item).expect("they fit in memory"));
        // A run joins the list of its parent when it gets its first item.
        loop {
            let before = core::mem::replace(&mut first[path.0 as usize], item);
            next[item as usize] = before;
            let Some(node) = paths.last(path).filter(|_| before == 0) else { break };
            (item, path) = (path.0, node.parent);
        }
    }
    let stack = alloc::vec![(Level::letter(0), 0)];
    let mut walk = Walk { paths, pieces, first, next, stack, twins: Vec::new(), visit };
    walk.run(0..1);
    walk.twins
}

impl<'a> Walk<'_, 'a> {
    fn piece(&self, item: Item) -> Option<&Listed<'a>> {
        self.pieces.get((item as usize).wrapping_sub(self.first.len()))
    }

    /// Visits a run and all below it. `copies` are the items of the stack that name it.
    fn run(&mut self, copies: Range<usize>) {
        let (path, first) = (Path(self.stack[copies.start].1), self.stack.len());
        copies.for_each(|copy| self.gather(self.stack[copy].1));
        self.stack[first..].sort_unstable_by_key(|item| item.0);
        // What is left of the run's last piece, and the index after it.
        let (mut open, mut end, mut at): (Option<Listed<'a>>, _, _) = (None, i32::MIN, first);
        while let Some((level, item)) = self.stack.get(at).copied() {
            let (rank, from) = (level.rank(), at);
            at += 1;
            if let Some(piece) = self.piece(item).map(|piece| piece.with_run(path)) {
                if rank < end {
                    self.twins.push(piece);
                } else {
                    end = rank + piece.count;
                    open.replace(piece).into_iter().for_each(&mut *self.visit);
                }
                continue;
            }
            let before = open.take_if(|_| end <= rank + 1).or_else(|| {
                let rest = open.as_mut().filter(|rest| rest.place.index <= rank)?;
                Some(rest.take(rank + 1 - rest.place.index))
            });
            before.into_iter().for_each(&mut *self.visit);
            at += self.stack[at..].iter().take_while(|item| item.0 == level).count();
            // Most runs are one piece.
            let only = self.first[item as usize];
            match self.piece(only).filter(|_| at - from == 1 && self.next[only as usize] == 0).copied() {
                Some(piece) => (self.visit)(piece),
                None => self.run(from..at),
            }
        }
        open.into_iter().for_each(&mut *self.visit);
        self.stack.truncate(first);
    }

    /// Adds the contents of a run to the stack.
    fn gather(&mut self, run: Item) {
        let mut item = self.first[run as usize];
        while item != 0 {
            let level = match self.piece(item) {
                Some(piece) => Level::letter(piece.place.index),
                None => Level::child(self.paths.last(Path(item)).expect("the root is in no run").step),
            };
            self.stack.push((level, item));
            item = self.next[item as usize];
        }
    }
}
