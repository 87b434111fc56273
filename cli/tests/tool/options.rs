//! Options have their effect, also in commands that handle a shared option themselves.

use crate::support::Home;

#[test]
fn commands_of_several_transactions_wait_for_confirmation_too() {
    let home = Home::with_space("board");
    for line in ["new other", "counter add other/n", r#"map put board/m k {"a":1}"#] {
        home.ask(line);
    }
    let serving = home.serve(&[]);
    for line in [
        "merge other board",
        "table adopt board/t --from board/m",
        "table holds board/orders task board/t",
        "text set board/note hello",
    ] {
        home.line(&format!("{line} --confirm 1 --within 0")).refused(3, "0 of 1 devices");
    }
    serving.stop();
}

#[test]
fn only_a_forced_batch_writes_an_equal_value_again() {
    let home = Home::with_space("board");
    home.ask("map put board/m k 1");
    let (before, put) = (home.ask("token board"), r#"{"map":"m","put":"k","value":1}"#);
    home.piped("batch board", put).fine();
    assert_eq!(home.ask("token board"), before);
    home.piped("batch board --force", put).fine();
    assert_ne!(home.ask("token board"), before);
}

#[test]
fn a_value_stays_text_through_a_running_node() {
    let home = Home::with_space("board");
    let serving = home.serve(&[]);
    home.ask("map put board/m k 17 --text");
    assert_eq!(home.ask("map get board/m k")["value"], "17");
    serving.stop();
}

#[test]
fn a_log_is_listed_from_its_end_or_from_a_place() {
    let home = Home::with_space("board");
    let [first, ..] = ["a", "b", "c"].map(|entry| home.line(&format!("log append board/l {entry}")).fine());
    let listed = |options: &str| -> String {
        let entries = home.ask(&format!("log ls board/l {options}"));
        entries.as_array().expect("a list").iter().filter_map(|entry| entry["value"].as_str()).collect()
    };
    assert_eq!([listed("--last 2"), listed(&format!("--last 2 --from {}", first.trim()))], ["bc", "ab"]);
}
