//! Mistakes of users. Each gives one line that says what to do and the right exit code, and loses nothing.

use std::net::TcpListener;

use serde_json::json;

use crate::support::{Home, Process, rows, wait_for};

const ERROR: i32 = 1;
const USAGE: i32 = 2;
const NOT_CONFIRMED: i32 = 3;

#[test]
fn a_bad_ticket_gets_a_specific_error() {
    let (ada, bo) = (Home::with_space("board"), Home::empty());
    let ticket = ada.run(&["ticket", "board"]).fine().trim().to_owned();
    bo.refused(&["join", "garbage"], ERROR, "a ticket begins with `rejoin:`");
    bo.refused(&["join", ""], ERROR, "a ticket begins with `rejoin:`");
    for cut in [8, 20, ticket.len() / 2, ticket.len() - 1] {
        let missing = format!("missing at its end: {}", ticket.len() - cut);
        let words = if cut < 11 { "cut off" } else { &missing };
        bo.refused(&["join", &ticket[..cut]], ERROR, words);
    }
    for at in (14..ticket.len()).step_by(9) {
        let other = if ticket[at..].starts_with('a') { "b" } else { "a" };
        let changed = [&ticket[..at], other, &ticket[at + 1..]].concat();
        bo.refused(&["join", &changed], ERROR, "copy it again");
    }
    // The first byte is the version: 2 instead of 1.
    let newer = ticket.replacen("rejoin:ae", "rejoin:ai", 1);
    assert_ne!(newer, ticket);
    bo.refused(&["join", &newer], ERROR, "update it to join");
    assert_eq!(bo.json(&["spaces"]), json!([]), "nothing was joined");
    assert_eq!(bo.run(&["join", &ticket.to_ascii_uppercase()]).fine(), "board\n");
    assert_eq!(bo.run(&["join", &format!("Take {ticket} and join")]).fine(), "board\n", "again is no error");
}

#[test]
fn a_wrong_file_is_not_imported_at_all() {
    let home = Home::with_space("board");
    home.json(&["map", "put", "board/m", "before", "1"]);
    let file = home.folder().join("file");
    let name = file.to_str().expect("text").to_owned();
    home.refused(&["import", "board/m", &name], ERROR, "No such file");
    home.refused(&["import", "board/m", home.folder().to_str().expect("text")], ERROR, "cannot read");
    let good = rows(0..3000, 8);
    let long_key = format!("{{\"key\":\"{}\",\"value\":1}}\n", "k".repeat(1100));
    let long_value = format!("{{\"key\":\"k\",\"value\":\"{}\"}}\n", "v".repeat(300 * 1024));
    let deep = format!("{{\"key\":\"k\",\"value\":{}1{}}}\n", "[".repeat(40), "]".repeat(40));
    for (bad, words) in [
        ("not json\n", "column 2: expected"),
        ("[1,2]\n", "it is not {"),
        ("{\"key\":1}\n", "it is not {\"key\": .., \"value\": ..}"),
        ("{\"key\":1,\"value\":2,\"more\":3}\n", "it is not {\"key\": .., \"value\": ..}"),
        ("{\"key\":1 \"value\":2}\n", "column 10"),
        ("{\"key\":18446744073709551615,\"value\":2}\n", "store a larger one as text"),
        (long_key.as_str(), "keep long data in the value"),
        (long_value.as_str(), "keep it outside"),
        (deep.as_str(), "nest at most 32 deep"),
    ] {
        std::fs::write(&file, [&good, bad, &good].concat()).expect("written");
        let said = home.refused(&["import", "board/m", &name], ERROR, words);
        assert!(said.contains("line 3001 ") && said.contains("nothing was written"), "{said}");
    }
    std::fs::write(&file, b"\xff\xfe\x00").expect("written");
    home.refused(&["import", "board/m", &name], ERROR, "UTF-8");
    std::fs::write(&file, format!("{{\"a\":1,\"b\":{{\"c\":{}}}}}", u64::MAX)).expect("written");
    home.refused(&["import", "board/m", &name], ERROR, "line 1 column 36");
    assert_eq!(home.json(&["export", "board/m"]), json!({ "before": 1 }));
}

