//! Importing files in the formats that people save, and export-import round trips for every kind.

use serde_json::{Value, json};

use crate::support::Home;

const CSV: &str = "id,name,zip,area,big\n1,Zürich,08001,87.9,true\n2,\"Biel, \"\"BE\"\"\",2500,,false\n";

#[test]
fn one_table_reads_the_same_in_every_form() {
    let home = Home::with_space("board");
    let serving = home.serve(&[]);
    let one = json!({ "id": 1, "name": "Zürich", "zip": "08001", "area": 87.9, "big": true });
    let two = json!({ "id": 2, "name": "Biel, \"BE\"", "zip": "2500", "area": null, "big": false });
    home.piped("import board/m - --key id", CSV).fine();
    assert_eq!(home.ask("export board/m"), json!({ "1": one, "2": two }));
    let with = |separator: &str| CSV.replace(',', separator).replace(&format!("Biel{separator}"), "Biel,");
    let texts = [
        format!("\u{feff}{}", CSV.replace('\n', "\r\n")),
        CSV.replace('\n', "\r"),
        format!(
            "sep=;\nCities, 2026;;\n\n{};;;;\n",
            with(";").replace("87.9", "87,9").replace("true", "TRUE")
        ),
        CSV.replace('\n', ",,\n"),
        with(", "),
        with("|"),
        format!("{one}\r\n\r\n{two}"),
        format!("{one:#}\n{two:#}"),
        format!("\u{feff}{:#}", json!([one, two])),
    ];
    let encoded = [
        format!("\u{feff}{}", with("\t")).encode_utf16().flat_map(u16::to_le_bytes).collect(),
        CSV.encode_utf16().flat_map(u16::to_be_bytes).collect(),
        CSV.chars().map(|letter| u8::try_from(letter).expect("Latin-1")).collect(),
    ];
    for bytes in texts.map(String::into_bytes).into_iter().chain(encoded) {
        home.piped("import board/m - --key id", bytes).noted("2 rows, 0 changed");
    }
    home.piped("import board/m - --key id", one.to_string()).noted("1 row, 0 changed");
    home.piped("import board/t - --key id", "id,n\na,1\nTotal,1\n")
        .noted("line 3 looks like a row of totals");
    home.piped("import board/n - --key id", "id;n\na;1.234\n").noted("decimals or thousands");
    home.piped("import board/n - --text --encoding cp1251", b"key,value\n\xcc\xe8\xf0,5\n").fine();
    assert_eq!(home.ask("export board/n"), json!({ "a": { "id": "a", "n": "1.234" }, "Мир": "5" }));
    serving.stop();
}

#[test]
fn codes_that_look_like_numbers_stay_text() {
    let home = Home::with_space("board");
    let file = "id,part,phone,long,mass\na,12e3,+41,12345678901234567890123,1.5e3\n";
    home.piped("import board/m - --key id", file).fine();
    assert_eq!(
        home.ask("export board/m")["a"],
        json!({ "id": "a", "part": "12e3", "phone": "+41", "long": "12345678901234567890123", "mass": 1500.0 })
    );
}

#[test]
fn an_import_error_names_its_position_and_writes_nothing() {
    let home = Home::with_space("board");
    let cases: [(&str, &[u8], &str); 16] = [
        ("", b"{\"a\": NaN}", "JSON has no NaN"),
        ("", b"{\"a\": [1, // one\n 2]}", "JSON has no comments"),
        ("", "{\n \"a\": 1,\n \"ü\": [1 2]\n}".as_bytes(), "line 3 column 10: expected `,` or `]`"),
        ("", b"{\"a\": 1,\n \"b\": 2,\n}", "line 2 column 8: trailing comma"),
        ("", b"{\"a\": 1,\n \"b\": 2", "line 2 column 8: the input ends early"),
        ("", b"{\"a\": 1,\n \"a\": 2}", "line 2 column 2: the key \"a\" was already at line 1"),
        ("", b"{\"key\":17,\"value\":1}\n{\"key\":\"17\",\"value\":1}", "--last-wins"),
        ("", b"id,n\n1,2\n", "needs --key COLUMN; line 1 has: id, n"),
        (" --key id", b"{\"id\":1}\n{\"n\":2}", "line 2 column 1: this record has no `id`"),
        (
            " --key id",
            b"id,n\r\n\r\n1,\"a\r\nb\"\r\n1,c\r\n",
            "line 5 column 1: the key \"1\" was already at line 3",
        ),
        (" --key id", b"id,n\n1,\"open\n2,b\n", "line 2 column 3: this quote is not closed"),
        (" --key id", b"id,n\n1,a,b\n", "line 2 column 3: the header has no name"),
        (" --key id", b"id,n\n1,a\n2", "line 3 column 2: the row ends before `n`"),
        (" --key id", b"id,n,n\n1,a,b\n", "two columns are named `n`"),
        (" --key id", b"id,n\n1,\xcc\xee\xf1\xea\xe2\xe0\n", "line 2 column 3: this is not UTF-8"),
        (" --key id", b"PK\x03\x04", "save it as CSV"),
    ];
    for (flags, bytes, words) in cases {
        home.piped(&format!("import board/m -{flags}"), bytes).refused(1, words);
    }
    assert_eq!(home.ask("ls board"), json!([]));
    assert_eq!(home.piped("import board/m - --last-wins", "{\"a\":1,\"a\":3,\"a\":2}").fine(), "1\n");
    assert_eq!(home.ask("export board/m"), json!({ "a": 2 }));
}

