//! Changes of a whole text, and other changes that may need several transactions.
//!
//! Their letters stand in runs that are named by a hash of the change. So the same change gets the same places on every device.

use alloc::collections::VecDeque;
use alloc::string::{String, ToString};
use alloc::vec::Vec;
use core::ops::Range;

use super::diff::hunks;
use super::loaded::LoadedText;
use super::piece::{Piece, narrow, wide};
use super::place::{At, FAR, Place};
use super::rope::Pos;
use super::size::Unit;
use super::wrong;
use crate::id::{cut, domain, hash};
use crate::planted::TextRule;
use crate::row::WriteRows;

/// About the most bytes of a plan that one transaction writes.
const STEP_BYTES: usize = 256 * 1024;
/// What one piece of a plan counts for, besides its letters.
const PIECE_BYTES: usize = 64;

/// A change that is not written yet. It names letters by their places, so other edits may come between its [steps](LoadedText::apply).
#[derive(Debug, Default)]
pub struct Plan {
    /// They are written first, so an interruption loses no letter.
    insertions: VecDeque<Piece<String>>,
    deletions: VecDeque<(Place, i32)>,
}

impl Plan {
    /// Whether all of it is written.
    pub fn is_done(&self) -> bool {
        self.insertions.is_empty() && self.deletions.is_empty()
    }
}

impl LoadedText {
    /// Changes the text to `new` by the smallest change. If two devices make the same change apart, it counts once.
    pub fn set<W: WriteRows>(&mut self, rows: &mut W, new: &str) -> Result<(), W::Error> {
        let mut plan = self.plan_set(rows, new)?;
        while !plan.is_done() {
            self.apply(rows, &mut plan)?;
        }
        Ok(())
    }

    /// Plans a [`LoadedText::set`] of any size.
    pub fn plan_set<W: WriteRows>(&mut self, rows: &mut W, new: &str) -> Result<Plan, W::Error> {
        let hunks = hunks(&self.to_string(), new, char::is_alphanumeric);
        if !TextRule::SetNamesRuns.is_kept() {
            return self.replace_all(rows, Unit::Chars, hunks.into_iter().rev()).map(|()| Plan::default());
        }
        self.plan(rows, Unit::Chars, &hunks)
    }

    /// Plans a [`LoadedText::replace`] of any size. As with `set`, the same change on two devices counts once.
    pub fn plan_replace<W: WriteRows>(
        &mut self,
        rows: &mut W,
        unit: Unit,
        range: Range<usize>,
        text: &str,
    ) -> Result<Plan, W::Error> {
        self.plan(rows, unit, &[(range, text)])
    }

    /// Writes the next part of a plan, which fits into one transaction.
    pub fn apply<W: WriteRows>(&mut self, rows: &mut W, plan: &mut Plan) -> Result<(), W::Error> {
        self.writing(rows, |text, _| {
            let mut bytes = 0;
            while bytes < STEP_BYTES && !plan.is_done() {
                if let Some(piece) = plan.insertions.pop_front() {
                    text.insert_at(piece.borrowed());
                    bytes += piece.text.len() + PIECE_BYTES;
                } else if let Some((first, count)) = plan.deletions.pop_front() {
                    text.delete_at(&first, count);
                    bytes += PIECE_BYTES / 4;
                }
            }
            Ok(())
        })
    }

    fn plan<W: WriteRows>(
        &mut self,
        rows: &mut W,
        unit: Unit,
        hunks: &[(Range<usize>, &str)],
    ) -> Result<Plan, W::Error> {
        // Making room moves letters, so it comes before any place is chosen.
        for (range, text) in hunks.iter().filter(|(_, text)| !text.is_empty()) {
            if self.named_place(self.range(unit, range.clone())?, text).is_none() {
                let find = |this: &Self, pos| this.named_place([pos, this.seek(unit, range.end).ok()?], text);
                self.writing(rows, |this, rows| this.make_room(rows, unit, range.start, &find))?;
            }
        }
        let (mut plan, rope) = (Plan::default(), &self.letters.shown);
        for (range, text) in hunks {
            let [mut pos, end] = self.range(unit, range.clone())?;
            if !text.is_empty() {
                let place = self.named_place([pos, end], text).filter(|_| text.len() < wide(FAR / 2));
                let place = place
                    .ok_or_else(|| wrong("the new text does not fit here: write it in smaller parts"))?;
                let mut rest = Piece { id: 0, place, count: narrow(text.chars().count()), text: *text };
                while rest.count > 0 {
                    let Piece { id, place, count, text } = rest.take_bytes(STEP_BYTES / 16);
                    plan.insertions.push_back(Piece { id, place, count, text: text.into() });
                }
            }
            let mut left = (rope.before(end) - rope.before(pos))[Unit::Chars];
            while left > 0 {
                let count = narrow(wide(rope.rest(pos)).min(left));
                plan.deletions.push_back((rope.piece(pos, count).place, count));
                (pos, left) = (rope.forward(pos, count), left - wide(count));
            }
        }
        Ok(plan)
    }

    fn named_place(&self, [from, end]: [Pos; 2], text: &str) -> Option<Place> {
        let rope = &self.letters.shown;
        let replaced = rope.slice(from, end);
        let parts: Vec<&[u8]> = alloc::vec![text.as_bytes(), &[0xff], replaced.as_bytes()];
        let name = hash(domain::TEXT_RUN, &parts);
        let [owner, session] = [&name[..], &name[4..]].map(|bytes| u32::from_le_bytes(cut(bytes)));
        let first = rope.place(from).filter(|_| from != end).map(At::owned);
        self.place_in([from, end], first.as_ref(), |gap| gap.named(owner, session & !1))
    }
}
