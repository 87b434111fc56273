//! Copies a text with its marks from a document, and into one.
//!
//! A mark of Automerge holds no list or map. Such a value is stored as its encoding, under a name with a prefix.

use std::collections::BTreeMap;

use rejoin_core::crdt::document::automerge::marks::{ExpandMark, Mark};
use rejoin_core::crdt::document::automerge::transaction::Transactable;
use rejoin_core::crdt::document::automerge::{ObjId, ReadDoc, ScalarValue};
use rejoin_core::crdt::document::{find_text, plain, scalar};
use rejoin_core::row::DataError;

use super::later;
use super::spans::{MarkChange, mark_changes};
use crate::{Commit, Document, Error, Grow, Result, Text, TextSpan, Value};

/// The prefix of the names of marks whose values are encoded.
const ENCODED: &str = "rejoin:";

impl Text {
    /// Changes this text to the text at a path of a document, with its marks. The document stays as it is.
    ///
    /// If two offline devices copy the same text, it appears once.
    ///
    /// # Errors
    /// Fails if the path holds no text, or a text with block markers of Automerge. Nothing is written then.
    pub fn copy_from(&self, document: &Document, path: &str) -> Commit<()> {
        let spans = document.load().and_then(|doc| {
            let text = find_text(&doc, path)?.ok_or_else(|| missing(path))?;
            spans_of(&*doc, &text)
        });
        spans.map_or_else(|error| self.edit(|_| Err(error)), |spans| self.set_spans(&spans))
    }

    /// Changes the text at a path of a document to this text, with its marks. This text stays as it is.
    ///
    /// If two offline devices copy the same text to an unused path, it appears once. A text that exists is changed as by
    /// [`Document::update_text`]. A mark whose value is a list or a map, such as `block`, becomes a mark `rejoin:block`
    /// with bytes, which [`Text::copy_from`] reads back.
    pub fn copy_to(&self, document: &Document, path: &str) -> Commit<()> {
        self.write_to(document, path).unwrap_or_else(|error| document.edit(|_| Err(error)))
    }

    fn write_to(&self, document: &Document, path: &str) -> Result<Commit<()>> {
        let mut spans = self.spans()?;
        for span in &mut spans {
            let stored = |(name, value): (String, Value)| match scalar(&value) {
                Some(_) if !name.starts_with(ENCODED) => Ok((name, value)),
                _ => Ok((format!("{ENCODED}{name}"), Value::Bytes(value.encode()?))),
            };
            span.marks = std::mem::take(&mut span.marks).into_iter().map(stored).collect::<Result<_>>()?;
        }
        let whole: String = spans.iter().map(|span| &*span.text).collect();
        let letters = match document.text(path)? {
            Some(_) => document.update_text(path, &whole),
            None => document.seed_text(path, &whole),
        };
        if !letters.is_made() {
            return Ok(letters);
        }
        let text = find_text(&*document.load()?, path)?.ok_or_else(|| missing(path))?;
        let marks = document.edit(|tx| {
            for MarkChange { range, name, value } in mark_changes(&stored_spans(tx, &text)?, &spans) {
                let value = scalar(value).unwrap_or(ScalarValue::Null);
                tx.mark(&text, Mark::new(name.to_owned(), value, range.start, range.end), growth(name))?;
            }
            Ok(())
        });
        Ok(later(letters, marks))
    }
}

fn missing(path: &str) -> Error {
    DataError::Document(format!("the document has no text at `{path}`").into()).into()
}

fn growth(name: &str) -> ExpandMark {
    match Grow::of(name.trim_prefix(ENCODED)) {
        Grow::None => ExpandMark::None,
        _ => ExpandMark::After,
    }
}

/// The spans of a document's text, with encoded values decoded.
fn spans_of(doc: &impl ReadDoc, text: &ObjId) -> Result<Vec<TextSpan>> {
    let mut spans = stored_spans(doc, text)?;
    for (at, letter) in spans.iter().flat_map(|span| span.text.chars()).enumerate() {
        if letter == '\u{fffc}' && doc.get(text, at)?.is_some_and(|(value, _)| value.is_object()) {
            let words = "the text has block markers of Automerge, which have no equivalent; nothing was written: \
                         read them with `Document::load`, and write the text with `Text::set_spans`";
            return Err(DataError::Document(words.into()).into());
        }
    }
    let decoded = |(name, value): (String, Value)| {
        let inner = || Some((name.strip_prefix(ENCODED)?.to_owned(), Value::decode(value.as_bytes()?).ok()?));
        inner().unwrap_or((name, value))
    };
    for span in &mut spans {
        span.marks = std::mem::take(&mut span.marks).into_iter().map(decoded).collect();
    }
    Ok(spans)
}

fn stored_spans(doc: &impl ReadDoc, text: &ObjId) -> Result<Vec<TextSpan>> {
    let (whole, marks) = (doc.text(text)?, doc.marks(text)?);
    let marks = marks.iter().filter(|mark| mark.start < mark.end && !mark.value().is_null());
    let mut edges: Vec<_> =
        marks.flat_map(|mark| [(mark.start, true, mark), (mark.end, false, mark)]).collect();
    edges.sort_by_key(|(at, is_start, _)| (*at, *is_start));
    let (mut spans, mut open, mut letters, mut done) = (Vec::new(), BTreeMap::new(), whole.chars(), 0);
    for (at, is_start, mark) in edges {
        if at > done {
            spans.push(TextSpan { text: letters.by_ref().take(at - done).collect(), marks: open.clone() });
            done = at;
        }
        match is_start {
            true => open.insert(mark.name().to_owned(), plain(mark.value())),
            false => open.remove(mark.name()),
        };
    }
    spans.push(TextSpan { text: letters.collect(), marks: open });
    Ok(spans)
}
