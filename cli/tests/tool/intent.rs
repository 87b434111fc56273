//! Data changes only when the user intends it to.

use serde_json::json;

use crate::support::{Home, Pair, deletions, rows};

/// Regression: a nightly import of an unchanged file reverted the edit of another device.
#[test]
fn writing_an_unchanged_value_reverts_nothing() {
    let pair @ Pair { ada, bo, .. } = &Pair::open();
    let file = r#"{"biel":55000,"bern":1}"#;
    let defaults = [
        "map put board/c bern 1",
        "register put board/r 1",
        "set add board/s red",
        "list set board/l 0 x",
        "doc set board/d o {\"n\":1}",
    ];
    ada.piped("import board/c -", file).fine();
    for line in ["list push board/l w", "list push board/l x", "list mv board/l 1 0"].iter().chain(&defaults)
    {
        ada.ask(line);
    }
    pair.meet().fine();
    for line in ["map put board/c biel 56000", "map rm board/c bern", "set rm board/s red"] {
        bo.ask(line);
    }
    let token = ada.ask("token board");
    assert_eq!(ada.piped("import board/c -", file).noted("2 rows, 0 changed"), "2\n");
    defaults.iter().for_each(|line| drop(ada.ask(line)));
    assert_eq!(ada.ask("token board"), token);
    ada.ask("set add board/s red --force");
    pair.meet().fine();
    assert_eq!(
        [bo.ask("export board/c"), bo.ask("export board/s")],
        [json!({ "biel": 56000 }), json!(["red"])]
    );
    for line in
        ["register put board/r 1 --ttl 600", "register put board/r 1 --ttl 600", "register put board/r 1"]
    {
        let token = ada.ask("token board");
        ada.ask(line);
        assert_ne!(ada.ask("token board"), token, "another expiry is a write");
    }
}

#[test]
fn a_retried_write_still_waits_for_its_receipt() {
    let pair = Pair::open();
    let lines =
        ["map put board/m k 1 --confirm 1 --within 0", "import board/m - --confirm 1 --within 0 --json"];
    for line in [lines[0], lines[0], lines[1]] {
        pair.ada.piped(line, "{\"k\":1}").refused(3, "0 of 1 devices");
    }
    pair.meet().fine();
    pair.ada.ask("map put board/m k 1 --confirm 1 --within 60");
}

#[test]
fn equal_concurrent_writes_count_once() {
    let pair @ Pair { ada, bo, .. } = &Pair::open();
    for (home, own) in [(ada, "ada"), (bo, "bo")] {
        home.ask("map put board/m same 1");
        home.ask(&format!("map put board/m other {own}"));
        home.piped("doc text board/d body --seed", "Welcome!\n").fine();
        home.piped("import board/l - --kind list", "[2,1,2]").fine();
        home.piped("import board/n - --kind counter", "5").fine();
    }
    pair.meet().fine();
    let read = ["map conflicts board/m same", "export board/d", "export board/l", "export board/n"]
        .map(|line| ada.ask(line));
    assert_eq!(json!(read), json!([[], { "body": "Welcome!\n" }, [2, 1, 2], 5]));
    assert!(!ada.line("explain board/m same").fine().contains("lost"));
    assert_eq!(ada.ask("map conflicts board/m other"), json!(["ada"]));
    ada.ask("map put board/m other bo");
    assert_eq!(
        ada.ask("map conflicts board/m other"),
        json!([]),
        "choosing the shown value resolves a conflict"
    );
    ada.line("doc text board/d title Plan").noted("--seed");
}

