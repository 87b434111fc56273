//! Command-line conventions: help, completions, values, standard input and pipes.

use std::collections::BTreeSet;
use std::io::Read;
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use serde_json::json;

use crate::support::{Home, Process, rejoin, rows, said, wait_for};

fn help(words: &[&str]) -> String {
    let mut command = rejoin();
    command.args(words).arg("--help");
    said(command).fine()
}

/// The output of `rejoin commands`.
fn full_help() -> String {
    Home::empty().run(&["commands"]).fine()
}

/// The subcommands of a command, or without words all commands.
pub(crate) fn commands(words: &[&str]) -> Vec<String> {
    let help = if words.is_empty() { full_help() } else { help(words) };
    let of_one = |heading: &str| heading == "Commands:" || words.is_empty() && heading.ends_with(':');
    let lists = help
        .split("\n\n")
        .filter_map(|part| part.split_once('\n'))
        .filter(|(heading, _)| of_one(heading) && !["Options:", "Arguments:", "Examples:"].contains(heading));
    lists
        // Wrapped lines are indented further.
        .flat_map(|(_, lines)| lines.lines().filter(|line| !line.starts_with("   ")))
        .filter_map(|line| line.split_whitespace().next())
        .filter(|name| *name != "help")
        .map(str::to_owned)
        .collect()
}

/// Collects the words of each `rejoin ...` in backticks.
fn cited(path: &Path, found: &mut BTreeSet<String>) {
    if let Ok(folder) = path.read_dir() {
        return folder.for_each(|entry| cited(&entry.expect("a readable folder").path(), found));
    }
    // The benchmarks have columns with such names.
    let text = std::fs::read_to_string(path).ok().filter(|_| !path.ends_with("benchmarks.md"));
    let rests = text.iter().flat_map(|text| text.split("`rejoin ").skip(1));
    found.extend(rests.filter_map(|rest| Some(rest.lines().next()?.split_once('`')?.0.to_owned())));
}

/// An error of the gateway sent operators to `rejoin fleet set`, which was never a command.
#[test]
fn errors_and_pages_cite_only_commands_that_exist() {
    let (top, mut lines) = (Path::new(env!("CARGO_MANIFEST_DIR")).join(".."), BTreeSet::new());
    for folder in ["agree/src", "cli/src", "docs", "fleet/src", "gateway/src", "net/src", "src"] {
        cited(&top.join(folder), &mut lines);
    }
    assert!(lines.len() > 100, "{lines:?}");
    let is_name = |word: &&str| word.starts_with(char::is_lowercase);
    let names: BTreeSet<Vec<&str>> =
        lines.iter().map(|line| line.split(' ').take_while(is_name).take(2).collect()).collect();
    let all = commands(&[]);
    for name in &names {
        let has = |commands: &[String], word: &str| commands.iter().any(|command| command == word);
        assert!(name.first().is_none_or(|first| has(&all, first) || *first == "help"), "{name:?}");
        if let [first, second] = name[..] {
            let inner = commands(&[first]);
            assert!(inner.is_empty() || has(&inner, second), "{name:?}");
        }
    }
}

#[test]
fn help_reads_well() {
    let all = commands(&[]);
    assert!(all.len() >= 19, "{all:?}");
    for command in &all {
        let inner = commands(&[command]);
        let mut pages = vec![vec![command.as_str()]];
        pages.extend(inner.iter().map(|inner| vec![command.as_str(), inner]));
        for page in pages {
            let text = help(&page);
            let about = text.lines().next().unwrap_or_default();
            assert!(
                about.len() > 8 && about.len() <= 110,
                "`{}` says what it does in a line: {about}",
                page.join(" ")
            );
            let arguments = text
                .lines()
                .skip_while(|line| *line != "Arguments:")
                .skip(1)
                .take_while(|line| !line.is_empty());
            for argument in arguments {
                let words = argument.split_whitespace().count();
                assert!(words > 1, "`{}` explains {argument}", page.join(" "));
            }
            let examples = text.lines().skip_while(|line| *line != "Examples:").skip(1);
            let begin = format!("  rejoin {}", page.join(" "));
            assert!(examples.filter(|line| line.starts_with(&begin)).count() >= 2, "`{}`", page.join(" "));
        }
    }
    let first = help(&[]);
    assert!(first.lines().count() < 24 && first.contains("`rejoin commands` lists all"), "{first}");
    let top = full_help().replace('\n', " ");
    for code in ["0 done", "1 error", "2 usage", "3 not confirmed in time", "4 damage found", "5 locked"] {
        assert!(top.contains(code), "the exit codes are listed: {code}");
    }
}

