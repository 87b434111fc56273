//! Writes paragraphs as HTML.

use super::inline::{Format, append};
use super::paragraph::{Container, Content, Run, paragraphs};
use crate::TextSpan;

/// Writes spans as HTML elements for the body of a page. All text is escaped.
///
/// A link must be relative, or use `http`, `https`, `mailto` or `tel`; of another link only the text is written.
/// Comments, an app's own marks and its own embedded objects are left out.
pub fn spans_to_html(spans: &[TextSpan]) -> String {
    let (mut out, mut open) = (String::new(), Vec::new());
    for paragraph in paragraphs(spans) {
        close(&mut out, &open[paragraph.shared..]);
        if paragraph.is_next_item {
            out.push_str("</li>\n<li>");
        }
        paragraph.within[paragraph.shared..].iter().for_each(|container| out.push_str(tags(*container).0));
        open = paragraph.within;
        match paragraph.content {
            Content::Plain(runs) => element(&mut out, "p", &runs),
            Content::Heading(level, runs) => element(&mut out, &format!("h{level}"), &runs),
            Content::Code(language, lines) => {
                match language {
                    "" => out.push_str("<pre><code>"),
                    _ => append(&mut out, &["<pre><code class=\"language-", language, "\">"]),
                }
                Format::Html.escape(&mut out, &lines);
                out.push_str("</code></pre>");
            }
            Content::Rule => out.push_str("<hr>"),
        }
        if open.is_empty() {
            out.push('\n');
        }
    }
    close(&mut out, &open);
    out
}

fn element(out: &mut String, tag: &str, runs: &[Run<'_>]) {
    // A browser gives an empty paragraph no height.
    append(out, &["<", tag, if runs.is_empty() { "><br>" } else { ">" }]);
    Format::Html.write(out, runs);
    append(out, &["</", tag, ">"]);
}

const fn tags(container: Container) -> (&'static str, &'static str) {
    match container {
        Container::Quote => ("<blockquote>", "</blockquote>\n"),
        Container::Bullet => ("<ul>\n<li>", "</li>\n</ul>\n"),
        Container::Number => ("<ol>\n<li>", "</li>\n</ol>\n"),
    }
}

fn close(out: &mut String, containers: &[Container]) {
    containers.iter().rev().for_each(|container| out.push_str(tags(*container).1));
}
