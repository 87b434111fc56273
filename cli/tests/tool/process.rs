//! Signals, locks, kills, concurrent commands and long paths.

use std::io::{BufRead, BufReader, Write};
use std::os::unix::fs::{FileTypeExt, PermissionsExt};
use std::os::unix::net::{UnixListener, UnixStream};
use std::os::unix::process::CommandExt;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use crate::support::{Home, PATIENCE, Process, rejoin, said, wait_for};

const LOCKED: i32 = 5;

#[test]
fn signals_stop_a_node_cleanly() {
    let home = Home::with_space("board");
    for name in ["INT", "TERM"] {
        let serving = home.serve(&[]);
        home.json(&["counter", "add", "board/n"]);
        serving.process.signal(name);
        let said = serving.process.finish();
        assert!(said.code == 0 && said.err.is_empty(), "SIG{name}: {said:?}");
        assert!(!home.data().join("rejoin.sock").exists(), "the socket is gone");
        // The lock must be free. Otherwise this would wait for seconds and then fail.
        let begin = Instant::now();
        home.json(&["counter", "add", "board/n"]);
        assert!(begin.elapsed() < PATIENCE, "at once");
    }
    assert_eq!(home.json(&["counter", "get", "board/n"])["value"], 4);
    let watching = Process::start(home.command(&["watch", "board"]));
    wait_for("the watch to take commands", || home.data().join("rejoin.sock").exists());
    watching.signal("INT");
    watching.finish().fine();
}

#[test]
fn a_second_node_on_a_directory_names_the_first() {
    let home = Home::with_space("board");
    let serving = home.serve(&[]);
    let process = format!("process {}", serving.process.id());
    home.refused(&["serve", "--no-mdns", "--listen", "/ip4/127.0.0.1/tcp/0"], LOCKED, &process);
    assert_eq!(home.json(&["counter", "add", "board/n"])["value"], 1, "the first goes on");
    serving.stop();
}

#[test]
fn a_killed_node_can_be_restarted() {
    let home = Home::with_space("board");
    for round in 1..=3 {
        let serving = home.serve(&[]);
        assert_eq!(home.json(&["counter", "add", "board/n"])["value"], round);
        serving.process.kill();
        let socket = home.data().join("rejoin.sock");
        assert!(socket.exists(), "a kill leaves the socket behind");
        assert_eq!(home.json(&["counter", "get", "board/n"])["value"], round, "a stale socket does no harm");
    }
    // A plain file with the socket's name does no harm either.
    std::fs::remove_file(home.data().join("rejoin.sock")).expect("left behind");
    std::fs::write(home.data().join("rejoin.sock"), "").expect("written");
    home.json(&["counter", "get", "board/n"]);
    home.serve(&[]).stop();
}

#[test]
fn concurrent_commands_wait_for_each_other() {
    let home = Home::with_space("board");
    let all: Vec<Process> =
        (0..6).map(|_| Process::start(home.command(&["counter", "add", "board/n"]))).collect();
    for one in all {
        one.finish().fine();
    }
    assert_eq!(home.json(&["counter", "get", "board/n"])["value"], 6);
    let serving = home.serve(&[]);
    let all: Vec<Process> =
        (0..12).map(|_| Process::start(home.command(&["counter", "add", "board/n"]))).collect();
    for one in all {
        one.finish().fine();
    }
    assert_eq!(home.json(&["counter", "get", "board/n"])["value"], 18);
    serving.stop();
}

#[test]
fn commands_and_nodes_wait_for_a_locked_directory() {
    let home = Home::with_space("board");
    // No peer can confirm, so this command holds the directory while it waits.
    let holds = || {
        let holding =
            Process::start(home.command(&["--confirm", "1", "--within", "1", "counter", "add", "board/n"]));
        wait_for("the lock to be held", || {
            std::fs::read(home.data().join("lock")).is_ok_and(|pid| !pid.is_empty())
        });
        holding
    };
    let holding = holds();
    assert_eq!(home.json(&["counter", "get", "board/n"])["value"], 1);
    assert_eq!(holding.finish().code, 3);
    let holding = holds();
    let serving = home.serve(&[]);
    assert_eq!(holding.finish().code, 3);
    assert_eq!(home.json(&["counter", "get", "board/n"])["value"], 2);
    serving.stop();
}

