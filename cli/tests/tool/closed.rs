//! Closed spaces: inviting, admitting and removing members.

use serde_json::Value;

use crate::shapes::check;
use crate::support::{Home, wait_for};

/// A ticket of an open space never expires and always allows writes, so the command must refuse these options.
#[test]
fn an_open_space_has_no_limited_tickets() {
    let home = Home::with_space("board");
    for limit in ["--expires 1h", "--role read"] {
        home.line(&format!("ticket board {limit}")).refused(1, "`board` is open");
    }
}

#[test]
fn a_closed_space_admits_only_invited_devices() {
    let (home, away, late) = (Home::empty(), Home::empty(), Home::empty());
    let begun = home.json(&["new", "board", "--closed"]);
    let soon = home.run(&["ticket", "board", "--expires", "soon"]);
    assert!(soon.code == 2 && soon.err.contains("30m, 12h or 7d"), "{soon:?}");
    home.json(&["counter", "add", "board/likes", "3"]);
    let ticket = begun["ticket"].as_str().expect("a ticket");
    away.refused(&["join", ticket, "--within", "2"], 3, "no member of the space was met");

    let serving = home.serve(&[]);
    let read = home.json(&["ticket", "board", "--role", "read", "--expires", "1h"]);
    let ticket = read["ticket"].as_str().expect("a ticket");
    let joined = away.json(&["join", ticket, "--as", "seen", "--within", "60"]);
    assert_eq!((&joined["name"], &joined["role"]), (&"board".into(), &"read".into()), "{joined}");
    away.json(&["sync", "board", &serving.address]);
    assert_eq!(away.json(&["counter", "get", "board/likes"])["value"], 3);
    away.refused(&["counter", "add", "board/likes"], 1, "may not write");
    // This command waits for its whole timeout.
    late.refused(&["join", ticket, "--within", "15"], 3, "used already");

    let members = || home.json(&["members", "board"]).as_array().expect("a list").clone();
    let readers = |members: &[Value]| {
        members.iter().filter(|member| member["role"] == "read").cloned().collect::<Vec<_>>()
    };
    let key = readers(&members())[0]["device"].as_str().expect("a key").to_owned();
    let much = home.run(&["quota", "board", &key[..8], "much"]);
    assert!(much.code == 2 && much.err.contains("500KB, 100MB or 2GB"), "{much:?}");
    let quota = ["quota", "board", &key[..8], "2MB"];
    check("quota", &["quota", "board", "KEY", "2MB"], None, &[home.json(&quota)]);
    assert_eq!(readers(&members())[0]["quota"], 2_000_000);
    home.json(&["quota", "board", &key[..8]]);
    assert_eq!(readers(&members())[0]["quota"], Value::Null);
    home.refused(&["revoke", "board", "stranger"], 2, "names no member");
    check(
        "rename",
        &["rename", "board", "KEY", "Bo"],
        None,
        &[home.json(&["rename", "board", &key[..8], "Bo"])],
    );
    check("revoke", &["revoke", "board", "KEY"], None, &[home.json(&["revoke", "board", &key[..8]])]);
    wait_for("it", || readers(&members()).is_empty());
    home.refused(&["adopt", "board", "stranger"], 2, "names no member");
    check("adopt", &["adopt", "board", "KEY"], None, &[home.json(&["adopt", "board", &key[..8]])]);
    away.refused(&["sync", "board", &serving.address], 1, "was removed from the space");
    let outside = away.serve(&[]);
    wait_for("its own node says so", || away.json(&["status"])["spaces"][0]["removed"] == true);
    assert!(away.run(&["status"]).fine().contains("this device was removed from it"));
    outside.stop();
    serving.stop();

    let open = Home::with_space("open");
    open.refused(&["members", "open"], 1, "is open");
    open.refused(&["ticket", "open", "--role", "read"], 1, "is open");
}
