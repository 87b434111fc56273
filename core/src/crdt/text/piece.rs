//! The facts that rows state, and their sum.

use alloc::string::String;
use alloc::vec::Vec;
use core::ops::Range;

use super::paths::{Path, Paths, Walker};
use super::place::{At, Place, Run, Step, is_same};
use crate::planted::TextRule;

/// Identifies a letter: its session, then its number in the lowest 32 bits.
pub(super) type Id = u128;

/// Letters with consecutive ids and indexes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Piece<T, R = Run> {
    pub(super) id: Id,
    pub(super) place: Place<R>,
    /// The number of letters.
    pub(super) count: i32,
    pub(super) text: T,
}

/// A piece as a row lists it.
pub(super) type Listed<'a> = Piece<&'a str, Path>;

/// A piece as a row is written from it.
pub(super) type Written<'a> = Piece<&'a str, &'a [Step]>;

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

impl<T, R> Piece<T, R> {
    pub(super) const fn ids(&self) -> Range<Id> {
        self.id..self.id + self.count.unsigned_abs() as Id
    }
}

impl Piece<String> {
    pub(super) fn borrowed(&self) -> Piece<&str> {
        Piece { id: self.id, place: self.place.clone(), count: self.count, text: &self.text }
    }
}

impl Piece<&str> {
    pub(super) fn written(&self) -> Written<'_> {
        self.with_run(&self.place.run)
    }
}

impl<'a> Listed<'a> {
    /// The same letters with their whole path.
    pub(super) fn resolved(&self, walker: &mut Walker<'_>) -> Piece<&'a str> {
        self.with_run(walker.run(self.place.run))
    }

    /// Whether both are the same letters with the same ids at the same places.
    fn is_equal(&self, other: &Self, paths: &Paths) -> bool {
        self.with_run(()) == other.with_run(()) && paths.is_same(self.place.run, other.place.run)
    }
}

impl<'a, R: Clone> Piece<&'a str, R> {
    /// The same letters, with another form of their run.
    #[inline]
    pub(super) const fn with_run<S>(&self, run: S) -> Piece<&'a str, S> {
        Piece {
            id: self.id,
            place: Place { run, index: self.place.index },
            count: self.count,
            text: self.text,
        }
    }

    /// Removes the first `count` letters, and returns them.
    #[inline]
    pub(super) fn take(&mut self, count: i32) -> Self {
        let (id, place) = (self.id, self.place.clone());
        Self { id, place, count, text: self.skip(count) }
    }

