//! A hub that is told to stop while it has HTTP clients.

use std::net::TcpStream;
use std::os::unix::net::UnixStream;

use super::client::{Client, Connection, Hub};

const BODY: &str = r#"{"add":7}"#;

/// Begins a write. The hub has read its head, and waits for its body.
fn begin(client: &Client) -> Connection {
    let length = format!("Content-Length: {}", BODY.len());
    let head = client.head("POST counters/n", &["Expect: 100-continue", &length]);
    let mut connection = client.raw(&head).expect("it listens");
    assert_eq!(connection.head().expect("an interim response").status, 100);
    connection
}

/// Each restart cut off the running writes. Their clients did not learn whether they were saved.
#[test]
fn a_stopping_hub_answers_begun_requests_and_ends_other_connections() {
    let Hub { serving, home, client } = Hub::open();
    let mut silent = client.raw("").expect("it listens");
    let mut idle = client.raw(&client.head("GET status", &[])).expect("it listens");
    idle.response().expect("a response").ok();
    let mut events = client.events("feed?since=now", &[]).expect("a stream");
    let mut writing = begin(&client);

    serving.process.signal("TERM");
    assert_eq!(events.event(), None);
    assert!(silent.is_closed() && idle.is_closed() && events.is_closed());
    assert!(TcpStream::connect(&client.address).is_err(), "a load balancer must try another hub");

    writing.send(BODY);
    let response = writing.response().expect("a response");
    assert_eq!((&response.ok()["value"], response.headers["connection"].as_str()), (&7.into(), "close"));
    drop((silent, idle, events, writing));
    assert_eq!(serving.process.finish().code, 0);
    assert_eq!(home.ask("counter get board/n")["value"], 7);
}

#[test]
fn clients_that_stall_do_not_keep_a_hub_running() {
    let Hub { serving, home, client } = Hub::open();
    let _silent = UnixStream::connect(home.data().join("rejoin.sock")).expect("it listens");
    // The node accepts in order, so it has the silent client after this.
    home.ask("status");
    let mut writing = begin(&client);
    serving.process.signal("TERM");
    assert!(writing.is_closed(), "a longer wait would end with the status 408");
    assert_eq!(serving.process.finish().code, 0);
}
