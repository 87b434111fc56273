//! The verbs of texts, their input files, and texts in the other commands.

use std::fs;

use serde_json::{Value, json};

use crate::support::{Home, Pair};

/// The exact bytes that a pipe gets.
fn get(home: &Home, target: &str) -> String {
    let said = home.line(&format!("text get {target}"));
    assert_eq!(said.code, 0, "{said:?}");
    said.out
}

fn spans(home: &Home, target: &str) -> Value {
    home.ask(&format!("text get {target} --format spans"))["value"].clone()
}

/// A space with a marked text at `board/note`.
fn marked() -> Home {
    let home = Home::with_space("board");
    home.ask("text set board/note Grüße,👩<b>");
    home.ask("text mark board/note 0..5 bold");
    home.ask(r#"text mark board/note 3..7 comment:1 {"at":{"$time":5}}"#);
    home
}

fn edit(home: &Home) {
    home.ask("text set board/note a👩é");
    let lengths =
        ["chars", "utf16", "bytes"].map(|unit| home.ask(&format!("text len board/note --unit {unit}")));
    assert_eq!(lengths, [3, 4, 7].map(|length| json!({ "length": length })));
    home.ask("text insert board/note 3 -x --unit utf16");
    home.ask("text insert board/note end !");
    home.ask("text replace board/note 1..5 👩👩 --unit bytes");
    home.ask("text delete board/note ..1");
    assert_eq!([get(home, "board/note"), get(home, "board/note 2..")], ["👩👩-xé!", "-xé!"]);
    home.line("text insert board/note 1 x --unit utf16").refused(1, "character");
    for line in ["text delete board/note 2..99", "text get board/note 99..", "text mark board/note 7..8 bold"]
    {
        home.line(line).refused(1, "");
    }
    assert!(home.line("text delete board/note 3..1").err.contains("ends before it starts"));
    home.line("text mark board/note .. link").refused(2, "needs its URL");
    home.line("text set board/note").refused(1, "the input is empty");
    home.line("text set board/note --fiel=a").refused(2, "pass --text");
    home.ask("undo board --keep 5");
    home.ask("text delete board/note ..");
    assert_eq!(get(home, "board/note"), "");
    home.ask("undo board");
    assert_eq!(get(home, "board/note"), "👩👩-xé!");
    home.ask("counter add board/likes 1");
    home.line("text get board/likes").refused(1, "counter");
}

fn read_files(home: &Home) {
    let utf16 = "\u{feff}Grüße\r\nBo\r\n".encode_utf16().flat_map(u16::to_le_bytes).collect();
    let files: [Vec<u8>; 4] =
        ["\u{feff}Grüße\nBo\n".into(), "Grüße\rBo\r".into(), b"Gr\xfc\xdfe\nBo\n".into(), utf16];
    for bytes in files {
        fs::write(home.folder().join("note.txt"), &bytes).expect("written");
        assert_eq!(home.line("text set board/file --file note.txt").code, 0);
        assert_eq!(get(home, "board/file"), "Grüße\nBo\n");
    }
    home.piped("text set board/file --keep-cr", "a\r\n").fine();
    home.piped("text insert board/file end --encoding koi8-r", b"\xc4\xc1").fine();
    assert_eq!(get(home, "board/file"), "a\r\nда");
    home.piped("text set board/file", "a long line of text\0 with a zero byte").refused(1, "not a text file");
}

#[test]
fn a_script_edits_a_text_with_and_without_a_running_node() {
    for is_running in [false, true] {
        let home = Home::with_space("board");
        let serving = is_running.then(|| home.serve(&[]));
        edit(&home);
        read_files(&home);
        serving.into_iter().for_each(crate::support::Serving::stop);
    }
}

#[test]
fn a_text_larger_than_a_transaction_is_set_exported_and_imported() {
    let home = Home::with_space("board");
    let large: String = (0..120_000).map(|n| format!("Zeile {n} für\n")).collect();
    home.piped("text set board/book", &large).fine();
    home.piped("import board/copy - --kind text", home.line("export board/book").out).fine();
    assert!(home.ask("text get board/copy")["value"] == large);
}

#[test]
fn the_same_file_on_two_devices_is_one_text() {
    let pair = Pair::open();
    for home in [&pair.ada, &pair.bo] {
        home.piped("text set board/note", "Welcome\n").fine();
    }
    pair.meet().fine();
    assert_eq!(get(&pair.bo, "board/note"), "Welcome\n");
    pair.serving.stop();
}

#[test]
fn a_batch_edits_a_text_whole_or_not_at_all() {
    let home = Home::with_space("board");
    let lines = r#"{"text": "note", "put": "👩 builds"} {"text": "note", "push": "."}
        {"text": "note", "from": 3, "to": 9, "insert": "ships", "unit": "utf16"}
        {"text": "note", "from": 0, "to": 7, "mark": "bold", "value": true}
        {"text": "note", "from": 0, "to": 2, "mark": "bold", "value": null}"#;
    home.piped("batch board", lines).fine();
    let beyond = r#"{"text": "note", "push": "!"} {"text": "note", "from": 50, "to": 50, "insert": "x"}"#;
    home.piped("batch board", beyond).refused(1, "50");
    let unit = r#"{"text": "note", "from": 0, "to": 0, "insert": "x", "unit": "words"}"#;
    assert!(home.piped("batch board", unit).err.contains("chars, utf16 or bytes"));
    assert_eq!(get(&home, "board/note --format markdown"), "👩 **ships**.\n");
}

#[test]
fn an_export_a_merge_and_a_restore_keep_text_and_marks() {
    let home = marked();
    let expected = spans(&home, "board/note");
    home.ask("new imported");
    let exported = home.line("export board").out;
    for changed in [1, 0] {
        assert_eq!(home.piped("--json import imported -", &exported).json()["changed"], changed);
    }
    home.ask("new merged");
    home.ask("merge board merged");
    home.ask("backup board saved");
    home.ask("text replace board/note .. other");
    assert_eq!(home.ask("restore saved board --into-space")[0]["kept"], 1);
    home.ask("text delete board/note ..");
    assert_eq!(home.ask("restore saved board --into-space")[0]["added"], 1);
    for target in ["imported/note", "merged/note", "board/note"] {
        assert_eq!(spans(&home, target), expected, "{target}");
    }
    home.piped("import board/note -", "Dear all").refused(1, "rejoin text set");
}

#[test]
fn only_html_escapes_the_text_and_shows_its_marks() {
    let home = marked();
    assert_eq!(get(&home, "board/note --format plain"), "Grüße,👩<b>");
    assert_eq!(get(&home, "board/note --format html").trim(), "<p><strong>Grüße</strong>,👩&lt;b&gt;</p>");
}

#[test]
fn reports_name_a_text_without_showing_its_rows() {
    let home = marked();
    assert_eq!(home.ask("ls board")[0]["kind"], "text");
    let cursor = home.ask("feed board")["cursor"].as_str().expect("a cursor").to_owned();
    home.piped("text insert board/note 2", "long ".repeat(2000)).fine();
    for asked in [format!("feed board --since {cursor}"), "feed board".into()] {
        let changes = home.ask(&asked)["changes"].clone();
        let shown: Vec<_> = changes
            .as_array()
            .expect("changes")
            .iter()
            .map(|it| json!([it["kind"], it["key"], it["after"]["value"]]))
            .collect();
        assert_eq!(shown, [json!(["text", null, true])], "{asked}");
    }
    let explained = home.ask("explain board/note");
    assert_eq!(explained[0]["rows"][0]["part"], "part");
    assert_eq!(
        (&explained[0]["kind"], &explained[0]["rows"][0]["live"][0]["value"]),
        (&json!("text"), &json!(true))
    );
}

#[test]
fn a_salvage_adds_the_edits_that_only_the_old_file_has() {
    let home = marked();
    home.ask("backup board saved");
    for edit in ["insert board/note 2 new", "delete board/note 6..8", "mark board/note 1..4 italic"] {
        home.ask(&format!("text {edit}"));
    }
    let (expected, file) = (spans(&home, "board/note"), home.folder().join("old"));
    fs::copy(home.file(), &file).expect("copied");
    home.ask("forget board board --even-so");
    home.ask("restore saved");
    assert_ne!(spans(&home, "board/note"), expected);
    home.ask("salvage old --alone");
    assert_eq!(spans(&home, "board/note"), expected);
}
