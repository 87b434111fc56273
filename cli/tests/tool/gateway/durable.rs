//! What a response promises: idempotency keys, kills, consistency tokens and confirmations.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::mpsc::sync_channel;
use std::thread;

use rejoin_testkit::sample_or;
use serde_json::{Value, json};

use super::client::{Client, Hub};
use crate::support::{Home, Random, wait_for};

#[test]
fn a_retry_with_a_key_changes_nothing() {
    let Hub { client, home, .. } = &Hub::open();
    let add = |key: &str, n: i64| client.once(key, "POST counters/n", &json!({ "add": n }).to_string());
    assert_eq!(add("k1", 5).ok(), json!({ "value": 5, "done_before": false }));
    assert_eq!(add("\"k1\"", 5).ok(), json!({ "value": 5, "done_before": true }));
    assert_eq!(home.ask("counter add board/n 5 --once k1")["done_before"], true);
    add("k1", 6).problem(422, "key-reused", "`k1`");
    add(&"k".repeat(256), 1).problem(400, "bad-request", "255");
    // A script with an unset variable sent this, and all its writes after the first were skipped.
    add("\"\"", 1).problem(422, "invalid-data", "is empty");

    client.once("k2", "PUT maps/m/a", "1").ok();
    client.once("k3", "DELETE maps/m/a", "").ok();
    client.send("PUT maps/m/a", "2").ok();
    assert_eq!(client.once("k2", "PUT maps/m/a", "1").ok()["done_before"], true);
    assert_eq!(client.once("k3", "DELETE maps/m/a", "").ok()["done_before"], true);
    assert_eq!(client.get("maps/m/a").ok()["value"], 2, "late retries do not undo a later write");
}

/// Sends the batches of one writer from number `next` on, until the hub is gone. Returns the first that was not
/// acknowledged.
fn write_until_killed(client: &Client, writer: usize, next: usize, acknowledged: &AtomicUsize) -> usize {
    let fails = |n: &usize| {
        let response = attempt(client, writer, *n).inspect(|response| drop(response.ok()));
        acknowledged.fetch_add(1, Ordering::SeqCst);
        response.is_err()
    };
    (next..).find(fails).expect("the hub is killed")
}

fn attempt(client: &Client, writer: usize, n: usize) -> std::io::Result<super::client::Response> {
    let acts =
        json!([{ "counter": format!("n{writer}"), "add": 1 }, { "log": format!("l{writer}"), "append": n }]);
    client.attempt("POST batch", &[&format!("Idempotency-Key: {writer}-{n}")], &acts.to_string())
}

/// Two threads send each writer's requests, so retries also meet attempts that are not on disk yet.
#[test]
fn writes_with_keys_count_once_across_kills() {
    let (mut hub, mut next, mut random) = (Hub::open(), [0; 3], Random(7));
    for _ in 0..sample_or(5, 100) {
        let (Hub { serving, home, client }, acknowledged) = (hub, &AtomicUsize::new(0));
        let (client, wanted) = (&client, 30 + random.below(60));
        next = thread::scope(|scope| {
            let start = |writer: usize| {
                scope.spawn(move || write_until_killed(client, writer, next[writer], acknowledged))
            };
            let twins = [0, 1, 2].map(|writer| [start(writer), start(writer)]);
            wait_for("some writes", || acknowledged.load(Ordering::SeqCst) > wanted);
            serving.process.kill();
            twins.map(|twins| twins.map(|twin| twin.join().expect("it ends")).into_iter().max().expect("two"))
        });
        hub = Hub::start(home, &client.token, &[]);
        for (writer, next) in next.into_iter().enumerate() {
            let count = hub.client.get(&format!("counters/n{writer}")).ok()["value"].clone();
            assert!(count == next || count == next + 1, "{count} were kept, and {next} were acknowledged");
        }
    }
    for (writer, next) in next.into_iter().enumerate() {
        attempt(&hub.client, writer, next).expect("a response").ok();
        let log = hub.home.ask(&format!("log ls board/l{writer}"));
        let values: Vec<_> =
            log.as_array().expect("a list").iter().map(|line| line["value"].clone()).collect();
        assert_eq!(values, (0..=next).collect::<Vec<_>>());
        assert_eq!(hub.client.get(&format!("counters/n{writer}")).ok()["value"], next + 1);
    }
}

/// The batch is large, so that the retry arrives while the first attempt is on its way to the disk.
#[test]
fn a_retry_is_not_answered_before_its_first_attempt_is_saved() {
    let Hub { serving, home, client } = Hub::open();
    let acts: Value = (0..2000).map(|n| json!({ "counter": format!("n{n}"), "add": 1 })).collect();
    let (acts, (answered, answers)) = (acts.to_string(), sync_channel(2));
    thread::scope(|scope| {
        for _ in 0..2 {
            scope.spawn(|| {
                answered.send(client.attempt("POST batch", &["Idempotency-Key: k"], &acts)).is_ok()
            });
        }
        let first = answers.recv().expect("two are sent");
        serving.process.kill();
        first.expect("a response").ok();
    });
    assert_eq!(home.ask("counter get board/n1999")["value"], 1);
}

#[test]
fn a_consistency_token_and_a_key_work_on_another_hub() {
    let (first, second) = (Home::with_space("board"), Home::empty());
    // The ticket names no address, so the hubs are apart at first.
    second.ask(&format!("join {}", first.ask("ticket board")["ticket"].as_str().expect("a ticket")));
    let (first, second) = (Hub::on(first, &[]), Hub::on(second, &[]));
    let add =
        |hub: &Hub, query: &str| hub.client.once("k", &format!("POST counters/n?{query}"), r#"{"add": 5}"#);
    let alone = add(&first, "confirm=1&within=0");
    assert_eq!(alone.json(202), json!({ "value": 5, "done_before": false, "confirmed": 0, "wanted": 1 }));
    assert_eq!(add(&first, "confirm=1&within=0").json(202)["done_before"], true, "a retry promises no more");
    let after = format!("after={}", alone.token());
    second.client.get(&format!("counters/n?{after}&within=0")).problem(504, "not-seen", "not seen here");
    second.client.send(&format!("PUT maps/m/a?{after}&within=0"), "1").problem(504, "not-seen", "");
    second.client.get("maps/m/a?read_from=1&within=0").problem(504, "not-seen", "0 of 1");
    let own = add(&second, "");
    assert_eq!(own.ok()["done_before"], false);
    let future = own.token().replace(':', ":9");
    for joined in [[own.token(), &future], [&future, own.token()]].map(|tokens| tokens.join(",")) {
        second.client.get(&format!("status?after={joined}&within=0")).problem(504, "not-seen", "");
    }

    let (token, apart) = (second.client.token.clone(), second.home);
    second.serving.stop();
    let second = Hub::start(apart, &token, &["--peer", &first.serving.address]);
    let read = second.client.get(&format!("counters/n?{after}&within=60"));
    assert_eq!(read.ok()["value"], 5, "both hubs did it, and it counts once");
    first.client.get(&format!("status?after={},{}&within=60", read.token(), alone.token())).ok();
    first.client.send("PUT maps/m/b?confirm=1&within=60", "2").ok();
    assert_eq!(second.client.get("maps/m/b").ok()["value"], 2);
    second.client.get("maps/m/a").problem(404, "no-such-key", "");
}
