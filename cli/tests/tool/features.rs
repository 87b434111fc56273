//! What the command tells its user about features that a device lacks.

use serde_json::{Value, json};

use crate::support::Home;

const WARNING: &str =
    "this device cannot show the part of board that uses the feature `marks`: update rejoin on this device";

#[test]
fn status_sync_and_serve_report_a_feature_of_a_later_version() {
    let (ada, bo) = (Home::with_space("board"), Home::empty());
    ada.json(&["map", "put", "board/rejoin/features", "marks", "false"]);
    assert!(ada.run(&["status"]).out.contains(&format!("\nwarning: {WARNING}")));
    let outdated = &ada.ask("status")["spaces"][0]["outdated"][0];
    let fields = ["peer", "feature", "required"].map(|field| outdated[field].clone());
    assert_eq!(fields, [Value::Null, json!("marks"), json!(false)]);

    bo.json(&["join", ada.ask("ticket board")["ticket"].as_str().expect("a ticket")]);
    let serving = ada.serve(&[]);
    let said = bo.run(&["sync", "board", &serving.address]);
    assert_eq!((said.code, said.err.matches(WARNING).count()), (0, 1), "{said:?}");
    let lines = std::iter::from_fn(|| serving.process.line());
    let mut events = lines.map(|line| serde_json::from_str::<Value>(&line).expect("JSON"));
    assert_eq!(
        events.find(|event| event["event"] == "outdated").expect("a warning")["text"],
        outdated["text"]
    );

    ada.json(&["map", "put", "board/rejoin/features", "moves", "true"]);
    bo.refused(
        &["sync", "board", &serving.address],
        1,
        "requires the feature `moves`: update rejoin on this device",
    );
    assert_eq!(ada.ask("status")["spaces"][0]["requires"], json!(["moves"]));
    serving.stop();
}

#[test]
fn require_lists_the_features_after_a_misspelt_one() {
    let home = Home::with_space("board");
    home.refused(&["require", "board", "tables"], 1, "no feature `tables`: it has table, fenced, text");
    assert_eq!(home.ask("require board"), json!([]));
}