    /// Removes the first `count` letters, and returns their text.
    #[inline]
    fn skip(&mut self, count: i32) -> &'a str {
        let (text, rest) = self.text.split_at(byte_of(self.text, wide(self.count), wide(count)));
        self.id += wide(count) as Id;
        self.place.index += count;
        (self.count, self.text) = (self.count - count, rest);
        text
    }

    /// Keeps only the first `count` letters.
    #[inline]
    fn truncate(&mut self, count: i32) {
        (self.text, self.count) = (&self.text[..byte_of(self.text, wide(self.count), wide(count))], count);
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

    fn part(&self, ids: &Range<Id>) -> Self {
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

/// What some rows state. Their runs are in a [`Paths`].
#[derive(Clone, Debug, Default)]
pub(super) struct Facts<'a> {
    pub(super) letters: Vec<Listed<'a>>,
    pub(super) deleted: Vec<Range<Id>>,
}

/// Sorts ids, each with a number below 2^32. An id has 96 bits, so a pair is one integer.
fn sorted_pairs(pairs: impl Iterator<Item = (Id, u128)>) -> impl Iterator<Item = (Id, u128)> {
    let mut packed: Vec<u128> = pairs.map(|(id, number)| id << 32 | number).collect();
    packed.sort();
    packed.into_iter().map(|pair| (pair >> 32, pair & 0xffff_ffff))
}

/// Sorts the ids of pieces or deletions, and joins those that touch.
pub(super) fn united(ranges: impl Iterator<Item = Range<Id>>) -> Vec<Range<Id>> {
    joined(
        sorted_pairs(ranges.map(|ids| (ids.start, ids.end - ids.start)))
            .map(|(id, count)| id..id + count)
            .collect(),
    )
}

/// Joins sorted ranges that touch.
pub(super) fn joined(mut ranges: Vec<Range<Id>>) -> Vec<Range<Id>> {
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

/// The parts of `ids` that lie inside of the [united] ranges.
fn within(ids: Range<Id>, ranges: &[Range<Id>]) -> impl Iterator<Item = Range<Id>> {
    overlapping(ranges, &ids).iter().map(move |range| range.start.max(ids.start)..range.end.min(ids.end))
}

/// The letters whose ids lie outside of the [united] ranges. Their order may change.
pub(super) fn outside<'a>(mut letters: Vec<Listed<'a>>, ranges: &[Range<Id>]) -> Vec<Listed<'a>> {
    let (mut parts, mut next) = (Vec::new(), 0);
    letters.retain_mut(|piece| {
        // The first range that ends after the piece begins. Within a page it is near the previous one.
        let is_passed = |range: &Range<Id>| range.end <= piece.id;
        next += ranges[next..].iter().take(4).take_while(|range| is_passed(range)).count();
        if ranges.get(next).is_some_and(is_passed) || !ranges[..next].last().is_none_or(is_passed) {
            next = ranges.partition_point(is_passed);
        }
        for range in &ranges[next..] {
            if range.start >= piece.ids().end {
                break;
            }
            if range.end >= piece.ids().end {
                piece.truncate(narrow(range.start.saturating_sub(piece.id)));
                break;
            }
            if range.start > piece.id {
                parts.push(piece.take(narrow(range.start - piece.id)));
            }
            piece.skip(narrow(range.end - piece.id));
        }
        piece.count > 0
    });
    letters.append(&mut parts);
    letters
}

/// The ids that are the same letters at the same places in two [sums](Facts::summed).
pub(super) fn unchanged<'a>(paths: &Paths, before: &[Listed<'a>], after: &[Listed<'a>]) -> Vec<Range<Id>> {
    let (mut same, mut before, mut after) = (Vec::new(), before, after);
    while let ([one, ..], [other, ..]) = (before, after) {
        let both = one.id.max(other.id)..one.ids().end.min(other.ids().end);
        if !both.is_empty() && one.part(&both).is_equal(&other.part(&both), paths) {
            same.push(both);
        }
        if one.ids().end <= other.ids().end { before = &before[1..] } else { after = &after[1..] }
    }
    joined(same)
}

/// Lists each id of sorted pieces once. If rows disagree about a letter, the lowest place and letter win, so compaction changes nothing.
fn once<'a>(paths: &Paths, pieces: Vec<Listed<'a>>) -> Vec<Listed<'a>> {
    let (mut all, mut walker) = (Vec::<Listed<'a>>::with_capacity(pieces.len()), paths.walker());
    for mut new in pieces {
        let first = all.partition_point(|piece| piece.ids().end <= new.id);
        for mut old in all.split_off(first) {
            all.push(old.take(narrow(new.id.saturating_sub(old.id)).min(old.count)));
            let both = old.count.min(new.count);
            let [mut one, mut other] = [old.take(both), new.take(both)];
            while one.count > 0 && !one.is_equal(&other, paths) {
                let letters = [one.take(1), other.take(1)];
                let [own, others] = letters.map(|letter| letter.resolved(&mut walker));
                all.push(letters[usize::from((others.place.at(), others.text) < (own.place.at(), own.text))]);
            }
            all.extend([one, old]);
        }
        all.push(new);
        all.extract_if(first.., |piece| piece.count == 0).for_each(drop);
    }
    all
}

/// The letters that are not deleted. `deleted` is [united].
fn undeleted<'a>(letters: Vec<Listed<'a>>, deleted: &[Range<Id>]) -> Vec<Listed<'a>> {
    if TextRule::DeletionsWin.is_kept() { outside(letters, deleted) } else { letters }
}

fn by_id<'l, 'a>(letters: &'l [Listed<'a>]) -> impl Iterator<Item = &'l Listed<'a>> {
    sorted_pairs(letters.iter().map(|piece| piece.id).zip(0..)).map(|(_, at)| &letters[wide(narrow(at))])
}

