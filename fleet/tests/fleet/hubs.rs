//! One behaviour of real hubs in each test.

use std::assert_matches;
use std::time::Duration;

use rejoin::core::SpaceId;
use rejoin::net::network::calls::Protocol;
use rejoin::{Node, Role, Ticket};
use rejoin_fleet::{Error, Fleet, Options, Timing};

use crate::support::{Device, Hub, Hubs, PATIENCE, put, quick, rows, runtime, wait_for};

/// The protocol and its request `Hold`, from docs/format.md.
const FLEET: Protocol = Protocol::new("/rejoin/fleet/1", 1 << 20);
const HOLD: u8 = 4;

/// Creates spaces on the first hub until one has these holders.
fn held_by(hubs: &Hubs, holders: &[usize]) -> SpaceId {
    let is_wanted = |space: &SpaceId| hubs.holders(space).iter().all(|hub| holders.contains(hub));
    let first = hubs[0].spaces().len();
    (first..).map(|number| hubs[0].create(&format!("s{number}"))).find(is_wanted).expect("one in a few")
}

fn dropped(hub: &Hub) -> Vec<std::path::PathBuf> {
    std::fs::read_dir(hub.data().join("dropped"))
        .into_iter()
        .flatten()
        .flatten()
        .map(|file| file.path())
        .collect()
}

#[test]
fn a_hub_that_comes_back_gets_what_it_missed_and_the_spaces_sleep_again() {
    let mut hubs = Hubs::new(2, &[4, 4], quick());
    let old = hubs[0].create("old");
    hubs.settle();
    wait_for("the first row", || hubs[1].rows(&old).len() == 1);
    hubs.0[1].kill();
    hubs[0].wait(put(&hubs[0].node().space_by_id(&old).expect("a space"), "second"));
    let new = hubs[0].create("new");
    wait_for("two missing copies", || {
        hubs[0].fleet().metrics().contains("\nrejoin_fleet_missing_copies 2\n")
    });
    let status = hubs.status();
    assert!(status.missing() == 2 && status.hubs[1].report.is_err() && !status.is_balanced());
    wait_for("sleep", || hubs[0].node().open_spaces().len() == 1);
    hubs.0[1].start();
    hubs.settle();
    // Reading the rows would wake the spaces, and that would sync them.
    let root = |hub: usize, space| hubs[hub].node().listed(space).and_then(|space| space.root);
    wait_for("equal roots", || {
        [&old, &new].iter().all(|space| root(0, space).is_some_and(|it| Some(it) == root(1, space)))
    });
    wait_for("only the directory to be open", || {
        hubs.0.iter().all(|hub| hub.node().open_spaces().len() == 1)
    });
    assert_eq!((hubs[1].rows(&old).len(), hubs[1].rows(&new).len()), (2, 1));

    hubs[1]
        .wait(async { hubs[1].node().forget(&hubs[1].node().space_by_id(&new)?, true).await })
        .expect("it is deleted");
    wait_for("a deleted copy to be replaced", || hubs[1].has(&new) && hubs[1].rows(&new).len() == 1);
}

#[test]
fn a_copy_stays_while_a_holder_is_down_and_then_goes_to_quarantine() {
    let mut hubs = Hubs::new(1, &[1, 16], Timing { quarantine: Duration::from_secs(3600), ..quick() });
    hubs.0[1].kill();
    let space = held_by(&hubs, &[1]);
    std::thread::sleep(quick().linger * 4);
    assert!(hubs[0].has(&space) && hubs.status().missing() >= 1);
    hubs.0[1].start();
    hubs.settle();
    assert!(!hubs[0].has(&space) && hubs[1].rows(&space).contains("first"));

    let file = dropped(&hubs[0]).into_iter().find(|file| file.to_string_lossy().contains(&space.to_string()));
    let (file, elsewhere) = (file.expect("a dropped file"), tempfile::tempdir().expect("a folder"));
    hubs[0]
        .wait(async {
            Node::builder(&elsewhere).offline(true).open().await?.create("other").await?;
            std::fs::copy(&file, elsewhere.path().join(format!("spaces/{space}.redb"))).expect("a copy");
            let node = Node::builder(&elsewhere).offline(true).open().await?;
            assert!(rows(&node.space_by_id(&space)?).contains("first"), "the file holds the data");
            node.close().await
        })
        .expect("the dropped file opens");
    // The file's name tells when it was dropped.
    let old = file.with_file_name(format!("{space}-1000000000.redb"));
    std::fs::copy(&file, &old).expect("a copy");
    hubs.0[0].kill();
    hubs.0[0].start();
    wait_for("the old file to be deleted", || !old.exists());
    assert!(file.exists());
}

