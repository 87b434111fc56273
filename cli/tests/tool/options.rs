//! Options that several commands share work with each of them.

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
