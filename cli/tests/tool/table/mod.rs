//! Tables of records on the command line. This file tests single records, batches, and the commands that all kinds share.

mod files;
mod queries;

use serde_json::{Value, json};

use crate::support::{Home, Pair, Process, wait_for};

fn record(home: &Home, at: &str) -> Value {
    home.ask(&format!("table get {at}"))["record"].clone()
}

#[test]
fn edits_of_different_fields_on_two_devices_all_stay() {
    let pair = Pair::open();
    let (ada, bo) = (&pair.ada, &pair.bo);
    ada.ask("table insert board/t t1 title=Ship done=false due=7 at/x=1");
    pair.meet().fine();
    ada.ask("table patch board/t t1 done=true tags/red=true --unset due");
    bo.ask("table patch board/t t1 title=007 tags/blue=true done=false");
    pair.meet().fine();
    let merged =
        json!({ "title": "007", "done": true, "at": { "x": 1 }, "tags": { "red": true, "blue": true } });
    assert_eq!([record(ada, "board/t t1"), record(bo, "board/t t1")], [merged.clone(), merged.clone()]);
    assert_eq!(bo.ask("explain board/t t1")[0]["rows"][0]["record"], merged);
    let explained = bo.line("explain board/t t1").fine();
    assert!(explained.contains(r#"version that had {"tags":{"red":true},"title":"Ship"}"#), "{explained}");

    ada.ask("table rm board/t t1");
    bo.ask("table patch board/t t1 done=true --force");
    pair.meet().fine();
    assert_eq!(record(ada, "board/t t1"), merged, "a forced write wins over the removal");
}

/// Regression: `insert` dropped the fields of newer apps.
#[test]
fn only_replace_and_unset_drop_fields() {
    let home = Home::with_space("board");
    let batch = |verb: &str| format!(r#"{{"table": "t", "{verb}": "t1", "record": {{"at": {{"x": 2}}}}}}"#);
    let (kept, dropped) = (json!({ "colour": "red", "at": { "x": 2, "y": 1 } }), json!({ "at": { "x": 2 } }));
    for (line, input, wanted) in [
        ("table insert board/t t1 at/x=2", String::new(), &kept),
        ("batch board", batch("insert"), &kept),
        ("import board/t -", r#"[{"key": "t1", "record": {"at": {"x": 2}}}]"#.into(), &kept),
        ("table replace board/t t1 at/x=2", String::new(), &dropped),
        ("batch board", batch("replace"), &dropped),
        (r#"table patch board/t t1 at={"x":2} --unset colour"#, String::new(), &dropped),
        ("import board/t -", "key,colour,at\nt1,,\"{\"\"x\"\":2}\"\n".into(), &dropped),
    ] {
        home.ask("table replace board/t t1 colour=red at/x=1 at/y=1");
        assert_eq!((home.piped(line, input).code, &record(&home, "board/t t1")), (0, wanted), "{line}");
    }
}

#[test]
fn a_mistake_is_named_and_writes_nothing() {
    let home = Home::with_space("board");
    let serving = home.serve(&[]);
    home.ask("table insert board/t t1 n=1 --text");
    home.ask("map put board/m k 1");
    home.ask("new other");
    let before = home.ask("token board");
    for (line, code, words) in [
        ("patch board/t t9 n=2", 1, r#"has no record "t9""#),
        ("patch board/t t1", 2, "name a field"),
        ("patch board/t t1 done", 2, "neither FIELD=VALUE"),
        ("patch board/t t1 a=1 a/b=2", 2, "`a` is named twice"),
        ("patch board/t t1 a//b=1", 2, "not a field"),
        ("patch board/t t1 a=[1,", 2, "`a`: the value is refused"),
        ("insert board/t t1", 2, "give the fields"),
        ("insert board/m t1 n=1", 1, "map"),
        ("get board/m k", 1, "rejoin table adopt board/m"),
        ("get board/t t9", 1, "nothing at board/t t9"),
        ("adopt board/t", 1, "no map at board/t"),
        ("holds board/t n other/t", 2, "different spaces"),
        ("holds board/t m board/t", 2, "no field `m`"),
        ("duplicates board/t m", 2, "no field `m`"),
        ("index board/t n,-m", 2, "no field `m`"),
    ] {
        home.line(&format!("table {line}")).refused(code, words);
    }
    assert_eq!((home.ask("token board"), record(&home, "board/t t1")), (before, json!({ "n": "1" })));
    serving.stop();
}

#[test]
fn a_batch_writes_records_all_or_none() {
    let home = Home::with_space("board");
    let lines = r#"
        {"table": "t", "insert": 1, "record": {"title": "Ship", "due": 7}}
        {"table": "t", "patch": "1", "record": {"done": true}}
        {"table": "t", "patch": 1, "at": "tags", "record": {"red": true}}
        {"table": "t", "patch": 1, "unset": "due"}
        {"table": "t", "upsert": "t2", "record": {"title": "Paint"}}
        {"table": "t", "upsert": "t3", "record": {}}
        {"table": "t", "rm": "t2"}"#;
    for (last, words) in [
        (r#"{"table": "t", "patch": "t2", "record": {"done": true}}"#, "has no record \"t2\""),
        (r#"{"table": "t", "insert": "t2", "record": 5}"#, "must be a JSON object"),
        (r#"{"table": "t", "put": "t2", "record": {}}"#, "`put` is not a field of a table"),
    ] {
        home.piped("batch board", format!("{lines}\n{last}")).refused(1, words);
    }
    assert_eq!(home.ask("ls board"), json!([]));
    home.piped("batch board", lines).fine();
    let first = json!({ "title": "Ship", "done": true, "tags": { "red": true } });
    assert_eq!(
        home.ask("table ls board/t"),
        json!([{ "key": 1, "record": first }, { "key": "t3", "record": {} }])
    );
}

#[test]
fn a_table_lists_its_own_holds_and_the_keeper_of_a_duplicate() {
    let home = Home::with_space("board");
    for line in ["insert board/zones z1 n=1", "insert board/a old zone=z1", "insert board/a new zone=z1"] {
        home.ask(&format!("table {line}"));
    }
    assert_eq!(
        home.ask("table holds board/a zone board/zones"),
        json!([{ "field": "zone", "holds": "zones" }])
    );
    assert_eq!(home.ask("table holds board/zones"), json!([]));
    home.line("table holds board/a zone board/a --drop").noted("did not hold board/a");
    assert_eq!(
        home.ask("table duplicates board/a zone"),
        json!([{ "value": "z1", "keeper": "old", "others": ["new"] }])
    );
    home.line("table rm board/a none").noted("there was nothing");
}

/// Regression: a merge gives the map's entries new times, so the next `adopt` replaced the table's edits with them.
#[test]
fn adopting_after_a_merge_takes_only_the_waiting_entries() {
    let home = Home::with_space("board");
    for line in [
        "new other",
        r#"map put board/t old {"n":1}"#,
        "table adopt board/t",
        "table patch board/t old n=2",
        r#"map put board/t new {"n":3}"#,
        "merge board other",
        "table adopt other/t",
    ] {
        home.ask(line);
    }
    assert_eq!(home.line("table ls other/t").fine(), "new\t{\"n\":3}\nold\t{\"n\":2}\n");
}

#[test]
fn watch_feed_undo_merge_and_restore_handle_records() {
    let home = Home::with_space("board");
    let serving = home.serve(&[]);
    home.ask("table insert board/t t1 title=Ship done=false");
    home.ask("table insert board/t t2 title=Paint");
    assert_eq!(home.ask("ls board")[0]["kind"], "table");
    home.line("backup board saved").fine();
    let watching = Process::start(home.command(&["--json", "watch", "board/t"]));
    wait_for("the watch to print the record", || {
        home.ask("table patch board/t t2 title=Paint --force");
        watching
            .line_within(std::time::Duration::from_millis(200))
            .is_some_and(|line| line.contains(r#""value":{"title":"Paint"}"#))
    });
    watching.kill();

    home.ask("undo board --keep 9");
    let cursor = home.ask("feed board/t")["cursor"].as_str().expect("a cursor").to_owned();
    home.ask("table patch board/t t1 done=true");
    let change = &home.ask(&format!("feed board/t --since {cursor}"))["changes"][0];
    assert_eq!([&change["before"]["value"]["done"], &change["after"]["value"]["done"]], [false, true]);
    home.ask("undo board");
    assert_eq!(record(&home, "board/t t1")["done"], false);

    home.ask("new other");
    home.ask("merge board other");
    home.ask("table patch board/t t1 title=Sail");
    home.ask("table patch other/t t1 done=true");
    home.ask("merge other board");
    home.ask("table rm board/t t2");
    home.line("restore saved --into-space").fine();
    let text = "t1\t{\"done\":true,\"title\":\"Sail\"}\nt2\t{\"title\":\"Paint\"}\n";
    assert_eq!(home.line("table ls board/t").fine(), text);
    serving.stop();
}
