//! Writes a text as plain text, Markdown or HTML.
//!
//! Any device can write any mark, so every value is checked or escaped here.

mod html;
mod inline;
mod markdown;
mod paragraph;

pub use html::spans_to_html;
pub use markdown::spans_to_markdown;

use crate::{Result, Text};

/// The character that stands for an embedded object.
const OBJECT: char = '\u{fffc}';

impl Text {
    /// Returns the text without its embedded objects. An embedded line break becomes `\n`.
    pub fn to_plain(&self) -> Result<String> {
        Ok(spans_to_plain(&self.spans()?))
    }

    /// Returns the text as CommonMark; see [`spans_to_markdown`].
    pub fn to_markdown(&self) -> Result<String> {
        Ok(spans_to_markdown(&self.spans()?))
    }

    /// Returns the text as HTML; see [`spans_to_html`].
    pub fn to_html(&self) -> Result<String> {
        Ok(spans_to_html(&self.spans()?))
    }
}

/// Joins spans without their embedded objects. An embedded line break becomes `\n`.
pub fn spans_to_plain(spans: &[crate::TextSpan]) -> String {
    let mut plain = String::new();
    for span in spans {
        let is_break = paragraph::field(span.marks.get("embed"), "type") == "break";
        for letter in span.text.chars().filter(|letter| is_break || *letter != OBJECT) {
            plain.push(if letter == OBJECT { '\n' } else { letter });
        }
    }
    plain
}
