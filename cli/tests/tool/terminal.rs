//! Output that only a terminal gets: tables that fit its width, colours, and progress of long commands.

use std::fs::File;
use std::io::{Read, Write};
use std::os::unix::ffi::OsStringExt;
use std::process::{Command, Stdio};
use std::sync::mpsc::sync_channel;
use std::thread;

use rustix::pty::{OpenptFlags, grantpt, openpt, ptsname, unlockpt};
use rustix::termios::{Winsize, tcsetwinsize};

use crate::support::{Home, PATIENCE, Pair, rows};

/// Runs a command on its own pseudo-terminal and returns the output.
fn shown(command: Command, columns: u16) -> String {
    answered(command, columns, None)
}

/// The same, with the terminal as its input if something is `typed` there.
fn answered(mut command: Command, columns: u16, typed: Option<&str>) -> String {
    let terminal = openpt(OpenptFlags::RDWR | OpenptFlags::NOCTTY).expect("a terminal");
    grantpt(&terminal).expect("ours");
    unlockpt(&terminal).expect("ours");
    let name = ptsname(&terminal, Vec::new()).expect("it has a name").into_bytes();
    let end = File::options()
        .read(true)
        .write(true)
        .open(std::ffi::OsString::from_vec(name))
        .expect("its other end");
    let size = Winsize { ws_row: 24, ws_col: columns, ws_xpixel: 0, ws_ypixel: 0 };
    tcsetwinsize(&end, size).expect("it takes a size");
    let mut terminal = File::from(terminal);
    if let Some(typed) = typed {
        command.stdin(end.try_clone().expect("a handle for the input"));
        terminal.write_all(typed.as_bytes()).expect("typed");
    }
    command.stdout(Stdio::from(end.try_clone().expect("a second handle"))).stderr(Stdio::from(end));
    for name in ["NO_COLOR", "CLICOLOR", "CLICOLOR_FORCE"] {
        if !command.get_envs().any(|(set, _)| set == name) {
            command.env_remove(name);
        }
    }
    let mut child = command.env("TERM", "xterm").spawn().expect("the binary runs");
    // `command` holds the other end too. The read ends only when every handle is closed.
    drop(command);
    let (say, all) = sync_channel(1);
    thread::spawn(move || {
        let mut bytes = Vec::new();
        // A closed terminal reports an error instead of end of file.
        let _ = terminal.read_to_end(&mut bytes);
        let _ = say.send(String::from_utf8_lossy(&bytes).replace("\r\n", "\n"));
    });
    let text = all.recv_timeout(PATIENCE);
    // The child has already exited, unless something went wrong.
    let _ = child.kill();
    child.wait().expect("it ends");
    text.expect("it ends in time")
}

