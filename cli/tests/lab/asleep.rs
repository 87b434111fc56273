//! A hub with very many sleeping spaces. `cargo xtask asleep` runs it with 100,000, and prints the figures.
//!
//! Some spaces are made through the library and have rows. Making all that way would take a quarter of an hour. So the others
//! are copies of one empty store, with a label and a line in the index as docs/format.md describes. The test wakes some of
//! them, to see that they are what the index says.

use std::fs::{self, File};
use std::io::{BufWriter, Write};
use std::path::Path;
use std::process::Command;
use std::time::{Duration, Instant, UNIX_EPOCH};

use rejoin::core::SpaceId;
use rejoin::net::keys::Keys;
use rejoin::net::network::{Network, Settings};
use rejoin::net::store::{FreshStore, OpenOptions};
use rejoin::{Builder, Multiaddr, Ticket};
use rejoin_testkit::setting;
use serde_json::Value;
use tokio::time::sleep;

use crate::mesh::{cpu_ms, numbers};
use crate::node::{Node, free_port};

const SERVE: [&str; 2] = ["--listen", "/ip4/127.0.0.1/tcp/0"];
const ROWS: u32 = 20;
const PATIENCE: Duration = Duration::from_secs(120);

/// How long the cost of strangers is measured. An ordinary run does not wait.
fn window() -> Duration {
    Duration::from_secs(setting("REJOIN_LAB_STRANGER_SECONDS", 0))
}

fn is_measured() -> bool {
    !window().is_zero()
}

async fn make_spaces(data: &Path, real: usize, copies: usize) {
    let node = rejoin::Node::builder(data).offline(true).awake(0).open().await.expect("it opens");
    for number in 0..real {
        let space = node.create(&format!("real{number}")).await.expect("created");
        let tasks = space.map::<u32, String>("tasks");
        let written = space.batch(|batch| {
            (0..ROWS).for_each(|key| batch.put(&tasks, key, format!("task {key} of space {number}")));
            Ok(())
        });
        written.await.expect("saved");
    }
    let root = node.create("empty").await.and_then(|space| space.root()).expect("a root");
    node.close().await.expect("closed");

    let model = data.with_file_name("model.redb");
    FreshStore::begin(&model, &OpenOptions::default()).expect("created").put_in_place().expect("closed");
    let mut index =
        BufWriter::new(File::options().append(true).open(data.join("spaces.index")).expect("an index"));
    for number in 0..copies {
        let id = SpaceId(*blake3::hash(&number.to_le_bytes()).as_bytes());
        let store = data.join(format!("spaces/{id}.redb"));
        let length = fs::copy(&model, &store).expect("copied");
        fs::write(data.join(format!("labels/{id}")), format!("name copy{number}\n")).expect("written");
        let time = fs::metadata(&store).and_then(|facts| facts.modified()).expect("a time");
        let time = time.duration_since(UNIX_EPOCH).expect("after 1970").as_nanos();
        let digest = blake3::derive_key("rejoin 2026 space digest", [id.0, root.0, [0; 32]].as_flattened());
        let digest = data_encoding::HEXLOWER.encode(&digest[..8]);
        let text = format!("closed {id} copy{number} {length} {time} {root} {digest} 0 0 - - 0 ");
        writeln!(index, "{} {text}", &blake3::hash(text.as_bytes()).to_hex()[..16]).expect("written");
    }
    index.flush().expect("written");
    if is_measured() {
        // Otherwise the hub's first flushes wait for gigabytes of this set-up.
        assert!(Command::new("sync").arg("-f").arg(data).status().expect("it runs").success());
    }
}

/// A device in this process. One of release 0.1.0 greets without a hint.
async fn device(is_released: bool) -> Builder {
    let keys = Keys::random().expect("keys");
    let network = Network::join(keys.transport(), Settings { is_released, ..Settings::quiet() }).await;
    rejoin::Node::memory_builder().keys(keys).carried(network.expect("a network"))
}

fn open_stores(hub: &Node) -> usize {
    let files = fs::read_dir(format!("/proc/{}/fd", hub.process())).expect("Linux has it").flatten();
    files
        .filter(|file| fs::read_link(file.path()).is_ok_and(|to| to.extension() == Some("redb".as_ref())))
        .count()
}

