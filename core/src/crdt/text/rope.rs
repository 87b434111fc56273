//! Letters in the order of their places, in leaves of about a kilobyte. Each place holds at most one letter.
//!
//! A lookup by position walks the leaves from the last one used, because people edit near their last edit.

use alloc::string::String;
use alloc::vec::Vec;
use core::cell::Cell;

use super::leaf::{LEAF_BYTES, LEAF_SPANS, Leaf, Span};
use super::piece::{Id, Piece, boundary, byte_of, narrow, wide};
use super::place::{At, Run, is_same};
use super::size::{Size, Unit};

/// Most bytes that a leaf takes at once.
pub(super) const SHORT: usize = LEAF_BYTES / 2;

/// Points at a letter, or at the end of the text. It is valid until the next change.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Pos {
    leaf: usize,
    span: usize,
    /// The letters and the bytes before it in its span.
    skip: (i32, usize),
    /// The bytes before it in its leaf.
    byte: usize,
}

#[derive(Clone, Debug)]
pub(super) struct Rope {
    /// Only the sole leaf may be empty.
    leaves: Vec<Leaf>,
    size: Size,
    /// The last leaf used, and the size of those before it.
    near: Cell<(usize, Size)>,
}

impl Default for Rope {
    fn default() -> Self {
        alloc::vec![Leaf::default()].into()
    }
}

impl From<Vec<Leaf>> for Rope {
    fn from(leaves: Vec<Leaf>) -> Self {
        Self { size: sum(&leaves), leaves, near: Cell::default() }
    }
}

fn sum(leaves: &[Leaf]) -> Size {
    leaves.iter().fold(Size::default(), |sum, leaf| sum + leaf.size)
}

/// Reads.
impl Rope {
    pub(super) const fn size(&self) -> Size {
        self.size
    }

    /// An estimate of the bytes that it takes in memory.
    pub(super) fn memory(&self) -> usize {
        self.size[Unit::Bytes] + self.leaves.len() * LEAF_SPANS * 96
    }

    /// The letter at a position. `None` beyond the end, and inside of a letter.
    #[inline]
    pub(super) fn seek(&self, unit: Unit, position: usize) -> Option<Pos> {
        let (mut number, mut before) = self.near.get();
        while position < before[unit] {
            number -= 1;
            before = before - self.leaves[number].size;
        }
        while number + 1 < self.leaves.len() && position >= before[unit] + self.leaves[number].size[unit] {
            before = before + self.leaves[number].size;
            number += 1;
        }
        self.near.set((number, before));
        let (leaf, mut byte) = (&self.leaves[number], position - before[unit]);
        if leaf.size[unit] != leaf.text.len() {
            let (mut letters, mut left) = (leaf.text.chars(), byte);
            while left > 0 {
                left = left.checked_sub(unit.width(letters.next()?))?;
            }
            byte = leaf.text.len() - letters.as_str().len();
        }
        if !leaf.text.is_char_boundary(byte) {
            return None;
        }
        let mut inside = byte;
        for (index, span) in leaf.spans.iter().enumerate() {
            if inside < span.bytes {
                let is_ascii = span.bytes == wide(span.count);
                let letters = if is_ascii { inside } else { leaf.text[byte - inside..byte].chars().count() };
                return Some(Pos { leaf: number, span: index, skip: (narrow(letters), inside), byte });
            }
            inside -= span.bytes;
        }
        Some(self.end())
    }

    /// The first letter whose place is not before `at`.
    pub(super) fn find(&self, at: At<'_>) -> Pos {
        let is_before = |span: &Span| span.at(span.count - 1) < at;
        let number = self.leaves.partition_point(|leaf| leaf.spans.last().is_none_or(is_before));
        let Some(leaf) = self.leaves.get(number) else { return self.end() };
        let index = leaf.spans.partition_point(is_before);
        let (span, start) = (&leaf.spans[index], leaf.spans[..index].iter().map(|span| span.bytes).sum());
        let first = Pos { leaf: number, span: index, skip: (0, 0), byte: start };
        self.forward(first, at.index_in(&span.run).max(span.index) - span.index)
    }

    /// The first letters of a run within `from..end`: where they begin, and how many follow each other there.
    pub(super) fn find_in(&self, run: &Run, mut from: i32, end: i32) -> Option<(Pos, i32)> {
        while from < end {
            let pos = self.find(At { run, index: from });
            let at = self.place(pos)?;
            if is_same(at.run, run) {
                return (at.index < end).then(|| (pos, self.rest(pos).min(end - at.index)));
            }
            from = at.index_in(run);
        }
        None
    }

