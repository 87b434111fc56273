//! Builds the help: a first screen for newcomers, all commands grouped by task, and the examples of each command.

use std::fmt::Write;

use clap::builder::StyledStr;
use clap::{Command, CommandFactory, FromArgMatches, Parser};

use super::examples::EXAMPLES;
use super::global::Arguments;

/// The commands on the first screen, in the order in which a new user needs them.
const COMMON: [&str; 10] =
    ["new", "table", "ls", "ticket", "join", "serve", "sync", "status", "backup", "doctor"];

/// Every command, by task.
const TASKS: [(&str, &[&str]); 10] = [
    ("Create and share", &["new", "ticket", "join", "serve", "sync", "fleet", "require"]),
    (
        "Read and write",
        &["table", "map", "counter", "bounded", "set", "register", "list", "log", "queue", "text", "doc"],
    ),
    ("Inspect", &["status", "peers", "here", "services", "spaces", "ls", "explain", "diff", "doctor"]),
    ("Many rows at once", &["import", "export", "batch", "query", "merge"]),
    ("Follow and undo changes", &["watch", "feed", "undo", "redo", "token", "forget-once"]),
    ("Names, locks and leaders", &["claim", "fenced", "agree"]),
    ("Closed spaces", &["members", "invitations", "rename", "quota", "revoke", "adopt"]),
    ("Back up and recover", &["voters", "backup", "restore", "verify", "salvage", "lost", "record"]),
    ("This device", &["init", "protect", "access", "leave", "forget", "purge"]),
    ("Learn more", &["demo", "commands", "man", "completions"]),
];

const TEMPLATE: &str = "\
{about-with-newline}
{usage-heading} {usage}

{before-help}Options:
{options}{after-help}";

/// Parses the command line, or exits with help or an error. The help is built only then: that takes longer than most commands.
pub(crate) fn parse() -> Arguments {
    Arguments::try_parse().unwrap_or_else(|_| {
        Arguments::from_arg_matches(&parser().get_matches()).unwrap_or_else(|error| error.exit())
    })
}

/// The parser, whose `--help` prints the first screen.
fn parser() -> Command {
    let command = full();
    let screen = first_screen(&command);
    command.override_help(screen)
}

/// The command line with its full help, for `rejoin commands`, the manual and the completions.
pub(crate) fn full() -> Command {
    let command = Arguments::command();
    let tasks = TASKS.map(|(task, names)| list(&command, task, names)).join("\n");
    let tasks = StyledStr::from(tasks.trim_end().to_owned());
    let examples: Vec<&str> = EXAMPLES.lines().collect();
    with_examples(command, "", &examples).before_help(tasks).help_template(TEMPLATE)
}

fn first_screen(command: &Command) -> StyledStr {
    let (about, heading) = (summary(command), command.get_styles().get_header());
    let common = list(command, "Common commands", &COMMON);
    StyledStr::from(format!(
        "{about}.
A space is a set of data that devices share. SPACE/PATH names an object in it.

{heading}Usage:{heading:#} rejoin [--data DIR] [--json] COMMAND

{common}
{heading}Examples:{heading:#}
  rejoin new board
  rejoin table insert board/tasks t1 title='Buy milk'

`rejoin COMMAND --help` explains one command, with examples.
`rejoin commands` lists all commands, the global options and the exit codes."
    ))
}

/// A heading, and one line for each of these commands.
fn list(command: &Command, title: &str, names: &[&str]) -> String {
    let heading = command.get_styles().get_header();
    let mut text = format!("{heading}{title}:{heading:#}\n");
    for name in names {
        let _ =
            writeln!(text, "  {name:<12} {}", command.find_subcommand(name).map(summary).unwrap_or_default());
    }
    text
}

/// The first sentence of a command's help.
fn summary(command: &Command) -> String {
    let about = command.get_about().map(ToString::to_string).unwrap_or_default();
    about.split(". ").next().unwrap_or_default().to_owned()
}

/// Puts the examples of each command below its help. `lines` are the examples that begin with its `words`.
fn with_examples(command: Command, words: &str, lines: &[&str]) -> Command {
    let command = command.mut_subcommands(|inner| {
        let name = format!("{words}{}", inner.get_name());
        let words = format!("{name} ");
        let lines: Vec<&str> =
            lines.iter().copied().filter(|line| line.starts_with(&words) || *line == name).collect();
        with_examples(inner, &words, &lines)
    });
    if words.is_empty() {
        return command;
    }
    let examples: Vec<String> = lines.iter().map(|line| format!("  rejoin {line}")).collect();
    let before = command.get_after_help().map(|text| format!("{text}\n\n")).unwrap_or_default();
    let heading = command.get_styles().get_header();
    let text = format!("{before}{heading}Examples:{heading:#}\n{}", examples.join("\n"));
    command.after_help(StyledStr::from(text))
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    /// Splits a line into arguments. Text in single quotes is one argument.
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
        let mut parser = parser();
        for line in EXAMPLES.lines().filter(|line| !line.is_empty()) {
            let parsed = parser.try_get_matches_from_mut(words(line));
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
        let list = list(&command, "All", &listed);
        assert!(list.lines().all(|line| line.len() <= 80), "each fits on a line: {list}");
    }

    #[test]
    fn the_first_screen_fits_a_terminal_of_80_by_24() {
        let screen = parser().render_help().to_string();
        assert!(screen.lines().count() < 24 && screen.lines().all(|line| line.len() <= 80), "{screen}");
        assert!(COMMON.iter().all(|name| parser().find_subcommand(name).is_some()));
    }
}
