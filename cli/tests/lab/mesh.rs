//! What a write costs in a full mesh, and how a hub does with many devices. Both print their figures.
//!
//! The bytes are those of the loopback interface, so other programs must be quiet. `cargo xtask scale` runs the large sizes.

use std::fs;
use std::time::{Duration, Instant};

use futures::future::join_all;
use rejoin::{Multiaddr, Space, Ticket};
use rejoin_testkit::setting;

use crate::node::Node;

const LOOPBACK: [&str; 2] = ["--listen", "/ip4/127.0.0.1/tcp/0"];
/// Longer than a period of anti-entropy, so that a write pays for the hellos that it causes.
const PAUSE: Duration = Duration::from_millis(2500);
const PATIENCE: Duration = Duration::from_secs(300);

#[expect(clippy::disallowed_methods, reason = "a measurement lets time pass")]
fn sleep(time: Duration) {
    std::thread::sleep(time);
}

/// The numbers in the rest of the first line of a file that holds `after`.
pub(crate) fn numbers(path: &str, after: &str) -> Vec<f64> {
    let text = fs::read_to_string(path).expect("Linux has it");
    let line = text.split_once(after).and_then(|(_, rest)| rest.lines().next()).expect("the line is there");
    line.split_whitespace().filter_map(|word| word.parse().ok()).collect()
}

/// Milliseconds in user and kernel mode. The kernel counts hundredths of a second.
pub(crate) fn cpu_ms(node: &Node) -> f64 {
    numbers(&format!("/proc/{}/stat", node.process()), ") ")[10..12].iter().sum::<f64>() * 10.0
}

/// Bytes and milliseconds of CPU during `work`, and its seconds.
fn cost(nodes: &[Node], work: impl FnOnce()) -> [f64; 3] {
    let read =
        || (numbers("/proc/net/dev", " lo:")[0], nodes.iter().map(cpu_ms).sum::<f64>(), Instant::now());
    let before = read();
    work();
    let after = read();
    [after.0 - before.0, after.1 - before.1, (after.2 - before.2).as_secs_f64()]
}

fn wait_until_in_sync(nodes: &[Node]) {
    let deadline = Instant::now() + PATIENCE;
    for node in nodes {
        let in_sync = || {
            node.json(&["peers"])
                .as_array()
                .into_iter()
                .flatten()
                .filter(|peer| peer["in_sync"] == true)
                .count()
        };
        while in_sync() < nodes.len() - 1 {
            assert!(Instant::now() < deadline, "{}", node.json(&["status"]));
            sleep(Duration::from_millis(100));
        }
    }
}

#[test]
fn every_node_of_a_mesh_confirms_a_write() {
    let writes: usize = setting("REJOIN_LAB_WRITES", 1);
    println!(
        "nodes  bytes a receiver  CPU ms a receiver  confirmed by all, ms: median  longest  idle bytes/s a node"
    );
    for size in setting("REJOIN_LAB_MESHES", String::from("3")).split(',') {
        let mut nodes: Vec<Node> = (0..size.parse().expect("a number")).map(|_| Node::new("node")).collect();
        let ticket = nodes[0].json(&["new", "lab"])["ticket"].as_str().expect("a ticket").to_owned();
        let mut arguments = LOOPBACK.map(String::from).to_vec();
        for node in &mut nodes {
            node.json(&["join", &ticket]);
            let address = node.serve(&arguments.iter().map(String::as_str).collect::<Vec<_>>());
            arguments.extend(["--peer".into(), address]);
        }
        wait_until_in_sync(&nodes);
        sleep(PAUSE);
        let (others, mut times) = (nodes.len() - 1, Vec::new());
        let busy = cost(&nodes, || {
            for write in 0..writes {
                let (begin, confirm) = (Instant::now(), others.to_string());
                let put = [
                    "map",
                    "put",
                    "lab/m",
                    &write.to_string(),
                    "a value",
                    "--confirm",
                    &confirm,
                    "--within",
                    "60",
                ];
                nodes[write % nodes.len()].json(&put);
                times.push(begin.elapsed().as_millis());
                sleep(PAUSE);
            }
        });
        let idle = cost(&nodes, || sleep(Duration::from_secs_f64(busy[2] / 2.0)));
        wait_until_in_sync(&nodes);
        let [bytes, cpu] =
            [0, 1].map(|of| (busy[of] - idle[of] * busy[2] / idle[2]) / (writes * others) as f64);
        times.sort_unstable();
        let (median, longest, rest) =
            (times[writes / 2], times[writes - 1], idle[0] / idle[2] / nodes.len() as f64);
        println!("{size:>5}  {bytes:>16.0}  {cpu:>17.2}  {median:>28}  {longest:>7}  {rest:>19.0}");
    }
}