#[test]
fn missing_spaces_and_objects_are_named() {
    let home = Home::empty();
    home.refused(&["map", "get", "board/m", "k"], ERROR, "there is no space `board` here; there is none yet");
    home.json(&["new", "board"]);
    home.refused(&["map", "get", "bord/m", "k"], ERROR, "there is no space `bord` here; there is board");
    home.refused(&["map", "get", "board/m", "k"], ERROR, "there is nothing at board/m k");
    home.refused(&["register", "get", "board/r"], ERROR, "there is nothing at board/r");
    home.refused(&["export", "board/m"], ERROR, "there is nothing at board/m");
    home.refused(&["map", "ls", "board"], USAGE, "write SPACE/PATH, such as board/tasks");
    for path in ["board/", "board//x", "board/x/", "board/a//b"] {
        home.refused(&["counter", "add", path], ERROR, "a path is one or more non-empty names");
        // Regression: `watch` waited for ever, although no change can have such a path.
        home.refused(&["watch", path], ERROR, "a path is one or more non-empty names");
    }
    for command in ["ticket", "ls", "export", "watch", "verify"] {
        home.refused(&[command, "nowhere"], ERROR, "there is no space `nowhere`");
    }
    for name in ["", "a b", "a/b", "ä", &"x".repeat(65)] {
        home.refused(&["new", name], ERROR, "use 1 to 64 letters");
    }
    home.refused(&["new", "board"], ERROR, "choose another name");
    assert_eq!(home.json(&["status"])["spaces"].as_array().map(Vec::len), Some(1));
}

/// Regression: an export to a full disk was lost, and the exit code was 0.
#[cfg(target_os = "linux")]
#[test]
fn output_to_a_full_disk_is_an_error() {
    let home = Home::with_space("board");
    home.json(&["map", "put", "board/m", "k", "1"]);
    for command in [&["export", "board"][..], &["status"], &["map", "get", "board/m", "k"], &["doctor"]] {
        let full = std::fs::File::options().write(true).open("/dev/full").expect("Linux has it");
        let output = home.command(command).stdout(full).output().expect("it runs");
        let words = String::from_utf8_lossy(&output.stderr);
        assert_eq!(output.status.code(), Some(ERROR), "{command:?}: {words}");
        assert!(words.contains("the answer could not be written"), "{command:?}: {words}");
    }
}

/// Regression: the command wrote first and failed afterwards, so a retry counted twice.
#[test]
fn a_majority_without_voters_is_refused_before_any_write() {
    let home = Home::with_space("board");
    let add = ["counter", "add", "board/n", "5", "--confirm", "majority"];
    home.refused(&add, ERROR, "this space has no voters");
    assert_eq!(home.json(&["ls", "board"]), json!([]));
}

/// Regression: the retry wrote nothing, and so reported success although no other device had the change.
#[test]
fn a_retry_under_a_key_waits_for_confirmations_too() {
    let home = Home::with_space("board");
    let add = || home.line("counter add board/n 5 --once k1 --confirm 1 --within 1").code;
    let (first, retry) = (add(), add());
    assert!(first != 0 && retry == first, "{first}, {retry}");
    assert_eq!(home.ask("counter get board/n")["value"], 5);
}

#[test]
fn a_suspended_node_is_reported() {
    let home = Home::with_space("board");
    let serving = home.serve(&[]);
    serving.process.signal("STOP");
    let words = home.refused(&["counter", "add", "board/n"], ERROR, "does not answer");
    assert!(words.contains(&format!("process {}", serving.process.id())), "{words}");
    assert!(!home.run(&["doctor"]).out.contains("and answers"));
    serving.process.signal("CONT");
    assert_eq!(home.json(&["ls", "board"]), json!([]), "nothing was done");
    serving.stop();
}

/// Regression: an import stored numbers as keys, and no command could name them.
#[test]
fn keys_that_are_numbers_are_found_and_numbers_that_are_too_large_stay_text() {
    let home = Home::with_space("board");
    home.run_with(&["import", "board/m", "-"], b"{\"key\":7,\"value\":\"seven\"}").fine();
    assert_eq!(home.json(&["map", "get", "board/m", "7"]), json!({ "key": 7, "value": "seven" }));
    home.json(&["map", "rm", "board/m", "7"]);
    home.refused(&["map", "get", "board/m", "7"], ERROR, "there is nothing at board/m 7");
    for large in ["98765432109876543210", "18446744073709551615"] {
        assert_eq!(home.json(&["register", "put", "board/r", large])["value"], large);
    }
}