fn board() -> Home {
    let home = Home::with_space("board");
    home.json(&["map", "put", "board/tasks", "t1", r#"{"title":"Ship the boat before the river freezes"}"#]);
    home.json(&["map", "put", "board/tasks", "paint-the-boat", "soon"]);
    home
}

#[test]
fn tables_fit_the_terminal_and_omit_nothing() {
    let home = board();
    for columns in [80, 50] {
        for arguments in
            [&["map", "ls", "board/tasks"][..], &["ls", "board"], &["spaces"], &["doctor"], &["status"]]
        {
            let text = shown(home.command(&[arguments, &["--color", "never"]].concat()), columns);
            let widest = text.lines().map(|line| line.chars().count()).max().unwrap_or(0);
            let is_prose = arguments == ["status"];
            assert!(is_prose || widest <= usize::from(columns), "{arguments:?} at {columns}: {text}");
            assert!(!text.contains('\t') && !text.contains('\u{1b}'), "{text:?}");
        }
        let text = shown(home.command(&["map", "ls", "board/tasks", "--color", "never"]), columns);
        assert!(text.starts_with("key             value\n"), "{text}");
        assert!(
            ["paint-the-boat", "soon", "Ship", "freezes"].iter().all(|word| text.contains(word)),
            "{text}"
        );
    }
    // Scripts get tab-separated output.
    let plain = home.run(&["map", "ls", "board/tasks"]).fine();
    assert!(plain.starts_with("paint-the-boat\tsoon\nt1\t{\"title\":"), "{plain}");
}

#[test]
fn a_table_gets_a_column_for_each_field() {
    let home = Home::with_space("board");
    home.ask("table insert board/t t1 title=Ship due=7");
    home.ask("table insert board/t t2 title=\u{1b}[2J \u{7}=true");
    for verb in ["ls", "query"] {
        let text = shown(home.command(&["table", verb, "board/t", "--color", "never"]), 80);
        let lines: Vec<Vec<&str>> = text.lines().map(|line| line.split_whitespace().collect()).collect();
        assert_eq!(
            lines,
            [&["key", r"\u{7}", "due", "title"][..], &["t1", "7", "Ship"], &["t2", "true", r"\u{1b}[2J"]]
        );
    }
    assert!(!shown(home.command(&["export", "board/t", "--csv"]), 80).contains('\u{1b}'));
}

#[test]
fn colours_are_on_unless_disabled() {
    let home = board();
    let is_coloured = |arguments: &[&str], variable: Option<(&str, &str)>| {
        let mut command = home.command(arguments);
        command.envs(variable);
        shown(command, 80).contains('\u{1b}')
    };
    assert!(is_coloured(&["status"], None));
    assert!(is_coloured(&["doctor"], None));
    assert!(!is_coloured(&["status"], Some(("NO_COLOR", "1"))));
    assert!(!is_coloured(&["status", "--color", "never"], None));
    assert!(is_coloured(&["status", "--color", "always"], Some(("NO_COLOR", "1"))));
    assert!(!is_coloured(&["status", "--json"], None), "JSON is for programs");
}

/// Regression: a QR code that was written to a file had escape sequences on every line.
#[test]
fn a_qr_code_has_colours_only_on_a_terminal() {
    let home = Home::with_space("board");
    let words = ["ticket", "board", "--qr"];
    let (piped, on_terminal) = (home.run(&words).fine(), shown(home.command(&words), 200));
    assert!(piped.contains('█') && !piped.contains('\x1b'), "{piped:?}");
    assert!(on_terminal.contains('█') && on_terminal.contains('\x1b'), "{on_terminal:?}");
}

#[test]
fn escape_sequences_in_data_do_not_reach_the_terminal() {
    let home = Home::with_space("board");
    home.json(&["register", "put", "board/r", "\u{1b}]0;mine\u{7}red"]);
    home.json(&["set", "add", "board/s", "\u{1b}[2J"]);
    for arguments in [&["register", "get", "board/r"][..], &["set", "ls", "board/s"]] {
        let text = shown(home.command(arguments), 80);
        assert!(text.contains("\\u{1b}") && !text.contains('\u{1b}'), "{text:?}");
        // A pipe gets the raw data.
        assert!(home.run(arguments).fine().contains('\u{1b}'));
    }
}

/// Regression: an error that listed the fields of a table printed their names raw. A peer could choose those names.
#[test]
fn control_characters_in_errors_and_json_do_not_reach_the_terminal() {
    let home = Home::with_space("board");
    home.ask(r#"table insert board/t k {"\u001b[2J\u009b":1}"#);
    home.line("table query board/t --sort due").refused(2, r"choose from \u{1b}[2J\u{9b}");
    for arguments in [&["export", "board"][..], &["--json", "table", "get", "board/t", "k"]] {
        let piped = home.run(arguments).fine();
        assert!(piped.contains('\u{9b}'));
        assert_eq!(shown(home.command(arguments), 80), piped.replace('\u{9b}', r"\u009b"));
    }
}

#[test]
fn long_commands_show_progress() {
    let home = Home::with_space("board");
    let file = home.folder().join("rows");
    std::fs::write(&file, rows(0..9000, 10)).expect("written");
    let file = file.to_str().expect("text").to_owned();
    let backup = home.folder().join("backup").into_os_string().into_string().expect("text");
    let import = shown(home.command(&["import", "board/m", &file]), 80);
    assert!(import.contains(" of 9,000 rows, ") && import.contains(" left"), "{import:?}");
    assert!(import.ends_with("9000 rows, 9000 changed\n"), "the answer comes last: {import:?}");
    let serving = home.serve(&[]);
    let import = shown(home.command(&["import", "board/n", &file]), 80);
    assert!(import.contains(" of 9,000 rows, "), "through a running node too: {import:?}");
    serving.stop();
    for (arguments, unit) in [
        (&["verify", "board"][..], " of 18,000 rows"),
        (&["backup", &backup], " of 18,000 rows"),
        (&["verify", &backup], "iB of "),
    ] {
        let text = shown(home.command(arguments), 80);
        assert!(text.contains(unit) && text.contains(" left"), "{arguments:?}: {text:?}");
    }
}

#[test]
fn a_diff_lists_what_a_peer_lacks_without_escape_sequences() {
    let pair @ Pair { ada, .. } = &Pair::closed();
    pair.meet().fine();
    ada.ask("map put board/m \u{1b}[2J \u{1b}[1A");
    let text = shown(ada.command(&["diff", "bo", "--color", "never"]), 80);
    assert!(["lacks 1 change", "m (map): 1 row"].iter().all(|words| text.contains(words)), "{text}");
    assert!(text.contains("[2J") && !text.contains('\u{1b}'), "{text:?}");
    let peers = shown(ada.command(&["peers", "--color", "never"]), 120);
    let rows: Vec<Vec<&str>> = peers.lines().map(|line| line.split_whitespace().take(2).collect()).collect();
    assert_eq!(rows, [["space", "peer"], ["board", "bo"]], "{peers}");
}

#[test]
fn adopt_asks_before_it_deletes_rows() {
    let pair @ Pair { ada, bo, .. } = &Pair::closed();
    ada.ask("map put board/m k 1");
    let token = ada.line("token board").fine();
    pair.meet().fine();
    bo.ask("map rm board/m k");
    pair.meet().fine();
    ada.ask(&format!("revoke board bo --as-of {}", token.trim()));
    for (typed, rows) in [("\n", "k\t1\n"), ("no\n", "k\t1\n"), (" Yes\n", "")] {
        let text = answered(ada.command(&["adopt", "board", "bo"]), 80, Some(typed));
        assert!(text.contains("deletes 1") && text.contains("Continue? [y/N]"), "{text}");
        assert_eq!(ada.line("map ls board/m").out, rows, "{text}");
    }
}
