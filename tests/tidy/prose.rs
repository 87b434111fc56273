//! Prose names its subject, and cites only files that exist.
//!
//! Prose is Markdown, and the comments and string literals of source files.

use std::collections::BTreeSet;

use crate::code;
use crate::tree::{File, Finding, places, plant, resolve};

/// Words that stand where a sentence should name its subject, or use a standard term.
const VAGUE: [&str; 5] = [
    concat!("who", "ever"),
    concat!("some", "body"),
    concat!("no", "body"),
    concat!("an", "ew"),
    concat!("mean", "while"),
];

/// Folders with recorded data or generated files.
const UNCHECKED: [&str; 5] =
    ["demo/data/", "tests/cli/", "tests/fixtures/0.", "wasm/npm/dist/", "wasm/npm/same/"];

/// The file types that hold prose, and those whose citations are checked.
const WITH_PROSE: [&str; 10] = ["md", "rs", "ts", "tsx", "mjs", "js", "html", "toml", "yml", "sh"];
const CITED: [&str; 4] = ["md", "rs", "ts", "mjs"];

fn extension(path: &str) -> &str {
    path.rsplit_once('.').map_or("", |(_, extension)| extension)
}

fn checked(tree: &[File]) -> impl Iterator<Item = &File> {
    let is_checked = |file: &&File| !UNCHECKED.iter().any(|folder| file.path.starts_with(folder));
    tree.iter().filter(|file| WITH_PROSE.contains(&extension(&file.path))).filter(is_checked)
}

/// The text without the code of a Rust file.
fn prose(file: &File) -> String {
    if !file.is_rust() {
        return file.text.clone();
    }
    let code = code::blank(&file.text);
    let bytes = file
        .text
        .bytes()
        .zip(code.bytes())
        .map(|(byte, code)| if code == b' ' || byte == b'\n' { byte } else { b' ' });
    String::from_utf8_lossy(&bytes.collect::<Vec<u8>>()).into_owned()
}

pub(crate) fn check_words(tree: &[File]) -> Vec<Finding> {
    let mut findings = Vec::new();
    for file in checked(tree) {
        for (index, line) in prose(file).lines().enumerate() {
            // Released names keep the words: in code spans, in paths such as `Step::Name`, and as JSON fields.
            let outside_spans = line.split('`').step_by(2).collect::<Vec<_>>().join(" ");
            let outside_spans = outside_spans.replace("::", "_").to_lowercase();
            let words: BTreeSet<&str> =
                outside_spans.split(|c: char| !c.is_alphanumeric() && c != '_').collect();
            let is_field =
                |word: &str| line.contains(&format!("\"{word}\"")) || line.contains(&format!(".{word}"));
            for word in VAGUE.iter().filter(|word| words.contains(*word) && !is_field(word)) {
                let problem =
                    format!("`{word}`: name the subject or use the standard term; see CONTRIBUTING.md");
                findings.push(Finding::new(&file.path, index + 1, problem));
            }
        }
    }
    findings
}

/// Checks file names in pages and comments. A name must be the end of some file's path, or lead to a file from the citing one.
pub(crate) fn check_citations(tree: &[File]) -> Vec<Finding> {
    let ends = |path| std::iter::successors(Some(path), |rest: &&str| Some(rest.split_once('/')?.1));
    let known: BTreeSet<&str> = tree.iter().flat_map(|file| ends(file.path.as_str())).collect();
    let mut findings = Vec::new();
    for file in checked(tree) {
        let mut is_example = false;
        for (index, line) in file.text.lines().enumerate() {
            let comment = ["//", "/*", "* "].iter().any(|start| line.trim_start().starts_with(start));
            is_example ^= line.trim_start_matches([' ', '/', '!', '*']).starts_with("```");
            if is_example || !(comment || extension(&file.path) == "md") {
                continue;
            }
            for name in line.split(|c: char| !c.is_alphanumeric() && !"/._-*<>".contains(c)) {
                let name = name.trim_end_matches('.');
                let is_name = CITED.contains(&extension(name))
                    && (name.starts_with("../") || !name.starts_with(['.', '/']));
                let is_there = || {
                    known.contains(name)
                        || resolve(file.folder(), name).is_some_and(|path| known.contains(path.as_str()))
                };
                if is_name && !name.contains(['*', '<']) && !OUTSIDE.contains(&name) && !is_there() {
                    findings.push(Finding::new(
                        &file.path,
                        index + 1,
                        format!("`{name}` is no file of this repository"),
                    ));
                }
            }
        }
    }
    findings
}

/// Names that look like files of the repository and are none: a page of another project, and generated files.
const OUTSIDE: [&str; 3] = ["Linking.md", "glue.d.ts", "soak-report.md"];

#[test]
fn vague_words_are_found_in_pages_comments_and_help() {
    for word in VAGUE {
        let upper = word.to_uppercase();
        let rust = format!(
            "/// {upper} may.\nlet {word} = 1;\nfail(\"{word} answers\");\nvalue[\"{word}\"]; // `Step::{word}`\n"
        );
        let page = format!("fine\nThen {word}.\n");
        let tree =
            plant(&[("src/a.rs", &rust), ("docs/a.md", &page), ("demo/data/a.rs", &rust), ("a.ts", &page)]);
        assert_eq!(places(&check_words(&tree)), ["src/a.rs:1", "src/a.rs:3", "docs/a.md:2", "a.ts:2"]);
    }
}

#[test]
fn a_cited_file_that_does_not_exist_is_found() {
    let module = "//! See `store/open.rs` and docs/a.md.\n/// As in DESIGN.md.\nopen(\"made.rs\");\n// `net/open.rs`\n";
    let page = "`net/store/open.rs::f`, ../net/a.rs\n```\nmain.rs\n```\n`gone.ts`\n";
    let tree = plant(&[("net/a.rs", module), ("docs/a.md", page), ("net/store/open.rs", "")]);
    assert_eq!(places(&check_citations(&tree)), ["net/a.rs:2", "net/a.rs:4", "docs/a.md:5"]);
}
