//! The facts that rows state, and their sum.

use alloc::string::String;
use alloc::vec::Vec;
use core::ops::Range;

use super::place::{At, Place, is_same};
use crate::planted::TextRule;

/// Identifies a letter: its session, then its number in the lowest 32 bits.
pub(super) type Id = u128;

/// Letters with consecutive ids and indexes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Piece<T> {
    pub(super) id: Id,
    pub(super) place: Place,
    /// The number of letters.
    pub(super) count: i32,
    pub(super) text: T,
}

/// A count of letters as a length.
#[inline]
pub(super) const fn wide(count: i32) -> usize {
    count.unsigned_abs() as usize
}

/// A number of letters that is known to be small.
#[inline]
pub(super) fn narrow(count: impl TryInto<i32>) -> i32 {
    count.try_into().ok().expect("a piece is short")
}

/// The byte at which a letter of a text with `count` letters begins.
#[inline]
pub(super) fn byte_of(text: &str, count: usize, letter: usize) -> usize {
    match text.len() == count {
        true => letter,
        false => text.char_indices().nth(letter).map_or(text.len(), |(byte, _)| byte),
    }
}

/// The start of the letter that a byte belongs to.
pub(super) fn boundary(text: &str, byte: usize) -> usize {
    (0..=byte).rfind(|byte| text.is_char_boundary(*byte)).unwrap_or(0)
}

impl<T> Piece<T> {
    pub(super) const fn ids(&self) -> Range<Id> {
        self.id..self.id + self.count.unsigned_abs() as Id
    }
}

impl Piece<String> {
    pub(super) fn borrowed(&self) -> Piece<&str> {
        Piece { id: self.id, place: self.place.clone(), count: self.count, text: &self.text }
    }
}

impl<'a> Piece<&'a str> {
    /// Removes the first `count` letters, and returns them.
    #[inline]
    pub(super) fn take(&mut self, count: i32) -> Self {
        let (text, rest) = self.text.split_at(byte_of(self.text, wide(self.count), wide(count)));
        let first = Self { id: self.id, place: self.place.clone(), count, text };
        self.id += wide(count) as Id;
        self.place.index += count;
        (self.count, self.text) = (self.count - count, rest);
        first
    }

    /// Like [`Piece::take`] for the letters that fill about `bytes`, and at least one.
    #[inline]
    pub(super) fn take_bytes(&mut self, bytes: usize) -> Self {
        if self.text.len() <= bytes {
            return self.take_all();
        }
        let count = self.text[..boundary(self.text, bytes)].chars().count();
        self.take(narrow(count).max(1))
    }

    #[inline]
    fn take_all(&mut self) -> Self {
        let all = self.clone();
        (self.count, self.text) = (0, "");
        all
    }

    fn part(&self, ids: &Range<Id>) -> Piece<&'a str> {
        let (skip, count) = (narrow(ids.start - self.id), narrow(ids.end - ids.start));
        let rest = &self.text[byte_of(self.text, wide(self.count), wide(skip))..];
        let text = &rest[..byte_of(rest, wide(self.count - skip), wide(count))];
        Piece {
            id: ids.start,
            place: Place { run: self.place.run.clone(), index: self.place.index + skip },
            count,
            text,
        }
    }
}

/// What some rows state.
#[derive(Clone, Debug, Default)]
pub(super) struct Facts<'a> {
    pub(super) letters: Vec<Piece<&'a str>>,
    pub(super) deleted: Vec<Range<Id>>,
}

/// Sorts ranges, and joins those that touch.
pub(super) fn united(mut ranges: Vec<Range<Id>>) -> Vec<Range<Id>> {
    ranges.sort_by_key(|range| range.start);
    ranges.dedup_by(|next, range| {
        let touches = next.start <= range.end;
        if touches {
            range.end = range.end.max(next.end);
        }
        touches
    });
    ranges
}

/// The [united] ranges that overlap `ids`.
pub(super) fn overlapping<'a>(ranges: &'a [Range<Id>], ids: &Range<Id>) -> &'a [Range<Id>] {
    let ranges = &ranges[ranges.partition_point(|range| range.end <= ids.start)..];
    &ranges[..ranges.iter().take_while(|range| range.start < ids.end).count()]
}

/// Visits the parts of `ids` that lie inside of the [united] ranges, or else those outside.
fn cut(ids: Range<Id>, ranges: &[Range<Id>], is_inside: bool, visit: &mut dyn FnMut(Range<Id>)) {
    let mut from = ids.start;
    for range in overlapping(ranges, &ids).iter().chain([&(ids.end..ids.end)]) {
        let inside = range.start.max(ids.start)..range.end.min(ids.end);
        let part = if is_inside { inside.clone() } else { from..inside.start };
        from = inside.end;
        if !part.is_empty() {
            visit(part);
        }
    }
}