/// Loads the completions into bash, and returns what it offers after some words.
fn completed(line: &str) -> Vec<String> {
    let script = r#"source <("$REJOIN" completions bash); words=($LINE); COMP_WORDS=("${words[@]}" ""); COMP_CWORD=${#words[@]}
        _rejoin rejoin "" "${words[-1]}"; printf '%s\n' "${COMPREPLY[@]}""#;
    let mut shell = Command::new("bash");
    shell.args(["-c", script]).env("REJOIN", rejoin().get_program()).env("LINE", line);
    shell.stdout(Stdio::piped()).stderr(Stdio::piped());
    said(shell).fine().lines().map(str::to_owned).collect()
}

#[test]
fn shells_complete_every_command() {
    let offered = completed("rejoin");
    assert!(commands(&[]).iter().all(|command| offered.contains(command)), "{offered:?}");
    let offered = completed("rejoin counter");
    assert!(["add", "get"].iter().all(|command| offered.iter().any(|it| it == command)), "{offered:?}");
    for shell in ["zsh", "fish", "elvish", "powershell"] {
        let mut command = rejoin();
        command.args(["completions", shell]);
        assert!(said(command).fine().contains("counter"), "{shell}");
    }
}

#[test]
fn every_command_has_a_manual_page() {
    let home = Home::empty();
    let folder = home.folder().join("man1");
    home.run(&["man", folder.to_str().expect("text")]).fine();
    let page = |name: &str| std::fs::read_to_string(folder.join(format!("{name}.1"))).expect("a page");
    assert!(page("rejoin").contains("Exit codes"));
    for command in commands(&[]) {
        let inner = commands(&[&command]);
        let pages = inner.iter().map(|inner| format!("rejoin-{command}-{inner}"));
        for name in pages.chain([format!("rejoin-{command}")]) {
            assert!(page(&name).contains("Examples:"), "{name}");
        }
    }
    assert_eq!(home.run(&["man"]).fine().lines().next(), page("rejoin").lines().next());
    assert!(!home.data().exists(), "no node was needed");
}

#[test]
fn help_is_fast() {
    let time = |_| {
        let begin = Instant::now();
        help(&[]);
        begin.elapsed()
    };
    let best = (0..5).map(time).min().expect("five");
    println!("rejoin --help: {} ms at best of 5", best.as_millis());
    assert!(best < Duration::from_millis(500), "{best:?}");
}

#[test]
fn a_misspelt_command_gets_a_suggestion() {
    let said = Home::empty().run(&["cuonter"]);
    assert_eq!((said.code, said.out.as_str()), (2, ""));
    assert!(said.err.contains("counter"), "{}", said.err);
}

#[test]
fn negative_numbers_and_bare_words_are_accepted() {
    let home = Home::with_space("board");
    for (arguments, value) in [
        (&["counter", "add", "board/x", "-3"][..], json!(-3)),
        (&["counter", "add", "--", "board/x", "-3"], json!(-6)),
        (&["counter", "add", "board/x", "--", "-3"], json!(-9)),
        (&["counter", "add", "board/x"], json!(-8)),
        (&["register", "put", "board/r", "-"], json!("-")),
        (&["register", "put", "board/r", "-1.5"], json!(-1.5)),
        (&["register", "put", "board/r", "--", "--json"], json!("--json")),
        (&["map", "put", "board/m", "k", "-"], json!("-")),
        (&["map", "put", "board/m", "k", "-x"], json!("-x")),
        (&["map", "put", "board/m", "k", "two words"], json!("two words")),
        (&["map", "put", "board/m", "k", "\"7\""], json!("7")),
        (&["map", "put", "board/m", "k", "7"], json!(7)),
        (&["map", "put", "board/m", "k", "null"], json!(null)),
        (&["map", "put", "board/m", "k", "{broken", "--text"], json!("{broken")),
        (&["map", "put", "board/m", "", "é"], json!("é")),
    ] {
        assert_eq!(home.json(arguments)["value"], value, "{arguments:?}");
    }
    assert_eq!(home.run(&["map", "get", "board/m", "k"]).fine(), "{broken\n");
    home.json(&["map", "put", "board/m", "k", "null"]);
    assert_eq!(home.run(&["map", "get", "board/m", "k"]).fine(), "null\n");
}

#[test]
fn words_that_look_like_options_go_through_a_running_node_too() {
    let home = Home::with_space("board");
    let serving = home.serve(&[]);
    for word in ["--json", "--data", "--within", "--"] {
        assert_eq!(home.json(&["register", "put", "board/r", "--", word])["value"], word);
    }
    let said = home.run(&["counter", "add", "--json", "board/x", "-3"]);
    assert_eq!(said.json(), json!({ "value": -3 }));
    serving.stop();
}

