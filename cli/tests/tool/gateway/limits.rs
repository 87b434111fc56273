//! Large requests, many connections and slow clients.

use super::client::Hub;
use crate::support::{Home, rows, wait_for};

#[test]
fn large_requests_are_refused() {
    let Hub { client, .. } = &Hub::open();
    let text = |length: usize| format!("\"{}\"", "x".repeat(length));
    client.send("PUT maps/m/a", &text(250_000)).ok();
    client.send("PUT maps/m/a", &text(270_000)).problem(422, "invalid-data", "262144 bytes");
    client.send("PUT maps/m/a", &text(2_100_000)).problem(413, "too-large", "2 MiB");
    let chunk = format!("100000\r\n{}\r\n", " ".repeat(1 << 20));
    let endless =
        client.head("PUT maps/m/a", &["Transfer-Encoding: chunked"]) + &chunk.repeat(2) + "1\r\n \r\n";
    client.raw(&endless).and_then(|mut it| it.response()).expect("a response").problem(
        413,
        "too-large",
        "2 MiB",
    );
    let acts: Vec<String> =
        (0..5).map(|n| format!(r#"{{"map":"m","put":{n},"value":{}}}"#, text(250_000))).collect();
    client.send("POST batch", &format!("[{}]", acts.join(","))).problem(413, "too-large", "split it");
    let long = format!("X-Long: {}", "x".repeat(100_000));
    assert_eq!(client.attempt("GET status", &[&long], "").expect("a response").status, 431);
}

#[test]
fn a_full_gateway_says_so_and_recovers() {
    let Hub { client, .. } = &Hub::on(Home::with_space("board"), &["--http-connections", "2"]);
    let streams = [(); 2].map(|()| client.events("feed", &[]).expect("a stream"));
    client.get("status").problem(503, "unavailable", "--http-connections");
    drop(streams);
    wait_for("a free connection", || client.get("status").status == 200);
    // The gateway may not have seen yet that the last client has left, so it may be full once more.
    let two_requests = client.with("").head("GET /healthz", &[]).repeat(2);
    wait_for("a free connection for a stranger", || {
        let mut stranger = client.raw(&two_requests).expect("it listens");
        let status = stranger.response().expect("a response").status;
        assert!(stranger.is_closed(), "a connection without a token gets one response");
        status == 200
    });
}

/// Regression: monitors that check with HEAD got 405.
#[test]
fn only_public_routes_answer_head() {
    let Hub { client, .. } = &Hub::open();
    for (path, status) in [("/healthz", 200), ("/readyz", 200), ("/v1/spaces", 405)] {
        let answer = crate::observe::exchange(&client.address, &format!("HEAD {path} HTTP/1.0"));
        assert_eq!(answer, (status, String::new()), "{path}");
    }
}

/// All of them wait for the same ten seconds.
#[test]
fn slow_clients_are_disconnected_and_delay_no_other() {
    let hub = Hub::open();
    hub.home.piped("import board/m -", rows(0..200, 60_000)).fine();
    let (client, deaf) = (&hub.client, hub.grant("deaf --space board --streams 1"));
    let _unread = deaf.events("feed", &[]).expect("a stream");
    let [mut silent, mut half_head, mut half_body] =
        ["".into(), "GET /healthz HT".into(), client.head("PUT maps/m/a", &["Content-Length: 2"]) + "1"]
            .map(|bytes: String| client.raw(&bytes).expect("it listens"));
    client.send("PUT maps/m/b", "1").ok();
    let [mut steady, mut dripping] = [("c", 60_001), ("d", 100)].map(|(key, length)| {
        let head = client.head(&format!("PUT maps/m/{key}"), &[&format!("Content-Length: {length}")]);
        client.raw(&(head + "1")).expect("it listens")
    });
    // A fast start does not allow a longer pause.
    let burst = client.head("PUT maps/m/e", &["Content-Length: 2000000"]) + &" ".repeat(1_900_000);
    let mut paused = client.raw(&burst).expect("it listens");
    for second in 0..12 {
        #[expect(clippy::disallowed_methods, reason = "the pause is what makes these clients slow")]
        std::thread::sleep(std::time::Duration::from_secs(1));
        steady.send(&" ".repeat(5000));
        if second < 5 {
            dripping.send(" ");
        }
    }
    steady.response().expect("a response").ok();
    // The rest comes too late, although no pause has lasted ten seconds.
    dripping.send(&" ".repeat(94));
    dripping.response().expect("a response").problem(408, "too-slow", "4000 bytes a second");
    paused.response().expect("a response").problem(408, "too-slow", "10 s");
    half_body.response().expect("a response").problem(408, "too-slow", "10 s");
    assert!(silent.is_closed() && half_head.is_closed());
    wait_for("the end of the unread stream", || deaf.events("feed?since=now", &[]).is_ok());
    client.get("maps/m/a").problem(404, "no-such-key", "");
}
