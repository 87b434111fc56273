//! Long answers in parts, and commands on one space of many. The lab measures the memory.

use std::fs::{self, File};
use std::io::{BufRead, BufReader, Write};
use std::os::unix::net::UnixStream;

use serde_json::{Value, json};

use crate::support::{Home, Process, rows, wait_for};

#[test]
fn a_long_answer_is_one_value_and_a_slow_reader_blocks_no_writer() {
    let home = Home::with_space("board");
    let serving = home.serve(&[]);
    home.piped("import board/m -", rows(0..1000, 1500)).fine();
    let all = home.ask("map ls board/m");
    assert_eq!(
        (&all[999]["key"], home.line("map ls board/m").fine().lines().count()),
        (&json!("k000999"), 1000)
    );
    assert_eq!(
        home.json(&["query", "board/m", "--by", "", "--limit", "300"]).as_array().expect("a list")[..],
        all.as_array().expect("a list")[..300]
    );

    let mut released = UnixStream::connect(home.data().join("rejoin.sock")).expect("it listens");
    writeln!(released, "{}", json!({ "args": ["map", "ls", "board/m"] })).expect("sent");
    let line = BufReader::new(released).lines().next().expect("an answer").expect("text");
    assert_eq!(
        serde_json::from_str::<Value>(&line).expect("JSON")["out"][0],
        all,
        "a client of 0.1.0 gets it whole"
    );

    let mut slow = home.command(&["export", "board"]).spawn().expect("it runs");
    let mut out = BufReader::new(slow.stdout.take().expect("piped"));
    out.read_line(&mut String::new()).expect("the first line");
    home.ask("map put board/m k 1");
    serving.stop();
    drop(out);
    assert!(slow.wait().expect("it ends").success());
}

/// Regression: with 300 spaces, each command opened and flushed all of them.
#[test]
fn a_command_writes_only_to_the_file_of_its_space() {
    let home = Home::with_space("other");
    let other = home.file();
    let modified = || fs::metadata(&other).and_then(|facts| facts.modified()).expect("a time");
    let id = home.ask("new board")["id"].as_str().expect("an id")[..8].to_owned();
    let before = modified();
    for line in ["new third", "map put board/m k 1", &format!("export {id}"), "backup board file"] {
        home.ask(line);
    }
    home.line("new other").refused(1, "already");
    assert_eq!(modified(), before);
}

/// Regression: each attempt to take the lock registered the signals again, and lost those that came between two attempts.
#[test]
fn one_signal_ends_a_node_that_waits_for_the_lock() {
    let home = Home::with_space("board");
    let lock = File::open(home.data().join("lock")).expect("it is there");
    lock.lock().expect("it is free");
    for name in ["TERM", "INT"] {
        let node = Process::start(home.command(&["serve", "--no-mdns", "--listen", "/ip4/127.0.0.1/tcp/0"]));
        wait_for("its handler of SIGTERM", || {
            let status = fs::read_to_string(format!("/proc/{}/status", node.id())).expect("it runs");
            let caught = status
                .lines()
                .find_map(|line| u64::from_str_radix(line.strip_prefix("SigCgt:")?.trim(), 16).ok());
            caught.is_some_and(|signals| signals & 1 << 14 != 0)
        });
        node.signal(name);
        assert_eq!(node.finish().fine(), "");
    }
}

/// Regression: while `map ls | less` stayed open, the store could reuse no page, and grew with each write.
#[cfg(target_os = "linux")]
#[test]
fn a_reader_that_stalls_gets_its_whole_answer_and_does_not_make_the_store_grow() {
    let home = Home::with_space("board");
    let (store, serving) = (home.file(), home.serve(&[]));
    home.piped("import board/m -", rows(0..1000, 1500)).fine();
    let all = home.line("--json map ls board/m").fine();
    let pager = home.command(&["--json", "map", "ls", "board/m"]).spawn().expect("it starts");
    wait_for("a file for the rest", || {
        let open = fs::read_dir(format!("/proc/{}/fd", serving.process.id())).expect("it runs").flatten();
        let mut paths = open.filter_map(|file| fs::read_link(file.path()).ok());
        paths.any(|path| path.starts_with(home.data()) && path.to_string_lossy().ends_with("(deleted)"))
    });
    let mut socket = UnixStream::connect(home.data().join("rejoin.sock")).expect("it listens");
    let mut answers = BufReader::new(socket.try_clone().expect("a second handle")).lines();
    let used = || std::os::unix::fs::MetadataExt::blocks(&store.metadata().expect("it exists")) * 512;
    let before = used();
    for value in 0..300 {
        writeln!(socket, "{}", json!({ "args": ["map", "put", "board/m", "k000999", value.to_string()] }))
            .expect("sent");
        assert!(answers.next().expect("an answer").expect("text").contains(r#""exit":0"#));
    }
    assert!(used() < before + 6_000_000, "from {before} to {} bytes", used());
    let read = pager.wait_with_output().expect("it ends");
    assert!(read.status.success() && read.stdout == all.as_bytes());
}