#[test]
fn oversized_input_is_refused_before_any_write() {
    let home = Home::with_space("board");
    let long = "x".repeat(1100);
    home.refused(&["set", "add", "board/s", &long], ERROR, "keep long data in the value");
    home.refused(&["map", "put", "board/m", &long, "1"], ERROR, "keep long data in the value");
    let path = format!("board/{long}");
    home.refused(&["counter", "add", &path], ERROR, "1024 bytes");
    let value = "v".repeat(100 * 1024);
    let list = format!("[{0:?},{0:?},{0:?}]", value);
    let acts = format!("{{\"map\":\"m\",\"put\":\"k\",\"value\":{list}}}\n");
    home.run_with(&["batch", "board"], acts.as_bytes()).refused(ERROR, "keep it outside");
    let acts: String =
        (0..4500).map(|n| format!("{{\"map\":\"m\",\"put\":\"k{n}\",\"value\":\"{n:0>300}\"}}\n")).collect();
    home.run_with(&["batch", "board"], acts.as_bytes()).refused(ERROR, "split it");
    for (bad, words) in [
        ("{\"map\":\"m\",\"put\":\"a\",\"value\":1}\n{\"map\":\"m\"}\n", "line 2 column"),
        ("{\"map\":\"m\",\"put\":\"a\",\"value\":1}\nnonsense\n", "line 2 column"),
        ("{\"counter\":\"c\",\"add\":1.5}\n", "line 1 column 1"),
        ("{\"counter\":\"c\",\"set\":\"s\",\"add\":1}\n", "line 1 column 1"),
        // The error names the wrong field.
        ("{\"map\":\"m\",\"put\":\"a\",\"valeu\":1}\n", "line 1 column 1: `valeu` is not a field of a map"),
        ("\n{\"cuonter\":\"c\",\"add\":1}\n", "line 2 column 1: `cuonter` is not a known field"),
        ("{\"add\":1}\n", "the line needs one of the fields map, set, counter"),
        ("{\"map\":\"m\",\"put\":\"a\"}\n", "a map takes `put` and `value`, or `rm`"),
        ("{\"map\":\"m\",\"put\":\"a\",\"value\":1,\"rm\":\"a\"}\n", "and nothing else"),
        ("{\"set\":7,\"add\":1}\n", "`set` must be a path"),
        ("{\"counter\":\"c\",\"add\":\"1\"}\n", "`add` of a counter must be a whole number"),
        ("{\"set\":\"s\",\"map\":\"m\",\"rm\":1}\n", "both a map and a set"),
        ("[1]\n", "not a JSON object"),
    ] {
        home.run_with(&["batch", "board"], bad.as_bytes()).refused(ERROR, words);
    }
    assert_eq!(home.json(&["ls", "board"]), json!([]), "not one row");
    home.json(&["verify"]);
}

#[test]
fn an_unconfirmed_change_times_out_and_is_kept() {
    let home = Home::with_space("board");
    let add = ["--confirm", "1", "--within", "1", "counter", "add", "board/n"];
    home.refused(&add, NOT_CONFIRMED, "0 of 1 devices have it after 1 s; the change is kept");
    let serving = home.serve(&[]);
    home.refused(&add, NOT_CONFIRMED, "0 of 1 devices have it after 1 s; the change is kept");
    // A trim is several transactions, and waits for the last one.
    home.json(&["log", "append", "board/l", "one"]);
    let trim = ["--confirm", "1", "--within", "1", "log", "trim", "board/l", "--keep", "0"];
    home.refused(&trim, NOT_CONFIRMED, "0 of 1 devices have it after 1 s; the change is kept");
    serving.stop();
    assert_eq!(home.json(&["counter", "get", "board/n"])["value"], 2);
    assert_eq!(home.json(&["log", "ls", "board/l"]), json!([]));
}

