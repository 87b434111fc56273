//! Devices behind two routers meet through a public node that does not hold their space. `--nocapture` shows the figures.

use std::time::Instant;

use rejoin::Ticket;
use rejoin_testkit::sample_or;
use serde_json::{Value, json};

use crate::internet::{Internet, Served};
use crate::support::{Home, Random, wait_for};

const TCP: &str = "/ip4/0.0.0.0/tcp/7000";
const QUIC: &str = "/ip4/0.0.0.0/udp/7000/quic-v1";
/// Routers that keep a port, that give it another number, and that choose a new number for each destination.
const KEEP: &str = "";
const CHANGE: &str = "to :40000-50000";
const RANDOM: &str = "random";

fn relay(internet: &mut Internet, machine: &str, options: &str) -> (Served, String) {
    let relay = internet.serve(machine, Home::empty(), &format!("--listen {options}"));
    let address = relay.address("198.51.100.");
    (relay, address)
}

/// Starts the device that has created the space, and returns it with a ticket.
fn inviter(internet: &mut Internet, options: &str) -> (Served, String) {
    let home = Home::with_space("board");
    home.ask("counter add board/likes 3");
    let ada = internet.serve("ada", home, options);
    ada.address("/p2p-circuit/");
    let ticket = ada.home.ask("ticket board")["ticket"].as_str().expect("a ticket").to_owned();
    (ada, ticket)
}

/// What a device says about the other one.
fn other(served: &Served) -> Value {
    let peers = served.home.ask("peers");
    peers.as_array().into_iter().flatten().find(|peer| peer["relay"] == false).cloned().unwrap_or_default()
}

fn root(served: &Served) -> Value {
    served.home.ask("spaces")[0]["root"].clone()
}

fn equal(ada: &Served, bo: &Served) {
    wait_for("equal roots", || root(ada) == root(bo));
}

/// Writes about half a megabyte that does not compress.
fn fill(home: &Home) -> u64 {
    let mut random = Random(7);
    let row = |key| {
        let value: String = random.bytes(5000).iter().map(|byte| format!("{byte:02x}")).collect();
        format!("{}\n", json!({ "key": format!("k{key}"), "value": value }))
    };
    home.piped("--json import board/photos -", (0..100).map(row).collect::<String>()).json();
    500_000
}

fn meet_and_punch(ports: &str, transport: &str, devices: &str) {
    let Some(mut internet) = Internet::new(ports) else { return };
    let (hub, address) = relay(&mut internet, "hub", transport);
    let (ada, ticket) = inviter(&mut internet, &format!("--through {address} {devices}"));
    let bo = internet.serve("bo", Home::empty(), devices);
    let begun = Instant::now();
    bo.home.json(&["join", &ticket]);
    equal(&ada, &bo);
    let synced = begun.elapsed();
    let is_direct = |peer: Value| peer["relayed"] == false && peer["connected"] == true;
    wait_for("a direct connection", || is_direct(other(&ada)) && is_direct(other(&bo)));
    let (punched, before) = (begun.elapsed(), internet.bytes("hub"));
    let written = fill(&ada.home);
    equal(&ada, &bo);
    let relayed = internet.bytes("hub") - before;
    println!(
        "masquerade {ports}, relay at {transport}, devices {devices}: equal roots after {synced:.2?}, direct after {punched:.2?} \
         and {before} bytes at the relay; then {relayed} bytes in {:.2?}, while {written} bytes are synced",
        begun.elapsed() - punched
    );
    assert!(relayed < written / 10, "{relayed} bytes went through the relay");
    assert_eq!(hub.home.ask("spaces"), json!([]));

    bo.address("/p2p-circuit/");
    let addresses = bo.home.ask("status")["addresses"].to_string();
    assert!(!addresses.contains("198.51.100.11"), "the other device is no relay: {addresses}");
    internet.kill(&hub);
    bo.home.ask("counter add board/likes 4");
    wait_for("a write without the relay", || ada.home.ask("counter get board/likes")["value"] == 7);
}

#[test]
fn devices_behind_routers_meet_at_a_relay_and_then_connect_directly() {
    meet_and_punch(KEEP, TCP, "");
}

#[test]
fn routers_that_change_the_port_are_punched_with_each_transport() {
    for ports in sample_or(&[CHANGE][..], &[CHANGE, KEEP]) {
        for transport in [TCP, QUIC] {
            meet_and_punch(ports, transport, &format!("--listen {transport}"));
        }
    }
}