#[test]
fn a_device_follows_its_space_when_weights_and_copies_change() {
    let (hubs, devices) = (Hubs::new(1, &[1, 16], quick()), runtime());
    let (id, fleet) = (held_by(&hubs, &[1]), hubs[0].fleet());
    hubs.settle();
    let device = devices.block_on(Device::new());
    let space = devices.block_on(device.node.join(&hubs[0].ticket(id))).expect("it joins");
    devices.block_on(space.joined(PATIENCE)).expect("the hub that lacks the space names its holder");
    assert!(
        rows(&space).contains("first")
            && space.known_peers().expect("peers")[0].starts_with(&hubs[1].address)
    );

    hubs[0].wait(fleet.drain(&hubs.entry(1))).expect("it drains");
    let refused = hubs[0].wait(fleet.drain(&hubs.entry(0)));
    assert_matches!(refused, Err(Error::Refused(_)), "the last hub stays");
    hubs.settle();
    devices.block_on(put(&space, "second"));
    wait_for("the write at the new holder", || hubs[0].rows(&id).contains("second"));
    assert!(hubs[1].spaces().is_empty());

    let more: Vec<_> = (0..8).map(|number| hubs[0].create(&format!("more{number}"))).collect();
    for (hub, weight) in [(0, 16), (1, 1)] {
        hubs[0]
            .wait(fleet.change(&hubs.entry(hub), Options { weight: Some(weight), ..Options::default() }))
            .expect("a weight");
    }
    hubs[0].wait(fleet.resume(&hubs.entry(1))).expect("it is active");
    hubs[0].wait(fleet.set_copies(2)).expect("two copies");
    hubs.settle();
    assert!(more.iter().all(|space| hubs[1].has(space)));
    devices.block_on(device.close());
}

#[test]
fn a_removed_hub_that_comes_back_hands_over_what_only_it_has() {
    let mut hubs = Hubs::new(1, &[1, 16], quick());
    let space = held_by(&hubs, &[1]);
    hubs.settle();
    let refused = hubs[0].wait(hubs[0].fleet().remove(&hubs.entry(1)));
    assert!(refused.is_err_and(|error| error.to_string().contains("rejoin fleet drain h1")));
    hubs.0[1].kill();
    hubs[0].wait(hubs[0].fleet().remove(&hubs.entry(1))).expect("a dead hub is removed");
    hubs.0[1].start();
    hubs.settle();
    assert!(hubs[0].rows(&space).contains("first") && hubs[1].spaces().is_empty());
}

#[test]
fn a_closed_space_moves_only_to_hubs_that_an_admin_has_admitted() {
    let (mut hubs, devices) = (Hubs::new(1, &[4], quick()), runtime());
    // A short log makes the hubs send whole states, which only writers may.
    let owner =
        Node::memory_builder().listen(["/ip4/127.0.0.1/tcp/0".parse().expect("an address")]).log_bytes(0);
    let owner = devices.block_on(owner.open()).expect("a device");
    let [by_hand, by_hubs] = [("a", Role::Write), ("b", Role::Admin)].map(|(name, role)| {
        let space = devices.block_on(owner.create_closed(name)).expect("a space");
        devices.block_on(put(&space, "first"));
        let ticket = devices.block_on(space.invite(role, PATIENCE)).expect("a ticket");
        hubs[0]
            .wait(async { hubs[0].node().join(&ticket).await?.joined(PATIENCE).await })
            .expect("the hub joins");
        space
    });
    devices.block_on(owner.pause()).expect("the owner is offline");
    hubs.add(4);
    hubs[0].wait(hubs[0].fleet().drain(&hubs.entry(0))).expect("it drains");
    let trouble = || hubs[0].fleet().report().and_then(|report| report.trouble).unwrap_or_default();
    wait_for("one space to move", || {
        !hubs[0].has(&by_hubs.id()) && trouble().contains("rejoin fleet admit a")
    });
    assert!(hubs[1].rows(&by_hubs.id()).contains("first"));
    assert!(hubs[0].has(&by_hand.id()) && !hubs[1].has(&by_hand.id()));

    devices.block_on(owner.resume()).expect("the owner is back");
    let admit = |role| devices.block_on(rejoin_fleet::admit(&owner, &by_hand, &hubs[1].address, role));
    assert_matches!(admit(Role::Read), Err(Error::Invalid(_)));
    assert_eq!(admit(Role::Write).expect("the hubs are admitted").len(), 1);
    hubs.settle();
    assert!(hubs[1].rows(&by_hand.id()).contains("first") && hubs[0].spaces().is_empty());
    devices.block_on(put(&by_hand, "second"));
    wait_for("a later write", || hubs[1].rows(&by_hand.id()).contains("second"));
}

