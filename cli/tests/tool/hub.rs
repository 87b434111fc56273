//! Hubs at their limits, and devices that join one.

use std::fs;
use std::path::Path;
use std::process::Command;

use rejoin_testkit::skip;
use serde_json::{Value, json};

use crate::support::{Home, Process, Said, Serving, wait_for};

const NOT_CONFIRMED: i32 = 3;

fn joined(ticket: &str) -> Home {
    let home = Home::empty();
    home.json(&["join", ticket]);
    home
}

fn next_event(serving: &Serving, name: &str) -> Value {
    let mut events = std::iter::from_fn(|| serde_json::from_str::<Value>(&serving.process.line()?).ok());
    events.find(|event| event["event"] == name).expect("the event is printed")
}

/// A device without a place was told to start `rejoin serve` there, and the hub reported that all was well.
#[test]
fn both_sides_name_the_limit_of_a_full_hub() {
    const LIMIT: &str = "limit of connected devices is 1";
    let hub = Home::with_space("board");
    let serving = hub.serve(&["--connections", "1"]);
    let ticket = hub.line("ticket board").fine();
    let (first, second, once) = (joined(&ticket), joined(&ticket), joined(&ticket));
    let placed = first.serve(&[]);
    wait_for("the first to sync", || first.ask("peers")[0]["in_sync"] == true);
    // Regression: a quick refusal was printed before the address. This call checks the first line.
    let waiting = second.serve(&[]);
    assert_eq!(next_event(&waiting, "refused")["limit"], 1);
    assert_eq!(next_event(&serving, "full"), json!({ "event": "full", "limit": 1, "waiting": 1 }));
    for (home, command) in
        [(&hub, "status"), (&hub, "doctor"), (&second, "status"), (&second, "doctor"), (&once, "doctor")]
    {
        wait_for(command, || home.line(command).out.contains(LIMIT));
    }
    drop((placed, waiting));
    wait_for("a free place", || {
        hub.ask("peers").as_array().into_iter().flatten().all(|peer| peer["connected"] == false)
    });
    assert_eq!(once.line("sync board").code, 0, "it waits for its turn");
}

/// With 1,024 open files, a hub could not open its 1,009th space, and then refused devices and commands.
#[test]
fn a_hub_raises_its_limit_of_open_files_and_names_it_when_it_cannot() {
    for (limit, fits) in [("-Sn", true), ("-n", false)] {
        let hub = Home::empty();
        let serve = hub.command(&["serve", "--no-mdns", "--listen", "/ip4/127.0.0.1/tcp/0"]);
        let mut shell = Command::new("sh");
        shell
            .args(["-c", &format!("ulimit {limit} 52 && exec \"$@\""), "sh"])
            .arg(serve.get_program())
            .args(serve.get_args());
        shell.stdout(std::process::Stdio::piped()).stderr(std::process::Stdio::piped());
        let node = Process::start(shell);
        node.line().expect("it listens");
        (0..4).for_each(|number| drop(hub.ask(&format!("new s{number}"))));
        if fits {
            hub.ask("new fifth");
        } else {
            hub.line("new fifth").refused(1, "only 52 files open");
            assert_eq!(hub.files().len(), 4, "no file is left behind");
        }
        Home::empty().json(&["join", "--wait", "--within", "60", &hub.line("ticket s3").fine()]);
    }
}

/// After `join`, `map ls` printed nothing and succeeded, and `status` advised to invite others.
#[test]
fn a_joined_space_says_that_its_data_has_not_arrived() {
    const NOT_YET: &str = "has not arrived yet";
    let ada = Home::with_space("board");
    let without_address = ada.line("ticket board").noted("start `rejoin serve`");
    Home::empty().line("new other").noted("names no address");
    Home::empty().run(&["join", &without_address]).noted("ask for a ticket");
    ada.ask("map put board/m k 1");
    let serving = ada.serve(&[]);
    let Said { out: ticket, err, .. } = ada.line("ticket board");
    assert_eq!(err, "");

    let bo = joined(&ticket);
    for read in ["map ls board/m", "counter get board/likes", "export board"] {
        bo.line(read).noted(NOT_YET);
    }
    assert!(bo.line("status").fine().contains(NOT_YET));
    bo.ask("sync board");
    assert_eq!(bo.ask("map get board/m k")["value"], 1);

    let cy = Home::empty();
    cy.json(&["join", "--wait", "--within", "60", &ticket]);
    assert_eq!(cy.ask("map get board/m k")["value"], 1);
    let (lost, wait) = (Home::empty(), ["join", "--wait", "--within", "1"]);
    lost.refused(&[&wait[..], &[&without_address]].concat(), NOT_CONFIRMED, "names no address");
    lost.line("sync board").refused(2, "ADDRESS");
    serving.stop();
    Home::empty().refused(&[&wait[..], &[&ticket]].concat(), NOT_CONFIRMED, "no data after 1 s");
}

/// An empty space has no data that could show that it was synced.
#[test]
fn an_empty_space_counts_as_joined_after_a_sync() {
    let (ada, bo) = (Home::with_space("board"), Home::empty());
    let _serving = ada.serve(&[]);
    bo.json(&["join", "--wait", "--within", "60", &ada.line("ticket board").fine()]);
    assert_eq!(bo.ask("map ls board/m"), json!([]));
}

/// What OpenSSL prints about the certificate at a port.
fn certificate(port: &str) -> Option<String> {
    let shown =
        Command::new("openssl").args(["s_client", "-connect", &format!("127.0.0.1:{port}")]).output().ok()?;
    Some(String::from_utf8_lossy(&shown.stdout).lines().filter(|line| line.starts_with("subject=")).collect())
}

/// A renewed certificate was never read.
#[test]
fn a_renewed_certificate_is_used_without_a_restart() {
    let (home, fixtures) =
        (Home::empty(), Path::new(env!("CARGO_MANIFEST_DIR")).join("../tests/fixtures/tls"));
    let [chain, key] = ["cert.pem", "key.pem"].map(|name| home.folder().join(name));
    let install = |name: &str, to: &Path| fs::copy(fixtures.join(name), to).expect("copied");
    install("cert.pem", &chain);
    install("key.pem", &key);
    let [chain_text, key_text] = [&chain, &key].map(|path| path.to_str().expect("text"));
    let serving = home.serve(&[
        "--listen",
        "/ip4/127.0.0.1/tcp/0/tls/ws",
        "--tls-cert",
        chain_text,
        "--tls-key",
        key_text,
    ]);
    let address = next_event(&serving, "listening")["addr"].as_str().expect("an address").to_owned();
    let port = address.split('/').nth(4).expect("a port");
    let Some(first) = certificate(port) else { return skip("openssl is not installed") };
    assert!(first.ends_with("localhost"), "{first}");

    install("renewed-cert.pem", &chain);
    // The node reads the files at most twice a second.
    std::thread::park_timeout(std::time::Duration::from_secs(1));
    assert_eq!(certificate(port), Some(first), "the new certificate does not fit the old key");
    install("renewed-key.pem", &key);
    wait_for("the renewed certificate", || {
        certificate(port).is_some_and(|name| name.ends_with("renewed.test"))
    });
}
