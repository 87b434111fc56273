//! A CommonMark parser reads the Markdown of drawn texts back as the same characters, marks and paragraphs.

use std::collections::BTreeMap;

use pulldown_cmark::{Event, Options, Parser, Tag, TagEnd};
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use rejoin::{TextSpan, Value, spans_to_markdown};
use rejoin_testkit::sample_or;
use serde_json::json;

const PIECES: &[&str] = &[
    "a",
    "bc",
    "Z9",
    "é",
    "語",
    "👩",
    "Ⓐ",
    " ",
    " ",
    " ",
    "    ",
    "\t",
    "\u{a0}",
    ".",
    ",",
    "!",
    "\"",
    "(",
    ")",
    "*",
    "**",
    "_",
    "`",
    "```",
    "\\",
    "[",
    "]",
    "]:",
    "<b>",
    "<!--",
    "&amp;",
    "&",
    "#",
    "- ",
    "+ ",
    "1. ",
    "2)",
    "> ",
    "---",
    "===",
    "~~",
    "|",
    "<http://a.b>",
    "“",
];
const TAGS: [(&str, &str); 5] =
    [("bold", "strong"), ("italic", "em"), ("underline", "u"), ("strike", "s"), ("code", "code")];
const URLS: [&str; 4] = ["https://a.b/c_d#e", "/a b(c", "x\\\"<y>&amp;", "é`*"];

type Marks = BTreeMap<String, Value>;

/// A line as the reader sees it.
#[derive(Clone, Debug, Default, PartialEq)]
struct Line {
    /// 1 to 6 for a heading, 7 for code.
    level: usize,
    within: Vec<&'static str>,
    letters: Vec<(char, Marks)>,
}

fn value(json: serde_json::Value) -> Value {
    serde_json::from_value(json).expect("a value")
}

fn pick<T: Copy>(draw: &mut StdRng, of: &[T]) -> T {
    of[draw.random_range(..of.len())]
}

fn draw_line(draw: &mut StdRng) -> Line {
    let level = pick(draw, &[0, 0, 0, 0, 1, 6, 7]);
    let within =
        (0..pick(draw, &[0, 0, 1, 1, 2, 3])).map(|_| pick(draw, &["quote", "bullet", "number"])).collect();
    let (mut letters, mut marks) = (Vec::new(), Marks::new());
    for _ in 0..draw.random_range(0..8) {
        let name = pick(
            draw,
            &["bold", "bold", "italic", "italic", "underline", "strike", "code", "link", "", "", ""],
        );
        if level < 7 && !name.is_empty() && marks.remove(name).is_none() {
            marks.insert(name.into(), if name == "link" { pick(draw, &URLS).into() } else { super::on() });
        }
        let embed = match draw.random_range(0..20) {
            0 if level < 7 => json!({ "type": "break" }),
            1 if level < 7 => {
                json!({ "type": "image", "src": pick(draw, &URLS), "title": pick(draw, PIECES) })
            }
            _ => {
                letters.extend(pick(draw, PIECES).chars().map(|letter| (letter, marks.clone())));
                continue;
            }
        };
        letters
            .push(('\u{fffc}', marks.clone().into_iter().chain([("embed".into(), value(embed))]).collect()));
    }
    Line { level, within, letters }
}

fn spans_of(lines: &[Line], draw: &mut StdRng) -> Vec<TextSpan> {
    let mut spans = Vec::new();
    for Line { level, within, letters } in lines {
        for run in letters.chunk_by(|one, other| one.1 == other.1) {
            spans.push(TextSpan {
                text: run.iter().map(|letter| letter.0).collect(),
                marks: run[0].1.clone(),
            });
        }
        let kind = match level {
            0 => "paragraph",
            7 => "code",
            _ => "heading",
        };
        let block =
            json!({ "type": kind, "level": level, "within": within, "continues": draw.random_bool(0.3) });
        spans.push(TextSpan { text: "\n".into(), marks: [("block".into(), value(block))].into() });
    }
    spans
}

#[derive(Default)]
struct Reader {
    lines: Vec<Line>,
    line: Line,
    marks: Marks,
}

impl Reader {
    fn end_line(&mut self) {
        self.lines.push(self.line.clone());
        self.line.letters.clear();
    }

