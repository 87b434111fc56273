//! Imports into tables, and their exports as JSON and CSV.

use serde_json::{Map, Value, json};

use super::record;
use crate::support::{Home, Pair};

#[test]
fn a_changed_file_keeps_the_edits_of_other_fields() {
    let pair = Pair::open();
    let (ada, bo) = (&pair.ada, &pair.bo);
    let file = "id,title,done,due\n1,Ship,false,7\n2,Paint,false,\n";
    ada.piped("import board/t - --kind table --key id", file).fine();
    pair.meet().fine();
    let before = ada.ask("token board");
    let one = json!({ "id": 1, "title": "Ship", "done": false, "due": 7 });
    for (options, input) in [
        (" --key id", file.replace(',', "\t")),
        (" --key id", one.to_string()),
        ("", json!({ "1": one }).to_string()),
        ("", json!({ "key": 1, "value": { "due": 7 } }).to_string()),
        ("", json!({ "key": 1, "record": one }).to_string()),
        (" --key id", ada.line("export board/t --csv").fine()),
    ] {
        ada.piped(&format!("import board/t -{options}"), input).noted(" 0 changed");
    }
    assert_eq!(ada.ask("token board"), before, "nothing was written");

    bo.ask("table patch board/t 1 done=true");
    ada.piped("import board/t - --key id", file.replace("Ship,false,7", "Sail,false,"))
        .noted("2 rows, 1 changed");
    pair.meet().fine();
    assert_eq!(record(bo, "board/t 1"), json!({ "id": 1, "title": "Sail", "done": true }));
    ada.piped("import board/t -", r#"{"3": {"n": 1}, "4": 5}"#)
        .refused(1, "line 1 column 17: a table takes only");
    ada.piped("import board/s - --kind set --key id", file).refused(2, "has no keys");
}

#[test]
fn exports_import_again_and_text_stays_text() {
    let home = Home::with_space("board");
    let serving = home.serve(&[]);
    let texts = [
        "=1+1",
        "+41",
        "-x",
        "@A1",
        "\t=1",
        "007",
        "1,5",
        "TRUE",
        "",
        " a ",
        "[1]",
        "'tis",
        "'=1",
        "a;\"b\",\nc",
        "key",
    ];
    let row = |(n, text): (usize, &&str)| json!({ "key": text, "record": { "text": text, "key": text, "=name": n, "cost": 1.234, "at": { "$time": n }, "ok": true } });
    let rows: Vec<_> = texts
        .iter()
        .enumerate()
        .map(row)
        .chain([json!({ "key": "z", "record": { "list": [1, "a"] } })])
        .collect();
    home.piped("import board/t -", json!(rows).to_string()).fine();
    let (json, csv) = (home.line("export board/t").fine(), home.line("export board/t --csv").fine());
    for row in csv::Reader::from_reader(csv.as_bytes()).records().map(|row| row.expect("CSV")) {
        assert!(!row.iter().any(|cell| cell.starts_with(['=', '+', '-', '@', '\t'])), "{row:?}");
    }
    assert!(csv.starts_with("key,'=name,at,cost,'key,list,ok,text\n") && csv.contains("\n'tis,11,"), "{csv}");
    home.piped("import board/from-json -", &json).fine();
    home.piped("import board/from-csv - --kind table", &csv).fine();
    for path in ["from-json", "from-csv"] {
        assert_eq!(home.line(&format!("export board/{path}")).fine(), json, "{path}");
    }

    // CSV cannot hold a null, or a number among texts. Its import leaves them as they are.
    home.ask("table patch board/t z text=5 ok=null");
    home.piped("import board/t -", home.line("export board/t --csv").fine()).noted("16 rows, 0 changed");
    home.ask("map put board/m k 1");
    home.line("export board/m --csv").refused(1, "only a table");
    serving.stop();
}

/// Spreadsheets for East Asian languages also start a formula at these signs.
#[test]
fn a_csv_export_guards_the_wide_signs_of_formulas() {
    let home = Home::with_space("board");
    let record = json!({ "a": "＝1", "b": "＋1", "c": "－1", "d": "＠A1" });
    home.piped("import board/t -", json!([{ "key": "k", "record": record }]).to_string()).fine();
    assert_eq!(home.line("export board/t --csv").fine(), "key,a,b,c,d\nk,'＝1,'＋1,'－1,'＠A1\n");
}

/// A spreadsheet would drop the zeros of `007`, and the last digits of a long key.
#[test]
fn a_csv_export_guards_text_that_looks_like_a_number_or_a_truth() {
    let home = Home::with_space("board");
    let record = json!({ "a": "007", "b": ".5", "c": "1,5", "d": "TRUE", "e": "7up", "f": "inf" });
    let rows = json!({ "999999999999999": record, "1000000000000000": { "a": 1 } });
    home.piped("import board/t - --kind table", rows.to_string()).fine();
    let lines =
        ["key,a,b,c,d,e,f", "'1000000000000000,1,,,,,", "999999999999999,'007,'.5,\"'1,5\",'TRUE,7up,inf"];
    assert_eq!(home.line("export board/t --csv").fine().lines().collect::<Vec<_>>(), lines);
}

#[test]
fn a_csv_export_has_at_most_the_columns_of_a_spreadsheet() {
    let home = Home::with_space("board");
    let fields: Vec<_> = (1..16_384).map(|n| (format!("f{n}"), json!(1))).collect();
    let row = |part: &[(String, Value)]| json!({ "key": part[0].0, "record": Map::from_iter(part.to_vec()) });
    home.piped("import board/t -", Value::from_iter(fields.chunks(4096).map(row)).to_string()).fine();
    let csv = home.line("export board/t --csv").fine();
    assert_eq!(csv.lines().next().map(|header| header.split(',').count()), Some(16_384));
    home.ask("table patch board/t f1 more=1");
    home.line("export board/t --csv").refused(1, "export it as JSON");
}

#[test]
fn a_space_with_holds_and_an_adopted_map_imports_again() {
    let home = Home::with_space("board");
    let serving = home.serve(&[]);
    for line in [
        "new copy",
        r#"map put board/zones z1 {"name":"North"}"#,
        "table adopt board/zones",
        "table insert board/a a1 zone=z1",
        "table insert board/a a0 zone=gone",
    ] {
        home.ask(line);
    }
    home.line("table holds board/a zone board/zones").noted("already refer to missing");
    let copy = |changed: &str| {
        let export = home.line("export board").fine();
        let said = home.piped("--json import copy -", &export).json();
        assert_eq!((said["changed"].to_string(), home.line("export copy").fine()), (changed.into(), export));
    };
    copy("6");
    copy("0");
    // The copy now has the rule, and this reference comes before its target.
    home.piped("import board/zones - --key name", "name,size\nz2,5\n").fine();
    home.ask("table insert board/a a2 zone=z2 n=1");
    copy("2");
    assert_eq!(
        home.ask("map ls board/zones").as_array().map(Vec::len),
        Some(1),
        "the import wrote the table"
    );
    home.piped("import copy/zones -", home.line("export board/zones").fine()).noted("3 rows, 0 changed");

    let before = home.ask("token copy");
    home.piped("import copy/a -", "key,zone\na3,z1\na4,z9\n")
        .refused(1, "line 3 column 1: the field `zone` holds");
    assert_eq!(home.ask("token copy"), before);
    home.line("table rm copy/zones z2").refused(1, "holds it");
    assert_eq!(home.ask("table holds copy/a zone copy/zones --drop"), json!([]));
    home.ask("table rm copy/zones z2");
    assert_eq!(home.ask("table missing copy/a zone copy/zones"), json!(["a0", "a2"]));
    serving.stop();
}

/// The import sized its transactions by the file. But each line writes a whole record, and the records that it holds.
#[test]
fn a_small_file_may_change_or_hold_large_records() {
    let home = Home::with_space("board");
    let import = |table: &str, column: &str, cell: &dyn Fn(u8) -> String| {
        let lines: String = (0..12).map(|key| format!("{key},{}\n", cell(key))).collect();
        let said = home
            .piped(&format!("--json import board/{table} - --kind table"), format!("key,{column}\n{lines}"))
            .json();
        assert_eq!([&said["rows"], &said["changed"]], [12, 12]);
    };
    import("sites", "notes", &|_| "x".repeat(100_000));
    import("sites", "town", &|_| "Ulm".into());
    home.ask("table holds board/visits site board/sites");
    import("visits", "site", &|key| key.to_string());
    assert_eq!(
        home.line("table query board/sites --where town=Ulm --where notes^=x --count").fine().trim(),
        "12"
    );
}

/// With its two targets, each line writes three rows. All lines together exceed the 4,096 rows of a transaction.
#[test]
fn held_records_count_towards_the_rows_of_a_transaction() {
    let home = Home::with_space("board");
    let sites: String = (0..2800).map(|key| format!("{key},1\n")).collect();
    home.piped("import board/sites - --kind table", format!("key,size\n{sites}")).fine();
    home.ask("table holds board/trips from board/sites");
    home.ask("table holds board/trips to board/sites");
    let trips: String = (0..1400).map(|key| format!("{key},{key},{}\n", key + 1400)).collect();
    let said = home.piped("--json import board/trips - --kind table", format!("key,from,to\n{trips}")).json();
    assert_eq!(said["changed"], 1400);
}
