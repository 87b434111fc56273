//! What the exports look like, and what they keep out.

use rejoin::{Result, spans_to_html, spans_to_markdown, spans_to_plain};
use serde_json::json;

use super::{sample, spans};

#[tokio::test]
async fn a_text_is_exported_in_three_forms() -> Result<()> {
    let (node, board) = crate::alone().await?;
    let note = board.text("note");
    note.set_spans(&sample()).await?;
    assert_eq!(note.to_plain()?, "Grüße 👩\nWe ship soon");
    let link = "https://example.org/?a=1&amp;b=2";
    assert_eq!(
        note.to_markdown()?,
        format!("## Grüße 👩\n\n<strong>We </strong>[**ship**]({link}) soon![A](a.png)\n")
    );
    let line = format!(
        "<strong>We </strong><a href=\"{link}\"><strong>ship</strong></a> soon<img src=\"a.png\" alt=\"A\">"
    );
    assert_eq!(note.to_html()?, format!("<h2>Grüße 👩</h2>\n<p>{line}</p>\n"));
    node.close().await
}

#[test]
fn lists_quotes_and_code_nest() {
    let code =
        json!({ "block": { "type": "code", "language": "sh", "within": ["number"], "continues": true } });
    let text = spans(json!([
        ["one\n", { "block": { "within": ["number"] } }],
        ["a\nb\n", { "block": { "within": ["number", "bullet"] } }],
        ["two\n", { "block": { "within": ["number"] } }],
        ["ls\ncd <x>\n", code],
        ["\u{fffc}", { "embed": { "type": "rule" } }],
        ["\n", {}],
        ["so\n", { "block": { "within": ["quote"] } }],
    ]));
    let markdown = "1. one\n   - a\n   - b\n2. two\n\n   ```sh\n   ls\n   cd <x>\n   ```\n\n***\n\n> so\n";
    assert_eq!(spans_to_markdown(&text), markdown);
    let html = "<ol><li><p>one</p><ul><li><p>a</p></li><li><p>b</p></li></ul></li><li><p>two</p>\
                <pre><code class=\"language-sh\">lscd &lt;x&gt;</code></pre></li></ol><hr><blockquote><p>so</p></blockquote>";
    assert_eq!(spans_to_html(&text).replace('\n', ""), html);
}

#[test]
fn only_harmless_urls_become_links_and_images() {
    let refused = [
        "javascript:alert(1)",
        " JavaScript:x",
        "java\tscript:x",
        "\u{1}javascript:x",
        "vbscript:x",
        "data:text/html,x",
        "data:image/svg+xml;base64,AA",
        "file:///x",
        "two\nlines",
        "",
    ];
    for url in refused {
        let image = json!({ "type": "image", "src": url, "alt": "b" });
        let text = spans(json!([["a", { "link": url }], ["\u{fffc}", { "embed": image }]]));
        assert_eq!([spans_to_html(&text), spans_to_markdown(&text)], ["<p>ab</p>\n", "ab\n"], "{url:?}");
    }
    for url in ["HTTPS://example.org", "mailto:a@example.org", "/a:b", "#top", "page?at=1:2"] {
        assert_eq!(
            spans_to_html(&spans(json!([["a", { "link": url }]]))),
            format!("<p><a href=\"{url}\">a</a></p>\n")
        );
    }
}

#[test]
fn html_escapes_text_attributes_and_urls() {
    let (odd, safe) = ("\"><b>&lt;", "&quot;&gt;&lt;b&gt;&amp;lt;");
    let text = spans(json!([
        [odd, { "link": odd, odd: true }],
        ["\u{fffc}", { "embed": { "type": "image", "src": odd, "alt": odd, "title": odd } }],
        ["\n", { "block": { "type": "heading", "level": 99, "within": [odd] } }],
        [odd, {}],
        ["\n", { "block": { "type": "code", "language": odd } }],
    ]));
    let heading =
        format!("<a href=\"{safe}\">{safe}</a><img src=\"{safe}\" alt=\"{safe}\" title=\"{safe}\">");
    assert_eq!(spans_to_html(&text), format!("<h6>{heading}</h6>\n<pre><code>{safe}\n</code></pre>\n"));
}

#[test]
fn markdown_protects_the_edges_of_links_and_code() {
    let markdown = |text: &str, marks| spans_to_markdown(&spans(json!([[text, marks]])));
    for (url, link) in [("a(b", "[x](<a(b>)\n"), ("a b", "[x](<a b>)\n")] {
        assert_eq!(markdown("x", json!({ "link": url })), link);
    }
    for (text, code) in
        [("a", "`a`\n"), ("`a", "`` `a ``\n"), ("a`", "`` a` ``\n"), ("a]", "<code>a\\]</code>\n")]
    {
        assert_eq!(markdown(text, json!({ "code": true })), code);
    }
}

#[test]
fn a_rule_splits_its_line_and_a_break_is_a_new_line() {
    let around = |kind| spans(json!([["a", {}], ["\u{fffc}", { "embed": { "type": kind } }], ["b", {}]]));
    assert_eq!(spans_to_markdown(&around("rule")), "a\n\n***\n\nb\n");
    assert_eq!(["rule", "break"].map(|kind| spans_to_plain(&around(kind))), ["ab", "a\nb"]);
}
