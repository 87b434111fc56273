//! Joins consecutive keys into one edit: letters that are typed in a row, and repeated Backspace or Delete.
//!
//! A joined edit is valid exactly if its first key is, and it gives the same letters and marks as its keys.

use alloc::string::String;
use core::iter::Peekable;
use core::ops::Range;

use super::codec::ROW_BYTES;
use super::size::{Size, Unit};

pub(super) struct Keys<I: Iterator> {
    unit: Unit,
    edits: Peekable<I>,
    typed: String,
}

impl<'a, I: Iterator<Item = (Range<usize>, &'a str)>> Keys<I> {
    pub(super) fn new(unit: Unit, edits: I) -> Self {
        Self { unit, edits: edits.peekable(), typed: String::new() }
    }

    /// The next edit of a text that has this size now.
    #[inline]
    pub(super) fn next<'k>(&'k mut self, size: Size) -> Option<(Range<usize>, &'k str)>
    where
        'a: 'k,
    {
        let ((range, text), length) = (self.edits.next()?, size[self.unit]);
        Some(match (range.start == range.end, text.is_empty()) {
            _ if self.edits.peek().is_none() => (range, text),
            _ if range.start > range.end || range.end > length || text.len() > ROW_BYTES => (range, text),
            (true, false) => (range.clone(), self.typing(range.start, text)),
            // Otherwise a later key could end inside of a letter.
            (false, true) if length == size[Unit::Chars] => (self.deleting(range, length), ""),
            _ => (range, text),
        })
    }

    /// The letters that are typed from `at` on, without those that Backspace removes at once.
    #[inline]
    fn typing(&mut self, at: usize, first: &str) -> &str {
        let Self { unit, edits, typed } = self;
        typed.clear();
        typed.push_str(first);
        let mut end = at + Size::of(first)[*unit];
        while let Some((range, text)) = edits.peek().filter(|(range, _)| range.end == end) {
            if range.start == end && typed.len() + text.len() <= ROW_BYTES {
                // One letter is the usual case, and not worth a call.
                match text.as_bytes() {
                    [byte] => typed.push(char::from(*byte)),
                    _ => typed.push_str(text),
                }
                end += Size::of(text)[*unit];
            } else if text.is_empty()
                && typed.chars().next_back().is_some_and(|last| end - unit.width(last) == range.start)
            {
                typed.pop();
                end = range.start;
            } else {
                break;
            }
            edits.next();
        }
        typed
    }

    /// Widens a range by the deletions that touch it.
    #[inline]
    fn deleting(&mut self, mut range: Range<usize>, length: usize) -> Range<usize> {
        while let Some((next, _)) = self.edits.next_if(|(next, text)| {
            text.is_empty()
                && (next.start..=next.end).contains(&range.start)
                && next.end <= length - range.len()
        }) {
            range = next.start..next.end + range.len();
        }
        range
    }
}
