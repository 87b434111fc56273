//! Spaces that sleep: what wakes them, what keeps them awake, and what works without waking them.

mod hubs;
mod index;

use std::time::Duration;

use futures::FutureExt;
use rejoin::net::keys::Keys;
use rejoin::net::network::{Network, Settings};
use rejoin::{Builder, Grant, Listed, Node, Restore, Role, Scope, Space, Ticket};
use tempfile::TempDir;
use tokio::time::{Instant, sleep};

use crate::{equal, folder};

const PATIENCE: Duration = Duration::from_secs(60);
const SOON: Duration = Duration::from_millis(100);
/// Long enough for an unused space to fall asleep several times.
const A_WHILE: Duration = Duration::from_millis(800);

fn builder(home: &TempDir) -> Builder {
    let listen = "/ip4/127.0.0.1/tcp/0".parse().expect("an address");
    Node::builder(home.path()).mdns(false).listen([listen]).hub(true).awake(8).sleep_after(SOON)
}

async fn hub(home: &TempDir) -> Node {
    builder(home).open().await.expect("opens")
}

async fn until(what: &str, is_so: impl Fn() -> bool) {
    let deadline = Instant::now() + PATIENCE;
    while !is_so() {
        assert!(Instant::now() < deadline, "never: {what}");
        sleep(Duration::from_millis(10)).await;
    }
}

async fn all_asleep(node: &Node) {
    until("all spaces sleep", || node.asleep().spaces == node.space_count() && node.asleep().unindexed == 0)
        .await;
}

fn metric(node: &Node, name: &str) -> u64 {
    let text = node.metrics();
    text.lines().find_map(|line| line.strip_prefix(name)?.trim().parse().ok()).expect(name)
}

/// How many stores were opened since the start.
fn wakes(node: &Node) -> u64 {
    metric(node, "rejoin_wakes_total")
}

fn listed(node: &Node, name: &str) -> Listed {
    node.list_spaces().into_iter().find(|space| space.name == name).expect(name)
}

fn likes(space: &Space) -> i64 {
    space.counter("likes").get().expect("read")
}

/// Creates the spaces `s0`, `s1` and so on, with one like each.
async fn fill(node: &Node, count: usize) -> Vec<Ticket> {
    let mut tickets = Vec::new();
    for number in 0..count {
        let space = node.create(&format!("s{number}")).await.expect("created");
        space.counter("likes").add(1).await.expect("saved");
        tickets.push(space.ticket(Grant::Write).await.expect("a ticket"));
    }
    tickets
}

async fn joined(device: Builder, ticket: &Ticket) -> (Node, Space) {
    let node = device.counts_as_disk(true).open().await.expect("opens");
    let space = node.join(ticket).await.expect("joins");
    space.joined(PATIENCE).await.expect("the data arrives");
    (node, space)
}

/// A device that speaks only the protocols of release 0.1.0, so its greetings have no hint.
async fn released() -> Builder {
    let keys = Keys::random().expect("keys");
    let network = Network::join(keys.transport(), Settings { is_released: true, ..Settings::quiet() }).await;
    Node::memory_builder().keys(keys).carried(network.expect("a network"))
}

#[tokio::test(flavor = "multi_thread")]
async fn a_device_wakes_only_its_space_and_keeps_it_awake() {
    tokio::join!(wakes_one_space(Node::memory_builder(), 0), wakes_one_space(released().await, 1));
}