#[test]
fn a_hub_takes_orders_only_from_hubs() {
    let (hubs, devices) = (Hubs::new(1, &[4], quick()), runtime());
    let device = devices.block_on(Node::memory()).expect("a device");
    let space = devices.block_on(device.create("mine")).expect("a space");
    let ask = |request: &[u8]| {
        let network = device.network().expect("a network");
        let answer = network.call_at(&hubs[0].address, FLEET, request, PATIENCE);
        String::from_utf8_lossy(&devices.block_on(answer).expect("an answer")).into_owned()
    };
    let hold = rejoin::core::codec::encode(&(HOLD, hubs[0].ticket(space.id()).to_string()));
    assert!(ask(&hold).contains("not in its directory") && !hubs[0].has(&space.id()));
    assert!(ask(&[200, 1, 2]).contains("does not know this request"));
    assert!(ask(&[1]).contains("h0"), "any device may list the hubs");

    // Holding the directory does not make a node a hub.
    let other = Hub::new(quick());
    let ticket = hubs[0].wait(hubs[0].fleet().invite()).expect("a ticket");
    other.wait(async { other.node().join(&ticket).await?.joined(PATIENCE).await }).expect("it joins");
    assert!(Fleet::of(other.node()).is_none());
}

#[test]
fn a_drop_sees_the_last_write_and_can_be_refused() {
    let hub = Hub::new(quick());
    let id = hub.create("board");
    let space = hub.node().space_by_id(&id).expect("a space");
    let before = space.version().expect("a version");
    space.counter("late").add(1).detach().expect("a write");
    let refused = hub.wait(
        hub.node().drop_copy(&space, move |last| if *last == before { Ok(()) } else { Err("changed") }),
    );
    assert_eq!(refused.expect("no failure"), Err("changed"));
    assert_eq!(
        hub.node().space_by_id(&id).and_then(|space| space.counter("late").get()).expect("open again"),
        1
    );
    assert!(dropped(&hub).is_empty());
}

#[test]
fn a_fence_turns_a_device_away_until_it_is_dropped() {
    let (hub, devices) = (Hub::new(quick()), runtime());
    let space = hub.node().space_by_id(&hub.create("board")).expect("a space");
    let device = devices.block_on(Node::memory()).expect("a device");
    let copy = devices.block_on(device.join(&hub.ticket(space.id()))).expect("it joins");
    devices.block_on(copy.joined(PATIENCE)).expect("the data arrives");
    let (fence, sync) = (space.fence(), || devices.block_on(device.sync(&copy, &hub.address)));
    hub.wait(fence.admit_only(Vec::new()));
    devices.block_on(put(&copy, "second"));
    assert!(sync().is_err() && rows(&space).len() == 1);
    hub.wait(fence.admit_only(vec![device.id()]));
    assert!(sync().is_ok() && rows(&space).len() == 2);
    hub.wait(fence.admit_only(Vec::new()));
    drop(fence);
    assert!(sync().is_ok());
}

#[test]
fn a_copy_has_the_data_from_its_arrival_until_it_is_left() {
    let hubs = Hubs::new(2, &[4, 4], quick());
    let (id, hub) = (hubs[0].create("board"), &hubs[1]);
    let has_data = || hub.node().space_by_id(&id).is_ok_and(|space| hub.fleet().has_data(&space));
    wait_for("the data", || has_data() && hub.rows(&id).len() == 1);
    hub.wait(async { hub.node().leave(&hub.node().space_by_id(&id)?).await }).expect("it is left");
    assert!(hub.has(&id) && !has_data());
}

#[test]
fn a_new_copy_lacks_the_data_until_it_has_synced_with_the_hub_that_gave_it() {
    let (mut hubs, device, threads) = (Hubs::new(2, &[4, 4], quick()), Hub::new(quick()), runtime());
    let id = device.create("board");
    // The test plays the first hub. Its copy syncs only while `stepped` runs.
    hubs.0[0].kill();
    let builder = Node::builder(hubs[0].data()).mdns(false).listen([hubs[0].address.clone()]);
    let giver = threads.block_on(builder.open()).expect("it opens");
    let stepped = tokio::runtime::Builder::new_current_thread().enable_all().build().expect("a runtime");
    let given = stepped.block_on(giver.join(&device.ticket(id))).expect("it joins");
    stepped.block_on(given.joined(PATIENCE)).expect("the data arrives");

    let (hub, hold) = (&hubs[1], rejoin::core::codec::encode(&(HOLD, device.ticket(id).to_string())));
    let network = giver.network().expect("a network");
    threads.block_on(network.call_at(&hub.address, FLEET, &hold, PATIENCE)).expect("an answer");
    let copy = hub.node().space_by_id(&id).expect("a copy");
    hub.wait(copy.joined(PATIENCE)).expect("the device sends its data");
    assert!(!hub.fleet().has_data(&copy), "the device's data may be old");
    wait_for("the sync", || {
        stepped.block_on(async { tokio::time::sleep(quick().look).await });
        hub.fleet().has_data(&copy)
    });
}

