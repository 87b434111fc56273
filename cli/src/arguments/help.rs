//! The command line with what people read of it: commands grouped by task, examples of each.
//!
//! The parser knows neither, so they are put beside it here, once, for `--help`, the manual and the tests.

use std::fmt::Write;

use clap::builder::StyledStr;
use clap::{Command, CommandFactory};

use super::Arguments;
use super::examples::EXAMPLES;

/// Every command, by what somebody wants to do.
const TASKS: [(&str, &[&str]); 8] = [
    ("Begin and share", &["new", "ticket", "join", "serve", "sync"]),
    ("Closed spaces", &["members", "invitations", "rename", "quota", "revoke", "adopt"]),
    (
        "See how things stand",
        &["status", "peers", "here", "services", "spaces", "ls", "explain", "diff", "doctor"],
    ),
    ("Read and write", &["counter", "bounded", "set", "map", "register", "list", "log", "queue", "doc"]),
    ("Many at once", &["import", "export", "batch", "query", "merge"]),
    ("Follow and go back", &["watch", "feed", "undo", "redo", "token", "forget-once"]),
    ("Keep it safe", &["voters", "backup", "restore", "verify", "salvage", "lost", "record"]),
    ("This device", &["init", "protect", "leave", "forget", "purge", "completions", "man", "demo"]),
];

const TEMPLATE: &str = "\
{about-with-newline}
{usage-heading} {usage}

{before-help}Options:
{options}{after-help}";

/// The command line, to be parsed and to be read.
pub(crate) fn command() -> Command {
    let command = Arguments::command();
    let tasks = by_task(&command);
    with_examples(command, "").before_help(tasks).help_template(TEMPLATE)
}

fn by_task(command: &Command) -> StyledStr {
    let heading = command.get_styles().get_header();
    let mut text = String::new();
    for (task, names) in TASKS {
        let _ = writeln!(text, "{heading}{task}:{heading:#}");
        for name in names {
            let about = command.find_subcommand(name).and_then(Command::get_about).map(ToString::to_string);
            let about = about.unwrap_or_default();
            // Its own help says the rest.
            let first =
                [". ", ": ", ", "].iter().filter_map(|end| about.find(end)).min().unwrap_or(about.len());
            let _ = writeln!(text, "  {name:<12} {}", &about[..first]);
        }
        text.push('\n');
    }
    StyledStr::from(text.trim_end().to_owned())
}

/// Puts the examples of each command below its help.
fn with_examples(command: Command, words: &str) -> Command {
    let command = command.mut_subcommands(|inner| {
        let words = format!("{words}{} ", inner.get_name());
        with_examples(inner, &words)
    });
    if words.is_empty() {
        return command;
    }
    let of_this = |line: &&str| line.starts_with(words) || *line == words.trim_end();
    let examples: Vec<String> =
        EXAMPLES.lines().filter(of_this).map(|line| format!("  rejoin {line}")).collect();
    let before = command.get_after_help().map(|text| format!("{text}\n\n")).unwrap_or_default();
    let heading = command.get_styles().get_header();
    let text = format!("{before}{heading}Examples:{heading:#}\n{}", examples.join("\n"));
    command.after_help(StyledStr::from(text))
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    /// The words of a line, with what stands in single quotes as one.
    fn words(line: &str) -> Vec<String> {
        let line = line.split(" #").next().unwrap_or(line);
        let mut words = vec!["rejoin".to_owned()];
        for (index, part) in line.split('\'').enumerate() {
            match index % 2 {
                0 => words.extend(part.split_whitespace().map(str::to_owned)),
                _ => words.push(part.to_owned()),
            }
        }
        words
    }

    #[test]
    fn every_example_is_a_command() {
        for line in EXAMPLES.lines().filter(|line| !line.is_empty()) {
            let parsed = command().try_get_matches_from(words(line));
            assert!(parsed.is_ok(), "{line}: {}", parsed.expect_err("just seen"));
        }
    }

    fn check(command: &Command, before: &str) {
        for inner in command.get_subcommands() {
            let words = format!("{before}{} ", inner.get_name());
            let examples =
                EXAMPLES.lines().filter(|line| line.starts_with(&words) || *line == words.trim_end()).count();
            assert!(examples >= 2, "`{words}` has {examples} examples");
            check(inner, &words);
        }
    }

    #[test]
    fn every_command_has_two_examples_and_one_task() {
        let command = Arguments::command();
        check(&command, "");
        let mut listed: Vec<&str> = TASKS.iter().flat_map(|(_, names)| names.iter().copied()).collect();
        let all: BTreeSet<&str> = command.get_subcommands().map(Command::get_name).collect();
        assert_eq!(listed.iter().copied().collect::<BTreeSet<_>>(), all);
        listed.sort_unstable();
        listed.dedup();
        assert_eq!(listed.len(), all.len(), "each once");
        let list = by_task(&command).to_string();
        assert!(list.lines().all(|line| line.len() <= 80), "each fits on a line: {list}");
    }
}
