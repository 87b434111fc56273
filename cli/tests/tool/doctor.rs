//! `doctor` finds each problem and suggests a fix, without false alarms.

use std::os::unix::fs::PermissionsExt;

use serde_json::Value;

use crate::support::{Home, PATIENCE, Pair, Process, wait_for};

/// Returns one check of `doctor`, and whether any check failed.
fn said(home: &Home, check: &str) -> (Value, bool) {
    let said = home.run(&["--json", "doctor"]);
    assert!(said.err.is_empty(), "{said:?}");
    let all: Value = serde_json::from_str(&said.out).expect("JSON");
    let is_wrong = all.as_array().expect("a list").iter().any(|it| it["ok"] == false);
    assert_eq!(said.code, i32::from(is_wrong), "the exit code says the same: {all}");
    let found = all.as_array().into_iter().flatten().find(|it| it["check"] == check).cloned();
    (found.unwrap_or_else(|| panic!("nothing about {check}: {all}")), is_wrong)
}

#[track_caller]
fn is_wrong(home: &Home, check: &str, found: &str, mends: &str) {
    let (told, _) = said(home, check);
    assert_eq!(told["ok"], false, "{told}");
    assert!(told["found"].as_str().expect("words").contains(found), "{told}");
    assert!(told["do"].as_str().expect("words").contains(mends), "{told}");
}

#[test]
fn a_missing_directory_gets_advice_and_is_not_created() {
    let home = Home::empty();
    let (told, wrong) = said(&home, "data directory");
    assert!(!wrong && told["found"].as_str().expect("words").contains("`rejoin new NAME`"), "{told}");
    assert!(!home.data().exists());
}

#[test]
fn a_healthy_device_passes_with_and_without_a_running_node() {
    let home = Home::with_space("board");
    home.json(&["counter", "add", "board/n"]);
    assert!(!said(&home, "store of board").1);
    let text = home.run(&["doctor"]).fine();
    assert!(text.lines().all(|line| line.starts_with("ok\t")), "{text}");
    let serving = home.serve(&[]);
    let (told, wrong) = said(&home, "lock");
    let process = format!("process {}", serving.process.id());
    assert!(!wrong && told["found"].as_str().expect("words").contains(&process), "{told}");
    let (told, _) = said(&home, "addresses");
    assert!(told["found"].as_str().expect("words").contains("browsers cannot connect"), "{told}");
    serving.stop();
}

#[test]
fn a_key_that_others_can_read_is_reported() {
    let home = Home::with_space("board");
    let key = home.data().join("device.key");
    std::fs::set_permissions(&key, std::fs::Permissions::from_mode(0o644)).expect("ours");
    is_wrong(&home, "key", "other users can read", "chmod 600");
}

#[test]
fn a_damaged_store_is_reported_without_its_id() {
    let home = Home::with_space("board");
    let id = home.json(&["spaces"])[0]["id"].as_str().expect("an id").to_owned();
    std::fs::write(home.file(), "no store at all").expect("written");
    let check = format!("store {}..", &id[..8]);
    is_wrong(&home, &check, "", "`rejoin serve`");
    // The id gives access like a ticket.
    assert!(!home.run(&["doctor"]).out.contains(&id));
}

/// Regression: the advice was to set the file aside or to restore a backup. Both are refused for such a store.
#[test]
fn a_store_of_a_later_version_is_not_called_damaged() {
    let home = Home::with_space("board");
    let id = home.json(&["spaces"])[0]["id"].as_str().expect("an id").to_owned();
    crate::damage::make_newer(&home.file());
    for found in ["board: ", "update rejoin"] {
        is_wrong(&home, &format!("store {}..", &id[..8]), found, "keep the file");
    }
    assert!(home.line("status").out.contains("cannot be used: board: "));
}

#[test]
fn the_holder_of_the_lock_is_reported() {
    let home = Home::with_space("board");
    // No peer can confirm, so this command holds the lock while it waits.
    let within = PATIENCE.as_secs().to_string();
    let holding =
        Process::start(home.command(&["--confirm", "1", "--within", &within, "counter", "add", "board/n"]));
    wait_for("the lock to be held", || {
        std::fs::read(home.data().join("lock")).is_ok_and(|pid| !pid.is_empty())
    });
    is_wrong(&home, "lock", &format!("process {}", holding.id()), "stop that program");
    holding.kill();
}

#[test]
fn peers_that_do_not_answer_are_reported() {
    let (ada, bo) = (Home::with_space("board"), Home::empty());
    let serving = ada.serve(&[]);
    let ticket = ada.json(&["ticket", "board"])["ticket"].as_str().expect("a ticket").to_owned();
    bo.json(&["join", &ticket]);
    let (told, wrong) = said(&bo, "peers");
    assert!(!wrong && told["found"].as_str().expect("words").contains("1 of 1 known"), "{told}");
    serving.stop();
    is_wrong(&bo, "peers", "the only known address does not answer", "`rejoin serve` there");
}

#[test]
fn a_file_that_was_set_aside_is_reported_until_it_is_deleted() {
    let home = Home::with_space("board");
    std::fs::write(home.file(), "no store at all").expect("written");
    assert!(home.line("status").out.contains("cannot be used"));
    home.serve(&[]).process.kill();
    is_wrong(&home, "set aside", "quarantine", "`rejoin salvage FILE`");
    home.line("purge board").noted("still holds older data");
    home.ask("new other");
    home.line("purge other").fine();
    home.line("forget board board").noted("still holds older data");
    std::fs::remove_dir_all(home.data().join("quarantine")).expect("removed");
    home.line("doctor").fine();
}

#[test]
fn a_key_that_two_devices_used_for_different_acts_is_reported() {
    let pair @ Pair { ada, bo, .. } = &Pair::open();
    ada.ask("counter add board/n 1 --once k");
    bo.ask("counter add board/n 2 --once k");
    pair.meet();
    is_wrong(ada, "once", "1 act lost in board", "`rejoin lost board`");
}

/// Regression: `/wss` was not taken for a secure WebSocket, and `serve` did not offer that address to pages.
#[test]
fn the_short_form_of_a_secure_websocket_is_recognised() {
    let (home, tls) = (Home::empty(), concat!(env!("CARGO_MANIFEST_DIR"), "/../tests/fixtures/tls"));
    let [cert, key] = ["cert", "key"].map(|name| format!("{tls}/{name}.pem"));
    let serving =
        home.serve(&["--listen", "/ip4/127.0.0.1/tcp/0/wss", "--tls-cert", &cert, "--tls-key", &key]);
    let line = serving.process.line().expect("it listens there too");
    assert!(line.contains("/wss/p2p/") && line.contains(r#""page":true"#), "{line}");
    let found = said(&home, "addresses").0["found"].take().to_string();
    assert!(found.contains("secure websocket") && found.contains("for this machine only"), "{found}");
    assert!(found.contains("browsers can connect") && !found.contains("over HTTP"), "{found}");
    serving.stop();
}