    fn text(&mut self, text: &str, more: Option<(&str, Value)>) {
        let marks: Marks =
            self.marks.clone().into_iter().chain(more.map(|(name, it)| (name.into(), it))).collect();
        for letter in text.chars() {
            if letter == '\n' { self.end_line() } else { self.line.letters.push((letter, marks.clone())) }
        }
    }

    fn html(&mut self, html: &str) {
        let name = |tag: &str| TAGS.iter().find(|(_, known)| *known == tag).expect("a tag of a mark").0;
        match html.trim().trim_matches(['<', '>']) {
            "!-- --" => {}
            "br" => self.text("\u{fffc}", Some(("embed", value(json!({ "type": "break" }))))),
            tag if tag.starts_with('/') => _ = self.marks.remove(name(&tag[1..])),
            tag => _ = self.marks.insert(name(tag).into(), super::on()),
        }
    }

    fn start(&mut self, tag: Tag<'_>) {
        match tag {
            Tag::Strong => _ = self.marks.insert("bold".into(), super::on()),
            Tag::Emphasis => _ = self.marks.insert("italic".into(), super::on()),
            Tag::Link { dest_url, .. } => _ = self.marks.insert("link".into(), (*dest_url).into()),
            Tag::Image { dest_url, title, .. } => {
                let image = json!({ "type": "image", "src": *dest_url, "title": *title });
                self.text("\u{fffc}", Some(("embed", value(image))));
            }
            block => {
                self.end_line();
                match block {
                    Tag::Heading { level, .. } => self.line.level = level as usize,
                    Tag::CodeBlock(_) => self.line.level = 7,
                    Tag::BlockQuote(_) => self.line.within.push("quote"),
                    Tag::List(first) => {
                        self.line.within.push(if first.is_some() { "number" } else { "bullet" })
                    }
                    Tag::Paragraph | Tag::Item | Tag::HtmlBlock => {}
                    other => panic!("{other:?}"),
                }
            }
        }
    }

    fn event(&mut self, event: Event<'_>) {
        match event {
            Event::Start(tag) => self.start(tag),
            Event::End(TagEnd::Strong) => _ = self.marks.remove("bold"),
            Event::End(TagEnd::Emphasis) => _ = self.marks.remove("italic"),
            Event::End(TagEnd::Link) => _ = self.marks.remove("link"),
            Event::End(TagEnd::Image) => {}
            Event::End(block) => {
                self.end_line();
                self.line.level = 0;
                if matches!(block, TagEnd::BlockQuote(_) | TagEnd::List(_)) {
                    self.line.within.pop();
                }
            }
            Event::Text(text) => self.text(&text, None),
            Event::Code(text) => self.text(&text, Some(("code", super::on()))),
            Event::Html(html) | Event::InlineHtml(html) => self.html(&html),
            other => self.text(&format!("{other:?}"), None),
        }
    }
}

#[test]
fn markdown_reads_back_as_the_same_text() {
    // Markdown has no empty paragraphs, and parsers differ about blank lines of code in a list.
    let shows =
        |line: &Line| line.letters.iter().any(|(letter, _)| line.level < 7 || !letter.is_whitespace());
    for seed in 0..sample_or(4_000, 300_000) {
        let mut draw = StdRng::seed_from_u64(seed);
        let mut lines: Vec<Line> = (0..=seed % 4).map(|_| draw_line(&mut draw)).collect();
        let (markdown, mut reader) = (spans_to_markdown(&spans_of(&lines, &mut draw)), Reader::default());
        Parser::new_ext(&markdown, Options::ENABLE_STRIKETHROUGH | Options::ENABLE_TABLES)
            .for_each(|event| reader.event(event));
        lines.retain(shows);
        reader.lines.retain(shows);
        assert_eq!(reader.lines, lines, "seed {seed}:\n{markdown}");
    }
}

#[test]
fn a_carriage_return_does_not_leave_a_block_of_code() {
    let text = super::spans(json!([["a\r<b>\n", { "block": { "type": "code", "within": ["quote"] } }]]));
    assert_eq!(spans_to_markdown(&text), "> ```\n> a\n> <b>\n> ```\n");
}