/// The letters whose ids lie outside of the [united] ranges.
pub(super) fn outside<'a>(letters: Vec<Piece<&'a str>>, ranges: &[Range<Id>]) -> Vec<Piece<&'a str>> {
    if ranges.is_empty() {
        return letters;
    }
    let (mut kept, mut next) = (Vec::with_capacity(letters.len() + letters.len().min(ranges.len())), 0);
    for piece in letters {
        // The first range that ends after the piece begins. For sorted letters it is near the previous one.
        let is_passed = |range: &Range<Id>| range.end <= piece.id;
        next += ranges[next..].iter().take(4).take_while(|range| is_passed(range)).count();
        if ranges.get(next).is_some_and(is_passed) || !ranges[..next].last().is_none_or(is_passed) {
            next = ranges.partition_point(is_passed);
        }
        let count = ranges[next..].iter().take_while(|range| range.start < piece.ids().end).count();
        if count == 0 {
            kept.push(piece);
        } else {
            cut(piece.ids(), &ranges[next..next + count], false, &mut |part| kept.push(piece.part(&part)));
        }
    }
    kept
}

/// The ids that are the same letters at the same places in two [sums](Facts::summed).
pub(super) fn unchanged(before: &[Piece<&str>], after: &[Piece<&str>]) -> Vec<Range<Id>> {
    let (mut same, mut before, mut after) = (Vec::new(), before, after);
    while let ([one, ..], [other, ..]) = (before, after) {
        let both = one.id.max(other.id)..one.ids().end.min(other.ids().end);
        if !both.is_empty() && one.part(&both) == other.part(&both) {
            same.push(both);
        }
        if one.ids().end <= other.ids().end { before = &before[1..] } else { after = &after[1..] }
    }
    united(same)
}

/// Lists each id of sorted pieces once. If rows disagree about a letter, the lowest place and letter win, so compaction changes nothing.
fn once(pieces: Vec<Piece<&str>>) -> Vec<Piece<&str>> {
    let mut all: Vec<Piece<&str>> = Vec::with_capacity(pieces.len());
    for mut new in pieces {
        let first = all.partition_point(|piece| piece.ids().end <= new.id);
        for mut old in all.split_off(first) {
            all.push(old.take(narrow(new.id.saturating_sub(old.id)).min(old.count)));
            let both = old.count.min(new.count);
            let [mut one, mut other] = [old.take(both), new.take(both)];
            while one.count > 0 && one != other {
                let letters = [one.take(1), other.take(1)];
                all.extend(
                    letters
                        .into_iter()
                        .min_by(|one, other| (one.place.at(), one.text).cmp(&(other.place.at(), other.text))),
                );
            }
            all.extend([one, old]);
        }
        all.push(new);
        all.extract_if(first.., |piece| piece.count == 0).for_each(drop);
    }
    all
}

impl Facts<'_> {
    /// No facts yet, with room for those that rows of this size usually state.
    pub(super) fn for_bytes(bytes: usize) -> Self {
        let count = (bytes / 16).min(1 << 15);
        Self { letters: Vec::with_capacity(count), deleted: Vec::with_capacity(count / 2) }
    }

    /// The live letters and the deleted ids, each once and sorted by id.
    pub(super) fn summed(mut self) -> Self {
        self.letters.sort_by_key(|piece| piece.id);
        if !self.letters.is_sorted_by(|one, next| one.ids().end <= next.id) {
            self.letters = once(self.letters);
        }
        let deleted = united(self.deleted);
        let removed = if TextRule::DeletionsWin.is_kept() { &deleted[..] } else { &[] };
        Self { letters: outside(self.letters, removed), deleted }
    }

    /// The facts about the ids inside of the [united] ranges.
    pub(super) fn inside(&self, ranges: &[Range<Id>]) -> Self {
        let mut letters = Vec::new();
        for piece in &self.letters {
            cut(piece.ids(), ranges, true, &mut |part| letters.push(piece.part(&part)));
        }
        Self { letters, deleted: self.cut_deleted(ranges, true) }
    }

    /// The facts about all other ids.
    pub(super) fn outside(self, ranges: &[Range<Id>]) -> Self {
        Self { deleted: self.cut_deleted(ranges, false), letters: outside(self.letters, ranges) }
    }

    fn cut_deleted(&self, ranges: &[Range<Id>], is_inside: bool) -> Vec<Range<Id>> {
        let mut deleted = Vec::with_capacity(if is_inside { 0 } else { self.deleted.len() });
        self.deleted
            .iter()
            .for_each(|ids| cut(ids.clone(), ranges, is_inside, &mut |part| deleted.push(part)));
        deleted
    }

    pub(super) fn ids(&self) -> impl Iterator<Item = Range<Id>> {
        self.letters.iter().map(Piece::ids).chain(self.deleted.iter().cloned())
    }
}

/// Whether the letters at `id` and `place` directly follow those that end at `end` and `last`.
#[inline]
pub(super) fn continues(end: Id, last: At<'_>, id: Id, place: &Place) -> bool {
    end == id && last.index == place.index && is_same(last.run, &place.run)
}
