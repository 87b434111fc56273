//! All live letters of a text, and the edits that a widget needs to follow them.
//!
//! Several letters share a place if two devices made the same change, or restored the same letters. The one with the lowest id shows, and
//! the others wait in further ropes.

use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;

use super::leaf::Packer;
use super::paths::Paths;
use super::piece::{Listed, Piece, wide};
use super::place::Place;
use super::rope::{Pos, Rope};
use super::size::{Size, Unit};
use super::walk::in_order;
use crate::planted::TextRule;

/// One step from an earlier text to a later one.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TextEdit {
    /// The position, in the text after all earlier steps.
    pub at: usize,
    /// How many units to delete there.
    pub delete: usize,
    /// The text to insert there.
    pub insert: String,
}

/// Collects edits, and joins those that follow each other.
#[derive(Debug, Default)]
pub(super) struct Report {
    unit: Unit,
    edits: Vec<TextEdit>,
    /// The letters that the last edit deletes, and where its insertion ends.
    last: (String, usize),
}

impl Report {
    pub(super) fn new(unit: Unit) -> Self {
        Self { unit, ..Self::default() }
    }

    fn add(&mut self, at: Size, deleted: &str, inserted: &str) {
        let at = at[self.unit];
        if self.edits.is_empty() || at != self.last.1 {
            self.close();
            self.edits.push(TextEdit { at, ..TextEdit::default() });
        }
        let edit = self.edits.last_mut().expect("an edit is open");
        edit.delete += Size::of(deleted)[self.unit];
        edit.insert.push_str(inserted);
        self.last.0.push_str(deleted);
        self.last.1 = at + Size::of(inserted)[self.unit];
    }

    /// Drops the last edit if it replaces letters with equal ones.
    fn close(&mut self) {
        let deleted = core::mem::take(&mut self.last.0);
        self.edits.pop_if(|edit| edit.insert == deleted);
    }

    pub(super) fn finish(mut self) -> Vec<TextEdit> {
        self.close();
        self.edits
    }
}

#[derive(Clone, Debug, Default)]
pub(super) struct Letters {
    pub(super) shown: Rope,
    hidden: Vec<Rope>,
}

type Reporting<'a> = Option<&'a mut Report>;

fn owned(piece: &Piece<&str>) -> Piece<String> {
    Piece { id: piece.id, place: piece.place.clone(), count: piece.count, text: piece.text.into() }
}

impl Letters {
    /// Removes letters and adds others. Each must have been added, or not, before.
    pub(super) fn change<'a>(
        &mut self,
        paths: &Arc<Paths>,
        removed: &[Listed<'a>],
        added: &[Listed<'a>],
        mut report: Reporting<'_>,
    ) {
        if self.shown.size() == Size::default() {
            return self.fill(paths, added, report);
        }
        // In the order of the text, so that edits join.
        let [removed, added] = [removed, added].map(|pieces| {
            let (mut parts, mut walker) = (Vec::with_capacity(pieces.len()), paths.walker());
            let twins = in_order(paths, pieces, &mut |part| parts.push(part));
            parts.into_iter().chain(twins).map(move |part| part.resolved(&mut walker))
        });
        let mut added = added.peekable();
        for piece in removed {
            while let Some(new) = added.next_if(|new| new.place.at() < piece.place.at()) {
                self.add(0, new, report.as_deref_mut());
            }
            self.remove(&piece, report.as_deref_mut());
        }
        added.for_each(|new| self.add(0, new, report.as_deref_mut()));
    }

    /// Fills an empty text.
    fn fill(&mut self, paths: &Arc<Paths>, pieces: &[Listed<'_>], report: Reporting<'_>) {
        let (mut packer, mut walker) = (Packer::for_pieces(pieces.len()), paths.walker());
        let twins = in_order(paths, pieces, &mut |part| packer.push(part));
        self.shown = packer.finish(paths.clone()).into();
        twins.iter().for_each(|twin| self.add(0, twin.resolved(&mut walker), None));
        if let Some(report) = report {
            report.add(Size::default(), "", &self.shown.slice(Pos::default(), self.shown.end()));
        }
    }

    fn rope(&mut self, level: usize) -> &mut Rope {
        if level > self.hidden.len() {
            self.hidden.push(Rope::default());
        }
        if level == 0 { &mut self.shown } else { &mut self.hidden[level - 1] }
    }

    /// Adds letters to a rope. Of two letters at a place, the higher id moves on to the next rope.
    pub(super) fn add(&mut self, mut level: usize, piece: Piece<&str>, report: Reporting<'_>) {
        let mut losers = self.add_to(level, piece, report.filter(|_| level == 0));
        while !losers.is_empty() {
            level += 1;
            losers = losers.iter().flat_map(|loser| self.add_to(level, loser.borrowed(), None)).collect();
        }
    }

    fn add_to(
        &mut self,
        level: usize,
        mut rest: Piece<&str>,
        mut report: Reporting<'_>,
    ) -> Vec<Piece<String>> {
        let (rope, mut losers) = (self.rope(level), Vec::new());
        while rest.count > 0 {
            let mut pos = rope.find(rest.place.at());
            let next = rope.place(pos).map_or(i32::MAX, |next| next.index_in(&rest.place.run));
            let free = next.saturating_sub(rest.place.index).min(rest.count);
            let part = rest.take(if free > 0 { free } else { rope.rest(pos).min(rest.count) });
            if free <= 0 {
                let held = owned(&rope.piece(pos, part.count));
                if held.id < part.id {
                    losers.push(owned(&part));
                    continue;
                }
                report.iter_mut().for_each(|report| report.add(rope.before(pos), &held.text, ""));
                rope.remove(pos, part.count);
                losers.push(held);
                pos = rope.find(part.place.at());
            }
            report.iter_mut().for_each(|report| report.add(rope.before(pos), "", part.text));
            rope.insert(pos, &part);
        }
        losers
    }

    fn remove(&mut self, piece: &Piece<&str>, mut report: Reporting<'_>) {
        let (Place { run, index }, end) = (&piece.place, piece.place.index + piece.count);
        for level in (0..=self.hidden.len()).rev() {
            let mut from = *index;
            while let Some((pos, count)) = self.rope(level).find_in(run, from, end) {
                let rope = self.rope(level);
                let held = rope.piece(pos, count);
                from = held.place.index + count;
                if held.id != piece.id + wide(held.place.index - index) as u128 {
                    continue;
                }
                if let Some(report) = report.as_deref_mut().filter(|_| level == 0) {
                    report.add(rope.before(pos), held.text, "");
                }
                let place = held.place;
                rope.remove(pos, count);
                for twin in self.take_hidden(level, &place, count) {
                    if TextRule::HiddenLettersReturn.is_kept() {
                        self.add(level, twin.borrowed(), report.as_deref_mut());
                    }
                }
            }
        }
    }

    /// Removes the letters at some places from the ropes below `level`.
    #[inline]
    pub(super) fn take_hidden(&mut self, level: usize, first: &Place, count: i32) -> Vec<Piece<String>> {
        let mut taken = Vec::new();
        for rope in &mut self.hidden[level..] {
            while let Some((pos, count)) = rope.find_in(&first.run, first.index, first.index + count) {
                taken.push(owned(&rope.piece(pos, count)));
                rope.remove(pos, count);
            }
        }
        taken
    }

    #[inline]
    pub(super) const fn has_hidden(&self) -> bool {
        !self.hidden.is_empty()
    }

    pub(super) fn memory(&self) -> usize {
        self.hidden.iter().chain([&self.shown]).map(Rope::memory).sum()
    }
}