/// Regression: if the path was too long, the socket was in the temporary folder, under a name that any user could take.
#[test]
fn a_very_long_path_works_however_it_is_written() {
    let home = Home::empty();
    let mut data = home.folder().to_owned();
    (0..4).for_each(|_| data.push("a-folder-with-a-rather-long-name-for-a-folder"));
    let home = home.at(data.clone());
    home.json(&["new", "board"]);
    let temporary = tempfile::tempdir().expect("a folder");
    let serving = home.serve_in(&[("TMPDIR", &temporary.path().display().to_string())], &[]);
    assert!(data.join("rejoin.sock").exists());
    assert_eq!(std::fs::read_dir(temporary.path()).expect("it is there").count(), 0);
    assert_eq!(home.json(&["counter", "add", "board/n"])["value"], 1);
    // The same directory by a short name.
    let mut relative = rejoin();
    let name = data.file_name().expect("it has one");
    relative
        .current_dir(data.parent().expect("it has one"))
        .arg("--data")
        .arg(name)
        .args(["counter", "add", "board/n"]);
    let begin = Instant::now();
    assert_eq!(said(relative).fine(), "2\n");
    assert!(begin.elapsed() < PATIENCE);
    home.refused(&["serve", "--no-mdns", "--listen", "/ip4/127.0.0.1/tcp/0"], LOCKED, "process ");
    serving.stop();
    assert_eq!(home.json(&["counter", "get", "board/n"])["value"], 2);
}

#[test]
fn secrets_are_for_their_owner_only() {
    let home = Home::with_space("board");
    let serving = home.serve(&[]);
    let socket = home.data().join("rejoin.sock");
    assert!(std::fs::metadata(&socket).expect("it is there").file_type().is_socket());
    for file in [socket, home.data().join("device.key"), home.file()] {
        let mode = std::fs::metadata(&file).expect("it is there").permissions().mode() & 0o777;
        assert_eq!(mode, 0o600, "{}", file.display());
    }
    serving.stop();
}

/// Regression: until the socket's mode was set, any user could send commands through it.
#[test]
fn another_user_gets_no_answer_whatever_the_mode_of_the_socket() {
    if !rustix::process::geteuid().is_root() {
        return rejoin_testkit::skip("only root can act as another user");
    }
    let home = Home::with_space("board");
    let serving = home.serve(&[]);
    for place in [home.folder(), home.data(), &home.data().join("rejoin.sock")] {
        std::fs::set_permissions(place, std::fs::Permissions::from_mode(0o777)).expect("it is there");
    }
    // Copy the program to a place where the other user may run it. `cp` does that, since the children of other tests
    // would inherit a file that this process has open for writing, and Linux refuses to run such a file.
    let program = home.folder().join("rejoin");
    let copied = Command::new("cp").arg(env!("CARGO_BIN_EXE_rejoin")).arg(&program).status();
    assert!(copied.expect("cp runs").success());
    let ask = || {
        let mut command = Command::new(&program);
        command.arg("--data").arg(home.data()).arg("spaces").stdout(Stdio::piped()).stderr(Stdio::piped());
        command
    };
    said(ask()).fine();
    let mut other = ask();
    // That user cannot read the library of `cargo xtask stall`.
    other.uid(65_534).env_remove("LD_PRELOAD");
    said(other).refused(1, "lost the connection to the running node");
    serving.stop();
}

#[test]
fn the_data_directory_comes_from_the_environment_too() {
    let home = Home::with_space("board");
    let mut command = rejoin();
    command.env("REJOIN_DATA", home.data()).args(["counter", "add", "board/n"]);
    assert_eq!(said(command).fine(), "1\n");
    let mut command = rejoin();
    command.env_remove("HOME").env_remove("APPDATA").arg("status");
    said(command).refused(1, "--data DIR");
    let mut command = rejoin();
    command.env("HOME", home.folder()).args(["new", "plan"]);
    said(command).fine();
    assert!(home.folder().join(".local/share/rejoin/spaces").is_dir());
}

