//! Short-lived data: rows with a time to live, and presence.

use serde_json::{Value, json};

use crate::support::{Home, wait_for};

#[test]
fn rows_expire_after_their_time_to_live() {
    let home = Home::with_space("board");
    home.json(&["map", "put", "board/codes", "ada", "4711", "--ttl", "1"]);
    home.json(&["map", "put", "board/codes", "bo", "17", "--ttl", "3600"]);
    let never = home.line("set add board/online ada --ttl 0");
    assert!(never.code == 0 && never.err.contains("expires at once"), "{never:?}");
    assert_eq!(home.json(&["set", "ls", "board/online"]), json!([]));
    let later = home.line("register put board/mark x --ttl 3600");
    assert!(later.code == 0 && !later.err.contains("expires"), "{later:?}");
    assert_eq!(home.json(&["register", "get", "board/mark"])["value"], "x");
    wait_for("it", || home.json(&["map", "ls", "board/codes"]) == json!([{ "key": "bo", "value": 17 }]));
    let gone = home.run(&["map", "get", "board/codes", "ada"]);
    assert!(gone.err.contains("there is nothing at"), "{}", gone.err);
    home.json(&["verify"]);
}

#[test]
fn two_running_nodes_see_each_others_presence() {
    let (home, away) = (Home::with_space("board"), Home::empty());
    let serving = home.serve(&[]);
    let ticket = home.json(&["ticket", "board"])["ticket"].as_str().expect("a ticket").to_owned();
    away.json(&["join", &ticket]);
    let alone = away.run(&["here", "board", "--set", "Bo"]);
    assert!(alone.err.contains("no other device sees this"), "{alone:?}");
    let other = away.serve(&["--peer", &serving.address]);
    wait_for("the first sync", || away.run(&["here", "board"]).err.is_empty());
    assert_eq!(home.json(&["here", "board", "--set", r#"{"name":"Ada"}"#]), json!([]));
    let seen = |home: &Home| -> Vec<Value> {
        let here = home.json(&["here", "board"]);
        here.as_array().expect("a list").iter().map(|here| here["value"].clone()).collect()
    };
    away.json(&["here", "board", "--set", "Bo"]);
    wait_for("it", || seen(&home) == [json!("Bo")] && seen(&away) == [json!({ "name": "Ada" })]);
    let text = home.run(&["here", "board"]).fine();
    assert!(text.starts_with("Bo\t"), "{text}");
    home.json(&["here", "board", "--clear"]);
    wait_for("it", || seen(&away).is_empty());
    other.stop();
    wait_for("it", || seen(&home).is_empty());
    serving.stop();
    assert_eq!(home.json(&["here", "board"]), json!([]), "presence ends with `serve`");
}
