//! Queries of maps: their ranges, and errors for those that cannot match.

use serde_json::json;

use crate::support::Home;

#[test]
fn a_misspelt_field_or_a_surplus_condition_is_refused() {
    let home = Home::with_space("board");
    assert_eq!(home.ask("query board/t --by early"), json!([]), "an empty map has no fields yet");
    home.ask(r#"map put board/t t1 {"owner":"ada","place":{"city":"Bern"}}"#);
    for (line, words) in [
        ("--by onwer", "no field `onwer`; choose from owner, place"),
        ("--by place/town --equal Bern", "choose from city"),
        ("--by early --equal 1", "no field `early`"),
        ("--by owner --equal ada --equal bo", "one --by for each --equal"),
        ("--by owner --equal ada --from 3", "conditions on 2 fields"),
    ] {
        home.line(&format!("query board/t {line}")).refused(2, words);
    }
    assert_eq!(home.ask("query board/t --by owner --equal bo"), json!([]));
    home.ask("query board/t --by early --drop");
}

/// With a misspelt field, `--drop` built that index, deleted it, and said nothing.
#[test]
fn dropping_a_missing_index_says_so() {
    let home = Home::with_space("board");
    home.ask("query board/t --by owner");
    home.line("query board/t --by onwer --drop").noted("board/t had no index on onwer");
    home.line("query board/t --by owner --drop").fine();
    home.line("query board/t --by owner --drop").noted("had no index on owner");
}

#[test]
fn a_range_includes_both_of_its_ends() {
    let home = Home::with_space("board");
    let names = json!({ "a": { "name": "Ada" }, "b": { "name": "Bo" }, "c": { "name": "Bob" } });
    home.piped("import board/m -", names.to_string()).fine();
    for (range, wanted) in
        [("--from Bo", "bc"), ("--to Bo", "ab"), ("--from B --to Bo", "b"), ("--starting Bo", "bc")]
    {
        let found = home.ask(&format!("query board/m --by name {range}"));
        let keys = found.as_array().expect("a list").iter().filter_map(|entry| entry["key"].as_str());
        assert_eq!(keys.collect::<String>(), wanted, "{range}");
    }
}
