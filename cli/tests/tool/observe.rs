//! Monitoring a running node: metrics, health checks, logs, and one trace for a change across two devices.

use std::collections::BTreeSet;
use std::io::{Read, Write};
use std::net::TcpStream;
use std::path::Path;
use std::process::{Command, Stdio};

use rustix::fs::{Mode, OFlags};
use serde_json::{Value, json};

use crate::collector::collector;
use crate::damage::make_newer;
use crate::support::{Home, PATIENCE, Process, Serving, program, wait_for};

/// Starts two connected nodes that share a space.
fn two(settings: &[(&str, &str)], more: &[&str]) -> [(Home, Serving); 2] {
    let (home, away) = (Home::with_space("board"), Home::empty());
    let serving = home.serve_in(settings, more);
    let ticket = home.json(&["ticket", "board"])["ticket"].as_str().expect("a ticket").to_owned();
    away.json(&["join", &ticket]);
    let other = away.serve_in(settings, &[more, &["--peer", &serving.address]].concat());
    [(home, serving), (away, other)]
}

/// Returns the HTTP status and body of a page.
pub(crate) fn get(address: &str, path: &str, host: &str) -> (u16, String) {
    exchange(address, &format!("GET {path} HTTP/1.1\r\nHost: {host}"))
}

pub(crate) fn exchange(address: &str, head: &str) -> (u16, String) {
    let mut stream = TcpStream::connect(address).expect("it listens");
    stream.set_read_timeout(Some(PATIENCE)).expect("a time");
    write!(stream, "{head}\r\n\r\n").expect("it reads");
    let mut answer = String::new();
    stream.read_to_string(&mut answer).expect("it answers, and closes");
    let (head, text) = answer.split_once("\r\n\r\n").expect("a head");
    let status = head.split(' ').nth(1).and_then(|status| status.parse().ok()).expect("a status");
    (status, text.to_owned())
}

/// Returns the address that `--metrics` reported.
pub(crate) fn endpoint(serving: &Serving) -> String {
    let line = serving.process.line().expect("a second event");
    let event: Value = serde_json::from_str(&line).expect("an event");
    assert_eq!(event["event"], "metrics", "{event}");
    let url = event["addr"].as_str().expect("an address");
    url.trim_start_matches("http://").trim_end_matches("/metrics").to_owned()
}

/// The value of a metric without labels, or of the only space.
fn value(metrics: &str, name: &str) -> Option<f64> {
    let line = metrics.lines().find(|line| line.split(['{', ' ']).next() == Some(name))?;
    line.rsplit(' ').next()?.parse().ok()
}

#[test]
fn metrics_report_the_sync_status() {
    let [(home, serving), (away, other)] = two(&[], &["--metrics", "127.0.0.1:0"]);
    let address = endpoint(&serving);
    let metrics = || get(&address, "/metrics", &address).1;
    home.json(&["map", "put", "board/tasks", "t1", "x"]);
    wait_for("both to be in sync", || {
        let now = metrics();
        value(&now, "rejoin_peers_in_sync") == Some(1.0)
            && value(&now, "rejoin_unsynced_changes") == Some(0.0)
            && value(&now, "rejoin_rows") == Some(1.0)
    });
    let now = metrics();
    assert_eq!(value(&now, "rejoin_unsynced_since_timestamp_seconds"), None, "{now}");
    assert!(value(&now, "rejoin_sent_bytes_total") > Some(100.0), "{now}");
    assert!(value(&now, "rejoin_proven_timestamp_seconds") > value(&now, "process_start_time_seconds"));
    for (path, status) in [("/healthz", 200), ("/readyz", 200), ("/", 404)] {
        assert_eq!(get(&address, path, "localhost").0, status, "{path}");
    }
    assert_eq!(get(&address, "/metrics", "evil.example").0, 403, "a name that was made to lead here");
    other.stop();
    home.json(&["map", "put", "board/tasks", "t2", "x"]);
    wait_for("a change to be here only", || value(&metrics(), "rejoin_unsynced_changes") == Some(1.0));
    let now = metrics();
    let age = now_in_seconds() - value(&now, "rejoin_unsynced_since_timestamp_seconds").expect("it waits");
    assert!((-1.0..PATIENCE.as_secs_f64()).contains(&age), "{age} s: {now}");
    assert_eq!(value(&now, "rejoin_peers_missing"), Some(1.0), "{now}");
    serving.stop();
    drop(away);
}

