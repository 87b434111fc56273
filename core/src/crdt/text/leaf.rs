//! The leaves of a rope.
//!
//! A loaded text has its letters in order at once. But most leaves are never edited, so a leaf spells out the paths of its spans only when
//! they are first used.

use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::cell::OnceCell;
use core::ops::{Deref, DerefMut, Range};

use super::paths::{Path, Paths};
use super::piece::{Id, Listed, Piece, continues, narrow, wide};
use super::place::{At, Place, Run};
use super::size::Size;

pub(super) const LEAF_SPANS: usize = 32;
pub(super) const LEAF_BYTES: usize = 1024;

/// A [`Piece`] whose letters are in its leaf.
#[derive(Clone, Debug)]
pub(super) struct Span {
    pub(super) id: Id,
    pub(super) run: Run,
    pub(super) index: i32,
    pub(super) count: i32,
    pub(super) bytes: usize,
}

impl Span {
    pub(super) fn of(Piece { id, place: Place { run, index }, count, text }: Piece<&str>) -> Self {
        Self { id, run, index, count, bytes: text.len() }
    }

    pub(super) const fn at(&self, skip: i32) -> At<'_> {
        At { run: &self.run, index: self.index + skip }
    }

    #[inline]
    pub(super) const fn drop_first(&mut self, (count, bytes): (i32, usize)) {
        self.id += wide(count) as Id;
        (self.index, self.count, self.bytes) = (self.index + count, self.count - count, self.bytes - bytes);
    }
}

#[derive(Clone, Debug, Default)]
pub(super) struct Leaf {
    pub(super) spans: Spans,
    pub(super) text: String,
    pub(super) size: Size,
}

impl Leaf {
    #[inline]
    pub(super) fn is_too_large(&self) -> bool {
        self.text.len() > LEAF_BYTES || self.spans.len() >= LEAF_SPANS - 1
    }

    /// Makes a span begin after the letters and bytes of `skip`, and returns its number.
    #[inline]
    pub(super) fn cut(&mut self, index: usize, skip: (i32, usize)) -> usize {
        if skip.0 == 0 {
            return index;
        }
        let spans = &mut *self.spans;
        let mut tail = spans[index].clone();
        tail.drop_first(skip);
        (spans[index].count, spans[index].bytes) = skip;
        spans.insert(index + 1, tail);
        index + 1
    }

    /// Whether letters continue the span before `index`.
    #[inline]
    pub(super) fn is_continued(&self, index: usize, piece: &Piece<&str>) -> bool {
        self.spans[..index].last().is_some_and(|span| {
            continues(span.id + wide(span.count) as Id, span.at(span.count), piece.id, &piece.place)
        })
    }
}

/// The spans of a leaf. It unpacks them at their first use.
#[derive(Clone, Debug, Default)]
pub(super) struct Spans {
    open: OnceCell<Vec<Span>>,
    packed: Option<(Arc<Packed>, Range<usize>)>,
}

/// The spans of all leaves of a text, as it was loaded.
#[derive(Debug)]
struct Packed {
    paths: Arc<Paths>,
    spans: Vec<PackedSpan>,
}

#[derive(Debug)]
struct PackedSpan {
    id: Id,
    path: Path,
    index: i32,
    count: i32,
    bytes: i32,
}

impl Spans {
    #[cold]
    fn unpack(&self) -> Vec<Span> {
        let Some((all, range)) = &self.packed else { return Vec::new() };
        let (packed, mut walker) = (&all.spans[range.clone()], all.paths.walker());
        let mut spans: Vec<Span> = Vec::with_capacity(packed.len());
        for &PackedSpan { id, path, index, count, bytes } in packed {
            let sibling = packed.iter().zip(&spans).find(|(earlier, _)| earlier.path == path);
            let run = sibling.map_or_else(|| walker.run(path), |(_, span)| span.run.clone());
            spans.push(Span { id, run, index, count, bytes: wide(bytes) });
        }
        spans
    }

    #[cold]
    fn detach(&mut self) {
        self.open.get_or_init(|| self.unpack());
        self.packed = None;
    }
}

impl From<Vec<Span>> for Spans {
    fn from(spans: Vec<Span>) -> Self {
        Self { open: spans.into(), packed: None }
    }
}

impl Deref for Spans {
    type Target = Vec<Span>;

    #[inline]
    fn deref(&self) -> &Vec<Span> {
        self.open.get_or_init(|| self.unpack())
    }
}

impl DerefMut for Spans {
    #[inline]
    fn deref_mut(&mut self) -> &mut Vec<Span> {
        if self.packed.is_some() || self.open.get().is_none() {
            self.detach();
        }
        self.open.get_mut().expect("the spans are unpacked")
    }
}

