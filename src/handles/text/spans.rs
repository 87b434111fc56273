//! Sets a whole text with its marks.

use std::collections::BTreeMap;
use std::ops::Range;

use super::later;
use crate::{Commit, Result, Text, TextSpan, Unit, Value};

/// Marks, and bytes of their values, in one transaction: well below what a transaction may hold.
const MARKS: usize = 128;
const BYTES: usize = 256 * 1024;

/// A mark to write on a range of characters. `Null` removes it.
pub(super) struct MarkChange<'a> {
    pub(super) range: Range<usize>,
    pub(super) name: &'a str,
    pub(super) value: &'a Value,
}

impl Text {
    /// Changes the text and its marks to these spans, and writes only what differs. As with [`Text::set`], the same
    /// change on two devices counts once.
    ///
    /// It writes the characters first and then the marks, in several transactions. Each mark grows as [`Text::mark`]
    /// decides.
    pub fn set_spans(&self, spans: &[TextSpan]) -> Commit<()> {
        self.write_spans(spans).unwrap_or_else(|error| self.edit(|_| Err(error)))
    }

    fn write_spans(&self, spans: &[TextSpan]) -> Result<Commit<()>> {
        // A value that is too large must fail before the first write.
        spans.iter().flat_map(|span| span.marks.values()).try_for_each(|value| value.encode().map(drop))?;
        // The positions of an editor stay valid while remote edits arrive.
        let editor = self.units(Unit::Chars).editor()?;
        let mut last = editor.set(&spans.iter().map(|span| &*span.text).collect::<String>());
        if !last.is_made() {
            return Ok(last);
        }
        let now = editor.spans()?;
        let mut changes = mark_changes(&now, spans).into_iter().peekable();
        while changes.peek().is_some() && last.is_made() {
            let step = editor.edit(|writer| {
                let mut bytes = 0;
                for MarkChange { range, name, value } in changes.by_ref().take(MARKS) {
                    writer.mark(range, name, value)?;
                    bytes += value.encode()?.len();
                    if bytes > BYTES {
                        break;
                    }
                }
                Ok(())
            });
            last = later(last, step);
        }
        Ok(last)
    }
}

/// The marks that turn `old` into `new`. Both have the same characters.
pub(super) fn mark_changes<'a>(old: &'a [TextSpan], new: &'a [TextSpan]) -> Vec<MarkChange<'a>> {
    let ends = |spans: &'a [TextSpan]| {
        let with_end = |end: &mut usize, span: &'a TextSpan| {
            *end += span.text.chars().count();
            Some((*end, &span.marks))
        };
        spans.iter().filter(|span| !span.text.is_empty()).scan(0, with_end).peekable()
    };
    let (mut old, mut new, mut start) = (ends(old), ends(new), 0);
    let (mut changes, mut latest) = (Vec::<MarkChange<'a>>::new(), BTreeMap::<&str, usize>::new());
    while let (Some(&(old_end, before)), Some(&(new_end, after))) = (old.peek(), new.peek()) {
        let end = old_end.min(new_end);
        for name in after.keys().chain(before.keys().filter(|name| !after.contains_key(*name))) {
            let value = after.get(name).unwrap_or(&Value::Null);
            if before.get(name).unwrap_or(&Value::Null) == value {
                continue;
            }
            match latest.get(&**name).map(|index| &mut changes[*index]) {
                Some(change) if change.range.end == start && change.value == value => change.range.end = end,
                _ => {
                    latest.insert(name, changes.len());
                    changes.push(MarkChange { range: start..end, name, value });
                }
            }
        }
        old.next_if(|(old_end, _)| *old_end == end);
        new.next_if(|(new_end, _)| *new_end == end);
        start = end;
    }
    changes
}