/// Starts `rejoin watch board`, and waits until it prints a change.
fn watch_board(home: &Home) -> Process {
    let watching = Process::start(home.command(&["watch", "board"]));
    wait_for("the watch to begin", || {
        home.json(&["counter", "add", "board/n"]);
        watching.line_within(Duration::from_millis(200)).is_some()
    });
    watching
}

#[test]
fn a_watch_ends_when_its_node_stops() {
    let home = Home::with_space("board");
    let serving = home.serve(&[]);
    let watching = watch_board(&home);
    serving.process.kill();
    let said = watching.finish();
    assert!(said.code == 1 && said.err.contains("lost the connection to the running node"), "{said:?}");
}

/// A write ended `rejoin watch | head -1`, whose node ran that write. Its caller did not learn whether it was saved.
#[test]
fn a_stopping_node_answers_the_commands_that_have_begun() {
    let home = Home::with_space("board");
    let place = home.data().join("rejoin.sock");
    for (before, words) in
        [&["watch", "board"][..], &["serve", "--no-mdns", "--listen", "/ip4/127.0.0.1/tcp/0"]]
            .iter()
            .enumerate()
    {
        let node = Process::start(home.command(words));
        wait_for("the socket", || UnixStream::connect(&place).is_ok());
        let socket = UnixStream::connect(&place).expect("it answers");
        socket.set_read_timeout(Some(PATIENCE)).expect("a time");
        let mut answers = BufReader::new(&socket).lines();
        let mut ask = |words: &[&str]| {
            writeln!(&socket, "{{\"args\":{words:?}}}").expect("it reads");
            answers.next().expect("an answer").expect("a line")
        };
        ask(&[]);
        node.signal("TERM");
        wait_for("the node to begin its stop", || !place.exists());
        let answer = ask(&["counter", "add", "board/n"]);
        assert!(answer.contains(&format!("\"value\":{}", before + 1)), "{answer}");
        assert_eq!(node.finish().code, 0);
    }
}

#[test]
fn a_command_runs_alone_if_its_node_stops_before_the_greeting() {
    let home = Home::with_space("board");
    let place = home.data().join("rejoin.sock");
    let stopping = UnixListener::bind(&place).expect("no node runs");
    let stopping = std::thread::spawn(move || {
        let _unanswered = stopping.accept().expect("the command connects");
        std::fs::remove_file(place).expect("it is there");
    });
    assert_eq!(home.json(&["counter", "add", "board/n"])["value"], 1);
    stopping.join().expect("it has stopped");
}

/// Regression: it ended with exit code 0 and no word, although the space went on changing.
#[test]
fn a_watch_says_that_a_purge_has_ended_it() {
    let home = Home::with_space("board");
    let serving = home.serve(&[]);
    let watching = watch_board(&home);
    home.json(&["purge", "board"]);
    let said = watching.finish();
    assert!(said.code == 1 && said.err.contains("`board` was purged"), "{said:?}");
    serving.stop();
}

#[test]
fn requests_on_one_connection_may_be_pipelined() {
    let home = Home::with_space("board");
    let serving = home.serve(&[]);
    let mut socket = UnixStream::connect(home.data().join("rejoin.sock")).expect("it answers");
    socket.set_read_timeout(Some(PATIENCE)).expect("a time");
    // The second request is sent before the first is answered.
    let question = "{\"args\":[\"counter\",\"add\",\"board/n\"]}\n";
    socket.write_all(question.repeat(20).as_bytes()).expect("it reads");
    let lines = BufReader::new(socket).lines().take(20);
    let answers: Vec<String> = lines.map(|line| line.expect("an answer")).collect();
    assert!(answers[19].contains("\"value\":20"), "{answers:?}");
    serving.stop();
}
