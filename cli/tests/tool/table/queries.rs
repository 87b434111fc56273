//! Conditions, orders, pages and indexes of `table query`.

use serde_json::{Value, json};

use crate::support::Home;

/// More than are sorted in memory.
const RECORDS: i64 = 700;

fn task(n: i64) -> Value {
    json!({ "n": n, "owner": if n % 3 == 0 { "ada" } else { "bo" }, "due": n * 37 % 50, "title": format!("{n} {}", "x".repeat(99)) })
}

fn numbers(answer: &Value) -> Vec<i64> {
    let records = answer["records"].as_array().expect("records");
    records.iter().map(|row| row["record"]["n"].as_i64().expect("a number")).collect()
}

#[test]
fn every_plan_gives_the_same_records_and_pages() {
    let home = Home::with_space("board");
    let serving = home.serve(&[]);
    home.piped(
        "import board/t - --kind table --key n",
        (0..RECORDS).map(|n| format!("{}\n", task(n))).collect::<String>(),
    )
    .fine();
    let mut wanted: Vec<i64> = (0..RECORDS).filter(|n| n % 3 != 0 && n * 37 % 50 <= 40).collect();
    wanted.sort_by_key(|n| (n * 37 % 50, -n));
    let query = "table query board/t --where owner=bo --where due<=40 --sort due,-n";
    for index in ["", "owner,due", "owner,due,-n"] {
        if !index.is_empty() {
            assert_eq!(home.ask(&format!("table index board/t {index}")), json!([index]));
        }
        assert_eq!(home.ask(&format!("{query} --plan"))["index"].is_null(), index.is_empty());
        assert_eq!(home.ask(&format!("{query} --count"))["count"], wanted.len());
        assert_eq!(numbers(&home.ask(query)), wanted, "{index}");
        for limit in [200, 300, wanted.len()] {
            let (mut all, mut pages, mut cursor) = (Vec::new(), 0, Some(String::new()));
            while let Some(option) = cursor.filter(|_| pages < 9) {
                let page = home.ask(&format!("{query} --limit {limit}{option}"));
                all.extend(numbers(&page));
                (pages, cursor) = (pages + 1, page["next"].as_str().map(|next| format!(" --cursor {next}")));
            }
            assert_eq!((&all, pages), (&wanted, wanted.len().div_ceil(limit)), "{index} by {limit}");
        }
        if !index.is_empty() {
            assert_eq!(home.ask(&format!("table index board/t {index} --drop")), json!([]));
        }
    }
    assert_eq!(home.line(&format!("{query} --limit 2")).noted("continue with --cursor").lines().count(), 2);
    serving.stop();
}

#[test]
fn each_operator_compares_and_mistakes_are_refused() {
    let home = Home::with_space("board");
    let serving = home.serve(&[]);
    for fields in ["a n=1 zip=\"10\" at/x=1", "b n=2 zip=\"12\"", "c n=3"] {
        home.ask(&format!("table insert board/t {fields}"));
    }
    for (condition, wanted) in [
        ("n=2", &[2][..]),
        ("n!=2", &[1, 3]),
        ("n<2", &[1]),
        ("n<=2", &[1, 2]),
        ("n>2", &[3]),
        ("n>=2", &[2, 3]),
        ("zip^=1", &[1, 2]),
        ("zip=12 --text", &[2]),
        ("zip=null", &[3]),
        ("at/x=1", &[1]),
    ] {
        assert_eq!(
            numbers(&home.ask(&format!("table query board/t --where {condition}"))),
            wanted,
            "{condition}"
        );
    }
    for (options, words) in [
        ("--where zpi=1", "no field `zpi`; choose from at, n, zip"),
        ("--sort -m", "no field `m`"),
        ("--where n", "not a condition"),
        ("--where n==1", "not a condition"),
        ("--cursor nonsense", "the cursor is not from this table"),
    ] {
        home.line(&format!("--json table query board/t {options}")).refused(2, words);
    }
    serving.stop();
}