#[test]
fn a_port_in_use_is_reported() {
    let listener = TcpListener::bind(("127.0.0.1", 0)).expect("a free port");
    let port = listener.local_addr().expect("bound").port();
    let address = format!("/ip4/127.0.0.1/tcp/{port}");
    let home = Home::with_space("board");
    home.refused(&["serve", "--no-mdns", "--listen", &address], ERROR, "choose another port");
    home.json(&["counter", "add", "board/n"]);
    drop(listener);
    // A node reuses its own ports, but two nodes must not share one.
    let (ada, quick) = (Home::empty(), "/ip4/127.0.0.1/udp/0/quic-v1");
    let serving = ada.serve(&["--listen", quick]);
    let taken = format!("/ip4/127.0.0.1/tcp/{}", serving.port());
    home.refused(&["serve", "--no-mdns", "--listen", &taken], ERROR, "choose another port");
    let addresses = ada.json(&["status"])["addresses"].clone();
    let udp = addresses.as_array().and_then(|all| {
        all.iter().find_map(|address| {
            address.as_str().filter(|address| address.contains("/udp/")).map(str::to_owned)
        })
    });
    home.refused(
        &["serve", "--no-mdns", "--listen", &udp.expect("it listens there")],
        ERROR,
        "choose another port",
    );
    serving.stop();
    for nonsense in ["localhost:80", "/ip4/1.2.3/tcp/1", "/ip4/127.0.0.1/tcp/99999"] {
        let said = home.run(&["serve", "--listen", nonsense]);
        assert_eq!(said.code, USAGE, "{said:?}");
    }
    for unsupported in ["/ip4/127.0.0.1", "/memory/1"] {
        home.refused(&["serve", "--no-mdns", "--listen", unsupported], ERROR, "use an address like");
    }
}

#[test]
fn a_device_warns_if_its_relay_was_started_with_no_relay() {
    let (hub, ada) = (Home::empty(), Home::empty());
    let (serving, log) = (hub.serve(&["--no-relay"]), ada.folder().join("log"));
    let mut command = ada.command(&["serve", "--no-mdns", "--listen", "/ip4/127.0.0.1/tcp/0"]);
    command.args(["--log", "text", "--through", &serving.address]);
    command.stderr(std::fs::File::create(&log).expect("the folder is writable"));
    let _device = Process::start(command);
    wait_for("the warning", || std::fs::read_to_string(&log).is_ok_and(|log| log.contains("does not relay")));
    assert!(std::fs::read_to_string(&log).expect("read").contains("Z  WARN "), "the log is plain text");
    wait_for("the advice of doctor", || {
        let output = ada.command(&["doctor"]).output().expect("it runs");
        String::from_utf8_lossy(&output.stdout).contains("does not lead to this device; it does not relay")
    });
    serving.stop();
}

