//! Writes the characters and marks of one paragraph.
//!
//! Marks always nest in one order, so overlapping marks give balanced tags. Markdown's `*` works only beside certain
//! characters. Elsewhere the mark is written as an HTML tag, which CommonMark allows everywhere.

use super::OBJECT;
use super::paragraph::{Run, field};
use crate::Value;

/// The marks with their tags, outermost first.
const MARKS: [(&str, &str); 6] = [
    ("link", "a"),
    ("bold", "strong"),
    ("italic", "em"),
    ("underline", "u"),
    ("strike", "s"),
    ("code", "code"),
];
const LINK_SCHEMES: &[&str] = &["http:", "https:", "mailto:", "tel:"];
/// SVG is missing, because it can hold scripts.
const IMAGE_SCHEMES: &[&str] =
    &["http:", "https:", "data:image/png;", "data:image/jpeg;", "data:image/gif;", "data:image/webp;"];

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Format {
    Html,
    Markdown,
}

impl Format {
    /// Appends the runs of a paragraph.
    pub(super) fn write(self, out: &mut String, runs: &[Run<'_>]) {
        self.nest(out, runs, &MARKS);
    }

    fn nest(self, out: &mut String, mut runs: &[Run<'_>], marks: &[(&str, &str)]) {
        let Some(((name, tag), inner)) = marks.split_first() else {
            return runs.iter().for_each(|run| self.run(out, run));
        };
        while let Some(first) = runs.first() {
            let (value, start, group) = (mark(first, name), out.len(), runs);
            let length = group.iter().take_while(|run| mark(run, name) == value).count();
            let group = &group[..length];
            runs = &runs[length..];
            if value.is_some() && (self, *tag) == (Self::Markdown, "code") && code(out, group) {
                continue;
            }
            self.nest(out, group, inner);
            if let Some(url) = value.filter(|_| out.len() > start) {
                let is_word_end = runs.first().is_none_or(|next| next.text.starts_with(' '));
                let inside = out.split_off(start);
                self.wrap(out, &inside, (tag, url), is_word_end);
            }
        }
    }

    fn wrap(self, out: &mut String, inside: &str, (tag, url): (&str, &str), is_word_end: bool) {
        match (self, tag) {
            (Self::Markdown, "a") => {
                // After `!` the link would be an image.
                if out.ends_with('!') {
                    out.insert(out.len() - 1, '\\');
                }
                append(out, &["[", inside]);
                destination(out, url, "");
            }
            (Self::Markdown, "strong" | "em") if takes_stars(out, inside, is_word_end) => {
                let stars = if tag == "em" { "*" } else { "**" };
                append(out, &[stars, inside, stars]);
            }
            _ => {
                append(out, &["<", tag]);
                attribute(out, "href", url);
                append(out, &[">", inside, "</", tag, ">"]);
            }
        }
    }

    fn run(self, out: &mut String, run: &Run<'_>) {
        for (index, text) in run.text.split(OBJECT).enumerate() {
            if index > 0 {
                self.embed(out, run.marks.get("embed"));
            }
            self.escape(out, text);
        }
    }

    fn embed(self, out: &mut String, embed: Option<&Value>) {
        let [kind, source, alt, title] = ["type", "src", "alt", "title"].map(|name| field(embed, name));
        match (kind, self) {
            ("break", _) => out.push_str("<br>"),
            ("image", Self::Html) if is_allowed(source, IMAGE_SCHEMES) => {
                out.push_str("<img");
                attribute(out, "src", source);
                attribute(out, "alt", alt);
                attribute(out, "title", title);
                out.push('>');
            }
            ("image", Self::Markdown) if is_allowed(source, IMAGE_SCHEMES) => {
                out.push_str("![");
                self.escape(out, alt);
                destination(out, source, title);
            }
            _ => self.escape(out, alt),
        }
    }

    /// Appends text so that it is only text, also within an attribute or a URL.
    pub(super) fn escape(self, out: &mut String, text: &str) {
        for letter in text.chars() {
            match (letter, self) {
                ('&', _) => out.push_str("&amp;"),
                ('<', _) => out.push_str("&lt;"),
                ('>', _) => out.push_str("&gt;"),
                ('"', Self::Html) => out.push_str("&quot;"),
                ('\0', _) => out.push(char::REPLACEMENT_CHARACTER),
                ('\r', _) | ('\n' | '\x0b' | '\x0c', Self::Markdown) => out.push_str(&entity(letter)),
                ('\\' | '*' | '_' | '`' | '[' | ']' | '~' | '#' | '|', Self::Markdown) => {
                    out.push('\\');
                    out.push(letter);
                }
                _ => out.push(letter),
            }
        }
    }
}

pub(super) fn append(out: &mut String, parts: &[&str]) {
    parts.iter().for_each(|part| out.push_str(part));
}

pub(super) fn entity(letter: char) -> String {
    format!("&#{};", u32::from(letter))
}

/// More backticks than `code` has in a row, and at least `least`.
pub(super) fn fence(code: &str, least: usize) -> String {
    let longest = code.as_bytes().split(|byte| *byte != b'`').map(<[u8]>::len).max().unwrap_or(0);
    "`".repeat(least.max(longest + 1))
}

/// `None` if a run lacks a mark. Otherwise the URL of a link, or an empty text.
fn mark<'a>(run: &Run<'a>, name: &str) -> Option<&'a str> {
    match run.marks.get(name)? {
        value if name == "link" => value.as_str().filter(|url| is_allowed(url, LINK_SCHEMES)),
        Value::Null | Value::Bool(false) => None,
        _ => Some(""),
    }
}