    #[inline]
    pub(super) fn end(&self) -> Pos {
        let (number, leaf) = (self.leaves.len() - 1, &self.leaves[self.leaves.len() - 1]);
        Pos { leaf: number, span: leaf.spans.len(), skip: (0, 0), byte: leaf.text.len() }
    }

    /// Moves over at most the [rest](Self::rest) of a span.
    #[inline]
    pub(super) fn forward(&self, pos: Pos, count: i32) -> Pos {
        let (bytes, leaf) = (self.letters(pos, count).len(), &self.leaves[pos.leaf]);
        let next = Pos { skip: (pos.skip.0 + count, pos.skip.1 + bytes), byte: pos.byte + bytes, ..pos };
        match next {
            next if count < self.rest(pos) => next,
            next if next.byte == leaf.text.len() && pos.leaf + 1 < self.leaves.len() => {
                Pos { leaf: pos.leaf + 1, ..Pos::default() }
            }
            next => Pos { span: pos.span + 1, skip: (0, 0), ..next },
        }
    }

    /// The size of the text before a letter.
    pub(super) fn before(&self, pos: Pos) -> Size {
        self.reach(pos.leaf) + Size::of(&self.leaves[pos.leaf].text[..pos.byte])
    }

    #[inline]
    pub(super) fn place(&self, pos: Pos) -> Option<At<'_>> {
        self.leaves[pos.leaf].spans.get(pos.span).map(|span| span.at(pos.skip.0))
    }

    /// The place of the previous letter.
    #[inline]
    pub(super) fn place_before(&self, pos: Pos) -> Option<At<'_>> {
        let spans = &self.leaves[pos.leaf].spans;
        let span = match (pos.skip.0, pos.span) {
            (0, 0) => self.leaves[pos.leaf.checked_sub(1)?].spans.last()?,
            (0, span) => &spans[span - 1],
            (skip, span) => return Some(spans[span].at(skip - 1)),
        };
        Some(span.at(span.count - 1))
    }

    /// How many letters of its span follow, with this one.
    #[inline]
    pub(super) fn rest(&self, pos: Pos) -> i32 {
        self.leaves[pos.leaf].spans[pos.span].count - pos.skip.0
    }

    /// At most the [rest](Self::rest) of a span.
    #[inline]
    pub(super) fn piece(&self, pos: Pos, count: i32) -> Piece<&str> {
        let span = &self.leaves[pos.leaf].spans[pos.span];
        Piece { id: self.id(pos), place: span.at(pos.skip.0).owned(), count, text: self.letters(pos, count) }
    }

    /// The id of a letter.
    #[inline]
    pub(super) fn id(&self, pos: Pos) -> Id {
        self.leaves[pos.leaf].spans[pos.span].id + wide(pos.skip.0) as Id
    }

    #[inline]
    fn letters(&self, pos: Pos, count: i32) -> &str {
        let leaf = &self.leaves[pos.leaf];
        let rest = &leaf.text[pos.byte..pos.byte + leaf.spans[pos.span].bytes - pos.skip.1];
        &rest[..byte_of(rest, wide(self.rest(pos)), wide(count))]
    }

    pub(super) fn slice(&self, from: Pos, end: Pos) -> String {
        let mut text = String::with_capacity((self.before(end) - self.before(from))[Unit::Bytes]);
        for (leaf, number) in self.leaves[from.leaf..=end.leaf].iter().zip(from.leaf..) {
            let start = if number == from.leaf { from.byte } else { 0 };
            text.push_str(&leaf.text[start..if number == end.leaf { end.byte } else { leaf.text.len() }]);
        }
        text
    }

    /// Makes a leaf the last one used. Returns the size of those before it.
    #[inline]
    fn reach(&self, leaf: usize) -> Size {
        let (number, before) = self.near.get();
        if number == leaf {
            return before;
        }
        let before = match leaf < number {
            true => before - sum(&self.leaves[leaf..number]),
            false => before + sum(&self.leaves[number..leaf]),
        };
        self.near.set((leaf, before));
        before
    }
}