/// An import scans long cells in one step, and skips the size check of small rows. The limits must still hold.
#[test]
fn a_row_beyond_a_limit_is_refused_at_its_line() {
    let home = Home::with_space("board");
    let cell = |bytes: usize| "ü".repeat(bytes / 2);
    let tables = [
        (format!("2,{},\"open", cell(200_000)), "line 3 column 100004: this quote is not closed"),
        (format!("2,{},b", cell(256 * 1024)), "line 3 column 1: a value encodes to at most"),
        (format!("2,{},b", "x".repeat(5 << 20)), "line 3 column 4194307: this row is longer than 4 MiB"),
    ];
    for (row, words) in tables {
        home.piped("import board/m - --key id", format!("id,n,o\n1,a,b\n{row}\n")).refused(1, words);
    }
    // A record adds one level to the 32 that a cell may have.
    let nested = |depth: usize| format!("id,n\n1,[]\n2,{}{}\n", "[".repeat(depth), "]".repeat(depth));
    let import = "import board/t - --kind table --key id";
    home.piped(import, nested(32)).refused(1, "line 3 column 1: lists and maps nest at most");
    let wide = format!("id,n,o\n1,a,b\n2,{0},{0}\n", cell(140_000));
    home.piped(import, wide).refused(1, "line 3 column 1: a value encodes to at most");
    assert_eq!(home.ask("ls board"), json!([]));
    assert_eq!(home.piped(import, nested(31)).fine(), "2\n");
}

/// Leaves out what belongs to the importing device: authors, and the time of a job.
fn unsigned(mut value: Value) -> Value {
    if let Some(fields) = value.as_object_mut() {
        let is_job = fields.contains_key("stage");
        fields.retain(|name, _| name != "author" && !(is_job && name == "time"));
        fields.values_mut().for_each(|field| *field = unsigned(field.take()));
    }
    value.as_array_mut().into_iter().flatten().for_each(|item| *item = unsigned(item.take()));
    value
}

#[test]
fn import_accepts_the_export_of_every_kind() {
    let home = Home::with_space("board");
    let serving = home.serve(&[]);
    let objects = json!([
        { "path": "a", "kind": "bounded-counter", "value": 9 },
        { "path": "b", "kind": "counter", "value": -2 },
        { "path": "c", "kind": "doc", "texts": ["l/0/t", "x~1y/t"], "value": { "l": [{ "t": "in a list" }], "s": "plain", "x/y": { "t": "text" } } },
        { "path": "d", "kind": "flag", "value": false },
        { "path": "e", "kind": "growing-counter", "value": 4 },
        { "path": "f", "kind": "list", "value": ["b", "a", "b"] },
        { "path": "g", "kind": "map", "value": [{ "key": 1, "value": {} }, { "key": "a", "value": [] }] },
        { "path": "h", "kind": "map", "value": [{ "key": "key", "value": 1 }, { "key": "value", "value": 2 }] },
        { "path": "i", "kind": "map", "value": { "$time": { "$time": 5 } } },
        { "path": "j", "kind": "multi-register", "value": ["x"] },
        { "path": "k", "kind": "register", "value": "title" },
        { "path": "l", "kind": "set", "value": [7, "red"] },
        { "path": "l2", "kind": "fenced", "value": { "token": 7, "value": { "open": 3 } } },
    ]);
    home.piped("import board -", objects.to_string()).fine();
    assert_eq!(home.line("export board").fine(), format!("{objects:#}\n"));
    home.ask("log append board/m begun");
    let job = home.line("queue push board/n mail").fine();
    for line in [
        "queue take board/n",
        &format!("queue fail board/n {} --for-good", job.trim()),
        "new whole",
        "new single",
    ] {
        home.ask(line);
    }
    let all = home.ask("export board");
    home.piped("import whole -", all.to_string()).fine();
    assert_eq!(unsigned(home.ask("export whole")), unsigned(all.clone()));
    for space in ["board", "whole"] {
        home.piped(&format!("import {space} -"), all.to_string()).noted("20 rows, 0 changed");
    }
    for object in all.as_array().expect("a list") {
        let path = object["path"].as_str().expect("a path");
        let text = home.line(&format!("export board/{path}")).fine();
        home.piped(&format!("import board/{path} -"), &text).noted(", 0 changed");
        assert_eq!(home.piped(&format!("import single/{path} -"), &text).code, 0, "{object}");
        assert_eq!(unsigned(home.ask(&format!("export single/{path}"))), unsigned(object["value"].clone()));
    }
    serving.stop();
}