#[test]
fn standard_input_is_read_at_a_dash() {
    let home = Home::with_space("board");
    let lines = home.run_with(&["import", "board/m", "-"], rows(0..5000, 10).as_bytes());
    assert_eq!(lines.fine(), "5000\n");
    let object = home.run_with(&["--json", "import", "board/o", "-"], b" {\"a\": 1}\n").json();
    assert_eq!(object, json!({ "rows": 1, "changed": 1, "transactions": 1 }));
    let nothing = home.run_with(&["--json", "import", "board/o", "-"], b"").json();
    assert_eq!(nothing, json!({ "rows": 0, "changed": 0, "transactions": 0 }));
    let acts = home.run_with(&["batch", "board", "-"], b"{\"counter\":\"n\",\"add\":2}\n");
    assert_eq!(acts.fine(), "1\n");
    assert_eq!(home.json(&["counter", "get", "board/n"])["value"], 2);
}

#[test]
fn imports_size_transactions_by_their_stored_bytes() {
    // Each number takes nine bytes in a row and two in JSON. The size in the row counts.
    let home = Home::with_space("board");
    let list = format!("[{}1]", "1,".repeat(9999));
    let lines: String = (0..60).map(|n| format!("{{\"key\":{n},\"value\":{list}}}\n")).collect();
    assert_eq!(home.run_with(&["import", "board/m", "-"], lines.as_bytes()).fine(), "60\n");
}

/// Runs a command whose output pipe is closed at once.
fn cut_short(mut command: Command) {
    let mut child = command.stderr(Stdio::piped()).spawn().expect("the binary runs");
    drop(child.stdout.take());
    wait_for("the command to end", || child.try_wait().expect("it is ours").is_some());
    let mut err = String::new();
    child.stderr.take().expect("piped").read_to_string(&mut err).expect("text");
    assert_eq!(err, "");
}

#[test]
fn a_closed_pipe_is_not_an_error() {
    let home = Home::with_space("board");
    home.run_with(&["import", "board/m", "-"], rows(0..3000, 40).as_bytes()).fine();
    let mut top = rejoin();
    top.arg("--help");
    cut_short(top);
    cut_short(home.command(&["export", "board"]));
    let serving = home.serve(&[]);
    cut_short(home.command(&["map", "ls", "board/m"]));
    serving.stop();
}

#[test]
fn a_watch_ends_with_its_reader() {
    let home = Home::with_space("board");
    let watch_until_told = || {
        let mut child = home.command(&["watch", "board"]).spawn().expect("the binary runs");
        drop(child.stdout.take());
        wait_for("the watch to end", || {
            home.json(&["counter", "add", "board/n"]);
            child.try_wait().expect("it is ours").is_some()
        });
        child.wait().expect("it has ended").code()
    };
    assert_eq!(watch_until_told(), Some(0), "alone");
    let serving = home.serve(&[]);
    assert_eq!(watch_until_told(), Some(0), "through a running node");
    serving.stop();
}

#[test]
fn serve_keeps_running_with_a_closed_pipe() {
    let home = Home::with_space("board");
    let arguments = [
        "serve",
        "--no-mdns",
        "--listen",
        "/ip4/127.0.0.1/tcp/0",
        "--listen",
        "/ip4/127.0.0.1/udp/0/quic-v1",
    ];
    let mut command = home.command(&arguments);
    command.stdout(Stdio::from(closed_pipe()));
    let mut child = command.spawn().expect("the binary runs");
    wait_for("it to answer", || {
        let status = home.run(&["--json", "status"]);
        status.code == 0
            && status.json()["addresses"].as_array().is_some_and(|addresses| addresses.len() == 2)
    });
    assert!(child.try_wait().expect("it is ours").is_none(), "it runs");
    crate::support::signal(child.id(), "INT");
    wait_for("it to end", || child.try_wait().expect("it is ours").is_some());
    assert_eq!(child.wait().expect("it has ended").code(), Some(0));
}

/// The writing end of a pipe without a reader.
fn closed_pipe() -> std::io::PipeWriter {
    let (reader, writer) = std::io::pipe().expect("a pipe");
    drop(reader);
    writer
}

#[test]
fn a_pipe_has_colours_only_with_the_option() {
    let home = Home::with_space("board");
    // The module `terminal` tests colours on a terminal.
    for variable in ["NO_COLOR", "CLICOLOR_FORCE"] {
        let mut command = home.command(&["status"]);
        command.env(variable, "1");
        let said = Process::start(command).finish().fine();
        assert!(!said.contains('\u{1b}'), "{variable}: {said:?}");
    }
    assert!(home.run(&["status", "--color", "always"]).fine().contains('\u{1b}'));
}