/// Regression: HEAD got 405, and a request without a host got 403. So monitors took a healthy node for a broken one.
#[test]
fn health_checks_work_with_head_and_without_a_host() {
    let home = Home::with_space("board");
    let serving = home.serve(&["--metrics", "127.0.0.1:0"]);
    let address = endpoint(&serving);
    assert_eq!(exchange(&address, "HEAD /readyz HTTP/1.1\r\nHost: localhost"), (200, String::new()));
    assert_eq!(exchange(&address, "GET /healthz HTTP/1.0"), (200, "ok\n".to_owned()));
    assert_eq!(exchange(&address, "HEAD /healthz HTTP/1.1\r\nHost: bücher.example").0, 403);
    assert_eq!(exchange(&address, "POST /healthz HTTP/1.0").0, 405);
    serving.stop();
}

/// Regression: `warning` turned all logs off, without a word.
#[test]
fn a_misspelt_log_level_is_reported() {
    let home = Home::with_space("board");
    let serving = home.serve_in(&[("REJOIN_LOG", "warning")], &["--log", "text"]);
    serving.process.signal("TERM");
    serving.process.finish().noted("`warning` in REJOIN_LOG");
}

fn now_in_seconds() -> f64 {
    std::time::UNIX_EPOCH.elapsed().expect("after 1970").as_secs_f64()
}

/// Regression: a node wrote into a file that no longer had a name, and all checks passed until the restart lost those writes.
#[test]
fn a_store_that_is_replaced_or_deleted_while_it_is_open_is_reported_and_can_be_saved() {
    let home = Home::with_space("board");
    let serving = home.serve(&["--metrics", "127.0.0.1:0"]);
    let (address, file, copy) = (endpoint(&serving), home.file(), home.folder().join("copy"));
    let check = || {
        let ((status, text), doctor) = (get(&address, "/readyz", "localhost"), home.line("doctor").out);
        (status, [text, doctor].map(|said| said.contains("was deleted, moved or replaced")))
    };
    std::fs::copy(&file, &copy).expect("copied");
    assert_eq!(check(), (200, [false; 2]));
    std::fs::rename(&copy, &file).expect("replaced");
    assert_eq!(check(), (503, [true; 2]));
    std::fs::remove_file(&file).expect("deleted");
    assert_eq!(check(), (503, [true; 2]));

    home.ask("counter add board/n 3");
    home.ask(&format!("backup board {}", copy.display()));
    serving.process.kill();
    assert_eq!(home.line(&format!("restore {}", copy.display())).code, 0);
    assert_eq!(home.line("counter get board/n").out, "3\n");
}

#[test]
fn a_node_that_cannot_use_a_space_is_not_ready() {
    let home = Home::with_space("board");
    make_newer(&home.file());
    let serving = home.serve(&["--metrics", "127.0.0.1:0"]);
    let address = endpoint(&serving);
    let (status, text) = get(&address, "/readyz", "localhost");
    let metrics = get(&address, "/metrics", "localhost").1;
    assert_eq!((status, value(&metrics, "rejoin_unusable_spaces")), (503, Some(1.0)), "{text}");
    serving.process.kill();
}

/// Returns the words of a text that start with a metric prefix.
fn named(text: &str) -> BTreeSet<&str> {
    let words = text.split(|end: char| !end.is_ascii_alphanumeric() && end != '_');
    words.filter(|word| ["rejoin_", "process_"].iter().any(|begin| word.starts_with(begin))).collect()
}

#[test]
fn alerts_and_panels_use_only_existing_metrics() {
    let home = Home::with_space("board");
    home.json(&["map", "put", "board/tasks", "secret", "x"]);
    let serving = home.serve(&["--metrics", "127.0.0.1:0"]);
    let metrics = get(&endpoint(&serving), "/metrics", "localhost").1;
    serving.stop();
    let types = metrics.lines().filter_map(|line| line.strip_prefix("# TYPE ")?.split(' ').next());
    let there: BTreeSet<&str> = types.collect();
    let docs = Path::new(env!("CARGO_MANIFEST_DIR")).join("../docs");
    let read = |name: &str| std::fs::read_to_string(docs.join(name)).expect("a page");
    // Only a hub of a fleet has this one. fleet.rs finds it there.
    let of_any_hub = &there | &BTreeSet::from(["rejoin_fleet_missing_copies"]);
    for name in ["observe/alerts.yml", "observe/alerts-test.yml", "observe/dashboard.json"] {
        let text = read(name);
        let asked = named(&text);
        assert!(
            asked.len() > 5 && asked.is_subset(&of_any_hub),
            "{name}: {:?}",
            asked.difference(&of_any_hub)
        );
    }
    let page = read("observe.md");
    let listed = page.lines().filter_map(|line| line.strip_prefix("| `")?.split('`').next());
    assert_eq!(named(&listed.collect::<Vec<_>>().join(" ")), there, "the page lists each");
    let id = home.json(&["status"])["spaces"][0]["id"].as_str().expect("an id")[..8].to_owned();
    for line in metrics.lines().filter(|line| !line.starts_with('#')) {
        let label = line.split_once('{').map(|(_, rest)| rest.split_once('}').expect("it ends").0);
        assert!(label.is_none_or(|label| label == format!("space=\"{id}\"")), "only the space: {line}");
    }
}