fn changed(home: &Home, line: &str, input: &str) -> Value {
    home.piped(&format!("--json import {line}"), input).json()["changed"].take()
}

/// Regression: an element of a set and the value of a register counted as imported, and then expired.
#[test]
fn an_imported_row_no_longer_expires_and_is_written_again_only_by_force() {
    let home = Home::with_space("board");
    let _serving = home.serve(&[]);
    for (write, target, input) in [
        ("set add board/s 1", "board/s", "[1]"),
        ("register put board/r 1", "board/r", "1"),
        ("map put board/m k 1", "board/m", r#"{"k":1}"#),
    ] {
        home.ask(&format!("{write} --ttl 600"));
        let counts = ["", "", " --force"].map(|flag| changed(&home, &format!("{target} -{flag}"), input));
        assert_eq!(counts, [1, 0, 1], "{target}");
    }
}

#[test]
fn an_import_replaces_a_flag_a_stock_and_the_type_of_a_field() {
    let home = Home::with_space("board");
    let _serving = home.serve(&[]);
    for (kind, values) in [("flag", ["true", "false"]), ("bounded-counter", ["9", "4"])] {
        for value in values {
            assert_eq!(changed(&home, &format!("board/{kind} - --kind {kind}"), value), 1);
            assert_eq!(home.ask(&format!("export board/{kind}")).to_string(), value);
        }
    }
    // Two files that were joined, each with its header.
    let table = "id,n\na,-5\nid,n\nb,1\n";
    for (flags, count, n) in [("", 2, json!(-5)), (" --force", 2, json!(-5)), (" --text", 2, json!("-5"))] {
        assert_eq!(changed(&home, &format!("board/t - --kind table --key id{flags}"), table), count);
        assert_eq!(home.ask("export board/t")[0]["record"]["n"], n);
    }
}

/// Regression: the file became a set, without its order, if the cells of its first line were ascending.
#[test]
fn lines_of_arrays_become_a_list() {
    let home = Home::with_space("board");
    home.piped("import board/rows -", "[3,4]\n[1,2]\n").noted("read as a list");
    assert_eq!(home.ask("export board/rows"), json!([[3, 4], [1, 2]]));
}

/// The missing item got the id of the equal one that had stayed, so the import skipped it.
#[test]
fn a_second_import_restores_one_of_two_equal_items_and_keeps_an_edit() {
    let home = Home::with_space("board");
    let import = || home.piped("import board/l - --kind list", r#"["egg", "egg", "milk"]"#);
    import().fine();
    home.ask("list set board/l 2 cream");
    home.ask("list rm board/l 0");
    for changed in ["1 changed", "0 changed"] {
        import().noted(changed);
        assert_eq!(home.ask("export board/l"), json!(["egg", "cream", "egg"]));
    }
}

#[test]
fn an_input_of_the_wrong_form_is_named() {
    let home = Home::with_space("board");
    let space = r#"[{"kind":"counter","path":"c","value":1},{"kind":"kind-99","path":"o","value":1}]"#;
    for (target, input, words) in [
        ("board/t - --key id", "id,n\n ,1\n", "the key `id` is empty"),
        ("board/other -", space, "the export of a whole space"),
        ("board/d - --kind doc", r#"{"":1}"#, "cannot hold this value"),
        ("board/v - --kind multi-register", "[]", "cannot hold this value"),
        ("board/x - --kind text", r#"[{"text":"a","marks":{"":true}}]"#, "the name of a mark"),
    ] {
        home.piped(&format!("import {target}"), input).refused(1, words);
    }
    home.line("backup board saved").fine();
    home.line("import board/m saved").refused(1, "use `rejoin restore`");
    assert_eq!(home.piped("import board -", space).noted("`o` was skipped"), "1\n");
}

#[test]
fn an_import_writes_no_object_if_one_of_its_paths_holds_another_kind() {
    let home = Home::with_space("board");
    for line in ["map put board/a k 1", "map put board/z k 1", "new copy", "counter add copy/z"] {
        home.ask(line);
    }
    let before = home.ask("token copy");
    home.piped("import copy -", home.line("export board").fine()).refused(1, "is a counter");
    assert_eq!(home.ask("token copy"), before);
}

#[test]
fn a_map_is_exported_as_pairs_even_if_only_its_last_key_is_no_text() {
    let home = Home::with_space("board");
    let pairs =
        json!([json!("a"), json!("b"), json!("c"), json!([1])].map(|key| json!({ "key": key, "value": 1 })));
    home.piped("import board/m -", pairs.to_string()).fine();
    assert_eq!(home.ask("export board/m"), pairs);
}