fn is_before(one: &Listed<'_>, next: &Listed<'_>) -> bool {
    one.ids().end <= next.id
}

/// Sorts letters by id, and lists each id once.
fn sorted<'a>(paths: &Paths, letters: &[Listed<'a>]) -> Vec<Listed<'a>> {
    let letters: Vec<Listed<'a>> = by_id(letters).copied().collect();
    if letters.is_sorted_by(is_before) { letters } else { once(paths, letters) }
}

impl<'a> Facts<'a> {
    /// No facts yet, with room for those that rows of this size usually state.
    pub(super) fn for_bytes(bytes: usize) -> Self {
        let count = (bytes / 16).min(1 << 15);
        Self { letters: Vec::with_capacity(count), deleted: Vec::with_capacity(count / 2) }
    }

    /// The live letters and the deleted ids, each once and sorted by id.
    pub(super) fn summed(self, paths: &Paths) -> Self {
        let deleted = united(self.deleted.into_iter());
        Self { letters: sorted(paths, &undeleted(self.letters, &deleted)), deleted }
    }

    /// The letters of [`Facts::summed`] in any order. It sorts only their ids, unless some are listed twice.
    pub(super) fn live(self, paths: &Paths) -> Vec<Listed<'a>> {
        let letters = undeleted(self.letters, &united(self.deleted.into_iter()));
        let is_once = by_id(&letters).is_sorted_by(|one, next| is_before(one, next));
        if is_once { letters } else { sorted(paths, &letters) }
    }

    /// The facts about the ids inside of the [united] ranges.
    pub(super) fn inside(&self, ranges: &[Range<Id>]) -> Self {
        let parts = |piece| within(Piece::ids(piece), ranges).map(|part| piece.part(&part));
        Self {
            letters: self.letters.iter().flat_map(parts).collect(),
            deleted: self.deleted.iter().flat_map(|ids| within(ids.clone(), ranges)).collect(),
        }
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

#[cfg(test)]
mod tests {
    use alloc::collections::BTreeSet;

    use rejoin_testkit::properties;

    use super::*;

    /// The letter of each id, with one to four bytes.
    const LETTERS: &str = "aä€😀bcdöefgh€ijklmn😀opqrstüvwxyz0123456789";

    fn ids(&(start, count): &(u8, u8)) -> Range<Id> {
        Id::from(start % 32)..Id::from(start % 32 + 1 + count % 7)
    }

    fn letters(pieces: &[Listed<'_>]) -> Vec<(Id, i32, char)> {
        let of = |piece: &Listed<'_>| {
            assert_eq!((piece.count > 0, wide(piece.count)), (true, piece.text.chars().count()));
            let numbered = piece.ids().zip(piece.place.index..).zip(piece.text.chars());
            numbered.map(|((id, index), letter)| (id, index, letter)).collect::<Vec<_>>()
        };
        pieces.iter().flat_map(of).collect()
    }

    properties! {
        fn a_letter_is_live_once_if_it_is_listed_and_not_deleted(listed: Vec<(u8, u8)>, deleted: Vec<(u8, u8)>) -> bool {
            let (listed, deleted) = (&listed[..listed.len() % 6], &deleted[..deleted.len() % 8]);
            let (place, paths) = (Place { run: Path::default(), index: 5 }, Paths::default());
            let all = Piece { id: 0, place, count: narrow(LETTERS.chars().count()), text: LETTERS };
            let facts = Facts {
                letters: listed.iter().map(|range| all.part(&ids(range))).collect(),
                deleted: deleted.iter().map(ids).collect(),
            };
            let mut expected: BTreeSet<_> = letters(&facts.letters).into_iter().collect();
            expected.retain(|(id, ..)| !facts.deleted.iter().any(|ids| ids.contains(id)));
            let mut live = letters(&facts.clone().live(&paths));
            crate::sort::ascending(&mut live);
            live.iter().eq(&expected) && letters(&facts.summed(&paths).letters) == live
        }
    }
}
