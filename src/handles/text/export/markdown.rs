//! Writes paragraphs as CommonMark.

use super::inline::{Format, append, entity, fence};
use super::paragraph::{Container, Content, Run, paragraphs};
use crate::TextSpan;

/// Holds the place of an empty paragraph in a list or a quote, or after one.
const EMPTY: &str = "<!-- -->";

/// Writes spans as CommonMark, which reads back as the same characters and marks.
///
/// Each line becomes a paragraph. Empty lines are left out, because Markdown has no empty paragraph. A mark that
/// Markdown cannot express at its place is written as an HTML tag. Links and other marks are treated as in
/// [`spans_to_html`](crate::spans_to_html).
pub fn spans_to_markdown(spans: &[TextSpan]) -> String {
    // The open containers, each with the number of its current item.
    let (mut out, mut open) = (String::new(), Vec::<(Container, usize)>::new());
    for paragraph in paragraphs(spans) {
        let mut body = body(&paragraph.content);
        if body.is_empty() {
            if open.is_empty() && paragraph.within.is_empty() {
                continue;
            }
            body.push_str(EMPTY);
        }
        open.truncate(paragraph.shared);
        let is_sublist = matches!(
            (open.last(), paragraph.within.get(open.len())),
            (Some((Container::Bullet | Container::Number, _)), Some(Container::Bullet | Container::Number))
        );
        // A line with only a tag begins an HTML block, which only a blank line ends.
        if !out.is_empty() && (!(paragraph.is_next_item || is_sublist) || out.ends_with("<br>\n")) {
            append(&mut out, &[prefix(&open, open.len()).trim_end(), "\n"]);
        }
        let mut continued = open.len();
        if let Some((_, number)) = open.last_mut().filter(|_| paragraph.is_next_item) {
            *number += 1;
            continued -= 1;
        }
        open.extend(paragraph.within[paragraph.shared..].iter().map(|container| (*container, 1)));
        for line in body.split('\n') {
            append(&mut out, &[&prefix(&open, continued), line, "\n"]);
            continued = open.len();
        }
    }
    out
}

/// The start of a line. The first `continued` containers have had their markers.
fn prefix(open: &[(Container, usize)], continued: usize) -> String {
    let mut prefix = String::new();
    for (depth, (container, number)) in open.iter().enumerate() {
        let marker = match container {
            Container::Quote => "> ".into(),
            Container::Bullet => "- ".into(),
            Container::Number => format!("{number}. "),
        };
        let is_indent = depth < continued && *container != Container::Quote;
        prefix.extend(marker.chars().map(|letter| if is_indent { ' ' } else { letter }));
    }
    prefix
}

fn body(content: &Content<'_>) -> String {
    match content {
        Content::Plain(runs) => line(runs),
        Content::Heading(level, runs) => [&"######"[..usize::from(*level)], " ", &line(runs)].concat(),
        Content::Code(language, lines) => {
            let fence = fence(lines, 3);
            [&fence, *language, "\n", lines, &fence].concat()
        }
        Content::Rule => "***".into(),
    }
}

/// Protects the ends of a line: a parser trims white space there, and takes `-` or `1.` for the start of a list.
fn line(runs: &[Run<'_>]) -> String {
    let mut line = String::new();
    Format::Markdown.write(&mut line, runs);
    if let Some(last) = line.chars().next_back().filter(|last| last.is_whitespace() && *last != '\u{85}') {
        line.pop();
        line.push_str(&entity(last));
    }
    let digits = line.bytes().take_while(u8::is_ascii_digit).count();
    match (digits, line[digits..].chars().next()) {
        (0, Some('-' | '+')) | (1.., Some('.' | ')')) => line.insert(digits, '\\'),
        (0, Some(first)) if first.is_whitespace() && first != '\u{85}' => {
            line = entity(first) + &line[first.len_utf8()..];
        }
        _ => {}
    }
    line
}