/// A device in this process that has joined a space at the hub.
async fn device(hub: &Multiaddr, ticket: &Ticket) -> (rejoin::Node, Space) {
    let builder = rejoin::Node::memory_builder().counts_as_disk(true).peer(hub.clone());
    let node = builder.open().await.expect("it opens");
    let space = node.join(ticket).await.expect("it joins");
    (node, space)
}

/// The 97th device at a hub never synced.
#[tokio::test(flavor = "multi_thread")]
async fn every_device_at_a_hub_syncs() {
    rejoin::net::machine::raise_open_files();
    let (count, spaces): (usize, usize) =
        (setting("REJOIN_LAB_DEVICES", 100), setting("REJOIN_LAB_SPACES", 4));
    let mut hub = Node::new("hub");
    let address: Multiaddr = hub.serve(&LOOPBACK).parse().expect("an address");
    let new = |number: usize| {
        hub.json(&["new", &format!("s{number}")])["ticket"].as_str().expect("a ticket").parse()
    };
    let tickets: Vec<Ticket> = (0..spaces).map(|number| new(number).expect("a ticket")).collect();
    let report = |what: &str, begin: Instant, cpu: f64| {
        let memory = numbers(&format!("/proc/{}/status", hub.process()), "VmRSS:")[0] / 1000.0;
        let (seconds, cpu) = (begin.elapsed().as_secs_f64(), cpu_ms(&hub) - cpu);
        println!("{what:<44} {seconds:6.2} s; hub: {cpu:6.0} ms of CPU, {memory:4.0} MB");
        (Instant::now(), cpu_ms(&hub))
    };
    let (begin, cpu) = report(&format!("{count} devices, {spaces} spaces"), Instant::now(), cpu_ms(&hub));
    let mut devices = Vec::new();
    for number in 0..count {
        devices.push(device(&address, &tickets[number % spaces]).await);
    }
    for joined in join_all(devices.iter().map(|(_, space)| space.joined(PATIENCE))).await {
        joined.expect("every device gets a place");
    }
    let (begin, cpu) = report("all have joined", begin, cpu);
    tokio::time::sleep(PAUSE).await;
    let (begin, cpu) = report("idle", begin, cpu);

    let all_see = async |likes: i64| {
        for (_, space) in devices.iter().step_by(spaces) {
            let mut watch = space.counter("likes").watch();
            let seen = async { while watch.next().await.expect("it is open") != likes {} };
            tokio::time::timeout(PATIENCE, seen).await.expect("the change arrives");
        }
    };
    devices[0].1.counter("likes").add(1).await.expect("it is written");
    all_see(1).await;
    let (begin, cpu) = report("one write has reached all in its space", begin, cpu);
    let writes = devices.iter().map(|(_, space)| space.counter("likes").add(1).confirmed(1, PATIENCE));
    join_all(writes).await.into_iter().for_each(|confirmed| confirmed.expect("the hub has it"));
    report("all have written at once, and the hub has all", begin, cpu);
    all_see(1 + i64::try_from(count.div_ceil(spaces)).expect("small")).await;
    report("and all have seen all", begin, cpu);
}
