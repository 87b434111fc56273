//! The change feed, as JSON and as server-sent events.

use serde_json::{Value, json};

use super::client::Hub;
use crate::support::rows;

/// The key and the new value of each change.
fn changes(page: &Value) -> Value {
    let changes = page["changes"].as_array().expect("a list");
    changes.iter().map(|change| json!([change["key"], change["after"]["value"]])).collect()
}

#[test]
fn a_stream_follows_changes_and_resumes_after_a_restart() {
    let Hub { serving, home, client } = Hub::open();
    client.once("first", "PUT maps/tasks/a", "1").ok();
    let mut events = client.events("feed", &[]).expect("a stream");
    let (_, start) = events.event().expect("a snapshot");
    assert_eq!((&start["reset"], changes(&start)), (&json!(true), json!([["a", 1]])));
    let mut later = client.events("feed?since=now&under=tasks", &[]).expect("a stream");
    home.ask("map put board/other x 0");
    events.event().expect("a change");
    home.ask("map put board/tasks b 2");
    let (id, event) = later.event().expect("a change");
    assert_eq!(
        (&event["reset"], changes(&event), &event["cursor"]),
        (&json!(false), json!([["b", 2]]), &json!(id))
    );

    serving.stop();
    home.ask("map rm board/tasks a");
    let Hub { client, .. } = &Hub::start(home, &client.token, &[]);
    let mut resumed =
        client.events("feed?since=now&under=tasks", &[&format!("Last-Event-ID: {id}")]).expect("a stream");
    let (next, missed) = resumed.event().expect("a change");
    assert_eq!((&missed["reset"], changes(&missed)), (&json!(false), json!([["a", null]])));
    assert_eq!(client.get(&format!("feed?since={id}")).ok(), missed);
    assert_eq!(
        client.get(&format!("feed?since={next}")).ok(),
        json!({ "reset": false, "changes": [], "cursor": next })
    );

    let foreign = client.get("feed?under=tasks&since=1.0123456789abcdef").ok();
    assert_eq!((&foreign["reset"], changes(&foreign)), (&json!(true), json!([["b", 2]])));
    client.events("feed", &["Last-Event-ID: 7"]).err().expect("a refusal").problem(
        400,
        "bad-request",
        "cursor",
    );
}

/// Regression: the feed showed the voters and the addresses of services, which every other route refuses.
#[test]
fn the_feed_leaves_out_the_paths_of_the_engine() {
    let Hub { home, client, .. } = &Hub::open();
    home.ask("map put board/rejoin/services/printer a 1");
    let start = client.get("feed").ok();
    home.ask("map put board/rejoin/services/printer b 2");
    home.ask("map put board/tasks c 3");
    let later = client.get(&format!("feed?since={}", start["cursor"].as_str().expect("a cursor"))).ok();
    assert_eq!([changes(&start), changes(&later)], [json!([]), json!([["c", 3]])]);
}

/// A client that resumed in the middle of a snapshot would lack the rest of it for ever.
#[test]
fn only_the_last_event_of_a_snapshot_has_an_id() {
    let Hub { home, client, .. } = &Hub::open();
    home.piped("import board/m -", rows(0..2048, 1)).fine();
    // A row after the scope, which makes the last page empty.
    client.send("PUT maps/z/a", "1").ok();
    let mut events = client.events("feed?under=m", &[]).expect("a stream");
    let pages = [(); 3].map(|()| events.event().expect("a page"));
    let shape = pages
        .each_ref()
        .map(|(id, page)| (page["reset"] == true, changes(page).as_array().map(Vec::len), id.is_empty()));
    assert_eq!(shape, [(true, Some(1024), true), (false, Some(1024), true), (false, Some(0), false)]);
    for (path, count) in [("feed?under=m", 2048), ("feed", 2049), ("feed?under=z", 1)] {
        let whole = client.get(path).ok();
        assert_eq!(
            (whole["changes"].as_array().map(Vec::len), &whole["cursor"]),
            (Some(count), &json!(pages[2].0))
        );
    }
}

#[test]
fn many_streams_get_every_change_in_order() {
    let Hub { client, .. } = &Hub::open();
    let streams: Vec<_> = (0..100).map(|_| client.events("feed?since=now", &[]).expect("a stream")).collect();
    (0..20).for_each(|n| drop(client.send(&format!("PUT maps/m/k{n}"), &n.to_string()).ok()));
    for mut stream in streams {
        let events = std::iter::from_fn(|| changes(&stream.event()?.1).as_array().cloned());
        assert!(events.flatten().take(20).eq((0..20).map(|n| json!([format!("k{n}"), n]))));
    }
}