/// Fills leaves with letters in their order, and leaves room in each for later edits.
pub(super) struct Packer {
    spans: Vec<PackedSpan>,
    /// The text of each full leaf, and the end of its spans.
    full: Vec<(String, usize)>,
    /// The text and the first span of the next leaf.
    text: String,
    first: usize,
}

impl Packer {
    pub(super) fn for_pieces(count: usize) -> Self {
        Self { spans: Vec::with_capacity(count + count / 2), full: Vec::new(), text: String::new(), first: 0 }
    }

    #[inline]
    pub(super) fn push(&mut self, mut rest: Listed<'_>) {
        while rest.text.len() > LEAF_BYTES / 2 {
            self.push_short(rest.take_bytes(LEAF_BYTES / 2));
        }
        if rest.count > 0 {
            self.push_short(rest);
        }
    }

    fn push_short(&mut self, Piece { id, place: Place { run: path, index }, count, text }: Listed<'_>) {
        let bytes = narrow(text.len());
        self.text.push_str(text);
        let is_continued = |last: &&mut PackedSpan| {
            (last.path, last.index + last.count) == (path, index) && last.id + wide(last.count) as Id == id
        };
        match self.spans[self.first..].last_mut().filter(is_continued) {
            Some(last) => (last.count, last.bytes) = (last.count + count, last.bytes + bytes),
            None => self.spans.push(PackedSpan { id, path, index, count, bytes }),
        }
        if self.spans.len() - self.first >= LEAF_SPANS * 3 / 4 || self.text.len() >= LEAF_BYTES / 2 {
            self.cut();
        }
    }

    fn cut(&mut self) {
        self.first = self.spans.len();
        self.full.push((self.text.clone(), self.first));
        self.text.clear();
    }

    /// Returns at least one leaf.
    pub(super) fn finish(mut self, paths: Arc<Paths>) -> Vec<Leaf> {
        if !self.text.is_empty() || self.full.is_empty() {
            self.cut();
        }
        self.spans.shrink_to_fit();
        let (all, mut start) = (Arc::new(Packed { paths, spans: self.spans }), 0);
        let leaf = |(text, end): (String, usize)| {
            let packed = Some((all.clone(), core::mem::replace(&mut start, end)..end));
            Leaf { spans: Spans { open: OnceCell::new(), packed }, size: Size::of(&text), text }
        };
        self.full.into_iter().map(leaf).collect()
    }
}

#[cfg(test)]
mod tests {
    use rejoin_testkit::properties;

    use super::*;
    use crate::crdt::text::place::Step;

    /// The id, run and index of each letter.
    fn letters(piece: Piece<&str>) -> impl Iterator<Item = (Id, Run, i32, char)> {
        assert_eq!(wide(piece.count), piece.text.chars().count());
        let numbered = piece.ids().zip(piece.place.index..).zip(piece.text.chars());
        numbered.map(move |((id, index), letter)| (id, piece.place.run.clone(), index, letter))
    }

    properties! {
        /// A piece may continue the previous one by its id, its index and its run, or by only some of them.
        fn packed_leaves_hold_the_letters_in_order_and_have_room(drawn: Vec<(u8, bool, bool, bool)>) -> bool {
            let (mut paths, text) = (Paths::default(), "a€".repeat(400));
            let runs = [0, 1].map(|rank| paths.push(Path::default(), Step { rank, ..Step::default() }).unwrap());
            let (mut packer, mut walker, mut expected) = (Packer::for_pieces(0), paths.walker(), Vec::new());
            let (mut id, mut index) = (0, 0);
            for (length, run, skips_id, skips_index) in drawn {
                let count = 2 * if length > 240 { 400 } else { 1 + i32::from(length % 3) };
                (id, index) = (id + Id::from(skips_id), index + i32::from(skips_index));
                let place = Place { run: runs[usize::from(run)], index };
                let piece = Piece { id, place, count, text: &text[..2 * wide(count)] };
                packer.push(piece);
                expected.extend(letters(piece.resolved(&mut walker)));
                (id, index) = (piece.ids().end, index + count);
            }
            let mut found = Vec::new();
            for leaf in packer.finish(Arc::new(paths)) {
                assert!(!leaf.is_too_large() && leaf.size == Size::of(&leaf.text));
                let mut rest = &*leaf.text;
                for Span { id, run, index, count, bytes } in leaf.spans.iter().cloned() {
                    found.extend(letters(Piece { id, place: Place { run, index }, count, text: &rest[..bytes] }));
                    rest = &rest[bytes..];
                }
            }
            found == expected
        }
    }
}
