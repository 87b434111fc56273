//! Splits spans into paragraphs, and finds the quotes and lists around each.

use std::collections::BTreeMap;

use super::OBJECT;
use crate::{TextSpan, Value};

/// Quotes and lists that nest deeper are left out, because Markdown repeats them on every line.
const DEPTH: usize = 16;

/// Characters of one paragraph with equal marks.
pub(super) struct Run<'a> {
    pub(super) text: &'a str,
    pub(super) marks: &'a BTreeMap<String, Value>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Container {
    Quote,
    Bullet,
    Number,
}

pub(super) enum Content<'a> {
    Plain(Vec<Run<'a>>),
    /// A heading with its level, 1 to 6.
    Heading(u8, Vec<Run<'a>>),
    /// A language, which needs no escaping, and lines that each end with `\n`.
    Code(&'a str, String),
    Rule,
}

pub(super) struct Paragraph<'a> {
    pub(super) content: Content<'a>,
    /// Outermost first.
    pub(super) within: Vec<Container>,
    /// How many containers it shares with the paragraph before it.
    pub(super) shared: usize,
    /// Whether it begins the next item of the innermost shared container, which is a list.
    pub(super) is_next_item: bool,
}

fn get<'a>(value: Option<&'a Value>, name: &str) -> Option<&'a Value> {
    value?.as_map()?.get(name)
}

/// A text field of a block or an embedded object. Empty if it is missing.
pub(super) fn field<'a>(value: Option<&'a Value>, name: &str) -> &'a str {
    get(value, name).and_then(Value::as_str).unwrap_or_default()
}

pub(super) fn paragraphs(spans: &[TextSpan]) -> Vec<Paragraph<'_>> {
    let (mut all, mut runs) = (Vec::new(), Vec::new());
    for TextSpan { text, marks } in spans {
        for piece in text.split_inclusive('\n') {
            let line = piece.strip_suffix('\n');
            let text = line.map_or(piece, |line| line.trim_suffix('\r'));
            if !text.is_empty() {
                runs.push(Run { text, marks });
            }
            if line.is_some() {
                push_line(&mut all, std::mem::take(&mut runs), marks.get("block"));
            }
        }
    }
    if !runs.is_empty() {
        push_line(&mut all, runs, None);
    }
    all
}

/// A rule cannot stand inside a paragraph, so it splits its line.
fn push_line<'a>(all: &mut Vec<Paragraph<'a>>, runs: Vec<Run<'a>>, block: Option<&'a Value>) {
    let (mut continues, mut has_rule) = (get(block, "continues") == Some(&Value::Bool(true)), false);
    let mut add = |content| push(all, content, block, std::mem::replace(&mut continues, true));
    let mut pending = Vec::new();
    for run in runs {
        if field(run.marks.get("embed"), "type") != "rule" || run.text.chars().any(|letter| letter != OBJECT)
        {
            pending.push(run);
            continue;
        }
        if !pending.is_empty() {
            add(content(std::mem::take(&mut pending), block));
        }
        run.text.chars().for_each(|_| add(Content::Rule));
        has_rule = true;
    }
    if !has_rule || !pending.is_empty() {
        add(content(pending, block));
    }
}

fn content<'a>(runs: Vec<Run<'a>>, block: Option<&'a Value>) -> Content<'a> {
    match field(block, "type") {
        "heading" => {
            let level = get(block, "level").and_then(Value::as_i64).unwrap_or(1);
            Content::Heading(level.clamp(1, 6).try_into().unwrap_or(1), runs)
        }
        "code" => {
            let language = field(block, "language");
            let is_name =
                language.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"+-#._".contains(&byte));
            let letters = runs.iter().flat_map(|run| run.text.chars()).filter(|letter| *letter != OBJECT);
            // Markdown ends a line at `\r` too. The next line would lack its indentation, and so leave the block.
            let lines = letters.chain(['\n']).map(|letter| if letter == '\r' { '\n' } else { letter });
            Content::Code(if is_name { language } else { "" }, lines.collect())
        }
        _ => Content::Plain(runs),
    }
}

fn push<'a>(all: &mut Vec<Paragraph<'a>>, content: Content<'a>, block: Option<&Value>, continues: bool) {
    let names = get(block, "within").and_then(Value::as_list).unwrap_or_default();
    let container = |name: &Value| match name.as_str()? {
        "quote" => Some(Container::Quote),
        "bullet" => Some(Container::Bullet),
        "number" => Some(Container::Number),
        _ => None,
    };
    let within: Vec<Container> = names.iter().filter_map(container).take(DEPTH).collect();
    let before = all.last().map_or(&[][..], |last| &last.within);
    let common = within.iter().zip(before).take_while(|(one, other)| one == other).count();
    let list = within.iter().rposition(|container| *container != Container::Quote);
    let item = list.filter(|list| *list < common && !continues);
    if let (Some(Paragraph { content: Content::Code(language, lines), within: around, .. }), None) =
        (all.last_mut(), item)
        && let Content::Code(next_language, line) = &content
        && (*language, &*around) == (*next_language, &within)
    {
        return lines.push_str(line);
    }
    let shared = item.map_or(common, |list| list + 1);
    all.push(Paragraph { content, within, shared, is_next_item: item.is_some() });
}