/// Changes.
impl Rope {
    /// Inserts letters whose places all lie between `pos` and the letter before it.
    ///
    /// If they only lengthen a span, it returns where to insert after them.
    #[inline]
    pub(super) fn insert(&mut self, mut pos: Pos, piece: &Piece<&str>) -> Option<Pos> {
        if piece.text.len() > SHORT {
            self.insert_long(piece.clone());
            return None;
        }
        if pos.byte == 0 && pos.leaf > 0 {
            let leaf = &self.leaves[pos.leaf - 1];
            pos = Pos { leaf: pos.leaf - 1, span: leaf.spans.len(), skip: (0, 0), byte: leaf.text.len() };
        }
        let leaf = &mut self.leaves[pos.leaf];
        pos = Pos { span: leaf.cut(pos.span, pos.skip), skip: (0, 0), ..pos };
        let is_continued = leaf.is_continued(pos.span, piece);
        if !is_continued {
            leaf.spans.insert(pos.span, Span::of(Piece { count: 0, text: "", ..piece.clone() }));
            pos.span += 1;
        }
        (self.lengthen(&mut pos, piece.count, piece.text) && is_continued).then_some(pos)
    }

    /// Adds at most [`SHORT`] bytes to the span that ends at `pos`, and moves `pos` after them. Returns whether it is still valid.
    #[inline]
    pub(super) fn lengthen(&mut self, pos: &mut Pos, count: i32, text: &str) -> bool {
        self.reach(pos.leaf);
        let (leaf, size) = (&mut self.leaves[pos.leaf], Size::of(text));
        let span = &mut leaf.spans[pos.span - 1];
        (span.count, span.bytes) = (span.count + count, span.bytes + text.len());
        leaf.text.insert_str(pos.byte, text);
        (leaf.size, self.size, pos.byte) = (leaf.size + size, self.size + size, pos.byte + text.len());
        let is_too_large = leaf.is_too_large();
        if is_too_large {
            self.split(pos.leaf);
        }
        !is_too_large
    }

    fn insert_long(&mut self, mut rest: Piece<&str>) {
        while rest.count > 0 {
            let part = rest.take_bytes(SHORT);
            self.insert(self.find(part.place.at()), &part);
        }
    }

    /// Removes at most the [rest](Self::rest) of a span.
    #[inline]
    pub(super) fn remove(&mut self, pos: Pos, count: i32) {
        let size = Size::of(self.letters(pos, count));
        let (before, bytes) = (self.reach(pos.leaf), size[Unit::Bytes]);
        let leaf = &mut self.leaves[pos.leaf];
        let span = &mut leaf.spans[pos.span];
        if count == span.count {
            leaf.spans.remove(pos.span);
        } else if pos.skip.0 + count == span.count {
            (span.count, span.bytes) = pos.skip;
        } else {
            let index = leaf.cut(pos.span, pos.skip);
            leaf.spans[index].drop_first((count, bytes));
        }
        leaf.text.drain(pos.byte..pos.byte + bytes);
        (leaf.size, self.size) = (leaf.size - size, self.size - size);
        if leaf.spans.is_empty() && self.leaves.len() > 1 {
            self.leaves.remove(pos.leaf);
            if pos.leaf == self.leaves.len() {
                self.near.set((pos.leaf - 1, before - self.leaves[pos.leaf - 1].size));
            }
        } else if self.leaves[pos.leaf].is_too_large() {
            self.split(pos.leaf);
        }
    }

    /// Halves a leaf that is too large.
    fn split(&mut self, number: usize) {
        let leaf = &mut self.leaves[number];
        let (index, byte) = if leaf.text.len() > LEAF_BYTES {
            let byte = boundary(&leaf.text, leaf.text.len() / 2);
            let (mut index, mut inside) = (0, byte);
            while inside >= leaf.spans[index].bytes {
                (inside, index) = (inside - leaf.spans[index].bytes, index + 1);
            }
            let letters = leaf.text[byte - inside..byte].chars().count();
            (leaf.cut(index, (narrow(letters), inside)), byte)
        } else {
            (LEAF_SPANS / 2, leaf.spans[..LEAF_SPANS / 2].iter().map(|span| span.bytes).sum())
        };
        let (spans, text) = (leaf.spans.split_off(index), leaf.text.split_off(byte));
        let size = Size::of(&text);
        leaf.size = leaf.size - size;
        leaf.text.shrink_to(LEAF_BYTES / 2);
        self.leaves.insert(number + 1, Leaf { spans: spans.into(), text, size });
    }
}