async fn wakes_one_space(device: Builder, number: usize) {
    let home = folder();
    // With a shorter time, a busy hub may close the space again before it has taken the stream that woke it.
    let hub = builder(&home).sleep_after(2 * A_WHILE).open().await.expect("opens");
    let tickets = fill(&hub, 3).await;
    let (name, ticket) = (&format!("s{number}"), &tickets[number]);
    all_asleep(&hub).await;
    let before = wakes(&hub);
    let (device, copy) = joined(device, ticket).await;
    assert_eq!(likes(&copy), 1);
    sleep(4 * A_WHILE).await;
    assert_eq!((hub.asleep().spaces, wakes(&hub)), (2, before + 1), "{name}");
    hub.space_named(name).expect("awake").counter("likes").add(1).await.expect("saved");
    until("the connected device gets the change", || likes(&copy) == 2).await;
    copy.counter("likes").add(1).confirmed(1, PATIENCE).await.expect("the hub has it");
    let root = copy.root().expect("read");
    device.close().await.expect("closed");
    all_asleep(&hub).await;
    assert_eq!(listed(&hub, name).root, Some(root));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_stranger_wakes_nothing_and_is_asked_for_nothing() {
    let home = folder();
    let hub = hub(&home).await;
    fill(&hub, 2).await;
    let held = hub.space_named("s0").expect("here");
    until("one sleeps", || hub.asleep().spaces == 1).await;
    let before = wakes(&hub);
    for stranger in [Node::memory_builder(), released().await] {
        let stranger = stranger.open().await.expect("opens");
        let own = stranger.create("own").await.expect("created");
        crate::refused(stranger.sync(&own, &hub.addresses()[0]).await, "does it hold this space?");
    }
    assert_eq!(wakes(&hub), before);
    assert_eq!(held.status().expect("read").peers, [], "a replica that knows no peer opens no stream");
}

#[tokio::test(flavor = "multi_thread")]
async fn what_the_app_holds_keeps_a_space_awake() {
    let home = folder();
    let hub = hub(&home).await;
    let create = async |name| hub.create(name).await.expect("created");
    let space = create("space").await;
    let counter = create("counter").await.counter("likes");
    let watch = create("watch").await.peers();
    let changes = create("changes").await.changes();
    let news = create("news").await.news();
    let feed = create("feed").await.feed(Scope::Space, None).await.expect("a feed");
    let snapshot = create("snapshot").await.snapshot().expect("taken");
    create("presence").await.presence::<u8>().set(&1).expect("set");
    create("unused").await.counter("likes").add(1).detach().expect("written");
    until("the unused one sleeps", || !listed(&hub, "unused").is_awake).await;
    sleep(A_WHILE).await;
    assert_eq!((hub.asleep().spaces, listed(&hub, "unused").rows, wakes(&hub)), (1, 1, 0));
    counter.add(1).await.expect("the handle works");
    hub.space_named("presence").expect("here").presence::<u8>().clear().expect("cleared");
    drop((space, counter, watch, changes, news, feed, snapshot));
    all_asleep(&hub).await;
    assert_eq!(hub.spaces().iter().map(likes).sum::<i64>(), 2, "`spaces` wakes all");
}

#[tokio::test(flavor = "multi_thread")]
async fn the_limit_closes_the_spaces_that_were_unused_for_longest() {
    let home = folder();
    let hub = builder(&home).awake(2).sleep_after(Duration::from_secs(3600)).open().await.expect("opens");
    let held = hub.create("held").await.expect("created");
    for name in ["a", "b", "c"] {
        hub.create(name).await.expect("created");
    }
    until("one sleeps", || hub.asleep().spaces == 1).await;
    let awake = || hub.open_spaces().iter().map(|space| space.name().to_owned()).collect::<Vec<_>>();
    let sleeper = hub.list_spaces().into_iter().find(|space| !space.is_awake).expect("one").name;
    hub.space_named(&sleeper).expect("wakes");
    until("another one sleeps", || hub.asleep().spaces == 1).await;
    assert!(
        awake().len() == 3 && awake().contains(&sleeper) && awake().contains(&held.name().into()),
        "{:?}",
        awake()
    );
}

/// The runtime has one thread. A call that waited for the loop of a closing space would block it for ever.
#[tokio::test]
async fn calls_and_greetings_that_meet_a_closing_space_lose_nothing() {
    let (home, rounds) = (folder(), rejoin_testkit::sample_or(40_u8, 250));
    let hub = builder(&home).sleep_after(Duration::ZERO).open().await.expect("opens");
    let ticket = fill(&hub, 1).await.remove(0);
    let (device, copy) = joined(Node::memory_builder(), &ticket).await;
    for round in 0..rounds {
        copy.counter("likes").add(1).await.expect("saved");
        device.pause().await.expect("paused");
        // The hub checks every 10 ms. A space that is neither open nor asleep is closing.
        let deadline = Instant::now() + PATIENCE;
        while !hub.open_spaces().is_empty() {
            assert!(Instant::now() < deadline, "it never closes");
            sleep(Duration::from_millis(1)).await;
        }
        if round % 2 == 0 {
            hub.space_named("s0").expect("wakes").counter("likes").add(2).await.expect("saved");
        }
        device.resume().await.expect("resumed");
        until("connected", || copy.summary().expect("read").peers.iter().any(|peer| peer.online)).await;
        if round % 2 == 1 {
            copy.set::<u8>("rounds")
                .insert(round)
                .confirmed(1, PATIENCE)
                .await
                .expect("the greeting is answered");
        }
    }
    let space = hub.space_named("s0").expect("wakes");
    equal(&space, &copy).await;
    assert_eq!(likes(&space), 1 + 2 * i64::from(rounds));
    assert!(wakes(&hub) >= u64::from(rounds) / 2 && hub.unusable().is_empty(), "{}", wakes(&hub));
    assert_eq!(space.status().expect("read").replicas, 2, "waking keeps the replica id");
}

#[tokio::test(flavor = "multi_thread")]
async fn threads_that_wake_one_space_together_share_its_store() {
    let home = folder();
    let hub = builder(&home).sleep_after(Duration::ZERO).open().await.expect("opens");
    fill(&hub, 1).await;
    for _ in 0..10 {
        all_asleep(&hub).await;
        let add = || hub.space_named("s0").expect("wakes").counter("likes").add(1).detach().expect("written");
        std::thread::scope(|threads| (0..4).for_each(|_| drop(threads.spawn(add))));
    }
    assert_eq!(likes(&hub.space_named("s0").expect("wakes")), 41);
    hub.close().await.expect("closed");
    assert!(hub.space_named("s0").is_err_and(|error| error.is_node_closed()));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_sleeping_closed_space_admits_the_invited_and_refuses_others() {
    let home = folder();
    let hub = hub(&home).await;
    let invitation = hub.create_closed("team").await.expect("created").invite(Role::Write, PATIENCE).await;
    let invitation = invitation.expect("a ticket");
    all_asleep(&hub).await;
    let (member, copy) = joined(Node::memory_builder(), &invitation).await;
    copy.counter("likes").add(1).confirmed(1, PATIENCE).await.expect("the hub has it");
    member.pause().await.expect("paused");
    all_asleep(&hub).await;

    let stranger = Node::memory().await.expect("opens");
    let guess = stranger.join(&Ticket::new(invitation.space(), "team", [])).await.expect("joins");
    assert!(stranger.sync(&guess, &hub.addresses()[0]).await.is_err() && likes(&guess) == 0);
    stranger.close().await.expect("closed");
    hub.space_named("team").expect("wakes").remove_member(&member.device()).await.expect("removed");
    all_asleep(&hub).await;
    member.resume().await.expect("resumed");
    until("the member is refused", || copy.was_removed()).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn expired_rows_of_a_sleeping_space_are_removed_also_after_a_restart() {
    let home = folder();
    let after = |time| builder(&home).remove_expired_after(time).open();
    let hub = after(Duration::from_secs(3600)).await.expect("opens");
    fill(&hub, 2).await;
    let put = async |hub: &Node, time| {
        hub.space_named("s0").expect("here").register::<u8>("code").put_for(7, time).await.expect("saved");
    };
    put(&hub, SOON).await;
    all_asleep(&hub).await;
    assert_eq!(listed(&hub, "s0").rows, 2);
    hub.close().await.expect("closed");

    let hub = after(Duration::ZERO).await.expect("opens");
    until("the row is removed", || listed(&hub, "s0").rows == 1).await;
    put(&hub, 2 * A_WHILE).await;
    until("the next row is removed", || listed(&hub, "s0").rows == 1).await;
    all_asleep(&hub).await;
    let before = wakes(&hub);
    sleep(A_WHILE).await;
    assert!(wakes(&hub) == before && before <= 3, "nothing is due any more");
}

#[tokio::test(flavor = "multi_thread")]
async fn sleeping_spaces_are_left_renamed_forgotten_saved_and_restored() {
    let (home, other) = (folder(), folder());
    let hub = hub(&home).await;
    let tickets = fill(&hub, 3).await;
    all_asleep(&hub).await;
    crate::refused(hub.create("s0").await, "there is a space `s0` here already");
    let wake = |name| hub.space_named(name).expect("wakes");
    hub.leave(&wake("s0")).await.expect("left");
    hub.rename(&wake("s1"), "new").await.expect("renamed");
    hub.forget(&wake("s2"), true).await.expect("forgotten");
    all_asleep(&hub).await;
    let spaces = hub.list_spaces();
    assert_eq!(
        spaces.iter().map(|it| (&*it.name, it.is_left)).collect::<Vec<_>>(),
        [("new", false), ("s0", true)]
    );

    let (device, before) = (Node::memory().await.expect("opens"), wakes(&hub));
    for gone in [&tickets[0], &tickets[2]] {
        let copy = device.join(gone).await.expect("joins");
        crate::refused(device.sync(&copy, &hub.addresses()[0]).await, "does it hold this space?");
    }
    assert_eq!(wakes(&hub), before);

    let file = other.path().join("backup");
    let saved = hub.backup_all(&file, false, |_| {}).await.expect("saved");
    let roots: Vec<_> = spaces.iter().map(|space| space.root).collect();
    assert_eq!(saved.iter().map(|saved| Some(saved.about.root)).collect::<Vec<_>>(), roots);
    crate::refused(hub.restore(&file, Restore::default(), |_| {}).await, "already");
    let second = self::hub(&other).await;
    second.restore_each(&file, Restore::default(), |_| {}, |_, _| ()).await.expect("restored");
    all_asleep(&second).await;
    assert_eq!(second.list_spaces().iter().map(|space| space.root).collect::<Vec<_>>(), roots);
}

/// Regression: on a slow disk, a restore opened spaces faster than they finished their first commits, and ran out of files.
/// With one thread, no commit finishes unless the restore waits for it.
#[tokio::test]
async fn a_restored_space_can_sleep_before_the_next_one_opens() {
    let (home, other) = (folder(), folder());
    let (hub, second, file) = (hub(&home).await, hub(&other).await, home.path().join("backup"));
    fill(&hub, 3).await;
    hub.backup_all(&file, false, |_| {}).await.expect("saved");
    let state =
        |space: Space, _| (space.settled().now_or_never().is_some(), likes(&space), second.space_count());
    let states = second.restore_each(&file, Restore::default(), |_| {}, state).await.expect("restored");
    assert_eq!(states, [(true, 1, 3); 3]);
}

/// The spaces that fit into 56 open files. An offline node keeps 16 files spare.
#[cfg(unix)]
const ROOM: usize = 40;

/// A node with two more spaces than it can open. It lowers the limit of the whole process.
#[cfg(unix)]
async fn short_of_files(home: &TempDir) -> Node {
    use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

    let hub = builder(home).offline(true).open().await.expect("opens");
    for number in 0..ROOM + 2 {
        hub.create(&format!("space{number}")).await.expect("created");
    }
    all_asleep(&hub).await;
    let limit = Rlimit { current: Some(56), ..getrlimit(Resource::Nofile) };
    setrlimit(Resource::Nofile, limit).expect("a process may lower its limit");
    hub
}

/// The caller blocks the only thread, so no space can finish its work. Without a time limit it would wait for ever.
#[cfg(unix)]
#[tokio::test]
async fn the_wait_for_a_free_file_ends_with_an_error() {
    if rejoin_testkit::passed_in_child() {
        return;
    }
    let home = folder();
    let hub = short_of_files(&home).await;
    let errors: Vec<_> = hub.each_space().filter_map(|(_, space)| Some(space.err()?.to_string())).collect();
    assert!(errors.len() == 2 && errors.iter().all(|it| it.contains("only 56 files open")), "{errors:?}");
}

/// Regression: on a slow machine, `verify` and `backup` woke spaces faster than they could sleep again, and ran out of files.
/// Here the only worker stalls until all files are taken.
#[cfg(unix)]
#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
#[expect(clippy::disallowed_methods, reason = "it stalls the worker")]
async fn a_node_without_free_files_waits_for_an_unused_space() {
    if rejoin_testkit::passed_in_child() {
        return;
    }
    let home = folder();
    let hub = short_of_files(&home).await;
    let (node, (stalls, stalled)) = (hub.clone(), std::sync::mpsc::sync_channel(1));
    tokio::spawn(async move {
        stalls.send(()).expect("the test waits");
        let deadline = Instant::now() + PATIENCE;
        while node.space_count() - node.asleep().spaces < ROOM && Instant::now() < deadline {
            std::thread::sleep(SOON);
        }
        std::thread::sleep(SOON);
    });
    stalled.recv().expect("the worker stalls");
    for (_, space) in hub.each_space() {
        space.expect("it wakes").counter("likes").add(1).detach().expect("written");
    }
    let all: Vec<_> = hub.each_space().map(|(_, space)| likes(&space.expect("it wakes"))).collect();
    assert_eq!(all, [1; ROOM + 2]);

    all_asleep(&hub).await;
    let held: Vec<_> = hub.each_space().map(|(_, space)| space).collect();
    assert_eq!(held.iter().flatten().count(), ROOM, "spaces in use stay open, and the others are refused");
}

/// Regression: the record of a sleeping space had its last addresses. In a fleet those are of former holders.
#[tokio::test(flavor = "multi_thread")]
async fn a_sleeping_space_keeps_its_first_addresses_dialled() {
    let home = folder();
    let hub = hub(&home).await;
    // No transport supports these addresses, so their dials fail without a socket.
    let all: Vec<_> =
        (0..20).map(|number| format!("/memory/{number}").parse().expect("an address")).collect();
    let (asleep, held) =
        (hub.create("asleep").await.expect("created"), hub.create("held").await.expect("created"));
    hub.set_known_peers(&asleep, all.clone()).await.expect("saved");
    hub.set_known_peers(&held, all.clone()).await.expect("saved");
    drop(asleep);
    until("one space sleeps", || hub.asleep().spaces == 1 && hub.asleep().unindexed == 0).await;
    hub.forget(&held, true).await.expect("forgotten");
    let kept = hub.network().expect("online").kept();
    let is_right = || kept.borrow().iter().map(|kept| &kept.address).eq(&all[..16]);
    until("only the recorded addresses are dialled", is_right).await;
    hub.close().await.expect("closed");
}