#[test]
fn an_unusable_certificate_is_reported_before_listening() {
    let home = Home::empty();
    let fixture = |name: &str| format!("{}/../tests/fixtures/tls/{name}", env!("CARGO_MANIFEST_DIR"));
    let serve = |more: &[&str]| {
        let listen = ["serve", "--no-mdns", "--listen", "/ip4/127.0.0.1/tcp/0/tls/ws"];
        home.run(&[&listen[..], more].concat())
    };
    let [cert, key, other] = ["cert.pem", "key.pem", "other-key.pem"].map(fixture);
    serve(&[]).refused(USAGE, "needs a certificate: --tls-cert FILE");
    assert_eq!(serve(&["--tls-cert", &cert]).code, USAGE);
    serve(&["--tls-cert", "/nowhere.pem", "--tls-key", &key]).refused(ERROR, "cannot read /nowhere.pem");
    serve(&["--tls-cert", &key, "--tls-key", &key]).refused(ERROR, "no certificate");
    serve(&["--tls-cert", &cert, "--tls-key", &cert]).refused(ERROR, "no private key");
    serve(&["--tls-cert", &cert, "--tls-key", &other]).refused(ERROR, "cannot be used");
    let shown =
        home.serve(&["--listen", "/ip4/127.0.0.1/tcp/0/tls/ws", "--tls-cert", &cert, "--tls-key", &key]);
    let line = shown.process.line().expect("it listens there too");
    assert!(line.contains("/tls/ws/p2p/") && line.contains(r#""page":true"#), "{line}");
    shown.stop();
}

/// Regression: the error named the address that failed last, which had only timed out.
#[test]
fn a_failed_sync_names_the_address_that_refused() {
    let silent = TcpListener::bind(("127.0.0.1", 0)).expect("a free port");
    let ports = [silent.local_addr().expect("bound").port(), {
        TcpListener::bind(("127.0.0.1", 0)).expect("a free port").local_addr().expect("bound").port()
    }];
    let addresses = ports.map(|port| format!("/ip4/127.0.0.1/tcp/{port}").parse().expect("an address"));
    let (ada, bo) = (Home::with_space("board"), Home::empty());
    let ticket: rejoin::Ticket =
        ada.json(&["ticket", "board"])["ticket"].as_str().expect("text").parse().expect("a ticket");
    bo.json(&["join", &rejoin::Ticket::new(ticket.space(), "board", addresses).to_string()]);
    bo.refused(&["sync", "board"], ERROR, &format!("/tcp/{}: ", ports[1]));
}

#[test]
fn an_unreachable_peer_is_reported() {
    let (ada, bo) = (Home::with_space("board"), Home::with_space("other"));
    let port = TcpListener::bind(("127.0.0.1", 0)).expect("a free port").local_addr().expect("bound").port();
    let unused = format!("/ip4/127.0.0.1/tcp/{port}");
    ada.refused(&["sync", "board", &unused], ERROR, "is a node listening there?");
    let serving = bo.serve(&[]);
    ada.refused(&["sync", "board", &serving.address], ERROR, "does it hold this space?");
    // The right address with the wrong peer id.
    let stranger = ada.json(&["init"])["id"].as_str().expect("an id").to_owned();
    let wrong = format!("/ip4/127.0.0.1/tcp/{}/p2p/{stranger}", serving.port());
    let other = Home::with_space("board");
    let said = other.refused(&["sync", "board", &wrong], ERROR, "cannot reach");
    assert!(said.len() < 400 && said.contains("; check the address"), "{said}");
    serving.stop();
}

#[test]
fn a_file_as_data_directory_is_reported() {
    let home = Home::empty();
    let file = home.folder().join("file");
    std::fs::write(&file, "mine").expect("written");
    let home = home.at(file.clone());
    for command in [&["status"][..], &["new", "board"], &["serve", "--no-mdns"]] {
        home.refused(command, ERROR, "Not a directory");
    }
    assert_eq!(std::fs::read(&file).expect("read"), b"mine");
}

#[test]
fn a_directory_name_need_not_be_utf8() {
    use std::os::unix::ffi::OsStrExt;
    let home = Home::empty();
    let data = home.folder().join(std::ffi::OsStr::from_bytes(b"na\xffme"));
    let home = home.at(data);
    assert_eq!(home.json(&["new", "board"])["name"], "board");
    let serving = home.serve(&[]);
    assert_eq!(home.json(&["counter", "add", "board/n"])["value"], 1);
    serving.stop();
    let mut command = crate::support::rejoin();
    command.args(["map", "put", "board/m", "k"]).arg(std::ffi::OsStr::from_bytes(b"\xff"));
    assert_eq!(Process::start(command).finish().code, USAGE);
}

#[test]
fn a_damaged_key_is_reported_and_kept() {
    let home = Home::with_space("board");
    let key = home.data().join("device.key");
    let secret = std::fs::read(&key).expect("read");
    std::fs::write(&key, &secret[..31]).expect("written");
    home.refused(&["status"], ERROR, "restore it from a backup");
    assert_eq!(std::fs::read(&key).expect("read"), &secret[..31]);
    std::fs::write(&key, &secret).expect("written");
    home.json(&["counter", "add", "board/n"]);
}

#[test]
fn a_command_says_what_it_has_left_undone() {
    let home = Home::with_space("board");
    for line in ["map put board/m k 5", "counter add board/c", "doc set board/d x 1", "backup saved"] {
        home.ask(line);
    }
    home.line("table adopt board/c --from board/m").refused(ERROR, "is a counter");
    home.line("table missing board/t owner board/c").refused(ERROR, "is a counter");
    home.line("restore saved --into-space --path other").refused(ERROR, "no rows at `other`");
    home.line("table adopt board/t --from board/m").noted("1 key stayed in the map alone");
    home.line("table index board/t due --drop").noted("had no index on due");
    home.line("doc rm board/d y").noted("there was nothing at `y`");
    home.line("purge board").noted("documents keep their history");
}