#[test]
fn the_command_reads_exactly_what_it_prints() {
    let home = Home::with_space("board");
    let text = r#"[{"$time":1},{"$$time":1},{"$bytes":"00ff"},{"$float":"NaN"},249.66666666666666,2.0]"#;
    for write in [
        "register put board/r",
        "map put board/m k",
        "set add board/s",
        "list push board/l",
        "log append board/g",
        "queue push board/q",
        "doc set board/d k",
    ] {
        home.ask(&format!("{write} {text}"));
        let path = write.split(' ').nth(2).expect("a path");
        assert!(home.line(&format!("--json export {path}")).fine().contains(text), "{write}");
    }
    home.ask(r#"register put board/r {"$time":1}"#);
    home.ask(r#"register put board/r {"a":2}"#);
    assert_eq!(home.line("register get board/r").fine(), "{\"a\":2}\n");
    for (slip, words) in [
        (r#"{"n":123456789012345678901}"#, "column 6"),
        ("0.12345678901234567890", "rounded"),
        (r#"{"a":1,}"#, "trailing comma"),
        ("\"open", "--text"),
    ] {
        home.line(&format!("list push board/l {slip}")).refused(2, words);
        assert_eq!(home.ask(&format!("list push board/l {slip} --text"))["value"], slip);
    }
    home.piped("batch board", r#"{"register":"r","put":[1e-400]}"#).refused(1, "line 1 column 24");
}

#[test]
fn a_whole_number_is_one_key_in_every_spelling() {
    let home = Home::with_space("board");
    home.piped("import board/p -", r#"[{"key":17,"value":0},{"key":[2],"value":0}]"#).fine();
    home.piped("batch board", r#"{"map":"p","put":"17","value":1} {"map":"p","put":17.0,"value":2}"#).fine();
    for key in ["17", "17.0", "\"17\"", "[2]", "017", "1", "1.0"] {
        home.ask(&format!("map put board/p {key} x"));
    }
    assert_eq!(home.line("map ls board/p").fine(), "17\tx\n017\tx\n1\tx\n1.0\tx\n[2]\tx\n");
    home.ask("map rm board/p 17");
    home.line("map rm board/p 17").noted("there was nothing at board/p 17");
}

#[test]
fn different_writes_under_one_idempotency_key_are_reported() {
    let pair @ Pair { ada, bo, .. } = &Pair::open();
    let acts =
        |n| format!(r#"{{"counter":"n","add":{n}}} {{"list":"l","push":{n}}} {{"list":"same","push":1}}"#);
    ada.piped("batch board --once night", acts(5)).fine();
    bo.piped("batch board --once night", acts(7)).fine();
    pair.meet().noted("2 acts lost");
    let lost = ada.ask("lost board --forget");
    assert_eq!([&lost[0]["value"], &lost[1]["value"]], [5, 5]);
    assert_eq!((ada.ask("lost board"), ada.ask("export board/n")), (json!([]), json!(7)));
    ada.piped("batch board --once night", acts(5)).refused(1, "each try must do the same");
    assert_eq!(ada.piped("batch board --once night", acts(7).replace(':', ": ")).fine(), "0\n");
}

/// Regression: rows restored from a backup were deleted again at the next sync.
#[test]
fn deleted_rows_come_back_from_a_backup_on_all_devices() {
    let pair @ Pair { ada, bo, .. } = &Pair::open();
    ada.piped("import board/m -", rows(0..500, 5)).fine();
    ada.ask("log append board/g first");
    let (job, log) = (ada.line("queue push board/q mail").fine(), ada.ask("log ls board/g"));
    ada.ask("backup night");
    ada.piped("batch board", deletions(0..400)).fine();
    for line in [
        "map put board/m k000499 newer",
        "log trim board/g --keep 0",
        &format!("queue done board/q {}", job.trim()),
    ] {
        ada.ask(line);
    }
    pair.meet().fine();
    for flags in [" --preview --path m", ""] {
        assert!(
            ada.line(&format!("restore night --into-space{flags}"))
                .fine()
                .contains("400 added, 0 changed, 99 equal, 1 differ")
        );
    }
    pair.meet().fine();
    assert_eq!(bo.line("ls board").fine(), "g\tlog\t1\nm\tmap\t500\n");
    assert_eq!(
        (bo.line("map get board/m k000499").fine(), bo.ask("log ls board/g")),
        ("newer\n".into(), log)
    );
}

#[test]
fn a_space_is_not_deleted_or_merged_by_a_slip() {
    let home = Home::with_space("board");
    home.line("forget board bored").refused(2, "name it twice");
    home.line("merge board board").refused(2, "two different spaces");
    assert_eq!(home.ask("spaces")[0]["name"], "board");
}
