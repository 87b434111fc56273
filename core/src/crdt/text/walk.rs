//! Puts pieces into the order of their places, by a walk over the tree of their runs.
//!
//! Paths are long, and pieces with consecutive ids share most of theirs. So a comparison sort would read the same steps again and again.
//! The walk compares each path once, with the previous one, and moves neighbours down the tree together.

use alloc::vec::Vec;
use core::ops::Range;

use super::piece::Piece;
use super::place::common;

/// A path at one depth: a rank and the rest of its step, or the index of the letter where the path ends. Places sort as their levels do.
type Level = (i32, Option<(u32, i32, u32)>);

struct Walk<'w, 'a> {
    pieces: &'w [Piece<&'a str>],
    /// How many steps each piece shares with the previous one.
    shared: Vec<usize>,
    /// For each run on the way down, what it contains: its own pieces, and ranges of pieces in one child.
    stack: Vec<(Level, Range<usize>)>,
    twins: Vec<Piece<&'a str>>,
    visit: &'w mut dyn FnMut(Piece<&'a str>),
}

/// Visits the letters in order, in parts that no other piece interrupts. Returns the pieces that share a place with a visited one.
pub(super) fn in_order<'a>(
    pieces: &[Piece<&'a str>],
    visit: &mut dyn FnMut(Piece<&'a str>),
) -> Vec<Piece<&'a str>> {
    let shared = pieces.windows(2).map(|pair| common(&pair[0].place.run, &pair[1].place.run));
    let (shared, stack) =
        ([0].into_iter().chain(shared).collect(), alloc::vec![((0, None), 0..pieces.len())]);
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
        while let Some(((rank, child), numbers)) = self.stack.get(at).cloned() {
            let (piece, from) = (&self.pieces[numbers.start], at);
            at += 1;
            if child.is_none() && rank < end {
                self.twins.push(piece.clone());
            } else if child.is_none() {
                end = rank + piece.count;
                open.replace(piece.clone()).into_iter().for_each(&mut *self.visit);
            } else {
                let before = open.take_if(|_| end <= rank + 1).or_else(|| {
                    let rest = open.as_mut().filter(|rest| rest.place.index <= rank)?;
                    Some(rest.take(rank + 1 - rest.place.index))
                });
                before.into_iter().for_each(&mut *self.visit);
                at += self.stack[at..].iter().take_while(|item| item.0 == (rank, child)).count();
                if at - from == 1 && numbers.len() == 1 {
                    (self.visit)(piece.clone());
                } else {
                    self.run(from..at, depth + 1);
                }
            }
        }
        open.into_iter().for_each(&mut *self.visit);
        self.stack.truncate(first);
    }

    /// Adds pieces to the stack. Neighbours that share their step at `depth` stay one item.
    fn split(&mut self, Range { mut start, end }: Range<usize>, depth: usize) {
        while start < end {
            let count = 1 + self.shared[start + 1..end].iter().take_while(|shared| **shared > depth).count();
            let place = &self.pieces[start].place;
            let step =
                place.run.get(depth).map(|step| (step.rank, Some((step.owner, step.turn, step.session))));
            self.stack.push((step.unwrap_or((place.index, None)), start..start + count));
            start += count;
        }
    }
}