fn metric(port: u16, name: &str) -> f64 {
    let mut stream = std::net::TcpStream::connect(("127.0.0.1", port)).expect("it listens");
    stream.write_all(b"GET /metrics HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n").expect("sent");
    let text = std::io::read_to_string(stream).expect("an answer");
    assert!(text.len() < 20_000, "the metrics grow with the spaces");
    text.lines().find_map(|line| line.strip_prefix(name)?.trim().parse().ok()).expect(name)
}

fn report(hub: &Node, what: &str) {
    let peak = numbers(&format!("/proc/{}/status", hub.process()), "VmHWM:")[0] * 1.024 / 1000.0;
    println!("{what}; {} stores open, at most {peak:.0} MB so far", open_stores(hub));
}

/// Lets a new device fetch each of these sleeping spaces, and times it from the request to the proof of equal roots.
async fn fetch(hub: &Node, address: &Multiaddr, spaces: &[Value], is_released: bool) {
    let mut times = Vec::new();
    for listed in spaces {
        let node = device(is_released).await.open().await.expect("it opens");
        let id = SpaceId(rejoin::core::id::parse_hex(listed["id"].as_str().expect("an id")).expect("an id"));
        let space = node.join(&Ticket::new(id, "copy", [])).await.expect("it joins");
        node.network().expect("online").dial(address.clone()).await.expect("connected");
        let begin = Instant::now();
        let synced = node.sync(&space, address).await.expect("in sync");
        times.push(begin.elapsed().as_secs_f64() * 1000.0);
        assert_eq!(
            (&synced.root.to_string().into(), &synced.rows_in.into()),
            (&listed["root"], &listed["rows"])
        );
        node.close().await.expect("closed");
    }
    times.sort_by(f64::total_cmp);
    let [median, p99, longest] = [50, 99, 100].map(|part| times[(times.len() * part).div_ceil(100) - 1]);
    let (count, rows) = (times.len(), &spaces[0]["rows"]);
    let who = if is_released { "released devices" } else { "devices" };
    report(
        hub,
        &format!(
            "{count} {who} fetch {rows} rows: median {median:.1} ms, p99 {p99:.1}, longest {longest:.1}"
        ),
    );
}

/// Connects strangers that ask for spaces of their own, and returns the hub's use of a core in percent.
///
/// The first figure covers the first window. The second covers the fourth to sixth, when the strangers ask less often.
async fn strangers(hub: &Node, address: &Multiaddr, count: usize, is_released: bool) -> [f64; 2] {
    let mark = || (Instant::now(), cpu_ms(hub));
    let since = |(begin, cpu): (Instant, f64)| (cpu_ms(hub) - cpu) / begin.elapsed().as_secs_f64() / 10.0;
    let (begin, mut nodes) = (mark(), Vec::new());
    for _ in 0..count {
        let node = device(is_released).await.open().await.expect("it opens");
        let own = node.create("own").await.expect("created");
        node.sync(&own, address).await.expect_err("the hub lacks it");
        nodes.push(node);
    }
    sleep(window()).await;
    let first = since(begin);
    // A greeting with a hint costs too little for a second look.
    if !is_released {
        return [first; 2];
    }
    sleep(2 * window()).await;
    let begin = mark();
    sleep(3 * window()).await;
    [first, since(begin)]
}