/// The spans of a request: (instance, span).
fn spans(request: &Value) -> Vec<(String, Value)> {
    let all = request["resourceSpans"].as_array().expect("resources").iter();
    let of = |resource: &Value| {
        let attributes = resource["resource"]["attributes"].as_array().expect("attributes");
        let instance =
            attributes.iter().find(|one| one["key"] == "service.instance.id").expect("an instance");
        let instance = instance["value"]["stringValue"].as_str().expect("text").to_owned();
        let scopes = resource["scopeSpans"].as_array().expect("scopes").iter();
        let spans = scopes.flat_map(|scope| scope["spans"].as_array().expect("spans"));
        spans.map(|span| (instance.clone(), span.clone())).collect::<Vec<_>>()
    };
    all.flat_map(of).collect()
}

#[test]
fn a_change_is_one_trace_on_both_devices() {
    let (url, heard) = collector(&[]);
    let settings = [("OTEL_EXPORTER_OTLP_ENDPOINT", url.as_str())];
    let [(home, serving), (away, other)] = two(&settings, &["--log", "json"]);
    let ids = [&home, &away].map(|home| home.json(&["status"])["id"].as_str().expect("an id").to_owned());
    away.json(&["map", "put", "board/tasks", "t1", "x"]);
    wait_for("the change to arrive", || {
        home.json(&["map", "ls", "board/tasks"]) == json!([{ "key": "t1", "value": "x" }])
    });
    // Pending spans are sent at shutdown.
    let logs = [serving, other].map(|serving| {
        serving.process.signal("TERM");
        serving.process.finish().err
    });
    let all: Vec<(String, Value)> = heard.try_iter().flat_map(|request| spans(&request.json())).collect();
    let named = |name: &str| all.iter().find(|(_, span)| span["name"] == name).expect("a span");
    let ((writer, write), (reader, merge)) = (named("write"), named("merge"));
    assert_eq!([reader, writer], [&ids[0], &ids[1]], "each by its own process: {all:?}");
    assert_eq!(write["traceId"], merge["traceId"]);
    assert_eq!(write["spanId"], merge["parentSpanId"]);
    assert_eq!(write["traceId"].as_str().map(str::len), Some(32));
    // Both logs contain the same correlation id, and their own node id.
    for (id, log) in ids.iter().zip(&logs) {
        let lines: Vec<Value> = log.lines().map(|line| serde_json::from_str(line).expect("JSON")).collect();
        let line = lines.iter().find(|line| line["correlation"] == write["traceId"]).expect("the change");
        assert_eq!(line["node"], id.as_str(), "{line}");
        assert_eq!(
            line["space"].as_str().map(str::len),
            Some(8),
            "its whole id is as good as a ticket: {line}"
        );
    }
}

/// Regression: when the reader of its log stalled, a hub stopped syncing and ignored signals.
#[test]
fn a_node_goes_on_while_its_output_is_not_read() {
    let home = Home::with_space("board");
    let path = home.folder().join("pipe");
    assert!(Command::new("mkfifo").arg(&path).status().expect("it runs").success());
    let pipe = rustix::fs::open(&path, OFlags::RDWR | OFlags::NONBLOCK | OFlags::CLOEXEC, Mode::empty());
    let mut pipe = std::fs::File::from(pipe.expect("it exists"));
    while pipe.write(&[b'\n'; 512]).is_ok() {}
    let mut serve = Command::new("sh");
    let script =
        r#"exec "$0" --data "$1" serve --no-mdns --listen /ip4/127.0.0.1/tcp/0 --log json > "$2" 2>&1"#;
    serve.args(["-c", script]).args([&program(), home.data(), &path]).env_remove("REJOIN_LOG");
    serve.stdout(Stdio::piped()).stderr(Stdio::piped());
    let node = Process::start(serve);
    wait_for("the node", || home.data().join("rejoin.sock").exists());
    let add = || Process::start(home.command(&["counter", "add", "board/n", "1"])).finish().fine();
    assert_eq!([add(), add()], ["1\n", "2\n"]);

    let mut log = String::new();
    wait_for("the notice of the gap", || {
        assert!(pipe.read_to_string(&mut log).is_err(), "an open pipe has no end");
        add();
        log.contains("lines were dropped")
    });
    let first: Value = serde_json::from_str(log.trim().lines().next().expect("a line")).expect("JSON");
    assert!(first["lines"].as_u64() > Some(0), "{first}");
    node.signal("TERM");
    assert_eq!(node.finish().code, 0);
}