/// Whether a URL is relative, or starts with one of the schemes.
fn is_allowed(url: &str, schemes: &[&str]) -> bool {
    let is_relative = url.bytes().find(|byte| b":/?#".contains(byte)) != Some(b':');
    let has = |scheme: &&str| url.get(..scheme.len()).is_some_and(|start| start.eq_ignore_ascii_case(scheme));
    !url.is_empty()
        && !url.bytes().any(|byte| byte.is_ascii_control())
        && (is_relative || schemes.iter().any(has))
}

fn attribute(out: &mut String, name: &str, value: &str) {
    if !value.is_empty() {
        append(out, &[" ", name, "=\""]);
        Format::Html.escape(out, value);
        out.push('"');
    }
}

/// Ends a link or an image of Markdown.
fn destination(out: &mut String, url: &str, title: &str) {
    let is_bare = url.bytes().all(|byte| byte.is_ascii_graphic() && !b"()".contains(&byte));
    out.push_str(if is_bare { "](" } else { "](<" });
    Format::Markdown.escape(out, url);
    out.push_str(if is_bare { "" } else { ">" });
    if !title.is_empty() {
        out.push_str(" \"");
        for (index, part) in title.split('"').enumerate() {
            out.push_str(if index > 0 { "\\\"" } else { "" });
            Format::Markdown.escape(out, part);
        }
        out.push('"');
    }
    out.push(')');
}

/// Whether stars around `inside` open and close emphasis, by the flanking rules of CommonMark.
fn takes_stars(before: &str, inside: &str, is_word_end: bool) -> bool {
    let fits = |letter: Option<char>, is_word_edge: bool| {
        letter.is_some_and(|it| {
            it.is_ascii_alphanumeric() || (is_word_edge && it != '*' && !it.is_whitespace())
        })
    };
    !before.ends_with('*')
        && fits(inside.chars().next(), before.is_empty() || before.ends_with(' '))
        && fits(inside.chars().next_back(), is_word_end)
}

/// Appends a code span of Markdown, unless the runs need escapes, which a code span cannot hold.
fn code(out: &mut String, runs: &[Run<'_>]) -> bool {
    let text: String = runs.iter().map(|run| run.text).collect();
    // A `]` could end the label of a link definition.
    if out.ends_with('`') || text.chars().any(|letter| letter < ' ' || [OBJECT, ']'].contains(&letter)) {
        return false;
    }
    let is_edge = |letter: Option<u8>| matches!(letter, Some(b' ' | b'`'));
    let is_padded = (is_edge(text.bytes().next()) || is_edge(text.bytes().next_back()))
        && text.bytes().any(|byte| byte != b' ');
    let (fence, padding) = (fence(&text, 1), if is_padded { " " } else { "" });
    append(out, &[&fence, padding, &text, padding, &fence]);
    true
}