#[tokio::test(flavor = "multi_thread")]
async fn a_hub_opens_only_the_stores_that_are_asked_for() {
    let (count, real): (usize, usize) = (setting("REJOIN_LAB_ASLEEP", 5000), setting("REJOIN_LAB_WOKEN", 8));
    let mut hub = Node::new("hub").at(std::env::var_os("REJOIN_LAB_KEPT").map(Into::into));
    if !hub.data().exists() {
        make_spaces(hub.data(), real, count - real - 1).await;
    }
    let (port, awake) = (free_port(), setting("REJOIN_LAB_AWAKE", 2_usize));
    let (metrics, begin) = (format!("127.0.0.1:{port}"), Instant::now());
    let address = hub.serve(&[&SERVE[..], &["--awake", &awake.to_string(), "--metrics", &metrics]].concat());
    let (address, status): (Multiaddr, _) = (address.parse().expect("an address"), hub.json(&["status"]));
    report(&hub, &format!("{count} spaces: started and answered `status` in {:.2?}", begin.elapsed()));
    assert_eq!((&status["asleep"]["spaces"], &status["asleep"]["unindexed"]), (&count.into(), &0.into()));
    assert_eq!(metric(port, "rejoin_rows{space=\"all\"}"), real as f64 * f64::from(ROWS));

    let [idle, _] = strangers(&hub, &address, 0, false).await;
    let each = |used: f64, many: f64| format!("{:.3} % of a core", (used - idle) / many);
    let [first, _] = strangers(&hub, &address, 20, false).await;
    report(&hub, &format!("a stranger: {} beyond {idle:.3} %", each(first, 20.0)));
    let [first, later] = strangers(&hub, &address, 4, true).await.map(|used| each(used, 4.0));
    report(&hub, &format!("a released stranger: {first} at first, {later} later"));
    let Value::Array(spaces) = hub.json(&["spaces"]) else { panic!("no list") };
    report(&hub, "listed all");
    assert_eq!((spaces.len(), metric(port, "rejoin_wakes_total"), open_stores(&hub)), (count, 0.0, 0));

    let (copies, filled) = (&spaces[..real / 4], &spaces[count - real..]);
    fetch(&hub, &address, &filled[real / 4..], false).await;
    fetch(&hub, &address, &filled[..real / 4], true).await;
    fetch(&hub, &address, copies, false).await;
    assert_eq!(metric(port, "rejoin_wakes_total"), (real + real / 4) as f64);
    wait_until(|| open_stores(&hub) <= awake).await;
    assert!(
        metric(port, "rejoin_sent_bytes_total{space=\"all\"}") > 200.0 * real as f64,
        "sums outlast the sleep"
    );
    hub.stop();
}

async fn wait_until(is_so: impl Fn() -> bool) {
    let deadline = Instant::now() + PATIENCE;
    while !is_so() {
        assert!(Instant::now() < deadline, "it never happened");
        sleep(Duration::from_millis(100)).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn after_a_kill_the_stores_overrule_the_index() {
    let mut hub = Node::new("hub");
    make_spaces(hub.data(), 3, 0).await;
    let serve = [&SERVE[..], &["--awake", "100"]].concat();
    for round in 1..=setting("REJOIN_LAB_KILLS", 2) {
        hub.serve(&serve);
        assert_eq!(hub.json(&["counter", "add", "real0/likes", "1"])["value"], round);
        hub.json(&["map", "put", "real1/m", &round.to_string(), "v"]);
        hub.json(&["new", &format!("new{round}")]);
        let spaces = hub.json(&["spaces"]);
        hub.kill();
        hub.serve(&serve);
        wait_until(|| hub.json(&["status"])["asleep"]["unindexed"] == 0).await;
        assert_eq!((hub.json(&["spaces"]), open_stores(&hub)), (spaces.clone(), 3));
        hub.stop();
        assert_eq!(
            (hub.json(&["spaces"]), &hub.json(&["status"])["spaces"]),
            (spaces, &serde_json::json!([]))
        );
    }
}

/// Each command once opened all stores together.
#[tokio::test(flavor = "multi_thread")]
async fn more_spaces_than_open_files_are_verified_saved_and_restored() {
    let (hub, second) = (Node::new("hub"), Node::new("second"));
    make_spaces(hub.data(), 2, 40).await;
    make_spaces(second.data(), 0, 0).await;
    let limited = |node: &Node, arguments: &[&str]| {
        let mut shell = Command::new("sh");
        shell.args([
            "-c",
            "ulimit -n 56 && exec \"$@\"",
            "sh",
            env!("CARGO_BIN_EXE_rejoin"),
            "--json",
            "--data",
        ]);
        crate::node::outcome(shell.arg(node.data()).args(arguments).output().expect("it runs"))
            .expect("it succeeds")
    };
    let file = hub.data().with_file_name("backup");
    let file = file.to_str().expect("text");
    assert_eq!(limited(&hub, &["verify"]).as_array().map(Vec::len), Some(43));
    limited(&hub, &["backup", file]);
    second.json(&["forget", "empty", "empty"]);
    limited(&second, &["restore", file]);
    assert_eq!(limited(&second, &["spaces"]), hub.json(&["spaces"]));
}
