//! Data stored by the command of release 0.1.0 still opens, reads the same and syncs. See tests/fixtures/README.md.

use std::fs;
use std::path::{Path, PathBuf};

use rejoin_testkit::copy_folder;
use serde_json::Value;

use crate::support::{Home, said};

fn fixture(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../tests/fixtures/0.1.0/node").join(name)
}

fn text(name: &str) -> String {
    fs::read_to_string(fixture(name)).expect("the fixture is readable")
}

fn device(name: &str) -> Home {
    let home = Home::empty();
    copy_folder(&fixture(name), home.data());
    home
}

/// A member's device, after it has reported that its data directory is a copy.
fn member(name: &str) -> Home {
    let home = device(name);
    assert_eq!(home.run(&["spaces"]).code, 0);
    home
}

/// Ada's device. Its key is stored under a passphrase.
fn owner() -> Home {
    let home = device("ada");
    home.refused(&["spaces"], 1, "passphrase");
    let mut unlock = home.command(&["protect", "--off"]);
    unlock.env("REJOIN_PASSPHRASE", "four words are better");
    let said = said(unlock);
    assert_eq!((said.code, home.run(&["spaces"]).code), (0, 0), "{said:?}");
    home
}

fn assert_reads_as_released(home: &Home) {
    let json = |text: &str| serde_json::from_str::<Value>(text).expect("JSON");
    for line in text("answers.tsv").lines() {
        let (question, answer) = line.split_once('\t').expect("two columns");
        let mut today = home.ask(question);
        // Later releases may add fields.
        for row in today.as_array_mut().into_iter().flatten().filter_map(Value::as_object_mut) {
            row.retain(|name, _| !["texts", "used"].contains(&name.as_str()));
        }
        assert_eq!(today, json(answer), "{question}");
    }
    let roots = |spaces: Value| [0, 1].map(|at| spaces[at]["root"].as_str().expect("a root").to_owned());
    assert_eq!(roots(home.json(&["spaces"])), roots(json(&text("spaces.json"))));
    home.json(&["verify"]);
}

#[test]
fn a_data_directory_reads_the_same_and_keeps_its_idempotency_keys() {
    let ada = owner();
    assert_reads_as_released(&ada);
    ada.json(&["counter", "add", "board/likes", "3", "--once", "first"]);
    assert_eq!(ada.json(&["counter", "get", "board/likes"])["value"], 3, "the key was used before");
}

#[test]
fn a_backup_of_an_open_and_a_closed_space_is_restored() {
    let home = Home::empty();
    home.json(&["restore", fixture("backup").to_str().expect("UTF-8")]);
    assert_reads_as_released(&home);
}

/// The released device stored these rows without reading them. They also pin the bytes of a table's payload.
#[test]
fn tables_that_a_released_device_stored_read_the_same() {
    let json = |name: &str| serde_json::from_str::<Value>(&text(&format!("../tables/{name}"))).expect("JSON");
    let (upgraded, restored, guest) = (member("../tables/released"), Home::empty(), Home::empty());
    restored.json(&["restore", fixture("../tables/backup").to_str().expect("UTF-8")]);
    guest.json(&["join", upgraded.ask("ticket board")["ticket"].as_str().expect("a ticket")]);
    let serving = upgraded.serve(&[]);
    guest.json(&["sync", "board", &serving.address]);
    serving.stop();
    for home in [&upgraded, &restored, &guest] {
        assert_eq!(home.ask("export board"), json("export.json"));
        assert_eq!(home.ask("spaces")[0]["root"], json("spaces.json")[0]["root"]);
        let versions = &home.ask("explain board/tasks t1")[0]["rows"][0]["live"];
        assert_eq!(
            versions.as_array().map(Vec::len),
            Some(2),
            "the concurrent edits are merged on each read"
        );
        home.line("table rm board/people ada").refused(1, "holds it");
        home.json(&["verify"]);
    }
}

#[test]
fn members_removals_and_tickets_still_hold() {
    let ada = owner();
    let serving = ada.serve(&[]);
    member("bo").json(&["sync", "team", &serving.address]);
    member("cy").refused(&["sync", "team", &serving.address], 1, "was removed");
    assert_eq!(ada.json(&["counter", "get", "team/likes"])["value"], 123);

    let guest = Home::empty();
    // The tickets hold the addresses of the recording, so the guest needs today's.
    let connected = guest.serve(&["--peer", &serving.address]);
    for (space, ticket) in [("board", "ticket.txt"), ("team", "invitation.txt")] {
        guest.json(&["join", text(ticket).trim(), "--within", "60"]);
        guest.json(&["sync", space, &serving.address]);
        assert_eq!(guest.json(&["export", space]), ada.json(&["export", space]));
    }
    connected.stop();
    serving.stop();
}
