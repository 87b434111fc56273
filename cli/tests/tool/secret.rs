//! Protecting the device key with a passphrase.

use serde_json::json;

use crate::shapes::check;
use crate::support::{Home, Said, said};

#[test]
fn a_protected_key_opens_only_with_its_passphrase() {
    let home = Home::with_space("board");
    let device = home.json(&["init"]);
    let done = home.run_with(&["--json", "protect"], b"four words are better\n").json();
    check("protect", &["protect"], Some("PASSPHRASE"), &[done]);
    home.refused(&["spaces"], 1, "$REJOIN_PASSPHRASE");
    let with = |passphrase: &str, arguments: &[&str]| -> Said {
        let mut command = home.command(arguments);
        command.env("REJOIN_PASSPHRASE", passphrase);
        said(command)
    };
    with("four words", &["spaces"]).refused(1, "not the passphrase");
    let by = |line: &str| -> Said {
        let mut command = home.command(&["--json", "init"]);
        command.env("REJOIN_PASSPHRASE_COMMAND", line);
        said(command)
    };
    assert_eq!(by("echo four words are better").json(), device, "a command can supply the passphrase");
    by("echo four words are better; exit 3").refused(1, "gave no passphrase");
    let again = with("four words are better", &["--json", "init"]).json();
    assert_eq!(again, device, "the same device");
    assert_eq!(
        with("four words are better", &["--json", "protect", "--off"]).json(),
        json!({ "protected": false })
    );
    home.json(&["spaces"]);
    home.run_with(&["protect"], b"\n").refused(2, "empty");
}

/// Regression: while the directory was locked, each of 40 retries asked the keychain again.
#[test]
fn the_passphrase_command_runs_once() {
    let home = Home::with_space("board");
    let (serving, runs) = (home.serve(&[]), home.folder().join("runs"));
    std::fs::remove_file(home.data().join("rejoin.sock")).expect("removed");
    let mut command = home.command(&["spaces"]);
    command.env("RUNS", &runs).env("REJOIN_PASSPHRASE_COMMAND", r#"echo secret | tee -a "$RUNS""#);
    said(command).refused(5, "process");
    assert_eq!(std::fs::read_to_string(runs).expect("it ran"), "secret\n");
    serving.stop();
}
