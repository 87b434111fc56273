//! A text in other forms: Markdown, HTML, a document, another space.

#[cfg(feature = "document")]
mod conversion;
mod copies;
mod exports;
mod markdown;

use rejoin::{TextSpan, Value};
use serde_json::json;

/// Spans from pairs of a text and its marks.
fn spans(pairs: serde_json::Value) -> Vec<TextSpan> {
    let pairs: Vec<(String, _)> = serde_json::from_value(pairs).expect("pairs");
    pairs.into_iter().map(|(text, marks)| TextSpan { text, marks }).collect()
}

/// A text with each sort of mark, and characters of each width.
fn sample() -> Vec<TextSpan> {
    spans(json!([
        ["Grüße 👩", {}],
        ["\n", { "block": { "type": "heading", "level": 2 } }],
        ["We ", { "bold": true }],
        ["ship", { "bold": true, "link": "https://example.org/?a=1&b=2" }],
        [" soon", { "comment:1": { "by": "bo" } }],
        ["\u{fffc}", { "embed": { "type": "image", "src": "a.png", "alt": "A" } }],
    ]))
}

fn on() -> Value {
    true.into()
}
