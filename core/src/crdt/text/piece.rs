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

/// The parts of `ids` that lie inside of the [united] ranges.
fn within(ids: Range<Id>, ranges: &[Range<Id>]) -> impl Iterator<Item = Range<Id>> {
    overlapping(ranges, &ids).iter().map(move |range| range.start.max(ids.start)..range.end.min(ids.end))
}

/// The letters whose ids lie outside of the [united] ranges. Their order may change.
pub(super) fn outside<'a>(mut letters: Vec<Piece<&'a str>>, ranges: &[Range<Id>]) -> Vec<Piece<&'a str>> {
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

/// The letters that are not deleted. `deleted` is [united].
fn undeleted<'a>(letters: Vec<Piece<&'a str>>, deleted: &[Range<Id>]) -> Vec<Piece<&'a str>> {
    if TextRule::DeletionsWin.is_kept() { outside(letters, deleted) } else { letters }
}

/// Sorts letters by id, and lists each id once.
fn sorted(mut letters: Vec<Piece<&str>>) -> Vec<Piece<&str>> {
    letters.sort_by_key(|piece| piece.id);
    if letters.is_sorted_by(|one, next| one.ids().end <= next.id) { letters } else { once(letters) }
}

impl<'a> Facts<'a> {
    /// No facts yet, with room for those that rows of this size usually state.
    pub(super) fn for_bytes(bytes: usize) -> Self {
        let count = (bytes / 16).min(1 << 15);
        Self { letters: Vec::with_capacity(count), deleted: Vec::with_capacity(count / 2) }
    }

    /// The live letters and the deleted ids, each once and sorted by id.
    pub(super) fn summed(self) -> Self {
        let deleted = united(self.deleted);
        Self { letters: sorted(undeleted(self.letters, &deleted)), deleted }
    }

    /// The letters of [`Facts::summed`] in any order. It sorts only their ids, unless some are listed twice.
    pub(super) fn live(self) -> Vec<Piece<&'a str>> {
        let letters = undeleted(self.letters, &united(self.deleted));
        // An id has 96 bits, so the lowest 32 bits can hold the count of its piece.
        let mut ids: Vec<u128> =
            letters.iter().map(|piece| piece.id << 32 | wide(piece.count) as u128).collect();
        ids.sort();
        let is_once = ids.is_sorted_by(|one, next| (one >> 32) + (one & 0xffff_ffff) <= next >> 32);
        if is_once { letters } else { sorted(letters) }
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

    fn letters(pieces: &[Piece<&str>]) -> Vec<(Id, i32, char)> {
        let of = |piece: &Piece<&str>| {
            assert_eq!((piece.count > 0, wide(piece.count)), (true, piece.text.chars().count()));
            let numbered = piece.ids().zip(piece.place.index..).zip(piece.text.chars());
            numbered.map(|((id, index), letter)| (id, index, letter)).collect::<Vec<_>>()
        };
        pieces.iter().flat_map(of).collect()
    }

    properties! {
        fn a_letter_is_live_once_if_it_is_listed_and_not_deleted(listed: Vec<(u8, u8)>, deleted: Vec<(u8, u8)>) -> bool {
            let (listed, deleted) = (&listed[..listed.len() % 6], &deleted[..deleted.len() % 8]);
            let place = Place { run: [].into(), index: 5 };
            let all = Piece { id: 0, place, count: narrow(LETTERS.chars().count()), text: LETTERS };
            let facts = Facts {
                letters: listed.iter().map(|range| all.part(&ids(range))).collect(),
                deleted: deleted.iter().map(ids).collect(),
            };
            let mut expected: BTreeSet<_> = letters(&facts.letters).into_iter().collect();
            expected.retain(|(id, ..)| !facts.deleted.iter().any(|ids| ids.contains(id)));
            let mut live = letters(&facts.clone().live());
            live.sort_unstable();
            live.iter().eq(&expected) && letters(&facts.summed().letters) == live
        }
    }
}