#[test]
fn with_random_ports_sync_goes_through_a_relay_and_then_through_the_second_one() {
    let Some(mut internet) = Internet::new(RANDOM) else { return };
    let (hub, first) = relay(&mut internet, "hub", TCP);
    let (spare, second) = relay(&mut internet, "spare", &format!("{TCP} --peer {first}"));
    let (ada, ticket) = inviter(&mut internet, &format!("--through {first} --peer {second}"));
    ada.address(&first);
    ada.address(&second);
    let addresses = ticket.parse::<Ticket>().expect("a ticket").addresses().to_vec();
    let named = |relay: &str| addresses.iter().any(|address| address.to_string().starts_with(relay));
    assert!(named(&first) != named(&second), "one relay: {addresses:?}");
    assert!(!spare.home.ask("status").to_string().contains("p2p-circuit"), "a public node needs no relay");
    let (machine, in_ticket) = if named(&first) { ("hub", &hub) } else { ("spare", &spare) };

    let bo = internet.serve("bo", Home::empty(), "");
    let begun = Instant::now();
    bo.home.json(&["join", &ticket]);
    equal(&ada, &bo);
    let (synced, before) = (begun.elapsed(), internet.bytes(machine));
    let written = fill(&ada.home);
    equal(&ada, &bo);
    let relayed = internet.bytes(machine) - before;
    assert!(relayed > written, "{relayed}");
    for device in [&ada, &bo] {
        wait_for("the status to name the relay", || {
            let status = device.home.line("status").out;
            status.contains("102 rows in sync with")
                && status.contains(" through a relay")
                && !status.contains(';')
        });
    }

    internet.kill(in_ticket);
    let killed = Instant::now();
    bo.home.ask("counter add board/likes 4");
    wait_for("the second relay", || ada.home.ask("counter get board/likes")["value"] == 7);
    println!(
        "masquerade random: equal roots after {synced:.2?}; {relayed} bytes at the relay while {written} bytes are synced; \
         a write arrives {:.2?} after that relay was killed",
        killed.elapsed()
    );
    assert_eq!(other(&bo)["relayed"], true);

    internet.kill(&bo);
    ada.home.ask("counter add board/likes 1");
    internet.run("bo", &bo.home, "sync board");
    assert_eq!(
        bo.home.ask("counter get board/likes")["value"],
        8,
        "a single sync finds the second relay too"
    );
}

#[test]
fn a_single_sync_goes_on_when_the_connection_becomes_direct() {
    let Some(mut internet) = Internet::new(KEEP) else { return };
    let (_hub, address) = relay(&mut internet, "hub", QUIC);
    let (ada, ticket) = inviter(&mut internet, &format!("--through {address}"));
    fill(&ada.home);
    let bo = Home::empty();
    bo.json(&["join", &ticket]);
    internet.slow_down("hub");
    let before = root(&ada);
    let proven = internet.run("bo", &bo, "sync board")["root"].clone();
    // Ada stores her relayed address once she has a peer in sync: before this proof, after it, or not at all.
    assert!(proven == before || proven == root(&ada), "{proven}");
    assert!(bo.ask("spaces")[0]["rows"].as_u64() >= Some(101), "the photos and the counter");
    assert_eq!(other(&ada)["relayed"], false);
}

#[test]
fn a_device_that_declines_relays_or_announces_an_address_uses_no_public_node_as_a_relay() {
    let Some(mut internet) = Internet::new(KEEP) else { return };
    let (_hub, address) = relay(&mut internet, "hub", TCP);
    let forwarded = "/ip4/198.51.100.11/tcp/7000";
    let [declines, announces, usual] =
        ["--no-through", &format!("--announce {forwarded}"), ""].map(|option| {
            internet.serve("ada", Home::with_space("board"), &format!("--peer {address} {option}"))
        });
    // It was started last, so the others have had more time.
    usual.address("/p2p-circuit/");
    let invites_to = |device: &Served, part: &str| {
        let ticket: Ticket = device.home.line("ticket board").fine().trim().parse().expect("a ticket");
        ticket.addresses().iter().any(|address| address.to_string().contains(part))
    };
    assert_eq!([&usual, &declines, &announces].map(|it| invites_to(it, "p2p-circuit")), [true, false, false]);
    assert!(invites_to(&announces, forwarded));
}

#[test]
fn a_relay_behind_a_relay_is_refused() {
    let peer = rejoin::PeerId::random();
    let address = format!("/ip4/127.0.0.1/tcp/1/p2p/{peer}/p2p-circuit/p2p/{peer}");
    let said = Home::empty().run(&["serve", "--through", &address]);
    assert!(said.code == 2 && said.err.contains("the part before /p2p-circuit"), "{said:?}");
}
