//! Puts pieces into the order of their places, by a walk over the tree of their runs.
//!
//! Paths are long, and pieces with consecutive ids share most of theirs. So a comparison sort would read the same steps again and again.
//! The walk compares each path once, with the previous one, and moves neighbours down the tree together.

use alloc::vec::Vec;
use core::ops::Range;

use super::piece::Piece;
use super::place::{Step, common};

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

    const fn is_letter(self) -> bool {
        self.0 << 32 == 0
    }
}

struct Walk<'w, 'a> {
    /// Each piece until it is visited.
    pieces: Vec<Option<Piece<&'a str>>>,
    /// How many steps each piece shares with the previous one.
    shared: Vec<usize>,
    /// For each run on the way down, what it contains: its own pieces, and ranges of pieces in one child.
    stack: Vec<(Level, Range<usize>)>,
    twins: Vec<Piece<&'a str>>,
    visit: &'w mut dyn FnMut(Piece<&'a str>),
}

const ONCE: &str = "the walk reaches each piece once";

/// Visits the letters in order, in parts that no other piece interrupts. Returns the pieces that share a place with a visited one.
pub(super) fn in_order<'a>(
    pieces: Vec<Piece<&'a str>>,
    visit: &mut dyn FnMut(Piece<&'a str>),
) -> Vec<Piece<&'a str>> {
    let shared = pieces.windows(2).map(|pair| common(&pair[0].place.run, &pair[1].place.run));
    let (shared, stack) =
        ([0].into_iter().chain(shared).collect(), alloc::vec![(Level::letter(0), 0..pieces.len())]);
    let pieces = pieces.into_iter().map(Some).collect();
    let mut walk = Walk { pieces, shared, stack, twins: Vec::new(), visit };
    walk.run(0..1, 0);
    walk.twins
}

impl<'a> Walk<'_, 'a> {
    /// Visits a run and all below it. `parts` are the items of the stack that lie in it.
    fn run(&mut self, parts: Range<usize>, depth: usize) {
        let first = self.stack.len();
        parts.for_each(|part| self.split(self.stack[part].1.clone(), depth));
        self.stack[first..].sort_by_key(|item| item.0);
        // What is left of the run's last piece, and the index after it.
        let (mut open, mut end, mut at): (Option<Piece<&'a str>>, _, _) = (None, i32::MIN, first);
        while let Some((level, numbers)) = self.stack.get(at).cloned() {
            let (rank, from) = (level.rank(), at);
            at += 1;
            if level.is_letter() {
                let piece = self.pieces[numbers.start].take().expect(ONCE);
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
            if at - from == 1 && numbers.len() == 1 {
                (self.visit)(self.pieces[numbers.start].take().expect(ONCE));
            } else {
                self.run(from..at, depth + 1);
            }
        }
        open.into_iter().for_each(&mut *self.visit);
        self.stack.truncate(first);
    }

    /// Adds pieces to the stack. Neighbours that share their step at `depth` stay one item.
    fn split(&mut self, Range { mut start, end }: Range<usize>, depth: usize) {
        while start < end {
            let count = 1 + self.shared[start + 1..end].iter().take_while(|shared| **shared > depth).count();
            let place = &self.pieces[start].as_ref().expect(ONCE).place;
            let level = place.run.get(depth).map_or(Level::letter(place.index), |step| Level::child(*step));
            self.stack.push((level, start..start + count));
            start += count;
        }
    }
}