#[test]
fn an_empty_copy_that_was_handed_over_counts_after_a_crash() {
    let mut hubs = Hubs::new(1, &[1, 16], quick());
    let create = |number| hubs[0].wait(hubs[0].node().create(&format!("s{number}"))).expect("a space").id();
    let id = (0..).map(create).find(|space| hubs.holders(space) == [1]).expect("one in a few");
    wait_for("the copy", || hubs[1].has(&id));
    // Falling asleep would also store that the copy is complete.
    let awake = hubs[1].node().space_by_id(&id).expect("a copy");
    wait_for("the drop", || !hubs[0].has(&id));
    hubs.0[1].kill();
    drop(awake);
    hubs.0[1].start();
    assert!(hubs[1].fleet().has_data(&hubs[1].node().space_by_id(&id).expect("a copy")));
}

/// Regression: a host name that starts with `ws` was taken for a WebSocket address, which pages need.
#[test]
fn a_ticket_names_the_websocket_address_of_a_holder() {
    let (hubs, space) = (Hubs::new(1, &[4], quick()), SpaceId([1; 32]));
    let addresses = ["/dns4/ws1.invalid/tcp/1", "/dns4/ws1.invalid/tcp/2/wss"];
    let addresses = Vec::from(addresses.map(|address| address.parse().expect("an address")));
    let (fleet, options) = (hubs[0].fleet(), Options { addresses: addresses.clone(), ..Options::default() });
    hubs[0].wait(fleet.change(&hubs.entry(0), options)).expect("changed");
    let ticket = fleet.name_holders(Ticket::new(space, "board", [])).expect("a ticket");
    assert!(ticket.addresses()[0].starts_with(&addresses[1]), "{:?}", ticket.addresses());
}

#[test]
fn wrong_settings_and_the_ticket_of_another_space_are_refused() {
    let (hubs, other) = (Hubs::new(1, &[4], quick()), Hub::new(quick()));
    let (fleet, hub, none) = (hubs[0].fleet(), hubs.entry(0), Options::default);
    let http = |http: &str| Options { http: Some(http.into()), ..none() };
    for (options, words) in [
        (Options { name: Some(String::new()), ..none() }, "no name or zone"),
        (Options { addresses: vec![hubs[0].address.clone(); 5], ..none() }, "at most 4 addresses"),
        (http(":80"), "HOST:PORT"),
        (http("user@host:80"), "HOST:PORT"),
    ] {
        let error = hubs[0].wait(fleet.change(&hub, options)).expect_err(words).to_string();
        assert!(error.contains(words), "{error}");
    }
    let key = hub.device.to_string();
    assert_eq!([8, 7].map(|length| fleet.hub(Some(&key[..length])).is_ok()), [true, false]);

    let board = hubs[0].wait(hubs[0].node().create_closed("board")).expect("a space");
    let ticket = hubs[0].wait(board.invite(Role::Admin, PATIENCE)).expect("a ticket");
    assert_matches!(other.wait(Fleet::add(other.node(), &ticket, none())).err(), Some(Error::Invalid(_)));
    assert!(!other.has(&board.id()), "the invitation is not used up");
}

/// Regression: the empty store that replaces a damaged one counted as whole, so the gateway reported its rows as missing.
#[test]
fn a_copy_that_was_damaged_answers_only_after_data_has_returned() {
    let mut hubs = Hubs::new(2, &[4, 4], quick());
    let id = hubs[0].create("board");
    wait_for("the row", || hubs[1].rows(&id).len() == 1);
    for hub in &mut hubs.0 {
        hub.wait(hub.node().close()).expect("it closes");
        hub.kill();
    }
    std::fs::write(hubs[1].data().join(format!("spaces/{id}.redb")), "no store").expect("it is written");
    let has_data = |hub: &Hub| hub.fleet().has_data(&hub.node().space_by_id(&id).expect("a copy"));
    for _ in 0..2 {
        hubs.0[1].kill();
        hubs.0[1].start();
        assert!(!has_data(&hubs[1]));
    }
    hubs.0[0].start();
    wait_for("the data", || has_data(&hubs[1]));
    assert_eq!(hubs[1].rows(&id).len(), 1);
}
