//! Owners keep their keys and backups, and decide what is erased or merged.

use std::fs;

use serde_json::json;

use crate::support::{Home, Pair, deletions, rows};

/// Regression: any command silently replaced a lost key, and the owner lost all rights.
#[test]
fn a_lost_key_is_an_error_until_it_is_restored_or_replaced() {
    let (home, new) = (Home::empty(), Home::empty());
    home.ask("new board --closed");
    home.line("backup night").noted("keep a copy of device.key");
    let key = home.data().join("device.key");
    let saved = fs::read(&key).expect("a key");

    let serving = home.serve(&[]);
    fs::remove_file(&key).expect("removed");
    assert_eq!([home.line("verify").code, home.line("doctor").code], [4, 1]);
    home.ask("protect --off");
    serving.stop();
    home.ask("map put board/m k 1");

    fs::write(&key, [7; 32]).expect("written");
    home.line("verify").refused(4, "damaged or replaced");
    fs::remove_file(&key).expect("removed");
    home.line("status").refused(4, "device.key is missing");
    assert_eq!(home.line("init --accept-key").code, 0);
    assert!(home.line("doctor").out.contains("created with another device key"));

    // The recovery steps of docs/backups.md.
    fs::create_dir(new.data()).expect("made");
    fs::write(new.data().join("device.key"), saved).expect("written");
    new.ask(&format!("restore {}/night", home.folder().display()));
    new.ask("ticket board --role admin");
}

/// Regression: a damaged space restarted empty, and the nightly backup replaced the good one.
#[test]
fn a_backup_does_not_replace_one_that_holds_much_more() {
    let home = Home::with_space("board");
    home.piped("import board/m -", rows(0..100, 5)).fine();
    home.ask("backup night");
    home.piped("batch board", deletions(0..40)).fine();
    home.ask("backup night");
    fs::write(home.file(), [1; 5000]).expect("written");
    let serving = home.serve(&[]);
    let said = home.line("backup night");
    assert!(
        said.code == 1 && said.err.contains("holds 60 rows of `board`") && said.err.contains("was damaged"),
        "{said:?}"
    );
    home.ask("new other");
    home.line("backup other night").refused(1, "would hold 0");
    assert_eq!(home.ask("verify night")[0]["rows"], 60);
    home.ask("backup other night --force");
    serving.stop();
}

#[test]
fn purge_erases_deleted_values_and_keeps_everything_else() {
    let pair @ Pair { ada, bo, .. } = &Pair::closed();
    for line in [
        "undo board --keep 9",
        "feed board",
        "query board/m --by n",
        "bounded add board/stock 5",
        "map put board/m hunter2 1",
        "map put board/m k {\"n\":\"hunter2\"}",
    ] {
        ada.ask(line);
    }
    pair.meet().fine();
    ada.ask("map rm board/m hunter2");
    ada.ask("map put board/m k 2");
    let holds_it = |file| fs::read(file).expect("a file").windows(7).any(|bytes| bytes == b"hunter2");
    let is_readable = || ada.files().into_iter().any(holds_it);
    let before = ada.ask("spaces");
    assert!(is_readable());
    ada.ask("purge board");
    assert!(!is_readable() && !ada.line("explain board/m").fine().contains("hunter2"));
    assert_eq!(ada.ask("spaces"), before);
    for line in ["bounded take board/stock 2", "feed board", "verify"] {
        ada.ask(line);
    }
    pair.meet().fine();
    assert_eq!(bo.ask("export board"), ada.ask("export board"));
}

/// A purge copies the file in steps of 4 MiB.
#[test]
fn purge_keeps_every_row_of_a_large_space() {
    let home = Home::with_space("board");
    home.piped("import board/m -", rows(0..90, 60_000)).fine();
    let before = home.ask("spaces");
    home.ask("purge board");
    assert_eq!(home.ask("spaces"), before);
    home.ask("verify");
}

#[test]
fn a_merge_follows_a_bounded_counter_up_and_down() {
    let home = Home::with_space("a");
    home.ask("new b");
    for (change, merged) in [("add a/stock 5", 5), ("take a/stock 2", 3)] {
        home.ask(&format!("bounded {change}"));
        home.ask("merge a b");
        assert_eq!(home.ask("export b/stock"), merged);
    }
}

#[test]
fn two_spaces_merge_by_type() {
    let home = Home::with_space("a");
    let serving = home.serve(&[]);
    let script = "new b;counter add a/n 3;counter add b/n 4;set add a/s x;set add b/s y;map put a/m p old;map put b/m p new;\
        map put b/m q old;map put a/m q new;map put a/m r 1;map put b/m r 1;list push a/l 1;list push b/l 1;doc text a/d t Hi;doc set b/d u 1";
    script.split(';').for_each(|line| drop(home.ask(line)));
    let (token, preview) = (home.ask("token b"), home.ask("merge a b --preview"));
    assert_eq!((home.ask("token b"), home.ask("merge a b")), (token, preview));
    home.ask("counter add a/n 10");
    home.ask("merge a b");
    let merged = ["n", "s", "m", "l", "d"].map(|path| home.ask(&format!("export b/{path}")));
    assert_eq!(
        json!(merged),
        json!([17, ["x", "y"], { "p": "new", "q": "new", "r": 1 }, [1], { "t": "Hi", "u": 1 }])
    );
    home.ask("set add a/z 1");
    home.ask("counter add b/z");
    home.line("merge a b").refused(1, "`z` is a counter");
    serving.stop();
}
