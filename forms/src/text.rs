//! Texts as JSON, and the names of their units.

use std::collections::BTreeMap;

use rejoin::{TextSpan, Unit};
use serde::{Deserialize, Serialize};

/// A whole text: a string if it has no marks, and otherwise its spans.
#[derive(Serialize, Deserialize)]
#[serde(untagged, expecting = "a text is a string, or an array of {\"text\": .., \"marks\": {..}}")]
pub enum Whole {
    /// A text without marks.
    Plain(String),
    /// A text with marks.
    Marked(Vec<TextSpan>),
}

impl From<Vec<TextSpan>> for Whole {
    fn from(spans: Vec<TextSpan>) -> Self {
        if spans.iter().all(|span| span.marks.is_empty()) {
            Self::Plain(spans.into_iter().map(|span| span.text).collect())
        } else {
            Self::Marked(spans)
        }
    }
}

impl Whole {
    /// The spans, for [`rejoin::Text::set_spans`].
    pub fn into_spans(self) -> Vec<TextSpan> {
        match self {
            Self::Plain(text) => vec![TextSpan { text, marks: BTreeMap::new() }],
            Self::Marked(spans) => spans,
        }
    }
}

/// Parses the name of a unit.
pub fn unit(name: &str) -> Result<Unit, &'static str> {
    match name {
        "chars" => Ok(Unit::Chars),
        "utf16" => Ok(Unit::Utf16),
        "bytes" => Ok(Unit::Bytes),
        _ => Err("a unit is chars, utf16 or bytes"),
    }
}
